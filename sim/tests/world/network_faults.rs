//! Every network fault has its effect, which is counted.

use crate::common::*;
use seedfast_boundary::{Input, NodeId, Now, Outbox};
use seedfast_sim::*;

/// The beacon's counters that node 1 received, each with its time.
fn received(schedule: &Schedule) -> (Vec<(u64, u64)>, Outcome) {
    let (stage, outcome) = simulate(schedule, beacon);
    assert_eq!(outcome.broken, None);
    let number = |bytes: Vec<u8>| bytes.try_into().map(u64::from_le_bytes).unwrap_or(u64::MAX);
    (stage.reports_of(1).into_iter().map(|(at, bytes)| (at, number(bytes))).collect(), outcome)
}

fn network(change: impl FnOnce(&mut Network)) -> Schedule {
    let mut schedule = calm(2);
    change(&mut schedule.network);
    schedule
}

#[test]
fn a_calm_link_delivers_everything_once_in_order_after_its_latency() {
    let (received, outcome) = received(&calm(2));
    let expected: Vec<(u64, u64)> = (0..100).map(|n| (n * 10 * MS + MS, n)).collect();
    assert_eq!(received, expected);
    assert!(outcome.effects.is_empty(), "nothing went wrong: {:?}", outcome.effects);
    assert_eq!(outcome.delivered, 100);
}

#[test]
fn loss_drops_messages() {
    let (received, outcome) = received(&network(|n| n.loss = 200_000));
    assert!((60..95).contains(&received.len()), "{}", received.len());
    assert_eq!(count(&outcome, Effect::Lost), 101 - received.len() as u64);
}

#[test]
fn duplication_delivers_twice() {
    let (received, outcome) = received(&network(|n| n.duplication = 200_000));
    assert!(received.len() > 105);
    assert_eq!(count(&outcome, Effect::Duplicated), received.len() as u64 - 100);
    assert_eq!(count(&outcome, Effect::Reordered), 0, "a second copy is not reordering");
}

#[test]
fn reordering_lets_later_messages_overtake() {
    // Held back for up to three times the latency of 20 ms, among messages 10 ms apart.
    let (received, outcome) =
        received(&network(|n| (n.latency_min, n.latency_max, n.reordering) = (20 * MS, 20 * MS, 200_000)));
    assert!(received.windows(2).any(|pair| pair[0].1 > pair[1].1));
    assert!(count(&outcome, Effect::Reordered) > 0);
}

#[test]
fn a_tail_makes_messages_late() {
    let (received, outcome) = received(&network(|n| (n.tail, n.tail_max) = (200_000, 5 * MS)));
    let late = received.iter().filter(|(at, number)| *at > number * 10 * MS + MS).count() as u64;
    assert!(late > 5);
    // The last one may still be in transit when the run ends.
    assert!((late..=late + 1).contains(&count(&outcome, Effect::Late)));
}

#[test]
fn corruption_reaches_the_decoder_as_other_bytes() {
    let (stage, outcome) = simulate(&network(|n| n.corruption = 200_000), beacon);
    let whole = (0..100u64).map(|n| n.to_le_bytes().to_vec());
    let reports = stage.reports_of(1);
    let damaged = reports.iter().zip(whole).filter(|(report, sent)| report.1 != *sent).count() as u64;
    assert!(damaged > 5);
    assert_eq!(count(&outcome, Effect::Corrupted), damaged);
    assert!(stage.reports_of(1).iter().any(|report| report.1.len() < 8), "some are truncated");
}

#[test]
fn a_throttled_link_delays_queued_messages() {
    // 8 bytes at 400 bytes a second take 20 ms, and one is sent every 10.
    let (received, outcome) = received(&network(|n| n.throttle = 400));
    assert_eq!(received[3], (4 * 20 * MS + MS, 3));
    assert!(count(&outcome, Effect::Throttled) > 50);
}

#[test]
fn a_partition_stops_messages_until_it_ends_and_a_second_one_replaces_it() {
    let apart = |groups: Vec<Vec<u8>>, lasts| Fault::Partition { groups, lasts };
    let schedule = with(calm(2), 95 * MS, apart(vec![vec![0], vec![1]], Some(100 * MS)));
    let (cut, outcome) = received(&schedule);
    assert_eq!(cut.len(), 90);
    assert!(cut.iter().all(|(_, number)| !(10..20).contains(number)));
    assert_eq!(count(&outcome, Effect::PartitionStopped), 10);
    let schedule = with(schedule, 120 * MS - 1, apart(vec![vec![0, 1]], None));
    assert_eq!(received(&schedule).0.len(), 98, "the end of the replaced one has no effect");
    let alone = with(calm(2), 95 * MS, apart(vec![vec![1]], None));
    assert_eq!(received(&alone).0.len(), 10, "an endpoint in no group is alone until the end");
}

#[test]
fn a_message_in_transit_is_lost_only_if_the_link_is_cut_when_it_arrives() {
    let cut = |at, lasts| with(calm(2), at, Fault::Sever { from: 0, to: 1, lasts });
    // Sent at 100 ms, due at 101 ms.
    let half = MS / 2;
    assert_eq!(received(&cut(100 * MS + half / 2, half)).0.len(), 100);
    assert_eq!(received(&cut(100 * MS + half, MS)).0.len(), 99);
}

#[test]
fn sever_cuts_one_direction_only() {
    let (forward, _) = received(&with(calm(2), 0, Fault::Sever { from: 0, to: 1, lasts: 500 * MS }));
    let (backward, _) = received(&with(calm(2), 0, Fault::Sever { from: 1, to: 0, lasts: 500 * MS }));
    assert_eq!((forward.len(), backward.len()), (50, 100));
}

#[test]
fn isolate_cuts_both_directions_of_the_node_in_focus() {
    let isolate = Fault::Isolate { target: Target::Focus, clients_too: false, lasts: 500 * MS };
    let schedule = with(calm(3), 5 * MS, isolate);
    let mut stage = Stage::new(beacon);
    stage.focus = Some(NodeId(1));
    run(1, &schedule, &mut stage);
    assert_eq!(stage.reports_of(1).len(), 50);
    let mut elsewhere = Stage::new(beacon);
    elsewhere.focus = Some(NodeId(2));
    run(1, &schedule, &mut elsewhere);
    assert_eq!(elsewhere.reports_of(1).len(), 100);
}

#[test]
fn a_flapping_link_is_cut_half_of_the_time() {
    let flap = Fault::Flap { from: 0, to: 1, period: 50 * MS, lasts: 2_000 * MS };
    let (received, outcome) = received(&with(calm(2), 5 * MS, flap));
    assert!((45..=55).contains(&received.len()), "{}", received.len());
    assert!(count(&outcome, Effect::PartitionStopped) >= 45);
}

#[test]
fn a_clogged_link_holds_its_messages_and_releases_them_in_order() {
    let clog = Fault::Clog { from: 0, to: 1, lasts: 50 * MS };
    let (received, outcome) = received(&with(calm(2), 95 * MS, clog));
    assert_eq!(received.len(), 100);
    assert!(received.windows(2).all(|pair| pair[0].1 < pair[1].1));
    assert_eq!(received[10], (145 * MS, 10));
    assert_eq!(received[14], (145 * MS, 14));
    assert_eq!(count(&outcome, Effect::Clogged), 5);
}

#[test]
fn degrade_replaces_a_links_behaviour_for_a_while() {
    let network = Network { latency_min: 5 * MS, latency_max: 5 * MS, loss: 500_000, ..Network::default() };
    let there = Fault::Degrade { from: Some(0), to: Some(1), network, lasts: 500 * MS };
    let (worse, _) = received(&with(calm(2), MS, there));
    assert!((60..90).contains(&worse.len()), "{}", worse.len());
    assert_eq!(worse[1].0 % (10 * MS), 5 * MS);
    let back = Fault::Degrade { from: Some(1), to: None, network, lasts: 500 * MS };
    assert_eq!(received(&with(calm(2), MS, back)).0.len(), 100);
}

#[test]
fn starving_loses_one_kind_of_message_and_no_other() {
    let starve = |message, to| with(calm(2), 5 * MS, Fault::Starve { message, to, lasts: 100 * MS });
    let (starved, outcome) = received(&starve(1, Some(1)));
    assert_eq!((starved.len(), count(&outcome, Effect::Starved)), (90, 10));
    assert_eq!(received(&starve(2, None)).0.len(), 100);
    assert_eq!(received(&starve(1, Some(0))).0.len(), 100);
}

#[test]
fn heal_ends_cuts_clogs_and_losses() {
    let mut schedule = network(|n| n.loss = 500_000);
    schedule = with(schedule, 5 * MS, Fault::Sever { from: 0, to: 1, lasts: 900 * MS });
    schedule = with(schedule, 505 * MS, Fault::Heal);
    let (stage, _) = simulate(&schedule, beacon);
    assert_eq!(stage.reports_of(1).iter().filter(|report| report.0 > 505 * MS).count(), 49);
    assert_eq!(stage.healed, Some(505 * MS));
}

/// Nodes 0 and 2 both send to node 1.
fn two_beacons(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
    match input {
        Input::Start(_) | Input::Timer { .. } if toy.node.0 != 1 => {
            toy.count += 1;
            toy.send(out, 1, &[toy.node.0, toy.count as u8]);
            toy.wake(out, now, 10 * MS);
        }
        Input::Receive { frame, .. } => toy.report(out, &frame),
        _ => {}
    }
}

#[test]
fn removing_a_fault_does_not_affect_unrelated_links() {
    let mut base = calm(3);
    base.network = Network {
        latency_max: 8 * MS,
        loss: 100_000,
        duplication: 100_000,
        reordering: 100_000,
        ..base.network
    };
    let reports = |schedule: &Schedule| {
        let mut stage = Stage::new(two_beacons);
        run(9, schedule, &mut stage);
        stage.reports_of(1).into_iter().filter(|report| report.1[0] == 2).collect::<Vec<_>>()
    };
    let worse = Network { loss: 900_000, ..base.network };
    let faulty = with(
        with(base.clone(), 50 * MS, Fault::Sever { from: 0, to: 1, lasts: 300 * MS }),
        400 * MS,
        Fault::Degrade { from: Some(0), to: None, network: worse, lasts: 300 * MS },
    );
    assert_eq!(reports(&faulty), reports(&base), "messages of node 2 are not affected");
}

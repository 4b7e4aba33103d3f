//! Leader election under adverse conditions: long reports of votes, slow devices, lossy links, and leaders whose
//! device hangs.

use crate::common::{leads, propose, sent, settle_and_advance, tick};
use seedfast_core::client::Verb;
use seedfast_core::paxos::wire::{Message, Prepare, kind};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Duration, Input, Instant, NodeId, SessionId};
use seedfast_testkit::cluster::{TestCluster, start};

const FRAME: u32 = 1 << 20;

/// Creates three replicas over a transport with a frame limit of 1 MiB, like the shipped one.
fn three() -> TestCluster {
    // Propose each batch at once, without waiting for more commands.
    let mut cluster = TestCluster::new(3, |config| config.eager = config.window);
    for (id, node) in cluster.nodes.iter_mut().enumerate() {
        let mut start = start(id, 1);
        start.frame_limit = FRAME;
        node.inbox = [Input::Start(start)].into();
    }
    cluster
}

/// Advances time until `done`, and fails after `most`. Returns the time that it took.
fn within(cluster: &mut TestCluster, most: Duration, done: impl Fn(&TestCluster) -> bool) -> Duration {
    let begin = cluster.now;
    while !done(cluster) {
        cluster.settle();
        assert!(cluster.now < begin + most.as_nanos(), "the condition was not met within {most}");
        cluster.now += Duration::from_millis(10).as_nanos();
        cluster.fire_timers();
    }
    Duration::from_nanos(cluster.now - begin)
}

/// Advances time by `time`, in steps of `step`.
fn pass(cluster: &mut TestCluster, time: Duration, step: Duration) {
    (0..time.as_nanos() / step.as_nanos()).for_each(|_| tick(cluster, step));
}

/// The leader proposes `commands` commands of `bytes` bytes. The other replicas vote for them, but the leader never
/// receives the votes.
fn votes_in_flight(cluster: &mut TestCluster, leader: usize, commands: u64, bytes: usize) {
    for number in 1..=commands {
        propose(cluster, leader, SessionId(9), number, &vec![1; bytes]);
        cluster.nodes[leader].inbox.clear();
    }
    (0..3).filter(|id| *id != leader).for_each(|id| cluster.settle_node(id));
    cluster.nodes[leader].inbox.clear();
}

#[test]
fn open_values_of_many_frames_are_reported_in_parts_and_all_proposed_again() {
    let mut cluster = three();
    cluster.longest_frame = FRAME as usize;
    let leader = cluster.elect();
    votes_in_flight(&mut cluster, leader, 6, 200 << 10);
    cluster.down = Some(leader);
    let others: Vec<usize> = (0..3).filter(|id| *id != leader).collect();
    within(&mut cluster, Duration::from_secs(2), |cluster| others.iter().any(|id| leads(cluster, *id)));
    cluster.settle();
    let next = others.iter().copied().find(|id| leads(&cluster, *id)).expect("the node leads");
    assert_eq!(cluster.nodes[next].replica.machine().count, 6);
    assert!(sent(&cluster, kind::PROMISE) > 2, "the report of votes took more than one frame");
}

#[test]
fn a_leader_is_elected_however_slow_the_devices_are() {
    let mut cluster = three();
    // Three writes of one second each are longer than any election timeout.
    cluster.write_time = Duration::from_secs(1);
    within(&mut cluster, Duration::from_secs(20), |cluster| (0..3).any(|id| leads(cluster, id)));
}

/// I28.
#[test]
fn a_leader_whose_device_hangs_hands_over_and_does_not_come_back_at_once() {
    let mut cluster = three();
    let leader = cluster.elect();
    cluster.hanging = Some(leader);
    cluster.request(leader, Verb::Once, SessionId(9), 1, &[1; 8]);
    let elsewhere = |cluster: &TestCluster| (0..3).any(|id| id != leader && leads(cluster, id));
    within(&mut cluster, Duration::from_secs(3), elsewhere);
    let since = cluster.now;
    while cluster.now < since + Duration::from_secs(5).as_nanos() {
        tick(&mut cluster, Duration::from_millis(10));
        assert!(elsewhere(&cluster), "the new leader must not be replaced");
    }
}

#[test]
fn a_leader_hands_over_if_its_device_is_always_behind_those_of_the_others() {
    let mut cluster = three();
    let leader = cluster.elect();
    // Each write completes in time, but the next one is already late when it begins.
    (cluster.slow, cluster.write_time) = (Some(leader), Duration::from_millis(800));
    let mut sequence = 0;
    let begin = cluster.now;
    while leads(&cluster, leader) {
        sequence += 1;
        cluster.request(leader, Verb::Once, SessionId(9), sequence, &[1; 8]);
        settle_and_advance(&mut cluster, Duration::from_millis(20));
        assert!(cluster.now < begin + Duration::from_secs(4).as_nanos(), "the slow node still leads");
    }
}

#[test]
fn failed_campaigns_do_not_fill_the_journal() {
    let mut cluster = three();
    let leader = cluster.elect();
    let alone = (leader + 1) % 3;
    // Pre-votes are delivered and promises are lost, so the node campaigns again and again.
    cluster.lost = Some(kind::PROMISE);
    cluster.down = Some(leader);
    let used = |cluster: &TestCluster| cluster.status(alone).log_used;
    let before = used(&cluster);
    pass(&mut cluster, Duration::from_secs(600), Duration::from_millis(50));
    assert!(
        used(&cluster) <= before + 64 * 512,
        "the journal grew from {before} to {} bytes",
        used(&cluster)
    );
    cluster.lost = None;
    within(&mut cluster, Duration::from_secs(8), |cluster| {
        (0..3).any(|id| id != leader && leads(cluster, id))
    });
    assert!(Instant::from_nanos(cluster.now) > Instant::ZERO);
}

#[test]
fn accepts_are_resent_ever_less_often_to_acceptors_with_slow_devices() {
    let mut cluster = three();
    let leader = cluster.elect();
    cluster.write_time = Duration::from_secs(1);
    cluster.request(leader, Verb::Once, SessionId(9), 1, &[1; 8]);
    let accepts = |cluster: &TestCluster| sent(cluster, kind::ACCEPT);
    let before = accepts(&cluster);
    let done = |cluster: &TestCluster| cluster.nodes[leader].replica.machine().count == 1;
    within(&mut cluster, Duration::from_secs(3), done);
    let frames = accepts(&cluster) - before;
    // Copies of large values would otherwise use up the network and the processors of nodes that are slow already.
    assert!((2..=12).contains(&frames), "{frames} frames for one command");
}

#[test]
fn a_node_that_was_away_receives_open_proposals_at_once() {
    let mut cluster = three();
    let leader = cluster.elect();
    let others: Vec<usize> = (0..3).filter(|id| *id != leader).collect();
    cluster.lost = Some(kind::ACCEPTED);
    cluster.down = Some(others[0]);
    cluster.request(leader, Verb::Once, SessionId(9), 1, &[1; 8]);
    // The next repetition is due almost two seconds later. A leader without votes steps down before that.
    pass(&mut cluster, Duration::from_secs(2), Duration::from_millis(10));
    assert!(leads(&cluster, leader));
    // Only the node that was away can vote now.
    cluster.lost = None;
    cluster.down = Some(others[1]);
    let done = |cluster: &TestCluster| cluster.nodes[leader].replica.machine().count == 1;
    within(&mut cluster, Duration::from_millis(150), done);
}

#[test]
fn a_leader_is_elected_soon_although_every_device_held_up_a_leader_before() {
    let mut cluster = three();
    for _ in 0..3 {
        let leader = cluster.elect();
        cluster.hang(Some(leader));
        cluster.request(leader, Verb::Once, SessionId(9), 1, &[1; 8]);
        within(&mut cluster, Duration::from_secs(4), |cluster| !leads(cluster, leader));
        cluster.hang(None);
    }
    within(&mut cluster, Duration::from_secs(4), |cluster| (0..3).any(|id| leads(cluster, id)));
}

#[test]
fn candidates_with_slow_devices_do_not_reject_each_other_for_minutes() {
    for skew in 0..40 {
        let mut cluster = three();
        cluster.write_time = Duration::from_millis(2_200 + skew * 15);
        within(&mut cluster, Duration::from_secs(45), |cluster| (0..3).any(|id| leads(cluster, id)));
    }
}

/// Plays node 0 as a candidate that never wins. Returns how long the others wait before they send a pre-vote. The first
/// slot of its prepares rises, as that of a candidate that catches up does.
fn wait_for_candidate(cluster: &mut TestCluster, round: u64) -> Duration {
    (cluster.down, cluster.lost) = (Some(0), Some(kind::PRE_VOTE));
    let (begin, before) = (cluster.now, sent(cluster, kind::PRE_VOTE));
    for from in (0..100).map(Slot) {
        let prepare = Message::Prepare(Prepare { ballot: Ballot::new(round, NodeId(0)), from });
        (1..3).for_each(|voter| cluster.deliver(voter, NodeId(0), &prepare));
        tick(cluster, Duration::from_millis(50));
        if sent(cluster, kind::PRE_VOTE) > before {
            return Duration::from_nanos(cluster.now - begin);
        }
    }
    panic!("the voters still wait");
}

/// Its prepares would otherwise keep a healthy quorum from electing a leader (I27).
#[test]
fn voters_give_up_a_candidate_that_never_wins_and_wait_longer_for_its_next_ballot() {
    let mut cluster = three();
    cluster.elect();
    let short = Duration::from_secs(1)..Duration::from_secs(2);
    let (first, second) = (wait_for_candidate(&mut cluster, 100), wait_for_candidate(&mut cluster, 101));
    assert!(short.contains(&first) && second > short.end, "{first}, then {second}");
    cluster.lost = None;
    within(&mut cluster, Duration::from_secs(2), |cluster| (1..3).any(|id| leads(cluster, id)));
    pass(&mut cluster, Duration::from_secs(1), Duration::from_millis(50));
    let after_leader = wait_for_candidate(&mut cluster, 200);
    assert!(short.contains(&after_leader), "{after_leader}");
}

#[test]
fn a_candidate_is_not_outbid_while_a_slow_voter_completes_its_quorum() {
    let mut cluster = TestCluster::new(5, |_| {});
    let leader = cluster.elect();
    cluster.crash(leader);
    cluster.crash((leader + 1) % 5);
    (cluster.slow, cluster.write_time) = (Some((leader + 2) % 5), Duration::from_secs(20));
    within(&mut cluster, Duration::from_secs(60), |cluster| sent(cluster, kind::PROMISE) > 20);
    let candidate = cluster.status((leader + 3) % 5).promised;
    let winner = usize::from(candidate.node().0);
    within(&mut cluster, Duration::from_secs(45), |cluster| leads(cluster, winner));
    assert_eq!(cluster.status(winner).promised, candidate);
}

#[test]
fn a_long_report_of_votes_is_not_repeated_while_it_may_be_on_its_way() {
    let mut cluster = three();
    let leader = cluster.elect();
    votes_in_flight(&mut cluster, leader, 6, 200 << 10);
    cluster.down = Some(leader);
    cluster.lost = Some(kind::PROMISE);
    let before = [kind::PREPARE, kind::PROMISE].map(|kind| sent(&cluster, kind));
    pass(&mut cluster, Duration::from_secs(4), Duration::from_millis(10));
    let (prepares, promises) =
        (sent(&cluster, kind::PREPARE) - before[0], sent(&cluster, kind::PROMISE) - before[1]);
    assert!(promises >= 3 && promises * 2 < prepares, "{promises} reports for {prepares} requests");
}

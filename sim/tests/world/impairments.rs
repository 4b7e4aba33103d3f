//! An impairment stays in effect when all other faults are healed.

use crate::common::*;
use seedfast_boundary::{Completion, Durability, Input, Now, Outbox};
use seedfast_sim::*;

const HEAL: u64 = 300 * MS;
const END: u64 = 600 * MS;

/// The impairment `how` of node `node` lasts from 100 to 600 ms, and the other faults are healed at 300 ms.
fn impaired(node: u8, how: Impairment) -> Schedule {
    let impair = Fault::Impair { target: Target::Node(node), how, lasts: Some(500 * MS) };
    with(with(calm(2), 100 * MS, impair), HEAL, Fault::Heal)
}

/// The times at which node 1 received a message of the beacon, node 0.
fn delivered(schedule: &Schedule) -> Vec<u64> {
    let (stage, outcome) = simulate(schedule, beacon);
    assert_eq!(outcome.broken, None);
    assert_eq!(stage.impaired, [(100 * MS, true), (END, false)]);
    stage.reports_of(1).into_iter().map(|(at, _)| at).collect()
}

fn none_between(times: &[u64], from: u64, to: u64) -> bool {
    times.iter().all(|at| !(from + MS..to).contains(at)) && times.iter().any(|at| *at > to)
}

#[test]
fn one_direction_stays_cut() {
    for (node, how) in [
        (0, Impairment::CannotSend),
        (1, Impairment::CannotReceive),
        (1, Impairment::CannotReceiveFrom(0)),
        (0, Impairment::CutOffFrom(1)),
        (1, Impairment::CutOffFrom(0)),
    ] {
        assert!(none_between(&delivered(&impaired(node, how)), 100 * MS, END), "n{node} {how}");
    }
    for (node, how) in [
        (1, Impairment::CannotSend),
        (0, Impairment::CannotReceive),
        (1, Impairment::CannotReceiveFrom(2)),
        (1, Impairment::CutOffFrom(2)),
    ] {
        assert_eq!(delivered(&impaired(node, how)).len(), 100, "the other direction works: n{node} {how}");
    }
}

#[test]
fn a_node_that_is_down_stays_down_until_the_impairment_ends() {
    assert!(none_between(&delivered(&impaired(1, Impairment::Down)), 100 * MS, END));
    let restart = with(impaired(1, Impairment::Down), 200 * MS, Fault::Restart { node: 1 });
    let (stage, _) = simulate(&restart, beacon);
    let changes = stage.lifecycle.iter().filter(|change| change.1 == 1).map(|change| (change.0, change.3));
    assert_eq!(changes.collect::<Vec<_>>(), [(0, true), (100 * MS, false), (END, true)]);
}

#[test]
fn messages_of_a_distant_node_arrive_late_and_slowly() {
    let far = |throttle| delivered(&impaired(0, Impairment::FarAway { latency: 50 * MS, throttle }));
    let late = far(0);
    assert!(
        late.contains(&(150 * MS)) && late.contains(&(640 * MS)) && late.contains(&(601 * MS)),
        "{late:?}"
    );
    // Eight bytes every 10 ms are 800 a second: at 400 bytes a second, half of them are still in flight at the end.
    let thin = far(400);
    assert!(thin.iter().any(|at| *at > 900 * MS), "{thin:?}");
}

/// Writes durably, one write after the other, and reports each completion.
fn write_on(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
    match input {
        Input::Start(_) => toy.write(out, 0, 0, 1, 7, Durability::Durable),
        Input::Completed { op, result: Completion::Done } => {
            toy.report(out, b"done");
            toy.write(out, op.number + 1, 0, 1, 7, Durability::Durable);
        }
        _ => {}
    }
}

fn written(how: Impairment) -> (Vec<u64>, Outcome) {
    let mut stage = Stage::with_disk(write_on);
    let outcome = run(1, &impaired(0, how), &mut stage);
    assert_eq!(outcome.broken, None);
    (stage.reports_of(0).into_iter().map(|(at, _)| at).collect(), outcome)
}

#[test]
fn a_device_that_hangs_completes_nothing_until_the_impairment_ends() {
    let (done, outcome) = written(Impairment::DevicesHang);
    assert!(none_between(&done, 99 * MS, END), "{done:?}");
    assert!(done.len() > 50 && count(&outcome, Effect::Hung) == 1, "{done:?}");
}

#[test]
fn a_slow_device_multiplies_the_duration_of_its_operations() {
    let (done, _) = written(Impairment::DevicesSlow(50));
    // Between 100 and 200 ms each instead of between 2 and 4, and the last one is in flight when the fault ends.
    let slow = done.iter().filter(|at| (110 * MS..END).contains(at)).count();
    assert!((2..=5).contains(&slow), "{done:?}");
}

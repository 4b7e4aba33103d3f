//! Clocks drift, freeze and step; the monotonic clock never steps back.

use crate::common::*;
use seedfast_boundary::{Input, Now, Outbox};
use seedfast_sim::*;

/// Wakes every 10 ms of its own time and reports the readings of both clocks.
fn reader(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
    if matches!(input, Input::Start(_) | Input::Timer { .. }) {
        let mut bytes = now.monotonic.as_nanos().to_le_bytes().to_vec();
        bytes.extend_from_slice(&now.wall.0.to_le_bytes());
        toy.report(out, &bytes);
        toy.wake(out, now, 10 * MS);
    }
}

/// True time, monotonic reading, and the wall clock's distance from true time, of every turn.
fn readings(schedule: &Schedule) -> (Vec<(u64, u64, i64)>, Outcome) {
    let (stage, outcome) = simulate(schedule, reader);
    let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().expect("eight bytes"));
    let read = |(at, bytes): (u64, Vec<u8>)| {
        (at, number(&bytes[..8]), number(&bytes[8..]) as i64 - WALL_EPOCH - at as i64)
    };
    let readings: Vec<_> = stage.reports_of(0).into_iter().map(read).collect();
    assert!(readings.windows(2).all(|pair| pair[0].1 <= pair[1].1), "the monotonic clock never steps back");
    (readings, outcome)
}

const NODE: Target = Target::Node(0);

#[test]
fn a_perfect_clock_reads_true_time() {
    let (readings, outcome) = readings(&calm(1));
    assert!(readings.iter().all(|&(at, monotonic, off)| at == monotonic && off == 0));
    assert_eq!(readings.len(), 101);
    assert!(outcome.effects.is_empty());
}

#[test]
fn clocks_begin_at_the_readings_in_the_schedule() {
    let mut schedule = calm(1);
    schedule.clocks = vec![Clock { monotonic_offset: 77, wall_offset: -1_000, drift: 1_000_000_000 }];
    let (readings, outcome) = readings(&schedule);
    assert_eq!(readings[0], (0, 77, -1_000));
    assert_eq!(readings.len(), 201, "it runs twice as fast");
    assert_eq!(count(&outcome, Effect::Drift), 1);
}

#[test]
fn a_drifting_clock_wakes_early_or_late() {
    let drift = |drift| readings(&with(calm(1), 500 * MS, Fault::Drift { target: NODE, drift }));
    let (fast, outcome) = drift(1_000_000_000);
    assert_eq!((fast.len(), count(&outcome, Effect::Drift)), (151, 1));
    assert_eq!(drift(-500_000_000).0.len(), 76);
    let (healed, _) = readings(&with(
        with(calm(1), 200 * MS, Fault::Drift { target: NODE, drift: 1_000_000_000 }),
        400 * MS,
        Fault::Heal,
    ));
    assert_eq!(healed.len(), 121, "true speed from its current reading");
}

#[test]
fn a_step_moves_only_the_wall_clock_forwards_or_backwards() {
    for by in [-3_600_000_000_000, 5] {
        let (stepped, outcome) = readings(&with(calm(1), 505 * MS, Fault::Step { target: NODE, by }));
        assert!(
            stepped
                .iter()
                .all(|&(at, monotonic, off)| at == monotonic && off == if at < 505 * MS { 0 } else { by })
        );
        assert_eq!(count(&outcome, Effect::ClockStep), 1);
    }
}

#[test]
fn a_frozen_clock_stops_and_its_timers_wait() {
    let freeze = Fault::Freeze { target: NODE, lasts: 100 * MS };
    let (frozen, _) = readings(&with(calm(1), 505 * MS, freeze.clone()));
    assert_eq!(frozen.len(), 91);
    assert!(frozen.iter().all(|&(at, _, _)| !(505 * MS..610 * MS).contains(&at)));
    assert_eq!(frozen.last().map(|last| last.2), Some(-100_000_000), "both clocks lost that time");
    // A message reaches it meanwhile, so a turn reads the frozen clock.
    let freeze = Fault::Freeze { target: Target::Node(1), lasts: 100 * MS };
    let (_, outcome) = simulate(&with(calm(2), 505 * MS, freeze), beacon);
    assert_eq!(count(&outcome, Effect::Freeze), 1);
}

#[test]
fn a_restart_does_not_affect_the_clock() {
    let mut schedule = with(calm(1), 505 * MS, restart(Loss::Power));
    schedule.clocks = vec![Clock { drift: 300_000_000, ..Clock::default() }];
    let (readings, _) = readings(&schedule);
    assert!(readings.iter().any(|reading| reading.0 == 506 * MS));
}

#[test]
fn a_timer_that_is_reset_repeatedly_fires_once() {
    fn restless(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Receive { .. } => toy.wake(out, now, 50 * MS),
            Input::Timer { .. } if toy.node.0 == 1 => toy.report(out, b"silence"),
            input => beacon(toy, now, input, out),
        }
    }

    let (stage, _) = simulate(&with(calm(2), 505 * MS, crash(0, Loss::Process, Cut::Now, None)), restless);
    assert_eq!(stage.reports_of(1).iter().map(|report| report.0).collect::<Vec<_>>(), [551 * MS]);
}

//! Crashes, cuts, pauses, slow turns, bursts, panics and livelocks.

use crate::common::*;
use seedfast_boundary::{
    GroupId, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, PeerSet, TimerId, break_contract,
};
use seedfast_sim::*;

#[test]
fn a_crashed_node_receives_nothing_and_restarts_with_a_new_incarnation() {
    let schedule = with(calm(2), 95 * MS, crash(1, Loss::Process, Cut::Now, Some(100 * MS)));
    let (stage, outcome) = simulate(&schedule, beacon);
    assert_eq!(stage.reports_of(1).len(), 90);
    let changes: Vec<_> = stage.lifecycle.iter().filter(|change| change.1 == 1).copied().collect();
    assert_eq!(changes, [(0, 1, 1, true), (95 * MS, 1, 1, false), (195 * MS, 1, 2, true)]);
    assert!(stage.reports.iter().all(|report| (report.2 == 2) == (report.0 > 195 * MS)));
    assert_eq!((count(&outcome, Effect::Crash), count(&outcome, Effect::Recovery)), (1, 1));
    assert_eq!(count(&outcome, Effect::ArrivedAtDead), 10);
}

#[test]
fn without_a_restart_a_node_stays_down_until_restart_or_heal() {
    let down = with(calm(2), 95 * MS, crash(1, Loss::Process, Cut::Now, None));
    let reports = |schedule: &Schedule| {
        let (stage, _) = simulate(schedule, beacon);
        stage.reports_of(1).len()
    };
    assert_eq!(reports(&down), 10);
    assert_eq!(reports(&with(down.clone(), 495 * MS, Fault::Restart { node: 1 })), 60);
    assert_eq!(reports(&with(down.clone(), 495 * MS, Fault::Heal)), 60);
    assert_eq!(reports(&with(calm(2), 495 * MS, Fault::Restart { node: 1 })), 100, "it is running");
}

/// Every 10 ms node 0 sends five numbered messages in one turn.
fn five(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
    match input {
        Input::Start(_) | Input::Timer { .. } if toy.node.0 == 0 => {
            for number in 0..5 {
                toy.send(out, 1, &[toy.incarnation.0 as u8, toy.count as u8, number]);
            }
            toy.count += 1;
            toy.wake(out, now, 10 * MS);
        }
        Input::Receive { frame, .. } => toy.report(out, &frame),
        _ => {}
    }
}

#[test]
fn outputs_after_the_crash_have_no_effect() {
    let schedule = with(calm(2), 15 * MS, crash(0, Loss::Process, Cut::AfterOutput(3), Some(500 * MS)));
    let (stage, outcome) = simulate(&schedule, five);
    let first: Vec<_> = stage.reports_of(1).into_iter().filter(|report| report.1[0] == 1).collect();
    assert_eq!(first.len(), 5 + 5 + 3);
    assert_eq!(first.last().map(|report| report.1.clone()), Some(vec![1, 2, 2]));
    assert_eq!(count(&outcome, Effect::OutputsCut), 1);
    let never = with(calm(2), 15 * MS, crash(0, Loss::Process, Cut::AfterOutput(6), None));
    assert_eq!(count(&simulate(&never, five).1, Effect::Crash), 0, "every turn has at most six outputs");
}

#[test]
fn an_observation_is_dropped_together_with_the_output_after_it() {
    fn announces(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        if matches!(input, Input::Start(_) | Input::Timer { .. }) {
            for number in 0..3 {
                toy.report(out, &[toy.count as u8, number]);
                toy.send(out, 1, b"x");
            }
            toy.count += 1;
            toy.wake(out, now, 10 * MS);
        }
    }
    for (count, reports) in [(0, 0), (1, 1), (3, 3)] {
        let (stage, _) = simulate(
            &with(calm(2), 5 * MS, crash(0, Loss::Process, Cut::AfterOutput(count), None)),
            announces,
        );
        assert_eq!(stage.reports_of(0).len(), 3 + reports, "cut after {count} effects");
    }
}

#[test]
fn a_drawn_crash_can_fall_after_any_output_of_a_turn() {
    let schedule = with(calm(2), 15 * MS, crash(0, Loss::Process, Cut::Drawn, None));
    let survivors: std::collections::BTreeSet<usize> = (0..100)
        .map(|seed| {
            let mut stage = Stage::new(five);
            run(seed, &schedule, &mut stage);
            stage.reports_of(1).len() - 10
        })
        .collect();
    assert_eq!(survivors.into_iter().collect::<Vec<_>>(), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn a_crash_during_recovery_is_counted() {
    let schedule = with(calm(2), 95 * MS, crash(1, Loss::Process, Cut::Now, Some(10 * MS)));
    let schedule = with(schedule, 106 * MS, crash(1, Loss::Process, Cut::Now, Some(10 * MS)));
    assert_eq!(count(&simulate(&schedule, beacon).1, Effect::CrashInRecovery), 1);
}

#[test]
fn a_timer_of_a_former_incarnation_never_fires() {
    fn behaviour(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Start(_) if toy.incarnation.0 == 1 => toy.wake(out, now, 100 * MS),
            Input::Timer { .. } => toy.report(out, b"fired"),
            _ => {}
        }
    }
    let (stage, _) = simulate(&calm(1), behaviour);
    assert_eq!(stage.reports_of(0).len(), 1);
    let (stage, _) =
        simulate(&with(calm(1), 50 * MS, crash(0, Loss::Process, Cut::Now, Some(MS))), behaviour);
    assert_eq!(stage.reports_of(0), []);
}

#[test]
fn a_timer_that_is_moved_or_cancelled_fires_only_as_it_was_last_set() {
    fn behaviour(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Start(_) => {
                toy.wake(out, now, 100 * MS);
                out.timer(TimerId(1), Some(Instant::from_nanos(50 * MS)));
                out.timer(TimerId(2), Some(Instant::from_nanos(20 * MS)));
            }
            Input::Timer { id: TimerId(2) } => {
                toy.wake(out, now, 10 * MS);
                out.timer(TimerId(1), None);
                toy.report(out, &[2]);
            }
            Input::Timer { id } => toy.report(out, &[id.0 as u8]),
            _ => {}
        }
    }
    let (stage, _) = simulate(&calm(1), behaviour);
    assert_eq!(stage.reports_of(0), [(20 * MS, vec![2]), (30 * MS, vec![0])]);
}

#[test]
fn a_paused_node_processes_its_inputs_in_order_after_the_pause() {
    let pause = |sampled| Fault::Pause { target: Target::Node(1), lasts: 50 * MS, sampled };
    let (stage, outcome) = simulate(&with(calm(2), 95 * MS, pause(false)), beacon);
    let reports = stage.reports_of(1);
    assert_eq!(reports.len(), 100);
    assert_eq!((reports[9].0, reports[10].0, reports[14].0), (91 * MS, 145 * MS, 145 * MS));
    assert_eq!(count(&outcome, Effect::Paused), 5);
}

/// Reports the reading of its clock for each message that it receives.
fn clock_reader(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
    match input {
        Input::Receive { .. } => toy.report(out, &now.monotonic.as_nanos().to_le_bytes()),
        input => beacon(toy, now, input, out),
    }
}

#[test]
fn after_a_pause_between_sample_and_turn_the_first_turn_has_an_old_clock_reading() {
    let pause = |sampled| Fault::Pause { target: Target::Node(1), lasts: 50 * MS, sampled };
    let readings = |sampled| {
        let (stage, outcome) = simulate(&with(calm(2), 95 * MS, pause(sampled)), clock_reader);
        let reports = stage.reports_of(1);
        let reading = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().expect("8"));
        let readings: Vec<u64> = reports.iter().map(|report| reading(&report.1)).collect();
        (readings[10], readings[11], count(&outcome, Effect::StaleSample))
    };
    assert_eq!(readings(true), (101 * MS, 145 * MS, 1));
    assert_eq!(readings(false), (145 * MS, 145 * MS, 0));
}

#[test]
fn outputs_of_a_slow_node_take_effect_at_the_end_of_the_turn() {
    fn echo(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Receive { frame, .. } if toy.node.0 == 1 => toy.send(out, 0, &frame),
            Input::Receive { frame, .. } => toy.report(out, &frame),
            input => beacon(toy, now, input, out),
        }
    }
    let slow = Fault::Slow { target: Target::Node(1), turn: 3 * MS, lasts: 200 * MS };
    let (stage, outcome) = simulate(&with(calm(2), 95 * MS, slow), echo);
    let reports = stage.reports_of(0);
    assert_eq!((reports[9].0, reports[10].0, reports[99].0), (92 * MS, 105 * MS, 992 * MS));
    assert_eq!(count(&outcome, Effect::Slowed), 20);
}

/// Reports the number of inputs of each burst at its end.
fn bursts(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
    match input {
        Input::EndOfBurst => {
            toy.report(out, &toy.count.to_le_bytes());
            toy.count = 0;
        }
        Input::Receive { .. } => toy.count += 1,
        input if toy.node.0 == 0 => {
            if matches!(input, Input::Timer { .. } | Input::Start(_)) {
                (0..100).for_each(|_| toy.send(out, 1, b"x"));
                toy.wake(out, now, 10 * MS);
            }
        }
        _ => {}
    }
}

fn burst_sizes(turns: Turns, pause: bool) -> Vec<u64> {
    let mut schedule = calm(2);
    schedule.turns = turns;
    schedule.end = 25 * MS;
    if pause {
        let fault = Fault::Pause { target: Target::Node(1), lasts: 10 * MS, sampled: false };
        schedule = with(schedule, MS / 2, fault);
    }
    let (stage, _) = simulate(&schedule, bursts);
    let size = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().expect("8"));
    stage.reports_of(1).iter().map(|report| size(&report.1)).collect()
}

#[test]
fn bursts_end_at_once_or_gather_inputs_up_to_a_limit() {
    let alone = burst_sizes(Turns::default(), false);
    assert_eq!((alone.len(), alone.iter().max()), (301, Some(&1)), "100 messages three times, and the start");
    let gathered = burst_sizes(Turns { burst: 1_000_000, burst_max: MS / 10 }, false);
    assert_eq!(gathered.iter().max(), Some(&64), "64 inputs at most");
    assert!(gathered.len() < 10, "{gathered:?}");
    assert_eq!(burst_sizes(Turns::default(), true)[..3], [0, 64, 36], "the inputs that waited");
}

#[test]
fn a_panic_or_a_broken_contract_ends_the_run_and_names_the_node() {
    fn broken(behaviour: impl Behaviour) -> Broken {
        simulate(&calm(2), behaviour).1.broken.expect("a violation")
    }
    let panicked = broken(|toy, now, input, out| {
        assert!(toy.count < 3 || toy.node.0 == 1, "three is too much");
        beacon(toy, now, input, out);
    });
    assert_eq!(panicked.violation.invariant, "panic");
    assert!(panicked.violation.what.starts_with("n0: three is too much (process_faults.rs:"));
    assert_eq!(panicked.at, 20 * MS);
    let contract = broken(|_, _, _, _| break_contract("I7", "ensures", format_args!("a ballot went back")));
    assert_eq!(contract.violation.invariant, "I7");
    let observed = broken(|_, _, _, out| {
        out.observe(ObservationKind::CONTRACT, |bytes| bytes.extend_from_slice(b"I9 no quorum"));
    });
    assert_eq!((&*observed.violation.invariant, &*observed.violation.what), ("I9", "n0: I9 no quorum"));
}

#[test]
fn a_world_in_which_no_time_passes_is_a_livelock() {
    fn ping_pong(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Start(_) if toy.node.0 == 0 => toy.send(out, 1, b"x"),
            Input::Receive { from, .. } => toy.send(out, from.0, b"x"),
            _ => beacon(toy, now, Input::EndOfBurst, out),
        }
    }
    let mut schedule = calm(2);
    schedule.network = Network::default();
    let outcome = simulate(&schedule, ping_pong).1;
    assert_eq!(outcome.broken.map(|broken| broken.violation.invariant), Some("livelock".into()));
    assert_eq!(simulate(&calm(2), ping_pong).1.broken, None);
}

#[test]
fn a_process_that_halts_makes_no_further_outputs() {
    fn halts(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
        if let Input::Start(_) = input {
            out.halt("the barrier failed");
            toy.report(out, b"never");
        }
    }
    let (stage, outcome) = simulate(&calm(1), halts);
    assert_eq!((stage.reports.len(), count(&outcome, Effect::Halted)), (0, 1));
    assert_eq!(stage.lifecycle.len(), 2);
}

/// Halts 100 ms after its start.
fn short_lived(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
    match input {
        Input::Start(_) => toy.wake(out, now, 100 * MS),
        Input::Timer { .. } => out.halt("an earlier error"),
        _ => {}
    }
}

#[test]
fn only_a_process_that_ran_at_the_heal_is_restarted_when_it_halts() {
    let lifecycle_of = |schedule: &Schedule| {
        let (stage, _) = simulate(schedule, short_lived);
        stage.lifecycle.iter().map(|change| (change.2, change.3)).collect::<Vec<_>>()
    };
    // The first incarnation halts because of an error before the heal and is restarted; the second one is not.
    let found = lifecycle_of(&with(calm(1), 50 * MS, Fault::Heal));
    assert_eq!(found, [(1, true), (1, false), (2, true), (2, false)]);
    // The heal starts the node, which is down; the incarnation that it starts is not restarted.
    let started = lifecycle_of(&with(calm(1), 150 * MS, Fault::Heal));
    assert_eq!(started, [(1, true), (1, false), (2, true), (2, false)]);
    assert_eq!(lifecycle_of(&calm(1)), [(1, true), (1, false)]);
}

#[test]
fn probes_are_counted_and_not_passed_to_the_scene() {
    let mut stage = Stage::new(|_, _, input, out| out.sometimes(input == Input::EndOfBurst, "a burst ended"));
    let outcome = run(1, &calm(3), &mut stage);
    assert_eq!(outcome.probes.get("a burst ended"), Some(&3));
    assert!(stage.reports.is_empty());
}

#[test]
fn a_frame_reaches_every_receiver_except_the_sender() {
    let mut stage = Stage::new(|toy, _, input, out| match input {
        Input::Start(_) if toy.node.0 == 0 => {
            let frame = out.pool().copy_from(b"all");
            out.send(PeerSet::first(4).with(NodeId(60)), Kind(0), GroupId(7), frame);
        }
        Input::Receive { group: GroupId(7), frame, .. } => toy.report(out, &frame),
        _ => {}
    });
    run(1, &calm(4), &mut stage);
    assert_eq!(stage.reports.iter().map(|report| report.1).collect::<Vec<_>>(), [1, 2, 3]);
}

#[test]
fn an_invalid_schedule_is_a_violation_and_not_a_panic() {
    let outcome = simulate(&calm(0), beacon).1;
    assert_eq!(outcome.broken.map(|broken| broken.violation.invariant), Some("schedule".into()));
    let unknown_node = with(calm(2), 0, crash(7, Loss::Process, Cut::Now, None));
    assert!(unknown_node.check().is_err_and(|why| why.contains("there is no node 7")));
}

#[test]
fn on_request_a_panic_halts_the_process_and_it_is_restarted() {
    fn panics(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        beacon(toy, now, input, out);
        assert!(toy.count < 3, "three is too much");
    }
    let received = |restart_halted_after| {
        let schedule = Schedule { end: 50 * MS, halt_on_panic: true, restart_halted_after, ..calm(2) };
        let mut stage = Stage::new(panics);
        assert_eq!(run(1, &schedule, &mut stage).broken, None);
        stage.reports_of(1).iter().map(|(at, bytes)| (at / MS, bytes[0])).collect::<Vec<_>>()
    };
    // The message of the turn that panics is never sent.
    assert_eq!(received(None), [(1, 0), (11, 1)]);
    assert_eq!(received(Some(5 * MS)), [(1, 0), (11, 1), (26, 0), (36, 1)]);

    let mut stage =
        Stage::new(|_, _, _, _| break_contract("I7", "ensures", format_args!("a ballot went back")));
    let broken = run(1, &Schedule { halt_on_panic: true, ..calm(1) }, &mut stage).broken;
    assert_eq!(broken.expect("a violation").violation.invariant, "I7");

    let mut stage = Stage::new(|_, _, _, _| panic!("contract I7 (ensures): a ballot went back"));
    assert_eq!(run(1, &Schedule { halt_on_panic: true, ..calm(1) }, &mut stage).broken, None);
}

//! Deviations: each strikes one message, timer or output.

use crate::common::*;
use seedfast_boundary::{Buffer, Input, NodeId, SessionId};
use seedfast_sim::deviation::{CrashSeverity, Deviation};
use seedfast_sim::*;
use seedfast_sim::{CommandReceiver, command_mistake, upgrade_faults};

#[test]
fn one_message_is_lost_or_overtaken() {
    let received = |delay| {
        let fault = Fault::from(Deviation::Message { from: 0, to: 1, skip: 1, delay });
        let (stage, _) = simulate(&with(calm(2), MS, fault), beacon);
        Vec::from_iter(stage.reports_of(1).iter().take(3).map(|(at, bytes)| (at / MS, bytes[0])))
    };
    assert_eq!(received(None), [(1, 0), (21, 2), (31, 3)]);
    assert_eq!(received(Some(15 * MS)), [(1, 0), (21, 2), (26, 1)]);
}

#[test]
fn one_message_arrives_again() {
    let duplicate = Deviation::Duplicate { from: 0, to: 1, skip: 1, delay: 15 * MS };
    let (stage, _) = simulate(&with(calm(2), MS, duplicate.into()), beacon);
    let received = Vec::from_iter(stage.reports_of(1).iter().take(5).map(|(at, bytes)| (at / MS, bytes[0])));
    assert_eq!(received, [(1, 0), (11, 1), (21, 2), (26, 1), (31, 3)]);
}

#[test]
fn nothing_overtakes_a_delayed_request() {
    let mut stage = Stage::new(|toy: &mut Toy, _, input, out: &mut _| match input {
        Input::Request { sequence, .. } => toy.report(out, &[sequence as u8]),
        Input::Closed { .. } => toy.report(out, &[9]),
        _ => {}
    });
    stage.client = |_, _, out| {
        (0..3).for_each(|sequence| out.request(NodeId(0), SessionId(1), sequence, Buffer::default()));
        out.close(NodeId(0));
    };
    let delay = |skip| Fault::from(Deviation::Message { from: 1, to: 0, skip, delay: Some(5 * MS) });
    run(1, &with(with(Schedule { clients: 1, ..calm(1) }, MS, delay(1)), 6 * MS, delay(0)), &mut stage);
    assert_eq!(
        stage.reports_of(0),
        [(1, 0), (11, 1), (11, 2), (11, 9)].map(|(at, byte)| (at * MS, vec![byte]))
    );
}

#[test]
fn an_early_timer_finds_its_time_on_the_monotonic_clock_alone() {
    let schedule = with(calm(1), 3 * MS, Fault::from(Deviation::Timer { node: 0, id: 0 }));
    let (stage, _) = simulate(&schedule, |toy: &mut Toy, now: seedfast_boundary::Now, input, out: &mut _| {
        if input != Input::EndOfBurst {
            toy.report(
                out,
                &[now.monotonic.as_nanos(), (now.wall.0 - WALL_EPOCH) as u64].map(|time| (time / MS) as u8),
            );
            toy.wake(out, now, 10 * MS);
        }
    });
    assert_eq!(stage.reports_of(0)[1..3], [(3 * MS, vec![10, 3]), (13 * MS, vec![20, 13])]);
}

#[test]
fn a_wrong_deviation_and_a_reserved_command_are_refused() {
    let message = |to, delay| Fault::from(Deviation::Message { from: 0, to, skip: 0, delay });
    let command = |text: &str| Fault::Control { target: Target::Node(0), command: text.into() };
    for (fault, why) in [
        (command("world: lose everything"), "one of the forms"),
        (command("world: lose from 0 to 1 skip 0"), "give it its own `kind`"),
        (message(7, None), "there is no endpoint 7"),
        (message(1, Some(u64::MAX)), "`delay` is"),
    ] {
        let refusal = with(calm(2), 0, fault).check().expect_err(why);
        assert!(refusal.contains(why), "{refusal}");
    }
}

fn upgraded(fault: &Fault, receiver: CommandReceiver) -> Fault {
    let mut schedule = Schedule { faults: vec![Timed::new(0, fault.clone())], ..Schedule::default() };
    upgrade_faults(&mut schedule, receiver);
    schedule.faults.remove(0).fault
}

#[test]
fn a_stored_crash_in_a_turn_is_read_back() {
    for &severity in CrashSeverity::ALL {
        let crash = Deviation::Crash { node: 1, skip: 2, outputs: 3, severity, downtime: 4 };
        let command = format!("world: {} skip 2 outputs 3 nanos 4", severity.name());
        let stored = Fault::Control { target: Target::Node(1), command };
        assert_eq!(upgraded(&stored, CommandReceiver::Process), crash.into());
    }
}

#[test]
fn stored_commands_are_decoded() {
    for (command, variant) in [
        ("signal 15", "Terminate"),
        ("signal 9", "Signal { number: 9 }"),
        ("signal 65", "Control"),
        ("kill after 3", "CrashInWrite"),
        ("kill after 256", "Control"),
        ("power off after 0 in the next start", "CrashInWrite"),
        ("tear at point 7 # a # b", "CrashAtPoint"),
        ("tear at point 0", "Malformed"),
        ("offer crash points", "OfferCrashPoints"),
        ("last crash point", "LastCrashPoint"),
        ("preempt before 1 depth 2 pass 3 start 4 nanos 5 build 6 # main", "Preemption"),
        ("preempt soon", "Malformed"),
        ("world: delay from 1 to 2 skip 3 nanos 4", "Deviation"),
        (r#"world: strike {"rule":"a \u0023 b","node":1,"effect":{"kill":{"lasts":2}}}"#, "Strike"),
        ("world: strike {}", "Malformed"),
    ] {
        let fault = Fault::Control { target: Target::Node(1), command: command.into() };
        let decoded = upgraded(&fault, CommandReceiver::Kernel);
        let is_malformed = command_mistake(&decoded, CommandReceiver::Kernel).is_some();
        assert_eq!(is_malformed, variant == "Malformed", "{command}");
        assert!(is_malformed || format!("{decoded:?}").contains(variant), "{command}: {decoded:?}");
        assert_eq!(upgraded(&decoded, CommandReceiver::Kernel), decoded);
        assert_eq!(serde_json::from_value::<Fault>(serde_json::json!(decoded)).unwrap(), decoded);
        let is_opaque = upgraded(&fault, CommandReceiver::Process) == fault
            && command_mistake(&fault, CommandReceiver::Process).is_none();
        assert_eq!(is_opaque, !command.starts_with("world: "));
    }
}

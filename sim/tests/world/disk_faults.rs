//! What a process reads from its disk when it restarts after a crash.

use crate::common::*;
use seedfast_boundary::{
    Completion, DeviceId, Durability, Input, Now, OperationId, Outbox, Output, Range, Step,
};
use seedfast_sim::*;
use std::collections::BTreeSet;

const READ: u32 = 1000;

fn read(toy: &Toy, out: &mut Outbox, sectors: u64) {
    toy.read(out, READ, 0, sectors * 512);
}

/// Reports the first byte of each sector that was read; a sector must never be torn.
fn report_read(toy: &Toy, input: &Input, out: &mut Outbox) {
    if let Input::Completed { op: OperationId { number: READ, .. }, result: Completion::Data(bytes) } = input
    {
        toy.report(out, &unit_bytes(bytes, 512));
    }
}

/// What the second incarnation reads, over many seeds, and how often each effect was counted.
fn images(behaviour: impl Behaviour + Clone, fault: Fault, at: u64) -> (BTreeSet<Vec<u8>>, [u64; 4]) {
    let mut seen = BTreeSet::new();
    let mut counts = [0; 4];
    for seed in 0..200 {
        let mut stage = Stage::with_disk(behaviour.clone());
        let outcome = run(seed, &with(calm(1), at, fault.clone()), &mut stage);
        assert_eq!(outcome.broken, None);
        seen.extend(stage.reports.iter().filter(|report| report.2 == 2).map(|report| report.3.clone()));
        let effects = [Effect::UnsyncedLost, Effect::Torn, Effect::LateLanding, Effect::Vanished];
        for (count_, effect) in counts.iter_mut().zip(effects) {
            *count_ += count(&outcome, effect);
        }
    }
    (seen, counts)
}

/// The first incarnation writes three durable sectors of ones, then two volatile ones of twos; the second one reads.
fn writer(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
    report_read(toy, &input, out);
    match input {
        Input::Start(_) if toy.incarnation.0 == 1 => toy.write(out, 1, 0, 3, 1, Durability::Durable),
        Input::Start(_) => read(toy, out, 3),
        Input::Completed { op, .. } if op == toy.op(1) => toy.write(out, 2, 0, 2, 2, Durability::Visible),
        _ => {}
    }
}

#[test]
fn a_power_loss_keeps_all_synced_sectors_and_any_of_the_others() {
    let (seen, [lost, torn, ..]) = images(writer, restart(Loss::Power), 100 * MS);
    let any: BTreeSet<Vec<u8>> = [[1, 1, 1], [1, 2, 1], [2, 1, 1], [2, 2, 1]].map(Vec::from).into();
    assert_eq!(seen, any);
    assert!(lost > 50 && torn > 10, "{lost} {torn}");
}

/// The first incarnation calls `write` after 30 ms; the second one reads `sectors` sectors.
fn late_writer(sectors: u64, write: fn(&Toy, &mut Outbox)) -> impl Behaviour + Clone {
    move |toy: &mut Toy, now: Now, input: Input, out: &mut Outbox| {
        report_read(toy, &input, out);
        match input {
            Input::Start(_) if toy.incarnation.0 == 1 => toy.wake(out, now, 30 * MS),
            Input::Start(_) => read(toy, out, sectors),
            Input::Timer { .. } => write(toy, out),
            _ => {}
        }
    }
}

/// The crash waits for a turn that submits a write. It falls while the write is in flight, so that all, some or none of
/// its sectors survive.
#[test]
fn a_crash_after_a_write_falls_while_the_write_is_in_flight() {
    let writer = late_writer(2, |toy, out| toy.write(out, 1, 0, 2, 1, Durability::Durable));
    let (seen, [_, torn, ..]) = images(writer, crash(0, Loss::Power, Cut::AfterWrite, Some(MS)), MS);
    let any: BTreeSet<Vec<u8>> = [[0, 0], [0, 1], [1, 0], [1, 1]].map(Vec::from).into();
    assert_eq!(seen, any);
    assert!(torn > 10, "{torn}");
}

#[test]
fn a_torn_write_keeps_its_first_sector_and_loses_the_next_one() {
    let writer = late_writer(4, |toy, out| {
        // A write of a single sector is not torn, and neither is one that need not be durable.
        toy.write(out, 1, 4, 1, 9, Durability::Durable);
        toy.write(out, 2, 5, 3, 9, Durability::Visible);
        toy.write(out, 3, 0, 4, 1, Durability::Durable);
    });
    let (seen, [_, torn, ..]) = images(writer, crash(0, Loss::Power, Cut::Tear, Some(MS)), MS);
    let any: BTreeSet<Vec<u8>> =
        [[1, 0, 0, 0], [1, 0, 0, 1], [1, 0, 1, 0], [1, 0, 1, 1]].map(Vec::from).into();
    assert_eq!(seen, any);
    assert!(torn >= 100, "every write is torn: {torn}");
}

#[test]
fn a_process_crash_keeps_written_data_readable() {
    let (seen, counts) = images(writer, restart(Loss::Process), 100 * MS);
    assert_eq!(seen, BTreeSet::from([vec![2, 2, 1]]));
    assert_eq!(counts, [0; 4]);
}

#[test]
fn data_that_survive_a_process_crash_are_volatile_until_persisted() {
    fn reader(persists: bool, toy: &mut Toy, input: Input, out: &mut Outbox) {
        report_read(toy, &input, out);
        match input {
            Input::Start(_) if toy.incarnation.0 == 1 => toy.write(out, 1, 0, 1, 7, Durability::Visible),
            Input::Start(_) if toy.incarnation.0 == 2 && persists => {
                toy.submit(out, 5, &[Step::Persist(Range { at: 0, length: 512 })], Durability::Visible);
            }
            Input::Start(_) => read(toy, out, 1),
            _ => {}
        }
    }
    let third = |persists| {
        let schedule = with(with(calm(1), 100 * MS, restart(Loss::Process)), 200 * MS, restart(Loss::Power));
        let mut seen = BTreeSet::new();
        for seed in 0..100 {
            let mut stage = Stage::with_disk(move |toy, _, input, out| reader(persists, toy, input, out));
            run(seed, &schedule, &mut stage);
            seen.extend(stage.reports.iter().filter(|report| report.2 == 3).map(|report| report.3[0]));
        }
        seen
    };
    assert_eq!(third(false), BTreeSet::from([0, 7]));
    assert_eq!(third(true), BTreeSet::from([7]));
}

/// The first incarnation submits `steps`, which need not become durable; the second one reads two sectors.
fn one_chain(steps: Vec<Step>) -> impl Behaviour + Clone {
    move |toy: &mut Toy, _: Now, input: Input, out: &mut Outbox| {
        report_read(toy, &input, out);
        match input {
            Input::Start(_) if toy.incarnation.0 == 1 => toy.submit(out, 1, &steps, Durability::Visible),
            Input::Start(_) => read(toy, out, 2),
            _ => {}
        }
    }
}

/// Power is lost while two writes are in flight or have just landed.
#[test]
fn writes_between_barriers_reach_the_disk_in_any_order() {
    let seen = |barrier: bool, at| {
        let steps = [filled(0, 512, 1), Step::Barrier, filled(512, 512, 2), Step::Barrier];
        let steps = steps.into_iter().filter(|step| barrier || *step != Step::Barrier).collect();
        images(one_chain(steps), restart(Loss::Power), at).0
    };
    let mut free = BTreeSet::new();
    let mut ordered = BTreeSet::new();
    for at in 1..12 {
        free.extend(seen(false, at * MS / 2));
        ordered.extend(seen(true, at * MS / 2));
    }
    assert_eq!(free, [[0, 0], [0, 2], [1, 0], [1, 2]].map(Vec::from).into());
    assert_eq!(ordered, [[0, 0], [1, 0], [1, 2]].map(Vec::from).into(), "the second never without the first");
}

/// Each write that is lost is counted, and so is each submission that survives in part, whether it was completed, in
/// flight or waiting for a barrier.
#[test]
fn writes_lost_in_a_power_loss_are_counted() {
    let (first, second) = (filled(0, 512, 1), filled(512, 512, 2));
    for steps in [vec![first.clone(), second.clone()], vec![first, Step::Barrier, second]] {
        let mut all = [0; 3];
        for (seed, at) in (0..40).flat_map(|seed| (1..16).map(move |at| (seed, at * MS / 2))) {
            let mut stage = Stage::with_disk(one_chain(steps.clone()));
            let outcome = run(seed, &with(calm(1), at, restart(Loss::Power)), &mut stage);
            let image = stage.reports[0].3.clone();
            let effects = [Effect::InFlightLost, Effect::UnsyncedLost, Effect::Torn];
            let [in_flight, unsynced, torn] = effects.map(|effect| count(&outcome, effect));
            let gone = image.iter().filter(|byte| **byte == 0).count() as u64;
            assert_eq!((in_flight + unsynced, torn), (gone, u64::from(gone == 1)), "{seed} {at} {image:?}");
            assert!(in_flight == 0 || unsynced == 0, "it is counted once");
            for (sum, count) in all.iter_mut().zip([in_flight, unsynced, torn]) {
                *sum += count;
            }
        }
        assert!(all.iter().all(|sum| *sum > 10), "{all:?}");
    }
}

#[test]
fn a_write_of_a_former_incarnation_lands_late_or_vanishes_unless_it_is_drained() {
    fn late(drains: bool, toy: &mut Toy, input: Input, out: &mut Outbox) {
        report_read(toy, &input, out);
        match input {
            Input::Start(_) if toy.incarnation.0 == 1 => toy.write(out, 1, 0, 1, 7, Durability::Visible),
            Input::Start(_) if drains => toy.submit(out, 2, &[Step::Drain], Durability::Visible),
            Input::Start(_) => toy.write(out, 3, 0, 1, 8, Durability::Visible),
            Input::Completed { op, .. } if op == toy.op(2) => toy.write(out, 3, 0, 1, 8, Durability::Visible),
            Input::Completed { op, .. } if op.incarnation.0 == 1 => toy.report(out, b"late completion"),
            Input::Completed { op, .. } if op == toy.op(3) => read(toy, out, 1),
            _ => {}
        }
    }
    // A write takes at least one millisecond; the crash falls after half a millisecond and the restart at once.
    let mut slow = with(calm(1), MS / 2, crash(0, Loss::Process, Cut::Now, Some(1)));
    slow.disk.write_max = 20 * MS;
    let run_all = |drains| {
        let mut seen = BTreeSet::new();
        let (mut landed, mut vanished, mut completed) = (0, 0, 0);
        for seed in 0..300 {
            let mut stage = Stage::with_disk(move |toy, _, input, out| late(drains, toy, input, out));
            let outcome = run(seed, &slow, &mut stage);
            landed += count(&outcome, Effect::LateLanding);
            vanished += count(&outcome, Effect::Vanished);
            for report in stage.reports {
                if report.3 == b"late completion" {
                    completed += 1;
                } else {
                    seen.insert(report.3);
                }
            }
        }
        assert!(landed > 100 && vanished > 100 && landed + vanished == 300, "{landed} {vanished}");
        assert_eq!(completed, landed, "a write that landed completes after the restart");
        seen
    };
    let careless = run_all(false);
    assert_eq!(careless, BTreeSet::from([vec![7], vec![8]]), "the old write may overwrite the new one");
    assert_eq!(run_all(true), BTreeSet::from([vec![8]]));
}

/// The violation, if any, that the world reports for a process with this behaviour.
fn misuse(behaviour: impl Behaviour) -> Option<String> {
    let broken = run(1, &calm(1), &mut Stage::with_disk(behaviour)).broken?;
    assert_eq!(broken.violation.invariant, "storage");
    Some(broken.violation.what)
}

/// The same for a process that does nothing but `act` when it starts.
fn misuse_at_start(act: impl Fn(&Toy, &mut Outbox) + 'static) -> Option<String> {
    misuse(move |toy, _, input, out| {
        if let Input::Start(_) = input {
            act(toy, out);
        }
    })
}

#[test]
fn misuse_of_a_device_is_a_violation() {
    let expect_violation = |words: &str, act: fn(&Toy, &mut Outbox)| {
        let what = misuse_at_start(act).unwrap_or_else(|| panic!("no violation: {words}"));
        assert!(what.starts_with("n0 device ") && what.contains(words), "{what}");
    };
    expect_violation("the write at 512..1024 of operation 2 overlaps", |toy, out| {
        toy.write(out, 1, 0, 2, 1, Durability::Visible);
        toy.write(out, 2, 1, 1, 1, Durability::Visible);
    });
    expect_violation("beyond the capacity", |toy, out| toy.write(out, 1, 1 << 11, 1, 1, Durability::Visible));
    expect_violation("there is no such device", |toy, out| {
        out.read(toy.op(1), DeviceId(3), Range { at: 0, length: 1 })
    });
}

#[test]
fn reads_are_aligned_and_within_the_capacity() {
    let reads = |at, length| misuse_at_start(move |toy, out| toy.read(out, 7, at, length));
    assert_eq!(
        reads(3, 512).as_deref(),
        Some(
            "n0 device 0: operation 7 reads 512 bytes at 3, which is not aligned: round the range outwards to \
             multiples of 512 and take the part that is wanted"
        )
    );
    assert!(reads(512, 100).is_some());
    assert!(reads((1 << 20) - 512, 1024).is_some_and(|what| what.contains("beyond the capacity of 1048576")));
    assert_eq!(reads((1 << 20) - 512, 512), None);
}

#[test]
fn an_operation_number_cannot_be_reused_before_its_completion_is_delivered() {
    let twice = misuse_at_start(|toy, out| {
        toy.write(out, 1, 0, 1, 1, Durability::Visible);
        read(toy, out, 1);
        toy.read(out, 1, 512, 512);
    });
    assert!(
        twice.as_ref().is_some_and(|what| what.contains("operation 1 is in flight already")),
        "{twice:?}"
    );
    // After the completion the number can be reused.
    let reused = misuse(|toy, _, input, out| {
        if matches!(input, Input::Start(_) | Input::Completed { .. }) && toy.count < 5 {
            toy.count += 1;
            toy.write(out, 1, 0, 1, 1, Durability::Visible);
        }
    });
    assert_eq!(reused, None);
}

/// Operation 1 completes during a slow turn, so the process has not received the completion yet.
#[test]
fn an_operation_number_cannot_be_reused_while_its_completion_waits() {
    fn hasty(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Start(_) => {
                toy.write(out, 1, 0, 1, 1, Durability::Visible);
                toy.wake(out, now, 0);
            }
            Input::Timer { .. } => toy.write(out, 1, 4, 1, 1, Durability::Visible),
            _ => {}
        }
    }
    let slow = Fault::Slow { target: Target::Node(0), turn: 20 * MS, lasts: 100 * MS };
    let outcome = run(1, &with(calm(1), 0, slow), &mut Stage::with_disk(hasty));
    let what = outcome.broken.map(|broken| broken.violation.what).unwrap_or_default();
    assert!(what.contains("operation 1 is in flight already"), "{what}");
}

#[test]
fn an_operation_of_another_incarnation_is_refused() {
    fn foreign(toy: &Toy) -> OperationId {
        OperationId { incarnation: seedfast_boundary::Incarnation(toy.incarnation.0 + 1), number: 1 }
    }
    let submitted =
        misuse_at_start(|toy, out| out.submit(foreign(toy), DeviceId(0), vec![], Durability::Durable));
    assert_eq!(
        submitted.as_deref(),
        Some(
            "n0 device 0: operation 1 carries incarnation 2, but this is incarnation 1: use the \
             incarnation given in `Start`"
        )
    );
    assert!(
        misuse_at_start(|toy, out| out.read(foreign(toy), DeviceId(0), Range { at: 0, length: 512 }))
            .is_some()
    );
    assert!(misuse_at_start(|toy, out| out.push(Output::Revoke { op: foreign(toy), region: 0 })).is_some());
}

/// Reads and submissions count together; their number may reach the queue depth given in `Start`, but not exceed it.
#[test]
fn operations_in_flight_are_limited_to_the_queue_depth() {
    fn fill(more: u32, toy: &Toy, input: &Input, out: &mut Outbox) {
        if let Input::Start(start) = input {
            for n in 0..start.queue_depth + more {
                if n % 2 == 0 {
                    toy.write(out, n, u64::from(n), 1, 1, Durability::Visible);
                } else {
                    toy.read(out, n, 0, 512);
                }
            }
        }
    }
    assert_eq!(misuse(|toy, _, input, out| fill(0, toy, &input, out)), None);
    let what = misuse(|toy, _, input, out| fill(1, toy, &input, out)).unwrap_or_default();
    assert!(what.contains("operation 128 is one more than the 128 that may be in flight"), "{what}");
}

#[test]
fn a_degraded_disk_stalls() {
    fn endless(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
        if matches!(input, Input::Start(_) | Input::Completed { .. }) {
            toy.count += 1;
            toy.write(out, toy.count as u32, 0, 1, 1, Durability::Visible);
            toy.report(out, b"again");
        }
    }
    let disk = Disk { stall: 1_000_000, stall_max: 50 * MS, ..calm(1).disk };
    let degrade = Fault::DiskDegrade { target: Target::Node(0), disk, lasts: 500 * MS };
    let mut stage = Stage::with_disk(endless);
    let outcome = run(1, &with(calm(1), MS / 2, degrade), &mut stage);
    let before = stage.reports.iter().filter(|report| report.0 < 500 * MS).count();
    assert!(before < 40 && stage.reports.len() > 200, "{before} of {}", stage.reports.len());
    assert!(count(&outcome, Effect::Stalled) as usize + 3 > before - 1);
}

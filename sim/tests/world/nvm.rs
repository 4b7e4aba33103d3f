//! What a process reads from NVM when it restarts after a crash.

use crate::common::*;
use seedfast_boundary::{
    Completion, Durability, Failure, Geometry, Input, Now, OperationId, Outbox, Range, Step,
};
use seedfast_sim::trace::{EventKind, Memory, TraceReader};
use seedfast_sim::*;
use std::collections::BTreeSet;

/// A stage whose nodes have NVM.
fn nvm(behaviour: impl Behaviour) -> Stage {
    Stage::with_device(Geometry::nvm(1 << 16), behaviour)
}

const READ: u32 = 1000;

fn read(toy: &Toy, out: &mut Outbox, words: u64) {
    toy.read(out, READ, 0, words * 8);
}

/// Reports the byte that each word consists of; a word must never be torn.
fn report_read(toy: &Toy, input: &Input, out: &mut Outbox) {
    if let Input::Completed { op: OperationId { number: READ, .. }, result } = input {
        match result {
            Completion::Data(bytes) => toy.report(out, &unit_bytes(bytes, 8)),
            Completion::Failed(Failure::Media) => toy.report(out, b"unreadable"),
            other => panic!("{other:?}"),
        }
    }
}

/// `words` words of one byte.
fn words(at: u64, words: usize, byte: u8) -> Step {
    filled(at * 8, words * 8, byte)
}

/// What one incarnation read, over many seeds, and the sums of some effects.
fn seen(
    schedule: &Schedule,
    incarnation: u32,
    behaviour: impl Behaviour + Clone,
    seeds: u64,
) -> (BTreeSet<Vec<u8>>, Vec<u64>) {
    let effects =
        [Effect::UnsyncedLost, Effect::InFlightLost, Effect::Torn, Effect::StoresCut, Effect::LateLanding];
    let mut sums = vec![0; effects.len()];
    let mut images = BTreeSet::new();
    for seed in 0..seeds {
        let mut stage = nvm(behaviour.clone());
        let outcome = run(seed, schedule, &mut stage);
        assert_eq!(outcome.broken, None);
        let reports = stage.reports.into_iter().filter(|report| report.2 == incarnation);
        images.extend(reports.map(|report| report.3));
        for (sum, effect) in sums.iter_mut().zip(effects) {
            *sum += count(&outcome, effect);
        }
    }
    (images, sums)
}

fn caches(mut schedule: Schedule, caches: Caches) -> Schedule {
    schedule.disk.caches = caches;
    schedule
}

fn set(images: &[&[u8]]) -> BTreeSet<Vec<u8>> {
    images.iter().map(|image| image.to_vec()).collect()
}

/// The first incarnation writes three durable words of ones, then two volatile ones of twos into the same line, and one
/// of them again; the second incarnation reads.
fn writer(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
    report_read(toy, &input, out);
    match input {
        Input::Start(_) if toy.incarnation.0 == 1 => {
            toy.submit(out, 1, &[words(0, 3, 1)], Durability::Durable)
        }
        Input::Start(_) => read(toy, out, 3),
        Input::Completed { op, .. } if op == toy.op(1) => {
            toy.submit(out, 2, &[words(0, 2, 2)], Durability::Visible)
        }
        Input::Completed { op, .. } if op == toy.op(2) => {
            toy.submit(out, 3, &[words(0, 1, 3)], Durability::Visible)
        }
        _ => {}
    }
}

#[test]
fn a_relaxed_word_holds_its_fenced_value_or_any_value_stored_since() {
    let (images, sums) = seen(&with(calm(1), 100 * MS, restart(Loss::Power)), 2, writer, 300);
    let any = set(&[&[1, 1, 1], &[1, 2, 1], &[2, 1, 1], &[2, 2, 1], &[3, 1, 1], &[3, 2, 1]]);
    assert_eq!(images, any, "each word independently, with any value stored");
    assert!(sums[0] > 50 && sums[2] > 10, "{sums:?}");
}

/// Of the stores to one line (2 2, then 3) only a prefix survives.
#[test]
fn px86_keeps_a_prefix_of_each_line() {
    let schedule = caches(with(calm(1), 100 * MS, restart(Loss::Power)), Caches::Px86);
    let (images, _) = seen(&schedule, 2, writer, 300);
    assert_eq!(images, set(&[&[1, 1, 1], &[2, 1, 1], &[2, 2, 1], &[3, 2, 1]]));
}

#[test]
fn with_eadr_everything_visible_is_durable() {
    let schedule = caches(with(calm(1), 100 * MS, restart(Loss::Power)), Caches::Eadr);
    let (images, sums) = seen(&schedule, 2, writer, 50);
    assert_eq!(images, set(&[&[3, 2, 1]]));
    assert_eq!(sums[..3], [0, 0, 0]);
}

#[test]
fn a_process_crash_keeps_stored_data_readable() {
    let (images, sums) = seen(&with(calm(1), 100 * MS, restart(Loss::Process)), 2, writer, 50);
    assert_eq!(images, set(&[&[3, 2, 1]]));
    assert_eq!(sums, [0; 5]);
}

/// The first incarnation stores `first` and crashes. The second one submits a durable chain of `second` and loses
/// power. Returns what the third one finds in the first word.
fn after_both_crashes(first: Vec<Step>, second: Step, seeds: u64) -> BTreeSet<Vec<u8>> {
    let behaviour = move |toy: &mut Toy, _: Now, input: Input, out: &mut Outbox| {
        report_read(toy, &input, out);
        match (input, toy.incarnation.0) {
            (Input::Start(_), 1) => toy.submit(out, 1, &first, Durability::Visible),
            (Input::Start(_), 2) => toy.submit(out, 2, std::slice::from_ref(&second), Durability::Durable),
            (Input::Start(_), _) => read(toy, out, 1),
            _ => {}
        }
    };
    let schedule = with(with(calm(1), 100 * MS, restart(Loss::Process)), 200 * MS, restart(Loss::Power));
    seen(&schedule, 3, behaviour, seeds).0
}

/// Stores pending at a process crash stay volatile. A sync of the next incarnation does not cover them; `Persist` does.
#[test]
fn only_persist_makes_stores_of_a_former_incarnation_durable() {
    let third = |second| after_both_crashes(vec![words(0, 1, 7)], second, 100);
    assert_eq!(third(Step::Drain), set(&[&[0], &[7]]));
    assert_eq!(third(Step::Persist(Range { at: 0, length: 8 })), set(&[&[7]]));
}

/// Submits one chain: a body, a barrier and a commit word.
fn committer(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
    report_read(toy, &input, out);
    match input {
        Input::Start(_) if toy.incarnation.0 == 1 => {
            let chain = [words(0, 3, 1), Step::Barrier, words(3, 1, 9)];
            toy.submit(out, 1, &chain, Durability::Durable);
        }
        Input::Start(_) => read(toy, out, 4),
        Input::Completed { op, .. } if op == toy.op(1) => toy.report(out, b"done"),
        _ => {}
    }
}

#[test]
fn a_crash_falls_between_any_two_operations_and_never_breaks_a_barrier() {
    for loss in [Loss::Power, Loss::Process] {
        let mut images = BTreeSet::new();
        let mut sums = vec![0; 5];
        for at in 1..5 {
            let schedule = with(calm(1), at * MS / 2, restart(loss));
            let (more, counts) = seen(&schedule, 2, committer, 200);
            images.extend(more);
            sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
        }
        assert!(images.iter().all(|image| image[3] == 0 || image[..3] == [1, 1, 1]), "{images:?}");
        assert!(images.contains(&vec![1, 1, 1, 9]) && images.contains(&vec![0, 0, 0, 0]));
        assert!(images.contains(&vec![1, 1, 0, 0]), "a body stored in part: {images:?}");
        // Stores are executed in order: only a loss of power leaves the second word without the first.
        assert_eq!(images.contains(&vec![0, 1, 0, 0]), loss == Loss::Power);
        assert!(sums[3] > 50, "{sums:?}");
        assert_eq!(sums[4], 0, "no store lands after the crash");
    }
}

/// A completed durable chain survives every power loss.
#[test]
fn fenced_data_are_never_lost() {
    for model in [Caches::Relaxed8, Caches::Px86, Caches::Eadr] {
        for at in 1..12 {
            for seed in 0..50 {
                let schedule = caches(with(calm(1), at * MS / 2, restart(Loss::Power)), model);
                let mut stage = nvm(committer);
                run(seed, &schedule, &mut stage);
                let reports = stage.reports_of(0);
                if reports[0].1 == b"done" {
                    assert_eq!(reports[1].1, [1, 1, 1, 9], "{model:?} {at} {seed}");
                }
            }
        }
    }
}

/// A line that was flushed, but not fenced, may be lost.
#[test]
fn a_flush_without_a_fence_is_not_durable() {
    fn flusher(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
        report_read(toy, &input, out);
        match input {
            Input::Start(_) if toy.incarnation.0 == 1 => {
                // More lines than are tracked at once: the first ones are flushed early and never fenced.
                let chain: Vec<Step> = (0..40).map(|line| words(line * 16, 1, 5)).collect();
                toy.submit(out, 1, &chain, Durability::Visible);
            }
            Input::Start(_) => read(toy, out, 1),
            _ => {}
        }
    }
    let (images, _) = seen(&with(calm(1), 100 * MS, restart(Loss::Power)), 2, flusher, 60);
    assert_eq!(images, set(&[&[0], &[5]]));
}

/// The first incarnation flushes without a fence. A fence of the second does not make those stores durable, but its
/// `Persist` does.
#[test]
fn flushes_of_a_crashed_process_have_no_effect() {
    let third = |second| after_both_crashes((0..40).map(|line| words(line * 16, 1, 5)).collect(), second, 60);
    assert_eq!(third(words(2048, 1, 6)), set(&[&[0], &[5]]));
    assert_eq!(third(Step::Persist(Range { at: 0, length: 8 })), set(&[&[5]]));
}

#[test]
fn a_read_may_find_a_write_in_flight_stored_in_part() {
    fn both(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
        report_read(toy, &input, out);
        if let Input::Start(_) = input {
            toy.submit(out, 1, &[words(0, 3, 4)], Durability::Visible);
            read(toy, out, 3);
        }
    }
    let (images, _) = seen(&calm(1), 1, both, 100);
    assert_eq!(images, set(&[&[0, 0, 0], &[4, 0, 0], &[4, 4, 0], &[4, 4, 4]]));
}

/// Returns a schedule in which byte 4100 of node 0 is poisoned at 20 ms, as a user's edit would add it.
fn poisoned() -> Schedule {
    let place = Place::Range { at: 4100, length: 1 };
    let fault = Fault::Unreadable { target: Target::Node(0), device: 0, place, lasts: None };
    let mut schedule = calm(3);
    schedule.edit(|schedule| *schedule = with(schedule.clone(), 20 * MS, fault));
    schedule
}

/// Reports how a read or a submission ended.
fn report_result(toy: &Toy, input: &Input, out: &mut Outbox) {
    match input {
        Input::Completed { result: Completion::Data(bytes), .. } => toy.report(out, &unit_bytes(bytes, 8)),
        Input::Completed { result, .. } => toy.report(out, format!("{result:?}").as_bytes()),
        _ => {}
    }
}

#[test]
fn only_a_write_of_the_whole_page_clears_poison() {
    fn rewriter(toy: &mut Toy, _: Now, input: Input, out: &mut Outbox) {
        if toy.incarnation.0 == 1 || !matches!(input, Input::Start(_) | Input::Completed { .. }) {
            return;
        }
        report_result(toy, &input, out);
        let persist = || Step::Persist(Range { at: 0, length: 1 << 16 });
        toy.count += 1;
        match toy.count {
            1 => toy.submit(out, 1, &[words(0, 1, 7), persist()], Durability::Durable),
            2 => toy.read(out, 2, 8184, 8),
            3 => toy.read(out, 3, 8192, 8),
            // This covers the line of the error, and all of the page but its last word.
            4 => toy.submit(out, 4, &[words(0, 1, 9), words(512, 511, 1)], Durability::Durable),
            5 => toy.read(out, 5, 0, 8),
            6 => toy.submit(out, 6, &[words(511, 513, 2), persist()], Durability::Durable),
            7 => toy.read(out, 7, 8184, 8),
            _ => {}
        }
    }
    let schedule = with(poisoned(), 30 * MS, crash(0, Loss::Power, Cut::Now, Some(MS)));
    let mut stage = nvm(rewriter);
    let outcome = run(1, &schedule, &mut stage);
    let expected: [&[u8]; 7] =
        [b"Failed(Media)", b"Failed(Media)", &[0], b"Failed(Device)", &[7], b"Done", &[2]];
    assert_eq!(stage.bytes_of(0), expected);
    assert_eq!([Effect::PoisonCleared, Effect::BusError].map(|effect| count(&outcome, effect)), [1, 0]);
}

#[test]
fn an_access_to_a_page_that_was_poisoned_after_the_start_kills_the_process() {
    for step in [words(512, 512, 1), Step::Persist(Range { at: 8128, length: 64 })] {
        let mut stage = nvm(move |toy: &mut Toy, now: Now, input: Input, out: &mut Outbox| {
            report_result(toy, &input, out);
            match input {
                Input::Start(_) => toy.wake(out, now, 50 * MS),
                Input::Timer { .. } => toy.submit(out, 1, std::slice::from_ref(&step), Durability::Durable),
                _ => {}
            }
        });
        let outcome = run(1, &poisoned(), &mut stage);
        let completed = stage.reports.iter().filter(|report| report.1 == 0).map(|report| report.2);
        assert_eq!(completed.collect::<Vec<_>>(), [2], "only the next incarnation gets a completion");
        assert_eq!([Effect::BusError, Effect::Crash].map(|effect| count(&outcome, effect)), [1, 1]);
    }
}

/// A lost write leaves the old contents of its line, and rot flips bits of one line.
#[test]
fn damage_to_nvm_strikes_whole_lines() {
    fn victim(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Start(_) => toy.wake(out, now, 10 * MS),
            Input::Timer { .. } => {
                toy.count += 1;
                toy.wake(out, now, 10 * MS);
                match toy.count {
                    1 => toy.submit(out, 1, &[words(0, 24, 1)], Durability::Durable),
                    2 => toy.submit(out, 2, &[words(8, 2, 2)], Durability::Durable),
                    3 => toy.submit(out, 3, &[words(16, 1, 3)], Durability::Durable),
                    4 => toy.read(out, READ, 0, 192),
                    _ => {}
                }
            }
            Input::Completed { result: Completion::Data(bytes), .. } => toy.report(out, &bytes),
            _ => {}
        }
    }
    let image = |fault: Fault| {
        let mut stage = nvm(victim);
        let outcome = run(1, &with(calm(3), 15 * MS, fault), &mut stage);
        (stage.reports_of(0)[0].1.clone(), outcome)
    };
    let target = Target::Node(0);
    let (bytes, outcome) = image(Fault::LoseWrite { target, device: 0 });
    assert_eq!((bytes[64], bytes[72], bytes[128]), (1, 1, 3));
    assert_eq!((count(&outcome, Effect::Damaged), count(&outcome, Effect::StaleRead)), (1, 1));
    let (bytes, outcome) = image(Fault::Misdirect { target, device: 0 });
    assert_eq!((bytes[64], bytes[72], bytes[128]), (1, 1, 3));
    assert_eq!(bytes.iter().filter(|byte| **byte == 2).count(), 16, "the two words are elsewhere");
    assert_eq!((count(&outcome, Effect::Damaged), count(&outcome, Effect::MisdirectedRead)), (1, 1));
    let place = Place::Range { at: 100, length: 1 };
    let (bytes, outcome) = image(Fault::Rot { target, device: 0, place, bits: 7 });
    let flipped = |line: &[u8], byte: [u8; 2]| -> u32 {
        line.iter().enumerate().map(|(i, b)| (b ^ byte[usize::from(i >= 16)]).count_ones()).sum()
    };
    assert_eq!(bytes[..64], [1; 64]);
    assert!(flipped(&bytes[64..128], [2, 1]) > 0);
    assert_eq!(count(&outcome, Effect::RotRead), 1);
    // Neither a store nor a fence can fail.
    for fault in [
        Fault::FailSync { target, device: 0 },
        Fault::FailWrite { target, device: 0 },
        Fault::DiskFull { target, device: 0, lasts: 900 * MS },
    ] {
        let (bytes, outcome) = image(fault);
        assert_eq!((bytes[64], bytes[128]), (2, 3));
        assert!(outcome.effects.is_empty(), "{:?}", outcome.effects);
    }
}

#[test]
fn misuse_of_nvm_is_a_violation() {
    let misuse = |chains: Vec<Vec<Step>>| {
        let mut stage = nvm(move |toy, _, input, out| {
            if let Input::Start(_) = input {
                (1..)
                    .zip(&chains)
                    .for_each(|(number, steps)| toy.submit(out, number, steps, Durability::Visible));
            }
        });
        run(1, &calm(1), &mut stage).broken.map(|broken| broken.violation.what).unwrap_or_default()
    };
    let overlapping = misuse(vec![vec![words(0, 4, 1)], vec![words(3, 1, 1)]]);
    assert!(
        overlapping.contains("the write at 24..32 of operation 2 overlaps the one at 0..32"),
        "{overlapping}"
    );
    let within = misuse(vec![vec![words(0, 4, 1), words(3, 1, 1)]]);
    assert!(within.contains("overlaps"), "{within}");
    assert_eq!(misuse(vec![vec![words(0, 4, 1), Step::Barrier, words(3, 1, 1)]]), "");
    let misaligned = misuse(vec![vec![filled(4, 8, 0)]]);
    assert!(misaligned.contains("not aligned"), "{misaligned}");
}

/// The trace records which fences had an effect and which words a power loss left, but no stores.
#[test]
fn fences_and_images_are_traced_and_stores_are_not() {
    let mut memory = Memory::default();
    let schedule = with(calm(1), 100 * MS, restart(Loss::Power));
    World::new().run(3, &schedule, &mut nvm(writer), &mut memory);
    let (mut durable, mut landed, mut images) = (0, 0, vec![]);
    for event in TraceReader::new(&memory.0).expect("a trace") {
        match event.expect("a valid record").what {
            EventKind::Durable { op, step, .. } => {
                assert_eq!((op.number, step), (1, 1), "the implicit barrier of the only durable chain");
                durable += 1;
            }
            EventKind::Landed { .. } => landed += 1,
            EventKind::Image { writes, .. } => {
                images.extend(writes.iter().map(|write| (write.op.number, write.at, write.units)));
            }
            _ => {}
        }
    }
    assert_eq!((durable, landed), (1, 3));
    assert_eq!(images, [(2, 0, 2), (3, 0, 1)]);
}

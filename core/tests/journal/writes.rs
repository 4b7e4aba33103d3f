//! Writing to the journal: the number of writes and syncs, recovery after a crash, and that no durable record is lost.

use seedfast_core::journal::{
    Checkpoint, Full, Journal, JournalEvent, NotNow, Options, RecordKind, Refusal, SnapshotFound,
};
use seedfast_core::storage::{Durability, Failure, Step};
use seedfast_core::{Completion, Geometry};
use seedfast_testkit::journal::{JournalHost, Recovered};

const DISK: Options = Options { copy: 512, area: 2048, segment: 2048, segments: 4 };
const NVM: Options = Options { copy: 256, area: 512, segment: 512, segments: 4 };

pub(crate) fn start(device: &mut JournalHost) -> Recovered {
    device.recover().unwrap_or_else(|refusal| panic!("refused: {refusal}"))
}

/// Formats a device and recovers its empty journal.
pub(crate) fn opened(geometry: Geometry, options: &Options) -> (JournalHost, Journal) {
    let mut device = JournalHost::formatted(geometry, options);
    let journal = start(&mut device).journal;
    (device, journal)
}

fn disk() -> (JournalHost, Journal) {
    opened(Geometry::disk(16 << 10), &DISK)
}

/// Commits the appended records with the decided prefix `decided`, and waits until they are durable.
#[track_caller]
pub(crate) fn commit(journal: &mut Journal, decided: u64, device: &mut JournalHost) {
    journal.commit(decided, false, &mut device.out).expect("there is room");
    device.settle(journal);
}

/// Lets an idle journal write its mark.
pub(crate) fn rest(journal: &mut Journal, device: &mut JournalHost) {
    journal.rest(&mut device.out);
    device.settle(journal);
}

/// Appends a vote of `size` bytes of value.
pub(crate) fn vote(journal: &mut Journal, slot: u64, size: usize, device: &mut JournalHost) -> u64 {
    let value = vec![slot as u8; size];
    journal.append(RecordKind::Vote, slot, 256, 0, &[&slot.to_le_bytes(), &value], &mut device.out)
}

#[test]
fn a_group_under_load_is_one_write_and_one_sync() {
    for (geometry, options) in [(Geometry::disk(1 << 20), DISK), (Geometry::nvm(1 << 20), NVM)] {
        let options = Options { segment: 16 << 10, segments: 8, ..options };
        let (mut device, mut journal) = opened(geometry, &options);
        (device.writes, device.syncs) = (0, 0);
        for group in 1..=20_u64 {
            // Records are collected while the previous group is in flight, and nothing else is submitted meanwhile.
            for record in 0..7 {
                vote(&mut journal, group * 10 + record, 50, &mut device);
                if group > 1 && record < 6 {
                    journal.commit(0, false, &mut device.out).expect("there is room");
                    journal.rest(&mut device.out);
                    device.collect();
                    assert_eq!(device.submitted.len(), 1, "one group in flight at a time");
                }
            }
            if group > 1 {
                let (op, chain, durability) = device.submitted.pop().expect("the group in flight");
                device.carry_out(&chain, durability);
                assert_eq!(journal.completed(op, Completion::Done, &mut device.out), JournalEvent::Durable);
            }
            journal.commit(0, false, &mut device.out).expect("there is room");
            journal.rest(&mut device.out);
            device.collect();
        }
        let (op, chain, durability) = device.submitted.pop().expect("the last group");
        device.carry_out(&chain, durability);
        assert_eq!(journal.completed(op, Completion::Done, &mut device.out), JournalEvent::Durable);
        assert_eq!((journal.durable(), device.writes, device.syncs), (140, 20, 20));
        // An idle journal writes its mark: one more write, and no sync.
        rest(&mut journal, &mut device);
        assert_eq!((device.writes, device.syncs), (21, 20));
        rest(&mut journal, &mut device);
        assert_eq!(device.writes, 21, "the mark is written once");
    }
}

#[test]
fn no_record_is_durable_before_its_sync() {
    let (mut device, mut journal) = disk();
    let first = vote(&mut journal, 1, 10, &mut device);
    journal.commit(0, false, &mut device.out).expect("there is room");
    device.collect();
    assert!(journal.durable() < first);
    let (op, chain, durability) = device.submitted.pop().expect("the group");
    assert_eq!(durability, Durability::Durable, "the completion must mean a sync");
    device.carry_out(&chain, durability);
    let later = vote(&mut journal, 2, 10, &mut device);
    journal.completed(op, Completion::Done, &mut device.out);
    assert!(journal.durable() >= first && journal.durable() < later);
}

#[test]
fn the_idle_mark_proves_that_the_last_record_was_durable() {
    let (mut device, mut journal) = disk();
    vote(&mut journal, 1, 10, &mut device);
    commit(&mut journal, 0, &mut device);
    let at = journal.layout().log() as usize + 50;
    // The record is durable, but neither a later record nor a mark proves it: damage looks like a torn write.
    device.bytes[at] ^= 1;
    assert_eq!(start(&mut device).restored.last, 0);
    device.bytes[at] ^= 1;
    rest(&mut journal, &mut device);
    device.bytes[at] ^= 1;
    assert!(matches!(device.recover(), Err(Refusal::Damage { number: 1, .. })));
    // The two copies are written alternately, so that one is always intact.
    device.bytes[at] ^= 1;
    let layout = *journal.layout();
    let before = device.bytes[layout.mark(0) as usize..][..64].to_vec();
    vote(&mut journal, 2, 10, &mut device);
    commit(&mut journal, 0, &mut device);
    rest(&mut journal, &mut device);
    assert_eq!(device.bytes[layout.mark(0) as usize..][..64], before);
    assert!(device.bytes[layout.mark(1) as usize..][..64].iter().any(|byte| *byte != 0));
}

#[test]
fn a_burst_larger_than_a_segment_becomes_several_groups() {
    let (mut device, mut journal) = opened(Geometry::disk(64 << 10), &Options { segments: 16, ..DISK });
    for slot in 0..12 {
        vote(&mut journal, slot, 500, &mut device);
    }
    let mut groups = 0;
    while journal.durable() < 12 {
        journal.commit(12, false, &mut device.out).expect("there is room");
        // Only the group that empties the burst may carry the decided prefix.
        assert!(groups > 0 || journal.submitted_decided() == 0);
        assert_eq!(device.settle(&mut journal), [JournalEvent::Durable]);
        groups += 1;
    }
    assert!(groups > 3, "{groups}");
    assert_eq!(journal.durable_decided(), 12);
    let recovered = start(&mut device);
    assert_eq!((recovered.restored.last, recovered.journal.durable_decided()), (12, 12));
}

#[test]
fn a_prefix_of_a_group_does_not_carry_its_decided_slot() {
    let (mut device, mut journal) = disk();
    vote(&mut journal, 0, 400, &mut device);
    vote(&mut journal, 1, 400, &mut device);
    journal.commit(2, false, &mut device.out).expect("there is room");
    let layout = *journal.layout();
    device.settle(&mut journal);
    assert_eq!(start(&mut device).journal.durable_decided(), 2);
    // The second sector is lost, and with it the second record.
    device.bytes[layout.log() as usize + 512..][..512].fill(0);
    let recovered = start(&mut device);
    assert_eq!((recovered.restored.last, recovered.journal.durable_decided()), (1, 0));
}

#[test]
fn a_full_log_keeps_room_for_promises_and_then_returns_full() {
    let (mut device, mut journal) = opened(Geometry::disk(64 << 10), &Options { segment: 4096, ..DISK });
    let mut slot = 0;
    while journal.has_room(58) {
        vote(&mut journal, slot, 50, &mut device);
        commit(&mut journal, 0, &mut device);
        slot += 1;
    }
    let mut promises = 0;
    loop {
        journal.append(RecordKind::Promise, 0, 300 + promises, 0, &[], &mut device.out);
        match journal.commit(0, false, &mut device.out) {
            Ok(()) => promises += 1,
            Err(Full) => break,
        }
        device.settle(&mut journal);
    }
    assert!(promises >= 4, "only {promises} promises had room");
    // A group that waits for room does not prevent the mark of the last durable group.
    rest(&mut journal, &mut device);
    assert_eq!(start(&mut device).restored.mark, slot + promises);
    assert_eq!(start(&mut device).restored.last, slot + promises);
}

#[test]
fn votes_that_may_use_the_reserve_leave_room_for_promises() {
    let (mut device, mut journal) = opened(Geometry::disk(64 << 10), &Options { segment: 4096, ..DISK });
    let mut slot = 0;
    while journal.fits_with_reserve(200) {
        vote(&mut journal, slot, 50, &mut device);
        commit(&mut journal, 0, &mut device);
        slot += 1;
    }
    journal.append(RecordKind::Promise, 0, 300, 0, &[], &mut device.out);
    journal.commit(0, false, &mut device.out).expect("a promise always has room");
}

#[test]
fn a_write_that_failed_for_lack_of_space_is_retried_unchanged() {
    let (mut device, mut journal) = disk();
    vote(&mut journal, 1, 10, &mut device);
    journal.commit(0, false, &mut device.out).expect("there is room");
    device.collect();
    let (op, first, _) = device.submitted.pop().expect("the group");
    let result = Completion::Failed(Failure::NoSpace);
    assert_eq!(journal.completed(op, result, &mut device.out), JournalEvent::NoSpace);
    assert!(journal.is_stuck() && !journal.has_room(1) && journal.durable() == 0);
    vote(&mut journal, 2, 10, &mut device);
    journal.commit(0, false, &mut device.out).expect("the group waits");
    device.collect();
    assert!(device.submitted.is_empty(), "no group overtakes the one that waits");
    journal.retry(&mut device.out);
    journal.retry(&mut device.out);
    device.collect();
    let [(_, again, Durability::Durable)] = &device.submitted[..] else { panic!("expected a single write") };
    assert_eq!(*again, first);
    assert_eq!(device.settle(&mut journal), [JournalEvent::Durable]);
    assert!(!journal.is_stuck() && journal.has_room(1));
}

#[test]
fn a_failed_sync_is_fatal() {
    for failure in [Failure::Device, Failure::Media] {
        let (mut device, mut journal) = disk();
        vote(&mut journal, 1, 10, &mut device);
        journal.commit(0, false, &mut device.out).expect("there is room");
        device.collect();
        let (op, _, _) = device.submitted.pop().expect("the group");
        let happened = journal.completed(op, Completion::Failed(failure), &mut device.out);
        assert_eq!((happened, journal.durable()), (JournalEvent::Dead(failure), 0));
    }
}

/// Commits one vote and waits until it is durable.
pub(crate) fn commit_vote(journal: &mut Journal, slot: u64, device: &mut JournalHost) {
    vote(journal, slot, 300, device);
    commit(journal, slot, device);
}

/// Writes a snapshot of three pieces at `slot` and makes it durable.
pub(crate) fn snapshot(
    journal: &mut Journal,
    slot: u64,
    device: &mut JournalHost,
) -> seedfast_core::journal::Snapshot {
    journal.begin_snapshot(slot, 0).expect("no snapshot is in progress");
    for piece in 0..3_u64 {
        assert!(journal.piece_room() >= 100);
        let bytes = [slot.to_le_bytes(), piece.to_le_bytes()].concat();
        let number = journal.write_piece(&[&bytes], piece == 2, &mut device.out).expect("it fits");
        assert_eq!(u64::from(number), piece + 1);
    }
    assert_eq!(journal.finish_snapshot(slot + 1, &mut device.out), Err(NotNow::Busy), "pieces are in flight");
    assert_eq!(journal.read_draft(2, &mut device.out), Err(NotNow::Busy));
    device.settle(journal);
    assert_eq!(journal.draft().map(|draft| (draft.slot, draft.pieces, draft.bytes)), Some((slot, 3, 48)));
    journal.read_draft(2, &mut device.out).expect("the piece was written");
    match &device.settle(journal)[..] {
        [JournalEvent::Piece { number: 2, slot: at, payload }] => {
            assert_eq!((*at, &payload[8..]), (slot, &1_u64.to_le_bytes()[..]));
        }
        other => panic!("{other:?}"),
    }
    journal.finish_snapshot(slot + 1, &mut device.out).expect("the pieces are written");
    match device.settle(journal)[..] {
        [JournalEvent::SnapshotDurable(snapshot)] => snapshot,
        ref other => panic!("{other:?}"),
    }
}

#[test]
fn checkpoints_free_segments_in_every_lap() {
    let (mut device, mut journal) = disk();
    let mut slot = 0;
    for round in 0..20_u64 {
        while journal.has_room(308) {
            commit_vote(&mut journal, slot, &mut device);
            slot += 1;
        }
        let reference = snapshot(&mut journal, slot, &mut device);
        assert_eq!(u64::from(reference.area), round % 2, "the areas are used alternately");
        let (free, head) = (journal.free(), journal.metadata().head);
        (device.writes, device.syncs) = (0, 0);
        let configuration = [round as u8; 40];
        let checkpoint = Checkpoint {
            promised: 1000 + round,
            decided: slot,
            snapshot: Some(reference),
            covered: slot,
            configuration: Some((round as u32, &configuration)),
        };
        journal.checkpoint(&checkpoint, &mut device.out).expect("no checkpoint is in progress");
        assert_eq!(journal.checkpoint(&checkpoint, &mut device.out), Err(NotNow::Busy));
        assert_eq!(journal.free(), free, "no segment is freed before both copies are durable");
        assert_eq!(device.settle(&mut journal), [JournalEvent::Checkpointed]);
        assert_eq!((device.writes, device.syncs), (2, 2), "copy A, a barrier, copy B, a barrier");
        assert!(journal.free() > free);
        assert!(journal.metadata().head.number > head.number);
        let mut recovered = start(&mut device);
        assert_eq!(recovered.restored.promised, 1000 + round);
        assert_eq!((recovered.restored.decided, recovered.restored.epoch), (slot, round as u32));
        assert_eq!(recovered.restored.configuration, configuration);
        assert_eq!(recovered.restored.snapshot, SnapshotFound::Whole(reference));
        assert_eq!(recovered.seen.last().map(|seen| seen.slot), Some(slot - 1));
        assert_eq!(recovered.restored.last, slot);
        for number in 1..=3_u32 {
            recovered.journal.read_piece(number, &mut device.out).expect("the piece exists");
            let expected = [slot.to_le_bytes(), u64::from(number - 1).to_le_bytes()].concat();
            match &device.settle(&mut recovered.journal)[..] {
                [JournalEvent::Piece { payload, .. }] => assert_eq!(**payload, expected),
                other => panic!("{other:?}"),
            }
        }
        // The next round uses the recovered journal or the one that wrote: their states are equal.
        if round % 2 == 0 {
            journal = recovered.journal;
        }
    }
    assert!(slot > 4 * 20, "the log wrapped around many times");
}

#[test]
fn a_crash_during_a_checkpoint_leaves_the_old_or_the_new_one() {
    let (mut device, mut journal) = disk();
    for slot in 0..12 {
        commit_vote(&mut journal, slot, &mut device);
    }
    let reference = snapshot(&mut journal, 12, &mut device);
    let checkpoint =
        Checkpoint { promised: 9, decided: 12, snapshot: Some(reference), covered: 12, configuration: None };
    journal.checkpoint(&checkpoint, &mut device.out).expect("no checkpoint is in progress");
    device.collect();
    let (_, chain, _) = device.submitted.pop().expect("the update");
    let [Step::Write { at: 0, buffer: a }, Step::Barrier, Step::Write { at: 512, buffer: b }] = &chain[..]
    else {
        panic!("expected copy A, a barrier and copy B, not {chain:?}")
    };
    let old = device.bytes.clone();
    // Any torn state of either copy. The barrier determines the state of the other one.
    for (torn, at, a_done) in [(a, 0_usize, false), (b, 512, true)] {
        for cut in (0..=200).step_by(8) {
            device.bytes.clone_from(&old);
            if a_done {
                device.bytes[..a.len()].copy_from_slice(a);
            }
            device.bytes[at..at + cut].copy_from_slice(&torn[..cut]);
            device.incarnation = 1;
            let recovered = start(&mut device);
            // The last eight bytes (the configuration's epoch and length) are zeros before and after.
            let new = a_done || cut >= 192;
            assert_eq!(recovered.restored.promised, if new { 9 } else { 0 }, "cut {cut} at {at}");
            assert_eq!(recovered.restored.last, 12);
            assert_eq!(device.bytes[..200], device.bytes[512..712], "both copies are intact again");
        }
    }
}

#[test]
fn the_head_never_passes_a_vote_that_is_not_covered() {
    let (mut device, mut journal) = disk();
    for slot in 0..12 {
        commit_vote(&mut journal, slot, &mut device);
    }
    let checkpoint = Checkpoint { promised: 1, decided: 0, snapshot: None, covered: 5, configuration: None };
    journal.checkpoint(&checkpoint, &mut device.out).expect("no checkpoint is in progress");
    device.settle(&mut journal);
    let seen: Vec<u64> = start(&mut device).seen.iter().map(|seen| seen.slot).collect();
    assert_eq!(
        seen,
        [4, 5, 6, 7, 8, 9, 10, 11],
        "segments of four votes are freed if all of their slots are below 5"
    );
}

#[test]
fn a_configuration_that_does_not_fit_is_refused() {
    let (mut device, mut journal) = disk();
    let large = vec![1; 400];
    let checkpoint =
        Checkpoint { promised: 0, decided: 0, snapshot: None, covered: 0, configuration: Some((1, &large)) };
    assert_eq!(journal.checkpoint(&checkpoint, &mut device.out), Err(NotNow::TooLarge));
}

#[test]
fn concurrent_writes_never_overlap_or_exceed_the_queue_depth() {
    for depth in [1, 2, 4, 16] {
        let mut device = JournalHost::formatted(Geometry::disk(16 << 10), &DISK);
        device.queue_depth = depth;
        let mut journal = start(&mut device).journal;
        let layout = *journal.layout();
        let mut most = 0;
        let mut waiting: Vec<_> = Vec::new();
        let mut slot = 0;
        for step in 0..200_u64 {
            if journal.has_room(58) {
                vote(&mut journal, slot, 50, &mut device);
                slot += 1;
            }
            journal.commit(0, false, &mut device.out).expect("there is room");
            journal.rest(&mut device.out);
            let _ = journal.begin_snapshot(step, 0);
            let _ = journal.write_piece(&[&[1; 30]], step % 3 == 2, &mut device.out);
            let _ = journal.finish_snapshot(0, &mut device.out);
            let checkpoint =
                Checkpoint { promised: 0, decided: 0, snapshot: None, covered: 0, configuration: None };
            let _ = journal.checkpoint(&checkpoint, &mut device.out);
            device.collect();
            waiting.append(&mut device.submitted);
            most = most.max(waiting.len());
            assert!(waiting.len() <= depth as usize, "{} in flight in a queue of {depth}", waiting.len());
            let mut ranges: Vec<(u64, u64)> = Vec::new();
            for (_, chain, _) in &waiting {
                for write in chain {
                    if let Step::Write { at, buffer } = write {
                        let range = (*at, at + buffer.len() as u64);
                        assert!(
                            ranges.iter().all(|other| range.1 <= other.0 || other.1 <= range.0),
                            "two writes overlap"
                        );
                        assert!(
                            range.0 % layout.unit == 0 && range.1 % layout.unit == 0,
                            "a write is misaligned"
                        );
                        ranges.push(range);
                    }
                }
            }
            if !waiting.is_empty() && step % 2 == 0 {
                let (op, chain, durability) = waiting.remove(step as usize / 2 % waiting.len());
                device.carry_out(&chain, durability);
                if let JournalEvent::SnapshotDurable(_) =
                    journal.completed(op, Completion::Done, &mut device.out)
                {
                    journal.abandon_snapshot();
                }
            }
        }
        assert!(most >= (depth as usize / 2).min(4), "only {most} were in flight in a queue of {depth}");
    }
}

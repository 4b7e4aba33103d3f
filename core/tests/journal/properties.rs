//! Random sequences of operations on a journal: no durable record is lost.

use crate::writes::{DISK, NVM, TINY_DISK, commit, opened, rest, start, vote};
use proptest::prelude::*;
use seedfast_core::Geometry;
use seedfast_core::journal::{Checkpoint, Options, RecordKind, Refusal, Row};
use seedfast_core::storage::Step;
use seedfast_testkit::journal::{JournalHost, OwnedRecord, Recovered};

#[derive(Clone, Debug)]
enum Action {
    Vote(usize),
    Promise,
    Commit,
    Rest,
    Checkpoint,
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let action = prop_oneof![
        6 => (0..180_usize).prop_map(Action::Vote),
        1 => Just(Action::Promise),
        4 => Just(Action::Commit),
        1 => Just(Action::Rest),
        2 => Just(Action::Checkpoint),
    ];
    prop::collection::vec(action, 1..80)
}

/// The result of a run: the device without the last group, that group, and all records in order.
struct Run {
    device: JournalHost,
    last: Option<(u64, Vec<u8>)>,
    records: Vec<OwnedRecord>,
    durable: u64,
}

impl Run {
    /// Writes those atomic units of the last group that `kept` selects.
    fn tear(&mut self, kept: &[bool]) {
        let Some((at, bytes)) = &self.last else { return };
        let atomic = self.device.geometry.atomic as usize;
        for (index, unit) in bytes.chunks(atomic).enumerate() {
            if kept[index % kept.len()] {
                self.device.bytes[*at as usize + index * atomic..][..unit.len()].copy_from_slice(unit);
            }
        }
    }
}

fn run(geometry: Geometry, options: &Options, actions: &[Action]) -> Run {
    let (mut device, mut journal) = opened(geometry, options);
    let (mut records, mut slot) = (Vec::new(), 0_u64);
    let record =
        |number, kind, slot, ballot, payload| OwnedRecord { number, kind, slot, ballot, decided: 0, payload };
    for action in actions {
        match action {
            Action::Vote(size) => {
                if journal.has_room(8 + size) {
                    let number = vote(&mut journal, slot, *size, &mut device);
                    let payload = [&slot.to_le_bytes()[..], &vec![slot as u8; *size]].concat();
                    records.push(record(number, RecordKind::Vote, slot, 256, payload));
                    slot += 1;
                }
            }
            Action::Promise => {
                if journal.has_room(0) {
                    let number = journal.append(RecordKind::Promise, 0, 512, 0, &[], &mut device.out);
                    records.push(record(number, RecordKind::Promise, 0, 512, Vec::new()));
                }
            }
            Action::Commit => commit(&mut journal, 0, &mut device),
            Action::Rest => rest(&mut journal, &mut device),
            Action::Checkpoint => {
                let covered = records
                    .iter()
                    .filter(|seen| seen.number <= journal.durable() && seen.kind == RecordKind::Vote);
                let covered = covered.map(|seen| seen.slot + 1).max().unwrap_or(0);
                let checkpoint =
                    Checkpoint { promised: 512, decided: 0, snapshot: None, covered, configuration: None };
                journal.checkpoint(&checkpoint, &mut device.out).expect("no checkpoint is in progress");
                device.settle(&mut journal);
            }
        }
    }
    let durable = journal.durable();
    journal.commit(0, false, &mut device.out).expect("has_room returned true");
    device.collect();
    let last = device.submitted.pop().map(|(_, chain, _)| match &chain[..] {
        [Step::Write { at, buffer }] => (*at, buffer.to_vec()),
        other => panic!("expected one write for the group, not {other:?}"),
    });
    Run { device, last, records, durable }
}

/// Recovery must return every durable record from the head on, and then a prefix of the last group.
fn check(run: &Run, recovered: &Recovered) {
    let head = recovered.journal.metadata().head.number;
    assert!(recovered.restored.last >= run.durable, "{} of {}", recovered.restored.last, run.durable);
    let expected = run.records.iter().filter(|seen| (head..=recovered.restored.last).contains(&seen.number));
    assert!(recovered.seen.iter().eq(expected), "{:?}", recovered.seen);
    assert_eq!(recovered.seen.len() as u64, recovered.restored.last + 1 - head);
}

fn media() -> impl Strategy<Value = (Geometry, Options)> {
    prop_oneof![
        Just((Geometry::disk(16 << 10), DISK)),
        Just((Geometry::nvm(4096), NVM)),
        Just((Geometry::disk(4096), TINY_DISK)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn a_crash_leaves_every_durable_record_and_a_prefix_of_the_last_group(
        (geometry, options) in media(),
        actions in actions(),
        kept in prop::collection::vec(any::<bool>(), 512),
    ) {
        let mut run = run(geometry, &options, &actions);
        run.tear(&kept);
        let recovered = start(&mut run.device);
        check(&run, &recovered);
        // The next incarnation appends to the log, and all records are recovered again.
        let last = recovered.restored.last;
        let mut journal = recovered.journal;
        if journal.has_room(0) {
            let number = journal.append(RecordKind::Promise, 0, 1024, 0, &[], &mut run.device.out);
            prop_assert_eq!(number, last + 1);
            commit(&mut journal, 0, &mut run.device);
            let again = start(&mut run.device);
            prop_assert_eq!(again.restored.last, last + 1);
            prop_assert_eq!(again.seen.last().map(|seen| seen.ballot), Some(1024));
            prop_assert_eq!(&again.seen[..again.seen.len() - 1], &recovered.seen[..]);
        }
    }

    #[test]
    fn a_flipped_bit_below_the_mark_is_refused_or_changes_nothing(
        (geometry, options) in media(),
        actions in actions(),
        bit in any::<prop::sample::Index>(),
    ) {
        let mut run = run(geometry, &options, &actions);
        // The last group was never written, but the mark was.
        run.last = None;
        let recovered = start(&mut run.device);
        check(&run, &recovered);
        let layout = *recovered.journal.layout();
        let mut journal = recovered.journal;
        rest(&mut journal, &mut run.device);
        let bit = bit.index((layout.end() * 8) as usize);
        let before = run.device.bytes.clone();
        run.device.bytes[bit / 8] ^= 1 << (bit % 8);
        let flipped = run.device.bytes.clone();
        match run.device.recover() {
            Ok(again) => {
                prop_assert_eq!(&again.seen, &recovered.seen, "bit {} shortened or changed the log", bit);
            }
            Err(refusal) => {
                prop_assert!(matches!(refusal, Refusal::Damage { .. }), "{}", refusal);
                prop_assert_eq!(refusal.row(), Some(Row::Damage));
                prop_assert!(run.device.bytes == flipped, "a refusal changed the device");
                // Only a flipped bit of a record is damage, not one of the bytes between records.
                prop_assert!((bit / 8) as u64 >= layout.log());
                prop_assert!(before != flipped);
            }
        }
    }

    #[test]
    fn recovery_after_a_crash_during_recovery_finds_the_same_records(
        (geometry, options) in media(),
        actions in actions(),
        kept in prop::collection::vec(any::<bool>(), 512),
        repaired in prop::collection::vec(any::<bool>(), 512),
    ) {
        let mut run = run(geometry, &options, &actions);
        let atomic = geometry.atomic as usize;
        run.tear(&kept);
        // Recovery also repairs a torn mark and a torn metadata copy.
        let crashed = run.device.bytes.clone();
        let first = start(&mut run.device);
        let whole = run.device.bytes.clone();
        // Any subset of the units that recovery wrote is lost.
        run.device.bytes.clone_from(&crashed);
        for index in 0..whole.len() / atomic {
            if repaired[index % repaired.len()] {
                let unit = index * atomic..(index + 1) * atomic;
                run.device.bytes[unit.clone()].copy_from_slice(&whole[unit]);
            }
        }
        let second = start(&mut run.device);
        check(&run, &second);
        prop_assert_eq!(first.seen, second.seen);
    }
}

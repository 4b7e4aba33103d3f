//! Recovery with several reads in flight, which passes the snapshot on while it verifies it.

use crate::writes::{commit, opened, start, vote};
use proptest::prelude::*;
use seedfast_core::journal::{
    Checkpoint, JournalEvent, Layout, Options, Record, Recovery, RecoveryOptions, RecoveryStatus, Refusal,
    Restored, Row, Rows, Snapshot, SnapshotFound,
};
use seedfast_core::random::Random;
use seedfast_core::storage::Range;
use seedfast_core::{Completion, DeviceId, Geometry, Incarnation};
use seedfast_testkit::journal::{EXPECTED, JournalHost};

const OPTIONS: Options = Options { copy: 4096, area: 3 << 20, segment: 192 << 10, segments: 8 };
const UNIT: u64 = 512;

/// A journal whose log has wrapped around, with two snapshots of which the second is the current one.
struct Stored {
    device: JournalHost,
    layout: Layout,
    snapshot: Snapshot,
    payloads: Vec<Vec<u8>>,
}

/// The current snapshot has pieces of these lengths, and is in area B if `is_second`.
fn stored(lengths: &[usize], is_second: bool) -> Stored {
    let (mut device, mut journal) = opened(Geometry::disk(8 << 20), &OPTIONS);
    let payload = |(index, length): (usize, &usize)| vec![index as u8 + 1; *length];
    let (payloads, mut slot): (Vec<_>, _) = (lengths.iter().enumerate().map(payload).collect(), 0);
    for _ in 0..=u8::from(is_second) {
        for _ in 0..25 {
            vote(&mut journal, slot, 35_000, &mut device);
            commit(&mut journal, slot, &mut device);
            slot += 1;
        }
        let covered = slot - 8;
        journal.begin_snapshot(covered, 0).expect("no other snapshot is being written");
        for (index, payload) in payloads.iter().enumerate() {
            journal.write_piece(&[payload], index + 1 == payloads.len(), &mut device.out).expect("it fits");
            device.settle(&mut journal);
        }
        journal.finish_snapshot(9, &mut device.out).expect("all pieces are written");
        let Some(JournalEvent::SnapshotDurable(snapshot)) = device.settle(&mut journal).pop() else {
            panic!("the snapshot is durable")
        };
        let snapshot = Some(snapshot);
        let checkpoint =
            Checkpoint { promised: 256, decided: covered, snapshot, covered, configuration: None };
        journal.checkpoint(&checkpoint, &mut device.out).expect("no other one is in flight");
        device.settle(&mut journal);
    }
    let (layout, snapshot) = (*journal.layout(), *journal.snapshot().expect("it was checkpointed"));
    Stored { device, layout, snapshot, payloads }
}

impl Stored {
    /// Returns the offset on the device of the unit that lies at a fraction of the snapshot.
    fn unit_of_snapshot(&self, at: prop::sample::Index) -> u64 {
        let index = at.index((self.snapshot.bytes / UNIT) as usize) as u64;
        self.layout.snapshot(self.snapshot.area.into()) + index * UNIT
    }
}

struct Outcome {
    result: Result<Restored, Refusal>,
    rows: Rows,
    /// The number and the payload of each record.
    records: Vec<(u64, Vec<u8>)>,
    payloads: Vec<Vec<u8>>,
    reads: Vec<Range>,
    most_in_flight: usize,
    writes: usize,
}

/// Recovers without executing the repairs, and completes the reads in an order that is drawn from `seed`.
fn recover(device: &mut JournalHost, queue_depth: u32, seed: u64) -> Outcome {
    let (incarnation, geometry) = (Incarnation(9), device.geometry);
    let options =
        RecoveryOptions { expected: EXPECTED, incarnation, device: DeviceId(0), geometry, queue_depth };
    let mut recovery = Recovery::begin(options, &mut device.out).with_read_ahead();
    let (mut records, mut payloads, mut reads) = (Vec::new(), Vec::new(), Vec::new());
    let (mut random, mut most_in_flight, mut writes) = (Random::from_seed(seed), 0, 0);
    let status = loop {
        device.collect();
        most_in_flight = most_in_flight.max(device.reads.len());
        let (op, result) = if let Some((op, chain, _)) = device.submitted.pop() {
            assert!(device.reads.is_empty(), "no read may overlap the sync before it or the repairs");
            writes += chain.iter().filter(|step| matches!(step, seedfast_core::Step::Write { .. })).count();
            (op, Completion::Done)
        } else {
            let index = random.below(device.reads.len() as u64) as usize;
            let (op, range) = device.reads.remove(index);
            reads.push(range);
            (op, device.read(range))
        };
        let mut record = |record: Record<'_>| records.push((record.number, record.payload.to_vec()));
        let mut piece = |payload: &[u8]| payloads.push(payload.to_vec());
        match recovery.step_with_pieces(op, &result, &mut record, &mut piece, &mut device.out) {
            RecoveryStatus::More => {}
            status => break status,
        }
    };
    device.collect();
    assert!(device.submitted.is_empty() && device.reads.is_empty());
    let rows = recovery.rows();
    let result = match status {
        RecoveryStatus::Recovered => Ok(recovery.finish().1),
        RecoveryStatus::Refused(refusal) => Err(refusal),
        other => panic!("{other:?}"),
    };
    Outcome { result, rows, records, payloads, reads, most_in_flight, writes }
}

/// Pieces that are empty, share a read, end with a read, or span three reads.
fn lengths() -> impl Strategy<Value = Vec<usize>> {
    let length = prop_oneof![0..2_000_usize, Just((256 << 10) - 104), 200_000..700_000_usize];
    prop::collection::vec(length, 1..5)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, max_shrink_iters: 32, ..ProptestConfig::default() })]

    #[test]
    fn every_byte_is_read_once_and_the_pieces_arrive_in_order(
        (lengths, is_second) in (lengths(), any::<bool>()),
        (depth, seed) in (1..20_u32, any::<u64>()),
    ) {
        let Stored { mut device, snapshot, payloads, .. } = stored(&lengths, is_second);
        let mut outcome = recover(&mut device, depth, seed);
        let restored = outcome.result.expect("nothing is damaged");
        prop_assert_eq!(restored.snapshot, SnapshotFound::Whole(snapshot));
        prop_assert!(outcome.payloads == payloads);
        prop_assert!((depth.min(3)..=depth).contains(&(outcome.most_in_flight as u32)));
        outcome.reads.sort_unstable_by_key(|range| range.at);
        prop_assert!(outcome.reads.windows(2).all(|two| two[0].at + two[0].length <= two[1].at));
        // The records of all slots after the snapshot are there, in whichever segments they lie.
        prop_assert_eq!(outcome.records.last().map(|(number, _)| *number), Some(snapshot.slot + 8));
        prop_assert!(outcome.records.len() >= 8);
        for (number, payload) in &outcome.records {
            prop_assert!(payload[8..] == vec![(number - 1) as u8; 35_000]);
        }
    }

    #[test]
    fn a_damaged_snapshot_loses_no_vote_and_an_unreadable_one_is_refused(
        (lengths, is_second) in (lengths(), any::<bool>()),
        (damaged, unreadable, seed) in any::<(prop::sample::Index, prop::sample::Index, u64)>(),
    ) {
        let mut stored = stored(&lengths, is_second);
        let (damaged, unreadable) = (stored.unit_of_snapshot(damaged), stored.unit_of_snapshot(unreadable));
        let Stored { device, snapshot, payloads, .. } = &mut stored;
        let before = recover(device, 8, seed);
        device.bytes[damaged as usize] ^= 1;
        let outcome = recover(device, 8, seed);
        prop_assert_eq!(outcome.result.map(|restored| restored.snapshot), Ok(SnapshotFound::Damaged(*snapshot)));
        prop_assert!(outcome.records == before.records);
        prop_assert!(outcome.payloads.len() < payloads.len() && payloads.starts_with(&outcome.payloads));
        // The error may lie before the damage or after it. Without it, a metadata copy would be repaired.
        device.bad.push(Range { at: unreadable, length: UNIT });
        device.bytes[0] ^= 1;
        let outcome = recover(device, 8, seed);
        prop_assert_eq!(outcome.result, Err(Refusal::Unreadable { offset: unreadable }));
        prop_assert!(outcome.records.is_empty() && outcome.writes == 0);
    }

    #[test]
    fn the_decision_about_a_damaged_log_does_not_depend_on_the_order_of_completions(
        places in prop::collection::vec((0..OPTIONS.segment * 8 / UNIT, any::<bool>()), 1..4),
        seed in any::<u64>(),
    ) {
        let Stored { mut device, layout, .. } = stored(&[1000], true);
        for (unit, is_unreadable) in places {
            let at = layout.log() + unit * UNIT;
            device.bytes[at as usize] ^= 1;
            device.bad.extend(is_unreadable.then_some(Range { at, length: UNIT }));
        }
        let (alone, ahead) = (recover(&mut device, 1, seed), recover(&mut device, 16, seed));
        prop_assert_eq!((alone.result, alone.rows, alone.writes), (ahead.result, ahead.rows, ahead.writes));
        prop_assert!(alone.records == ahead.records);
    }
}

/// Segments without records of the log are freed before the snapshot is read, unless they have to be repaired.
#[test]
fn erasing_the_remains_of_a_record_in_a_free_segment_keeps_the_bytes_around_them() {
    let Stored { mut device, layout, .. } = stored(&[1000], true);
    // The log ends with the second segment of its second lap.
    let next = (layout.log() + 2 * layout.segment) as usize;
    device.bytes[next..next + UNIT as usize].fill(7);
    assert!(start(&mut device).rows.iter().any(|row| row == Row::TornTail));
    assert_eq!(device.bytes[next..next + UNIT as usize], [&[0; 64][..], &[7; UNIT as usize - 64]].concat());
}

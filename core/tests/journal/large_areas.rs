//! What recovery reads, keeps in memory and verifies, on disks whose snapshot areas are larger than any memory.

use crate::writes::{commit, start};
use seedfast_core::Geometry;
use seedfast_core::journal::frame::HEADER;
use seedfast_core::journal::{Checkpoint, JournalEvent, Options, RecordKind, Snapshot, SnapshotFound};
use seedfast_testkit::device::MemoryDevice;
use seedfast_testkit::journal::{IDENTITY, JournalHost, Recovered};

/// A process that reserves memory for one of these areas ends at once.
const OPTIONS: Options = Options { copy: 4096, area: 1 << 50, segment: 64 << 10, segments: 4 };
/// Size of the log, in bytes.
const LOG: u64 = OPTIONS.segment * OPTIONS.segments as u64;
/// Maximum number of bytes in one read of recovery.
const CHUNK: u64 = 512 << 10;
/// The payload of a piece that takes 64 KiB on the disk.
const PIECE: usize = (64 << 10) - HEADER;

fn sparse_disk() -> JournalHost {
    JournalHost::new(MemoryDevice::sparse(&IDENTITY, Geometry::disk(1 << 52), &OPTIONS))
}

fn bytes_read(recovered: &Recovered) -> u64 {
    recovered.reads.iter().map(|range| range.length).sum()
}

/// Returns a disk on which the transfer of a snapshot was interrupted after `pieces` pieces.
fn interrupted_after(pieces: usize) -> JournalHost {
    let mut disk = sparse_disk();
    let mut journal = start(&mut disk).journal;
    journal.begin_snapshot(9, 0).expect("no other snapshot is being written");
    for _ in 0..pieces {
        journal.write_piece(&[&[3; PIECE]], false, &mut disk.out).expect("it fits");
        disk.settle(&mut journal);
    }
    disk
}

#[test]
fn only_the_parts_in_use_are_read_and_kept_in_memory() {
    let mut disk = sparse_disk();
    let mut journal = start(&mut disk).journal;
    journal.append(RecordKind::Vote, 1, 256, 0, &[&[7; 100]], &mut disk.out);
    commit(&mut journal, 1, &mut disk);
    // Both areas have been in use, and the current snapshot is in the second one.
    for slot in [1, 2] {
        journal.begin_snapshot(slot, 0).expect("no other snapshot is being written");
        journal.write_piece(&[&[slot as u8; 1000]], true, &mut disk.out).expect("it fits");
        disk.settle(&mut journal);
        journal.finish_snapshot(9, &mut disk.out).expect("all pieces are written");
        let Some(JournalEvent::SnapshotDurable(snapshot)) = disk.settle(&mut journal).pop() else {
            panic!("the snapshot is durable")
        };
        let checkpoint = Checkpoint {
            promised: 256,
            decided: 1,
            snapshot: Some(snapshot),
            covered: 1,
            configuration: None,
        };
        journal.checkpoint(&checkpoint, &mut disk.out).expect("no other one is in flight");
        assert_eq!(disk.settle(&mut journal).pop(), Some(JournalEvent::Checkpointed));
    }
    let recovered = start(&mut disk);
    let restored = &recovered.restored;
    assert!(matches!(restored.snapshot, SnapshotFound::Whole(Snapshot { slot: 2, area: 1, .. })));
    assert_eq!((restored.last, restored.partial), (1, None));
    assert!(bytes_read(&recovered) <= 2 * CHUNK + LOG, "{:?}", recovered.reads);
}

#[test]
fn the_cost_of_a_partial_snapshot_is_proportional_to_its_size() {
    let size: u64 = 160 * (64 << 10);
    let recovered = start(&mut interrupted_after(160));
    assert_eq!(recovered.restored.partial.map(|partial| partial.pieces), Some(160));
    // The pieces are verified from the first one on whenever more of the area was read.
    let mut verified: Vec<u64> = recovered.inactive_bytes.iter().map(|bytes| size.min(*bytes)).collect();
    verified.dedup();
    assert!(verified.iter().sum::<u64>() <= 3 * size, "{verified:?} bytes were verified of {size}");
    assert!(bytes_read(&recovered) <= 2 * size + CHUNK + LOG, "{} bytes were read", bytes_read(&recovered));
    let mut reads = recovered.reads;
    reads.sort_unstable_by_key(|range| range.at);
    let is_disjoint = reads.windows(2).all(|two| two[0].at + two[0].length <= two[1].at);
    assert!(is_disjoint, "bytes were read twice: {reads:?}");
}

#[test]
fn only_the_first_pieces_of_a_long_partial_snapshot_are_read() {
    let mut disk = interrupted_after(400);
    let Recovered { mut journal, restored, .. } = start(&mut disk);
    assert_eq!(restored.partial.map(|partial| partial.pieces), Some(256), "all that is read stays in memory");
    // The transfer continues after them.
    assert_eq!(journal.resume_snapshot(), restored.partial);
    assert_eq!(journal.write_piece(&[&[3; PIECE]], true, &mut disk.out), Ok(257));
}

//! One test for each row of the recovery table in `docs/internals/journal.md`, on an image written byte by byte. Those of
//! the log are in `log_rows.rs`.

use crate::image::{CAPACITY, HandWritten, LOG, Record, metadata, put};
use crate::writes::commit;
use seedfast_core::journal::{
    Checkpoint, DeviceOrigin, ExpectedOwner, RecordKind, Refusal, Row, SnapshotFound,
};
use seedfast_core::storage::Range;
use seedfast_core::{Geometry, NodeId};
use seedfast_testkit::journal::{CLUSTER, EXPECTED, GROUP, JournalHost, NODE, Recovered};

/// Recovers from the device. Recovery must succeed and report `row`.
#[track_caller]
pub(crate) fn recovers(device: &mut JournalHost, row: Row) -> Recovered {
    let recovered = device.recover().unwrap_or_else(|refusal| panic!("refused: {refusal}"));
    assert!(recovered.rows.contains(row), "{row} was not reported, but {:?}", recovered.rows);
    recovered
}

/// Recovers from the device. Recovery must be refused because of `row` and must not change the device.
#[track_caller]
pub(crate) fn refuses(device: &mut JournalHost, row: Row) -> Refusal {
    let before = device.bytes.clone();
    let (rows, result) = device.recover_with_rows(EXPECTED);
    let refusal = result.err().expect("it is refused");
    assert_eq!(refusal.row(), Some(row), "{refusal}");
    assert!(rows.contains(row));
    assert!(device.bytes == before, "the device was changed");
    refusal
}

pub(crate) fn numbers(recovered: &Recovered) -> Vec<u64> {
    recovered.seen.iter().map(|seen| seen.number).collect()
}

/// Appends a promise to the recovered journal and recovers again: the log must continue after its last record.
#[track_caller]
pub(crate) fn goes_on(device: &mut JournalHost, recovered: Recovered) {
    let mut expected = numbers(&recovered);
    let mut journal = recovered.journal;
    let number = journal.append(RecordKind::Promise, 0, 77, 0, &[], &mut device.out);
    commit(&mut journal, 0, device);
    assert_eq!(journal.durable(), number);
    expected.push(number);
    let again = device.recover().expect("it recovers");
    assert_eq!(numbers(&again), expected);
    assert_eq!(again.seen.last().map(|seen| seen.ballot), Some(77));
}

#[test]
fn unformatted() {
    let mut device = JournalHost::blank(Geometry::disk(CAPACITY));
    assert_eq!(refuses(&mut device, Row::Unformatted), Refusal::Unformatted);
}

#[test]
fn unfit_device() {
    let mut device = JournalHost::by_hand();
    device.geometry.capacity = 6144;
    device.bytes.truncate(6144);
    assert_eq!(refuses(&mut device, Row::UnfitDevice), Refusal::TooShort { has: 6144, takes: CAPACITY });
    let mut tiny = JournalHost::blank(Geometry::nvm(128));
    refuses(&mut tiny, Row::UnfitDevice);
    let mut coarse = JournalHost::by_hand();
    coarse.geometry.alignment = 4096;
    assert_eq!(refuses(&mut coarse, Row::UnfitDevice), Refusal::Alignment { demands: 4096, unit: 512 });
}

#[test]
fn not_a_journal() {
    let mut device = JournalHost::blank(Geometry::disk(CAPACITY));
    device.bytes.fill(0x5a);
    assert_eq!(refuses(&mut device, Row::NotAJournal), Refusal::NotAJournal);
}

#[test]
fn newer_format() {
    for at in [0, 512] {
        let mut device = JournalHost::by_hand();
        put(&mut device.bytes, at, &metadata(|bytes| bytes[12] = 2));
        assert_eq!(refuses(&mut device, Row::NewerFormat), Refusal::NewerFormat { version: 2 });
    }
    // The checksums of a newer format may differ. Then both copies must have the newer version.
    let mut device = JournalHost::by_hand();
    device.bytes[12] = 3;
    assert_eq!(numbers(&recovers(&mut device, Row::OneMetadataCopy)), [0; 0]);
    let mut device = JournalHost::by_hand();
    device.bytes[12] = 3;
    device.bytes[512 + 12] = 3;
    assert_eq!(refuses(&mut device, Row::NewerFormat), Refusal::NewerFormat { version: 3 });
}

#[test]
fn foreign_device() {
    let others = [
        ExpectedOwner { cluster: seedfast_core::ClusterId(1), ..EXPECTED },
        ExpectedOwner { group: seedfast_core::GroupId(1), ..EXPECTED },
        ExpectedOwner { node: NodeId(1), ..EXPECTED },
    ];
    for other in others {
        let mut device = JournalHost::by_hand();
        device.promises(2);
        let before = device.bytes.clone();
        let refusal = device.recover_as(other).err().expect("it is refused");
        assert_eq!(refusal, Refusal::Foreign { cluster: CLUSTER, group: GROUP, node: NODE });
        assert!(device.bytes == before);
        assert!(refusal.to_string().contains("group 9, n2"), "{refusal}");
    }
}

#[test]
fn one_metadata_copy() {
    for at in [0, 512] {
        // A flipped bit, zeros, other bytes, a medium error, an older generation.
        for how in 0..5 {
            let mut device = JournalHost::by_hand();
            let newer = metadata(|bytes| put(bytes, 56, &7_u64.to_le_bytes()));
            device.both_copies(&newer);
            match how {
                0 => device.bytes[at + 60] ^= 1,
                1 => device.bytes[at..at + 512].fill(0),
                2 => device.bytes[at..at + 512].fill(0x5a),
                3 => device.bad.push(Range { at: at as u64, length: 512 }),
                _ => put(&mut device.bytes, at, &metadata(|_| {})),
            }
            device.promises(2);
            let recovered = recovers(&mut device, Row::OneMetadataCopy);
            assert_eq!(numbers(&recovered), [1, 2]);
            assert_eq!(recovered.journal.metadata().generation, 7);
            assert_eq!(device.bytes[0..200], newer[..200], "copy A, damaged how {how} at {at}");
            assert_eq!(device.bytes[512..712], newer[..200], "copy B, damaged how {how} at {at}");
            assert!(!device.recover().expect("it recovers").rows.contains(Row::OneMetadataCopy));
        }
    }
}

#[test]
fn contradiction() {
    let mut device = JournalHost::by_hand();
    put(&mut device.bytes, 512, &metadata(|bytes| put(bytes, 40, &1_u64.to_le_bytes())));
    assert_eq!(refuses(&mut device, Row::Contradiction), Refusal::Contradiction);
    // Two copies of the same generation differ.
    let mut device = JournalHost::by_hand();
    put(&mut device.bytes, 512, &metadata(|bytes| put(bytes, 104, &1_u64.to_le_bytes())));
    assert_eq!(refuses(&mut device, Row::Contradiction), Refusal::Contradiction);
}

#[test]
fn metadata_lost() {
    let mut device = JournalHost::by_hand();
    device.bytes[60] ^= 1;
    device.bytes[512 + 60] ^= 1;
    assert_eq!(refuses(&mut device, Row::MetadataLost), Refusal::MetadataLost);
}

#[test]
fn unreadable() {
    let log = LOG as u64;
    let hide = |at: u64| Range { at, length: 512 };
    let mut device = JournalHost::by_hand();
    device.promises(2);
    with_snapshot(&mut device, 0, true);
    for (bad, offset) in [
        // Both copies of the metadata.
        (vec![hide(0), hide(512)], 0),
        // The first record, the next unit after the last one, and the beginning of the next segment.
        (vec![hide(log)], log),
        (vec![hide(log + 1024)], log + 1024),
        // A piece of the snapshot.
        (vec![hide(2048)], 2048),
    ] {
        device.bad = bad;
        let refusal = refuses(&mut device, Row::Unreadable);
        assert_eq!(refusal, Refusal::Unreadable { offset });
        // The error is transient, and no record is lost.
        device.bad.clear();
        assert_eq!(numbers(&device.recover().expect("it recovers")), [1, 2]);
    }
    // The next record would begin in a readable unit and end in an unreadable one.
    let mut device = JournalHost::by_hand();
    let previous = device.promises(2);
    device.record(&Record { kind: 2, payload: vec![1; 900], ..Record::promise(3, 1024, previous, 2) });
    device.bad = vec![hide(log + 1536)];
    assert_eq!(refuses(&mut device, Row::Unreadable), Refusal::Unreadable { offset: log + 1536 });
    // No durable record can be far behind the end.
    device.bad = vec![hide(log + 3 * 1024)];
    assert_eq!(numbers(&device.recover().expect("it recovers")), [1, 2, 3]);
}

#[test]
fn replacement() {
    let mut device = JournalHost::by_hand();
    device.both_copies(&metadata(|bytes| bytes[13] = 2));
    assert_eq!(recovers(&mut device, Row::Replacement).restored.origin, DeviceOrigin::Replacement);
}

/// A snapshot of two pieces at slot 40 in area A (or B), and metadata that refers to it.
fn with_snapshot(device: &mut JournalHost, area: usize, refer: bool) -> u64 {
    let at = 2048 + 512 * area;
    let piece = |index: u64, offset: u64, previous: u64, flags: u8, fill: u8| Record {
        kind: 6,
        flags,
        slot: 40,
        ballot: 0,
        payload: vec![fill; 24],
        ..Record::promise(index, 1 << 63 | (area as u64) << 62 | offset, previous, 0)
    };
    // Both in one area of 512 bytes would need two units: they cannot share one.
    let (bytes, checksum) = piece(1, 0, 0, 1, 7).bytes();
    put(&mut device.bytes, at, &bytes);
    if refer {
        device.both_copies(&metadata(|bytes| {
            put(bytes, 152, &40_u64.to_le_bytes());
            put(bytes, 160, &512_u64.to_le_bytes());
            put(bytes, 168, &checksum.to_le_bytes());
            put(bytes, 176, &99_u64.to_le_bytes());
            put(bytes, 184, &1_u32.to_le_bytes());
            put(bytes, 188, &(area as u32 + 1).to_le_bytes());
        }));
    }
    checksum
}

#[test]
fn no_snapshot() {
    let mut device = JournalHost::by_hand();
    assert_eq!(recovers(&mut device, Row::NoSnapshot).restored.snapshot, SnapshotFound::None);
}

#[test]
fn whole_snapshot() {
    for area in [0, 1] {
        let mut device = JournalHost::by_hand();
        let checksum = with_snapshot(&mut device, area, true);
        device.promises(2);
        let recovered = recovers(&mut device, Row::WholeSnapshot);
        let SnapshotFound::Whole(snapshot) = recovered.restored.snapshot else {
            panic!("the snapshot is whole")
        };
        assert_eq!((snapshot.slot, snapshot.digest, snapshot.checksum), (40, 99, checksum));
        let mut journal = recovered.journal;
        journal.read_piece(1, &mut device.out).expect("there is one");
        let happened = device.settle(&mut journal);
        let [seedfast_core::journal::JournalEvent::Piece { number: 1, slot: 40, payload }] = &happened[..]
        else {
            panic!("{happened:?}")
        };
        assert_eq!(**payload, [7; 24]);
    }
}

#[test]
fn damaged_snapshot() {
    for flipped in [true, false] {
        let mut device = JournalHost::by_hand();
        with_snapshot(&mut device, 0, true);
        device.promises(2);
        if flipped {
            device.bytes[2048 + 110] ^= 1;
        } else {
            device.bytes[2048..2560].fill(0);
        }
        let recovered = recovers(&mut device, Row::DamagedSnapshot);
        assert!(
            matches!(recovered.restored.snapshot, SnapshotFound::Damaged(snapshot) if snapshot.slot == 40)
        );
        assert_eq!(numbers(&recovered), [1, 2], "promises and votes are still valid");
    }
}

#[test]
fn partial_snapshot() {
    let mut device = JournalHost::by_hand();
    with_snapshot(&mut device, 0, false);
    let recovered = recovers(&mut device, Row::PartialSnapshot);
    let partial = recovered.restored.partial.expect("it is found");
    assert_eq!((partial.slot, partial.pieces, partial.bytes, partial.complete), (40, 1, 24, true));
    // The draft can be continued and finished.
    let mut journal = recovered.journal;
    assert_eq!(journal.resume_snapshot(), Some(partial));
    journal.finish_snapshot(5, &mut device.out).expect("it is complete");
    let happened = device.settle(&mut journal);
    let [seedfast_core::journal::JournalEvent::SnapshotDurable(snapshot)] = happened[..] else {
        panic!("{happened:?}")
    };
    let checkpoint =
        Checkpoint { promised: 3, decided: 40, snapshot: Some(snapshot), covered: 40, configuration: None };
    journal.checkpoint(&checkpoint, &mut device.out).expect("no checkpoint is in progress");
    device.settle(&mut journal);
    let restored = recovers(&mut device, Row::WholeSnapshot).restored;
    assert_eq!((restored.promised, restored.decided), (3, 40));
}

#[test]
fn every_row_has_a_test() {
    let source = concat!(include_str!("rows.rs"), include_str!("log_rows.rs"));
    for row in Row::ALL {
        let mut name = String::new();
        for letter in row.to_string().chars() {
            if letter.is_uppercase() && !name.is_empty() {
                name.push('_');
            }
            name.extend(letter.to_lowercase());
        }
        assert!(source.contains(&format!("fn {name}()")), "{row} has no test `{name}`");
    }
}

#[test]
fn the_documented_table_matches_the_code() {
    let page = include_str!("../../../docs/internals/journal.md");
    let table = page.split("| case | what is found |").nth(1).expect("section 3 has the table");
    let written: Vec<&str> = table.lines().skip(2).take_while(|line| line.starts_with('|')).collect();
    let rows: Vec<String> = Row::ALL
        .iter()
        .map(|row| format!("| `{row}` | {} | {} | {} |", row.found(), row.done(), row.why()))
        .collect();
    assert_eq!(written, rows);
}

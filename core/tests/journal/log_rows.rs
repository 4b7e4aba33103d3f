//! The rows of the recovery table that concern the log and its marks.

use crate::image::{HandWritten, LAP, LOG, Record, mark, metadata, put};
use crate::rows::{goes_on, numbers, recovers, refuses};
use crate::writes::{commit, rest};
use seedfast_core::journal::{RecordKind, Refusal, Row};
use seedfast_core::storage::Range;
use seedfast_testkit::journal::{JournalHost, SERIAL};

/// Returns a device with promises 1 to `count`, and the checksum of the last one.
fn with_promises(count: u64) -> (JournalHost, u64) {
    let mut device = JournalHost::by_hand();
    let last = device.promises(count);
    (device, last)
}

/// Recovery must report `row` and find exactly the records `expected`, and the log must continue after them.
#[track_caller]
fn continues_after(device: &mut JournalHost, row: Row, expected: &[u64]) {
    let recovered = recovers(device, row);
    assert_eq!(numbers(&recovered), expected);
    goes_on(device, recovered);
}

#[test]
fn next_record() {
    let mut device = JournalHost::by_hand();
    // A group of two votes, then a promise in the next unit.
    let vote = Record {
        kind: 2,
        slot: 5,
        payload: b"8 bytes.value".to_vec(),
        flags: 0,
        ..Record::promise(1, 0, 0, 0)
    };
    let first = device.record(&vote);
    let second = device.record(&Record {
        slot: 6,
        flags: 1,
        decided: 6,
        number: 2,
        position: 128,
        previous: first,
        ..vote
    });
    device.record(&Record { decided: 6, ..Record::promise(3, 512, second, 2) });
    let recovered = recovers(&mut device, Row::NextRecord);
    assert_eq!(numbers(&recovered), [1, 2, 3]);
    let [vote, _, promise] = &recovered.seen[..] else { panic!("three records") };
    assert_eq!((vote.kind, vote.slot, vote.payload.as_slice()), (RecordKind::Vote, 5, &b"8 bytes.value"[..]));
    assert_eq!((promise.kind, promise.ballot, promise.decided), (RecordKind::Promise, 768, 6));
    assert_eq!(recovered.journal.durable_decided(), 6);
    goes_on(&mut device, recovered);
}

#[test]
fn next_record_in_the_next_segment() {
    let mut device = JournalHost::by_hand();
    let first = device.record(&Record::promise(1, 0, 0, 0));
    let large = Record { kind: 2, payload: vec![7; 900], ..Record::promise(2, 1024, first, 1) };
    device.record(&large);
    continues_after(&mut device, Row::NextRecord, &[1, 2]);
}

#[test]
fn clean_end() {
    let mut device = JournalHost::by_hand();
    device.promises(3);
    let recovered = recovers(&mut device, Row::CleanEnd);
    assert_eq!((recovered.restored.last, recovered.restored.mark), (3, 2));
    assert_eq!(device.writes, 0, "a clean journal is not written to");
    goes_on(&mut device, recovered);
}

#[test]
fn torn_tail() {
    for zeros in [true, false] {
        let (mut device, previous) = with_promises(2);
        let torn = Record { kind: 2, payload: vec![1; 900], ..Record::promise(3, 1024, previous, 2) };
        device.record(&torn);
        // The second sector of the record was not written, or the first.
        let lost = if zeros { LOG + 1536 } else { LOG + 1024 };
        device.bytes[lost..lost + 512].fill(if zeros { 0 } else { 0x33 });
        continues_after(&mut device, Row::TornTail, &[1, 2]);
    }
}

#[test]
fn torn_tail_in_a_shared_unit_does_not_hide_the_next_record() {
    let mut device = JournalHost::by_hand();
    // One group of two; the second record begins in the first record's sector, and its other sectors were not written.
    let first = device.record(&Record { flags: 0, ..Record::promise(1, 0, 0, 0) });
    let torn = Record { kind: 2, payload: vec![1; 500], ..Record::promise(2, 128, first, 0) };
    device.record(&torn);
    device.bytes[LOG + 512..LOG + 1024].fill(0);
    // The torn header still has number 2. The next incarnation writes its record 2 to the next unit.
    continues_after(&mut device, Row::TornTail, &[1]);
}

#[test]
fn next_record_is_the_whole_one_of_two_with_its_number() {
    let mut device = JournalHost::by_hand();
    let first = device.record(&Record { flags: 0, ..Record::promise(1, 0, 0, 0) });
    device.record(&Record { kind: 2, payload: vec![1; 100], ..Record::promise(2, 128, first, 0) });
    device.bytes[LOG + 128 + 150] ^= 1;
    let second = device.record(&Record::promise(2, 512, first, 0));
    device.record(&Record::promise(3, 1024, second, 2));
    let recovered = recovers(&mut device, Row::NextRecord);
    assert_eq!(numbers(&recovered), [1, 2, 3]);
    assert_eq!(recovered.seen[1].kind, RecordKind::Promise);
    goes_on(&mut device, recovered);
}

#[test]
fn torn_tail_is_not_completed_by_a_later_write() {
    // For any missing eight bytes of record 2: a later write of only these bytes must not complete the record.
    let (torn, _) = {
        let (_, first) = Record::promise(1, 0, 0, 0).bytes();
        Record::promise(2, 512, first, 1).bytes()
    };
    for word in (0..torn.len()).step_by(8) {
        let mut device = JournalHost::by_hand();
        device.promises(2);
        let missing = LOG + 512 + word..LOG + 512 + word + 8;
        if device.bytes[missing.clone()].iter().all(|byte| *byte == 0) {
            continue;
        }
        device.bytes[missing.clone()].fill(0);
        let recovered = recovers(&mut device, Row::TornTail);
        assert_eq!(recovered.restored.last, 1);
        device.bytes[missing].copy_from_slice(&torn[word..word + 8]);
        assert_eq!(
            device.recover().expect("it recovers").restored.last,
            1,
            "the write at {word} completed the record"
        );
    }
}

#[test]
fn hole_in_tail() {
    let (mut device, previous) = with_promises(1);
    // One group of three at 512: the first is lost, two are readable behind it.
    let (_, lost) = Record { flags: 0, ..Record::promise(2, 512, previous, 1) }.bytes();
    let third = device.record(&Record { flags: 0, ..Record::promise(3, 640, lost, 1) });
    device.record(&Record::promise(4, 768, third, 1));
    let recovered = recovers(&mut device, Row::HoleInTail);
    assert_eq!(numbers(&recovered), [1]);
    assert!(device.bytes[LOG + 512..LOG + 1024].iter().all(|byte| *byte == 0), "they are erased");
    assert!(!device.recover().expect("it recovers").rows.contains(Row::HoleInTail));
    goes_on(&mut device, recovered);
}

#[test]
fn hole_in_tail_is_erased_without_its_neighbours() {
    let mut device = JournalHost::by_hand();
    let first = device.record(&Record { flags: 0, ..Record::promise(1, 0, 0, 0) });
    let (_, lost) = Record { flags: 0, ..Record::promise(2, 128, first, 0) }.bytes();
    device.record(&Record::promise(3, 256, lost, 0));
    continues_after(&mut device, Row::HoleInTail, &[1]);
}

#[test]
fn damage() {
    // The mark is in a later record, in either mark copy, or in the metadata.
    for holder in 0..4 {
        let (mut device, last) = with_promises(3);
        match holder {
            0 => drop(device.record(&Record::promise(4, 1536, last, 3))),
            1 => put(&mut device.bytes, 1024, &mark(3, last)),
            2 => put(&mut device.bytes, 1536, &mark(3, last)),
            _ => device.both_copies(&metadata(|bytes| put(bytes, 120, &3_u64.to_le_bytes()))),
        }
        assert!(device.recover().is_ok());
        device.bytes[LOG + 1024 + 50] ^= 4;
        let refusal = refuses(&mut device, Row::Damage);
        let offset = LOG as u64 + 1024;
        assert_eq!(refusal, Refusal::Damage { number: 3, offset, mark: 3 }, "held by {holder}");
        assert!(refusal.to_string().contains("record 3 at byte 4096"), "{refusal}");
    }
}

#[test]
fn damage_of_the_record_that_the_mark_names() {
    let (mut device, last) = with_promises(2);
    put(&mut device.bytes, 1024, &mark(2, last ^ 1));
    refuses(&mut device, Row::Damage);
}

/// Creates a log whose head is in its second lap, so that records of the first lap follow its end.
fn second_lap(device: &mut JournalHost) -> u64 {
    // Records 1 to 8 fill the first lap. Record 3 is the head, and record 9 has replaced record 1.
    let last = device.promises(8);
    let (_, second) = {
        let (_, first) = Record::promise(1, 0, 0, 0).bytes();
        Record::promise(2, 512, first, 1).bytes()
    };
    device.both_copies(&metadata(|bytes| {
        put(bytes, 128, &3_u64.to_le_bytes());
        put(bytes, 136, &1024_u64.to_le_bytes());
        put(bytes, 144, &second.to_le_bytes());
    }));
    last
}

#[test]
fn earlier_lap() {
    let mut device = JournalHost::by_hand();
    let last = second_lap(&mut device);
    device.record(&Record::promise(9, LAP, last, 8));
    let recovered = recovers(&mut device, Row::EarlierLap);
    assert_eq!(numbers(&recovered), [3, 4, 5, 6, 7, 8, 9]);
    assert_eq!(device.writes, 0, "an earlier lap is not erased");
    goes_on(&mut device, recovered);
}

#[test]
fn earlier_lap_is_not_mistaken_for_this_one() {
    let mut device = JournalHost::by_hand();
    let last = second_lap(&mut device);
    // A record of the earlier lap with the expected number and predecessor.
    device.record(&Record::promise(9, 0, last, 8));
    let recovered = recovers(&mut device, Row::EarlierLap);
    assert_eq!(recovered.restored.last, 8);
}

#[test]
fn foreign_record() {
    let (mut device, last) = with_promises(2);
    device.record(&Record { group: 8, ..Record::promise(3, 1024, last, 2) });
    let recovered = recovers(&mut device, Row::ForeignRecord);
    assert_eq!(recovered.restored.last, 2);
    goes_on(&mut device, recovered);
    // A record with another serial looks like a torn one.
    let (mut device, last) = with_promises(2);
    device.record(&Record { serial: SERIAL + 1, ..Record::promise(3, 1024, last, 2) });
    assert_eq!(recovers(&mut device, Row::TornTail).restored.last, 2);
}

#[test]
fn misplaced_record() {
    let (mut device, last) = with_promises(2);
    device.record_at(&Record::promise(3, 1536, last, 2), 1024);
    let recovered = recovers(&mut device, Row::MisplacedRecord);
    assert_eq!(recovered.restored.last, 2);
    goes_on(&mut device, recovered);
    // Its mark is valid wherever the record is.
    let (mut device, last) = with_promises(2);
    device.record_at(&Record::promise(4, 1536, last, 3), 2048);
    refuses(&mut device, Row::Damage);
}

#[test]
fn used_number() {
    let (mut device, last) = with_promises(3);
    device.record(&Record::promise(2, 1536, last, 1));
    let recovered = recovers(&mut device, Row::UsedNumber);
    assert_eq!(numbers(&recovered), [1, 2, 3]);
    assert!(device.bytes[LOG + 1536..LOG + 2048].iter().all(|byte| *byte == 0), "it is erased");
    goes_on(&mut device, recovered);
}

#[test]
fn newer_record() {
    // As the next record, and somewhere in the log.
    for position in [1024, 2048] {
        let (mut device, last) = with_promises(2);
        device.record(&Record { version: 2, ..Record::promise(3, position, last, 2) });
        let offset = LOG as u64 + position;
        assert_eq!(refuses(&mut device, Row::NewerRecord), Refusal::NewerRecord { version: 2, offset });
    }
}

#[test]
fn other_predecessor() {
    let (mut device, last) = with_promises(2);
    device.record(&Record::promise(3, 1024, last ^ 1, 2));
    let recovered = recovers(&mut device, Row::OtherPredecessor);
    assert_eq!(recovered.restored.last, 2);
    assert!(device.bytes[LOG + 1024..LOG + 1536].iter().all(|byte| *byte == 0), "it is erased");
    goes_on(&mut device, recovered);
}

#[test]
fn lower_incarnation() {
    let mut device = JournalHost::by_hand();
    let last = device.record(&Record { incarnation: 5, ..Record::promise(1, 0, 0, 0) });
    device.record(&Record { incarnation: 4, ..Record::promise(2, 512, last, 1) });
    let recovered = recovers(&mut device, Row::LowerIncarnation);
    assert_eq!(recovered.restored.last, 1);
    assert!(device.bytes[LOG + 512..LOG + 1024].iter().all(|byte| *byte == 0), "it is erased");
    // The next incarnation gets a higher number than all that wrote here, whatever number it was given.
    goes_on(&mut device, recovered);
}

#[test]
fn a_note_of_a_later_snapshot_than_the_metadata_has_shows_a_lost_checkpoint() {
    let (mut device, last) = with_promises(2);
    device.record(&Record { kind: 4, slot: 64, ..Record::promise(3, 1024, last, 2) });
    assert_eq!(refuses(&mut device, Row::MetadataLost), Refusal::StaleMetadata);
}

#[test]
fn malformed() {
    let malformed: [fn(&mut Record); 6] = [
        |record| record.kind = 99,
        |record| record.kind = 6,
        |record| record.slot = 1,
        |record| record.payload = vec![1],
        |record| record.mark = record.number,
        |record| record.flags = 2,
    ];
    for change in malformed {
        let (mut device, last) = with_promises(2);
        let mut record = Record::promise(3, 1024, last, 2);
        change(&mut record);
        device.record(&record);
        let offset = LOG as u64 + 1024;
        assert_eq!(refuses(&mut device, Row::Malformed), Refusal::Malformed { number: 3, offset });
    }
}

#[test]
fn one_mark() {
    for (good, lost) in [(1024, 1536), (1536, 1024)] {
        for how in 0..2 {
            let (mut device, last) = with_promises(3);
            put(&mut device.bytes, good, &mark(3, last));
            put(&mut device.bytes, lost, &mark(2, 5));
            match how {
                0 => device.bytes[lost + 44] ^= 1,
                _ => device.bad.push(Range { at: lost as u64, length: 512 }),
            }
            let recovered = recovers(&mut device, Row::OneMark);
            assert_eq!(recovered.restored.mark, 3);
            // The intact copy is used, and the other one is repaired.
            device.bytes[good..good + 64].fill(0);
            device.bytes[LOG + 1024 + 50] ^= 4;
            refuses(&mut device, Row::Damage);
        }
    }
}

#[test]
fn a_mark_replaces_the_older_copy_after_the_other_one_was_repaired() {
    for (good, lost) in [(1024, 1536), (1536, 1024)] {
        let (mut device, second) = with_promises(2);
        device.promises(3);
        put(&mut device.bytes, good, &mark(2, second));
        put(&mut device.bytes, lost, &[7; 64]);
        let mut journal = recovers(&mut device, Row::OneMark).journal;
        let repaired = device.bytes[lost..lost + 64].to_vec();
        journal.append(RecordKind::Promise, 0, 9, 0, &[], &mut device.out);
        commit(&mut journal, 0, &mut device);
        rest(&mut journal, &mut device);
        assert_eq!(
            device.bytes[lost..lost + 64],
            repaired[..],
            "a torn write would leave only the older mark"
        );
    }
}

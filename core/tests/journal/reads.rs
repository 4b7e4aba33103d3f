//! How recovery reads a device: in chunks, and around medium errors.

use crate::writes::{commit, opened, start, vote};
use seedfast_core::Geometry;
use seedfast_core::journal::{Options, Refusal};

#[test]
fn a_large_journal_is_read_in_chunks_and_around_medium_errors() {
    let options = Options { copy: 4096, area: 1200 << 10, segment: 64 << 10, segments: 12 };
    let (mut device, mut journal) = opened(Geometry::disk(4 << 20), &options);
    for slot in 0..60 {
        vote(&mut journal, slot, 4000, &mut device);
        commit(&mut journal, slot, &mut device);
    }
    // Three pieces of an interrupted transfer, which together exceed one chunk.
    journal.begin_snapshot(50, 3).expect("no snapshot is in progress");
    for _ in 0..3 {
        journal.write_piece(&[&[5; 350 << 10]], false, &mut device.out).expect("it fits");
    }
    device.settle(&mut journal);
    let recovered = start(&mut device);
    let partial = recovered.restored.partial.expect("the pieces are found");
    assert_eq!((partial.slot, partial.pieces, partial.complete), (50, 3, false));
    assert_eq!(recovered.restored.last, 60);
    assert!(recovered.seen.iter().all(|seen| seen.payload[8..] == vec![seen.slot as u8; 4000]));
    // An unreadable unit far behind the end is harmless. One that may contain a durable record is refused.
    let layout = *journal.layout();
    let range = |at| seedfast_core::storage::Range { at, length: 512 };
    device.bad.push(range(layout.log() + layout.lap() - 512));
    assert_eq!(start(&mut device).restored.last, 60);
    device.bad.push(range(layout.log() + 70 * 512));
    assert_eq!(device.recover().err(), Some(Refusal::Unreadable { offset: layout.log() + 70 * 512 }));
    // So is the unit behind the last record, because another durable record may have been there.
    device.bad.clear();
    let end = (0..).map(|unit| layout.log() + unit * 512);
    let blank = |at: &u64| device.bytes[*at as usize..*at as usize + 512].iter().all(|byte| *byte == 0);
    let tail = end.into_iter().find(blank).expect("the log is not full");
    device.bad.push(range(tail));
    assert_eq!(device.recover().err(), Some(Refusal::Unreadable { offset: tail }));
    // Recovery needs one of the two metadata copies.
    device.bad = vec![range(0), range(4096)];
    assert_eq!(device.recover().err(), Some(Refusal::Unreadable { offset: 0 }));
    device.bad = vec![range(4096)];
    assert_eq!(start(&mut device).restored.last, 60, "one copy is enough");
}

#[test]
fn an_unreadable_line_hides_a_header_that_began_before_it() {
    let options = Options { copy: 256, area: 512, segment: 512, segments: 4 };
    let (mut device, mut journal) = opened(Geometry::nvm(4096), &options);
    for slot in 0..3 {
        vote(&mut journal, slot, 8, &mut device);
        commit(&mut journal, slot, &mut device);
    }
    // A record takes two lines here, and the second one contains its number.
    let second = journal.layout().log() + 128 + 64;
    device.bad.push(seedfast_core::storage::Range { at: second, length: 64 });
    assert_eq!(device.recover().err(), Some(Refusal::Unreadable { offset: second - 64 }));
    device.bad.clear();
    assert_eq!(start(&mut device).restored.last, 3);
}

#[test]
fn a_record_that_ends_in_zeros_is_recovered_whole() {
    let options = Options { copy: 4096, area: 4096, segment: 2 << 20, segments: 4 };
    for size in [0, 3_900, 4_096, 20_000, 1_200 << 10] {
        let (mut device, mut journal) = opened(Geometry::disk(9 << 20), &options);
        vote(&mut journal, 0, size, &mut device);
        commit(&mut journal, 0, &mut device);
        assert!(start(&mut device).seen[0].payload == vec![0; 8 + size], "{size}");
    }
}

//! Inspecting a journal without recovering from it: every state that a frame can have, in an image written by hand.

use crate::image::{CAPACITY, HandWritten, LAP, LOG, Record, put};
use seedfast_core::journal::survey::{self, Fate};
use seedfast_core::journal::{Metadata, Refusal};
use seedfast_core::storage::Range;
use seedfast_core::{Geometry, NodeId};
use seedfast_testkit::journal::{CLUSTER, EXPECTED, GROUP, JournalHost, NODE};

/// Returns the number, the fate and the offset in the log of every frame that a survey finds.
fn seen(device: &JournalHost, last: Option<u64>) -> Vec<(u64, Fate, u64)> {
    let metadata = metadata(device).expect("it has metadata");
    let range = metadata.layout.log_range();
    let log = &device.bytes[range.at as usize..(range.at + range.length) as usize];
    let mut found = Vec::new();
    survey::records(&metadata, log, &device.bad, last, &mut |record| {
        found.push((record.header.number, record.fate, record.offset - range.at));
    });
    found
}

fn metadata(device: &JournalHost) -> Result<Metadata, Refusal> {
    survey::metadata(&device.bytes, &device.bad, &device.geometry)
}

#[test]
fn metadata_of_any_node_is_found_and_damage_is_refused_as_in_recovery() {
    let mut device = JournalHost::by_hand();
    device.both_copies(&crate::image::metadata(|bytes| put(bytes, 48, &5_u32.to_le_bytes())));
    let found = metadata(&device).expect("it is whole").identity;
    assert_eq!((found.cluster, found.group, found.node), (CLUSTER, GROUP, NodeId(5)));
    assert_ne!(found.node, NODE);
    assert!(matches!(device.recover_as(EXPECTED).err(), Some(Refusal::Foreign { node: NodeId(5), .. })));
    let blank = JournalHost::blank(Geometry::disk(CAPACITY));
    assert_eq!(metadata(&blank).err(), Some(Refusal::Unformatted));
}

#[test]
fn records_follow_each_other_up_to_the_first_torn_one() {
    let mut device = JournalHost::by_hand();
    device.promises(5);
    let counts = |count: u64| (1..=count).map(|number| (number, Fate::Counts, (number - 1) * 512));
    assert_eq!(seen(&device, Some(5)), counts(5).collect::<Vec<_>>());
    // Recovery may have stopped earlier. The frames after that are reported as they are.
    let expected: Vec<_> = counts(4).chain([(5, Fate::Stray, 4 * 512)]).collect();
    assert_eq!(seen(&device, Some(4)), expected);
    // The third record is damaged: its header can still be read, and the records after it do not follow.
    device.bytes[LOG + 2 * 512 + 50] ^= 1;
    let expected = [(3, Fate::Unreadable), (4, Fate::Stray), (5, Fate::Stray)];
    let expected: Vec<_> =
        counts(2).chain(expected.map(|(number, fate)| (number, fate, (number - 1) * 512))).collect();
    assert_eq!(seen(&device, None), expected);
    device.bytes[LOG + 2 * 512 + 50] ^= 1;
    device.bad.push(Range { at: (LOG + 512) as u64, length: 512 });
    assert_eq!(seen(&device, None)[1], (2, Fate::Unreadable, 512));
}

#[test]
fn other_frames_in_the_log_are_distinguished() {
    let mut device = JournalHost::by_hand();
    let last = device.promises(1);
    let at = |number: u64, position| Record::promise(number, position, last, 0);
    device.record(&Record { group: GROUP.0 + 1, ..at(2, 512) });
    device.record(&Record { version: 2, ..at(3, 1024) });
    device.record_at(&at(4, 2048), 1536);
    // A frame is of an earlier lap only if the head is in a later one.
    let head = |bytes: &mut [u8]| put(bytes, 136, &LAP.to_le_bytes());
    device.both_copies(&crate::image::metadata(head));
    device.record(&at(5, 2560));
    device.record(&Record { serial: 1, ..at(6, LAP + 3072) });
    device.record(&at(7, LAP + 3584));
    let expected = [
        (1, Fate::EarlierLap, 0),
        (2, Fate::Foreign, 512),
        (3, Fate::Newer, 1024),
        (4, Fate::Misdirected, 1536),
        (5, Fate::EarlierLap, 2560),
        (6, Fate::Unreadable, 3072),
        (7, Fate::Stray, 3584),
    ];
    assert_eq!(seen(&device, None), expected);
}

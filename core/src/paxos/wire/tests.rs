//! Encoding and decoding of messages.

use super::*;
use crate::paxos::Slot;
use proptest::prelude::*;

const ADDRESS: Address = Address { cluster: ClusterId(1), group: GroupId(7), epoch: 3 };

proptest! {
    #[test]
    fn snapshot_messages_are_decoded_unchanged_and_damaged_ones_are_refused(
        (which, slot, checksum, offset) in (0..3_u8, any::<u64>(), any::<u64>(), 0..1000_u64),
        (held, more) in (proptest::collection::vec(any::<u8>(), 1..99), 0..99_u64),
        (at, flip) in (any::<prop::sample::Index>(), 1..=255_u8),
    ) {
        let bytes = offset + held.len() as u64 + more;
        let name = SnapshotName { slot: Slot(slot), bytes, checksum };
        let message = match which {
            0 => Message::Snapshot(SnapshotOffer { name, digest: checksum ^ slot, decided: Slot(slot ^ offset) }),
            1 => Message::Fetch(Fetch { name, offset, until: offset + held.len() as u64 }),
            _ => Message::Piece(SnapshotPiece { name, offset, bytes: Buffer::from(held) }),
        };
        let mut out = Outbox::new(false);
        let (sender, kind) = (NodeId(2), message.kind());
        let frame = message.encode(&ADDRESS, sender, &mut out);
        prop_assert_eq!(Message::decode(&ADDRESS, sender, kind, &frame), Ok(message.clone()));
        prop_assert_eq!(describe(kind, &frame), Some(alloc::format!("{message} configuration=3")));
        let mut damaged = frame.to_vec();
        damaged[at.index(frame.len())] ^= flip;
        prop_assert!(Message::decode(&ADDRESS, sender, kind, &Buffer::from(damaged)).is_err());
        let short = frame.slice(0, at.index(frame.len()));
        prop_assert!(Message::decode(&ADDRESS, sender, kind, &short).is_err());
    }
}

#[test]
fn a_piece_outside_its_snapshot_or_without_bytes_is_malformed() {
    let name = SnapshotName { slot: Slot(5), bytes: 10, checksum: 1 };
    let mut out = Outbox::new(false);
    let mut read = |message: Message| {
        let frame = message.encode(&ADDRESS, NodeId(0), &mut out);
        Message::decode(&ADDRESS, NodeId(0), message.kind(), &frame)
    };
    let piece = |offset, bytes: &[u8]| {
        Message::Piece(SnapshotPiece { name, offset, bytes: Buffer::copy_from(bytes) })
    };
    assert!(read(piece(7, b"abc")).is_ok());
    for wrong in [piece(8, b"abc"), piece(10, b""), piece(3, b""), piece(u64::MAX, b"a")] {
        assert_eq!(read(wrong), Err(FrameError::Damaged));
    }
    assert!(read(Message::Fetch(Fetch { name, offset: 9, until: 10 })).is_ok());
    for (offset, until) in [(10, 11), (9, 11), (9, 9), (9, 8)] {
        assert_eq!(read(Message::Fetch(Fetch { name, offset, until })), Err(FrameError::Damaged));
    }
}

//! The record frame: 104 bytes of header, then the payload. The log and the snapshot areas use the same one.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 8 | checksum of bytes 8 to `length` |
//! | 8 | 4 | `SFJR` |
//! | 12 | 1 | format version, 1 |
//! | 13 | 1 | kind: 1 promise, 2 vote, 3 learned, 4 note, 5 configuration, 6 snapshot piece |
//! | 14 | 1 | flags: 1, the last of its group (of a piece: the snapshot's last) |
//! | 16 | 4 | length: 104 and the payload |
//! | 20 | 4 | group |
//! | 24 | 16 | cluster |
//! | 40 | 8 | slot; 0 for a promise; in a note 0, or that of a snapshot that was installed |
//! | 48 | 8 | ballot |
//! | 56 | 4 | epoch |
//! | 60 | 4 | incarnation of its writer |
//! | 64 | 8 | number, from 1, one more than the record before |
//! | 72 | 8 | position: lap times log size plus offset in the log |
//! | 80 | 8 | previous: the checksum of the record before |
//! | 88 | 8 | mark: every record up to this number was durable when this was written; below its own number |
//! | 96 | 8 | decided: everything below is decided, its values in records up to this one |
//! | 104 | | payload: nothing for promise and note; for vote and learned 8 bytes of value id, then the value; a vote for the same value as the slot's previous vote ends after the id |
//!
//! A record is followed by zeros up to a multiple of 64 and lies within one segment.
//!
//! # Snapshot piece
//!
//! A record of kind 6 at a unit boundary of its area: number is the piece's index from 1, previous the checksum of the
//! piece before (0 for the first), slot the snapshot's, mark, decided and ballot 0. Bit 63 of position is set, bit 62
//! in area B, and the rest is the offset in the area: so it can never be mistaken for a record of the log.

use super::layout::GRAIN;
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{long, word};
use crate::id::{ClusterId, GroupId};
use alloc::vec::Vec;

/// The bytes "SFJR" with which, after its checksum, every record begins.
pub const MAGIC: u32 = u32::from_le_bytes(*b"SFJR");
/// The format version that this code writes, and the highest that it reads.
pub const VERSION: u8 = 1;
/// Length in bytes of a frame's header, which precedes its payload.
pub const HEADER: usize = 104;
/// Flag: the last record of its group, or the last piece of its snapshot.
pub const LAST: u8 = 1;
/// In `position`: this is a snapshot piece, not a record of the log.
pub const PIECE: u64 = 1 << 63;
/// In `position` of a snapshot piece: it belongs to area B.
pub const PIECE_IN_B: u64 = 1 << 62;

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum RecordKind {
    /// A ballot was promised: slot 0, no payload.
    Promise = 1,
    /// A vote: the value's id in 8 bytes, then the value.
    Vote = 2,
    /// A decided value that was learned: the value's id in 8 bytes, then the value.
    Learned = 3,
    /// Nothing but the durable mark and the decided prefix that every record carries: no payload. Its slot is 0, or one
    /// that the decided prefix of a durable checkpoint has reached.
    Note = 4,
    /// A configuration: the caller defines the payload.
    Configuration = 5,
    /// A piece of a snapshot: the caller defines the payload. Never in the log.
    Piece = 6,
}

impl RecordKind {
    /// Returns the kind with this number.
    pub const fn of(number: u8) -> Option<Self> {
        match number {
            1 => Some(RecordKind::Promise),
            2 => Some(RecordKind::Vote),
            3 => Some(RecordKind::Learned),
            4 => Some(RecordKind::Note),
            5 => Some(RecordKind::Configuration),
            6 => Some(RecordKind::Piece),
            _ => None,
        }
    }
}

/// The fields of a frame, in the order in which they follow the checksum on the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The format version that its writer used.
    pub version: u8,
    /// The number of the record's [`RecordKind`].
    pub kind: u8,
    /// [`LAST`] or nothing.
    pub flags: u8,
    /// Header and payload, in bytes; zeros up to a multiple of 64 follow.
    pub length: u32,
    /// The group.
    pub group: GroupId,
    /// The cluster.
    pub cluster: ClusterId,
    /// The slot of the vote or learned value; in a snapshot piece, the snapshot's slot.
    pub slot: u64,
    /// The ballot of the promise or vote.
    pub ballot: u64,
    /// The configuration's epoch.
    pub epoch: u32,
    /// The incarnation that wrote it.
    pub incarnation: u32,
    /// From 1, never reused within a chain; of a snapshot piece, its index from 1.
    pub number: u64,
    /// Lap times log size plus offset; of a snapshot piece see [`PIECE`].
    pub position: u64,
    /// The checksum of the record before; of the first piece of a snapshot 0.
    pub previous: u64,
    /// The number up to which every record was known to be durable when this one was written.
    pub mark: u64,
    /// The decided prefix. The values below it are in the snapshot or in records up to and including this one.
    pub decided: u64,
}

/// Why bytes do not contain a valid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoFrame {
    /// No frame begins here: the magic is missing.
    Nothing,
    /// A frame begins here, but it is torn, damaged, truncated or seeded with another serial.
    Unreadable,
}

/// A frame with a valid checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    /// Its checksum.
    pub checksum: u64,
    /// Its fields.
    pub header: Header,
    /// What follows the header.
    pub payload: &'a [u8],
}

/// Whether `bytes` begin with a frame's magic number. This is the first and cheapest check.
#[inline]
pub(super) fn begins(bytes: &[u8]) -> bool {
    bytes.len() >= HEADER && bytes[8..12] == *b"SFJR"
}

/// Returns the first multiple of [`GRAIN`] at which `bytes` have a frame's magic number.
#[inline]
pub(super) fn find(bytes: &[u8]) -> Option<usize> {
    let (grains, _) = bytes.as_chunks::<{ GRAIN as usize }>();
    grains.iter().position(|grain| grain[8..12] == *b"SFJR").map(|index| index * GRAIN as usize)
}

/// Returns the offset up to which `bytes`, and any frame that claims to begin in them, extend.
pub(super) fn claimed_end(bytes: &[u8]) -> u64 {
    let (mut at, mut end) = (0, bytes.len() as u64);
    while let Some(distance) = find(&bytes[at..]) {
        at += distance;
        end = end.max(at as u64 + u64::from(word(bytes, at + 16)));
        at += GRAIN as usize;
    }
    end
}

impl Header {
    /// Returns the fields of the frame at the beginning of `bytes`, without verifying them.
    ///
    /// # Errors
    /// [`NoFrame::Nothing`] without the magic, [`NoFrame::Unreadable`] if the length is impossible.
    #[inline]
    pub fn peek(bytes: &[u8]) -> Result<Header, NoFrame> {
        if !begins(bytes) {
            return Err(NoFrame::Nothing);
        }
        // One check of the length for all of the fields.
        let bytes = &bytes[..bytes.len()];
        let length = word(bytes, 16);
        if (length as usize) < HEADER || length as usize > bytes.len() {
            return Err(NoFrame::Unreadable);
        }
        Ok(Header {
            version: bytes[12],
            kind: bytes[13],
            flags: bytes[14],
            length,
            group: GroupId(word(bytes, 20)),
            cluster: ClusterId(u128::from(long(bytes, 24)) | u128::from(long(bytes, 32)) << 64),
            slot: long(bytes, 40),
            ballot: long(bytes, 48),
            epoch: word(bytes, 56),
            incarnation: word(bytes, 60),
            number: long(bytes, 64),
            position: long(bytes, 72),
            previous: long(bytes, 80),
            mark: long(bytes, 88),
            decided: long(bytes, 96),
        })
    }

    /// Length in bytes of header, payload and padding. The next record of the group begins after them.
    pub fn padded(&self) -> u64 {
        u64::from(self.length).next_multiple_of(GRAIN)
    }

    /// Writes all fields except the checksum over the first [`HEADER`] bytes of `frame`.
    pub(super) fn put(&self, frame: &mut [u8]) {
        let frame: &mut [u8; HEADER] = (&mut frame[..HEADER]).try_into().expect("a header's length");
        frame[8..12].copy_from_slice(b"SFJR");
        frame[12] = self.version;
        frame[13] = self.kind;
        frame[14] = self.flags;
        frame[15] = 0;
        frame[16..20].copy_from_slice(&self.length.to_le_bytes());
        frame[20..24].copy_from_slice(&self.group.0.to_le_bytes());
        frame[24..40].copy_from_slice(&self.cluster.0.to_le_bytes());
        frame[40..48].copy_from_slice(&self.slot.to_le_bytes());
        frame[48..56].copy_from_slice(&self.ballot.to_le_bytes());
        frame[56..60].copy_from_slice(&self.epoch.to_le_bytes());
        frame[60..64].copy_from_slice(&self.incarnation.to_le_bytes());
        frame[64..72].copy_from_slice(&self.number.to_le_bytes());
        frame[72..80].copy_from_slice(&self.position.to_le_bytes());
        frame[80..88].copy_from_slice(&self.previous.to_le_bytes());
        frame[88..96].copy_from_slice(&self.mark.to_le_bytes());
        frame[96..104].copy_from_slice(&self.decided.to_le_bytes());
    }
}

/// The checksum of a whole frame: XXH3-64 over bytes 8 to `length`, seeded with the serial.
#[inline]
pub fn checksum(serial: u64, frame: &[u8], length: u32) -> u64 {
    xxh3_64_with_seed(&frame[8..length as usize], serial)
}

/// Writes the checksum of a frame of `length` bytes into its place, and returns it.
pub(super) fn seal(serial: u64, frame: &mut [u8], length: u32) -> u64 {
    let checksum = checksum(serial, frame, length);
    frame[..8].copy_from_slice(&checksum.to_le_bytes());
    checksum
}

/// Appends one frame with zeros up to the grain, and returns its checksum. `header.length` is set here.
pub fn encode(serial: u64, header: &Header, payload: &[u8], bytes: &mut Vec<u8>) -> u64 {
    let start = bytes.len();
    let length = (HEADER + payload.len()) as u32;
    bytes.resize(start + HEADER, 0);
    Header { length, ..*header }.put(&mut bytes[start..]);
    bytes.extend_from_slice(payload);
    let checksum = seal(serial, &mut bytes[start..], length);
    bytes.resize(start + (length as usize).next_multiple_of(GRAIN as usize), 0);
    checksum
}

/// Decodes the frame at the beginning of `bytes`, and ignores the bytes after it.
///
/// # Errors
/// [`NoFrame`] if no frame begins here, or no valid one with this serial.
pub fn decode(serial: u64, bytes: &[u8]) -> Result<Frame<'_>, NoFrame> {
    let header = Header::peek(bytes)?;
    let found = long(bytes, 0);
    if checksum(serial, bytes, header.length) != found {
        return Err(NoFrame::Unreadable);
    }
    Ok(Frame { checksum: found, header, payload: &bytes[HEADER..header.length as usize] })
}

impl Frame<'_> {
    /// Whether this version could have written the frame: its kind is known, the payload fits the kind, and reserved
    /// bytes are zero.
    pub fn is_well_formed(&self, raw: &[u8]) -> bool {
        let Header { kind, flags, slot, .. } = self.header;
        let body = match RecordKind::of(kind) {
            Some(RecordKind::Promise) => self.payload.is_empty() && slot == 0,
            Some(RecordKind::Note) => self.payload.is_empty(),
            Some(RecordKind::Vote | RecordKind::Learned) => self.payload.len() >= 8,
            Some(RecordKind::Configuration | RecordKind::Piece) => true,
            None => false,
        };
        body && flags & !LAST == 0 && raw[15] == 0
    }
}

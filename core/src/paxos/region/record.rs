//! The records that a leader writes into a region.
//!
//! ```text
//! checksum u64 | grant u64 | position u64 | length u64 | the frame of an accept | zeros up to a multiple of 64
//! ```
//! The bytes of a write arrive in any order, so only checksums show that a record is whole. The one in the header covers
//! the header and the frame's own checksum. It is seeded with a key that clients do not know, so that a value which looks
//! like a record is never taken for one. A record without a frame means that the next one begins with the next lap.

use crate::buffer::Buffer;
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{Reader, Write};
use crate::journal::layout::GRAIN;
use crate::outbox::Outbox;

/// Length of a record's header in bytes.
const HEADER: usize = 32;
/// The end of the bytes that the header's checksum covers.
const COVERED: usize = HEADER + 8;

/// The header of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RingHeader {
    /// The number of the grant under which the record was written.
    pub(crate) grant: u64,
    /// The position of the record in the ring.
    pub(crate) position: u64,
    /// Length of the frame in bytes.
    pub(crate) length: u32,
}

impl RingHeader {
    /// Number of bytes that the record takes in the ring.
    pub(crate) fn size(self) -> u64 {
        size_of_record(self.length as usize)
    }

    /// Returns the header at the beginning of `bytes`, if its checksum holds.
    pub(crate) fn read(key: u64, bytes: &[u8]) -> Option<Self> {
        let mut fields = Reader::new(bytes);
        let [checksum, grant, position, length] = [(); 4].map(|()| fields.u64().unwrap_or_default());
        let is_whole = checksum == xxh3_64_with_seed(bytes.get(8..COVERED)?, key);
        Some(RingHeader { grant, position, length: length.try_into().ok().filter(|_| is_whole)? })
    }

    /// Returns the frame of the record at offset `at` of `bytes`, unless it ends after them.
    pub(crate) fn frame(self, bytes: &Buffer, at: usize) -> Option<Buffer> {
        let end = (at + HEADER).checked_add(self.length as usize)?;
        (end <= bytes.len()).then(|| bytes.slice(at + HEADER, end))
    }
}

/// Number of bytes that the record of a frame of `length` bytes takes.
pub(crate) fn size_of_record(length: usize) -> u64 {
    (HEADER as u64 + length as u64).next_multiple_of(GRAIN)
}

/// Encodes the record of `frame`.
pub(crate) fn encode(key: u64, grant: u64, position: u64, frame: &[u8], out: &mut Outbox) -> Buffer {
    let mut bytes = out.buffer();
    [0, grant, position, frame.len() as u64].into_iter().for_each(|word| bytes.u64(word));
    bytes.bytes(frame);
    bytes.resize(size_of_record(frame.len()) as usize, 0);
    let checksum = xxh3_64_with_seed(&bytes[8..COVERED], key);
    bytes[..8].copy_from_slice(&checksum.to_le_bytes());
    bytes.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_read_only_if_it_is_whole_and_has_the_key() {
        let record = encode(7, 3, 128, b"the frame of an accept", &mut Outbox::new(false));
        let header = RingHeader::read(7, &record).expect("it is whole");
        assert_eq!((header.grant, header.position, header.size()), (3, 128, 64));
        assert_eq!(header.frame(&record, 0).as_deref(), Some(&b"the frame of an accept"[..]));
        assert_eq!(header.frame(&record.slice(0, 53), 0), None);
        assert_eq!(RingHeader::read(8, &record), None);
        for word in 0..COVERED / 8 {
            let mut torn = record.to_vec();
            torn[8 * word..][..8].fill(0);
            assert_eq!(RingHeader::read(7, &torn), None, "without word {word}");
        }
    }
}

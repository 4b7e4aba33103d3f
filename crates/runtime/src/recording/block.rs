//! Blocks: the unit in which a recording is written and verified.

use crate::checksum::{xxh3_64, xxh3_64_with_seed};
use crate::codec::{long, word};

/// Length in bytes of a block's head: the length of the content (4), the number of the block in the file from 0 (4),
/// the checksum of the content (8, XXH3-64 seeded with the number) and the checksum of these sixteen bytes (8).
pub(super) const HEAD: usize = 24;
/// Maximum length of a block's content in bytes. A greater length is damage, not a large block.
pub(super) const LARGEST: usize = 1 << 30;

/// Turns `bytes`, whose first 24 bytes are reserved for the head, into a block.
///
/// # Panics
/// If there are fewer than 24 bytes, or more than 1 GiB of content.
pub fn seal(bytes: &mut [u8], number: u32) {
    let (head, content) = bytes.split_first_chunk_mut::<HEAD>().expect("room for the head was left");
    assert!(content.len() <= LARGEST, "a block holds at most 1 GiB");
    head[0..4].copy_from_slice(&(content.len() as u32).to_le_bytes());
    head[4..8].copy_from_slice(&number.to_le_bytes());
    head[8..16].copy_from_slice(&xxh3_64_with_seed(content, number.into()).to_le_bytes());
    let own = xxh3_64(&head[..16]);
    head[16..24].copy_from_slice(&own.to_le_bytes());
}

/// The head of a block.
pub(super) struct BlockHeader {
    pub(super) length: usize,
    number: u32,
    checksum: u64,
}

impl BlockHeader {
    /// Reads the head of block `number`; `None` if these bytes are not one.
    pub(super) fn read(bytes: &[u8; HEAD], number: u32) -> Option<BlockHeader> {
        let head =
            BlockHeader { length: word(bytes, 0) as usize, number: word(bytes, 4), checksum: long(bytes, 8) };
        let whole =
            long(bytes, 16) == xxh3_64(&bytes[..16]) && head.number == number && head.length <= LARGEST;
        whole.then_some(head)
    }

    /// Whether `content` is the content of this block.
    pub(super) fn holds(&self, content: &[u8]) -> bool {
        content.len() == self.length && self.checksum == xxh3_64_with_seed(content, self.number.into())
    }
}

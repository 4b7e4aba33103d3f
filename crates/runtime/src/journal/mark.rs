//! The separate copies of the durable mark, which store how far the log was durable when it became idle.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 8 | checksum of bytes 8 to 64 |
//! | 8 | 4 | `SFJD` |
//! | 12 | 1 | format version, 1 |
//! | 16 | 16 | cluster |
//! | 32 | 4 | group |
//! | 36 | 4 | incarnation of its writer |
//! | 40 | 8 | number: every record up to it was durable |
//! | 48 | 8 | the checksum of that record |

use super::frame::VERSION;
use super::layout::Identity;
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{long, word};
use crate::id::{ClusterId, GroupId};

/// Length of a mark in bytes; zeros fill the rest of its unit.
pub const MARK: usize = 64;

/// One copy of the durable mark: every record up to `number` was durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The cluster.
    pub cluster: ClusterId,
    /// The group.
    pub group: GroupId,
    /// The incarnation that wrote it.
    pub incarnation: u32,
    /// The number of the last durable record.
    pub number: u64,
    /// The checksum of that record.
    pub checksum: u64,
}

/// What was found at the place of a copy of the mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkCopy {
    /// A valid mark.
    Whole(Mark),
    /// Only zeros: no mark was written yet.
    Empty,
    /// A mark that is torn, damaged or belongs to another journal, or could not be read.
    Unreadable,
}

impl Mark {
    /// Returns the encoded mark. `serial` seeds its checksum.
    pub fn encode(&self, serial: u64) -> [u8; MARK] {
        let mut bytes = [0; MARK];
        bytes[8..12].copy_from_slice(b"SFJD");
        bytes[12] = VERSION;
        bytes[16..32].copy_from_slice(&self.cluster.0.to_le_bytes());
        bytes[32..36].copy_from_slice(&self.group.0.to_le_bytes());
        bytes[36..40].copy_from_slice(&self.incarnation.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.number.to_le_bytes());
        bytes[48..56].copy_from_slice(&self.checksum.to_le_bytes());
        let checksum = xxh3_64_with_seed(&bytes[8..], serial);
        bytes[..8].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Reads the mark at the beginning of `bytes`, which must belong to the journal of `identity`.
    pub fn read(identity: &Identity, bytes: &[u8]) -> MarkCopy {
        let Some(bytes) = bytes.first_chunk::<MARK>() else { return MarkCopy::Unreadable };
        if bytes == &[0; MARK] {
            return MarkCopy::Empty;
        }
        let mark = Mark {
            cluster: ClusterId(u128::from(long(bytes, 16)) | u128::from(long(bytes, 24)) << 64),
            group: GroupId(word(bytes, 32)),
            incarnation: word(bytes, 36),
            number: long(bytes, 40),
            checksum: long(bytes, 48),
        };
        let whole = bytes[8..12] == *b"SFJD"
            && mark.cluster == identity.cluster
            && mark.group == identity.group
            && long(bytes, 0) == xxh3_64_with_seed(&bytes[8..], identity.serial);
        if whole { MarkCopy::Whole(mark) } else { MarkCopy::Unreadable }
    }
}

//! Size limits. A command that exceeds them is refused with an error, on every replica in the same way.

use alloc::vec::Vec;
use seedfast_core::codec::{Malformed, Reader, Write};

/// The maximum number of keys that `KEYS` examines, or all `KEYS` and `SCAN` of a transaction together.
pub const KEYS_EXAMINED: usize = 1 << 20;
/// The maximum number of steps that they take to match keys. A step compares one byte of the pattern.
pub const PATTERN_STEPS: usize = 1 << 26;
/// The largest `COUNT` of a `SCAN`. A larger one has the same effect.
pub const PAGE_KEYS: usize = 1 << 16;
/// A `SCAN` examines no further position once its reply has this number of bytes.
pub const PAGE_BYTES: usize = 1 << 20;
/// The maximum number of stored bytes that a transaction or an `MSET` hashes or may have to copy.
pub const WORK_BYTES: usize = 256 << 20;
/// The number of such bytes that a flush counts for, because it frees thousands of entries.
pub const FLUSH_BYTES: usize = 4 << 20;

/// Limits in bytes. They are the settings of the state machine: those of the first leader apply to all replicas. Keys,
/// values, lists and replies never exceed [`Limits::CEILING`], whatever is configured, because their lengths are stored
/// in four bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum length of a key.
    pub key: usize,
    /// The maximum length of a string or of a list's element.
    pub value: usize,
    /// The maximum size of a list: its elements, and four bytes for each.
    pub list: usize,
    /// The maximum size of the encoded reply to a query of several keys or elements, or to a transaction, which may
    /// exceed it by replies without stored data.
    pub reply: usize,
    /// The maximum size of all entries in a snapshot: keys, values, 17 bytes for each key and 8 for each deadline.
    /// A device with space for this and for `snapshot::BESIDE` can store every state of the store. The
    /// map in memory needs up to 250 bytes more for each key. While a replica restores a snapshot of another one, it
    /// holds both states, and needs twice the memory. A [legacy](crate::Store::legacy) store does not count the 17 bytes.
    pub total: usize,
}

impl Limits {
    /// The default limits: keys of 4 KiB, values of 1 MiB, lists and replies of 16 MiB, 4 GiB in total.
    pub const DEFAULT: Limits =
        Limits { key: 4 << 10, value: 1 << 20, list: 16 << 20, reply: 16 << 20, total: 4 << 30 };
    /// The maximum size of any key, value, list or reply.
    pub const CEILING: usize = 1 << 31;

    pub(crate) fn encode(self) -> Vec<u8> {
        let Limits { key, value, list, reply, total } = self;
        let mut bytes = Vec::new();
        [key, value, list, reply, total].into_iter().for_each(|limit| bytes.u64(limit as u64));
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes);
        let mut next = || usize::try_from(reader.u64()?).map_err(|_| Malformed);
        let limits = Limits { key: next()?, value: next()?, list: next()?, reply: next()?, total: next()? };
        reader.end()?;
        Ok(limits)
    }

    pub(crate) fn clamped(self) -> Self {
        Limits {
            key: self.key.min(Self::CEILING),
            value: self.value.min(Self::CEILING),
            list: self.list.min(Self::CEILING),
            reply: self.reply.min(Self::CEILING),
            total: self.total,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

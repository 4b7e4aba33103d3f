//! The cursor of `SCAN`: a position in the order of the keys' hashes, and the groups that are left to scan.
//!
//! ```text
//! 0 (11 bits) | a bit for each group, if there are several | the highest bits of the next hash
//! ```
//! The position of a key depends on the key alone, so a cursor is valid on every replica and after every change. A
//! cursor has 53 bits because some client libraries store it as a double, which holds every cursor of Redis.

use seedfast_core::groups::MAX_GROUPS;

/// The number of bits of a cursor.
const BITS: u32 = 53;

/// The position of an iteration over the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScanCursor {
    /// The number that clients receive.
    number: u64,
    /// The number of bits for groups.
    groups: u8,
}

impl ScanCursor {
    /// Returns the cursor with this number in a single group. An iteration begins and ends with 0.
    pub const fn new(number: u64) -> Self {
        ScanCursor { number: number % (1 << BITS), groups: 0 }
    }

    /// Returns the number that clients receive.
    pub const fn number(self) -> u64 {
        self.number
    }

    /// Returns the number of bits for groups.
    pub(crate) const fn groups(self) -> u8 {
        self.groups
    }

    /// Returns the cursor with this number and this number of bits for groups, if there is one.
    pub(crate) fn checked(number: u64, groups: u8) -> Option<Self> {
        (number < 1 << BITS && usize::from(groups) <= MAX_GROUPS).then_some(ScanCursor { number, groups })
    }

    /// Interprets the number in a cluster of several groups. A new iteration covers `own`, a bit for each group.
    pub(crate) fn among(self, groups: u8, own: u64) -> Self {
        let mut cursor = ScanCursor { groups, ..self };
        if cursor.remaining() == 0 {
            cursor.number |= own << cursor.position_bits();
        }
        cursor
    }

    fn position_bits(self) -> u32 {
        BITS - u32::from(self.groups)
    }

    /// Returns a bit for each group that is left. The lowest one is being scanned.
    pub(crate) fn remaining(self) -> u64 {
        self.number >> self.position_bits()
    }

    /// Returns the lowest hash at this position.
    pub(crate) fn hash(self) -> u64 {
        self.number << (64 - self.position_bits())
    }

    /// Returns the cursor at the position of a hash in the same group.
    pub(crate) fn at(self, hash: u64) -> Self {
        let bits = self.position_bits();
        ScanCursor { number: self.remaining() << bits | hash >> (64 - bits), ..self }
    }

    /// Returns the cursor at the start of the next group, or 0 after the last one.
    pub(crate) fn next_group(self) -> Self {
        let remaining = self.remaining();
        ScanCursor { number: (remaining & remaining.wrapping_sub(1)) << self.position_bits(), ..self }
    }
}

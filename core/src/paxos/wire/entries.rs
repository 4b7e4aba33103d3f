//! Slots and their values, in the messages that carry several.

use super::HEADER;
use crate::buffer::Buffer;
use crate::paxos::{Ballot, Slot, ValueId};

/// A value and its slot, as messages contain them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The slot of the value.
    pub slot: Slot,
    /// The ballot of the vote; in an accept, the message's own ballot; in a learn message, zero.
    pub ballot: Ballot,
    /// The value's id. Receivers do not compute it again, because the checksum of the frame covers it.
    pub id: ValueId,
    /// The encoded batch.
    pub value: Buffer,
}

/// The smallest entry: three words and a length.
pub(super) const ENTRY: usize = 28;

/// Maximum size of a message without its entries: the header and a promise's fields. Of the messages with entries, a
/// promise has the longest fields.
const OVERHEAD: usize = HEADER + 28;

/// Decides how many values go into one frame: as many as reach the target size `preferred`, within the transport's limit
/// `most`. A frame may exceed the target by a part of its last value, but never the limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Filling {
    pub(super) bytes: usize,
    pub(super) preferred: usize,
    pub(super) most: usize,
}

impl Filling {
    /// Creates an empty frame for a transport with a frame limit of `limit` bytes.
    pub(crate) fn new(preferred: usize, limit: u32) -> Self {
        Filling { bytes: OVERHEAD, preferred, most: limit as usize }
    }

    /// Size of the frame in bytes so far.
    pub(crate) fn size(&self) -> usize {
        self.bytes
    }

    /// Adds a value of `value` bytes if the frame is not full yet, and returns whether it did. The first value is
    /// always added: a replica does not start with a configuration whose batches exceed the frame limit
    /// ([`least_frame_limit`]).
    pub(crate) fn take(&mut self, value: usize) -> bool {
        let after = self.bytes + ENTRY + value;
        let taken = self.bytes == OVERHEAD || (self.bytes < self.preferred && after <= self.most);
        if taken {
            self.bytes = after;
        }
        taken
    }
}

/// The lowest frame limit of a transport with which replicas start, if their batches have at most `batch` bytes. Each
/// frame can then hold at least one value, so every proposal and every report of votes can be sent.
pub const fn least_frame_limit(batch: u32) -> u32 {
    (OVERHEAD + ENTRY) as u32 + batch
}

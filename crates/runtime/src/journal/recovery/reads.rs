//! The reads of recovery: several may be in flight, and their results are returned in the order of their ranges.
//!
//! What recovery decides therefore does not depend on the order in which the device completes them. After a medium
//! error, the range is read again in halves, down to single units.

use crate::buffer::Buffer;
use crate::id::{DeviceId, OperationId};
use crate::journal::layout::COPY_MAX;
use crate::outbox::Outbox;
use crate::storage::Range;
use alloc::collections::VecDeque;
use alloc::vec;

/// Maximum number of bytes in one read, which is all of a small journal. Both metadata copies lie within the first
/// read.
pub(super) const CHUNK: u64 = 512 << 10;
const _: () = assert!(CHUNK >= 2 * COPY_MAX);

/// The ranges that recovery has yet to process.
pub(super) struct ReadQueue {
    reads: VecDeque<(Range, ReadState)>,
    /// Maximum number of reads that are in flight, or have completed before an earlier one.
    pub(super) window: usize,
}

enum ReadState {
    Queued,
    InFlight(OperationId),
    Read(Buffer),
    Unreadable,
}

/// The result of a read.
pub(super) struct ReadResult {
    pub(super) range: Range,
    /// Zeros if the range is unreadable.
    pub(super) bytes: Buffer,
    pub(super) is_readable: bool,
}

impl ReadQueue {
    pub(super) fn new() -> Self {
        ReadQueue { reads: VecDeque::new(), window: 1 }
    }

    /// Whether the result of every read was taken.
    pub(super) fn is_empty(&self) -> bool {
        self.reads.is_empty()
    }

    /// Appends reads for the part of `range` that lies at `from` or later.
    pub(super) fn push(&mut self, range: Range, from: u64) {
        let end = range.at + range.length;
        for at in (range.at.max(from)..end).step_by(CHUNK as usize) {
            self.reads.push_back((Range { at, length: CHUNK.min(end - at) }, ReadState::Queued));
        }
    }

    /// Starts the reads that the window allows. `last` is the latest operation of recovery.
    pub(super) fn submit(&mut self, last: &mut OperationId, device: DeviceId, out: &mut Outbox) {
        // Narrowing moves reads out of the window while they are in flight.
        let in_flight =
            self.reads.iter().filter(|(_, state)| matches!(state, ReadState::InFlight(_))).count();
        let window = self.reads.iter_mut().take(self.window);
        let queued = window.filter(|(_, state)| matches!(state, ReadState::Queued));
        for (range, state) in queued.take(self.window - in_flight) {
            last.number = last.number.wrapping_add(1);
            *state = ReadState::InFlight(*last);
            out.read(*last, device, *range);
        }
    }

    /// Returns the index of the read `op`, if it is in flight.
    pub(super) fn find(&self, op: OperationId) -> Option<usize> {
        self.reads.iter().position(|(_, state)| matches!(state, ReadState::InFlight(other) if *other == op))
    }

    /// Stores the bytes of a read. Those that are missing at its end are unreadable.
    pub(super) fn complete(&mut self, index: usize, bytes: &Buffer) {
        let Range { at, length } = self.reads[index].0;
        let count = length.min(bytes.len() as u64);
        self.reads[index] = (Range { at, length: count }, ReadState::Read(bytes.slice(0, count as usize)));
        if count < length {
            let missing = Range { at: at + count, length: length - count };
            self.reads.insert(index + 1, (missing, ReadState::Unreadable));
        }
    }

    /// Handles a medium error in a read: its halves are read separately, and a single unit is given up as unreadable.
    pub(super) fn narrow(&mut self, index: usize, unit: u64) {
        let Range { at, length } = self.reads[index].0;
        if length <= unit {
            self.reads[index].1 = ReadState::Unreadable;
            return;
        }
        let half = (length / 2).next_multiple_of(unit);
        self.reads[index] = (Range { at, length: half }, ReadState::Queued);
        self.reads.insert(index + 1, (Range { at: at + half, length: length - half }, ReadState::Queued));
    }

    /// Takes the result of the first read, if that has ended.
    pub(super) fn pop(&mut self) -> Option<ReadResult> {
        let has_ended =
            |(_, state): &(Range, ReadState)| matches!(state, ReadState::Read(_) | ReadState::Unreadable);
        if !has_ended(self.reads.front()?) {
            return None;
        }
        Some(match self.reads.pop_front()? {
            (range, ReadState::Read(bytes)) => ReadResult { range, bytes, is_readable: true },
            (range, _) => {
                ReadResult { range, bytes: vec![0; range.length as usize].into(), is_readable: false }
            }
        })
    }
}

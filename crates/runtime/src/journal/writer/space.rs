//! How much of the log is free, and what a record may take of it.

use super::Journal;
use crate::journal::frame::HEADER;
use crate::journal::layout::{GRAIN, Layout};
use crate::journal::metadata::Metadata;

/// Maximum size in bytes of the part of the log that is reserved for promises.
const MAX_RESERVE: u64 = 64 << 10;

/// Returns how many bytes of the log a record with a payload of `bytes` bytes takes.
#[inline]
pub fn record_of(bytes: usize) -> u64 {
    ((HEADER + bytes) as u64).next_multiple_of(GRAIN)
}

/// Returns the position at which the ring ends: one lap after the beginning of the oldest segment.
pub(super) fn limit(metadata: &Metadata) -> u64 {
    let head = metadata.head.position;
    head - head % metadata.layout.segment + metadata.layout.lap()
}

/// Returns the size in bytes of the part of the log that is reserved for promises.
pub(super) fn reserve(layout: &Layout) -> u64 {
    layout.padded((layout.lap() / 8).min(MAX_RESERVE))
}

impl Journal {
    /// Number of free bytes in the log, including the reserve for promises.
    pub fn free(&self) -> u64 {
        self.limit.saturating_sub(self.tail)
    }

    /// Size of the log in bytes.
    pub(crate) fn lap(&self) -> u64 {
        self.lap
    }

    /// Returns how many bytes of the log are in use, from the oldest segment to the next group, and how many the log
    /// has.
    pub fn log_used(&self) -> (u64, u64) {
        (self.lap - self.free(), self.lap)
    }

    /// Whether the log has room for a record with a payload of `bytes` bytes without using the reserve for promises,
    /// which are appended without this check. While a write waits because the device was full, there is no room.
    pub fn has_room(&self, bytes: usize) -> bool {
        self.has_room_after(0, bytes)
    }

    /// Whether [`has_room`](Self::has_room) will hold once `staged` bytes of other records were appended.
    #[inline(always)]
    pub fn has_room_after(&self, staged: u64, bytes: usize) -> bool {
        let record = record_of(bytes);
        if record > self.layout.segment || self.is_stuck() {
            return false;
        }
        self.end_after(staged + record) + self.reserve <= self.limit
    }

    /// Whether the log has room for records of `records` bytes in total, each with the size that [`record_of`] returns,
    /// if they may use half of the reserve. The other half remains for promises.
    pub fn fits_with_reserve(&self, records: u64) -> bool {
        !self.is_stuck() && self.end_after(records) + self.reserve / 2 <= self.limit
    }

    /// Whether `records` more bytes of records fit, if they may use all of the reserve.
    pub(crate) fn fits(&self, records: u64) -> bool {
        self.end_after(records) <= self.limit
    }

    /// Number of bytes of the records that are appended and not submitted.
    #[inline(always)]
    pub(crate) fn unsubmitted(&self) -> u64 {
        self.open.as_ref().map_or(0, |group| group.len() as u64)
    }

    /// Returns an upper bound of the position at which the log ends if `records` bytes of records are added to the open
    /// group.
    #[inline(always)]
    pub(super) fn end_after(&self, records: u64) -> u64 {
        let open = self.unsubmitted() + records;
        let (left, padded) = (self.left, self.layout.padded(open));
        if padded <= left {
            self.tail + padded
        } else if padded <= self.layout.segment {
            self.tail + left + padded
        } else {
            // Split: each part may leave up to the next record's length unused.
            self.tail + 2 * padded
        }
    }

    /// Returns how many bytes of records can be added to the open group according to [`has_room`](Self::has_room),
    /// including their headers and padding.
    pub fn spare(&self) -> u64 {
        if self.is_stuck() {
            return 0;
        }
        let (segment, left) = (self.layout.segment, self.left);
        let most = self.limit.saturating_sub(self.reserve).saturating_sub(self.tail);
        let split = most / 2;
        let group =
            if split > segment { split } else { most.min(left).max(most.saturating_sub(left).min(segment)) };
        (group - group % self.layout.unit()).saturating_sub(self.unsubmitted())
    }
}

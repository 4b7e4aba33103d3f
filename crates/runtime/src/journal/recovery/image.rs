//! The bytes of the device that recovery has read.

use crate::buffer::Buffer;
use crate::journal::decide::{LogBytes, LogEnd, overlaps};
use crate::journal::frame;
use crate::journal::layout::{GRAIN, Layout};
use crate::storage::Range;
use alloc::vec;
use alloc::vec::Vec;

/// Ranges of a device in memory. Snapshot areas can be larger than the memory of the machine, so only the ranges that
/// recovery needs are held. Bytes that were not read are zeros.
#[derive(Default)]
pub(super) struct DeviceImage {
    /// The ranges in ascending order. They do not overlap.
    parts: Vec<ImagePart>,
    /// The first read. If it holds the whole journal, there are no other ranges.
    pub(super) front: Buffer,
    /// Stands for any part of a segment that is left out.
    zeros: Vec<u8>,
    /// The last bytes that were found blank. A runtime may return one buffer for all unwritten ranges.
    last_blank: Buffer,
    /// The ranges that could not be read.
    pub(super) bad: Vec<Range>,
    /// Whether the device is NVM and has reported poisoned pages.
    pub(super) has_poison: bool,
}

struct ImagePart {
    range: Range,
    /// Whether this is a segment of the log. Most segments of a new log are blank, and then take no memory.
    is_segment: bool,
    bytes: PartBytes,
}

enum PartBytes {
    /// Nothing but zeros was stored.
    Blank,
    /// One read covered the whole range, and its bytes were not copied.
    Shared(Buffer),
    /// The range is assembled from several reads. The blank end of a segment is left out.
    Copied(Vec<u8>),
}

impl ImagePart {
    fn end(&self) -> u64 {
        self.range.at + self.range.length
    }

    fn bytes(&self) -> &[u8] {
        match &self.bytes {
            PartBytes::Blank => &[],
            PartBytes::Shared(bytes) => bytes,
            PartBytes::Copied(bytes) => bytes,
        }
    }

    /// Stores `bytes` at `offset` within this part.
    fn store(&mut self, offset: usize, bytes: Buffer) {
        let length = self.range.length as usize;
        if bytes.len() == length {
            self.bytes = PartBytes::Shared(bytes);
            return;
        }
        let mut copy = match core::mem::replace(&mut self.bytes, PartBytes::Blank) {
            PartBytes::Blank => Vec::with_capacity(length),
            PartBytes::Shared(bytes) => bytes.to_vec(),
            PartBytes::Copied(bytes) => bytes,
        };
        let bytes = if self.is_segment { without_blank_end(&bytes) } else { &bytes };
        let end =
            if self.is_segment { (offset + bytes.len()).next_multiple_of(GRAIN as usize) } else { length };
        copy.resize(copy.len().max(end), 0);
        copy[offset..offset + bytes.len()].copy_from_slice(bytes);
        self.bytes = PartBytes::Copied(copy);
    }
}

impl DeviceImage {
    /// Adds a range that is going to be read.
    pub(super) fn add(&mut self, range: Range) {
        self.insert(range, false);
    }

    /// Adds the segments of the log.
    pub(super) fn add_log(&mut self, layout: &Layout) {
        // At a position without a record, recovery reads at most a header, or the unit that it erases.
        self.zeros = vec![0; 2 * layout.unit as usize];
        for number in 0..u64::from(layout.segments) {
            self.insert(Range { at: layout.log() + number * layout.segment, length: layout.segment }, true);
        }
    }

    fn insert(&mut self, range: Range, is_segment: bool) {
        if range.length > 0 {
            self.parts
                .insert(self.index_of(range.at), ImagePart { range, is_segment, bytes: PartBytes::Blank });
        }
    }

    /// Extends the range that begins at `at` by `length` bytes that are going to be read.
    pub(super) fn extend(&mut self, at: u64, length: u64) {
        let index = self.index_of(at);
        self.parts[index].range.length += length;
    }

    /// Returns the index of the first part that ends after `at`.
    fn index_of(&self, at: u64) -> usize {
        self.parts.partition_point(|part| part.end() <= at)
    }

    /// Stores the bytes that were read at `at`, as far as they lie in the ranges that were added.
    pub(super) fn store(&mut self, at: u64, bytes: &Buffer) {
        let (first, end) = (self.index_of(at), at + bytes.len() as u64);
        for part in self.parts[first..].iter_mut().take_while(|part| part.range.at < end) {
            let (from, to) = (at.max(part.range.at), end.min(part.end()));
            let bytes = bytes.slice((from - at) as usize, (to - at) as usize);
            // A buffer does not change while it is shared.
            if part.is_segment && (core::ptr::eq(&*bytes, &*self.last_blank) || is_blank(&bytes)) {
                self.last_blank = bytes;
            } else {
                part.store((from - part.range.at) as usize, bytes);
            }
        }
    }

    /// Adds the zeros that [`LogBytes::Sparse`] needs, once the log was read. A record may end in zeros.
    pub(super) fn complete_log(&mut self, layout: &Layout) {
        for part in self.parts.iter_mut().filter(|part| part.is_segment) {
            if let PartBytes::Copied(bytes) = &mut part.bytes
                && (bytes.len() as u64) < layout.segment
            {
                let end = layout.padded(frame::claimed_end(bytes)) + self.zeros.len() as u64;
                bytes.resize(end.min(layout.segment) as usize, 0);
            }
        }
    }

    /// Removes the only range and returns its bytes.
    pub(super) fn take(&mut self) -> Buffer {
        match self.parts.pop().map(|part| part.bytes) {
            Some(PartBytes::Shared(bytes)) => bytes,
            Some(PartBytes::Copied(bytes)) => Buffer::from(bytes),
            Some(PartBytes::Blank) | None => Buffer::new(),
        }
    }

    /// Frees all ranges but the segments with the records from position `head` to `end`, and those that must be
    /// repaired.
    pub(super) fn keep_log(&mut self, layout: &Layout, head: u64, end: &LogEnd) {
        let first = head - head % layout.segment;
        for part in &mut self.parts {
            let is_needed = part.is_segment && {
                let range = Range { at: part.range.at - layout.log(), ..part.range };
                let position = first + (range.at + layout.lap() - first % layout.lap()) % layout.lap();
                position < end.tail.end || overlaps(&end.strays, range)
            };
            if !is_needed {
                part.bytes = PartBytes::Blank;
            }
        }
    }

    /// Returns bytes outside the log that were stored.
    pub(super) fn range(&self, at: u64, length: u64) -> &[u8] {
        if length == 0 {
            return &[];
        }
        if self.parts.is_empty() {
            return &self.front[at as usize..][..length as usize];
        }
        let part = &self.parts[self.index_of(at)];
        &part.bytes()[(at - part.range.at) as usize..][..length as usize]
    }

    /// Returns the bytes of the log.
    pub(super) fn log(&self, layout: &Layout) -> LogBytes<'_> {
        if self.parts.is_empty() {
            return LogBytes::Whole(self.range(layout.log(), layout.lap()));
        }
        let segments = self.parts.iter().filter(|part| part.is_segment).map(ImagePart::bytes).collect();
        LogBytes::Sparse { segments, zeros: &self.zeros }
    }
}

static ZEROS: [u8; 4096] = [0; 4096];

/// Whether all bytes are zero. Comparing slices is several times faster than a loop over their bytes.
fn is_blank(bytes: &[u8]) -> bool {
    bytes.chunks(ZEROS.len()).all(|chunk| chunk == &ZEROS[..chunk.len()])
}

fn without_blank_end(bytes: &[u8]) -> &[u8] {
    let blank: usize = bytes.rchunks(ZEROS.len()).take_while(|chunk| is_blank(chunk)).map(<[u8]>::len).sum();
    &bytes[..bytes.len() - blank]
}

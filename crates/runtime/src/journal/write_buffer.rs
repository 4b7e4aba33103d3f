//! The bytes of one write, which begin on a page if they are many.
//!
//! Direct I/O needs aligned memory, so a device has to copy any other bytes. The address decides only where the bytes
//! lie in their allocation, so no output depends on it.

use crate::buffer::{Buffer, BufferMut};
use core::ops::{Deref, DerefMut};

/// A multiple of the alignment that any device requires of memory, in bytes.
const PAGE: usize = 4096;
/// Writes of up to this many bytes stay in the buffers of the pool, which are cheaper than an aligned allocation.
const MAX_POOLED: usize = 64 << 10;

pub(super) struct WriteBuffer {
    bytes: BufferMut,
    /// Number of unused bytes in front, up to the beginning of a page.
    start: usize,
}

impl WriteBuffer {
    /// Begins a write in an empty buffer.
    pub(super) fn new(bytes: BufferMut) -> Self {
        WriteBuffer { bytes, start: 0 }
    }

    #[inline]
    pub(super) fn extend_from_slice(&mut self, bytes: &[u8]) {
        self.make_room(self.len() + bytes.len());
        self.bytes.extend_from_slice(bytes);
    }

    /// Cuts the bytes to `length`, or pads them with zeros.
    #[inline]
    pub(super) fn resize(&mut self, length: usize) {
        self.make_room(length);
        self.bytes.resize(self.start + length, 0);
    }

    pub(super) fn freeze(self) -> Buffer {
        let end = self.bytes.len();
        self.bytes.freeze().slice(self.start, end)
    }

    /// Keeps the vector from growing by itself beyond [`MAX_POOLED`], which would move it to any address.
    #[inline]
    fn make_room(&mut self, length: usize) {
        if length <= MAX_POOLED {
            return;
        }
        // A vector that has doubled below that length may have room for more, at any address.
        if self.start + length > self.bytes.capacity() || !self.as_ptr().addr().is_multiple_of(PAGE) {
            let mut bytes = BufferMut::with_capacity(2 * length + PAGE);
            let start = bytes.as_ptr().addr().wrapping_neg() % PAGE;
            bytes.resize(start, 0);
            bytes.extend_from_slice(self);
            *self = WriteBuffer { bytes, start };
        }
    }
}

impl Deref for WriteBuffer {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[self.start..]
    }
}

impl DerefMut for WriteBuffer {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[self.start..]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn a_write_that_grows_in_small_steps_begins_on_a_page_once_it_is_long() {
        let mut buffer = WriteBuffer::new(BufferMut::new());
        while buffer.len() <= MAX_POOLED {
            buffer.extend_from_slice(&[7; 3000]);
        }
        assert!(buffer.as_ptr().addr().is_multiple_of(PAGE));
    }

    #[test]
    fn a_long_write_keeps_its_bytes_and_begins_on_a_page_however_it_grows() {
        let mut buffer = WriteBuffer::new(BufferMut::new());
        let mut expected = vec![];
        for (byte, length) in [(1, 104), (2, MAX_POOLED), (3, 5 * MAX_POOLED), (4, 7)] {
            buffer.extend_from_slice(&vec![byte; length]);
            expected.extend(vec![byte; length]);
            assert!(expected.len() <= MAX_POOLED || buffer.as_ptr().addr().is_multiple_of(PAGE));
        }
        for length in [2 * MAX_POOLED, 20 * MAX_POOLED] {
            buffer.resize(length);
            expected.resize(length, 0);
        }
        let frozen = buffer.freeze();
        assert!(*frozen == *expected && frozen.as_ptr().addr().is_multiple_of(PAGE));
    }
}

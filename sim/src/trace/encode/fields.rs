//! The buffer into which trace records are written.
//!
//! Fields are written in place, with one check of the bounds for each record. Collecting them on the stack first is
//! slower: the copy has to wait until all the short stores before it have reached the cache.

use seedfast_boundary::OperationId;
use std::ops::Deref;

/// Bytes of a trace, followed by room for more.
#[derive(Default)]
pub(super) struct TraceBuffer {
    bytes: Vec<u8>,
    /// It never exceeds the length of `bytes`, which is at most 2 GiB, so sums with it need no check for overflow.
    length: u32,
}

impl Deref for TraceBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.length as usize]
    }
}

impl TraceBuffer {
    pub(super) fn clear(&mut self) {
        self.length = 0;
    }

    /// Makes room for `more` bytes, and returns it together with the length that is to include them.
    #[inline(always)]
    fn room(&mut self, more: usize) -> (&mut [u8], &mut u32) {
        let (start, end) = (self.length as usize, self.length as usize + more);
        if self.bytes.len() < end {
            return self.grow(end);
        }
        (&mut self.bytes[start..end], &mut self.length)
    }

    #[cold]
    fn grow(&mut self, end: usize) -> (&mut [u8], &mut u32) {
        assert!(end <= 1 << 31, "one event has recorded more than 2 GiB");
        self.bytes.resize(end.next_power_of_two(), 0);
        (&mut self.bytes[self.length as usize..end], &mut self.length)
    }

    #[inline(always)]
    pub(super) fn extend_from_slice(&mut self, bytes: &[u8]) {
        let (room, length) = self.room(bytes.len());
        *length = length.wrapping_add(bytes.len() as u32);
        room.copy_from_slice(bytes);
    }

    pub(super) fn push(&mut self, byte: u8) {
        self.extend_from_slice(&[byte]);
    }

    /// Begins fields of at most `N` bytes, the first of which is `tag`.
    #[inline(always)]
    pub(super) fn fields<const N: usize>(&mut self, tag: u8) -> Fields<'_, N> {
        let (room, total) = self.room(N);
        let mut fields = Fields { bytes: room.try_into().expect("these are N bytes"), length: 0, total };
        fields.u8(tag);
        fields
    }
}

/// Fields that are being written. They belong to the trace after [`end`](Self::end).
#[must_use]
pub(super) struct Fields<'a, const N: usize> {
    bytes: &'a mut [u8; N],
    length: usize,
    total: &'a mut u32,
}

impl<const N: usize> Fields<'_, N> {
    #[inline(always)]
    pub(super) fn end(self) {
        *self.total = self.total.wrapping_add(self.length as u32);
    }

    #[inline(always)]
    pub(super) fn put<const M: usize>(&mut self, bytes: [u8; M]) {
        // In the build of the tests, an indexed range and `copy_from_slice` would be two calls for each field.
        let (_, rest) = self.bytes.split_at_mut(self.length);
        *rest.first_chunk_mut().expect("the fields have at most N bytes") = bytes;
        self.length += M;
    }

    #[inline(always)]
    pub(super) fn u8(&mut self, value: u8) {
        self.put(value.to_le_bytes());
    }

    #[inline(always)]
    pub(super) fn u16(&mut self, value: u16) {
        self.put(value.to_le_bytes());
    }

    #[inline(always)]
    pub(super) fn u32(&mut self, value: u32) {
        self.put(value.to_le_bytes());
    }

    #[inline(always)]
    pub(super) fn u64(&mut self, value: u64) {
        self.put(value.to_le_bytes());
    }

    #[inline(always)]
    pub(super) fn op(&mut self, op: OperationId) {
        self.u32(op.incarnation.0);
        self.u32(op.number);
    }
}

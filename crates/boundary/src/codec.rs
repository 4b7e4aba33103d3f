//! Bounds-checked little-endian fields, encoded by hand: no padding, no `usize`, no native byte order.

use crate::buffer::Buffer;
use alloc::vec::Vec;

/// The bytes end too early, or a length or a tag in them is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// Appends fields to bytes being written.
pub trait Write {
    /// Appends raw bytes.
    fn bytes(&mut self, bytes: &[u8]);

    /// Appends one byte.
    #[inline]
    fn u8(&mut self, value: u8) {
        self.bytes(&[value]);
    }

    /// Appends two bytes in little-endian order.
    #[inline]
    fn u16(&mut self, value: u16) {
        self.bytes(&value.to_le_bytes());
    }

    /// Appends four bytes in little-endian order.
    #[inline]
    fn u32(&mut self, value: u32) {
        self.bytes(&value.to_le_bytes());
    }

    /// Appends eight bytes in little-endian order.
    #[inline]
    fn u64(&mut self, value: u64) {
        self.bytes(&value.to_le_bytes());
    }

    /// Appends sixteen bytes in little-endian order.
    #[inline]
    fn u128(&mut self, value: u128) {
        self.bytes(&value.to_le_bytes());
    }

    /// Appends a length in four bytes, then the bytes.
    ///
    /// # Panics
    /// If there are 4 GiB of them or more.
    #[inline]
    fn block(&mut self, bytes: &[u8]) {
        self.u32(u32::try_from(bytes.len()).expect("a block is below 4 GiB"));
        self.bytes(bytes);
    }
}

impl Write for Vec<u8> {
    #[inline]
    fn bytes(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// Returns the four bytes at `at` of a fixed layout whose length the caller has checked.
#[inline]
#[doc(hidden)]
pub fn word(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

/// Like [`word`], for eight bytes.
#[inline(always)]
#[doc(hidden)]
pub fn long(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// Reads fields from the front of bytes.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
    /// Number of all bytes, including those that were read.
    length: usize,
}

impl<'a> Reader<'a> {
    /// Reads from the beginning of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Reader { rest: bytes, length: bytes.len() }
    }

    /// The number of bytes read so far.
    #[inline]
    pub fn position(&self) -> usize {
        self.length - self.rest.len()
    }

    /// The number of bytes left.
    #[inline]
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// The next `count` bytes.
    ///
    /// # Errors
    /// [`Malformed`] if fewer are left; the same holds for every method below.
    #[inline]
    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        let Some((taken, rest)) = self.rest.split_at_checked(count) else {
            core::hint::cold_path();
            return Err(Malformed);
        };
        self.rest = rest;
        Ok(taken)
    }

    /// The next `N` bytes.
    #[inline(always)]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        self.bytes(N)?.try_into().map_err(|_| Malformed)
    }

    /// One byte.
    #[inline]
    #[expect(clippy::missing_errors_doc, reason = "documented at `bytes`")]
    pub fn u8(&mut self) -> Result<u8, Malformed> {
        Ok(self.array::<1>()?[0])
    }

    /// Two bytes in little-endian order.
    #[inline]
    #[expect(clippy::missing_errors_doc, reason = "documented at `bytes`")]
    pub fn u16(&mut self) -> Result<u16, Malformed> {
        self.array().map(u16::from_le_bytes)
    }

    /// Four bytes in little-endian order.
    #[inline]
    #[expect(clippy::missing_errors_doc, reason = "documented at `bytes`")]
    pub fn u32(&mut self) -> Result<u32, Malformed> {
        self.array().map(u32::from_le_bytes)
    }

    /// Eight bytes in little-endian order.
    #[inline]
    #[expect(clippy::missing_errors_doc, reason = "documented at `bytes`")]
    pub fn u64(&mut self) -> Result<u64, Malformed> {
        self.array().map(u64::from_le_bytes)
    }

    /// Sixteen bytes in little-endian order.
    pub fn u128(&mut self) -> Result<u128, Malformed> {
        self.array().map(u128::from_le_bytes)
    }

    /// A length in four bytes, then this many bytes.
    #[inline]
    #[expect(clippy::missing_errors_doc, reason = "documented at `bytes`")]
    pub fn block(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.u32()? as usize;
        self.bytes(length)
    }

    /// Like [`block`](Self::block), as a slice of `whole`, which must be the buffer that this reader reads.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes end first.
    #[inline]
    pub fn block_of(&mut self, whole: &Buffer) -> Result<Buffer, Malformed> {
        debug_assert_eq!(whole.len(), self.length);
        let length = self.u32()? as usize;
        let start = self.position();
        self.bytes(length)?;
        Ok(whole.slice(start, start + length))
    }

    /// Checks that no bytes are left.
    ///
    /// # Errors
    /// [`Malformed`] if some are.
    #[inline]
    pub fn end(&self) -> Result<(), Malformed> {
        if self.remaining() == 0 { Ok(()) } else { Err(Malformed) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn decoded_fields_equal_the_encoded_ones() {
        let mut bytes = vec![];
        bytes.u8(1);
        bytes.u16(2);
        bytes.u32(3);
        bytes.u64(4);
        bytes.block(b"five");
        let mut reader = Reader::new(&bytes);
        assert_eq!(reader.u8(), Ok(1));
        assert_eq!(reader.u16(), Ok(2));
        assert_eq!(reader.u32(), Ok(3));
        assert_eq!(reader.u64(), Ok(4));
        assert_eq!(reader.block(), Ok(&b"five"[..]));
        assert_eq!(reader.end(), Ok(()));
    }

    #[test]
    fn a_length_beyond_the_end_is_malformed_not_a_panic() {
        let mut bytes = vec![];
        bytes.u32(u32::MAX);
        assert_eq!(Reader::new(&bytes).block(), Err(Malformed));
        assert_eq!(Reader::new(&[1, 2]).u32(), Err(Malformed));
        assert_eq!(Reader::new(&bytes).end(), Err(Malformed));
    }
}

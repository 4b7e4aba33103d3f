//! Pooled, shared bytes: encoded once for all receivers, owned by a device or a network card until it is done with
//! them.
//!
//! A [`Pool`] provides a [`BufferMut`]; freezing it gives a [`Buffer`], which is cheap to clone and to slice and never
//! changes while it is shared. The owner of the last handle may [`recycle`](Pool::recycle) it, so that in a steady
//! state nothing is allocated. All of it is safe code: a buffer is a counted `Vec<u8>` and a range, and an empty one
//! needs no storage.
//!
//! A process runs on one thread, so the count is not atomic, which would cost a simulation a tenth of its time. The
//! cargo feature `send` makes it atomic, for a host that moves buffers or a replica between threads. Each mutable
//! dereference of a [`BufferMut`] then takes an atomic operation too, so an encoder should borrow its vector once.

#[cfg(not(feature = "send"))]
use alloc::rc::Rc as Counted;
#[cfg(feature = "send")]
use alloc::sync::Arc as Counted;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{Deref, DerefMut};

/// Immutable bytes, shared by reference count.
#[derive(Clone, Default)]
pub struct Buffer {
    /// May be `None` if there are no bytes.
    storage: Option<Counted<Vec<u8>>>,
    /// The offset of the first byte in the high half, and the length in the low half. With two fields instead of three,
    /// a buffer is passed in registers.
    span: u64,
}

impl Buffer {
    /// An empty buffer, which needs no allocation.
    pub fn new() -> Self {
        Self::default()
    }

    /// A copy of `bytes`, outside any pool.
    pub fn copy_from(bytes: &[u8]) -> Self {
        Self::from(bytes.to_vec())
    }

    /// The number of bytes.
    #[inline]
    pub fn len(&self) -> usize {
        self.span as u32 as usize
    }

    /// Whether there are no bytes.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    fn start(&self) -> usize {
        (self.span >> 32) as usize
    }

    /// The bytes for writing, if no other handle shares them.
    pub fn get_mut(&mut self) -> Option<&mut [u8]> {
        let place = self.start()..self.start() + self.len();
        Counted::get_mut(self.storage.as_mut()?).map(|bytes| &mut bytes[place])
    }

    /// The part `start..end` of this buffer, sharing its storage.
    ///
    /// # Panics
    /// If the range does not lie within the buffer.
    #[inline]
    pub fn slice(&self, start: usize, end: usize) -> Buffer {
        assert!(start <= end && end <= self.len(), "a slice must lie within its buffer");
        let span = ((self.start() + start) as u64) << 32 | (end - start) as u64;
        Buffer { storage: self.storage.clone(), span }
    }
}

impl From<Vec<u8>> for Buffer {
    fn from(bytes: Vec<u8>) -> Self {
        BufferMut(Counted::new(bytes)).freeze()
    }
}

impl Deref for Buffer {
    type Target = [u8];
    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.storage {
            Some(bytes) => &bytes[self.start()..self.start() + self.len()],
            None => &[],
        }
    }
}

impl PartialEq for Buffer {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Buffer {}

impl fmt::Debug for Buffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.len())?;
        for (index, byte) in self.iter().take(16).enumerate() {
            write!(f, "{}{byte:02x}", if index == 0 { " " } else { "" })?;
        }
        Ok(())
    }
}

/// Bytes being written by their only owner; dereferences to a `Vec<u8>`. The vector already lies beside its reference
/// count, so freezing and recycling move only a pointer.
#[derive(Default)]
pub struct BufferMut(Counted<Vec<u8>>);

impl BufferMut {
    /// An empty buffer outside any pool.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty buffer outside any pool, with capacity for `bytes` bytes.
    #[cold]
    pub fn with_capacity(bytes: usize) -> Self {
        BufferMut(Counted::new(Vec::with_capacity(bytes)))
    }

    /// Ends writing: from here on the bytes are shared and never change.
    #[inline]
    pub fn freeze(self) -> Buffer {
        let length = u32::try_from(self.len()).expect("a buffer holds less than 4 GiB");
        Buffer { storage: Some(self.0), span: length.into() }
    }

    #[inline]
    fn emptied(mut self) -> Self {
        self.clear();
        self
    }
}

/// Empties the buffer for writing if it is the only handle of some storage; otherwise returns it as the error.
impl TryFrom<Buffer> for BufferMut {
    type Error = Buffer;

    #[inline]
    fn try_from(buffer: Buffer) -> Result<Self, Buffer> {
        match buffer.storage {
            Some(storage) if Counted::strong_count(&storage) == 1 => Ok(BufferMut(storage).emptied()),
            _ => Err(buffer),
        }
    }
}

impl Deref for BufferMut {
    type Target = Vec<u8>;
    #[inline]
    fn deref(&self) -> &Vec<u8> {
        &self.0
    }
}

impl DerefMut for BufferMut {
    #[inline]
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        Counted::get_mut(&mut self.0).expect("a buffer that is being written has one handle")
    }
}

/// A pool of spare buffers. Their number, the capacity of each and their total capacity are limited, so that neither
/// one large frame nor a burst of many frames pins memory for good.
pub struct Pool {
    free: Vec<BufferMut>,
    most: usize,
    /// Total capacity of the spare buffers in bytes.
    capacity: usize,
}

/// A spare buffer above this capacity is given back to the allocator.
const MAX_IDLE_CAPACITY: usize = 64 << 10;
/// Maximum total capacity in bytes of a pool's spare buffers.
const MAX_POOLED_BYTES: usize = 16 << 20;
/// Capacity in bytes of a new buffer, enough for an ordinary frame or record.
const INITIAL_CAPACITY: usize = 192;

impl Pool {
    /// A pool that keeps at most `most` spare buffers.
    pub fn new(most: usize) -> Self {
        Pool { free: Vec::new(), most, capacity: 0 }
    }

    /// An empty buffer to write into, a spare one if there is one.
    #[inline(always)]
    pub fn take(&mut self) -> BufferMut {
        let Some(spare) = self.free.pop() else { return BufferMut::with_capacity(INITIAL_CAPACITY) };
        self.capacity -= spare.capacity();
        spare
    }

    /// A frozen copy of `bytes`.
    #[inline]
    pub fn copy_from(&mut self, bytes: &[u8]) -> Buffer {
        let mut buffer = self.take();
        buffer.extend_from_slice(bytes);
        buffer.freeze()
    }

    /// Gives a handle back; its storage becomes a spare one if this was the last handle.
    #[inline(always)]
    pub fn recycle(&mut self, buffer: Buffer) {
        if let Some(storage) = buffer.storage
            && Counted::strong_count(&storage) == 1
        {
            self.keep(BufferMut(storage));
        }
    }

    #[inline(always)]
    fn keep(&mut self, spare: BufferMut) {
        let capacity = spare.capacity();
        if (1..=MAX_IDLE_CAPACITY).contains(&capacity)
            && self.free.len() < self.most
            && self.capacity <= MAX_POOLED_BYTES - capacity
        {
            self.capacity += capacity;
            self.free.push(spare.emptied());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slice_shares_its_storage_and_outlives_its_parent() {
        let whole = Buffer::copy_from(b"ballot");
        let part = whole.slice(1, 4);
        drop(whole);
        assert_eq!(&*part, b"all");
        assert_eq!(&*part.slice(1, 2), b"l");
    }

    #[test]
    fn a_recycled_buffer_is_reused_only_without_other_handles() {
        let mut pool = Pool::new(4);
        let mut first = pool.take();
        first.extend_from_slice(b"slot");
        let first = first.freeze();
        let held = first.clone();
        let address = first.as_ptr();
        pool.recycle(first);
        assert!(pool.free.is_empty(), "a buffer with another handle must not be reused");
        pool.recycle(held);
        let mut again = pool.take();
        assert!(again.is_empty());
        again.push(1);
        assert_eq!(again.as_ptr(), address);
    }

    #[test]
    #[should_panic(expected = "within its buffer")]
    fn a_slice_beyond_the_end_is_refused() {
        let _ = Buffer::copy_from(b"abc").slice(2, 4);
    }
}

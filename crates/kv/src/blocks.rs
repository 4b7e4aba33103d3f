//! A list of byte strings: the keys of a deletion, the elements of a push, the pairs of a multi-set.
//!
//! Code that builds a command has the strings as slices. A decoded command has them in encoded form, validated once,
//! and iterates over them without an allocation. One type serves both, so that a command is one enum.

use alloc::vec::Vec;
use core::fmt;
use seedfast_core::codec::{Malformed, Reader, Write};

/// A borrowed list of byte strings.
#[derive(Clone, Copy)]
pub struct Blocks<'a>(BlocksEncoding<'a>);

#[derive(Clone, Copy)]
enum BlocksEncoding<'a> {
    Slices(&'a [&'a [u8]]),
    /// `count` blocks, each a length in four bytes followed by its bytes. They were validated when they were decoded.
    Encoded {
        count: u32,
        bytes: &'a [u8],
    },
}

impl<'a> Blocks<'a> {
    /// Returns the number of blocks.
    #[inline]
    pub fn len(&self) -> usize {
        match self.0 {
            BlocksEncoding::Slices(slices) => slices.len(),
            BlocksEncoding::Encoded { count, .. } => count as usize,
        }
    }

    /// Returns whether there are no blocks.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Iterates over the blocks in order.
    #[inline]
    pub fn iter(&self) -> Iter<'a> {
        match self.0 {
            BlocksEncoding::Slices(slices) => Iter::Slices(slices.iter()),
            BlocksEncoding::Encoded { bytes, .. } => Iter::Encoded(Reader::new(bytes)),
        }
    }

    /// Iterates over pairs of blocks. A single block at the end is dropped, so check that [`len`](Self::len) is even.
    #[inline]
    pub fn pairs(&self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> + use<'a> {
        let mut single = self.iter();
        core::iter::from_fn(move || Some((single.next()?, single.next()?)))
    }

    /// Appends the count in four bytes, then the blocks.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.u32(u32::try_from(self.len()).expect("a command names fewer than 2^32 things"));
        match self.0 {
            BlocksEncoding::Slices(slices) => slices.iter().for_each(|slice| out.block(slice)),
            BlocksEncoding::Encoded { bytes, .. } => out.bytes(bytes),
        }
    }

    /// Reads what [`encode`](Self::encode) wrote and checks every length, so that iterating cannot fail.
    #[inline]
    pub(crate) fn decode(fields: &mut Reader<'a>) -> Result<Self, Malformed> {
        let count = fields.u32()?;
        let mut walk = *fields;
        for _ in 0..count {
            walk.block()?;
        }
        let bytes = fields.bytes(walk.position() - fields.position())?;
        Ok(Blocks(BlocksEncoding::Encoded { count, bytes }))
    }
}

/// Builds the encoding of a list of blocks one by one.
#[derive(Debug, Default)]
pub(crate) struct BlocksBuilder {
    /// The count followed by the blocks; empty if there is no block.
    bytes: Vec<u8>,
    count: u32,
}

impl BlocksBuilder {
    /// Adds a block, whose content `write` appends. If `write` fails, no block is added.
    pub(crate) fn push<T, E>(&mut self, write: impl FnOnce(&mut Vec<u8>) -> Result<T, E>) -> Result<T, E> {
        if self.bytes.is_empty() {
            self.bytes.u32(0);
        }
        let start = self.bytes.len();
        self.bytes.u32(0);
        let written = write(&mut self.bytes);
        if written.is_ok() {
            let length = (self.bytes.len() - start - 4) as u32;
            self.bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
            self.count += 1;
            self.bytes[..4].copy_from_slice(&self.count.to_le_bytes());
        } else {
            self.bytes.truncate(start);
        }
        written
    }

    /// Returns the length of the encoding.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the blocks added so far.
    pub(crate) fn blocks(&self) -> Blocks<'_> {
        let bytes = self.bytes.get(4..).unwrap_or_default();
        Blocks(BlocksEncoding::Encoded { count: self.count, bytes })
    }
}

impl<'a> From<&'a [&'a [u8]]> for Blocks<'a> {
    fn from(slices: &'a [&'a [u8]]) -> Self {
        Blocks(BlocksEncoding::Slices(slices))
    }
}

impl<'a> IntoIterator for &Blocks<'a> {
    type Item = &'a [u8];
    type IntoIter = Iter<'a>;
    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

impl PartialEq for Blocks<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Eq for Blocks<'_> {}

impl fmt::Debug for Blocks<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// Iterates over [`Blocks`].
#[derive(Clone, Debug)]
pub enum Iter<'a> {
    /// Iterates over slices, which a command has when it is built.
    Slices(core::slice::Iter<'a, &'a [u8]>),
    /// Iterates over encoded blocks, which a command has when it was decoded.
    Encoded(Reader<'a>),
}

impl<'a> Iterator for Iter<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        match self {
            Iter::Slices(slices) => slices.next().copied(),
            Iter::Encoded(fields) => fields.block().ok(),
        }
    }
}

//! Finds the output that glibc, Perl and Ruby hold in the memory of a process.
//!
//! Only glibc's layout is part of an ABI. The others are recognised by several fields that have to agree, and from
//! anchors that have not moved between versions.

use std::ops::Range;

/// The size of the buffers of Perl and Ruby, and that of Perl's layer `:encoding`.
const CAPACITY: usize = 8 << 10;
const ENCODER_CAPACITY: usize = 1 << 10;
/// The upper half of the flags of every `FILE`.
const FILE_MAGIC: usize = 0xfbad;
/// `PERLIO_F_CANWRITE` and `PERLIO_F_WRBUF`.
const PERL_IS_WRITING: usize = 0x200 | 0x2_0000;
/// Maximum number of layers of a handle of Perl.
const MAX_LAYERS: usize = 8;
/// `FMODE_WRITABLE`.
const RUBY_IS_WRITABLE: usize = 2;
/// Maximum index of the word by which a structure is first recognised: its magic number or its capacity.
const MAX_ANCHOR: usize = 8;

/// The descriptor for which bytes wait, and their addresses.
pub type PendingOutput = (i32, Range<usize>);

/// A range of the memory of a process.
pub struct MemoryWords<'a> {
    pub start: usize,
    pub words: &'a [[u8; 8]],
}

impl MemoryWords<'_> {
    fn word(&self, address: usize, index: usize) -> Option<usize> {
        self.words.get(address.checked_sub(self.start)? / 8 + index).copied().map(usize::from_ne_bytes)
    }

    /// Tries `read` only at and shortly before an anchor, because a heap has millions of other words.
    fn find_all(
        &self,
        is_anchor: impl Fn(usize) -> bool,
        read: impl Fn(&Self, usize) -> Option<PendingOutput>,
    ) -> Vec<PendingOutput> {
        let mut found = Vec::new();
        let mut untried = 0;
        for (anchor, word) in self.words.iter().enumerate() {
            if is_anchor(usize::from_ne_bytes(*word)) {
                let starts = anchor.saturating_sub(MAX_ANCHOR).max(untried)..=anchor;
                found.extend(starts.filter_map(|index| read(self, self.start + 8 * index)));
                untried = anchor + 1;
            }
        }
        found
    }

    /// Reads a `FILE` (`bits/types/struct_FILE.h`).
    fn stream_at(&self, address: usize) -> Option<PendingOutput> {
        has_file_magic(self.word(address, 0)?).then_some(())?;
        Some((self.word(address, 14)? as i32, self.word(address, 4)?..self.word(address, 5)?))
    }

    /// Reads a `PerlIOBuf` (`perliol.h`). The lowest layer below it has the descriptor.
    fn perl_layer_at(&self, address: usize) -> Option<PendingOutput> {
        let capacity = self.word(address, 8).filter(|size| matches!(*size, CAPACITY | ENCODER_CAPACITY))?;
        let bytes = self.word(address, 4)?..self.word(address, 6)?;
        (self.word(address, 2)? & PERL_IS_WRITING == PERL_IS_WRITING && bytes.len() <= capacity)
            .then_some(())?;
        let layers =
            std::iter::successors(Some(address), |layer| self.word(*layer, 0).filter(|next| *next != 0));
        Some((self.word(layers.take(MAX_LAYERS).last()?, 4)? as i32, bytes))
    }

    /// Reads an `rb_io` (`ruby/io.h`) from its descriptor and its mode on. Its `wbuf` has an offset and a length.
    fn ruby_io_at(&self, address: usize) -> Option<PendingOutput> {
        (self.word(address, 6)? as u32 as usize == CAPACITY).then_some(())?;
        let halves = |index| self.word(address, index).map(|word| (word as u32 as usize, word >> 32));
        let (descriptor, mode) = halves(0)?;
        let (offset, length) = halves(5)?;
        let start = self.word(address, 4)?.checked_add(offset)?;
        let is_valid = mode & RUBY_IS_WRITABLE != 0 && offset + length <= CAPACITY;
        is_valid.then_some((descriptor as i32, start..start.checked_add(length)?))
    }

    /// Returns the buffers of the standard streams, if these are the statics of glibc.
    pub fn streams(&self) -> Vec<PendingOutput> {
        self.find_all(has_file_magic, Self::stream_at)
    }

    /// Returns the buffers of an interpreter, if this is its heap.
    pub fn handles(&self) -> Vec<PendingOutput> {
        self.find_all(
            |word| matches!(word as u32 as usize, CAPACITY | ENCODER_CAPACITY),
            |heap, address| heap.perl_layer_at(address).or_else(|| heap.ruby_io_at(address)),
        )
    }
}

fn has_file_magic(flags: usize) -> bool {
    (flags >> 16) & 0xffff == FILE_MAGIC
}

/// Whether a mapped file with this name is glibc.
pub fn has_streams(name: &str) -> bool {
    name == "libc.so.6" || name.starts_with("libc-2.")
}

/// Whether a mapped file with this name is an interpreter with buffers of its own.
pub fn has_handles(name: &str) -> bool {
    ["perl", "ruby"].iter().any(|interpreter| name.trim_start_matches("lib").starts_with(interpreter))
}

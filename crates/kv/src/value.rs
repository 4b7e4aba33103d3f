//! The values of keys, each with a hash that can be updated by an append.
//!
//! The digest of a state must depend on the state alone, and updating it must not cost more than the change itself.
//! Therefore each value has its own hash:
//! - the full blocks of 1 KiB of a string are hashed into a chain as they fill up; the rest is hashed on demand. An
//!   append costs the appended bytes and at most one block, and the hash does not depend on how the string was built;
//! - the hash of a list is a chain over its elements, so that their order and their boundaries matter.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Range;
use seedfast_core::checksum::xxh3_64_with_seed;
use seedfast_core::codec::{Reader, Write};

/// Different seeds for each type, so that a string and a list have different hashes.
const STRING: u64 = 0x5345_4544_5354_5249;
const LIST: u64 = 0x5345_4544_4c49_5354;
/// The number of bytes in a block of a string's hash chain.
const BLOCK: usize = 1024;
/// A replaced string keeps a capacity of up to twice its length plus this number of bytes.
const SLACK: usize = 64;

/// A string or a list.
#[derive(Clone, Debug)]
pub enum StoredValue {
    /// A string of bytes. A counter is a string of digits.
    String(Text),
    /// A list with at least one element. It is boxed so that strings do not take more memory because of its size.
    List(Box<List>),
}

impl StoredValue {
    /// Returns a hash of the type and the content.
    #[inline]
    pub fn hash(&self) -> u64 {
        match self {
            StoredValue::String(text) => text.hash(),
            StoredValue::List(list) => list.hash,
        }
    }

    /// Flips a bit in the middle of the bytes, and leaves the stored hash as it is.
    pub(crate) fn flip_bit(&mut self) {
        let middle = self.size() / 2;
        let bytes = match self {
            StoredValue::String(text) => &mut text.bytes,
            StoredValue::List(list) => &mut list.bytes,
        };
        if let Some(byte) = bytes.get_mut(middle) {
            *byte ^= 1;
        }
    }

    /// Returns the size in bytes, as [`Limits`](crate::Limits) measure it.
    #[inline]
    pub fn size(&self) -> usize {
        match self {
            StoredValue::String(text) => text.bytes.len(),
            StoredValue::List(list) => list.size(),
        }
    }
}

/// Computes the [hash](StoredValue::hash) of a value anew from the bytes that a snapshot contains, which may be damaged.
/// It keeps pace with the chunks, because a long list would stall all replicas at once.
#[derive(Clone, Debug, Default)]
pub(crate) struct FreshHash {
    chain: u64,
    /// The number of bytes in `chain`.
    hashed: usize,
}

impl FreshHash {
    /// Adds the blocks or elements that are complete within the first `end` bytes. If that is all of the value, returns
    /// its hash and is ready for the next one.
    pub(crate) fn advance(&mut self, value: &StoredValue, end: usize) -> Option<u64> {
        let (seed, bytes) = match value {
            StoredValue::String(text) => (STRING, &text.bytes),
            StoredValue::List(list) => (LIST, &list.bytes),
        };
        let start = self.hashed;
        if start == 0 {
            self.chain = seed;
        }
        let mut parts = Reader::new(&bytes[start..end]);
        while let Ok(part) = if seed == LIST { parts.block() } else { parts.bytes(BLOCK) } {
            self.chain = xxh3_64_with_seed(part, self.chain);
            self.hashed = start + parts.position();
        }
        (end == bytes.len()).then(|| {
            let FreshHash { chain, hashed } = core::mem::take(self);
            if seed == LIST { chain } else { xxh3_64_with_seed(&bytes[hashed..], chain) }
        })
    }
}

/// A string.
#[derive(Clone, Debug)]
pub struct Text {
    bytes: Vec<u8>,
    /// The chained hash of the full blocks at its front.
    chain: u64,
}

impl Text {
    /// Returns a string with these bytes.
    pub fn new(bytes: &[u8]) -> Self {
        let mut text = Text { bytes: Vec::new(), chain: STRING };
        text.bytes.reserve_exact(bytes.len());
        text.append(bytes);
        text
    }

    /// Returns the bytes.
    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Replaces the bytes, and reuses the existing capacity.
    #[inline]
    pub fn replace(&mut self, bytes: &[u8]) {
        self.bytes.clear();
        self.chain = STRING;
        if self.bytes.capacity() > 2 * bytes.len() + SLACK {
            self.bytes.shrink_to(bytes.len());
        }
        self.append(bytes);
    }

    /// Returns whether the capacity is within the limit for the length.
    pub(crate) fn is_compact(&self) -> bool {
        self.bytes.capacity() <= 2 * self.bytes.len() + SLACK
    }

    /// Appends bytes.
    #[inline]
    pub fn append(&mut self, suffix: &[u8]) {
        let chained = self.bytes.len() / BLOCK * BLOCK;
        self.bytes.extend_from_slice(suffix);
        for block in self.bytes[chained..].as_chunks::<BLOCK>().0 {
            self.chain = xxh3_64_with_seed(block, self.chain);
        }
    }

    #[inline]
    fn hash(&self) -> u64 {
        xxh3_64_with_seed(&self.bytes[self.bytes.len() / BLOCK * BLOCK..], self.chain)
    }
}

/// A list that grows at its right end. All elements are in one allocation, so that pushing a small one seldom
/// allocates.
#[derive(Clone, Debug)]
pub struct List {
    /// The elements as a snapshot contains them: each is a length in four bytes followed by its bytes.
    bytes: Vec<u8>,
    /// The end offset of each element.
    ends: Vec<u32>,
    /// The chained hash of all elements.
    hash: u64,
}

impl List {
    /// Returns a list without elements. A store never keeps one.
    pub fn new() -> Self {
        List { bytes: Vec::new(), ends: Vec::new(), hash: LIST }
    }

    /// Returns the number of elements.
    #[inline]
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns whether there are no elements.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Returns the size in bytes: the elements, and four bytes for each.
    #[inline]
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Appends an element.
    ///
    /// # Panics
    /// If the elements would have 4 GiB or more in total; [`Limits::list`](crate::Limits) is below that.
    #[inline]
    pub fn push(&mut self, element: &[u8]) {
        self.bytes.block(element);
        self.ends.push(u32::try_from(self.bytes.len()).expect("a list is below 4 GiB"));
        self.hash = xxh3_64_with_seed(element, self.hash);
    }

    /// Returns the elements with these indexes, which must exist.
    pub fn range(&self, indexes: Range<usize>) -> impl ExactSizeIterator<Item = &[u8]> {
        indexes.map(|index| &self.bytes[self.start_of(index) + 4..self.ends[index] as usize])
    }

    /// The list as a snapshot contains it. [`size`](Self::size) is its length.
    pub(crate) fn encoded(&self) -> &[u8] {
        &self.bytes
    }

    fn start_of(&self, index: usize) -> usize {
        if index == 0 { 0 } else { self.ends[index - 1] as usize }
    }

    /// Returns the total length in bytes of the elements with these indexes, in constant time.
    pub fn range_size(&self, indexes: Range<usize>) -> usize {
        self.start_of(indexes.end) - self.start_of(indexes.start) - 4 * indexes.len()
    }
}

impl Default for List {
    fn default() -> Self {
        Self::new()
    }
}

/// Returns the indexes from `start` to `stop` (inclusive) in a list of `length`. Negative indexes count from the end,
/// and indexes outside the list are cut off (Redis `LRANGE`).
pub fn indexes(length: usize, start: i64, stop: i64) -> Range<usize> {
    let length = length as i64;
    let from_end = |index: i64| if index < 0 { index.saturating_add(length) } else { index };
    let start = from_end(start).max(0);
    let end = from_end(stop).saturating_add(1).min(length);
    if start < end { start as usize..end as usize } else { 0..0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn the_hash_of_a_string_does_not_depend_on_its_history() {
        let bytes: Vec<u8> = (0..5000u32).map(|index| (index % 251) as u8).collect();
        for cut in [0, 1, 1023, 1024, 1025, 2048, 4999, 5000] {
            let mut text = Text::new(&bytes[..cut]);
            text.append(&bytes[cut..]);
            assert_eq!(text.hash(), Text::new(&bytes).hash(), "cut at {cut}");
        }
        let mut text = Text::new(&bytes);
        text.replace(b"short");
        assert_eq!(text.hash(), Text::new(b"short").hash());
    }

    #[test]
    fn a_string_does_not_keep_the_memory_of_a_much_longer_one() {
        let mut text = Text::new(&[b'v'; 100_000]);
        for length in [100_000, 60_000, 29_000, 1, 0] {
            text.replace(&vec![b'v'; length]);
            assert!(text.is_compact(), "{length} bytes take {}", text.bytes.capacity());
        }
    }

    #[test]
    fn the_hash_of_a_list_depends_on_order_and_boundaries() {
        let of = |elements: &[&[u8]]| {
            let mut list = List::new();
            elements.iter().for_each(|element| list.push(element));
            list.hash
        };
        let hashes =
            [of(&[b"a", b"b"]), of(&[b"b", b"a"]), of(&[b"ab"]), of(&[b"ab", b""]), of(&[b"", b"ab"])];
        for (index, hash) in hashes.iter().enumerate() {
            assert!(!hashes[..index].contains(hash), "the hash at {index} is not the first of its kind");
        }
        assert_ne!(Text::new(b"").hash(), List::new().hash);
    }

    #[test]
    fn the_encoding_of_a_list_consists_of_its_elements() {
        let mut list = List::new();
        let (elements, mut whole) = ([&b""[..], b"one", b"", b"", b"three", b""], Vec::new());
        for element in elements {
            list.push(element);
            whole.block(element);
        }
        assert!(list.range(0..6).eq(elements));
        assert_eq!((list.encoded(), list.size(), list.range_size(1..5)), (&whole[..], whole.len(), 8));
    }

    #[test]
    fn a_fresh_hash_keeps_pace_with_the_chunks() {
        let mut list = List::new();
        (0..100).for_each(|len| list.push(&vec![7; len]));
        let mut fresh = FreshHash::default();
        for value in [StoredValue::List(list.into()), StoredValue::String(Text::new(&[7; 5_000]))] {
            for end in (0..value.size()).step_by(7) {
                assert_eq!(fresh.advance(&value, end), None);
                assert!(end - fresh.hashed < BLOCK);
            }
            assert_eq!(fresh.advance(&value, value.size()), Some(value.hash()));
        }
    }

    #[test]
    fn ranges_are_redis_ones() {
        let cases = [
            ((3, 0, -1), 0..3),
            ((3, -2, -1), 1..3),
            ((3, -100, 100), 0..3),
            ((3, 1, 1), 1..2),
            ((3, 2, 1), 0..0),
            ((3, 3, 5), 0..0),
            ((3, 0, -4), 0..0),
            ((3, i64::MIN, i64::MAX), 0..3),
            ((3, i64::MAX, i64::MIN), 0..0),
        ];
        for ((length, start, stop), expected) in cases {
            assert_eq!(indexes(length, start, stop), expected, "{start} to {stop} of {length}");
        }
    }

    #[test]
    fn a_list_returns_the_pushed_elements() {
        let mut list = List::new();
        for element in [&b"one"[..], b"", b"three"] {
            list.push(element);
        }
        assert_eq!(list.range(0..3).collect::<Vec<_>>(), vec![&b"one"[..], b"", b"three"]);
        assert_eq!((list.range_size(1..3), list.range_size(0..0), list.size()), (5, 0, 8 + 12));
    }
}

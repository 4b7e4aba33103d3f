//! Ordered maps and sets that compile quickly, with the names and the methods of the standard library's.
//!
//! Its B-tree is compiled anew for each pair of key and value types. The simulator has over 300 such pairs, which would
//! add 11 % to the CPU time of a clean `cargo build --workspace --bins`. To measure that, re-export its types in `lib.rs`.
//!
//! These trees have only two levels, and so need no rebalancing: a root, and
//! leaves that are sorted vectors. A search takes logarithmic time. A change also shifts part of a leaf, which has
//! at most 128 entries up to half a million in the map, and grows with the square root beyond that.
//!
//! Public interfaces and serialised data use the standard library's types. The iterators walk all entries for `last` and
//! `max`, so use `next_back`.

mod entry;
mod iter;
mod map;
mod set;
#[cfg(test)]
mod tests;

pub use entry::TreeEntry;
pub use map::BTreeMap;
pub use set::BTreeSet;

/// The position of an entry. The end of a map is the first position of the leaf that would follow its last one.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct TreePosition {
    leaf: usize,
    index: usize,
}

impl TreePosition {
    /// Returns the position after this one, whose leaf has `entries` entries.
    #[inline]
    fn next(self, entries: usize) -> Self {
        let Self { leaf, index } = self;
        if index + 1 < entries { Self { leaf, index: index + 1 } } else { Self { leaf: leaf + 1, index: 0 } }
    }
}

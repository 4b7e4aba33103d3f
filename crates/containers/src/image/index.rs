//! A table of files that is read in place, so that all jobs share one copy and a run pays only for what it looks up.
//!
//! It has the number of entries, a record of little-endian words for each, and then their names and link targets.

use std::ops::Range;

pub(super) const TYPE_BITS: u32 = 0o170_000;
pub(super) const DIRECTORY: u32 = 0o040_000;
pub(super) const REGULAR: u32 = 0o100_000;
pub(super) const SYMBOLIC_LINK: u32 = 0o120_000;
pub(super) const FIFO: u32 = 0o010_000;
/// These two occur only in the table of a layer.
pub(super) const DEVICE: u32 = 0o020_000;
pub(super) const HARD_LINK: u32 = 0;

const WORDS: usize = 15;

/// A name, and the file behind it.
#[derive(Clone, Debug, Default)]
pub struct IndexEntry<'a> {
    /// The name in its directory. In the table of a layer, this is the whole path.
    pub name: &'a [u8],
    /// Where a link leads.
    pub target: &'a [u8],
    /// The type and the permissions, as in `st_mode`.
    pub mode: u32,
    /// The user and the group.
    pub owner: [u32; 2],
    /// The time of the last change, in seconds since 1970.
    pub modified: u32,
    /// The length of a regular file.
    pub length: u64,
    /// The layer that has the contents, and the number of the file in it.
    pub(super) place: [u32; 2],
    /// The positions of the entries of a directory, which are sorted by name.
    pub children: Range<u32>,
    /// The position of the first entry for the same file.
    pub first_name: u32,
    /// The number of entries for the same file.
    pub links: u32,
}

/// The files of an image. The root is at position 0.
#[derive(Clone, Copy)]
pub struct ImageIndex<'a>(pub &'a [u8]);

impl<'a> ImageIndex<'a> {
    pub(super) fn count(self) -> u32 {
        u32::from_le_bytes(self.0.as_chunks().0[0])
    }

    /// Returns the entry at a position.
    pub fn entry(self, position: u32) -> IndexEntry<'a> {
        let words = &self.0.as_chunks::<4>().0[1..];
        let (records, strings) =
            (words.as_chunks::<WORDS>().0, &self.0[4 + self.count() as usize * WORDS * 4..]);
        let [
            name,
            target,
            end,
            mode,
            user,
            group,
            modified,
            low,
            high,
            layer,
            file,
            first,
            last,
            first_name,
            links,
        ] = records[position as usize].map(u32::from_le_bytes);
        IndexEntry {
            name: &strings[name as usize..target as usize],
            target: &strings[target as usize..end as usize],
            mode,
            owner: [user, group],
            modified,
            length: u64::from(high) << 32 | u64::from(low),
            place: [layer, file],
            children: first..last,
            first_name,
            links,
        }
    }

    pub(super) fn entries(self) -> impl Iterator<Item = IndexEntry<'a>> {
        (0..self.count()).map(move |position| self.entry(position))
    }
}

#[derive(Default)]
pub(super) struct IndexWriter {
    pub(super) count: u32,
    records: Vec<u8>,
    strings: Vec<u8>,
}

impl IndexWriter {
    pub(super) fn push(&mut self, entry: &IndexEntry<'_>) {
        let [name, target, end] = [&[][..], entry.name, entry.target].map(|text| {
            self.strings.extend(text);
            self.strings.len() as u32
        });
        let IndexEntry {
            mode, owner: [user, group], modified, place: [layer, file], first_name, links, ..
        } = *entry;
        let [low, high] = [entry.length as u32, (entry.length >> 32) as u32];
        let Range { start: first, end: last } = entry.children;
        let words: [u32; WORDS] = [
            name, target, end, mode, user, group, modified, low, high, layer, file, first, last, first_name,
            links,
        ];
        self.records.extend(words.map(u32::to_le_bytes).as_flattened());
        self.count += 1;
    }

    pub(super) fn finish(self) -> Vec<u8> {
        [&self.count.to_le_bytes()[..], &self.records, &self.strings].concat()
    }
}

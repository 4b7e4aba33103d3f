//! A regular file: what programs see, what is durable, and the changes in between.

use super::Volume;
use super::image::{FileChange, FileImage, PageVersion, pages_of};
use crate::kernel::files::InodeId;
use crate::kernel::files::names::ChangeStamp;
use crate::kernel::files::shared::InodeMap;
use seedfast_sim::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

/// All bytes that a file can have.
pub(in crate::kernel) const WHOLE_FILE: Range<u64> = 0..i64::MAX as u64;

/// The place of a page on the disk.
pub(super) struct DiskBlock {
    pub(super) number: u32,
    /// What the last write put there, if it succeeded.
    pub(super) holds: Option<PageVersion>,
}

#[derive(Default)]
pub(super) struct RegularFile {
    pub(super) volume: Volume,
    /// The node on whose disk a shared file is, if any. Such a file has no blocks, so it never leaves the cache.
    pub(super) writer: Option<u8>,
    /// Whether it is kept only because a power loss can bring it back.
    pub(super) is_removed: bool,
    pub(super) visible: FileImage,
    pub(super) durable: FileImage,
    pub(super) unsynced: Vec<(ChangeStamp, FileChange)>,
    pub(super) blocks: BTreeMap<u64, DiskBlock>,
    /// The pages that have to be read from the disk before their next use.
    pub(super) uncached: BTreeSet<u64>,
    pub(super) errors: FailedSyncs,
    /// Whether a call has asked for the write-back of changes that are still not durable.
    pub(super) is_writing_back: bool,
    /// Whether it was written with `O_DIRECT`, so that reads must not return what the disk has lost.
    pub(super) is_direct: bool,
    /// Whether each change is durable at once.
    pub(super) writes_through: bool,
}

/// The syncs of a file that have failed.
#[derive(Default)]
pub(super) struct FailedSyncs {
    pub(super) count: u32,
    /// How many of them some descriptor has reported.
    pub(super) reported: u32,
}

impl InodeMap<RegularFile> {
    /// Returns the files of a node, and the shared ones on its disk.
    pub(super) fn of_node(&self, node: u8) -> impl Iterator<Item = (&InodeId, &RegularFile)> {
        self.own.iter().chain(self.shared.iter().filter(move |(_, file)| file.writer == Some(node)))
    }

    pub(super) fn of_node_mut(
        &mut self,
        node: u8,
        inodes: RangeInclusive<InodeId>,
    ) -> impl Iterator<Item = &mut RegularFile> {
        let shared = self.shared.range_mut(inodes.clone()).filter(move |(_, file)| file.writer == Some(node));
        self.own.range_mut(inodes).chain(shared).map(|(_, file)| file)
    }
}

impl RegularFile {
    /// Whether it is on a disk. Any other file has only its visible image.
    pub(super) fn has_disk(&self) -> bool {
        self.volume == Volume::Disk || self.writer.is_some()
    }

    /// Returns the last version before a time of each page in a range that is not durable.
    pub(super) fn dirty(&self, bytes: &Range<u64>, before: ChangeStamp) -> BTreeMap<u64, PageVersion> {
        let (pages, mut dirty) = (pages_of(bytes), BTreeMap::new());
        for (_, change) in self.unsynced.iter().take_while(|(stamp, _)| *stamp < before) {
            if let FileChange::Write(page, version) = change
                && pages.contains(page)
                && self.visible.pages.contains_key(page)
            {
                dirty.insert(*page, version.clone());
            }
        }
        dirty
    }

    /// Makes the writes to a range durable that precede a time, with the metadata that is needed to read them.
    pub(super) fn commit(&mut self, bytes: &Range<u64>, before: ChangeStamp) {
        let count = self.unsynced.partition_point(|(stamp, _)| *stamp < before);
        let needs_length = bytes.end > self.durable.length
            || self.unsynced[..count].iter().any(|(_, change)| change.is_journalled());
        let (pages, mut left) = (pages_of(bytes), Vec::new());
        for (stamp, change) in self.unsynced.drain(..count) {
            match change {
                FileChange::Write(page, _) if !pages.contains(&page) => left.push((stamp, change)),
                FileChange::Grow(_) if !needs_length => left.push((stamp, change)),
                _ => {
                    if let Some(gone) = change.discarded() {
                        left.retain(
                            |(_, old)| !matches!(old, FileChange::Write(page, _) if gone.contains(page)),
                        );
                    }
                    self.durable.apply(&change);
                }
            }
        }
        self.unsynced.splice(..0, left);
        self.is_writing_back &= !self.unsynced.is_empty();
    }

    /// Whether the durable version of a page is the one in its block.
    pub(super) fn is_on_disk(&self, page: u64) -> bool {
        let held = self.blocks.get(&page).and_then(|block| block.holds.as_ref());
        held.is_some() && held == self.durable.pages.get(&page)
    }

    /// Drops clean pages from the cache. Reads then show damage, and what a failed sync has lost.
    pub(super) fn evict(&mut self, pages: Range<u64>) {
        let dirty = self.dirty(&WHOLE_FILE, ChangeStamp::MAX);
        // Pages that have moved have no blocks, and other numbers in the durable image.
        let stored = self.blocks.range(pages).map(|(page, _)| *page);
        for page in stored.filter(|page| !dirty.contains_key(page)) {
            self.visible.pages.insert(page, self.durable.pages.get(&page).cloned().unwrap_or_default());
            if self.is_on_disk(page) {
                self.uncached.insert(page);
            }
        }
    }
}

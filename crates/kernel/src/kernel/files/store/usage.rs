//! The space that files take on their file systems, and the memory that they take on the real machine.

use super::file::RegularFile;
use super::image::FileChange;
use super::{FileStore, PAGE, WHOLE_FILE};
use crate::kernel::file_system::CrashRules;
use crate::kernel::files::names::ChangeStamp;
use crate::kernel::files::shared::is_shared;
use crate::kernel::files::{InodeId, NodeFiles};
use crate::kernel::machine::MEMORY;
use seedfast_sim::{BTreeMap, BTreeSet};

/// The number of pages for which a disk has one inode, as with the default of `mke2fs`.
const PAGES_PER_INODE: u64 = 4;
/// What an inode or a name counts towards `max_file_data`, in bytes.
const METADATA: u64 = 1 << 10;
/// The multiple of `max_file_data` that a node may write in all, which ends a program that overwrites forever.
const REWRITES: u64 = 8;
/// Maximum number of pages that are kept only because a power loss could bring them back: 256 MiB.
const MOST_FORMER_PAGES: usize = 1 << 16;
/// The number of changes between two counts of those pages.
const COUNT_INTERVAL: ChangeStamp = 1 << 15;

/// The file system whose space a file takes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::kernel) enum Volume {
    Disk,
    /// The volumes that nodes share.
    Shared,
    /// `/dev/shm`.
    SharedMemory,
    /// Generated files, and those of `memfd_create`.
    #[default]
    Unlimited,
}

impl Volume {
    /// Returns the volume of an inode that is not in memory.
    pub(in crate::kernel) fn of_disk(inode: InodeId) -> Self {
        if is_shared(inode) { Volume::Shared } else { Volume::Disk }
    }
}

/// The part of a [`FileStore`] that belongs to the shared volumes.
#[derive(Default)]
pub(in crate::kernel) struct SharedContents {
    files: BTreeMap<InodeId, RegularFile>,
    used: VolumeSpace,
    written_pages: u64,
}

/// An amount of the space of a [`Volume`].
#[derive(Clone, Copy, Default)]
pub(in crate::kernel) struct VolumeSpace {
    pub(in crate::kernel) pages: u64,
    pub(in crate::kernel) inodes: u64,
}

/// The use of all volumes. Block 0 of the disk receives the writes that stand for those of the journal.
#[derive(Default)]
pub(super) struct SpaceUsage {
    used: [VolumeSpace; 4],
    /// The pages of each volume that are not only allocated, and how many of those the node has started with.
    written_pages: [u64; 4],
    pub(super) initial_pages: u64,
    /// The number of bytes that programs have written.
    pub(super) traffic: u64,
    pub(super) last_block: u32,
    freed_blocks: BTreeSet<u32>,
    /// When the former pages were last counted.
    counted_at: ChangeStamp,
}

impl SpaceUsage {
    pub(super) fn of(&mut self, volume: Volume) -> &mut VolumeSpace {
        &mut self.used[volume as usize]
    }

    pub(super) fn take_block(&mut self) -> u32 {
        self.freed_blocks.pop_first().unwrap_or_else(|| {
            self.last_block += 1;
            self.last_block
        })
    }

    /// Changes the visible image of a file, and accounts for the space that this takes or frees.
    pub(super) fn account(&mut self, file: &mut RegularFile, change: impl FnOnce(&mut RegularFile)) {
        self.of(file.volume).pages -= file.visible.allocated.count();
        self.written_pages[file.volume as usize] -= file.visible.pages.len() as u64;
        change(file);
        self.of(file.volume).pages += file.visible.allocated.count();
        self.written_pages[file.volume as usize] += file.visible.pages.len() as u64;
    }

    /// Frees the blocks of pages that a file no longer has.
    pub(super) fn release(&mut self, file: &mut RegularFile, is_gone: impl Fn(&u64) -> bool) {
        let gone = file.blocks.extract_if(.., |page, _| is_gone(page));
        self.freed_blocks.extend(gone.map(|(_, block)| block.number));
        file.uncached.retain(|page| !is_gone(page));
    }
}

impl FileStore {
    pub(in crate::kernel) fn exchange_shared(&mut self, other: &mut SharedContents) {
        std::mem::swap(&mut self.files.shared, &mut other.files);
        std::mem::swap(self.space.of(Volume::Shared), &mut other.used);
        std::mem::swap(&mut self.space.written_pages[Volume::Shared as usize], &mut other.written_pages);
    }

    pub(in crate::kernel) fn capacity(&self, volume: Volume) -> VolumeSpace {
        let pages = match volume {
            Volume::Disk => self.setup.size / PAGE,
            Volume::Shared => self.setup.shared_size / PAGE,
            Volume::SharedMemory => MEMORY / 2 / PAGE,
            Volume::Unlimited => u64::MAX,
        };
        VolumeSpace {
            pages,
            inodes: if matches!(volume, Volume::Disk | Volume::Shared) {
                pages / PAGES_PER_INODE
            } else {
                pages
            },
        }
    }

    /// Returns what is left of a volume. Stores to mappings, and files that a power loss brings back, can overdraw it.
    pub(in crate::kernel) fn free(&self, volume: Volume) -> VolumeSpace {
        let all = self.capacity(volume);
        let used = self.space.used[volume as usize];
        VolumeSpace {
            pages: all.pages.saturating_sub(used.pages),
            inodes: all.inodes.saturating_sub(used.inodes),
        }
    }
}

impl RegularFile {
    /// Counts the versions of pages that it holds beside the visible ones.
    fn former_pages(&self) -> usize {
        let writes = self.unsynced.iter().filter(|(_, change)| matches!(change, FileChange::Write(..)));
        (self.durable.pages.len() + writes.count()).saturating_sub(self.visible.pages.len())
    }
}

impl NodeFiles {
    /// Returns the sentence for a node that has exceeded `max_file_data`.
    #[inline]
    pub(in crate::kernel::files) fn excess(&self) -> Option<String> {
        let FileStore { space, setup, .. } = &self.store;
        let limit = setup.max_file_data;
        let data = space.written_pages.iter().sum::<u64>().saturating_sub(space.initial_pages) * PAGE;
        // The inodes of removed files are kept, so they count too.
        let metadata =
            ((self.inodes.own.len() + self.inodes.shared.len()) as u64 + self.names.entry_count()) * METADATA;
        if data + metadata > limit {
            let what = if data > metadata { "data in files" } else { "inodes and names" };
            return Some(format!(
                "has more than {limit} bytes of {what}; raise `max_file_data`, or set a `disk_size` at which its disk is full"
            ));
        }
        (space.traffic / REWRITES > limit).then(|| {
            format!("has written more than {REWRITES} times {limit} bytes to files; raise `max_file_data`")
        })
    }

    /// Makes changes durable if what they have replaced takes too much memory. Any file system may do so at any time.
    #[inline]
    pub(in crate::kernel::files) fn limit_former_pages(&mut self, rules: CrashRules) {
        if self.names.clock >= self.store.space.counted_at + COUNT_INTERVAL {
            self.count_former_pages(rules);
        }
    }

    #[cold]
    fn count_former_pages(&mut self, rules: CrashRules) {
        let NodeFiles { store, names, .. } = self;
        store.space.counted_at = names.clock;
        let removed: usize = store
            .removed
            .iter()
            .filter_map(|inode| store.files.get(inode))
            .map(RegularFile::former_pages)
            .sum();
        let replaced =
            store.files.of_node(store.node).map(|(_, file)| file.former_pages()).sum::<usize>() - removed;
        let of_names = names.unsynced_stamps().count() / (PAGE / METADATA) as usize;
        if removed + replaced + of_names <= MOST_FORMER_PAGES {
            return;
        }
        // Only the larger share becomes durable, so that a missing sync of anything else can still show.
        let commits_files = replaced > removed + of_names;
        if commits_files {
            let files =
                store.files.of_node_mut(store.node, 0..=InodeId::MAX).filter(|file| file.former_pages() > 0);
            files.for_each(|file| file.commit(&WHOLE_FILE, names.clock));
        }
        if !commits_files || rules.orders_lengths {
            names.commit_journal(names.clock);
            store.discard_removed(names);
        }
    }
}

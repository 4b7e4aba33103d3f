//! The contents of a node's regular files: the page cache, and the disk below it.
//!
//! Each file has a visible image, a durable one, and the list of changes that lead from the second to the first. A sync
//! applies them ([`disk`]), and a power loss applies those that it draws ([`survival`]). That draw stands for every
//! write-back that Linux could have done in the meantime; only the last one is simulated ([`flusher`]).
//!
//! The simulated disk supplies the duration and the errors of syncs, and damage: a page that a sync has written is read
//! from its block once it has left the cache. A page that became durable in another way stays in memory.

mod device;
mod disk;
mod file;
mod flusher;
mod image;
mod survival;
mod usage;

pub(super) use disk::{DiskTask, SyncRequest};
pub(super) use file::WHOLE_FILE;
pub(super) use image::{PAGE, PageBytes, SECTOR, pages_of};
pub(super) use survival::{FileLoss, PowerCut};
pub(super) use usage::{SharedContents, Volume, VolumeSpace};

use super::InodeId;
use super::names::{ChangeStamp, Namespace};
use super::shared::{InodeMap, mount_index, without_mount};
use crate::kernel::settings::DiskSetup;
use crate::platform::FileContents;
use disk::DiskQueue;
use file::{DiskBlock, RegularFile};
use flusher::Flusher;
use image::{FileChange, FileImage, ZEROS, split_into_pages};
use seedfast_sim::{BTreeMap, BTreeSet, Formatted};
use std::ops::Range;
use std::sync::Arc;
use usage::SpaceUsage;

/// The number of changes of one file at which the older half is written back, so that memory is bounded.
const MOST_UNSYNCED: usize = 1 << 14;

#[derive(Default)]
pub(in crate::kernel) struct FileStore {
    /// A file that is not here is empty.
    files: InodeMap<RegularFile>,
    /// The files that were removed, as long as a power loss can bring them back.
    removed: BTreeSet<InodeId>,
    node: u8,
    pub(super) shared: SharedVolumeUse,
    setup: DiskSetup,
    flusher: Flusher,
    /// Whether a fault has taken all free blocks. Calls learn that from their write of the journal.
    pub(super) is_full: bool,
    space: SpaceUsage,
    disk: DiskQueue,
    /// What the last power loss took, until the next boot logs it.
    pub(super) account: Vec<Vec<seedfast_sim::explanation::ProgramAction>>,
    /// Whether a sync of any file has failed since `syncfs` last reported that.
    pub(super) has_failed_sync: bool,
    /// The contents of the disk at the beginning.
    formatted: Vec<(u64, Vec<u8>)>,
}

/// The writers of a node's shared volumes, and its changes there that power losses spare.
#[derive(Default)]
pub(super) struct SharedVolumeUse {
    /// The writers of the shared volumes that have one, by the positions of their mounts.
    pub(super) writers: BTreeMap<usize, u8>,
    /// The files that this node has changed in the other shared volumes, and the directories of those that it has removed.
    pub(super) spared: BTreeSet<InodeId>,
}

/// Makes the changes of one call to one file. Pages that change in part have to be in the cache.
pub(super) struct FileEditor<'a> {
    file: &'a mut RegularFile,
    space: &'a mut SpaceUsage,
    clock: &'a mut ChangeStamp,
}

impl FileEditor<'_> {
    fn record(&mut self, change: FileChange) {
        self.space.account(self.file, |file| file.visible.apply(&change));
        if !self.file.has_disk() {
            return;
        }
        if let Some(pages) = change.discarded() {
            self.space.release(self.file, |page| pages.contains(page));
        }
        self.file.unsynced.push((*self.clock, change));
        *self.clock += 1;
        if self.file.writes_through {
            self.make_durable(&WHOLE_FILE);
        } else if self.file.unsynced.len() >= MOST_UNSYNCED {
            self.file.commit(&WHOLE_FILE, self.file.unsynced[MOST_UNSYNCED / 2].0);
        }
    }

    pub(super) fn write(&mut self, at: u64, bytes: &[u8]) {
        self.space.traffic += bytes.len() as u64;
        self.write_pages(at, bytes);
    }

    fn write_pages(&mut self, at: u64, mut bytes: &[u8]) {
        for (page, within) in split_into_pages(at..at + bytes.len() as u64) {
            let part = bytes.split_off(..within.len()).expect("the range has the length of the bytes");
            self.file.uncached.remove(&page);
            self.record(FileChange::Write(page, self.file.visible.written(page, within.start, part)));
            let end = page * PAGE + within.end as u64;
            if end > self.file.visible.length {
                self.record(FileChange::Grow(end));
            }
        }
    }

    pub(super) fn make_durable(&mut self, bytes: &Range<u64>) {
        self.file.commit(bytes, *self.clock);
    }

    /// Notes that the changes so far are on their way to the disk.
    pub(super) fn start_write_back(&mut self, is_direct: bool) {
        self.file.is_writing_back = true;
        self.file.is_direct |= is_direct;
    }

    /// Overwrites a range within one page with zeros, unless that is a hole.
    fn clear(&mut self, bytes: Range<u64>) {
        for (page, within) in split_into_pages(bytes) {
            if self.file.visible.pages.contains_key(&page) {
                self.record(FileChange::Write(
                    page,
                    self.file.visible.written(page, within.start, &ZEROS[within]),
                ));
            }
        }
    }

    pub(super) fn set_length(&mut self, length: u64) {
        if length > self.file.visible.length {
            return self.record(FileChange::Extend(length));
        }
        self.record(FileChange::Shorten(length));
        self.clear(length..length.next_multiple_of(PAGE));
    }

    pub(super) fn allocate(&mut self, bytes: &Range<u64>) {
        self.record(FileChange::Allocate(pages_of(bytes)));
    }

    pub(super) fn punch(&mut self, bytes: &Range<u64>) {
        let start = bytes.start.next_multiple_of(PAGE).min(bytes.end);
        let end = (bytes.end - bytes.end % PAGE).max(start);
        self.clear(bytes.start..start);
        self.clear(end..bytes.end);
        self.record(FileChange::Punch(pages_of(&(start..end))));
    }

    /// Moves the end of the file from one aligned offset to another. Linux writes the dirty pages back first.
    pub(super) fn shift(&mut self, from: u64, to: u64) {
        self.file.commit(&(from.min(to)..WHOLE_FILE.end), *self.clock);
        self.record(FileChange::Shift { from: from / PAGE, to: to / PAGE });
    }
}

impl FileStore {
    pub(super) fn new(node: u8, setup: DiskSetup) -> Self {
        FileStore { node, setup, ..FileStore::default() }
    }

    /// Returns the node on whose disk an inode of a shared volume is.
    pub(super) fn writer_of(&self, inode: InodeId) -> Option<u8> {
        self.shared.writers.get(&mount_index(inode)?).copied()
    }

    /// Whether an inode is in a shared volume on this node's disk.
    pub(super) fn is_writer_of(&self, inode: InodeId) -> bool {
        self.writer_of(inode) == Some(self.node)
    }

    /// Charges a new inode of any kind, and what it will hold, to a volume.
    pub(super) fn create(&mut self, inode: InodeId, volume: Volume) {
        self.space.of(volume).inodes += 1;
        let writer = self.writer_of(inode);
        self.files.insert(inode, RegularFile { volume, writer, ..RegularFile::default() });
    }

    /// Makes all later changes of a file durable at once.
    pub(super) fn write_through(&mut self, inode: InodeId) {
        self.files.entry(inode).and_modify(|file| file.writes_through = true);
    }

    pub(super) fn edit<'a>(&'a mut self, inode: InodeId, clock: &'a mut ChangeStamp) -> FileEditor<'a> {
        let file = self.files.entry(inode).or_default();
        if file.volume == Volume::Shared && !file.has_disk() && !file.writes_through {
            self.shared.spared.insert(without_mount(inode));
        }
        FileEditor { file, space: &mut self.space, clock }
    }

    /// Replaces the contents of a file that is not on the disk.
    pub(in crate::kernel) fn generate(&mut self, inode: InodeId, contents: &[u8]) {
        let mut clock = 0;
        let mut editor = self.edit(inode, &mut clock);
        editor.set_length(0);
        editor.write_pages(0, contents);
    }

    /// Puts a file on a disk that is yet to be [formatted](Self::formatted).
    pub(super) fn install(&mut self, inode: InodeId, contents: &Arc<FileContents>) {
        if self.setup.may_be_damaged {
            self.formatted.push((u64::from(self.space.last_block + 1) * PAGE, contents.to_vec()));
        }
        self.create(inode, Volume::Disk);
        let file = self.files.entry(inode).or_default();
        file.durable = FileImage::initial(contents);
        self.space.account(file, |file| file.visible = file.durable.clone());
        self.space.initial_pages += file.durable.pages.len() as u64;
        let blocks = file.durable.pages.iter().map(|(page, version)| {
            (*page, DiskBlock { number: self.space.take_block(), holds: Some(version.clone()) })
        });
        file.blocks = blocks.collect();
        file.uncached = file.blocks.keys().copied().collect();
    }

    /// Gives a file durable contents at once, in place of generated ones.
    pub(super) fn copy_up(&mut self, inode: InodeId, contents: Vec<u8>) {
        self.reclaim(inode);
        self.create(inode, Volume::of_disk(inode));
        let file = self.files.entry(inode).or_default();
        file.durable = FileImage::initial(&Arc::new(FileContents::on_heap(contents)));
        self.space.account(file, |file| file.visible = file.durable.clone());
    }

    /// Makes all changes durable at once, as a write-back would have.
    pub(super) fn commit_all(&mut self, names: &mut Namespace) {
        self.files
            .of_node_mut(self.node, 0..=InodeId::MAX)
            .for_each(|file| file.commit(&WHOLE_FILE, names.clock));
        self.shared.spared.clear();
        names.commit_journal(names.clock);
        self.discard_removed(names);
    }

    pub(super) fn formatted(&mut self) -> Formatted {
        vec![(self.geometry(), std::mem::take(&mut self.formatted))]
    }

    /// Frees the space of a file that has no name, descriptor or mapping any more.
    pub(in crate::kernel) fn reclaim(&mut self, inode: InodeId) {
        let Some(file) = self.files.get_mut(&inode).filter(|file| !file.is_removed) else {
            return;
        };
        self.space.account(file, |file| file.visible = Default::default());
        self.space.release(file, |_| true);
        if file.volume != Volume::Unlimited {
            self.space.of(file.volume).inodes -= 1;
        }
        file.is_removed = true;
        if !file.has_disk() {
            self.files.remove(&inode);
        } else if file.writer.is_none_or(|writer| writer == self.node) {
            // If a reader was the last to close it, only a power loss discards it.
            self.removed.insert(without_mount(inode));
        }
    }

    /// Discards the removed files that no power loss can bring back any more.
    fn discard_removed(&mut self, names: &Namespace) {
        if self.removed.is_empty() {
            return;
        }
        let can_return = names.unsynced_inodes();
        for inode in self.removed.extract_if(.., |inode| !can_return.contains(inode)) {
            self.files.remove(&inode);
        }
    }

    pub(in crate::kernel) fn length(&self, inode: InodeId) -> u64 {
        self.files.get(&inode).map_or(0, |file| file.visible.length)
    }

    /// Returns the space that a file takes, in sectors.
    pub(super) fn sectors(&self, inode: InodeId) -> u64 {
        self.files.get(&inode).map_or(0, |file| file.visible.allocated.count() * (PAGE / SECTOR))
    }

    /// Returns the volume of a file, and the number of pages in a range that have no space there yet.
    pub(super) fn unallocated(&self, inode: InodeId, bytes: &Range<u64>) -> (Volume, u64) {
        let file = self.files.get(&inode);
        file.map_or((Volume::Unlimited, 0), |file| {
            (file.volume, file.visible.allocated.missing(pages_of(bytes)))
        })
    }

    /// Returns the pages from `first` on that are not holes.
    pub(super) fn written_pages(&self, inode: InodeId, first: u64) -> impl Iterator<Item = u64> {
        let pages =
            self.files.get(&inode).into_iter().flat_map(move |file| file.visible.pages.range(first..));
        pages.map(|(page, _)| *page)
    }

    /// Returns the runs of allocated pages in order, each with whether it was written.
    pub(super) fn extents(&self, inode: InodeId) -> Vec<(Range<u64>, bool)> {
        let mut extents: Vec<(Range<u64>, bool)> = Vec::new();
        let mut add = |pages: Range<u64>, is_written| match extents.last_mut() {
            _ if pages.is_empty() => {}
            Some((last, was_written)) if last.end == pages.start && *was_written == is_written => {
                last.end = pages.end
            }
            _ => extents.push((pages, is_written)),
        };
        for allocated in self.files.get(&inode).into_iter().flat_map(|file| file.visible.allocated.ranges()) {
            let mut next = allocated.start;
            for page in self.written_pages(inode, next).take_while(|page| *page < allocated.end) {
                add(next..page, false);
                next = page + 1;
                add(page..next, true);
            }
            add(next..allocated.end, false);
        }
        extents
    }

    pub(super) fn first_uncached(&self, inode: InodeId, bytes: &Range<u64>) -> Option<u64> {
        self.files.get(&inode)?.uncached.range(pages_of(bytes)).next().copied()
    }

    pub(in crate::kernel) fn page(&self, inode: InodeId, page: u64) -> &PageBytes {
        self.files.get(&inode).map_or(ZEROS, |file| file.visible.page(page))
    }

    pub(super) fn read(&self, inode: InodeId, bytes: Range<u64>, to: &mut Vec<u8>) {
        split_into_pages(bytes)
            .for_each(|(page, within)| to.extend_from_slice(&self.page(inode, page)[within]));
    }

    pub(super) fn evict(&mut self, inode: InodeId, pages: Range<u64>) {
        self.files.entry(inode).and_modify(|file| file.evict(pages));
    }

    /// Returns the number of failed syncs that a new descriptor does not report, because another one has.
    pub(super) fn open(&self, inode: InodeId) -> u32 {
        self.files.get(&inode).map_or(0, |file| file.errors.reported)
    }

    /// Returns the number of failed syncs, which count as reported from now on.
    pub(super) fn report_errors(&mut self, inode: InodeId) -> u32 {
        self.files.entry(inode).and_modify(|file| file.errors.reported = file.errors.count);
        self.open(inode)
    }

    /// Translates a range of the disk to ranges of a file, if that holds all of it.
    pub(super) fn offsets_in(
        &self,
        inode: InodeId,
        range: seedfast_boundary::Range,
    ) -> Option<Vec<seedfast_boundary::Range>> {
        let blocks = &self.files.get(&inode)?.blocks;
        let translate = |(number, within): (u64, Range<usize>)| {
            let (page, _) = blocks.iter().find(|(_, block)| u64::from(block.number) == number)?;
            Some(seedfast_boundary::Range {
                at: page * PAGE + within.start as u64,
                length: within.len() as u64,
            })
        };
        split_into_pages(range.at..range.at + range.length).map(translate).collect()
    }
}

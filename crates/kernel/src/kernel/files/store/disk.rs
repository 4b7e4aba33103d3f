//! The work of the disk. One task is in flight at a time, so that no two writes overlap.
//!
//! As on Linux, the pages of a sync that fails count as clean afterwards, so that reads still return data that may never
//! reach the disk (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020).

use super::file::{DiskBlock, RegularFile};
use super::image::{FileChange, PageVersion};
use super::{FileStore, PAGE, pages_of};
use crate::kernel::files::names::ChangeStamp;
use crate::kernel::files::shared::{is_shared, without_mount};
use crate::kernel::files::{FileCall, InodeId, NodeFiles};
use crate::kernel::{Awaited, CallStop};
use seedfast_boundary::random::Random;
use seedfast_boundary::{Completion, Failure, Incarnation, OperationId, Outbox};
use seedfast_sim::BTreeMap;
use std::collections::VecDeque;
use std::ops::{Range, RangeInclusive};

/// Maximum number of pages that are read at once.
pub(super) const READ_AHEAD: u64 = 64;

/// What a sync makes durable.
#[derive(Clone)]
pub(in crate::kernel) struct SyncRequest {
    /// A file or a directory, or `None` for all.
    pub(in crate::kernel) inode: Option<InodeId>,
    pub(in crate::kernel) bytes: Range<u64>,
    /// Whether it leaves out the metadata that is not needed to read the data.
    pub(in crate::kernel) is_data_only: bool,
    /// The time of the call. Later changes are not covered.
    pub(in crate::kernel) before: ChangeStamp,
}

impl SyncRequest {
    fn inodes(&self) -> RangeInclusive<InodeId> {
        self.inode.map(without_mount).map_or(0..=InodeId::MAX, |inode| inode..=inode)
    }
}

pub(in crate::kernel) enum DiskTask {
    /// Waits for the writes of a process that has crashed.
    Drain,
    /// Writes one sector, in place of a record of the file system's journal.
    Journal,
    /// Reads pages of a file into the cache, from this one on.
    Load(InodeId, u64),
    /// Reads only this page, after a `Load` has failed: the bad sector may be in a page that was only read ahead.
    LoadOne(InodeId, u64),
    Sync(SyncRequest),
    /// Commits the journal up to a time.
    Commit(ChangeStamp),
}

pub(super) struct PageWrite {
    inode: InodeId,
    page: u64,
    pub(super) block: u32,
    pub(super) version: PageVersion,
}

#[derive(Default)]
pub(super) struct DiskQueue {
    /// The tasks, each with the ticket of the call that waits for it.
    waiting: VecDeque<(DiskTask, Option<u64>)>,
    started: Option<(DiskTask, Option<u64>)>,
    /// The pages that the started task writes.
    writes: Vec<PageWrite>,
    results: BTreeMap<u64, Result<(), i32>>,
    tickets: u64,
    /// The number of operations in this incarnation. The world keys the draws of each by its number.
    operations: u32,
}

impl DiskQueue {
    /// Adds a task for which no call waits.
    pub(super) fn push_background(&mut self, task: DiskTask) {
        self.waiting.push_back((task, None));
    }

    pub(super) fn has_background_tasks(&self) -> bool {
        self.waiting.iter().chain(&self.started).any(|(_, ticket)| ticket.is_none())
    }
}

impl NodeFiles {
    /// Starts the next task, if the disk is idle.
    #[inline]
    pub(in crate::kernel::files) fn submit_to_disk(&mut self, incarnation: Incarnation, out: &mut Outbox) {
        let store = &mut self.store;
        if store.disk.started.is_some() {
            return;
        }
        let Some((task, ticket)) = store.disk.waiting.pop_front() else { return };
        store.disk.operations = store.disk.operations.wrapping_add(1);
        store.submit(&task, OperationId { incarnation, number: store.disk.operations }, out);
        store.disk.started = Some((task, ticket));
    }

    pub(in crate::kernel) fn take_result(&mut self, ticket: u64) -> Option<Result<(), i32>> {
        self.store.disk.results.remove(&ticket)
    }
}

impl RegularFile {
    /// Returns the time up to which a journal has to be committed for a sync of this file's contents.
    fn journal_needed(&self, request: &SyncRequest) -> ChangeStamp {
        let pages = pages_of(&request.bytes);
        let needed = |(stamp, change): &(ChangeStamp, FileChange)| match change {
            // Blocks and lengths enter the journal with the write-back, which may have been just after the write.
            FileChange::Write(page, _) if request.is_data_only => {
                (pages.contains(page) && !self.durable.pages.contains_key(page)).then_some(stamp + 1)
            }
            _ => Some(stamp + 1),
        };
        self.unsynced.iter().rev().filter(|(stamp, _)| *stamp < request.before).find_map(needed).unwrap_or(0)
    }

    /// Ends a sync that has failed. Each sector of its pages is durable, or lost.
    fn fail_sync(&mut self, request: &SyncRequest, may_tear: bool, random: &mut Random) {
        let (pages, mut landed) = (pages_of(&request.bytes), self.dirty(&request.bytes, request.before));
        self.unsynced.retain(|(stamp, change)| {
            !matches!(change, FileChange::Write(page, _) if *stamp < request.before && pages.contains(page))
        });
        self.commit(&request.bytes, request.before);
        landed.retain(|_, _| random.below(3) > 0);
        for (page, version) in landed {
            let is_torn = may_tear && random.below(2) == 0;
            self.durable.apply_sectors(page, &version, |_| !is_torn || random.below(2) == 0);
        }
        self.errors.count += 1;
        if self.is_direct {
            self.evict(pages);
        }
    }
}

impl FileStore {
    /// Discards the tasks of a program that has ended. The one in flight has no effect on any file, but has to end before
    /// the next one starts. Its completion arrives only within the same incarnation.
    pub(in crate::kernel) fn abandon_tasks(&mut self, is_same_incarnation: bool) {
        let former = std::mem::take(&mut self.disk);
        self.disk.tickets = former.tickets;
        let drain = former.started.map(|_| (DiskTask::Drain, None));
        if is_same_incarnation {
            self.disk.started = drain;
            self.disk.operations = former.operations;
        } else {
            self.disk.waiting.extend(drain);
        }
    }

    /// Assigns blocks to the dirty pages of a sync.
    pub(super) fn plan_writes(&mut self, request: &SyncRequest) -> &[PageWrite] {
        for (&inode, file) in self.files.own.range_mut(request.inodes()) {
            for (page, version) in file.dirty(&request.bytes, request.before) {
                if version.is_blank() && !file.blocks.contains_key(&page) {
                    continue;
                }
                let new = || DiskBlock { number: self.space.take_block(), holds: None };
                let block = file.blocks.entry(page).or_insert_with(new);
                block.holds = None;
                self.disk.writes.push(PageWrite { inode, page, block: block.number, version });
            }
        }
        &self.disk.writes
    }

    /// Returns the consecutive blocks of at most `most` pages. A page that has lost its block reads the journal's.
    pub(super) fn plan_read(&self, inode: InodeId, first: u64, most: u64) -> seedfast_boundary::Range {
        let block = |page| Some(u64::from(self.files.get(&inode)?.blocks.get(&page)?.number));
        let start = block(first).unwrap_or(0);
        let count = (1..most).find(|ahead| block(first + ahead) != Some(start + ahead)).unwrap_or(most);
        seedfast_boundary::Range { at: start * PAGE, length: count * PAGE }
    }

    fn loaded(&mut self, inode: InodeId, first: u64, most: u64, bytes: &[u8]) {
        let count = self.plan_read(inode, first, most).length / PAGE;
        let Some(file) = self.files.get_mut(&inode) else { return };
        if !self.setup.may_be_damaged {
            return (first..first + count).for_each(|page| _ = file.uncached.remove(&page));
        }
        for (bytes, page) in bytes.chunks(PAGE as usize).zip(first..) {
            // The file may have been truncated or written in the meantime.
            if file.uncached.remove(&page) {
                let valid = (file.visible.length - page * PAGE).min(PAGE) as usize;
                file.visible.pages.insert(page, file.visible.written(page, 0, &bytes[..valid]));
            }
        }
    }
}

impl FileCall<'_> {
    /// Continues the call when a task of the disk has succeeded, and fails it otherwise.
    pub(in crate::kernel) fn wait_for_disk(&mut self, task: DiskTask) -> CallStop {
        let FileStore { disk, files, node, .. } = &mut self.files.store;
        if let DiskTask::Sync(request) = &task {
            files.of_node_mut(*node, request.inodes()).for_each(|file| file.is_writing_back = true);
        }
        disk.tickets += 1;
        self.caller.call.ticket = Some(disk.tickets);
        disk.waiting.push_back((task, self.caller.call.ticket));
        CallStop::Wait(Awaited::Disk)
    }

    pub(in crate::kernel) fn disk_completed(&mut self, completion: &Completion) {
        let store = &mut self.files.store;
        let Some((task, ticket)) = store.disk.started.take() else { return };
        let result = match (task, completion) {
            (DiskTask::Load(inode, first), Completion::Failed(_))
                if store.plan_read(inode, first, READ_AHEAD).length > PAGE =>
            {
                return store.disk.waiting.push_front((DiskTask::LoadOne(inode, first), ticket));
            }
            (DiskTask::Load(inode, first), Completion::Data(bytes)) => {
                store.loaded(inode, first, READ_AHEAD, bytes);
                Ok(())
            }
            (DiskTask::LoadOne(inode, page), Completion::Data(bytes)) => {
                store.loaded(inode, page, 1, bytes);
                Ok(())
            }
            (DiskTask::Commit(before), _) => {
                self.files.names.commit_journal(before);
                store.discard_removed(&self.files.names);
                Ok(())
            }
            (DiskTask::Sync(request), _) => self.sync_completed(&request, completion),
            (_, Completion::Done) => Ok(()),
            (_, Completion::Failed(Failure::NoSpace)) => Err(libc::ENOSPC),
            _ => Err(libc::EIO),
        };
        self.files.store.disk.results.extend(ticket.map(|ticket| (ticket, result)));
    }

    /// Applies the result of a sync. As on Linux, the loss of dirty pages is recorded in their file, from where each
    /// descriptor reports it, and any other failure goes only to the caller.
    fn sync_completed(&mut self, request: &SyncRequest, completion: &Completion) -> Result<(), i32> {
        let FileStore { disk, files, .. } = &self.files.store;
        let has_writes = |inode: &InodeId| match files.get(inode) {
            Some(file) if is_shared(*inode) => !file.dirty(&request.bytes, request.before).is_empty(),
            _ => !disk.writes.is_empty(),
        };
        let written = request.inode.filter(has_writes);
        let failure = written
            .and_then(|inode| self.take_failing_sync(inode))
            .map(|()| Completion::Failed(Failure::Device));
        let completion = failure.as_ref().unwrap_or(completion);
        let (NodeFiles { store, names, .. }, rules) = (&mut *self.files, self.cluster.files.crash_rules);
        for PageWrite { inode, page, version, .. } in store.disk.writes.drain(..) {
            if let Some(block) = store.files.get_mut(&inode).and_then(|file| file.blocks.get_mut(&page)) {
                block.holds = (*completion == Completion::Done).then_some(version);
            }
        }
        // Writes reserve their space, so a full disk does not fail a sync.
        if !matches!(completion, Completion::Done | Completion::Failed(Failure::NoSpace)) {
            let mut is_recorded = request.inode.is_none();
            for file in store.files.of_node_mut(store.node, request.inodes()) {
                if !file.dirty(&request.bytes, request.before).is_empty() {
                    file.fail_sync(request, !rules.copies_on_write, self.random);
                    is_recorded = true;
                }
            }
            store.has_failed_sync |= is_recorded;
            return if is_recorded { Ok(()) } else { Err(libc::EIO) };
        }
        let mut journal_needed = 0;
        for file in store.files.of_node_mut(store.node, request.inodes()) {
            journal_needed = journal_needed.max(file.journal_needed(request));
            file.commit(&request.bytes, request.before);
        }
        if names.sync(request, journal_needed, rules) {
            store.discard_removed(names);
        }
        Ok(())
    }
}

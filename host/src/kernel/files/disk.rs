//! The work of the disk. One task is in flight at a time, so that no two writes overlap.

use super::{BLOCK, FileLayout, InodeId, NodeFiles};
use crate::kernel::{CallStop, Kernel};
use seedfast_boundary::{
    Completion, DeviceId, Durability, Failure, Incarnation, OperationId, Outbox, Range, Step,
};
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of pages that are read at once.
const READ_AHEAD: usize = 64;

#[derive(Clone, Copy, Debug)]
pub(super) enum DiskTask {
    /// Waits for the writes of a process that has crashed.
    Drain,
    /// Writes one sector, in place of a record of the file system's journal.
    Journal,
    /// Reads pages of a file into the cache, from this one on.
    Load(InodeId, usize),
    /// Reads only this page, after a `Load` has failed: the bad sector may be in a page that was only read ahead.
    LoadOne(InodeId, usize),
    /// Writes the dirty pages of a file without a barrier.
    WriteBack(InodeId),
    /// Makes a file or a directory durable, and optionally all names.
    Sync { inode: InodeId, with_names: bool },
}

/// The task in flight, and the state at its start, which is what it makes durable.
struct StartedTask {
    task: DiskTask,
    ticket: Option<u64>,
    /// The pages that it reads or writes, with their blocks.
    pages: Vec<(usize, u32)>,
    /// The file's layout with its version, if that was not durable.
    layout: Option<(FileLayout, u64)>,
    name_changes: u64,
}

#[derive(Default)]
pub(super) struct DiskQueue {
    /// The tasks, each with the ticket of the call that waits for it.
    waiting: VecDeque<(DiskTask, Option<u64>)>,
    started: Option<StartedTask>,
    results: BTreeMap<u64, Result<(), i32>>,
    tickets: u64,
    /// When dirty pages are written without a sync.
    pub(super) write_back_at: Option<u64>,
}

impl Kernel {
    /// Continues the call when a task of the disk has succeeded, and fails it otherwise.
    pub(super) fn wait_for_disk(&mut self, task: DiskTask) -> CallStop {
        let disk = &mut self.files.disk;
        disk.tickets += 1;
        self.call.ticket = Some(disk.tickets);
        disk.waiting.push_back((task, self.call.ticket));
        CallStop::Wait
    }
}

impl NodeFiles {
    pub(in crate::kernel) fn take_result(&mut self, ticket: u64) -> Option<Result<(), i32>> {
        self.disk.results.remove(&ticket)
    }

    pub(in crate::kernel) fn deadline(&self) -> Option<u64> {
        self.disk.write_back_at
    }

    /// Forgets the tasks of an incarnation that has ended. Its last write may still land, or may never do.
    pub(super) fn abandon_tasks(&mut self) {
        let former = std::mem::take(&mut self.disk);
        self.disk.tickets = former.tickets;
        if former.started.is_some() {
            // Its result is unknown, and a barrier that failed may have lost any page that was not durable.
            for (_, file) in self.regular_files().filter(|(_, file)| file.is_volatile) {
                file.dirty.extend(file.cache.keys());
            }
            self.disk.waiting.push_back((DiskTask::Drain, None));
        }
    }

    fn mark_dirty_again(&mut self, started: &StartedTask) {
        if let DiskTask::WriteBack(inode) | DiskTask::Sync { inode, .. } = started.task
            && let Some(file) = self.file(inode)
        {
            let pages = started.pages.iter().map(|(page, _)| *page);
            file.dirty.extend(pages.filter(|page| file.cache.contains_key(page)));
        }
    }

    /// Whether a write of the disk is in flight, whose pages have to stay in the cache in case it fails.
    pub(super) fn is_writing(&self) -> bool {
        self.disk.started.as_ref().is_some_and(|started| !started.pages.is_empty())
    }

    /// Starts the next task, if the disk is idle.
    pub(in crate::kernel) fn submit(&mut self, now: u64, incarnation: Incarnation, out: &mut Outbox) {
        if self.disk.write_back_at.take_if(|at| *at <= now).is_some() {
            let dirty = self.regular_files().filter(|(_, file)| !file.dirty.is_empty());
            let tasks: Vec<_> = dirty.map(|(inode, _)| (DiskTask::WriteBack(inode), None)).collect();
            self.disk.waiting.extend(tasks);
        }
        if self.disk.started.is_some() {
            return;
        }
        let Some((task, ticket)) = self.disk.waiting.pop_front() else { return };
        let mut started =
            StartedTask { task, ticket, pages: Vec::new(), layout: None, name_changes: self.names.changes };
        let (op, device, mut chain) = (OperationId { incarnation, number: 0 }, DeviceId(0), out.chain());
        match task {
            DiskTask::Drain => chain.push(Step::Drain),
            DiskTask::Journal => chain.push(Step::Write { at: 0, buffer: out.pool().copy_from(&[0; 512]) }),
            DiskTask::Load(inode, first) | DiskTask::LoadOne(inode, first) => {
                let count = if matches!(task, DiskTask::Load(..)) { READ_AHEAD } else { 1 };
                let file = self.file(inode).expect("only files have pages");
                let start = file.block(first);
                let pages = (first..first + count).zip(start..);
                started
                    .pages
                    .extend(pages.take_while(|(page, block)| *page == first || file.block(*page) == *block));
                let length = (started.pages.len() * BLOCK) as u64;
                out.read(op, device, Range { at: u64::from(start) * BLOCK as u64, length });
                self.disk.started = Some(started);
                return;
            }
            DiskTask::WriteBack(inode) | DiskTask::Sync { inode, .. } => {
                if let Some(file) = self.file(inode) {
                    started.pages = std::mem::take(&mut file.dirty)
                        .into_iter()
                        .map(|page| (page, file.block(page)))
                        .collect();
                    started.layout = file.synced.as_ref().map(|_| (file.layout.clone(), file.version));
                    file.is_volatile |= !started.pages.is_empty();
                    for run in started.pages.chunk_by(|(_, block), (_, next)| block + 1 == *next) {
                        let mut buffer = out.buffer();
                        run.iter().for_each(|(page, _)| buffer.extend_from_slice(&file.cache[page]));
                        chain.push(Step::Write {
                            at: u64::from(run[0].1) * BLOCK as u64,
                            buffer: buffer.freeze(),
                        });
                    }
                }
            }
        }
        let durability =
            if matches!(task, DiskTask::Sync { .. }) { Durability::Durable } else { Durability::Visible };
        out.submit(op, device, chain, durability);
        self.disk.started = Some(started);
    }

    pub(in crate::kernel) fn completed(&mut self, completion: &Completion) {
        let Some(started) = self.disk.started.take() else { return };
        let ticket = started.ticket;
        let result = match (completion, started.task) {
            (Completion::Failed(_), DiskTask::Load(inode, first)) if started.pages.len() > 1 => {
                return self.disk.waiting.push_front((DiskTask::LoadOne(inode, first), ticket));
            }
            (Completion::Data(bytes), DiskTask::Load(inode, _) | DiskTask::LoadOne(inode, _)) => {
                self.loaded(inode, &started.pages, bytes);
                Ok(())
            }
            (Completion::Done, DiskTask::Sync { inode, with_names }) => {
                self.synced(inode, with_names, started)
            }
            (Completion::Done, _) => Ok(()),
            (Completion::Failed(Failure::NoSpace), _) => {
                self.mark_dirty_again(&started);
                Err(libc::ENOSPC)
            }
            (failure, DiskTask::WriteBack(inode) | DiskTask::Sync { inode, .. }) => {
                // A barrier that fails may lose what any file has written since the last one.
                let is_barrier = *failure == Completion::Failed(Failure::Device);
                for (id, file) in
                    self.regular_files().filter(|(id, file)| *id == inode || (is_barrier && file.is_volatile))
                {
                    // The call that waits for this task reports the failure now.
                    file.has_failed = id != inode || ticket.is_none();
                    if file.is_direct {
                        file.drop_clean_pages();
                    }
                }
                Err(libc::EIO)
            }
            _ => Err(libc::EIO),
        };
        self.disk.results.extend(ticket.map(|ticket| (ticket, result)));
    }

    fn loaded(&mut self, inode: InodeId, pages: &[(usize, u32)], bytes: &[u8]) {
        let file = self.file(inode).expect("only files have pages");
        for ((page, block), bytes) in pages.iter().zip(bytes.chunks(BLOCK)) {
            // The file may have been truncated or written in the meantime.
            if *block != 0 && file.block(*page) == *block {
                let valid = (file.layout.length as usize - page * BLOCK).min(BLOCK);
                let mut contents = bytes[..valid].to_vec();
                contents.resize(BLOCK, 0);
                file.cache.entry(*page).or_insert(contents);
            }
        }
    }

    fn synced(&mut self, inode: InodeId, with_names: bool, started: StartedTask) -> Result<(), i32> {
        self.regular_files().for_each(|(_, file)| file.is_volatile = false);
        self.names.commit((!with_names).then_some(inode), started.name_changes);
        let Some(file) = self.file(inode) else { return Ok(()) };
        if let Some((layout, version)) = started.layout {
            file.synced = (version != file.version).then_some(layout);
        }
        if std::mem::take(&mut file.has_failed) { Err(libc::EIO) } else { Ok(()) }
    }
}

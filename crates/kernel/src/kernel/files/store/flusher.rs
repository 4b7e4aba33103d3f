//! What time alone makes durable on ext4, XFS and btrfs.
//!
//! Every 5 s (`vm.dirty_writeback_centisecs`), Linux writes back what has been dirty for 30 s
//! (`vm.dirty_expire_centisecs`). That data is durable with the next commit of the journal, as are names and truncations.
//! The flusher acts in the last period in which Linux would. The draw of a power loss stands for all earlier times.

use super::file::RegularFile;
use super::{DiskTask, SyncRequest, WHOLE_FILE};
use crate::kernel::file_system::{CrashRules, FileSystem};
use crate::kernel::files::names::ChangeStamp;
use crate::kernel::files::{FileCall, NodeFiles};

/// The time between two rounds, in nanoseconds.
const PERIOD: u64 = 5_000_000_000;
/// The number of periods after which dirty data expires.
const EXPIRY: usize = 6;
/// The number of periods between two commits with `commit=30` of btrfs and `fs.xfs.xfssyncd_centisecs`.
const SLOW_COMMIT: usize = 6;

#[derive(Default)]
pub(super) struct Flusher {
    /// The time of the next round; `None` while everything is durable.
    due: Option<u64>,
    /// The stamp at each of the last rounds, beginning with the latest.
    rounds: [ChangeStamp; EXPIRY + SLOW_COMMIT + 1],
}

impl RegularFile {
    fn has_writes_before(&self, before: ChangeStamp) -> bool {
        self.stamps(|change| !change.is_journalled()).next().is_some_and(|stamp| stamp < before)
    }
}

impl NodeFiles {
    /// Returns the time of the flusher's next round.
    #[inline]
    pub(in crate::kernel) fn deadline(&self) -> Option<u64> {
        self.store.flusher.due
    }

    /// Schedules a round if this turn may have changed a file. Returns whether one is due.
    #[inline]
    pub(in crate::kernel::files) fn poll_flusher(&mut self, now: u64) -> bool {
        let flusher = &mut self.store.flusher;
        // The monotonic clock may have begun again with a new incarnation, hence the minimum.
        flusher.due = flusher.due.map(|due| due.min(now + PERIOD));
        if self.names.clock != flusher.rounds[0] || self.program.stores_to_files {
            flusher.due.get_or_insert(now + PERIOD);
        }
        flusher.due.is_some_and(|due| due <= now)
    }

    fn has_uncommitted_before(&self, before: ChangeStamp) -> bool {
        let mut stamps = self.names.unsynced_stamps().chain(self.store.journalled_stamps());
        stamps.any(|stamp| (self.names.journal..before).contains(&stamp))
    }

    fn has_writes_before(&self, before: ChangeStamp) -> bool {
        self.store.files.of_node(self.store.node).any(|(_, file)| file.has_writes_before(before))
    }

    /// Returns the work of the round that has just begun.
    fn overdue_tasks(&self, file_system: FileSystem) -> Vec<DiskTask> {
        let rounds = &self.store.flusher.rounds;
        let commit = if file_system == FileSystem::Ext4 { 1 } else { SLOW_COMMIT };
        let sync = |inode, before| {
            DiskTask::Sync(SyncRequest { inode, bytes: WHOLE_FILE, is_data_only: false, before })
        };
        let mut tasks = Vec::new();
        if self.has_uncommitted_before(rounds[commit - 1]) {
            tasks.push(DiskTask::Commit(rounds[commit - 1]));
        }
        if CrashRules::of(file_system, false).flushes_before_rename {
            // The rename has started the write-back, which the commit after its own completes.
            for (&inode, file) in self.store.files.of_node(self.store.node) {
                let renamed = self.names.replaced_at(inode);
                let renamed = renamed.filter(|at| *at < rounds[commit] && file.has_writes_before(*at));
                tasks.extend(renamed.map(|at| sync(Some(inode), at)));
            }
        }
        if self.has_writes_before(rounds[EXPIRY + commit]) {
            tasks.push(sync(None, rounds[EXPIRY + commit]));
        }
        tasks
    }
}

impl FileCall<'_> {
    /// Carries out a round. It derives its work from what is not durable, so it repeats what a crash has interrupted.
    #[cold]
    pub(in crate::kernel::files) fn run_flusher(&mut self) {
        self.collect_mapped_on_disk();
        let files = &mut *self.files;
        let clock = files.names.clock;
        let Flusher { due, rounds } = &mut files.store.flusher;
        // A node that is paused or down has no turns, but its data ages.
        let missed = due.map_or(0, |due| self.caller.now().saturating_sub(due) / PERIOD);
        let passed = rounds.len().min(1 + missed as usize);
        rounds.rotate_right(passed);
        rounds[..passed].fill(clock);
        if !files.store.disk.has_background_tasks() {
            for task in files.overdue_tasks(self.cluster.files.file_system) {
                files.store.disk.push_background(task);
            }
        }
        let has_work = files.has_uncommitted_before(clock) || files.has_writes_before(clock);
        files.store.flusher.due = has_work.then_some(self.caller.now() + PERIOD);
    }
}

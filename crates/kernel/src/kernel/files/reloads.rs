//! Whether a killed server keeps its data: it does if its next start reads a file that was up to date at the kill.
//!
//! A kill loses no completed write. A journal or a database, which is changed in place, is always up to date. A snapshot
//! is only if it was just written, and a log of messages is not read again.

use super::inodes::InodeKind;
use super::leftovers::is_pid_file;
use super::{FileCall, InodeId, NodeFiles};
use libc::{O_ACCMODE, O_APPEND, O_EXCL, O_RDONLY, O_TRUNC};
use seedfast_sim::Nanos;
use std::collections::{BTreeMap, BTreeSet};

/// The time for which a snapshot counts as up to date.
const SNAPSHOT_AGE: Nanos = 20_000_000;

#[derive(Default)]
pub(super) struct DataFiles {
    /// The files that were opened for writing, with the time until which each is up to date.
    written: BTreeMap<InodeId, Nanos>,
    /// Those that were at the kill.
    current: BTreeSet<InodeId>,
}

impl NodeFiles {
    /// Notes that a fault at a request kills the program.
    pub(in crate::kernel) fn await_reload(&mut self, now: Nanos) {
        let has_data = |id| self.names.entry_of(id).is_some_and(|entry| !is_pid_file(&entry.1));
        let current = self.remains.data.written.iter().filter(|(id, until)| now <= **until && has_data(**id));
        self.remains.data.current = current.map(|(id, _)| *id).collect();
    }
}

impl FileCall<'_> {
    pub(super) fn note_open(&mut self, inode: InodeId, flags: i32) {
        if flags & O_ACCMODE == O_RDONLY {
            // An empty journal is opened, but not read.
            self.note_reload(inode);
        } else if flags & O_EXCL == 0 && matches!(self.files.inode(inode).kind, InodeKind::File) {
            let is_snapshot = flags & (O_TRUNC | O_APPEND) == O_TRUNC;
            let until = if is_snapshot { self.caller.now() + SNAPSHOT_AGE } else { Nanos::MAX };
            self.files.remains.data.written.insert(inode, until);
        }
    }

    pub(super) fn note_reload(&mut self, inode: InodeId) {
        if self.files.remains.data.current.remove(&inode) {
            self.progress.activity.borrow_mut().has_reloaded = true;
        }
    }
}

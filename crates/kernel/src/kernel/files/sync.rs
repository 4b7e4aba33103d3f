//! The calls that make changes durable.

use super::data::CHANGE;
use super::inodes::Mount;
use super::store::{DiskTask, SyncRequest, WHOLE_FILE};
use super::{FileCall, InodeId, file_calls};
use crate::kernel::CallStop::{self, Errno};
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{Fd, Offset, flags};
use crate::kernel::crash_points::CrashCounter;
use crate::kernel::{CallPhase, CallResult};
use libc::*;
use std::ops::Range;

/// The time that a sync takes on a shared volume that is not on the node's disk, in nanoseconds.
const SHARED_SYNC: u64 = 200_000;

flags! {
    struct WriteBackFlags {
        modelled: [SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE, SYNC_FILE_RANGE_WAIT_AFTER],
        otherwise: EINVAL,
    }
}

file_calls! { |call|
    /// A failure is reported once to each open file. The next sync succeeds, although data may be lost.
    SYS_fsync(fd: Fd) => call.sync(call.caller.object_id(fd)?, false);
    SYS_fdatasync(fd: Fd) => call.sync(call.caller.object_id(fd)?, true);
    SYS_sync() => call.wait_for_sync(None, WHOLE_FILE, false).map(|()| 0);
    SYS_syncfs(fd: Fd) => call.sync_file_system(fd);
    /// As on Linux, it makes nothing durable.
    SYS_sync_file_range(fd: Fd, at: Offset, length: Offset, flags: WriteBackFlags) =>
        call.write_back(fd, at, length, flags);
}

impl FileCall<'_> {
    /// Continues the call in [`CallPhase::Syncing`] when a sync of one inode, or of all, has ended.
    pub(super) fn start_sync(
        &mut self,
        inode: Option<InodeId>,
        bytes: Range<u64>,
        is_data_only: bool,
    ) -> CallStop {
        match inode {
            Some(inode) => self.collect_mapped(inode, bytes.clone()),
            None => self.collect_mapped_on_disk(),
        }
        self.caller.call.phase = CallPhase::Syncing { written: 0 };
        if inode.is_some_and(|inode| self.files.inode(inode).mount == Mount::Memory) {
            return self.caller.pause(CHANGE);
        }
        if let Some(inode) = inode.filter(|inode| self.files.is_off_disk(*inode)) {
            self.files.persist_for_writer(inode, &bytes);
            return self.caller.pause(SHARED_SYNC);
        }
        let before = self.files.names.clock;
        let wait = self.wait_for_disk(DiskTask::Sync(SyncRequest { inode, bytes, is_data_only, before }));
        self.pass(CrashCounter::count_sync).err().unwrap_or(wait)
    }

    fn wait_for_sync(
        &mut self,
        inode: Option<InodeId>,
        bytes: Range<u64>,
        is_data_only: bool,
    ) -> CallResult<()> {
        if self.caller.call.is_syncing() { Ok(()) } else { Err(self.start_sync(inode, bytes, is_data_only)) }
    }

    /// Fails if a sync of the inode has failed since this open file last reported that.
    pub(super) fn report_sync_error(&mut self, id: ObjectId) -> CallResult {
        let inode = self.open_inode(id)?.inode;
        let errors = self.files.store.report_errors(inode);
        if std::mem::replace(&mut self.open_inode(id)?.seen_errors, errors) == errors {
            Ok(0)
        } else {
            Err(Errno(EIO))
        }
    }

    pub(in crate::kernel) fn sync(&mut self, id: ObjectId, is_data_only: bool) -> CallResult {
        let inode = match self.open_inode(id).map(|open| open.inode) {
            Err(_) if self.files.takes_assertions(self.files.file_of(id)) => return Ok(0),
            inode => inode?,
        };
        self.wait_for_sync(Some(inode), WHOLE_FILE, is_data_only)?;
        self.report_sync_error(id)
    }

    /// Implements `msync`.
    pub(in crate::kernel) fn sync_range(&mut self, inode: InodeId, bytes: Range<u64>) -> CallResult {
        self.wait_for_sync(Some(inode), bytes, true)?;
        let store = &mut self.files.store;
        if store.open(inode) == store.report_errors(inode) { Ok(0) } else { Err(Errno(EIO)) }
    }

    fn sync_file_system(&mut self, fd: i32) -> CallResult {
        // Other objects belong to file systems without a disk.
        let Ok(inode) = self.open_inode(self.caller.object_id(fd)?).map(|open| open.inode) else {
            return Ok(0);
        };
        if self.files.is_off_disk(inode) {
            return self.wait_for_sync(Some(inode), WHOLE_FILE, false).map(|()| 0);
        }
        self.wait_for_sync(None, WHOLE_FILE, false)?;
        if std::mem::take(&mut self.files.store.has_failed_sync) { Err(Errno(EIO)) } else { Ok(0) }
    }

    fn write_back(&mut self, fd: i32, at: i64, length: i64, flags: WriteBackFlags) -> CallResult {
        let id = self.caller.object_id(fd)?;
        if at < 0 || length < 0 || at.checked_add(length).is_none() {
            return Err(Errno(EINVAL));
        }
        let inode = self.open_inode(id).map_err(|_| Errno(ESPIPE))?.inode;
        if flags.has(SYNC_FILE_RANGE_WRITE) {
            self.collect_mapped(inode, WHOLE_FILE);
            self.files.store.edit(inode, &mut self.files.names.clock).start_write_back(false);
        }
        let waits = flags.has(SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER);
        if waits { self.report_sync_error(id) } else { Ok(0) }
    }
}

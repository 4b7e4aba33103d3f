//! The calls that read and write the contents of files.

use super::inodes::InodeKind;
use super::store::{DiskTask, FileEditor, PAGE, PageBytes, SECTOR, WHOLE_FILE};
use super::{FileCall, InodeId, NodeFiles, file_calls};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{CallArgument, Dependent, Fd, Length, Offset, choices};
use crate::kernel::crash_points::CrashCounter;
use crate::kernel::descriptors::{IoBuffers, ObjectKind};
use crate::kernel::{CallPhase, CallResult};
use libc::*;
use std::ops::Range;

/// Maximum length of a file, as on ext4.
pub(super) const LONGEST_FILE: u64 = (1 << 44) - PAGE;
/// The time that a change to the page cache takes, in nanoseconds.
pub(super) const CHANGE: u64 = 2_000;

choices! {
    enum SeekOrigin { modelled: [SEEK_SET, SEEK_CUR, SEEK_END, SEEK_DATA, SEEK_HOLE], otherwise: EINVAL }
    enum FileAdvice {
        modelled: [POSIX_FADV_DONTNEED],
        ignored: [
            POSIX_FADV_NORMAL | POSIX_FADV_RANDOM | POSIX_FADV_SEQUENTIAL | POSIX_FADV_WILLNEED | POSIX_FADV_NOREUSE
                => "they affect only performance",
        ],
        otherwise: EINVAL,
    }
}

file_calls! { |call|
    SYS_lseek(fd: Fd, offset: Offset, origin: Dependent) with [SeekOrigin] => call.seek(fd, offset, origin);
    /// Reads of dropped pages show damage of the disk, and what a failed sync has lost.
    SYS_fadvise64(fd: Fd, at: Offset, length: Offset, advice: Dependent) with [FileAdvice] =>
        call.advise_file(fd, at, length, advice);
    SYS_readahead(fd: Fd, at: Offset, length: Length) => call.read_ahead(fd, at, length);
}

/// Returns the bytes that a call means, for which a length of 0 stands for the rest of the file.
fn range_or_rest(at: u64, length: u64) -> Range<u64> {
    at..if length == 0 { WHOLE_FILE.end } else { at.saturating_add(length).min(WHOLE_FILE.end) }
}

impl NodeFiles {
    /// Writes what a mapping holds of a page. Returns whether that differs from the cache.
    pub(in crate::kernel) fn store_mapped_page(
        &mut self,
        inode: InodeId,
        page: u64,
        bytes: &PageBytes,
    ) -> bool {
        let store = &mut self.store;
        let bytes = &bytes[..store.length(inode).saturating_sub(page * PAGE).min(PAGE) as usize];
        let differs = !store.page(inode, page).starts_with(bytes);
        if differs {
            store.edit(inode, &mut self.names.clock).write(page * PAGE, bytes);
        }
        differs
    }
}

impl FileCall<'_> {
    /// Returns the inode and the status flags of a regular file that is open.
    pub(super) fn regular_file(&mut self, id: ObjectId) -> CallResult<(InodeId, i32)> {
        let (inode, flags) = (self.open_inode(id)?.inode, self.objects.get(id)?.flags);
        if self.files.is_directory(inode) { Err(Errno(EISDIR)) } else { Ok((inode, flags)) }
    }

    /// Returns the position and the length of a regular file that is open.
    pub(in crate::kernel) fn file_cursor(&mut self, id: ObjectId) -> CallResult<(u64, u64)> {
        let (inode, _) = self.regular_file(id)?;
        let length = self.files.length(inode);
        Ok((self.open_inode(id)?.position, length))
    }

    pub(in crate::kernel) fn set_position(&mut self, id: ObjectId, position: u64) -> CallResult<()> {
        self.open_inode(id)?.position = position;
        Ok(())
    }

    /// Returns when a call may change the file system: in a later turn than its first attempt, because only then have
    /// the outputs before it taken effect. A change that `allocates` waits for a write of the journal, which fails on a
    /// full disk.
    pub(in crate::kernel) fn commit_point(&mut self, allocates: bool) -> CallResult<()> {
        if matches!(self.caller.call.phase, CallPhase::AtCommitPoint | CallPhase::Syncing { .. }) {
            return self.pass(CrashCounter::count_change);
        }
        self.caller.call.phase = CallPhase::AtCommitPoint;
        Err(if allocates { self.wait_for_disk(DiskTask::Journal) } else { self.caller.pause(CHANGE) })
    }

    /// Changes a range of a file, coherently with its mappings. `edit` also receives `scratch`.
    pub(super) fn edit_file(
        &mut self,
        inode: InodeId,
        bytes: Range<u64>,
        edit: impl FnOnce(&mut FileEditor<'_>, &[u8]),
    ) {
        self.collect_mapped(inode, bytes.clone());
        edit(&mut self.files.store.edit(inode, &mut self.files.names.clock), &self.caller.scratch);
        self.files.persist_for_writer(inode, &bytes);
        self.files.refresh_mapped(inode, bytes);
        self.touch(inode);
        self.notify_use(inode, IN_MODIFY);
        self.report_change(|files| files.names.path_of(inode));
        if !self.caller.credentials().can(linux_raw_sys::general::CAP_FSETID) {
            self.files.inode_mut(inode).drop_set_id_bits();
        }
    }

    /// Returns when the pages of a range are in the cache.
    pub(in crate::kernel) fn load(&mut self, inode: InodeId, bytes: Range<u64>) -> CallResult<()> {
        if !bytes.is_empty() {
            self.files.machine.copies.note_read(inode);
        }
        match self.files.store.first_uncached(inode, &bytes) {
            Some(page) => Err(self.wait_for_disk(DiskTask::Load(inode, page))),
            None => Ok(()),
        }
    }

    /// Returns when the pages are in the cache of which a range covers only a part.
    pub(super) fn load_edges(&mut self, inode: InodeId, bytes: &Range<u64>) -> CallResult<()> {
        [bytes.start, bytes.end]
            .into_iter()
            .try_for_each(|offset| self.load(inode, offset - offset % PAGE..offset))
    }

    fn check_direct_alignment(&mut self, buffers: IoBuffers, start: u64) -> CallResult<()> {
        let mut bits = start;
        for index in 0..buffers.count() {
            let (address, length) = self.caller.buffer(buffers, index)?;
            bits |= if length == 0 { 0 } else { (address | length) as u64 };
        }
        if bits.is_multiple_of(SECTOR) { Ok(()) } else { Err(Errno(EINVAL)) }
    }

    /// Reads a range that lies within a file and in the cache into the empty `scratch`.
    pub(super) fn read_cached(&mut self, inode: InodeId, bytes: Range<u64>) {
        self.collect_mapped(inode, bytes.clone());
        match &self.files.inode(inode).kind {
            InodeKind::Real(real) => {
                self.caller.scratch.resize((bytes.end - bytes.start) as usize, 0);
                real.read(bytes.start, &mut self.caller.scratch);
            }
            _ => self.files.store.read(inode, bytes, &mut self.caller.scratch),
        }
    }

    /// Reads as much into `scratch` as the buffers take.
    pub(in crate::kernel) fn read_file(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        at: Option<u64>,
    ) -> CallResult<()> {
        let ((inode, flags), most) = (self.regular_file(id)?, self.caller.length_of(buffers)?);
        if self.files.inode(inode).mount == super::inodes::Mount::Proc {
            return self.read_snapshot(id, most, at);
        }
        let start = at.unwrap_or(self.open_inode(id)?.position);
        if start == 0 {
            self.generate(inode);
        }
        let end = start.saturating_add(most as u64).min(self.files.length(inode)).max(start);
        if flags & O_DIRECT != 0 && start < end {
            self.check_direct_alignment(buffers, start)?;
        }
        self.load(inode, start..end)?;
        self.read_cached(inode, start..end);
        self.note_access(inode, flags);
        if start < end {
            self.notify_use(inode, IN_ACCESS);
        }
        if at.is_none() {
            self.open_inode(id)?.position = end;
        }
        Ok(())
    }

    /// Writes to a file. `more` are status flags that apply to this write only.
    pub(in crate::kernel) fn write_file(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        at: Option<u64>,
        more: i32,
    ) -> CallResult {
        if let CallPhase::Syncing { written } = self.caller.call.phase {
            return self.report_sync_error(id).map(|_| written.into());
        }
        let ((inode, flags), length) = (self.regular_file(id)?, self.caller.length_of(buffers)? as u64);
        if self.write_generated(inode, buffers)? {
            return Ok(length as i64);
        }
        if length == 0 {
            return Ok(0);
        }
        let flags = flags | more | self.files.inode(inode).implied_status();
        let position = self.open_inode(id)?.position;
        let start =
            if flags & O_APPEND == 0 { at.unwrap_or(position) } else { self.files.store.length(inode) };
        // A write that crosses a limit is short, and the next one fails.
        let limit = self.check_length(start.saturating_add(1))?;
        let (bytes, allocates) = self.fit_write(inode, start..limit.min(start + length))?;
        if flags & O_DIRECT != 0 {
            self.check_direct_alignment(buffers, start)?;
        }
        self.files.check_seals(inode, bytes.end.max(self.files.store.length(inode)), true)?;
        self.load_edges(inode, &bytes)?;
        self.commit_point(allocates)?;
        let written = self.caller.gather(buffers, (bytes.end - start) as usize)?;
        self.edit_file(inode, bytes.clone(), |file, data| {
            file.write(start, data);
            if flags & O_DIRECT != 0 {
                file.start_write_back(true);
            }
        });
        if at.is_none() {
            self.open_inode(id)?.position = bytes.end;
        }
        if flags & O_DSYNC == 0 {
            return Ok(written as i64);
        }
        let wait = self.start_sync(Some(inode), bytes, flags & O_SYNC != O_SYNC);
        self.caller.call.phase = CallPhase::Syncing { written: written as u32 };
        Err(wait)
    }

    fn seek(&mut self, fd: i32, offset: i64, origin: usize) -> CallResult {
        let (id, origin) = (self.caller.object_id(fd)?, SeekOrigin::decode(origin)?);
        let ObjectKind::File(open) = &self.objects.get(id)?.kind else {
            // Devices and objects without an inode accept the call, and have no position.
            let is_stream = matches!(self.objects.object_mode(id) & S_IFMT, S_IFIFO | S_IFSOCK)
                || self.objects.terminal(id).is_some();
            return if is_stream { Err(Errno(ESPIPE)) } else { Ok(0) };
        };
        let (inode, position) = (open.inode, open.position);
        let length = self.files.size(inode);
        let target = match origin {
            SeekOrigin::SEEK_SET => u64::try_from(offset).ok(),
            SeekOrigin::SEEK_CUR => position.checked_add_signed(offset),
            SeekOrigin::SEEK_END => length.checked_add_signed(offset),
            SeekOrigin::SEEK_DATA | SeekOrigin::SEEK_HOLE => {
                let from = u64::try_from(offset).ok().filter(|from| *from < length).ok_or(Errno(ENXIO))?;
                self.collect_mapped(inode, WHOLE_FILE);
                let mut written = self.files.store.written_pages(inode, from / PAGE);
                let is_real = matches!(self.files.inode(inode).kind, InodeKind::Real(_));
                let page = match origin {
                    SeekOrigin::SEEK_DATA if is_real => Some(0),
                    _ if is_real => Some(length.div_ceil(PAGE)),
                    SeekOrigin::SEEK_DATA => written.next(),
                    _ => (from / PAGE..).find(|page| written.next() != Some(*page)),
                };
                Some((page.ok_or(Errno(ENXIO))? * PAGE).clamp(from, length))
            }
        };
        let target = target
            .filter(|target| {
                *target <= if self.files.is_directory(inode) { i64::MAX as u64 } else { LONGEST_FILE }
            })
            .ok_or(Errno(EINVAL))?;
        self.open_inode(id)?.position = target;
        Ok(target as i64)
    }

    fn advise_file(&mut self, fd: i32, at: i64, length: i64, advice: usize) -> CallResult {
        let id = self.caller.object_id(fd)?;
        if self.objects.object_mode(id) & S_IFMT == S_IFIFO {
            return Err(Errno(ESPIPE));
        }
        let bytes = range_or_rest(at.max(0) as u64, u64::try_from(length).map_err(|_| Errno(EINVAL))?);
        if FileAdvice::decode(advice)? == FileAdvice::POSIX_FADV_DONTNEED
            && let Ok((inode, _)) = self.regular_file(id)
        {
            // Pages that the range covers only in part stay, except for the last of the file.
            let first = bytes.start.div_ceil(PAGE);
            let end = if bytes.end >= self.files.store.length(inode) { u64::MAX } else { bytes.end / PAGE };
            if self.files.drop_mapped_copy(inode) {
                self.files.store.evict(inode, first..end.max(first));
            }
        }
        Ok(0)
    }

    fn read_ahead(&mut self, fd: i32, at: i64, length: usize) -> CallResult {
        let id = self.caller.object_id(fd)?;
        if self.objects.get(id)?.flags & O_ACCMODE == O_WRONLY {
            return Err(Errno(EBADF));
        }
        let (inode, _) = self.regular_file(id).ok().filter(|_| length as isize >= 0).ok_or(Errno(EINVAL))?;
        self.load(inode, range_or_rest(at.max(0) as u64, length as u64)).map(|()| 0)
    }
}

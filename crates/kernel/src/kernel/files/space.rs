//! The calls that set the lengths of files, and that allocate, free and report space.

use super::call::FileEffect;
use super::data::LONGEST_FILE;
use super::inodes::{InodeKind, Mount};
use super::names::ROOT;
use super::paths::ResolvedFile;
use super::shared::is_shared;
use super::store::{PAGE, Volume, VolumeSpace, WHOLE_FILE, pages_of};
use super::{FileCall, InodeId, NodeFiles, file_calls};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, CallArgument, Dependent, Fd, Offset, flags};
use libc::*;
use seedfast_boundary::Range as DiskRange;

use std::ops::Range;

const FALLOC_FL_WRITE_ZEROES: i32 = 0x80;
/// The flag of `statfs` without which glibc reads the others from `/proc/mounts`.
const ST_VALID: u64 = 0x20;
const PIPEFS_MAGIC: i64 = 0x5049_5045;
const SOCKFS_MAGIC: i64 = 0x534f_434b;
const ANON_INODE_FS_MAGIC: i64 = 0x0904_1934;

flags! {
    struct AllocationMode {
        modelled: [
            FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE, FALLOC_FL_COLLAPSE_RANGE,
            FALLOC_FL_INSERT_RANGE, FALLOC_FL_UNSHARE_RANGE, FALLOC_FL_WRITE_ZEROES,
        ],
        otherwise: EOPNOTSUPP,
    }
}

file_calls! { |call|
    SYS_ftruncate(fd: Fd, length: Offset) => call.truncate_open_file(fd, length);
    /// As on ext4 with an ordinary disk, unsharing and `FALLOC_FL_WRITE_ZEROES` fail with `EOPNOTSUPP`.
    SYS_fallocate(fd: Fd, mode: Dependent, at: Offset, length: Offset) with [AllocationMode] =>
        call.allocate_file(fd, mode, at, length);
    /// The disk has the size `disk_size`, and `/dev/shm` 8 GiB.
    SYS_fstatfs(fd: Fd, to: Address) => call.mount_status(call.files.file_of(call.caller.path_object_id(fd)?), to);
}

impl NodeFiles {
    /// Returns whether a range of a file needs more space on the disk, if its volume has enough.
    fn needs_space(&self, inode: InodeId, bytes: &Range<u64>) -> CallResult<bool> {
        let (volume, needed) = self.store.unallocated(inode, bytes);
        if needed > self.store.free(volume).pages {
            return Err(Errno(ENOSPC));
        }
        Ok(needed > 0 && (volume == Volume::Disk || self.store.is_writer_of(inode)))
    }

    /// Returns the volume of a directory, if it has room for another inode.
    pub(super) fn volume_for_inode(&self, directory: InodeId, kind: &InodeKind) -> CallResult<Volume> {
        let volume = if self.inode(directory).mount == Mount::Disk {
            Volume::of_disk(directory)
        } else {
            Volume::SharedMemory
        };
        let free = self.store.free(volume);
        let needs_block = volume == Volume::Disk && matches!(kind, InodeKind::Directory);
        if free.inodes == 0 || (needs_block && free.pages == 0) { Err(Errno(ENOSPC)) } else { Ok(volume) }
    }

    /// Translates a range of the disk to ranges of the file at the absolute `path`, if that holds all of it.
    pub(super) fn offsets_in_file(&self, path: &str, range: DiskRange) -> Option<Vec<DiskRange>> {
        let mut names = path.split('/').filter(|name| !name.is_empty());
        let inode = names.try_fold(ROOT, |directory, name| self.names.get(directory, name.as_bytes()))?;
        self.store.offsets_in(inode, range)
    }
}

impl FileCall<'_> {
    /// Checks that a file may grow to a length, and returns the maximum.
    pub(super) fn check_length(&mut self, length: u64) -> CallResult<u64> {
        let limit = self.caller.soft_limit(RLIMIT_FSIZE);
        if length > limit {
            self.effect = Some(FileEffect::Signal(SIGXFSZ));
        }
        Some(limit.min(LONGEST_FILE)).filter(|most| length <= *most).ok_or(Errno(EFBIG))
    }

    /// Returns the part of a write for which there is space, and whether that takes space on the disk.
    pub(super) fn fit_write(&self, inode: InodeId, mut bytes: Range<u64>) -> CallResult<(Range<u64>, bool)> {
        let store = &self.files.store;
        let (volume, mut needed) = store.unallocated(inode, &bytes);
        let free = store.free(volume).pages;
        while needed > free {
            bytes.end = (pages_of(&bytes).end - (needed - free)) * PAGE;
            (_, needed) = store.unallocated(inode, &bytes);
        }
        let pages = pages_of(&bytes);
        let is_on_disk = volume == Volume::Disk || store.is_writer_of(inode);
        let is_copied = self.cluster.files.crash_rules.copies_on_write
            && is_on_disk
            && store.written_pages(inode, pages.start).next().is_some_and(|page| page < pages.end);
        if bytes.is_empty() || (is_copied && free == 0) {
            return Err(Errno(ENOSPC));
        }
        Ok((bytes, is_copied || (needed > 0 && is_on_disk)))
    }

    pub(super) fn truncate_inode(&mut self, inode: InodeId, length: u64) -> CallResult<()> {
        let old_length = self.files.store.length(inode);
        if length > old_length {
            self.check_length(length)?;
        }
        self.files.check_seals(inode, length, false)?;
        let bytes = length.min(old_length)..length.max(old_length);
        self.load_edges(inode, &bytes)?;
        self.commit_point(false)?;
        self.edit_file(inode, bytes, |file, _| file.set_length(length));
        Ok(())
    }

    fn truncate_open_file(&mut self, fd: i32, length: i64) -> CallResult {
        let length = u64::try_from(length).map_err(|_| Errno(EINVAL))?;
        match self.regular_file(self.caller.object_id(fd)?) {
            Ok((inode, flags)) if matches!(flags & O_ACCMODE, O_WRONLY | O_RDWR) => {
                self.truncate_inode(inode, length).map(|()| 0)
            }
            _ if self.files.takes_assertions(self.files.file_of(self.caller.object_id(fd)?)) => Ok(0),
            _ => Err(Errno(EINVAL)),
        }
    }

    fn allocate_file(&mut self, fd: i32, mode: usize, at: i64, length: i64) -> CallResult {
        let id = self.caller.object_id(fd)?;
        if self.caller.call.is_syncing() {
            return self.report_sync_error(id);
        }
        if at < 0 || length <= 0 {
            return Err(Errno(EINVAL));
        }
        let mode = AllocationMode::decode(mode)?;
        let (operation, keeps_size) = (mode.bits() & !FALLOC_FL_KEEP_SIZE, mode.has(FALLOC_FL_KEEP_SIZE));
        let is_shift = match (operation, keeps_size) {
            (0 | FALLOC_FL_ZERO_RANGE, _) | (FALLOC_FL_PUNCH_HOLE, true) => false,
            (FALLOC_FL_COLLAPSE_RANGE | FALLOC_FL_INSERT_RANGE, false) => true,
            _ => return Err(Errno(EOPNOTSUPP)),
        };
        if !matches!(self.objects.get(id)?.flags & O_ACCMODE, O_WRONLY | O_RDWR) {
            return Err(Errno(EBADF));
        }
        let Ok((inode, flags)) = self.regular_file(id) else {
            return Err(Errno(if self.objects.object_mode(id) & S_IFMT == S_IFIFO {
                ESPIPE
            } else {
                ENODEV
            }));
        };
        let bytes = at as u64..at as u64 + length as u64;
        match is_shift {
            _ if bytes.end > LONGEST_FILE => return Err(Errno(EFBIG)),
            true => self.shift_range(inode, &bytes, operation == FALLOC_FL_INSERT_RANGE)?,
            false => self.allocate_range(inode, &bytes, mode)?,
        }
        if flags & O_DSYNC == 0 { Ok(0) } else { Err(self.start_sync(Some(inode), bytes, false)) }
    }

    /// Implements `MADV_REMOVE`.
    pub(in crate::kernel) fn punch_hole(&mut self, inode: InodeId, bytes: &Range<u64>) -> CallResult<()> {
        self.allocate_range(inode, bytes, AllocationMode((FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE) as u32))
    }

    /// Allocates a range, frees it, or does both to fill it with zeros.
    fn allocate_range(&mut self, inode: InodeId, bytes: &Range<u64>, mode: AllocationMode) -> CallResult<()> {
        let (allocates, old_length) = (!mode.has(FALLOC_FL_PUNCH_HOLE), self.files.store.length(inode));
        let clears = mode.has(FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE);
        let grows = !mode.has(FALLOC_FL_KEEP_SIZE) && bytes.end > old_length;
        self.files.check_seals(
            inode,
            if allocates { bytes.end.max(old_length) } else { old_length },
            clears,
        )?;
        if grows {
            self.check_length(bytes.end)?;
        }
        if clears {
            self.load_edges(inode, bytes)?;
        }
        self.commit_point(allocates && self.files.needs_space(inode, bytes)?)?;
        self.edit_file(inode, bytes.start.min(old_length)..bytes.end, |file, _| {
            if clears {
                file.punch(bytes);
            }
            if allocates {
                file.allocate(bytes);
            }
            if grows {
                file.set_length(bytes.end);
            }
        });
        Ok(())
    }

    /// Removes a range from the middle of a file, or inserts a hole there.
    fn shift_range(&mut self, inode: InodeId, bytes: &Range<u64>, inserts: bool) -> CallResult<()> {
        let (from, to) = if inserts { (bytes.start, bytes.end) } else { (bytes.end, bytes.start) };
        let length = self.files.store.length(inode);
        if !(from | to).is_multiple_of(PAGE) || from >= length {
            return Err(Errno(EINVAL));
        }
        if length - from + to > LONGEST_FILE {
            return Err(Errno(EFBIG));
        }
        self.load(inode, from..length)?;
        self.commit_point(false)?;
        self.edit_file(inode, bytes.start..WHOLE_FILE.end, |file, _| file.shift(from, to));
        Ok(())
    }

    pub(super) fn mount_status(&mut self, file: ResolvedFile, to: usize) -> CallResult {
        let disk_magic = self.cluster.files.file_system.magic();
        let magic = match file {
            ResolvedFile::Inode(inode) => match self.files.inode(inode).mount {
                Mount::Disk => disk_magic,
                Mount::Memory => TMPFS_MAGIC,
                Mount::Proc => PROC_SUPER_MAGIC,
                Mount::Sys => SYSFS_MAGIC,
                Mount::Terminals => DEVPTS_SUPER_MAGIC,
            },
            ResolvedFile::Anonymous(id) => match self.objects.object_mode(id) & S_IFMT {
                S_IFIFO => PIPEFS_MAGIC,
                S_IFSOCK => SOCKFS_MAGIC,
                S_IFCHR => TMPFS_MAGIC,
                _ => ANON_INODE_FS_MAGIC,
            },
        };
        let store = &self.files.store;
        let is_shared = file.inode().is_some_and(is_shared);
        let [all, mut free] = match magic {
            _ if is_shared => [store.capacity(Volume::Shared), store.free(Volume::Shared)],
            TMPFS_MAGIC => [store.capacity(Volume::SharedMemory), store.free(Volume::SharedMemory)],
            _ if magic == disk_magic => [store.capacity(Volume::Disk), store.free(Volume::Disk)],
            _ => [VolumeSpace::default(); 2],
        };
        if magic == disk_magic
            && store.is_full
            && !file.inode().is_some_and(|inode| self.files.is_off_disk(inode))
        {
            free.pages = 0;
        }
        let is_read_only = file.inode().is_some_and(|inode| self.files.check_writable_mount(inode).is_err());
        self.caller.put_struct(to, |status: &mut statfs64| {
            status.f_type = magic;
            status.f_bsize = PAGE as i64;
            status.f_frsize = PAGE as i64;
            status.f_blocks = all.pages;
            status.f_bfree = free.pages;
            status.f_bavail = free.pages;
            status.f_files = all.inodes;
            status.f_ffree = free.inodes;
            status.f_namelen = u8::MAX.into();
            status.f_flags = (ST_VALID | ST_RELATIME | if is_read_only { ST_RDONLY } else { 0 }) as i64;
        })?;
        Ok(0)
    }
}

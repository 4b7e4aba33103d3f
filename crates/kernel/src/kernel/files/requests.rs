//! The requests of `ioctl` for files, as ext4 and tmpfs answer them. Sources: `ioctl_iflags(2)`, `ioctl_ficlone(2)`,
//! `linux/fiemap.h`.

use super::data::LONGEST_FILE;
use super::inodes::{Inode, InodeKind, Mount};
use super::store::{PAGE, SyncRequest, WHOLE_FILE, pages_of};
use super::{FileCall, InodeId};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{CallArgument, choices};
use libc::{
    EBADF, EBADR, EFBIG, EINVAL, EISDIR, ENOTTY, EOPNOTSUPP, EPERM, EXDEV, FICLONE, FICLONERANGE, FIONREAD,
    FIOQSIZE, FS_IOC_GETFLAGS, FS_IOC_GETVERSION, FS_IOC_SETFLAGS, O_APPEND, O_SYNC, S_IFDIR, S_IFREG,
};
use linux_raw_sys::general::{
    FS_APPEND_FL, FS_COMPR_FL, FS_COMPRBLK_FL, FS_DAX_FL, FS_DIRSYNC_FL, FS_DIRTY_FL, FS_ENCRYPT_FL,
    FS_EXTENT_FL, FS_IMMUTABLE_FL, FS_INDEX_FL, FS_INLINE_DATA_FL, FS_JOURNAL_DATA_FL, FS_NOATIME_FL,
    FS_NOCOMP_FL, FS_NODUMP_FL, FS_NOTAIL_FL, FS_PROJINHERIT_FL, FS_SECRM_FL, FS_SYNC_FL, FS_TOPDIR_FL,
    FS_UNRM_FL, FS_VERITY_FL, FS_XFLAG_DAX, FS_XFLAG_NOATIME, FS_XFLAG_NODUMP, FS_XFLAG_PROJINHERIT,
    FS_XFLAG_SYNC, fsxattr,
};

const FIGETBSZ: u32 = 2;
const FS_IOC_FSGETXATTR: u32 = 0x801c_581f;
const FS_IOC_FIEMAP: u32 = 0xc020_660b;
const FIEMAP_FLAG_SYNC: u32 = 1;
const FIEMAP_EXTENT_LAST: u64 = 1;
const FIEMAP_EXTENT_UNWRITTEN: u64 = 0x800;

/// The flags that every inode can have, also on tmpfs.
const COMMON_FLAGS: u32 = FS_NODUMP_FL | FS_NOATIME_FL;
const FILE_FLAGS: u32 =
    COMMON_FLAGS | FS_SECRM_FL | FS_UNRM_FL | FS_COMPR_FL | FS_SYNC_FL | FS_NOTAIL_FL | FS_DAX_FL;
const DIRECTORY_FLAGS: u32 = FILE_FLAGS | FS_DIRSYNC_FL | FS_TOPDIR_FL | FS_PROJINHERIT_FL;
/// The flags that report how ext4 stores a file. A request does not change them.
const LAYOUT_FLAGS: u32 = FS_EXTENT_FL
    | FS_DIRTY_FL
    | FS_COMPRBLK_FL
    | FS_NOCOMP_FL
    | FS_ENCRYPT_FL
    | FS_INDEX_FL
    | FS_VERITY_FL
    | FS_INLINE_DATA_FL;
/// The flags that `fsxattr` reports, each with its bit there.
const EXTENDED_FLAGS: [(u32, u32); 5] = [
    (FS_SYNC_FL, FS_XFLAG_SYNC),
    (FS_NODUMP_FL, FS_XFLAG_NODUMP),
    (FS_NOATIME_FL, FS_XFLAG_NOATIME),
    (FS_DAX_FL, FS_XFLAG_DAX),
    (FS_PROJINHERIT_FL, FS_XFLAG_PROJINHERIT),
];

choices! {
    pub(in crate::kernel) enum FileRequest {
        modelled: [
            FIONREAD, FIGETBSZ, FS_IOC_GETFLAGS, FS_IOC_GETVERSION, FS_IOC_SETFLAGS, FS_IOC_FSGETXATTR, FS_IOC_FIEMAP,
            FICLONE, FICLONERANGE,
        ],
        refused: [FIOQSIZE],
    }
}

impl Inode {
    fn settable_flags(&self) -> u32 {
        match (self.mount, self.file_type()) {
            (Mount::Disk, S_IFDIR) => DIRECTORY_FLAGS,
            (Mount::Disk, S_IFREG) => FILE_FLAGS,
            _ => COMMON_FLAGS,
        }
    }

    pub(super) fn inherit_flags(&mut self, directory: &Inode) {
        self.flags = directory.flags & self.settable_flags() & !FS_TOPDIR_FL;
    }

    /// Returns the flags of `open` that apply to every write to this file.
    pub(super) fn implied_status(&self) -> i32 {
        if self.flags & FS_SYNC_FL == 0 { 0 } else { O_SYNC }
    }
}

impl FileCall<'_> {
    pub(in crate::kernel) fn file_request(
        &mut self,
        object: ObjectId,
        request: u32,
        argument: usize,
    ) -> CallResult {
        let request = FileRequest::decode(request as usize)?;
        let id = self.open_inode(object)?.inode;
        let Inode { mount, flags, .. } = *self.files.inode(id);
        match (request, mount) {
            (FileRequest::FIONREAD, _) => {
                let (position, length) = self.file_cursor(object).map_err(|_| Errno(ENOTTY))?;
                self.caller.put_value(argument, length.wrapping_sub(position) as i32)
            }
            (FileRequest::FIGETBSZ, _) => self.caller.put_value(argument, PAGE as u32),
            (FileRequest::FICLONE, _) => self.clone_file(argument as i32, object),
            (FileRequest::FICLONERANGE, _) => {
                let [source, ..] = self.caller.get::<[i64; 4]>(argument)?;
                self.clone_file(source as i32, object)
            }
            (FileRequest::FS_IOC_FIEMAP, Mount::Disk) => self.map_extents(id, argument),
            (FileRequest::FS_IOC_FIEMAP, _) => Err(Errno(EOPNOTSUPP)),
            // Inode numbers are not reused, so all inodes of a disk are of one generation.
            (FileRequest::FS_IOC_GETVERSION, Mount::Disk) => {
                self.caller.put_value(argument, self.files.salt as u32)
            }
            (FileRequest::FS_IOC_GETVERSION, _) | (_, Mount::Proc | Mount::Sys | Mount::Terminals) => {
                Err(Errno(ENOTTY))
            }
            (FileRequest::FS_IOC_GETFLAGS, Mount::Disk) => {
                self.caller.put_value(argument, flags | FS_EXTENT_FL)
            }
            (FileRequest::FS_IOC_GETFLAGS, _) => self.caller.put_value(argument, flags),
            (FileRequest::FS_IOC_SETFLAGS, _) => self.set_inode_flags(id, argument),
            (FileRequest::FS_IOC_FSGETXATTR, _) => self.caller.put_struct(argument, |to: &mut fsxattr| {
                to.fsx_xflags =
                    EXTENDED_FLAGS.iter().filter(|(flag, _)| flags & flag != 0).map(|(_, bit)| bit).sum();
            }),
        }?;
        Ok(0)
    }

    fn set_inode_flags(&mut self, id: InodeId, from: usize) -> CallResult<()> {
        let inode = self.files.inode(id);
        let is_on_disk = inode.mount == Mount::Disk;
        let flags = self.caller.get_u32(from)? & if is_on_disk { !LAYOUT_FLAGS } else { !0 };
        self.files.check_writable_mount(id)?;
        inode.check_owner(self.caller.credentials())?;
        if flags & (FS_IMMUTABLE_FL | FS_APPEND_FL) != 0 || (is_on_disk && flags & FS_JOURNAL_DATA_FL != 0) {
            return Err(Errno(EPERM));
        }
        if flags & !inode.settable_flags() != 0 {
            return Err(Errno(EOPNOTSUPP));
        }
        self.commit_point(false)?;
        self.change_inode(id).flags = flags;
        Ok(())
    }

    /// Makes the entries of a directory durable, if its flags ask for that after each change.
    pub(super) fn sync_if_flagged(&mut self, directory: InodeId) {
        if self.files.inode(directory).flags & (FS_SYNC_FL | FS_DIRSYNC_FL) != 0
            && self.files.is_on_disk(directory)
        {
            let before = self.files.names.clock;
            let request =
                SyncRequest { inode: Some(directory), bytes: WHOLE_FILE, is_data_only: false, before };
            self.files.names.sync(&request, 0, self.cluster.files.crash_rules);
        }
    }

    /// Always fails, because ext4 shares no blocks. From the error, `cp` decides whether to copy instead.
    fn clone_file(&mut self, source: i32, target: ObjectId) -> CallResult<()> {
        let source = self.caller.object_id(source)?;
        let may_read = self.objects.get(source)?.is_readable();
        let may_write =
            self.objects.get(target).is_ok_and(|open| open.is_writable() && open.flags & O_APPEND == 0);
        let inodes = [source, target].map(|id| Some(self.files.inode(self.files.inode_of_object(id)?)));
        let [Some(from), Some(to)] = inodes else { return Err(Errno(EXDEV)) };
        Err(Errno(match (from.file_type(), to.file_type()) {
            _ if from.mount != to.mount => EXDEV,
            (S_IFDIR, _) | (_, S_IFDIR) => EISDIR,
            (S_IFREG, S_IFREG) if may_read && may_write => EOPNOTSUPP,
            (S_IFREG, S_IFREG) => EBADF,
            _ => EINVAL,
        }))
    }

    /// Fills a `struct fiemap`, which neither libc nor linux-raw-sys has.
    fn map_extents(&mut self, id: InodeId, address: usize) -> CallResult<()> {
        let [start, length] = self.caller.get::<[u64; 2]>(address)?;
        let counts_at = address + size_of::<[u64; 2]>();
        let [flags, _, room, reserved] = self.caller.get::<[u32; 4]>(counts_at)?;
        if length == 0 {
            return Err(Errno(EINVAL));
        }
        if start >= LONGEST_FILE {
            return Err(Errno(EFBIG));
        }
        if flags & !FIEMAP_FLAG_SYNC != 0 {
            self.caller.put_value(counts_at, flags & !FIEMAP_FLAG_SYNC)?;
            return Err(Errno(EBADR));
        }
        self.collect_mapped(id, WHOLE_FILE);
        let extents = match self.files.inode(id).kind {
            InodeKind::File => self.files.store.extents(id),
            _ => vec![(0..self.files.size(id).div_ceil(PAGE), true)],
        };
        let wanted = pages_of(&(start..start.saturating_add(length).min(LONGEST_FILE)));
        let found = extents.iter().filter(|(pages, _)| pages.start < wanted.end && wanted.start < pages.end);
        let count = found.clone().count() as u32;
        let mut to = counts_at + size_of::<[u32; 4]>();
        for extent @ (pages, is_written) in found.take(room as usize) {
            let state = if *is_written { 0 } else { FIEMAP_EXTENT_UNWRITTEN };
            let last = if Some(extent) == extents.last() { FIEMAP_EXTENT_LAST } else { 0 };
            let offset = pages.start * PAGE;
            // No program can open the disk, so a place only has to differ from those of other files.
            let place = (id as u64 + 1).wrapping_mul(LONGEST_FILE + PAGE) | offset;
            let record = [offset, place, pages.end * PAGE - offset, 0, 0, state | last, 0];
            self.caller.put_value(to, record)?;
            to += size_of_val(&record);
        }
        self.caller
            .put_value(counts_at, [flags, if room == 0 { count } else { count.min(room) }, room, reserved])
    }
}

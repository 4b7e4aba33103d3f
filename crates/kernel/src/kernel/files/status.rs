//! The calls that report on a file: `stat`, `statx`, `statfs` and `access`.

use super::inodes::{CharacterDevice, FileTimes, InodeKind, Mount, SECOND};
use super::paths::{PathArgument, ResolvedFile};
use super::shared::{VOLUMES, is_shared, without_mount};
use super::{FileCall, InodeId, file_calls};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, Fd, Unsigned, flags};
use crate::kernel::settings::container::FileOwner;
use crate::platform::PAGE;
use libc::*;

flags! {
    struct StatFlags {
        modelled: [AT_SYMLINK_NOFOLLOW, AT_EMPTY_PATH],
        ignored: [AT_NO_AUTOMOUNT | AT_STATX_FORCE_SYNC | AT_STATX_DONT_SYNC => "all file systems are local and mounted"],
        otherwise: EINVAL,
    }
    struct AccessWanted { modelled: [R_OK, W_OK, X_OK], otherwise: EINVAL }
    struct AccessFlags {
        modelled: [AT_SYMLINK_NOFOLLOW, AT_EMPTY_PATH, AT_EACCESS],
        otherwise: EINVAL,
    }
}

file_calls! { |call|
    SYS_stat(path: Address, to: Address) => call.status_at((AT_FDCWD, path), 0, to);
    SYS_lstat(path: Address, to: Address) => call.status_at((AT_FDCWD, path), AT_SYMLINK_NOFOLLOW, to);
    SYS_fstat(fd: Fd, to: Address) => call.put_status(call.files.file_of(call.caller.path_object_id(fd)?), to);
    SYS_newfstatat(fd: Fd, path: Address, to: Address, flags: StatFlags) => call.status_at((fd, path), flags.bits(), to);
    /// `stx_mask` reports the basic fields, the mount, and on request the time of birth and the alignment of `O_DIRECT`.
    SYS_statx(fd: Fd, path: Address, flags: StatFlags, mask: Unsigned, to: Address) =>
        call.extended_status((fd, path), flags, mask, to);
    SYS_statfs(path: Address, to: Address) => call.find((AT_FDCWD, path), 0).and_then(|file| call.mount_status(file, to));
    SYS_access(path: Address, wanted: AccessWanted) => call.access((AT_FDCWD, path), wanted, 0);
    SYS_faccessat(fd: Fd, path: Address, wanted: AccessWanted) => call.access((fd, path), wanted, 0);
    SYS_faccessat2(fd: Fd, path: Address, wanted: AccessWanted, flags: AccessFlags) =>
        call.access((fd, path), wanted, flags.bits());
}

/// The unit of `st_blocks`, and the alignment that `O_DIRECT` needs.
const SECTOR: u32 = 512;
/// The length from which the text of a symbolic link needs a block on ext4.
const LONG_LINK: u64 = 60;
/// The flags of an inode that `statx` reports, under the same bits.
const REPORTED_FLAGS: u64 =
    (STATX_ATTR_COMPRESSED | STATX_ATTR_IMMUTABLE | STATX_ATTR_APPEND | STATX_ATTR_NODUMP) as u64;
/// The device number of the objects that are in no directory.
pub(super) const ANONYMOUS_DEVICE: u64 = 14;

/// The lowest number of a shared inode. Those of a node's own disk are below it, and those of its image above.
const FIRST_SHARED: usize = 1 << 29;

/// Returns the number that programs see. The root has 2, as on ext4.
pub(in crate::kernel) fn inode_number(inode: InodeId) -> u64 {
    (if is_shared(inode) { without_mount(inode) - VOLUMES + FIRST_SHARED } else { inode + 2 }) as u64
}

#[derive(Default)]
struct FileStatus {
    device: u64,
    number: u64,
    mode: u32,
    links: u32,
    owner: FileOwner,
    /// The device that a device file stands for.
    special: u64,
    size: u64,
    sectors: u64,
    times: FileTimes,
}

/// Returns the seconds and the nanoseconds of a time.
fn split_time(time: i128) -> (i64, i64) {
    (time.div_euclid(SECOND) as i64, time.rem_euclid(SECOND) as i64)
}

fn device_number(device: CharacterDevice) -> u64 {
    match device {
        CharacterDevice::Terminal(device) => device.number(),
        CharacterDevice::Null => makedev(1, 3),
        CharacterDevice::Zero => makedev(1, 5),
        CharacterDevice::Full => makedev(1, 7),
        CharacterDevice::Random => makedev(1, 8),
        CharacterDevice::Urandom => makedev(1, 9),
        // This major number is reserved for local use.
        CharacterDevice::Console(console) => makedev(240, console as u32),
    }
}

impl super::NodeFiles {
    /// Returns `st_dev` and `st_ino`.
    pub(in crate::kernel) fn device_and_number(&self, id: super::InodeId) -> (u64, u64) {
        (self.device(id), inode_number(id))
    }
}

impl FileCall<'_> {
    fn file_status(&mut self, file: ResolvedFile) -> FileStatus {
        let id = match file {
            ResolvedFile::Inode(inode) => inode,
            ResolvedFile::Anonymous(id) => {
                let number = self.objects.object_inode_number(id);
                let (mode, times) = self.anonymous_metadata(id);
                // The only device without an inode is the standard input.
                let special = if mode & S_IFMT == S_IFCHR { device_number(CharacterDevice::Null) } else { 0 };
                return FileStatus {
                    device: ANONYMOUS_DEVICE,
                    special,
                    number,
                    mode,
                    links: 1,
                    owner: self.owner_of(file),
                    times,
                    ..FileStatus::default()
                };
            }
        };
        self.generate(id);
        let links = match self.files.is_directory(id) && !self.files.is_removed(id) {
            // Like overlayfs, it does not count what it has not read.
            true if self.files.is_lazy(id) => 1,
            true => 2 + self.count_subdirectories(id) as u32,
            false => self.files.names.links(id),
        };
        let (inode, size) = (self.files.inode(id), self.files.size(id));
        let sectors = match inode.kind {
            InodeKind::File => self.files.store.sectors(id),
            InodeKind::Link(_) if size < LONG_LINK => 0,
            _ => size.next_multiple_of(PAGE as u64) / u64::from(SECTOR),
        };
        FileStatus {
            device: self.files.device(id),
            number: inode_number(id) + self.files.inode_offset,
            mode: inode.file_type() | inode.permissions,
            links,
            owner: self.files.visible_owner(inode),
            special: if let InodeKind::Device(device) = inode.kind { device_number(device) } else { 0 },
            size,
            sectors,
            times: inode.times,
        }
    }

    fn count_subdirectories(&mut self, directory: super::InodeId) -> usize {
        if self.files.inode(directory).mount != Mount::Disk {
            return self
                .children(directory)
                .iter()
                .filter(|(_, child)| self.files.is_directory(*child))
                .count();
        }
        // An interpreter examines each directory of its path at each import, so the names are not copied.
        self.files.populate(directory);
        self.files.names.entries(directory).filter(|(_, child)| self.files.is_directory(*child)).count()
    }

    /// Like [`find`](Self::find), but with `AT_EMPTY_PATH` a null pointer counts as an empty path.
    fn find_for_status(&mut self, (fd, path): PathArgument, flags: i32) -> CallResult<ResolvedFile> {
        let path = if path == 0 && flags & AT_EMPTY_PATH != 0 { Vec::new() } else { self.get_path(path)? };
        let file = self.find_path(fd, &path, flags)?;
        if !path.is_empty() {
            self.note_examined(&path, file);
        }
        Ok(file)
    }

    fn status_at(&mut self, path: PathArgument, flags: i32, to: usize) -> CallResult {
        let file = self.find_for_status(path, flags)?;
        self.put_status(file, to)
    }

    fn put_status(&mut self, file: ResolvedFile, to: usize) -> CallResult {
        let status = self.file_status(file);
        self.caller.put_struct(to, |to: &mut stat| {
            to.st_dev = status.device;
            to.st_ino = status.number;
            to.st_nlink = status.links.into();
            to.st_mode = status.mode;
            to.st_uid = status.owner.user;
            to.st_gid = status.owner.group;
            to.st_rdev = status.special;
            to.st_size = status.size as i64;
            to.st_blksize = PAGE as i64;
            to.st_blocks = status.sectors as i64;
            (to.st_atime, to.st_atime_nsec) = split_time(status.times.accessed);
            (to.st_mtime, to.st_mtime_nsec) = split_time(status.times.modified);
            (to.st_ctime, to.st_ctime_nsec) = split_time(status.times.changed);
        })?;
        Ok(0)
    }

    fn extended_status(&mut self, path: PathArgument, flags: StatFlags, mask: u32, to: usize) -> CallResult {
        if mask & STATX__RESERVED as u32 != 0 || flags.bits() & AT_STATX_SYNC_TYPE == AT_STATX_SYNC_TYPE {
            return Err(Errno(EINVAL));
        }
        let file = self.find_for_status(path, flags.bits())?;
        let status = self.file_status(file);
        let optional = match file.inode().map(|inode| self.files.inode(inode).mount) {
            Some(Mount::Disk) if status.mode & S_IFMT == S_IFREG => STATX_BTIME | STATX_DIOALIGN,
            Some(Mount::Disk | Mount::Memory) => STATX_BTIME,
            _ => 0,
        };
        let mask = STATX_BASIC_STATS | STATX_MNT_ID | mask & optional;
        let alignment = if mask & STATX_DIOALIGN != 0 { SECTOR } else { 0 };
        let flags = file.inode().map_or(0, |inode| self.files.inode(inode).flags);
        let set_time = |to: &mut statx_timestamp, time| {
            let (seconds, nanos) = split_time(time);
            to.tv_sec = seconds;
            to.tv_nsec = nanos as u32;
        };
        self.caller.put_struct(to, |to: &mut statx| {
            to.stx_mask = mask;
            to.stx_attributes = u64::from(flags) & REPORTED_FLAGS;
            to.stx_attributes_mask = if optional == 0 { 0 } else { REPORTED_FLAGS };
            to.stx_blksize = PAGE as u32;
            to.stx_nlink = status.links;
            to.stx_uid = status.owner.user;
            to.stx_gid = status.owner.group;
            to.stx_mode = status.mode as u16;
            to.stx_ino = status.number;
            to.stx_size = status.size;
            to.stx_blocks = status.sectors;
            set_time(&mut to.stx_atime, status.times.accessed);
            set_time(&mut to.stx_btime, status.times.created);
            set_time(&mut to.stx_ctime, status.times.changed);
            set_time(&mut to.stx_mtime, status.times.modified);
            to.stx_rdev_major = major(status.special);
            to.stx_rdev_minor = minor(status.special);
            to.stx_dev_major = major(status.device);
            to.stx_dev_minor = minor(status.device);
            to.stx_mnt_id = file.inode().map_or(status.device, |inode| self.files.mount_id(inode));
            to.stx_dio_mem_align = alignment;
            to.stx_dio_offset_align = alignment;
        })?;
        Ok(0)
    }

    fn access(&mut self, path: PathArgument, wanted: AccessWanted, flags: i32) -> CallResult {
        if flags & AT_EACCESS == 0 {
            let real = self.caller.credentials().as_real_user();
            let own = std::mem::replace(self.caller.credentials_mut(), real);
            let result = self.access(path, wanted, flags | AT_EACCESS);
            *self.caller.credentials_mut() = own;
            return result;
        }
        match self.find(path, flags)? {
            ResolvedFile::Inode(inode) => {
                self.files.inode(inode).check_access(self.caller.credentials(), wanted.bits())?;
                if wanted.has(W_OK) {
                    self.files.check_writable_mount(inode)?;
                }
                Ok(0)
            }
            ResolvedFile::Anonymous(id) if wanted.has(!(self.anonymous_metadata(id).0 >> 6)) => {
                Err(Errno(EACCES))
            }
            ResolvedFile::Anonymous(_) => Ok(0),
        }
    }
}

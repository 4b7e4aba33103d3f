//! The calls that change the permissions, the owner, the times, the seals or, by its path, the length of a file.

use super::inodes::{FileTimes, Inode, InodeKind, Mount, SECOND};
use super::paths::{PathArgument, ResolvedFile};
use super::{FileCall, InodeId, NodeFiles, file_calls};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{Address, CallArgument, Fd, Offset, Unsigned, flags};
use crate::kernel::credentials::KEEP_ID;
use crate::kernel::settings::container::FileOwner;
use libc::*;
use linux_raw_sys::general::{CAP_CHOWN, CAP_FSETID};

flags! {
    struct PathFlags { modelled: [AT_SYMLINK_NOFOLLOW, AT_EMPTY_PATH], otherwise: EINVAL }
    pub(in crate::kernel) struct FileSeals {
        modelled: [F_SEAL_SEAL, F_SEAL_SHRINK, F_SEAL_GROW, F_SEAL_WRITE, F_SEAL_FUTURE_WRITE],
        refused: [F_SEAL_EXEC],
        otherwise: EINVAL,
    }
}

file_calls! { |call|
    SYS_umask(mask: Unsigned) => Ok(std::mem::replace(&mut call.caller.process.umask, mask & 0o777).into());
    SYS_chmod(path: Address, mode: Unsigned) => call.find((AT_FDCWD, path), 0).and_then(|file| call.set_mode(file, mode));
    SYS_fchmod(fd: Fd, mode: Unsigned) => call.set_mode(call.open_file(fd)?, mode);
    SYS_fchmodat(fd: Fd, path: Address, mode: Unsigned) =>
        call.find((fd, path), 0).and_then(|file| call.set_mode(file, mode));
    SYS_fchmodat2(fd: Fd, path: Address, mode: Unsigned, flags: PathFlags) =>
        call.find((fd, path), flags.bits()).and_then(|file| call.set_mode(file, mode));
    SYS_chown(path: Address, user: Unsigned, group: Unsigned) =>
        call.find((AT_FDCWD, path), 0).and_then(|file| call.set_owner(file, [user, group]));
    SYS_lchown(path: Address, user: Unsigned, group: Unsigned) =>
        call.find((AT_FDCWD, path), AT_SYMLINK_NOFOLLOW).and_then(|file| call.set_owner(file, [user, group]));
    SYS_fchown(fd: Fd, user: Unsigned, group: Unsigned) => call.set_owner(call.open_file(fd)?, [user, group]);
    SYS_fchownat(fd: Fd, path: Address, user: Unsigned, group: Unsigned, flags: PathFlags) =>
        call.find((fd, path), flags.bits()).and_then(|file| call.set_owner(file, [user, group]));
    SYS_utimensat(fd: Fd, path: Address, times: Address, flags: PathFlags) =>
        call.set_times((fd, path), flags.bits(), times, TimeLayout::Timespec);
    SYS_futimesat(fd: Fd, path: Address, times: Address) => call.set_times((fd, path), 0, times, TimeLayout::Timeval);
    SYS_utimes(path: Address, times: Address) => call.set_times((AT_FDCWD, path), 0, times, TimeLayout::Timeval);
    SYS_utime(path: Address, times: Address) => call.set_times((AT_FDCWD, path), 0, times, TimeLayout::Seconds);
    SYS_truncate(path: Address, length: Offset) => call.truncate_path(path, length);
}

/// The earliest and the latest second that ext4 can store.
const TIME_LIMITS: [i128; 2] = [i32::MIN as i128, i32::MAX as i128 + (3 << 32)];

#[derive(Clone, Copy, PartialEq, Eq)]
enum TimeLayout {
    Timespec,
    Timeval,
    Seconds,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TimeChange {
    Keep,
    Now,
    To(i128),
}

impl NodeFiles {
    fn sealable(&self, id: ObjectId) -> CallResult<InodeId> {
        let is_in_memory = |inode: &InodeId| {
            matches!(self.inode(*inode), Inode { mount: Mount::Memory, kind: InodeKind::File, .. })
        };
        self.inode_of_object(id).filter(is_in_memory).ok_or(Errno(EINVAL))
    }

    pub(in crate::kernel) fn seals(&self, id: ObjectId) -> CallResult {
        Ok(self.inode(self.sealable(id)?).seals.into())
    }

    /// Checks that the seals of a file allow it this length and, if `writes`, other contents.
    pub(super) fn check_seals(&self, inode: InodeId, length: u64, writes: bool) -> CallResult<()> {
        let seals = self.inode(inode).seals;
        let is_broken = (writes && seals & (F_SEAL_WRITE | F_SEAL_FUTURE_WRITE) != 0)
            || (seals & F_SEAL_GROW != 0 && length > self.size(inode))
            || (seals & F_SEAL_SHRINK != 0 && length < self.size(inode));
        if is_broken { Err(Errno(EPERM)) } else { Ok(()) }
    }
}

impl FileCall<'_> {
    /// Returns an inode when its metadata may change.
    pub(super) fn commit_metadata(&mut self, inode: InodeId) -> CallResult<&mut Inode> {
        self.files.check_writable_mount(inode)?;
        self.commit_point(false)?;
        self.notify_use(inode, IN_ATTRIB);
        Ok(self.change_inode(inode))
    }

    /// Returns the mode and the times of an object that is in no directory.
    pub(super) fn anonymous_metadata(&self, id: ObjectId) -> (u32, FileTimes) {
        let mode = self.objects.object_mode(id);
        match self.files.program.anonymous.get(&self.objects.object_inode_number(id)) {
            Some(inode) => (mode & S_IFMT | inode.permissions, inode.times),
            None => (mode, FileTimes::at(self.files.formatted_at)),
        }
    }

    /// Like [`Self::commit_metadata`], but also for a pipe or a socket. No crash leaves those, so they change at once.
    fn change_metadata(&mut self, file: ResolvedFile) -> CallResult<&mut Inode> {
        let id = match file {
            ResolvedFile::Inode(inode) => return self.commit_metadata(inode),
            ResolvedFile::Anonymous(id) => id,
        };
        let mode = self.objects.object_mode(id);
        let kind = match mode & S_IFMT {
            // Objects such as eventfds share one inode.
            0 => return Err(Errno(EOPNOTSUPP)),
            S_IFSOCK => InodeKind::Socket,
            _ => InodeKind::Fifo,
        };
        let initial = Inode {
            owner: self.owner_of(file),
            ..Inode::new(kind, Mount::Memory, mode & !S_IFMT, self.files.formatted_at)
        };
        let inode =
            self.files.program.anonymous.entry(self.objects.object_inode_number(id)).or_insert(initial);
        inode.times.changed = self.caller.wall_clock().into();
        Ok(inode)
    }

    fn set_mode(&mut self, file: ResolvedFile, mode: u32) -> CallResult {
        if let Some(inode) = file.inode().map(|id| self.files.inode(id)) {
            if inode.file_type() == S_IFLNK {
                return Err(Errno(EOPNOTSUPP));
            }
            inode.check_owner(self.caller.credentials())?;
            if inode.mount == Mount::Proc
                || (inode.seals & F_SEAL_EXEC != 0 && (inode.permissions ^ mode) & 0o111 != 0)
            {
                return Err(Errno(EPERM));
            }
        }
        let who = self.caller.credentials();
        let may_set_group = who.is_in_group(self.owner_of(file).group) || who.can(CAP_FSETID);
        self.change_metadata(file)?.permissions = mode & 0o7777 & if may_set_group { !0 } else { !S_ISGID };
        Ok(0)
    }

    /// Returns the owner of a file. A pipe or a socket counts as the caller's, unless that was changed.
    pub(super) fn owner_of(&self, file: ResolvedFile) -> FileOwner {
        let inode = match file {
            ResolvedFile::Inode(inode) => Some(self.files.inode(inode)),
            ResolvedFile::Anonymous(id) => {
                self.files.program.anonymous.get(&self.objects.object_inode_number(id))
            }
        };
        inode.map_or(self.caller.credentials().owner(), |inode| self.files.visible_owner(inode))
    }

    fn set_owner(&mut self, file: ResolvedFile, ids: [u32; 2]) -> CallResult {
        let former = self.owner_of(file);
        let [user, group] = ids.map(|id| (id != KEEP_ID).then_some(id));
        let owner = FileOwner { user: user.unwrap_or(former.user), group: group.unwrap_or(former.group) };
        let who = self.caller.credentials();
        let stays_own = [former.user, owner.user] == [who.user.for_files; 2]
            && (owner.group == former.group || who.is_in_group(owner.group));
        if ids != [KEEP_ID; 2] && !stays_own && !who.can(CAP_CHOWN) {
            return Err(Errno(EPERM));
        }
        let inode = self.change_metadata(file)?;
        inode.owner = owner;
        inode.drop_set_id_bits();
        Ok(0)
    }

    /// Reads the first or the second of a pair of times.
    fn get_time_change(&mut self, pair: usize, index: usize, layout: TimeLayout) -> CallResult<TimeChange> {
        let (seconds, fraction) = match layout {
            _ if pair == 0 => return Ok(TimeChange::Now),
            TimeLayout::Seconds => (self.caller.get::<[time_t; 2]>(pair)?[index], 0),
            TimeLayout::Timeval => {
                let time = self.caller.get::<[timeval; 2]>(pair)?[index];
                (time.tv_sec, time.tv_usec)
            }
            TimeLayout::Timespec => {
                let time = self.caller.get::<[timespec; 2]>(pair)?[index];
                (time.tv_sec, time.tv_nsec)
            }
        };
        let nanos = match (layout, fraction) {
            (TimeLayout::Timespec, UTIME_NOW) => return Ok(TimeChange::Now),
            (TimeLayout::Timespec, UTIME_OMIT) => return Ok(TimeChange::Keep),
            (TimeLayout::Timespec, 0..1_000_000_000) => fraction,
            (_, 0..1_000_000) => fraction * 1_000,
            _ => return Err(Errno(EINVAL)),
        };
        let [earliest, latest] = TIME_LIMITS.map(|seconds| seconds * SECOND);
        Ok(TimeChange::To((i128::from(seconds) * SECOND + i128::from(nanos)).clamp(earliest, latest)))
    }

    fn set_times(
        &mut self,
        (fd, path): PathArgument,
        flags: i32,
        pair: usize,
        layout: TimeLayout,
    ) -> CallResult {
        let changes = [self.get_time_change(pair, 0, layout)?, self.get_time_change(pair, 1, layout)?];
        let file = match path == 0 && fd != AT_FDCWD {
            _ if changes == [TimeChange::Keep; 2] => return Ok(0),
            true if flags != 0 => return Err(Errno(EINVAL)),
            true => self.open_file(fd)?,
            false => self.find((fd, path), flags)?,
        };
        if let Some(inode) = file.inode().map(|id| self.files.inode(id)) {
            inode.check_owner(self.caller.credentials()).or_else(|stop| {
                if changes == [TimeChange::Now; 2] {
                    inode.check_access(self.caller.credentials(), W_OK)
                } else {
                    Err(stop)
                }
            })?;
        }
        let times = &mut self.change_metadata(file)?.times;
        for (time, change) in [&mut times.accessed, &mut times.modified].into_iter().zip(changes) {
            match change {
                TimeChange::Keep => {}
                TimeChange::Now => *time = times.changed,
                TimeChange::To(given) => *time = given,
            }
        }
        Ok(0)
    }

    fn truncate_path(&mut self, path: usize, length: i64) -> CallResult {
        let length = u64::try_from(length).map_err(|_| Errno(EINVAL))?;
        let id = self.find((AT_FDCWD, path), 0)?.inode().ok_or(Errno(EINVAL))?;
        match self.files.inode(id).file_type() {
            S_IFREG => self.files.inode(id).check_access(self.caller.credentials(), W_OK)?,
            S_IFDIR => return Err(Errno(EISDIR)),
            _ if self.files.takes_assertions(ResolvedFile::Inode(id)) => return Ok(0),
            _ => return Err(Errno(EINVAL)),
        }
        self.copy_up(id)?;
        self.truncate_inode(id, length).map(|()| 0)
    }

    pub(in crate::kernel) fn add_seals(&mut self, id: ObjectId, word: usize) -> CallResult {
        if self.objects.get(id)?.flags & O_ACCMODE == O_RDONLY {
            return Err(Errno(EPERM));
        }
        let (seals, inode) = (FileSeals::decode(word)?, self.files.sealable(id)?);
        let held = &mut self.files.inode_mut(inode).seals;
        if *held & F_SEAL_SEAL != 0 {
            return Err(Errno(EPERM));
        }
        if seals.has(F_SEAL_WRITE) && self.caller.process.mappings.may_write_to(inode) {
            return Err(Errno(EBUSY));
        }
        *held |= seals.bits();
        Ok(0)
    }
}

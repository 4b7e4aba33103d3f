//! The calls that create, remove, rename and list the entries of directories.
//!
//! A call checks its names again after its commit point, because other threads have run in between. Where several
//! errors apply, the checks have the order of Linux.

use super::inodes::{InodeKind, LinkTarget, Mount};
use super::paths::{PathArgument, PathTarget, ResolveFlags};
use super::shared::is_shared;
use super::status::inode_number;
use super::store::WHOLE_FILE;
use super::{FileCall, InodeId, NodeFiles, file_calls};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{Address, Fd, Unsigned, flags};
use crate::kernel::{CallPhase, CallResult};
use crate::platform::sys_plain;
use libc::*;
use seedfast_boundary::random::Random;
use seedfast_boundary::requires;
use seedfast_sim::sorting::SharedSort;
use std::mem::offset_of;

flags! {
    struct UnlinkFlags { modelled: [AT_REMOVEDIR], otherwise: EINVAL }
    struct HardLinkFlags { modelled: [AT_SYMLINK_FOLLOW, AT_EMPTY_PATH], otherwise: EINVAL }
    struct RenameFlags { modelled: [RENAME_NOREPLACE, RENAME_EXCHANGE], refused: [RENAME_WHITEOUT], otherwise: EINVAL }
}

file_calls! { |call|
    SYS_mkdir(path: Address, mode: Unsigned) => call.make((AT_FDCWD, path), InodeKind::Directory, mode);
    SYS_mkdirat(fd: Fd, path: Address, mode: Unsigned) => call.make((fd, path), InodeKind::Directory, mode);
    SYS_mknod(path: Address, mode: Unsigned) => call.make((AT_FDCWD, path), special_kind(mode)?, mode);
    SYS_mknodat(fd: Fd, path: Address, mode: Unsigned) => call.make((fd, path), special_kind(mode)?, mode);
    SYS_symlink(text: Address, path: Address) => call.make_link(text, (AT_FDCWD, path));
    SYS_symlinkat(text: Address, fd: Fd, path: Address) => call.make_link(text, (fd, path));
    SYS_link(from: Address, to: Address) => call.link((AT_FDCWD, from), (AT_FDCWD, to), HardLinkFlags::default());
    SYS_linkat(from_fd: Fd, from: Address, to_fd: Fd, to: Address, flags: HardLinkFlags) =>
        call.link((from_fd, from), (to_fd, to), flags);
    SYS_unlink(path: Address) => call.remove((AT_FDCWD, path), false);
    SYS_rmdir(path: Address) => call.remove((AT_FDCWD, path), true);
    SYS_unlinkat(fd: Fd, path: Address, flags: UnlinkFlags) => call.remove((fd, path), flags.has(AT_REMOVEDIR));
    SYS_rename(from: Address, to: Address) => call.rename((AT_FDCWD, from), (AT_FDCWD, to), RenameFlags::default());
    SYS_renameat(from_fd: Fd, from: Address, to_fd: Fd, to: Address) =>
        call.rename((from_fd, from), (to_fd, to), RenameFlags::default());
    SYS_renameat2(from_fd: Fd, from: Address, to_fd: Fd, to: Address, flags: RenameFlags) =>
        call.rename((from_fd, from), (to_fd, to), flags);
    /// The seed decides the order of the entries.
    SYS_getdents64(fd: Fd, to: Address, room: Unsigned) => call.list(fd, to, room as usize);
}

/// Maximum number of names of a file, as on ext4.
const MOST_NAMES: u32 = 65_000;
/// The position behind the last entry of every directory.
const END_OF_DIRECTORY: u64 = i64::MAX as u64;

/// Returns what `mknod` creates. Devices need a privilege.
fn special_kind(mode: u32) -> CallResult<InodeKind> {
    match mode & S_IFMT {
        0 | S_IFREG => Ok(InodeKind::File),
        S_IFIFO => Ok(InodeKind::Fifo),
        S_IFSOCK => Ok(InodeKind::Socket),
        S_IFCHR | S_IFBLK | S_IFDIR => Err(Errno(EPERM)),
        _ => Err(Errno(EINVAL)),
    }
}

/// Returns the position of a name in its directory, behind `.` and `..`. As on ext4 it is a hash, so that it stays
/// valid while other entries come and go.
fn position_of(name: &[u8], salt: u64) -> u64 {
    let word = |chunk: &[u8]| chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    2 + (name.chunks(8).fold(salt, |hash, chunk| Random::from_seed(hash ^ word(chunk)).next()) >> 2)
}

impl NodeFiles {
    /// Whether the changes of an inode go to the node's own disk.
    pub(super) fn is_on_disk(&self, inode: InodeId) -> bool {
        if is_shared(inode) { self.store.is_writer_of(inode) } else { self.inode(inode).mount == Mount::Disk }
    }

    /// Whether a directory is `ancestor` or lies below it.
    fn is_within(&self, directory: InodeId, ancestor: InodeId) -> bool {
        let parent = |directory: &InodeId| self.names.entry_of(*directory).map(|entry| entry.0);
        self.is_directory(ancestor)
            && std::iter::successors(Some(directory), parent).any(|above| above == ancestor)
    }
}

impl FileCall<'_> {
    fn check_changeable(&self, directory: InodeId) -> CallResult<()> {
        if self.files.is_removed(directory) {
            return Err(Errno(ENOENT));
        }
        self.files.check_writable_mount(directory)?;
        let inode = self.files.inode(directory);
        inode.check_access(self.caller.credentials(), W_OK | X_OK)?;
        if matches!(inode.mount, Mount::Disk | Mount::Memory) { Ok(()) } else { Err(Errno(EPERM)) }
    }

    /// Checks that an inode can be taken from a directory.
    fn check_detachable(&self, directory: InodeId, inode: InodeId) -> CallResult<()> {
        self.check_changeable(directory)?;
        if self.files.inode(directory).permissions & S_ISVTX != 0 {
            let owns = |inode| self.files.inode(inode).check_owner(self.caller.credentials());
            owns(directory).or(owns(inode))?;
        }
        // What is read-only in a writable directory is a mount point.
        self.files.check_writable_mount(inode).or(Err(Errno(EBUSY)))?;
        if self.files.is_same_mount(directory, inode) { Ok(()) } else { Err(Errno(EBUSY)) }
    }

    /// Returns when an entry may be added to a directory.
    fn prepare_entry(&mut self, directory: InodeId) -> CallResult<()> {
        self.check_changeable(directory)?;
        self.check_not_detached(directory)?;
        self.commit_point(self.files.is_on_disk(directory))
    }

    /// Sets the inodes of entries atomically. `None` removes an entry.
    fn set_entries(&mut self, entries: &[(&PathTarget, Option<InodeId>)]) {
        requires!("files", self.caller.call.phase != CallPhase::New, "names change before the commit point");
        let changes = entries.iter().map(|(target, inode)| (target.entry(), *inode));
        if self.files.is_on_disk(entries[0].0.directory) {
            self.files.names.change(changes.collect());
        } else {
            // Of a rename, the new name counts.
            let (target, inode) = entries.iter().find(|(_, inode)| inode.is_some()).unwrap_or(&entries[0]);
            self.files.note_spared_entry(target, *inode);
            changes.for_each(|(entry, inode)| _ = self.files.names.set(&entry, inode));
            self.files.persist_for_writer(entries[0].0.directory, &WHOLE_FILE);
        }
        for (target, _) in entries {
            self.touch(target.directory);
            self.sync_if_flagged(target.directory);
            self.report_change(|files| files.names.path_of_entry(&target.entry()));
            if let Some(former) = target.inode {
                self.change_inode(former).former_entry = Some(target.entry());
                self.files.reclaim_if_unused(former);
            }
        }
        self.notify_entries(entries);
    }

    /// Creates an inode for a directory, without an entry.
    pub(super) fn allocate_inode(
        &mut self,
        directory: InodeId,
        kind: InodeKind,
        mode: u32,
    ) -> CallResult<InodeId> {
        self.prepare_entry(directory)?;
        let volume = self.files.volume_for_inode(directory, &kind)?;
        let now = self.caller.wall_clock().into();
        let inode = self.files.inode(directory).new_entry(
            kind,
            self.caller.credentials().owner(),
            mode,
            self.caller.process.umask,
            now,
        );
        let inode = self.files.add_inode_for(directory, inode);
        self.files.store.create(inode, volume);
        Ok(inode)
    }

    fn check_vacant(target: &PathTarget, is_for_directory: bool) -> CallResult<()> {
        match target.inode {
            Some(_) => Err(Errno(EEXIST)),
            None if target.has_slash && !is_for_directory => Err(Errno(ENOENT)),
            None => Ok(()),
        }
    }

    pub(super) fn create(&mut self, target: &PathTarget, kind: InodeKind, mode: u32) -> CallResult<InodeId> {
        Self::check_vacant(target, matches!(kind, InodeKind::Directory))?;
        let inode = self.allocate_inode(target.directory, kind, mode)?;
        self.set_entries(&[(target, Some(inode))]);
        self.files.protect_runtime_cache(inode);
        if is_shared(inode)
            && super::leftovers::is_pid_file(&target.name)
            && self.files.inode(inode).file_type() == S_IFREG
        {
            self.files.shared.pid_files.push(inode);
        }
        Ok(inode)
    }

    fn make(&mut self, path: PathArgument, kind: InodeKind, mode: u32) -> CallResult {
        let target = self.look_up(path)?;
        self.create(&target, kind, mode).map(|_| 0)
    }

    fn make_link(&mut self, text: usize, path: PathArgument) -> CallResult {
        match self.get_path(text)? {
            text if text.is_empty() => Err(Errno(ENOENT)),
            text => self.make(path, InodeKind::Link(LinkTarget::Path(text.into())), 0),
        }
    }

    /// Creates the file of a Unix socket, for `bind`.
    pub(in crate::kernel) fn create_socket_file(
        &mut self,
        socket: ObjectId,
        path: &[u8],
    ) -> CallResult<InodeId> {
        // Here Linux applies the umask even under a default ACL.
        let mode = self.anonymous_metadata(socket).0 & !self.caller.process.umask;
        match self.resolve_path(AT_FDCWD, path, false, ResolveFlags::default())? {
            PathTarget { inode: Some(_), .. } => Err(Errno(EADDRINUSE)),
            target => self.create(&target, InodeKind::Socket, mode),
        }
    }

    /// Returns the file of a Unix socket, for `connect`.
    pub(in crate::kernel) fn find_socket_file(&mut self, path: &[u8]) -> CallResult<InodeId> {
        let id = self.find_path(AT_FDCWD, path, 0)?.inode().ok_or(Errno(ECONNREFUSED))?;
        let inode = self.files.inode(id);
        inode.check_access(self.caller.credentials(), W_OK)?;
        if inode.file_type() == S_IFSOCK { Ok(id) } else { Err(Errno(ECONNREFUSED)) }
    }

    fn link(&mut self, from: PathArgument, to: PathArgument, flags: HardLinkFlags) -> CallResult {
        let following = if flags.has(AT_SYMLINK_FOLLOW) { 0 } else { AT_SYMLINK_NOFOLLOW };
        let (file, target) = (self.find(from, flags.bits() | following)?, self.look_up(to)?);
        Self::check_vacant(&target, false)?;
        let inode = file
            .inode()
            .filter(|inode| self.files.is_same_mount(*inode, target.directory))
            .ok_or(Errno(EXDEV))?;
        self.files.check_writable_mount(target.directory)?;
        self.files.check_writable_mount(inode).or(Err(Errno(EXDEV)))?;
        // This is the rule of `fs.protected_hardlinks`.
        let linked = self.files.inode(inode);
        let is_plain = linked.file_type() == S_IFREG && self.files.granted_ids(inode) == [None; 2];
        if !is_plain || linked.check_access(self.caller.credentials(), R_OK | W_OK).is_err() {
            linked.check_owner(self.caller.credentials())?;
        }
        match self.files.names.links(inode) {
            _ if self.files.is_directory(inode) => return Err(Errno(EPERM)),
            0 if !self.files.inode(inode).is_linkable => return Err(Errno(ENOENT)),
            MOST_NAMES => return Err(Errno(EMLINK)),
            _ => self.prepare_entry(target.directory)?,
        }
        self.change_inode(inode).is_linkable = false;
        self.set_entries(&[(&target, Some(inode))]);
        Ok(0)
    }

    /// Checks that an inode can be removed or replaced by a call that expects a directory, or anything else.
    fn check_removable(
        &mut self,
        directory: InodeId,
        inode: InodeId,
        expects_directory: bool,
    ) -> CallResult<()> {
        self.check_detachable(directory, inode)?;
        match (self.files.is_directory(inode), expects_directory) {
            (true, false) => Err(Errno(EISDIR)),
            (false, true) => Err(Errno(ENOTDIR)),
            (true, true) if !self.children(inode).is_empty() => Err(Errno(ENOTEMPTY)),
            _ => Ok(()),
        }
    }

    fn remove(&mut self, path: PathArgument, is_directory: bool) -> CallResult {
        let target = self.look_up(path)?;
        let inode = target.inode.ok_or(Errno(ENOENT))?;
        match &target.name[..] {
            b"" if is_directory => return Err(Errno(EBUSY)),
            b"." if is_directory => return Err(Errno(EINVAL)),
            b".." if is_directory => return Err(Errno(ENOTEMPTY)),
            _ if target.has_slash && !self.files.is_directory(inode) => return Err(Errno(ENOTDIR)),
            _ => self.check_removable(target.directory, inode, is_directory)?,
        }
        self.commit_point(false)?;
        self.set_entries(&[(&target, None)]);
        Ok(0)
    }

    fn rename(&mut self, from: PathArgument, to: PathArgument, flags: RenameFlags) -> CallResult {
        let (exchanges, keeps) = (flags.has(RENAME_EXCHANGE), flags.has(RENAME_NOREPLACE));
        let fail_if = |is_wrong: bool, error| if is_wrong { Err(Errno(error)) } else { Ok(()) };
        fail_if(exchanges && keeps, EINVAL)?;
        let (from, to) = (self.look_up(from)?, self.look_up(to)?);
        fail_if(!self.files.is_same_mount(from.directory, to.directory), EXDEV)?;
        fail_if(!from.is_ordinary(), EBUSY)?;
        fail_if(!to.is_ordinary(), if keeps { EEXIST } else { EBUSY })?;
        let moved = from.inode.ok_or(Errno(ENOENT))?;
        fail_if(keeps && to.inode.is_some(), EEXIST)?;
        let returned = if exchanges { Some(to.inode.ok_or(Errno(ENOENT))?) } else { None };
        fail_if(self.files.is_within(to.directory, moved), EINVAL)?;
        let replaces_ancestor =
            to.inode.is_some_and(|replaced| self.files.is_within(from.directory, replaced));
        fail_if(replaces_ancestor, if exchanges { EINVAL } else { ENOTEMPTY })?;
        let moves_directory = self.files.is_directory(moved);
        fail_if(from.has_slash && !moves_directory, ENOTDIR)?;
        fail_if(to.has_slash && !self.files.is_directory(returned.unwrap_or(moved)), ENOTDIR)?;
        if to.inode == from.inode {
            return Ok(0);
        }
        self.check_detachable(from.directory, moved)?;
        match to.inode {
            Some(other) if exchanges => self.check_detachable(to.directory, other)?,
            Some(replaced) => self.check_removable(to.directory, replaced, moves_directory)?,
            None => {}
        }
        if moves_directory && from.directory != to.directory {
            // Its entry `..` changes.
            self.files.inode(moved).check_access(self.caller.credentials(), W_OK)?;
        }
        self.prepare_entry(to.directory)?;
        self.set_entries(&[(&from, returned), (&to, Some(moved))]);
        Ok(0)
    }

    /// Returns the entries of a directory from a position on, each with its own.
    fn entries_from(&mut self, directory: InodeId, start: u64) -> Vec<(u64, Vec<u8>, InodeId)> {
        if start == END_OF_DIRECTORY {
            return Vec::new();
        }
        if start == 0 {
            self.import_all(directory);
        }
        let salt = if is_shared(directory) { self.files.shared.state.salt } else { self.files.salt };
        let is_numbered = self.files.inode(directory).mount == Mount::Proc;
        let mut entries =
            vec![(0, b".".to_vec(), directory), (1, b"..".to_vec(), self.files.parent(directory))];
        entries.extend(self.children(directory).into_iter().map(|(name, inode)| {
            (if is_numbered { inode_number(inode) } else { position_of(&name, salt) }, name, inode)
        }));
        entries.retain(|(position, ..)| *position >= start);
        entries.shared_sort();
        entries
    }

    fn list(&mut self, fd: i32, to: usize, room: usize) -> CallResult {
        let id = self.caller.object_id(fd)?;
        let directory = self
            .files
            .inode_of_object(id)
            .filter(|inode| self.files.is_directory(*inode))
            .ok_or(Errno(ENOTDIR))?;
        if self.files.is_removed(directory) {
            return Err(Errno(ENOENT));
        }
        let (start, flags) = (self.open_inode(id)?.position, self.objects.get(id)?.flags);
        self.note_access(directory, flags);
        self.notify_use(directory, IN_ACCESS);
        let (mut entries, mut written) = (self.entries_from(directory, start).into_iter().peekable(), 0);
        while let Some((_, name, inode)) = entries.next() {
            let length = (offset_of!(dirent64, d_name) + name.len() + 1).next_multiple_of(8);
            if written + length > room {
                return if written == 0 { Err(Errno(EINVAL)) } else { Ok(written as i64) };
            }
            let next = entries.peek().map_or(END_OF_DIRECTORY, |(position, ..)| *position);
            let mut record = [0; size_of::<dirent64>()];
            sys_plain::encode(&mut record, |to: &mut dirent64| {
                to.d_ino = inode_number(inode);
                to.d_off = next as i64;
                to.d_reclen = length as u16;
                to.d_type = (self.files.inode(inode).file_type() >> S_IFMT.trailing_zeros()) as u8;
                to.d_name.iter_mut().zip(&name).for_each(|(to, byte)| *to = *byte as c_char);
            });
            self.caller.put(to + written, record.get(..length).ok_or(Errno(EIO))?)?;
            self.open_inode(id)?.position = next;
            written += length;
        }
        Ok(written as i64)
    }
}

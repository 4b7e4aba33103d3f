//! Inodes: what a file is, who may use it, and when it was used. Source: `inode(7)`.

use super::names::{EntryKey, ROOT};
use super::shared::in_mount_of;
use super::system::FileGenerator;
use super::{FileCall, InodeId, NodeFiles};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::console::ConsoleKind;
use crate::kernel::credentials::ProcessCredentials;
use crate::kernel::settings::container::FileOwner;
use libc::*;
use linux_raw_sys::general::{CAP_DAC_OVERRIDE, CAP_FOWNER, FS_NOATIME_FL};
use seedfast_sim::BTreeMap;
use std::borrow::Cow;

pub(super) const SECOND: i128 = 1_000_000_000;
/// The age from which a read updates the access time even of a file that has not changed.
const STALE_ACCESS: i128 = 24 * 3_600 * SECOND;

#[derive(Clone, Copy)]
pub(super) enum CharacterDevice {
    Null,
    Zero,
    Full,
    Random,
    Urandom,
    Console(ConsoleKind),
    Terminal(crate::kernel::terminals::TerminalDevice),
}

#[derive(Clone)]
pub(super) enum InodeKind {
    Directory,
    File,
    /// A regular file whose contents the kernel writes when they are read.
    Generated(FileGenerator),
    /// A file of the real machine. A write needs a copy of it.
    Real(std::rc::Rc<crate::platform::SharedPages>),
    Link(LinkTarget),
    Device(CharacterDevice),
    Fifo,
    Socket,
}

/// Where a symbolic link leads.
#[derive(Clone)]
pub(super) enum LinkTarget {
    Path(Cow<'static, [u8]>),
    /// These name their process first.
    Descriptor(i32, i32),
    WorkingDirectory(i32),
    Executable(i32),
}

/// A mounted file system. The value is its device number.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mount {
    Disk = 0x801,
    /// `/dev` with `/dev/shm`, and the files of `memfd_create`.
    Memory = 5,
    Proc = 22,
    Sys = 23,
    /// `/dev/pts`.
    Terminals = 24,
}

/// The times of a file, in nanoseconds since 1970.
#[derive(Clone, Copy, Default)]
pub(super) struct FileTimes {
    pub(super) accessed: i128,
    pub(super) modified: i128,
    pub(super) changed: i128,
    pub(super) created: i128,
}

impl FileTimes {
    pub(super) fn at(now: i128) -> Self {
        FileTimes { accessed: now, modified: now, changed: now, created: now }
    }
}

pub(super) struct Inode {
    pub(super) kind: InodeKind,
    pub(super) mount: Mount,
    pub(super) permissions: u32,
    pub(super) owner: FileOwner,
    pub(super) times: FileTimes,
    pub(super) attributes: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The number of open files that refer to it. A mapping keeps its file open.
    pub(super) opens: u32,
    /// The name that was removed last.
    pub(super) former_entry: Option<EntryKey>,
    /// Whether it can get a name although it has none, as after `O_TMPFILE`.
    pub(super) is_linkable: bool,
    /// Whether it is a directory of the initial tree whose entries have not been created yet.
    pub(super) is_unpopulated: bool,
    pub(super) seals: i32,
    /// The flags that `chattr` has set.
    pub(super) flags: u32,
}

impl Inode {
    pub(super) fn new(kind: InodeKind, mount: Mount, permissions: u32, now: i128) -> Self {
        Inode {
            kind,
            mount,
            permissions,
            owner: FileOwner::ROOT,
            times: FileTimes::at(now),
            attributes: BTreeMap::new(),
            opens: 0,
            former_entry: None,
            is_linkable: false,
            is_unpopulated: false,
            seals: F_SEAL_SEAL,
            flags: 0,
        }
    }

    /// Returns a new inode for this directory, with what it inherits.
    pub(super) fn new_entry(
        &self,
        kind: InodeKind,
        creator: FileOwner,
        mode: u32,
        umask: u32,
        now: i128,
    ) -> Self {
        let mut inode = Inode::new(kind, self.mount, 0o777, now);
        inode.owner = if self.permissions & S_ISGID == 0 {
            creator
        } else {
            FileOwner { group: self.owner.group, ..creator }
        };
        inode.inherit_flags(self);
        inode.permissions = match inode.kind {
            InodeKind::Link(_) => return inode,
            InodeKind::Directory => mode & 0o1777 | self.permissions & S_ISGID,
            _ => mode & 0o7777,
        };
        inode.inherit_permissions(self, umask);
        inode
    }

    /// The bits of `S_IFMT`.
    pub(super) fn file_type(&self) -> u32 {
        match self.kind {
            InodeKind::Directory => S_IFDIR,
            InodeKind::File | InodeKind::Real(_) | InodeKind::Generated(_) => S_IFREG,
            InodeKind::Link(_) => S_IFLNK,
            InodeKind::Device(_) => S_IFCHR,
            InodeKind::Fifo => S_IFIFO,
            InodeKind::Socket => S_IFSOCK,
        }
    }

    /// Checks that a process has these of the permissions `R_OK`, `W_OK` and `X_OK`.
    pub(super) fn check_access(&self, who: &ProcessCredentials, wanted: i32) -> CallResult<()> {
        let grants = |bits: u32| wanted as u32 & !bits == 0;
        let is_granted = if self.owner.includes(who.user.for_files) {
            grants(self.permissions >> 6)
        } else if let Some(list) = self.acl(super::acl::ACCESS_ACL) {
            list.grants(who, self.owner.group, wanted as u16)
        } else {
            grants(self.permissions >> if who.is_in_group(self.owner.group) { 3 } else { 0 })
        };
        // Even root executes only what some user may.
        let is_overridable =
            || wanted & X_OK == 0 || self.permissions & 0o111 != 0 || self.file_type() == S_IFDIR;
        if is_granted || (who.can(CAP_DAC_OVERRIDE) && is_overridable()) {
            Ok(())
        } else {
            Err(Errno(EACCES))
        }
    }

    /// Removes the privileges that a file loses when its contents or its owner change.
    pub(super) fn drop_set_id_bits(&mut self) {
        if self.file_type() != S_IFDIR {
            self.permissions &= !(S_ISUID | if self.permissions & S_IXGRP != 0 { S_ISGID } else { 0 });
        }
    }

    pub(super) fn check_owner(&self, who: &ProcessCredentials) -> CallResult<()> {
        if self.owner.includes(who.user.for_files) || who.can(CAP_FOWNER) {
            Ok(())
        } else {
            Err(Errno(EPERM))
        }
    }
}

impl NodeFiles {
    pub(super) fn inode(&self, inode: InodeId) -> &Inode {
        self.inodes
            .get(&inode)
            .expect("inodes are kept, and shared ones are used only while they are borrowed")
    }

    pub(super) fn inode_mut(&mut self, inode: InodeId) -> &mut Inode {
        self.inodes.get_mut(&inode).expect("inodes are kept, because a power loss may restore their names")
    }

    pub(super) fn add_inode(&mut self, inode: Inode) -> InodeId {
        self.last_inode += 1;

        self.inodes.insert(self.last_inode, inode);
        self.last_inode
    }

    pub(in crate::kernel) fn is_directory(&self, inode: InodeId) -> bool {
        self.inode(inode).file_type() == S_IFDIR
    }

    /// Returns the user and the group that an executable sets.
    pub(in crate::kernel) fn granted_ids(&self, inode: InodeId) -> [Option<u32>; 2] {
        let owner = self.visible_owner(self.inode(inode));
        let permissions = self.inode(inode).permissions;
        [(S_ISUID, owner.user), (S_ISGID | S_IXGRP, owner.group)]
            .map(|(bits, id)| (permissions & bits == bits).then_some(id))
    }

    /// Returns the owner that the programs of this node see.
    pub(super) fn visible_owner(&self, inode: &Inode) -> FileOwner {
        let FileOwner { user, group } = inode.owner;
        let own = self.machine.root.owner;
        FileOwner {
            user: if user == FileOwner::ANY.user { own.user } else { user },
            group: if group == FileOwner::ANY.group { own.group } else { group },
        }
    }

    pub(super) fn is_removed(&self, inode: InodeId) -> bool {
        inode != ROOT && self.names.links(inode) == 0
    }

    /// Returns an entry that refers to an inode, or else the last one that did.
    pub(super) fn last_entry(&self, inode: InodeId) -> Option<Cow<'_, EntryKey>> {
        self.names.entry_of(inode).or_else(|| {
            let (directory, name) = self.inodes.get(&inode)?.former_entry.as_ref()?;
            Some(Cow::Owned((in_mount_of(*directory, inode), name.clone())))
        })
    }

    /// The size that `stat` reports.
    pub(super) fn size(&self, id: InodeId) -> u64 {
        let inode = self.inode(id);
        match &inode.kind {
            _ if inode.mount == Mount::Proc => 0,
            InodeKind::Directory => crate::platform::PAGE as u64,
            InodeKind::Link(LinkTarget::Path(path)) => path.len() as u64,
            _ => self.length(id),
        }
    }

    /// The number of bytes that can be read from a regular file.
    pub(super) fn length(&self, id: InodeId) -> u64 {
        match &self.inode(id).kind {
            InodeKind::Real(real) => real.length(),
            _ => self.store.length(id),
        }
    }

    /// Frees the space of a file that has no name and is not open.
    pub(super) fn reclaim_if_unused(&mut self, inode: InodeId) {
        if self.inode(inode).opens == 0 && self.is_removed(inode) {
            self.store.reclaim(inode);
        }
    }
}

impl FileCall<'_> {
    /// Notes a change of the contents of a file or directory.
    pub(super) fn touch(&mut self, inode: InodeId) {
        let times = &mut self.change_inode(inode).times;
        times.modified = times.changed;
    }

    /// Returns an inode for a change of its metadata.
    pub(super) fn change_inode(&mut self, inode: InodeId) -> &mut Inode {
        let now = self.caller.wall_clock().into();
        let inode = self.files.inode_mut(inode);
        inode.times.changed = now;
        inode
    }

    /// Notes a read, as the mount option `relatime` does.
    pub(super) fn note_access(&mut self, inode: InodeId, open_flags: i32) {
        self.note_reload(inode);
        let now = i128::from(self.caller.wall_clock());
        let Inode { times, flags, .. } = self.files.inode_mut(inode);
        if open_flags & O_NOATIME == 0
            && *flags & FS_NOATIME_FL == 0
            && times.accessed <= times.modified.max(times.changed).max(now - STALE_ACCESS)
        {
            times.accessed = now;
        }
    }
}

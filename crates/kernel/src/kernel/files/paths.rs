//! From paths to inodes, and back. Sources: `path_resolution(7)`, `openat2(2)`.

use super::inodes::{InodeKind, LinkTarget};
use super::names::{EntryKey, ROOT};
use super::{FileCall, InodeId, NodeFiles, file_calls};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{Address, Fd, Length, Signed, flags};
use crate::kernel::credentials::ProcessCredentials;
use libc::*;

flags! {
    pub(super) struct ResolveFlags {
        modelled: [RESOLVE_BENEATH, RESOLVE_IN_ROOT, RESOLVE_NO_MAGICLINKS, RESOLVE_NO_SYMLINKS, RESOLVE_NO_XDEV],
        ignored: [RESOLVE_CACHED => "all names are cached"],
        otherwise: EINVAL,
    }
}

file_calls! { |call|
    SYS_readlink(path: Address, to: Address, room: Signed) => call.read_link((AT_FDCWD, path), to, room);
    SYS_readlinkat(fd: Fd, path: Address, to: Address, room: Signed) => call.read_link((fd, path), to, room);
    SYS_getcwd(to: Address, room: Length) => call.working_directory(to, room);
    SYS_chdir(path: Address) => call.find((AT_FDCWD, path), 0).and_then(|file| call.change_directory(file));
    /// Only `/` is modelled, for the entry scripts that change their user with `chroot --userspec`.
    SYS_chroot(path: Address) => call.keep_root(path);
    SYS_fchdir(fd: Fd) => call.change_directory(call.files.file_of(call.caller.path_object_id(fd)?));
}

/// Maximum length of a name in a directory.
pub(super) const LONGEST_NAME: usize = 255;
/// Maximum number of symbolic links in the resolution of one path.
pub(super) const MOST_LINKS: u32 = 40;

/// A descriptor of a directory or `AT_FDCWD`, and the address of a path that is relative to it.
pub(super) type PathArgument = (i32, usize);

/// What a path or a descriptor refers to.
#[derive(Clone, Copy)]
pub(super) enum ResolvedFile {
    Inode(InodeId),
    /// An object that was not opened by a path, such as a pipe.
    Anonymous(ObjectId),
}

impl ResolvedFile {
    pub(super) fn inode(self) -> Option<InodeId> {
        if let ResolvedFile::Inode(inode) = self { Some(inode) } else { None }
    }
}

/// The last component of a path.
pub(super) struct PathTarget {
    pub(super) directory: InodeId,
    /// This is empty for the root.
    pub(super) name: Vec<u8>,
    pub(super) inode: Option<InodeId>,
    /// Whether a slash follows, so that it has to be a directory.
    pub(super) has_slash: bool,
}

impl PathTarget {
    pub(super) fn entry(&self) -> EntryKey {
        (self.directory, self.name.clone())
    }

    /// Whether the name is one that can be created and removed.
    pub(super) fn is_ordinary(&self) -> bool {
        !matches!(&self.name[..], b"" | b"." | b"..")
    }
}

/// The state of one resolution.
struct PathWalk {
    rules: ResolveFlags,
    start: InodeId,
    root: InodeId,
    links_left: u32,
}

impl NodeFiles {
    pub(in crate::kernel) fn inode_of_object(&self, id: ObjectId) -> Option<InodeId> {
        self.opened.get(&id).copied()
    }

    pub(super) fn file_of(&self, id: ObjectId) -> ResolvedFile {
        self.inode_of_object(id).map_or(ResolvedFile::Anonymous(id), ResolvedFile::Inode)
    }

    pub(super) fn parent(&self, directory: InodeId) -> InodeId {
        self.last_entry(directory).map_or(ROOT, |entry| entry.0)
    }

    fn check_searchable(&self, who: &ProcessCredentials, directory: InodeId) -> CallResult<()> {
        let inode = self.inode(directory);
        if inode.file_type() == S_IFDIR { inode.check_access(who, X_OK) } else { Err(Errno(ENOTDIR)) }
    }

    pub(super) fn absolute_path(&self, inode: InodeId) -> Vec<u8> {
        let entries = std::iter::successors(self.last_entry(inode), |entry| self.last_entry(entry.0));
        // After a power loss, the former entries of lost directories may form a cycle.
        let entries = entries.take(PATH_MAX as usize);
        let path = entries.fold(Vec::new(), |below, entry| [b"/", &entry.1[..], &below].concat());
        match path.is_empty() {
            _ if self.is_removed(inode) => [&path[..], b" (deleted)"].concat(),
            true => b"/".to_vec(),
            false => path,
        }
    }

    /// Returns the path of an inode as `/proc/self/fd` shows it.
    pub(in crate::kernel) fn path_of(&self, inode: InodeId) -> String {
        String::from_utf8_lossy(&self.absolute_path(inode)).into_owned()
    }
}

impl FileCall<'_> {
    pub(super) fn get_path(&mut self, address: usize) -> CallResult<Vec<u8>> {
        let path = self.caller.string(address)?;
        if path.len() < PATH_MAX as usize { Ok(path) } else { Err(Errno(ENAMETOOLONG)) }
    }

    /// Returns the file of a descriptor that was not opened with `O_PATH`.
    pub(super) fn open_file(&self, fd: i32) -> CallResult<ResolvedFile> {
        Ok(self.files.file_of(self.caller.object_id(fd)?))
    }

    pub(super) fn origin(&self, fd: i32) -> CallResult<ResolvedFile> {
        match fd {
            AT_FDCWD => Ok(ResolvedFile::Inode(self.caller.process.working_directory)),
            _ => Ok(self.files.file_of(self.caller.path_object_id(fd)?)),
        }
    }

    fn step(&mut self, walk: &PathWalk, directory: InodeId, name: &[u8]) -> CallResult<Option<InodeId>> {
        self.files.check_searchable(self.caller.credentials(), directory)?;
        let found = match name {
            b"" | b"." => Some(directory),
            b".." if directory != walk.root => Some(self.files.parent(directory)),
            b".." if walk.rules.has(RESOLVE_BENEATH) => return Err(Errno(EXDEV)),
            b".." => Some(directory),
            _ if name.len() > LONGEST_NAME => return Err(Errno(ENAMETOOLONG)),
            _ => self.follow_name(directory, name),
        };
        let is_elsewhere = |inode| !self.files.is_same_mount(inode, walk.start);
        if walk.rules.has(RESOLVE_NO_XDEV) && found.is_some_and(is_elsewhere) {
            Err(Errno(EXDEV))
        } else {
            Ok(found)
        }
    }

    fn walk(
        &mut self,
        walk: &mut PathWalk,
        from: InodeId,
        path: &[u8],
        follows: bool,
    ) -> CallResult<PathTarget> {
        let mut directory = match path.starts_with(b"/") {
            true if walk.rules.has(RESOLVE_BENEATH) => return Err(Errno(EXDEV)),
            true => walk.root,
            false => from,
        };
        let mut names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty());
        let last = names.next_back().unwrap_or_default();
        for name in names {
            let inode = self.step(walk, directory, name)?;
            let target = PathTarget { directory, name: Vec::new(), inode, has_slash: true };
            directory = self.follow(walk, target)?.inode.ok_or(Errno(ENOENT))?;
        }
        let inode = self.step(walk, directory, last)?;
        let target = PathTarget { directory, name: last.to_vec(), inode, has_slash: path.ends_with(b"/") };
        if follows { self.follow(walk, target) } else { Ok(target) }
    }

    /// Follows symbolic links. It stops at a link of `/proc/self/fd` whose object has no inode.
    fn follow(&mut self, walk: &mut PathWalk, from: PathTarget) -> CallResult<PathTarget> {
        let Some(InodeKind::Link(link)) = from.inode.map(|inode| &self.files.inode(inode).kind) else {
            return Ok(from);
        };
        let is_magic = !matches!(link, LinkTarget::Path(_));
        if walk.rules.has(RESOLVE_NO_SYMLINKS) || (is_magic && walk.rules.has(RESOLVE_NO_MAGICLINKS)) {
            return Err(Errno(ELOOP));
        }
        walk.links_left = walk.links_left.checked_sub(1).ok_or(Errno(ELOOP))?;
        match link.clone() {
            LinkTarget::Path(path) => {
                let target = self.walk(walk, from.directory, &path, true)?;
                Ok(PathTarget { has_slash: target.has_slash || from.has_slash, ..target })
            }
            _ if walk.rules.has(RESOLVE_BENEATH | RESOLVE_IN_ROOT) => Err(Errno(EXDEV)),
            magic => Ok(PathTarget { inode: self.follow_magic(&magic)?.inode().or(from.inode), ..from }),
        }
    }

    /// Resolves a path whose last component need not exist.
    pub(super) fn resolve_path(
        &mut self,
        fd: i32,
        path: &[u8],
        follows: bool,
        rules: ResolveFlags,
    ) -> CallResult<PathTarget> {
        self.files.plant_tree();
        let start = match path.first() {
            None => return Err(Errno(ENOENT)),
            Some(b'/') if !rules.has(RESOLVE_IN_ROOT) => ROOT,
            Some(_) => self.origin(fd)?.inode().ok_or(Errno(ENOTDIR))?,
        };
        let root = if rules.has(RESOLVE_BENEATH | RESOLVE_IN_ROOT) { start } else { ROOT };
        self.walk(&mut PathWalk { rules, start, root, links_left: MOST_LINKS }, start, path, follows)
    }

    /// Returns the entry that a path names, for a call that creates or removes it.
    pub(super) fn look_up(&mut self, (fd, path): PathArgument) -> CallResult<PathTarget> {
        let path = self.get_path(path)?;
        self.resolve_path(fd, &path, false, ResolveFlags::default())
    }

    /// Returns the file at the end of a resolution.
    pub(super) fn existing(&mut self, target: &PathTarget, follows: bool) -> CallResult<ResolvedFile> {
        let inode = target.inode.ok_or(Errno(ENOENT))?;
        match self.files.inode(inode).kind {
            _ if target.has_slash && !self.files.is_directory(inode) => Err(Errno(ENOTDIR)),
            InodeKind::Link(ref link @ LinkTarget::Descriptor(..)) if follows => {
                self.follow_magic(&link.clone())
            }
            _ => Ok(ResolvedFile::Inode(inode)),
        }
    }

    /// Returns the file at a path. Of `flags`, this heeds `AT_SYMLINK_NOFOLLOW` and `AT_EMPTY_PATH`.
    pub(super) fn find(&mut self, (fd, path): PathArgument, flags: i32) -> CallResult<ResolvedFile> {
        let path = self.get_path(path)?;
        self.find_path(fd, &path, flags)
    }

    pub(super) fn find_path(&mut self, fd: i32, path: &[u8], flags: i32) -> CallResult<ResolvedFile> {
        if path.is_empty() && flags & AT_EMPTY_PATH != 0 {
            self.files.plant_tree();
            return self.origin(fd);
        }
        let follows = flags & AT_SYMLINK_NOFOLLOW == 0 || path.ends_with(b"/");
        let target = self.resolve_path(fd, path, follows, ResolveFlags::default())?;
        self.existing(&target, follows)
    }

    fn read_link(&mut self, path: PathArgument, to: usize, room: i32) -> CallResult {
        if room <= 0 {
            return Err(Errno(EINVAL));
        }
        let inode = self.find(path, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH)?.inode().ok_or(Errno(ENOENT))?;
        let InodeKind::Link(link) = self.files.inode(inode).kind.clone() else {
            return Err(Errno(if self.caller.get::<u8>(path.1)? == 0 { ENOENT } else { EINVAL }));
        };
        self.note_access(inode, 0);
        let text = self.link_text(&link)?;
        let length = text.len().min(room as usize);
        self.caller.put(to, &text[..length]).map(|()| length as i64)
    }

    fn working_directory(&mut self, to: usize, room: usize) -> CallResult {
        self.files.plant_tree();
        let directory = self.caller.process.working_directory;
        let mut path = self.files.absolute_path(directory);
        path.push(0);
        match path.len() {
            _ if self.files.is_removed(directory) => Err(Errno(ENOENT)),
            length if length > PATH_MAX as usize => Err(Errno(ENAMETOOLONG)),
            length if length > room => Err(Errno(ERANGE)),
            length => self.caller.put(to, &path).map(|()| length as i64),
        }
    }

    fn keep_root(&mut self, path: usize) -> CallResult {
        let is_allowed = self.caller.credentials().can(linux_raw_sys::general::CAP_SYS_CHROOT);
        if is_allowed && self.find((AT_FDCWD, path), 0)?.inode() == Some(ROOT) {
            Ok(0)
        } else {
            Err(Refused("a system call"))
        }
    }

    pub(super) fn change_directory(&mut self, file: ResolvedFile) -> CallResult {
        let directory = file.inode().ok_or(Errno(ENOTDIR))?;
        self.files.check_searchable(self.caller.credentials(), directory)?;
        self.caller.process.working_directory = directory;
        Ok(0)
    }
}

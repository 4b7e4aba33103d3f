//! The calls that take paths. A call that changes names checks them again after its commit point, because other
//! threads have run in between.

use super::names::{EntryKey, ROOT};
use super::{Inode, InodeId, OpenInode, UMASK, WORKING_DIRECTORY};
use crate::kernel::CallStop::Errno;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::{CallResult, Kernel};
use libc::*;
use std::mem::offset_of;

/// A descriptor of a directory or `AT_FDCWD`, and the address of a path that is relative to it.
type PathArgument = (i32, usize);

impl Kernel {
    pub(super) fn is_directory(&self, inode: InodeId) -> bool {
        matches!(self.files.inodes[inode], Inode::Directory)
    }

    fn step(&self, directory: InodeId, name: &[u8]) -> CallResult<Option<InodeId>> {
        Ok(match name {
            _ if !self.is_directory(directory) => return Err(Errno(ENOTDIR)),
            b"" | b"." => Some(directory),
            b".." => Some(self.files.names.entry_of(directory).map_or(ROOT, |(parent, _)| *parent)),
            _ => self.files.names.get(directory, name),
        })
    }

    /// Returns the entry that a path names, and what that refers to.
    fn look_up(&mut self, (fd, path): PathArgument) -> CallResult<(EntryKey, Option<InodeId>)> {
        let path = self.space.string(path)?;
        let mut directory = match path.first() {
            None => return Err(Errno(ENOENT)),
            Some(b'/') => ROOT,
            Some(_) if fd == AT_FDCWD => self.program.working_directory,
            Some(_) => self.open_inode(self.object_id(fd)?)?.inode,
        };
        let mut names = path.split(|byte| *byte == b'/').filter(|name| !name.is_empty());
        let last = names.next_back().unwrap_or_default();
        for name in names {
            directory = self.step(directory, name)?.ok_or(Errno(ENOENT))?;
        }
        Ok(((directory, last.to_vec()), self.step(directory, last)?))
    }

    pub(in crate::kernel) fn find(&mut self, fd: i32, path: usize) -> CallResult<InodeId> {
        self.look_up((fd, path))?.1.ok_or(Errno(ENOENT))
    }

    pub(in crate::kernel) fn open(&mut self, fd: i32, path: usize, flags: i32, mode: u32) -> CallResult {
        if flags & O_TMPFILE == O_TMPFILE {
            return Err(Errno(EOPNOTSUPP));
        }
        let inode = match self.look_up((fd, path))? {
            (_, Some(_)) if flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL => return Err(Errno(EEXIST)),
            (_, Some(inode)) => inode,
            (_, None) if flags & O_CREAT == 0 => return Err(Errno(ENOENT)),
            ((directory, name), None) => {
                self.commit_point(true)?;
                let inode = self.files.create(directory, &name, Inode::File { modified: 0 });
                self.set_permissions(inode, mode & !UMASK);
                inode
            }
        };
        let open = ObjectKind::File(OpenInode {
            inode,
            position: 0,
            seen_errors: self.files.store.open(inode),
            listing: Vec::new(),
        });
        let kind = match &mut self.files.inodes[inode] {
            Inode::Directory if flags & O_ACCMODE != O_RDONLY => return Err(Errno(EISDIR)),
            Inode::Directory => open,
            _ if flags & O_DIRECTORY != 0 => return Err(Errno(ENOTDIR)),
            Inode::Console(console) => ObjectKind::Console(*console),
            Inode::Null => ObjectKind::Null,
            Inode::Random => ObjectKind::Random,
            Inode::File { .. } => {
                if flags & O_TRUNC != 0 && self.files.store.length(inode) > 0 {
                    self.truncate_inode(inode, 0)?;
                }
                open
            }
        };
        self.open_object(kind, flags)
    }

    pub(in crate::kernel) fn make_directory(&mut self, fd: i32, path: usize, mode: u32) -> CallResult {
        let ((directory, name), None) = self.look_up((fd, path))? else { return Err(Errno(EEXIST)) };
        self.commit_point(true)?;
        let inode = self.files.create(directory, &name, Inode::Directory);
        Ok(self.set_permissions(inode, mode & !UMASK))
    }

    pub(in crate::kernel) fn inode_of(&mut self, fd: i32) -> CallResult<InodeId> {
        Ok(self.open_inode(self.object_id(fd)?)?.inode)
    }

    /// Stores permissions, which programs check for their keys. They are durable at once, and restrict nothing.
    pub(in crate::kernel) fn set_permissions(&mut self, inode: InodeId, mode: u32) -> i64 {
        self.files.permissions.insert(inode, mode & 0o7777);
        0
    }

    /// Implements `readlink`. The only link is that to the executable, which itself does not exist.
    pub(in crate::kernel) fn read_link(
        &mut self,
        (fd, path): PathArgument,
        to: usize,
        room: usize,
    ) -> CallResult {
        if self.space.string(path)? != b"/proc/self/exe" {
            return self.find(fd, path).and(Err(Errno(EINVAL)));
        }
        let program = self.setup.launch.as_ref().map_or("", |launch| &launch.arguments[0]);
        let target = format!("{WORKING_DIRECTORY}/{program}").into_bytes();
        let length = target.len().min(room);
        self.put(to, &target[..length]).map(|()| length as i64)
    }

    /// Checks that an inode can be removed or replaced by a call that expects a directory, or a file.
    fn check_removal(&self, inode: InodeId, expects_directory: bool) -> CallResult<()> {
        match (self.is_directory(inode), expects_directory) {
            (true, false) => Err(Errno(EISDIR)),
            (false, true) => Err(Errno(ENOTDIR)),
            _ if self.files.names.entries(inode).next().is_some() => Err(Errno(ENOTEMPTY)),
            _ => Ok(()),
        }
    }

    pub(in crate::kernel) fn remove(&mut self, fd: i32, path: usize, is_directory: bool) -> CallResult {
        let (entry, inode) = self.look_up((fd, path))?;
        self.check_removal(inode.ok_or(Errno(ENOENT))?, is_directory)?;
        self.commit_point(false)?;
        self.files.names.change(vec![(entry, None)]);
        Ok(0)
    }

    pub(in crate::kernel) fn rename(
        &mut self,
        from: PathArgument,
        to: PathArgument,
        flags: u32,
    ) -> CallResult {
        let ((from, moved), (to, replaced)) = (self.look_up(from)?, self.look_up(to)?);
        let moved = moved.ok_or(Errno(ENOENT))?;
        let parent = |directory: &InodeId| self.files.names.entry_of(*directory).map(|(parent, _)| *parent);
        match replaced {
            _ if flags & !RENAME_NOREPLACE != 0 => return Err(Errno(EINVAL)),
            _ if std::iter::successors(Some(to.0), parent).any(|above| above == moved) => {
                return Err(Errno(EINVAL));
            }
            Some(_) if flags != 0 => return Err(Errno(EEXIST)),
            Some(replaced) if replaced == moved => return Ok(0),
            Some(replaced) => self.check_removal(replaced, self.is_directory(moved))?,
            None => {}
        }
        self.commit_point(true)?;
        self.files.names.change(vec![(from, None), (to, Some(moved))]);
        Ok(0)
    }

    pub(in crate::kernel) fn link(&mut self, (fd, from): PathArgument, to: PathArgument) -> CallResult {
        let inode = self.find(fd, from)?;
        let (entry, None) = self.look_up(to)? else { return Err(Errno(EEXIST)) };
        if self.is_directory(inode) {
            return Err(Errno(EPERM));
        }
        self.commit_point(true)?;
        self.files.names.change(vec![(entry, Some(inode))]);
        Ok(0)
    }

    /// Implements `getdents64`. The order of the entries is drawn, because programs must not rely on it.
    pub(in crate::kernel) fn list(&mut self, fd: i32, to: usize, room: usize) -> CallResult {
        let id = self.object_id(fd)?;
        let &mut OpenInode { inode, position, .. } = self.open_inode(id)?;
        if position == 0 {
            let mut listing: Vec<_> =
                self.files.names.entries(inode).map(|(name, inode)| (name.to_vec(), inode)).collect();
            (1..listing.len())
                .for_each(|last| listing.swap(last, self.random.below(last as u64 + 1) as usize));
            self.open_inode(id)?.listing = listing;
        }
        let mut written = 0;
        loop {
            let open = self.open_inode(id)?;
            let Some((name, inode)) = open.listing.get(open.position as usize).cloned() else { break };
            let length = (offset_of!(dirent64, d_name) + name.len() + 1).next_multiple_of(8);
            if written + length > room {
                break;
            }
            open.position += 1;
            let (next, kind) = (open.position, (self.mode(inode) >> 12) as u8);
            let fields = [
                (offset_of!(dirent64, d_ino), &(inode + 1).to_ne_bytes()[..]),
                (offset_of!(dirent64, d_off), &next.to_ne_bytes()),
                (offset_of!(dirent64, d_reclen), &(length as u16).to_ne_bytes()),
                (offset_of!(dirent64, d_type), &[kind]),
                (offset_of!(dirent64, d_name), &name),
            ];
            self.put_fields(to + written, length, &fields)?;
            written += length;
        }
        Ok(written as i64)
    }

    fn mode(&self, inode: InodeId) -> u32 {
        let (kind, usual) = match self.files.inodes[inode] {
            Inode::Directory => (S_IFDIR, 0o755),
            Inode::File { .. } => (S_IFREG, 0o644),
            _ => (S_IFCHR, 0o666),
        };
        kind | self.files.permissions.get(&inode).unwrap_or(&usual)
    }

    /// Implements `stat` and, if `is_extended`, `statx`. A null or empty path stands for the descriptor itself.
    pub(in crate::kernel) fn status(
        &mut self,
        fd: i32,
        path: usize,
        to: usize,
        is_extended: bool,
    ) -> CallResult {
        // The standard library passes null pointers to find out whether the call exists.
        self.space.bytes(to, 1)?;
        let inode = match path == 0 || (fd != AT_FDCWD && self.get(path)? == [0]) {
            true => self.open_inode(self.object_id(fd)?).ok().map(|open| open.inode),
            false => Some(self.find(fd, path)?),
        };
        let (mode, number) = inode.map_or((S_IFIFO | 0o600, 0), |inode| (self.mode(inode), inode + 1));
        let store = &self.files.store;
        let (length, sectors, modified) = match inode.map(|inode| (inode, &self.files.inodes[inode])) {
            Some((inode, Inode::File { modified })) => (store.length(inode), store.sectors(inode), *modified),
            _ => (0, 0, 0),
        };
        let time = [modified / 1_000_000_000, modified % 1_000_000_000].map(i64::to_ne_bytes);
        let (time, user) = (time.as_flattened(), &1_000u32.to_ne_bytes()[..]);
        let (block, sector) = (&(super::store::PAGE as u32).to_ne_bytes()[..], &512u32.to_ne_bytes()[..]);
        let (number, sectors, length) = (number.to_ne_bytes(), sectors.to_ne_bytes(), length.to_ne_bytes());
        if is_extended {
            let fields = [
                (offset_of!(statx, stx_mask), &(STATX_BASIC_STATS | STATX_DIOALIGN).to_ne_bytes()[..]),
                (offset_of!(statx, stx_blksize), block),
                (offset_of!(statx, stx_nlink), &[1]),
                (offset_of!(statx, stx_uid), user),
                (offset_of!(statx, stx_mode), &(mode as u16).to_ne_bytes()),
                (offset_of!(statx, stx_ino), &number),
                (offset_of!(statx, stx_size), &length),
                (offset_of!(statx, stx_blocks), &sectors),
                (offset_of!(statx, stx_mtime), time),
                (offset_of!(statx, stx_dio_mem_align), sector),
                (offset_of!(statx, stx_dio_offset_align), sector),
            ];
            return self.put_fields(to, size_of::<statx>(), &fields);
        }
        let fields = [
            (offset_of!(stat, st_blksize), block),
            (offset_of!(stat, st_nlink), &[1]),
            (offset_of!(stat, st_uid), user),
            (offset_of!(stat, st_mode), &mode.to_ne_bytes()),
            (offset_of!(stat, st_ino), &number),
            (offset_of!(stat, st_size), &length),
            (offset_of!(stat, st_blocks), &sectors),
            (offset_of!(stat, st_mtime), time),
        ];
        self.put_fields(to, size_of::<stat>(), &fields)
    }

    pub(in crate::kernel) fn working_directory(&mut self, to: usize, room: usize) -> CallResult {
        let (mut path, mut directory) = (vec![0], self.program.working_directory);
        while let Some((parent, name)) = self.files.names.entry_of(directory) {
            (path, directory) = ([b"/", &name[..], &path].concat(), *parent);
        }
        let path = if path == [0] { b"/\0" } else { &path[..] };
        if path.len() > room { Err(Errno(ERANGE)) } else { self.put(to, path).map(|()| path.len() as i64) }
    }

    pub(in crate::kernel) fn change_directory(&mut self, path: usize) -> CallResult {
        let inode = self.find(AT_FDCWD, path)?;
        self.program.working_directory = self.step(inode, b".")?.ok_or(Errno(ENOENT))?;
        Ok(0)
    }
}

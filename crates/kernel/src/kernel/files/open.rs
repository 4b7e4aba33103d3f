//! The calls that open files, and what happens when the last reference to an open file goes. Source: `open(2)`.

use super::inodes::{Inode, InodeKind, Mount};
use super::names::ROOT;
use super::paths::{LONGEST_NAME, PathArgument, ResolveFlags, ResolvedFile};
use super::shared::without_mount;
use super::{FileCall, InodeId, OpenInode, file_calls};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{Address, CallArgument, Fd, Length, Unsigned, flags};
use crate::kernel::descriptors::ObjectKind;
use libc::*;
use linux_raw_sys::general::open_how;
use seedfast_boundary::invariant;

/// The kernel's value. That of libc is 0 on this processor.
const O_LARGEFILE: i32 = 0o100_000;
/// The bit that `O_TMPFILE` has beside `O_DIRECTORY`.
const UNNAMED: i32 = O_TMPFILE & !O_DIRECTORY;
/// The flags that have an effect together with `O_PATH`.
const PATH_FLAGS: i32 = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;

flags! {
    struct OpenFlags {
        modelled: [
            O_WRONLY, O_RDWR, O_APPEND, O_CLOEXEC, O_CREAT, O_DIRECT, O_DIRECTORY, O_DSYNC, O_EXCL, O_NOATIME,
            O_NOCTTY, O_NOFOLLOW, O_NONBLOCK, O_PATH, O_SYNC, O_TMPFILE, O_TRUNC,
        ],
        ignored: [O_ASYNC | O_LARGEFILE => "they have no effect here on Linux either"],
        otherwise: IGNORED,
    }
    struct MemoryFileFlags {
        modelled: [MFD_CLOEXEC, MFD_ALLOW_SEALING, MFD_EXEC, MFD_NOEXEC_SEAL],
        refused: [MFD_HUGETLB],
        otherwise: EINVAL,
    }
}

file_calls! { |call|
    SYS_open(path: Address, flags: OpenFlags, mode: Unsigned) =>
        call.open((AT_FDCWD, path), flags, mode, ResolveFlags::default());
    SYS_openat(fd: Fd, path: Address, flags: OpenFlags, mode: Unsigned) =>
        call.open((fd, path), flags, mode, ResolveFlags::default());
    SYS_openat2(fd: Fd, path: Address, how: Address, size: Length) with [OpenFlags, ResolveFlags] =>
        call.open_with_rules((fd, path), how, size);
    SYS_creat(path: Address, mode: Unsigned) =>
        call.open((AT_FDCWD, path), OpenFlags((O_CREAT | O_WRONLY | O_TRUNC) as u32), mode, ResolveFlags::default());
    SYS_memfd_create(name: Address, flags: MemoryFileFlags) => call.create_memory_file(name, flags);
}

impl OpenFlags {
    fn needed_access(self) -> i32 {
        let reading = if self.bits() & O_ACCMODE == O_WRONLY { 0 } else { R_OK };
        reading | if self.has(O_ACCMODE | O_TRUNC) { W_OK } else { 0 }
    }
}

impl FileCall<'_> {
    fn open_with_rules(&mut self, path: PathArgument, how: usize, size: usize) -> CallResult {
        let extension = size.checked_sub(size_of::<open_how>()).ok_or(Errno(EINVAL))?;
        if size > crate::platform::PAGE
            || self.caller.bytes(how + size - extension, extension)?.iter().any(|byte| *byte != 0)
        {
            return Err(Errno(E2BIG));
        }
        let open_how { flags: word, mode, resolve } = self.caller.get(how)?;
        let flags = OpenFlags::decode(word as usize)?;
        let rules = ResolveFlags::decode(resolve as usize)?;
        // Unlike `open`, this call rejects what it does not use.
        if word != u64::from(flags.0)
            || resolve > u32::MAX.into()
            || mode > if flags.has(O_CREAT | UNNAMED) { 0o7777 } else { 0 }
            || (flags.has(O_PATH) && flags.has(!PATH_FLAGS))
            || (rules.has(RESOLVE_BENEATH) && rules.has(RESOLVE_IN_ROOT))
        {
            return Err(Errno(EINVAL));
        }
        self.open(path, flags, mode as u32, rules)
    }

    fn open(
        &mut self,
        (fd, path): PathArgument,
        flags: OpenFlags,
        mode: u32,
        rules: ResolveFlags,
    ) -> CallResult {
        let flags = if flags.has(O_PATH) { OpenFlags(flags.0 & PATH_FLAGS as u32) } else { flags };
        let (creates, is_exclusive) = (flags.has(O_CREAT), flags.has(O_CREAT) && flags.has(O_EXCL));
        if (creates && flags.has(O_DIRECTORY))
            || (flags.has(UNNAMED) && !(flags.has(O_DIRECTORY) && flags.has(O_ACCMODE)))
        {
            return Err(Errno(EINVAL));
        }
        let path = self.get_path(path)?;
        self.caller.check_free_descriptor()?;
        if fd == AT_FDCWD
            && flags.bits() & !O_LARGEFILE == O_RDONLY | O_CLOEXEC
            && let Some(inode) = self.supply_bytecode(&path)?
        {
            return self.open_descriptor(inode, flags.bits());
        }
        let follows = !is_exclusive && (!flags.has(O_NOFOLLOW) || path.ends_with(b"/"));
        let target = self.resolve_path(fd, &path, follows, rules)?;
        let inode = match target.inode {
            _ if creates && target.has_slash && target.is_ordinary() => return Err(Errno(EISDIR)),
            Some(_) if is_exclusive => return Err(Errno(EEXIST)),
            None if creates => self.create(&target, InodeKind::File, mode)?,
            _ => match self.existing(&target, follows)? {
                file if flags.has(O_DIRECTORY)
                    && !file.inode().is_some_and(|inode| self.files.is_directory(inode)) =>
                {
                    return Err(Errno(ENOTDIR));
                }
                ResolvedFile::Anonymous(id) => return self.reopen(id, flags),
                ResolvedFile::Inode(directory) if flags.has(UNNAMED) => {
                    self.create_unnamed(directory, flags, mode)?
                }
                ResolvedFile::Inode(inode) if flags.has(O_PATH) => inode,
                ResolvedFile::Inode(inode) => self.prepare_open(inode, flags).map(|()| inode)?,
            },
        };
        self.open_descriptor(inode, flags.bits())
    }

    /// Checks that an existing file may be opened, and truncates it if that is asked for.
    fn prepare_open(&mut self, id: InodeId, flags: OpenFlags) -> CallResult<()> {
        let inode = self.files.inode(id);
        match inode.kind {
            InodeKind::Link(_) => return Err(Errno(ELOOP)),
            InodeKind::Directory if flags.has(O_ACCMODE | O_CREAT | O_TRUNC) => return Err(Errno(EISDIR)),
            _ => inode.check_access(self.caller.credentials(), flags.needed_access())?,
        }
        if flags.has(O_NOATIME) {
            inode.check_owner(self.caller.credentials())?;
        }
        if flags.has(O_ACCMODE | O_TRUNC) {
            self.copy_up(id)?;
        }
        match self.files.inode(id).kind {
            InodeKind::Socket => return Err(Errno(ENXIO)),
            InodeKind::Real(ref file) if file.open().is_none() => return Err(Errno(EACCES)),
            InodeKind::File if !flags.has(O_TRUNC) => {}
            InodeKind::File if self.files.size(id) == 0 => {
                self.touch(id);
                self.notify_use(id, IN_MODIFY);
            }
            InodeKind::File => self.truncate_inode(id, 0)?,
            _ if flags.has(O_DIRECT) => return Err(Errno(EINVAL)),
            _ => self.generate(id),
        }
        Ok(())
    }

    pub(in crate::kernel) fn open_descriptor(&mut self, inode: InodeId, flags: i32) -> CallResult {
        let fd = match self.files.inode(inode).kind {
            InodeKind::Fifo if flags & O_PATH == 0 => {
                self.claim_fifo(inode)?;
                self.objects.open_fifo(self.caller, without_mount(inode), flags)?
            }
            InodeKind::Device(device) if flags & O_PATH == 0 => self.open_device(device, flags)?,
            _ => {
                let open = OpenInode {
                    inode,
                    position: 0,
                    snapshot: None,
                    seen_errors: self.files.store.open(inode),
                };
                self.objects.open(self.caller, ObjectKind::File(open), flags)?
            }
        };
        self.files.opened.insert(self.caller.path_object_id(fd as i32)?, inode);
        self.files.inode_mut(inode).opens += 1;
        if flags & O_PATH == 0 {
            self.notify_use(inode, IN_OPEN);
            self.note_open(inode, flags);
        }
        Ok(fd)
    }

    /// Opens the object behind a link of `/proc/self/fd`, such as `/dev/stdout`.
    fn reopen(&mut self, id: ObjectId, flags: OpenFlags) -> CallResult {
        let (mode, _) = self.anonymous_metadata(id);
        if flags.needed_access() as u32 & !(mode >> 6) != 0 {
            return Err(Errno(EACCES));
        }
        let is_pipe = mode & S_IFMT == S_IFIFO;
        let kind = match self.objects.get(id)?.kind {
            ObjectKind::Console(console) => ObjectKind::Console(console),
            ObjectKind::Null => ObjectKind::Null,
            _ if is_pipe => return self.objects.reopen_pipe(self.caller, id, flags.bits()),
            _ => return Err(Errno(ENXIO)),
        };
        self.objects.open(self.caller, kind, flags.bits())
    }

    fn create_unnamed(&mut self, directory: InodeId, flags: OpenFlags, mode: u32) -> CallResult<InodeId> {
        let id = self.allocate_inode(directory, InodeKind::File, mode)?;
        let inode = self.files.inode_mut(id);
        inode.is_linkable = !flags.has(O_EXCL);
        inode.former_entry = Some((directory, format!("#{}", super::status::inode_number(id)).into()));
        Ok(id)
    }

    fn create_memory_file(&mut self, name: usize, flags: MemoryFileFlags) -> CallResult {
        let name = [b"memfd:", &self.caller.string(name)?[..]].concat();
        if name.len() > LONGEST_NAME || (flags.has(MFD_EXEC) && flags.has(MFD_NOEXEC_SEAL)) {
            return Err(Errno(EINVAL));
        }
        self.caller.check_free_descriptor()?;
        self.files.plant_tree();
        let (permissions, seals) = match flags.has(MFD_NOEXEC_SEAL) {
            true => (0o666, F_SEAL_EXEC),
            false => (0o777, if flags.has(MFD_ALLOW_SEALING) { 0 } else { F_SEAL_SEAL }),
        };
        let inode = Inode::new(InodeKind::File, Mount::Memory, permissions, self.caller.wall_clock().into());
        let owner = self.caller.credentials().owner();
        let inode = self.files.add_inode(Inode { owner, seals, former_entry: Some((ROOT, name)), ..inode });
        self.open_descriptor(inode, O_RDWR | if flags.has(MFD_CLOEXEC) { O_CLOEXEC } else { 0 })
    }

    /// Releases the locks and the inode of an object whose last descriptor and mapping are gone.
    pub(in crate::kernel) fn release_object(&mut self, id: ObjectId, flags: i32) {
        self.notify_close(id, flags);
        self.release_inode(id);
    }

    fn release_inode(&mut self, id: ObjectId) {
        self.drop_locks_of_object(id);
        if let Some(inode) = self.files.opened.remove(&id) {
            invariant!(
                "files",
                self.files.inode(inode).opens > 0,
                "inode {inode} is closed more often than opened"
            );
            self.files.inode_mut(inode).opens -= 1;
            if self.files.inode(inode).opens == 0 {
                self.files.mapped.remove(&inode);
            }
            self.files.reclaim_if_unused(inode);
            self.notify_if_deleted(inode);
        }
    }

    /// Releases all files of a program that has ended. What it stored in shared mappings stays in the page cache.
    pub(in crate::kernel) fn release_files(&mut self) {
        self.collect_all_mapped();
        self.release_shared();

        while let Some((&id, _)) = self.files.opened.first_key_value() {
            self.release_inode(id);
        }
    }
}

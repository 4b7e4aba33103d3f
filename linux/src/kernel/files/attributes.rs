//! Extended attributes, of which a program without privileges can set those that begin with `user.`. Source: `xattr(7)`.

use super::inodes::Mount;
use super::paths::{LONGEST_NAME, ResolvedFile};
use super::{FileCall, InodeId, file_calls};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::arguments::{Address, Fd, Length, flags};
use libc::*;

flags! {
    struct AttributeFlags { modelled: [XATTR_CREATE, XATTR_REPLACE], otherwise: EINVAL }
}

file_calls! { |call|
    /// Access control lists are refused.
    SYS_setxattr(path: Address, name: Address, from: Address, length: Length, flags: AttributeFlags) =>
        call.find((AT_FDCWD, path), 0).and_then(|file| call.set_attribute(file, name, (from, length), flags));
    SYS_lsetxattr(path: Address, name: Address, from: Address, length: Length, flags: AttributeFlags) =>
        call.find_link(path).and_then(|file| call.set_attribute(file, name, (from, length), flags));
    SYS_fsetxattr(fd: Fd, name: Address, from: Address, length: Length, flags: AttributeFlags) =>
        call.set_attribute(call.open_file(fd)?, name, (from, length), flags);
    SYS_getxattr(path: Address, name: Address, to: Address, room: Length) =>
        call.find((AT_FDCWD, path), 0).and_then(|file| call.get_attribute(file, name, to, room));
    SYS_lgetxattr(path: Address, name: Address, to: Address, room: Length) =>
        call.find_link(path).and_then(|file| call.get_attribute(file, name, to, room));
    SYS_fgetxattr(fd: Fd, name: Address, to: Address, room: Length) =>
        call.get_attribute(call.open_file(fd)?, name, to, room);
    SYS_listxattr(path: Address, to: Address, room: Length) =>
        call.find((AT_FDCWD, path), 0).and_then(|file| call.list_attributes(file, to, room));
    SYS_llistxattr(path: Address, to: Address, room: Length) =>
        call.find_link(path).and_then(|file| call.list_attributes(file, to, room));
    SYS_flistxattr(fd: Fd, to: Address, room: Length) => call.list_attributes(call.open_file(fd)?, to, room);
    SYS_removexattr(path: Address, name: Address) =>
        call.find((AT_FDCWD, path), 0).and_then(|file| call.remove_attribute(file, name));
    SYS_lremovexattr(path: Address, name: Address) =>
        call.find_link(path).and_then(|file| call.remove_attribute(file, name));
    SYS_fremovexattr(fd: Fd, name: Address) => call.remove_attribute(call.open_file(fd)?, name);
}

/// Maximum length of a value on any file system.
const LONGEST_VALUE: usize = 1 << 16;
/// The room for the attributes of one file, which ext4 keeps in one block, and what each needs beside name and value.
const ROOM: usize = 4_060;
const OVERHEAD: usize = 16;

impl FileCall<'_> {
    fn find_link(&mut self, path: usize) -> CallResult<ResolvedFile> {
        self.find((AT_FDCWD, path), AT_SYMLINK_NOFOLLOW)
    }

    /// Reads the name of an attribute, and checks that the program has this access to it.
    fn attribute(&mut self, file: ResolvedFile, name: usize, wanted: i32) -> CallResult<(InodeId, Vec<u8>)> {
        let name = self.caller.string(name)?;
        if name.is_empty() || name.len() > LONGEST_NAME {
            return Err(Errno(ERANGE));
        }
        let denial = Errno(if wanted == W_OK { EPERM } else { ENODATA });
        let id = file.inode().ok_or(denial)?;
        let inode = self.files.inode(id);
        match name.strip_prefix(b"user.") {
            None if name.starts_with(b"system.posix_acl_") => {
                Err(if wanted == W_OK { Refused("an access control list") } else { denial })
            }
            None if name.starts_with(b"trusted.") || name.starts_with(b"security.") => Err(denial),
            None => Err(Errno(EOPNOTSUPP)),
            Some(_) if !matches!(inode.file_type(), S_IFREG | S_IFDIR) => Err(denial),
            Some(_) if inode.mount == Mount::Proc => Err(Errno(EOPNOTSUPP)),
            Some(b"") => Err(Errno(EINVAL)),
            Some(_) => inode.check_access(wanted).map(|()| (id, name)),
        }
    }

    fn set_attribute(
        &mut self,
        file: ResolvedFile,
        name: usize,
        (from, length): (usize, usize),
        flags: AttributeFlags,
    ) -> CallResult {
        if length > LONGEST_VALUE {
            return Err(Errno(E2BIG));
        }
        let (inode, name) = self.attribute(file, name, W_OK)?;
        let mut attributes = self.files.inode(inode).attributes.clone();
        match attributes.insert(name, self.caller.bytes(from, length)?.to_vec()) {
            Some(_) if flags.has(XATTR_CREATE) => return Err(Errno(EEXIST)),
            None if flags.has(XATTR_REPLACE) => return Err(Errno(ENODATA)),
            _ => {}
        }
        if attributes.iter().map(|(name, value)| OVERHEAD + name.len() + value.len()).sum::<usize>() > ROOM {
            return Err(Errno(ENOSPC));
        }
        self.commit_metadata(inode)?.attributes = attributes;
        Ok(0)
    }

    /// Returns the length of a value or list, and copies it unless there is no room at all.
    fn put_attribute(&mut self, bytes: &[u8], to: usize, room: usize) -> CallResult {
        match room {
            0 => {}
            _ if room < bytes.len() => return Err(Errno(ERANGE)),
            _ => self.caller.put(to, bytes)?,
        }
        Ok(bytes.len() as i64)
    }

    fn get_attribute(&mut self, file: ResolvedFile, name: usize, to: usize, room: usize) -> CallResult {
        let (inode, name) = self.attribute(file, name, R_OK)?;
        let value = self.files.inode(inode).attributes.get(&name).ok_or(Errno(ENODATA))?.clone();
        self.put_attribute(&value, to, room)
    }

    fn list_attributes(&mut self, file: ResolvedFile, to: usize, room: usize) -> CallResult {
        let names = file.inode().into_iter().flat_map(|inode| self.files.inode(inode).attributes.keys());
        let list: Vec<u8> = names.flat_map(|name| name.iter().copied().chain([0])).collect();
        self.put_attribute(&list, to, room)
    }

    fn remove_attribute(&mut self, file: ResolvedFile, name: usize) -> CallResult {
        let (inode, name) = self.attribute(file, name, W_OK)?;
        self.files.inode(inode).attributes.get(&name).ok_or(Errno(ENODATA))?;
        self.commit_metadata(inode)?.attributes.remove(&name);
        Ok(0)
    }
}

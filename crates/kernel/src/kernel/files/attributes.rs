//! Extended attributes, of which a program without privileges can set ACLs and those that begin with `user.`.
//! Source: `xattr(7)`.

use super::acl::{ACCESS_ACL, AccessList, DEFAULT_ACL};
use super::inodes::{Inode, Mount};
use super::paths::{LONGEST_NAME, ResolvedFile};
use super::{FileCall, InodeId, file_calls};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, Fd, Length, flags};
use libc::*;

flags! {
    struct AttributeFlags { modelled: [XATTR_CREATE, XATTR_REPLACE], otherwise: EINVAL }
}

file_calls! { |call|
    /// A program can set attributes in `user.`, and POSIX ACLs.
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

fn is_acl(name: &[u8]) -> bool {
    matches!(name, ACCESS_ACL | DEFAULT_ACL)
}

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
        let inode = file.inode().map(|id| self.files.inode(id));
        let is_of_user = name.starts_with(b"user.");
        let is_of_security = name.starts_with(b"security.");
        if name.starts_with(b"trusted.") || (is_of_security && wanted == W_OK) {
            return Err(denial);
        }
        if is_of_user {
            let inode = inode.filter(|inode| matches!(inode.file_type(), S_IFREG | S_IFDIR)).ok_or(denial)?;
            if wanted == W_OK && inode.file_type() == S_IFDIR && inode.permissions & S_ISVTX != 0 {
                inode.check_owner(self.caller.credentials())?;
            }
            inode.check_access(self.caller.credentials(), wanted)?;
        }
        let is_supported = inode.is_some_and(|inode| match inode.mount {
            Mount::Proc => false,
            _ if is_acl(&name) => {
                matches!(inode.mount, Mount::Disk | Mount::Memory) && inode.file_type() != S_IFLNK
            }
            _ => is_of_user || is_of_security,
        });
        let id = file.inode().filter(|_| is_supported).ok_or(Errno(EOPNOTSUPP))?;
        if matches!(&name[..], b"user." | b"security.") { Err(Errno(EINVAL)) } else { Ok((id, name)) }
    }

    /// Sets or removes an attribute, and returns its inode.
    fn store_attribute(
        &mut self,
        id: InodeId,
        name: Vec<u8>,
        value: Option<Vec<u8>>,
    ) -> CallResult<&mut Inode> {
        let others = self.files.inode(id).attributes.iter().filter(|(other, _)| **other != name);
        let taken: usize = others.map(|(name, value)| OVERHEAD + name.len() + value.len()).sum();
        if value.as_ref().is_some_and(|value| taken + OVERHEAD + name.len() + value.len() > ROOM) {
            return Err(Errno(ENOSPC));
        }
        let inode = self.commit_metadata(id)?;
        match value {
            Some(value) => inode.attributes.insert(name, value),
            None => inode.attributes.remove(&name),
        };
        Ok(inode)
    }

    /// Sets or removes an ACL. Whether there was one makes no difference, not even under `XATTR_CREATE`.
    fn set_acl(&mut self, id: InodeId, name: Vec<u8>, list: Option<AccessList>) -> CallResult {
        if name == DEFAULT_ACL && !self.files.is_directory(id) {
            return if list.is_some() { Err(Errno(EACCES)) } else { Ok(0) };
        }
        self.files.inode(id).check_owner(self.caller.credentials())?;
        match list {
            Some(list) if !list.is_valid() => return Err(Errno(EINVAL)),
            Some(list) if name == ACCESS_ACL => {
                let inode = self.store_attribute(id, name, list.is_extended().then(|| list.encode()))?;
                inode.permissions = inode.permissions & !0o777 | list.mode();
            }
            _ => _ = self.store_attribute(id, name, list.map(|list| list.encode()))?,
        }
        Ok(0)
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
        let value = self.caller.bytes(from, length)?.to_vec();
        match self.files.inode(inode).attributes.contains_key(&name) {
            _ if is_acl(&name) => self.set_acl(inode, name, AccessList::decode(&value)?),
            true if flags.has(XATTR_CREATE) => Err(Errno(EEXIST)),
            false if flags.has(XATTR_REPLACE) => Err(Errno(ENODATA)),
            _ => self.store_attribute(inode, name, Some(value)).map(|_| 0),
        }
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
        let inode = self.files.inode(inode);
        let value = match is_acl(&name) {
            true => inode.acl(&name).map(|list| list.encode()),
            false => inode.attributes.get(&name).cloned(),
        };
        self.put_attribute(&value.ok_or(Errno(ENODATA))?, to, room)
    }

    fn list_attributes(&mut self, file: ResolvedFile, to: usize, room: usize) -> CallResult {
        let names = file.inode().into_iter().flat_map(|inode| self.files.inode(inode).attributes.keys());
        let list: Vec<u8> = names.flat_map(|name| name.iter().copied().chain([0])).collect();
        self.put_attribute(&list, to, room)
    }

    fn remove_attribute(&mut self, file: ResolvedFile, name: usize) -> CallResult {
        let (inode, name) = self.attribute(file, name, W_OK)?;
        if is_acl(&name) {
            return self.set_acl(inode, name, None);
        }
        self.files.inode(inode).attributes.get(&name).ok_or(Errno(ENODATA))?;
        self.store_attribute(inode, name, None).map(|_| 0)
    }
}

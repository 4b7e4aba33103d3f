//! POSIX access control lists, as the values of two extended attributes. Source: `acl(5)`.

use super::inodes::Inode;
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::credentials::ProcessCredentials;
use libc::{EINVAL, EOPNOTSUPP, S_IFDIR};

/// The list of a file. Its entries for the owner, the group class and others are those of the current mode.
pub(super) const ACCESS_ACL: &[u8] = b"system.posix_acl_access";
/// The list that a directory gives to new entries.
pub(super) const DEFAULT_ACL: &[u8] = b"system.posix_acl_default";

// The constants of `linux/posix_acl.h` and `linux/posix_acl_xattr.h`. Entries have the order of their tags.
const VERSION: [u8; 4] = 2u32.to_le_bytes();
const NO_ID: u32 = u32::MAX;
const OWNER: u16 = 1;
const NAMED_USER: u16 = 2;
const OWNING_GROUP: u16 = 4;
const NAMED_GROUP: u16 = 8;
const MASK: u16 = 16;
const OTHERS: u16 = 32;

struct AclEntry {
    tag: u16,
    permissions: u16,
    id: u32,
}

impl AclEntry {
    fn decode(bytes: &[u8; 8]) -> CallResult<Self> {
        let word = u64::from_le_bytes(*bytes);
        let tag = word as u16;
        let id = match (tag, (word >> 32) as u32) {
            (OWNER | OWNING_GROUP | MASK | OTHERS, _) => NO_ID,
            (NAMED_USER | NAMED_GROUP, id) if id != NO_ID => id,
            _ => return Err(Errno(EINVAL)),
        };
        Ok(AclEntry { tag, permissions: (word >> 16) as u16, id })
    }

    fn encode(&self) -> [u8; 8] {
        (u64::from(self.id) << 32 | u64::from(self.permissions) << 16 | u64::from(self.tag)).to_le_bytes()
    }
}

pub(super) struct AccessList(Vec<AclEntry>);

impl AccessList {
    /// Returns `None` for a value without entries, which removes a list.
    pub(super) fn decode(value: &[u8]) -> CallResult<Option<Self>> {
        let entries = match value.split_first_chunk() {
            _ if value.is_empty() => return Ok(None),
            Some((&VERSION, entries)) => entries,
            Some(_) => return Err(Errno(EOPNOTSUPP)),
            None => return Err(Errno(EINVAL)),
        };
        let (entries, []) = entries.as_chunks() else { return Err(Errno(EINVAL)) };
        let entries = entries.iter().map(AclEntry::decode).collect::<CallResult<Vec<_>>>()?;
        Ok((!entries.is_empty()).then_some(AccessList(entries)))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        VERSION.into_iter().chain(self.0.iter().flat_map(AclEntry::encode)).collect()
    }

    fn count(&self, tags: u16) -> usize {
        self.0.iter().filter(|entry| entry.tag & tags != 0).count()
    }

    /// Whether Linux accepts it. Unlike libacl, Linux allows ids in any order, and twice.
    pub(super) fn is_valid(&self) -> bool {
        self.0.is_sorted_by_key(|entry| entry.tag)
            && self.0.iter().all(|entry| entry.permissions <= 0o7)
            && [OWNER, OWNING_GROUP, OTHERS].into_iter().all(|tag| self.count(tag) == 1)
            && (self.count(MASK) == 1 || self.count(MASK | NAMED_USER | NAMED_GROUP) == 0)
    }

    /// Whether it holds more than a mode can.
    pub(super) fn is_extended(&self) -> bool {
        self.count(MASK) > 0
    }

    /// Returns the indices of the entries of a valid list that a mode shows, each with the position of its bits.
    fn classes(&self) -> [(usize, u32); 3] {
        // The last but one is the mask, or the owning group in a list without a mask.
        [(0, 6), (self.0.len() - 2, 3), (self.0.len() - 1, 0)]
    }

    /// Decides the access of a process that does not own the file.
    pub(super) fn grants(&self, who: &ProcessCredentials, owning_group: u32, wanted: u16) -> bool {
        let [_, mask, others] = self.classes().map(|(index, _)| self.0[index].permissions);
        let suffices = |entry: &AclEntry| wanted & !(entry.permissions & mask) == 0;
        let of_user = self.0.iter().find(|entry| entry.tag == NAMED_USER && entry.id == who.user.for_files);
        let of_groups = self.0.iter().filter(|entry| match entry.tag {
            OWNING_GROUP => who.is_in_group(owning_group),
            tag => tag == NAMED_GROUP && who.is_in_group(entry.id),
        });
        of_user.map(suffices).or(of_groups.map(suffices).max()).unwrap_or(wanted & !others == 0)
    }

    pub(super) fn mode(&self) -> u32 {
        self.classes().into_iter().map(|(index, shift)| u32::from(self.0[index].permissions) << shift).sum()
    }
}

impl Inode {
    /// Returns [`ACCESS_ACL`] or [`DEFAULT_ACL`].
    pub(super) fn acl(&self, name: &[u8]) -> Option<AccessList> {
        let mut list = AccessList::decode(self.attributes.get(name)?).expect("stored lists are valid")?;
        if name == ACCESS_ACL {
            for (index, shift) in list.classes() {
                list.0[index].permissions = (self.permissions >> shift & 0o7) as u16;
            }
        }
        Some(list)
    }

    /// Restricts a new inode by the default list of its directory or, if that has none, by the umask.
    pub(super) fn inherit_permissions(&mut self, directory: &Inode, umask: u32) {
        let Some(list) = directory.acl(DEFAULT_ACL) else {
            self.permissions &= !umask;
            return;
        };
        self.permissions &= list.mode() | !0o777;
        if list.is_extended() {
            self.attributes.insert(ACCESS_ACL.into(), list.encode());
        }
        if self.file_type() == S_IFDIR {
            self.attributes.insert(DEFAULT_ACL.into(), list.encode());
        }
    }
}

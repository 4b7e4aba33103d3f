//! The numbers of the inodes of shared volumes.
//!
//! Such a number includes the mount through which the inode was reached. A node may mount one directory at two paths,
//! and `..`, `getcwd` and `EROFS` then depend on the path. What all nodes have in common is stored [`without_mount`].

use crate::kernel::files::InodeId;
use seedfast_sim::{BTreeMap, TreeEntry};

/// The directory, which no path reaches, whose entries are the roots of the volumes. Their inodes follow it.
pub(in crate::kernel::files) const VOLUMES: InodeId = 1 << 62;
const MOUNT_SHIFT: u32 = 40;
const MOUNT_BITS: InodeId = VOLUMES - (1 << MOUNT_SHIFT);

#[inline]
pub(in crate::kernel::files) fn is_shared(inode: InodeId) -> bool {
    inode >= VOLUMES
}

/// Returns the position of the mount of a shared inode in the node's table.
pub(in crate::kernel::files) fn mount_index(inode: InodeId) -> Option<usize> {
    is_shared(inode).then_some((inode & MOUNT_BITS) >> MOUNT_SHIFT)
}

/// Returns a number that is the same through all mounts of all nodes.
#[inline]
pub(in crate::kernel::files) fn without_mount(inode: InodeId) -> InodeId {
    if is_shared(inode) { inode & !MOUNT_BITS } else { inode }
}

pub(in crate::kernel::files) fn in_mount(inode: InodeId, index: usize) -> InodeId {
    without_mount(inode) | index << MOUNT_SHIFT
}

/// Returns the number of an inode in the mount of another one on the same file system.
pub(in crate::kernel::files) fn in_mount_of(inode: InodeId, other: InodeId) -> InodeId {
    mount_index(other).map_or(inode, |index| in_mount(inode, index))
}

/// A value for each inode.
pub(in crate::kernel::files) struct InodeMap<T> {
    pub(in crate::kernel::files) own: BTreeMap<InodeId, T>,
    /// This is empty unless the node has borrowed the shared volumes.
    pub(in crate::kernel::files) shared: BTreeMap<InodeId, T>,
}

impl<T> Default for InodeMap<T> {
    fn default() -> Self {
        InodeMap { own: BTreeMap::new(), shared: BTreeMap::new() }
    }
}

impl<T> InodeMap<T> {
    #[inline]
    fn part(&mut self, inode: InodeId) -> &mut BTreeMap<InodeId, T> {
        if is_shared(inode) { &mut self.shared } else { &mut self.own }
    }

    #[inline]
    pub(in crate::kernel::files) fn get(&self, inode: &InodeId) -> Option<&T> {
        if is_shared(*inode) { self.shared.get(&without_mount(*inode)) } else { self.own.get(inode) }
    }

    #[inline]
    pub(in crate::kernel::files) fn get_mut(&mut self, inode: &InodeId) -> Option<&mut T> {
        self.part(*inode).get_mut(&without_mount(*inode))
    }

    pub(in crate::kernel::files) fn contains_key(&self, inode: &InodeId) -> bool {
        self.get(inode).is_some()
    }

    pub(in crate::kernel::files) fn entry(&mut self, inode: InodeId) -> TreeEntry<'_, InodeId, T> {
        self.part(inode).entry(without_mount(inode))
    }

    pub(in crate::kernel::files) fn insert(&mut self, inode: InodeId, value: T) {
        self.part(inode).insert(without_mount(inode), value);
    }

    pub(in crate::kernel::files) fn remove(&mut self, inode: &InodeId) {
        self.part(*inode).remove(&without_mount(*inode));
    }
}

//! What a shared volume begins with. A name of an image or of the machine enters it when any node first looks it up.

use super::{VOLUMES, in_mount, without_mount};
use crate::kernel::files::inodes::{Inode, InodeKind, Mount};
use crate::kernel::files::names::EntryKey;
use crate::kernel::files::root::tree_inode;
use crate::kernel::files::{InodeId, NodeFiles};
use crate::kernel::settings::container::{FileOwner, SharedMount, VolumeOrigin};
use crate::platform::machine_files;
use seedfast_sim::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

#[derive(Default)]
pub(in crate::kernel::files) struct InitialContents {
    /// Where inodes have come from. Such a directory may have entries that were not imported yet.
    pub(in crate::kernel::files) origins: BTreeMap<InodeId, VolumeOrigin>,
    /// The names that were looked up there. One that a node has removed must not return.
    examined: BTreeSet<EntryKey>,
    /// The machine's paths of the inodes that no path has led to yet.
    pub(in crate::kernel::files) unused: BTreeMap<InodeId, PathBuf>,
}

impl NodeFiles {
    /// Creates an entry in a shared volume.
    pub(in crate::kernel::files) fn add_shared(
        &mut self,
        key: EntryKey,
        origin: VolumeOrigin,
    ) -> Option<InodeId> {
        let of_any = |inode| Inode { owner: FileOwner::ANY, ..inode };
        let inode = match &origin {
            VolumeOrigin::Empty => {
                of_any(Inode::new(InodeKind::Directory, Mount::Disk, 0o755, self.formatted_at))
            }
            VolumeOrigin::Image(tree, position) => tree_inode(&**tree, *position),
            VolumeOrigin::Machine(path) => of_any(self.machine_inode(path.clone())?),
        };
        let inode = self.add_inode_for(key.0, inode);
        self.names.install(key, inode);
        if let VolumeOrigin::Machine(path) = &origin {
            self.shared.state.initial.unused.insert(without_mount(inode), path.clone());
        }
        if !matches!(origin, VolumeOrigin::Empty) {
            self.shared.state.initial.origins.insert(without_mount(inode), origin);
        }
        Some(inode)
    }

    /// Adds the initial entry for a name that a shared directory lacks.
    pub(in crate::kernel::files) fn import_shared(
        &mut self,
        directory: InodeId,
        name: &[u8],
    ) -> Option<InodeId> {
        let initial = &mut self.shared.state.initial;
        let origin = match initial.origins.get(&without_mount(directory))? {
            VolumeOrigin::Empty => return None,
            VolumeOrigin::Image(tree, position) => {
                VolumeOrigin::Image(tree.clone(), tree.child(*position, name)?)
            }
            VolumeOrigin::Machine(path) => VolumeOrigin::Machine(path.join(OsStr::from_bytes(name))),
        };
        initial.examined.insert((without_mount(directory), name.to_vec())).then_some(())?;
        self.add_shared((directory, name.to_vec()), origin)
    }

    /// Whether a shared file has begun as one of the machine.
    pub(in crate::kernel::files) fn is_shared_from_machine(&self, inode: InodeId) -> bool {
        matches!(self.shared.state.initial.origins.get(&without_mount(inode)), Some(VolumeOrigin::Machine(_)))
    }

    /// Returns the names with which a shared directory has begun.
    pub(in crate::kernel::files) fn initial_names(&self, directory: InodeId) -> Vec<Vec<u8>> {
        match self.shared.state.initial.origins.get(&without_mount(directory)) {
            None | Some(VolumeOrigin::Empty) => Vec::new(),
            Some(VolumeOrigin::Image(tree, position)) => {
                tree.entry(*position).children.map(|child| tree.entry(child).name.into()).collect()
            }
            Some(VolumeOrigin::Machine(path)) => {
                machine_files::list(path).iter().map(|name| name.as_bytes().into()).collect()
            }
        }
    }

    /// Returns what the mount with this index shows. If `creates`, missing directories of its subpath are created.
    pub(in crate::kernel::files) fn shared_root(
        &mut self,
        index: usize,
        mount: &SharedMount,
        creates: bool,
    ) -> Option<InodeId> {
        let key = (in_mount(VOLUMES, index), mount.volume.to_string().into_bytes());
        let mut reached =
            self.names.get(key.0, &key.1).or_else(|| self.add_shared(key, mount.origin.clone()))?;
        for name in mount.subpath.iter().map(OsStr::as_bytes) {
            self.is_directory(reached).then_some(())?;
            reached = match self.own_child(reached, name) {
                None if creates => self.add_shared((reached, name.to_vec()), VolumeOrigin::Empty)?,
                found => found?,
            };
        }
        (self.inode(reached).file_type() != libc::S_IFLNK).then_some(reached)
    }
}

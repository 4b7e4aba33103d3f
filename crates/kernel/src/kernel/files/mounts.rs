//! The mounts of a node: what each shows, which device it has, and whether it can be written.

use super::inodes::{InodeKind, Mount};
use super::names::EntryKey;
use super::shared::{is_shared, mount_index};
use super::system::{DATA, mountable_device};
use super::{InodeId, NodeFiles};
use crate::kernel::CallStop::Errno;
use crate::kernel::settings::container::{MountBoundary, MountSource, NodeContainer, NodeMount, SharedMount};
use crate::kernel::{CallResult, NodeSetup};
use libc::{EROFS, PATH_MAX, S_IFDIR, S_IFLNK, S_IFREG, makedev};
use seedfast_sim::BTreeMap;
use std::iter::successors;
use std::path::{Path, PathBuf};

/// The major device numbers of volumes. Linux assigns such numbers dynamically.
pub(in crate::kernel) const SHARED_MAJOR: u32 = 253;
const OWN_MAJOR: u32 = 254;
/// The lowest id of a mount point, and the lowest minor number of a `tmpfs`. It exceeds those of the kernel's mounts.
const FIRST_ID: u32 = 100;

/// A mount that has a device of its own.
pub(super) struct MountPoint {
    pub(super) id: u64,
    pub(super) root: InodeId,
    pub(super) device: u64,
    /// The part of its volume that it shows.
    pub(super) subpath: PathBuf,
    is_strict: bool,
}

#[derive(Default)]
pub(super) struct MountTable {
    pub(super) points: Vec<MountPoint>,
    /// The points whose subpath is looked up at each start, by their positions.
    subpaths: Vec<(usize, EntryKey, SharedMount)>,
    /// Whether each mount point is read-only. It is empty unless one is.
    read_only: BTreeMap<InodeId, bool>,
}

impl MountTable {
    fn add(&mut self, root: InodeId, source: &MountSource, boundary: MountBoundary) {
        let index = self.points.len() as u32;
        let (device, subpath) = match source {
            MountSource::Shared(shared) => (makedev(SHARED_MAJOR, shared.volume), shared.subpath.clone()),
            _ if boundary == MountBoundary::Invisible => return,
            MountSource::Tmpfs => (makedev(0, FIRST_ID + index), PathBuf::new()),
            _ => (makedev(OWN_MAJOR, index), PathBuf::new()),
        };
        let is_strict = boundary == MountBoundary::Strict;
        self.points.push(MountPoint { id: (FIRST_ID + index).into(), root, device, subpath, is_strict });
    }
}

/// Whether the description of a node names anything below a path.
fn has_paths_below(setup: &NodeSetup, top: &str) -> bool {
    let NodeContainer { mounts, working_directory, read_only, .. } = &setup.container;
    let placed = mounts.iter().map(|mount| &mount.path).chain(setup.files.iter().map(|(path, _)| path));
    placed
        .chain(working_directory)
        .chain(read_only)
        .any(|path| path != top && Path::new(path).starts_with(top))
}

impl NodeFiles {
    /// Gives a new disk its mounts and its working directory.
    pub(super) fn mount_container(&mut self, setup: &NodeSetup) {
        let container = &setup.container;
        if container.root.is_none() && container.mounts.iter().all(|mount| mount.path != "/data") {
            self.machine.mounts.add(DATA, &MountSource::Volume, MountBoundary::Device);
        }
        let volumes = container.mounts.iter().filter(|mount| matches!(mount.source, MountSource::Volume));
        let volumes =
            BTreeMap::from_iter(volumes.map(|mount| (&mount.path, self.make_directories(&mount.path))));
        for NodeMount { path, source, boundary } in &container.mounts {
            let Some(key) = self.covered_entry(path, source) else { continue };
            let root = match source {
                MountSource::Volume => {
                    if let Some(former) = self.names.entry_of(volumes[path]).as_deref().cloned() {
                        self.names.set(&former, None);
                    }
                    self.names.install(key, volumes[path]);
                    Some(volumes[path])
                }
                MountSource::New => Some(self.mount_empty(key, Mount::Disk, 0o755)),
                MountSource::Tmpfs => Some(self.mount_empty(key, Mount::Memory, 0o1777)),
                MountSource::Machine(path) => match mountable_device(path) {
                    Some(device) => Some(self.add_initial(key, device, 0o666)),
                    None => self.mount_machine_path(key, path.clone()),
                },
                MountSource::Shared(shared) => {
                    Some(self.mount_shared(key, shared, has_paths_below(setup, path)))
                }
            };
            root.into_iter().for_each(|root| self.machine.mounts.add(root, source, *boundary));
        }
        if container.root.is_some() {
            self.add_engine_files();
        }
        if let Some(path) = &container.working_directory {
            self.make_directories(path);
        }
    }

    /// Returns the entry that a mount replaces. The kernel's directories, such as `/dev/shm`, stay unless they are shared.
    fn covered_entry(&mut self, path: &str, source: &MountSource) -> Option<EntryKey> {
        let covered = match source {
            MountSource::Machine(file) if !file.is_dir() => return Some(self.make_room(path)),
            MountSource::Shared(shared) if shared.is_file => return Some(self.make_room(path)),
            _ => self.make_directories(path),
        };
        let is_replaced =
            self.inode(covered).mount == Mount::Disk || matches!(source, MountSource::Shared(_));
        self.names.entry_of(covered).filter(|_| is_replaced).as_deref().cloned()
    }

    fn mount_empty(&mut self, key: EntryKey, mount: Mount, permissions: u32) -> InodeId {
        let directory = self.add_initial(key, InodeKind::Directory, permissions);
        self.inode_mut(directory).mount = mount;
        self.machine.root.mounted.insert(directory, None);
        directory
    }

    /// A missing subpath is left to the start, because another node may create it, unless the mount `has_paths_below`.
    fn mount_shared(&mut self, key: EntryKey, mount: &SharedMount, has_paths_below: bool) -> InodeId {
        let index = self.machine.mounts.points.len();
        self.store.shared.writers.extend(mount.writer.map(|writer| (index, writer.node)));
        let root = self.shared_root(index, mount, has_paths_below);
        if root.is_none() || !has_paths_below {
            self.machine.mounts.subpaths.push((index, key.clone(), mount.clone()));
        }
        let Some(root) = root else { return self.mount_empty(key, Mount::Disk, 0o755) };
        self.names.install(key, root);
        root
    }

    /// Looks up the subpaths of shared volumes, as Docker does at each start of a container.
    pub(in crate::kernel) fn mount_subpaths(&mut self) -> Result<(), String> {
        for (index, key, mount) in self.machine.mounts.subpaths.clone() {
            let root = self.shared_root(index, &mount, true).ok_or_else(|| {
                let subpath = mount.subpath.display();
                format!("cannot mount the subpath `{subpath}` of a volume, which has a link or a file on the way: name the real directory")
            })?;
            self.names.install(key, root);
            let MountTable { points, read_only, .. } = &mut self.machine.mounts;
            let mark = read_only.remove(&std::mem::replace(&mut points[index].root, root));
            read_only.extend(mark.map(|mark| (root, mark)));
        }
        Ok(())
    }

    /// Marks the read-only paths of a new disk that has all of its files.
    pub(super) fn protect_mounts(&mut self, container: &NodeContainer) {
        if container.read_only.is_empty() {
            return;
        }
        let writable = container.mounts.iter().map(|mount| (&mount.path, false));
        for (path, is_read_only) in writable.chain(container.read_only.iter().map(|path| (path, true))) {
            let (directory, name) = self.make_room(path);
            let file =
                self.names.get(directory, &name).filter(|file| self.inode(*file).file_type() != S_IFLNK);
            let inode = file.unwrap_or_else(|| self.make_directories(path));
            self.machine.mounts.read_only.insert(inode, is_read_only);
        }
    }

    /// Checks that an inode is not in a read-only mount. Devices, FIFOs and sockets can be written even there.
    pub(super) fn check_writable_mount(&self, inode: InodeId) -> CallResult<()> {
        let MountTable { read_only: marks, points, .. } = &self.machine.mounts;
        if marks.is_empty() || !matches!(self.inode(inode).file_type(), S_IFREG | S_IFDIR | S_IFLNK) {
            return Ok(());
        }
        let nearest = successors(Some(inode), |below| Some(self.names.entry_of(*below)?.0))
            .take_while(|above| self.inode(*above).mount == self.inode(inode).mount)
            // The first name of a shared file may lie outside the subpath.
            .chain(mount_index(inode).map(|index| points[index].root))
            .find_map(|above| marks.get(&above));
        if nearest == Some(&true) { Err(Errno(EROFS)) } else { Ok(()) }
    }

    /// Returns the nearest of the wanted points that contains an inode.
    fn mount_point(&self, inode: InodeId, is_wanted: fn(&&MountPoint) -> bool) -> Option<&MountPoint> {
        let points = &self.machine.mounts.points;
        if let Some(index) = mount_index(inode) {
            return points.get(index);
        }
        points.iter().find(is_wanted)?;
        // After a power loss, the former entries of lost directories may form a cycle.
        successors(Some(inode), |below| Some(self.last_entry(*below)?.0))
            .take(PATH_MAX as usize)
            .take_while(|above| !is_shared(*above))
            .find_map(|above| points.iter().filter(is_wanted).find(|point| point.root == above))
    }

    /// Returns `st_dev`.
    pub(super) fn device(&self, inode: InodeId) -> u64 {
        self.mount_point(inode, |_| true).map_or(self.inode(inode).mount as u64, |point| point.device)
    }

    /// Returns the id that `mountinfo` has for the mount of an inode.
    pub(super) fn mount_id(&self, inode: InodeId) -> u64 {
        self.mount_point(inode, |_| true).map_or(self.inode(inode).mount as u64, |point| point.id)
    }

    /// Whether a rename or a link can connect two inodes.
    pub(super) fn is_same_mount(&self, first: InodeId, second: InodeId) -> bool {
        let place = |inode| {
            (self.inode(inode).mount, self.mount_point(inode, |point| point.is_strict).map(|point| point.id))
        };
        place(first) == place(second)
    }
}

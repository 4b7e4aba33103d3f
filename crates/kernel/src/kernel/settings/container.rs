//! What a node has in common with a container: a root of its own, mounts, a user and a working directory.

use seedfast_boundary::PeerSet;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

/// The user and the group of a program that has no others.
pub(crate) const USER_ID: u32 = 1_000;

/// A name in a [`RootTree`], and the file behind it.
pub struct RootEntry<'a> {
    pub name: &'a [u8],
    /// Where a symbolic link leads.
    pub target: &'a [u8],
    /// The type and the permissions, as in `st_mode`.
    pub mode: u32,
    pub owner: FileOwner,
    /// The time of the last change, in seconds since 1970.
    pub modified: u32,
    pub length: u64,
    /// The positions of the entries of a directory, which are sorted by name.
    pub children: Range<u32>,
    /// The position of the first entry for the same file, and the number of all.
    pub first_name: u32,
    pub links: u32,
}

/// Files that never change, below those that a node writes. The root is at position 0.
pub trait RootTree: Send + Sync {
    fn entry(&self, position: u32) -> RootEntry<'_>;

    /// Returns the file of the machine that has the contents of a regular file.
    fn contents(&self, position: u32) -> PathBuf;

    fn child(&self, directory: u32, name: &[u8]) -> Option<u32> {
        let mut range = self.entry(directory).children;
        while !range.is_empty() {
            let middle = range.start.midpoint(range.end);
            match self.entry(middle).name.cmp(name) {
                std::cmp::Ordering::Less => range.start = middle + 1,
                std::cmp::Ordering::Equal => return Some(middle),
                std::cmp::Ordering::Greater => range.end = middle,
            }
        }
        None
    }
}

/// A user and a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileOwner {
    pub user: u32,
    pub group: u32,
}

impl FileOwner {
    pub(crate) const ROOT: Self = FileOwner { user: 0, group: 0 };
    /// The owner of a shared file that came from the machine. Each node sees its own user, and every user has its rights.
    pub(crate) const ANY: Self = FileOwner { user: u32::MAX, group: u32::MAX };

    pub(crate) fn includes(self, user: u32) -> bool {
        self.user == user || self.user == Self::ANY.user
    }
}

impl Default for FileOwner {
    fn default() -> Self {
        FileOwner { user: USER_ID, group: USER_ID }
    }
}

/// The user as which the programs of a node start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeUser {
    pub ids: FileOwner,
    pub groups: Vec<u32>,
    pub home: String,
}

/// What a mount shows.
#[derive(Clone)]
pub enum MountSource {
    /// What the root has at its path, even below another mount.
    Volume,
    /// An empty directory in memory, which all users may write.
    Tmpfs,
    /// An empty directory on the disk.
    New,
    Machine(PathBuf),
    Shared(SharedMount),
}

/// The devices of the machine that a mount can name. It shows those of the node.
pub const MOUNTABLE_DEVICES: [&str; 5] =
    ["/dev/full", "/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"];

/// A part of a volume that other mounts show too.
#[derive(Clone)]
pub struct SharedMount {
    /// The number of the volume in its cluster.
    pub volume: u32,
    pub origin: VolumeOrigin,
    pub subpath: PathBuf,
    /// Whether it is known to show a regular file.
    pub is_file: bool,
    /// Without one, the volume is on no disk, and power losses spare it.
    pub writer: Option<VolumeWriter>,
}

/// The node on whose disk a shared volume is.
#[derive(Clone, Copy)]
pub struct VolumeWriter {
    pub node: u8,
    /// The nodes that lose power with it, because they may have seen its unsynced changes.
    pub readers: PeerSet,
}

/// What a shared volume, or a file in it, begins as.
#[derive(Clone)]
pub enum VolumeOrigin {
    Empty,
    /// The entry at a position of a tree.
    Image(Arc<dyn RootTree>, u32),
    Machine(PathBuf),
}

/// How a mount differs from the directory above it. A shared one is always strict.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum MountBoundary {
    /// It stands for a copy of its files.
    Invisible,
    /// It has a device of its own, but renames and links cross it.
    Device,
    /// As on Linux, those fail with `EXDEV`, and its removal with `EBUSY`.
    Strict,
}

#[derive(Clone)]
pub struct NodeMount {
    pub path: String,
    pub source: MountSource,
    pub boundary: MountBoundary,
}

#[derive(Clone, Default)]
pub struct NodeContainer {
    /// What takes the place of the machine's system and of the model's files on the disk.
    pub root: Option<Arc<dyn RootTree>>,
    pub user: Option<NodeUser>,
    /// Whether the engine adds an init, so that the first process is not process 1.
    pub has_init: bool,
    pub working_directory: Option<String>,
    /// The absolute paths are sorted, so that each mount follows those above it.
    pub mounts: Vec<NodeMount>,
    /// The directories within those mounts of which another mount has its own copy.
    pub detached: Vec<PathBuf>,
    /// The absolute paths that cannot be changed, except in the mounts below them.
    pub read_only: Vec<String>,
}

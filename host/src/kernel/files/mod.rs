//! A file system with a page cache, on the node's simulated disk.
//!
//! A process crash loses nothing that a call has returned for. [`names`] and [`store`] state what a power loss leaves.

mod data;
mod names;
mod paths;
mod power;
mod space;
mod store;
mod sync;

pub(super) use data::CALLS as DATA_CALLS;
pub(super) use names::InodeId;
pub(super) use space::CALLS as SPACE_CALLS;
pub(super) use sync::CALLS as SYNC_CALLS;

use super::CallStop::Errno;
use super::console::{ANTITHESIS_PATH, ConsoleKind, OBSERVATIONS_PATH};
use super::descriptors::{ObjectId, ObjectKind};
use super::network::node_address;
use super::{CallResult, Kernel};
use names::Namespace;
use seedfast_sim::Formatted;
use std::collections::BTreeMap;
use store::FileStore;

/// The directory in which programs start.
pub(crate) const WORKING_DIRECTORY: &str = "/srv";
/// The permissions that new files never have.
pub(super) const UMASK: u32 = 0o022;

/// A file or a directory that is open.
pub(super) struct OpenInode {
    pub(super) inode: InodeId,
    position: u64,
    /// The number of failed syncs that it does not have to report.
    seen_errors: u32,
    /// The entries of a directory, as they were when it was listed from its beginning.
    listing: Vec<(Vec<u8>, InodeId)>,
}

enum Inode {
    Directory,
    File { modified: i64 },
    Console(ConsoleKind),
    Null,
    Random,
}

#[derive(Default)]
pub(super) struct NodeFiles {
    inodes: Vec<Inode>,
    names: Namespace,
    permissions: BTreeMap<InodeId, u32>,
    store: FileStore,
    /// Whether the preparation of the node has succeeded on this disk.
    pub(super) is_prepared: bool,
}

impl NodeFiles {
    /// Creates the file system of a node, with the given files and a few that programs expect.
    fn new(files: &[(String, Vec<u8>)], hosts: &[String]) -> Self {
        let mut system = NodeFiles { inodes: vec![Inode::Directory], ..NodeFiles::default() };
        let devices = [
            ("/dev/null", Inode::Null),
            ("/dev/random", Inode::Random),
            ("/dev/urandom", Inode::Random),
            ("/dev/stdout", Inode::Console(ConsoleKind::Output)),
            ("/dev/stderr", Inode::Console(ConsoleKind::Errors)),
            (OBSERVATIONS_PATH, Inode::Console(ConsoleKind::Observations)),
            (ANTITHESIS_PATH, Inode::Console(ConsoleKind::Antithesis)),
        ];
        let directories =
            [WORKING_DIRECTORY, "/tmp", "/data", "/var/lib"].map(|path| (path, Inode::Directory));
        directories.into_iter().chain(devices).for_each(|(path, inode)| system.install(path, inode));
        let hosts: String =
            hosts.iter().zip(0..).map(|(name, node)| format!("{} {name}\n", node_address(node))).collect();
        system.install_file("/etc/hosts", format!("127.0.0.1 localhost\n{hosts}").as_bytes());
        files.iter().for_each(|(path, contents)| system.install_file(path, contents));
        system.names.commit_all();
        system
    }

    fn install_file(&mut self, path: &str, contents: &[u8]) {
        self.install(path, Inode::File { modified: 0 });
        self.store.install(self.inodes.len() - 1, contents);
    }

    /// Adds an inode under an absolute path, and the directories that lead to it.
    fn install(&mut self, path: &str, inode: Inode) {
        let mut names = path.split('/').filter(|name| !name.is_empty()).map(str::as_bytes);
        let last = names.next_back().unwrap_or_default();
        let directory = names.fold(names::ROOT, |directory, name| {
            self.names.get(directory, name).unwrap_or_else(|| self.create(directory, name, Inode::Directory))
        });
        self.create(directory, last, inode);
    }

    fn create(&mut self, directory: InodeId, name: &[u8], inode: Inode) -> InodeId {
        self.inodes.push(inode);
        self.names.change(vec![((directory, name.to_vec()), Some(self.inodes.len() - 1))]);
        self.inodes.len() - 1
    }

    pub(super) fn home(&self) -> InodeId {
        self.names.get(names::ROOT, &WORKING_DIRECTORY.as_bytes()[1..]).unwrap_or(names::ROOT)
    }
}

impl Kernel {
    /// Replaces the file system with that of a new node, and returns the contents of its disk.
    pub(crate) fn format(&mut self) -> Formatted {
        self.files = NodeFiles::new(&self.setup.files, &self.cluster.names);
        self.files.store.formatted()
    }

    pub(super) fn open_inode(&mut self, id: ObjectId) -> CallResult<&mut OpenInode> {
        match &mut self.object(id)?.kind {
            ObjectKind::File(open) => Ok(open),
            _ => Err(Errno(libc::EINVAL)),
        }
    }

    /// Notes a change of a file.
    fn touch(&mut self, inode: InodeId) {
        let clock = *self.space.clock();
        self.files.inodes[inode] = Inode::File { modified: clock.monotonic as i64 + clock.wall_offset };
    }

    fn collect_mapped(&mut self, _: Option<InodeId>) {}

    fn refresh_mapped(&mut self, _: InodeId, _: std::ops::Range<u64>) {}
}

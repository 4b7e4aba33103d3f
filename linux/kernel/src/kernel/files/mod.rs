//! A file system with a page cache, on the node's simulated disk.
//!
//! A process crash loses nothing that a call has returned for. [`names`] and [`store`] state what a power loss leaves.
//! The metadata in [`inodes`] is durable at once.

mod acl;
mod attributes;
mod bytecode;
mod caches;
mod call;
mod copies;
mod data;
mod directories;
mod export;
mod first_boot;
mod imported;
mod inodes;
mod inspection;
mod leftovers;
mod locks;
mod mapped;
mod metadata;
mod mounts;
mod names;
mod open;
mod paths;
mod power;
mod reloads;
mod requests;
mod root;
mod shared;
mod space;
mod status;
mod store;
mod strikes;
mod sync;
mod system;
mod watches;

pub(super) use data::CALLS as DATA_CALLS;
pub use export::{ExportedFile, ExportedKind};
pub(super) use inspection::PathIdentity;
pub(super) use mounts::SHARED_MAJOR;
pub(super) use names::InodeId;
pub use power::PowerDamage;
pub(super) use requests::FileRequest;
pub use shared::SharedVolumes;
pub(super) use space::CALLS as SPACE_CALLS;
pub(super) use sync::CALLS as SYNC_CALLS;
pub(super) use system::HOME;
pub use system::{USUAL_GROUPS, USUAL_USERS};
pub(super) use watches::FileWatcher;

use super::CallResult;
use super::CallStop::Errno;
use super::NodeSetup;
use super::calls::CallEntry;
use super::descriptors::ObjectKind;
use crate::kernel::base::ObjectId;
pub(super) use call::FileCall;
use call::file_calls;
use inodes::{FileTimes, Inode};
use names::Namespace;
use seedfast_sim::{BTreeMap, Formatted};
use shared::{InodeMap, is_shared};
use store::FileStore;

pub(super) const PATH_TABLES: &[&[CallEntry]] = &[
    open::CALLS,
    paths::CALLS,
    directories::CALLS,
    status::CALLS,
    metadata::CALLS,
    attributes::CALLS,
    locks::CALLS,
    watches::CALLS,
];

/// The directory in which programs start.
pub const WORKING_DIRECTORY: &str = "/srv";

/// A file or a directory that is open.
pub(super) struct OpenInode {
    inode: InodeId,
    position: u64,
    /// The number of failed syncs that it does not have to report.
    seen_errors: u32,
    /// The text of a file in `/proc` that is being read.
    snapshot: Option<Box<[u8]>>,
}

impl OpenInode {
    pub(super) fn inode(&self) -> InodeId {
        self.inode
    }
}

/// The state that concerns files and ends with the program.
#[derive(Default)]
struct ProgramFiles {
    watchers: watches::WatcherList,
    locks: locks::LockTable,
    /// The pipes and sockets whose permissions or times were set, by their inode number.
    anonymous: BTreeMap<u64, Inode>,
    /// Whether it has had a shared writable mapping of a file, through which it changes files without a call.
    stores_to_files: bool,
    /// Whether the turn has to end, so that a strike can fall before the next call.
    yields_to_strike: bool,
    /// Whether a call of an executable has failed with `EIO` or `ENOSPC`.
    has_met_disk_error: bool,
    imports: bytecode::ModuleImports,
}

#[derive(Default)]
pub(super) struct NodeFiles {
    inodes: InodeMap<Inode>,
    /// The inode that was created last. Numbers are not reused.
    last_inode: InodeId,
    /// What `stat` adds to the number of each inode. It is 0 on a node.
    pub(super) inode_offset: u64,
    names: Namespace,
    store: FileStore,
    /// The inode of each object that has one, including devices and FIFOs.
    opened: BTreeMap<ObjectId, InodeId>,
    mapped: InodeMap<mapped::MappedFile>,
    shared: shared::VolumeAccess,
    /// The time of the initial files, and the key of the order in directories. Both are 0 before the first boot.
    formatted_at: i128,
    salt: u64,
    pub(super) remains: leftovers::CrashRemains,
    program: ProgramFiles,
    machine: imported::MachineView,
    first_boot: first_boot::FirstBoot,
}

impl NodeFiles {
    /// Replaces the file system with a new one that holds the initial files, and returns the contents of its disk.
    fn format(&mut self, setup: &NodeSetup) -> Formatted {
        // The fault outlasts the replacement of a disk.
        let is_full = self.store.is_full;
        let volumes = self.shared.volumes.take();
        *self = NodeFiles { last_inode: system::EXECUTABLE, ..NodeFiles::default() };
        self.store = FileStore::new(setup.node, setup.disk);
        self.store.is_full = is_full;
        self.machine.root = root::RootView::new(&setup.container);
        volumes.into_iter().for_each(|volumes| self.join_volumes(volumes));
        let has_borrowed = self.borrow_volumes();
        self.mount_container(setup);
        setup.files.iter().for_each(|(path, contents)| self.install(path, contents));
        self.protect_mounts(&setup.container);
        self.return_volumes(has_borrowed);
        self.remains.last_installed = self.last_inode;
        self.store.formatted()
    }

    pub(super) fn is_prepared(&self) -> bool {
        self.first_boot.is_prepared
    }

    pub(super) fn mark_prepared(&mut self) {
        self.remains.data = Default::default();
        self.first_boot.is_prepared = true;
        self.remains.last_installed = self.last_inode;
        // An image may have no `sync` for the preparation to end with.
        self.settle_root();
    }

    /// Discards the locks, the watches and the files in `tmpfs` of a program that has ended.
    pub(super) fn discard_program(&mut self) {
        self.program = ProgramFiles::default();
        let in_memory = self.machine.root.mounted.iter().filter(|(_, on_machine)| on_machine.is_none());
        for directory in Vec::from_iter(in_memory.map(|(directory, _)| *directory)) {
            self.empty_directory(directory);
        }
    }

    /// Notes what a call of an executable returns.
    #[inline]
    pub(super) fn note_result(&mut self, result: i64) {
        self.program.has_met_disk_error |=
            result == -i64::from(libc::EIO) || result == -i64::from(libc::ENOSPC);
    }

    pub(super) fn has_met_disk_error(&self) -> bool {
        self.program.has_met_disk_error
    }

    /// Removes what a directory in memory holds, as a power loss does.
    fn empty_directory(&mut self, directory: InodeId) {
        let entries: Vec<_> =
            self.names.entries(directory).map(|(name, inode)| (name.to_vec(), inode)).collect();
        for (name, inode) in entries {
            let mounted = &self.machine.root.mounted;
            if is_shared(inode)
                || mounted.contains_key(&inode)
                || (mounted.contains_key(&directory) && self.inode(inode).mount == inodes::Mount::Disk)
            {
                // The test has put it there.
                continue;
            }
            self.empty_directory(inode);
            self.names.set(&(directory, name), None);
            self.reclaim_if_unused(inode);
        }
    }

    /// Returns the paths and the lengths of the files of the program and of the test.
    pub(super) fn list_files(&self) -> Vec<(String, u64)> {
        let NodeFiles { inodes, names, store, .. } = self;
        let regular = inodes.own.iter().filter(|(_, inode)| matches!(inode.kind, inodes::InodeKind::File));
        let all = regular.map(|(id, _)| *id).chain(self.shared_files());
        all.filter_map(|id| Some((names.path_of(id)?, store.length(id)))).collect()
    }
}

impl FileCall<'_> {
    /// Completes a new file system at its first boot, when the clock and the seed are known.
    fn finish_format(&mut self) {
        if self.files.salt == 0 {
            let now = self.caller.wall_clock().into();
            (self.files.salt, self.files.formatted_at) = (self.random.next() | 1, now);
            self.files
                .inodes
                .own
                .range_mut(..root::TREE_INODES.start)
                .for_each(|(_, inode)| inode.times = FileTimes::at(now));
            self.files.finish_volumes();
            self.files.first_boot.ends_at = Some(self.caller.now() + self.cluster.supervision.warm_up);
        }
    }

    fn open_inode(&mut self, id: ObjectId) -> CallResult<&mut OpenInode> {
        match &mut self.objects.get(id)?.kind {
            ObjectKind::File(open) => Ok(open),
            _ => Err(Errno(libc::EINVAL)),
        }
    }
}

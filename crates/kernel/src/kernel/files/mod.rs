//! A file system with a page cache, on the node's simulated disk.
//!
//! A process crash loses nothing that a call has returned for. [`names`] and [`store`] state what a power loss leaves.
//! The metadata in [`inodes`] is durable at once.
//!
//! # What a node starts with
//!
//! A program runs as the unprivileged user `service` (1000), who owns every directory on the disk. An executable can
//! have another user.
//!
//! - `/srv`, `/data`, `/run`, `/tmp` and `/var/{lib,lock,log,run,tmp}` are empty, and survive restarts. A power loss
//!   removes pid files, locks and sockets from `/run` and `/var/run`, unless `setup` created them.
//! - `/dev` has the usual pseudo-devices, terminals, and `shm`, which a power loss empties.
//! - `/etc` has `hosts`, `hostname`, `resolv.conf`, `passwd`, `group`, `os-release`, `machine-id` and the timezone UTC.
//!   Its `ssl` trusts only the certificates that you add.
//! - `/proc` has only the processes, `net`, `cpuinfo`, `meminfo`, `stat`, `loadavg`, `uptime`, `locks`, `vmstat` and a
//!   few settings. `/sys` shows two CPUs, and a cgroup without limits.
//!
//! The key `files` adds a file or replaces one of these.
//!
//! # Space
//!
//! A write beyond `disk_size`, which is 128 GiB by default, is short, and the next one fails with `ENOSPC`. A disk has
//! one inode for each 16 KiB, and only the contents of regular files take blocks.
//!
//! Written data takes real memory, so a run fails as `file data limit` if a node holds more than `max_file_data` (2
//! GiB), or has written eight times as much. That includes files in memory, and 1 KiB for each name and inode. Holes,
//! preallocated space and the initial files do not count. Nodes share one copy of a large initial file until they write
//! or map it. With `disk_damage`, each disk keeps two more copies of its data.
//!
//! # Mapped files
//!
//! A store to a shared mapping survives a crash of the program. Until `msync` with `MS_SYNC`, or a sync of the file, a
//! power loss can lose or tear it like any other write. An access beyond the end of the file is a `crash`.
//!
//! Large mappings are slow, because the first one reads the whole file, and each sync compares the touched pages. The
//! nodes of a cluster divide 21 TiB of addresses equally.
//!
//! # Asynchronous I/O
//!
//! A request of `io_submit` meets the same faults as the call that it stands for. A sync covers only the writes that
//! had completed when it was submitted.
//!
//! # Differences from Linux
//!
//! - Permissions, times, flags and extended attributes are durable at once. Inode numbers are never reused.
//! - Extended attributes are limited to POSIX ACLs and `user.`, about 4 KB for each file. Your machine's files show
//!   none.
//! - The `chattr` flags `S`, `D` and `A` work, while `i`, `a` and `j` fail with `EPERM`. Extents have made-up
//!   addresses, and there are no reflinks.
//! - `/var/run` is not a link to `/run`.
//! - Stores to a mapping are noticed only at the next read, write, sync, `munmap`, write-back or crash. A power loss
//!   never leaves a value that was overwritten before that.
//! - A full or failing disk raises no `SIGBUS`. The error reaches `mmap` or the sync.
//! - A fatal signal or `execve` drops asynchronous writes in flight. With `RWF_NOWAIT`, a direct write gets `EAGAIN`
//!   only if it extends its file.
//!
//! # Crashes
//!
//! After a power loss, the seed decides what remains of the changes that were not synced:
//!
//! - A file has any length that it had since its last sync. A write extends it page by page; `ftruncate` does so at
//!   once.
//! - Each page has any version that it had since then, independently of the others. A page that was never written back
//!   is zeros.
//! - Each creation, rename and removal is kept or undone as a whole.
//!
//! `O_SYNC`, `O_DSYNC` and `msync` cover only their own range. `O_DIRECT` and `sync_file_range` make nothing durable. A
//! sync that fails reports `EIO` once to each open file; its pages stay readable, but may never reach the disk.
//!
//! | | `Posix` (default) | `Ext4` | `Xfs` | `Btrfs` |
//! |---|---|---|---|---|
//! | a sync of a file keeps its name | no | yes | yes | yes |
//! | it also keeps other names that changed before the file did | no | yes | yes | no |
//! | names and truncations that were not synced stay in order | no | yes | yes | yes |
//! | a file that is renamed over another has its length, though perhaps with zeros | no | yes | no | no |
//! | an append can end in zeros | yes | yes | no | no |
//! | whole pages of an append can show stale data | yes | no | no | no |
//! | a page can be torn between sectors | yes | yes | yes | no |
//! | an overwrite can fail with `ENOSPC` | no | no | no | yes |
//! | names and truncations are durable without a sync after | never | 5 s | 30 s | 30 s |
//! | data is durable without a sync after | never | 40 s | 65 s | 65 s |
//!
//! With `sync_names_with_files`, every sync keeps all earlier names, names stay in order, and no stale data appears.
//! `docs/internals/testing.md` says how the models are compared with real file systems.
//!
//! If a failing run lost something that ext4 keeps, it is repeated with `Ext4`. If it then holds, the failure says so
//! and names the missing sync. Other seeds may still fail on ext4.
//!
//! An exploration covers the unsynced boot unless `durable_boot` is `true`. On a node with a container image, the boot
//! is always durable. The caches of runtimes and test runners, such as files of bytecode, are never torn.
//!
//! The times in the table follow Linux's default write-back. On ext4, a file that was renamed over another is complete
//! after 10 s. If a write-back fails, the next sync of the file reports `EIO`.
//!
//! Under every model, changes also become durable when a node holds more than 256 MiB of overwritten or removed data,
//! or a file has 16,384 unsynced changes.
//!
//! `disk_damage` affects at most a minority of the instances of each server. All servers with only one or two instances
//! form one group, such as a primary and its two replicas. If that group has at least three hosts, one of them can be
//! damaged. A single server is therefore never damaged, unless a rule names its file or a bundle sets `atlas = "off"`.
//!
//! A server can also crash while it recovers from another crash. It can crash in its first start too, unless the
//! cluster has a `warm_up`, a `ready` or a durable boot.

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

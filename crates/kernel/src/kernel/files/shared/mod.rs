//! The volumes that several nodes mount, as the containers of one host do.
//!
//! They exist once, and a node borrows them for each turn, so that the usual calls work on them and all nodes see each
//! change at once. A volume with one writer is on that node's disk: the writer syncs it and loses its unsynced changes,
//! and the readers lose power too, because they may have seen those. Any other volume has no disk, so a power loss only
//! closes the node's files and releases its locks, as a kill does.

mod contents;
mod ids;

pub(super) use ids::{InodeMap, VOLUMES, in_mount, in_mount_of, is_shared, mount_index, without_mount};

use super::inodes::{FileTimes, Inode, InodeKind};
use super::leftovers::is_pid_file;
use super::locks::LockTable;
use super::mapped::MappedFile;
use super::names::{ChangeStamp, EntryTable};
use super::paths::PathTarget;
use super::store::SharedContents;
use super::{FileCall, InodeId, NodeFiles};
use crate::kernel::CallStop::Refused;
use crate::kernel::settings::container::{MountSource, SharedMount};
use crate::kernel::{CallResult, CallStop};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_languages::starts::is_runtime_cache;
use seedfast_sim::BTreeMap;
use std::cell::RefCell;
use std::mem::swap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The shared volumes of a run. Clones refer to the same ones.
#[derive(Clone, Default)]
pub struct SharedVolumes {
    /// These are not lent, because a diagnosis needs paths between turns.
    names: Rc<RefCell<EntryTable>>,
    files: Rc<RefCell<LentFiles>>,
}

/// What a node borrows. Each part takes the place of an empty one in [`NodeFiles`].
#[derive(Default)]
struct LentFiles {
    inodes: BTreeMap<InodeId, Inode>,
    contents: SharedContents,
    mapped: BTreeMap<InodeId, MappedFile>,
    state: VolumeState,
    /// The latest stamp of the nodes that mount a volume with a writer. Any of them may stamp a change of its files.
    clock: ChangeStamp,
}

/// What the nodes have in common beside the files themselves. Its inodes are [`without_mount`].
#[derive(Default)]
pub(super) struct VolumeState {
    /// The key of the order in directories. It is 0 before the first boot.
    pub(super) salt: u64,
    pub(super) initial: contents::InitialContents,
    pub(super) locks: LockTable,
    /// The nodes on which a thread has begun to wait since a lock was last released.
    pub(super) lock_waiters: PeerSet,
    /// The events of inotify that the program of each node has ever asked for.
    pub(super) watches: BTreeMap<(InodeId, u8), u32>,
    /// The node whose running program has opened each FIFO.
    fifos: BTreeMap<InodeId, u8>,
    /// The time up to which other nodes have committed the journal of each writer.
    commits: BTreeMap<u8, ChangeStamp>,
}

/// One node's access to the shared volumes.
#[derive(Default)]
pub(super) struct VolumeAccess {
    /// `None` if the node mounts none.
    pub(super) volumes: Option<SharedVolumes>,
    is_borrowed: bool,
    pub(super) state: VolumeState,
    /// Whether this node has woken another by the release of a lock, and has asked for none since.
    pub(super) has_woken_waiters: bool,
    /// The pid files that this node has created there.
    pub(super) pid_files: Vec<InodeId>,
}

/// Whether the loss of a file matters. That of a lock, a pid file or a runtime's cache does not.
fn has_to_survive(path: &str) -> bool {
    let is_lock = [".lock", "/lock", "/LOCK"].iter().any(|end| path.ends_with(end));
    !(is_lock || is_pid_file(path.as_bytes()) || is_runtime_cache(path))
}

impl NodeFiles {
    pub(in crate::kernel) fn join_volumes(&mut self, volumes: SharedVolumes) {
        self.names.shared = Some(volumes.names.clone());
        self.shared.volumes = Some(volumes);
    }

    #[inline]
    pub(in crate::kernel) fn has_shared_volumes(&self) -> bool {
        self.shared.volumes.is_some()
    }

    /// Borrows the shared volumes if that is necessary, and returns whether it was.
    #[inline]
    pub(in crate::kernel) fn borrow_volumes(&mut self) -> bool {
        let is_needed = self.has_shared_volumes() && !self.shared.is_borrowed;
        if is_needed {
            self.exchange_volumes();
        }
        is_needed
    }

    /// Undoes the call of [`Self::borrow_volumes`] that had this result.
    #[inline]
    pub(in crate::kernel) fn return_volumes(&mut self, has_borrowed: bool) {
        if has_borrowed {
            self.exchange_volumes();
        }
    }

    #[inline(never)]
    fn exchange_volumes(&mut self) {
        let Some(volumes) = &self.shared.volumes else { return };
        let mut lent = volumes.files.borrow_mut();
        swap(&mut self.inodes.shared, &mut lent.inodes);
        swap(&mut self.mapped.shared, &mut lent.mapped);
        swap(&mut self.shared.state, &mut lent.state);
        self.store.exchange_shared(&mut lent.contents);
        self.shared.is_borrowed = !self.shared.is_borrowed;
        if !self.store.shared.writers.is_empty() {
            lent.clock = lent.clock.max(self.names.clock);
            self.names.clock = lent.clock;
        }
    }

    /// Whether an inode is in a shared volume that is not on this node's disk.
    pub(super) fn is_off_disk(&self, inode: InodeId) -> bool {
        is_shared(inode) && !self.store.is_writer_of(inode)
    }

    /// Makes a range of an inode on another node's disk durable at once, with all earlier names. That is the effect of
    /// a reader's sync, and of each change by a program that runs outside the faults.
    pub(super) fn persist_for_writer(&mut self, inode: InodeId, bytes: &Range<u64>) {
        if let Some(writer) = self.store.writer_of(inode).filter(|_| self.is_off_disk(inode)) {
            self.shared.state.commits.insert(writer, self.names.clock);
            if matches!(self.inode(inode).kind, InodeKind::File) {
                self.store.edit(inode, &mut self.names.clock).make_durable(bytes);
            }
        }
    }

    /// Notes that an entry is about to refer to `inode`, or to be removed, if no power loss can undo that.
    pub(super) fn note_spared_entry(&mut self, target: &PathTarget, inode: Option<InodeId>) {
        let is_file = |inode| matches!(self.inode(inode).kind, InodeKind::File);
        if is_shared(target.directory)
            && self.store.writer_of(target.directory).is_none()
            && inode.or(target.inode).is_some_and(is_file)
            && self.names.path_of_entry(&target.entry()).is_some_and(|path| has_to_survive(&path))
        {
            // A removed file has no path to report.
            self.store.shared.spared.insert(without_mount(inode.unwrap_or(target.directory)));
        }
    }

    /// Adds an inode to the file system of a directory.
    pub(super) fn add_inode_for(&mut self, directory: InodeId, inode: Inode) -> InodeId {
        if !is_shared(directory) {
            return self.add_inode(inode);
        }
        let id = in_mount_of(VOLUMES + 1 + self.inodes.shared.len(), directory);
        self.inodes.insert(id, inode);
        id
    }

    /// Returns the files that programs have written within the shared mounts of this node.
    pub(super) fn shared_files(&self) -> Vec<InodeId> {
        let roots = self.machine.mounts.points.iter().map(|point| point.root);
        let mut pending = Vec::from_iter(roots.filter(|root| is_shared(*root)));
        let mut files = Vec::new();
        while let Some(inode) = pending.pop() {
            let children = self.names.entries(inode).map(|(_, child)| child);
            pending.extend(children.filter(|child| mount_index(*child) == mount_index(inode)));
            files.extend(matches!(self.inode(inode).kind, InodeKind::File).then_some(inode));
        }
        files
    }

    /// Completes the volumes at the first boot of any node, when the clock and the seed are known.
    pub(super) fn finish_volumes(&mut self) {
        if self.shared.state.salt == 0 {
            self.shared.state.salt = self.salt;
            let undated = self.inodes.shared.values_mut().filter(|inode| inode.times.modified == 0);
            undated.for_each(|inode| inode.times = FileTimes::at(self.formatted_at));
        }
    }

    /// Refuses a futex in the mapped pages at this address if another node has their file open. Each node has its own
    /// queues, so a wake would be lost.
    pub(in crate::kernel) fn check_futex_is_local(&self, pages: usize) -> CallResult<()> {
        let mut mapped = self.mapped.shared.iter();
        let Some((file, _)) = mapped.find(|(_, file)| Rc::as_ptr(&file.pages).addr() == pages) else {
            return Ok(());
        };
        let own = Vec::from_iter(self.opened.values().filter(|inode| without_mount(**inode) == *file));
        match own.first() {
            Some(inode) if own.len() < self.inode(*file).opens as usize => {
                Err(self.refuse_sharing("a futex", **inode))
            }
            _ => Ok(()),
        }
    }

    fn refuse_sharing(&self, what: &str, inode: InodeId) -> CallStop {
        CallStop::refuse_sharing(what, &self.path_of(inode))
    }
}

impl CallStop {
    /// Refuses a way in which nodes would communicate through a file of a shared volume.
    pub(in crate::kernel) fn refuse_sharing(what: &str, path: &str) -> Self {
        // A refusal ends the run, so little is leaked.
        Refused(format!("a use of a shared volume ({what} between nodes, at {path})").leak())
    }
}

impl FileCall<'_> {
    /// Refuses a FIFO that another node has opened, because its buffer is in that kernel.
    pub(super) fn claim_fifo(&mut self, inode: InodeId) -> CallResult<()> {
        let node = self.node.setup.node;
        if is_shared(inode)
            && *self.files.shared.state.fifos.entry(without_mount(inode)).or_insert(node) != node
        {
            return Err(self.files.refuse_sharing("a FIFO", inode));
        }
        Ok(())
    }

    /// Refuses a new entry in a directory that stands for the data directory of a service, which would not see it.
    pub(super) fn check_not_detached(&self, directory: InodeId) -> CallResult<()> {
        let contains = |top: &&PathBuf| Path::new(&self.files.path_of(directory)).starts_with(top);
        match self.node.setup.container.detached.iter().find(contains) {
            None => Ok(()),
            Some(top) => {
                let what = format!(
                    "a write to a service's own data directory ({}; give its mount `shared = true` in the cluster file)",
                    top.display()
                );
                Err(Refused(what.leak()))
            }
        }
    }

    /// Begins a power loss: passes it on to the readers of this node's volumes, and notes a file that it spares.
    pub(super) fn cut_power_of_volumes(&mut self) {
        let node = self.node.setup.node;
        let mut mail = self.progress.volumes.borrow_mut();
        mail.unpowered = mail.unpowered.with(NodeId(node));
        for mount in &self.node.setup.container.mounts {
            if let MountSource::Shared(SharedMount { writer: Some(writer), .. }) = &mount.source
                && writer.node == node
            {
                mail.readers_of_unpowered = mail.readers_of_unpowered.or(writer.readers);
            }
        }
        let NodeFiles { names, store, shared, remains, .. } = &mut *self.files;
        if let Some(before) = shared.state.commits.remove(&node) {
            names.commit_journal(before);
        }
        let mut paths =
            store.shared.spared.iter().filter_map(|inode| names.path_of(names.with_mount(*inode)));
        if remains.spared_file.is_none() {
            remains.spared_file = paths.find(|path| has_to_survive(path));
        }
    }

    /// Gives up what a program that has ended holds in the shared volumes, before its files are released.
    pub(super) fn release_shared(&mut self) {
        if !self.files.has_shared_volumes() {
            return;
        }
        let node = self.node.setup.node;
        self.files.shared.state.watches.retain(|(_, watcher), _| *watcher != node);
        self.files.shared.state.fifos.retain(|_, opener| *opener != node);
        self.drop_all_locks();
        for (object, inode) in self.files.opened.clone().into_iter().filter(|(_, inode)| is_shared(*inode)) {
            self.collect_mapped(inode, super::store::WHOLE_FILE);
            if let Some(flags) = self.objects.peek(object).map(|open| open.flags) {
                self.notify_close(object, flags);
            }
        }
    }
}

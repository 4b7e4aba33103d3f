//! A file system with a page cache, on the node's simulated disk.
//!
//! The crash model, before the code. It promises what POSIX promises and no more.
//!
//! A process crash loses nothing that a call has returned for. After a loss of power:
//!
//! - Data that was not synced is old, new, or torn by sectors. That is the disk's own crash model ([`disk`]).
//! - A file whose length was not synced has the old length, the new one, or, if it only grew, any in between. Parts
//!   that did not reach the disk are zeros.
//! - Of the changes to names whose directory was not synced, only a prefix is left, often none ([`names`]). A sync of
//!   a file does not make its name durable.
//!
//! A sync that fails reports `EIO` once. As on Linux, its pages count as clean afterwards, so that reads still return
//! data that may never reach the disk.
//!
//! The contents of files lie on the disk, where damage strikes them. Names, lengths and block numbers are kept here, as
//! a journal of the file system would keep them, and become durable with the disk's barriers.

mod data;
mod disk;
mod names;
mod paths;

pub(super) use data::OpenInode;
pub(super) use names::InodeId;

use super::console::{ANTITHESIS_PATH, ConsoleKind, OBSERVATIONS_PATH};
use super::network::node_address;
use super::{CallResult, Kernel};
use disk::{DiskQueue, DiskTask};
use names::Namespace;
use seedfast_boundary::random::Random;
use seedfast_boundary::{Geometry, Range};
use seedfast_sim::Formatted;
use std::collections::{BTreeMap, BTreeSet};

/// The directory in which programs start.
pub(crate) const WORKING_DIRECTORY: &str = "/srv";
/// The permissions that new files never have.
pub(super) const UMASK: u32 = 0o022;
/// The length of a page and of a block.
const BLOCK: usize = 4096;
/// The number of blocks of the disk. They are not reused, so that no file ever shows the data of another.
const BLOCKS: u32 = 1 << 18;
/// The time that a change to the page cache takes, in nanoseconds.
const CHANGE: u64 = 2_000;

/// The length of a file, and the block of each of its pages. Block 0 stands for a hole.
#[derive(Clone, Default)]
struct FileLayout {
    length: u64,
    blocks: Vec<u32>,
}

#[derive(Default)]
struct RegularFile {
    layout: FileLayout,
    /// The durable layout, if it differs.
    synced: Option<FileLayout>,
    /// Counts the changes of the layout.
    version: u64,
    cache: BTreeMap<usize, Vec<u8>>,
    dirty: BTreeSet<usize>,
    /// Whether pages were written to the disk after its last barrier.
    is_volatile: bool,
    /// Whether the next sync reports that data was lost.
    has_failed: bool,
    /// Whether it was opened with `O_DIRECT`, so that reads must not return what the disk has lost.
    is_direct: bool,
    /// The wall clock at the last change, in nanoseconds.
    modified: i64,
}

enum Inode {
    Directory,
    File(RegularFile),
    Console(ConsoleKind),
    Null,
    Random,
}

#[derive(Default)]
pub(super) struct NodeFiles {
    inodes: Vec<Inode>,
    names: Namespace,
    permissions: BTreeMap<InodeId, u32>,
    disk: DiskQueue,
    /// The first block that was never used. Block 0 receives the writes that stand for those of the journal.
    unused_block: u32,
    /// The contents of the disk at the beginning.
    formatted: Vec<(u64, Vec<u8>)>,
    /// Whether the power was lost since the last mount.
    is_unclean: bool,
    /// Whether the preparation of the node has succeeded on this disk.
    pub(super) is_prepared: bool,
}

impl RegularFile {
    fn block(&self, page: usize) -> u32 {
        self.layout.blocks.get(page).copied().unwrap_or(0)
    }

    /// Returns the layout for a change.
    fn change_layout(&mut self) -> &mut FileLayout {
        self.synced.get_or_insert_with(|| self.layout.clone());
        self.version += 1;
        &mut self.layout
    }

    fn drop_clean_pages(&mut self) {
        self.cache.retain(|page, _| self.dirty.contains(page));
    }
}

impl NodeFiles {
    /// Creates the file system of a node, with the given files and a few that programs expect.
    fn new(files: &[(String, Vec<u8>)], hosts: &[String]) -> Self {
        let mut system =
            NodeFiles { inodes: vec![Inode::Directory], unused_block: 1, ..NodeFiles::default() };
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
        let first = self.unused_block;
        self.unused_block += contents.len().div_ceil(BLOCK) as u32;
        self.formatted.push((u64::from(first) * BLOCK as u64, contents.to_vec()));
        let layout =
            FileLayout { length: contents.len() as u64, blocks: (first..self.unused_block).collect() };
        self.install(path, Inode::File(RegularFile { layout, ..RegularFile::default() }));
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

    fn file(&mut self, inode: InodeId) -> Option<&mut RegularFile> {
        if let Inode::File(file) = &mut self.inodes[inode] { Some(file) } else { None }
    }

    fn regular_files(&mut self) -> impl Iterator<Item = (InodeId, &mut RegularFile)> {
        self.inodes.iter_mut().enumerate().filter_map(|(id, inode)| match inode {
            Inode::File(file) => Some((id, file)),
            _ => None,
        })
    }

    pub(super) fn lose_power(&mut self) {
        self.is_unclean = true;
    }

    /// Prepares the file system for an incarnation. After a loss of power, this draws what is left.
    pub(super) fn mount(&mut self, random: &mut Random) {
        self.abandon_tasks();
        if !std::mem::take(&mut self.is_unclean) {
            return;
        }
        self.names.lose_power(random);
        for (_, file) in self.regular_files() {
            let RegularFile { mut layout, synced, modified, .. } = std::mem::take(file);
            match (synced, random.below(3)) {
                (Some(synced), 0) => layout = synced,
                (Some(synced), 1)
                    if layout.length > synced.length && layout.blocks.starts_with(&synced.blocks) =>
                {
                    layout.length = synced.length + random.below(layout.length - synced.length);
                    layout.blocks.truncate(layout.length.div_ceil(BLOCK as u64) as usize);
                }
                _ => {}
            }
            *file = RegularFile { layout, modified, ..RegularFile::default() };
        }
    }
}

impl Kernel {
    /// Replaces the file system with that of a new node, and returns the contents of its disk.
    pub(crate) fn format(&mut self) -> Formatted {
        self.files = NodeFiles::new(&self.setup.files, &self.cluster.names);
        vec![(Geometry::disk(u64::from(BLOCKS) * BLOCK as u64), std::mem::take(&mut self.files.formatted))]
    }

    /// Translates a range of the disk to ranges of the file at the absolute `path`, if that holds all of it.
    pub(crate) fn offsets_in_file(&self, path: &str, range: Range) -> Option<Vec<Range>> {
        let mut names = path.split('/').filter(|name| !name.is_empty());
        let inode = names
            .try_fold(names::ROOT, |directory, name| self.files.names.get(directory, name.as_bytes()))?;
        let Inode::File(file) = &self.files.inodes[inode] else { return None };
        let (length, end) = (BLOCK as u64, range.at + range.length);
        let translate = |block: u64| {
            let page = file.layout.blocks.iter().position(|own| block > 0 && u64::from(*own) == block)?;
            let (from, to) = (range.at.max(block * length), end.min((block + 1) * length));
            Some(Range { at: page as u64 * length + from % length, length: to - from })
        };
        (range.at / length..end.div_ceil(length)).map(translate).collect()
    }

    /// Returns when a call may change the file system: in a later turn than its first attempt, because only then have
    /// the outputs before it taken effect. A change that `allocates` waits for a write of the journal, which fails on a
    /// full disk.
    pub(super) fn commit_point(&mut self, allocates: bool) -> CallResult<()> {
        if self.call.stage > 0 {
            return self.count_change();
        }
        self.call.stage = 1;
        Err(if allocates { self.wait_for_disk(DiskTask::Journal) } else { self.pause(CHANGE) })
    }
}

//! The entries of all directories, and which of their changes are durable.
//!
//! Each change is atomic. A power loss leaves a prefix of those that were not synced or, under POSIX, any subset in which
//! no change lacks an earlier one that it builds on.

use super::shared::{VOLUMES, in_mount_of, is_shared, mount_index, without_mount};
use super::store::{PowerCut, SyncRequest};
use crate::kernel::file_system::{CrashRules, NamesOnSync};
use seedfast_sim::{BTreeMap, BTreeSet};
use std::borrow::Cow;
use std::cell::RefCell;
use std::rc::Rc;

/// An inode, by number.
pub(in crate::kernel) type InodeId = usize;
pub(super) const ROOT: InodeId = 0;

/// A directory and a name in it.
pub(super) type EntryKey = (InodeId, Vec<u8>);
/// A time, as the number of earlier changes to the names and the contents of a node's files.
pub(super) type ChangeStamp = u64;

struct EntryChange {
    key: EntryKey,
    old: Option<InodeId>,
    new: Option<InodeId>,
}

/// Entries that change atomically, such as the two of a rename. Its shared inodes are [`without_mount`].
struct NameChange {
    stamp: ChangeStamp,
    entries: Vec<EntryChange>,
}

impl NameChange {
    fn directories(&self) -> impl Iterator<Item = InodeId> {
        self.entries.iter().map(|entry| entry.key.0)
    }

    fn inodes(&self) -> impl Iterator<Item = InodeId> {
        self.entries.iter().flat_map(|entry| [entry.old, entry.new]).flatten()
    }

    /// Returns the file that this change renames over another one.
    fn replacement(&self) -> Option<InodeId> {
        let [EntryChange { new: None, .. }, to] = &self.entries[..] else { return None };
        to.old.and(to.new)
    }
}

/// The entries and the inodes that some changes concern. Two changes that share one keep their order.
#[derive(Default)]
struct NameFootprint<'a> {
    keys: BTreeSet<&'a EntryKey>,
    inodes: BTreeSet<InodeId>,
}

impl<'a> NameFootprint<'a> {
    fn add(&mut self, change: &'a NameChange) {
        self.keys.extend(change.entries.iter().map(|entry| &entry.key));
        self.inodes.extend(change.inodes());
    }

    fn overlaps(&self, change: &NameChange) -> bool {
        change.entries.iter().any(|entry| self.keys.contains(&entry.key))
            || change.inodes().any(|inode| self.inodes.contains(&inode))
    }
}

/// A change of names that a power loss has undone.
pub(super) struct NameLoss {
    /// For example, "the creation of /data/log".
    pub(super) what: String,
    /// The entry that it had changed first.
    pub(super) source: String,
    /// The entry that it had set last, and its target.
    pub(super) path: String,
    pub(super) inode: Option<InodeId>,
    /// The directory whose sync would have kept it.
    pub(super) directory: String,
    /// Whether ext4 would have kept it.
    pub(super) exceeds_ext4: bool,
}

/// The entries that programs see.
#[derive(Default)]
pub(super) struct EntryTable {
    visible: BTreeMap<EntryKey, InodeId>,
    /// The same entries, by their inode.
    by_inode: BTreeSet<(InodeId, EntryKey)>,
}

impl EntryTable {
    fn entries(&self, directory: InodeId) -> impl Iterator<Item = (&[u8], InodeId)> {
        let entries = self.visible.range((directory, Vec::new())..(directory + 1, Vec::new()));
        entries.map(|((_, name), inode)| (&name[..], *inode))
    }

    fn entries_of(&self, inode: InodeId) -> impl Iterator<Item = &EntryKey> {
        self.by_inode
            .range((inode, EntryKey::default())..(inode + 1, EntryKey::default()))
            .map(|(_, key)| key)
    }

    fn set(&mut self, key: &EntryKey, target: Option<InodeId>) -> Option<InodeId> {
        let old = match target {
            Some(inode) => self.visible.insert(key.clone(), inode),
            None => self.visible.remove(key),
        };
        if let Some(old) = old {
            self.by_inode.remove(&(old, key.clone()));
        }
        self.by_inode.extend(target.map(|inode| (inode, key.clone())));
        old
    }
}

#[derive(Default)]
pub(in crate::kernel) struct Namespace {
    /// The node's entries. Those in a shared directory are mount points, and hide the shared entries of their names.
    own: EntryTable,
    pub(super) shared: Option<Rc<RefCell<EntryTable>>>,
    /// The number of further names that a file has in the root, where they have not been looked up yet.
    pub(super) unlisted: BTreeMap<InodeId, u32>,
    /// The changes that are not durable, in order.
    unsynced: Vec<NameChange>,
    /// When each file was renamed over another one, if that is durable.
    replacements: BTreeMap<InodeId, ChangeStamp>,
    /// The directories in which an entry has changed.
    changed_directories: BTreeSet<InodeId>,
    pub(super) clock: ChangeStamp,
    /// The time up to which syncs have committed the journal, and up to which they would have on ext4.
    pub(super) journal: ChangeStamp,
    pub(super) ext4_journal: ChangeStamp,
}

impl Namespace {
    fn shared_table(&self, inode: InodeId) -> Option<&RefCell<EntryTable>> {
        self.shared.as_deref().filter(|_| is_shared(inode))
    }

    pub(super) fn get(&self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        let key = (directory, name.to_vec());
        self.own.visible.get(&key).copied().or_else(|| {
            let inode =
                *self.shared_table(directory)?.borrow().visible.get(&(without_mount(directory), key.1))?;
            Some(in_mount_of(inode, directory))
        })
    }

    pub(super) fn entries(&self, directory: InodeId) -> impl Iterator<Item = (Cow<'_, [u8]>, InodeId)> {
        let mut shared = Vec::new();
        if let Some(table) = self.shared_table(directory) {
            for (name, inode) in table.borrow().entries(without_mount(directory)) {
                let key = (directory, name.to_vec());
                if !self.own.visible.contains_key(&key) {
                    shared.push((key.1.into(), in_mount_of(inode, directory)));
                }
            }
        }
        self.own.entries(directory).map(|(name, inode)| (name.into(), inode)).chain(shared)
    }

    /// Returns an entry that refers to an inode, unless it is the root or was removed.
    pub(super) fn entry_of(&self, inode: InodeId) -> Option<Cow<'_, EntryKey>> {
        self.own.entries_of(inode).next().map(Cow::Borrowed).or_else(|| {
            let table = self.shared_table(inode)?.borrow();
            let (directory, name) = table.entries_of(without_mount(inode)).find(|key| key.0 != VOLUMES)?;
            Some(Cow::Owned((in_mount_of(*directory, inode), name.clone())))
        })
    }

    /// Counts the entries that refer to an inode.
    pub(super) fn links(&self, inode: InodeId) -> u32 {
        match self.shared_table(inode) {
            Some(table) => table.borrow().entries_of(without_mount(inode)).count() as u32,
            None => self.own.entries_of(inode).count() as u32 + self.unlisted.get(&inode).unwrap_or(&0),
        }
    }

    /// Returns an absolute path of an inode, if it has one.
    pub(in crate::kernel) fn path_of(&self, inode: InodeId) -> Option<String> {
        if inode == ROOT { Some("/".into()) } else { self.path_of_entry(&*self.entry_of(inode)?) }
    }

    pub(super) fn path_of_entry(&self, (directory, name): &EntryKey) -> Option<String> {
        Some(format!("{}/{}", self.path_of(*directory)?.trim_end_matches('/'), String::from_utf8_lossy(name)))
    }

    /// Returns an inode that is [`without_mount`] as the first mount shows it in which it has a path.
    pub(super) fn with_mount(&self, inode: InodeId) -> InodeId {
        if !is_shared(inode) {
            return inode;
        }
        let roots = self.own.by_inode.range((VOLUMES, EntryKey::default())..);
        let mut in_mounts = roots.map(|(root, _)| in_mount_of(inode, *root));
        in_mounts.find(|inode| self.path_of(*inode).is_some()).unwrap_or(inode)
    }

    /// Sets or removes an entry, and returns what it referred to.
    pub(super) fn set(&mut self, key: &EntryKey, target: Option<InodeId>) -> Option<InodeId> {
        match self.shared_table(key.0) {
            Some(table) if target.is_none_or(|inode| mount_index(inode) == mount_index(key.0)) => {
                let old =
                    table.borrow_mut().set(&(without_mount(key.0), key.1.clone()), target.map(without_mount));
                old.map(|old| in_mount_of(old, key.0))
            }
            _ => self.own.set(key, target),
        }
    }

    /// Adds an entry that is durable at once.
    pub(super) fn install(&mut self, key: EntryKey, inode: InodeId) {
        self.set(&key, Some(inode));
    }

    /// Gives entries new targets, atomically. `None` removes an entry, and a rename lists its source first.
    pub(super) fn change(&mut self, targets: Vec<(EntryKey, Option<InodeId>)>) {
        let entries = targets.into_iter().map(|(key, new)| EntryChange {
            old: self.set(&key, new).map(without_mount),
            key: (without_mount(key.0), key.1),
            new: new.map(without_mount),
        });
        let change = NameChange { entries: entries.collect(), stamp: self.clock };
        self.changed_directories.extend(change.directories());
        self.unsynced.push(change);
        self.clock += 1;
    }

    pub(super) fn entry_count(&self) -> u64 {
        (self.own.visible.len() + self.shared.as_ref().map_or(0, |table| table.borrow().visible.len())) as u64
    }

    /// Returns the inodes to which a power loss can give a name again, among others.
    pub(super) fn unsynced_inodes(&self) -> BTreeSet<InodeId> {
        self.unsynced.iter().flat_map(NameChange::inodes).collect()
    }

    pub(super) fn replaced_at(&self, inode: InodeId) -> Option<ChangeStamp> {
        self.replacements.get(&inode).copied()
    }

    pub(super) fn unsynced_stamps(&self) -> impl Iterator<Item = ChangeStamp> {
        self.unsynced.iter().map(|change| change.stamp)
    }

    /// Makes all changes before a time durable that go through the journal.
    pub(super) fn commit_journal(&mut self, before: ChangeStamp) {
        self.journal = self.journal.max(before);
        self.ext4_journal = self.ext4_journal.max(before);
        self.commit(|change| change.stamp < before);
    }

    /// Makes the chosen changes durable, with those that they build on.
    fn commit(&mut self, mut is_chosen: impl FnMut(&NameChange) -> bool) {
        let (mut needed, mut stamps) = (NameFootprint::default(), BTreeSet::new());
        let (mut emptied, mut moves_directory) = (BTreeSet::new(), false);
        for change in self.unsynced.iter().rev() {
            // A directory is empty before it is removed, and moves of directories in another order could form a cycle.
            let is_move = change.entries.len() > 1 && change.inodes().any(|inode| self.is_parent(inode));
            let is_needed = needed.overlaps(change)
                || change.directories().any(|directory| emptied.contains(&directory))
                || (is_move && moves_directory);
            if is_chosen(change) || is_needed {
                needed.add(change);
                emptied.extend(
                    change
                        .inodes()
                        .filter(|inode| change.entries.iter().all(|entry| entry.new != Some(*inode))),
                );
                moves_directory |= is_move;
                stamps.insert(change.stamp);
            }
        }
        for change in self.unsynced.extract_if(.., |change| stamps.contains(&change.stamp)) {
            self.replacements.extend(change.replacement().map(|inode| (inode, change.stamp)));
        }
    }

    /// Whether an inode is a directory that has or had entries.
    fn is_parent(&self, inode: InodeId) -> bool {
        self.changed_directories.contains(&inode) || self.entries(inode).next().is_some()
    }

    /// Applies a sync whose contents need the journal up to a time. Returns whether any name became durable.
    pub(super) fn sync(&mut self, request: &SyncRequest, contents: ChangeStamp, rules: CrashRules) -> bool {
        let (before, count) = (request.before, self.unsynced.len());
        let Some(inode) = request.inode.map(without_mount) else {
            self.commit_journal(before);
            return self.unsynced.len() < count;
        };
        let is_in_directory = |change: &NameChange| change.directories().any(|own| own == inode);
        // `fdatasync` waits for the creation of a file, but not for its rename.
        let is_own = |change: &NameChange| {
            change.inodes().any(|own| own == inode) && (change.entries.len() == 1 || !request.is_data_only)
        };
        let needed = |committed: ChangeStamp| {
            let least = committed.max(contents);
            let mut later = self.unsynced.iter().rev().take_while(|change| change.stamp >= least);
            let last =
                later.find(|change| change.stamp < before && (is_own(change) || is_in_directory(change)));
            last.map_or(least, |change| change.stamp + 1)
        };
        let is_directory = self.is_parent(inode);
        let ext4_journal = if is_directory { before } else { needed(self.ext4_journal) };
        let journal = match rules.names_on_sync {
            NamesOnSync::All => before,
            NamesOnSync::RunningTransaction => ext4_journal,
            NamesOnSync::UpToLastChange => needed(self.journal),
            NamesOnSync::OwnPath | NamesOnSync::None => self.journal,
        };
        let mut path = Vec::new();
        if rules.names_on_sync == NamesOnSync::OwnPath {
            let ancestors =
                std::iter::successors(Some(self.with_mount(inode)), |inode| Some(self.entry_of(*inode)?.0));
            path.extend(ancestors.map(without_mount));
        }
        if is_directory || journal > self.journal || !path.is_empty() {
            self.commit(|change| {
                let is_on_path = change.inodes().any(|own| path.contains(&own));
                change.stamp < journal || (change.stamp < before && (is_in_directory(change) || is_on_path))
            });
        }
        self.journal = self.journal.max(journal);
        self.ext4_journal = self.ext4_journal.max(ext4_journal);
        self.unsynced.len() < count
    }

    /// Draws the changes that survive, and undoes the others.
    pub(super) fn lose_power(&mut self, cut: &PowerCut) -> Vec<NameLoss> {
        let mut random = cut.draws(ROOT as u64);
        let is_reordered = !cut.rules.orders_names && random.below(3) == 0;
        self.commit(|change| change.stamp < cut.journal && !(is_reordered && random.below(2) == 0));
        let (on_ext4, mut losses) = (cut.journal.max(self.ext4_journal), Vec::new());
        while let Some(change) = self.unsynced.pop() {
            losses.extend(self.describe(&change, change.stamp < on_ext4));
            for entry in change.entries.iter().rev() {
                self.set(&entry.key, entry.old);
            }
        }
        losses.reverse();
        losses
    }

    fn describe(&self, change: &NameChange, exceeds_ext4: bool) -> Option<NameLoss> {
        let (first, last) = (change.entries.first()?, change.entries.last()?);
        let path_of =
            |(directory, name): &EntryKey| self.path_of_entry(&(self.with_mount(*directory), name.clone()));
        let path = path_of(&last.key)?;
        let source = path_of(&first.key)?;
        let what = match (change.entries.len(), last.new) {
            (1, Some(_)) => format!("the creation of {path}"),
            (1, None) => format!("the removal of {path}"),
            _ => format!("the rename of {source} to {path}"),
        };
        Some(NameLoss {
            what,
            source,
            path,
            inode: last.new,
            directory: self.path_of(self.with_mount(last.key.0))?,
            exceeds_ext4,
        })
    }
}

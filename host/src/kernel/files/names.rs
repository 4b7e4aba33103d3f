//! The entries of all directories, and which of their changes are durable.

use seedfast_boundary::random::Random;
use std::collections::{BTreeMap, BTreeSet};

/// An inode, by number.
pub(in crate::kernel) type InodeId = usize;
pub(super) const ROOT: InodeId = 0;

/// A directory and a name in it.
pub(super) type EntryKey = (InodeId, Vec<u8>);
/// The new targets of entries that change atomically, such as the two of a rename. `None` removes an entry.
type NameChange = Vec<(EntryKey, Option<InodeId>)>;

#[derive(Default)]
pub(super) struct Namespace {
    visible: BTreeMap<EntryKey, InodeId>,
    durable: BTreeMap<EntryKey, InodeId>,
    /// The changes that are not durable, in order, each with its number.
    unsynced: Vec<(u64, NameChange)>,
    /// Number of changes so far.
    pub(super) changes: u64,
}

fn apply(entries: &mut BTreeMap<EntryKey, InodeId>, change: NameChange) {
    for (key, target) in change {
        match target {
            Some(inode) => entries.insert(key, inode),
            None => entries.remove(&key),
        };
    }
}

impl Namespace {
    pub(super) fn get(&self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        self.visible.get(&(directory, name.to_vec())).copied()
    }

    pub(super) fn entries(&self, directory: InodeId) -> impl Iterator<Item = (&[u8], InodeId)> {
        let entries = self.visible.range((directory, Vec::new())..(directory + 1, Vec::new()));
        entries.map(|((_, name), inode)| (&name[..], *inode))
    }

    /// Returns the entry that refers to a directory, unless it is the root or was removed.
    pub(super) fn entry_of(&self, directory: InodeId) -> Option<&EntryKey> {
        self.visible.iter().find(|(_, inode)| **inode == directory).map(|(key, _)| key)
    }

    pub(super) fn change(&mut self, change: NameChange) {
        apply(&mut self.visible, change.clone());
        self.unsynced.push((self.changes, change));
        self.changes += 1;
    }

    pub(super) fn commit_all(&mut self) {
        self.durable.clone_from(&self.visible);
        self.unsynced.clear();
    }

    /// Makes those of the first `count` changes durable that concern a directory, or any if there is none.
    pub(super) fn commit(&mut self, directory: Option<InodeId>, count: u64) {
        // A rename between two directories is atomic, so it takes the earlier changes of the other directory with it.
        let mut directories = BTreeSet::from_iter(directory);
        let mut chosen = BTreeSet::new();
        for (number, change) in self.unsynced.iter().rev().filter(|(number, _)| *number < count) {
            let touched = change.iter().map(|((directory, _), _)| *directory);
            if directory.is_none() || touched.clone().any(|directory| directories.contains(&directory)) {
                directories.extend(touched);
                chosen.insert(*number);
            }
        }
        for (_, change) in self.unsynced.extract_if(.., |(number, _)| chosen.contains(number)) {
            apply(&mut self.durable, change);
        }
    }

    pub(super) fn lose_power(&mut self, random: &mut Random) {
        let count = self.unsynced.len() as u64;
        let kept = [0, random.below(count + 1), count][random.below(3) as usize];
        self.unsynced.drain(..).take(kept as usize).for_each(|(_, change)| apply(&mut self.durable, change));
        self.visible.clone_from(&self.durable);
    }
}

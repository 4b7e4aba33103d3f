//! The objects of one member: for each key, the newest version that is known to be committed, and those after it.

use crate::chain::ChainVersion;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;

/// The position of a write in the order of all writes. A chain version has one incarnation of one member as its head, so
/// no two writes have the same.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ObjectVersion {
    /// The chain in which the head accepted the write.
    pub chain: ChainVersion,
    /// The number that the head gave it.
    pub sequence: u64,
}

impl fmt::Debug for ObjectVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.chain.0, self.sequence)
    }
}

/// A version for each of some keys.
pub type Inventory = BTreeMap<String, ObjectVersion>;

/// One version of an object. It has the whole value, so it supersedes all older ones, and a member may skip those.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Revision {
    pub(crate) key: String,
    pub(crate) version: ObjectVersion,
    pub(crate) value: String,
}

#[derive(Debug, Default)]
struct StoredObject {
    clean: Option<Revision>,
    /// Newer revisions, in ascending order. Any of them may be committed already.
    dirty: Vec<Revision>,
}

impl StoredObject {
    fn newest(&self) -> Option<&Revision> {
        self.dirty.last().or(self.clean.as_ref())
    }
}

#[derive(Debug, Default)]
pub(crate) struct ObjectStore {
    objects: BTreeMap<String, StoredObject>,
    /// The keys with dirty revisions, so that retransmission need not scan all objects.
    dirty_keys: BTreeSet<String>,
}

impl ObjectStore {
    pub(crate) fn clean(&self, key: &str) -> Option<&Revision> {
        self.objects.get(key)?.clean.as_ref()
    }

    pub(crate) fn newest_dirty(&self, key: &str) -> Option<&Revision> {
        self.objects.get(key)?.dirty.last()
    }

    pub(crate) fn dirty_keys(&self) -> Vec<String> {
        self.dirty_keys.iter().cloned().collect()
    }

    /// Returns all revisions, the older ones of a key first, each with whether it is clean.
    pub(crate) fn revisions(&self) -> impl Iterator<Item = (&Revision, bool)> {
        self.objects.values().flat_map(|object| {
            let clean = object.clean.iter().map(|clean| (clean, true));
            clean.chain(object.dirty.iter().map(|dirty| (dirty, false)))
        })
    }

    /// Returns the newest revision of each key from `first` on.
    pub(crate) fn scan(&self, first: &str) -> impl Iterator<Item = &Revision> + use<'_> {
        let range = self.objects.range::<str, _>((Bound::Included(first), Bound::Unbounded));
        range.filter_map(|(_, object)| object.newest())
    }

    /// Returns the newest versions of at most `limit` keys from `first` on.
    pub(crate) fn inventory(&self, first: &str, limit: usize) -> Inventory {
        self.scan(first).take(limit).map(|newest| (newest.key.clone(), newest.version)).collect()
    }

    /// Whether a revision is newer than all stored ones of its key.
    pub(crate) fn is_new(&self, revision: &Revision) -> bool {
        let newest = self.objects.get(&revision.key).and_then(StoredObject::newest);
        newest.is_none_or(|newest| newest.version < revision.version)
    }

    /// Adds a revision as dirty if it is new, and returns whether it was.
    pub(crate) fn insert(&mut self, revision: Revision) -> bool {
        let is_new = self.is_new(&revision);
        if is_new {
            self.dirty_keys.insert(revision.key.clone());
            self.objects.entry(revision.key.clone()).or_default().dirty.push(revision);
        }
        is_new
    }

    /// Makes a revision clean and drops the older ones. Returns whether it was dirty.
    pub(crate) fn commit(&mut self, key: &str, version: ObjectVersion) -> bool {
        let Some(object) = self.objects.get_mut(key) else { return false };
        let Some(index) = object.dirty.iter().position(|dirty| dirty.version == version) else {
            return false;
        };
        object.clean = object.dirty.drain(..=index).next_back();
        if object.dirty.is_empty() {
            self.dirty_keys.remove(key);
        }
        true
    }

    pub(crate) fn discard_dirty(&mut self) {
        for key in std::mem::take(&mut self.dirty_keys) {
            self.objects.entry(key).and_modify(|object| object.dirty.clear());
        }
    }
}

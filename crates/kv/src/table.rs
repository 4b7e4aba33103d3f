//! The map from keys to values, with a digest and a size that are updated with every change.
//!
//! It consists of `hashbrown`'s tables with the key's XXH3-64 as its hash, not a `BTreeMap`. The digest needs this
//! hash anyway, so one hash serves both the lookup and the digest, and an ordered map would add about twenty key
//! comparisons to each command. The order of iteration depends on the history of insertions, so no result may depend
//! on it: the digest is a commutative sum. The hash has no secret seed: a client that provokes collisions can slow
//! down its own service, but never make replicas differ.
//!
//! **Revisions.** Every change increments the table's revision, and each entry stores the revision of its last change.
//! Whether a key has changed since a revision therefore follows from the replicated state, whichever replica leads.
//! Removed keys have no entry: the table stores the revision of the last removal for each of 1,024 groups of keys. An
//! absent key can therefore appear changed because another key of its group was removed, but no change is missed.
//!
//! An ordered set contains all keys by their hash. Only inserting and removing a key changes it. `SCAN` and a snapshot
//! walk this set while commands are executed. An entry that a snapshot has not reached yet is saved before it changes
//! ([`FrozenStore`]), so that the walk sees every entry as it was at the freeze.

mod bulk;
mod damage;
mod deadlines;
mod flush;

pub(crate) use bulk::BulkLoad;
pub(crate) use damage::fresh_share;

use crate::clocks::StoreClocks;
use crate::expiry::NEVER;
use crate::lineage::Lineage;
use crate::snapshot::FrozenStore;
use crate::value::{StoredValue, Text};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Bound;
use hashbrown::HashTable;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::random::mix;

#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    entries: Entries,
    order: BTreeSet<KeyPosition>,
    totals: Totals,
    /// The revision of the last removal from each group of keys that had one.
    removals: BTreeMap<u16, u64>,
    /// The entries that expire, in the order in which they do on each clock.
    deadlines: BTreeSet<(i64, KeyPosition)>,
    /// The time of the last slot.
    pub(crate) clocks: StoreClocks,
    /// The snapshot that is being written, if there is one.
    pub(crate) frozen: Option<Box<FrozenStore>>,
    /// The entries of earlier flushes that are not freed yet.
    detached: Vec<Table>,
}

/// The number of hash tables that hold the entries.
const PARTS: usize = 256;

/// All entries. A hash table that is full moves all its entries to a larger one, which takes a second for ten million
/// keys: longer than an election timeout, so that one leader after another would be replaced. Many tables, of which one
/// grows at a time, bound that to milliseconds.
#[derive(Clone, Debug)]
struct Entries {
    parts: Vec<HashTable<TableEntry>>,
    count: usize,
}

impl Default for Entries {
    fn default() -> Self {
        Entries { parts: vec![HashTable::new(); PARTS], count: 0 }
    }
}

impl Entries {
    /// Returns the index of the table for a hash. Each table itself uses the lowest and the highest bits.
    #[inline]
    fn part_of(hash: u64) -> usize {
        (hash >> 32) as usize % PARTS
    }

    #[inline]
    fn find(&self, hash: u64, key: &[u8]) -> Option<&TableEntry> {
        self.parts[Self::part_of(hash)].find(hash, |entry| *entry.place.key == *key)
    }

    #[inline]
    fn find_mut(&mut self, hash: u64, key: &[u8]) -> Option<&mut TableEntry> {
        self.parts[Self::part_of(hash)].find_mut(hash, |entry| *entry.place.key == *key)
    }

    /// Inserts an entry whose key does not exist yet.
    #[inline]
    fn insert(&mut self, entry: TableEntry) {
        let hash = entry.place.hash;
        self.parts[Self::part_of(hash)].insert_unique(hash, entry, |entry| entry.place.hash);
        self.count += 1;
    }

    #[inline]
    fn remove(&mut self, hash: u64, key: &[u8]) -> Option<TableEntry> {
        let found =
            self.parts[Self::part_of(hash)].find_entry(hash, |entry| *entry.place.key == *key).ok()?;
        self.count -= 1;
        Some(found.remove().0)
    }

    fn iter(&self) -> impl Iterator<Item = &TableEntry> {
        self.parts.iter().flatten()
    }
}

/// The position of a key in the order of a walk: by its hash, and by its bytes among keys with the same hash.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyPosition {
    pub(crate) hash: u64,
    pub(crate) key: Arc<[u8]>,
}

/// A value with the revision of its last change.
#[derive(Clone, Debug)]
pub(crate) struct Revised {
    pub(crate) value: StoredValue,
    /// The table's revision after the last change of the value.
    pub(crate) revision: u64,
    /// When the key expires, or [`NEVER`].
    pub(crate) deadline: i64,
}

impl Revised {
    /// The bytes of the value and the deadline in a snapshot.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        self.value.size() + deadline_size(self.deadline)
    }
}

/// The bytes that a deadline takes in a snapshot.
#[inline]
pub(crate) fn deadline_size(deadline: i64) -> usize {
    if deadline == NEVER { 0 } else { 8 }
}

#[derive(Clone, Debug)]
pub(crate) struct TableEntry {
    place: KeyPosition,
    content: Revised,
    /// The share of this entry in the digest's sum.
    share: u64,
}

/// Totals over all entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    /// The wrapping sum of all shares: adding or removing an entry costs one addition, in any order.
    sum: u64,
    /// The size of all entries, as the limit measures it.
    pub(crate) bytes: usize,
    /// The number of changes so far.
    pub(crate) revision: u64,
    /// The largest value size since the table was created. It serves estimates and is not part of the state.
    pub(crate) largest: usize,
    /// The length of the longest key since then, for the same purpose.
    longest_key: usize,
    lineage: Lineage,
}

impl Totals {
    /// Adds a value of `size` bytes to the totals.
    #[inline]
    fn count(&mut self, size: usize) {
        self.bytes += size;
        self.largest = self.largest.max(size);
    }
}

/// The bytes of an entry in a snapshot in addition to its key and value: a type, a revision and two lengths.
pub(crate) const OVERHEAD: usize = 17;
/// Separates the revision from the number of entries in the digest.
const REVISION: u64 = 0x5345_4544_5245_5649;
/// Separates a migrated store from a new one with the same entries in the digest.
const MIGRATED: u64 = 0x5345_4544_4d49_4752;
/// The number of groups of keys for which the last removal is recorded.
pub(crate) const GROUPS: u16 = 1024;

#[inline]
fn group_of(hash: u64) -> u16 {
    (hash % u64::from(GROUPS)) as u16
}

/// The share of a group's last removal in the digest's sum.
fn removal_share(group: u16, revision: u64) -> u64 {
    mix(mix(u64::from(group) + 1).wrapping_add(revision))
}

#[inline]
pub(crate) fn hash_of(key: &[u8]) -> u64 {
    xxh3_64(key)
}

/// Both hashes, the revision and the deadline are mixed together, so that the sum changes if two keys swap their
/// values.
#[inline]
fn share(key_hash: u64, content: &Revised) -> u64 {
    share_of(key_hash, content.value.hash(), content)
}

#[inline]
fn share_of(key_hash: u64, value_hash: u64, content: &Revised) -> u64 {
    let version = mix(content.revision) ^ (content.deadline ^ NEVER).cast_unsigned();
    mix(key_hash.wrapping_add(mix(value_hash.wrapping_add(version))))
}

/// An existing entry. It is changed only through [`revise`](Self::revise), which updates the totals.
pub(crate) struct OccupiedEntry<'a> {
    entry: &'a mut TableEntry,
    totals: &'a mut Totals,
    frozen: Option<&'a mut FrozenStore>,
}

impl OccupiedEntry<'_> {
    #[inline]
    pub(crate) fn value(&self) -> &StoredValue {
        &self.entry.content.value
    }

    #[inline]
    pub(crate) fn deadline(&self) -> i64 {
        self.entry.content.deadline
    }

    /// Changes the value. The key keeps its deadline.
    #[inline]
    pub(crate) fn change<R>(&mut self, change: impl FnOnce(&mut StoredValue) -> R) -> R {
        self.revise(|content| change(&mut content.value))
    }

    #[inline]
    fn revise<R>(&mut self, change: impl FnOnce(&mut Revised) -> R) -> R {
        let entry = &mut *self.entry;
        if let Some(frozen) = &mut self.frozen {
            frozen.keep(&entry.place, || Some(entry.content.clone()));
        }
        self.totals.sum = self.totals.sum.wrapping_sub(entry.share);
        self.totals.bytes -= entry.content.size();
        let result = change(&mut entry.content);
        self.totals.revision += self.totals.lineage.step();
        entry.content.revision = self.totals.revision;
        entry.share = share(entry.place.hash, &entry.content);
        self.totals.sum = self.totals.sum.wrapping_add(entry.share);
        self.totals.count(entry.content.size());
        result
    }

    /// Replaces the value, of any type, by a string.
    #[inline]
    pub(crate) fn put(&mut self, bytes: &[u8]) {
        self.change(|value| match value {
            StoredValue::String(text) => text.replace(bytes),
            StoredValue::List(_) => *value = StoredValue::String(Text::new(bytes)),
        });
    }
}

impl Table {
    #[inline]
    pub(crate) fn lineage(&self) -> Lineage {
        self.totals.lineage
    }

    /// Sets the lineage of an empty table, or migrates a legacy one.
    pub(crate) fn set_lineage(&mut self, lineage: Lineage) {
        debug_assert!(self.len() == 0 || self.lineage() == Lineage::Legacy, "the size would be wrong");
        self.totals.lineage = lineage;
    }

    /// The bytes that an entry counts for in addition to its key, value and deadline.
    #[inline]
    pub(crate) fn overhead(&self) -> usize {
        if self.lineage() == Lineage::Current { OVERHEAD } else { 0 }
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.entries.count
    }

    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.totals.bytes
    }

    #[inline]
    pub(crate) fn get(&self, key: &[u8]) -> Option<&StoredValue> {
        let content = &self.entries.find(hash_of(key), key)?.content;
        (!self.clocks.has_passed(content.deadline)).then_some(&content.value)
    }

    #[inline]
    pub(crate) fn find(&mut self, hash: u64, key: &[u8]) -> Option<OccupiedEntry<'_>> {
        // An expired entry has to make way for the one that the caller may insert.
        if self.first_expired(self.clocks).is_some() && self.get(key).is_none() {
            self.remove(key);
        }
        let entry = self.entries.find_mut(hash, key)?;
        Some(OccupiedEntry { entry, totals: &mut self.totals, frozen: self.frozen.as_deref_mut() })
    }

    /// Inserts an entry whose key does not exist yet.
    #[inline]
    pub(crate) fn insert(&mut self, hash: u64, key: &[u8], value: StoredValue) {
        self.totals.revision += self.totals.lineage.step();
        self.insert_revised(hash, key, Revised { value, revision: self.totals.revision, deadline: NEVER });
    }

    /// Inserts an entry that already has its revision.
    pub(crate) fn insert_revised(&mut self, hash: u64, key: &[u8], content: Revised) {
        debug_assert!(self.entries.find(hash, key).is_none(), "an entry is inserted once");
        let entry = self.account_for(hash, key, content);
        self.order.insert(entry.place.clone());
        self.entries.insert(entry);
    }

    /// Returns a new entry, after adding it to everything but the hash tables and the ordered set.
    #[inline]
    fn account_for(&mut self, hash: u64, key: &[u8], content: Revised) -> TableEntry {
        let share = share(hash, &content);
        self.totals.sum = self.totals.sum.wrapping_add(share);
        self.totals.bytes += self.overhead() + key.len();
        self.totals.count(content.size());
        self.totals.longest_key = self.totals.longest_key.max(key.len());
        let place = KeyPosition { hash, key: key.into() };
        if let Some(frozen) = &mut self.frozen {
            frozen.keep(&place, || None);
        }
        if content.deadline != NEVER {
            self.deadlines.insert((content.deadline, place.clone()));
        }
        TableEntry { place, content, share }
    }

    /// Sets a key to a string that does not expire, whether it exists or not.
    pub(crate) fn put(&mut self, key: &[u8], bytes: &[u8]) {
        let hash = hash_of(key);
        match self.find(hash, key) {
            Some(mut found) => {
                found.put(bytes);
                if found.deadline() != NEVER {
                    self.set_deadline(key, NEVER);
                }
            }
            None => self.insert(hash, key, StoredValue::String(Text::new(bytes))),
        }
    }

    /// Removes an entry and returns whether it existed and had not expired.
    #[inline]
    pub(crate) fn remove(&mut self, key: &[u8]) -> bool {
        let hash = hash_of(key);
        let Some(entry) = self.entries.remove(hash, key) else { return false };
        self.totals.sum = self.totals.sum.wrapping_sub(entry.share);
        self.totals.bytes -= self.overhead() + entry.place.key.len() + entry.content.size();
        self.order.remove(&entry.place);
        let deadline = entry.content.deadline;
        if deadline != NEVER {
            self.deadlines.remove(&(deadline, entry.place.clone()));
        }
        self.totals.revision += self.totals.lineage.step();
        if self.lineage() != Lineage::Legacy {
            self.note_removal(group_of(hash), self.totals.revision);
        }
        if let Some(frozen) = &mut self.frozen {
            frozen.keep(&entry.place, || Some(entry.content));
        }
        !self.clocks.has_passed(deadline)
    }

    /// Records the revision of the last removal from a group of keys.
    pub(crate) fn note_removal(&mut self, group: u16, revision: u64) {
        if let Some(before) = self.removals.insert(group, revision) {
            self.totals.sum = self.totals.sum.wrapping_sub(removal_share(group, before));
        }
        self.totals.sum = self.totals.sum.wrapping_add(removal_share(group, revision));
    }

    /// Returns the largest value size since the table was created.
    pub(crate) fn largest(&self) -> usize {
        self.totals.largest
    }

    /// Returns the length of the longest key since the table was created.
    pub(crate) fn longest_key(&self) -> usize {
        self.totals.longest_key
    }

    /// Returns the groups of keys that had a removal, in order, with the revision of the last one.
    pub(crate) fn removals(&self) -> &BTreeMap<u16, u64> {
        &self.removals
    }

    /// Returns the number of changes so far.
    pub(crate) fn revision(&self) -> u64 {
        self.totals.revision
    }

    /// Sets the revision after the entries and removals of a snapshot were restored.
    pub(crate) fn set_revision(&mut self, revision: u64) {
        self.totals.revision = revision;
    }

    /// Returns whether the key was set, changed or removed after revision `since`. False positives are possible for
    /// absent keys, and in a table without revisions.
    pub(crate) fn has_changed(&self, key: &[u8], since: u64) -> bool {
        if self.lineage() == Lineage::Legacy {
            return true;
        }
        let hash = hash_of(key);
        let found = self.entries.find(hash, key);
        if found.is_some_and(|entry| self.clocks.has_passed(entry.content.deadline)) {
            return true;
        }
        let removed = || self.removals.get(&group_of(hash)).copied().unwrap_or_default();
        found.map_or_else(removed, |entry| entry.content.revision) > since
    }

    #[inline]
    pub(crate) fn digest(&self) -> u64 {
        let Totals { sum, revision, lineage, .. } = self.totals;
        let sum = match lineage {
            Lineage::Current => sum,
            Lineage::Legacy => return mix(sum.wrapping_add(mix(self.len() as u64 + 1))),
            Lineage::Migrated => sum.wrapping_add(MIGRATED),
        };
        let sum = sum.wrapping_add(self.share_of_clocks());
        mix(sum.wrapping_add(mix(self.len() as u64 + 1)).wrapping_add(mix(revision ^ REVISION)))
    }

    /// Returns whether digest, size and order match the entries, and every string is compact. This hashes every byte
    /// again.
    pub(crate) fn audit(&self) -> bool {
        let Totals { revision, largest, longest_key, lineage, .. } = self.totals;
        let mut totals = Totals { revision, largest, longest_key, lineage, ..Totals::default() };
        for entry in self.entries.iter() {
            let fresh = Revised { value: rebuilt(&entry.content.value), ..entry.content };
            totals.sum = totals.sum.wrapping_add(share(hash_of(&entry.place.key), &fresh));
            totals.bytes += self.overhead() + entry.place.key.len() + fresh.size();
        }
        for (group, revision) in &self.removals {
            totals.sum = totals.sum.wrapping_add(removal_share(*group, *revision));
        }
        let ordered = self.entries.iter().all(|entry| self.order.contains(&entry.place));
        let compact = self.entries.iter().all(|entry| match &entry.content.value {
            StoredValue::String(text) => text.is_compact(),
            StoredValue::List(_) => true,
        });
        let volatile = self.entries.iter().filter(|entry| entry.content.deadline != NEVER);
        let deadlines: BTreeSet<_> =
            volatile.map(|entry| (entry.content.deadline, entry.place.clone())).collect();
        deadlines == self.deadlines
            && totals == self.totals
            && ordered
            && compact
            && self.order.len() == self.entries.count
    }

    /// Returns the keys from `from` on, in the order of a walk. Code outside this module may depend on no other order.
    pub(crate) fn keys_from(&self, from: Bound<KeyPosition>) -> impl Iterator<Item = &KeyPosition> {
        self.order.range((from, Bound::Unbounded))
    }

    /// Returns the value and revision at a place in the order.
    pub(crate) fn at(&self, place: &KeyPosition) -> Option<&Revised> {
        let found = self.entries.find(place.hash, &place.key);
        found.map(|entry| &entry.content)
    }
}

/// Returns the same value, rebuilt from its content.
fn rebuilt(value: &StoredValue) -> StoredValue {
    match value {
        StoredValue::String(text) => StoredValue::String(Text::new(text.as_bytes())),
        StoredValue::List(list) => {
            let mut copy = crate::value::List::new();
            list.range(0..list.len()).for_each(|element| copy.push(element));
            StoredValue::List(Box::new(copy))
        }
    }
}

//! The canonical encoding of a whole state (equal states have equal bytes), and how it is written while commands are
//! executed.
//!
//! ```text
//! version u8 = 3 | entries u64 | revision u64 | removals u32 | removal ... | entry ... | digest u64
//! removal: group u16 | revision u64                                             (the last one of each group of keys)
//! entry:   0 | revision u64 | key block | string block
//!          1 | revision u64 | key block | elements u32 | element block ...      (at least one element)
//! ```
//! A state with keys that expire has version 4 and its `clock i64` after the removals. The first byte of such a key's
//! entry is higher by 2, and a `deadline i64` follows the length of its string or the number of its elements.
//! If the group counts elapsed time, the version is 7 and `wall i64` follows the clock (`clocks.rs`).
//!
//! A [legacy](crate::Store::legacy) store has version 2 until its migration: there are no revisions and no removals.
//! After it, versions 5, 6 and 8 are 3, 4 and 7 with the revision and the two lengths of each entry in LEB128. The limit of
//! such a store does not count these fields, so they must not outgrow those of version 2 in the snapshot area.
//!
//! In versions 3, 4 and 7, [`Store::bytes`](crate::Store::bytes) is the length of all entries.
//! [`BESIDE`] is the maximum length of the rest.
//! Integers are little-endian; a block is a length in four bytes, followed by that number of bytes. Entries are in
//! strictly ascending order of the XXH3-64 of their key, then of the key itself; removals are in ascending order of
//! their group. The state alone determines this order, and maintaining it costs a command next to nothing. Restoring a
//! snapshot checks the order, the limits and the digest.
//!
//! **Copy on write.** A freeze stores the digest and the number of entries, and starts a walk over the entries. From
//! then on a command that changes an entry which the walk has not reached yet first saves the old value, once. For a
//! new key it saves that there was no entry. The walk prefers a saved value to the one in the table. The saved values
//! never exceed the state at the freeze and the additions since, and each is released as soon as the walk has passed
//! it.

use crate::expiry::NEVER;
use crate::lineage::Lineage;
use crate::table::{GROUPS, KeyPosition, OVERHEAD, Revised, Table, fresh_share};
use crate::value::{FreshHash, StoredValue};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::btree_map::{BTreeMap, OccupiedEntry};
use alloc::vec::Vec;
use core::ops::Bound;
use seedfast_core::codec::Write;
use seedfast_core::machine::Chunk;

/// The version of the encoding.
pub const VERSION: u8 = 3;
/// The version of a state with keys that expire. Earlier builds can read all other states.
pub const VERSION_WITH_CLOCK: u8 = 4;
/// The version of a legacy store before its migration.
pub(crate) const LEGACY: u8 = 2;
/// The versions of a migrated store, without and with keys that expire.
pub(crate) const COMPACT: u8 = 5;
pub(crate) const COMPACT_WITH_CLOCK: u8 = 6;
/// The versions with keys that expire in a group that counts elapsed time.
pub(crate) const WITH_TWO_CLOCKS: u8 = 7;
pub(crate) const COMPACT_WITH_TWO_CLOCKS: u8 = 8;
/// The maximum length of a snapshot without its entries, in bytes.
pub const BESIDE: usize = HEAD + REMOVAL * GROUPS as usize + 24;

/// The length of the fields before the first removal, and of a removal.
pub(crate) const HEAD: usize = 21;
pub(crate) const REMOVAL: usize = 10;
/// The length of the fields before the first entry in version 2.
pub(crate) const LEGACY_HEAD: usize = 9;

pub(crate) const STRING: u8 = 0;
pub(crate) const LIST: u8 = 1;
pub(crate) const VOLATILE: u8 = 2;
/// The number of bytes by which a chunk shrinks for each skipped key that did not exist at the freeze.
const PASSED_OVER: usize = 16;

/// A snapshot that is being written.
#[derive(Clone, Debug)]
pub(crate) struct FrozenStore {
    digest: u64,
    /// The sum of the shares in the digest of the entries that are not written yet. Anything left at the end is damage.
    unwritten: u64,
    /// The hash of the written part of the current value.
    hash: FreshHash,
    /// The lineage at the freeze, which selects the encoding.
    lineage: Lineage,
    part: StoreSection,
    /// The number of bytes of the current part, or of the current entry, that were written.
    offset: usize,
    /// The last place whose entry was written completely or skipped.
    passed: Option<KeyPosition>,
    /// The place whose entry is partly written. Changes before it no longer concern the walk.
    current: Option<KeyPosition>,
    /// The entries after `passed` as they were at the freeze, if they have changed since. `None` means that there was
    /// no entry.
    kept: BTreeMap<KeyPosition, Option<Revised>>,
    /// The encoded head of the snapshot, and later that of the current entry.
    head: Vec<u8>,
    /// The entries that a flush has detached since the freeze. The walk continues over them, and they no longer change.
    pub(crate) flushed: Option<Table>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoreSection {
    Head,
    /// The entry after `passed`, and all following ones.
    Entries,
    Digest,
}

impl FrozenStore {
    /// Saves the entry at `place`, which is about to change, unless the walk has passed it or it is already saved.
    #[inline]
    pub(crate) fn keep(&mut self, place: &KeyPosition, content: impl FnOnce() -> Option<Revised>) {
        let ahead = match &self.current {
            Some(current) => current <= place,
            None => self.passed.as_ref() < Some(place),
        };
        if ahead && self.flushed.is_none() && !self.kept.contains_key(place) {
            self.kept.insert(place.clone(), content());
        }
    }

    /// Appends entries until there is no room left. Returns whether all of them are written.
    ///
    /// The walk merges the keys of the table with the saved ones. No command runs meanwhile, so it has to search for
    /// its position only once.
    fn entries(&mut self, table: &Table, room: &mut usize, out: &mut Vec<u8>) -> bool {
        let from = match self.current.take() {
            Some(current) => Bound::Included(current),
            None => self.passed.clone().map_or(Bound::Unbounded, Bound::Excluded),
        };
        let mut keys = table.keys_from(from).peekable();
        let mut passed = self.passed.take().map(Cow::Owned);
        let mut is_done = false;
        while *room > 0 {
            let saved =
                self.kept.first_entry().filter(|saved| keys.peek().is_none_or(|key| saved.key() <= *key));
            let (place, is_whole) = if let Some((place, content)) = saved.map(OccupiedEntry::remove_entry) {
                // The table's entry is newer than the freeze.
                keys.next_if(|key| **key == place);
                let is_whole = content.as_ref().is_none_or(|content| self.entry(&place, content, room, out));
                if content.is_none() {
                    *room = room.saturating_sub(PASSED_OVER);
                } else if !is_whole {
                    self.kept.insert(place.clone(), content);
                }
                (Cow::Owned(place), is_whole)
            } else if let Some(place) = keys.next() {
                // Only damage hides an entry. Its share then remains unwritten.
                let is_whole = table.at(place).is_none_or(|content| self.entry(place, content, room, out));
                (Cow::Borrowed(place), is_whole)
            } else {
                is_done = true;
                break;
            };
            if is_whole {
                (passed, self.offset) = (Some(place), 0);
            } else {
                self.current = Some(place.into_owned());
            }
        }
        self.passed = passed.map(Cow::into_owned);
        is_done
    }

    /// Appends the remaining bytes of `part`, at most `room`. Returns whether the part is complete.
    fn bytes(&mut self, part: &[u8], room: &mut usize, out: &mut Vec<u8>) -> bool {
        let end = part.len().min(self.offset + *room);
        out.extend_from_slice(&part[self.offset..end]);
        *room -= end - self.offset;
        self.offset = end;
        end == part.len()
    }

    /// Appends the remaining bytes of one entry, at most `room`. Returns whether the entry is complete.
    fn entry(&mut self, place: &KeyPosition, content: &Revised, room: &mut usize, out: &mut Vec<u8>) -> bool {
        let Revised { value, revision, deadline } = content;
        let mut head = core::mem::take(&mut self.head);
        head.clear();
        head.reserve(OVERHEAD + place.key.len());
        let (kind, count) = match value {
            StoredValue::String(text) => (STRING, text.as_bytes().len()),
            StoredValue::List(list) => (LIST, list.len()),
        };
        head.u8(if *deadline == NEVER { kind } else { kind | VOLATILE });
        if self.lineage == Lineage::Migrated {
            leb128(&mut head, *revision);
            leb128(&mut head, place.key.len() as u64);
            head.bytes(&place.key);
            leb128(&mut head, count as u64);
        } else {
            if self.lineage == Lineage::Current {
                head.u64(*revision);
            }
            head.block(&place.key);
            head.u32(u32::try_from(count).expect("values are below 4 GiB"));
        }
        if *deadline != NEVER {
            head.u64(deadline.cast_unsigned());
        }
        let behind = self.offset >= head.len() || self.bytes(&head, room, out);
        let length = head.len();
        self.head = head;
        if !behind {
            return false;
        }
        let from = self.offset - length;
        let to = value.size().min(from + *room);
        match value {
            StoredValue::String(text) => out.extend_from_slice(&text.as_bytes()[from..to]),
            StoredValue::List(list) => out.extend_from_slice(&list.encoded()[from..to]),
        }
        *room -= to - from;
        self.offset = length + to;
        let Some(hash) = self.hash.advance(value, to) else { return false };
        self.unwritten = self.unwritten.wrapping_sub(fresh_share(&place.key, hash, content));
        true
    }

    /// Appends at most `room` bytes. Returns whether the snapshot is complete.
    fn chunk(&mut self, table: &Table, mut room: usize, out: &mut Vec<u8>) -> bool {
        while room > 0 {
            match self.part {
                StoreSection::Head => {
                    let head = core::mem::take(&mut self.head);
                    if self.bytes(&head, &mut room, out) {
                        (self.part, self.offset) = (StoreSection::Entries, 0);
                    }
                    self.head = head;
                }
                StoreSection::Entries => {
                    if self.entries(table, &mut room, out) {
                        (self.part, self.offset) = (StoreSection::Digest, 0);
                    }
                }
                StoreSection::Digest => {
                    let digest = self.digest.to_le_bytes();
                    if self.bytes(&digest, &mut room, out) {
                        return true;
                    }
                }
            }
        }
        false
    }
}

/// Appends a number with seven bits in each byte, the lowest first. All bytes but the last have their highest bit set.
fn leb128(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.u8(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.u8(number as u8);
}

/// Starts a snapshot of the current state, which the following chunks encode.
pub(crate) fn freeze(table: &mut Table) {
    table.thaw();
    let removals = table.removals();
    // The buffer is used for the head of each entry afterwards, and should not have to grow for a usual key.
    let mut head = Vec::with_capacity((HEAD + REMOVAL * removals.len()).max(256));
    head.u8(table.lineage().version(table.saved_clocks().count()));
    head.u64(table.len() as u64);
    head.u64(table.revision());
    head.u32(removals.len() as u32);
    for (group, revision) in removals {
        head.u16(*group);
        head.u64(*revision);
    }
    for clock in table.saved_clocks() {
        head.u64(clock.0.cast_unsigned());
    }
    if table.lineage() == Lineage::Legacy {
        head.truncate(LEGACY_HEAD);
    }
    table.frozen = Some(Box::new(FrozenStore {
        digest: table.digest(),
        unwritten: table.sum_of_entries(),
        hash: FreshHash::default(),
        lineage: table.lineage(),
        part: StoreSection::Head,
        offset: 0,
        passed: None,
        current: None,
        kept: BTreeMap::new(),
        head,
        flushed: None,
    }));
}

/// Appends the next bytes of the snapshot, at most `most`. After the last ones, `is_damaged` states whether the entries
/// contradict the digest.
pub(crate) fn chunk(table: &mut Table, most: usize, out: &mut Vec<u8>, is_damaged: &mut bool) -> Chunk {
    let mut frozen = table.frozen.take().expect("chunk() needs a frozen machine");
    let flushed = frozen.flushed.take();
    let is_last = frozen.chunk(flushed.as_ref().unwrap_or(table), most, out);
    *is_damaged = is_last && frozen.unwritten != 0;
    frozen.flushed = flushed;
    table.frozen = Some(frozen);
    if is_last {
        table.thaw();
        return Chunk::Last;
    }
    Chunk::More
}

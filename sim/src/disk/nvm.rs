//! Persistent memory: which stores are visible, flushed or durable, and what a power loss leaves.
//!
//! The crash model, before the code. A *word* is 8 aligned bytes, a *line* 64. [`seedfast_boundary::nvm`] lowers chains
//! to stores, flushes and fences; this file implements the effect of each.
//!
//! - A store is visible at once and pending in its line, after earlier ones. A flush takes a snapshot of the pending
//!   stores of its lines and guarantees nothing; a fence makes the snapshots durable.
//! - A power loss leaves, under [`Caches::Relaxed8`], in each word independently, the durable value or any pending
//!   one; under [`Caches::Px86`], of each line a prefix of its pending stores; under [`Caches::Eadr`], everything
//!   visible.
//! - A process crash falls between any two operations. The caches survive it: pending stores stay visible and
//!   volatile. The next incarnation has no record of them, and flushes of the crashed process no longer have any
//!   effect.
//!
//! What may happen: a store that was not flushed is durable. What can never happen: a fenced value lost, or replaced
//! by an older one; a value that was never stored; a torn word; a flush without a fence counted as durable; under
//! px86, of two stores to one line, the later durable without the earlier.

use super::{DeviceModel, SurvivingWrite};
use crate::schedule::Caches;
use seedfast_boundary::nvm::{DirtyLines, LINE, PersistentMemory, WORD};
use seedfast_boundary::{OperationId, Range};
use std::collections::VecDeque;

/// Maximum number of lines with pending stores; beyond that the cache evicts the line with the oldest one.
const MAX_LINES: usize = 4096;

/// Stores of one write to adjacent words of a line, in ascending order, with no other store between them.
#[derive(Clone, Copy, Debug)]
struct PendingStore {
    at: u64,
    words: u8,
    bytes: [u8; LINE as usize],
    /// Order of the first word's store; each following word has the next number.
    order: u64,
    /// The write that the stores belong to.
    write: u64,
}

impl PendingStore {
    fn end(&self) -> u64 {
        self.at + u64::from(self.words) * WORD
    }
}

/// Returns `bytes`, followed by zeros up to the length of a line.
#[inline(never)]
fn padded(bytes: &[u8]) -> [u8; LINE as usize] {
    let mut line = [0; LINE as usize];
    line[..bytes.len()].copy_from_slice(bytes);
    line
}

/// The pending stores of a line, oldest first; the first `snapshot` of them were flushed since the last fence.
#[derive(Debug, Default)]
struct CacheLine {
    /// The number of the line on the device.
    name: u64,
    stores: Vec<PendingStore>,
    snapshot: usize,
}

/// A write of which some words are not durable, or not stored yet.
#[derive(Debug)]
struct Written {
    op: OperationId,
    step: u16,
    at: u64,
    words: u32,
    stored: u32,
    /// Number of its stored words that are still pending.
    pending: u32,
    /// Whether more of its words may still be stored.
    open: bool,
    completed: bool,
    /// Whether a fence of its own chain had made earlier writes of the chain durable before this write began.
    behind_durable: bool,
}

/// The cache lines with pending stores, by line number. Lines are reused with their allocations.
#[derive(Debug, Default)]
struct LineTable {
    /// For each line of the device, up to the last that was used: its position in `lines` plus one, or 0.
    places: Vec<u32>,
    lines: Vec<CacheLine>,
    free: Vec<u32>,
}

impl LineTable {
    fn len(&self) -> usize {
        self.lines.len() - self.free.len()
    }

    fn place(&self, name: u64) -> Option<usize> {
        (*self.places.get(name as usize)? as usize).checked_sub(1)
    }

    fn get_mut(&mut self, name: u64) -> Option<&mut CacheLine> {
        self.place(name).map(|place| &mut self.lines[place])
    }

    /// Returns the line of that number, created if absent.
    fn at(&mut self, name: u64) -> &mut CacheLine {
        let place = self.place(name).unwrap_or_else(|| {
            let place = self.free.pop().unwrap_or_else(|| {
                // Most lines get one store. With room for more, the lines of a long write exceed the processor's cache.
                self.lines.push(CacheLine { stores: Vec::with_capacity(1), ..CacheLine::default() });
                self.lines.len() as u32 - 1
            });
            if name as usize >= self.places.len() {
                self.places.resize(name as usize + 1, 0);
            }
            self.places[name as usize] = place + 1;
            self.lines[place as usize].name = name;
            place as usize
        });
        &mut self.lines[place]
    }

    fn remove(&mut self, place: usize) {
        let line = &mut self.lines[place];
        line.stores.clear();
        line.snapshot = 0;
        self.free.push(place as u32);
        self.places[line.name as usize] = 0;
    }

    fn clear(&mut self) {
        for (_, place) in self.occupied() {
            self.remove(place);
        }
    }

    /// The numbers of all lines with pending stores, in ascending order, and their positions. There are few of them,
    /// whatever the size of the device.
    fn occupied(&self) -> Vec<(u64, usize)> {
        let lines =
            self.lines.iter().enumerate().filter(|(_, line)| !line.stores.is_empty()).take(self.len());
        let mut found: Vec<(u64, usize)> = lines.map(|(place, line)| (line.name, place)).collect();
        found.sort_unstable();
        found
    }

    /// The numbers of the lines in a range that have pending stores, in ascending order, and their positions.
    fn range(&self, names: core::ops::Range<u64>) -> impl Iterator<Item = (u64, usize)> + '_ {
        self.narrowed(names).filter_map(|name| Some((name, self.place(name)?)))
    }

    /// The part of a range of line numbers that may have pending stores.
    fn narrowed(&self, names: core::ops::Range<u64>) -> core::ops::Range<u64> {
        // Most lookups happen while nothing is pending, and those of a restart cover the whole device.
        let end = if self.len() == 0 { 0 } else { names.end.min(self.places.len() as u64) };
        names.start..end
    }
}

/// The caches in front of persistent memory.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    lines: LineTable,
    /// The order and the line of each store, oldest first. Entries of stores that are no longer pending are skipped.
    ages: VecDeque<(u64, u64)>,
    /// Lines with a snapshot.
    flushed: Vec<u64>,
    /// The writes in the order of their ids, each of which is the device's counter when the write began.
    writes: Vec<(u64, Written)>,
    /// The write whose stores are being issued.
    current: u64,
    /// The lines that this incarnation stored to and did not flush.
    pub(super) noted: DirtyLines,
}

impl Cache {
    pub(super) fn clear(&mut self) {
        self.lines.clear();
        self.ages.clear();
        self.flushed.clear();
        self.writes.clear();
        self.noted = DirtyLines::default();
    }

    /// Whether a store is pending in a range.
    pub(super) fn has_pending_in(&self, range: Range) -> bool {
        let (first, end) = (range.at / LINE, range.at + range.length);
        self.lines
            .range(first..end.div_ceil(LINE))
            .flat_map(|(_, place)| &self.lines.lines[place].stores)
            .any(|store| store.at < end && range.at < store.end())
    }

    /// The index in `writes` of the write with that id.
    fn write(&self, name: u64) -> Option<usize> {
        match self.writes.last() {
            Some((last, _)) if *last == name => Some(self.writes.len() - 1),
            _ => self.writes.binary_search_by_key(&name, |(name, _)| *name).ok(),
        }
    }

    /// Subtracts `words` from the pending words of a write, and removes the write when none is left.
    fn settled(&mut self, write: u64, words: u8) {
        if let Some(place) = self.write(write) {
            let written = &mut self.writes[place].1;
            written.pending -= u32::from(words);
            if written.pending == 0 && !written.open {
                self.writes.remove(place);
            }
        }
    }
}

impl DeviceModel {
    /// The lines that this incarnation stored to and did not flush.
    pub(crate) fn noted(&mut self) -> &mut DirtyLines {
        &mut self.cache.noted
    }

    /// Begins a write of `words` words at `at` and returns its identifier.
    pub(crate) fn open_write(
        &mut self,
        op: OperationId,
        step: u16,
        at: u64,
        words: u32,
        behind_durable: bool,
    ) -> u64 {
        self.counter += 1;
        self.reach(at, at + u64::from(words) * WORD);
        let written = Written {
            op,
            step,
            at,
            words,
            stored: 0,
            pending: 0,
            open: true,
            completed: false,
            behind_durable,
        };
        self.cache.writes.push((self.counter, written));
        self.counter
    }

    /// Makes the following stores belong to this write.
    pub(crate) fn resume_write(&mut self, write: u64) {
        self.cache.current = write;
    }

    /// Ends a write, after which no more of its words are stored. Returns whether all of them were.
    pub(crate) fn close_write(&mut self, write: u64) -> bool {
        let Some(place) = self.cache.write(write) else { return false };
        let written = &mut self.cache.writes[place].1;
        written.open = false;
        let (pending, whole) = (written.pending, written.stored == written.words);
        if pending == 0 {
            self.cache.writes.remove(place);
        }
        whole
    }

    pub(super) fn complete_stores(&mut self, op: OperationId) {
        for (_, written) in self.cache.writes.iter_mut().filter(|(_, written)| written.op == op) {
            written.completed = true;
        }
    }

    /// Discards the flushes of a process that crashed. The caches survive, but no later fence covers those flushes.
    pub(crate) fn discard_flushes(&mut self) {
        self.cache.noted = DirtyLines::default();
        for line in self.cache.flushed.drain(..) {
            if let Some(line) = self.cache.lines.get_mut(line) {
                line.snapshot = 0;
            }
        }
        self.cache.writes.iter_mut().for_each(|(_, written)| {
            written.open = false;
            written.completed = true;
        });
        self.cache.writes.retain(|(_, written)| written.pending > 0);
    }

    /// Stores consecutive words from `at` on; both ends are multiples of [`WORD`].
    pub(crate) fn store_words(&mut self, at: u64, bytes: &[u8]) {
        self.visible[at as usize..at as usize + bytes.len()].copy_from_slice(bytes);
        let write = self.cache.current;
        if let Some(place) = self.cache.write(write) {
            let written = &mut self.cache.writes[place].1;
            let words = (bytes.len() as u64 / WORD) as u32;
            written.stored += words;
            written.pending += words;
        }
        let (mut at, mut rest) = (at, bytes);
        while !rest.is_empty() {
            let name = at / LINE;
            let (here, behind) = rest.split_at(rest.len().min((LINE - at % LINE) as usize));
            if self.cache.lines.len() >= MAX_LINES && self.cache.lines.place(name).is_none() {
                self.evict_oldest();
            }
            let (order, words) = (self.counter + 1, here.len() as u64 / WORD);
            // A copy of constant length needs no call. What follows the stored words is never read.
            let bytes = rest.first_chunk().copied().unwrap_or_else(|| padded(here));
            self.cache.lines.at(name).stores.push(PendingStore {
                at,
                words: words as u8,
                bytes,
                order,
                write,
            });
            self.cache.ages.push_back((order, name));
            self.counter += words;
            (at, rest) = (at + here.len() as u64, behind);
        }
    }

    /// Makes words `first..last` of a store durable.
    fn store_durably(&mut self, store: &PendingStore, first: usize, last: usize) {
        let (at, word) = (store.at as usize, WORD as usize);
        let durable = &mut self.durable[at + first * word..at + last * word];
        match <&mut [u8; LINE as usize]>::try_from(&mut *durable) {
            Ok(line) => *line = store.bytes,
            Err(_) => durable.copy_from_slice(&store.bytes[first * word..last * word]),
        }
        let orders = &mut self.orders[at / word + first..at / word + last];
        for (order, new) in orders.iter_mut().zip(store.order + first as u64..store.order + last as u64) {
            *order = new;
        }
    }

    /// Makes the first `count` pending stores of the line at `place` durable.
    fn drain_line(&mut self, place: usize, count: usize) {
        let stores = core::mem::take(&mut self.cache.lines.lines[place].stores);
        for store in stores.iter().take(count) {
            self.store_durably(store, 0, usize::from(store.words));
            self.cache.settled(store.write, store.words);
        }
        let line = &mut self.cache.lines.lines[place];
        line.stores = stores;
        if count < line.stores.len() {
            line.stores.drain(..count);
            line.snapshot = line.snapshot.saturating_sub(count);
        } else {
            self.cache.lines.remove(place);
        }
        if self.cache.lines.len() == 0 {
            self.cache.ages.clear();
        }
    }

    fn evict_oldest(&mut self) {
        while let Some((order, name)) = self.cache.ages.pop_front() {
            let Some(place) = self.cache.lines.place(name) else { continue };
            if self.cache.lines.lines[place].stores.first().is_some_and(|oldest| oldest.order == order) {
                return self.drain_line(place, usize::MAX);
            }
        }
    }

    /// Handles a power loss. Of the pending stores, each word (or line) keeps what `caches` allows: a store survives
    /// if `keeps` returns true, and a newer one hides an older one; `prefix` decides how many of a line's stores
    /// survive. What survived is durable. Returns what was left of each write, in the order in which they began.
    pub(crate) fn lose_caches(
        &mut self,
        caches: Caches,
        keeps: impl Fn(OperationId, u16, u64) -> bool,
        prefix: impl Fn(u64, u64) -> u64,
    ) -> Vec<SurvivingWrite> {
        let writes = core::mem::take(&mut self.cache.writes);
        let written_as = |name: u64| writes.binary_search_by_key(&name, |(name, _)| *name).ok();
        let mut report: Vec<SurvivingWrite> = writes
            .iter()
            .map(|(_, written)| {
                SurvivingWrite {
                    op: written.op,
                    step: written.step,
                    at: written.at,
                    units: written.words,
                    survived: vec![0; written.words.div_ceil(8) as usize],
                    completed: written.completed,
                    // A word that was not stored before the crash is lost like one that was stored.
                    lost: written.words - written.stored,
                    kept: 0,
                    behind_durable: written.behind_durable,
                }
            })
            .collect();
        let lines = core::mem::take(&mut self.cache.lines);
        for (name, place) in lines.occupied() {
            let line = &lines.lines[place];
            let mut left: u64 = line.stores.iter().map(|store| u64::from(store.words)).sum();
            let most = match caches {
                Caches::Px86 => prefix(name, left).min(left),
                Caches::Relaxed8 | Caches::Eadr => left,
            };
            // From the newest to the oldest, because a word holds the newest value that survives in it.
            let mut held = [false; (LINE / WORD) as usize];
            for store in line.stores.iter().rev() {
                let place = written_as(store.write);
                for index in (0..usize::from(store.words)).rev() {
                    left -= 1;
                    let at = store.at + index as u64 * WORD;
                    let held = &mut held[(at % LINE / WORD) as usize];
                    if *held {
                        continue;
                    }
                    let survives = left < most
                        && (caches != Caches::Relaxed8
                            || place.is_some_and(|place| {
                                let written = &writes[place].1;
                                keeps(written.op, written.step, at / WORD)
                            }));
                    if survives {
                        *held = true;
                        self.store_durably(store, index, index + 1);
                    }
                    if let Some(kept) = place.map(|place| &mut report[place]) {
                        if survives {
                            let unit = ((at - kept.at) / WORD) as usize;
                            kept.survived[unit / 8] |= 1 << (unit % 8);
                            kept.kept += 1;
                        } else {
                            kept.lost += 1;
                        }
                    }
                }
            }
        }
        self.cache.lines = lines;
        self.cache.clear();
        self.discard_volatile();
        report
    }
}

impl PersistentMemory for DeviceModel {
    fn store_u64(&mut self, at: u64, value: u64) {
        self.store_words(at, &value.to_le_bytes());
    }

    fn flush(&mut self, range: Range) {
        let names = range.at / LINE..(range.at + range.length).div_ceil(LINE);
        for name in self.cache.lines.narrowed(names) {
            let Some(line) = self.cache.lines.get_mut(name) else { continue };
            if line.snapshot == 0 {
                self.cache.flushed.push(name);
            }
            line.snapshot = line.stores.len();
        }
    }

    fn fence(&mut self) {
        while let Some(name) = self.cache.flushed.pop() {
            if let Some(place) = self.cache.lines.place(name) {
                self.drain_line(place, self.cache.lines.lines[place].snapshot);
            }
        }
    }
}

//! A device that records its operations: what is visible, what is durable, and what each unit may hold after a crash.

use super::hash::{hash, hash_word};
use super::space::Space;
use seedfast_boundary::Range;

/// Crash model of a device; see the table in the module's documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashModel {
    /// NVM whose words are independent of each other.
    Relaxed8,
    /// NVM whose lines keep a prefix of their stores.
    Px86,
    /// NVM whose caches are durable.
    Eadr,
    /// A disk of 512-byte sectors.
    Sectors,
}

impl CrashModel {
    /// The size of an independent unit, in bytes.
    pub const fn unit(self) -> usize {
        match self {
            CrashModel::Relaxed8 | CrashModel::Eadr => 8,
            CrashModel::Px86 => LINE,
            CrashModel::Sectors => 512,
        }
    }
}

/// Size of the unit of a flush, in bytes.
const LINE: usize = 64;

/// A value of a unit that is not durable yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnitVersion {
    /// When the value was written, on the medium's own counter.
    pub(super) order: u64,
    /// The write that the value belongs to; zero on NVM.
    write: u32,
    /// Whether the value is visible; a write in flight to a disk is not.
    landed: bool,
    /// Offset of the value's bytes in the arena.
    pub(super) bytes: u32,
    pub(super) hash: u128,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Unit {
    /// The values that are not durable, in the order in which they were written.
    pub(super) versions: Vec<UnitVersion>,
    /// NVM: the order up to which a flush has taken a snapshot, which a fence makes durable.
    flushed: u64,
    /// Whether the unit is in the list of units with versions.
    listed: bool,
}

/// A device under one [`CrashModel`], from which the possible crash images can be derived at any moment.
#[derive(Debug)]
pub struct Medium {
    model: CrashModel,
    pub(super) durable: Vec<u8>,
    pub(super) durable_hash: u128,
    visible: Vec<u8>,
    pub(super) units: Vec<Unit>,
    /// The units that have versions, in the order in which they received their first one.
    pub(super) pending: Vec<u32>,
    /// The bytes of all versions.
    pub(super) arena: Vec<u8>,
    counter: u64,
    /// The unit that was written last, if it is still pending.
    pub(super) newest: Option<u32>,
    flushed: Vec<u32>,
    /// Units that a failed sync discarded: visible, but neither durable nor in flight.
    discarded: Vec<u32>,
}

impl Medium {
    /// Creates an empty device of `capacity` bytes, all of them zero.
    ///
    /// # Panics
    /// If the capacity is not a multiple of 512.
    pub fn new(model: CrashModel, capacity: usize) -> Self {
        assert!(capacity.is_multiple_of(512), "a device has whole sectors");
        let units = vec![Unit::default(); capacity / model.unit()];
        Medium {
            model,
            durable: vec![0; capacity],
            durable_hash: 0,
            visible: vec![0; capacity],
            units,
            pending: Vec::new(),
            arena: Vec::new(),
            counter: 0,
            newest: None,
            flushed: Vec::new(),
            discarded: Vec::new(),
        }
    }

    /// The device's crash model.
    pub fn model(&self) -> CrashModel {
        self.model
    }

    /// Capacity of the device in bytes.
    pub fn capacity(&self) -> usize {
        self.durable.len()
    }

    /// Resets the device to `bytes`, all of them durable, as a machine finds it after a loss of power.
    ///
    /// # Panics
    /// If the length differs from the device's capacity.
    pub fn reset(&mut self, bytes: &[u8]) {
        self.durable.copy_from_slice(bytes);
        self.visible.copy_from_slice(bytes);
        self.durable_hash = hash(0, bytes);
        self.forget();
    }

    /// Copies the state of `other`, which has the same model and capacity, reusing the allocated memory.
    pub fn copy_from(&mut self, other: &Medium) {
        debug_assert!(self.model == other.model && self.capacity() == other.capacity());
        self.durable.copy_from_slice(&other.durable);
        self.visible.copy_from_slice(&other.visible);
        self.durable_hash = other.durable_hash;
        self.forget();
        for &unit in &other.pending {
            self.units[unit as usize].clone_from(&other.units[unit as usize]);
        }
        self.pending.clone_from(&other.pending);
        self.arena.clone_from(&other.arena);
        self.flushed.clone_from(&other.flushed);
        self.discarded.clone_from(&other.discarded);
        self.counter = other.counter;
        self.newest = other.newest;
    }

    fn forget(&mut self) {
        for unit in self.pending.drain(..) {
            let unit = &mut self.units[unit as usize];
            unit.versions.clear();
            unit.listed = false;
            unit.flushed = 0;
        }
        self.flushed.clear();
        self.discarded.clear();
        self.arena.clear();
        self.newest = None;
    }

    /// The contents that a read returns now.
    pub fn visible(&self) -> &[u8] {
        &self.visible
    }

    /// The durable contents.
    pub fn durable(&self) -> &[u8] {
        &self.durable
    }

    /// Whether everything visible is durable and nothing is in flight.
    pub fn is_settled(&self) -> bool {
        self.pending.is_empty()
    }

    fn word(&self, at: u64) -> u64 {
        let at = at as usize;
        u64::from_le_bytes(self.visible[at..at + 8].try_into().expect("eight bytes"))
    }

    /// NVM: stores an aligned word, which is visible at once. Returns whether that changed anything.
    ///
    /// # Panics
    /// If the word is not aligned, or lies beyond the device.
    pub fn store(&mut self, at: u64, value: u64) -> bool {
        assert!(at.is_multiple_of(8), "a word is stored at a multiple of eight, not at {at}");
        if self.word(at) == value {
            // The newest value already equals this one, so no unit gains a new possible value.
            return false;
        }
        self.visible[at as usize..at as usize + 8].copy_from_slice(&value.to_le_bytes());
        if self.model == CrashModel::Eadr {
            let old = u64::from_le_bytes(
                self.durable[at as usize..at as usize + 8].try_into().expect("eight bytes"),
            );
            self.durable_hash ^= hash_word(at, old) ^ hash_word(at, value);
            self.durable[at as usize..at as usize + 8].copy_from_slice(&value.to_le_bytes());
            return true;
        }
        let unit = at as usize / self.model.unit();
        self.version(unit, 0, true, None);
        true
    }

    /// NVM: takes a snapshot of the lines that `range` touches, which the next fence makes durable.
    pub fn flush(&mut self, range: Range) {
        if range.length == 0 {
            return;
        }
        let from = range.at as usize / LINE * LINE;
        let to = ((range.at + range.length) as usize).next_multiple_of(LINE).min(self.capacity());
        let width = self.model.unit();
        for index in from / width..to / width {
            let unit = &mut self.units[index];
            if let Some(last) = unit.versions.last()
                && unit.flushed != last.order
            {
                unit.flushed = last.order;
                self.flushed.push(index as u32);
            }
        }
    }

    /// NVM: makes the snapshots taken by flushes durable.
    pub fn fence(&mut self) {
        let flushed = std::mem::take(&mut self.flushed);
        for &index in &flushed {
            let upto = self.units[index as usize].flushed;
            self.settle(index, |version| version.order <= upto);
            self.units[index as usize].flushed = 0;
        }
        self.flushed = flushed;
        self.flushed.clear();
        self.tidy();
    }

    /// Disk: starts a write. It may be found after a crash, but is not visible before it has landed. `write` is its
    /// identifier, unique among the writes that are not durable.
    ///
    /// # Panics
    /// If the write does not consist of whole sectors of this device.
    pub fn launch(&mut self, write: u32, at: u64, bytes: &[u8]) {
        let width = self.model.unit();
        assert!(at.is_multiple_of(width as u64) && bytes.len().is_multiple_of(width), "whole sectors");
        for (index, sector) in bytes.chunks_exact(width).enumerate() {
            self.version(at as usize / width + index, write, false, Some(sector));
        }
    }

    /// Disk: lands a write, which makes it visible.
    pub fn land(&mut self, write: u32) {
        let width = self.model.unit();
        for &index in &self.pending {
            let unit = &mut self.units[index as usize];
            let mut moved = None;
            for version in unit.versions.iter_mut().filter(|version| version.write == write) {
                if !version.landed {
                    version.landed = true;
                    moved = Some(version.bytes as usize);
                }
            }
            if let Some(bytes) = moved {
                let at = index as usize * width;
                self.visible[at..at + width].copy_from_slice(&self.arena[bytes..bytes + width]);
            }
        }
    }

    /// Disk: carries out a sync for the writes that it covers.
    pub fn sync(&mut self, covers: impl Fn(u32) -> bool) {
        for index in 0..self.pending.len() {
            let index = self.pending[index];
            self.settle(index, |version| version.landed && covers(version.write));
        }
        self.tidy();
    }

    /// Disk: fails a sync. Of each sector that it would have covered, the newest value is durable if `kept` returns
    /// true. Otherwise it is discarded: it stays visible, and no later sync writes it back; only a persist of the
    /// range does.
    pub fn fail_sync(&mut self, covers: impl Fn(u32) -> bool, kept: impl Fn(u64) -> bool) {
        let width = self.model.unit();
        for index in 0..self.pending.len() {
            let index = self.pending[index];
            let covered = |version: &UnitVersion| version.landed && covers(version.write);
            if kept((index as usize * width) as u64) {
                self.settle(index, covered);
            } else {
                let versions = &mut self.units[index as usize].versions;
                let before = versions.len();
                versions.retain(|version| !covered(version));
                if versions.len() < before {
                    self.discarded.push(index);
                }
            }
        }
        self.tidy();
    }

    /// Makes the visible contents of a range durable, whichever incarnation wrote them.
    pub fn persist(&mut self, range: Range) {
        let width = self.model.unit() as u64;
        let end = range.at + range.length;
        for index in 0..self.pending.len() {
            let index = self.pending[index];
            let at = u64::from(index) * width;
            if at < end && at + width > range.at {
                self.settle(index, |version| version.landed);
            }
        }
        for index in std::mem::take(&mut self.discarded) {
            let (at, width) = (index as usize * width as usize, width as usize);
            if (at as u64) < end && (at + width) as u64 > range.at {
                let visible = &self.visible[at..at + width];
                self.durable_hash ^=
                    hash(at as u64, &self.durable[at..at + width]) ^ hash(at as u64, visible);
                self.durable[at..at + width].copy_from_slice(visible);
            } else {
                self.discarded.push(index);
            }
        }
        self.tidy();
    }

    /// Disk: handles a process crash. The sectors in flight for which `lands` returns true become visible, the others
    /// vanish.
    pub fn resolve(&mut self, mut lands: impl FnMut(u64) -> bool) {
        let width = self.model.unit();
        for &index in &self.pending {
            let unit = &mut self.units[index as usize];
            let at = index as usize * width;
            let (visible, arena) = (&mut self.visible, &self.arena);
            unit.versions.retain_mut(|version| {
                if !version.landed && !lands(at as u64) {
                    return false;
                }
                if !version.landed {
                    version.landed = true;
                    let bytes = version.bytes as usize;
                    visible[at..at + width].copy_from_slice(&arena[bytes..bytes + width]);
                }
                true
            });
        }
        self.tidy();
    }

    /// Adds a version to a unit: its visible contents, or the bytes given.
    fn version(&mut self, index: usize, write: u32, landed: bool, bytes: Option<&[u8]>) {
        let width = self.model.unit();
        self.counter += 1;
        let start = self.arena.len();
        match bytes {
            Some(bytes) => self.arena.extend_from_slice(bytes),
            None => self.arena.extend_from_slice(&self.visible[index * width..(index + 1) * width]),
        }
        let hash = hash((index * width) as u64, &self.arena[start..]);
        let unit = &mut self.units[index];
        unit.versions.push(UnitVersion { order: self.counter, write, landed, bytes: start as u32, hash });
        if !unit.listed {
            unit.listed = true;
            self.pending.push(index as u32);
        }
        self.newest = Some(index as u32);
    }

    /// Makes the newest version that `settled` selects the durable value; older ones can no longer survive.
    fn settle(&mut self, index: u32, settled: impl Fn(&UnitVersion) -> bool) {
        let width = self.model.unit();
        let unit = &mut self.units[index as usize];
        let Some(last) = unit.versions.iter().rposition(settled) else { return };
        let at = index as usize * width;
        let bytes = unit.versions[last].bytes as usize;
        self.durable_hash ^= hash(at as u64, &self.durable[at..at + width]) ^ unit.versions[last].hash;
        self.durable[at..at + width].copy_from_slice(&self.arena[bytes..bytes + width]);
        unit.versions.drain(..=last);
    }

    /// Removes units without versions from the list.
    fn tidy(&mut self) {
        let units = &mut self.units;
        self.pending.retain(|&index| {
            let unit = &mut units[index as usize];
            unit.listed = !unit.versions.is_empty();
            unit.listed
        });
        if self.newest.is_some_and(|newest| !self.units[newest as usize].listed) {
            self.newest = None;
        }
        if self.pending.is_empty() {
            self.arena.clear();
        }
    }

    /// Hash of the durable contents.
    pub fn durable_hash(&self) -> u128 {
        self.durable_hash
    }

    /// Collects the possible images of a power loss at this moment.
    pub fn space(&self, space: &mut Space) {
        space.begin(self.model.unit(), self.newest);
        for &index in &self.pending {
            let at = index as usize * self.model.unit();
            let base = &self.durable[at..at + self.model.unit()];
            space.unit(index, base, self.units[index as usize].versions.iter(), &self.arena);
        }
    }

    /// Collects the possible visible contents after a process crash, when a disk's writes in flight land or vanish.
    pub fn landings(&self, space: &mut Space) {
        space.begin(self.model.unit(), None);
        for &index in &self.pending {
            let at = index as usize * self.model.unit();
            let base = &self.visible[at..at + self.model.unit()];
            let in_flight = self.units[index as usize].versions.iter().filter(|version| !version.landed);
            space.unit(index, base, in_flight, &self.arena);
        }
    }
}

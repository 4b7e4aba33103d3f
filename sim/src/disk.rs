//! One device: its visible contents, its durable contents, and what a power loss leaves.
//!
//! The crash model, before the code. A *unit* is the device's atomic size (a 512-byte sector).
//!
//! What may happen after a power loss, to every write that was not durable, completed or in flight: each unit
//! independently holds the durable value or any value written since, in any order, so that a long write can be torn
//! between units. After a process crash, writes that landed stay readable but volatile; writes in flight land later,
//! possibly after the restart, or vanish.
//!
//! What can never happen: a durable value lost or replaced by an older one; a torn unit; a value that was never
//! written; a write of a crashed process landing after a [`Step::Drain`](seedfast_boundary::Step::Drain) of the next
//! incarnation completed.
//!
//! A barrier covers exactly the writes whose operation had completed before its own was submitted, and those that
//! precede it in its own chain. (A write that landed before a process crash counts as completed.) This file holds
//! only the state; `storage.rs` executes the chains over time. NVM has its own crash model in `disk/nvm.rs`. Damage
//! to devices of either kind is in `disk/damage.rs`, and poison in `disk/poison.rs`. The effects of failed operations are in
//! `disk/failures.rs`.

mod checks;
mod damage;
mod failures;
mod images;
mod nvm;
mod poison;

pub(crate) use damage::{ArmedFault, Suspect, SuspectState};
pub(crate) use failures::{Coverage, SyncFate};

use damage::Damages;
use images::written_in;
use nvm::Cache;
use poison::DevicePoison;
use seedfast_boundary::{Buffer, Geometry, Media, OperationId, Pool, Range};

/// Maximum number of volatile writes; beyond that the oldest becomes durable, as a kernel's write-back would make it.
const MAX_VOLATILE: usize = 1024;

/// A write that is not yet durable.
#[derive(Clone, Debug)]
struct VolatileWrite {
    op: OperationId,
    step: u16,
    at: u64,
    buffer: Buffer,
    /// When the write landed, on the device's own counter; a later write overwrites an earlier one.
    order: u64,
    /// When the write's operation completed, on the same counter; `u64::MAX` while it has not.
    completed: u64,
    /// Whether a barrier of its own chain made earlier writes of the chain durable before this write began.
    behind_durable: bool,
}

/// A write in flight to the device.
#[derive(Clone, Debug)]
struct WriteInFlight {
    submission: u32,
    op: OperationId,
    step: u16,
    at: u64,
    buffer: Buffer,
    /// Whether the incarnation that submitted the write is over.
    orphan: bool,
    behind_durable: bool,
}

/// What a power loss left of one write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SurvivingWrite {
    pub(crate) op: OperationId,
    pub(crate) step: u16,
    pub(crate) at: u64,
    /// Number of atomic units in the write.
    pub(crate) units: u32,
    /// Bit `i % 8` of byte `i / 8` is set if unit `i` holds this write's value.
    pub(crate) survived: Vec<u8>,
    /// Whether the write's operation had completed.
    pub(crate) completed: bool,
    /// Number of units in which this write was lost, so that they hold an older value.
    pub(crate) lost: u32,
    /// Number of units that hold this write's value.
    pub(crate) kept: u32,
    /// Whether an earlier part of the write's submission was already durable.
    pub(crate) behind_durable: bool,
}

/// One device.
#[derive(Debug, Default)]
pub(crate) struct DeviceModel {
    geometry: Option<Geometry>,
    /// End of the highest range ever written, rounded up to a unit.
    extent: u64,
    /// Both images may be longer than `extent`, because the memory of former devices is reused.
    visible: Vec<u8>,
    durable: Vec<u8>,
    /// Per unit, the order of the write that its durable value comes from.
    orders: Vec<u64>,
    /// Per page, whether anything was written to it. The other pages are zero in both images, so that the cost of a
    /// power loss or of replacing the device depends on the written pages and not on the capacity.
    written: Vec<bool>,
    volatile: Vec<VolatileWrite>,
    in_flight: Vec<WriteInFlight>,
    counter: u64,
    /// Pending stores in the caches in front of NVM.
    cache: Cache,
    damages: Damages,
    pub(crate) poison: DevicePoison,
}

/// Maximum size of an atomic unit, in bytes, as a sanity check.
const MAX_ATOMIC_UNIT: u32 = 1 << 20;

impl DeviceModel {
    /// Formats the device, reusing the memory of the former one.
    pub(crate) fn format(&mut self, geometry: Geometry, contents: &[(u64, Vec<u8>)]) {
        assert!(
            geometry.atomic.is_power_of_two() && geometry.atomic <= MAX_ATOMIC_UNIT,
            "an atomic unit is a power of two"
        );
        assert!(geometry.alignment.is_power_of_two(), "an alignment is a power of two");
        let words = |size: u32| u64::from(size).is_multiple_of(seedfast_boundary::nvm::WORD);
        assert!(
            geometry.media != Media::Nvm || (geometry.atomic == 8 && words(geometry.alignment)),
            "NVM has atomic words of 8 bytes, and is aligned to them"
        );
        self.erase();
        self.geometry = Some(geometry);
        self.volatile.clear();
        self.in_flight.clear();
        self.counter = 0;
        self.cache.clear();
        self.damages.clear();
        self.poison = DevicePoison::default();
        for (at, bytes) in contents {
            let end = at.saturating_add(bytes.len() as u64);
            assert!(end <= geometry.capacity, "formatted contents must lie within the device");
            self.reach(*at, end);
            self.visible[*at as usize..end as usize].copy_from_slice(bytes);
            self.durable[*at as usize..end as usize].copy_from_slice(bytes);
        }
    }

    /// Faults that wait for the next operation they apply to.
    pub(crate) fn armed_faults(&mut self) -> &mut Vec<ArmedFault> {
        &mut self.damages.armed_faults
    }

    /// Writes that may later turn out to be lost or misdirected.
    pub(crate) fn suspects(&mut self) -> &mut Vec<Suspect> {
        &mut self.damages.suspects
    }

    pub(crate) fn geometry(&self) -> Geometry {
        self.geometry.expect("a device is formatted before it is used")
    }

    fn unit(&self) -> u64 {
        // It is a power of two. Written like this, it turns every division by it into a shift.
        1 << self.geometry().atomic.trailing_zeros()
    }

    /// Puts a write in flight. Overlapping another write in flight of the same incarnation is a bug of the process.
    pub(crate) fn launch(
        &mut self,
        submission: u32,
        op: OperationId,
        step: u16,
        at: u64,
        buffer: Buffer,
        behind_durable: bool,
    ) -> Result<(), String> {
        let end = at + buffer.len() as u64;
        let overlap = |flight: &&WriteInFlight| {
            !flight.orphan && flight.at < end && at < flight.at + flight.buffer.len() as u64
        };
        if let Some(other) = self.in_flight.iter().find(overlap) {
            return Err(format!(
                "the write at {at}..{end} of operation {} overlaps the one at {}..{} of operation {}, still in flight",
                op.number,
                other.at,
                other.at + other.buffer.len() as u64,
                other.op.number
            ));
        }
        self.in_flight.push(WriteInFlight {
            submission,
            op,
            step,
            at,
            buffer,
            orphan: false,
            behind_durable,
        });
        Ok(())
    }

    /// Lands a write, which makes it visible. Returns whether the process that submitted it is gone, or `None` if the
    /// write has vanished meanwhile.
    pub(crate) fn land(&mut self, submission: u32, step: u16, pool: &mut Pool) -> Option<bool> {
        let index = self
            .in_flight
            .iter()
            .position(|flight| flight.submission == submission && flight.step == step)?;
        let WriteInFlight { op, step, at, buffer, orphan, behind_durable, .. } = self.in_flight.remove(index);
        let end = at + buffer.len() as u64;
        self.reach(at, end);
        self.visible[at as usize..end as usize].copy_from_slice(&buffer);
        self.repair(Range { at, length: end - at });
        self.counter += 1;
        let completed = if orphan { self.counter } else { u64::MAX };
        self.volatile.push(VolatileWrite {
            op,
            step,
            at,
            buffer,
            order: self.counter,
            completed,
            behind_durable,
        });
        if self.volatile.len() > MAX_VOLATILE {
            let oldest = self.volatile.remove(0);
            self.make_durable(&oldest);
            pool.recycle(oldest.buffer);
        }
        Some(orphan)
    }

    /// Advances the counter and returns it, to mark the time of a submission.
    pub(crate) fn mark(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    /// Marks an operation as completed: barriers submitted from now on cover its writes.
    pub(crate) fn complete(&mut self, op: OperationId) {
        self.counter += 1;
        for write in self.volatile.iter_mut().filter(|write| write.op == op && write.completed == u64::MAX) {
            write.completed = self.counter;
        }
        self.complete_stores(op);
    }

    fn make_durable(&mut self, write: &VolatileWrite) {
        let unit = self.unit();
        let mut at = write.at;
        let end = write.at + write.buffer.len() as u64;
        // Usually no unit has a newer value, and one copy is faster than one for each unit.
        let orders = &mut self.orders[(at / unit) as usize..end.div_ceil(unit) as usize];
        if at < end && orders.iter().all(|order| *order < write.order) {
            orders.fill(write.order);
            return self.durable[at as usize..end as usize].copy_from_slice(&write.buffer);
        }
        while at < end {
            let next = ((at / unit + 1) * unit).min(end);
            let order = &mut self.orders[(at / unit) as usize];
            if *order < write.order {
                *order = write.order;
                let from = (at - write.at) as usize;
                self.durable[at as usize..next as usize]
                    .copy_from_slice(&write.buffer[from..from + (next - at) as usize]);
            }
            at = next;
        }
    }

    /// Carries out the barrier in step `step` of operation `op`, submitted at `mark`.
    pub(crate) fn sync(&mut self, mark: u64, op: OperationId, step: u16, pool: &mut Pool) {
        let mut volatile = core::mem::take(&mut self.volatile);
        volatile.retain_mut(|write| {
            let covered = write.completed < mark || (write.op == op && write.step < step);
            if covered {
                self.make_durable(write);
                pool.recycle(core::mem::take(&mut write.buffer));
            }
            !covered
        });
        self.volatile = volatile;
    }

    /// Makes the visible contents of a range durable, whichever incarnation wrote them.
    pub(crate) fn persist(&mut self, range: Range, pool: &mut Pool) {
        let unit = self.unit();
        let end = range.at.saturating_add(range.length).min(self.extent);
        if range.at >= end {
            return;
        }
        let first = range.at / unit * unit;
        let last = end.div_ceil(unit) * unit;
        self.counter += 1;
        for place in written_in(&self.written, first as usize, last as usize) {
            self.durable[place.clone()].copy_from_slice(&self.visible[place]);
        }
        let (orders, counter) = (&mut self.orders, self.counter);
        self.volatile.retain_mut(|write| {
            // Only units with volatile writes hold newer values than before.
            let end = write.at + write.buffer.len() as u64;
            let (from, to) = (write.at.max(first) / unit, end.min(last).div_ceil(unit));
            if from < to {
                orders[from as usize..to as usize].fill(counter);
            }
            let inside = write.at >= first && write.at + write.buffer.len() as u64 <= last;
            if inside {
                pool.recycle(core::mem::take(&mut write.buffer));
            }
            !inside
        });
    }

    /// Passes the visible contents of a range to `part`, as bytes and their offset within the range. Later parts replace
    /// earlier ones, and everything else is zero. Of writes in flight, the read sees the units for which `landed`
    /// returns true.
    pub(crate) fn read(
        &self,
        range: Range,
        landed: impl Fn(u64) -> bool,
        mut part: impl FnMut(usize, &[u8]),
    ) {
        let (unit, last) = (self.unit(), range.at + range.length);
        for place in written_in(&self.written, range.at as usize, last.min(self.extent) as usize) {
            if !place.is_empty() {
                part(place.start - range.at as usize, &self.visible[place]);
            }
        }
        for flight in &self.in_flight {
            let end = (flight.at + flight.buffer.len() as u64).min(last);
            let mut at = flight.at.max(range.at);
            while at < end {
                let next = ((at / unit + 1) * unit).min(end);
                if landed(at / unit) {
                    let bytes = &flight.buffer[(at - flight.at) as usize..(next - flight.at) as usize];
                    part((at - range.at) as usize, bytes);
                }
                at = next;
            }
        }
    }

    /// Zeroes the device, because its memory survives no crash.
    pub(crate) fn wipe(&mut self) {
        self.format(self.geometry(), &[]);
    }

    /// Handles a crash of the process while the kernel keeps running: writes that landed count as completed, and each
    /// write in flight lands later or vanishes, as `lands` decides. Calls `vanished` for those that vanish.
    pub(crate) fn orphan(
        &mut self,
        lands: impl Fn(OperationId, u16) -> bool,
        mut vanished: impl FnMut(u32, OperationId, u16),
    ) {
        self.counter += 1;
        for write in &mut self.volatile {
            write.completed = write.completed.min(self.counter);
        }
        self.in_flight.retain_mut(|flight| {
            if flight.orphan {
                return true;
            }
            flight.orphan = true;
            let lands = lands(flight.op, flight.step);
            if !lands {
                vanished(flight.submission, flight.op, flight.step);
            }
            lands
        });
    }

    /// Number of writes of former incarnations that are still in flight.
    pub(crate) fn orphans(&self) -> usize {
        self.in_flight.iter().filter(|flight| flight.orphan).count()
    }

    /// Handles a power loss: of the writes that were not durable, each unit survives if `keeps` returns true, and a
    /// newer surviving value hides an older one. What survived is durable. Returns what was left of each write, in
    /// the order of landing.
    pub(crate) fn lose_power(
        &mut self,
        keeps: impl Fn(OperationId, u16, u64) -> bool,
    ) -> Vec<SurvivingWrite> {
        let unit = self.unit();
        for flight in core::mem::take(&mut self.in_flight) {
            self.counter += 1;
            self.reach(flight.at, flight.at + flight.buffer.len() as u64);
            self.volatile.push(VolatileWrite {
                op: flight.op,
                step: flight.step,
                at: flight.at,
                buffer: flight.buffer,
                order: self.counter,
                completed: u64::MAX,
                behind_durable: flight.behind_durable,
            });
        }
        let writes = core::mem::take(&mut self.volatile);
        let mut report = Vec::with_capacity(writes.len());
        // From the newest to the oldest, because a unit holds the newest value that survives in it.
        for write in writes.iter().rev() {
            let end = write.at + write.buffer.len() as u64;
            let units = (end.div_ceil(unit) - write.at / unit) as u32;
            let mut kept = SurvivingWrite {
                op: write.op,
                step: write.step,
                at: write.at,
                units,
                survived: vec![0; units.div_ceil(8) as usize],
                completed: write.completed != u64::MAX,
                lost: 0,
                kept: 0,
                behind_durable: write.behind_durable,
            };
            let mut at = write.at;
            for index in 0..units {
                let next = ((at / unit + 1) * unit).min(end);
                let order = &mut self.orders[(at / unit) as usize];
                // A newer value that is durable or survived hides this one, which then counts neither as kept nor as
                // lost.
                if *order < write.order {
                    if keeps(write.op, write.step, at / unit) {
                        *order = write.order;
                        let from = (at - write.at) as usize;
                        self.durable[at as usize..next as usize]
                            .copy_from_slice(&write.buffer[from..from + (next - at) as usize]);
                        kept.survived[(index / 8) as usize] |= 1 << (index % 8);
                        kept.kept += 1;
                    } else {
                        kept.lost += 1;
                    }
                }
                at = next;
            }
            report.push(kept);
        }
        report.reverse();
        self.discard_volatile();
        report
    }
}

#[cfg(test)]
mod tests;

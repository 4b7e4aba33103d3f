//! What a failed operation leaves of its intended effect.
//!
//! What may happen: any units of a failed write land like those of any other write. Any units that a failed barrier
//! was to make durable are durable; the others are lost for good, although they may still be readable. What can never
//! happen: a later barrier makes those durable after all; another write is affected.

use super::{DeviceModel, VolatileWrite};
use seedfast_boundary::{Buffer, OperationId, Pool, Range};

/// A write that a barrier could cover.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Coverage {
    pub(crate) op: OperationId,
    pub(crate) step: u16,
    /// When the write's operation completed, on the counter of [`DeviceModel::mark`].
    pub(crate) completed: u64,
    pub(crate) at: u64,
    pub(crate) end: u64,
}

/// What a failed barrier left of a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncFate {
    Durable,
    /// The unit is still readable, but no barrier will make it durable.
    Readable,
    Lost,
}

impl DeviceModel {
    /// Fails a barrier that would have been a `sync` or, for a range, a `persist`. Of the writes that it was to
    /// cover, each unit is durable, lost although still readable, or lost, as `fate` decides; later barriers do not
    /// cover them.
    pub(crate) fn fail_sync(
        &mut self,
        covers: impl Fn(&Coverage) -> bool,
        fate: impl Fn(u64) -> SyncFate,
        pool: &mut Pool,
    ) {
        let unit = self.unit();
        let mut volatile = core::mem::take(&mut self.volatile);
        let mut failed = Vec::new();
        volatile.retain_mut(|write| {
            let end = write.at + write.buffer.len() as u64;
            let (op, step) = (write.op, write.step);
            let covered = covers(&Coverage { op, step, completed: write.completed, at: write.at, end });
            if covered {
                failed.push(core::mem::replace(write, VolatileWrite { buffer: Buffer::new(), ..*write }));
            }
            !covered
        });
        self.volatile = volatile;
        for write in failed {
            for (index, bytes) in write.buffer.chunks(unit as usize).enumerate() {
                let at = write.at + index as u64 * unit;
                let place = at as usize..at as usize + bytes.len();
                let order = (at / unit) as usize;
                let whole = Range { at, length: bytes.len() as u64 };
                match fate(at / unit) {
                    SyncFate::Durable if self.orders[order] < write.order => {
                        self.orders[order] = write.order;
                        self.durable[place].copy_from_slice(bytes);
                    }
                    // If the range is not at rest, a newer write hides the unit in any case.
                    SyncFate::Lost if self.is_at_rest(whole) => {
                        let durable = self.durable[place.clone()].to_vec();
                        self.visible[place].copy_from_slice(&durable);
                    }
                    _ => {}
                }
            }
            pool.recycle(write.buffer);
        }
    }

    /// Fails a write in flight: only the units for which `written` returns true will land. Returns whether there are
    /// any.
    pub(crate) fn fail_in_flight(
        &mut self,
        submission: u32,
        step: u16,
        written: impl Fn(u64) -> bool,
    ) -> bool {
        let unit = self.unit();
        let Some(index) = self.in_flight.iter().position(|f| f.submission == submission && f.step == step)
        else {
            return false;
        };
        let (at, buffer) = (self.in_flight[index].at, self.in_flight[index].buffer.clone());
        let mut bytes = self.read_visible(Range { at, length: buffer.len() as u64 });
        let mut some = false;
        for (number, place) in bytes.chunks_mut(unit as usize).enumerate() {
            if written(number as u64) {
                some = true;
                let from = number * unit as usize;
                place.copy_from_slice(&buffer[from..from + place.len()]);
            }
        }
        if some {
            self.in_flight[index].buffer = bytes.into();
        } else {
            self.in_flight.remove(index);
        }
        some
    }
}

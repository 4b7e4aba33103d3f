//! The ring in which a context has its events. Its address is the id of the context, and its layout that of Linux,
//! because libaio, fio and Seastar read it without a call.

use crate::kernel::{CallResult, Caller};
use crate::platform::PAGE;

/// A `struct io_event`: the user's data, the address of the control block, the result, and 0.
pub(super) type AioEvent = [u64; 4];

/// The header of `struct aio_ring` takes the room of one event.
const HEADER: usize = size_of::<AioEvent>();
const HEAD: usize = 8;
const TAIL: usize = 12;
const MAGIC: u32 = 0xa10a_10a1;
const COMPATIBLE_FEATURES: u32 = 1;

#[derive(Clone, Copy)]
pub(super) struct EventRing {
    pub(super) address: usize,
    pub(super) length: usize,
}

impl EventRing {
    /// Returns the length that Linux gives the ring, which has room for at least twice the events that were requested.
    pub(super) fn length_for(events: u32) -> usize {
        (HEADER + (2 * events as usize + 2) * size_of::<AioEvent>()).next_multiple_of(PAGE)
    }

    fn slots(self) -> u32 {
        ((self.length - HEADER) / size_of::<AioEvent>()) as u32
    }

    fn slot(self, position: u32) -> usize {
        self.address + HEADER + position as usize * size_of::<AioEvent>()
    }

    pub(super) fn clear(self, caller: &mut Caller) -> CallResult<()> {
        caller.put_value(self.address, [0, self.slots(), 0, 0, MAGIC, COMPATIBLE_FEATURES, 0, HEADER as u32])
    }

    /// Returns the head and the tail. The program can store anything in them.
    fn ends(self, caller: &Caller) -> [u32; 2] {
        [HEAD, TAIL].map(|offset| caller.process.space.mapped_word(self.address + offset) % self.slots())
    }

    /// Returns the number of further events that fit.
    pub(super) fn room(self, caller: &Caller) -> u32 {
        let [head, tail] = self.ends(caller);
        (head + self.slots() - tail - 1) % self.slots()
    }

    pub(super) fn push(self, caller: &mut Caller, event: AioEvent) -> CallResult<()> {
        let [_, tail] = self.ends(caller);
        caller.put_value(self.slot(tail), event)?;
        caller.put_value(self.address + TAIL, (tail + 1) % self.slots())
    }

    /// Moves the oldest event to an address, and returns whether there was one.
    pub(super) fn pop_to(self, caller: &mut Caller, to: usize) -> CallResult<bool> {
        let [head, tail] = self.ends(caller);
        if head != tail {
            let event: AioEvent = caller.get(self.slot(head))?;
            caller.put_value(to, event)?;
            caller.put_value(self.address + HEAD, (head + 1) % self.slots())?;
        }
        Ok(head != tail)
    }
}

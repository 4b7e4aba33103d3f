//! Linux's native asynchronous I/O. Sources: `io_setup(2)`, `io_submit(2)`, `io_getevents(2)`.
//!
//! [`submission`] turns a control block into a request, [`requests`] attempts that like a thread's call, and its result
//! goes into the ring of [`events`]. So a request is exactly as durable as the call that it stands for.

mod events;
mod requests;
mod submission;

use super::CallStop::{Errno, Wait};
use super::base::arguments::{Address, Offset, Unsigned};
use super::calls::calls;
use super::descriptors::transfer::TransferFlags;
use super::{Awaited, CallResult, Kernel};
use crate::platform::AioControlBlock;
use events::{AioEvent, EventRing};
use libc::*;
use requests::AioRequest;
use seedfast_sim::BTreeMap;
use std::mem::offset_of;
use submission::AioOpcode;

#[expect(non_upper_case_globals, reason = "libc names the system calls so")]
pub(super) const SYS_io_pgetevents: i64 = linux_raw_sys::general::__NR_io_pgetevents as i64;
/// The value of `fs.aio-max-nr`.
pub(super) const MOST_EVENTS: u32 = 65_536;
/// Above this number of events, a context is invalid under any such limit.
const LARGEST_CONTEXT: u32 = 1 << 22;

calls! { |kernel, thread|
    SYS_io_setup(events: Unsigned, to: Address) => kernel.create_context(events, to);
    SYS_io_destroy(context: Address) => kernel.destroy_context(context);
    /// As on Linux, only syncs, polls and transfers with `O_DIRECT` continue after the call.
    SYS_io_submit(context: Address, count: Offset, blocks: Address) with [AioOpcode, TransferFlags] =>
        kernel.submit_requests(thread, context, count, blocks);
    SYS_io_cancel(context: Address, block: Address) => kernel.cancel_request(context, block);
    SYS_io_getevents(context: Address, least: Offset, most: Offset, to: Address, timeout: Address) =>
        kernel.take_events(context, [least, most], to, timeout);
    SYS_io_pgetevents(context: Address, least: Offset, most: Offset, to: Address, timeout: Address, mask: Address) => {
        let [set, size] = if mask == 0 { [0; 2] } else { kernel.caller.get(mask)? };
        kernel.caller.mask_during_call(&mut kernel.objects, set, size)?;
        kernel.take_events(context, [least, most], to, timeout)
    };
}

struct AioContext {
    process: i32,
    ring: EventRing,
    /// The argument of `io_setup`, or `None` after `io_destroy`. The ring then stays mapped, for the next context.
    reserved: Option<u32>,
    /// The number of its requests that have no event yet.
    in_flight: u32,
}

/// The contexts and the requests of all processes of a node.
#[derive(Default)]
pub(super) struct AioTable {
    contexts: Vec<AioContext>,
    /// The requests in flight, by their serial numbers.
    requests: BTreeMap<usize, AioRequest>,
    last_serial: usize,
}

impl AioTable {
    /// Returns the value of `fs.aio-nr`.
    pub(super) fn reserved_events(&self) -> u32 {
        self.contexts.iter().filter_map(|context| context.reserved).sum()
    }

    #[inline]
    pub(super) fn has_requests_of(&self, process: i32) -> bool {
        !self.requests.is_empty() && self.requests.values().any(|request| request.process == process)
    }

    fn context(&mut self, process: i32, id: usize) -> Option<&mut AioContext> {
        self.contexts.iter_mut().find(|context| (context.process, context.ring.address) == (process, id))
    }
}

impl Kernel {
    fn live_context(&mut self, id: usize) -> CallResult<&mut AioContext> {
        let context = self.objects.aio.context(self.caller.process.id(), id);
        context.filter(|context| context.reserved.is_some()).ok_or(Errno(EINVAL))
    }

    fn own_requests(&mut self) -> impl Iterator<Item = (&usize, &mut AioRequest)> {
        let process = self.caller.process.id();
        self.objects.aio.requests.iter_mut().filter(move |(_, request)| request.process == process)
    }

    fn create_context(&mut self, events: u32, to: usize) -> CallResult {
        if self.caller.get_word(to)? != 0 || !(1..=LARGEST_CONTEXT).contains(&events) {
            return Err(Errno(EINVAL));
        }
        if self.objects.aio.reserved_events() + events > MOST_EVENTS {
            return Err(Errno(EAGAIN));
        }
        self.caller.writable(to, size_of::<usize>())?;
        let process = self.caller.process.id();
        let length = EventRing::length_for(events);
        let contexts = &mut self.objects.aio.contexts;
        let is_reusable = |old: &AioContext| {
            old.process == process
                && old.ring.length == length
                && old.reserved.is_none()
                && old.in_flight == 0
        };
        let address = match contexts.iter().position(is_reusable) {
            Some(index) => contexts.swap_remove(index).ring.address,
            None => self.caller.process.space.map(length, PROT_READ | PROT_WRITE).ok_or(Errno(ENOMEM))?,
        };
        let ring = EventRing { address, length };
        ring.clear(&mut self.caller)?;
        contexts.push(AioContext { process, ring, reserved: Some(events), in_flight: 0 });
        self.caller.put_value(to, address).map(|()| 0)
    }

    fn destroy_context(&mut self, id: usize) -> CallResult {
        if self.caller.call.begin() {
            self.live_context(id)?.reserved = None;
            self.end_requests(0, |request| request.context == id && request.is_poll());
            self.objects.notify(Awaited::AioEvent);
        }
        self.await_earlier_requests(|request| request.context == id).map(|()| 0)
    }

    /// Returns when the disk has ended the requests of a process that exits.
    pub(super) fn finish_disk_requests(&mut self) -> CallResult<()> {
        self.await_earlier_requests(AioRequest::is_at_disk)
    }

    /// Waits for those selected requests that precede the first attempt of the call. Other threads may submit more.
    fn await_earlier_requests(&mut self, is_selected: impl Fn(&AioRequest) -> bool) -> CallResult<()> {
        // No signal interrupts this wait, so that count is never returned and can hold the serial number.
        if self.caller.call.transferred == 0 {
            self.caller.call.transferred = self.objects.aio.last_serial;
        }
        let last = self.caller.call.transferred;
        if self.own_requests().any(|(serial, request)| *serial <= last && is_selected(request)) {
            return Err(Wait(Awaited::Disk));
        }
        self.caller.call.transferred = 0;
        Ok(())
    }

    /// Linux can cancel only a poll, and reports even that in the ring.
    fn cancel_request(&mut self, id: usize, block: usize) -> CallResult {
        let key = self.caller.get_u32(block.saturating_add(offset_of!(AioControlBlock, key)))?;
        let is_meant = |request: &AioRequest| {
            request.is_poll() && (request.context, request.block_address) == (id, block)
        };
        Err(Errno(if key == 0 && self.end_requests(0, is_meant) { EINPROGRESS } else { EINVAL }))
    }

    fn take_events(&mut self, id: usize, [least, most]: [i64; 2], to: usize, timeout: usize) -> CallResult {
        // Unlike other calls, this accepts any numbers as a time.
        let nanos = |time: timespec| {
            time.tv_sec.saturating_mul(1_000_000_000).saturating_add(time.tv_nsec).max(0) as u64
        };
        let timeout = (timeout != 0).then(|| self.caller.get(timeout).map(nanos)).transpose()?;
        if !(0..=most).contains(&least) {
            return Err(Errno(EINVAL));
        }
        match self.move_events(id, most as usize, to) {
            Err(stop) if self.caller.call.transferred == 0 => return Err(stop),
            Ok(()) if self.caller.call.transferred < least as usize => {
                self.caller.wait_at_most(Awaited::AioEvent, timeout)?
            }
            _ => {}
        }
        Ok(self.caller.call.transferred as i64)
    }

    fn move_events(&mut self, id: usize, most: usize, array: usize) -> CallResult<()> {
        let ring = self.live_context(id)?.ring;
        for index in self.caller.call.transferred..most {
            if !ring.pop_to(&mut self.caller, array + index * size_of::<AioEvent>())? {
                break;
            }
            self.caller.call.transferred += 1;
        }
        Ok(())
    }

    /// Discards the contexts of the current process, which ends or executes another program.
    pub(super) fn abandon_contexts(&mut self) {
        let process = self.caller.process.id();
        self.objects.aio.contexts.retain(|context| context.process != process);
        self.end_requests(0, |_| true);
    }
}

//! `io_uring`: the two queues, and the calls that create and enter a ring.
//!
//! An operation is a call without a thread, and is attempted like a thread's call. [`submission`] decodes it,
//! [`chains`] decides when it runs and what its end means for others, and [`operations`] attempts it.

mod abi;
mod chains;
mod operations;
mod owner;
mod queues;
mod register;
mod resources;
mod submission;
mod transfers;

use super::CallStop::{Errno, Refused};
use super::base::arguments::{Address, Dependent, Fd, Length, Unsigned};
use super::calls::calls;
use super::descriptors::{ObjectKind, ObjectTable};
use super::{CallResult, Kernel};
use crate::kernel::Awaited;
use crate::kernel::base::{ObjectId, READABLE};
use crate::platform::{CompletionEntry, SubmissionEntry};
use abi::*;
use chains::OperationChain;
use libc::*;
use queues::RingLayout;
use resources::RingResources;
use std::collections::VecDeque;

calls! { |kernel, thread|
    /// The polling thread of `IORING_SETUP_SQPOLL` always needs a wake-up.
    SYS_io_uring_setup(entries: Unsigned, parameters: Address) with [RingSetupFlags] =>
        kernel.ring_setup(thread, entries, parameters);
    /// An operation has the flags of the corresponding call. It outlasts the thread that submitted it, but not the process.
    /// Only one process at a time may have operations in a ring.
    SYS_io_uring_enter(fd: Fd, most: Unsigned, wanted: Unsigned, flags: RingEnterFlags, argument: Address, size: Length)
        with [
            RingOpcode, SubmissionFlags, RingNopFlags, RingSyncFlags, RingTimeoutFlags, RingPollFlags, RingCancelFlags,
            RingSocketFlags, RingAcceptFlags, RingMessageKind, RingMessageFlags, RingInstallFlags,
        ] => {
        let id = kernel.ring_named(thread, fd, flags.has(IORING_ENTER_REGISTERED_RING))?;
        kernel.ring_enter(thread, id, [most, wanted], flags, (argument, size))
    };
    /// The probe lists the operations that are modelled. Tags of resources are refused.
    SYS_io_uring_register(fd: Fd, command: Dependent, argument: Address, count: Unsigned)
        with [RingCommand, RingResourceFlags, BufferRingFlags] =>
        kernel.ring_register(thread, fd, command as u32, argument, count);
}

#[derive(Default)]
pub(super) struct RingObject {
    layout: RingLayout,
    /// The process in which its operations run. See [`owner`].
    owner: Option<i32>,
    /// The thread that created or enabled the ring, or `None` while that is disabled.
    issuer: Option<usize>,
    chains: Vec<OperationChain>,
    /// The completions that were not inline. `IORING_SETUP_DEFER_TASKRUN` holds them until the program asks for events.
    deferred: VecDeque<CompletionEntry>,
    /// The completions that the queue has not received yet.
    completed: VecDeque<CompletionEntry>,
    /// Number of completions other than those of timeouts.
    completions: u64,
    /// Number of timeouts that have ended, and that number when the last wait began.
    timeouts: [u64; 2],
    /// Whether a completion was added since the watches and the `eventfd` were notified.
    has_news: bool,
    resources: RingResources,
}

impl RingObject {
    /// Returns the objects to which it holds a reference.
    pub(super) fn objects(&self) -> impl Iterator<Item = ObjectId> {
        self.chains.iter().flat_map(OperationChain::objects).chain(self.resources.objects())
    }

    /// Adds a completion. It is inline if it occurs while its operation is being submitted.
    fn push_completion(&mut self, completion: CompletionEntry, is_inline: bool) {
        if is_inline { &mut self.completed } else { &mut self.deferred }.push_back(completion);
        self.has_news = true;
    }

    fn check_issuer(&self, thread: usize) -> CallResult<()> {
        let is_other = self.issuer.is_some_and(|issuer| issuer != thread);
        if is_other && self.layout.flags.has(IORING_SETUP_SINGLE_ISSUER) {
            Err(Errno(EEXIST))
        } else {
            Ok(())
        }
    }
}

fn invalid_if(condition: bool) -> CallResult<()> {
    if condition { Err(Errno(EINVAL)) } else { Ok(()) }
}

impl ObjectTable {
    #[inline]
    fn ring(&mut self, id: ObjectId) -> CallResult<&mut RingObject> {
        match &mut self.get(id)?.kind {
            ObjectKind::Ring(ring) => Ok(ring),
            _ => Err(Errno(EOPNOTSUPP)),
        }
    }

    /// Returns the address that a mapping of an object has, if it is a ring.
    pub(super) fn ring_memory(&mut self, id: ObjectId, offset: usize) -> CallResult<Option<i64>> {
        self.ring(id).ok().map(|ring| ring.layout.address_of(offset)).transpose()
    }
}

impl Kernel {
    fn ring_setup(&mut self, thread: usize, entries: u32, address: usize) -> CallResult {
        let mut parameters = self.caller.get(address)?;
        let mut layout = RingLayout::new(entries, &parameters)?;
        if layout.flags.has(IORING_SETUP_ATTACH_WQ) {
            let attached = self.caller.object_id(parameters.wq_fd as i32).or(Err(Errno(ENXIO)))?;
            self.objects.ring(attached).or(Err(Errno(EINVAL)))?;
        }
        self.caller.check_free_descriptor()?;
        layout.map(&mut self.caller, &mut parameters)?;
        self.caller.put_value(address, parameters)?;
        let issuer = (!layout.flags.has(IORING_SETUP_R_DISABLED)).then_some(thread);
        let owner = Some(self.caller.process.id());
        let ring = RingObject { layout, owner, issuer, ..RingObject::default() };
        self.objects.open(&mut self.caller, ObjectKind::Ring(Box::new(ring)), O_CLOEXEC)
    }

    fn ring_enter(
        &mut self,
        thread: usize,
        id: ObjectId,
        [most, wanted]: [u32; 2],
        flags: RingEnterFlags,
        argument: (usize, usize),
    ) -> CallResult {
        let is_first = self.caller.call.begin();
        let ring = self.objects.ring(id)?;
        ring.issuer.ok_or(Errno(EBADFD))?;
        ring.claim(self.caller.process.id())?;
        let (setup, asks) = (ring.layout.flags, flags.has(IORING_ENTER_GETEVENTS));
        if is_first {
            let is_polled = setup.has(IORING_SETUP_SQPOLL);
            if (most > 0 && !is_polled) || (asks && setup.has(IORING_SETUP_DEFER_TASKRUN)) {
                ring.check_issuer(thread)?;
            }
            let taken =
                ring.take_submissions(&mut self.caller, thread, if is_polled { u32::MAX } else { most })?;
            self.caller.call.transferred = if is_polled { most } else { taken } as usize;
            self.advance_ring(id)?;
            let [ended, seen] = &mut self.objects.ring(id)?.timeouts;
            *seen = *ended;
        }
        let submitted = self.caller.call.transferred as i64;
        // Linux does not wait after it has submitted fewer entries than it was asked to.
        if !asks || submitted < most.into() {
            return Ok(submitted);
        }
        match self.wait_for_completions(id, wanted, flags, argument) {
            Err(Errno(_)) if submitted > 0 => Ok(submitted),
            result => result.map(|()| submitted),
        }
    }

    fn wait_for_completions(
        &mut self,
        id: ObjectId,
        wanted: u32,
        flags: RingEnterFlags,
        (argument, size): (usize, usize),
    ) -> CallResult<()> {
        let (mut mask, mut timeout) = ((argument, size), None);
        if flags.has(IORING_ENTER_EXT_ARG) {
            invalid_if(size != size_of::<io_uring_getevents_arg>())?;
            let argument: io_uring_getevents_arg = self.caller.get(argument)?;
            if argument.min_wait_usec != 0 {
                return Err(Refused("a minimum wait of io_uring"));
            }
            mask = (argument.sigmask as usize, argument.sigmask_sz as usize);
            timeout = self.caller.get_time(argument.ts as usize)?;
        }
        let ring = self.objects.ring(id)?;
        ring.completed.append(&mut ring.deferred);
        let (layout, [ended, seen]) = (ring.layout, ring.timeouts);
        self.post_completions(id)?;
        let available = layout.queued_completions(&self.caller);
        // The end of a timeout ends a wait for any number of completions.
        if available >= wanted.min(layout.completion_count) || ended != seen {
            return Ok(());
        }
        self.caller.mask_during_call(&mut self.objects, mask.0, mask.1)?;
        match timeout {
            Some(reading) if flags.has(IORING_ENTER_ABS_TIMER) => {
                self.caller.wait_until(Awaited::Object(id), CLOCK_MONOTONIC, reading)?
            }
            _ => self.caller.wait_at_most(Awaited::Object(id), timeout)?,
        }
        if available == 0 { Err(Errno(ETIME)) } else { Ok(()) }
    }

    /// Publishes the completions of a ring, and notifies the program of new ones.
    fn post_completions(&mut self, id: ObjectId) -> CallResult<()> {
        let ring = self.objects.ring(id)?;
        if ring.publish_completions(&mut self.caller)? {
            let counter = ring.resources.counter.filter(|_| ring.layout.signals_counter(&self.caller));
            self.objects.wake(id, READABLE);
            if let Some(counter) = counter {
                // A counter that is full is readable already.
                let _ = self.objects.add_to_counter(counter, 1);
            }
        }
        Ok(())
    }
}

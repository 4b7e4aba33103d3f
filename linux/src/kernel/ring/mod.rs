//! `io_uring`: the two queues, and the calls that create and enter a ring.
//!
//! An operation is a call without a thread, and is attempted like a thread's call. [`submission`] decodes it,
//! [`chains`] decides when it runs and what its end means for others, and [`operations`] attempts it.

mod abi;
mod chains;
mod operations;
mod resources;
mod submission;
mod transfers;

use super::CallStop::{Errno, Refused};
use super::arguments::{Address, CallArgument, Dependent, Fd, Length, Unsigned};
use super::calls::calls;
use super::descriptors::{ObjectId, ObjectKind};
use super::poll::{READABLE, WRITABLE, when};
use super::{CallResult, Kernel};
use crate::kernel::Awaited;
use abi::*;
use chains::OperationChain;
use libc::*;
use resources::RingResources;
use std::collections::VecDeque;

/// The features of Linux 6.3, up to `IORING_FEAT_REG_REG_RING`, without `IORING_FEAT_RSRC_TAGS`.
const FEATURES: u32 = 0b11_1011_1111_1111;
const MOST_SUBMISSIONS: u32 = 1 << 15;

/// The offsets in the memory of the two queues. Each begins with its head, tail, mask and length.
const SUBMISSIONS: usize = 0;
const SUBMISSION_FLAGS: usize = 16;
const DROPPED: usize = 20;
const COMPLETIONS: usize = 32;
const COMPLETION_FLAGS: usize = 52;
const COMPLETION_ENTRIES: usize = 64;
const TAIL: usize = 4;

calls! { |kernel, thread|
    /// The polling thread of `IORING_SETUP_SQPOLL` always needs a wake-up.
    SYS_io_uring_setup(entries: Unsigned, parameters: Address) with [RingSetupFlags] =>
        kernel.ring_setup(thread, entries, parameters);
    /// An operation has the flags of the corresponding call. It outlasts the thread that submitted it.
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

/// Where the queues of a ring are.
#[derive(Clone, Copy, Default)]
struct RingLayout {
    flags: RingSetupFlags,
    /// The address of the counters, which the completions and then the array of indexes follow.
    queues: usize,
    /// The address of the submission entries.
    entries: usize,
    submission_count: u32,
    completion_count: u32,
}

impl RingLayout {
    fn submission_size(self) -> usize {
        if self.flags.has(IORING_SETUP_SQE128) { 128 } else { 64 }
    }

    fn completion_size(self) -> usize {
        if self.flags.has(IORING_SETUP_CQE32) { 32 } else { 16 }
    }

    fn array_offset(self) -> usize {
        COMPLETION_ENTRIES + self.completion_size() * self.completion_count as usize
    }
}

#[derive(Clone, Copy)]
struct CompletionEntry {
    user_data: u64,
    result: i32,
    flags: u32,
}

#[derive(Default)]
pub(super) struct RingObject {
    layout: RingLayout,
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

    pub(super) fn next_attempt(&self) -> Option<u64> {
        self.chains.iter().filter_map(OperationChain::next_attempt).min()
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

fn check_setup(flags: RingSetupFlags) -> CallResult<()> {
    const TASK_RUN: u32 = IORING_SETUP_COOP_TASKRUN | IORING_SETUP_DEFER_TASKRUN;
    let requirements = [
        (IORING_SETUP_SQ_AFF, IORING_SETUP_SQPOLL),
        (IORING_SETUP_TASKRUN_FLAG, TASK_RUN),
        (IORING_SETUP_DEFER_TASKRUN, IORING_SETUP_SINGLE_ISSUER),
    ];
    invalid_if(requirements.iter().any(|(flag, required)| flags.has(*flag) && !flags.has(*required)))?;
    invalid_if(flags.has(IORING_SETUP_SQPOLL) && flags.has(TASK_RUN))
}

impl Kernel {
    #[inline]
    fn ring(&mut self, id: ObjectId) -> CallResult<&mut RingObject> {
        match &mut self.objects.get(id)?.kind {
            ObjectKind::Ring(ring) => Ok(ring),
            _ => Err(Errno(EOPNOTSUPP)),
        }
    }

    fn put_words(&mut self, address: usize, words: &[usize]) -> CallResult<()> {
        words
            .iter()
            .zip(0..)
            .try_for_each(|(word, index)| self.caller.put_value(address + 4 * index, *word as u32))
    }

    /// Reads a structure as fields of 32 bits.
    pub(super) fn get_words<const N: usize>(&mut self, address: usize) -> CallResult<[u32; N]> {
        let (words, _) = self.caller.bytes(address, 4 * N)?.as_chunks();
        Ok(std::array::from_fn(|index| u32::from_ne_bytes(words[index])))
    }

    fn ring_setup(&mut self, thread: usize, entries: u32, parameters: usize) -> CallResult {
        let [_, wanted, flags, _, _, _, attached, reserved @ ..] = self.get_words::<10>(parameters)?;
        let flags = RingSetupFlags::decode(flags as usize)?;
        check_setup(flags)?;
        let rounded = |count: u32, most: u32| {
            invalid_if(count == 0 || (count > most && !flags.has(IORING_SETUP_CLAMP)))
                .map(|()| count.min(most).next_power_of_two())
        };
        let submission_count = rounded(entries, MOST_SUBMISSIONS)?;
        let wanted = if flags.has(IORING_SETUP_CQSIZE) { wanted } else { 2 * submission_count };
        let completion_count = rounded(wanted, 2 * MOST_SUBMISSIONS)?;
        invalid_if(reserved != [0; 3] || completion_count < submission_count)?;
        if flags.has(IORING_SETUP_ATTACH_WQ) {
            self.ring(self.caller.object_id(attached as i32).or(Err(Errno(ENXIO)))?)
                .or(Err(Errno(EINVAL)))?;
        }
        self.caller.check_free_descriptor()?;
        let mut layout = RingLayout { flags, submission_count, completion_count, queues: 0, entries: 0 };
        let (submissions, completions) = (submission_count as usize, completion_count as usize);
        let mut map =
            |length| self.caller.process.space.map(length, PROT_READ | PROT_WRITE).ok_or(Errno(ENOMEM));
        layout.queues = map(layout.array_offset() + 4 * submissions)?;
        layout.entries = map(layout.submission_size() * submissions)?;
        let needs_wake_up = when(flags.has(IORING_SETUP_SQPOLL), IORING_SQ_NEED_WAKEUP) as usize;
        self.put_words(layout.queues + SUBMISSIONS, &[0, 0, submissions - 1, submissions, needs_wake_up])?;
        self.put_words(layout.queues + COMPLETIONS, &[0, 0, completions - 1, completions])?;
        let array = if flags.has(IORING_SETUP_NO_SQARRAY) { 0 } else { layout.array_offset() };
        // These are the counts, `features`, `sq_off` and `cq_off`.
        self.put_words(parameters, &[submissions, completions])?;
        self.put_words(parameters + 20, &[FEATURES as usize])?;
        self.put_words(parameters + 40, &[0, 4, 8, 12, SUBMISSION_FLAGS, DROPPED, array])?;
        self.put_words(parameters + 80, &[32, 36, 40, 44, 48, COMPLETION_ENTRIES, COMPLETION_FLAGS])?;
        let issuer = (!flags.has(IORING_SETUP_R_DISABLED)).then_some(thread);
        self.objects.open(
            &mut self.caller,
            ObjectKind::Ring(Box::new(RingObject { layout, issuer, ..RingObject::default() })),
            O_CLOEXEC,
        )
    }

    /// Returns the address that a mapping of a descriptor has, if it is a ring.
    pub(super) fn ring_memory(&mut self, fd: i32, offset: usize) -> CallResult<Option<i64>> {
        const IORING_OFF_CQ_RING: usize = 0x800_0000;
        const IORING_OFF_SQES: usize = 0x1000_0000;
        let Ok(&mut RingObject { layout, .. }) = self.ring(self.caller.object_id(fd)?) else {
            return Ok(None);
        };
        match offset {
            0 | IORING_OFF_CQ_RING => Ok(Some(layout.queues as i64)),
            IORING_OFF_SQES => Ok(Some(layout.entries as i64)),
            _ => Err(Errno(ENOMEM)),
        }
    }

    /// Returns the number of entries in one of the queues.
    fn queue_length(&self, layout: RingLayout, queue: usize) -> u32 {
        let [head, tail] =
            [0, TAIL].map(|counter| self.caller.process.space.mapped_word(layout.queues + queue + counter));
        tail.wrapping_sub(head)
    }

    pub(super) fn ring_readiness(&self, ring: &RingObject) -> u32 {
        let waiting =
            self.queue_length(ring.layout, COMPLETIONS) as usize + ring.completed.len() + ring.deferred.len();
        when(waiting > 0, READABLE)
            | when(self.queue_length(ring.layout, SUBMISSIONS) < ring.layout.submission_count, WRITABLE)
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
        let ring = self.ring(id)?;
        ring.issuer.ok_or(Errno(EBADFD))?;
        let (setup, asks) = (ring.layout.flags, flags.has(IORING_ENTER_GETEVENTS));
        if is_first {
            let is_polled = setup.has(IORING_SETUP_SQPOLL);
            if (most > 0 && !is_polled) || (asks && setup.has(IORING_SETUP_DEFER_TASKRUN)) {
                ring.check_issuer(thread)?;
            }
            let taken = self.take_submissions(thread, id, if is_polled { u32::MAX } else { most })?;
            self.caller.call.transferred = if is_polled { most } else { taken } as usize;
            self.advance_ring(id)?;
            let [ended, seen] = &mut self.ring(id)?.timeouts;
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
            invalid_if(size != 24)?;
            let [_, _, mask_size, least_wait] = self.get_words(argument)?;
            if least_wait != 0 {
                return Err(Refused("a minimum wait of io_uring"));
            }
            mask = (self.caller.get_word(argument)?, mask_size as usize);
            timeout = self.caller.get_word(argument + 16).and_then(|time| self.caller.get_time(time))?;
        }
        let ring = self.ring(id)?;
        ring.completed.append(&mut ring.deferred);
        let (layout, [ended, seen]) = (ring.layout, ring.timeouts);
        self.post_completions(id)?;
        let available = self.queue_length(layout, COMPLETIONS);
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

    /// Moves as many completions to the queue as fit, and notifies the program of new ones.
    fn post_completions(&mut self, id: ObjectId) -> CallResult<()> {
        const IORING_CQ_EVENTFD_DISABLED: u32 = 1;
        let ring = self.ring(id)?;
        let (layout, has_news, counter) =
            (ring.layout, std::mem::take(&mut ring.has_news), ring.resources.counter);
        if !layout.flags.has(IORING_SETUP_DEFER_TASKRUN) {
            ring.completed.append(&mut ring.deferred);
        }
        if ring.completed.is_empty() && !has_news {
            return Ok(());
        }
        let [head, mut tail] = self.get_words(layout.queues + COMPLETIONS)?;
        while tail.wrapping_sub(head) < layout.completion_count
            && let Some(CompletionEntry { user_data, result, flags }) = self.ring(id)?.completed.pop_front()
        {
            let offset =
                COMPLETION_ENTRIES + layout.completion_size() * (tail % layout.completion_count) as usize;
            let fields =
                [(0, &user_data.to_ne_bytes()[..]), (8, &result.to_ne_bytes()), (12, &flags.to_ne_bytes())];
            self.caller.put_fields(layout.queues + offset, layout.completion_size(), &fields)?;
            tail = tail.wrapping_add(1);
        }
        let ring = self.ring(id)?;
        let flags = when(layout.flags.has(IORING_SETUP_SQPOLL), IORING_SQ_NEED_WAKEUP)
            | when(!ring.completed.is_empty(), IORING_SQ_CQ_OVERFLOW)
            | when(
                !ring.deferred.is_empty() && layout.flags.has(IORING_SETUP_TASKRUN_FLAG),
                IORING_SQ_TASKRUN,
            );
        self.caller.put_value(layout.queues + SUBMISSION_FLAGS, flags)?;
        self.caller.put_value(layout.queues + COMPLETIONS + TAIL, tail)?;
        if has_news {
            self.objects.wake(id, READABLE);
            if let Some(counter) = counter
                && self.caller.get_u32(layout.queues + COMPLETION_FLAGS)? & IORING_CQ_EVENTFD_DISABLED == 0
            {
                // A counter that is full is readable already.
                let _ = self.objects.add_to_counter(counter, 1);
            }
        }
        Ok(())
    }
}

//! The memory that a ring shares with its program: the counters, the submissions and the completions.

use super::abi::*;
use super::{CompletionEntry, RingObject, SubmissionEntry, invalid_if};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::CallArgument;
use crate::kernel::base::{READABLE, WRITABLE, when};
use crate::kernel::{CallResult, Caller};
use libc::{ENOMEM, PROT_READ, PROT_WRITE};

/// The features of Linux 6.3, except tags of resources.
const FEATURES: u32 = (2 * IORING_FEAT_REG_REG_RING - 1) & !IORING_FEAT_RSRC_TAGS;
const MOST_SUBMISSIONS: u32 = 1 << 15;

/// Where the counters are. The kernel chooses these offsets, and reports them to the program.
const SUBMISSIONS: io_sqring_offsets = io_sqring_offsets {
    head: 0,
    tail: 4,
    ring_mask: 8,
    ring_entries: 12,
    flags: 16,
    dropped: 20,
    array: 0,
    resv1: 0,
    user_addr: 0,
};
const COMPLETIONS: io_cqring_offsets = io_cqring_offsets {
    head: 32,
    tail: 36,
    ring_mask: 40,
    ring_entries: 44,
    overflow: 48,
    flags: 52,
    cqes: 64,
    resv1: 0,
    user_addr: 0,
};

/// Where the queues of a ring are.
#[derive(Clone, Copy, Default)]
pub(super) struct RingLayout {
    pub(super) flags: RingSetupFlags,
    /// The address of the counters, which the completions and then the array of indexes follow.
    queues: usize,
    /// The address of the submission entries.
    entries: usize,
    submission_count: u32,
    pub(super) completion_count: u32,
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

impl RingLayout {
    /// Checks the parameters of a new ring, which has no memory yet.
    pub(super) fn new(entries: u32, parameters: &io_uring_params) -> CallResult<Self> {
        let flags = RingSetupFlags::decode(parameters.flags as usize)?;
        check_setup(flags)?;
        let rounded = |count: u32, most: u32| {
            invalid_if(count == 0 || (count > most && !flags.has(IORING_SETUP_CLAMP)))
                .map(|()| count.min(most).next_power_of_two())
        };
        let submission_count = rounded(entries, MOST_SUBMISSIONS)?;
        let wanted =
            if flags.has(IORING_SETUP_CQSIZE) { parameters.cq_entries } else { 2 * submission_count };
        let completion_count = rounded(wanted, 2 * MOST_SUBMISSIONS)?;
        invalid_if(parameters.resv != [0; 3] || completion_count < submission_count)?;
        Ok(RingLayout { flags, submission_count, completion_count, queues: 0, entries: 0 })
    }

    /// Creates the queues, and describes them in `parameters`.
    pub(super) fn map(&mut self, caller: &mut Caller, parameters: &mut io_uring_params) -> CallResult<()> {
        let mut map = |length| caller.process.space.map(length, PROT_READ | PROT_WRITE).ok_or(Errno(ENOMEM));
        self.queues = map(self.index_offset(self.submission_count) as usize)?;
        self.entries = map(self.submission_size() * self.submission_count as usize)?;
        self.store(caller, SUBMISSIONS.ring_mask, self.submission_count - 1)?;
        self.store(caller, SUBMISSIONS.ring_entries, self.submission_count)?;
        self.store(caller, COMPLETIONS.ring_mask, self.completion_count - 1)?;
        self.store(caller, COMPLETIONS.ring_entries, self.completion_count)?;
        let array = if self.flags.has(IORING_SETUP_NO_SQARRAY) { 0 } else { self.index_offset(0) };
        parameters.sq_entries = self.submission_count;
        parameters.cq_entries = self.completion_count;
        parameters.features = FEATURES;
        parameters.sq_off = io_sqring_offsets { array, ..SUBMISSIONS };
        parameters.cq_off = COMPLETIONS;
        self.publish_flags(caller, 0)
    }

    /// Returns the address of what `mmap` asks for with this offset.
    pub(super) fn address_of(self, offset: usize) -> CallResult {
        match offset.try_into() {
            Ok(IORING_OFF_SQ_RING | IORING_OFF_CQ_RING) => Ok(self.queues as i64),
            Ok(IORING_OFF_SQES) => Ok(self.entries as i64),
            _ => Err(Errno(ENOMEM)),
        }
    }

    fn submission_size(self) -> usize {
        size_of::<SubmissionEntry>() << u8::from(self.flags.has(IORING_SETUP_SQE128))
    }

    fn completion_size(self) -> usize {
        size_of::<CompletionEntry>() << u8::from(self.flags.has(IORING_SETUP_CQE32))
    }

    fn completion_offset(self, position: u32) -> u32 {
        COMPLETIONS.cqes + self.completion_size() as u32 * position
    }

    fn index_offset(self, position: u32) -> u32 {
        self.completion_offset(self.completion_count) + size_of::<u32>() as u32 * position
    }

    fn load(self, caller: &Caller, offset: u32) -> u32 {
        caller.process.space.mapped_word(self.queues + offset as usize)
    }

    fn store(self, caller: &mut Caller, offset: u32, value: u32) -> CallResult<()> {
        caller.put_value(self.queues + offset as usize, value)
    }

    /// Adds 1 to a counter, and returns its former value.
    fn increment(self, caller: &mut Caller, offset: u32) -> CallResult<u32> {
        let former = self.load(caller, offset);
        self.store(caller, offset, former.wrapping_add(1)).map(|()| former)
    }

    fn publish_flags(self, caller: &mut Caller, flags: u32) -> CallResult<()> {
        let asleep = when(self.flags.has(IORING_SETUP_SQPOLL), IORING_SQ_NEED_WAKEUP);
        self.store(caller, SUBMISSIONS.flags, flags | asleep)
    }

    pub(super) fn queued_submissions(self, caller: &Caller) -> u32 {
        self.load(caller, SUBMISSIONS.tail)
            .wrapping_sub(self.load(caller, SUBMISSIONS.head))
            .min(self.submission_count)
    }

    pub(super) fn queued_completions(self, caller: &Caller) -> u32 {
        self.load(caller, COMPLETIONS.tail).wrapping_sub(self.load(caller, COMPLETIONS.head))
    }

    pub(super) fn signals_counter(self, caller: &Caller) -> bool {
        self.load(caller, COMPLETIONS.flags) & IORING_CQ_EVENTFD_DISABLED == 0
    }

    /// Takes the next submission. One with an invalid index is dropped.
    pub(super) fn pop_submission(self, caller: &mut Caller) -> CallResult<Option<SubmissionEntry>> {
        let mut index = self.increment(caller, SUBMISSIONS.head)? % self.submission_count;
        if !self.flags.has(IORING_SETUP_NO_SQARRAY) {
            index = self.load(caller, self.index_offset(index));
        }
        if index >= self.submission_count {
            return self.increment(caller, SUBMISSIONS.dropped).map(|_| None);
        }
        caller.get(self.entries + self.submission_size() * index as usize).map(Some)
    }
}

impl RingObject {
    pub(in crate::kernel) fn readiness(&self, caller: &Caller) -> u32 {
        let waiting =
            self.layout.queued_completions(caller) as usize + self.completed.len() + self.deferred.len();
        when(waiting > 0, READABLE)
            | when(self.layout.queued_submissions(caller) < self.layout.submission_count, WRITABLE)
    }

    /// Moves as many completions to the queue as fit. Returns whether any was added since the last call.
    pub(super) fn publish_completions(&mut self, caller: &mut Caller) -> CallResult<bool> {
        let layout = self.layout;
        if !layout.flags.has(IORING_SETUP_DEFER_TASKRUN) {
            self.completed.append(&mut self.deferred);
        }
        if self.completed.is_empty() && !self.has_news {
            return Ok(false);
        }
        let room = layout.completion_count.saturating_sub(layout.queued_completions(caller));
        let mut tail = layout.load(caller, COMPLETIONS.tail);
        for entry in self.completed.drain(..self.completed.len().min(room as usize)) {
            let offset = layout.completion_offset(tail % layout.completion_count);
            caller.put_value(layout.queues + offset as usize, entry)?;
            tail = tail.wrapping_add(1);
        }
        layout.store(caller, COMPLETIONS.tail, tail)?;
        let has_task_work = !self.deferred.is_empty() && layout.flags.has(IORING_SETUP_TASKRUN_FLAG);
        let flags =
            when(!self.completed.is_empty(), IORING_SQ_CQ_OVERFLOW) | when(has_task_work, IORING_SQ_TASKRUN);
        layout.publish_flags(caller, flags)?;
        Ok(std::mem::take(&mut self.has_news))
    }
}

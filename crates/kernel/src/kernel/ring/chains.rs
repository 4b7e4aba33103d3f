//! The operations in flight: links, drains, timeouts and cancellation.

use super::abi::{RingOpcode as Op, *};
use super::{CompletionEntry, RingObject, SubmissionEntry, invalid_if};
use crate::kernel::CallStop::{Errno, Refused, Unmodelled, Wait};
use crate::kernel::base::arguments::CallArgument;
use crate::kernel::base::{ObjectId, when};
use crate::kernel::{Awaited, CallResult, CallState, Caller, Kernel, SystemCall};
use libc::*;
use std::collections::VecDeque;

#[derive(Clone, Copy)]
pub(super) struct RingOperation {
    pub(super) opcode: Op,
    pub(super) entry: SubmissionEntry,
    /// The thread that submitted it.
    pub(super) thread: usize,
    /// What its descriptor referred to when it started. It holds a reference.
    pub(super) object: Option<ObjectId>,
    pub(super) state: CallState,
    /// The time of a timeout.
    pub(super) time: u64,
    /// The version that a poll has reported last, or the count of completions that ends a timeout.
    pub(super) mark: Option<u64>,
    /// The result with which it ends instead of running, because it is invalid or was cancelled.
    pub(super) verdict: Option<i32>,
    pub(super) has_started: bool,
}

impl RingOperation {
    pub(super) fn new(thread: usize, entry: SubmissionEntry) -> Self {
        let (opcode, state) = (Op::IORING_OP_NOP, CallState::default());
        RingOperation {
            opcode,
            entry,
            thread,
            object: None,
            state,
            time: 0,
            mark: None,
            verdict: None,
            has_started: false,
        }
    }

    /// Cancels it, unless it has reached the file system. A transfer that has made progress reports that.
    pub(super) fn cancel(&mut self) -> CallResult {
        if self.state.ticket.is_some() || self.state.paused.is_some() {
            return Err(Errno(EALREADY));
        }
        self.verdict =
            Some(if self.state.transferred > 0 { self.state.transferred as i32 } else { -ECANCELED });
        Ok(0)
    }
}

/// How an attempt of an operation has ended. With `IORING_CQE_F_MORE`, the operation continues.
#[derive(Clone, Copy)]
pub(super) struct RingOutcome {
    pub(super) result: i32,
    pub(super) flags: u32,
    /// Whether it breaks a link. A short transfer does, and the errors of some opcodes do not.
    pub(super) has_failed: bool,
}

impl RingOutcome {
    pub(super) fn success(result: i64, flags: u32) -> Self {
        RingOutcome { result: result as i32, flags, has_failed: false }
    }

    pub(super) fn failure(result: i32) -> Self {
        RingOutcome { result, flags: 0, has_failed: true }
    }
}

/// Linked operations, of which only the first runs.
#[derive(Default)]
pub(super) struct OperationChain {
    operations: VecDeque<RingOperation>,
    /// The arguments that were copied at the submission, to which the entries point.
    copies: Vec<Vec<u8>>,
    /// Whether it runs after all earlier chains and before all later ones.
    drains: bool,
    /// Whether one of its operations is invalid, so that none runs.
    is_invalid: bool,
    has_started: bool,
}

impl OperationChain {
    pub(super) fn push(&mut self, operation: RingOperation) {
        self.drains |= operation.entry.has(IOSQE_IO_DRAIN);
        self.is_invalid |= operation.verdict.is_some();
        self.operations.push_back(operation);
    }

    /// Stores bytes for as long as the chain exists, and returns their address.
    pub(super) fn keep(&mut self, mut bytes: Vec<u8>) -> usize {
        let address = crate::platform::address_of_copy(&mut bytes[..]);
        self.copies.push(bytes);
        address
    }

    pub(super) fn accepts_timeout(&self) -> bool {
        self.operations.back().is_some_and(|last| last.opcode != Op::IORING_OP_LINK_TIMEOUT)
    }

    /// Returns the timeout of the first operation.
    fn timeout(&self) -> Option<RingOperation> {
        self.operations.get(1).filter(|next| next.opcode == Op::IORING_OP_LINK_TIMEOUT).copied()
    }

    pub(super) fn objects(&self) -> impl Iterator<Item = ObjectId> {
        self.operations
            .front()
            .into_iter()
            .flat_map(|first| [first.object, first.state.held.map(|(_, id)| id)])
            .flatten()
    }

    pub(super) fn next_attempt(&self) -> Option<u64> {
        self.operations.iter().take(2).filter_map(|operation| operation.state.next_attempt()).min()
    }
}

impl RingObject {
    /// Returns the operations that are waiting.
    fn waiting(&mut self) -> impl Iterator<Item = &mut RingOperation> {
        let first = self.chains.iter_mut().filter_map(|chain| chain.operations.front_mut());
        first.filter(|operation| operation.has_started && operation.verdict.is_none())
    }

    pub(super) fn find(&mut self, opcode: Op, user_data: usize) -> CallResult<&mut RingOperation> {
        self.waiting()
            .find(|one| one.opcode == opcode && one.entry.user_data == user_data as u64)
            .ok_or(Errno(ENOENT))
    }

    /// Cancels the operations that match in what the flags select: user data, a descriptor and an opcode.
    pub(super) fn cancel_matching(
        &mut self,
        caller: &Caller,
        flags: u32,
        (user_data, fd, code): (usize, i32, u8),
    ) -> CallResult {
        let flags = RingCancelFlags::decode(flags as usize)?;
        let (takes_any, has_key) =
            (flags.has(IORING_ASYNC_CANCEL_ANY), flags.has(IORING_ASYNC_CANCEL_FD | IORING_ASYNC_CANCEL_OP));
        invalid_if(takes_any && has_key)?;
        let by_user_data = !takes_any && (!has_key || flags.has(IORING_ASYNC_CANCEL_USERDATA));
        let object = flags
            .has(IORING_ASYNC_CANCEL_FD)
            .then(|| self.resources.file(caller, fd, flags.has(IORING_ASYNC_CANCEL_FD_FIXED)))
            .transpose()?;
        let matching = self.waiting().filter(|one| {
            (!by_user_data || one.entry.user_data == user_data as u64)
                && (object.is_none() || one.object == object)
                && (!flags.has(IORING_ASYNC_CANCEL_OP) || one.entry.code == code)
        });
        let mut results = matching.map(RingOperation::cancel);
        if takes_any || flags.has(IORING_ASYNC_CANCEL_ALL) {
            Ok(results.count() as i64)
        } else {
            results.next().unwrap_or(Err(Errno(ENOENT)))
        }
    }

    fn report(
        &mut self,
        operation: &RingOperation,
        RingOutcome { result, flags, .. }: RingOutcome,
        is_inline: bool,
    ) {
        let completion = CompletionEntry { user_data: operation.entry.user_data, result, flags };
        if let Op::IORING_OP_SEND_ZC | Op::IORING_OP_SENDMSG_ZC = operation.opcode {
            let usage =
                when(operation.entry.has_mode(IORING_SEND_ZC_REPORT_USAGE), IORING_NOTIF_USAGE_ZC_COPIED);
            self.push_completion(CompletionEntry { flags: IORING_CQE_F_MORE, ..completion }, is_inline);
            self.push_completion(
                CompletionEntry { result: usage as i32, flags: IORING_CQE_F_NOTIF, ..completion },
                false,
            );
        } else {
            self.push_completion(completion, is_inline);
        }
        match operation.opcode {
            Op::IORING_OP_TIMEOUT => self.timeouts[0] += u64::from(result != -ECANCELED),
            _ => self.completions += 1,
        }
    }

    /// Ends the first operation of a chain, its timeout and, if it breaks its link, the rest of the chain.
    fn finish(&mut self, index: usize, end: RingOutcome, is_inline: bool) {
        let (timeout, is_invalid) = (self.chains[index].timeout(), self.chains[index].is_invalid);
        let mut rest = std::mem::take(&mut self.chains[index].operations);
        let Some(first) = rest.pop_front() else { return };
        let skips = first.entry.has(IOSQE_CQE_SKIP_SUCCESS);
        if end.has_failed || !skips {
            self.report(&first, end, is_inline);
        }
        if let Some(timeout) = timeout.and_then(|_| rest.pop_front())
            && !timeout.entry.has(IOSQE_CQE_SKIP_SUCCESS)
        {
            self.report(&timeout, RingOutcome::failure(timeout.verdict.unwrap_or(-ECANCELED)), false);
        }
        if !is_invalid && (!end.has_failed || first.entry.has(IOSQE_IO_HARDLINK)) {
            self.chains[index].operations = rest;
        } else if !skips {
            // The failure of an operation that skips its success hides these cancellations.
            rest.iter().for_each(|later| {
                self.report(later, RingOutcome::failure(later.verdict.unwrap_or(-ECANCELED)), false)
            });
        }
    }
}

impl Kernel {
    /// Completes the operations that a call has made possible, as Linux does before the call returns. Returns whether
    /// the program is still running.
    #[inline]
    pub(in crate::kernel) fn run_task_work(&mut self) -> bool {
        if self.objects.wakeups.needs_round() {
            if !self.objects.active.is_empty() {
                self.advance_rings();
            }
            self.advance_requests();
        }
        self.supervisor.is_running
    }

    pub(in crate::kernel) fn advance_rings(&mut self) {
        let mut index = 0;
        while let Some(id) = self.objects.active.get(index).copied() {
            if self.objects.ring_of(id, self.caller.process.id()).is_some() {
                // An operation that ends the program leaves no active objects.
                let _ = self.advance_ring(id);
            }
            index += 1;
        }
    }

    /// Attempts the operations of a ring until all of them wait, and passes their completions on.
    pub(super) fn advance_ring(&mut self, id: ObjectId) -> CallResult<()> {
        self.objects.ring(id)?;
        let caller = self.caller.call;
        while self.advance_chains(id)? {}
        self.caller.call = caller;
        self.post_completions(id)
    }

    /// Attempts the first operation of each chain, in the order of submission. Returns whether any has ended.
    fn advance_chains(&mut self, id: ObjectId) -> CallResult<bool> {
        let mut has_advanced = false;
        for index in 0..self.objects.ring(id)?.chains.len() {
            let drains = self.objects.ring(id)?.chains[index].drains;
            if !drains || index == 0 {
                has_advanced |= self.advance_chain(id, index)?;
            }
            if drains {
                break;
            }
        }
        self.objects.ring(id)?.chains.retain(|chain| !chain.operations.is_empty());
        Ok(has_advanced)
    }

    fn advance_chain(&mut self, id: ObjectId, index: usize) -> CallResult<bool> {
        let ring = self.objects.ring(id)?;
        let overflows = ring.completed.len() + ring.deferred.len() >= ring.layout.completion_count as usize;
        let chain = &mut ring.chains[index];
        let (mut operation, is_inline) =
            (chain.operations[0], !std::mem::replace(&mut chain.has_started, true));
        let verdict = operation.verdict.or(chain.is_invalid.then_some(-ECANCELED));
        self.caller.call = operation.state;
        let result = verdict
            .map_or_else(|| self.operate(id, &mut operation), |result| Ok(RingOutcome::failure(result)));
        (operation.state, operation.has_started) = (self.caller.call, true);
        self.objects.ring(id)?.chains[index].operations[0] = operation;
        let end = match result {
            Ok(end) => end,
            Err(Wait(_)) => return self.advance_link_timeout(id, index),
            Err(Errno(number)) => RingOutcome::failure(-number),
            Err(stop) => {
                let call = SystemCall::new(SYS_io_uring_enter, &[]);
                // The main thread stands in for a submitter that has ended.
                let thread =
                    self.caller.process.threads.id_of(operation.thread).map_or(0, |_| operation.thread);
                match stop {
                    Refused(what) => self.refuse(thread, &call, what),
                    Unmodelled(words, value) => self.refuse(thread, &call, &words.describe(value)),
                    _ => {}
                }
                return Err(crate::kernel::CallStop::Ended);
            }
        };
        // A multishot operation ends when the queue overflows.
        if end.flags & IORING_CQE_F_MORE != 0 && !overflows {
            self.objects.ring(id)?.report(&operation, end, is_inline);
        } else {
            self.objects.ring(id)?.finish(
                index,
                RingOutcome { flags: end.flags & !IORING_CQE_F_MORE, ..end },
                is_inline,
            );
            self.release_held();
            operation.object.into_iter().for_each(|object| self.release(object));
        }
        Ok(true)
    }

    /// Cancels the first operation of a chain if it has a timeout that has expired, and returns whether it has.
    fn advance_link_timeout(&mut self, id: ObjectId, index: usize) -> CallResult<bool> {
        let Some(timeout) = self.objects.ring(id)?.chains[index].timeout() else { return Ok(false) };
        self.caller.call = timeout.state;
        if self.wait_for_timeout(&timeout).is_err() {
            self.objects.ring(id)?.chains[index].operations[1].state = self.caller.call;
            return Ok(false);
        }
        let ring = self.objects.ring(id)?;
        let operations = &mut ring.chains[index].operations;
        operations.remove(1);
        let error = if operations[0].cancel().is_ok() { ETIME } else { EALREADY };
        ring.report(&timeout, RingOutcome::failure(-error), false);
        Ok(true)
    }

    pub(super) fn wait_for_timeout(&mut self, timeout: &RingOperation) -> CallResult<()> {
        let flags = RingTimeoutFlags::decode(timeout.entry.options as usize)?;
        match (flags.has(IORING_TIMEOUT_ABS), flags.has(IORING_TIMEOUT_REALTIME)) {
            (false, _) => self.caller.wait_at_most(Awaited::Time, Some(timeout.time)),
            (true, true) => self.caller.wait_until(Awaited::Time, CLOCK_REALTIME, timeout.time),
            (true, false) => self.caller.wait_until(Awaited::Time, CLOCK_MONOTONIC, timeout.time),
        }
    }
}

//! The delivery of signals, as in `signal(7)`: a handler runs on the thread that takes the signal, at the end of a call.
//!
//! Such a call returns [`INTERRUPTED`]. The thread then fetches a [`SignalFrame`] with `ENTER_HANDLER`, runs the
//! handler, and gets the true result of its call from `LEAVE_HANDLER`. For a thread of an executable, the kernel
//! builds a [frame](super::frames) instead.

use super::stopping::STOPPING;
use super::{SentSignal, SignalAction, UNBLOCKABLE, bit};
use crate::kernel::CallStop::{Ended, Errno, Wait};
use crate::kernel::aio::SYS_io_pgetevents;
use crate::kernel::descriptors::ObjectTable;
use crate::kernel::processes::{INIT, NodeProcess, ProcessEnd};
use crate::kernel::threads::{ThreadState, locks_futex};
use crate::kernel::waits::QueuedThread;
use crate::kernel::{Awaited, CallPhase, CallResult, Caller, Kernel, SystemCall, pseudo};
use crate::platform::{INTERRUPTED, RESTART, SignalFrame};
use libc::*;
use std::mem::offset_of;

/// The calls that fail with `EINTR` in spite of `SA_RESTART`. So does every call that has a timeout.
const NEVER_RESTARTED: [i64; 15] = [
    SYS_io_getevents,
    SYS_io_pgetevents,
    SYS_semop,
    SYS_semtimedop,
    SYS_pause,
    SYS_rt_sigsuspend,
    SYS_rt_sigtimedwait,
    SYS_epoll_wait,
    SYS_epoll_pwait,
    SYS_epoll_pwait2,
    SYS_poll,
    SYS_ppoll,
    SYS_select,
    SYS_pselect6,
    SYS_io_uring_enter,
];
/// The calls that return what they have transferred so far, if that is anything.
const TRANSFERS: [i64; 13] = [
    SYS_io_submit,
    SYS_io_getevents,
    SYS_io_pgetevents,
    SYS_write,
    SYS_writev,
    SYS_pwritev2,
    SYS_sendto,
    SYS_sendmsg,
    SYS_recvfrom,
    SYS_recvmsg,
    SYS_read,
    SYS_readv,
    SYS_io_uring_enter,
];

/// The contents of a [`SignalFrame`] that was not fetched yet.
pub(super) struct HandlerEntry {
    pub(super) action: SignalAction,
    pub(super) mask: u64,
    pub(super) result: i64,
    pub(super) sent: SentSignal,
}

impl NodeProcess {
    /// Returns the thread that takes a signal: like Linux, the main thread unless that blocks it.
    fn recipient(&self, sent: &SentSignal) -> Option<usize> {
        let mut willing =
            self.threads.records().filter(|(_, own)| own.is_running() && own.mask & bit(sent.number) == 0);
        willing.find(|(_, own)| sent.thread_id.is_none_or(|id| id == own.id)).map(|(thread, _)| thread)
    }

    pub(super) fn has_signal_for(&self, thread: usize) -> bool {
        self.signals.pending.iter().any(|sent| self.recipient(sent) == Some(thread))
    }

    /// Wakes the threads that have to take the pending signals.
    pub(in crate::kernel) fn wake_recipients(&self, objects: &mut ObjectTable) {
        for thread in self.signals.pending.iter().filter_map(|sent| self.recipient(sent)) {
            objects.wakeups.add_woken(QueuedThread { process: self.id(), thread });
            objects.wakeups.request_round();
        }
    }

    /// Discards the unblocked signals that are ignored, and removes the first other one that has no handler.
    fn take_unhandled(&mut self) -> Option<SentSignal> {
        loop {
            let index = self
                .signals
                .first(|sent| !self.signals.handles(sent.number) && self.recipient(sent).is_some())?;
            let sent = self.signals.pending.remove(index);
            if !self.signals.is_ignored(sent.number) {
                return Some(sent);
            }
        }
    }

    /// Removes the signal whose handler a thread has to run next.
    fn take_handled(&mut self, thread: usize) -> Option<SentSignal> {
        let index = self.signals.first(|sent| self.recipient(sent) == Some(thread))?;
        (!self.signals.entering.contains_key(&thread)).then(|| self.signals.pending.remove(index))
    }

    /// Prepares a thread to run the handler of a signal, after which its call returns `result`.
    fn begin_handler(&mut self, thread: usize, sent: SentSignal, result: i64, objects: &mut ObjectTable) {
        let action = self.signals.action(sent.number);
        let deferred = if action.flags.has(SA_NODEFER) { 0 } else { bit(sent.number) };
        let mask = self.threads.get(thread).mask;
        self.replace_mask(thread, mask | action.mask | deferred, objects);
        if action.flags.has(SA_RESETHAND) {
            self.signals.actions.insert(sent.number, SignalAction { handler: SIG_DFL, ..action });
        }
        let usual = self.signals.usual_masks.remove(&thread).unwrap_or(mask);
        self.signals.entering.insert(thread, HandlerEntry { action, mask: usual, result, sent });
    }
}

impl Caller {
    pub(super) fn enter_handler(&mut self, thread: usize, frame: usize) -> CallResult {
        let HandlerEntry { action, mask, result, sent } =
            self.process.signals.entering.remove(&thread).ok_or(Errno(ENOSYS))?;
        self.put_value(frame, [action.handler, mask as usize, result as usize])?;
        self.put_signal_info(frame + offset_of!(SignalFrame, info), sent)
    }
}

impl Kernel {
    /// Attempts a call of a thread, which a signal may interrupt.
    #[inline]
    pub(in crate::kernel) fn dispatch_with_signals(
        &mut self,
        thread: usize,
        call: &SystemCall,
    ) -> CallResult {
        self.caller.process.signals.caller = thread;
        let result = self.dispatch(thread, call);
        if self.caller.process.signals.has_pending() || !self.caller.process.signals.usual_masks.is_empty() {
            return self.deliver(thread, call, result);
        }
        result
    }

    /// Handles the unblocked signals that have no handler. Returns [`Ended`] if one ends the process, and [`Wait`] if one
    /// stops it.
    pub(in crate::kernel) fn apply_default_actions(&mut self) -> CallResult<()> {
        while let Some(SentSignal { number: signal, code, .. }) = self.caller.process.take_unhandled() {
            let ids = self.caller.process.attributes.ids;
            // Process 1 gets only the signals that it handles. On Linux its `abort` therefore ends in a fault that libc
            // provokes, which would hide the cause.
            let is_abort = (signal, code) == (SIGABRT, SI_TKILL);
            if ids.own == INIT && UNBLOCKABLE & bit(signal) == 0 && !is_abort {
                self.note_discarded_signal(signal);
                continue;
            }
            // Only a plan can send `SIGSTOP` to the first process.
            if STOPPING & bit(signal) == 0
                || (signal, ids.own) == (SIGSTOP, self.program.processes.first_id())
            {
                return Err(self.end_process(ProcessEnd::Killed(signal)));
            }
            // No shell would continue an orphaned group, so the signals of a terminal do not stop it.
            if signal == SIGSTOP || !self.family().is_orphaned(ids.group) {
                self.stop_process(signal);
                return Err(Wait(Awaited::Signal));
            }
        }
        Ok(())
    }

    #[cold]
    fn deliver(&mut self, thread: usize, call: &SystemCall, result: CallResult) -> CallResult {
        let value = match result {
            // A thread that a switch holds has the result of its call already.
            _ if call.number == pseudo::HELD && !call.may_be_preempted => return result,
            Ok(value) => Some(value),
            Err(Errno(number)) => Some(-i64::from(number)),
            // A wait for the disk cannot be interrupted.
            Err(Wait(Awaited::Disk)) => return result,
            Err(Wait(_)) if self.caller.call.ticket.is_none() && self.caller.call.paused.is_none() => None,
            Err(_) => return result,
        };
        if value.is_some() {
            self.caller.process.restore_usual_mask(thread, &mut self.objects);
        }
        match (self.apply_default_actions(), value) {
            // The call returns, or goes on waiting, when the process is continued.
            (Err(Wait(_)), Some(value)) => {
                self.caller.process.threads.set_state(thread, ThreadState::Ready(value));
                return Err(Ended);
            }
            (Err(Wait(_)), None) => return result,
            (applied, _) => applied?,
        }
        let Some(sent) = self.caller.process.take_handled(thread) else { return result };
        let action = self.caller.process.signals.action(sent.number);
        let value = value.unwrap_or_else(|| self.interrupt(call, action));
        self.caller.process.begin_handler(thread, sent, value, &mut self.objects);
        Ok(INTERRUPTED)
    }

    /// Ends a call that waits, and returns its result.
    fn interrupt(&mut self, call: &SystemCall, action: SignalAction) -> i64 {
        // `VTIME` is the only timeout that does not prevent a restart.
        let is_on_terminal = self.caller.call.held.is_some_and(|(_, id)| self.objects.terminal(id).is_some());
        self.release_held();
        if call.number == SYS_io_submit {
            self.interrupt_submission();
        }
        self.caller.process.threads.set_futex(self.caller.process.signals.caller, None);
        if self.caller.call.transferred > 0 && TRANSFERS.contains(&call.number) {
            return self.caller.call.transferred as i64;
        }
        if let CallPhase::Batch(batch) = self.caller.call.phase
            && batch.done > 0
        {
            return batch.done.into();
        }
        let may_restart = (self.caller.call.deadline.is_none() || is_on_terminal)
            && !NEVER_RESTARTED.contains(&call.number);
        let is_always_restarted = call.number >= pseudo::FIRST || locks_futex(call);
        if is_always_restarted || (may_restart && action.flags.has(SA_RESTART)) {
            return RESTART;
        }
        -i64::from(if self.caller.put_time_left(call).is_ok() { EINTR } else { EFAULT })
    }
}

//! Stopped processes. Sources: `signal(7)`, `credentials(7)`.
//!
//! The first process never stops, because the supervisor would not continue it.

use super::{SentSignal, bit};
use crate::kernel::processes::{ChildChange, ProcessFamily};
use crate::kernel::threads::ThreadState;
use crate::kernel::{Awaited, CallState, Kernel, SystemCall};
use libc::{
    EINTR, SA_NOCLDSTOP, SIGCHLD, SIGCONT, SIGHUP, SIGKILL, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU,
    SYS_epoll_pwait, SYS_epoll_pwait2, SYS_epoll_wait, SYS_io_getevents, SYS_io_uring_enter,
    SYS_rt_sigtimedwait, SYS_semop, SYS_semtimedop,
};

/// The signals whose default action stops a process.
pub(super) const STOPPING: u64 = bit(SIGSTOP) | bit(SIGTSTP) | bit(SIGTTIN) | bit(SIGTTOU);
/// The calls that fail with `EINTR` after a stop. So do those on a socket with a timeout.
const NOT_CONTINUED: [i64; 8] = [
    SYS_io_getevents,
    SYS_epoll_wait,
    SYS_epoll_pwait,
    SYS_epoll_pwait2,
    SYS_rt_sigtimedwait,
    SYS_semop,
    SYS_semtimedop,
    SYS_io_uring_enter,
];

impl ProcessFamily<'_> {
    /// Carries out what a signal does when it is sent, even if the process blocks or handles it.
    pub(super) fn control_job(&mut self, id: i32, sent: SentSignal) {
        let Some(process) = self.get(id) else { return };
        match sent.number {
            SIGKILL => {
                // Neither a stop nor a signal that has waited for `SIGCONT` may be taken before this one.
                let was_stopped = std::mem::take(&mut process.attributes.is_stopped);
                process.signals.pending.retain(|other| !was_stopped && STOPPING & bit(other.number) == 0);
                process.attributes.unreported = None;
            }
            SIGCONT => {
                process.signals.pending.retain(|other| STOPPING & bit(other.number) == 0);
                if std::mem::take(&mut process.attributes.is_stopped) {
                    self.report_to_parent(id, ChildChange::Continued);
                }
            }
            signal if STOPPING & bit(signal) != 0 => {
                process.signals.pending.retain(|other| other.number != SIGCONT)
            }
            _ => {}
        }
    }

    fn report_to_parent(&mut self, id: i32, change: ChildChange) {
        let Some(process) = self.get(id) else { return };
        process.attributes.unreported = Some(change);
        let parent = process.attributes.ids.parent;
        let user = process.attributes.credentials.user.real;
        if self.get(parent).is_some_and(|parent| !parent.signals.action(SIGCHLD).flags.has(SA_NOCLDSTOP)) {
            self.post_signal(parent, change.signal(id, user));
        }
        self.objects.notify(Awaited::Child);
    }

    /// Sends `SIGHUP` to a process or a group, and continues it so that it can react.
    pub(in crate::kernel) fn post_hang_up(&mut self, selector: i32) {
        self.post_to_selected(selector, SIGHUP);
        self.post_to_selected(selector, SIGCONT);
    }
}

impl Kernel {
    pub(super) fn stop_process(&mut self, signal: i32) {
        let id = self.caller.process.id();
        self.caller.process.attributes.is_stopped = true;
        self.family().report_to_parent(id, ChildChange::Stopped(signal));
        let own_call = self.caller.call;
        for (thread, state) in
            Vec::from_iter(self.caller.process.threads.records().map(|(thread, own)| (thread, own.state)))
        {
            if let ThreadState::Waiting(call, progress) = state
                && self.ends_at_stop(&call, &progress)
            {
                self.caller.call = progress;
                self.release_held();
                self.caller.process.restore_usual_mask(thread, &mut self.objects);
                let result =
                    if progress.transferred > 0 { progress.transferred as i64 } else { -i64::from(EINTR) };
                self.caller.process.threads.set_state(thread, ThreadState::Ready(result));
            }
        }
        self.caller.call = own_call;
    }

    fn ends_at_stop(&self, call: &SystemCall, progress: &CallState) -> bool {
        let object = progress.held.and_then(|(_, id)| self.objects.peek(id));
        let has_socket_timeout =
            progress.deadline.is_some() && object.is_some_and(|object| object.kind.is_socket());
        progress.paused.is_none() && (has_socket_timeout || NOT_CONTINUED.contains(&call.number))
    }
}

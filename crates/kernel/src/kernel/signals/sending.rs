//! How a signal reaches another process. Source: `kill(2)`.

use super::{FIRST_REAL_TIME, LAST, SentSignal, bit};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::processes::{INIT, InitKind, ProcessFamily};
use crate::platform::SignalInfo;
use libc::{
    EAGAIN, EINVAL, EPERM, ESRCH, RLIMIT_SIGPENDING, SI_TKILL, SI_USER, SIG_DFL, SIGCHLD, SIGCONT, SIGKILL,
    SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU,
};

/// The signals that Docker's init does not forward.
const NOT_FORWARDED: u64 = super::UNBLOCKABLE | super::FAULTS | bit(SIGCHLD) | bit(SIGTTIN) | bit(SIGTTOU);

impl ProcessFamily<'_> {
    /// Makes a signal pending for a process, unless that has ended.
    pub(in crate::kernel) fn post_signal(&mut self, id: i32, sent: SentSignal) {
        self.control_job(id, sent);
        if let Some((process, objects)) = self.with_objects(id) {
            process.post_signal(sent, objects);
        }
    }

    /// Sends a signal from the kernel to a process, or to a group if `selector` is negative.
    pub(in crate::kernel) fn post_to_selected(&mut self, selector: i32, signal: i32) {
        for ids in self.selected_processes(Some(selector)) {
            self.post_signal(ids.own, SentSignal::from_kernel(signal));
        }
    }

    pub(super) fn queue_signal(
        &mut self,
        process: i32,
        thread_id: Option<i32>,
        number: i32,
        info: usize,
    ) -> CallResult {
        let SignalInfo { code, origin, value, .. } = self.caller.get(info)?;
        self.send_signal(process, SentSignal { number, code, origin, value, thread_id })
    }

    pub(super) fn signal_thread(&mut self, process: Option<i32>, id: i32, signal: i32) -> CallResult {
        let process = process.unwrap_or_else(|| self.named_process(id).map_or(id, |ids| ids.own));
        self.send_signal(process, self.caller.process.own_signal(signal, SI_TKILL, Some(id)))
    }

    pub(in crate::kernel) fn signal_selected(&mut self, selector: Option<i32>, signal: i32) -> CallResult {
        let sent = self.caller.process.own_signal(signal, SI_USER, None);
        if let Some(id @ 1..) = selector {
            return self.send_signal(self.named_process(id)?.own, sent);
        }
        let mut result = Err(Errno(ESRCH));
        for process in self.selected_processes(selector) {
            result = match self.send_signal(process.own, sent) {
                Err(Errno(EPERM)) => result.or(Err(Errno(EPERM))),
                sent => Ok(sent?),
            };
        }
        result
    }

    /// Does what Docker's init does with a signal. It counts as a process of the same user as its child.
    fn forward_signal(&mut self, number: i32) -> CallResult {
        let is_dropped = (1..=LAST).contains(&number) && NOT_FORWARDED & bit(number) != 0;
        self.send_signal(self.first_id(), SentSignal::from_supervisor(if is_dropped { 0 } else { number }))
    }

    fn send_signal(&mut self, id: i32, sent: SentSignal) -> CallResult {
        match (id, sent.thread_id) {
            (_, Some(..=0)) | (..=0, Some(_)) => return Err(Errno(EINVAL)),
            (..=0, None) => return Err(Errno(ESRCH)),
            _ if !self.table.is_supervisor(id) => {}
            (_, Some(_)) => return Err(Errno(ESRCH)),
            _ if self.table.init == InitKind::Engine => return self.forward_signal(sent.number),
            // The supervisor belongs to root.
            _ => return Err(Errno(EPERM)),
        }
        if let Some((ids, user)) = self.attributes(id).map(|other| (other.ids, other.credentials.user)) {
            let continues_own_session =
                sent.number == SIGCONT && ids.session == self.caller.process.attributes.ids.session;
            if !self.caller.credentials().may_signal(user) && !continues_own_session {
                return Err(Errno(EPERM));
            }
        }
        let is_first = id == self.first_id();
        // A process that has ended, but was not awaited, accepts every signal.
        let Some(process) = self.get(id) else { return self.named_process(id).map(|_| 0) };
        if let Some(thread) = sent.thread_id {
            process.threads.by_id(thread)?;
        }
        let is_full = process.signals.pending.len() as u64 >= process.attributes.limits(RLIMIT_SIGPENDING)[0];
        match sent.number {
            0 => {}
            // These reach process 1 only from outside its container.
            SIGKILL | SIGSTOP if id == INIT => {}
            SIGSTOP if is_first => return Err(Refused("a stop of the first process")),
            // Its parent is suspended, and could not continue it.
            SIGSTOP | SIGTSTP | SIGTTIN | SIGTTOU
                if !is_first
                    && !process.space.has_own_runtime()
                    && process.signals.action(sent.number).handler == SIG_DFL =>
            {
                return Err(Refused("a stop before `execve` in the child of a function"));
            }
            FIRST_REAL_TIME..=LAST if is_full => return Err(Errno(EAGAIN)),
            1..=LAST => self.post_signal(id, sent),
            _ => return Err(Errno(EINVAL)),
        }
        Ok(0)
    }
}

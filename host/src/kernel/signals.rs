//! Signals, as far as services use them to shut down or reload.
//!
//! A handler runs on a thread of its own, so it interrupts no call. That is what a program sees on Linux when another
//! thread receives the signal.

use super::CallStop::{Errno, Wait};
use super::{CallResult, Kernel};
use crate::sys_start::ThreadEntry;
use libc::{EAGAIN, EINTR, EINVAL, SIG_BLOCK, SIG_DFL, SIG_IGN, SIG_UNBLOCK};
use std::collections::BTreeMap;

/// The kernel's `struct sigaction`, which begins with the handler.
type SignalAction = [u8; 32];

#[derive(Default)]
pub(super) struct SignalTable {
    actions: BTreeMap<i32, SignalAction>,
    /// The signals that arrived while all threads blocked them.
    pub(super) pending: u64,
    /// Number of handlers that were started.
    handled: usize,
}

impl SignalTable {
    /// Removes the lowest pending signal of a set.
    pub(super) fn take(&mut self, set: u64) -> Option<i32> {
        let lowest = (self.pending & set).trailing_zeros();
        self.pending &= !1u64.checked_shl(lowest)?;
        Some(lowest as i32 + 1)
    }
}

impl Kernel {
    /// Sends `SIGPIPE` to the calling thread. The caller then fails with `EPIPE`.
    pub(super) fn raise_sigpipe(&mut self) {
        if self.program.signals.actions.contains_key(&libc::SIGPIPE) {
            let _ = self.raise(libc::SIGPIPE);
        }
    }

    /// Replaces the calling thread's mask by the one at `set`, unless that is null, until its call ends.
    pub(super) fn mask_during_call(&mut self, set: usize, _size: usize) -> CallResult<()> {
        if set == 0 { Ok(()) } else { Err(super::CallStop::Refused("a signal mask")) }
    }

    pub(super) fn soft_limit(&self, resource: u32) -> u64 {
        if resource == libc::RLIMIT_NOFILE { 65_536 } else { libc::RLIM_INFINITY }
    }

    pub(super) fn set_action(&mut self, signal: i32, new: usize, old: usize) -> CallResult {
        let former = self.program.signals.actions.get(&signal).copied().unwrap_or_default();
        if new != 0 {
            let action = self.get(new)?;
            self.program.signals.actions.insert(signal, action);
        }
        if old != 0 {
            self.put(old, &former)?;
        }
        Ok(0)
    }

    pub(super) fn set_mask(&mut self, thread: usize, how: i32, new: usize, old: usize) -> CallResult {
        let former = self.program.threads.get(thread).mask;
        if new != 0 {
            let set = self.get_word(new)? as u64;
            self.program.threads.get(thread).mask = match how {
                SIG_BLOCK => former | set,
                SIG_UNBLOCK => former & !set,
                _ => set,
            };
        }
        if old != 0 {
            self.put(old, &former.to_ne_bytes())?;
        }
        while let Some(signal) = self.program.signals.take(!self.program.threads.blocked_by_all()) {
            self.raise(signal)?;
        }
        Ok(0)
    }

    /// Sends a signal to the program.
    pub(super) fn raise(&mut self, signal: i32) -> CallResult {
        let bit = match signal {
            0 => return Ok(0),
            libc::SIGKILL => return Err(self.kill("SIGKILL")),
            1..=64 => 1 << (signal - 1),
            _ => return Err(Errno(EINVAL)),
        };
        self.turn.has_changed = true;
        if self.program.threads.blocked_by_all() & bit != 0 {
            self.program.signals.pending |= bit;
            return Ok(0);
        }
        let action = self.program.signals.actions.get(&signal).copied().unwrap_or_default();
        match usize::from_ne_bytes(*action.first_chunk().expect("an action is longer than its handler")) {
            SIG_IGN => {}
            SIG_DFL if matches!(signal, libc::SIGCHLD | libc::SIGURG | libc::SIGWINCH | libc::SIGCONT) => {}
            SIG_DFL => return Err(self.kill(&format!("signal {signal}"))),
            function => {
                self.program.signals.handled += 1;
                self.start_thread(ThreadEntry::Handler { function, signal }, u64::MAX, true)?;
            }
        }
        Ok(0)
    }

    pub(super) fn wait_for_signal(&mut self, set: usize, info: usize, timeout: usize) -> CallResult {
        let set = self.get_word(set)? as u64;
        let Some(signal) = self.program.signals.take(set) else {
            let timeout = self.get_time(timeout)?;
            return self.wait_at_most(timeout).and(Err(Errno(EAGAIN)));
        };
        if info != 0 {
            self.put_fields(info, size_of::<libc::siginfo_t>(), &[(0, &signal.to_ne_bytes())])?;
        }
        Ok(signal.into())
    }

    pub(super) fn wait_for_handler(&mut self) -> CallResult {
        match self.call.stage {
            0 => (self.call.stage, self.call.progress) = (1, self.program.signals.handled),
            // The handler's thread has to run first.
            1 if self.call.progress != self.program.signals.handled => {
                self.call.stage = 2;
                return Err(self.pause(1_000));
            }
            1 => {}
            _ => return Err(Errno(EINTR)),
        }
        Err(Wait)
    }
}

//! The grace period of a container whose process 1 has no handler for its stop signal.
//!
//! Such a container runs on until the engine kills it. That kill is a part of the fault, and may come long after it.

use crate::kernel::Kernel;
use std::time::Duration;

impl Kernel {
    /// Notes that process 1 has discarded a signal that would have ended any other process.
    pub(in crate::kernel) fn note_discarded_signal(&mut self, signal: i32) {
        let policy = self.setup.lifecycle.policy;
        let is_stop =
            self.supervisor.kill_at.is_some() && [policy.stop_signal, libc::SIGINT].contains(&signal);
        if !is_stop || std::mem::replace(&mut self.program.ignores_stop, true) {
            return;
        }
        self.notice(format_args!(
            "process 1 has no handler for its stop signal, so it runs on for up to {:?}; handle the signal, or set `init`",
            Duration::from_nanos(policy.grace)
        ));
        // A node that was paused gets the signal after the heal, which has therefore allowed no time for it.
        if self.progress.recovery.is_healed.get() && !self.progress.operations.is_active.get() {
            self.end_grace_period();
        }
        self.poll_operator();
    }

    /// Keeps the kill from falling into the middle of a quiet stretch.
    pub(super) fn step_grace_period(&mut self) {
        if self.progress.strikes.is_quiet.get() {
            self.end_grace_period();
        } else if !self.progress.recovery.is_healed.get() {
            self.poll_operator();
        }
    }

    /// The process has not noticed the signal, so to it this is the same as if that had been sent earlier.
    fn end_grace_period(&mut self) {
        self.supervisor.kill_at = Some(self.caller.now() + 1);
    }

    /// Returns the nanoseconds until a container that ignores its stop signal has been killed and has started again.
    pub fn time_until_forced_restart(&self) -> Option<u64> {
        let kill_at = self.supervisor.kill_at.filter(|_| self.program.ignores_stop)?;
        let rules = &self.cluster.supervision;
        Some(kill_at.saturating_sub(self.caller.world_time) + rules.restart_delay + rules.warm_up)
    }
}

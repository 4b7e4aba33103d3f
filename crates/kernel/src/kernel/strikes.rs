//! Executes the strikes that concern a program or its files, which the world knows nothing of.

use super::network::ArmedReset;
use super::{Kernel, ProgramRole};
use seedfast_boundary::NodeId;
use seedfast_sim::strike::{FileFault, PlannedStrike};
use seedfast_sim::{FaultDescription, FaultExecutor, KernelStrike, KillCause, Loss};

/// The interval in which a program that is kept down checks whether the faults have ended, in nanoseconds.
const HOLD_POLL: u64 = 20_000_000;

/// Whether a pattern names a file or a directory above it. `*` stands for any text, and a relative pattern may begin in
/// any directory.
pub fn names_file(pattern: &str, path: &str) -> bool {
    let start = if pattern.starts_with('/') { "" } else { "*/" };
    let pattern = format!("{start}{}/", pattern.trim_start_matches("./").trim_end_matches('/'));
    let path = format!("{path}/");
    let mut parts = pattern.split('*');
    let rest = parts.next().and_then(|first| path.strip_prefix(first));
    rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

impl Kernel {
    pub(super) fn strike(&mut self, strike: PlannedStrike) {
        let board = &self.progress.strikes;
        // The scene has passed an action to this kernel already, and its command only causes a turn.
        let FaultExecutor::Kernel(effect) = FaultDescription::of_effect(&strike.effect).executor else {
            return;
        };
        match effect {
            KernelStrike::Kill { lasts } if self.supervisor.is_running => {
                board.held_down.borrow_mut().insert(strike.node, self.caller.now() + lasts);
                board.uncounted.borrow_mut().push(strike.rule);
                self.inject_kill();
            }
            KernelStrike::Kill { .. } => {}
            // A node that was paused until the heal receives these too late.
            KernelStrike::Reset { .. } | KernelStrike::SlowThreads { .. }
                if self.progress.recovery.is_healed.get() => {}
            KernelStrike::Reset { point, skip, only_accepted } => {
                // Nothing lies between the parts of a server. But a server that a test starts stands for a remote one.
                let includes_loopback = self.setup.role == ProgramRole::Client;
                self.sockets().arm_reset(ArmedReset {
                    rule: strike.rule,
                    point,
                    skip,
                    only_accepted,
                    includes_loopback,
                });
            }
            KernelStrike::SlowThreads { delay, lasts } => self.slow_down_threads(strike.rule, delay, lasts),
            KernelStrike::File { path, fault: FileFault::FailedSync(skip) } => {
                board.failing_syncs.borrow_mut().entry((strike.node, path)).or_insert((strike.rule, skip));
            }
            KernelStrike::File { path, fault } => {
                let damage = self.with_files(|call| call.damage_file(&path, fault, strike.rule));
                if damage.is_some() {
                    self.note_damage();
                }
            }
        }
    }

    #[cold]
    pub(super) fn inject_kill(&mut self) {
        if self.supervisor.is_running {
            self.progress.strikes.kills.update(|kills| kills + 1);
            self.kill(KillCause::SIGKILL);
        }
    }

    pub(super) fn note_crash_in_call(&self, loss: Loss) {
        let board = &self.progress.strikes;
        board.crashed_in_calls.update(|all| all.with(NodeId(self.setup.node)));
        let counter = if loss == Loss::Power { &board.power_losses } else { &board.kills };
        counter.update(|count| count + 1);
    }

    pub(super) fn note_failed_disk(&self) {
        self.progress.strikes.failed_disks.update(|all| all.with(NodeId(self.setup.node)));
    }

    /// Returns when to try again, if a strike keeps the program from starting.
    pub(super) fn held_down_until(&self, now: u64) -> Option<u64> {
        let until = *self.progress.strikes.held_down.borrow().get(&self.setup.node)?;
        (now < until && !self.progress.recovery.is_healed.get()).then(|| until.min(now + HOLD_POLL))
    }

    /// Cancels all faults that wait in this kernel, for a quiet stretch.
    pub fn end_strikes(&mut self) {
        let board = &self.progress.strikes;
        board.is_quiet.set(true);
        board.held_down.borrow_mut().clear();
        board.failing_syncs.borrow_mut().clear();
        self.network.disarm_reset();
        self.slowness = None;
        self.supervisor.crashes.current = None;
        self.supervisor.crashes.next = None;
        self.end_timed_stop();
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_pattern_names_whole_components() {
        let names = |pattern| super::names_file(pattern, "/data/wal/1.log");
        assert_eq!(
            ["/data/wal/1.log", "/data/", "wal", "*.log", "./wal/*", "/d*/1.*", "/"].map(names),
            [true; 7]
        );
        assert_eq!(["/wal", "al", "/dat", "*.lo", "1.log/*x"].map(names), [false; 5]);
    }
}

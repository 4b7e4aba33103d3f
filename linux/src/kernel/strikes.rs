//! Executes the strikes that concern a program or its files, which the world knows nothing of.

use super::Kernel;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::Loss;
use seedfast_sim::strike::{FileFault, PlannedStrike, StrikeEffect};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

/// The beginning of the notice that an awaited file has changed. Its path follows.
pub(crate) const CHANGED_FILE: &str = "changed the file ";
/// The interval in which a program that is kept down checks whether the faults have ended, in nanoseconds.
const HOLD_POLL: u64 = 20_000_000;

/// A rule, and the number of syncs that succeed first.
type FailingSync = (String, u32);

/// What the kernels and the scene of a run share about its strikes.
#[derive(Default)]
pub(crate) struct StrikeBoard {
    /// Whether a turn ends after each line, so that a strike can fall before the program's next call.
    pub(crate) awaits_line: Cell<bool>,
    /// The paths of the files after whose changes a turn ends, with a notice.
    pub(crate) awaited_files: RefCell<Vec<String>>,
    /// The rule of each strike that has reached a file or a running program, until the scene counts it.
    pub(crate) uncounted: RefCell<Vec<String>>,
    /// The number of programs that strikes have killed, which the world does not see as crashes.
    pub(crate) kills: Cell<u64>,
    /// The number of power losses within calls, which the world does not see either.
    pub(crate) power_losses: Cell<u64>,
    /// The nodes that have crashed within a call, and those whose disks have failed an operation.
    pub(crate) crashed_in_calls: Cell<PeerSet>,
    pub(crate) failed_disks: Cell<PeerSet>,
    /// Whether a quiet stretch has begun, and no fault has followed.
    pub(crate) is_quiet: Cell<bool>,
    /// The nodes and paths of which a sync fails.
    pub(super) failing_syncs: RefCell<BTreeMap<(u8, String), FailingSync>>,
    /// The time on its own clock before which the program of a node does not start.
    held_down: RefCell<BTreeMap<u8, u64>>,
}

/// Whether a pattern names a file or a directory above it. `*` stands for any text, and a relative pattern may begin in
/// any directory.
pub(crate) fn names_file(pattern: &str, path: &str) -> bool {
    let start = if pattern.starts_with('/') { "" } else { "*/" };
    let pattern = format!("{start}{}/", pattern.trim_start_matches("./").trim_end_matches('/'));
    let path = format!("{path}/");
    let mut parts = pattern.split('*');
    let rest = parts.next().and_then(|first| path.strip_prefix(first));
    rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}

impl Kernel {
    pub(super) fn strike(&mut self, strike: PlannedStrike) {
        let board = &self.cluster.supervision.strikes;
        match strike.effect {
            StrikeEffect::Kill { lasts } if self.supervisor.is_running => {
                board.held_down.borrow_mut().insert(strike.node, self.caller.now() + lasts);
                board.uncounted.borrow_mut().push(strike.rule);
                board.kills.update(|kills| kills + 1);
                self.kill("SIGKILL");
            }
            StrikeEffect::File { path, fault: FileFault::FailedSync(skip) } => {
                board.failing_syncs.borrow_mut().entry((strike.node, path)).or_insert((strike.rule, skip));
            }
            StrikeEffect::File { path, fault } => {
                let damage = self.with_files(|call| call.damage_file(&path, fault, strike.rule));
                if damage.is_some() {
                    self.note_damage();
                }
            }
            _ => {}
        }
    }

    pub(super) fn note_crash_in_call(&self, loss: Loss) {
        let board = &self.cluster.supervision.strikes;
        board.crashed_in_calls.update(|all| all.with(NodeId(self.setup.node)));
        let counter = if loss == Loss::Power { &board.power_losses } else { &board.kills };
        counter.update(|count| count + 1);
    }

    pub(super) fn note_failed_disk(&self) {
        self.cluster.supervision.strikes.failed_disks.update(|all| all.with(NodeId(self.setup.node)));
    }

    /// Returns when to try again, if a strike keeps the program from starting.
    pub(super) fn held_down_until(&self, now: u64) -> Option<u64> {
        let until = *self.cluster.supervision.strikes.held_down.borrow().get(&self.setup.node)?;
        (now < until && !self.cluster.recovery.is_healed.get()).then(|| until.min(now + HOLD_POLL))
    }

    /// Cancels all faults that wait in this kernel, for a quiet stretch.
    pub(crate) fn end_strikes(&mut self) {
        let board = &self.cluster.supervision.strikes;
        board.is_quiet.set(true);
        board.held_down.borrow_mut().clear();
        board.failing_syncs.borrow_mut().clear();
        self.supervisor.crash = None;
        self.supervisor.next_crash = None;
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

//! What is done to a node's program from outside, beyond starting it: actions, test commands, health checks and restarts.

mod actions;
mod commands;
pub mod composer;
mod dependencies;
mod grace;
mod health;
mod restarts;
mod shells;

pub(super) use commands::NodeCommand;
pub(super) use dependencies::FailureCount;
pub(super) use health::HealthProbe;

use super::Kernel;
use seedfast_sim::strike::OperatorAction;

/// The interval in which a node checks for what it awaits of others.
const POLL: u64 = 20 * super::base::MILLI;

/// The state that outlasts the programs and the incarnations of a node.
#[derive(Default)]
pub(super) struct NodeOperator {
    /// When it needs a turn.
    pub(super) due_at: Option<u64>,
    restarts: restarts::RestartHistory,
    /// The number of process ids that earlier starts have used up.
    pub(super) used_ids: i32,
    health_failure: Option<String>,
    /// The actions that have not begun, with their durations.
    accepted: Vec<(OperatorAction, Option<u64>)>,
    stopped: Option<actions::StoppedUntil>,
    /// When its turn in a rolling restart ends at the latest.
    rolls_until: Option<u64>,
    /// When it examines the final state at the latest.
    waits_until: Option<u64>,
}

impl Kernel {
    /// Runs in each turn, after the supervisor and before the threads.
    #[inline]
    pub(super) fn step_operator(&mut self) {
        self.operator.due_at = None;
        if self.progress.operations.is_active.get() {
            self.step_actions();
            self.step_tests();
        }
        if self.program.ignores_stop {
            self.step_grace_period();
        }
        if self.setup.lifecycle.health_check.is_some() {
            self.check_health();
        }
    }

    fn operate_at(&mut self, time: u64) {
        self.operator.due_at = super::earlier(self.operator.due_at, Some(time));
    }

    /// Whether the program itself runs, and was not asked to stop.
    fn is_serving(&self) -> bool {
        self.supervisor.is_running && !self.supervisor.is_preparing && self.supervisor.kill_at.is_none()
    }
}

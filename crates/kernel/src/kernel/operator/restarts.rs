//! Whether and when a program that has ended by itself starts again.

use crate::kernel::base::MILLI;
use crate::kernel::{Kernel, ProgramRole};
use crate::lifecycle::RestartPolicy;
use seedfast_boundary::NodeId;
use seedfast_sim::FailureName;

/// Under a restart policy, the delay begins here and doubles, as in Docker.
const FIRST_DELAY: u64 = 100 * MILLI;
/// Docker goes on to a minute, which would use up the time that clients have after the heal.
const LONGEST_DELAY: u64 = 32 * FIRST_DELAY;
/// The time for which a program has to run so that the delay begins anew.
const STABLE_AFTER: u64 = 10_000 * MILLI;
/// Without a policy, a server that fails within this time after its start is slowed down.
const FAILS_AT_ONCE: u64 = 100 * MILLI;

#[derive(Default)]
pub(super) struct RestartHistory {
    pub(super) started_at: u64,
    count: u32,
    delay: u64,
}

impl Kernel {
    pub(in crate::kernel) fn note_start(&mut self) {
        self.operator.restarts.started_at = self.caller.now();
        self.network.usage.peers.clear();
        self.progress.strikes.reset_callers.update(|all| all.without(NodeId(self.setup.node)));
        self.progress.recovery.costs.begin_start(self.setup.node);
        if !self.supervisor.is_preparing {
            let (readiness, node) = (&self.progress.readiness, self.setup.node);
            readiness.started.update(|all| all.with(NodeId(node)));
            // A health check is not repeated for this, so such a server counts as recovering from its first restart on.
            readiness.availability.update(node, |program| program.is_recovering &= self.has_ready_sign());
        }
    }

    /// Returns the number of failures without a fault from which a program counts as unable to run.
    pub(in crate::kernel) fn crash_loop_length(&self) -> u32 {
        match self.setup.lifecycle.policy.restart {
            None => 5,
            // Many Compose files rely on restarts to wait for a database.
            Some(_) if self.cluster.supervision.readiness.is_calm_boot => 20,
            Some(_) => 7,
        }
    }

    /// Waits ten times as long each time that a server fails at once again. Many exit while their database recovers. At
    /// the shortest drawn delay, that would count as a crash loop after 50 ms, and each start costs real time.
    fn back_off(&mut self) {
        let now = self.caller.now();
        let (drawn, longest) =
            (self.cluster.supervision.restart_delay, self.cluster.supervision.longest_backoff);
        let history = &mut self.operator.restarts;
        let is_at_once = now < history.started_at + FAILS_AT_ONCE;
        history.delay = if is_at_once { (history.delay * 10).min(longest).max(drawn) } else { 0 };
        self.supervisor.start_at = self.supervisor.start_at.map(|at| at.max(now + history.delay));
    }

    /// Restarts a server without a policy that has exited with status 0 after an injected error, or after it has lost a
    /// dependency. Many shut down in an orderly way then, and count on their supervisor. Returns whether it does.
    pub(in crate::kernel) fn restart_after_fault(&mut self, has_met_disk_error: bool) -> bool {
        let is_audit = self.progress.unfinished.borrow().iter().any(|(node, _)| *node == self.setup.node)
            && self.setup.audit.is_none();
        if self.setup.role != ProgramRole::Server || self.setup.lifecycle.policy.restart.is_some() || is_audit
        {
            return false;
        }
        // A member that an operator has removed also loses its peers and exits, but has to stay down.
        let may_be_removed = self.progress.operations.is_active.get();
        let reason = if has_met_disk_error {
            "met an error of its disk"
        } else if self.has_lost_dependency() && !may_be_removed {
            "lost a server"
        } else {
            return false;
        };
        self.notice(format_args!("will be restarted, because it had {reason}"));
        self.supervisor.start_at = Some(self.caller.now() + self.cluster.supervision.restart_delay);
        self.back_off();
        true
    }

    /// Corrects the supervisor's usual decision about a program that has ended by itself, in the way that `end` says.
    pub(in crate::kernel) fn apply_restart_policy(&mut self, has_failed: bool, end: &str) {
        let is_calm_boot = self.cluster.supervision.readiness.is_calm_boot;
        let policy = match (self.setup.role, self.setup.lifecycle.policy.restart) {
            (ProgramRole::OneShot, _) if !has_failed => {
                self.setup.launch = None;
                return self.become_ready();
            }
            (ProgramRole::OneShot, None) if is_calm_boot => RestartPolicy::Never,
            // A fault may be the cause, if the boot differs between seeds.
            (ProgramRole::OneShot, Some(_)) if !is_calm_boot => RestartPolicy::OnFailure,
            (_, Some(policy)) => policy,
            (ProgramRole::Server, None) if has_failed => {
                return self.back_off();
            }
            (_, None) => return,
        };
        let now = self.caller.now();
        let history = &mut self.operator.restarts;
        let restarts = match policy {
            RestartPolicy::Never => false,
            RestartPolicy::Always => true,
            RestartPolicy::OnFailure => has_failed,
            RestartPolicy::OnFailureAtMost(most) => has_failed && history.count < most,
        };
        let was_stable = history.started_at + STABLE_AFTER <= now;
        history.count += 1;
        history.delay =
            if was_stable { FIRST_DELAY } else { (history.delay * 2).clamp(FIRST_DELAY, LONGEST_DELAY) };
        self.supervisor.start_at = restarts.then_some(now + history.delay);
        if has_failed && !restarts {
            self.notice(format_args!("stays down, by its restart policy"));
            if is_calm_boot {
                self.violate(FailureName::Ready, &format!("{end}, and is not restarted"));
            }
        }
    }
}

//! Notices when a server is ready for the first time, and holds back the programs that wait for that.

use super::progress::RunCosts;
use super::settings::ReadySign;
use super::{ClusterSettings, Kernel};
use seedfast_boundary::NodeId;
use seedfast_sim::KernelNotice;
use std::rc::Rc;

impl Kernel {
    pub fn has_ready_sign(&self) -> bool {
        self.cluster.supervision.readiness.has_sign(self.setup.node)
    }

    /// Returns the sign that the server has never shown.
    pub fn missing_sign(&self) -> Option<&ReadySign> {
        self.progress.readiness.missing_sign(&self.cluster.supervision.readiness, self.setup.node)
    }

    /// Whether the program has to wait for a server before it starts.
    pub fn is_held_back(&self) -> bool {
        self.progress.readiness.holds_back(&self.cluster.supervision.readiness, self.setup.node)
    }

    /// Continues a boot with settings that have another warm-up. The node needs a turn afterwards.
    pub fn move_warm_up(&mut self, settings: &Rc<ClusterSettings>) {
        let former = self.supervisor.warm_up_ends;
        let end = former.saturating_sub(self.cluster.supervision.warm_up) + settings.supervision.warm_up;
        if self.supervisor.start_at == Some(former) {
            self.supervisor.start_at = Some(end);
        }
        self.supervisor.warm_up_ends = end;
        self.files.move_end_of_first_boot(end);
        self.cluster = settings.clone();
    }

    pub(super) fn awaited_sign(&self) -> Option<&ReadySign> {
        self.progress.readiness.awaited_sign(&self.cluster.supervision.readiness, self.setup.node)
    }

    pub(super) fn check_ready_port(&mut self) {
        if let Some(ReadySign::Port(port)) = self.awaited_sign()
            && self.network.listens_on(*port)
        {
            self.become_ready();
        }
    }

    pub(super) fn become_ready(&mut self) {
        // A setup may run the server itself for a while.
        if self.supervisor.is_preparing {
            return;
        }
        let code = self.caller.process.mappings.code_bytes();
        let cost = self.turn_cost() + code as u64 / RunCosts::CODE_BYTES_PER_CALL;
        self.progress.recovery.costs.end_start(self.setup.node, cost);
        let (readiness, node) = (&self.progress.readiness, self.setup.node);
        let is_only_recovery = readiness.availability.of(node).is_recovering && !readiness.is_awaited(node);
        readiness.availability.update(node, |program| program.is_recovering = false);
        if !is_only_recovery {
            readiness.pending.update(|all| all.without(NodeId(node)));
            readiness.restarting.update(|all| all.without(NodeId(node)));
            self.notice(KernelNotice::Ready);
        }
    }
}

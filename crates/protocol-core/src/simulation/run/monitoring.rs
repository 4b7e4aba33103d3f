//! Calls a node's methods for monitoring now and then, so that their panics and invalid metrics fail a seed, and
//! requires every healthy member to end ready.

use super::nodes::NodePhase;
use super::scene::ProtocolScene;
use super::upgrade::RunBuilds;
use crate::definition::InspectableProcess;
use crate::stack::readiness::HostedCondition;
use seedfast_boundary::{Instant, NodeId, PeerSet};
use seedfast_harness::reporting::add_note;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureName, FailureRecord};
use seedfast_typed::{MetricSet, remove_invalid_metrics};

/// Number of bursts between two calls. They are more frequent after a start, where most states are unusual.
const INTERVAL: u64 = 512;

/// The monitoring of one incarnation. It draws nothing and leaves no trace, so it changes no seed.
#[derive(Clone, Default)]
pub(super) struct SimulatedScrapes {
    bursts: u64,
}

impl SimulatedScrapes {
    pub(super) fn after_burst(
        &mut self,
        process: &dyn InspectableProcess,
        now: Instant,
    ) -> Option<FailureRecord> {
        self.bursts += 1;
        if !self.bursts.is_power_of_two() && !self.bursts.is_multiple_of(INTERVAL) {
            return None;
        }
        let _ = process.check_readiness(now);
        let mut metrics = MetricSet::default();
        process.report_metrics(&mut metrics);
        remove_invalid_metrics(&mut metrics)
            .map(|mistake| FailureRecord::new(FailureName::InvalidMetric, mistake))
    }
}

impl ProtocolScene {
    /// Returns a healthy member that is not ready, with the reason that a real node would give.
    pub(super) fn unready_member(&self) -> Option<(NodeId, String)> {
        let members = self.running.members();
        let unhealthy = self.excused().or(self.budget.unhealthy()).or(self.running.broken()).and(members);
        // Unless the protocol tolerates lasting faults, the other members may need those nodes.
        let is_tolerated =
            unhealthy.and_not(self.running.byzantine()).is_empty() || self.tolerates_lasting_faults;
        if !self.running.judges.borrow().demands_readiness || !is_tolerated {
            return None;
        }
        members
            .and_not(unhealthy)
            .and_not(self.exempt_from_readiness())
            .iter()
            .find_map(|node| Some((node, self.readiness(node).err()?)))
    }

    /// Returns the nodes of an old build that does not require readiness.
    fn exempt_from_readiness(&self) -> PeerSet {
        let builds = self.running.builds.get().filter(|builds| !builds.has_old_readiness);
        builds.map_or(PeerSet::EMPTY, RunBuilds::old_nodes)
    }

    pub(super) fn add_readiness_note(&self, evidence: &mut Evidence) {
        if self.running.judges.borrow().demands_readiness && !self.exempt_from_readiness().is_empty() {
            add_note(
                evidence,
                "readiness",
                "it sees only the new nodes, because the old build does not require it",
            );
        }
    }

    fn readiness(&self, node: NodeId) -> Result<(), String> {
        let slot = self.running.slot(node);
        // Only the hosts of the full stack have books. The others learn of each decision at once.
        let stored = slot.record.borrow().book.as_ref().map(|book| book.members);
        let condition = HostedCondition {
            node,
            obstacle: (slot.phase.get() != NodePhase::Running).then_some("it is not running"),
            progress: slot.progress.get(),
            members: stored.unwrap_or(self.running.members()),
        };
        condition.check(|| slot.borrow().check_readiness(self.running.host.clock(node).monotonic))
    }
}

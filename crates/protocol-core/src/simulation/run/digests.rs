//! Compares the `state_digest` of the healthy members at the end of a run. It is the one judge of states that sees old builds.

use super::cluster_state::ClusterState;
use super::nodes::{NodePhase, RunningNodes};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::reporting::add_note;
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_sim::{FailureName, FailureRecord};

const DIGESTS: &str = FailureName::Digests.as_str();

#[derive(Default)]
pub(super) struct DigestJudge {
    checks: u64,
    checks_of_old: u64,
    /// Whether a new node had a digest, and no old one had.
    lacks_old_digests: bool,
    /// The nodes of which an earlier incarnation had a digest.
    formerly: PeerSet,
    /// A member that had no digest at the last check, although it had one before, or a node like it has one.
    awaited: Option<NodeId>,
    /// That member, once the run has waited in vain.
    never_recovered: Option<NodeId>,
}

impl DigestJudge {
    /// Notes whether a node that stops has a digest, because the others may never have one again either.
    pub(super) fn note_stop(&mut self, nodes: &RunningNodes, node: NodeId) {
        let slot = nodes.slot(node);
        let is_unknown = !self.formerly.or(nodes.old_nodes()).contains(node);
        if is_unknown && slot.phase.get() == NodePhase::Running && slot.borrow().state_digest().is_some() {
            self.formerly = self.formerly.with(node);
        }
    }

    pub(super) fn has_compared(&self) -> bool {
        self.checks > 0
    }

    /// Compares the digests within each type of node.
    pub(super) fn check(
        &mut self,
        nodes: &RunningNodes,
        state: &ClusterState<'_>,
        groups: &[PeerSet],
    ) -> Option<FailureRecord> {
        self.awaited = None;
        for group in groups {
            let healthy = group.and(state.members()).and(state.running()).and_not(state.impaired);
            let digest_of = |node: NodeId| Some((node, nodes.slot(node).borrow().state_digest()?));
            let digests: Vec<(NodeId, u64)> = healthy.iter().filter_map(digest_of).collect();
            self.checks += digests.len() as u64;
            if let Some([(one, own), (other, theirs)]) =
                digests.array_windows().find(|[one, other]| one.1 != other.1)
            {
                let what = format!("{one} has the digest {own:x}, and {other} has {theirs:x}");
                return Some(FailureRecord::new(FailureName::Digests, what).naming([*one, *other]));
            }
            let with_digest: PeerSet = digests.iter().map(|(node, _)| *node).collect();
            let old_with_digest = with_digest.and(state.old);
            self.checks_of_old += old_with_digest.len() as u64;
            let mut lacking = healthy.and_not(with_digest).and_not(nodes.broken());
            if with_digest.is_empty() {
                lacking = lacking.and(self.formerly);
            }
            // The old build may be from before the method.
            if old_with_digest.is_empty() {
                self.lacks_old_digests |= !with_digest.is_empty() && !lacking.and(state.old).is_empty();
                lacking = lacking.and_not(state.old);
            }
            self.awaited = self.awaited.or(lacking.iter().next());
        }
        None
    }

    /// Whether the run should continue until a member has a digest.
    pub(super) fn is_waiting(&self) -> bool {
        self.awaited.is_some()
    }

    /// Notes that the run has had all of its time.
    pub(super) fn give_up(&mut self) {
        self.never_recovered = self.awaited;
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        for (label, count) in [("checks", self.checks), ("checks of old nodes", self.checks_of_old)] {
            if count > 0 {
                evidence.of(DIGESTS).count(label, count);
            }
        }
        if self.lacks_old_digests {
            add_note(
                evidence,
                DIGESTS,
                "it sees only the new nodes, because the old build has no `state_digest`",
            );
        }
        if let Some(node) = self.never_recovered {
            let doubt = Doubt::new(
                format!(
                    "the healthy member {node} had no digest by the end, although it or its peers have had one"
                ),
                "replay the seed, and check that the node finishes its recovery",
            );
            evidence.of(DIGESTS).warn(WarningKind::NoDigest, doubt);
        }
    }
}

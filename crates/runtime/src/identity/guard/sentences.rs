//! What an operator reads about a node that does not serve, or a peer that is refused.

use super::IdentityGuard;
use super::readmission::ReadmissionStep;
use crate::id::{NodeId, PeerSet};
use crate::identity::{ClusterLineage, Exclusion, LineageRelation};
use crate::runtime::Runtime;
use crate::transport::mesh::claims::PeerVerdict;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

fn ids(nodes: PeerSet) -> Vec<u8> {
    nodes.iter().map(|node| node.0).collect()
}

pub(super) fn explain_readmitted(NodeId(node): NodeId) -> String {
    format!(
        "node {node} was readmitted, and connects once it has chosen its peers: if that lasts, see its status"
    )
}

pub(super) fn explain_bare_majority(
    NodeId(node): NodeId,
    companions: PeerSet,
    NodeId(peer): NodeId,
) -> String {
    format!(
        "node {node} was readmitted without node {peer}, and accepts it once it has completed a request with the nodes \
         {:?}: start them, and send one; if one of them is lost, restore the cluster",
        ids(companions)
    )
}

impl<R: Runtime> IdentityGuard<R> {
    /// Returns why the node does not serve.
    pub fn obstacle(&self) -> Option<String> {
        if let Some(exclusion) = &self.record().exclusion {
            return Some(self.explain(self.node, exclusion, &self.writes.stored_lineage.borrow()));
        }
        if self.is_outvoted() {
            return self.fork_alarm();
        }
        if self.is_readmitting() {
            return Some(self.explain_readmission());
        }
        if self.is_admitted() {
            return None;
        }
        let unmet = ids(self.forming.unmet.get());
        if let Some(first) = unmet.first() {
            return Some(format!(
                "the cluster has formed without this founder, which votes only after it has met {unmet:?}: start them; if \
                 one is lost, name it at the start of this node, as in `serve --absent {first}`"
            ));
        }
        let missing = self.expected_founders().and_not(self.forming.agreeing.get());
        if missing.is_empty() {
            return Some("the cluster is about to form".into());
        }
        // Those that are known only wait for the others.
        let unknown: PeerSet = missing.iter().filter(|node| self.journal_of(*node).is_none()).collect();
        let missing = ids(if unknown.is_empty() { missing } else { unknown });
        Some(format!(
            "the cluster forms once all of its founders have met, and {missing:?} have not: start all of them; \
             if the cluster is new and one will never come, name it at the start of the others, as in `serve --absent {}`",
            missing[0]
        ))
    }

    /// Returns what the operator has to do if a peer objects to this directory and the original one is lost, as the end of
    /// a sentence. `usual` is the advice for a cluster that has formed.
    pub fn advice_if_lost(&self, usual: &str) -> String {
        if !self.forming.is_disowned_early.get() {
            return usual.into();
        }
        // The peer may have missed that the others have formed, so only the operator knows whether there is data.
        format!(
            "and no founder has been ready yet, stop all founders, and create all of their directories again; otherwise \
             start the others with `serve --absent {}`, and once they are ready, {usual}",
            self.node.0
        )
    }

    /// Returns the alarm about the members that this node refuses for their history.
    pub fn fork_alarm(&self) -> Option<String> {
        self.explain_fork(self.forked_members())
    }

    pub(super) fn explain_fork(&self, others: PeerSet) -> Option<String> {
        let NodeId(subject) = *self.record().forks.get(&others.iter().next()?)?;
        let own = ids(self.mesh.view().connected_peers().and_not(others).with(self.node));
        let others = ids(others);
        if self.is_outvoted() {
            return Some(format!(
                "node {} takes no part, because the cluster has forked, and the nodes {others:?} have gone on with another \
                 history of node {subject}: if one of the nodes runs on the wrong directory, put the right one back; \
                 otherwise keep this directory, which may have writes that they lack, and {}, or restore the cluster \
                 from the directories of one side",
                self.node.0, self.if_lost
            ));
        }
        Some(format!(
            "the cluster has forked, so the nodes {own:?} refuse the nodes {others:?}, which remember another history of \
             node {subject}: start all members, of which a majority goes on; the others keep their data, so replace them \
             as their logs advise, or restore the cluster"
        ))
    }

    fn explain_readmission(&self) -> String {
        match self.readmission_step() {
            ReadmissionStep::Rejoin => "this node was readmitted, and is about to rejoin".into(),
            ReadmissionStep::RunWith { missing, .. } => format!(
                "this node was readmitted, and is about to go on without the members {:?}",
                ids(missing)
            ),
            ReadmissionStep::AwaitMembers(missing) => format!(
                "this node was readmitted, and waits for a majority: start the members {:?}, or restore the cluster",
                ids(missing)
            ),
            ReadmissionStep::AwaitContact(unreached) => format!(
                "this node was readmitted, and waits for the members {:?}, to which others are connected: check that they \
                 respond, and their links to this node",
                ids(unreached)
            ),
            ReadmissionStep::AwaitLinks(intact) => format!(
                "this node was readmitted, and rejoins once the members {:?} are connected: check the links between them",
                ids(intact)
            ),
            ReadmissionStep::AwaitRequest(majority)
            | ReadmissionStep::AwaitCatchUp { intact: majority, .. } => format!(
                "this node was readmitted, and rejoins once the nodes {:?} have completed a request: send them one",
                ids(majority)
            ),
        }
    }

    /// Refuses a peer of another generation or installation, which may be a successor.
    pub fn refuse_generation(
        &self,
        NodeId(peer): NodeId,
        address: Option<&str>,
        other: &ClusterLineage,
    ) -> PeerVerdict {
        // The restore may be a mistake, beside a healthy cluster.
        const INCOMPLETE: &str = "that restore has not formed, so complete it, or stop the restored node";
        self.check_superseded(other);
        let own = self.lineage();
        let advice = match own.relation(other) {
            LineageRelation::Same | LineageRelation::OtherInstallation => {
                "stop one of the two, or correct its addresses"
            }
            LineageRelation::Rival => "stop the nodes of one",
            LineageRelation::Predecessor if !own.is_formed => INCOMPLETE,
            LineageRelation::Successor if !other.is_formed => INCOMPLETE,
            LineageRelation::Predecessor => "stop that node, and put its directory aside",
            LineageRelation::Successor => "stop this node, and put its directory aside",
        };
        let address = address.map(|address| format!(" at {address}")).unwrap_or_default();
        PeerVerdict::Refuse(format!(
            "node {peer}{address} is refused, because it belongs to {}: {advice}",
            own.describe(other)
        ))
    }

    pub(super) fn explain(
        &self,
        NodeId(node): NodeId,
        exclusion: &Exclusion,
        lineage: &ClusterLineage,
    ) -> String {
        match exclusion {
            Exclusion::Superseded(name) => format!(
                "node {node} serves no more, because its cluster has been restored as `{name}`: stop it, and put its \
                 directory aside; if that restore was a mistake, stop its nodes, and run `readmit` on this directory"
            ),
            Exclusion::Reverted { witness: NodeId(witness), .. }
                if !lineage.is_formed && lineage.generation.is_some() =>
            {
                format!(
                    "node {node} takes no part, because its backup is older than that of node {witness}: restore all nodes \
                     from one `backup`, or from the copies of one stop of the cluster; if the cluster had forked, restore one side, \
                     and name the other with --absent"
                )
            }
            Exclusion::Reverted { witness: NodeId(witness), .. } => format!(
                "node {node} takes no part, because its directory has gone back in time, and lacks what node {witness} has \
                 seen of it: put the latest directory back; if that is lost, {}, or run `readmit --accept-loss` on this one",
                self.if_lost
            ),
        }
    }
}

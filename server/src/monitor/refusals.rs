//! Log messages about connections of peers that were refused, and the end of a replica that its cluster refuses.

use super::Monitor;
use crate::advice::RepairAdvice;
use crate::exit_error::ExitError;
use crate::peers;
use crate::shared_replica::SharedReplica;
use seedfast_core::runtime::Runtime;
use seedfast_core::transport::Refused;
use seedfast_core::{NodeId, PeerSet};
use std::path::Path;
use tracing::warn;

pub(super) use seedfast_node::listeners::LoggedRefusals;

impl Monitor {
    /// Logs the last refusal if there was a new one.
    pub(super) fn log_refusal(&self, logged: &mut LoggedRefusals) {
        let (counts, now) = (self.host.mesh.counts(), self.host.runtime().now().monotonic);
        if let Some(why) = logged.next(&counts, now, |why| !self.is_expected(why)) {
            warn!(times = counts.refused, "a connection of a peer was refused: {}", self.explain(why));
        }
    }

    /// Whether a refused connection is a normal part of a change of the members: peers still try to reach a replaced
    /// replica at the address of its successor. The end of this replica has a message of its own.
    fn is_expected(&self, why: Refused) -> bool {
        let all = || self.replicas.iter().filter_map(SharedReplica::members);
        let is_gone =
            |node| all().any(|members| members.retired.contains(node) || members.replaced == Some(node));
        match why {
            Refused::Node { expected, found } => is_gone(expected) || is_gone(found),
            why => matches!(why, Refused::SelfRemoved(_) | Refused::SelfReformatted { .. }),
        }
    }

    /// Returns the cause of a refusal and the next step.
    pub(super) fn explain(&self, why: Refused) -> String {
        let advice = self.advice(self.host.mesh.connected_peers().with(self.identity.node));
        match why {
            Refused::PeerReformatted { node, .. } if self.removed().contains(node) => {
                format!("replica {} was removed, and its data directory was formatted again: stop it", node.0)
            }
            Refused::NotAMember(node) if self.removed().contains(node) => {
                format!("replica {} was removed and still runs: stop it", node.0)
            }
            Refused::PeerReformatted { node, .. } if self.is_forming() => {
                format!(
                    "replica {} was formatted again before the cluster has formed: its log has the next step",
                    node.0
                )
            }
            Refused::PeerReformatted { node, .. } => format!(
                "replica {} has lost its promises and votes, because its data directory was formatted again: restore the \
                 original directory, or, if that is lost, on its machine {}",
                node.0,
                advice.for_lost(node, "DIR")
            ),
            why => peers::refused(why, &self.identity),
        }
    }

    fn removed(&self) -> PeerSet {
        self.replicas
            .iter()
            .filter_map(SharedReplica::members)
            .flat_map(|members| members.retired.iter())
            .collect()
    }

    fn advice(&self, running: PeerSet) -> RepairAdvice<'_> {
        let members = match self.replicas[0].members() {
            Some(members) => self.roster.list(&members),
            None => self.roster.given().to_vec(),
        };
        let (identity, access) = (&self.identity, self.access.clone());
        RepairAdvice { identity, members, used: self.removed(), running: Some(running), access }
    }

    /// Whether the cluster has reported that this replica must not run: it has another journal on record, or has removed
    /// a replica that is about to found the cluster again.
    pub(crate) fn is_disowned(&self) -> bool {
        let founds = |replica: &SharedReplica| {
            let replica = replica.get();
            replica.leader() == Some(self.identity.node)
                && replica.members().is_some_and(|members| members.epoch == 0)
        };
        self.host.mesh.reformatted().is_some()
            || (self.host.mesh.is_removed() && (self.is_forming() || self.replicas.iter().any(founds)))
    }

    /// Returns the error with which a [disowned](Self::is_disowned) replica exits.
    pub(crate) fn disowned(&self, data: &Path) -> ExitError {
        let (data, me, objectors) =
            (data.display().to_string(), self.identity.node, self.host.mesh.objectors());
        let advice = self.advice(objectors);
        if self.host.mesh.is_removed() {
            return ExitError::usage(format!(
                "{data} was formatted again for replica {}, which was removed from a cluster that still runs, and would \
                 serve an empty store beside it: remove the directory, and join that cluster with `{}`, or format a new \
                 one with another --name",
                me.0,
                advice.join("add", me, &data)
            ));
        }
        let peer = objectors.iter().next().map_or("a peer".into(), |NodeId(id)| format!("replica {id}"));
        ExitError::usage(format!(
            "{data} was formatted again, and {peer} has recorded another journal for this replica: its promises and votes \
             are lost, so it must not vote; restore the original directory, or, if that is lost, {}",
            self.host.guard.advice_if_lost(&format!("remove this one and {}", advice.for_lost(me, &data)))
        ))
    }
}

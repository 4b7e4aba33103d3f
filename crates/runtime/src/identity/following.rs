//! Keeps a client to one installation of its cluster, and to one generation until it finds a successor of that.
//!
//! Only a lineage that has formed binds the client. Any other may be of a founder that was formatted again, or of one node
//! that was restored by mistake.

use super::choice::{client_relation, latest_generation, may_replace};
use super::lineage::{ClusterLineage, LineageRelation};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

/// The lineage whose nodes a client uses.
#[derive(Clone, Default)]
pub struct FollowedLineage {
    present: Option<ClusterLineage>,
    changes: usize,
    /// Whether a request of the client has been completed.
    was_served: bool,
}

/// Whether a client may use a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LineageAdmission {
    /// The node is of the lineage that the client follows.
    Admitted,
    /// The node is of a formed successor. The client has to ask all nodes, and [follow](FollowedLineage::follow) the
    /// latest generation among them.
    Successor,
    /// The node is of a successor that has not formed, as this sentence explains.
    Unformed(String),
    /// The client must not use the node, for this reason.
    Refused(String),
}

/// Returns what `other` belongs to for a client of `own`, as the object of a sentence.
pub fn describe_to_client(own: &ClusterLineage, other: &ClusterLineage) -> String {
    if may_replace(own, other) {
        let (ours, theirs) = (own.quoted_name(), other.quoted_name());
        format!("an earlier generation of this cluster ({theirs}, not {ours}), unless {ours} is a rehearsal")
    } else if client_relation(own, other) == own.relation(other) {
        own.describe(other)
    } else {
        "another installation".into()
    }
}

impl FollowedLineage {
    /// Returns how often the client has changed to another lineage.
    pub fn restores(&self) -> usize {
        self.changes
    }

    /// Whether the client has to [choose its cluster](super::choose_cluster) before it uses this node. Until it is served,
    /// it may have reached only a stale node.
    pub fn needs_choice(&self, found: &ClusterLineage) -> bool {
        self.present
            .as_ref()
            .is_none_or(|present| !present.is_formed || (!self.was_served && may_replace(found, present)))
    }

    /// Takes the result of a choice, if that is still needed.
    pub fn choose(&mut self, chosen: &ClusterLineage) {
        if self.needs_choice(chosen)
            && let Some(former) = self.present.replace(chosen.clone())
        {
            self.changes += usize::from(client_relation(&former, chosen) != LineageRelation::Same);
        }
    }

    /// Notes that a request has been completed. From then on, the client leaves its generation only for a successor.
    pub fn note_served(&mut self) {
        self.was_served = true;
    }

    /// Decides on a node. The first one that has formed binds the client.
    pub fn admit(&mut self, found: &ClusterLineage) -> LineageAdmission {
        let present = self.present.get_or_insert_with(|| found.clone());
        let relation = client_relation(present, found);
        if found.is_formed && !present.is_formed {
            *present = found.clone();
            self.changes += usize::from(relation != LineageRelation::Same);
            return LineageAdmission::Admitted;
        }
        let belongs = |advice| format!("it belongs to {}{advice}", describe_to_client(present, found));
        match relation {
            LineageRelation::Same => {
                // A founder that has met no other could be of any installation.
                if (present.serials.0.is_empty() && found.is_formed)
                    || present.serials.overlaps(&found.serials)
                {
                    present.serials.complete(found.serials.0.clone());
                }
                LineageAdmission::Admitted
            }
            LineageRelation::Successor if found.is_formed => LineageAdmission::Successor,
            LineageRelation::Successor => LineageAdmission::Unformed(belongs(", which has not formed yet")),
            LineageRelation::Predecessor => LineageAdmission::Refused(belongs(": stop it")),
            LineageRelation::Rival => LineageAdmission::Refused(belongs(": stop the nodes of one")),
            LineageRelation::OtherInstallation => {
                LineageAdmission::Refused(belongs(": check the address, or create a new client for that one"))
            }
        }
    }

    /// Changes to the latest generation among the nodes that have responded, and returns the index of one of its nodes.
    /// It returns `Ok(None)` if none is of a successor.
    ///
    /// # Errors
    /// Two successors are rivals, so the client follows neither.
    pub fn follow(&mut self, found: &[&ClusterLineage]) -> Result<Option<usize>, String> {
        let Some(present) = &self.present else { return Ok(None) };
        let is_successor = |other: &&ClusterLineage| {
            other.is_formed && present.relation(other) == LineageRelation::Successor
        };
        let (indexes, successors): (Vec<_>, Vec<_>) =
            found.iter().copied().enumerate().filter(|(_, other)| is_successor(other)).unzip();
        if successors.is_empty() {
            return Ok(None);
        }
        let latest = latest_generation(&successors).map_err(|why| why.to_string())?;
        self.present = Some(successors[latest].clone());
        self.changes += 1;
        Ok(Some(indexes[latest]))
    }
}

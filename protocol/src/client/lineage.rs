//! Keeps a client to one installation of its cluster, and to the latest generation that it has met.
//!
//! Only a lineage that has formed binds the client. Any other may be of a founder that was formatted again, or of one node
//! that was restored by mistake.

use super::connection::ConnectFailure;
use crate::stack::lineage::{ClusterLineage, LineageRelation};

#[derive(Clone, Default)]
pub(super) struct FollowedLineage {
    present: Option<ClusterLineage>,
    /// The generations that the client has left. A wrong clock could make one of them seem later.
    left: Vec<ClusterLineage>,
}

impl FollowedLineage {
    /// Returns how often the client has changed to another lineage.
    pub(super) fn restores(&self) -> usize {
        self.left.len()
    }

    /// Checks that the client may use a node of its cluster id, and follows it to a later generation.
    pub(super) fn admit(&mut self, found: &ClusterLineage) -> Result<(), ConnectFailure> {
        let present = self.present.get_or_insert_with(|| found.clone());
        let was_left =
            || self.left.iter().any(|left| left.is_formed && left.relation(found) == LineageRelation::Same);
        let relation = present.relation(found);
        if found.is_formed && !present.is_formed {
            let former = std::mem::replace(present, found.clone());
            if relation != LineageRelation::Same {
                self.left.push(former);
            }
            return Ok(());
        }
        match relation {
            LineageRelation::Same => {
                // A founder that has met no other could be of any installation.
                if (present.serials.0.is_empty() && found.is_formed)
                    || present.serials.overlaps(&found.serials)
                {
                    present.serials.complete(found.serials.0.clone());
                }
                Ok(())
            }
            LineageRelation::LaterGeneration if was_left() => Err(ConnectFailure::Rejected(
                "it belongs to a generation that this client has left: stop it".into(),
            )),
            // One node that was restored by mistake must not draw the clients away from a healthy cluster.
            LineageRelation::LaterGeneration if !found.is_formed => Err(ConnectFailure::Unreachable(
                format!("it belongs to {}, of which no majority has started yet", present.describe(found)),
            )),
            LineageRelation::LaterGeneration => {
                self.left.push(std::mem::replace(present, found.clone()));
                Ok(())
            }
            LineageRelation::EarlierGeneration => {
                Err(ConnectFailure::Rejected(format!("it belongs to {}: stop it", present.describe(found))))
            }
            LineageRelation::OtherInstallation => Err(ConnectFailure::Rejected(format!(
                "it belongs to {}: check the address, or create a new client for that one",
                present.describe(found)
            ))),
        }
    }
}

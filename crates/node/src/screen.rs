//! How a replica of `seedfast-kv` screens its peers, and how any node is named if a second process has its id.
//!
//! A cluster's id follows from its addresses, so a second installation on reused machines has that of the first. Until it
//! has formed, it cannot be distinguished from founders that were formatted again, and the first one's objections end it.
//! From then on, only a peer that has recorded one of the same journals can end it. Each generation has an id of its own.

use crate::security::SecureRuntime;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{ClusterId, PeerSet, one_line};
use seedfast_runtime::identity::{IdentityClaim, IdentityGuard};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::transport::{JournalId, Mesh, Refused};
use seedfast_runtime::{PeerScreen, PeerVerdict, PositionSink, ScreenedPeer, screen_peers};
use std::path::{self, Path};
use std::rc::Rc;

/// Returns the words with which an operator finds this process.
pub fn process_label(address: &str, data: &Path) -> String {
    let data = path::absolute(data).unwrap_or_else(|_| data.to_owned());
    one_line(&format!("process {} ({address}, {})", std::process::id(), data.display()))
}

struct ReplicaScreen {
    cluster: ClusterId,
    journal: JournalId,
    guard: Rc<IdentityGuard<SecureRuntime>>,
}

/// Begins to screen the peers of a transport whose tasks have not run yet.
pub fn screen_replicas(
    mesh: &Mesh<SecureRuntime>,
    cluster: ClusterId,
    journal: JournalId,
    guard: Rc<IdentityGuard<SecureRuntime>>,
    label: String,
) {
    screen_peers(mesh, label, Rc::new(ReplicaScreen { cluster, journal, guard }));
}

impl ReplicaScreen {
    /// Returns a line for each journal that this replica has or has recorded.
    fn journals(&self) -> impl Iterator<Item = String> {
        PeerSet::first(MAX_NODES)
            .iter()
            .filter_map(|node| Some(format!("{} {}\n", node.0, self.guard.journal_of(node)?)))
    }

    fn is_stranger(&self, claim: &str) -> bool {
        self.journals().all(|journal| claim.split_inclusive('\n').all(|stated| stated != journal))
    }
}

impl PeerScreen for ReplicaScreen {
    fn claim(&self) -> String {
        self.journals().chain([self.guard.claim().to_string()]).collect()
    }

    fn judge(&self, peer: &ScreenedPeer<'_>) -> PeerVerdict {
        let node = peer.hello.from;
        let claim = IdentityClaim::parse(peer.claim).unwrap_or_else(IdentityClaim::unstated);
        let own = self.guard.lineage();
        if peer.hello.cluster != self.cluster {
            // The transport refuses any other cluster for its id.
            let is_kindred =
                own.founding().overlaps(claim.lineage.founding()) && !own.has_same_restore(&claim.lineage);
            return if is_kindred {
                self.guard.refuse_generation(node, None, &claim.lineage)
            } else {
                PeerVerdict::Accept
            };
        }
        if !self.journal.may_follow(peer.journals.recorded) {
            if own.is_formed && self.is_stranger(peer.claim) {
                return PeerVerdict::Refuse(format!(
                    "replica {} is refused, because it belongs to another installation that has had this address: check \
                     which of the two the clients use",
                    node.0
                ));
            }
            self.guard.note_objection(&claim);
            return PeerVerdict::Accept;
        }
        let verdict = self.guard.judge(node, &claim);
        // The transport is about to refuse any other journal, or to admit it as a replacement that never votes.
        let is_recorded = self.guard.journal_of(node).is_none_or(|recorded| recorded == peer.journals.own);
        if matches!(verdict, PeerVerdict::Accept) && !peer.journals.is_removed {
            if is_recorded {
                self.guard.merge(node, &claim);
            }
            if peer.journals.own.origin == DeviceOrigin::Replacement {
                self.guard.note_replacement(node);
            }
        }
        verdict
    }

    fn note_namesake(&self, claim: &str) {
        if let Some(claim) = IdentityClaim::parse(claim) {
            self.guard.check_superseded(&claim.lineage);
        }
    }

    fn confirm(&self, peer: &ScreenedPeer<'_>) -> Result<Option<PositionSink>, Refused> {
        self.guard.confirm(peer)
    }
}

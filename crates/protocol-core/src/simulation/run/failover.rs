//! Clients that wait for a failover, in some seeds.
//!
//! A lease that ends too late shows only if one request reaches the new leader and the next the old one, within
//! milliseconds. So these clients offer each write to the other servers again and again, and read from the former
//! server as soon as one has accepted it. The logs stay equal meanwhile, so that any node can win an election.

use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::Nanos;

/// The number of the protocol's timeouts after which a write goes to the usual server after all.
const PATIENCE: u64 = 3;
/// The number of attempts of a client within such a timeout.
const ATTEMPTS: u64 = 48;

/// What all clients know about the servers that accept writes.
pub(super) struct FailoverWatch {
    timeout: Nanos,
    present: Option<NodeId>,
    former: Option<NodeId>,
}

impl FailoverWatch {
    pub(super) fn new(timeout: Nanos) -> Self {
        FailoverWatch { timeout, present: None, former: None }
    }

    pub(super) fn written(&mut self, server: NodeId) {
        if self.present != Some(server) {
            self.former = self.present.replace(server);
        }
    }

    /// Returns the server at which a read begins.
    pub(super) fn former(&self) -> Option<NodeId> {
        self.former
    }

    /// Returns the servers for a write that has waited for some time, unless it waits no longer.
    pub(super) fn successors(&self, servers: PeerSet, waited: Nanos) -> Option<PeerSet> {
        Some(servers.without(self.present?))
            .filter(|others| !others.is_empty() && waited < PATIENCE * self.timeout)
    }

    /// Returns the pause between two attempts of a write.
    pub(super) fn pause(&self) -> Nanos {
        self.timeout / ATTEMPTS
    }
}

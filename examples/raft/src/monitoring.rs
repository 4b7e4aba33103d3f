//! What `status`, `/readyz` and `/metrics` report about a node.

use crate::{Raft, RaftRole};
use seedfast::prelude::*;

/// The events of this incarnation.
#[derive(Default)]
pub(crate) struct RaftCounters {
    pub(crate) elections: u64,
    pub(crate) snapshots: u64,
}

impl Raft {
    pub(crate) fn readiness(&self) -> Result<(), String> {
        let state = self.storage.state();
        let lag = self.leader_commit.saturating_sub(state.commit);
        match self.role {
            _ if self.storage.is_behind() => Err("it waits for a checkpoint".into()),
            RaftRole::Leader(_) if state.last_committed().term == state.term => Ok(()),
            RaftRole::Leader(_) => Err("it has not committed an entry of its term yet".into()),
            RaftRole::Follower { leader: Some(_) }
                if lag <= self.max_batch as u64 && self.incoming.is_none() =>
            {
                Ok(())
            }
            RaftRole::Follower { leader: Some(_) } => Err(format!("it is {lag} entries behind the leader")),
            _ => Err("it has no leader".into()),
        }
    }

    pub(crate) fn metrics(&self, metrics: &mut MetricSet) {
        let (state, is_leader) = (self.storage.state(), matches!(self.role, RaftRole::Leader(_)));
        metrics.gauge("raft_is_leader", "Whether this node leads.", is_leader);
        metrics.gauge("raft_term", "The current term.", state.term);
        metrics.gauge("raft_commit_index", "The index of the last committed entry.", state.commit);
        metrics.gauge("raft_keys", "The number of keys.", state.store.keys);
        metrics.gauge(
            "raft_capacity_keys",
            "The number of keys from which new ones are refused.",
            state.store.capacity(),
        );
        metrics.counter(
            "raft_elections_total",
            "Elections that this node has begun.",
            self.counters.elections,
        );
        metrics.counter(
            "raft_snapshots_total",
            "Snapshots that this node has received.",
            self.counters.snapshots,
        );
        if let RaftRole::Leader(leader) = &self.role {
            for (node, follower) in &leader.progress {
                let lag = state.last().index - follower.matched;
                metrics
                    .gauge("raft_lag_entries", "Entries that a node has not acknowledged.", lag)
                    .label("peer", node.0);
            }
        }
    }
}

//! The status of a replica as one JSON document.

use super::{Monitor, MonitorState};
use crate::admin::STARTING;
use crate::roster::{MemberDocument, StatusDocument};
use seedfast_core::NodeId;
use seedfast_core::runtime::Runtime;
use seedfast_core::transport::VERSION;
use serde_json::json;

impl Monitor {
    /// Returns the reply to `SEEDFAST JSON`.
    pub(super) fn document(&self) -> Result<String, String> {
        let MonitorState { runtime, shared, mesh, identity, roster, .. } = &*self.0;
        let (status, members) = shared.status().zip(shared.members()).ok_or(STARTING)?;
        let member = |node: NodeId| {
            let (found, votes) = (roster.find(&members, node), members.voters.contains(node));
            MemberDocument {
                id: node.0,
                peers: found.as_ref().map(|found| found.peers.to_string()),
                clients: found.as_ref().map(|found| found.clients.to_string()),
                votes,
                protocol: if node == identity.node { Some(VERSION) } else { mesh.version_of(node) },
                replaces: members.replaced.filter(|_| !votes).map(|old| old.0),
                connected: mesh.connected_peers().with(identity.node).contains(node),
            }
        };
        let role = match status.leads {
            _ if self.is_removed() => "removed",
            Some(_) => "leader",
            None if members.voters.contains(identity.node) && !status.amnesiac => "follower",
            None => "learner",
        };
        let (keys, bytes) = shared.store(|store| (store.len(), store.bytes()));
        let document = StatusDocument {
            version: env!("CARGO_PKG_VERSION").into(),
            cluster: format!("{:032x}", identity.cluster.0),
            name: identity.name.clone(),
            journal_bytes: identity.size,
            node: identity.node.0,
            role: role.into(),
            leader: status.leader.map(|leader| leader.0),
            configuration: members.epoch,
            members: members.all().iter().map(member).collect(),
            removed: members.retired.iter().map(|node| node.0).collect(),
            replica: json!({
                "promised": status.promised.to_string(),
                "decided": status.decided.0,
                "applied": status.applied.0,
                "snapshot": status.snapshot.0,
                "digest": format!("{:016x}", status.digest),
                "log_used_bytes": status.log_used,
                "log_bytes": status.log_bytes,
                "keys": keys,
                "stored_bytes": bytes,
                "priority": status.steering.priority,
                "drained": status.steering.is_drained,
                "lease": shared.has_lease(runtime.now()),
            }),
        };
        Ok(serde_json::to_string_pretty(&document).expect("all keys are strings"))
    }
}

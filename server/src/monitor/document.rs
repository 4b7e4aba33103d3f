//! The status of a replica as one JSON document.

use super::{Monitor, alarms};
use crate::admin::STARTING;
use crate::roster::{GroupDocument, MemberDocument, StatusDocument};
use crate::shared_replica::SharedReplica;
use crate::unfinished;
use seedfast_core::NodeId;
use seedfast_core::paxos::NEWEST_VERSION;
use seedfast_core::runtime::Runtime;
use seedfast_kv::slot_map::GroupSlots;
use serde_json::json;

impl Monitor {
    /// Returns the reply to `SEEDFAST JSON`.
    pub(super) fn document(&self) -> Result<String, String> {
        if let Some(why) = self.host.guard.obstacle() {
            return Err([vec![why], self.warnings()].concat().join("; "));
        }
        let Monitor { replicas, identity, .. } = self;
        let groups = replicas
            .iter()
            .zip(identity.slot_map().iter())
            .map(|(replica, slots)| self.group(replica, slots));
        let mut document = StatusDocument {
            build: env!("CARGO_PKG_VERSION").into(),
            cluster: format!("{:032x}", identity.cluster.0),
            name: identity.name.clone(),
            machine: identity.machine.clone(),
            legacy: identity.legacy,
            journal_bytes: identity.size,
            node: identity.node.0,
            groups: groups.collect::<Option<_>>().ok_or(STARTING)?,
            flags: self.flags.clone(),
            unfinished: Vec::new(),
            warnings: self.warnings(),
        };
        document.unfinished = unfinished::find(&document.progress());
        Ok(serde_json::to_string_pretty(&document).expect("all keys are strings"))
    }

    fn group(&self, shared: &SharedReplica, GroupSlots { id, slots }: GroupSlots) -> Option<GroupDocument> {
        let Monitor { host, identity, roster, .. } = self;
        let (runtime, mesh) = (host.runtime(), &host.mesh);
        let (replica, status, members) = (shared.get(), shared.status()?, shared.members()?);
        let member = |node: NodeId| {
            let (found, is_voter) = (roster.find(&members, node), members.voters.contains(node));
            let is_replacement =
                if node == identity.node { status.amnesiac } else { mesh.replacements().contains(node) };
            MemberDocument {
                id: node.0,
                peers: found.as_ref().map(|found| found.peers.to_string()),
                clients: found.as_ref().map(|found| found.clients.to_string()),
                votes: is_voter && !is_replacement,
                supports: if node == identity.node { Some(NEWEST_VERSION) } else { replica.version_of(node) },
                replaces: members.replaced.filter(|_| !is_voter).map(|old| old.0),
                connected: roster.connected().with(identity.node).contains(node),
                learns_only: is_voter && is_replacement,
                inbound: mesh.connected_peers().with(identity.node).contains(node),
                responds: shared.responds(node, runtime.now()).filter(|_| !is_replacement),
                listens: roster.listens(node).map(|address| address.to_string()),
            }
        };
        let role = match status.leads {
            _ if mesh.is_removed() || members.retired.contains(identity.node) => "removed",
            Some(_) => "leader",
            None if members.voters.contains(identity.node) && !status.amnesiac => "follower",
            None => "learner",
        };
        let (keys, bytes) = shared.store(|store| (store.len(), store.bytes()));
        Some(GroupDocument {
            id: id.0,
            slots: (slots.start, slots.end - 1),
            // A group that has applied nothing yet must not look like one that an upgrade has left out.
            version: replica.version().max(identity.version),
            role: role.into(),
            leader: status.leader.map(|leader| leader.0),
            configuration: members.epoch,
            members: members.all().iter().map(member).collect(),
            removed: members.retired.iter().map(|node| node.0).collect(),
            alarms: alarms::raised(shared),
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
                "state_bytes": replica.quota().map(|quota| quota.used),
                "state_bytes_limit": replica.quota().map(|quota| quota.limit),
                "priority": status.steering.priority,
                "drained": status.steering.is_drained,
                "lease": replica.has_lease(runtime.now()),
                "foreign_frames": replica.foreign_frames(),
            }),
        })
    }
}

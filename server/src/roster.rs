//! The members of a running cluster with their addresses, and the status document that operators' tools read.

use crate::cluster::{self, ClusterMember};
use seedfast_core::NodeId;
use seedfast_core::paxos::Members;
use seedfast_kv::server::Member;
use serde::{Deserialize, Serialize};

/// The addresses on the command line. They take precedence over those in the log, so that a replica can move.
#[derive(Clone)]
pub(crate) struct Roster(pub(crate) Vec<ClusterMember>);

impl Roster {
    /// Returns the addresses of `node`.
    pub(crate) fn find(&self, members: &Members, node: NodeId) -> Option<ClusterMember> {
        let given = self.0.iter().find(|member| member.node == node).cloned();
        given.or_else(|| {
            cluster::replica(&format!("{}={}", node.0, members.addresses.get(&node)?.replace('#', "/"))).ok()
        })
    }

    /// Returns the voters and the learner.
    pub(crate) fn list(&self, members: &Members) -> Vec<ClusterMember> {
        members.all().iter().filter_map(|node| self.find(members, node)).collect()
    }
}

/// Returns the addresses of a new member as the log stores them. The transport ignores what follows the `#`.
pub(crate) fn stored(member: &ClusterMember) -> String {
    format!("{}#{}", member.peers, member.clients)
}

/// Returns a member as clients see it.
pub(crate) fn for_clients(member: &ClusterMember) -> Member {
    let ClusterMember { node, peers, clients } = member;
    Member { node: *node, host: clients.host.clone(), port: clients.port, peer_port: peers.port }
}

/// What `SEEDFAST JSON` and `seedfast-kv status` print. `docs/server.md` describes the fields.
#[derive(Serialize, Deserialize)]
pub(crate) struct StatusDocument {
    pub(crate) build: String,
    pub(crate) cluster: String,
    pub(crate) name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) machine: Option<String>,
    /// Whether release 0.1.0 created the cluster, which a new member needs to apply its log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) legacy: bool,
    pub(crate) journal_bytes: u64,
    pub(crate) node: u8,
    pub(crate) groups: Vec<GroupDocument>,
}

/// One group in a [`StatusDocument`].
#[derive(Serialize, Deserialize)]
pub(crate) struct GroupDocument {
    pub(crate) id: u32,
    pub(crate) slots: (u16, u16),
    pub(crate) version: u8,
    pub(crate) role: String,
    pub(crate) leader: Option<u8>,
    pub(crate) configuration: u32,
    pub(crate) members: Vec<MemberDocument>,
    pub(crate) removed: Vec<u8>,
    pub(crate) replica: serde_json::Value,
}

/// One member in a [`GroupDocument`].
#[derive(Serialize, Deserialize)]
pub(crate) struct MemberDocument {
    pub(crate) id: u8,
    pub(crate) peers: Option<String>,
    pub(crate) clients: Option<String>,
    pub(crate) votes: bool,
    pub(crate) replaces: Option<u8>,
    pub(crate) connected: bool,
    pub(crate) supports: Option<u8>,
}

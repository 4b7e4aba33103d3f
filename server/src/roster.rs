//! The members of a running cluster with their addresses, and the status document that operators' tools read.

use crate::cluster::{self, ClusterMember, HostPort};
use crate::security::SecureRuntime;
use crate::unfinished::{GroupProgress, UnfinishedChange};
use seedfast_core::id::MAX_NODES;
use seedfast_core::paxos::Members;
use seedfast_core::transport::MeshView;
use seedfast_core::{NodeId, PeerSet};
use seedfast_kv::server::Member;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

/// The addresses of the members. So that a replica can move, those that it announces take precedence over those on the
/// command line, and these over those in the log.
#[derive(Clone)]
pub(crate) struct Roster {
    given: Rc<[ClusterMember]>,
    pub(crate) mesh: Rc<MeshView<SecureRuntime>>,
}

impl Roster {
    pub(crate) fn new(given: &[ClusterMember], mesh: MeshView<SecureRuntime>) -> Self {
        Roster { given: given.into(), mesh: Rc::new(mesh) }
    }

    /// The addresses on the command line.
    pub(crate) fn given(&self) -> &[ClusterMember] {
        &self.given
    }

    /// Returns the addresses of `node`.
    pub(crate) fn find(&self, members: &Members, node: NodeId) -> Option<ClusterMember> {
        let parse = |text: &str| cluster::replica(&format!("{}={}", node.0, text.replace('#', "/"))).ok();
        let announced = self.mesh.announcement(node).and_then(|text| parse(text.rsplit_once('#')?.0));
        let given = || self.given.iter().find(|member| member.node == node).cloned();
        announced.or_else(given).or_else(|| parse(members.addresses.get(&node)?))
    }

    /// Returns the voters and the learner.
    pub(crate) fn list(&self, members: &Members) -> Vec<ClusterMember> {
        members.all().iter().filter_map(|node| self.find(members, node)).collect()
    }

    /// Returns where a peer listens for clients, if it has announced that this is not its address for them.
    pub(crate) fn listens(&self, node: NodeId) -> Option<HostPort> {
        self.mesh.announcement(node)?.rsplit_once('#')?.1.parse().ok()
    }

    /// The peers with open streams in both directions.
    pub(crate) fn connected(&self) -> PeerSet {
        self.mesh.connected_peers().and(self.mesh.reached_peers())
    }
}

/// Returns what a replica announces to its peers: `PEERS#CLIENTS#LISTEN`, or nothing. The first two are empty unless it
/// has moved, because peers may reach it through addresses of their own, such as those of proxies.
pub(crate) fn announcement(me: &ClusterMember, has_moved: bool, listen: Option<&HostPort>) -> String {
    let listen = listen.map(|listen| match listen.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
        true => HostPort { host: me.peers.host.clone(), port: listen.port },
        false => listen.clone(),
    });
    let listen = listen.filter(|listen| *listen != me.clients).map(|listen| listen.to_string());
    match (has_moved, listen) {
        (true, listen) => format!("{}#{}", stored(me), listen.unwrap_or_default()),
        (false, listen) => listen.map(|listen| format!("##{listen}")).unwrap_or_default(),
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

/// What `SEEDFAST JSON` and `seedfast-kv status` print.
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
    /// The flags of `serve` that every replica needs.
    pub(crate) flags: Vec<String>,
    /// The upgrades, additions and removals that some groups still lack.
    pub(crate) unfinished: Vec<UnfinishedChange>,
    /// The warnings about connections and certificates.
    pub(crate) warnings: Vec<String>,
}

impl StatusDocument {
    pub(crate) fn progress(&self) -> Vec<GroupProgress> {
        let node = |id: u8| (usize::from(id) < MAX_NODES).then_some(NodeId(id));
        let progress = |group: &GroupDocument| {
            let learner = group.members.iter().find(|member| member.is_learner());
            GroupProgress {
                id: group.id,
                version: group.version,
                members: group.members.iter().filter_map(|member| node(member.id)).collect(),
                learner: learner.and_then(|learner| node(learner.id)),
                replaced: learner.and_then(|learner| node(learner.replaces?)),
                removed: group.removed.iter().copied().filter_map(node).collect(),
            }
        };
        self.groups.iter().map(progress).collect()
    }
}

/// One group in a [`StatusDocument`].
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct GroupDocument {
    pub(crate) id: u32,
    pub(crate) slots: (u16, u16),
    pub(crate) version: u8,
    /// The role of this replica: `leader`, `follower`, `learner` or `removed`.
    pub(crate) role: String,
    pub(crate) leader: Option<u8>,
    pub(crate) configuration: u32,
    pub(crate) members: Vec<MemberDocument>,
    pub(crate) removed: Vec<u8>,
    /// The sentences of the alarms that are raised, by name.
    pub(crate) alarms: BTreeMap<String, String>,
    /// The progress of this replica.
    pub(crate) replica: serde_json::Value,
}

impl GroupDocument {
    pub(crate) fn member(&self, id: u8) -> Option<&MemberDocument> {
        self.members.iter().find(|member| member.id == id)
    }
}

/// One member in a [`GroupDocument`], as this replica sees it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct MemberDocument {
    pub(crate) id: u8,
    pub(crate) peers: Option<String>,
    pub(crate) clients: Option<String>,
    /// False for a learner, and for a member with `learns_only`.
    pub(crate) votes: bool,
    /// The voter that this learner replaces.
    pub(crate) replaces: Option<u8>,
    /// Whether connections are open in both directions.
    pub(crate) connected: bool,
    /// The newest version that the member's build supports.
    pub(crate) supports: Option<u8>,
    /// Whether the member last connected with a replacement directory.
    pub(crate) learns_only: bool,
    /// Whether the member's connection to this replica is open.
    pub(crate) inbound: bool,
    /// At the leader, whether this voter has replied in the last two seconds.
    pub(crate) responds: Option<bool>,
    /// Where the member listens for clients, if that differs from `clients`. The tools try it if `clients` does not reply.
    pub(crate) listens: Option<String>,
}

impl MemberDocument {
    /// Whether the member is being added.
    pub(crate) fn is_learner(&self) -> bool {
        !self.votes && !self.learns_only
    }

    /// Returns the member as it is written in `--cluster`.
    pub(crate) fn entry(&self) -> Option<String> {
        Some(format!("{}={}/{}", self.id, self.peers.as_ref()?, self.clients.as_ref()?))
    }

    pub(crate) fn addresses(&self) -> Option<ClusterMember> {
        cluster::replica(&self.entry()?).ok()
    }
}

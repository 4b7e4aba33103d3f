//! The commands that messages advise for a replica whose data directory is lost, filled in as far as they are known.

use crate::cluster::{Cluster, ClusterMember};
use crate::identity::{DirectoryIdentity, StorageKind};
use crate::size;
use seedfast_core::id::MAX_NODES;
use seedfast_core::paxos::NEWEST_VERSION;
use seedfast_core::{NodeId, PeerSet};
pub(crate) use seedfast_node::shell::quoted;

/// What a replica has of its cluster when it gives advice.
pub(crate) struct RepairAdvice<'a> {
    pub(crate) identity: &'a DirectoryIdentity,
    /// The members whose addresses are known.
    pub(crate) members: Vec<ClusterMember>,
    /// Further ids that are or were in use.
    pub(crate) used: PeerSet,
    /// The replicas that were found running, or `None` before any connection.
    pub(crate) running: Option<PeerSet>,
    /// The flags with which a tool is admitted, each after a space.
    pub(crate) access: String,
}

impl RepairAdvice<'_> {
    /// Returns what to run, in an empty directory `data`, for `node`, which has lost its own.
    pub(crate) fn for_lost(&self, node: NodeId, data: &str) -> String {
        let replace = self.join(&format!("replace {}", node.0), node, data);
        let listed: PeerSet = self.members.iter().map(|member| member.node).collect();
        let format = format_replacement(self.identity, &self.identity.members, node, data);
        match (format, self.running) {
            (Some(_), None) => {
                format!(
                    "run `{replace}`, or, without a majority, `format --replacement` for a replica that never votes"
                )
            }
            (Some(format), Some(running)) if running.without(node).len() < listed.majority() => {
                format!(
                    "run `{format}` for a replica that never votes, or, once a majority runs, `{replace}`"
                )
            }
            _ => format!("run `{replace}`"),
        }
    }

    /// Returns the command `member VERB` for a new replica at the addresses of `node`.
    pub(crate) fn join(&self, verb: &str, node: NodeId, data: &str) -> String {
        let RepairAdvice { identity, members, used, running, access } = self;
        let running = running.unwrap_or(PeerSet::EMPTY);
        let ids = members.iter().map(|member| member.node).chain(used.iter()).chain(running.iter());
        let id = ids.map(|id| usize::from(id.0) + 1).max().filter(|id| *id < MAX_NODES);
        let id = id.map_or("NEW-ID".into(), |id| id.to_string());
        let own = members.iter().find(|member| member.node == node);
        let own = own.map_or("HOST:PORT".into(), |own| format!("{}/{}", own.peers, own.clients));
        // If only replicas with unknown addresses were found, the known ones are probably gone.
        let may_run = |other: NodeId| other != node && (running.is_empty() || running.contains(other));
        let server = members.iter().find(|member| may_run(member.node));
        let server = server.map_or("HOST:PORT".into(), |server| server.clients.to_string());
        let media = if identity.media == StorageKind::Nvm { " --nvm" } else { "" };
        format!(
            "{} member {verb} {id}={own} --data {}{media} --server {server}{access}",
            identity.program(),
            quoted(data)
        )
    }
}

/// Returns the command that formats a replacement for `node`. `format` derives the cluster's ID from its founders, so
/// there is one only for them, and with their list. The only founder has no peer to learn from.
pub(crate) fn format_replacement(
    identity: &DirectoryIdentity,
    cluster: &Cluster,
    node: NodeId,
    data: &str,
) -> Option<String> {
    if identity.joined || cluster.replicas.len() == 1 || cluster.replica(node).is_err() {
        return None;
    }
    let name = identity.name.as_ref().map_or(String::new(), |name| format!(" --name {name}"));
    let groups = if identity.groups > 1 { format!(" --groups {}", identity.groups) } else { String::new() };
    let version = if identity.version < NEWEST_VERSION {
        format!(" --compatible {}", identity.version)
    } else {
        String::new()
    };
    let legacy = if identity.legacy { " --legacy" } else { "" };
    let media = if identity.media == StorageKind::Nvm { " --nvm" } else { "" };
    Some(format!(
        "{} format --replacement --id {}{name} --cluster {cluster} --size {}{groups}{version}{legacy}{media} --data {}",
        identity.program(),
        node.0,
        size::print(identity.size),
        quoted(data)
    ))
}

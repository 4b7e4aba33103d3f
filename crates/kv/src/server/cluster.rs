//! `CLUSTER`: the leader of a group is the master of its slots.
//!
//! In Redis a node is either a master or a replica, and client libraries store one role for each. So only the nodes
//! that lead no group are listed as replicas, although all nodes replicate all groups.
//!
//! While no leader is known, `SLOTS`, `SHARDS` and `NODES` return the previous one, because some client libraries fail
//! instead of retrying if no node serves a slot. Everything else depends on the leader that is known now: `INFO`
//! reports that the cluster is down, and commands are refused.

use super::service::{Member, RespService};
use crate::resp::slot::SLOTS;
use crate::resp::{Args, ReplyWriter, slot_of};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Write;
use core::ops::Range;
use seedfast_core::{NodeId, PeerSet};

/// The number of hexadecimal digits in a node ID.
const NAME: usize = 40;

/// Returns the node ID for `CLUSTER` commands: 32 digits of the cluster, then 8 of the node.
pub fn name(service: &RespService, node: NodeId) -> String {
    let mut name = String::with_capacity(NAME);
    let _ = write!(name, "{:032x}{:08x}", service.settings().cluster.0, node.0);
    name
}

/// The roles of the nodes.
struct Topology {
    /// The slots of each group that has had a leader, and that leader.
    ranges: Vec<(Range<u16>, Member)>,
    members: Vec<Member>,
}

impl Topology {
    fn of(service: &RespService) -> Self {
        let ranges = service
            .settings()
            .groups
            .iter()
            .filter_map(|group| Some((group.slots, service.last_leader(group.id)?)));
        Topology { ranges: ranges.collect(), members: service.members() }
    }

    fn slots_of(&self, node: NodeId) -> impl Iterator<Item = &Range<u16>> {
        self.ranges.iter().filter(move |(_, leader)| leader.node == node).map(|(slots, _)| slots)
    }

    fn is_master(&self, node: NodeId) -> bool {
        self.slots_of(node).next().is_some()
    }

    /// The master of the shard that a node is listed in. A replica can have only one, so that is the first.
    fn master_of(&self, node: NodeId) -> Option<NodeId> {
        if self.is_master(node) { Some(node) } else { self.ranges.first().map(|(_, leader)| leader.node) }
    }
}

/// The subcommands, each with a one-sentence summary.
pub(super) const HELP: [(&str, &str); 7] = [
    ("INFO", "Returns whether a leader is known."),
    ("KEYSLOT <key>", "Returns the slot of a key."),
    ("MYID", "Returns the name of this node."),
    ("MYSHARDID", "Returns the name of this node's shard."),
    ("NODES", "Returns a line for each node."),
    ("SHARDS", "Returns each master with its slots and its replicas."),
    ("SLOTS", "Returns the slots of each group, its leader, and the replicas."),
];

/// Replies to `CLUSTER`. Returns an error if no subcommand has this name and number of arguments.
pub(super) fn answer(service: &RespService, args: Args<'_>, out: &mut ReplyWriter<'_>) -> Result<(), ()> {
    let is = |name: &str, words: usize| {
        args.get(1).eq_ignore_ascii_case(name.as_bytes()) && args.len() == words + 2
    };
    let me = service.settings().node;
    if is("KEYSLOT", 1) {
        out.integer(slot_of(args.get(2)).into());
    } else if is("MYID", 0) {
        out.bulk(name(service, me).as_bytes());
    } else if is("MYSHARDID", 0) {
        let mut shard = String::new();
        let lowest = Topology::of(service).slots_of(me).next().map_or(0, |slots| slots.start);
        let _ = write!(shard, "{:032x}{:08x}", service.settings().cluster.0, u32::MAX - u32::from(lowest));
        out.bulk(shard.as_bytes());
    } else if is("SLOTS", 0) {
        slots(service, out);
    } else if is("SHARDS", 0) {
        shards(service, out);
    } else if is("NODES", 0) {
        out.text(&nodes(service));
    } else if is("INFO", 0) {
        out.text(&info(service));
    } else {
        return Err(());
    }
    Ok(())
}

fn bounds(slots: &Range<u16>, out: &mut ReplyWriter<'_>) {
    out.integer(slots.start.into());
    out.integer(i64::from(slots.end) - 1);
}

fn slots(service: &RespService, out: &mut ReplyWriter<'_>) {
    let topology = Topology::of(service);
    let replicas = || topology.members.iter().filter(|member| !topology.is_master(member.node));
    out.array(topology.ranges.len());
    for (slots, leader) in &topology.ranges {
        out.array(3 + replicas().count());
        bounds(slots, out);
        for member in [leader].into_iter().chain(replicas()) {
            out.array(4);
            out.bulk(member.host.as_bytes());
            out.integer(member.port.into());
            out.bulk(name(service, member.node).as_bytes());
            out.map(0);
        }
    }
}

fn shards(service: &RespService, out: &mut ReplyWriter<'_>) {
    let topology = Topology::of(service);
    let masters: BTreeSet<_> =
        topology.members.iter().map(|member| topology.master_of(member.node)).collect();
    out.array(masters.len());
    masters.into_iter().for_each(|master| shard(service, &topology, master, out));
}

fn shard(service: &RespService, topology: &Topology, master: Option<NodeId>, out: &mut ReplyWriter<'_>) {
    let ranges = || master.into_iter().flat_map(|master| topology.slots_of(master));
    out.map(2);
    out.bulk(b"slots");
    out.array(2 * ranges().count());
    ranges().for_each(|slots| bounds(slots, out));
    let members = || topology.members.iter().filter(|member| topology.master_of(member.node) == master);
    out.bulk(b"nodes");
    out.array(members().count());
    for member in members() {
        let role = if master == Some(member.node) { "master" } else { "replica" };
        out.map(7);
        out.bulk(b"id");
        out.bulk(name(service, member.node).as_bytes());
        out.bulk(b"port");
        out.integer(member.port.into());
        for field in ["ip", "endpoint"] {
            out.bulk(field.as_bytes());
            out.bulk(member.host.as_bytes());
        }
        out.bulk(b"role");
        out.bulk(role.as_bytes());
        out.bulk(b"replication-offset");
        out.integer(0);
        // This node knows which node leads, but not which nodes are running.
        out.bulk(b"health");
        out.bulk(b"online");
    }
}

fn nodes(service: &RespService) -> String {
    let topology = Topology::of(service);
    let mut text = String::new();
    for member in &topology.members {
        let Member { node, host, port, peer_port } = member;
        let myself = if *node == service.settings().node { "myself," } else { "" };
        let _ = write!(text, "{} {host}:{port}@{peer_port} {myself}", name(service, *node));
        let _ = match topology.master_of(*node) {
            Some(master) if master == *node => write!(text, "master -"),
            Some(master) => write!(text, "slave {}", name(service, master)),
            None => write!(text, "slave -"),
        };
        text.push_str(" 0 0 0 connected");
        for slots in topology.slots_of(*node) {
            let _ = write!(text, " {}-{}", slots.start, slots.end - 1);
        }
        text.push('\n');
    }
    text
}

fn info(service: &RespService) -> String {
    let led = || {
        service
            .settings()
            .groups
            .iter()
            .filter_map(|group| Some((group.slots.len(), service.leader(group.id)?)))
    };
    let (slots, masters): (usize, PeerSet) =
        (led().map(|(slots, _)| slots).sum(), led().map(|(_, node)| node).collect());
    let state = if slots == usize::from(SLOTS) { "ok" } else { "fail" };
    let mut text = String::new();
    let _ = write!(
        text,
        "cluster_state:{state}\r\ncluster_slots_assigned:{slots}\r\ncluster_slots_ok:{slots}\r\n\
         cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:{}\r\ncluster_size:{}\r\n\
         cluster_current_epoch:0\r\ncluster_my_epoch:0\r\n",
        service.members().len(),
        masters.len(),
    );
    text
}

//! Which disks of a cluster damage may strike. The world's own minority is one of all nodes, including the clients.

use crate::cluster::Cluster;
use crate::kernel::{NodeSetup, ProgramRole};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::{Atlas, Disk, Fault, Schedule};
use std::cell::Cell;

/// The number of servers from which one is a minority.
const SMALLEST_GROUP: usize = 3;

/// Whether a schedule can change or hide what a disk has stored.
pub(crate) fn has_damage(schedule: &Schedule) -> bool {
    let damages = |disk: &Disk| disk.lost_write > 0 || disk.misdirected > 0;
    damages(&schedule.disk)
        || schedule.has_fault(&|fault| match fault {
            Fault::Rot { .. }
            | Fault::Unreadable { .. }
            | Fault::LoseWrite { .. }
            | Fault::Misdirect { .. } => true,
            Fault::DiskDegrade { disk, .. } => damages(disk),
            _ => false,
        })
}

/// Keeps the damage of one run to a minority of each group of servers that may hold copies of the same data.
#[derive(Default)]
pub(crate) struct DamageQuota {
    /// The groups, each with the maximum number of its members that are struck.
    groups: Vec<(PeerSet, usize)>,
    struck: Cell<PeerSet>,
}

impl DamageQuota {
    pub(crate) fn new(cluster: &Cluster, nodes: &[NodeSetup], atlas: Atlas) -> Self {
        let mut quota = DamageQuota::default();
        if atlas != Atlas::Minority {
            return quota;
        }
        let mut others = PeerSet::default();
        for server in cluster.programs.iter().filter(|program| program.role == ProgramRole::Server) {
            let present = cluster.nodes().zip(nodes).filter(|(_, setup)| setup.launch.is_some());
            let own = present.filter(|((program, _), _)| program.name == server.name);
            let instances: PeerSet = own.map(|(_, setup)| NodeId(setup.node)).collect();
            if instances.len() >= SMALLEST_GROUP {
                quota.groups.push((instances, instances.len() - instances.majority()));
            } else {
                others = instances.iter().fold(others, PeerSet::with);
            }
        }
        // A primary and its two replicas are often two programs. A second victim could be the twin of the first.
        quota.groups.push((others, usize::from(others.len() >= SMALLEST_GROUP)));
        quota
    }

    pub(crate) fn has_struck(&self, node: NodeId) -> bool {
        self.struck.get().contains(node)
    }

    /// Like [`admit`](Self::admit), for a file that a rule names. It may also be that of one of fewer than three servers.
    pub(crate) fn admit_to_file(&self, node: NodeId) -> bool {
        self.groups.iter().any(|(members, most)| *most == 0 && members.contains(node)) || self.admit(node)
    }

    /// Returns whether damage may strike a node, which then counts as struck.
    pub(crate) fn admit(&self, node: NodeId) -> bool {
        let struck = self.struck.get().with(node);
        let fits = self.groups.iter().all(|(members, most)| members.and(struck).len() <= *most);
        if fits {
            self.struck.set(struck);
        }
        fits
    }
}

//! What a protocol states about the faults that it tolerates (`docs/protocols/assumptions.md`).
//!
//! Seeds draw their faults from these statements. During a run, `budget` withholds each fault that would exceed them, and
//! reports the impaired nodes to the judges. So no shrunk, varied or edited plan can leave the assumptions.

pub(crate) mod budget;
mod cluster;
pub(crate) mod declared;

pub use cluster::{ClusterAssumption, MAX_USUAL_UPTIME};

use crate::sampler::generic::FaultFamily;
use seedfast_boundary::PeerSet;
use seedfast_sim::Impairment;

/// How many nodes a kind of fault may affect at once.
///
/// ```
/// # use seedfast_harness::assumptions::NodeLimit;
/// let of_raft = NodeLimit::Minority;
/// let of_a_primary_with_one_backup = NodeLimit::AtMost(1);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeLimit {
    /// Fewer than half of the nodes of each type.
    Minority,
    /// This many nodes of any type.
    AtMost(u8),
}

impl NodeLimit {
    /// Whether these nodes are within it. `groups` are the members of each type; other nodes do not count.
    pub(crate) fn covers(self, nodes: PeerSet, groups: &[PeerSet]) -> bool {
        let mut shares = groups.iter().map(|group| (group.and(nodes).len(), group.len()));
        match self {
            Self::Minority => shares.all(|(affected, all)| 2 * affected < all),
            Self::AtMost(most) => shares.map(|(affected, _)| affected).sum::<usize>() <= most.into(),
        }
    }
}

/// A fault of one node that is never repaired. Clients still reach the node, unless it is down.
///
/// ```
/// # use seedfast_harness::assumptions::LastingFault;
/// // A protocol that cannot detect a hung disk leaves that fault out.
/// let mut tolerated = LastingFault::ALL.to_vec();
/// tolerated.retain(|fault| *fault != LastingFault::HungDisk);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LastingFault {
    /// It crashes, and does not start again.
    Down,
    /// It receives no message of another node.
    CannotReceive,
    /// None of its messages reaches another node.
    CannotSend,
    /// Its link to one other node is cut, in one direction or in both.
    PartialPartition,
    /// Its links have a high latency and a low bandwidth.
    SlowLinks,
    /// Its device is slow.
    SlowDisk,
    /// No operation of its device completes.
    HungDisk,
}

impl LastingFault {
    /// All of the above. A later release adds no fault to this list.
    pub const ALL: &[LastingFault] = {
        use LastingFault::*;
        &[Down, CannotReceive, CannotSend, PartialPartition, SlowLinks, SlowDisk, HungDisk]
    };

    pub(crate) fn of(impairment: Impairment) -> Self {
        match impairment {
            Impairment::Down => Self::Down,
            Impairment::CannotReceive => Self::CannotReceive,
            Impairment::CannotSend => Self::CannotSend,
            Impairment::CannotReceiveFrom(_) | Impairment::CutOffFrom(_) => Self::PartialPartition,
            Impairment::FarAway { .. } => Self::SlowLinks,
            Impairment::DevicesSlow(_) => Self::SlowDisk,
            Impairment::DevicesHang => Self::HungDisk,
        }
    }

    pub(crate) fn family(self) -> FaultFamily {
        match self {
            Self::Down => FaultFamily::Crashes,
            Self::CannotReceive | Self::CannotSend | Self::PartialPartition => FaultFamily::Partitions,
            Self::SlowLinks => FaultFamily::Messages,
            Self::SlowDisk | Self::HungDisk => FaultFamily::SlowDisks,
        }
    }
}

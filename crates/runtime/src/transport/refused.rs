//! Why a connection between replicas is refused or ended.

use super::JournalId;
use super::OLDEST;
use crate::id::{ClusterId, NodeId};
use core::fmt;

/// Why a connection was refused or ended. The node that opened it connects again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refused {
    /// The first bytes are not those of a replica's hello: the other end is probably not a replica.
    NotAPeer,
    /// The hello, a frame's header or a frame fails its checksum: bytes were damaged on their way, or are not from
    /// the sender that the hello named.
    Damaged,
    /// The two ends have no version in common.
    Version {
        /// The oldest and the newest version of the other end.
        theirs: (u16, u16),
        /// The oldest and the newest version of this end.
        ours: (u16, u16),
    },
    /// The other end belongs to another cluster.
    Cluster(ClusterId),
    /// The other end intended to reach another node, or is not the node that was expected at its address.
    Node {
        /// This node, or the node that it expected.
        expected: NodeId,
        /// The node that the other end named.
        found: NodeId,
    },
    /// The other end is not among the members that this node has.
    NotAMember(NodeId),
    /// A peer connected with a founding journal other than the recorded one: its journal was reformatted, and its
    /// promises are lost.
    PeerReformatted {
        /// The peer.
        node: NodeId,
        /// The journal that this node has recorded for the peer.
        recorded: JournalId,
        /// The peer's current journal.
        found: JournalId,
    },
    /// A peer has recorded a journal for this node that is not its current one: see [`Refused::PeerReformatted`].
    SelfReformatted {
        /// The peer.
        by: NodeId,
        /// The journal that the peer has recorded for this node.
        recorded: JournalId,
        /// The journal of this node.
        own: JournalId,
    },
    /// This peer reports that this node was removed from the cluster.
    SelfRemoved(NodeId),
    /// The journal of a peer that connected for the first time could not be recorded in time.
    Unrecorded(NodeId),
    /// What this peer has announced does not fit this node, such as the types of its messages.
    Incompatible(NodeId),
    /// This peer belongs to another installation, generation or history, or two processes run with one id.
    Conflict(NodeId),
    /// A frame is longer than this node accepts.
    Oversize {
        /// Its length in bytes.
        length: u32,
        /// Maximum length in bytes.
        limit: u32,
    },
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refused::NotAPeer => {
                write!(
                    f,
                    "the received bytes are not the hello of a replica; check that the address is a replica's"
                )
            }
            Refused::Damaged => write!(f, "the received bytes fail their checksum"),
            Refused::Version { theirs: (_, ..OLDEST), .. } => {
                write!(
                    f,
                    "the peer was built with a release before Seedfast 0.1.7: upgrade all nodes to 0.1.7 first"
                )
            }
            Refused::Version { theirs, ours } => write!(
                f,
                "the peer supports versions {} to {} of the transport and this node {} to {}; upgrade the older one",
                theirs.0, theirs.1, ours.0, ours.1
            ),
            Refused::Cluster(cluster) => {
                write!(f, "the peer belongs to cluster {:032x}; check the addresses of both", cluster.0)
            }
            Refused::Node { expected, found } => {
                write!(f, "{found} was named where {expected} was expected; check the list of members")
            }
            Refused::NotAMember(node) => write!(f, "{node} is not a member of this cluster"),
            Refused::PeerReformatted { node, recorded, found } => write!(
                f,
                "{node} has journal {found}, but {recorded} is recorded for it: it was reformatted and has lost its \
                 promises; restore its previous data directory, or replace it by a new member"
            ),
            Refused::SelfReformatted { by, recorded, own } => write!(
                f,
                "{by} has recorded journal {recorded} for this node, which has {own}: this node was reformatted and \
                 has lost its promises; restore its previous data directory, or replace it by a new member"
            ),
            Refused::SelfRemoved(by) => write!(f, "{by} reports that this node was removed from the cluster"),
            Refused::Unrecorded(node) => {
                write!(f, "the journal of {node} could not be recorded in time; check the disk of this node")
            }
            Refused::Incompatible(node) => {
                write!(f, "{node} runs an incompatible program; compare both builds")
            }
            Refused::Conflict(node) => {
                write!(
                    f,
                    "{node} is of another installation, generation or history, or runs twice; see the warnings"
                )
            }
            Refused::Oversize { length, limit } => {
                write!(f, "a frame of {length} bytes is longer than the {limit} that this node takes")
            }
        }
    }
}

impl core::error::Error for Refused {}

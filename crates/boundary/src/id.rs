//! One type for every number that has a meaning.

use core::fmt;

/// The id of a replica among its peers: 0 to 63.
///
/// ```
/// # use seedfast_boundary::*;
/// let leader = NodeId(2);
/// assert_eq!(leader.to_string(), "n2");
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u8);

/// Maximum number of nodes: a [`PeerSet`] has one bit for each.
pub const MAX_NODES: usize = 64;

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A set of nodes.
///
/// ```
/// # use seedfast_boundary::*;
/// let members = PeerSet::first(3);
/// let votes = PeerSet::one(NodeId(0)).with(NodeId(2));
/// assert!(votes.and(members).len() >= members.majority());
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerSet(pub u64);

impl PeerSet {
    /// No node.
    pub const EMPTY: PeerSet = PeerSet(0);

    /// The set of this one node.
    pub const fn one(node: NodeId) -> Self {
        PeerSet::EMPTY.with(node)
    }

    /// Nodes 0 to `count - 1`; `count` is at most 64.
    pub const fn first(count: usize) -> Self {
        if count >= MAX_NODES { PeerSet(u64::MAX) } else { PeerSet((1 << count) - 1) }
    }

    /// `self` and `node`; a number of 64 or more names no node and adds nothing.
    pub const fn with(self, node: NodeId) -> Self {
        if node.0 < 64 { PeerSet(self.0 | 1 << node.0) } else { self }
    }

    /// `self` without `node`.
    pub const fn without(self, node: NodeId) -> Self {
        if node.0 < 64 { PeerSet(self.0 & !(1 << node.0)) } else { self }
    }

    /// The nodes in both sets.
    pub const fn and(self, other: PeerSet) -> Self {
        PeerSet(self.0 & other.0)
    }

    /// The nodes that are in either set.
    pub const fn or(self, other: PeerSet) -> Self {
        PeerSet(self.0 | other.0)
    }

    /// The nodes of this set that are not in the other.
    pub const fn and_not(self, other: PeerSet) -> Self {
        PeerSet(self.0 & !other.0)
    }

    /// Whether `node` is a member.
    pub const fn contains(self, node: NodeId) -> bool {
        node.0 < 64 && self.0 & 1 << node.0 != 0
    }

    /// The number of members.
    pub const fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Whether there is no member.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// More than half of `self`'s members: the size of a majority quorum.
    pub const fn majority(self) -> usize {
        self.len() / 2 + 1
    }

    /// The members in ascending order.
    pub fn iter(self) -> impl Iterator<Item = NodeId> {
        let mut rest = self.0;
        core::iter::from_fn(move || {
            if rest == 0 {
                return None;
            }
            let lowest = rest.trailing_zeros();
            rest &= rest - 1;
            Some(NodeId(lowest as u8))
        })
    }
}

impl FromIterator<NodeId> for PeerSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        nodes.into_iter().fold(PeerSet::EMPTY, PeerSet::with)
    }
}

impl fmt::Debug for PeerSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

/// The id of a replicated group. Several groups can share one transport and one device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(pub u32);

/// The id of a cluster, fixed when the cluster is formatted. It identifies the frames and the devices of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u128);

/// The kind of a message. It is sent beside the frame, so that the simulator can starve one kind without knowledge of
/// the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Kind(pub u8);

/// The id of a timer of one process, which chooses its own small numbers.
///
/// ```
/// # use seedfast_boundary::*;
/// const HEARTBEAT: TimerId = TimerId(0);
/// const ELECTION: TimerId = TimerId(1);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimerId(pub u16);

/// The number of times that a node has been started: 1 for its first run. Whether it can repeat depends on the runtime:
/// see [`Start::incarnation`](crate::Start::incarnation).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Incarnation(pub u32);

/// The id of a device: its index in the list that [`Start`](crate::Start) provides.
///
/// ```
/// # use seedfast_boundary::*;
/// let of_the_log = DeviceId(0); // A node of a `Protocol` has only this one.
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeviceId(pub u8);

/// The id of a storage operation. It contains the incarnation, so that a completion from an earlier incarnation is
/// recognised.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OperationId {
    /// The incarnation that submitted the operation.
    pub incarnation: Incarnation,
    /// Chosen by the process; unique among the operations of that incarnation that are in flight.
    pub number: u32,
}

/// The id of a client's connection to one node, unique within one run of the simulated world or of the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// The id of a client's session, as assigned by the replicated session table; 0 means no session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

impl SessionId {
    /// A request outside any session.
    pub const NONE: SessionId = SessionId(0);
}

/// The kind of an observation ([`Observe`](crate::Output::Observe)). The simulator interprets only the kinds defined
/// here.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObservationKind(pub u8);

impl ObservationKind {
    /// A probe was reached: the bytes are its name in UTF-8. See [`Outbox::sometimes`](crate::Outbox::sometimes).
    pub const PROBE: ObservationKind = ObservationKind(255);
    /// A contract did not hold: the bytes are the broken rule's number and text in UTF-8.
    pub const CONTRACT: ObservationKind = ObservationKind(254);
    /// A line that the process logged, in UTF-8. Traces and pictures show it as text.
    pub const LOG: ObservationKind = ObservationKind(253);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_set_iterates_in_order_and_counts_majorities() {
        let set: PeerSet = [NodeId(4), NodeId(0), NodeId(2)].into_iter().collect();
        assert!(set.iter().eq([NodeId(0), NodeId(2), NodeId(4)]));
        assert_eq!(set.majority(), 2);
        assert_eq!(PeerSet::first(5).majority(), 3);
        assert_eq!(PeerSet::first(4).majority(), 3);
        assert!(!set.without(NodeId(2)).contains(NodeId(2)));
        assert!(!set.contains(NodeId(200)), "a number that no set can hold is no member");
    }
}

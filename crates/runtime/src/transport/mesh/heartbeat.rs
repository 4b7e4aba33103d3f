//! Heartbeats, which show that a peer's thread runs, and with which nodes that peer has contact. The kernel keeps the
//! streams of a process open while it hangs or while a link drops everything, and a protocol may have nothing to send.
//! Heartbeats affect no connection. Like any frame, they state the position of the sender's journal, so that two followers
//! which exchange nothing else still notice if one of them goes back in time.
//!
//! ```text
//! 0 format u8 | 1 the sender's contacts u64, little-endian, with bit N for node N
//! ```
//! Release 0.2.0 sends an empty frame, and ignores the bytes of one that it receives.

use super::state::Peer;
use super::{MeshView, SharedMesh};
use crate::id::{GroupId, Kind, NodeId, PeerSet};
use crate::runtime::Runtime;
use crate::time::Duration;
use crate::transport::Hello;
use core::fmt;

/// The kind and the group of a heartbeat, which no process receives.
pub(super) const HEARTBEAT: (Kind, GroupId) = (Kind(u8::MAX), GroupId(u32::MAX));
/// The first version of the transport that has heartbeats.
const FIRST_VERSION: u16 = 5;
const FORMAT: u8 = 1;

/// The contacts that this node and one peer have exchanged. A node has contact with those to which it is connected in
/// both directions, and that are not silent.
#[derive(Default)]
pub(super) struct ContactReports {
    /// This node's latest contacts; `None` if its host sends no heartbeats, as in seeds.
    own: Option<PeerSet>,
    /// Whether they have been queued for the present stream.
    is_sent: bool,
    /// The contacts in the peer's latest heartbeat; `None` if that states none.
    pub(super) theirs: Option<PeerSet>,
}

/// Two nodes of which at least one has no contact with the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokenLink(NodeId, NodeId);

/// Whether the sender of a hello sends heartbeats, and accepts them.
pub(super) fn is_supported(hello: &Hello) -> bool {
    hello.versions.0 >= FIRST_VERSION
}

fn encode(contacts: PeerSet) -> [u8; 9] {
    let mut frame = [FORMAT; 9];
    frame[1..].copy_from_slice(&contacts.0.to_le_bytes());
    frame
}

/// Returns the contacts in a heartbeat, unless it has none or another format.
pub(super) fn decode(frame: &[u8]) -> Option<PeerSet> {
    Some(PeerSet(u64::from_le_bytes(*frame.strip_prefix(&[FORMAT])?.first_chunk()?)))
}

/// Queues a heartbeat, if the peer's stream is open and takes one.
pub(super) fn send<R: Runtime>(shared: &SharedMesh<R>, position: u64, peer: &mut Peer<R>) {
    let Some(contacts) = peer.contact.reports.own else { return };
    if peer.contact.is_reached && peer.contact.has_heartbeats {
        let frame = encode(contacts);
        let header = shared.seal.header_at(position, HEARTBEAT.0, HEARTBEAT.1, &frame);
        peer.contact.reports.is_sent = peer.outgoing.offer(&header, &frame);
        if let Some(sender) = peer.sender.take() {
            sender.wake();
        }
    }
}

/// Sends a heartbeat to each peer that lacks this node's present contacts, and, if one `is_due`, on each stream that has
/// no other frame waiting. A peer is silent after `limit`.
pub fn send_heartbeats<R: Runtime>(mesh: &MeshView<R>, limit: Duration, is_due: bool) {
    let contacts = mesh.connected_peers().and(mesh.reached_peers()).and_not(silent_peers(mesh, limit));
    let mut state = mesh.0.state.borrow_mut();
    let is_quiet = state.reformatted.is_some() || state.is_muted();
    let position = state.position;
    for peer in state.peers.iter_mut().flatten() {
        let reports = &mut peer.contact.reports;
        let present = (!is_quiet).then_some(contacts);
        reports.is_sent &= reports.own == present;
        reports.own = present;
        if !reports.is_sent || (is_due && peer.outgoing.held() == 0) {
            send(&mesh.0, position, peer);
        }
    }
}

/// Returns the peers that have heartbeats, and from which nothing has arrived for longer than `limit`.
pub fn silent_peers<R: Runtime>(mesh: &MeshView<R>, limit: Duration) -> PeerSet {
    let now = mesh.0.runtime.now().monotonic;
    let state = mesh.0.state.borrow();
    state.peers_with(|peer| peer.contact.has_heartbeats && now > peer.contact.last_received + limit)
}

/// Checks that `needed` of these `nodes` all have contact with each other, according to the heartbeats of the peers among
/// them. A link counts as intact unless one of its ends reports otherwise, so nodes of 0.2.0 block no upgrade.
///
/// # Errors
/// One of the links that prevent that.
pub fn check_links<R: Runtime>(mesh: &MeshView<R>, nodes: PeerSet, needed: usize) -> Result<(), BrokenLink> {
    let state = mesh.0.state.borrow();
    check_reports(nodes, needed, |node| state.peer(node)?.contact.reports.theirs)
}

fn check_reports(
    mut nodes: PeerSet,
    needed: usize,
    contacts: impl Fn(NodeId) -> Option<PeerSet>,
) -> Result<(), BrokenLink> {
    let lacks = |node, other| contacts(node).is_some_and(|contacts| !contacts.contains(other));
    // The search for the largest such set takes exponential time. Leaving out the worst node first errs towards a refusal.
    loop {
        let cut_off_from = |node| -> PeerSet {
            nodes.without(node).iter().filter(|other| lacks(node, *other) || lacks(*other, node)).collect()
        };
        let worst = nodes.iter().max_by_key(|node| cut_off_from(*node).len());
        let Some((node, other)) = worst.and_then(|node| Some((node, cut_off_from(node).iter().next()?)))
        else {
            return Ok(());
        };
        if nodes.len() <= needed {
            return Err(BrokenLink(node.min(other), node.max(other)));
        }
        nodes = nodes.without(node);
    }
}

impl fmt::Display for BrokenLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BrokenLink(NodeId(first), NodeId(second)) = self;
        write!(
            f,
            "the link between node {first} and node {second} is broken: check the network and the logs of both"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks `count` nodes. The first node of each pair reports no contact with the second.
    fn check(count: usize, needed: usize, missing: &[(u8, u8)]) -> Result<(), (u8, u8)> {
        let nodes = PeerSet::first(count);
        let contacts =
            |node: NodeId| Some(nodes.iter().filter(|other| !missing.contains(&(node.0, other.0))).collect());
        check_reports(nodes, needed, contacts).map_err(|BrokenLink(first, second)| (first.0, second.0))
    }

    #[test]
    fn one_end_suffices_to_report_a_link_and_spare_nodes_make_up_for_it() {
        assert_eq!(check(2, 2, &[]), Ok(()));
        assert_eq!([check(2, 2, &[(0, 1)]), check(2, 2, &[(1, 0)])], [Err((0, 1)); 2]);
        assert_eq!(check(4, 3, &[(0, 1), (1, 0)]), Ok(()));
        assert_eq!(check(4, 3, &[(0, 1), (1, 2), (3, 1)]), Ok(()));
        assert_eq!(check(4, 3, &[(0, 1), (2, 3)]), Err((0, 1)));
        assert_eq!(check_reports(PeerSet::first(3), 3, |_| decode(&[])), Ok(()));
    }

    #[test]
    fn format_1_is_pinned_and_others_state_no_contacts() {
        let stored = include_bytes!("../../../tests/fixtures/heartbeat-1");
        let contacts = [0, 2, 63].map(NodeId).into_iter().collect();
        assert_eq!((&encode(contacts), decode(stored)), (stored, Some(contacts)));
        assert_eq!([decode(&[]), decode(&stored[..8]), decode(&[2; 9])], [None; 3]);
    }
}

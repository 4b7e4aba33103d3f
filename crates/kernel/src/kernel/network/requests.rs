//! Which requests of a node's programs have no reply yet.
//!
//! The kernel knows no protocol. A request is an attempt to connect to another node, bytes on a connection that this node
//! has opened, or a datagram. Anything that comes back on that socket is its reply.

use super::connection::ConnectionOwner;
use super::{NetworkStack, SocketSlot};
use crate::kernel::base::ObjectId;

/// A request without a reply.
#[derive(Clone, Copy)]
pub(crate) struct UnansweredRequest {
    pub(crate) peer: u8,
    /// The socket, unless it is closed.
    pub(crate) object: Option<ObjectId>,
    /// When it was sent, by the node's monotonic clock.
    pub(crate) since: u64,
    /// Whether the program has closed the socket, and so does not wait any more.
    pub(crate) is_abandoned: bool,
}

#[derive(Default)]
pub(super) struct SocketRequests {
    /// For each socket, the node from which it awaits a reply, and since when.
    pending: Vec<Option<(u8, u64)>>,
    /// For each node, when the last request was sent whose socket the program closed without a reply.
    given_up: Vec<(u8, u64)>,
}

impl SocketRequests {
    pub(super) fn note_close(&mut self, slot: SocketSlot) {
        if let Some(&Some((peer, since))) = self.pending.get(slot) {
            self.given_up.retain(|(other, _)| *other != peer);
            self.given_up.push((peer, since));
        }
    }

    #[inline]
    pub(super) fn end(&mut self, slot: SocketSlot) {
        if let Some(request) = self.pending.get_mut(slot) {
            *request = None;
        }
    }
}

impl NetworkStack {
    /// Returns the nodes that left a request unanswered until its socket was closed, and when that was sent.
    pub(in crate::kernel) fn given_up_requests(&self) -> &[(u8, u64)] {
        &self.usage.requests.given_up
    }

    #[inline]
    pub(super) fn note_request(&mut self, slot: SocketSlot, peer: u8, now: u64) {
        let requests = &mut self.usage.requests.pending;
        if requests.len() <= slot {
            requests.resize(slot + 1, None);
        }
        requests[slot] = (peer != self.node).then_some((peer, now));
    }

    /// Returns when the datagrams without a reply were sent.
    pub(super) fn unanswered_datagrams(&self) -> impl Iterator<Item = u64> {
        let requests = self.sockets.iter().zip(&self.usage.requests.pending);
        requests.filter_map(|(socket, request)| Some(request.filter(|_| socket.is_udp())?.1))
    }

    pub(in crate::kernel) fn unanswered_requests(&self) -> impl Iterator<Item = UnansweredRequest> {
        self.sockets.iter().zip(&self.usage.requests.pending).filter_map(|(socket, request)| {
            let (peer, since) = (*request)?;
            let is_abandoned = match &socket.connection {
                Some(connection) if !connection.is_over => connection.owner == ConnectionOwner::Orphaned,
                None if socket.is_udp() => false,
                _ => return None,
            };
            Some(UnansweredRequest { peer, object: socket.object, since, is_abandoned })
        })
    }
}

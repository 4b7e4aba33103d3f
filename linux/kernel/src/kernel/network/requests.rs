//! Which requests of a node's programs have no reply yet.
//!
//! The kernel knows no protocol. A request is an attempt to connect to another node, bytes on a connection that this node
//! has opened, or a datagram. Anything that comes back on that socket is its reply.

use super::connection::ConnectionOwner;
use super::{NetworkStack, SocketSlot};

/// A request without a reply.
#[derive(Clone, Copy)]
pub(crate) struct UnansweredRequest {
    pub(crate) peer: u8,
    /// When it was sent, by the node's monotonic clock.
    pub(crate) since: u64,
    /// Whether the program has closed the socket, and so does not wait any more.
    pub(crate) is_abandoned: bool,
}

/// For each socket, the node from which it awaits a reply, and since when.
#[derive(Default)]
pub(super) struct SocketRequests(Vec<Option<(u8, u64)>>);

impl SocketRequests {
    #[inline]
    pub(super) fn end(&mut self, slot: SocketSlot) {
        if let Some(request) = self.0.get_mut(slot) {
            *request = None;
        }
    }
}

impl NetworkStack {
    #[inline]
    pub(super) fn note_request(&mut self, slot: SocketSlot, peer: u8, now: u64) {
        let requests = &mut self.usage.requests.0;
        if requests.len() <= slot {
            requests.resize(slot + 1, None);
        }
        requests[slot] = (peer != self.node).then_some((peer, now));
    }

    pub(in crate::kernel) fn unanswered_requests(&self) -> impl Iterator<Item = UnansweredRequest> {
        self.sockets.iter().zip(&self.usage.requests.0).filter_map(|(socket, request)| {
            let (peer, since) = (*request)?;
            let is_abandoned = match &socket.connection {
                Some(connection) if !connection.is_over => connection.owner == ConnectionOwner::Orphaned,
                None if socket.is_udp() => false,
                _ => return None,
            };
            Some(UnansweredRequest { peer, since, is_abandoned })
        })
    }
}

//! The sockets of TCP and UDP, as `/proc/net` and `sock_diag(7)` list them.

use super::address::{mapped, wildcard};
use super::queries::TcpState;
use super::{InternetSocket, NetworkInterface, NetworkStack};
use crate::kernel::base::ObjectId;
use crate::kernel::sockets::SocketOptions;
use libc::{AF_INET, SO_BINDTOIFINDEX, SOL_SOCKET};
use seedfast_sim::sorting::SharedSort;
use std::net::{IpAddr, SocketAddr};

/// One socket. Both addresses have its domain.
pub(in crate::kernel) struct ListedSocket<'a> {
    pub(in crate::kernel) local: SocketAddr,
    pub(in crate::kernel) peer: SocketAddr,
    pub(in crate::kernel) state: TcpState,
    /// `None` before `accept` and after `close`.
    pub(in crate::kernel) object: Option<ObjectId>,
    /// `None` in `TIME_WAIT`.
    pub(in crate::kernel) options: Option<&'a SocketOptions>,
    /// The bytes that are unread, or the connections that a listener has queued.
    pub(in crate::kernel) receive_queue: usize,
    /// The bytes that are not acknowledged, or the backlog of a listener.
    pub(in crate::kernel) send_queue: usize,
    /// The rest of `TIME_WAIT`, in nanoseconds.
    pub(in crate::kernel) time_left: u64,
    pub(in crate::kernel) drops: u32,
    /// Whether reading and whether writing has ended.
    pub(in crate::kernel) is_shut: [bool; 2],
    pub(in crate::kernel) has_ephemeral_port: bool,
}

impl ListedSocket<'_> {
    /// Returns the number of the timer that runs, of which only that of `TIME_WAIT` is reported.
    pub(in crate::kernel) fn timer(&self) -> u8 {
        if self.state == TcpState::TimeWait { 3 } else { 0 }
    }

    /// Returns the index of the interface to which it is bound, or 0.
    pub(in crate::kernel) fn interface(&self) -> u32 {
        self.options.and_then(|options| options.value(SOL_SOCKET, SO_BINDTOIFINDEX)).unwrap_or(0) as u32
    }
}

/// A connection in `TIME_WAIT`, which has no socket any more.
pub(super) struct ClosedConnection {
    pub(super) ends: [SocketAddr; 2],
    pub(super) until: u64,
}

/// The frames that an interface has received or sent.
#[derive(Clone, Copy, Default)]
pub(in crate::kernel) struct FrameCount {
    pub(in crate::kernel) frames: u64,
    pub(in crate::kernel) bytes: u64,
}

impl FrameCount {
    #[inline]
    pub(super) fn add(&mut self, frame: &[u8]) {
        self.frames += 1;
        self.bytes += frame.len() as u64;
    }
}

impl InternetSocket {
    /// Returns its own address and that of its peer, in its domain.
    pub(super) fn listed_ends(&self) -> [SocketAddr; 2] {
        let domain = self.options.domain;
        let ends = [self.local, self.peer.unwrap_or(wildcard(domain))];
        ends.map(|end| if domain == AF_INET { end } else { (mapped(end.ip()), end.port()).into() })
    }

    fn listed(&self) -> ListedSocket<'_> {
        let [local, peer] = self.listed_ends();
        let pipe = self.connection.as_ref().map(|connection| &connection.pipe);
        let (receive_queue, send_queue) = match pipe {
            Some(pipe) => (pipe.unread.len(), pipe.unacknowledged()),
            None if self.is_udp() => (self.datagrams.charged, 0),
            None => (self.accept_queue.len(), self.backlog),
        };
        ListedSocket {
            local,
            peer,
            state: if self.is_udp() && self.peer.is_some() {
                TcpState::Established
            } else {
                self.tcp_state()
            },
            object: self.object,
            options: Some(&self.options),
            receive_queue,
            send_queue,
            time_left: 0,
            drops: self.datagrams.drops,
            is_shut: [
                self.is_read_shut || pipe.is_some_and(|pipe| pipe.ended),
                self.is_write_shut || pipe.is_some_and(|pipe| pipe.closed),
            ],
            has_ephemeral_port: self.requested.port() == 0,
        }
    }
}

impl NetworkStack {
    /// Returns the sockets of a domain and a protocol that can receive, the listeners first.
    pub(in crate::kernel) fn list(&self, domain: i32, is_udp: bool, now: u64) -> Vec<ListedSocket<'_>> {
        let bound = self.ports.held.iter().filter(|(_, of_udp, _)| *of_udp == is_udp);
        let mut all = Vec::from_iter(bound.map(|(_, _, slot)| self.sockets[*slot].listed()));
        let closed = self.ports.closed.iter().filter(|closed| !is_udp && now < closed.until);
        all.extend(closed.map(|&ClosedConnection { ends: [local, peer], until }| ListedSocket {
            local,
            peer,
            state: TcpState::TimeWait,
            object: None,
            options: None,
            receive_queue: 0,
            send_queue: 0,
            time_left: until - now,
            drops: 0,
            is_shut: [true; 2],
            has_ephemeral_port: true,
        }));
        all.retain(|one| {
            one.local.is_ipv4() == (domain == AF_INET) && (is_udp || one.state != TcpState::Closed)
        });
        all.shared_sort_by_key(|one| one.state != TcpState::Listen);
        all
    }

    /// Returns what an interface has received and what it has sent.
    pub(in crate::kernel) fn traffic(&self, interface: NetworkInterface) -> [FrameCount; 2] {
        interface.select([self.links.looped; 2], [self.links.received, self.links.sent])
    }

    /// Returns the multicast groups that sockets have joined on an interface, once for each socket.
    pub(in crate::kernel) fn groups(&self, interface: NetworkInterface) -> impl Iterator<Item = IpAddr> {
        let memberships = self.sockets.iter().flat_map(|socket| &socket.datagrams.memberships);
        memberships.filter(move |one| one.interface == interface).map(|one| one.group)
    }
}

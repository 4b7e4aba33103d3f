//! Which socket holds which port: `bind`, its conflicts, and the search for the receiver of a frame.

use super::address::{decode_address, is_group};
use super::listing::ClosedConnection;
use super::{InternetSocket, NetworkInterface, NetworkStack, SECOND, SocketSlot};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::sockets::SocketCall;
use libc::*;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_sim::{BTreeMap, BTreeSet};
use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;

/// The default of `net.ipv4.ip_local_port_range`.
const EPHEMERAL_PORTS: Range<u16> = 32_768..61_000;
const TIME_WAIT: u64 = 60 * SECOND;

#[derive(Default)]
pub(super) struct PortTable {
    /// Each port, whether it is one of UDP, and a socket that holds it.
    pub(super) held: BTreeSet<(u16, bool, SocketSlot)>,
    /// When the last `TIME_WAIT` of each port and claim ends.
    time_waits: BTreeMap<(u16, Option<PortClaim>), u64>,
    /// The connections in `TIME_WAIT`, the oldest first.
    pub(super) closed: VecDeque<ClosedConnection>,
}

/// What decides whether two sockets can have the same port.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PortClaim {
    ip: IpAddr,
    is_ipv6_only: bool,
    reuses_address: bool,
    reuses_port: bool,
}

impl PortClaim {
    fn of(socket: &InternetSocket) -> Self {
        PortClaim {
            ip: socket.local.ip(),
            is_ipv6_only: socket.is_ipv6_only(),
            reuses_address: socket.options.is_on(SOL_SOCKET, SO_REUSEADDR) && !socket.options.is_listening,
            reuses_port: socket.options.is_on(SOL_SOCKET, SO_REUSEPORT),
        }
    }

    fn covers(self, ip: IpAddr) -> bool {
        self.ip == ip
            || (self.ip.is_unspecified() && if ip.is_ipv4() { !self.is_ipv6_only } else { self.ip.is_ipv6() })
    }

    fn conflicts_with(self, other: Self) -> bool {
        let is_shared =
            (self.reuses_address && other.reuses_address) || (self.reuses_port && other.reuses_port);
        !is_shared && (self.covers(other.ip) || other.covers(self.ip))
    }
}

impl NetworkStack {
    pub(super) fn holders(&self, port: u16, is_udp: bool) -> impl Iterator<Item = SocketSlot> {
        self.ports.held.range((port, is_udp, 0)..(port, is_udp, usize::MAX)).map(|(_, _, slot)| *slot)
    }

    /// Whether a socket of TCP listens on this port, or one of UDP holds it.
    pub(in crate::kernel) fn listens_on(&self, port: u16) -> bool {
        self.holders(port, false).any(|slot| self.sockets[slot].options.is_listening)
            || self.holders(port, true).next().is_some()
    }

    pub(in crate::kernel) fn listeners(&self) -> Vec<SocketAddr> {
        let sockets = self.ports.held.iter().map(|(_, _, slot)| &self.sockets[*slot]);
        sockets.filter(|socket| socket.options.is_listening).map(|socket| socket.local).collect()
    }

    fn port_entry(&self, slot: SocketSlot) -> (u16, bool, SocketSlot) {
        (self.sockets[slot].local.port(), self.sockets[slot].is_udp(), slot)
    }

    pub(super) fn holds_port(&self, slot: SocketSlot) -> bool {
        self.ports.held.contains(&self.port_entry(slot))
    }

    pub(super) fn hold_port(&mut self, slot: SocketSlot, local: SocketAddr) {
        self.sockets[slot].local = local;
        self.ports.held.insert(self.port_entry(slot));
    }

    pub(super) fn release_port(&mut self, slot: SocketSlot) {
        self.ports.held.remove(&self.port_entry(slot));
    }

    /// Gives up the port of a socket unless the program asked for that one.
    pub(super) fn release_ephemeral_port(&mut self, slot: SocketSlot) {
        if self.sockets[slot].requested.port() == 0 {
            self.release_port(slot);
        }
    }

    pub(super) fn begin_time_wait(&mut self, slot: SocketSlot, now: u64) {
        let socket = &self.sockets[slot];
        self.ports.time_waits.insert((socket.local.port(), Some(PortClaim::of(socket))), now + TIME_WAIT);
        let closed = &mut self.ports.closed;
        closed.drain(..closed.partition_point(|one| one.until <= now));
        closed.push_back(ClosedConnection { ends: socket.listed_ends(), until: now + TIME_WAIT });
    }

    /// Fails if another socket, or a connection in `TIME_WAIT`, keeps this socket from having an address.
    pub(super) fn check_port(&self, slot: SocketSlot, address: SocketAddr, now: u64) -> CallResult<()> {
        let (port, is_udp) = (address.port(), self.sockets[slot].is_udp());
        let own = PortClaim { ip: address.ip(), ..PortClaim::of(&self.sockets[slot]) };
        let waits =
            self.ports.time_waits.range((port, None)..).take_while(|((of, _), _)| *of == port && !is_udp);
        let mut claims = (self.holders(port, is_udp).filter(|other| *other != slot))
            .map(|other| PortClaim::of(&self.sockets[other]))
            .chain(waits.filter_map(|((_, claim), end)| claim.filter(|_| now < *end)));
        if claims.any(|other| own.conflicts_with(other)) { Err(Errno(EADDRINUSE)) } else { Ok(()) }
    }

    /// Returns a port that no socket holds and that `is_usable` accepts.
    pub(super) fn ephemeral_port(
        &mut self,
        is_udp: bool,
        is_usable: impl Fn(&Self, u16) -> bool,
    ) -> Option<u16> {
        (0..EPHEMERAL_PORTS.len()).find_map(|_| {
            self.opened += 1;
            let port = EPHEMERAL_PORTS.start + (self.opened % EPHEMERAL_PORTS.len() as u64) as u16;
            (self.holders(port, is_udp).next().is_none() && is_usable(self, port)).then_some(port)
        })
    }

    /// Returns the listeners, or the sockets of UDP, that may receive a frame. Each has a rank, and the highest matches best.
    pub(super) fn receivers(
        &self,
        is_udp: bool,
        (from, to): (SocketAddr, SocketAddr),
        interface: NetworkInterface,
    ) -> impl Iterator<Item = ([bool; 4], SocketSlot)> {
        let is_remote = self.interface_of(from.ip()).is_none();
        let is_lenient = is_remote && !self.has_strict_loopback && !is_group(to.ip());
        self.holders(to.port(), is_udp).filter_map(move |slot| {
            let socket = Some(&self.sockets[slot]).filter(|one| is_udp || one.options.is_listening)?;
            let (own, is_covered) = (socket.local.ip(), PortClaim::of(socket).covers(to.ip()));
            let is_peer = |peer: SocketAddr| {
                peer == from || (is_lenient && peer.ip().is_loopback() && peer.port() == from.port())
            };
            let is_reached = is_covered || (is_lenient && (own.is_loopback() || own.is_unspecified()));
            let rank = [is_covered, own == to.ip(), socket.peer.is_some(), own.is_ipv4()];
            (is_reached && socket.peer.is_none_or(is_peer) && socket.may_use(interface))
                .then_some((rank, slot))
        })
    }

    /// Returns the one socket that receives a frame. `SO_REUSEPORT` spreads the senders over equal ones.
    pub(super) fn receiver(&self, is_udp: bool, from: SocketAddr, to: SocketAddr) -> Option<SocketSlot> {
        let interface = self.interface_of(to.ip()).unwrap_or(NetworkInterface::Ethernet);
        let candidates = || self.receivers(is_udp, (from, to), interface);
        let (best, newest) = candidates().max_by_key(|(rank, slot)| (*rank, self.sockets[*slot].object))?;
        if !self.sockets[newest].options.is_on(SOL_SOCKET, SO_REUSEPORT) {
            return Some(newest);
        }
        let group: Vec<_> = candidates().filter(|(rank, _)| *rank == best).collect();
        Some(group[xxh3_64(&super::encode_address(from)) as usize % group.len()].1)
    }
}

impl SocketCall<'_> {
    pub(in crate::kernel) fn bind_internet(&mut self, slot: SocketSlot, address: &[u8]) -> CallResult<()> {
        let socket = &mut self.network.sockets[slot];
        let address = decode_address(socket.options.domain, address)?;
        let (ip, is_invalid) = (address.ip(), address.is_ipv4() && socket.is_ipv6_only());
        let is_free = [
            (SOL_IP, IP_FREEBIND),
            (SOL_IP, IP_TRANSPARENT),
            (SOL_IPV6, IPV6_FREEBIND),
            (SOL_IPV6, IPV6_TRANSPARENT),
        ]
        .into_iter()
        .any(|(level, name)| socket.options.is_on(level, name));
        if !(is_free || ip.is_unspecified() || is_group(ip) || self.network.interface_of(ip).is_some()) {
            return Err(Errno(EADDRNOTAVAIL));
        }
        if is_invalid || self.network.holds_port(slot) {
            return Err(Errno(EINVAL));
        }
        self.take_port(slot, address)?;
        let socket = &mut self.network.sockets[slot];
        socket.requested = address;
        if ip.is_ipv6() && !ip.is_unspecified() {
            socket.options.store(SOL_IPV6, IPV6_V6ONLY, 1);
        }
        Ok(())
    }

    /// Binds a socket to an ephemeral port unless it has a port.
    pub(super) fn ensure_port(&mut self, slot: SocketSlot) -> CallResult<()> {
        if self.network.holds_port(slot) {
            Ok(())
        } else {
            self.take_port(slot, self.network.sockets[slot].requested)
        }
    }

    fn take_port(&mut self, slot: SocketSlot, mut address: SocketAddr) -> CallResult<()> {
        let (now, ip, is_udp) = (self.caller.now(), address.ip(), self.network.sockets[slot].is_udp());
        if address.port() == 0 {
            let is_usable =
                |network: &NetworkStack, port| network.check_port(slot, (ip, port).into(), now).is_ok();
            address.set_port(self.network.ephemeral_port(is_udp, is_usable).ok_or(Errno(EADDRINUSE))?);
        }
        self.network.check_port(slot, address, now)?;
        self.network.hold_port(slot, address);
        self.progress.ports.borrow_mut().insert((address.port(), is_udp), self.network.node);
        self.progress.activity.borrow_mut().contacts.note_bound(address.port());
        Ok(())
    }
}

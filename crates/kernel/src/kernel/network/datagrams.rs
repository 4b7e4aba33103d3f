//! The way of a datagram from one socket to others: frames, groups, queues, and errors that come back.

use super::address::{IpRoute, is_group, mapped};
use super::{
    DATAGRAM, NetworkInterface, NetworkStack, PORT_UNREACHABLE, RemoteEnd, SocketSlot, node_address,
};
use crate::kernel::base::{MILLI, READABLE, WRITABLE};
use crate::kernel::sockets::SocketCall;
use libc::*;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::codec::{Reader, Write};
use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::TrafficKind;
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// What a datagram takes of the receive buffer beside its payload, in bytes.
const OVERHEAD: usize = 832;
/// The number of bytes of a payload that an error of ICMP quotes.
const QUOTED: usize = 520;
/// The time for which a datagram waits for earlier ones. Latencies differ by less than this without faults.
const HOLD: u64 = MILLI;
/// The group of which every host is a member.
const ALL_HOSTS: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 1);

#[derive(Clone)]
pub(super) struct Datagram {
    pub(super) from: SocketAddr,
    pub(super) to: SocketAddr,
    pub(super) interface: NetworkInterface,
    pub(super) traffic_class: u8,
    pub(super) hop_limit: u8,
    pub(super) payload: Vec<u8>,
}

impl Datagram {
    fn encode(&self, number: u64, frame: &mut Vec<u8>) {
        frame.u64(number);
        for address in [self.from, self.to] {
            frame.extend(mapped(address.ip()).octets());
            frame.u16(address.port());
        }
        frame.extend([self.interface as u8, self.traffic_class, self.hop_limit]);
        frame.extend(&self.payload);
        frame.extend(xxh3_64(frame).to_le_bytes());
    }

    /// Returns a datagram and its number on its link, unless it is damaged.
    pub(super) fn decode(frame: &[u8]) -> Option<(u64, Self)> {
        let (checked, _) =
            frame.split_last_chunk().filter(|(checked, sum)| xxh3_64(checked).to_le_bytes() == **sum)?;
        let mut fields = Reader::new(checked);
        let number = fields.u64().ok()?;
        let mut address = || {
            let ip = IpAddr::from(*fields.bytes(16).ok()?.first_chunk::<16>()?);
            Some(SocketAddr::new(ip.to_canonical(), fields.u16().ok()?))
        };
        let (from, to) = (address()?, address()?);
        let (&[interface, traffic_class, hop_limit], payload) =
            fields.bytes(fields.remaining()).ok()?.split_first_chunk()?;
        let interface = NetworkInterface::numbered(interface.into())?;
        Some((number, Datagram { from, to, interface, traffic_class, hop_limit, payload: payload.to_vec() }))
    }

    pub(super) fn charge(&self) -> usize {
        self.payload.len() + OVERHEAD
    }
}

pub(super) struct QueuedDatagram {
    pub(super) datagram: Datagram,
    /// The wall clock at its arrival.
    pub(super) time: i64,
    /// The number of datagrams that the socket had dropped before.
    pub(super) drops: u32,
}

/// A socket's membership in a multicast group, for one source or for all.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct GroupMembership {
    pub(super) group: IpAddr,
    pub(super) interface: NetworkInterface,
    pub(super) source: Option<IpAddr>,
}

/// The part of a socket that only UDP uses.
#[derive(Default)]
pub(super) struct DatagramQueues {
    pub(super) received: VecDeque<QueuedDatagram>,
    /// The datagrams that found no socket, with `IP_RECVERR`.
    pub(super) refused: VecDeque<Datagram>,
    /// What both queues take of the receive buffer.
    pub(super) charged: usize,
    pub(super) drops: u32,
    /// The datagram that `MSG_MORE` or `UDP_CORK` holds back.
    pub(super) corked: Option<Box<(IpRoute, Datagram)>>,
    pub(super) memberships: Vec<GroupMembership>,
    pub(super) multicast_interface: Option<NetworkInterface>,
}

/// Restores the order of datagrams. The world draws a latency for each frame, while a healthy link is a queue.
#[derive(Default)]
pub(super) struct DatagramOrder {
    /// The number of the last datagram that was sent to each node, and of the highest one delivered from each.
    sent: BTreeMap<u8, u64>,
    delivered: BTreeMap<u8, u64>,
    /// The datagrams behind a gap, by sender and number, and until when they wait.
    held: BTreeMap<(u8, u64), (u64, Datagram)>,
}

impl DatagramOrder {
    pub(super) fn deadline(&self) -> Option<u64> {
        self.held.values().map(|(until, _)| *until).min()
    }

    fn is_early(&self, from: u8, number: u64) -> bool {
        number > self.delivered.get(&from).unwrap_or(&0) + 1
    }

    fn pop(&mut self, now: u64) -> Option<((u8, u64), Datagram)> {
        let (&(from, _), _) = self
            .held
            .iter()
            .find(|((from, number), (until, _))| *until <= now || !self.is_early(*from, *number))?;
        let first = *self.held.range((from, 0)..).next()?.0;
        self.held.remove(&first).map(|(_, datagram)| (first, datagram))
    }
}

impl NetworkStack {
    fn is_subscribed(&self, slot: SocketSlot, datagram: &Datagram) -> bool {
        let (group, socket) = (datagram.to.ip(), &self.sockets[slot]);
        let is_of_group = |one: &GroupMembership| (one.group, one.interface) == (group, datagram.interface);
        let admits = |one: &GroupMembership| {
            is_of_group(one) && one.source.is_none_or(|source| source == datagram.from.ip())
        };
        if socket.datagrams.memberships.iter().any(is_of_group) {
            return socket.datagrams.memberships.iter().any(admits);
        }
        // By default a socket also receives the groups that other sockets of its host have joined.
        let mut of_host = self.sockets.iter().flat_map(|other| &other.datagrams.memberships);
        !group.is_multicast()
            || (socket.options.setting(SOL_IP, IP_MULTICAST_ALL) != 0
                && (group == ALL_HOSTS || of_host.any(admits)))
    }
}

impl SocketCall<'_> {
    pub(super) fn route_datagram(&mut self, slot: SocketSlot, route: IpRoute, mut datagram: Datagram) {
        let (own, to) = (self.network.node, datagram.to.ip());
        if route.node != own {
            // Loopback addresses mean something else on the other node.
            datagram.from.set_ip(node_address(own).into());
            datagram.to.set_ip(node_address(route.node).into());
            datagram.interface = NetworkInterface::Ethernet;
        }
        let is_to_all = is_group(to) && route.interface == NetworkInterface::Ethernet;
        self.network.usage.last_at = Some(self.caller.now());
        self.network.usage.has_contact |= route.node != own || is_to_all;
        self.network.note_request(slot, route.node, self.caller.now());
        let skips_own = is_to_all
            && to.is_multicast()
            && self.network.sockets[slot].options.setting(SOL_IP, IP_MULTICAST_LOOP) == 0;
        let nodes = if is_to_all && datagram.hop_limit > 0 {
            0..self.cluster.names.len() as u8
        } else {
            route.node..route.node + 1
        };
        for node in nodes.filter(|node| *node != own || !skips_own) {
            let number = *self.network.order.sent.entry(node).and_modify(|last| *last += 1).or_insert(1);
            self.network.tap_datagram(&datagram, node, TrafficKind::Sent);
            self.transmit(RemoteEnd::Node(node), DATAGRAM, |frame| datagram.encode(number, frame));
        }
        // Linux reports room whenever a datagram has left the buffer.
        self.wake_socket(slot, WRITABLE);
        self.deliver_loopback();
    }

    pub(super) fn receive_datagram(&mut self, from: u8, frame: &[u8]) {
        let Some((number, datagram)) = Datagram::decode(frame) else { return };
        self.network.usage.last_at = Some(self.caller.now());
        self.network.usage.has_contact |= from != self.network.node;
        let (now, order) = (self.caller.now(), &mut self.network.order);
        if !self.cluster.network.reorders
            && order.is_early(from, number)
            && !order.held.contains_key(&(from, number))
        {
            order.held.insert((from, number), (now + HOLD, datagram));
        } else {
            self.deliver_datagram((from, number), datagram);
            self.release_datagrams();
        }
    }

    pub(super) fn release_datagrams(&mut self) {
        let now = self.caller.now();
        while let Some((origin, datagram)) = self.network.order.pop(now) {
            self.deliver_datagram(origin, datagram);
        }
    }

    fn deliver_datagram(&mut self, (node, number): (u8, u64), mut datagram: Datagram) {
        let highest = self.network.order.delivered.entry(node).or_default();
        *highest = number.max(*highest);
        if is_group(datagram.to.ip()) {
            let bound = self
                .network
                .receivers(true, (datagram.from, datagram.to), datagram.interface)
                .map(|(_, slot)| slot);
            for slot in bound.filter(|slot| self.network.is_subscribed(*slot, &datagram)).collect::<Vec<_>>()
            {
                self.queue_datagram(slot, datagram.clone());
            }
        } else if self.network.is_name_server(datagram.to, true) {
            self.serve_dns_datagram(&datagram);
        } else if let Some(slot) = self.network.receiver(true, datagram.from, datagram.to) {
            self.queue_datagram(slot, datagram);
        } else {
            datagram.payload.truncate(QUOTED);
            self.transmit(RemoteEnd::Node(node), PORT_UNREACHABLE, |frame| datagram.encode(number, frame));
        }
    }

    pub(super) fn queue_datagram(&mut self, slot: SocketSlot, datagram: Datagram) {
        let (time, socket) = (self.caller.wall_clock(), &mut self.network.sockets[slot]);
        self.network.usage.requests.end(slot);
        let queues = &mut socket.datagrams;
        let is_full =
            queues.charged > 0 && queues.charged + datagram.charge() > socket.options.receive_buffer;
        if is_full || socket.options.drops_all() {
            queues.drops = queues.drops.wrapping_add(1);
            return;
        }
        queues.charged += datagram.charge();
        queues.received.push_back(QueuedDatagram { datagram, time, drops: queues.drops });
        self.wake_socket(slot, READABLE);
    }

    pub(super) fn receive_unreachable(&mut self, frame: &[u8]) {
        let Some((_, datagram)) = Datagram::decode(frame) else { return };
        let Some(slot) = self.network.receiver(true, datagram.to, datagram.from) else { return };
        let socket = &mut self.network.sockets[slot];
        let (level, name) =
            if datagram.to.is_ipv4() { (SOL_IP, IP_RECVERR) } else { (SOL_IPV6, IPV6_RECVERR) };
        let queues_errors = socket.options.is_on(level, name);
        if queues_errors && socket.datagrams.charged < socket.options.receive_buffer {
            socket.datagrams.charged += datagram.charge();
            socket.datagrams.refused.push_back(datagram);
        }
        if queues_errors || socket.peer.is_some() {
            socket.options.error = Some(ECONNREFUSED);
            self.wake_socket(slot, READABLE | WRITABLE);
        }
    }
}

//! The calls of a socket of UDP, and its control messages.

use super::address::{IpRoute, decode_ipv4, family_of, is_group, mapped};
use super::datagrams::{Datagram, QueuedDatagram};
use super::{InternetSocket, SocketSlot};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::arguments::{CallArgument, choices};
use crate::kernel::base::{FAILED, HUNG_UP, READ_ENDED, READABLE, WRITABLE, when};
use crate::kernel::sockets::{MessageFlags, OptionValue, OutgoingMessage, ReceivedMessage, SocketCall};
use crate::platform::{bytes_of, encode_address, encode_ipv4};
use libc::*;
use seedfast_sim::explanation::TrafficKind;
use std::net::IpAddr;

/// The number of datagrams into which `UDP_SEGMENT` may divide a message.
const MOST_SEGMENTS: usize = 128;
/// The longest payload, and the length of the headers before it.
const IPV4_LENGTHS: (usize, usize) = (65_507, 28);
const IPV6_LENGTHS: (usize, usize) = (65_527, 48);

choices! {
    pub(in crate::kernel) enum SocketControl {
        modelled: [SCM_RIGHTS, SCM_CREDENTIALS],
        ignored: [SO_TXTIME | SO_MARK | SO_PRIORITY => "as the options are"],
        refused: [SO_TIMESTAMPING],
    }
    pub(in crate::kernel) enum Ipv4Control { modelled: [IP_TOS, IP_TTL, IP_PKTINFO], refused: [IP_RETOPTS], otherwise: EINVAL }
    pub(in crate::kernel) enum Ipv6Control { modelled: [IPV6_TCLASS, IPV6_HOPLIMIT, IPV6_PKTINFO], refused: [IPV6_DONTFRAG, IPV6_FLOWINFO] }
}

/// Checks a control message that the protocol does not interpret. Linux skips other levels and those of Unix sockets.
pub(super) fn check_socket_control(level: i32, kind: i32) -> CallResult<()> {
    if level == SOL_SOCKET { SocketControl::decode(kind as usize).map(drop) } else { Ok(()) }
}

impl InternetSocket {
    pub(super) fn datagram_readiness(&self) -> u32 {
        WRITABLE
            | when(!self.datagrams.received.is_empty(), READABLE)
            | when(self.is_read_shut, READABLE | READ_ENDED)
            | when(self.is_read_shut && self.is_write_shut, HUNG_UP)
            | when(self.has_error(), FAILED)
    }

    /// Adds the control messages that the options ask for.
    fn annotate(
        &self,
        QueuedDatagram { datagram, time, drops }: &QueuedDatagram,
        node: u8,
        to: &mut ReceivedMessage,
    ) {
        to.push_timestamps(&self.options, *time);
        let mut push = |level, option, kind, data: &[u8]| {
            if self.options.is_on(level, option) {
                to.push_control(level, kind, data);
            }
        };
        let [index, hops, class] =
            [datagram.interface as u8, datagram.hop_limit, datagram.traffic_class].map(i32::from);
        if *drops > 0 {
            push(SOL_SOCKET, SO_RXQ_OVFL, SO_RXQ_OVFL, bytes_of(drops));
        }
        let ipi6_addr = in6_addr { s6_addr: mapped(datagram.to.ip()).octets() };
        let info = in6_pktinfo { ipi6_addr, ipi6_ifindex: index as u32 };
        push(SOL_IPV6, IPV6_RECVPKTINFO, IPV6_PKTINFO, bytes_of(&info));
        if let IpAddr::V4(ip) = datagram.to.ip() {
            let own = if is_group(ip.into()) { datagram.interface.address(node) } else { ip };
            let info =
                in_pktinfo { ipi_ifindex: index, ipi_spec_dst: encode_ipv4(own), ipi_addr: encode_ipv4(ip) };
            push(SOL_IP, IP_PKTINFO, IP_PKTINFO, bytes_of(&info));
            push(SOL_IP, IP_RECVTTL, IP_TTL, bytes_of(&hops));
            push(SOL_IP, IP_RECVTOS, IP_TOS, &[datagram.traffic_class]);
            push(SOL_IP, IP_RECVORIGDSTADDR, IP_ORIGDSTADDR, &encode_address(datagram.to));
        } else {
            push(SOL_IPV6, IPV6_RECVHOPLIMIT, IPV6_HOPLIMIT, bytes_of(&hops));
            push(SOL_IPV6, IPV6_RECVTCLASS, IPV6_TCLASS, bytes_of(&class));
            push(SOL_IPV6, IPV6_RECVORIGDSTADDR, IPV6_ORIGDSTADDR, &encode_address(datagram.to));
        }
    }
}

impl SocketCall<'_> {
    pub(in crate::kernel) fn udp_connect(&mut self, slot: SocketSlot, address: &[u8]) -> CallResult<()> {
        let socket = &mut self.network.sockets[slot];
        let (local, peer) = if family_of(address)? == AF_UNSPEC {
            self.network.release_ephemeral_port(slot);
            (self.network.sockets[slot].requested, None)
        } else {
            let to = socket.destination(address)?;
            self.ensure_port(slot)?;
            let socket = &self.network.sockets[slot];
            let (local, source) = (socket.local, self.route(socket, to)?.source);
            (if local.ip().is_unspecified() { (source, local.port()).into() } else { local }, Some(to))
        };
        let socket = &mut self.network.sockets[slot];
        (socket.local, socket.peer) = (local, peer);
        Ok(())
    }

    pub(in crate::kernel) fn udp_shutdown(
        &mut self,
        slot: SocketSlot,
        reading: bool,
        writing: bool,
    ) -> CallResult<()> {
        self.wake_socket(slot, READABLE | WRITABLE);
        let socket = &mut self.network.sockets[slot];
        // As on Linux, it takes effect even if it fails.
        socket.is_read_shut |= reading;
        socket.is_write_shut |= writing;
        socket.peer.map(drop).ok_or(Errno(ENOTCONN))
    }

    /// Returns an empty datagram with the headers that a message and the options of its socket ask for.
    fn address_datagram(
        &self,
        slot: SocketSlot,
        message: &OutgoingMessage,
    ) -> CallResult<(IpRoute, Datagram)> {
        let socket = &self.network.sockets[slot];
        let to = match &message.to {
            Some(to) => Some(socket.destination(to)?).filter(|to| to.port() != 0).ok_or(Errno(EINVAL))?,
            None => socket.peer.ok_or(Errno(EDESTADDRREQ))?,
        };
        let route = self.route(socket, to)?;
        let (level, names) = match to.ip() {
            IpAddr::V4(ip) => (SOL_IP, [IP_TOS, if ip.is_multicast() { IP_MULTICAST_TTL } else { IP_TTL }]),
            IpAddr::V6(_) => (SOL_IPV6, [IPV6_TCLASS, IPV6_UNICAST_HOPS]),
        };
        let [mut traffic_class, mut hop_limit] = names.map(|name| socket.options.setting(level, name) as u8);
        let mut source = None;
        for control in &message.control {
            let value = OptionValue(&control.data);
            match control.level {
                SOL_IP if to.is_ipv4() => match Ipv4Control::decode(control.kind as usize)? {
                    Ipv4Control::IP_TOS if control.data.len() == 1 => traffic_class = control.data[0],
                    Ipv4Control::IP_TOS => traffic_class = value.within(0..=255)? as u8,
                    Ipv4Control::IP_TTL => hop_limit = value.within(1..=255)? as u8,
                    Ipv4Control::IP_PKTINFO => {
                        source = Some(decode_ipv4(value.get::<in_pktinfo>()?.ipi_spec_dst))
                    }
                },
                SOL_IPV6 if socket.options.domain == AF_INET6 => {
                    match Ipv6Control::decode(control.kind as usize)? {
                        Ipv6Control::IPV6_PKTINFO => {
                            source = Some(
                                IpAddr::from(value.get::<in6_pktinfo>()?.ipi6_addr.s6_addr).to_canonical(),
                            )
                        }
                        _ if to.is_ipv4() || value.int()? == -1 => {}
                        Ipv6Control::IPV6_TCLASS => traffic_class = value.within(0..=255)? as u8,
                        Ipv6Control::IPV6_HOPLIMIT => hop_limit = value.within(0..=255)? as u8,
                    }
                }
                level => check_socket_control(level, control.kind)?,
            }
        }
        let source = source.filter(|ip| !ip.is_unspecified()).unwrap_or(route.source);
        self.network.interface_of(source).ok_or(Errno(ENETUNREACH))?;
        let (from, interface) = ((source, socket.local.port()).into(), route.interface);
        Ok((route, Datagram { from, to, interface, traffic_class, hop_limit, payload: Vec::new() }))
    }

    pub(in crate::kernel) fn udp_send(&mut self, slot: SocketSlot, message: &OutgoingMessage) -> CallResult {
        self.ensure_port(slot)?;
        if message.flags.has(MSG_OOB) {
            return Err(Errno(EOPNOTSUPP));
        }
        let (route, mut datagram) = match self.network.sockets[slot].datagrams.corked.take() {
            Some(corked) => *corked,
            None => self.address_datagram(slot, message)?,
        };
        let (longest, headers) = if datagram.to.is_ipv4() { IPV4_LENGTHS } else { IPV6_LENGTHS };
        let count = self.caller.gather(message.buffers, longest + 1)?;
        datagram.payload.extend(&self.caller.scratch);
        let (socket, length) = (&mut self.network.sockets[slot], datagram.payload.len());
        let segment = match message.control.iter().rfind(|control| control.level == SOL_UDP) {
            Some(control) => match (control.kind, &control.data[..]) {
                (UDP_SEGMENT, &[low, high]) => u16::from_le_bytes([low, high]).into(),
                _ => return Err(Errno(EINVAL)),
            },
            None => socket.options.setting(SOL_UDP, UDP_SEGMENT) as usize,
        };
        let size = if segment == 0 { length } else { segment.min(length) };
        let may_fragment = segment == 0 && socket.options.may_fragment(datagram.to.is_ipv4());
        if length > longest || (!may_fragment && size + headers > route.interface.mtu() as usize) {
            return Err(Errno(EMSGSIZE));
        }
        socket.options.report_error()?;
        if socket.is_write_shut {
            return Err(Errno(EPIPE));
        }
        if message.flags.has(MSG_MORE) || socket.options.is_on(SOL_UDP, UDP_CORK) {
            socket.datagrams.corked = Some(Box::new((route, datagram)));
        } else if size == length {
            self.route_datagram(slot, route, datagram);
        } else if length > size * MOST_SEGMENTS {
            return Err(Errno(EINVAL));
        } else {
            for payload in datagram.payload.chunks(size) {
                self.route_datagram(slot, route, Datagram { payload: payload.to_vec(), ..datagram });
            }
        }
        self.complete_send(slot, message.flags, count)
    }

    pub(in crate::kernel) fn udp_receive(
        &mut self,
        slot: SocketSlot,

        flags: MessageFlags,
        to: &mut ReceivedMessage,
    ) -> CallResult<()> {
        let may_wait = self.may_wait(slot, flags);
        let socket = &mut self.network.sockets[slot];
        if flags.has(MSG_ERRQUEUE) {
            return socket.take_error(to).map(|payload| self.caller.scratch.extend(payload));
        }
        if flags.has(MSG_PEEK) && socket.options.peek_offset.is_some() {
            return Err(Refused("`SO_PEEK_OFF` on a socket of UDP"));
        }
        socket.options.report_error()?;
        let Some(queued) = socket.datagrams.received.front() else {
            return if socket.is_read_shut && may_wait { Ok(()) } else { Err(Errno(EAGAIN)) };
        };
        self.caller.scratch.extend(&queued.datagram.payload);
        to.from = socket.show(queued.datagram.from);
        socket.annotate(queued, self.network.node, to);
        if !flags.has(MSG_PEEK) {
            socket.datagrams.charged -= queued.datagram.charge();
            if let Some(queued) = socket.datagrams.received.pop_front() {
                self.network.tap_datagram(&queued.datagram, self.network.node, TrafficKind::Received);
                self.note_received(slot);
            }
        }
        Ok(())
    }
}

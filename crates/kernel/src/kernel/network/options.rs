//! The options of TCP, UDP, IPv4 and IPv6.

use super::address::{decode_address, decode_ipv4};
use super::datagrams::GroupMembership;
use super::multipath::{SOL_MPTCP, multipath_option};
use super::{NetworkInterface, NetworkStack, SocketSlot};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::choices;
use crate::kernel::sockets::{OptionValue, SocketCall, SocketOptions, decode_option};
use crate::platform::bytes_of;
use libc::*;
use std::ops::RangeInclusive;

const CONGESTION_CONTROLS: [&str; 3] = ["cubic", "reno", "bbr"];
const CONGESTION_NAME: usize = 16;
/// The default of `net.ipv4.igmp_max_memberships`.
const MOST_MEMBERSHIPS: usize = 20;
/// The headers of IPv4 and TCP, with timestamps, in bytes.
const SEGMENT_HEADERS: i32 = 52;
/// Linux limits a segment to half the first window. Libraries set the size that they have read, which fails from 32 KiB.
const MAX_REPORTED_SEGMENT: i32 = 32_741;
const ECN_BITS: i32 = 3;

choices! {
    pub(in crate::kernel) enum TcpOption {
        modelled: [TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT, TCP_USER_TIMEOUT, TCP_SYNCNT, TCP_INQ, TCP_ULP],
        ignored: [
            TCP_NODELAY | TCP_CORK | TCP_QUICKACK | TCP_DEFER_ACCEPT | TCP_FASTOPEN | TCP_FASTOPEN_CONNECT
                | TCP_FASTOPEN_NO_COOKIE => "they only change when the same bytes arrive",
            TCP_MAXSEG | TCP_CONGESTION | TCP_WINDOW_CLAMP | TCP_NOTSENT_LOWAT | TCP_THIN_LINEAR_TIMEOUTS | TCP_LINGER2
                => "they only tune speed and memory",
            TCP_SAVE_SYN => "only `TCP_SAVED_SYN` shows its effect",
            TCP_INFO => "it reports the state, and zeros for the statistics",
        ],
        refused: [TCP_MD5SIG, TCP_REPAIR, TCP_SAVED_SYN, TCP_ZEROCOPY_RECEIVE],
    }
    pub(in crate::kernel) enum UdpOption {
        modelled: [UDP_CORK, UDP_SEGMENT],
        ignored: [UDP_GRO => "a receiver cannot rely on datagrams being coalesced"],
        refused: [UDP_ENCAP],
    }
    pub(in crate::kernel) enum Ipv4Option {
        modelled: [
            IP_TOS, IP_TTL, IP_PKTINFO, IP_RECVTOS, IP_RECVTTL, IP_RECVERR, IP_MTU, IP_MTU_DISCOVER, IP_FREEBIND,
            IP_MULTICAST_IF, IP_MULTICAST_TTL, IP_MULTICAST_LOOP, IP_MULTICAST_ALL, IP_ADD_MEMBERSHIP,
            IP_DROP_MEMBERSHIP, IP_ADD_SOURCE_MEMBERSHIP, IP_DROP_SOURCE_MEMBERSHIP, IP_TRANSPARENT,
            IP_RECVORIGDSTADDR, SO_ORIGINAL_DST,
            MCAST_JOIN_GROUP, MCAST_LEAVE_GROUP, MCAST_JOIN_SOURCE_GROUP, MCAST_LEAVE_SOURCE_GROUP,
        ],
        ignored: [
            IP_BIND_ADDRESS_NO_PORT => "it only saves ports",
            IP_OPTIONS | IP_RECVOPTS | IP_RETOPTS => "no packet has options, and setting some is refused",
        ],
        refused: [IP_HDRINCL, IP_MINTTL, IP_BLOCK_SOURCE, MCAST_BLOCK_SOURCE],
    }
    pub(in crate::kernel) enum Ipv6Option {
        modelled: [
            IPV6_V6ONLY, IPV6_TCLASS, IPV6_UNICAST_HOPS, IPV6_RECVPKTINFO, IPV6_RECVTCLASS, IPV6_RECVHOPLIMIT,
            IPV6_RECVERR, IPV6_MTU, IPV6_MTU_DISCOVER, IPV6_DONTFRAG, IPV6_FREEBIND, IPV6_ADD_MEMBERSHIP,
            IPV6_DROP_MEMBERSHIP, IPV6_TRANSPARENT, IPV6_RECVORIGDSTADDR, IP6T_SO_ORIGINAL_DST,
            MCAST_JOIN_GROUP, MCAST_LEAVE_GROUP, MCAST_JOIN_SOURCE_GROUP, MCAST_LEAVE_SOURCE_GROUP,
        ],
        ignored: [
            IPV6_MULTICAST_IF | IPV6_MULTICAST_HOPS | IPV6_MULTICAST_LOOP | IPV6_MULTICAST_ALL
                => "only loopback has an address of IPv6, so groups are unreachable",
            IPV6_FLOWINFO_SEND | IPV6_AUTOFLOWLABEL | IPV6_RECVPATHMTU => "they concern routers",
        ],
        refused: [IPV6_ADDRFORM],
    }
}

/// Returns the default of an option, and its range unless it is a switch. Where -1 is valid, it selects the default.
fn default_and_range(level: i32, name: i32) -> (i32, Option<RangeInclusive<i32>>) {
    match (level, name) {
        (SOL_TCP, TCP_KEEPIDLE) => (7_200, Some(1..=32_767)),
        (SOL_TCP, TCP_KEEPINTVL) => (75, Some(1..=32_767)),
        (SOL_TCP, TCP_KEEPCNT) => (9, Some(1..=127)),
        (SOL_TCP, TCP_SYNCNT) => (6, Some(1..=127)),
        (SOL_TCP, TCP_MAXSEG) => (536, Some(88..=32_767)),
        (SOL_TCP, TCP_LINGER2) => (60, Some(i32::MIN..=i32::MAX)),
        (SOL_TCP, TCP_USER_TIMEOUT | TCP_FASTOPEN) => (0, Some(0..=i32::MAX)),
        (SOL_TCP, TCP_DEFER_ACCEPT | TCP_WINDOW_CLAMP | TCP_NOTSENT_LOWAT) => (0, Some(i32::MIN..=i32::MAX)),
        (SOL_TCP, TCP_INQ | TCP_FASTOPEN_NO_COOKIE) => (0, Some(0..=1)),
        (SOL_TCP, TCP_SAVE_SYN) => (0, Some(0..=2)),
        (SOL_UDP, UDP_SEGMENT) => (0, Some(0..=65_535)),
        (SOL_IP, IP_TTL) | (SOL_IPV6, IPV6_UNICAST_HOPS) => (64, Some(-1..=255)),
        (SOL_IP, IP_MULTICAST_TTL) | (SOL_IPV6, IPV6_MULTICAST_HOPS) => (1, Some(-1..=255)),
        (SOL_IP, IP_MTU_DISCOVER) | (SOL_IPV6, IPV6_MTU_DISCOVER) => {
            (IP_PMTUDISC_WANT, Some(0..=IP_PMTUDISC_OMIT))
        }
        (SOL_IPV6, IPV6_TCLASS) => (0, Some(-1..=255)),
        (SOL_IPV6, IPV6_MULTICAST_IF) => (0, Some(0..=NetworkInterface::Ethernet as i32)),
        (SOL_TCP, TCP_QUICKACK)
        | (SOL_IP, IP_MULTICAST_LOOP | IP_MULTICAST_ALL)
        | (SOL_IPV6, IPV6_MULTICAST_LOOP | IPV6_MULTICAST_ALL | IPV6_AUTOFLOWLABEL) => (1, None),
        _ => (0, None),
    }
}

/// Returns the index of the interface if the value is an `ip_mreqn`, and 0 if it is a shorter structure.
fn index_in(value: OptionValue<'_>) -> i32 {
    value.get().map_or(0, |request: ip_mreqn| request.imr_ifindex)
}

fn is_membership(level: i32, name: i32) -> bool {
    matches!(
        (level, name),
        (
            SOL_IP,
            IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP | IP_ADD_SOURCE_MEMBERSHIP | IP_DROP_SOURCE_MEMBERSHIP
        ) | (SOL_IPV6, IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP)
            | (SOL_IP | SOL_IPV6, MCAST_JOIN_GROUP..=MCAST_LEAVE_SOURCE_GROUP)
    )
}

impl SocketOptions {
    pub(in crate::kernel) fn congestion_control(&self) -> &'static str {
        CONGESTION_CONTROLS[self.setting(SOL_TCP, TCP_CONGESTION) as usize]
    }

    /// Returns the value of an option, or its default.
    pub(super) fn setting(&self, level: i32, name: i32) -> i32 {
        self.value(level, name).unwrap_or_else(|| default_and_range(level, name).0)
    }

    pub(super) fn may_fragment(&self, is_ipv4: bool) -> bool {
        let mode = if is_ipv4 {
            self.setting(SOL_IP, IP_MTU_DISCOVER)
        } else {
            self.setting(SOL_IPV6, IPV6_MTU_DISCOVER)
        };
        !(IP_PMTUDISC_DO..=IP_PMTUDISC_INTERFACE).contains(&mode)
            && (is_ipv4 || !self.is_on(SOL_IPV6, IPV6_DONTFRAG))
    }

    /// Fails unless the socket has this level and the vocabulary of the level has this option.
    fn check_option(&self, level: i32, name: i32, wrong_level: i32) -> CallResult<()> {
        match level {
            SOL_TCP if self.protocol == level => decode_option::<TcpOption>(name).map(drop),
            SOL_UDP if self.protocol == level => decode_option::<UdpOption>(name).map(drop),
            SOL_IPV6 if self.domain == AF_INET6 => decode_option::<Ipv6Option>(name).map(drop),
            SOL_IP => decode_option::<Ipv4Option>(name).map(drop),
            _ => Err(Errno(if self.domain == AF_INET { wrong_level } else { ENOPROTOOPT })),
        }
    }
}

impl NetworkStack {
    /// Returns the interface that a request names by its index or its address, if it names one.
    fn chosen_interface(
        &self,
        address: in_addr,
        index: i32,
        error: i32,
    ) -> CallResult<Option<NetworkInterface>> {
        let found = match (index, address.s_addr) {
            (0, INADDR_ANY) => return Ok(None),
            (0, _) => self.interface_of(decode_ipv4(address)),
            _ => NetworkInterface::numbered(index),
        };
        found.map(Some).ok_or(Errno(error))
    }

    fn change_membership(
        &mut self,
        slot: SocketSlot,
        level: i32,
        name: i32,
        value: OptionValue<'_>,
    ) -> CallResult<()> {
        const ANY: in_addr = in_addr { s_addr: INADDR_ANY };
        let (domain, error) = if level == SOL_IP { (AF_INET, EINVAL) } else { (AF_INET6, EADDRNOTAVAIL) };
        let stored = |storage: sockaddr_storage| {
            decode_address(domain, bytes_of(&storage)).map(|address| address.ip()).or(Err(Errno(error)))
        };
        let (group, address, index, source) = match name {
            IP_ADD_MEMBERSHIP | IP_DROP_MEMBERSHIP => {
                let request: ip_mreq = value.get()?;
                (decode_ipv4(request.imr_multiaddr), request.imr_interface, index_in(value), None)
            }
            IPV6_ADD_MEMBERSHIP | IPV6_DROP_MEMBERSHIP => {
                let request: ipv6_mreq = value.get()?;
                (request.ipv6mr_multiaddr.s6_addr.into(), ANY, request.ipv6mr_interface as i32, None)
            }
            MCAST_JOIN_GROUP | MCAST_LEAVE_GROUP => {
                let request: group_req = value.get()?;
                (stored(request.gr_group)?, ANY, request.gr_interface as i32, None)
            }
            MCAST_JOIN_SOURCE_GROUP | MCAST_LEAVE_SOURCE_GROUP => {
                let request: group_source_req = value.get()?;
                let source = stored(request.gsr_source)?;
                (stored(request.gsr_group)?, ANY, request.gsr_interface as i32, Some(source))
            }
            _ => {
                let request: ip_mreq_source = value.get()?;
                let source = decode_ipv4(request.imr_sourceaddr);
                (decode_ipv4(request.imr_multiaddr), request.imr_interface, 0, Some(source))
            }
        };
        let interface = self.chosen_interface(address, index, ENODEV)?.unwrap_or(NetworkInterface::Ethernet);
        let (membership, all) =
            (GroupMembership { group, interface, source }, &mut self.sockets[slot].datagrams.memberships);
        let joins = matches!(
            name,
            IP_ADD_MEMBERSHIP
                | IPV6_ADD_MEMBERSHIP
                | IP_ADD_SOURCE_MEMBERSHIP
                | MCAST_JOIN_GROUP
                | MCAST_JOIN_SOURCE_GROUP
        );
        match (joins, all.contains(&membership)) {
            (true, _) if !group.is_multicast() => return Err(Errno(EINVAL)),
            (true, true) => return Err(Errno(EADDRINUSE)),
            (true, false) if group.is_ipv4() && all.len() >= MOST_MEMBERSHIPS => return Err(Errno(ENOBUFS)),
            (true, false) => all.push(membership),
            (false, true) => all.retain(|other| *other != membership),
            (false, false) => return Err(Errno(EADDRNOTAVAIL)),
        }
        Ok(())
    }
}

impl SocketCall<'_> {
    pub(in crate::kernel) fn set_protocol_option(
        &mut self,
        id: ObjectId,
        level: i32,
        name: i32,
        value: OptionValue<'_>,
    ) -> CallResult<()> {
        let (slot, socket) = self.internet(id)?;
        socket.options.check_option(level, name, ENOPROTOOPT)?;
        if (level, name) == (SOL_IP, IP_OPTIONS) && !value.0.is_empty() {
            return Err(Refused("a header with `IP_OPTIONS`"));
        }
        // IPv4 also takes a single byte.
        let widened = [value.0.first().copied().unwrap_or(0), 0, 0, 0];
        let value =
            if level == SOL_IP && value.0.len() < widened.len() { OptionValue(&widened) } else { value };
        let (is_udp, (default, range)) = (socket.is_udp(), default_and_range(level, name));
        let number = match (level, name) {
            _ if is_membership(level, name) && !is_udp => return Err(Errno(EPROTO)),
            _ if is_membership(level, name) => {
                return self.network.change_membership(slot, level, name, value);
            }
            (SOL_TCP, TCP_INFO)
            | (SOL_IP, IP_MTU | SO_ORIGINAL_DST)
            | (SOL_IPV6, IPV6_MTU | IP6T_SO_ORIGINAL_DST) => return Err(Errno(ENOPROTOOPT)),
            (SOL_TCP, TCP_ULP) => return Err(Errno(ENOENT)),
            (SOL_TCP, TCP_CONGESTION) => CONGESTION_CONTROLS
                .iter()
                .position(|name| name.as_bytes() == value.name())
                .ok_or(Errno(ENOENT))? as i32,
            (SOL_TCP, TCP_MAXSEG) if value.int()? == 0 => default,
            (SOL_IP, IP_TTL) if value.int()? == 0 => return Err(Errno(EINVAL)),
            (SOL_IP, IP_TOS) => value.int()? & 0xff & !if is_udp { 0 } else { ECN_BITS },
            (SOL_IP, IP_MULTICAST_IF | IP_MULTICAST_TTL) if !is_udp => return Err(Errno(EINVAL)),
            (SOL_IP, IP_MULTICAST_IF) => {
                let address = value.get().map(|request: ip_mreq| request.imr_interface).or(value.get())?;
                let chosen = self.network.chosen_interface(address, index_in(value), EADDRNOTAVAIL)?;
                self.network.sockets[slot].datagrams.multicast_interface = chosen;
                address.s_addr as i32
            }
            (SOL_IPV6, IPV6_V6ONLY) if self.network.holds_port(slot) => return Err(Errno(EINVAL)),
            _ => match range.map_or(value.switch(), |range| value.within(range))? {
                -1 => default,
                number => number,
            },
        };
        let socket = &mut self.network.sockets[slot];
        socket.options.store(level, name, number);
        if let Some(corked) =
            socket.datagrams.corked.take_if(|_| (level, name, number) == (SOL_UDP, UDP_CORK, 0))
        {
            self.route_datagram(slot, corked.0, corked.1);
        }
        Ok(())
    }

    /// Lets a connection follow the options of its socket.
    pub(in crate::kernel) fn apply_options(&mut self, id: ObjectId) {
        let Ok((slot, _)) = self.internet(id) else { return };
        let socket = &mut self.network.sockets[slot];
        if let Some(connection) = &mut socket.connection {
            connection.configure(&socket.options);
            self.network.activity.mark_busy(slot, connection);
        }
    }

    pub(in crate::kernel) fn protocol_option(
        &mut self,
        id: ObjectId,
        level: i32,
        name: i32,
    ) -> CallResult<Vec<u8>> {
        let (slot, _) = self.internet(id)?;
        let socket = &self.network.sockets[slot];
        if level == SOL_MPTCP && socket.options.is_multipath() {
            return multipath_option(name);
        }
        socket.options.check_option(level, name, EOPNOTSUPP)?;
        let mtu =
            || self.route(socket, socket.peer.ok_or(Errno(ENOTCONN))?).map(|route| route.interface.mtu());
        let padded =
            |bytes: &[u8], length| bytes.iter().copied().chain(std::iter::repeat(0)).take(length).collect();
        let setting = socket.options.setting(level, name);
        let number = match (level, name) {
            _ if is_membership(level, name) => return Err(Errno(ENOPROTOOPT)),
            (SOL_IP | SOL_IPV6, SO_ORIGINAL_DST) => return Err(Errno(ENOPROTOOPT)),
            (SOL_TCP, TCP_ULP) | (SOL_IP, IP_OPTIONS) => return Ok(Vec::new()),
            (SOL_TCP, TCP_INFO) => return Ok(padded(&[socket.tcp_state() as u8], size_of::<tcp_info>())),
            (SOL_TCP, TCP_CONGESTION) => {
                return Ok(padded(socket.options.congestion_control().as_bytes(), CONGESTION_NAME));
            }
            (SOL_TCP, TCP_MAXSEG) if !socket.options.is_on(level, name) => {
                mtu().map_or(setting, |mtu| (mtu - SEGMENT_HEADERS).min(MAX_REPORTED_SEGMENT))
            }
            (SOL_IP, IP_MTU) => mtu()?.min(u16::MAX.into()),
            (SOL_IPV6, IPV6_MTU) => mtu()?,
            _ => setting,
        };
        Ok(number.to_ne_bytes().into())
    }
}

//! Addresses and routes.
//!
//! Programs that were written for one machine bind and dial loopback addresses. So that they run unchanged, a socket on
//! loopback is reachable from other nodes, and a loopback port that the node itself does not use leads to the one other
//! node that does. `Cluster::strict_loopback` turns both off.

use super::names::NAME_SERVER;
use super::{InternetSocket, NetworkStack};
use crate::kernel::CallStop::Errno;
use crate::kernel::sockets::{EncodedAddress, OptionValue, SocketCall};
use crate::kernel::{CallResult, ClusterProgress};
use crate::platform::{NetworkInterface, encode_address, node_address};
use libc::*;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

pub(super) fn wildcard(domain: i32) -> SocketAddr {
    if domain == AF_INET { (Ipv4Addr::UNSPECIFIED, 0).into() } else { (Ipv6Addr::UNSPECIFIED, 0).into() }
}

pub(super) fn mapped(ip: IpAddr) -> Ipv6Addr {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    }
}

fn localhost_like(ip: IpAddr) -> IpAddr {
    if ip.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() }
}

pub(super) fn is_broadcast(ip: IpAddr) -> bool {
    ip == Ipv4Addr::BROADCAST || NetworkInterface::ALL.iter().any(|interface| ip == interface.broadcast())
}

/// Whether an address stands for several receivers.
pub(super) fn is_group(ip: IpAddr) -> bool {
    ip.is_multicast() || is_broadcast(ip)
}

pub(super) fn decode_ipv4(ip: in_addr) -> IpAddr {
    Ipv4Addr::from_bits(u32::from_be(ip.s_addr)).into()
}

pub(super) fn family_of(bytes: &[u8]) -> CallResult<i32> {
    Ok(OptionValue(bytes).get::<sa_family_t>()?.into())
}

/// Decodes a `sockaddr` that has to be of this domain.
pub(super) fn decode_address(domain: i32, bytes: &[u8]) -> CallResult<SocketAddr> {
    let (ip, port) = match domain {
        AF_INET => {
            let address: sockaddr_in = OptionValue(bytes).get()?;
            (decode_ipv4(address.sin_addr), address.sin_port)
        }
        // The structure of RFC 2133 ends before the scope.
        _ if bytes.len() < std::mem::offset_of!(sockaddr_in6, sin6_scope_id) => return Err(Errno(EINVAL)),
        _ => {
            let address: sockaddr_in6 = OptionValue(bytes).padded();
            (IpAddr::from(address.sin6_addr.s6_addr).to_canonical(), address.sin6_port)
        }
    };
    if family_of(bytes)? != domain {
        return Err(Errno(EAFNOSUPPORT));
    }
    Ok(SocketAddr::new(ip, u16::from_be(port)))
}

impl InternetSocket {
    /// Encodes an address in the socket's domain.
    pub(super) fn show(&self, address: SocketAddr) -> EncodedAddress {
        let is_ipv4 = self.options.domain == AF_INET;
        encode_address(if is_ipv4 { address } else { (mapped(address.ip()), address.port()).into() })
    }

    pub(super) fn is_ipv6_only(&self) -> bool {
        self.options.is_on(SOL_IPV6, IPV6_V6ONLY)
    }

    /// Whether `SO_BINDTODEVICE` permits an interface.
    pub(super) fn may_use(&self, interface: NetworkInterface) -> bool {
        self.options
            .value(SOL_SOCKET, SO_BINDTOIFINDEX)
            .is_none_or(|index| index == 0 || index == interface as i32)
    }

    /// Decodes the address of a peer. The wildcard stands for this host.
    pub(super) fn destination(&self, bytes: &[u8]) -> CallResult<SocketAddr> {
        let takes_ipv4 = self.is_udp() && family_of(bytes)? == AF_INET;
        let mut to = decode_address(if takes_ipv4 { AF_INET } else { self.options.domain }, bytes)?;
        if to.ip().is_unspecified() {
            to.set_ip(localhost_like(to.ip()));
        }
        Ok(to)
    }

    /// Fails if the socket is bound to one version of IP and the address has the other.
    fn check_version(&self, to: SocketAddr) -> CallResult<()> {
        match (self.local.ip(), to.is_ipv4()) {
            (IpAddr::V6(own), true) if self.is_ipv6_only() || !own.is_unspecified() => {
                Err(Errno(ENETUNREACH))
            }
            (IpAddr::V4(_), false) => Err(Errno(EAFNOSUPPORT)),
            _ => Ok(()),
        }
    }
}

/// The way to an address.
#[derive(Clone, Copy)]
pub(super) struct IpRoute {
    /// The receiver, or this node for a group.
    pub(super) node: u8,
    pub(super) source: IpAddr,
    pub(super) interface: NetworkInterface,
}

impl NetworkStack {
    /// Returns the node to which a port of loopback leads, unless none there has bound it.
    pub(super) fn loopback_host(&self, progress: &ClusterProgress, port: (u16, bool)) -> Option<u8> {
        let nodes = progress.ports.borrow().get(port)?;
        let is_shared = nodes.len() == 1 && !self.has_strict_loopback;
        nodes.iter().map(|node| node.0).find(|node| is_shared || *node == self.node)
    }

    /// Returns the interface that has an address.
    pub(super) fn interface_of(&self, ip: IpAddr) -> Option<NetworkInterface> {
        let ethernet = (ip == node_address(self.node)).then_some(NetworkInterface::Ethernet);
        ip.is_loopback().then_some(NetworkInterface::Loopback).or(ethernet)
    }
}

impl SocketCall<'_> {
    pub(super) fn route(&self, socket: &InternetSocket, to: SocketAddr) -> CallResult<IpRoute> {
        let (ip, own, is_strict) = (to.ip(), self.network.node, self.network.has_strict_loopback);
        let bound = Some(socket.local.ip()).filter(|ip| !ip.is_unspecified() && !is_group(*ip));
        let is_on_loopback = bound.is_some_and(|ip| ip.is_loopback());
        let (node, is_loopback) = if is_group(ip) {
            // Only loopback has an address of IPv6.
            if !socket.is_udp() || ip.is_ipv6() {
                return Err(Errno(ENETUNREACH));
            }
            if is_broadcast(ip) && !socket.options.is_on(SOL_SOCKET, SO_BROADCAST) {
                return Err(Errno(EACCES));
            }
            let chosen = socket.datagrams.multicast_interface.filter(|_| ip.is_multicast());
            (
                own,
                chosen.map_or(is_on_loopback || ip.is_loopback(), |chosen| {
                    chosen == NetworkInterface::Loopback
                }),
            )
        } else if ip.is_loopback() {
            let host = self.network.loopback_host(self.progress, (to.port(), socket.is_udp()));
            (host.filter(|_| to != NAME_SERVER).unwrap_or(own), true)
        } else {
            let mut nodes = 0..self.cluster.names.len() as u8;
            (nodes.find(|node| ip == node_address(*node)).ok_or(Errno(ENETUNREACH))?, false)
        };
        let interface = if is_loopback { NetworkInterface::Loopback } else { NetworkInterface::Ethernet };
        // A socket on `::1` that other nodes reach has to be able to reply to their addresses of IPv4.
        if is_strict || node == own {
            socket.check_version(to)?;
        }
        if is_strict && is_on_loopback && node != own {
            return Err(Errno(EINVAL));
        }
        if !socket.may_use(interface) {
            return Err(Errno(ENETUNREACH));
        }
        let chosen = if is_loopback && node == own { localhost_like(ip) } else { node_address(own).into() };
        Ok(IpRoute { node, source: bound.unwrap_or(chosen), interface })
    }
}

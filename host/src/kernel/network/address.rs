//! Addresses and host names.
//!
//! Programs that were written for one machine bind and dial loopback addresses. So that they run unchanged, a socket is
//! reachable under every address of its node, and a loopback port that the node itself does not use leads to the one
//! other node that does.

use super::PortKey;
use crate::kernel::CallStop::Errno;
use crate::kernel::{CallResult, Kernel};
use libc::{AF_INET, AF_INET6, EAFNOSUPPORT, ENETUNREACH};
use seedfast_boundary::{NodeId, PeerSet};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// The nodes that have bound each port at any time of the run.
#[derive(Default)]
pub(crate) struct PortDirectory(BTreeMap<PortKey, PeerSet>);

impl PortDirectory {
    pub(super) fn insert(&mut self, port: PortKey, node: u8) {
        let nodes = self.0.entry(port).or_default();
        *nodes = nodes.with(NodeId(node));
    }
}

/// Returns the address of a node.
pub(crate) fn node_address(node: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, node + 1)
}

/// Returns the address of a node and a port, as a socket of this family reports it.
pub(super) fn shown_address(family: i32, (node, port): (u8, u16)) -> SocketAddr {
    let address = node_address(node);
    SocketAddr::new(if family == AF_INET6 { address.to_ipv6_mapped().into() } else { address.into() }, port)
}

/// Encodes a `sockaddr_in` or a `sockaddr_in6`.
pub(crate) fn encode_address(address: SocketAddr) -> Vec<u8> {
    let port = address.port().to_be_bytes();
    match address.ip() {
        IpAddr::V4(ip) => [&(AF_INET as u16).to_ne_bytes()[..], &port, &ip.octets(), &[0; 8]].concat(),
        IpAddr::V6(ip) => {
            [&(AF_INET6 as u16).to_ne_bytes()[..], &port, &[0; 4], &ip.octets(), &[0; 4]].concat()
        }
    }
}

/// Decodes a `sockaddr_in` or a `sockaddr_in6`.
pub(super) fn decode_address(address: &[u8]) -> CallResult<SocketAddr> {
    let address = crate::kernel::sockets::OptionValue(address);
    let ip = match u16::from_ne_bytes(address.field(0)?).into() {
        AF_INET => Ipv4Addr::from(address.field::<4>(4)?).into(),
        AF_INET6 => Ipv6Addr::from(address.field::<16>(8)?).into(),
        _ => return Err(Errno(EAFNOSUPPORT)),
    };
    Ok(SocketAddr::new(ip, u16::from_be_bytes(address.field(2)?)))
}

impl Kernel {
    /// Returns the node that an address leads to.
    pub(super) fn route(&self, address: SocketAddr, is_udp: bool) -> CallResult<u8> {
        let (ip, own) = (address.ip().to_canonical(), self.setup.node);
        if ip.is_loopback() || ip.is_unspecified() {
            let nodes =
                self.cluster.ports.borrow().0.get(&(address.port(), is_udp)).copied().unwrap_or_default();
            return Ok(nodes.iter().next().filter(|_| nodes.len() == 1).map_or(own, |node| node.0));
        }
        (0..self.cluster.names.len() as u8).find(|node| ip == node_address(*node)).ok_or(Errno(ENETUNREACH))
    }

    /// Writes the nodes that a host name stands for, and returns their number. `shop-1` is one node, and `shop` all
    /// nodes of that program, beginning with a drawn one. A domain behind the name is ignored.
    pub(in crate::kernel) fn resolve(&mut self, name: usize, to: usize) -> CallResult {
        let name = self.space.string(name)?;
        let name = String::from_utf8_lossy(name.split(|byte| *byte == b'.').next().unwrap_or_default());
        let matches =
            |host: &str| host == name || host.rsplit_once('-').is_some_and(|(program, _)| program == name);
        let mut nodes: Vec<u8> = self
            .cluster
            .names
            .iter()
            .zip(0..)
            .filter(|(host, _)| matches(host))
            .map(|(_, node)| node)
            .collect();
        if nodes.len() > 1 {
            let first = self.random.below(nodes.len() as u64) as usize;
            nodes.rotate_left(first);
        }
        self.put(to, &nodes).map(|()| nodes.len() as i64)
    }
}

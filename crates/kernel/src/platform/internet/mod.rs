//! The interfaces, addresses and DNS messages of a node, which both the kernel and the resolver of functions use.

pub(crate) mod dns;

use super::sys_plain::bytes_of;
use libc::{
    AF_INET, AF_INET6, ARPHRD_ETHER, ARPHRD_LOOPBACK, IFF_BROADCAST, IFF_LOOPBACK, IFF_LOWER_UP,
    IFF_MULTICAST, IFF_RUNNING, IFF_UP, in_addr, in6_addr, sockaddr_in, sockaddr_in6,
};
use std::ffi::CStr;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// The interfaces of every node, by index.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NetworkInterface {
    Loopback = 1,
    Ethernet = 2,
}

impl NetworkInterface {
    pub(crate) const ALL: [Self; 2] = [Self::Loopback, Self::Ethernet];

    pub(crate) fn named(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|interface| interface.name().to_bytes() == name)
    }

    pub(crate) fn numbered(index: i32) -> Option<Self> {
        Self::ALL.into_iter().find(|interface| *interface as i32 == index)
    }

    pub(crate) fn select<T>(self, of_loopback: T, of_ethernet: T) -> T {
        if self == Self::Loopback { of_loopback } else { of_ethernet }
    }

    pub(crate) fn name(self) -> &'static CStr {
        self.select(c"lo", c"eth0")
    }

    pub(crate) fn address(self, node: u8) -> Ipv4Addr {
        self.select(Ipv4Addr::LOCALHOST, node_address(node))
    }

    pub(crate) fn netmask(self) -> Ipv4Addr {
        self.select([255, 0, 0, 0], [255, 255, 255, 0]).into()
    }

    pub(crate) fn broadcast(self) -> Ipv4Addr {
        self.address(0) | !self.netmask()
    }

    pub(crate) fn flags(self) -> i32 {
        IFF_UP | IFF_RUNNING | IFF_LOWER_UP | self.select(IFF_LOOPBACK, IFF_BROADCAST | IFF_MULTICAST)
    }

    pub(crate) fn hardware_type(self) -> u16 {
        self.select(ARPHRD_LOOPBACK, ARPHRD_ETHER)
    }

    /// Returns its MAC address, which is a locally administered one.
    pub(crate) fn hardware_address(self, node: u8) -> [u8; 6] {
        self.select([0; 6], [2, 0, 0, 0, 0, node + 1])
    }

    pub(crate) fn mtu(self) -> i32 {
        self.select(65_536, 1_500)
    }
}

/// Returns the address of a node.
pub fn node_address(node: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, node + 1)
}

pub(crate) fn encode_ipv4(ip: Ipv4Addr) -> in_addr {
    in_addr { s_addr: ip.to_bits().to_be() }
}

/// Encodes a `sockaddr_in` or a `sockaddr_in6`.
pub(crate) fn encode_address(address: SocketAddr) -> Vec<u8> {
    let port = address.port().to_be();
    match address.ip() {
        IpAddr::V4(ip) => Vec::from(bytes_of(&sockaddr_in {
            sin_family: AF_INET as u16,
            sin_port: port,
            sin_addr: encode_ipv4(ip),
            sin_zero: [0; 8],
        })),
        IpAddr::V6(ip) => Vec::from(bytes_of(&sockaddr_in6 {
            sin6_family: AF_INET6 as u16,
            sin6_port: port,
            sin6_flowinfo: 0,
            sin6_addr: in6_addr { s6_addr: ip.octets() },
            sin6_scope_id: 0,
        })),
    }
}

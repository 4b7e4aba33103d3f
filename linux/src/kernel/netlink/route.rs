//! The links, addresses and routes of a node, as bodies of netlink messages. Source: `rtnetlink(7)`.

use super::ALIGNMENT;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::arguments::choices;
use crate::kernel::sockets::OptionValue;
use crate::kernel::{CallResult, NetworkInterface};
use libc::*;
use std::net::{Ipv4Addr, Ipv6Addr};

/// The lengths of `rtattr`, `ifinfomsg` and `rtmsg`.
const ATTRIBUTE_HEADER: usize = 4;
const LINK_HEADER: usize = 16;
const ROUTE_HEADER: usize = 12;
/// The offset of the interface's index in `ifinfomsg` and `ifaddrmsg`, and of the table in `rtmsg`.
const SELECTOR: usize = 4;
const QUEUE_LENGTH: u32 = 1_000;

choices! {
    pub(in crate::kernel) enum RouteRequest {
        modelled: [RTM_GETLINK, RTM_GETADDR, RTM_GETROUTE],
        refused: [
            RTM_NEWLINK, RTM_DELLINK, RTM_SETLINK, RTM_NEWADDR, RTM_DELADDR, RTM_NEWROUTE, RTM_DELROUTE, RTM_GETNEIGH,
            RTM_GETRULE, RTM_GETQDISC,
        ],
    }
}

impl RouteRequest {
    /// Returns the type of its responses.
    pub(super) fn response(self) -> i32 {
        i32::from(match self {
            Self::RTM_GETLINK => RTM_NEWLINK,
            Self::RTM_GETADDR => RTM_NEWADDR,
            Self::RTM_GETROUTE => RTM_NEWROUTE,
        })
    }

    /// Returns all entries of the family with which `body` begins. Only a strict socket's other fields select entries.
    pub(super) fn dump(self, body: &[u8], is_strict: bool, node: u8) -> CallResult<Vec<Vec<u8>>> {
        let [loopback, ethernet] = NetworkInterface::ALL;
        let selector =
            OptionValue(body).field::<4>(SELECTOR).ok().filter(|field| is_strict && *field != [0; 4]);
        let mut entries = match self {
            Self::RTM_GETLINK => return Ok(vec![link(loopback, node), link(ethernet, node)]),
            Self::RTM_GETADDR => {
                vec![ipv4_address(loopback, node), ipv4_address(ethernet, node), ipv6_address()]
            }
            Self::RTM_GETROUTE if selector.is_some_and(|field| field != [RT_TABLE_MAIN, 0, 0, 0]) => {
                return Err(Refused("a filter of `RTM_GETROUTE`"));
            }
            Self::RTM_GETROUTE => vec![route(ethernet, None, node)],
        };
        if matches!(body[0].into(), AF_INET | AF_INET6) {
            entries.retain(|entry| entry[0] == body[0]);
        }
        if let (Self::RTM_GETADDR, Some(index)) = (self, selector) {
            entries.retain(|entry| entry[SELECTOR..].starts_with(&index));
        }
        Ok(entries)
    }

    /// Returns the one entry that `body` names.
    pub(super) fn look_up(self, body: &[u8], node: u8) -> CallResult<Vec<u8>> {
        match self {
            Self::RTM_GETLINK => {
                let found =
                    match (OptionValue(body).int_at(SELECTOR)?, attribute(body, LINK_HEADER, IFLA_IFNAME)) {
                        (index @ 1.., _) => NetworkInterface::numbered(index),
                        (_, name) => NetworkInterface::named(name.ok_or(Errno(EINVAL))?.name()),
                    };
                Ok(link(found.ok_or(Errno(ENODEV))?, node))
            }
            Self::RTM_GETADDR => Err(Refused("`RTM_GETADDR` without `NLM_F_DUMP`")),
            Self::RTM_GETROUTE if i32::from(body[0]) != AF_INET => Err(Errno(ENETUNREACH)),
            Self::RTM_GETROUTE => {
                let to =
                    attribute(body, ROUTE_HEADER, RTA_DST).map(|value| value.field::<4>(0)).transpose()?;
                let to = to.map_or(Ipv4Addr::LOCALHOST, Ipv4Addr::from);
                let found =
                    NetworkInterface::ALL.into_iter().find(|one| to | !one.netmask() == one.broadcast());
                Ok(route(found.ok_or(Errno(ENETUNREACH))?, Some(to), node))
            }
        }
    }
}

/// Finds an attribute among those from the offset `at` on.
fn attribute(body: &[u8], mut at: usize, wanted: u16) -> Option<OptionValue<'_>> {
    let half_at = |offset| OptionValue(body).field(offset).ok().map(u16::from_ne_bytes);
    loop {
        let length = usize::from(half_at(at)?);
        let value = body.get(at + ATTRIBUTE_HEADER..at + length)?;
        if half_at(at + 2)? == wanted {
            return Some(OptionValue(value));
        }
        at += length.next_multiple_of(ALIGNMENT);
    }
}

fn with_attributes(mut body: Vec<u8>, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    for (kind, value) in attributes {
        body.extend([(ATTRIBUTE_HEADER + value.len()) as u16, *kind].map(u16::to_ne_bytes).as_flattened());
        body.extend(*value);
        body.resize(body.len().next_multiple_of(ALIGNMENT), 0);
    }
    body
}

fn prefix_length(interface: NetworkInterface) -> u8 {
    interface.netmask().to_bits().count_ones() as u8
}

fn link(interface: NetworkInterface, node: u8) -> Vec<u8> {
    let header = [i32::from(interface.hardware_type()) << 16, interface as i32, interface.flags(), 0];
    with_attributes(
        header.map(i32::to_ne_bytes).concat(),
        &[
            (IFLA_IFNAME, interface.name().to_bytes_with_nul()),
            (IFLA_TXQLEN, &QUEUE_LENGTH.to_ne_bytes()),
            (IFLA_OPERSTATE, &[interface.select(IF_OPER_UNKNOWN, IF_OPER_UP) as u8]),
            (IFLA_MTU, &interface.mtu().to_ne_bytes()),
            (IFLA_ADDRESS, &interface.hardware_address(node)),
            (IFLA_BROADCAST, &[interface.select(0, u8::MAX); 6]),
        ],
    )
}

fn address_header(family: i32, prefix_length: u8, interface: NetworkInterface) -> Vec<u8> {
    let scope = interface.select(RT_SCOPE_HOST, RT_SCOPE_UNIVERSE);
    [[family as u8, prefix_length, IFA_F_PERMANENT as u8, scope], (interface as i32).to_ne_bytes()].concat()
}

fn ipv4_address(interface: NetworkInterface, node: u8) -> Vec<u8> {
    let (address, broadcast) = (interface.address(node).octets(), interface.broadcast().octets());
    let mut attributes = vec![(IFA_ADDRESS, &address[..]), (IFA_LOCAL, &address)];
    attributes.extend(interface.select(None, Some((IFA_BROADCAST, &broadcast[..]))));
    attributes.push((IFA_LABEL, interface.name().to_bytes_with_nul()));
    with_attributes(address_header(AF_INET, prefix_length(interface), interface), &attributes)
}

fn ipv6_address() -> Vec<u8> {
    let header = address_header(AF_INET6, Ipv6Addr::BITS as u8, NetworkInterface::Loopback);
    with_attributes(header, &[(IFA_ADDRESS, &Ipv6Addr::LOCALHOST.octets())])
}

/// Returns the route to one host, or else to the network of the interface.
fn route(interface: NetworkInterface, to: Option<Ipv4Addr>, node: u8) -> Vec<u8> {
    let source = interface.address(node);
    let (to, prefix, protocol, scope, flags) = match to {
        Some(host) => (host, Ipv4Addr::BITS as u8, RTPROT_UNSPEC, RT_SCOPE_UNIVERSE, RTM_F_CLONED),
        None => (source & interface.netmask(), prefix_length(interface), RTPROT_KERNEL, RT_SCOPE_LINK, 0),
    };
    let interface = if to == source { NetworkInterface::Loopback } else { interface };
    let kind = interface.select(RTN_LOCAL, RTN_UNICAST);
    let header = [[AF_INET as u8, prefix, 0, 0], [RT_TABLE_MAIN, protocol, scope, kind], flags.to_ne_bytes()];
    with_attributes(
        header.concat(),
        &[
            (RTA_TABLE, &u32::from(RT_TABLE_MAIN).to_ne_bytes()),
            (RTA_DST, &to.octets()),
            (RTA_OIF, &(interface as i32).to_ne_bytes()),
            (RTA_PREFSRC, &source.octets()),
        ],
    )
}

//! The links, addresses and routes of a node, as bodies of netlink messages. Source: `rtnetlink(7)`.

use super::{attribute, with_attributes};
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::arguments::choices;
use crate::kernel::sockets::OptionValue;
use crate::kernel::{CallResult, NetworkInterface};
use libc::*;
use linux_raw_sys::netlink::{ifaddrmsg, ifinfomsg, rtmsg};
use std::net::{Ipv4Addr, Ipv6Addr};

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
        let filter = OptionValue(if is_strict { body } else { &[] });
        let mut entries = match self {
            Self::RTM_GETLINK => return Ok(vec![link(loopback, node), link(ethernet, node)]),
            Self::RTM_GETADDR => {
                vec![ipv4_address(loopback, node), ipv4_address(ethernet, node), ipv6_address()]
            }
            Self::RTM_GETROUTE if !selects_main_table(filter.padded()) => {
                return Err(Refused("a filter of `RTM_GETROUTE`"));
            }
            Self::RTM_GETROUTE => vec![route(ethernet, None, node)],
        };
        if matches!(body[0].into(), AF_INET | AF_INET6) {
            entries.retain(|entry| entry[0] == body[0]);
        }
        if let (Self::RTM_GETADDR, ifaddrmsg { ifa_index: index @ 1.., .. }) = (self, filter.padded()) {
            entries.retain(|entry| OptionValue(entry).padded::<ifaddrmsg>().ifa_index == index);
        }
        Ok(entries)
    }

    /// Returns the one entry that `body` names.
    pub(super) fn look_up(self, body: &[u8], node: u8) -> CallResult<Vec<u8>> {
        match self {
            Self::RTM_GETLINK => {
                let request: ifinfomsg = OptionValue(body).get()?;
                let found = match (request.ifi_index, attribute::<ifinfomsg>(body, IFLA_IFNAME)) {
                    (index @ 1.., _) => NetworkInterface::numbered(index),
                    (_, name) => NetworkInterface::named(name.ok_or(Errno(EINVAL))?.name()),
                };
                Ok(link(found.ok_or(Errno(ENODEV))?, node))
            }
            Self::RTM_GETADDR => Err(Refused("`RTM_GETADDR` without `NLM_F_DUMP`")),
            Self::RTM_GETROUTE if i32::from(body[0]) != AF_INET => Err(Errno(ENETUNREACH)),
            Self::RTM_GETROUTE => {
                let to = attribute::<rtmsg>(body, RTA_DST).map(OptionValue::get::<[u8; 4]>).transpose()?;
                let to = to.map_or(Ipv4Addr::LOCALHOST, Ipv4Addr::from);
                let found =
                    NetworkInterface::ALL.into_iter().find(|one| to | !one.netmask() == one.broadcast());
                Ok(route(found.ok_or(Errno(ENETUNREACH))?, Some(to), node))
            }
        }
    }
}

fn selects_main_table(filter: rtmsg) -> bool {
    matches!(filter, rtmsg { rtm_table: 0 | RT_TABLE_MAIN, rtm_protocol: 0, rtm_scope: 0, rtm_type: 0, .. })
}

fn prefix_length(interface: NetworkInterface) -> u8 {
    interface.netmask().to_bits().count_ones() as u8
}

fn link(interface: NetworkInterface, node: u8) -> Vec<u8> {
    let header = ifinfomsg {
        ifi_family: AF_UNSPEC as u8,
        __ifi_pad: 0,
        ifi_type: interface.hardware_type(),
        ifi_index: interface as i32,
        ifi_flags: interface.flags() as u32,
        ifi_change: 0,
    };
    with_attributes(
        header,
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

fn address_header(family: i32, prefix_length: u8, interface: NetworkInterface) -> ifaddrmsg {
    ifaddrmsg {
        ifa_family: family as u8,
        ifa_prefixlen: prefix_length,
        ifa_flags: IFA_F_PERMANENT as u8,
        ifa_scope: interface.select(RT_SCOPE_HOST, RT_SCOPE_UNIVERSE),
        ifa_index: interface as u32,
    }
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
    let header = rtmsg {
        rtm_family: AF_INET as u8,
        rtm_dst_len: prefix,
        rtm_src_len: 0,
        rtm_tos: 0,
        rtm_table: RT_TABLE_MAIN,
        rtm_protocol: protocol,
        rtm_scope: scope,
        rtm_type: kind,
        rtm_flags: flags,
    };
    with_attributes(
        header,
        &[
            (RTA_TABLE, &u32::from(RT_TABLE_MAIN).to_ne_bytes()),
            (RTA_DST, &to.octets()),
            (RTA_OIF, &(interface as i32).to_ne_bytes()),
            (RTA_PREFSRC, &source.octets()),
        ],
    )
}

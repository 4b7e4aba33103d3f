//! The functions of libc for host names and interfaces. glibc's own would use netlink, and keep state that nodes share.
#![expect(unsafe_code, reason = "functions of libc are replaced")]

use crate::platform::function::sys_names::{names, real, simulate};
use crate::platform::function::sys_thread::{Fiber, current};
use crate::platform::internet::{NetworkInterface, encode_address, node_address};
use crate::platform::pseudo;
use libc::{
    AF_INET, AF_INET6, AF_UNSPEC, IPPROTO_TCP, IPPROTO_UDP, addrinfo, ifaddrs, sockaddr, sockaddr_in6,
};
use std::borrow::Cow;
use std::ffi::{CStr, c_char};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ptr;

const EAI_ADDRFAMILY: i32 = -9;
/// All flags that glibc defines. Those for international names have no effect, because host names are ASCII.
const LOOKUP_FLAGS: i32 = 0x7ff;
/// The most nodes that a name stands for, and the most bytes in the name of one.
const LONGEST_ANSWER: usize = 64;
const SOCKET_TYPES: [(i32, i32); 3] =
    [(libc::SOCK_STREAM, IPPROTO_TCP), (libc::SOCK_DGRAM, IPPROTO_UDP), (libc::SOCK_RAW, 0)];
/// The services that have names, their ports, and whether they also use UDP.
const SERVICES: [(&str, u16, bool); 8] = [
    ("ftp", 21, false),
    ("ssh", 22, false),
    ("smtp", 25, false),
    ("domain", 53, true),
    ("http", 80, false),
    ("https", 443, true),
    ("postgresql", 5_432, false),
    ("redis", 6_379, false),
];

names! {
    getaddrinfo(fiber, [name, service, hints, to, ..]) => match look_up(fiber, name, service, hints) {
        Ok(list) => {
            *(to as *mut *mut addrinfo) = list;
            0
        }
        Err(error) => error.into(),
    };
    getifaddrs(fiber, [to, ..]) => {
        *(to as *mut *mut ifaddrs) = list_interfaces(simulate(fiber, pseudo::OWN_NODE, &[]) as u8);
        0
    };
}

unsafe fn text<'a>(address: usize) -> Option<Cow<'a, str>> {
    // SAFETY: the caller passes null or a terminated string.
    (address != 0).then(|| unsafe { CStr::from_ptr(address as *const c_char) }.to_string_lossy())
}

/// Returns the type, the protocol and the port of each entry for one address.
fn transports(service: Option<&str>, hints: &addrinfo) -> Result<Vec<(i32, i32, u16)>, i32> {
    let mut types = SOCKET_TYPES.to_vec();
    if (hints.ai_socktype, hints.ai_protocol) != (0, 0) {
        types.retain(|&(kind, protocol)| {
            [0, kind].contains(&hints.ai_socktype) && [0, protocol].contains(&hints.ai_protocol)
        });
    }
    if types.is_empty() {
        return Err(libc::EAI_SOCKTYPE);
    }
    let port = match service.filter(|service| !service.is_empty()).map_or(Ok(0), str::parse::<u32>) {
        Ok(port) => port as u16,
        Err(_) if hints.ai_flags & libc::AI_NUMERICSERV != 0 => return Err(libc::EAI_NONAME),
        Err(_) => {
            let (_, port, has_udp) =
                SERVICES.into_iter().find(|(name, ..)| Some(*name) == service).ok_or(libc::EAI_SERVICE)?;
            types.retain(|&(_, protocol)| protocol == IPPROTO_TCP || (has_udp && protocol == IPPROTO_UDP));
            types.first().map(|_| port).ok_or(libc::EAI_SERVICE)?
        }
    };
    Ok(types.into_iter().map(|(kind, protocol)| (kind, protocol, port)).collect())
}

/// Returns the addresses of a name that the hints permit. `hosts` looks it up in the cluster.
fn addresses(
    name: Option<&str>,
    hints: &addrinfo,
    hosts: impl FnOnce() -> Vec<IpAddr>,
) -> Result<Vec<IpAddr>, i32> {
    let (has, family) = (|flag: i32| hints.ai_flags & flag != 0, hints.ai_family);
    let numeric = name.and_then(|name| name.parse::<IpAddr>().ok());
    let found = match (name, numeric) {
        (None, _) if has(libc::AI_PASSIVE) => {
            vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()]
        }
        (None, _) => vec![Ipv6Addr::LOCALHOST.into(), Ipv4Addr::LOCALHOST.into()],
        (_, Some(ip)) => vec![if family == AF_INET { ip.to_canonical() } else { ip }],
        _ if has(libc::AI_NUMERICHOST) => Vec::new(),
        (Some(name), _) if name.eq_ignore_ascii_case("localhost") => vec![Ipv4Addr::LOCALHOST.into()],
        (Some(name), _) => match hosts() {
            hosts if hosts.is_empty() => super::stub_resolver::look_up(name)?,
            hosts => hosts,
        },
    };
    let permitted = found.into_iter().filter_map(|ip| match (ip, family) {
        (IpAddr::V4(ip), AF_INET6) => {
            (has(libc::AI_V4MAPPED) && name.is_some()).then(|| ip.to_ipv6_mapped().into())
        }
        (IpAddr::V6(_), AF_INET) => None,
        (IpAddr::V6(_), AF_UNSPEC) if has(libc::AI_ADDRCONFIG) && name.is_none() => None,
        _ => Some(ip),
    });
    let error = if numeric.is_some() { EAI_ADDRFAMILY } else { libc::EAI_NONAME };
    Some(permitted.collect::<Vec<_>>()).filter(|all| !all.is_empty()).ok_or(error)
}

/// Writes an address to a place that has room for any, and returns the place and the length.
fn store(ip: IpAddr, port: u16, place: &mut sockaddr_in6) -> (*mut sockaddr, u32) {
    let (bytes, place) = (encode_address((ip, port).into()), ptr::from_mut(place));
    // SAFETY: no address is longer than one of IPv6.
    unsafe { ptr::copy_nonoverlapping(bytes.as_ptr(), place.cast(), bytes.len()) };
    (place.cast(), bytes.len() as u32)
}

/// Implements `getaddrinfo`. The list has the layout that libc's `freeaddrinfo` expects.
unsafe fn look_up(
    fiber: *mut Fiber,
    name: usize,
    service: usize,
    hints: usize,
) -> Result<*mut addrinfo, i32> {
    // SAFETY: the arguments are those of `getaddrinfo`, and each entry is allocated with room for its address.
    unsafe {
        let defaults = addrinfo { ai_flags: libc::AI_V4MAPPED | libc::AI_ADDRCONFIG, ..std::mem::zeroed() };
        let hints = (hints as *const addrinfo).as_ref().unwrap_or(&defaults);
        let wants_name = hints.ai_flags & libc::AI_CANONNAME != 0;
        if name == 0 && service == 0 {
            return Err(libc::EAI_NONAME);
        }
        if hints.ai_flags & !LOOKUP_FLAGS != 0 || (wants_name && name == 0) {
            return Err(libc::EAI_BADFLAGS);
        }
        if ![AF_UNSPEC, AF_INET, AF_INET6].contains(&hints.ai_family) {
            return Err(libc::EAI_FAMILY);
        }
        let transports = transports(text(service).as_deref(), hints)?;
        let addresses = addresses(text(name).as_deref(), hints, || {
            let mut nodes = [0u8; LONGEST_ANSWER];
            let count = simulate(fiber, pseudo::RESOLVE, &[name, nodes.as_mut_ptr() as usize]);
            nodes[..count as usize].iter().map(|node| node_address(*node).into()).collect()
        })?;
        let mut list = ptr::null_mut::<addrinfo>();
        for ip in addresses.into_iter().rev() {
            for &(kind, protocol, port) in transports.iter().rev() {
                let entry =
                    libc::calloc(1, size_of::<addrinfo>() + size_of::<sockaddr_in6>()).cast::<addrinfo>();
                ((*entry).ai_addr, (*entry).ai_addrlen) = store(ip, port, &mut *entry.add(1).cast());
                (*entry).ai_family = if ip.is_ipv4() { AF_INET } else { AF_INET6 };
                ((*entry).ai_flags, (*entry).ai_socktype, (*entry).ai_protocol) =
                    (hints.ai_flags, kind, protocol);
                (*entry).ai_next = std::mem::replace(&mut list, entry);
            }
        }
        if wants_name {
            (*list).ai_canonname = libc::strdup(name as *const c_char);
        }
        Ok(list)
    }
}

/// Implements `getifaddrs`. The list is one allocation, as libc's `freeifaddrs` expects.
fn list_interfaces(node: u8) -> *mut ifaddrs {
    #[repr(C)]
    struct Entry(ifaddrs, [sockaddr_in6; 3]);
    let [loopback, ethernet] = NetworkInterface::ALL;
    let all: [(_, [IpAddr; 3]); 3] = [
        (loopback, [loopback.address(node), loopback.netmask(), loopback.address(node)].map(Into::into)),
        (ethernet, [ethernet.address(node), ethernet.netmask(), ethernet.broadcast()].map(Into::into)),
        (loopback, [Ipv6Addr::LOCALHOST, !Ipv6Addr::UNSPECIFIED, Ipv6Addr::LOCALHOST].map(Into::into)),
    ];
    // SAFETY: zeros are valid entries.
    let entries = unsafe { &mut *libc::calloc(all.len(), size_of::<Entry>()).cast::<[Entry; 3]>() };
    let mut list = ptr::null_mut();
    for (Entry(entry, places), (interface, ips)) in entries.iter_mut().zip(all).rev() {
        [entry.ifa_addr, entry.ifa_netmask, entry.ifa_ifu] =
            std::array::from_fn(|index| store(ips[index], 0, &mut places[index]).0);
        (entry.ifa_name, entry.ifa_flags) = (interface.name().as_ptr().cast_mut(), interface.flags() as u32);
        entry.ifa_next = list;
        list = entry;
    }
    list
}

type NameInfoFunction = unsafe extern "C" fn(*const sockaddr, u32, usize, u32, usize, u32, i32) -> i32;

/// Lets libc check the arguments and write the numbers, and replaces those that have names.
#[unsafe(no_mangle)]
unsafe extern "C" fn getnameinfo(
    address: *const sockaddr,
    length: u32,
    host: usize,
    host_room: u32,
    service: usize,
    service_room: u32,
    flags: i32,
) -> i32 {
    // SAFETY: the caller keeps the contract of libc's function, and no more is written than there is room for.
    unsafe {
        let (fiber, has) = (current(), |flag: i32| flags & flag != 0);
        let original = std::mem::transmute::<
            crate::platform::function::sys_names::LibcFunction,
            NameInfoFunction,
        >(real!(getnameinfo));
        let numeric = flags & !libc::NI_NAMEREQD | libc::NI_NUMERICHOST | libc::NI_NUMERICSERV;
        let error = original(
            address,
            length,
            host,
            host_room,
            service,
            service_room,
            if fiber.is_null() { flags } else { numeric },
        );
        if fiber.is_null() || error != 0 {
            return error;
        }
        let written = |to, room, flag| if room > 0 && !has(flag) { text(to) } else { None };
        let mut answer = [0u8; LONGEST_ANSWER];
        let host_name =
            match written(host, host_room, libc::NI_NUMERICHOST).and_then(|text| text.parse().ok()) {
                Some(Ipv4Addr::LOCALHOST) => &b"localhost"[..],
                Some(ip) => {
                    let length = simulate(
                        fiber,
                        pseudo::HOST_NAME,
                        &[ip.to_bits() as usize, answer.as_mut_ptr() as usize],
                    );
                    &answer[..length as usize]
                }
                None => &[],
            };
        if host_name.is_empty() && host != 0 && has(libc::NI_NAMEREQD) {
            return libc::EAI_NONAME;
        }
        let port = written(service, service_room, libc::NI_NUMERICSERV).and_then(|text| text.parse().ok());
        let known = SERVICES
            .into_iter()
            .find(|&(_, own, has_udp)| Some(own) == port && (has_udp || !has(libc::NI_DGRAM)));
        let service_name = known.map_or("", |(name, ..)| name).as_bytes();
        for (name, to, room) in [(host_name, host, host_room), (service_name, service, service_room)] {
            match name.len() {
                0 => {}
                length if length >= room as usize => return libc::EAI_OVERFLOW,
                length => ptr::copy_nonoverlapping([name, &[0]].concat().as_ptr(), to as *mut u8, length + 1),
            }
        }
        0
    }
}

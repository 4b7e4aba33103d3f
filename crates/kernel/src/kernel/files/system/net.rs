//! The contents of `/proc/net`. Source: `proc_net(5)`. Addresses in the kernel are zero, as with `kptr_restrict`.

use crate::kernel::NetworkInterface;
use crate::kernel::base::CLOCK_TICK;
use crate::kernel::files::FileCall;
use crate::kernel::netlink::netlink_sockets;
use crate::kernel::network::{ListedSocket, TcpState};
use crate::kernel::unix::list_unix_sockets;
use libc::{AF_INET, AF_INET6};
use seedfast_sim::sorting::SharedSort;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const POINTER: &str = "0000000000000000";
/// The columns of sockets that follow the addresses.
const COLUMNS: &str = "st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode";
/// The lengths to which Linux pads the lines of `tcp`, and those of `udp` and `route`.
const TCP_WIDTH: usize = 149;
const WIDTH: usize = 127;

pub(super) const ARP: &str =
    "IP address       HW type     Flags       HW address            Mask     Device\n";
pub(super) const IPV6_ADDRESSES: &str = "00000000000000000000000000000001 01 80 10 80       lo\n";
pub(super) const PACKET: &str = "sk               RefCnt Type Proto  Iface R Rmem   User   Inode\n";

fn table(width: usize, heading: &str, rows: impl IntoIterator<Item = String>) -> String {
    [heading.to_owned()].into_iter().chain(rows).map(|row| format!("{row:width$}\n")).collect()
}

/// Shows an address as the words that it occupies in memory.
fn words(ip: impl Into<IpAddr>) -> String {
    let word = |bytes: &[u8; 4]| format!("{:08X}", u32::from_le_bytes(*bytes));
    match ip.into() {
        IpAddr::V4(ip) => word(&ip.octets()),
        IpAddr::V6(ip) => ip.octets().as_chunks().0.iter().map(word).collect(),
    }
}

fn heading(domain: i32) -> String {
    match domain {
        AF_INET => format!("  sl  local_address rem_address   {COLUMNS}"),
        _ => format!("  sl  {:38}{:38}{COLUMNS}", "local_address", "remote_address"),
    }
}

fn sockets<'a>(call: &FileCall<'a>, domain: i32, is_udp: bool) -> Vec<ListedSocket<'a>> {
    call.node.network.list(domain, is_udp, call.caller.now())
}

/// Returns the columns that TCP and UDP share.
fn socket_row(call: &FileCall<'_>, socket: &ListedSocket<'_>) -> String {
    let [local, peer] =
        [socket.local, socket.peer].map(|end| format!("{}:{:04X}", words(end.ip()), end.port()));
    format!(
        "{local} {peer} {:02X} {:08X}:{:08X} {:02X}:{:08X} 00000000 {:5}        0 {} 2 {POINTER}",
        socket.state as u8,
        if socket.state == TcpState::Listen { 0 } else { socket.send_queue },
        socket.receive_queue,
        socket.timer(),
        socket.time_left / CLOCK_TICK,
        socket.options.map_or(0, |_| call.caller.credentials().user.effective),
        socket.object.map_or(0, |id| call.objects.object_inode_number(id)),
    )
}

pub(super) fn tcp<const DOMAIN: i32>(call: &mut FileCall<'_>) -> String {
    let rows = sockets(call, DOMAIN, false).into_iter().enumerate().map(|(index, socket)| {
        // These are the initial values of the retransmission timeout and of congestion control.
        let tuning = match socket.state {
            TcpState::TimeWait | TcpState::SynReceived => "",
            TcpState::Listen => " 100 0 0 10 0",
            _ => " 20 0 0 10 -1",
        };
        format!("{index:4}: {}{tuning}", socket_row(call, &socket))
    });
    table(if DOMAIN == AF_INET { TCP_WIDTH } else { 0 }, &heading(DOMAIN), rows)
}

pub(super) fn udp<const DOMAIN: i32>(call: &mut FileCall<'_>) -> String {
    let row =
        |one: ListedSocket<'_>| format!("{:5}: {} {}", one.local.port(), socket_row(call, &one), one.drops);
    let heading =
        format!("{}{} ref pointer drops", if DOMAIN == AF_INET { " " } else { "" }, heading(DOMAIN));
    table(WIDTH, &heading, sockets(call, DOMAIN, true).into_iter().map(row))
}

pub(super) fn raw<const DOMAIN: i32>(_: &mut FileCall<'_>) -> String {
    heading(DOMAIN) + " ref pointer drops\n"
}

pub(super) fn unix(call: &mut FileCall<'_>) -> String {
    let rows = list_unix_sockets(call.objects).into_iter().map(|socket| {
        let path = match socket.path {
            [] => String::new(),
            name @ [0, ..] => format!(" {}", String::from_utf8_lossy(name).replace('\0', "@")),
            [path @ .., _terminator] => format!(" {}", String::from_utf8_lossy(path)),
        };
        // The numbers are `SS_CONNECTING`, `SS_CONNECTED` and `SS_UNCONNECTED`.
        let state = match socket.state {
            _ if socket.inode == 0 => 2,
            TcpState::Established => 3,
            _ => 1,
        };
        format!(
            "{POINTER}: {:08X} 00000000 {:04X}0000 {:04X} {state:02X} {:5}{path}",
            2 + u8::from(socket.peer_inode.is_some()),
            u8::from(socket.options.is_listening),
            socket.options.kind,
            socket.inode,
        )
    });
    table(0, "Num       RefCount Protocol Flags    Type St Inode Path", rows)
}

pub(super) fn netlink(call: &mut FileCall<'_>) -> String {
    const COUNTERS: &str = "0        0        0     2        0       ";
    let rows = netlink_sockets(call.objects).filter_map(|(id, socket)| {
        let (protocol, port, groups) = socket.listed();
        let inode = call.objects.object_inode_number(id);
        (port != 0).then(|| format!("{POINTER} {protocol:<3} {port:<10} {groups:08x} {COUNTERS} {inode:<8}"))
    });
    table(0, "sk               Eth Pid        Groups   Rmem     Wmem     Dump  Locks    Drops    Inode", rows)
}

/// Returns the numbers of sockets of TCP, of connections in `TIME_WAIT`, of orphans, and of sockets of UDP.
fn counts(call: &FileCall<'_>, domain: i32) -> [usize; 4] {
    let tcp = sockets(call, domain, false);
    let waiting = tcp.iter().filter(|one| one.state == TcpState::TimeWait).count();
    let closed = tcp.iter().filter(|one| one.object.is_none() && one.is_shut == [true; 2]).count();
    [tcp.len() - waiting, waiting, closed - waiting, sockets(call, domain, true).len()]
}

pub(super) fn socket_counts(call: &mut FileCall<'_>) -> String {
    let objects = (0..call.objects.next_id()).filter_map(|id| call.objects.peek(id));
    let used = objects.filter(|object| object.kind.is_socket()).count();
    let [ipv4 @ [tcp, _, _, udp], ipv6] = [AF_INET, AF_INET6].map(|domain| counts(call, domain));
    let [all, waiting, orphans] = std::array::from_fn(|index| ipv4[index] + ipv6[index]);
    format!(
        "sockets: used {used}\nTCP: inuse {tcp} orphan {orphans} tw {waiting} alloc {all} mem 0\n\
         UDP: inuse {udp} mem 0\nRAW: inuse 0\nFRAG: inuse 0 memory 0\n"
    )
}

pub(super) fn ipv6_socket_counts(call: &mut FileCall<'_>) -> String {
    let [tcp, _, _, udp] = counts(call, AF_INET6);
    format!("TCP6: inuse {tcp}\nUDP6: inuse {udp}\nRAW6: inuse 0\nFRAG6: inuse 0 memory 0\n")
}

/// Returns the part of `snmp` from which `ss -s` takes the number of connections.
pub(super) fn tcp_statistics(call: &mut FileCall<'_>) -> String {
    let all = [AF_INET, AF_INET6].into_iter().flat_map(|domain| sockets(call, domain, false));
    let open = all.filter(|one| matches!(one.state, TcpState::Established | TcpState::CloseWait)).count();
    format!(
        "Tcp: RtoAlgorithm RtoMin RtoMax MaxConn ActiveOpens PassiveOpens AttemptFails EstabResets CurrEstab \
         InSegs OutSegs RetransSegs InErrs OutRsts InCsumErrors\nTcp: 1 200 120000 -1 0 0 0 0 {open} 0 0 0 0 0 0\n"
    )
}

pub(super) fn devices(call: &mut FileCall<'_>) -> String {
    const HEADING: &str = "Inter-|   Receive                                                |  Transmit\n \
        face |bytes    packets errs drop fifo frame compressed multicast\
        |bytes    packets errs drop fifo colls carrier compressed";
    let rows = NetworkInterface::ALL.map(|interface| {
        let [received, sent] = call.node.network.traffic(interface);
        format!(
            "{:>6}: {:7} {:7}    0    0    0     0          0         0 \
             {:8} {:7}    0    0    0     0       0          0",
            interface.name().to_string_lossy(),
            received.bytes,
            received.frames,
            sent.bytes,
            sent.frames,
        )
    });
    table(0, HEADING, rows)
}

pub(super) fn routes(_: &mut FileCall<'_>) -> String {
    let mask = NetworkInterface::Ethernet.netmask();
    let network = words(NetworkInterface::Ethernet.broadcast() & mask);
    let row = format!("eth0\t{network}\t00000000\t0001\t0\t0\t0\t{}\t0\t0\t0", words(mask));
    table(WIDTH, "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT", [row])
}

pub(super) fn ipv6_routes(_: &mut FileCall<'_>) -> String {
    format!("{0:032} 80 {1:032} 00 {1:032} 00000000 00000002 00000000 80200001       lo\n", 1, 0)
}

/// Returns the groups of an interface that have the version of `all_hosts`, with the number of their members.
fn memberships(call: &FileCall<'_>, interface: NetworkInterface, all_hosts: IpAddr) -> Vec<(IpAddr, usize)> {
    let mut groups = Vec::from_iter(call.node.network.groups(interface).chain([all_hosts]));
    groups.retain(|group| group.is_ipv4() == all_hosts.is_ipv4());
    groups.shared_sort();
    groups.chunk_by(PartialEq::eq).rev().map(|members| (members[0], members.len())).collect()
}

pub(super) fn groups(call: &mut FileCall<'_>) -> String {
    let mut rows = Vec::new();
    for interface in NetworkInterface::ALL {
        let groups = memberships(call, interface, Ipv4Addr::new(224, 0, 0, 1).into());
        let name = interface.name().to_string_lossy();
        rows.push(format!("{}\t{name:10}: {:5}      V3", interface as u8, groups.len()));
        rows.extend(
            groups.iter().map(|(ip, users)| format!("\t\t\t\t{} {users:5} 0:00000000\t\t0", words(*ip))),
        );
    }
    table(0, "Idx\tDevice    : Count Querier\tGroup    Users Timer\tReporter", rows)
}

pub(super) fn ipv6_groups(call: &mut FileCall<'_>) -> String {
    let mut text = String::new();
    for interface in NetworkInterface::ALL {
        let device = format!("{:<4} {:15}", interface as u8, interface.name().to_string_lossy());
        for (group, users) in memberships(call, interface, Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1).into())
        {
            if let IpAddr::V6(group) = group {
                text += &format!("{device} {:032x} {users:5} 00000004 0\n", group.to_bits());
            }
        }
    }
    text
}

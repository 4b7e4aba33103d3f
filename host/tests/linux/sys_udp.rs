//! Datagrams, names and interfaces: `udp(7)`, `ip(7)`, `ipv6(7)`, `recvmmsg(2)`, `getaddrinfo(3)`.

use crate::sys_support::*;
use std::ffi::CStr;
use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::IntoRawFd;

cases![
    boundaries,
    sizes,
    unconnected,
    refusal,
    queue_of_errors,
    connect_filters_and_disconnects,
    shutdown_of_datagrams,
    shared_ports,
    overflow,
    corking,
    batches,
    edges,
    timestamps,
    control_messages,
    segmentation,
    ipv6,
    ranges_of_options,
    lookups,
    reverse_lookups,
    interfaces,
];

unsafe fn send_to(fd: i32, bytes: &[u8], to: SocketAddr) -> isize {
    let (storage, length) = encode(to);
    sendto(fd, bytes.as_ptr().cast(), bytes.len(), 0, (&raw const storage).cast(), length)
}

/// Returns a sender that is connected to a receiver.
pub unsafe fn ends() -> (i32, i32) {
    let ((sender, _), (receiver, address)) = (bound(SOCK_DGRAM), bound(SOCK_DGRAM));
    dial(sender, address);
    (sender, receiver)
}

/// Returns an address that refuses datagrams, and that no other process can take meanwhile.
unsafe fn refusing() -> SocketAddr {
    local(ends().0)
}

pub unsafe fn show_message(fd: i32, room: usize, flags: i32) {
    let (mut bytes, mut control) = ([0; 4], [0u64; 32]);
    let mut buffer = vector(&mut bytes);
    let mut header =
        msghdr { msg_control: control.as_mut_ptr().cast(), msg_controllen: room, ..message(&mut buffer) };
    show("recvmsg", recvmsg(fd, &mut header, flags));
    say(
        "message",
        (bytes, header.msg_flags, header.msg_controllen, &control[..header.msg_controllen.div_ceil(8)]),
    );
}

pub unsafe fn send_with<T>(fd: i32, level: i32, kind: i32, value: T) {
    #[repr(C)]
    struct Control<T>(cmsghdr, T);
    let cmsg_len = size_of::<cmsghdr>() + size_of::<T>();
    let (mut bytes, mut control) =
        (*b"abcde", Control(cmsghdr { cmsg_len, cmsg_level: level, cmsg_type: kind }, value));
    let mut buffer = vector(&mut bytes);
    let header =
        msghdr { msg_control: (&raw mut control).cast(), msg_controllen: cmsg_len, ..message(&mut buffer) };
    show("sendmsg", sendmsg(fd, &header, 0));
}

unsafe fn boundaries() {
    let ((sender, receiver), mut count) = (ends(), 0);
    ["abcdef", "", "ghijkl", "m", "n"].iter().for_each(|text| show("write", put(sender, text.as_bytes())));
    receive("peek", receiver, 2, MSG_PEEK | MSG_TRUNC);
    say("FIONREAD", (ioctl(receiver, FIONREAD, &mut count), count));
    get("no room", receiver, 0);
    get("short", receiver, 3);
    get("empty", receiver, 3);
    show_message(receiver, 0, 0);
    receive("no room", receiver, 0, 0);
    receive("all", receiver, 9, MSG_WAITALL);
}

unsafe fn sizes() {
    let (sender, receiver) = ends();
    [65_508, 70_000, 65_507].into_iter().for_each(|length| show("write", put(sender, &vec![1; length])));
    get("read", receiver, 70_000);
    show("IP_MTU", option(sender, SOL_IP, IP_MTU));
    show("IP_MTU", option(receiver, SOL_IP, IP_MTU));
}

unsafe fn unconnected() {
    let fd = socket(AF_INET, SOCK_DGRAM, 0);
    say("name", local(fd));
    ready("new", fd);
    receive("recv", fd, 1, MSG_DONTWAIT);
    show("write", put(fd, b"x"));
    say("name", (local(fd).ip(), local(fd).port() > 0));
    show("port 0", send_to(fd, b"x", loopback(0)));
    show("bind", bind_to(fd, loopback(0)));
    show("listen", listen(fd, 1));
    show("accept", take(fd));
    show("getpeername", has_peer(fd));
    show("wrong protocol", socket(AF_INET, SOCK_DGRAM, IPPROTO_TCP));
}

unsafe fn refusal() {
    let ((fd, _), address) = (bound(SOCK_DGRAM), refusing());
    send_to(fd, b"x", address);
    settle();
    ready("unconnected", fd);
    dial(fd, address);
    put(fd, b"x");
    settle();
    ready("connected", fd);
    show("write", put(fd, b"x"));
    show("write", put(fd, b"x"));
    get("read", fd, 1);
    pending_error(fd);
}

unsafe fn queue_of_errors() {
    let (fd, _) = bound(SOCK_DGRAM);
    set(fd, SOL_IP, IP_RECVERR, 1);
    send_to(fd, b"xy", refusing());
    get("read", fd, 1);
    ready("failed", fd);
    show_message(fd, 256, MSG_ERRQUEUE);
    receive("empty", fd, 1, MSG_ERRQUEUE);
    ready("cleared", fd);
}

unsafe fn connect_filters_and_disconnects() {
    let ((stranger, fd), (peer, address)) = (ends(), bound(SOCK_DGRAM));
    put(stranger, b"before");
    settle();
    dial(fd, address);
    put(stranger, b"after");
    send_to(peer, b"peer", local(fd));
    (0..2).for_each(|_| get("read", fd, 9));
    show("disconnect", connect(fd, &zeroed(), 16));
    say("name", local(fd));
    show("getpeername", has_peer(fd));
}

unsafe fn shutdown_of_datagrams() {
    let (sender, receiver) = ends();
    show("shutdown", shutdown(receiver, SHUT_RD));
    get("read", receiver, 1);
    receive("recv", receiver, 1, MSG_DONTWAIT);
    show("shutdown", shutdown(sender, SHUT_RDWR));
    show("write", put(sender, b"x"));
    ready("sender", sender);
}

unsafe fn shared_ports() {
    let ((first, address), second) = (bound(SOCK_DGRAM), socket(AF_INET, SOCK_DGRAM, 0));
    for fd in [second, first] {
        set(fd, SOL_SOCKET, SO_REUSEADDR, 1);
        show("bind", bind_to(second, address));
    }
    send_to(first, b"x", address);
    settle();
    [first, second].into_iter().for_each(|fd| ready("socket", fd));
}

unsafe fn overflow() {
    let (sender, receiver) = ends();
    set(receiver, SOL_SOCKET, SO_RCVBUF, 4_096);
    say("sent", (0..100).all(|_| put(sender, &[0; 1_000]) > 0));
    settle();
    let count = (0..100).filter(|_| recv(receiver, null_mut(), 0, MSG_DONTWAIT) == 0).count();
    say("a few are kept", (2..8).contains(&count));
}

unsafe fn corking() {
    let (sender, receiver) = ends();
    send(sender, b"a".as_ptr().cast(), 1, MSG_MORE);
    put(sender, b"b");
    set(sender, SOL_UDP, UDP_CORK, 1);
    (0..3).for_each(|_| _ = put(sender, b"c"));
    set(sender, SOL_UDP, UDP_CORK, 0);
    (0..2).for_each(|_| get("read", receiver, 9));
}

unsafe fn batches() {
    let ((sender, receiver), mut bytes) = (ends(), [0; 3]);
    let mut buffer = vector(&mut bytes);
    let mut headers = [mmsghdr { msg_hdr: message(&mut buffer), msg_len: 0 }; 4];
    show("sendmmsg", sendmmsg(sender, headers.as_mut_ptr(), 3, 0));
    settle();
    show("for one", recvmmsg(receiver, headers.as_mut_ptr(), 4, MSG_WAITFORONE, null_mut()));
    std::thread::spawn(move || (1..3).for_each(|length| _ = (settle(), put(sender, &vec![0; length]))));
    show("for all", recvmmsg(receiver, headers.as_mut_ptr(), 2, 0, null_mut()));
    say("lengths", headers.map(|header| header.msg_len));
}

unsafe fn control_messages() {
    let (sender, receiver) = ends();
    [IP_PKTINFO, IP_RECVTOS, IP_RECVTTL]
        .into_iter()
        .for_each(|name| show("set", set(receiver, SOL_IP, name, 1)));
    set(sender, SOL_IP, IP_TTL, 9);
    for room in [256, 50, 20, 0] {
        send_with(sender, SOL_IP, IP_TOS, 2);
        show_message(receiver, room, 0);
    }
    send_with(sender, SOL_IP, IP_TTL, 0);
}

unsafe fn segmentation() {
    let (sender, receiver) = ends();
    send_with(sender, SOL_UDP, UDP_SEGMENT, 2u16);
    (0..3).for_each(|_| get("read", receiver, 9));
}

unsafe fn ipv6() {
    let fd = UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).unwrap().into_raw_fd();
    for name in [IPV6_RECVPKTINFO, IPV6_RECVTCLASS, IPV6_RECVHOPLIMIT, IPV6_DONTFRAG, IPV6_V6ONLY] {
        show("set", set(fd, SOL_IPV6, name, 1));
    }
    show("to IPv4", send_to(fd, b"x", refusing()));
    dial(fd, local(fd));
    send_with(fd, SOL_IPV6, IPV6_TCLASS, 1);
    show_message(fd, 256, 0);
    show("too long", put(fd, &vec![0; 65_500]));
    let dual = socket(AF_INET6, SOCK_DGRAM, 0);
    show("dual", dial(dual, refusing()));
    say("name", local(dual).ip());
}

unsafe fn ranges_of_options() {
    let levels: [(i32, &[i32]); 4] = [
        (SOL_SOCKET, &[SO_BROADCAST, SO_RCVLOWAT, SO_SNDLOWAT, SO_TYPE, SO_TIMESTAMP]),
        (SOL_IP, &[IP_TOS, IP_TTL, IP_MULTICAST_TTL, IP_MULTICAST_LOOP, IP_MTU_DISCOVER]),
        (SOL_IPV6, &[IPV6_V6ONLY, IPV6_UNICAST_HOPS]),
        (SOL_TCP, &[TCP_NODELAY, TCP_KEEPCNT, TCP_SYNCNT, TCP_USER_TIMEOUT]),
    ];
    for fd in [stream(), socket(AF_INET6, SOCK_DGRAM, 0)] {
        for (level, name) in levels.iter().flat_map(|(level, names)| names.iter().map(|name| (*level, *name)))
        {
            let or_error = |result| if result < 0 { -errno() } else { result };
            let results = [3, 0, 300]
                .map(|value| (or_error(set(fd, level, name, value)), or_error(option(fd, level, name))));
            say("option", (level, name, results));
        }
    }
}

unsafe fn lookups() {
    for (name, service, ai_flags, ai_family, ai_socktype) in [
        ("127.0.0.1", "80", AI_CANONNAME, 0, 0),
        ("127.0.0.1", "80", AI_V4MAPPED, AF_INET6, SOCK_DGRAM),
        ("127.0.0.1", "web", AI_NUMERICSERV, 0, 0),
        ("::1", "", 0, AF_INET, 0),
        ("::1", "", 0, AF_UNIX, 0),
        ("::1", "", 0, 0, 99),
        ("", "80", AI_PASSIVE, AF_INET6, SOCK_STREAM),
        ("", "80", AI_CANONNAME, 0, 0),
        ("", "", 0, 0, 0),
    ] {
        let [name, service] = [name, service].map(|text| if text.is_empty() { null() } else { path(text) });
        let (hints, mut list) = (
            addrinfo { ai_flags: ai_flags | AI_NUMERICHOST, ai_family, ai_socktype, ..zeroed() },
            null_mut(),
        );
        say("getaddrinfo", getaddrinfo(name, service, &hints, &mut list));
        for entry in std::iter::successors(list.as_ref(), |entry| entry.ai_next.as_ref()) {
            let address = std::slice::from_raw_parts(entry.ai_addr.cast::<u8>(), entry.ai_addrlen as usize);
            say("entry", (entry.ai_socktype, entry.ai_protocol, entry.ai_canonname.is_null(), address));
        }
        freeaddrinfo(list);
    }
}

unsafe fn reverse_lookups() {
    for (room, flags) in [(64, 0), (3, 0), (64, NI_NAMEREQD)] {
        let ((storage, length), mut host, mut service) = (encode(loopback(80)), [0; 64], [0; 8]);
        let (address, flags) = ((&raw const storage).cast(), flags | NI_NUMERICHOST | NI_NUMERICSERV);
        match getnameinfo(address, length, host.as_mut_ptr(), room, service.as_mut_ptr(), 8, flags) {
            0 => say("names", (CStr::from_ptr(host.as_ptr()), CStr::from_ptr(service.as_ptr()))),
            error => say("error", error),
        }
    }
}

unsafe fn interfaces() {
    say("indexes", [c"lo", c"missing"].map(|name| if_nametoindex(name.as_ptr())));
    let (mut name, mut list) = ([0; IFNAMSIZ], null_mut());
    say("name", CStr::from_ptr(if_indextoname(1, name.as_mut_ptr())));
    show("getifaddrs", getifaddrs(&mut list));
    let mut entries = std::iter::successors(list.as_ref(), |entry| entry.ifa_next.as_ref());
    let first = entries
        .find(|entry| entry.ifa_addr.as_ref().is_some_and(|own| own.sa_family == AF_INET as u16))
        .unwrap();
    say(
        "first",
        (
            CStr::from_ptr(first.ifa_name),
            first.ifa_flags,
            (*first.ifa_addr).sa_data,
            (*first.ifa_netmask).sa_data,
        ),
    );
    freeifaddrs(list);
}

unsafe fn edges() {
    let ((sender, receiver), epoll) = (ends(), epoll_create1(0));
    for (fd, events) in [(sender, EPOLLOUT), (receiver, EPOLLIN)] {
        epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &mut epoll_event { events: (events | EPOLLET) as u32, u64: 0 });
    }
    for _ in 0..3 {
        let mut events = [zeroed(); 2];
        (0..2).for_each(|_| show("events", epoll_wait(epoll, events.as_mut_ptr(), 2, 0)));
        put(sender, b"x");
        settle();
    }
}

unsafe fn timestamps() {
    let (sender, receiver) = ends();
    for name in [SO_TIMESTAMP, SO_TIMESTAMPNS] {
        set(receiver, SOL_SOCKET, name, 1);
        put(sender, b"x");
        show_message(receiver, size_of::<cmsghdr>(), 0);
    }
}

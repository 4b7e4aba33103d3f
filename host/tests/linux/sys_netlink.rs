//! What netlink reports about loopback, which is the same on every machine: `netlink(7)`, `rtnetlink(7)`.

use crate::sys_support::*;

cases![ports, links, addresses, routes, malformed_requests];

const SEQUENCE: i32 = 77;

unsafe fn route_socket() -> i32 {
    socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK, NETLINK_ROUTE)
}

unsafe fn port(fd: i32) -> i32 {
    let mut address = [0; 3];
    getsockname(fd, address.as_mut_ptr().cast(), &mut 12);
    address[1]
}

/// Sends a request, prints its errors and its end, and returns the bodies of the other responses.
unsafe fn ask(kind: u16, flags: i32, body: &[i32]) -> Vec<Vec<i32>> {
    let header = [16 + 4 * body.len() as i32, (flags | NLM_F_REQUEST) << 16 | i32::from(kind), SEQUENCE, 0];
    let (fd, request) = (route_socket(), [&header, body].concat());
    show("write", write(fd, request.as_ptr().cast(), 4 * request.len()));
    ready("asked", fd);
    let (mut words, mut bodies) = (vec![0i32; 1 << 13], Vec::new());
    while let Ok(length) = usize::try_from(read(fd, words.as_mut_ptr().cast(), 4 * words.len())) {
        let mut left = &words[..length / 4];
        while let Some(message) = left.first().and_then(|length| left.split_off(..*length as usize / 4)) {
            assert_eq!(message[2..4], [SEQUENCE, port(fd)]);
            match message[1] & 0xffff {
                NLMSG_ERROR | NLMSG_DONE => say("end", (message[1], &message[4..])),
                response => {
                    assert_eq!(response, i32::from(kind) - 2);
                    bodies.push(message[4..].to_vec());
                }
            }
        }
    }
    bodies
}

fn show_entry(body: &[i32], header_words: usize, attributes: &[u16]) {
    let (header, mut left) = body.split_at(header_words);
    say("header", header);
    while let Some(attribute) =
        left.first().and_then(|first| left.split_off(..usize::from(*first as u16).div_ceil(4)))
    {
        if attributes.contains(&((attribute[0] >> 16) as u16)) {
            say("attribute", attribute);
        }
    }
}

unsafe fn ports() {
    let bind_port = |fd, port| show("bind", bind(fd, [AF_NETLINK, port, 0].as_ptr().cast(), 12));
    let (first, second) = (route_socket(), route_socket());
    say("unbound", port(first));
    bind_port(first, 0);
    bind_port(first, 0);
    bind_port(second, port(first));
    bind_port(second, 0);
    say("ports", (port(first) == getpid(), port(second) < 0));
    show("stream", socket(AF_NETLINK, SOCK_STREAM, NETLINK_ROUTE));
    show("protocol", socket(AF_NETLINK, SOCK_RAW, 99));
    show("listen", listen(first, 1));
    show("set", set(first, SOL_NETLINK, NETLINK_EXT_ACK, 1));
    show("get", option(first, SOL_NETLINK, NETLINK_EXT_ACK));
    show("level", set(first, SOL_IP, IP_TTL, 1));
}

unsafe fn links() {
    let by_name = [0, 0, 0, 0, i32::from(IFLA_IFNAME) << 16 | 7, i32::from_ne_bytes(*b"lo\0\0")];
    for (flags, body) in [
        (NLM_F_DUMP, &[0][..]),
        (NLM_F_ACK, &[0, 1, 0, 0]),
        (0, &by_name),
        (0, &[0, 9_999, 0, 0]),
        (0, &[0; 4]),
    ] {
        for link in ask(RTM_GETLINK, flags, body).iter().filter(|link| link[1] == 1) {
            show_entry(link, 4, &[IFLA_IFNAME, IFLA_OPERSTATE, IFLA_MTU, IFLA_ADDRESS, IFLA_BROADCAST]);
        }
    }
}

unsafe fn addresses() {
    for family in [AF_UNSPEC, AF_INET, AF_INET6] {
        let all = ask(RTM_GETADDR, NLM_F_DUMP, &[family]);
        show_entry(&all[0], 2, &[IFA_ADDRESS, IFA_LOCAL, IFA_BROADCAST, IFA_LABEL]);
    }
}

unsafe fn routes() {
    let request = [32 << 8 | AF_INET, 0, 0, i32::from(RTA_DST) << 16 | 8, i32::from_ne_bytes([127, 0, 0, 1])];
    let mut route = ask(RTM_GETROUTE, 0, &request).remove(0);
    // The upper flags describe the kernel's cache.
    route[2] &= 0xffff;
    show_entry(&route, 3, &[RTA_TABLE, RTA_DST, RTA_OIF, RTA_PREFSRC]);
}

unsafe fn malformed_requests() {
    let fd = route_socket();
    for bytes in [&[1][..], &[0; 20], &[0xff; 20]] {
        show("write", put(fd, bytes));
        get("read", fd, 99);
    }
    ask(NLMSG_NOOP as u16, NLM_F_ACK, &[]);
    ask(RTM_GETLINK, NLM_F_DUMP, &[]);
    ask(RTM_GETLINK, 0, &[0]);
}

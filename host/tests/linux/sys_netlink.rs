//! What netlink reports about loopback, which is the same on every machine: `netlink(7)`, `rtnetlink(7)`, `sock_diag(7)`.

use crate::sys_support::*;

cases![ports, links, addresses, routes, malformed_requests, internet_sockets, unix_sockets, socket_tables];

const SEQUENCE: i32 = 77;
const SOCK_DIAG_BY_FAMILY: u16 = 20;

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
    let is_diag = kind == SOCK_DIAG_BY_FAMILY;
    let fd =
        socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK, if is_diag { NETLINK_SOCK_DIAG } else { NETLINK_ROUTE });
    let request = [&header, body].concat();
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
                    assert_eq!(response, i32::from(if is_diag { kind } else { kind - 2 }));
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

/// Returns the index of the descriptor that has an inode.
unsafe fn owner(descriptors: &[i32], inode: i32) -> Option<usize> {
    descriptors.iter().position(|fd| status(*fd).st_ino as i32 == inode)
}

/// Returns a listener, a client that has sent bytes and is not accepted, and both ends of a half-closed connection.
/// No other test uses their address, where connections in `TIME_WAIT` could have the same port.
unsafe fn busy_listener() -> [i32; 4] {
    let [server, waiting, closing] = [stream(), stream(), stream()];
    bind_to(server, ([127, 0, 7, 7], 0).into());
    listen(server, 7);
    dial(closing, local(server));
    let accepted = take(server);
    shutdown(closing, SHUT_WR);
    get("end", accepted, 1);
    dial(waiting, local(server));
    put(waiting, b"abc");
    // The acknowledgement of the end may be delayed.
    pause_for(250);
    [server, waiting, closing, accepted]
}

unsafe fn internet_sockets() {
    let sockets = busy_listener();
    let port = i32::from(local(sockets[0]).port());
    let address = i32::from_ne_bytes([127, 0, 7, 7]);
    let request = |states| [IPPROTO_TCP << 8 | AF_INET, states, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, -1, -1];
    let show_all = |flags, request: &[i32]| {
        // These are the family and the state, the addresses, the queues, and the inode.
        let summary = |entry: &Vec<i32>| {
            (entry[0] & 0xffff, entry[2], entry[6], entry[14], entry[15], owner(&sockets, entry[17]))
        };
        let mut entries = Vec::from_iter(ask(SOCK_DIAG_BY_FAMILY, flags, request).iter().map(summary));
        entries.sort_unstable();
        say("sockets", entries);
    };
    // The filters are those of `ss src` and `ss dst`.
    for (code, states) in [(7, 0xfbf), (7, 1 << 10), (8, 0xfbf)] {
        let filter = [1 << 16 | 20, 20 << 16 | 16 << 8 | code, 32 << 8 | AF_INET, port, address];
        show_all(NLM_F_DUMP, &[&request(states)[..], &filter].concat());
    }
    let mut exact = request(0);
    exact[2..4].copy_from_slice(&[(port as u16).to_be().into(), address]);
    show_all(0, &exact);
    show_all(NLM_F_DUMP, &exact[..2]);
}

unsafe fn unix_sockets() {
    use std::os::fd::IntoRawFd;
    use std::os::unix::net::{UnixListener, UnixStream};
    let server = UnixListener::bind("socket").unwrap().into_raw_fd();
    listen(server, 3);
    let [client, waiting] = ["socket"; 2].map(|name| UnixStream::connect(name).unwrap().into_raw_fd());
    let sockets = [server, client, waiting, take(server), socket(AF_UNIX, SOCK_DGRAM, 0)];
    shutdown(client, SHUT_WR);
    // Linux may skip a row while other processes close sockets.
    let table = ["/proc/net/unix"; 3].map(|path| std::fs::read(path).unwrap()).concat();
    for inode in sockets.map(|fd| status(fd).st_ino as i32) {
        let entry = |show| ask(SOCK_DIAG_BY_FAMILY, 0, &[AF_UNIX, 0, inode, show, -1, -1]).remove(0);
        let with_name_and_queues = entry(0x11);
        say("entry", (with_name_and_queues[0], &with_name_and_queues[4..]));
        let with_peers = entry(0xc);
        say("peer", (with_peers[4], owner(&sockets, with_peers[5])));
        let text = String::from_utf8_lossy(&table);
        let mut rows = text.lines().map(|line| Vec::from_iter(line.split_whitespace()));
        let row = rows.find(|row| row.get(6) == Some(&&*inode.to_string())).unwrap();
        say("row", (&row[2..6], &row[7..]));
    }
    ask(SOCK_DIAG_BY_FAMILY, 0, &[AF_UNIX, 0, 0, 0, -1, -1]);
}

unsafe fn socket_tables() {
    let datagrams = socket(AF_INET, SOCK_DGRAM, 0);
    bind_to(datagrams, ([127, 0, 7, 7], 0).into());
    let sockets = [&busy_listener()[..], &[datagrams]].concat();
    let show_rows = |table, fd| {
        let address = format!("0707007F:{:04X}", local(fd).port());
        // Linux may skip or repeat a row while other processes open sockets.
        let text = String::from_iter((0..3).map(|_| std::fs::read_to_string(table).unwrap()));
        let summary = |line: &str| {
            let row = Vec::from_iter(line.split_whitespace());
            let owner = owner(&sockets, row[9].parse::<u32>().unwrap() as i32);
            format!("{} {} {} {owner:?} {}", row[1] == address, row[3], row[4], row.len())
        };
        say("heading", text.lines().next().map(str::trim));
        say(
            "rows",
            std::collections::BTreeSet::from_iter(
                text.lines().filter(|line| line.contains(&address)).map(summary),
            ),
        );
    };
    show_rows("/proc/net/udp", datagrams);
    show_rows("/proc/net/tcp", sockets[0]);
    shutdown(sockets[3], SHUT_WR);
    settle();
    show_rows("/proc/net/tcp", sockets[0]);
}

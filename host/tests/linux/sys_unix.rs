//! Unix sockets: `unix(7)`, `socketpair(2)`.

use crate::sys_support::*;
use std::fs;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::{UnixDatagram, UnixListener, UnixStream};

cases![
    exchange_over_a_path,
    bind_creates_a_file,
    a_stale_file_keeps_the_path_in_use,
    paths_that_do_not_exist,
    two_spellings_of_a_path,
    a_listener_knows_its_path,
    a_datagram_names_its_sender,
    credentials_of_the_peer,
    passing_a_descriptor,
    pair_of_streams,
    pair_of_datagrams,
    pair_with_a_timeout,
    pair_closed_with_unread_data,
    each_state_of_each_type,
    each_way_to_end,
    only_a_stream_raises_sigpipe,
    abstract_names,
    a_name_follows_its_file,
    a_connected_datagram_socket_accepts_only_its_peer,
    the_send_buffer_limits_what_is_unread,
    peeking_and_truncation,
    rights_keep_objects_open_and_end_a_read,
    messages_carry_credentials,
    errors_of_socketpair,
    room_in_a_full_queue_ends_a_poll,
];

unsafe fn exchange_over_a_path() {
    let listener = UnixListener::bind("s").unwrap();
    let client = UnixStream::connect("s").unwrap();
    put(client.as_raw_fd(), b"hello");
    get("read", listener.accept().unwrap().0.as_raw_fd(), 9);
    io("bind again", UnixListener::bind("s").map(drop));
}

unsafe fn bind_creates_a_file() {
    let _listener = UnixListener::bind("s").unwrap();
    io("is a socket", fs::metadata("s").map(|about| about.file_type().is_socket()));
    io("chmod", fs::set_permissions("s", fs::Permissions::from_mode(0o660)));
    io("remove", fs::remove_file("s"));
}

unsafe fn a_stale_file_keeps_the_path_in_use() {
    drop(UnixListener::bind("s").unwrap());
    io("connect", UnixStream::connect("s").map(drop));
    io("bind", UnixListener::bind("s").map(drop));
}

unsafe fn paths_that_do_not_exist() {
    io("connect", UnixStream::connect("s").map(drop));
    io("bind", UnixListener::bind("missing/s").map(drop));
}

unsafe fn two_spellings_of_a_path() {
    let _listener = UnixListener::bind("s").unwrap();
    io("connect", UnixStream::connect("./s").map(drop));
}

unsafe fn a_listener_knows_its_path() {
    say("path", UnixListener::bind("s").unwrap().local_addr().unwrap().as_pathname());
}

unsafe fn a_datagram_names_its_sender() {
    let [client, server] = ["client", "server"].map(|name| UnixDatagram::bind(name).unwrap());
    io("send", client.send_to(b"x", "server"));
    say("sender", server.recv_from(&mut [0]).unwrap().1.as_pathname());
}

unsafe fn credentials_of_the_peer() {
    let ((end, _), mut peer, mut length): (_, ucred, _) = (pair(SOCK_STREAM), zeroed(), 12);
    show("SO_PEERCRED", getsockopt(end, SOL_SOCKET, SO_PEERCRED, (&raw mut peer).cast(), &mut length));
    say("own process and user", peer.pid == getpid() && peer.uid == getuid());
}

unsafe fn passing_a_descriptor() {
    let ((sender, receiver), mut byte, mut control) = (pair(SOCK_STREAM), [0], [0u64; 3]);
    let mut buffer = vector(&mut byte);
    let mut header =
        msghdr { msg_control: control.as_mut_ptr().cast(), msg_controllen: 24, ..message(&mut buffer) };
    let first = CMSG_FIRSTHDR(&header);
    *first = cmsghdr { cmsg_len: CMSG_LEN(4) as usize, cmsg_level: SOL_SOCKET, cmsg_type: SCM_RIGHTS };
    CMSG_DATA(first).cast::<i32>().write(file("f", b""));
    show("sendmsg", sendmsg(sender, &header, 0));
    show("recvmsg", recvmsg(receiver, &mut header, 0));
    say("control bytes", header.msg_controllen);
}

unsafe fn pair_of_streams() {
    let (first, second) = pair(SOCK_STREAM);
    put(first, b"ab");
    put(first, b"cd");
    shutdown(first, SHUT_WR);
    ready("second", second);
    get("read", second, 9);
    get("read", second, 9);
    close(first);
    ready("second", second);
    show("write", put(second, b"x"));
}

unsafe fn pair_of_datagrams() {
    let (first, second) = pair(SOCK_DGRAM);
    put(first, b"abc");
    put(first, b"de");
    get("read", second, 2);
    get("read", second, 9);
}

unsafe fn pair_with_a_timeout() {
    let (first, second) = pair(SOCK_STREAM);
    set(first, SOL_SOCKET, SO_RCVTIMEO, micros(20));
    std::thread::spawn(move || {
        pause_for(3000);
        put(second, b"late");
    });
    get("read", first, 9);
}

unsafe fn pair_closed_with_unread_data() {
    let (first, second) = pair(SOCK_STREAM);
    put(first, b"unread");
    close(second);
    get("read", first, 1);
}

const TYPES: [i32; 3] = [SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET];

unsafe fn unix(kind: i32) -> i32 {
    socket(AF_UNIX, kind | SOCK_NONBLOCK, 0)
}

/// Calls `bind` or `connect` with a `sun_path`.
unsafe fn at(call: unsafe extern "C" fn(i32, *const sockaddr, u32) -> i32, fd: i32, name: &[u8]) -> i32 {
    let address = [&(AF_UNIX as u16).to_ne_bytes(), name].concat();
    call(fd, address.as_ptr().cast(), address.len() as u32)
}

/// Returns the `sun_path` from `getsockname` or `getpeername`.
unsafe fn name(call: unsafe extern "C" fn(i32, *mut sockaddr, *mut u32) -> i32, fd: i32) -> Option<Vec<u8>> {
    let (mut address, mut length) = ([0u8; 128], 128);
    (call(fd, address.as_mut_ptr().cast(), &mut length) == 0).then(|| address[2..length as usize].to_vec())
}

unsafe fn send_rights(fd: i32, bytes: &[u8], rights: &[i32]) -> isize {
    let mut control = [&[16 + 4 * rights.len() as i32, 0, SOL_SOCKET, SCM_RIGHTS], rights].concat();
    let mut buffer = vector(bytes.to_vec().leak());
    sendmsg(
        fd,
        &msghdr {
            msg_control: control.as_mut_ptr().cast(),
            msg_controllen: 4 * control.len(),
            ..message(&mut buffer)
        },
        0,
    )
}

/// Receives with this much room for control messages, and returns the data of the first.
pub(crate) unsafe fn receive_control(fd: i32, room: usize, flags: i32) -> [i32; 3] {
    let (mut control, mut buffer) = ([0; 16], vector(vec![0; 99].leak()));
    let mut header =
        msghdr { msg_control: control.as_mut_ptr().cast(), msg_controllen: room, ..message(&mut buffer) };
    show("recvmsg", recvmsg(fd, &mut header, flags | MSG_DONTWAIT));
    say("control", (header.msg_controllen, header.msg_flags, &control[..4]));
    [control[4], control[5], control[6]]
}

/// Prints how a socket responds to transfers.
unsafe fn probe(label: &str, fd: i32) {
    let mut count = -1;
    ready(label, fd);
    say(label, (ioctl(fd, FIONREAD, &mut count), count, name(getsockname, fd), name(getpeername, fd)));
    for _ in 0..2 {
        get(&format!("read {label}"), fd, 9);
        show(&format!("write {label}"), put(fd, b"x"));
    }
}

unsafe fn each_state_of_each_type() {
    for kind in TYPES {
        let (server, client, path) = (unix(kind), unix(kind), [b'0' + kind as u8]);
        probe("new", client);
        show("listen without a name", listen(server, 1));
        show("bind", at(bind, server, &path));
        show("bind again", at(bind, server, b"other"));
        show("accept", take(server));
        show("not listening", at(connect, client, &path));
        show("listen", listen(server, 1));
        show(
            "other type",
            at(connect, unix(if kind == SOCK_STREAM { SOCK_DGRAM } else { SOCK_STREAM }), &path),
        );
        (0..2).for_each(|_| show("connect", at(connect, client, &path)));
        let waiting = [unix(kind), unix(kind)];
        waiting.iter().for_each(|fd| show("backlog", at(connect, *fd, &path)));
        probe("client", client);
        probe("server", server);
        probe("accepted", accept4(server, null_mut(), null_mut(), SOCK_NONBLOCK));
        close(server);
        probe("never accepted", waiting[0]);
    }
}

unsafe fn each_way_to_end() {
    for kind in TYPES {
        for how in [Some(SHUT_RD), Some(SHUT_WR), Some(SHUT_RDWR), None] {
            let (near, far) = pair(kind | SOCK_NONBLOCK);
            put(near, b"out");
            put(far, b"in");
            show("end", how.map_or_else(|| close(near), |how| shutdown(near, how)));
            probe(&format!("far {kind} {how:?}"), far);
            probe(&format!("near {kind} {how:?}"), near);
        }
    }
}

unsafe fn only_a_stream_raises_sigpipe() {
    signal(SIGPIPE, SIG_DFL);
    for kind in TYPES.into_iter().rev() {
        let (near, _) = pair(kind);
        shutdown(near, SHUT_WR);
        show("write", put(near, b"x"));
    }
}

unsafe fn abstract_names() {
    let (first, second) = (unix(SOCK_DGRAM), unix(SOCK_DGRAM));
    show("autobind", at(bind, first, b""));
    let chosen = name(getsockname, first).unwrap();
    say("name", (chosen.len(), chosen[0]));
    show("in use", at(bind, second, &chosen));
    show("connect", at(connect, second, &chosen));
    close(first);
    show("free again", at(bind, second, &chosen));
    show("too long", at(bind, unix(SOCK_DGRAM), &[b'a'; 109]));
    show("longest", at(bind, unix(SOCK_DGRAM), &[b'a'; 108]));
}

unsafe fn a_name_follows_its_file() {
    let _listener = UnixListener::bind("s").unwrap();
    show("open", open_with("s", O_RDONLY));
    fs::rename("s", "t").unwrap();
    file("f", b"");
    for path in ["s", "t", "f", "f/s"] {
        io(path, UnixStream::connect(path).and_then(|stream| stream.peer_addr()));
    }
    io("bind to a file", UnixListener::bind("f").map(drop));
}

unsafe fn a_connected_datagram_socket_accepts_only_its_peer() {
    let [a, b, c] = ["a", "b", "c"].map(|name| UnixDatagram::bind(name).unwrap());
    a.connect("b").unwrap();
    io("other", c.send_to(b"x", "a"));
    io("connect", c.connect("a"));
    io("peer", b.send_to(b"", "a"));
    io("receive", a.recv_from(&mut [0]));
    show("disconnect", connect(a.as_raw_fd(), &zeroed(), 16));
    io("other", c.send_to(b"x", "a"));
}

unsafe fn the_send_buffer_limits_what_is_unread() {
    for kind in TYPES {
        for length in [1_000, 30_000, 70_000] {
            let ((near, far), bytes) = (pair(kind | SOCK_NONBLOCK), vec![0; length]);
            set(near, SOL_SOCKET, SO_SNDBUF, 32_768);
            let total = std::iter::from_fn(|| usize::try_from(put(near, &bytes)).ok()).sum();
            say("full", (error_name(errno()), total));
            ready("full", near);
            drain(far, total);
            ready("drained", near);
        }
    }
}

unsafe fn peeking_and_truncation() {
    for kind in TYPES {
        let (near, far) = pair(kind | SOCK_NONBLOCK);
        [&b"abc"[..], b"defg", b"hi"].iter().for_each(|bytes| _ = put(near, bytes));
        receive("peek", far, 5, MSG_PEEK);
        receive("length", far, 1, MSG_PEEK | MSG_TRUNC);
        set(far, SOL_SOCKET, SO_PEEK_OFF, 1);
        [MSG_PEEK, MSG_PEEK, 0, MSG_PEEK, 0]
            .into_iter()
            .for_each(|flags| receive("with an offset", far, 2, flags));
    }
}

unsafe fn rights_keep_objects_open_and_end_a_read() {
    for kind in TYPES {
        let ((near, far), (reader, writer)) = (pair(kind), new_pipe(0));
        show("closed", send_rights(near, b"a", &[900]));
        show("too many", send_rights(near, b"a", &[writer; 254]));
        (0..4).for_each(|_| _ = send_rights(near, b"bc", &[writer; 2]));
        close(writer);
        for (room, flags) in [(20, MSG_PEEK), (20, MSG_CMSG_CLOEXEC)] {
            let [fd, ..] = receive_control(far, room, flags);
            say("received", (fcntl(fd, F_GETFD), put(fd, b"x"), close(fd)));
        }
        receive_control(far, 0, 0);
        get("plain read", far, 9);
        ready("in flight", reader);
        close(far);
        ready("discarded", reader);
    }
}

unsafe fn messages_carry_credentials() {
    for kind in TYPES {
        let (near, far) = pair(kind);
        set(far, SOL_SOCKET, SO_PASSCRED, 1);
        put(near, b"x");
        say("own", receive_control(far, 64, 0) == [getpid(), getuid() as i32, getgid() as i32]);
    }
}

unsafe fn errors_of_socketpair() {
    for (domain, kind, protocol) in
        [(AF_INET, SOCK_STREAM, 0), (AF_UNIX, SOCK_RDM, 0), (AF_UNIX, SOCK_STREAM, 6), (AF_UNIX, 99, 0)]
    {
        show("socketpair", socketpair(domain, kind, protocol, [0; 2].as_mut_ptr()));
    }
}

unsafe fn room_in_a_full_queue_ends_a_poll() {
    use std::os::fd::AsRawFd;
    use std::os::unix::net::UnixDatagram;
    let receiver = UnixDatagram::bind("queue").unwrap();
    let connected = || {
        let sender = UnixDatagram::unbound().unwrap();
        sender.connect("queue").and_then(|()| sender.set_nonblocking(true)).map(|()| sender).unwrap()
    };
    // The buffer of one sender may hold fewer datagrams than the queue.
    while connected().send(b"x").is_ok() {}
    let sender = connected();
    ready("full", sender.as_raw_fd());
    std::thread::scope(|scope| {
        scope.spawn(|| {
            settle();
            receiver.recv(&mut [0]).unwrap();
        });
        show("poll", poll(&mut pollfd { fd: sender.as_raw_fd(), events: POLLOUT, revents: 0 }, 1, -1));
    });
}

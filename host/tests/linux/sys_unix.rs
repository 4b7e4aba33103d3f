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
    pair_closed_with_unread_data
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

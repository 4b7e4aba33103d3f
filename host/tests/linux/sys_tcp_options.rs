//! Options and binding: `socket(7)`, `tcp(7)`, `bind(2)`.

use crate::sys_support::*;
use std::net::{TcpListener, TcpStream};

cases![
    port_in_use,
    restart_with_reuseaddr,
    restart_without_reuseaddr,
    reuseport_on_both,
    reuseport_on_the_second_only,
    reuseport_has_a_queue_for_each_listener,
    receive_timeout,
    accept_timeout,
    send_timeout,
    options_of_the_standard_library,
    linger_zero_resets,
    keep_alive_is_read_back,
    user_timeout_ends_a_stalled_connection,
    invalid_options,
    accepted_socket_inherits_options,
    a_socket_describes_itself,
    small_buffers_hold_little,
    numeric_lookup,
    lookup_obeys_its_hints
];

unsafe fn port_in_use() {
    let (server, address) = listener();
    let other = stream();
    show("bind", bind_to(other, address));
    set(other, SOL_SOCKET, SO_REUSEADDR, 1);
    show("with SO_REUSEADDR", bind_to(other, address));
    show("twice", bind_to(server, loopback(0)));
}

/// Leaves a connection of a closed listener in `TIME_WAIT`, and binds its port again.
unsafe fn restart(reuses: i32) {
    let (server, client) = (stream(), stream());
    set(server, SOL_SOCKET, SO_REUSEADDR, reuses);
    bind_to(server, loopback(0));
    listen(server, 1);
    let address = local(server);
    dial(client, address);
    close(take(server));
    settle();
    close(client);
    close(server);
    settle();
    let next = stream();
    set(next, SOL_SOCKET, SO_REUSEADDR, reuses);
    show("bind", bind_to(next, address));
}

unsafe fn restart_with_reuseaddr() {
    restart(1);
}

unsafe fn restart_without_reuseaddr() {
    restart(0);
}

unsafe fn sharing_listener(port: u16) -> i32 {
    let fd = nonblocking(stream());
    set(fd, SOL_SOCKET, SO_REUSEPORT, 1);
    show("bind", bind_to(fd, loopback(port)));
    listen(fd, 64);
    fd
}

unsafe fn reuseport_on_both() {
    sharing_listener(local(sharing_listener(0)).port());
}

unsafe fn reuseport_on_the_second_only() {
    let ((_, address), second) = (listener(), stream());
    set(second, SOL_SOCKET, SO_REUSEPORT, 1);
    show("bind", bind_to(second, address));
}

unsafe fn reuseport_has_a_queue_for_each_listener() {
    let first = sharing_listener(0);
    sharing_listener(local(first).port());
    (0..40).for_each(|_| _ = dial(stream(), local(first)));
    settle();
    say(
        "the first takes all",
        std::iter::repeat_with(|| take(first)).take_while(|fd| *fd >= 0).count() == 40,
    );
}

unsafe fn receive_timeout() {
    let ((client, _server), began) = (connection(), Instant::now());
    set(client, SOL_SOCKET, SO_RCVTIMEO, micros(60));
    get("read", client, 1);
    took_at_least(began, 50);
}

unsafe fn accept_timeout() {
    let (server, _) = listener();
    set(server, SOL_SOCKET, SO_RCVTIMEO, micros(30));
    ok("accept", take(server));
}

unsafe fn send_timeout() {
    let ((client, _server), bytes) = (connection(), vec![0; 32 << 20]);
    set(client, SOL_SOCKET, SO_SNDTIMEO, micros(60));
    say("partial", (1..bytes.len() as isize).contains(&put(client, &bytes)));
    while put(client, &bytes) > 0 {}
    code("write", errno());
}

unsafe fn options_of_the_standard_library() {
    let listener = TcpListener::bind(loopback(0)).unwrap();
    let client = TcpStream::connect_timeout(&listener.local_addr().unwrap(), Duration::from_secs(5)).unwrap();
    io("read_timeout", client.read_timeout());
    client.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
    io("read_timeout", client.read_timeout());
    io("nodelay", client.nodelay());
    client.set_nodelay(true).unwrap();
    io("nodelay", client.nodelay());
    io("take_error", client.take_error());
}

unsafe fn linger_zero_resets() {
    let (client, server) = connection();
    set(client, SOL_SOCKET, SO_LINGER, linger { l_onoff: 1, l_linger: 0 });
    close(client);
    settle();
    ready("server", server);
    get("read", server, 1);
}

unsafe fn keep_alive_is_read_back() {
    let fd = stream();
    show("SO_KEEPALIVE", option(fd, SOL_SOCKET, SO_KEEPALIVE));
    set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set(fd, IPPROTO_TCP, TCP_KEEPIDLE, 5);
    set(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, 900);
    show("SO_KEEPALIVE", option(fd, SOL_SOCKET, SO_KEEPALIVE));
    show("TCP_KEEPIDLE", option(fd, IPPROTO_TCP, TCP_KEEPIDLE));
    show("TCP_USER_TIMEOUT", option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT));
}

unsafe fn user_timeout_ends_a_stalled_connection() {
    let (client, _server) = connection();
    set(client, IPPROTO_TCP, TCP_USER_TIMEOUT, 300);
    set(client, SOL_SOCKET, SO_SNDTIMEO, micros(5000));
    while put(client, &vec![0; 1 << 20]) > 0 {}
    code("write", errno());
}

unsafe fn invalid_options() {
    let fd = stream();
    show("idle time 0", set(fd, IPPROTO_TCP, TCP_KEEPIDLE, 0));
    show("unknown", set(fd, SOL_SOCKET, 9999, 1));
    show("on a pipe", set(new_pipe(0).0, SOL_SOCKET, SO_KEEPALIVE, 1));
}

unsafe fn accepted_socket_inherits_options() {
    let (server, address) = listener();
    set(server, IPPROTO_TCP, TCP_NODELAY, 1);
    dial(stream(), address);
    show("TCP_NODELAY", option(take(server), IPPROTO_TCP, TCP_NODELAY));
}

unsafe fn a_socket_describes_itself() {
    let (server, _) = listener();
    show("SO_TYPE", option(server, SOL_SOCKET, SO_TYPE));
    show("SO_DOMAIN", option(server, SOL_SOCKET, SO_DOMAIN));
    show("SO_ACCEPTCONN", option(server, SOL_SOCKET, SO_ACCEPTCONN));
    say("has a TTL", option(server, IPPROTO_IP, IP_TTL) > 0);
    say("is a socket", status(server).st_mode & S_IFMT == S_IFSOCK);
}

unsafe fn small_buffers_hold_little() {
    let ((server, address), client) = (listener(), stream());
    set(server, SOL_SOCKET, SO_RCVBUF, 4096);
    set(client, SOL_SOCKET, SO_SNDBUF, 4096);
    dial(client, address);
    show("SO_SNDBUF", option(client, SOL_SOCKET, SO_SNDBUF));
    say("less than 100 kB", fill(nonblocking(client)) < 100_000);
}

unsafe fn numeric_lookup() {
    let hints = addrinfo { ai_flags: AI_NUMERICHOST, ai_socktype: SOCK_STREAM, ..zeroed() };
    let mut list = null_mut();
    say("getaddrinfo", getaddrinfo(path("127.0.0.1"), path("80"), &hints, &mut list));
    say("entry", ((*list).ai_family, (*list).ai_socktype, (*list).ai_addrlen, (*list).ai_next.is_null()));
    freeaddrinfo(list);
}

unsafe fn lookup_obeys_its_hints() {
    let (mut hints, mut list) = (addrinfo { ai_flags: AI_NUMERICHOST, ..zeroed() }, null_mut());
    say("a name is not numeric", getaddrinfo(path("localhost"), null(), &hints, &mut list) != 0);
    hints.ai_family = AF_INET6;
    say("IPv4 is not IPv6", getaddrinfo(path("127.0.0.1"), null(), &hints, &mut list) != 0);
}

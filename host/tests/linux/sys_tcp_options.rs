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
    accept_without_descriptors,
    accept_outlasts_close,
    broken_pipe_is_a_signal,
    connect_to_a_full_backlog,
    flags_of_receiving,
    low_water_mark,
    reset_before_accept,
    second_listener,
    states_and_queues,
    linger_waits,
    invalid_addresses,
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

unsafe fn accept_without_descriptors() {
    let ((server, address), client, mut limit) = (listener(), stream(), zeroed());
    dial(client, address);
    getrlimit(RLIMIT_NOFILE, &mut limit);
    setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur: 3, ..limit });
    ok("accept", take(server));
    setrlimit(RLIMIT_NOFILE, &limit);
    ok("accept", take(server));
}

unsafe fn accept_outlasts_close() {
    let ((server, address), client) = (listener(), stream());
    let acceptor = std::thread::spawn(move || take(server) >= 0);
    pause_for(500);
    close(server);
    show("connect", dial(client, address));
    say("accepted", acceptor.join().unwrap());
}

unsafe fn broken_pipe_is_a_signal() {
    extern "C" fn handler(_: i32) {
        println!("SIGPIPE");
    }
    let (client, _server) = connection();
    signal(SIGPIPE, handler as *const () as usize);
    shutdown(client, SHUT_WR);
    show("send", send(client, b"x".as_ptr().cast(), 1, MSG_NOSIGNAL));
    show("write", put(client, b"x"));
}

unsafe fn connect_to_a_full_backlog() {
    let ((server, address), client) = (bound(SOCK_STREAM), stream());
    listen(server, 1);
    (0..2).for_each(|_| show("connect", dial(stream(), address)));
    settle();
    set(client, SOL_SOCKET, SO_SNDTIMEO, micros(20));
    (0..2).for_each(|_| show("connect", dial(client, address)));
    ready("client", client);
    show("write", put(client, b"x"));
    show("shutdown", shutdown(client, SHUT_RDWR));
    ready("client", client);
    pending_error(client);
}

unsafe fn flags_of_receiving() {
    let (client, server) = connection();
    receive("nothing", server, 0, MSG_DONTWAIT);
    put(client, b"abcdef");
    receive("discard", server, 2, MSG_TRUNC);
    receive("urgent", server, 2, MSG_OOB);
    set(server, SOL_SOCKET, SO_RCVTIMEO, micros(20));
    receive("peek at all", server, 9, MSG_WAITALL | MSG_PEEK);
    receive("all", server, 9, MSG_WAITALL);
    set(server, SOL_SOCKET, SO_RCVTIMEO, micros(0));
    put(client, b"end");
    close(client);
    settle();
    receive("peek at all", server, 9, MSG_WAITALL | MSG_PEEK);
    receive("all", server, 9, MSG_WAITALL);
}

unsafe fn low_water_mark() {
    let (client, server) = connection();
    set(server, SOL_SOCKET, SO_RCVLOWAT, 4);
    set(client, SOL_TCP, TCP_NODELAY, 1);
    for _ in 0..2 {
        put(client, b"ab");
        settle();
        ready("server", server);
    }
}

unsafe fn reset_before_accept() {
    let ((server, address), client) = (listener(), stream());
    dial(client, address);
    show("disconnect", connect(client, &zeroed(), 16));
    settle();
    let accepted = take(server);
    ready("accepted", accepted);
    get("read", accepted, 1);
    show("again", dial(client, address));
}

unsafe fn second_listener() {
    let ((first, address), second) = (bound(SOCK_STREAM), stream());
    [first, second].into_iter().for_each(|fd| _ = set(fd, SOL_SOCKET, SO_REUSEADDR, 1));
    show("bind", bind_to(second, address));
    [first, second, connection().0].into_iter().for_each(|fd| show("listen", listen(fd, 1)));
    show("connect", dial(first, address));
    get("read", first, 1);
    shutdown(first, SHUT_RD);
    ready("shut down", first);
    show("listen", listen(second, 1));
}

unsafe fn states_and_queues() {
    let (client, server) = connection();
    put(client, b"abc");
    shutdown(client, SHUT_WR);
    pause_for(500);
    for fd in [client, server, listener().0, stream()] {
        say("state", option(fd, SOL_TCP, TCP_INFO) as u8);
        for request in [FIONREAD, TIOCOUTQ, SIOCOUTQNSD, TCGETS] {
            let mut value = [0; 16];
            show("ioctl", if ioctl(fd, request, &mut value) < 0 { -1 } else { value[0] });
        }
    }
}

unsafe fn linger_waits() {
    let (client, _server) = connection();
    fill(nonblocking(client));
    set(client, SOL_SOCKET, SO_LINGER, linger { l_onoff: 1, l_linger: 1 });
    let began = Instant::now();
    show("close", close(client));
    took_at_least(began, 900);
}

unsafe fn invalid_addresses() {
    let ((storage, _), ipv6) = (encode(loopback(0)), "[::1]:0".parse().unwrap());
    for length in [0, 8, 200] {
        show("bind", bind(stream(), (&raw const storage).cast(), length));
        show("connect", connect(stream(), (&raw const storage).cast(), length));
    }
    show("IPv6 for IPv4", bind_to(stream(), ipv6));
    show("IPv4 for IPv6", bind_to(socket(AF_INET6, SOCK_STREAM, 0), loopback(0)));
    show("port 0", dial(stream(), loopback(0)));
    show("how", shutdown(connection().0, 7));
    show("flags", accept4(listener().0, null_mut(), null_mut(), 1));
}

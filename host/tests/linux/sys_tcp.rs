//! The states of a connection: `tcp(7)`, `connect(2)`, `accept(2)`, `shutdown(2)`, `recv(2)`.

use crate::sys_support::*;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener, TcpStream};

cases![
    echo,
    connect_refused,
    nonblocking_connect_succeeds,
    nonblocking_connect_refused,
    connect_when_connected,
    connect_again_after_refusal,
    unconnected_socket,
    unconnected_socket_write_and_readiness,
    accept_without_client,
    accepted_socket_does_not_inherit_nonblocking,
    data_and_end_before_accept,
    backlog_is_limited,
    closing_a_listener_resets_its_queue,
    shutdown_of_a_listener_ends_accept,
    orderly_close,
    half_close,
    both_halves_closed,
    calls_after_both_halves_closed,
    shutdown_of_reading,
    shutdown_of_both_is_a_hang_up,
    shutdown_wakes_a_reader,
    close_with_unread_data_resets,
    data_before_a_reset,
    write_after_a_reset,
    write_after_the_peer_closed,
    error_after_a_write_to_a_closed_peer,
    a_duplicate_keeps_the_connection_open,
    peek,
    wait_for_all,
    bytes_available,
    empty_transfers,
    vectors,
    buffers_fill_and_drain,
    a_blocking_write_takes_everything,
    close_delivers_what_is_buffered,
    a_loopback_peer_has_a_loopback_address,
    both_ends_agree_on_the_client,
    ephemeral_ports,
    ipv6_connection,
    ipv4_does_not_reach_an_ipv6_listener,
    dual_stack_accepts_ipv4,
    dual_stack_holds_the_ipv4_port,
    one_port_on_two_addresses
];

unsafe fn echo() {
    let (client, server) = connection();
    show("write", put(client, b"hello"));
    get("read", server, 3);
    get("read", server, 9);
}

unsafe fn connect_refused() {
    let (_, address) = bound(SOCK_STREAM);
    show("connect", dial(stream(), address));
}

unsafe fn nonblocking_connect_succeeds() {
    let ((_, address), client) = (listener(), nonblocking(stream()));
    show("connect", dial(client, address));
    settle();
    ready("client", client);
    pending_error(client);
    show("getpeername", has_peer(client));
}

unsafe fn nonblocking_connect_refused() {
    let ((_, address), client) = (bound(SOCK_STREAM), nonblocking(stream()));
    show("connect", dial(client, address));
    settle();
    ready("client", client);
    pending_error(client);
    pending_error(client);
    show("getpeername", has_peer(client));
}

unsafe fn connect_when_connected() {
    let ((_, address), client) = (listener(), stream());
    show("connect", dial(client, address));
    show("again", dial(client, address));
}

unsafe fn connect_again_after_refusal() {
    let ((server, address), client) = (bound(SOCK_STREAM), stream());
    show("connect", dial(client, address));
    listen(server, 1);
    show("again", dial(client, address));
}

unsafe fn unconnected_socket() {
    let fd = stream();
    receive("recv", fd, 1, 0);
    show("shutdown", shutdown(fd, SHUT_RDWR));
    show("getpeername", has_peer(fd));
    ok("accept", take(fd));
}

unsafe fn unconnected_socket_write_and_readiness() {
    let fd = stream();
    show("send", send(fd, b"x".as_ptr().cast(), 1, MSG_NOSIGNAL));
    ready("socket", fd);
    say("name", local(fd));
}

unsafe fn accept_without_client() {
    let (server, address) = listener();
    ok("accept", take(nonblocking(server)));
    ready("listener", server);
    dial(stream(), address);
    settle();
    ready("listener", server);
    ok("accept", take(server));
}

unsafe fn accepted_socket_does_not_inherit_nonblocking() {
    let (server, address) = listener();
    nonblocking(server);
    dial(stream(), address);
    dial(stream(), address);
    settle();
    say("accept", fcntl(take(server), F_GETFL) & O_NONBLOCK != 0);
    say("accept4", fcntl(accept4(server, null_mut(), null_mut(), SOCK_NONBLOCK), F_GETFL) & O_NONBLOCK != 0);
}

unsafe fn data_and_end_before_accept() {
    let ((server, address), client) = (listener(), stream());
    dial(client, address);
    put(client, b"early");
    close(client);
    settle();
    let accepted = take(server);
    get("read", accepted, 9);
    get("read", accepted, 9);
}

unsafe fn backlog_is_limited() {
    let (server, address) = bound(SOCK_STREAM);
    listen(server, 1);
    let clients: Vec<_> = (0..8).map(|_| nonblocking(stream())).collect();
    for client in &clients {
        dial(*client, address);
        settle();
    }
    say("connected", clients.iter().filter(|client| has_peer(**client) == 0).count());
}

unsafe fn closing_a_listener_resets_its_queue() {
    let ((server, address), client) = (listener(), stream());
    dial(client, address);
    settle();
    close(server);
    settle();
    get("read", client, 1);
}

unsafe fn shutdown_of_a_listener_ends_accept() {
    let (server, _) = listener();
    set(server, SOL_SOCKET, SO_RCVTIMEO, micros(2000));
    let acceptor = std::thread::spawn(move || (take(server), errno()));
    settle();
    show("shutdown", shutdown(server, SHUT_RDWR));
    code("accept", acceptor.join().unwrap().1);
}

unsafe fn orderly_close() {
    let (client, server) = connection();
    put(client, b"bye");
    close(client);
    settle();
    ready("server", server);
    get("read", server, 9);
    get("read", server, 9);
}

unsafe fn half_close() {
    let (client, server) = connection();
    show("shutdown", shutdown(client, SHUT_WR));
    settle();
    ready("client", client);
    ready("server", server);
    get("read", server, 9);
    show("reply", put(server, b"reply"));
    get("read", client, 9);
    show("write", put(client, b"x"));
}

unsafe fn both_halves_closed() {
    let (client, server) = connection();
    shutdown(client, SHUT_WR);
    shutdown(server, SHUT_WR);
    settle();
    ready("client", client);
    ready("server", server);
}

unsafe fn calls_after_both_halves_closed() {
    let (client, server) = connection();
    shutdown(client, SHUT_WR);
    settle();
    close(server);
    settle();
    show("shutdown", shutdown(client, SHUT_RDWR));
    show("getpeername", has_peer(client));
}

unsafe fn shutdown_of_reading() {
    let (client, _server) = connection();
    show("shutdown", shutdown(client, SHUT_RD));
    ready("client", client);
    get("read", client, 1);
}

unsafe fn shutdown_of_both_is_a_hang_up() {
    let (client, _server) = connection();
    shutdown(client, SHUT_RDWR);
    settle();
    ready("client", client);
}

unsafe fn shutdown_wakes_a_reader() {
    let (client, _server) = connection();
    let reader = std::thread::spawn(move || get("read", client, 1));
    settle();
    shutdown(client, SHUT_RDWR);
    reader.join().unwrap();
}

unsafe fn close_with_unread_data_resets() {
    let (client, server) = connection();
    put(client, b"unread");
    settle();
    close(server);
    settle();
    ready("client", client);
    get("read", client, 9);
    get("read", client, 9);
    show("write", put(client, b"x"));
}

unsafe fn data_before_a_reset() {
    let (client, server) = connection();
    put(client, b"unread");
    put(server, b"answer");
    settle();
    close(server);
    settle();
    get("read", client, 9);
    get("read", client, 9);
    get("read", client, 9);
}

unsafe fn write_after_a_reset() {
    let (client, server) = connection();
    put(client, b"unread");
    settle();
    close(server);
    settle();
    show("write", put(client, b"x"));
    show("write", put(client, b"x"));
    show("shutdown", shutdown(client, SHUT_WR));
    show("getpeername", has_peer(client));
}

unsafe fn write_after_the_peer_closed() {
    let (client, server) = connection();
    close(server);
    settle();
    show("write", put(client, b"x"));
    settle();
    show("write", put(client, b"x"));
    get("read", client, 1);
}

unsafe fn error_after_a_write_to_a_closed_peer() {
    let (client, server) = connection();
    close(server);
    settle();
    put(client, b"x");
    settle();
    ready("client", client);
    pending_error(client);
}

unsafe fn a_duplicate_keeps_the_connection_open() {
    let (client, server) = connection();
    let copy = dup(client);
    close(client);
    settle();
    ready("server", server);
    close(copy);
    settle();
    ready("server", server);
}

unsafe fn peek() {
    let (client, server) = connection();
    put(client, b"abcdef");
    settle();
    receive("peek", server, 4, MSG_PEEK);
    receive("recv", server, 9, 0);
    receive("peek", server, 4, MSG_PEEK | MSG_DONTWAIT);
}

unsafe fn wait_for_all() {
    let (client, server) = connection();
    let writer = std::thread::spawn(move || {
        put(client, b"head");
        settle();
        put(client, b"tail");
    });
    receive("recv", server, 8, MSG_WAITALL);
    writer.join().unwrap();
}

unsafe fn bytes_available() {
    let ((client, server), mut count) = (connection(), 0);
    put(client, b"12345");
    settle();
    show("FIONREAD", ioctl(server, FIONREAD, &mut count));
    say("count", count);
}

unsafe fn empty_transfers() {
    let (client, server) = connection();
    show("write", put(client, b""));
    get("read", nonblocking(server), 0);
    get("read", server, 1);
}

unsafe fn vectors() {
    let (client, server) = connection();
    let (mut first, mut second) = (*b"ab", *b"cde");
    show("writev", writev(client, [vector(&mut first), vector(&mut second)].as_ptr(), 2));
    settle();
    show("readv", readv(server, [vector(&mut second), vector(&mut first)].as_ptr(), 2));
    say("bytes", (second, first));
}

unsafe fn buffers_fill_and_drain() {
    let (client, server) = connection();
    let total = fill(nonblocking(client));
    show("write", put(client, b"x"));
    ready("full", client);
    drain(server, total);
    settle();
    ready("drained", client);
}

unsafe fn a_blocking_write_takes_everything() {
    let (client, server) = connection();
    let reader = std::thread::spawn(move || drain(server, 8 << 20));
    show("write", put(client, &vec![1; 8 << 20]));
    reader.join().unwrap();
}

unsafe fn close_delivers_what_is_buffered() {
    let (client, server) = connection();
    let total = fill(nonblocking(client));
    close(client);
    drain(server, total);
    get("read", server, 1);
}

unsafe fn a_loopback_peer_has_a_loopback_address() {
    let listener = TcpListener::bind(loopback(0)).unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (server, peer) = listener.accept().unwrap();
    say("peer", peer.ip());
    say("server's end is what was dialled", server.local_addr().unwrap() == client.peer_addr().unwrap());
}

unsafe fn both_ends_agree_on_the_client() {
    let listener = TcpListener::bind(loopback(0)).unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    say("same", listener.accept().unwrap().1 == client.local_addr().unwrap());
}

unsafe fn ephemeral_ports() {
    let ports: std::collections::BTreeSet<_> = (0..50).map(|_| bound(SOCK_STREAM).1.port()).collect();
    say("distinct", ports.len());
    say("unprivileged", ports.iter().all(|port| *port >= 1024));
}

unsafe fn ipv6_connection() {
    let listener = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    say("dialled", client.peer_addr().unwrap().ip());
    say("peer is IPv6", listener.accept().unwrap().1.is_ipv6());
}

unsafe fn ipv4_does_not_reach_an_ipv6_listener() {
    let (_, address) = bound(SOCK_STREAM);
    let listener = TcpListener::bind((Ipv6Addr::LOCALHOST, address.port()));
    io("bind", listener.as_ref().map(drop).map_err(|error| error.kind().into()));
    show("connect", dial(stream(), address));
}

unsafe fn dual_stack_accepts_ipv4() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST.to_ipv6_mapped(), 0)).unwrap();
    show("connect", dial(stream(), loopback(listener.local_addr().unwrap().port())));
    let peer = listener.accept().unwrap().1.ip();
    say("peer is mapped", peer.is_ipv6() && peer.to_canonical().is_ipv4());
}

unsafe fn dual_stack_holds_the_ipv4_port() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST.to_ipv6_mapped(), 0)).unwrap();
    show("bind", bind_to(stream(), loopback(listener.local_addr().unwrap().port())));
}

unsafe fn one_port_on_two_addresses() {
    let (_, address) = listener();
    show("bind", bind_to(stream(), (Ipv4Addr::new(127, 0, 0, 2), address.port()).into()));
}

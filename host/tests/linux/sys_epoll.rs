//! Readiness: `epoll(7)`, `epoll_ctl(2)`, `poll(2)`, `select(2)`.

use crate::sys_support::*;

cases![
    level_triggered,
    edge_triggered,
    edge_of_writability,
    edge_of_a_listener,
    edge_of_an_eventfd,
    modification_rearms_an_edge,
    one_shot,
    end_of_the_stream,
    errors_need_no_interest,
    refusal_of_a_connection,
    a_watch_lasts_until_the_last_duplicate_is_closed,
    duplicates_are_watched_separately,
    errors_of_control,
    nested,
    nested_and_edge_triggered,
    two_instances_that_watch_each_other,
    ready_descriptors_take_turns,
    timeout_and_wake_up,
    poll_of_odd_descriptors,
    poll_for_normal_data,
    select_for_reading
];

unsafe fn control(epoll: i32, operation: i32, fd: i32, events: i32) -> i32 {
    epoll_ctl(epoll, operation, fd, &mut epoll_event { events: events as u32, u64: fd as u64 })
}

unsafe fn watching(fd: i32, events: i32) -> i32 {
    let epoll = epoll_create1(0);
    assert_eq!(control(epoll, EPOLL_CTL_ADD, fd, events), 0);
    epoll
}

/// Prints the events that there are after everything has arrived.
unsafe fn events(label: &str, epoll: i32) {
    settle();
    let mut list: [epoll_event; 8] = zeroed();
    let count = epoll_wait(epoll, list.as_mut_ptr(), 8, 0) as usize;
    say(label, list[..count].iter().map(|event| bits(event.events as i32)).collect::<Vec<_>>());
}

unsafe fn level_triggered() {
    let (client, server) = connection();
    let epoll = watching(server, EPOLLIN);
    events("idle", epoll);
    put(client, b"ab");
    events("written", epoll);
    events("again", epoll);
    get("read", server, 9);
    events("read", epoll);
}

unsafe fn edge_triggered() {
    let (client, server) = connection();
    let epoll = watching(server, EPOLLIN | EPOLLET);
    put(client, b"ab");
    events("written", epoll);
    events("again", epoll);
    get("read", server, 1);
    events("partly read", epoll);
    put(client, b"c");
    events("more", epoll);
}

unsafe fn edge_of_writability() {
    let (client, server) = connection();
    let epoll = watching(nonblocking(client), EPOLLOUT | EPOLLET);
    events("new", epoll);
    put(client, b"x");
    events("small write", epoll);
    let total = fill(client) + 1;
    events("full", epoll);
    drain(server, total);
    events("drained", epoll);
}

unsafe fn edge_of_a_listener() {
    let (server, address) = listener();
    let epoll = watching(server, EPOLLIN | EPOLLET);
    dial(stream(), address);
    events("first", epoll);
    events("again", epoll);
    dial(stream(), address);
    events("second", epoll);
}

unsafe fn edge_of_an_eventfd() {
    let counter = eventfd(0, EFD_NONBLOCK);
    let epoll = watching(counter, EPOLLIN | EPOLLET);
    for _ in 0..2 {
        put(counter, &1u64.to_ne_bytes());
        events("written", epoll);
        events("again", epoll);
    }
}

unsafe fn modification_rearms_an_edge() {
    let (reader, writer) = new_pipe(0);
    let epoll = watching(reader, EPOLLIN | EPOLLET);
    put(writer, b"x");
    events("written", epoll);
    control(epoll, EPOLL_CTL_MOD, reader, EPOLLIN | EPOLLET);
    events("modified", epoll);
}

unsafe fn one_shot() {
    let (client, server) = connection();
    let epoll = watching(server, EPOLLIN | EPOLLONESHOT);
    put(client, b"a");
    events("written", epoll);
    put(client, b"b");
    events("more", epoll);
    show("add", control(epoll, EPOLL_CTL_ADD, server, EPOLLIN));
    control(epoll, EPOLL_CTL_MOD, server, EPOLLIN | EPOLLONESHOT);
    events("rearmed", epoll);
}

unsafe fn end_of_the_stream() {
    let (client, server) = connection();
    let (plain, asking) = (watching(server, EPOLLIN), watching(server, EPOLLIN | EPOLLRDHUP | EPOLLET));
    shutdown(client, SHUT_WR);
    events("not asked for", plain);
    events("asked for", asking);
}

unsafe fn errors_need_no_interest() {
    let (client, server) = connection();
    let epoll = watching(client, 0);
    put(client, b"unread");
    settle();
    close(server);
    events("reset", epoll);
}

unsafe fn refusal_of_a_connection() {
    let ((_, address), client) = (bound(SOCK_STREAM), nonblocking(stream()));
    dial(client, address);
    events("refused", watching(client, EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET));
}

unsafe fn a_watch_lasts_until_the_last_duplicate_is_closed() {
    let (reader, writer) = new_pipe(0);
    let (epoll, copy) = (watching(reader, EPOLLIN), dup(reader));
    put(writer, b"x");
    close(reader);
    events("one closed", epoll);
    show("delete", control(epoll, EPOLL_CTL_DEL, reader, 0));
    close(copy);
    events("both closed", epoll);
}

unsafe fn duplicates_are_watched_separately() {
    let (reader, writer) = new_pipe(0);
    let epoll = watching(reader, EPOLLIN);
    show("add", control(epoll, EPOLL_CTL_ADD, dup(reader), EPOLLIN));
    put(writer, b"x");
    events("written", epoll);
}

unsafe fn errors_of_control() {
    let (reader, writer) = new_pipe(0);
    let epoll = watching(reader, EPOLLIN);
    show("twice", control(epoll, EPOLL_CTL_ADD, reader, EPOLLIN));
    show("modify another", control(epoll, EPOLL_CTL_MOD, writer, EPOLLOUT));
    show("delete another", control(epoll, EPOLL_CTL_DEL, writer, 0));
    show("a file", control(epoll, EPOLL_CTL_ADD, file("f", b""), EPOLLIN));
    show("closed", control(epoll, EPOLL_CTL_ADD, 900, EPOLLIN));
    show("no room", epoll_wait(epoll, &mut zeroed(), 0, 0));
}

unsafe fn nested() {
    let (reader, writer) = new_pipe(0);
    let outer = watching(watching(reader, EPOLLIN), EPOLLIN);
    events("idle", outer);
    put(writer, b"x");
    events("written", outer);
}

unsafe fn nested_and_edge_triggered() {
    let (reader, writer) = new_pipe(0);
    let inner = watching(reader, EPOLLIN);
    let outer = watching(inner, EPOLLIN | EPOLLET);
    for _ in 0..2 {
        put(writer, b"x");
        events("outer", outer);
        events("inner", inner);
        get("read", reader, 1);
        events("inner", inner);
    }
}

unsafe fn two_instances_that_watch_each_other() {
    let first = epoll_create1(0);
    show("add", control(first, EPOLL_CTL_ADD, watching(first, EPOLLIN), EPOLLIN));
}

unsafe fn ready_descriptors_take_turns() {
    let epoll = epoll_create1(0);
    (0..3).for_each(|_| _ = control(epoll, EPOLL_CTL_ADD, eventfd(1, 0), EPOLLIN));
    let next = |_| {
        let mut event: epoll_event = zeroed();
        epoll_wait(epoll, &mut event, 1, 0);
        event.u64
    };
    say("distinct", (0..3).map(next).collect::<std::collections::BTreeSet<_>>().len());
}

unsafe fn timeout_and_wake_up() {
    let (epoll, began) = (epoll_create1(0), Instant::now());
    show("timeout", epoll_wait(epoll, &mut zeroed(), 1, 30));
    took_at_least(began, 30);
    std::thread::spawn(move || {
        settle();
        control(epoll, EPOLL_CTL_ADD, eventfd(1, 0), EPOLLIN);
    });
    show("woken", epoll_wait(epoll, &mut zeroed(), 1, -1));
}

unsafe fn poll_of_odd_descriptors() {
    ready("file", file("f", b""));
    ready("closed", 900);
    ready("negative", -1);
    show("sleep", poll(null_mut(), 0, 10));
}

unsafe fn poll_for_normal_data() {
    let (client, server) = connection();
    put(client, b"x");
    let mut entry = pollfd { fd: server, events: POLLRDNORM | POLLWRNORM, revents: 0 };
    settle();
    show("poll", poll(&mut entry, 1, 100));
    say("events", bits(entry.revents.into()));
}

unsafe fn select_for_reading() {
    let (counter, mut readable) = (eventfd(1, 0), zeroed());
    FD_SET(counter, &mut readable);
    show("select", select(counter + 1, &mut readable, null_mut(), null_mut(), &mut micros(10)));
}

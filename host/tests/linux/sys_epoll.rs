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
    select_for_reading,
    invalid_arguments,
    nesting_is_limited,
    events_are_in_the_order_of_their_arrival,
    an_edge_concerns_only_its_direction,
    an_expiry_is_an_edge_of_a_nested_instance,
    select_changes_its_sets_and_its_timeout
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

unsafe fn invalid_arguments() {
    let (epoll, counter) = (epoll_create(1), eventfd(1, 0));
    show("size", epoll_create(0));
    show("flag", epoll_create1(O_NONBLOCK));
    show("itself", control(epoll, EPOLL_CTL_ADD, epoll, EPOLLIN));
    show("no instance", control(counter, EPOLL_CTL_ADD, epoll, EPOLLIN));
    show("operation", control(epoll, 9, counter, EPOLLIN));
    show("no event", epoll_ctl(epoll, EPOLL_CTL_ADD, counter, null_mut()));
    show("exclusive once", control(epoll, EPOLL_CTL_ADD, counter, EPOLLEXCLUSIVE | EPOLLONESHOT));
    show("exclusive instance", control(epoll, EPOLL_CTL_ADD, epoll_create(1), EPOLLEXCLUSIVE));
    show("exclusive", control(epoll, EPOLL_CTL_ADD, counter, EPOLLEXCLUSIVE | EPOLLIN | EPOLLET));
    show("modify exclusive", control(epoll, EPOLL_CTL_MOD, counter, EPOLLIN));
    show("no buffer", epoll_wait(epoll, null_mut(), 1, 0));
    events("kept", epoll);
}

unsafe fn nesting_is_limited() {
    let chain = [(); 7].map(|()| epoll_create(1));
    chain.windows(2).for_each(|two| show("add", control(two[1], EPOLL_CTL_ADD, two[0], EPOLLIN)));
}

unsafe fn events_are_in_the_order_of_their_arrival() {
    for mode in [0, EPOLLET] {
        let (epoll, counters) = (epoll_create(1), [(); 3].map(|()| eventfd(0, 0)));
        counters.iter().for_each(|counter| _ = control(epoll, EPOLL_CTL_ADD, *counter, EPOLLIN | mode));
        [2, 0, 1].iter().for_each(|index| _ = eventfd_write(counters[*index], 1));
        for _ in 0..3 {
            let mut list: [epoll_event; 2] = zeroed();
            let count = epoll_wait(epoll, list.as_mut_ptr(), 2, 0) as usize;
            say(
                "order",
                list[..count]
                    .iter()
                    .map(|event| counters.binary_search(&(event.u64 as i32)))
                    .collect::<Vec<_>>(),
            );
        }
    }
}

unsafe fn an_edge_concerns_only_its_direction() {
    let counter = eventfd(0, EFD_SEMAPHORE);
    for (near, far) in [pair(SOCK_STREAM), pair(SOCK_DGRAM), new_pipe(0), (counter, counter), connection()] {
        let all = [near, far].map(|fd| [EPOLLIN, EPOLLOUT].map(|interest| watching(fd, interest | EPOLLET)));
        let report = |label| {
            pause_for(10);
            say(label, all.map(|two| two.map(|epoll| epoll_wait(epoll, &mut zeroed(), 1, 0))));
        };
        report("new");
        for _ in 0..2 {
            eventfd_write(far, 1);
            report("written");
        }
        drain(near, 8);
        report("read");
        close(far);
        report("closed");
    }
}

unsafe fn an_expiry_is_an_edge_of_a_nested_instance() {
    let timer = timerfd_create(CLOCK_MONOTONIC, 0);
    let outer = watching(watching(timer, EPOLLIN), EPOLLIN | EPOLLET);
    timerfd_settime(timer, 0, &itimerspec { it_interval: nanos(10), it_value: nanos(10) }, null_mut());
    for _ in 0..3 {
        show("wait", epoll_wait(outer, &mut zeroed(), 1, 5_000));
        drain(timer, 8);
    }
}

unsafe fn select_changes_its_sets_and_its_timeout() {
    let (reader, writer) = new_pipe(0);
    let ask = |label, fds: &[i32], mut time: timeval| {
        let mut sets: [fd_set; 3] = zeroed();
        sets.iter_mut().for_each(|set| fds.iter().for_each(|fd| FD_SET(*fd, set)));
        show(label, select(FD_SETSIZE as i32, &mut sets[0], &mut sets[1], &mut sets[2], &mut time));
        say("sets", sets.map(|set| [reader, writer].map(|fd| FD_ISSET(fd, &set))));
        say("left", (time.tv_sec / 10, time.tv_usec > 0));
    };
    ask("timeout", &[reader], micros(10));
    ask("negative", &[reader], micros(-1_000));
    std::thread::spawn(move || {
        settle();
        put(writer, b"x")
    });
    ask("woken", &[reader], micros(25_000));
    ask("both", &[reader, writer], micros(0));
    close(reader);
    ask("error", &[writer], micros(0));
    ask("closed", &[reader, writer], micros(0));
    show("count", select(-1, null_mut(), null_mut(), null_mut(), null_mut()));
    show("pselect", pselect(0, null_mut(), null_mut(), null_mut(), &nanos(1), &zeroed()));
    show("ppoll", ppoll(null_mut(), 0, &nanos(1), &zeroed()));
    show("ppoll", ppoll(null_mut(), 0, &nanos(-1), null()));
}

//! Calls that wait while another thread acts. Each has to be woken, and to continue where it stopped.

use crate::sys_support::*;
use std::os::unix::net::{UnixListener, UnixStream};
use std::thread::spawn;

cases![
    a_long_batch_arrives_singly,
    an_event_passes_through_nested_instances,
    a_full_backlog_holds_a_connect_back,
    a_lower_mark_makes_a_socket_ready,
    one_of_many_idle_threads_is_woken,
];

unsafe fn watching(fd: i32) -> i32 {
    let epoll = epoll_create1(0);
    epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &mut epoll_event { events: EPOLLIN as u32, u64: 0 });
    epoll
}

unsafe fn wait_in(epoll: i32, millis: i32) -> i32 {
    epoll_wait(epoll, &mut epoll_event { events: 0, u64: 0 }, 1, millis)
}

unsafe fn a_long_batch_arrives_singly() {
    let (near, far) = pair(SOCK_DGRAM);
    spawn(move || {
        for _ in 0..300 {
            usleep(100);
            put(far, b"x");
        }
    });
    let mut byte = [0];
    let mut buffer = vector(&mut byte);
    let mut headers = [mmsghdr { msg_hdr: message(&mut buffer), msg_len: 0 }; 300];
    show("received", recvmmsg(near, headers.as_mut_ptr(), 300, 0, std::ptr::null_mut()));
}

unsafe fn an_event_passes_through_nested_instances() {
    let counter = eventfd(0, 0);
    let outer = watching(watching(counter));
    let waiter = spawn(move || wait_in(outer, -1));
    settle();
    eventfd_write(counter, 1);
    show("events", waiter.join().unwrap());
}

unsafe fn a_full_backlog_holds_a_connect_back() {
    let listener = UnixListener::bind("s").unwrap();
    listen(std::os::fd::AsRawFd::as_raw_fd(&listener), 0);
    let _first = UnixStream::connect("s");
    let second = spawn(|| UnixStream::connect("s"));
    settle();
    say("connected early", second.is_finished());
    let _accepted = listener.accept();
    io("after accept", second.join().unwrap().map(drop));
    let third = spawn(|| UnixStream::connect("s"));
    settle();
    drop(listener);
    io("after close", third.join().unwrap().map(drop));
}

unsafe fn a_lower_mark_makes_a_socket_ready() {
    let (near, far) = connection();
    set(near, SOL_SOCKET, SO_RCVLOWAT, 10);
    let epoll = watching(near);
    put(far, b"x");
    settle();
    show("below the mark", wait_in(epoll, 0));
    set(near, SOL_SOCKET, SO_RCVLOWAT, 1);
    show("at the mark", wait_in(epoll, 0));
}

unsafe fn one_of_many_idle_threads_is_woken() {
    let counters = Vec::from_iter((0..50).map(|_| eventfd(0, 0)));
    let mut threads =
        Vec::from_iter(counters.iter().map(|&counter| spawn(move || eventfd_read(counter, &mut 0))));
    settle();
    eventfd_write(counters[30], 1);
    show("read", threads.remove(30).join().unwrap());
    say("others ended", threads.iter().any(|thread| thread.is_finished()));
}

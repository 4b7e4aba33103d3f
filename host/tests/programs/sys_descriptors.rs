//! What is refused of descriptors and rings, and a leak that reaches the program's limit.
#![allow(unsafe_code, reason = "the programs call libc")]

use super::*;
use io_uring::opcode::{FutexWake, Timeout, Write};
use io_uring::squeue::{Entry, Flags};
use io_uring::types::{Fd, Timespec};

fn submit(entries: &[Entry]) {
    let mut ring = io_uring::IoUring::new(4).unwrap();
    // SAFETY: the entries point only to memory that outlasts this function.
    unsafe { ring.submission().push_multiple(entries).unwrap() };
    ring.submit_and_wait(entries.len()).unwrap();
}

#[test]
fn an_operation_is_refused_by_name_even_if_it_starts_later() {
    let unknown = alone(|| submit(&[FutexWake::new(&0, 1, 1, 0).build()])).failure();
    let linked = alone(|| {
        let write = Write::new(Fd(1), &0, 1).rw_flags(libc::RWF_ATOMIC).build();
        submit(&[Timeout::new(&Timespec::new().sec(1)).build().flags(Flags::IO_HARDLINK), write]);
    });
    for (failure, name) in [(unknown, "`IORING_OP_FUTEX_WAKE`"), (linked.failure(), "`RWF_ATOMIC`")] {
        assert!(failure.starts_with("unsupported: ") && failure.contains(name), "{failure}");
        assert!(failure.contains("sys_descriptors.rs:"), "{failure}");
    }
}

#[test]
fn a_leak_reaches_the_limit_that_the_program_has_set() {
    let leaking = alone(|| {
        // SAFETY: the pointer is to one `rlimit`.
        unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &libc::rlimit { rlim_cur: 64, rlim_max: 64 }) };
        (0..64).for_each(|_| std::mem::forget(std::net::UdpSocket::bind("127.0.0.1:0").unwrap()));
    });
    assert!(leaking.failure().contains("Too many open files"));
}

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

#[test]
fn an_option_is_accepted_and_only_the_use_that_would_differ_is_refused() {
    use libc::*;
    fn exchange<T>(name: i32, value: T) {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let fd = std::os::fd::AsRawFd::as_raw_fd(&socket);
        // SAFETY: the pointer and the length are those of the value.
        println!("{}", unsafe {
            setsockopt(fd, SOL_SOCKET, name, (&raw const value).cast(), size_of::<T>() as u32)
        });
        socket.send_to(b"abc", socket.local_addr().unwrap()).unwrap();
        socket.recv(&mut [0]).unwrap();
    }
    let stamped = alone(|| exchange(SO_TIMESTAMPING, SOF_TIMESTAMPING_TX_SOFTWARE));
    let filtered = alone(|| {
        let mut truncate = sock_filter { code: BPF_RET as u16, jt: 0, jf: 0, k: 9 };
        exchange(SO_ATTACH_FILTER, sock_fprog { len: 1, filter: &mut truncate });
    });
    for (ran, name) in [(stamped, "`SO_TIMESTAMPING`"), (filtered, "`SO_ATTACH_FILTER`")] {
        assert!(ran.lines.contains(&"0".into()) && ran.failure().contains(name), "{}", ran.failure());
    }
    // SAFETY: the call takes no memory.
    let generic = alone(|| _ = unsafe { socket(AF_NETLINK, SOCK_RAW, NETLINK_GENERIC) });
    assert!(generic.failure().contains("`NETLINK_GENERIC`"));
}

#[test]
fn the_getifaddrs_of_glibc_finds_the_interfaces_through_netlink() {
    type ListInterfaces = unsafe extern "C" fn(*mut *mut libc::ifaddrs) -> i32;
    // SAFETY: this is the signature of the function, which the simulator's own would hide.
    let list: ListInterfaces =
        unsafe { std::mem::transmute(libc::dlsym(libc::RTLD_NEXT, c"getifaddrs".as_ptr())) };
    // SAFETY: each entry has a name, and an address of at least the length of one of IPv4.
    let main = move || unsafe {
        let mut next = std::ptr::null_mut();
        assert_eq!(list(&mut next), 0);
        while let Some(entry) = next.as_ref() {
            let (name, address) = (std::ffi::CStr::from_ptr(entry.ifa_name), *entry.ifa_addr);
            if address.sa_family == libc::AF_INET as u16 {
                println!("{} {:?}", name.to_string_lossy(), &address.sa_data[2..6]);
            }
            next = entry.ifa_next;
        }
    };
    assert_eq!(run(&calm().clients("a", 1, main), 1).printed(), ["lo [127, 0, 0, 1]", "eth0 [10, 0, 0, 1]"]);
}

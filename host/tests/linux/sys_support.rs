//! Short forms of calls, and ways to print their results that do not depend on the machine.

pub use libc::*;
pub use std::mem::zeroed;
pub use std::ptr::{null, null_mut};
pub use std::time::{Duration, Instant};

use std::ffi::CString;
use std::fmt::Debug;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

pub fn error_name(number: i32) -> String {
    unsafe extern "C" {
        fn strerrorname_np(number: c_int) -> *const c_char;
    }
    if number == 0 {
        return "0".into();
    }
    // SAFETY: glibc has a constant name for every error.
    unsafe { std::ffi::CStr::from_ptr(strerrorname_np(number)) }.to_string_lossy().into_owned()
}

pub fn errno() -> i32 {
    // SAFETY: every thread has its `errno`.
    unsafe { *__errno_location() }
}

/// Prints the value that a call returned, or its error.
pub fn show(label: &str, result: impl TryInto<i64, Error: Debug>) {
    let (error, result) = (errno(), result.try_into().unwrap());
    println!("{label}: {}", if result < 0 { error_name(error) } else { result.to_string() });
}

/// Prints whether a call succeeded, or its error.
pub fn ok(label: &str, result: impl TryInto<i64, Error: Debug>) {
    let (error, result) = (errno(), result.try_into().unwrap());
    println!("{label}: {}", if result < 0 { error_name(error) } else { "ok".into() });
}

/// Prints the result of a function that returns the number of its error.
pub fn code(label: &str, number: i32) {
    println!("{label}: {}", error_name(number));
}

pub fn say(label: &str, value: impl Debug) {
    println!("{label}: {value:?}");
}

/// Prints a result of the standard library.
pub fn io(label: &str, result: std::io::Result<impl Debug>) {
    say(label, result.map_err(|error| error.kind()));
}

pub fn pause_for(millis: u64) {
    std::thread::sleep(Duration::from_millis(millis));
}

/// Lets everything arrive that was sent.
pub fn settle() {
    pause_for(40);
}

pub fn took_at_least(began: Instant, millis: u64) {
    say("waited long enough", began.elapsed() >= Duration::from_millis(millis));
}

pub fn bits(events: i32) -> String {
    let names = [
        (EPOLLIN, "IN"),
        (EPOLLPRI, "PRI"),
        (EPOLLOUT, "OUT"),
        (EPOLLERR, "ERR"),
        (EPOLLHUP, "HUP"),
        (POLLNVAL.into(), "NVAL"),
        (EPOLLRDNORM, "RDNORM"),
        (EPOLLWRNORM, "WRNORM"),
        (EPOLLRDHUP, "RDHUP"),
    ];
    let set: Vec<_> = names.iter().filter(|(bit, _)| events & bit != 0).map(|(_, name)| *name).collect();
    format!("[{}]", set.join(" "))
}

/// Prints what `poll` reports now.
pub unsafe fn ready(label: &str, fd: i32) {
    let mut entry = pollfd { fd, events: POLLIN | POLLPRI | POLLOUT | POLLRDHUP, revents: 0 };
    poll(&mut entry, 1, 0);
    println!("{label}: {}", bits(entry.revents.into()));
}

pub unsafe fn put(fd: i32, bytes: &[u8]) -> isize {
    write(fd, bytes.as_ptr().cast(), bytes.len())
}

fn show_bytes(label: &str, count: isize, bytes: &[u8]) {
    match usize::try_from(count) {
        Ok(count) => {
            println!("{label}: {count} \"{}\"", bytes[..count.min(bytes.len()).min(40)].escape_ascii())
        }
        Err(_) => show(label, count),
    }
}

/// Reads, and prints the bytes or the error.
pub unsafe fn get(label: &str, fd: i32, most: usize) {
    let mut bytes = vec![0; most];
    show_bytes(label, read(fd, bytes.as_mut_ptr().cast(), most), &bytes);
}

pub unsafe fn get_at(label: &str, fd: i32, most: usize, at: i64) {
    let mut bytes = vec![0; most];
    show_bytes(label, pread(fd, bytes.as_mut_ptr().cast(), most, at), &bytes);
}

pub unsafe fn receive(label: &str, fd: i32, most: usize, flags: i32) {
    let mut bytes = vec![0; most];
    show_bytes(label, recv(fd, bytes.as_mut_ptr().cast(), most, flags), &bytes);
}

pub unsafe fn nonblocking(fd: i32) -> i32 {
    fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
    fd
}

/// Writes to a descriptor that does not block until it takes no more, and returns the number of bytes.
pub unsafe fn fill(fd: i32) -> usize {
    let (block, mut total) = (vec![7; 1 << 16], 0);
    loop {
        let before = total;
        while let Ok(count) = usize::try_from(put(fd, &block)) {
            total += count;
        }
        if total == before {
            return total;
        }
        pause_for(100);
    }
}

/// Reads exactly this many bytes from a descriptor that blocks.
pub unsafe fn drain(fd: i32, mut left: usize) {
    let mut block = vec![0u8; 1 << 16];
    while left > 0 {
        let count = read(fd, block.as_mut_ptr().cast(), block.len().min(left));
        assert!(count > 0);
        left -= count as usize;
    }
}

pub unsafe fn set<T>(fd: i32, level: i32, name: i32, value: T) -> i32 {
    setsockopt(fd, level, name, (&raw const value).cast(), size_of::<T>() as u32)
}

pub unsafe fn option(fd: i32, level: i32, name: i32) -> i32 {
    let (mut value, mut length) = (0, 4);
    if getsockopt(fd, level, name, (&raw mut value).cast(), &mut length) < 0 { -1 } else { value }
}

pub unsafe fn pending_error(fd: i32) {
    code("SO_ERROR", option(fd, SOL_SOCKET, SO_ERROR));
}

pub fn micros(millis: i64) -> timeval {
    timeval { tv_sec: millis / 1000, tv_usec: millis % 1000 * 1000 }
}

pub fn nanos(millis: i64) -> timespec {
    timespec { tv_sec: millis / 1000, tv_nsec: millis % 1000 * 1_000_000 }
}

/// Returns the reading that a clock will have after this time.
pub unsafe fn from_now(clock: i32, millis: i64) -> timespec {
    let mut now: timespec = zeroed();
    clock_gettime(clock, &mut now);
    let fraction = now.tv_nsec + millis * 1_000_000;
    timespec { tv_sec: now.tv_sec + fraction / 1_000_000_000, tv_nsec: fraction % 1_000_000_000 }
}

pub fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

pub unsafe fn encode(address: SocketAddr) -> (sockaddr_storage, u32) {
    let mut storage: sockaddr_storage = zeroed();
    match address {
        SocketAddr::V4(address) => {
            let to = &mut *(&raw mut storage).cast::<sockaddr_in>();
            (to.sin_family, to.sin_port) = (AF_INET as u16, address.port().to_be());
            to.sin_addr.s_addr = address.ip().to_bits().to_be();
            (storage, 16)
        }
        SocketAddr::V6(address) => {
            let to = &mut *(&raw mut storage).cast::<sockaddr_in6>();
            (to.sin6_family, to.sin6_port) = (AF_INET6 as u16, address.port().to_be());
            to.sin6_addr.s6_addr = address.ip().octets();
            (storage, 28)
        }
    }
}

pub unsafe fn local(fd: i32) -> SocketAddr {
    let (mut storage, mut length): (sockaddr_storage, _) = (zeroed(), 128);
    assert_eq!(getsockname(fd, (&raw mut storage).cast(), &mut length), 0);
    if storage.ss_family == AF_INET as u16 {
        let from = *(&raw const storage).cast::<sockaddr_in>();
        (Ipv4Addr::from_bits(u32::from_be(from.sin_addr.s_addr)), u16::from_be(from.sin_port)).into()
    } else {
        let from = *(&raw const storage).cast::<sockaddr_in6>();
        (Ipv6Addr::from(from.sin6_addr.s6_addr), u16::from_be(from.sin6_port)).into()
    }
}

pub unsafe fn has_peer(fd: i32) -> i32 {
    let (mut storage, mut length): (sockaddr_storage, _) = (zeroed(), 128);
    getpeername(fd, (&raw mut storage).cast(), &mut length)
}

pub unsafe fn bind_to(fd: i32, address: SocketAddr) -> i32 {
    let (storage, length) = encode(address);
    bind(fd, (&raw const storage).cast(), length)
}

pub unsafe fn dial(fd: i32, address: SocketAddr) -> i32 {
    let (storage, length) = encode(address);
    connect(fd, (&raw const storage).cast(), length)
}

pub unsafe fn take(listener: i32) -> i32 {
    accept(listener, null_mut(), null_mut())
}

pub unsafe fn stream() -> i32 {
    socket(AF_INET, SOCK_STREAM, 0)
}

/// Returns a socket that holds a port on loopback, and its address.
pub unsafe fn bound(kind: i32) -> (i32, SocketAddr) {
    let fd = socket(AF_INET, kind, 0);
    assert_eq!(bind_to(fd, loopback(0)), 0);
    (fd, local(fd))
}

pub unsafe fn listener() -> (i32, SocketAddr) {
    let (fd, address) = bound(SOCK_STREAM);
    assert_eq!(listen(fd, 16), 0);
    (fd, address)
}

/// Returns both ends of a connection of TCP.
pub unsafe fn connection() -> (i32, i32) {
    let ((listener, address), client) = (listener(), stream());
    assert_eq!(dial(client, address), 0);
    (client, take(listener))
}

pub unsafe fn pair(kind: i32) -> (i32, i32) {
    let mut ends = [0; 2];
    assert_eq!(socketpair(AF_UNIX, kind, 0, ends.as_mut_ptr()), 0);
    ends.into()
}

/// Returns the end that reads and the one that writes.
pub unsafe fn new_pipe(flags: i32) -> (i32, i32) {
    let mut ends = [0; 2];
    assert_eq!(pipe2(ends.as_mut_ptr(), flags), 0);
    ends.into()
}

pub fn path(text: &str) -> *const c_char {
    CString::new(text).unwrap().into_raw()
}

pub unsafe fn open_with(name: &str, flags: i32) -> i32 {
    open(path(name), flags, 0o644)
}

/// Creates a file, and returns it open for reading and writing, at its end.
pub unsafe fn file(name: &str, contents: &[u8]) -> i32 {
    let fd = open_with(name, O_CREAT | O_RDWR | O_TRUNC);
    assert_eq!(put(fd, contents), contents.len() as isize);
    fd
}

pub unsafe fn status(fd: i32) -> stat {
    let mut status = zeroed();
    assert_eq!(fstat(fd, &mut status), 0);
    status
}

pub fn contents(name: &str) {
    io(name, std::fs::read(name).map(|bytes| bytes.escape_ascii().to_string()));
}

pub fn vector(bytes: &mut [u8]) -> iovec {
    iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() }
}

pub unsafe fn message(buffer: *mut iovec) -> msghdr {
    msghdr { msg_iov: buffer, msg_iovlen: 1, ..zeroed() }
}

//! Socket functions that the standard library lacks: unconnected sockets, timeouts that detect a dead peer, and the
//! number of streams that wait to be accepted.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use crate::platform;
use seedfast_boundary::time::Duration;
use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;

/// An address in the kernel's format.
pub(crate) enum RawAddress {
    V4(libc::sockaddr_in),
    V6(libc::sockaddr_in6),
}

impl From<SocketAddr> for RawAddress {
    fn from(address: SocketAddr) -> Self {
        match address {
            SocketAddr::V4(address) => RawAddress::V4(libc::sockaddr_in {
                #[cfg(target_os = "macos")]
                sin_len: size_of::<libc::sockaddr_in>() as u8,
                sin_family: libc::AF_INET as libc::sa_family_t,
                sin_port: address.port().to_be(),
                sin_addr: libc::in_addr { s_addr: u32::from_ne_bytes(address.ip().octets()) },
                sin_zero: [0; 8],
            }),
            SocketAddr::V6(address) => RawAddress::V6(libc::sockaddr_in6 {
                #[cfg(target_os = "macos")]
                sin6_len: size_of::<libc::sockaddr_in6>() as u8,
                sin6_family: libc::AF_INET6 as libc::sa_family_t,
                sin6_port: address.port().to_be(),
                sin6_flowinfo: address.flowinfo(),
                sin6_addr: libc::in6_addr { s6_addr: address.ip().octets() },
                sin6_scope_id: address.scope_id(),
            }),
        }
    }
}

impl RawAddress {
    /// Pointer to the address in memory, and its length.
    pub(crate) fn parts(&self) -> (*const libc::sockaddr, libc::socklen_t) {
        match self {
            RawAddress::V4(address) => ((&raw const *address).cast(), size_of_val(address) as _),
            RawAddress::V6(address) => ((&raw const *address).cast(), size_of_val(address) as _),
        }
    }
}

/// Creates a socket for a stream to `address`, not connected yet.
pub(crate) fn unconnected(address: &SocketAddr) -> io::Result<TcpStream> {
    platform::socket(if address.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 })
}

/// Disables Nagle's algorithm, and makes the socket detect within `dead_after` that the other end's kernel no longer
/// responds, whether there is something to send or not.
pub(crate) fn prepare(socket: &TcpStream, dead_after: Duration) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let seconds = millis(dead_after) / 1000;
    set_user_timeout(socket, dead_after)?;
    set(socket, libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1)?;
    set(socket, libc::IPPROTO_TCP, platform::TCP_KEEPIDLE, (seconds / 2).max(1))?;
    set(socket, libc::IPPROTO_TCP, libc::TCP_KEEPINTVL, (seconds / 6).max(1))?;
    set(socket, libc::IPPROTO_TCP, libc::TCP_KEEPCNT, 3)
}

/// Sets how long the other end may acknowledge nothing, because its kernel does not respond or it does not read
/// (`TCP_USER_TIMEOUT`). On an idle stream, this limit replaces the one of the keep-alives: `tcp(7)`.
pub(crate) fn set_user_timeout(socket: &TcpStream, after: Duration) -> io::Result<()> {
    platform::set_user_timeout(socket, millis(after))
}

/// A time in milliseconds, at least a second.
fn millis(time: Duration) -> i32 {
    (time.as_nanos() / 1_000_000).clamp(1_000, i32::MAX as u64) as i32
}

pub(crate) fn set(socket: &impl AsRawFd, level: i32, option: i32, value: i32) -> io::Result<()> {
    let length = size_of_val(&value) as libc::socklen_t;
    // SAFETY: the pointer refers to an integer of this length, which the call only reads.
    let result =
        unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, (&raw const value).cast(), length) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// The value of a socket's option.
#[cfg(test)]
pub(crate) fn get(socket: &impl AsRawFd, level: i32, option: i32) -> io::Result<i32> {
    let mut value = 0i32;
    let mut length = size_of_val(&value) as libc::socklen_t;
    let (start, bytes) = (&raw mut value, &raw mut length);
    // SAFETY: the pointers refer to an integer and to its length, which the call may change.
    let result = unsafe { libc::getsockopt(socket.as_raw_fd(), level, option, start.cast(), bytes) };
    if result == 0 { Ok(value) } else { Err(io::Error::last_os_error()) }
}

/// Sets how many streams may wait until the listener accepts them. The kernel allows one more, but at most
/// `net.core.somaxconn`.
pub(crate) fn set_backlog(listener: &TcpListener, streams: i32) -> io::Result<()> {
    // SAFETY: the call accesses no memory of this process.
    let result = unsafe { libc::listen(listener.as_raw_fd(), streams) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

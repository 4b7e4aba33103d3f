//! The types that calls copy whole between a program's memory and the kernel.
//!
//! `bytemuck` and `zerocopy` have such traits, but a crate cannot implement theirs for the structures of `libc`.
#![expect(unsafe_code, reason = "values are converted from and to their bytes")]

use super::{ring_abi, socket_abi};
use linux_raw_sys::io_uring;
use std::mem::MaybeUninit;
use std::{ptr, slice};

/// A type of the ABI.
///
/// # Safety
/// Any bytes must be a valid value.
pub(crate) unsafe trait PlainData: Copy {}

/// A type of the ABI whose every byte belongs to a field. Padding would show a program the simulator's stack.
///
/// # Safety
/// The type must have neither padding nor a union.
pub(crate) unsafe trait Unpadded: PlainData {}

// SAFETY: an array consists of its elements alone.
unsafe impl<T: PlainData, const N: usize> PlainData for [T; N] {}
// SAFETY: an array consists of its elements alone.
unsafe impl<T: Unpadded, const N: usize> Unpadded for [T; N] {}

macro_rules! plain {
    ($($name:ty),* $(,)?) => {$(
        // SAFETY: the listed types consist of integers and raw pointers.
        unsafe impl PlainData for $name {}
    )*};
}

macro_rules! unpadded {
    ($($name:ty),* $(,)?) => {$(
        plain!($name);
        // SAFETY: on x86-64, the sizes of the fields of each listed type add up to its own.
        unsafe impl Unpadded for $name {}
    )*};
}

unpadded!(u8, i8, u16, i16, u32, i32, u64, i64, usize, isize);

// Memory and timers.
plain!(libc::shmid_ds, libc::sigevent);

// Descriptors and time.
unpadded!(libc::iovec, libc::pollfd, libc::epoll_event, libc::timespec, libc::timeval);

// Processes and signals.
plain!(libc::rusage, libc::sysinfo, libc::utsname, libc::tms, libc::semid_ds, libc::sembuf);
plain!(libc::clone_args, libc::stack_t, libc::signalfd_siginfo, SignalInfo);
unpadded!(libc::termios2);

/// A `siginfo_t`, whose fields libc does not let a caller set.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct SignalInfo {
    pub(crate) number: i32,
    error: i32,
    pub(crate) code: i32,
    padding: i32,
    pub(crate) origin: [i32; 2],
    pub(crate) value: usize,
    unused: [usize; 12],
}

// Files.
unpadded!(linux_raw_sys::general::open_how);
plain!(libc::dirent64, libc::flock, libc::statx, linux_raw_sys::general::fsxattr);
plain!(libc::statfs64);
plain!(libc::stat);

// Sockets.
plain!(libc::msghdr, libc::sock_fprog, libc::sockaddr_nl, libc::group_req, libc::group_source_req);
unpadded!(libc::sockaddr_in, libc::sockaddr_in6, libc::sockaddr_storage, libc::cmsghdr, libc::ucred);
unpadded!(libc::in_addr, libc::in_pktinfo, libc::in6_pktinfo, libc::sock_extended_err, libc::sock_filter);
unpadded!(libc::ip_mreq, libc::ip_mreqn, libc::ip_mreq_source, libc::ipv6_mreq, libc::linger, libc::nlmsghdr);
unpadded!(linux_raw_sys::netlink::ifinfomsg, linux_raw_sys::netlink::ifaddrmsg);
unpadded!(linux_raw_sys::netlink::rtmsg, linux_raw_sys::netlink::rtattr);
unpadded!(socket_abi::InterfaceList, socket_abi::InterfaceRequest);
unpadded!(socket_abi::InetDiagRequest, socket_abi::OldInetDiagRequest, socket_abi::InetDiagResponse);
unpadded!(socket_abi::InetDiagInstruction, socket_abi::InetDiagCondition);
unpadded!(socket_abi::UnixDiagRequest, socket_abi::UnixDiagResponse);

// Rings.
unpadded!(ring_abi::SubmissionEntry, ring_abi::CompletionEntry, io_uring::io_uring_params);
unpadded!(io_uring::io_uring_rsrc_update, io_uring::io_uring_buf_status, io_uring::io_uring_probe_op);
plain!(io_uring::io_uring_rsrc_register, io_uring::io_uring_rsrc_update2, io_uring::io_uring_getevents_arg);
plain!(io_uring::io_uring_buf, io_uring::io_uring_buf_reg, io_uring::io_uring_sync_cancel_reg);
plain!(io_uring::io_uring_file_index_range, ring_abi::AioControlBlock);

/// Returns the value that the first bytes stand for.
///
/// # Panics
/// If there are too few.
#[inline(always)]
pub(crate) fn decode<T: PlainData>(bytes: &[u8]) -> T {
    assert!(bytes.len() >= size_of::<T>());
    // SAFETY: there are enough bytes, and any are valid.
    unsafe { bytes.as_ptr().cast::<T>().read_unaligned() }
}

#[inline(always)]
pub(crate) fn bytes_of<T: Unpadded>(value: &T) -> &[u8] {
    // SAFETY: all bytes are initialised.
    unsafe { slice::from_raw_parts(ptr::from_ref(value).cast(), size_of::<T>()) }
}

/// Stores a structure that consists of zeros and of what `fill` sets. `fill` assigns single fields, which keeps the
/// padding zero; the assignment of a whole structure with padding would not.
///
/// # Panics
/// If `to` is too short.
#[inline(always)]
pub(crate) fn encode<T: PlainData>(to: &mut [u8], fill: impl FnOnce(&mut T)) {
    assert!(to.len() >= size_of::<T>());
    let mut value = MaybeUninit::<T>::uninit();
    // SAFETY: zeros are a valid value. It is zeroed in place and never moved, so its padding stays initialised.
    unsafe {
        value.as_mut_ptr().write_bytes(0, 1);
        fill(value.assume_init_mut());
        ptr::copy_nonoverlapping(value.as_ptr().cast(), to.as_mut_ptr(), size_of::<T>());
    }
}

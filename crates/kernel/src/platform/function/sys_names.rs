//! The names of libc that this crate defines. On a real thread each calls libc's function of the same name.
//!
//! On a simulated thread, most are only a faster way to the simulated kernel than the trap. The others are functions
//! that make no system call, or that would leave state in libc, which all nodes share.
//!
//! All are declared with six words as arguments. On x86-64 these are registers, so that it does not matter how many the
//! caller passes, and like Linux the kernel ignores the upper half of those that are `int`.
#![expect(unsafe_code, reason = "functions of libc are replaced")]

use crate::platform::executable::sys_shared::serve_allocator;
use crate::platform::function::sys_start::destroy_later;
use crate::platform::function::sys_statics::environ;
use crate::platform::function::sys_thread::{Destructor, Fiber, call, current, raw_call};
use crate::platform::{SystemCall, pseudo};
use std::ffi::c_void;
use std::ptr;

// Under fat LTO, `seedfast-protocol-core` finds this mark, and leaves out its weak definitions of some of these names.
std::arch::global_asm!(".set .Lseedfast_kernel_names, 1");

pub(crate) type LibcFunction = unsafe extern "C" fn(usize, usize, usize, usize, usize, usize) -> i64;

/// Returns libc's own function of a name.
macro_rules! real {
    ($name:ident) => {{
        use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
        static ADDRESS: AtomicUsize = AtomicUsize::new(0);
        if ADDRESS.load(Relaxed) == 0 {
            let name = concat!(stringify!($name), "\0").as_ptr().cast();
            ADDRESS.store(libc::dlsym(libc::RTLD_NEXT, name) as usize, Relaxed);
        }
        std::mem::transmute::<usize, crate::platform::function::sys_names::LibcFunction>(
            ADDRESS.load(Relaxed),
        )
    }};
}
pub(crate) use real;

/// Defines names. Each body is the behaviour on a simulated thread.
macro_rules! names {
    ($($name:ident($fiber:pat, $arguments:pat) => $body:expr;)*) => {$(
        #[unsafe(no_mangle)]
        #[allow(invalid_runtime_symbol_definitions, reason = "on x86-64, these six registers hold any of their arguments")]
        unsafe extern "C" fn $name(a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> i64 {
            let fiber = current();
            // SAFETY: the caller keeps the contract of libc's function.
            unsafe {
                if fiber.is_null() {
                    return real!($name)(a, b, c, d, e, f);
                }
                let ($fiber, $arguments) = (fiber, [a, b, c, d, e, f]);
                $body
            }
        }
    )*};
}
pub(crate) use names;

/// Defines names whose arguments are those of a system call.
macro_rules! system_calls {
    ($($name:ident = $number:ident),* $(,)?) => {
        names! { $($name(fiber, arguments) => with_errno(simulate(fiber, libc::$number, &arguments));)* }
    };
}

#[inline(always)]
pub(crate) unsafe fn simulate(fiber: *mut Fiber, number: i64, arguments: &[usize]) -> i64 {
    // SAFETY: the caller passes the current fiber and valid arguments.
    unsafe { call(fiber, SystemCall::new(number, arguments)) }
}

/// Converts the result of a system call to the convention of libc.
#[inline(always)]
pub(crate) fn with_errno(result: i64) -> i64 {
    if !(-4095..0).contains(&result) {
        return result;
    }
    // SAFETY: every thread has its `errno`.
    unsafe { *libc::__errno_location() = -result as i32 };
    -1
}

system_calls! {
    read = SYS_read, write = SYS_write, readv = SYS_readv, writev = SYS_writev, close = SYS_close,
    pread64 = SYS_pread64, pwrite64 = SYS_pwrite64, open64 = SYS_open, statx = SYS_statx, lseek64 = SYS_lseek,
    fsync = SYS_fsync, fdatasync = SYS_fdatasync, fcntl = SYS_fcntl, ioctl = SYS_ioctl,
    fcntl64 = SYS_fcntl, pread = SYS_pread64, pwrite = SYS_pwrite64, lseek = SYS_lseek, msync = SYS_msync,
    socket = SYS_socket, socketpair = SYS_socketpair, bind = SYS_bind, listen = SYS_listen, accept4 = SYS_accept4,
    connect = SYS_connect, shutdown = SYS_shutdown, setsockopt = SYS_setsockopt, getsockopt = SYS_getsockopt,
    getsockname = SYS_getsockname, getpeername = SYS_getpeername,
    sendto = SYS_sendto, recvfrom = SYS_recvfrom, sendmsg = SYS_sendmsg, recvmsg = SYS_recvmsg,
    epoll_create1 = SYS_epoll_create1, epoll_ctl = SYS_epoll_ctl, epoll_wait = SYS_epoll_wait, poll = SYS_poll,
    eventfd = SYS_eventfd2, sched_yield = SYS_sched_yield, nanosleep = SYS_nanosleep,
    getrandom = SYS_getrandom, fork = SYS_fork,
}

/// The standard library calls this name wherever it is defined, but glibc has no original before 2.30.
#[unsafe(no_mangle)]
extern "C" fn gettid() -> i64 {
    let fiber = current();
    // SAFETY: the call has no arguments, and the fiber is the current one.
    unsafe {
        if fiber.is_null() {
            return real!(syscall)(libc::SYS_gettid as usize, 0, 0, 0, 0, 0);
        }
        simulate(fiber, libc::SYS_gettid, &[])
    }
}

names! {
    recv(fiber, [fd, to, length, flags, ..]) => with_errno(simulate(fiber, libc::SYS_recvfrom, &[fd, to, length, flags]));
    send(fiber, [fd, from, length, flags, ..]) => with_errno(simulate(fiber, libc::SYS_sendto, &[fd, from, length, flags]));
    abort(fiber, _) => simulate(fiber, pseudo::FAULT, &[libc::SIGABRT as usize]);

    clock_gettime(fiber, [clock, to, ..]) => {
        if !crate::platform::is_in_page(clock as i32) {
            return with_errno(simulate(fiber, libc::SYS_clock_gettime, &[clock, to]));
        }
        let (tv_sec, tv_nsec) = read_clock(fiber, clock as i32);
        *(to as *mut libc::timespec) = libc::timespec { tv_sec, tv_nsec };
        0
    };
    gettimeofday(fiber, [to, ..]) => {
        let (tv_sec, nanos) = read_clock(fiber, libc::CLOCK_REALTIME);
        if let Some(to) = (to as *mut libc::timeval).as_mut() {
            *to = libc::timeval { tv_sec, tv_usec: nanos / 1_000 };
        }
        0
    };
    time(fiber, [to, ..]) => {
        let (seconds, _) = read_clock(fiber, libc::CLOCK_REALTIME);
        if let Some(to) = (to as *mut i64).as_mut() {
            *to = seconds;
        }
        seconds
    };
    // Without the vDSO, code that avoids libc reads the clock with a system call.
    getauxval(fiber, [kind, ..]) => match kind as u64 {
        libc::AT_SYSINFO_EHDR => 0,
        libc::AT_RANDOM => {
            let bytes = libc::malloc(16) as usize;
            simulate(fiber, libc::SYS_getrandom, &[bytes, 16]);
            bytes as i64
        }
        _ => real!(getauxval)(kind, 0, 0, 0, 0, 0),
    };

    __cxa_thread_atexit_impl(_, [destructor, value, ..]) => {
        destroy_later(std::mem::transmute::<usize, Destructor>(destructor), value as *mut c_void);
        0
    };
    // libc would keep these handlers beyond the end of the program.
    __register_atfork(_, _) => 0;

    // libc reuses one array for the variables that are added, so the node continues with a copy.
    setenv(_, [name, value, replaces, ..]) => {
        let result = real!(setenv)(name, value, replaces, 0, 0, 0);
        let count = (0..).take_while(|index| !(*environ.add(*index)).is_null()).count() + 1;
        let copy = libc::calloc(count, size_of::<usize>()).cast();
        ptr::copy_nonoverlapping(environ, copy, count);
        environ = copy;
        result
    };
}

#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(number: i64, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> i64 {
    let (fiber, arguments) = (current(), [a, b, c, d, e, f]);
    // SAFETY: the caller keeps the contract of the system call.
    with_errno(unsafe {
        if fiber.is_null() {
            serve_allocator(number, arguments).unwrap_or_else(|| raw_call(number, arguments))
        } else {
            simulate(fiber, number, &arguments)
        }
    })
}

/// Returns the address of the vDSO.
pub(crate) fn vdso() -> usize {
    // SAFETY: the function only reads what the loader received.
    unsafe { real!(getauxval)(libc::AT_SYSINFO_EHDR as usize, 0, 0, 0, 0, 0) as usize }
}

/// Returns seconds and nanoseconds.
#[inline(always)]
unsafe fn read_clock(fiber: *mut Fiber, clock: i32) -> (i64, i64) {
    // SAFETY: the kernel does not touch the page while one of the node's threads runs.
    unsafe {
        let page = &raw mut (*(*fiber).shared).clock;
        (*page).budget -= 1;
        if (*page).budget < 0 {
            // Any call lets the kernel preempt a thread that waits by reading the clock.
            simulate(fiber, libc::SYS_gettid, &[]);
        }
        (*page).read_parts(clock)
    }
}

/// Whether the caller is a thread of a simulated program.
pub fn is_simulated() -> bool {
    !current().is_null()
}

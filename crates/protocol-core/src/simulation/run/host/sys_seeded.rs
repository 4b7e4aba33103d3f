//! The randomness and the clocks of libc, which follow the seed within a run.
//!
//! This program defines `getrandom`, `syscall` and `clock_gettime`. They return simulated values only while a
//! [`SeededThread`] runs a scene. So `serve`, the watchdog and all other threads get real values.
#![expect(unsafe_code, reason = "functions of libc are replaced")]
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "this is what makes them deterministic"
)]

mod sys_thread;

pub(super) use sys_thread::SeededThread;

use super::uses::StdUsage;
use libc::{c_int, c_long, c_uint, c_void};
use seedfast_boundary::Now;
use seedfast_boundary::random::Random;
use std::arch::{asm, global_asm};
use std::cell::Cell;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::time::SystemTime;
use std::{mem, ptr};

/// Why a run has no [`SeededThread`].
pub(super) const OBSTACLE: &str = "this program also links seedfast-host, or another `clock_gettime`";

const NANOS: i64 = 1_000_000_000;

/// What the functions of this module return on one thread.
struct SeedingState {
    /// What the clocks read; `None` outside of a run.
    clocks: Cell<Option<Now>>,
    clock_readings: Cell<u64>,
    seed: Cell<u64>,
    /// The place of the keys of the next `RandomState`; null if it is unknown.
    hash_keys: Cell<*mut [u64; 2]>,
    saved_keys: Cell<Option<[u64; 2]>>,
    /// Whether a thread-local may have state that a new thread lacks, such as the generator of `rand`.
    is_tainted: Cell<bool>,
}

thread_local! {
    // It has no destructor, so it can be read at any time, also by an allocator.
    static STATE: SeedingState = const {
        SeedingState {
            clocks: Cell::new(None),
            clock_readings: Cell::new(0),
            seed: Cell::new(0),
            hash_keys: Cell::new(ptr::null_mut()),
            saved_keys: Cell::new(None),
            is_tainted: Cell::new(false),
        }
    };
}

impl SeedingState {
    #[inline]
    fn read_hash_keys(&self) -> Option<[u64; 2]> {
        let place = self.hash_keys.get();
        // SAFETY: these are two integers in a `Cell` of this thread.
        (!place.is_null()).then(|| unsafe { place.read_unaligned() })
    }

    #[inline]
    fn write_hash_keys(&self, keys: [u64; 2]) {
        let place = self.hash_keys.get();
        if !place.is_null() {
            // SAFETY: these are two integers in a `Cell` of this thread.
            unsafe { place.write_unaligned(keys) };
        }
    }
}

/// Saves the keys of the next hash map, before code that only a replay runs. Its maps would change the order of the
/// later ones of the turn.
pub(super) fn save_hash_keys() {
    STATE.with(|state| state.saved_keys.set(state.read_hash_keys()));
}

pub(super) fn restore_hash_keys() {
    STATE.with(|state| {
        if let Some(keys) = state.saved_keys.take() {
            state.write_hash_keys(keys);
        }
    });
}

/// Sets the randomness and the time from now on, if this thread is within a run.
#[inline]
pub(super) fn reseed(seed: u64, now: Now) {
    STATE.with(|state| {
        if state.clocks.get().is_none() {
            return;
        }
        state.clocks.set(Some(now));
        let mut random = Random::from_seed(seed);
        state.seed.set(random.next());
        state.write_hash_keys([random.next(), random.next()]);
    });
}

#[inline]
pub(super) fn usage() -> StdUsage {
    STATE.with(|state| StdUsage {
        clocks: state.clock_readings.get(),
        randomness: state.seed.get(),
        maps: state.read_hash_keys().unwrap_or_default()[0],
    })
}

/// Lets `usage` follow the hash maps of this thread outside of a run. It always follows the other sources.
pub fn count_real_uses() {
    sys_thread::find_hash_keys();
}

/// Whether std calls the functions of this module. The linker prefers any other definition in the program.
fn is_linked() -> bool {
    static IS_LINKED: LazyLock<bool> = LazyLock::new(|| {
        STATE.with(|state| {
            let seed = state.seed.get();
            state.clocks.set(Some(Now::default()));
            let has_clocks = SystemTime::now() == SystemTime::UNIX_EPOCH;
            let mut byte = 0_u8;
            // SAFETY: it writes one byte.
            unsafe { libc::getrandom((&raw mut byte).cast(), 1, 0) };
            state.clocks.set(None);
            has_clocks && state.seed.get() != seed
        })
    });
    *IS_LINKED
}

unsafe extern "C" fn getrandom(to: *mut u8, length: usize, flags: c_uint) -> c_long {
    // The crate getrandom probes with a length of 0, once in a process. That must not move the stream.
    if STATE.with(|state| state.clocks.get().is_none()) || length == 0 {
        // A thread-local generator may keep these bytes. Only std passes flags, for the keys that each turn replaces.
        if length > 0 && flags == 0 {
            STATE.with(|state| {
                state.is_tainted.set(true);
                // Outside of a run, the seed only shows `usage` that this has happened.
                state.seed.update(|seed| seed.wrapping_add(1));
            });
        }
        // SAFETY: the caller keeps the contract of the system call.
        return unsafe { real_syscall(libc::SYS_getrandom, [to as usize, length, flags as usize, 0, 0, 0]) };
    }
    let mut random = Random::from_seed(STATE.with(|state| state.seed.get()));
    for at in (0..length).step_by(8) {
        // SAFETY: the caller passes `length` writable bytes.
        unsafe { to.add(at).copy_from(random.next().to_ne_bytes().as_ptr(), (length - at).min(8)) };
    }
    STATE.with(|state| state.seed.set(random.next()));
    length as c_long
}

/// Version 0.2 of the crate getrandom, and thus rand 0.8, comes this way. On both processors, variadic integers are
/// passed like others.
unsafe extern "C" fn syscall(
    number: c_long,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    e: usize,
    f: usize,
) -> c_long {
    // SAFETY: the caller keeps the contract of the system call.
    unsafe {
        match number {
            libc::SYS_getrandom => getrandom(a as *mut u8, b, c as c_uint),
            _ => real_syscall(number, [a, b, c, d, e, f]),
        }
    }
}

unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, to: *mut libc::timespec) -> c_int {
    use libc::{CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE, CLOCK_MONOTONIC_RAW};
    let nanos = match (STATE.with(|state| state.clocks.get()), clock) {
        (Some(now), libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI) => now.wall.0,
        (Some(now), CLOCK_MONOTONIC | CLOCK_MONOTONIC_COARSE | CLOCK_MONOTONIC_RAW | CLOCK_BOOTTIME) => {
            now.monotonic.as_nanos().try_into().unwrap_or(i64::MAX)
        }
        (clocks, _) => {
            // The replay of a recording has real clocks, and reports that the node reads them.
            if clocks.is_none() {
                STATE.with(count_reading);
            }
            // SAFETY: the caller keeps the contract of libc's function.
            return unsafe { real_clock_gettime(clock, to) };
        }
    };
    STATE.with(count_reading);
    // SAFETY: the caller passes a writable `timespec`.
    unsafe { to.write(libc::timespec { tv_sec: nanos.div_euclid(NANOS), tv_nsec: nanos.rem_euclid(NANOS) }) };
    0
}

/// Counts a reading of the clocks.
fn count_reading(state: &SeedingState) {
    #[cfg(feature = "tokio-node")]
    if crate::tokio_node::executor::is_scheduling() {
        return;
    }
    state.clock_readings.update(|readings| readings + 1);
}

/// Tokio binds or connects a socket before it notices that it has no driver. So a simulated node would reach the real
/// network, or get an ordinary error that its library may ignore.
#[cfg(feature = "tokio-node")]
unsafe extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    // SAFETY: the system call takes no pointer, and every thread has its `errno`.
    unsafe {
        if STATE.with(|state| state.clocks.get().is_some()) && crate::tokio_node::refusals::refuses_socket() {
            *libc::__errno_location() = libc::EACCES;
            return -1;
        }
        real_syscall(libc::SYS_socket, [domain as usize, kind as usize, protocol as usize, 0, 0, 0]) as c_int
    }
}

/// Prefers libc's function, which needs no system call. A static program does not have it any more.
unsafe fn real_clock_gettime(clock: libc::clockid_t, to: *mut libc::timespec) -> c_int {
    type Function = unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> c_int;
    static REAL: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
    // SAFETY: the symbol has this type, and the caller keeps its contract.
    unsafe {
        if REAL.load(Relaxed).is_null() && !cfg!(target_feature = "crt-static") {
            REAL.store(libc::dlsym(libc::RTLD_NEXT, c"clock_gettime".as_ptr()), Relaxed);
        }
        match mem::transmute::<*mut c_void, Option<Function>>(REAL.load(Relaxed)) {
            Some(real) => real(clock, to),
            None => real_syscall(libc::SYS_clock_gettime, [clock as usize, to as usize, 0, 0, 0, 0]) as c_int,
        }
    }
}

unsafe fn real_syscall(number: c_long, [a, b, c, d, e, f]: [usize; 6]) -> c_long {
    let result: c_long;
    // SAFETY: the caller keeps the contract of the system call, and every thread has its `errno`.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!("syscall", inlateout("rax") number => result, in("rdi") a, in("rsi") b, in("rdx") c,
            in("r10") d, in("r8") e, in("r9") f, out("rcx") _, out("r11") _);
        #[cfg(target_arch = "aarch64")]
        asm!("svc 0", in("x8") number, inlateout("x0") a => result, in("x1") b, in("x2") c,
            in("x3") d, in("x4") e, in("x5") f);
        if (-4095..0).contains(&result) {
            *libc::__errno_location() = -result as c_int;
            return -1;
        }
    }
    result
}

/// Defines weak symbols, because the model of Linux has the same names, and a program with both must still link.
///
/// Fat LTO puts both into one object, where a second definition is an error even if it is weak. It joins crates in the
/// order of their names, so the mark of `seedfast-kernel` precedes this code.
macro_rules! export {
    ($jump:literal: $($name:ident)*) => {$(
        global_asm!(
            ".ifndef .Lseedfast_kernel_names",
            ".pushsection .text",
            ".balign 16",
            concat!(".weak ", stringify!($name)),
            concat!(".type ", stringify!($name), ", %function"),
            concat!(stringify!($name), ": ", $jump, " {}"),
            ".popsection",
            ".endif",
            sym $name,
        );
    )*};
}

#[cfg(target_arch = "x86_64")]
export!("jmp": getrandom syscall clock_gettime);
#[cfg(target_arch = "aarch64")]
export!("b": getrandom syscall clock_gettime);
#[cfg(all(feature = "tokio-node", target_arch = "x86_64"))]
export!("jmp": socket);
#[cfg(all(feature = "tokio-node", target_arch = "aarch64"))]
export!("b": socket);

//! The feature `seeded-std`: a thread on which the randomness and the clocks of libc follow the seed.
//!
//! This program defines `getrandom`, `syscall` and `clock_gettime`. They return simulated values only on a
//! [`SeededThread`], which runs one scene and nothing else. So `serve`, the watchdog and all other threads get real
//! values, and no thread-local generator, such as that of `rand`, carries its state out of a run or into one.
#![expect(unsafe_code, reason = "functions of libc are replaced")]
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "this is what makes them deterministic"
)]

use libc::{c_int, c_long, c_uint, c_void};
use seedfast_boundary::Now;
use seedfast_boundary::random::Random;
use seedfast_sim::CarriedPanic;
use seedfast_typed::STACK_BYTES;
use std::arch::{asm, global_asm};
use std::cell::Cell;
use std::hash::RandomState;
use std::io::Write;
use std::sync::Once;
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::SystemTime;
use std::{mem, ptr};

const NANOS: i64 = 1_000_000_000;

// None has a destructor, so they can be read at any time, also by an allocator.
thread_local! {
    /// What the clocks read; `None` on all other threads.
    static CLOCKS: Cell<Option<Now>> = const { Cell::new(None) };
    static SEED: Cell<u64> = const { Cell::new(0) };
    static HASH_KEYS: Cell<*mut [u64; 2]> = const { Cell::new(ptr::null_mut()) };
    static SAVED_KEYS: Cell<Option<[u64; 2]>> = const { Cell::new(None) };
}

/// Saves the keys of the next hash map, before code that only a replay runs. Its maps would change the order of the
/// later ones of the turn.
pub(super) fn save_hash_keys() {
    if !HASH_KEYS.get().is_null() {
        // SAFETY: these are two integers in a `Cell` of this thread.
        SAVED_KEYS.set(Some(unsafe { HASH_KEYS.get().read_unaligned() }));
    }
}

pub(super) fn restore_hash_keys() {
    if let Some(keys) = SAVED_KEYS.take() {
        // SAFETY: they were read from this place.
        unsafe { HASH_KEYS.get().write_unaligned(keys) };
    }
}

/// Sets the randomness and the time from now on, if this is a seeded thread.
pub(super) fn reseed(seed: u64, now: Now) {
    if CLOCKS.get().is_none() {
        return;
    }
    let mut random = Random::from_seed(seed);
    CLOCKS.set(Some(now));
    SEED.set(random.next());
    if !HASH_KEYS.get().is_null() {
        // SAFETY: these are two integers in a `Cell` of this thread.
        unsafe { HASH_KEYS.get().write_unaligned([random.next(), random.next()]) };
    }
}

/// Work whose owner waits until it is done.
struct LentWork(&'static mut dyn FnMut());

// SAFETY: the two threads never run at once, so they cannot race for what the work refers to.
unsafe impl Send for LentWork {}

pub(super) struct SeededThread {
    /// `None` ends the thread.
    work: Sender<Option<LentWork>>,
    results: Receiver<Option<CarriedPanic>>,
    handle: Option<JoinHandle<()>>,
    is_working: Cell<bool>,
}

impl SeededThread {
    pub(super) fn start() -> Result<Option<Self>, String> {
        let (work, lent) = channel();
        let (done, results) = channel();
        let thread = thread::Builder::new().name("seeded run".to_owned()).stack_size(STACK_BYTES);
        let handle = thread.spawn(move || {
            CLOCKS.set(Some(Now::default()));
            warn_if_overridden();
            find_hash_keys();
            while let Ok(Some(LentWork(work))) = lent.recv() {
                let _ = done.send(CarriedPanic::of(work));
            }
        });
        let handle =
            handle.map_err(|why| format!("its thread cannot be started ({why}): use fewer --jobs"))?;
        Ok(Some(SeededThread { work, results, handle: Some(handle), is_working: Cell::new(false) }))
    }

    /// Runs `work` on the thread, which may be this one already.
    pub(super) fn run(&self, work: &mut dyn FnMut()) {
        if self.is_working.replace(true) {
            return work();
        }
        // SAFETY: this function returns only after the work has.
        let work = unsafe { mem::transmute::<&mut dyn FnMut(), &'static mut dyn FnMut()>(work) };
        self.work.send(Some(LentWork(work))).expect("the thread ends only when it is dropped");
        let panic = self.results.recv().expect("the thread catches panics");
        self.is_working.set(false);
        if let Some(panic) = panic {
            panic.resume();
        }
    }
}

impl Drop for SeededThread {
    /// Waits for the destructors of the thread-locals. A node may share an `Rc` with one, as with `ThreadRng`.
    fn drop(&mut self) {
        let _ = self.work.send(None);
        let _ = self.handle.take().map(JoinHandle::join);
    }
}

fn warn_if_overridden() {
    static CHECK: Once = Once::new();
    CHECK.call_once(|| {
        if SystemTime::now() != SystemTime::UNIX_EPOCH {
            let _ = writeln!(
                std::io::stderr(),
                "note: the feature `seeded-std` has no effect, because other code in this program defines `clock_gettime`, as seedfast-host does: test the protocol in a program of its own"
            );
        }
    });
}

/// Finds the keys of `RandomState` among the thread-locals, by their value.
///
/// The standard library draws them once for a thread, and adds 1 for each new map. Unless each turn replaces them, a
/// map that only a report creates would change the order of all later ones. If a later standard library stores them
/// differently, they are not found, and still follow from the seed.
fn find_hash_keys() {
    unsafe extern "C" fn search(module: *mut libc::dl_phdr_info, _: usize, keys: *mut c_void) -> c_int {
        // SAFETY: libc passes a loaded module, whose thread-locals have the size that its header gives.
        unsafe {
            let module = &*module;
            let headers = std::slice::from_raw_parts(module.dlpi_phdr, module.dlpi_phnum.into());
            if let Some(header) = headers.iter().find(|header| header.p_type == libc::PT_TLS)
                && !module.dlpi_tls_data.is_null()
            {
                HASH_KEYS.set(libc::memmem(module.dlpi_tls_data, header.p_memsz as usize, keys, 16).cast());
            }
        }
        c_int::from(!HASH_KEYS.get().is_null())
    }
    let mut random = Random::from_seed(SEED.get());
    let mut keys = [random.next().wrapping_add(1), random.next()];
    std::hint::black_box(RandomState::new());
    // SAFETY: `search` reads the 16 bytes of `keys`.
    unsafe { libc::dl_iterate_phdr(Some(search), keys.as_mut_ptr().cast()) };
}

unsafe extern "C" fn getrandom(to: *mut u8, length: usize, flags: c_uint) -> c_long {
    // The crate getrandom probes with a length of 0, once in a process. That must not move the stream.
    if CLOCKS.get().is_none() || length == 0 {
        // SAFETY: the caller keeps the contract of the system call.
        return unsafe { real_syscall(libc::SYS_getrandom, [to as usize, length, flags as usize, 0, 0, 0]) };
    }
    let mut random = Random::from_seed(SEED.get());
    for at in (0..length).step_by(8) {
        // SAFETY: the caller passes `length` writable bytes.
        unsafe { to.add(at).copy_from(random.next().to_ne_bytes().as_ptr(), (length - at).min(8)) };
    }
    SEED.set(random.next());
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
    let nanos = match (CLOCKS.get(), clock) {
        (Some(now), libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_TAI) => now.wall.0,
        (Some(now), CLOCK_MONOTONIC | CLOCK_MONOTONIC_COARSE | CLOCK_MONOTONIC_RAW | CLOCK_BOOTTIME) => {
            now.monotonic.as_nanos().try_into().unwrap_or(i64::MAX)
        }
        // SAFETY: the caller keeps the contract of libc's function.
        _ => return unsafe { real_clock_gettime(clock, to) },
    };
    // SAFETY: the caller passes a writable `timespec`.
    unsafe { to.write(libc::timespec { tv_sec: nanos.div_euclid(NANOS), tv_nsec: nanos.rem_euclid(NANOS) }) };
    0
}

/// Tokio binds or connects a socket before it notices that it has no driver. So a simulated node would reach the real
/// network, or get an ordinary error that its library may ignore.
#[cfg(feature = "tokio-node")]
unsafe extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    // SAFETY: the system call takes no pointer, and every thread has its `errno`.
    unsafe {
        if CLOCKS.get().is_some() && crate::tokio_node::refusals::refuses_socket() {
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

/// Defines weak symbols. Cargo may unify this feature into a program in which the model of Linux has the same names,
/// and that program must still link.
macro_rules! export {
    ($jump:literal: $($name:ident)*) => {$(
        global_asm!(
            ".pushsection .text",
            ".balign 16",
            concat!(".weak ", stringify!($name)),
            concat!(".type ", stringify!($name), ", %function"),
            concat!(stringify!($name), ": ", $jump, " {}"),
            ".popsection",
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

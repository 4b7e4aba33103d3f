//! State of libc that has to belong to one program: handlers of `exit`, generators, buffers.
//!
//! All nodes share the statics of libc, but not those of this crate, so the state is kept here.
#![expect(unsafe_code, reason = "functions of libc are replaced")]

use crate::platform::addresses::PAGE;
use crate::platform::function::sys_names::{names, real, simulate, vdso, with_errno};
use crate::platform::function::sys_start::{PendingDestructor, destroy_thread_locals};
use crate::platform::function::sys_thread::{Destructor, current};
use std::borrow::Cow;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr;

unsafe extern "C" {
    static stdout: *mut libc::FILE;
    fn initstate_r(seed: u32, table: *mut [u32; 32], length: usize, state: *mut [usize; 6]) -> c_int;
    fn random_r(state: *mut [usize; 6], to: *mut i32) -> c_int;
}

static mut EXIT_HANDLERS: *mut PendingDestructor = ptr::null_mut();
/// glibc's `struct random_data`, which is zero until it is seeded, and its table.
static mut GENERATOR: ([usize; 6], [u32; 32]) = ([0; 6], [0; 32]);
static mut TOKENS: *mut c_char = ptr::null_mut();

names! {
    __cxa_atexit(_, [handler, value, ..]) => {
        let handler = std::mem::transmute::<usize, Destructor>(handler);
        PendingDestructor::push(&raw mut EXIT_HANDLERS, handler, value as *mut c_void);
        0
    };
    exit(fiber, [status, ..]) => {
        destroy_thread_locals();
        PendingDestructor::run_all(&raw mut EXIT_HANDLERS);
        simulate(fiber, libc::SYS_exit_group, &[status])
    };

    srand(_, [seed, ..]) => seed_generator(seed as u32);
    srandom(_, [seed, ..]) => seed_generator(seed as u32);
    rand(_, _) => generate();
    random(_, _) => generate();
    strtok(_, [text, delimiters, ..]) =>
        libc::strtok_r(text as *mut c_char, delimiters as *const c_char, &raw mut TOKENS) as i64;

    // glibc would repeat these on the threads of all nodes, and wait for them.
    setuid(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setuid, &ids));
    setgid(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setgid, &ids));
    seteuid(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setuid, &ids));
    setegid(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setgid, &ids));
    setreuid(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setreuid, &ids));
    setregid(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setregid, &ids));
    setresuid(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setresuid, &ids));
    setresgid(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setresgid, &ids));
    setgroups(fiber, ids) => with_errno(simulate(fiber, libc::SYS_setgroups, &ids));
}

unsafe fn seed_generator(seed: u32) -> i64 {
    // SAFETY: only one thread of a node runs at a time. The table has the length of glibc's own.
    unsafe { initstate_r(seed, &raw mut GENERATOR.1, size_of::<[u32; 32]>(), &raw mut GENERATOR.0).into() }
}

unsafe fn generate() -> i64 {
    let mut value = 0;
    // SAFETY: only one thread of a node runs at a time, and the generator is seeded first.
    unsafe {
        if GENERATOR.0[0] == 0 {
            seed_generator(1);
        }
        random_r(&raw mut GENERATOR.0, &mut value);
    }
    value.into()
}

/// Returns the sentence for a glibc that lacks a property which the parent module lists.
pub(crate) fn unsupported_glibc(difference: &str) -> String {
    format!(
        "Seedfast cannot run programs with glibc {}, because {difference}: use a newer Seedfast, or a container with \
         glibc 2.36 to 2.43",
        glibc_version()
    )
}

fn glibc_version() -> Cow<'static, str> {
    // SAFETY: the string is a constant.
    unsafe { CStr::from_ptr(libc::gnu_get_libc_version()) }.to_string_lossy()
}

/// Makes the libc of a job pass on at once what a program prints, and use system calls, which are trapped, instead of
/// the vDSO.
///
/// # Safety
/// The caller must be the only thread of the process.
pub(crate) unsafe fn prepare() -> Result<(), String> {
    // SAFETY: this is the caller's promise. No random byte is requested.
    unsafe {
        libc::setvbuf(stdout, ptr::null_mut(), libc::_IONBF, 0);
        // Older versions have no such table. They use the vDSO only for clocks, and such a reading is refused.
        if bypass_vdso() == 0 && vdso() != 0 && &*glibc_version() >= "2.31" {
            return Err(unsupported_glibc("its calls of the vDSO cannot be redirected"));
        }
        if !reports_unset_stack() {
            return Err(unsupported_glibc("the attributes of its threads are unknown"));
        }
        // glibc maps memory at a thread's first call, which later would exist in one process of the job only.
        libc::getrandom(ptr::null_mut(), 0, libc::GRND_NONBLOCK);
    }
    Ok(())
}

/// Whether attributes that have only a length report a stack that ends at 0, as `pthread_create` expects here.
fn reports_unset_stack() -> bool {
    let mut stack = ptr::null_mut();
    let mut length = 0;
    // SAFETY: the attributes are initialised first, and own no memory.
    unsafe {
        let mut attributes = std::mem::zeroed();
        libc::pthread_attr_init(&mut attributes);
        libc::pthread_attr_setstacksize(&mut attributes, 1 << 20);
        libc::pthread_attr_getstack(&attributes, &mut stack, &mut length);
    }
    stack.addr().wrapping_add(length) == 0
}

/// Replaces the loader's pointers to the functions of the vDSO that show the real machine, and returns their number.
///
/// # Safety
/// As for [`prepare`].
unsafe fn bypass_vdso() -> usize {
    /// Asks `dladdr1` for the entry of the symbol table.
    const RTLD_DL_SYMENT: c_int = 1;
    let mut replaced = 0;
    // SAFETY: only words of the loader's table are changed that point to a known function of the vDSO.
    unsafe {
        let table = libc::dlsym(libc::RTLD_DEFAULT, c"_rtld_global_ro".as_ptr());
        let mut info = std::mem::zeroed();
        let mut symbol = ptr::null_mut();
        if libc::dladdr1(table, &mut info, &mut symbol, RTLD_DL_SYMENT) == 0 || symbol.is_null() {
            return 0;
        }
        let words = (*symbol.cast::<libc::Elf64_Sym>()).st_size as usize / size_of::<usize>();
        for word in (0..words).map(|index| table.cast::<*mut c_void>().add(index)) {
            let is_symbol = libc::dladdr(*word, &mut info) != 0 && info.dli_saddr == *word;
            if !is_symbol || info.dli_sname.is_null() || info.dli_fbase.addr() != vdso() {
                continue;
            }
            let name = CStr::from_ptr(info.dli_sname).to_bytes();
            let replacement = match name.strip_prefix(b"__vdso_").unwrap_or(name) {
                // At each call, glibc takes null for a kernel without the function.
                b"clock_gettime" | b"clock_getres" | b"gettimeofday" | b"time" | b"getcpu" => ptr::null_mut(),
                // This one it tests only when it starts.
                b"getrandom" => getrandom_by_call as *mut c_void,
                _ => continue,
            };
            let page = word.map_addr(|address| address / PAGE * PAGE).cast();
            if libc::mprotect(page, PAGE, libc::PROT_READ | libc::PROT_WRITE) == 0 {
                *word = replacement;
                replaced += 1;
            }
        }
    }
    replaced
}

/// Stands in for the vDSO's `getrandom`. The call comes from the code of libc, so that the thread is not preempted.
///
/// # Safety
/// The contract is that of the system call.
unsafe extern "C" fn getrandom_by_call(to: usize, length: usize, flags: u32) -> i64 {
    // SAFETY: this is the caller's promise.
    unsafe {
        match real!(syscall)(libc::SYS_getrandom as usize, to, length, flags as usize, 0, 0) {
            -1 => (-*libc::__errno_location()).into(),
            count => count,
        }
    }
}

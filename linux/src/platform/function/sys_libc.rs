//! State of libc that has to belong to one program: handlers of `exit`, generators, buffers.
//!
//! All nodes share the statics of libc, but not those of this crate, so the state is kept here.
#![expect(unsafe_code, reason = "functions of libc are replaced")]

use crate::platform::function::sys_names::{names, real, simulate, vdso, with_errno};
use crate::platform::function::sys_start::{PendingDestructor, destroy_thread_locals};
use crate::platform::function::sys_thread::{Destructor, current};
use crate::platform::sys_space::PAGE;
use std::ffi::{c_char, c_int, c_void};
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

/// Makes the libc of a job pass on at once what a program prints, and read clocks with system calls, which are trapped.
///
/// # Safety
/// The caller must be the only thread of the process.
pub(crate) unsafe fn prepare() {
    /// Asks `dladdr1` for the entry of the symbol table.
    const RTLD_DL_SYMENT: c_int = 1;
    // SAFETY: only words of the loader's table are changed that point to a function of the vDSO, and glibc takes null
    // there for a kernel without that function.
    unsafe {
        libc::setvbuf(stdout, ptr::null_mut(), libc::_IONBF, 0);
        let table = libc::dlsym(libc::RTLD_DEFAULT, c"_rtld_global_ro".as_ptr());
        let (mut info, mut symbol) = (std::mem::zeroed(), ptr::null_mut());
        // Without the table, a reading through the vDSO is still noticed and refused.
        if libc::dladdr1(table, &mut info, &mut symbol, RTLD_DL_SYMENT) == 0 || symbol.is_null() {
            return;
        }
        let words = (*symbol.cast::<libc::Elf64_Sym>()).st_size as usize / size_of::<usize>();
        for word in (0..words).map(|index| table.cast::<*mut c_void>().add(index)) {
            let is_function =
                libc::dladdr(*word, &mut info) != 0 && info.dli_saddr == *word && info.dli_fbase != *word;
            let page = word.map_addr(|address| address / PAGE * PAGE).cast();
            if is_function
                && info.dli_fbase.addr() == vdso()
                && libc::mprotect(page, PAGE, libc::PROT_READ | libc::PROT_WRITE) == 0
            {
                *word = ptr::null_mut();
            }
        }
    }
}

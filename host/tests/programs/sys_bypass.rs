//! Code that passes the names of libc by, or that only C would write.
#![expect(unsafe_code, reason = "these programs use instructions and functions of C")]

use super::*;
use std::ptr::null_mut;

/// Loops forever. The optimiser would give some instructions of a loop in Rust no line.
pub(crate) fn spin() {
    // SAFETY: the loop touches nothing.
    unsafe { std::arch::asm!("2: jmp 2b") };
}

#[test]
fn inline_system_calls_and_the_cycle_counter_are_simulated() {
    fn main() {
        let mut random = 0u64;
        // SAFETY: the call writes eight bytes to the variable.
        let cycles = unsafe {
            std::arch::asm!("syscall", inout("rax") libc::SYS_getrandom => _, in("rdi") &raw mut random, in("rsi") 8,
                in("rdx") 0, out("rcx") _, out("r11") _);
            std::arch::x86_64::_rdtsc()
        };
        println!("{random} {}", cycles / MILLI);
    }
    let cluster = calm().clients("a", 1, main);
    let [first, again, other] = [1, 1, 2].map(|seed| run(&cluster, seed).printed().concat());
    assert!(first == again && first != other && first.ends_with(" 100"), "{first}, {again}, {other}");
}

#[test]
fn a_condition_variable_of_c_waits_in_simulated_time() {
    let ran = alone(|| {
        let (mut mutex, mut condition) = (libc::PTHREAD_MUTEX_INITIALIZER, libc::PTHREAD_COND_INITIALIZER);
        let start = std::time::Instant::now();
        // SAFETY: both are initialised, and the mutex is locked for the wait.
        let result = unsafe {
            let deadline = libc::timespec { tv_sec: libc::time(null_mut()) + 50, tv_nsec: 0 };
            libc::pthread_mutex_lock(&mut mutex);
            libc::pthread_cond_timedwait(&mut condition, &mut mutex, &deadline)
        };
        println!("{} {}", result == libc::ETIMEDOUT, start.elapsed().as_secs());
    });
    assert_eq!(ran.printed(), ["true 49"]);
}

#[test]
fn the_real_clock_is_reported_with_its_line_and_exit_code_3() {
    // SAFETY: the vDSO is always loaded, and its function has this type.
    let read: extern "C" fn(i32, &mut [i64; 2]) -> i32 = unsafe {
        let vdso = libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
        std::mem::transmute(libc::dlsym(vdso, c"__vdso_clock_gettime".as_ptr()))
    };
    let (main, line) = (move || assert_eq!(read(libc::CLOCK_REALTIME, &mut [0; 2]), 0), line!());
    let cluster = &*Box::leak(Box::new(calm().clients("a", 1, main)));
    let (code, text) = command_line(cluster, &["replay", "cluster", "1"]);
    // If the machine's clock does not use the cycle counter, libc makes a system call, which is simulated.
    let source = std::fs::read_to_string("/sys/devices/system/clocksource/clocksource0/current_clocksource");
    if code != 0 || source.is_ok_and(|source| source == "tsc\n") {
        assert!(code == 3 && text.contains(&format!("sys_bypass.rs:{line}")), "{code} {text}");
    }
}

#[test]
fn a_server_that_handles_sigterm_and_does_not_exit_is_killed() {
    extern "C" fn handler(signal: i32) {
        println!("handled {signal}");
    }
    fn main() {
        // SAFETY: the handler has the right type.
        unsafe { libc::signal(libc::SIGTERM, handler as *const () as usize) };
        sleep(60_000);
    }
    let terminate = to_program(seedfast_sim::ProgramFault::Terminate);
    let ran = run_with(&calm().programs("a", 1, main), 1, &[(500, terminate)]);
    assert_eq!(ran.lines[2..], ["handled 15", "[seedfast] killed by SIGKILL", "[seedfast] started"]);
}

#[test]
fn a_blocked_signal_is_read_from_a_signalfd() {
    let ran = alone(|| {
        // SAFETY: all zeros are valid for both structures, and the read is as long as its buffer.
        let info = unsafe {
            let (mut set, mut info) = std::mem::zeroed::<(libc::sigset_t, libc::signalfd_siginfo)>();
            libc::sigaddset(&mut set, libc::SIGUSR1);
            libc::sigprocmask(libc::SIG_BLOCK, &set, null_mut());
            let descriptor = libc::signalfd(-1, &set, 0);
            libc::kill(libc::getpid(), libc::SIGUSR1);
            libc::read(descriptor, (&raw mut info).cast(), size_of_val(&info));
            info
        };
        println!("{}", info.ssi_signo);
    });
    assert_eq!(ran.printed(), [libc::SIGUSR1.to_string()]);
}

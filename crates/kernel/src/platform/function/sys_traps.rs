//! Traps for what passes the names of libc by: inline system calls, libc's own calls, and the cycle counter.
//!
//! The traps are set in every run. A trapped call reaches the same simulated kernel as any other, a few microseconds
//! later. Source: `prctl(2)`, `PR_SET_SYSCALL_USER_DISPATCH` and `PR_SET_TSC`.
#![expect(unsafe_code, reason = "signal handlers change the registers of the interrupted code")]

use crate::platform::function::sys_patch::COUNTDOWNS;
use crate::platform::function::sys_spin;
use crate::platform::function::sys_thread::{Fiber, NodeShared, call, current, raw_call};
use crate::platform::sys_node::job_control;
use crate::platform::{SystemCall, pseudo};
use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RCX, REG_RDI, REG_RDX, REG_RIP, REG_RSI};
use std::arch::{asm, naked_asm};
use std::ffi::{c_int, c_void};
use std::mem::offset_of;
use std::ptr;
use std::time::Duration;

/// The processor time between two ticks of the watchdog.
pub(crate) const TICK: Duration = Duration::from_millis(4);
/// For each tick that a thread computes, the watchdog searches it for a cycle of this many more instructions.
pub(crate) const STEPS_PER_TICK: u32 = 32;
/// Under a debugger, which stops at each step, the search begins only after this many ticks.
const DEBUGGED_TICKS: u32 = 512;
const PR_SET_SYSCALL_USER_DISPATCH: usize = 59;
const HWCAP2_FSGSBASE: u64 = 2;
/// An upper bound of the length of the vDSO, the code that Linux maps into each process.
const VDSO: usize = 4 * 4096;

/// What to do on a machine that lacks something. Emulators of single programs report the kernel version of their host, so
/// a newer one does not help there.
pub(crate) const NEEDS_A_KERNEL: &str = "use Linux 5.11 or newer that runs on x86-64 itself, or in a virtual machine that \
     emulates it (qemu-system-x86_64); an amd64 container under gVisor, QEMU's user mode or Rosetta has no such kernel";

pub(crate) type SignalHandler = unsafe extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void);

/// Sets the traps for the calling thread. System calls are trapped while `selector` is 1.
///
/// # Safety
/// `selector` must stay valid, and be 1 only while a simulated thread runs.
pub(crate) unsafe fn install(selector: *mut u8) -> Result<(), String> {
    // SAFETY: all structures are complete, and the stack for signals is never freed.
    unsafe {
        if libc::getauxval(libc::AT_HWCAP2) & HWCAP2_FSGSBASE == 0 {
            return Err(format!("this machine does not offer the instruction `wrfsbase`: {NEEDS_A_KERNEL}"));
        }
        // A thread that has overflowed its stack needs another one for the handler.
        let stack = vec![0u8; 1 << 20].leak();
        let stack = libc::stack_t { ss_sp: stack.as_mut_ptr().cast(), ss_flags: 0, ss_size: stack.len() };
        libc::sigaltstack(&stack, ptr::null_mut());
        for signal in [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE] {
            handle(signal, on_fault, libc::SA_ONSTACK);
        }
        handle(libc::SIGVTALRM, on_tick, libc::SA_RESTART);
        handle(libc::SIGILL, on_patch, 0);
        handle(libc::SIGTRAP, on_debug_trap, 0);
        handle(libc::SIGSYS, on_system_call, 0);
        arm(selector)
    }
}

/// Sets the traps that a fork does not inherit.
///
/// # Safety
/// As for [`install`], which must have run in this process or in one that it was forked from.
pub(crate) unsafe fn arm(selector: *mut u8) -> Result<(), String> {
    // SAFETY: all structures are complete.
    unsafe {
        // Handlers return through a system call in libc, which must not be trapped. Unwinders recognise that code, so
        // it cannot be replaced. The third word of the kernel's `sigaction` is its address.
        let mut action = [0usize; 4];
        raw_call(libc::SYS_rt_sigaction, [libc::SIGSYS as usize, 0, action.as_mut_ptr() as usize, 8, 0, 0]);
        if !(*(action[2] as *const [u8; 15])).windows(2).any(|code| code == [0x0f, 0x05]) {
            return Err(super::sys_libc::unsupported_glibc(
                "its handlers of signals return in an unknown way",
            ));
        }
        let dispatch = [PR_SET_SYSCALL_USER_DISPATCH, 1, action[2], 16, selector as usize, 0];
        if raw_call(libc::SYS_prctl, dispatch) != 0 || !trap_cycle_counter(true) {
            return Err(format!(
                "`prctl` cannot trap system calls or the cycle counter: allow it in the system call filter if there is one, and {NEEDS_A_KERNEL}"
            ));
        }
        let tick = libc::timeval { tv_sec: 0, tv_usec: TICK.as_micros() as i64 };
        let timer = libc::itimerval { it_interval: tick, it_value: tick };
        raw_call(libc::SYS_setitimer, [libc::ITIMER_VIRTUAL as usize, &raw const timer as usize, 0, 0, 0, 0]);
    }
    Ok(())
}

pub(crate) unsafe fn handle(signal: c_int, handler: SignalHandler, flags: c_int) {
    // SAFETY: zeros are a valid action. The signal stays unblocked, because a handler may be suspended for long.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        (action.sa_sigaction, action.sa_flags) =
            (handler as usize, libc::SA_SIGINFO | libc::SA_NODEFER | flags);
        libc::sigaction(signal, &action, ptr::null_mut());
    }
}

fn trap_cycle_counter(is_trapped: bool) -> bool {
    let mode = if is_trapped { libc::PR_TSC_SIGSEGV } else { libc::PR_TSC_ENABLE };
    // SAFETY: the call takes no memory.
    unsafe { raw_call(libc::SYS_prctl, [libc::PR_SET_TSC as usize, mode as usize, 0, 0, 0, 0]) == 0 }
}

/// Reports an event after which the thread is not resumed.
unsafe fn stop(fiber: *mut Fiber, number: i64, argument: usize) {
    // SAFETY: the caller passes the current fiber.
    unsafe { call(fiber, SystemCall { may_be_preempted: false, ..SystemCall::new(number, &[argument]) }) };
}

unsafe extern "C" fn on_system_call(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: Linux passes the interrupted context, and calls are trapped only on simulated threads.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs;
        let value = |register: c_int| registers[register as usize] as usize;
        let trapped = SystemCall {
            number: value(REG_RAX) as i64,
            arguments: [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9].map(value),
            // libc may hold a lock that all nodes share, and a crash would leave it locked.
            may_be_preempted: (*(*current()).control).layout.contains(value(REG_RIP)),
        };
        (*current()).trapped_stack = value(libc::REG_RSP);
        registers[REG_RAX as usize] = call(current(), trapped);
        // The child of `posix_spawn` continues on a stack of its own.
        if trapped.number == libc::SYS_clone && registers[REG_RAX as usize] == 0 && trapped.arguments[1] != 0
        {
            registers[libc::REG_RSP as usize] = trapped.arguments[1] as i64;
        }
    }
}

unsafe extern "C" fn on_tick(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    let fiber = current();
    if fiber.is_null() {
        return;
    }
    // SAFETY: the control block is never freed. A thread that is in glibc's allocator holds its lock, so it continues.
    unsafe {
        let (control, watch) = ((*fiber).control, &raw mut (*fiber).watch);
        let machine = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext;
        (*watch).since_call += 1;
        (*watch).since_resumed += 1;
        let (ticks, patches) = ((*watch).since_resumed, &(*control).patches);
        // A trampoline has no unwind information, so the place would be unknown.
        if (*control).selector == 0 || patches.is_trampoline(machine.gregs[REG_RIP as usize] as usize) {
            return;
        }
        let first_search = if patches.is_debugged { DEBUGGED_TICKS } else { 2 };
        if (*watch).since_call >= (*control).status.tick_limit() && ticks > 1 {
            // A backtrace takes each address for a return address, and looks up the byte before it.
            machine.gregs[REG_RIP as usize] += 1;
            stop(fiber, pseudo::SPIN, 0);
        } else if ticks >= first_search && ticks.is_power_of_two() && !COUNTDOWNS.get().is_null() {
            sys_spin::begin(fiber, machine, ticks * STEPS_PER_TICK);
        }
    }
}

unsafe extern "C" fn on_debug_trap(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    let fiber = current();
    // SAFETY: Linux passes the interrupted context.
    unsafe {
        if (*info).si_code == libc::TRAP_TRACE && !fiber.is_null() {
            sys_spin::step(fiber, &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext);
        } else {
            // `int3` is reported with the address behind it.
            (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs[REG_RIP as usize] -= 1;
            on_patch(signal, info, context);
        }
    }
}

unsafe extern "C" fn on_patch(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    let fiber = current();
    // SAFETY: Linux passes the interrupted context, and the control block is never freed.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs;
        let control = if fiber.is_null() { job_control() } else { Some((*fiber).control) };
        let is_patch = control.is_some_and(|control| {
            (*control)
                .patches
                .intercept(if (*control).selector == 1 { fiber } else { ptr::null_mut() }, registers)
        });
        if !is_patch {
            on_fault(signal, info, context);
        }
    }
}

unsafe extern "C" fn on_fault(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    let fiber = current();
    // SAFETY: Linux passes the interrupted context. It reports a forbidden instruction, which is readable, with the
    // code `SI_KERNEL`.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs;
        let instruction = registers[REG_RIP as usize] as usize;
        if let Some(recovery) = crate::platform::sys_memory::recovery_from(instruction) {
            registers[REG_RIP as usize] = recovery as i64;
            return;
        }
        let is_forbidden = signal == libc::SIGSEGV && (*info).si_code == libc::SI_KERNEL;
        let length = match is_forbidden.then(|| *(instruction as *const [u8; 3])) {
            // These are `rdtsc` and `rdtscp`.
            Some([0x0f, 0x31, _]) => 2,
            Some([0x0f, 0x01, 0xf9]) => 3,
            _ if fiber.is_null() => {
                // The simulator itself has crashed. The instruction is executed again, and ends the job.
                libc::signal(signal, libc::SIG_DFL);
                return;
            }
            _ => {
                registers[REG_RIP as usize] = (*(*fiber).control).patches.original(instruction) as i64;
                return stop(fiber, pseudo::FAULT, signal as usize);
            }
        };
        let cycles = if fiber.is_null() {
            trap_cycle_counter(false);
            let cycles = std::arch::x86_64::_rdtsc();
            trap_cycle_counter(true);
            cycles
        } else if instruction.wrapping_sub((*(*fiber).control).vdso) < VDSO {
            // The vDSO adds the counter to the real time, which it reads from a page of the real kernel.
            return stop(fiber, pseudo::REAL_CLOCK, 0);
        } else {
            (*(*fiber).control).reads_cycles = true;
            let (low, high): (u64, u64);
            asm!("call {}", sym read_cycles, inout("rcx") fiber => _, out("rax") low, out("rdx") high);
            high << 32 | low
        };
        registers[REG_RAX as usize] = (cycles & 0xffff_ffff) as i64;
        registers[REG_RDX as usize] = (cycles >> 32) as i64;
        if length == 3 {
            registers[REG_RCX as usize] = 0;
        }
        registers[REG_RIP as usize] += length;
    }
}

/// Does what `rdtsc` does for the fiber in `rcx`, and changes no other register and no flag.
///
/// The counter is the monotonic clock. Each reading takes time, so that a loop that waits for it ends: 20 to 275 ns, from
/// a linear congruential generator, because sources of jitter entropy test that it varies.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn read_cycles() {
    naked_asm!(
        "pushfq", "mov rcx, [rcx + {shared}]",
        "mov rax, 6364136223846793005", "imul rax, [rcx + {jitter}]", "inc rax", "mov [rcx + {jitter}], rax",
        "shr rax, 56", "add rax, 20", "add rax, [rcx + {monotonic}]", "mov [rcx + {monotonic}], rax",
        "mov rdx, rax", "shr rdx, 32", "mov eax, eax", "popfq", "ret",
        shared = const offset_of!(Fiber, shared),
        jitter = const offset_of!(NodeShared, clock.jitter),
        monotonic = const offset_of!(NodeShared, clock.monotonic),
    )
}

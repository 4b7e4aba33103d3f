//! Runs a thread of an executable, which is a set of saved registers, until its next trap.
//!
//! The handler of a trap never returns. It saves the registers and continues the simulator, which saves `rt_sigreturn`.
#![expect(unsafe_code, reason = "registers are loaded and saved")]

use super::sys_process::{LOCAL_STACK, RealProcess, continue_kernel, suspend_kernel};
use crate::platform::ClockPage;
use crate::platform::addresses::{LOCAL, LOW, MAPPED};
use crate::platform::function::sys_thread::tls_base;
use crate::platform::function::sys_traps::SignalHandler;
use libc::*;
use std::arch::{asm, naked_asm};
use std::mem::offset_of;
use std::ops::{Index, IndexMut, Range};
use std::ptr;

/// The signals of the real machine that stop a thread.
pub(super) const TRAPS: [c_int; 7] = [SIGSYS, SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP, SIGVTALRM];
/// The length of the state of x87, SSE and AVX in the format of `xsave`, and the offsets of its fields.
pub(crate) const VECTOR_STATE: usize = 832;
const CONTROL_STATUS: usize = 24;
const RESERVED: Range<usize> = 416..512;
const HEADER: Range<usize> = 512..576;
/// Where Linux notes the length of the whole state in a signal frame.
const SAVED_LENGTH: usize = 480;
/// The bits of those three components, and those of AVX-512. `cpuid` hides that, but some code uses it without asking.
const COMPONENTS: u8 = 0x07;
const AVX_512: u8 = 0xe0;
/// The length of the state up to the end of AVX-512.
pub(crate) const WIDE_STATE: usize = 2_688;
const DEFAULT_CONTROL_STATUS: u16 = 0x1f80;
/// The code of the `SIGSYS` that stands for a call through [`direct_entry`].
pub(super) const DIRECT: c_int = 0;
/// The flags that a program can change, and those that are always set.
const OWN_FLAGS: usize = 0x20_0cd5;
const FIXED_FLAGS: usize = 0x202;
const TRAP_FLAG: usize = 0x100;
/// The number of general registers, with the instruction pointer and the flags.
pub(crate) const GENERAL_REGISTERS: usize = REG_EFL as usize + 1;
/// The address at which the vDSO finds the clocks.
pub(super) const CLOCK: usize = LOCAL.start + offset_of!(LocalPage, clock);
const OWN: *mut LocalPage = LOCAL.start as _;

/// The registers of a suspended thread. The constants `REG_*` index it.
#[repr(C, align(64))]
#[derive(Clone)]
pub(crate) struct ThreadContext {
    vectors: [u8; WIDE_STATE],
    pub(crate) registers: [usize; GENERAL_REGISTERS],
    pub(crate) tls: usize,
    /// Whether it stands behind a `syscall` whose result it has not received.
    pub(crate) is_in_call: bool,
}

/// What stopped a thread, as in a `siginfo_t`.
#[derive(Clone, Copy)]
pub(super) struct MachineTrap {
    pub(super) signal: c_int,
    pub(super) code: c_int,
    pub(super) address: usize,
}

struct LocalPage {
    selector: u8,
    clock: ClockPage,
    running: *mut ThreadContext,
    trap: MachineTrap,
    simulator_tls: usize,
    /// By signal, the handlers for the traps of the simulator's own code.
    usual_handlers: [Option<SignalHandler>; 32],
}

pub(super) fn selector() -> *mut u8 {
    (LOCAL.start + offset_of!(LocalPage, selector)) as _
}

/// Installs the handlers in this process, from which its forks inherit them.
///
/// # Safety
/// The local memory must be mapped, and `sys_traps` must have installed its handlers.
pub(super) unsafe fn install() {
    // SAFETY: the structures are complete, and the local stack is unused while a thread or the simulator runs.
    unsafe {
        (*OWN).simulator_tls = tls_base();
        let stack = stack_t { ss_sp: LOCAL_STACK.start as _, ss_flags: 0, ss_size: LOCAL_STACK.len() };
        sigaltstack(&stack, ptr::null_mut());
        for signal in TRAPS {
            let mut usual: sigaction = std::mem::zeroed();
            sigaction(signal, ptr::null(), &mut usual);
            (*OWN).usual_handlers[signal as usize] =
                std::mem::transmute::<usize, Option<SignalHandler>>(usual.sa_sigaction);
            crate::platform::function::sys_traps::handle(signal, on_trap, SA_ONSTACK | SA_RESTART);
        }
    }
}

unsafe extern "C" fn on_trap(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: Linux passes the interrupted context. No thread-local variable is used before the simulator's are back.
    unsafe {
        let machine = &(*context.cast::<ucontext_t>()).uc_mcontext;
        let at = machine.gregs[REG_RIP as usize] as usize;
        if signal == SIGVTALRM && !LOW.contains(&at) && !MAPPED.contains(&at) {
            return;
        }
        if let (0, Some(usual)) = ((*OWN).selector, (*OWN).usual_handlers[signal as usize]) {
            return usual(signal, info, context);
        }
        selector().write_volatile(0);
        let thread = &mut *(*OWN).running;
        asm!("rdfsbase {}", "wrfsbase {}", out(reg) thread.tls, in(reg) (*OWN).simulator_tls);
        thread.registers = *machine.gregs.as_ptr().cast();
        let saved = machine.fpregs.cast::<u8>();
        let length = match *saved.add(HEADER.start) & AVX_512 {
            0 => VECTOR_STATE,
            _ => WIDE_STATE.min(*saved.add(SAVED_LENGTH).cast::<u32>() as usize),
        };
        ptr::copy_nonoverlapping(saved, thread.vectors.as_mut_ptr(), length);
        (*OWN).trap = MachineTrap { signal, code: (*info).si_code, address: (*info).si_addr() as usize };
        continue_kernel()
    }
}

/// Does what the trap of a `syscall` does, for a thread that jumps here with the address behind that in `rcx`.
#[unsafe(naked)]
pub(crate) unsafe extern "C" fn direct_entry() -> ! {
    naked_asm!(
        "mov r11, {own}; mov r11, [r11 + {running}]; lea r11, [r11 + {registers}]",
        "mov [r11], r8; mov [r11 + 8], r9; mov [r11 + 16], r10",
        "mov [r11 + 32], r12; mov [r11 + 40], r13; mov [r11 + 48], r14; mov [r11 + 56], r15",
        "mov [r11 + 64], rdi; mov [r11 + 72], rsi; mov [r11 + 80], rbp; mov [r11 + 88], rbx",
        "mov [r11 + 96], rdx; mov [r11 + 104], rax; mov [r11 + 112], rcx; mov [r11 + 120], rsp; mov [r11 + 128], rcx",
        "mov rsp, {stack}; pushfq; pop rax; mov [r11 + 136], rax; mov [r11 + 24], rax",
        "sub r11, {registers}",
        "mov eax, {components}; xor edx, edx; xsave64 [r11]",
        "push {control}; ldmxcsr [rsp]; cld",
        "mov rcx, {own}; mov byte ptr [rcx + {selector}], 0",
        "rdfsbase rax; mov [r11 + {tls}], rax; mov rax, [rcx + {simulator_tls}]; wrfsbase rax",
        "jmp {continue_kernel}",
        own = const LOCAL.start,
        running = const offset_of!(LocalPage, running),
        selector = const offset_of!(LocalPage, selector),
        simulator_tls = const offset_of!(LocalPage, simulator_tls),
        registers = const offset_of!(ThreadContext, registers),
        tls = const offset_of!(ThreadContext, tls),
        stack = const LOCAL_STACK.end,
        components = const COMPONENTS | AVX_512,
        control = const DEFAULT_CONTROL_STATUS,
        continue_kernel = sym continue_kernel,
    )
}

/// Loads all registers. `iretq` takes the last three at once, and does not touch the thread's stack.
#[unsafe(naked)]
unsafe extern "C" fn load_context(context: usize) -> ! {
    naked_asm!(
        "mov rax, [rdi + {tls}]; wrfsbase rax",
        "mov eax, {components}; xor edx, edx; xrstor64 [rdi]",
        "lea rax, [rdi + {registers}]",
        "mov ecx, ss; push rcx; push [rax + 120]; push [rax + 136]; mov ecx, cs; push rcx; push [rax + 128]",
        "mov r8, [rax]; mov r9, [rax + 8]; mov r10, [rax + 16]; mov r11, [rax + 24]",
        "mov r12, [rax + 32]; mov r13, [rax + 40]; mov r14, [rax + 48]; mov r15, [rax + 56]",
        "mov rdi, [rax + 64]; mov rsi, [rax + 72]; mov rbp, [rax + 80]; mov rbx, [rax + 88]",
        "mov rdx, [rax + 96]; mov rcx, [rax + 112]; mov rax, [rax + 104]",
        "iretq",
        tls = const offset_of!(ThreadContext, tls),
        components = const COMPONENTS | AVX_512,
        registers = const offset_of!(ThreadContext, registers),
    )
}

impl ThreadContext {
    /// Returns the registers with which a program begins.
    pub(crate) fn new(instruction: usize, stack: usize) -> Self {
        let mut context = ThreadContext { vectors: [0; _], registers: [0; _], tls: 0, is_in_call: false };
        (context[REG_RIP], context[REG_RSP], context[REG_EFL]) = (instruction, stack, FIXED_FLAGS);
        context.reset_vectors();
        context
    }

    /// Clears the vector registers, and masks all floating-point exceptions.
    pub(crate) fn reset_vectors(&mut self) {
        self.set_vectors([0; _]);
        self.vectors[HEADER.start] &= AVX_512;
        self.vectors[..2].copy_from_slice(&0x037f_u16.to_le_bytes());
        self.vectors[CONTROL_STATUS..][..2].copy_from_slice(&DEFAULT_CONTROL_STATUS.to_le_bytes());
    }

    /// Returns the vector registers without the fields that depend on the processor or on real interrupts.
    pub(crate) fn vectors(&self) -> [u8; VECTOR_STATE] {
        let mut vectors = *self.vectors.first_chunk().expect("it is longer");
        // These locate the last instruction of x87, and list the bits that the control register has.
        vectors[5..CONTROL_STATUS].fill(0);
        vectors[CONTROL_STATUS + 2..CONTROL_STATUS + 8].fill(0);
        vectors[RESERVED.start..HEADER.end].fill(0);
        vectors[HEADER.start] = COMPONENTS;
        vectors
    }

    /// Sets the vector registers from bytes that the program may have changed. Those of AVX-512 stay.
    pub(crate) fn set_vectors(&mut self, vectors: [u8; VECTOR_STATE]) {
        let components = self.vectors[HEADER.start] | COMPONENTS;
        self.vectors[..VECTOR_STATE].copy_from_slice(&vectors);
        // A reserved bit would make `xrstor` fail.
        self.vectors[CONTROL_STATUS + 2..][..2].fill(0);
        self.vectors[HEADER.start] = components;
    }

    /// Runs the thread until its next trap, or for one instruction.
    pub(super) fn run(&mut self, process: &RealProcess, clock: &mut ClockPage, is_step: bool) -> MachineTrap {
        process.enter();
        self[REG_EFL] = self[REG_EFL] & OWN_FLAGS | FIXED_FLAGS | if is_step { TRAP_FLAG } else { 0 };
        self.vectors[HEADER.start] &= COMPONENTS | AVX_512;
        self.vectors[HEADER.start + 1..HEADER.end].copy_from_slice(&[0; 63]);
        // SAFETY: this is the thread's process, whose handler stores the registers again before the call returns.
        unsafe {
            ((*OWN).clock, (*OWN).running) = (*clock, ptr::from_mut(self));
            (*OWN).trap = MachineTrap { signal: SIGSYS, code: DIRECT, address: 0 };
            selector().write_volatile(1);
            suspend_kernel((*OWN).running as usize, load_context);
            self[REG_EFL] &= OWN_FLAGS | FIXED_FLAGS;
            *clock = (*OWN).clock;
            (*OWN).trap
        }
    }
}

impl Index<c_int> for ThreadContext {
    type Output = usize;

    #[inline(always)]
    fn index(&self, register: c_int) -> &usize {
        &self.registers[register as usize]
    }
}

impl IndexMut<c_int> for ThreadContext {
    #[inline(always)]
    fn index_mut(&mut self, register: c_int) -> &mut usize {
        &mut self.registers[register as usize]
    }
}

//! Simulated threads. Each has a stack and thread-local storage of its own, and all run on the one thread of their job.
//!
//! A simulated thread is a coroutine that yields system calls. A switch replaces the stack pointer and the base of the
//! thread-local storage, so that `thread_local!`, `errno` and `pthread_self` behave as on a real thread.
#![expect(unsafe_code, reason = "stacks are switched")]

use crate::platform::function::sys_heap::NodeHeap;
use crate::platform::function::sys_patch::CodePatches;
use crate::platform::function::sys_pthread::KeyTable;
use crate::platform::function::sys_spin::CycleSearch;
use crate::platform::function::sys_start::{self, ThreadEntry};
use crate::platform::function::sys_statics::ExecutableLayout;
use crate::platform::sys_status::JobStatus;
use crate::platform::{ClockPage, SystemCall, pseudo};
use std::arch::asm;
use std::cell::Cell;
use std::ffi::c_void;
use std::ops::Range;
use std::ptr;

/// A destructor of a thread-local value.
pub(crate) type Destructor = unsafe extern "C" fn(*mut c_void);

/// Where a suspended thread continues.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub(crate) struct Registers {
    pub(crate) stack: usize,
    /// The base of the thread-local storage, which is also the `pthread_t`.
    pub(crate) tls: usize,
}

/// What the simulator shares with all simulated threads.
pub(crate) struct JobControl {
    pub(crate) layout: &'static ExecutableLayout,
    pub(crate) simulator: Registers,
    /// 1 while system calls are trapped. The real kernel reads it.
    pub(crate) selector: u8,
    pub(crate) status: &'static JobStatus,
    pub(crate) patches: CodePatches,
    /// Whether a program has read the cycle counter, so that trampolines would speed up the next.
    pub(crate) reads_cycles: bool,
    /// The address of the vDSO.
    pub(crate) vdso: usize,
    /// Whether the simulator's memory is shared with the processes of executables.
    pub(crate) is_shared: bool,
}

/// What the watchdog keeps for a thread.
#[derive(Default)]
pub(crate) struct ThreadWatch {
    /// The ticks since its last call, and since it was last resumed.
    pub(crate) since_call: u32,
    pub(crate) since_resumed: u32,
    pub(crate) search: CycleSearch,
}

/// What the threads of one program share with each other and with their kernel.
pub(crate) struct NodeShared {
    pub(crate) heap: NodeHeap,
    pub(crate) clock: ClockPage,
    /// The destructors of the keys that were created.
    pub(crate) keys: KeyTable,
}

/// A simulated thread.
#[repr(C)]
pub(crate) struct Fiber {
    /// This is the first field, so that `begin` receives the fiber in the register that pointed to it.
    pub(crate) registers: Registers,
    pub(crate) control: *mut JobControl,
    pub(crate) shared: *mut NodeShared,
    pub(crate) call: SystemCall,
    pub(crate) result: i64,
    pub(crate) entry: ThreadEntry,
    pub(crate) stack: Range<usize>,
    /// Its stack pointer at its last call that was trapped.
    pub(crate) trapped_stack: usize,
    pub(crate) watch: ThreadWatch,
    /// If set, the thread is resumed only to call this.
    pub(crate) visitor: Option<ptr::NonNull<dyn FnMut()>>,
}

thread_local! {
    static CURRENT: Cell<*mut Fiber> = const { Cell::new(ptr::null_mut()) };
}

/// Returns the simulated thread that calls this, or null on a real thread.
#[inline(always)]
pub(crate) fn current() -> *mut Fiber {
    CURRENT.get()
}

/// Returns the distance from the base of a thread to the variable that [`current`] reads.
pub(crate) fn current_offset() -> isize {
    CURRENT.with(|own| own.as_ptr().addr().wrapping_sub(tls_base()) as isize)
}

/// Suspends the caller into `from` and continues at `to`.
///
/// It jumps instead of returning, because a return to another stack would be mispredicted, and every later one too.
///
/// # Safety
/// `to` must have been suspended here, or prepared by [`prepare`].
#[inline(always)]
pub(crate) unsafe fn switch(from: *mut Registers, to: *const Registers) {
    // SAFETY: every register is saved on the stack or declared as clobbered.
    unsafe {
        asm!(
            "push rbp", "push rbx", "lea rax, [rip + 2f]", "push rax",
            "mov [rdi], rsp",
            "mov rsp, [rsi]",
            "mov rax, [rsi + 8]", "wrfsbase rax",
            "pop rax", "jmp rax",
            "2:", "pop rbx", "pop rbp",
            in("rdi") from, in("rsi") to,
            out("r12") _, out("r13") _, out("r14") _, out("r15") _, clobber_abi("C"),
        );
    }
}

/// Passes a system call to the simulated kernel and returns its result, or the negated error number.
///
/// # Safety
/// `fiber` must be the current one, and the arguments valid for the call.
#[inline(always)]
pub(crate) unsafe fn call(fiber: *mut Fiber, call: SystemCall) -> i64 {
    // SAFETY: the caller's promise covers both.
    unsafe {
        match exchange(fiber, call) {
            crate::platform::INTERRUPTED => crate::platform::function::sys_signals::run_handler(fiber),
            result => result,
        }
    }
}

/// Like [`call`], but leaves it to the caller to run the handlers of signals.
#[inline(always)]
pub(crate) unsafe fn exchange(fiber: *mut Fiber, call: SystemCall) -> i64 {
    // SAFETY: the simulator is suspended while a simulated thread runs, and keeps the fiber allocated.
    unsafe {
        (*fiber).call = call;
        switch(&raw mut (*fiber).registers, &raw const (*(*fiber).control).simulator);
        if (*fiber).visitor.is_some() {
            call_visitors(fiber);
        }
        (*fiber).result
    }
}

/// Runs code of the simulator on the stack of the fiber, until the thread itself is resumed.
#[cold]
#[inline(never)]
unsafe fn call_visitors(fiber: *mut Fiber) {
    // SAFETY: the simulator lends the visitor and waits.
    unsafe {
        while let Some(mut visitor) = (*fiber).visitor.take() {
            visitor.as_mut()();
            switch(&raw mut (*fiber).registers, &raw const (*(*fiber).control).simulator);
        }
    }
}

/// Runs `body` with real system calls.
#[inline]
pub(crate) fn untrapped<T>(body: impl FnOnce() -> T) -> T {
    let fiber = current();
    if fiber.is_null() {
        return body();
    }
    // SAFETY: the control block is never freed. The real kernel reads the selector, so the stores must not be elided.
    unsafe {
        let selector = &raw mut (*(*fiber).control).selector;
        selector.write_volatile(0);
        let value = body();
        selector.write_volatile(1);
        value
    }
}

/// Makes a system call without libc.
///
/// # Safety
/// The arguments must be valid for the call.
pub unsafe fn raw_call(number: i64, [a, b, c, d, e, f]: [usize; 6]) -> i64 {
    let result;
    // SAFETY: this is the calling convention of Linux on x86-64.
    unsafe {
        asm!("syscall", inlateout("rax") number => result, in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d,
            in("r8") e, in("r9") f, lateout("rcx") _, lateout("r11") _);
    }
    result
}

/// Returns the base of the caller's thread-local storage.
pub(crate) fn tls_base() -> usize {
    let base;
    // SAFETY: the first word of a thread's control block is its own address.
    unsafe { asm!("mov {}, fs:0", out(reg) base, options(nostack, readonly)) };
    base
}

/// Returns the registers with which a thread begins on an empty stack.
///
/// # Safety
/// No thread may be using the stack.
pub(crate) unsafe fn prepare(adopted: Registers) -> Registers {
    let frame = (adopted.stack - 16) as *mut usize;
    // SAFETY: both words lie in the stack. The return address of zero ends backtraces.
    unsafe {
        frame.write(begin as *const () as usize);
        frame.add(1).write(0);
    }
    Registers { stack: frame as usize, ..adopted }
}

unsafe extern "C" fn begin(_simulator: *mut Registers, fiber: *mut Fiber) -> ! {
    CURRENT.set(fiber);
    // SAFETY: this is the fiber's own stack, and the simulator set its entry.
    unsafe { end(fiber, sys_start::run((*fiber).entry)) }
}

/// Ends the current thread.
pub(crate) unsafe fn end(fiber: *mut Fiber, result: usize) -> ! {
    // SAFETY: the caller passes the current fiber.
    unsafe {
        sys_start::destroy_locals(fiber);
        call(fiber, SystemCall::new(pseudo::END_THREAD, &[result]));
    }
    unreachable!("a thread that has ended is not resumed");
}

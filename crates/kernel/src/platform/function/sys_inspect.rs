//! Examines a suspended program without changing its run.
#![expect(unsafe_code, reason = "the simulator runs on the stacks of programs, and reads their memory")]

use super::sys_space::FunctionSpace;
use crate::platform::addresses::{HEAP, SIMULATED};
use crate::platform::function::sys_heap::NodeHeap;
use crate::platform::function::sys_statics::Statics;
use crate::platform::function::sys_thread;
use crate::platform::sys_memory;
use crate::platform::sys_node::{LOADER, leave_nodes};
use std::backtrace::Backtrace;
use std::ffi::{c_int, c_void};
use std::ptr::NonNull;

unsafe extern "C" {
    fn _Unwind_Backtrace(
        visit: unsafe extern "C" fn(*mut c_void, *mut c_void) -> c_int,
        state: *mut c_void,
    ) -> c_int;
    fn _Unwind_GetIP(context: *mut c_void) -> usize;
    fn _Unwind_GetRegionStart(context: *mut c_void) -> usize;
}

/// A frame of a stack, by the addresses of its instruction and its function.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnwoundFrame {
    instruction: usize,
    pub(crate) function: usize,
}

/// Returns the address at which the executable began to run.
pub(crate) fn entry_address() -> usize {
    // SAFETY: the function only reads what the loader received.
    unsafe { libc::getauxval(libc::AT_ENTRY) as usize }
}

/// Returns the address of glibc's `pthread_mutex_lock`.
pub(crate) fn glibc_mutex_lock() -> usize {
    // SAFETY: the name is terminated.
    unsafe { libc::dlsym(libc::RTLD_NEXT, c"pthread_mutex_lock".as_ptr()).addr() }
}

/// Loads the statics with which backtraces are captured and resolved.
fn load_backtrace_statics() {
    // SAFETY: the loader belongs to this thread, and no simulated thread is running.
    if let Some(loader) = unsafe { LOADER.get().as_mut() } {
        // A test may have been printing a backtrace when this process was forked, and holds the lock for that in the
        // simulator's statics. An allocator with statics leaves no choice.
        loader.statics.load(if loader.swaps_always { Statics::SIMULATOR } else { Statics::BACKTRACES });
    }
}

/// Looks up the functions and lines of a backtrace.
pub(crate) fn resolve(backtrace: &Backtrace) -> String {
    // The debug information is mapped in one process only.
    crate::platform::executable::sys_process::go_home();
    load_backtrace_statics();
    backtrace.to_string()
}

/// Copies bytes, and returns whether both ranges were accessible.
fn copy_if_mapped(from: usize, to: usize, length: usize) -> bool {
    let [from, to] = [from, to].map(|start| libc::iovec { iov_base: start as *mut c_void, iov_len: length });
    // SAFETY: the real kernel checks both ranges, and the callers own the destination.
    unsafe { libc::process_vm_readv(libc::getpid(), &to, 1, &from, 1, 0) == length as isize }
}

impl FunctionSpace {
    /// Calls `visitor` on the stack of a thread that is suspended in a call, with the simulator's thread-local storage.
    fn on_stack_of(&mut self, thread: usize, visitor: &mut dyn FnMut()) {
        self.memory.enter();
        let fiber = self.fiber(thread);
        // SAFETY: the thread runs nothing but the visitor, which it has removed again when the switch returns.
        unsafe {
            let simulator = &raw mut (*self.node.loader).control.simulator;
            let tls = std::mem::replace(&mut (*fiber).registers.tls, (*simulator).tls);
            (*fiber).visitor = Some(std::mem::transmute::<&mut dyn FnMut(), NonNull<dyn FnMut()>>(visitor));
            sys_thread::switch(simulator, &raw const (*fiber).registers);
            (*fiber).registers.tls = tls;
        }
    }

    /// Returns at most `depth` frames of a thread that is suspended in a call, the innermost first.
    pub(crate) fn unwind(&mut self, thread: usize, depth: usize) -> Vec<UnwoundFrame> {
        unsafe extern "C" fn add(context: *mut c_void, frames: *mut c_void) -> c_int {
            // SAFETY: the unwinder passes its context, and the list that it was given.
            unsafe {
                let frames = &mut *frames.cast::<Vec<UnwoundFrame>>();
                frames.push(UnwoundFrame {
                    instruction: _Unwind_GetIP(context),
                    function: _Unwind_GetRegionStart(context),
                });
                (frames.len() == frames.capacity()).into()
            }
        }
        let mut frames: Vec<UnwoundFrame> = Vec::with_capacity(depth);
        // SAFETY: `add` uses the pointer as this list, and only during the call.
        self.on_stack_of(thread, &mut || _ = unsafe { _Unwind_Backtrace(add, (&raw mut frames).cast()) });
        frames
    }

    /// Reaches the debugger's breakpoint on the stack of a thread, with the statics of its program.
    pub(crate) fn stop_for_debugger(&mut self, thread: usize) {
        self.memory.enter();
        // SAFETY: no simulated thread is running.
        unsafe { (*self.node.loader).statics.load(self.owner()) };
        self.on_stack_of(thread, &mut seedfast_sim::explanation::debugger_stop);
        leave_nodes();
    }

    /// Returns the heap of the program, unless it has a global allocator of its own.
    pub(crate) fn global_heap(&mut self) -> Option<&mut NodeHeap> {
        // SAFETY: a program has started, and none of its threads runs while the space is borrowed.
        unsafe { (!(*self.node.loader).swaps_always).then(|| &mut (*self.node.shared.get()).heap) }
    }

    /// Whether an address lies in the heap or the executable.
    pub(crate) fn is_always_mapped(&self, address: usize) -> bool {
        // SAFETY: a program has started, so there is a loader.
        self.node.part(HEAP).contains(&address)
            || unsafe { (*self.node.loader).control.layout.contains(address) }
    }

    /// Reads a number of at most eight bytes from memory that may not be mapped.
    pub(crate) fn peek(&mut self, address: usize, length: usize) -> Option<usize> {
        self.memory.enter();
        let mut word = [0; size_of::<usize>()];
        if self.is_always_mapped(address) {
            word[..length].copy_from_slice(sys_memory::bytes(self, address, length).ok()?);
        } else if !copy_if_mapped(address, word[..length].as_mut_ptr() as usize, length) {
            return None;
        }
        Some(usize::from_le_bytes(word))
    }

    /// Zeroes at most eight bytes of the heap or a stack of a program that has not begun to run.
    pub(crate) fn clear_unused(&mut self, address: usize, length: usize) {
        if SIMULATED.contains(&address) {
            copy_if_mapped([0u8; size_of::<usize>()][..length].as_ptr() as usize, address, length);
        }
    }

    /// Captures the backtrace of a thread that is suspended in a call.
    pub(crate) fn capture(&mut self, thread: usize) -> Backtrace {
        let mut backtrace = Backtrace::disabled();
        self.memory.enter();
        load_backtrace_statics();
        self.on_stack_of(thread, &mut || backtrace = Backtrace::force_capture());
        backtrace
    }

    /// Returns the backtrace of a thread that is suspended in a call, as text.
    pub(crate) fn backtrace(&mut self, thread: usize) -> String {
        resolve(&self.capture(thread))
    }
}

//! Examines a suspended program without changing its run.
#![expect(unsafe_code, reason = "the simulator runs on the stacks of programs, and reads their memory")]

use super::{AddressSpace, LOADER};
use crate::sys_statics::Statics;
use crate::sys_thread;
use std::backtrace::Backtrace;
use std::ptr::NonNull;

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
    load_backtrace_statics();
    backtrace.to_string()
}

impl AddressSpace {
    /// Reads an aligned word of memory that the kernel has mapped and shares with the program.
    #[inline]
    pub(crate) fn mapped_word(&self, address: usize) -> u32 {
        // SAFETY: the kernel keeps this memory mapped, and none of the program's threads is running.
        unsafe { (address as *const u32).read() }
    }

    /// Calls `visitor` on the stack of a thread that is suspended in a call, with the simulator's thread-local storage.
    fn on_stack_of(&mut self, thread: usize, visitor: &mut dyn FnMut()) {
        let fiber = self.fibers[thread];
        // SAFETY: the thread runs nothing but the visitor, which it has removed again when the switch returns.
        unsafe {
            let simulator = &raw mut (*self.loader).control.simulator;
            let tls = std::mem::replace(&mut (*fiber).registers.tls, (*simulator).tls);
            (*fiber).visitor = Some(std::mem::transmute::<&mut dyn FnMut(), NonNull<dyn FnMut()>>(visitor));
            sys_thread::switch(simulator, &raw const (*fiber).registers);
            (*fiber).registers.tls = tls;
        }
    }

    /// Captures the backtrace of a thread that is suspended in a call.
    pub(crate) fn capture(&mut self, thread: usize) -> Backtrace {
        let mut backtrace = Backtrace::disabled();
        load_backtrace_statics();
        self.on_stack_of(thread, &mut || backtrace = Backtrace::force_capture());
        backtrace
    }

    /// Returns the backtrace of a thread that is suspended in a call, as text.
    pub(crate) fn backtrace(&mut self, thread: usize) -> String {
        resolve(&self.capture(thread))
    }
}

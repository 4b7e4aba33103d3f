//! Lends a thread of a function to a child process, until that executes another program or ends.
//!
//! The child continues on the same coroutine while its parent is suspended. What it overwrites there is restored.
#![expect(unsafe_code, reason = "a suspended thread is copied and restored")]

use super::sys_space::FunctionSpace;
use crate::platform::function::sys_statics::SavedStatics;
use crate::platform::function::sys_thread::{Fiber, NodeShared};
use std::{ptr, slice};

/// A thread of a function as it was when it created a child.
pub(crate) struct LentThread {
    thread: usize,
    fiber: Fiber,
    memory: LentMemory,
}

enum LentMemory {
    /// After `vfork`, the frames of the trap, from which the child returns first.
    Frames(Vec<u8>),
    /// After `fork`, what the real fork has not copied because it lies in the simulator's memory.
    Shared(Box<NodeShared>, SavedStatics),
}

impl FunctionSpace {
    /// Saves a thread that is suspended in the call that creates the child.
    pub(super) fn lend_thread(&mut self, thread: usize, shares_memory: bool) -> Box<LentThread> {
        self.memory.enter();
        // SAFETY: neither value owns anything, and the frames lie on the thread's stack.
        unsafe {
            let fiber = self.fiber(thread).read();
            let memory = if shares_memory {
                let lowest = fiber.registers.stack;
                let length = fiber.trapped_stack.min(fiber.stack.end).saturating_sub(lowest);
                LentMemory::Frames(slice::from_raw_parts(lowest as *const u8, length).to_vec())
            } else {
                let statics = (*self.node.loader).statics.of(self.owner()).clone();
                LentMemory::Shared(Box::new(self.node.shared.get().read()), statics)
            };
            Box::new(LentThread { thread, fiber, memory })
        }
    }

    /// Restores the thread in the parent.
    pub(in crate::platform) fn return_thread(&mut self, LentThread { thread, fiber, memory }: LentThread) {
        self.memory.enter();
        // SAFETY: everything returns to where it was read, and the child never runs there again.
        unsafe {
            match memory {
                LentMemory::Frames(frames) => {
                    ptr::copy_nonoverlapping(frames.as_ptr(), fiber.registers.stack as *mut u8, frames.len());
                }
                LentMemory::Shared(shared, statics) => {
                    *self.node.shared.get() = NodeShared { clock: *self.node.clock(), ..*shared };
                    *(*self.node.loader).statics.of(self.owner()) = statics;
                }
            }
            self.fiber(thread).write(fiber);
        }
    }
}

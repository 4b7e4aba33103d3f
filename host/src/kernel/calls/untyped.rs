//! The table of system calls, and those that need no state beyond the clocks and the memory.

use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::descriptors::{IoBuffers, ObjectKind};
use crate::kernel::{CallResult, Kernel, SystemCall, pseudo};
use libc::*;

impl Kernel {
    /// Attempts a call of a thread.
    #[expect(non_upper_case_globals, reason = "libc names the system calls so")]
    pub(super) fn dispatch_untyped(&mut self, thread: usize, call: &SystemCall) -> CallResult {
        let [a, b, c, d, e, f] = call.arguments;
        let fd = a as i32;
        match call.number {
            pseudo::PANIC => self.panic(a, b),
            pseudo::FAULT | pseudo::SPIN | pseudo::REAL_CLOCK => Err(self.stopped(thread, call)),

            _ => self.describe_machine(call),
        }
    }

    /// Attempts the calls that only ask about the machine, or set what is not simulated.
    #[expect(non_upper_case_globals, reason = "libc names the system calls so")]
    fn describe_machine(&mut self, call: &SystemCall) -> CallResult {
        match call.number {
            // Callers have to cope with kernels that lack these, and then use calls that are simulated.
            SYS_pidfd_open => Err(Errno(ENOSYS)),
            SYS_fork | SYS_vfork | SYS_clone | SYS_clone3 | SYS_execve | SYS_execveat => {
                Err(Refused("a child process"))
            }
            SYS_inotify_init | SYS_inotify_init1 => Err(Refused("inotify")),
            _ => Err(Refused("a system call")),
        }
    }
}

//! A thread in the first process of a job, which awaits all others and leaves none behind.
//!
//! It is unknown to glibc and runs beside the simulator, so it uses nothing but its stack and raw system calls.
#![expect(unsafe_code, reason = "a thread is created without libc")]

use crate::platform::function::sys_thread::raw_call;
use crate::platform::sys_status::exhausted;
use libc::{SYS_close_range, SYS_exit_group, SYS_kill, SYS_open, SYS_pread64, SYS_rt_sigprocmask, SYS_wait4};
use std::ffi::{c_int, c_void};
use std::io::{self, Write};
use std::ptr;

/// The signal with which the simulator ends a process. Any other end is an accident.
pub(super) const DISMISSAL: c_int = libc::SIGUSR2;
/// The signal with which a worker ends its job. Only the reaper takes it, and a debugger does not stop at it.
pub const SHUTDOWN: c_int = libc::SIGURG;
/// A job exits with this code plus the signal that has killed one of its children.
pub const KILLED_CHILD: c_int = 128;

/// Starts the thread.
///
/// # Safety
/// The caller must be the first process of a job, have a child, and block all signals. The stack must be unused.
pub(super) unsafe fn start(stack_end: usize) {
    let flags =
        libc::CLONE_VM | libc::CLONE_THREAD | libc::CLONE_SIGHAND | libc::CLONE_FILES | libc::CLONE_FS;
    // SAFETY: this is the caller's promise.
    unsafe {
        libc::signal(SHUTDOWN, end_job as *const () as usize);
        if libc::clone(reap, stack_end as _, flags, ptr::null_mut()) < 0 {
            exhausted("start a thread", io::Error::last_os_error());
        }
    }
}

/// Ends the job like the first process that ends by accident, which may hold the baton.
extern "C" fn reap(_: *mut c_void) -> c_int {
    let taken = 1_u64 << (SHUTDOWN - 1);
    let mut status = DISMISSAL;
    // SAFETY: the calls use only these two variables.
    unsafe {
        raw_call(SYS_rt_sigprocmask, [libc::SIG_UNBLOCK as usize, &raw const taken as usize, 0, 8, 0, 0]);
        while status == DISMISSAL {
            raw_call(SYS_wait4, [usize::MAX, &raw mut status as usize, 0, 0, 0, 0]);
        }
    }
    end_job(if libc::WIFSIGNALED(status) {
        KILLED_CHILD + libc::WTERMSIG(status)
    } else {
        libc::WEXITSTATUS(status)
    })
}

/// Kills and awaits all children, and exits. Linux would kill them too, but leave them to process 1, which in a container
/// may never await them.
extern "C" fn end_job(code: c_int) -> ! {
    let mut path = [0; 64];
    let _ = write!(&mut path[..], "/proc/self/task/{}/children", std::process::id());
    let mut list = [0; 4096];
    // SAFETY: the path is terminated, and the calls write only to the list. The ids are those of children.
    unsafe {
        // The job may have failed for a lack of descriptors, so this thread continues with an empty table.
        raw_call(SYS_close_range, [0, u32::MAX as usize, libc::CLOSE_RANGE_UNSHARE as usize, 0, 0, 0]);
        let fd = raw_call(SYS_open, [path.as_ptr() as usize, 0, 0, 0, 0, 0]) as usize;
        while let length @ 1.. = raw_call(SYS_pread64, [fd, list.as_mut_ptr() as usize, list.len(), 0, 0, 0])
        {
            // A space follows each id, unless the buffer has cut it off.
            let words = str::from_utf8(&list[..length as usize]).unwrap_or_default().split_inclusive(' ');
            let ids = words.filter_map(|word| word.strip_suffix(' ')?.parse::<usize>().ok());
            ids.clone().for_each(|id| _ = raw_call(SYS_kill, [id, libc::SIGKILL as usize, 0, 0, 0, 0]));
            ids.for_each(|id| _ = raw_call(SYS_wait4, [id, 0, 0, 0, 0, 0]));
        }
        loop {
            raw_call(SYS_exit_group, [code as usize, 0, 0, 0, 0, 0]);
        }
    }
}

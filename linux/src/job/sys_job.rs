//! The process of a job, a fork of the thread that needs it.
#![expect(unsafe_code, reason = "the process is forked")]

use crate::platform::function::sys_thread::raw_call;
use crate::platform::sys_space;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitStatus;
use std::time::Duration;

/// A child process, which is killed when this is dropped or when the thread that started it ends.
pub(crate) struct JobProcess {
    /// `None` once the process has been awaited.
    id: Option<libc::pid_t>,
    pub(crate) stream: UnixStream,
}

impl JobProcess {
    /// Forks a process in which programs can run. It calls `serve` with its end of the stream, and with the reason if
    /// they cannot.
    pub(crate) fn start(
        spin_limit: Duration,
        serve: impl FnOnce(UnixStream, Result<(), String>),
    ) -> io::Result<Self> {
        // All jobs inherit the one scan. Each reports its failure.
        let _ = crate::platform::processor::sites::all();
        let (stream, theirs) = UnixStream::pair()?;
        // SAFETY: the child has only this thread. It uses the allocator, which is prepared for a fork, but no other
        // lock that a thread of the parent holds for longer than its start-up. It never returns to the caller.
        match unsafe { libc::fork() } {
            -1 => Err(io::Error::last_os_error()),
            0 => {
                let own = theirs.as_raw_fd() as usize;
                // SAFETY: the values that own the other descriptors are never used or dropped in this process.
                unsafe {
                    libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                    // Sockets of other tests would stay open for as long as this process runs.
                    raw_call(libc::SYS_close_range, [3, own - 1, 0, 0, 0, 0]);
                    raw_call(libc::SYS_close_range, [own + 1, u32::MAX as usize, 0, 0, 0, 0]);
                    let ended =
                        catch_unwind(AssertUnwindSafe(|| serve(theirs, sys_space::install(spin_limit))));
                    libc::_exit(ended.is_err().into())
                }
            }
            id => Ok(JobProcess { id: Some(id), stream }),
        }
    }

    /// Kills the process unless it has ended, and returns how it ended.
    pub(crate) fn stop(&mut self) -> ExitStatus {
        let mut status = 0;
        if let Some(id) = self.id.take() {
            // SAFETY: the child has not been awaited, so its id was not reused.
            unsafe {
                libc::kill(id, libc::SIGKILL);
                while libc::waitpid(id, &mut status, 0) == -1
                    && io::Error::last_os_error().kind() == io::ErrorKind::Interrupted
                {}
            }
        }
        ExitStatus::from_raw(status)
    }
}

impl Drop for JobProcess {
    fn drop(&mut self) {
        self.stop();
    }
}

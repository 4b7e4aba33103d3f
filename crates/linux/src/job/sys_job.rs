//! The process of a job, a fork of the thread that needs it.
//!
//! A job raises its soft limits to the hard ones, and resets its signal mask. An ignored `SIGCHLD` is reset in the
//! whole process. Measuring the memory of executables and cleaning them up needs `CONFIG_PROC_CHILDREN`.
#![expect(unsafe_code, reason = "the process is forked")]

use super::messages::JobStream;
use crate::platform;
use crate::platform::executable::sys_reaper::SHUTDOWN;
use crate::platform::function::sys_thread::raw_call;
use crate::platform::results::ResultTable;
use crate::platform::sys_status::{StatusPage, abandon_after_panic};
use seedfast_sim::BTreeSet;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitStatus;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, RwLock};
use std::time::{Duration, Instant};
use std::{io, mem, ptr};

/// The time that a job has to end its children, before it is killed.
const SHUTDOWN_TIME: Duration = Duration::from_secs(5);

/// The jobs that have not been awaited.
static RUNNING: Mutex<BTreeSet<libc::pid_t>> = Mutex::new(BTreeSet::new());
/// Workers hold this while they start or stop a job. A process that exits takes it for good.
static EXIT: RwLock<()> = RwLock::new(());
/// The process that has started the jobs. They inherit its handler of `exit`.
static PARENT: OnceLock<u32> = OnceLock::new();

fn running() -> MutexGuard<'static, BTreeSet<libc::pid_t>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A child process, which ends when this is dropped or when this process ends.
pub(super) struct JobProcess {
    pub(super) id: libc::pid_t,
    ended: Option<ExitStatus>,
    pub(super) stream: JobStream,
    pub(super) status: StatusPage,
    /// Linux kills the job when this is closed.
    _lifeline: io::PipeWriter,
}

impl JobProcess {
    /// Forks a process in which programs can run. It calls `serve` with its end of the stream, and with the reason if
    /// they cannot. Only functions run this executable's own code, so nothing else pays for its scan.
    pub(super) fn start(
        spin_limit: Duration,
        has_functions: bool,
        serve: impl FnOnce(&JobStream, Result<(), String>),
    ) -> io::Result<Self> {
        // All jobs inherit the one scan. Each reports its failure.
        let sites = if has_functions { platform::processor::sites::all() } else { Ok(&[][..]) };
        prepare_for_children();
        let (stream, theirs) = JobStream::pair()?;
        let (lifeline_end, _lifeline) = io::pipe()?;
        let results = ResultTable::for_jobs()?;
        let status = StatusPage::new()?;
        status.set_spin_limit(spin_limit);
        let _no_status = seedfast_campaign::pause_status();
        let _not_exiting = EXIT.read();
        // SAFETY: the child has only this thread. It uses the allocator, which is prepared for a fork, but no other
        // lock that a thread of the parent holds for longer than its start-up. It never returns to the caller.
        match unsafe { libc::fork() } {
            -1 => Err(io::Error::last_os_error()),
            // SAFETY: the values that own the other descriptors are never used or dropped in this process.
            0 => unsafe {
                let sites = end_with_writer(&lifeline_end).and(sites);
                let [input, output] = [&theirs.input, &theirs.output].map(AsRawFd::as_raw_fd);
                reset_inheritance(&mut [input, output, lifeline_end.as_raw_fd(), results.adopt()]);
                status.adopt();
                let run = || serve(&theirs, sites.and_then(|sites| platform::install(sites)));
                if let Err(panic) = catch_unwind(AssertUnwindSafe(run)) {
                    let message = panic.downcast_ref::<String>().map(String::as_str);
                    abandon_after_panic(message.or(panic.downcast_ref().copied()).unwrap_or("a panic"));
                }
                libc::_exit(0)
            },
            id => {
                running().insert(id);
                Ok(JobProcess { id, ended: None, stream, status, _lifeline })
            }
        }
    }

    /// Ends the process unless it has ended, and returns how it ended.
    pub(super) fn stop(&mut self) -> ExitStatus {
        *self.ended.get_or_insert_with(|| {
            let _not_exiting = EXIT.read();
            running().remove(&self.id);
            end(self.id)
        })
    }
}

impl Drop for JobProcess {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Lets this process await its children, and end its jobs when it exits.
pub(crate) fn prepare_for_children() {
    // SAFETY: zeros are a valid action, and no handler is replaced.
    PARENT.get_or_init(|| unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        libc::sigaction(libc::SIGCHLD, ptr::null(), &mut action);
        // Linux would discard the status of each child.
        if action.sa_sigaction == libc::SIG_IGN {
            libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        }
        libc::atexit(end_all);
        std::process::id()
    });
}

/// Ends the jobs of the workers that are still running, as they do after a failure or a signal, and removes an image
/// that is being unpacked.
extern "C" fn end_all() {
    if PARENT.get() == Some(&std::process::id()) {
        mem::forget(EXIT.write());
        running().iter().for_each(|id| _ = end(*id));
        #[cfg(feature = "cluster-file")]
        seedfast_containers::remove_scratch_at_exit();
    }
}

/// Ends and awaits a job that has not been awaited.
fn end(id: libc::pid_t) -> ExitStatus {
    let began = Instant::now();
    let mut status = 0;
    // SAFETY: the child has not been awaited, so its id was not reused.
    unsafe {
        libc::kill(id, SHUTDOWN);
        while !children_of(id).is_empty() && began.elapsed() < SHUTDOWN_TIME {
            std::thread::sleep(Duration::from_millis(1));
        }
        libc::kill(id, libc::SIGKILL);
        while libc::waitpid(id, &mut status, 0) == -1
            && io::Error::last_os_error().kind() == io::ErrorKind::Interrupted
        {}
    }
    ExitStatus::from_raw(status)
}

/// Returns the further processes of a job.
pub(super) fn children_of(id: libc::pid_t) -> Vec<libc::pid_t> {
    let list = std::fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
    list.split(' ').filter_map(|child| child.parse().ok()).collect()
}

/// Returns the hard limit of a resource, which is what applies in a job; `None` if there is none.
pub(super) fn hard_limit(resource: u32) -> Option<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: libc::RLIM_INFINITY };
    // SAFETY: the call writes only the limit.
    unsafe { libc::getrlimit(resource, &mut limit) };
    Some(limit.rlim_max).filter(|limit| *limit != libc::RLIM_INFINITY)
}

/// Has this process killed when the other end of a pipe is closed. `PR_SET_PDEATHSIG` would kill it with the thread that
/// has started it, although other threads continue to use it.
fn end_with_writer(pipe: &io::PipeReader) -> Result<(), String> {
    const F_SETSIG: libc::c_int = 10;
    let own = std::process::id() as libc::c_int;
    for (command, value) in [(libc::F_SETOWN, own), (F_SETSIG, libc::SIGKILL), (libc::F_SETFL, libc::O_ASYNC)]
    {
        // SAFETY: the call takes no memory.
        if unsafe { libc::fcntl(pipe.as_raw_fd(), command, value) } < 0 {
            return Err(format!(
                "a job cannot be tied to its parent with `fcntl` ({})",
                io::Error::last_os_error()
            ));
        }
    }
    Ok(())
}

/// Makes a new job independent of the descriptors, signals and soft limits of its parent.
///
/// # Safety
/// No descriptor but the standard ones and `kept` may be used afterwards.
unsafe fn reset_inheritance(kept: &mut [RawFd]) {
    kept.sort_unstable();
    // SAFETY: this is the caller's promise, and all structures are complete.
    unsafe {
        // Sockets of other tests would stay open for as long as this process runs.
        let mut former = libc::STDERR_FILENO;
        for &next in kept.iter().chain([&RawFd::MAX]) {
            raw_call(libc::SYS_close_range, [former as usize + 1, next as usize - 1, 0, 0, 0, 0]);
            former = next;
        }
        // The parent decides what happens when the whole process group is interrupted.
        let mut blocked = mem::zeroed();
        for signal in [libc::SIGINT, libc::SIGTERM, SHUTDOWN] {
            libc::sigaddset(&mut blocked, signal);
        }
        libc::sigprocmask(libc::SIG_SETMASK, &blocked, ptr::null_mut());
        libc::signal(libc::SIGCHLD, libc::SIG_DFL);
        libc::signal(libc::SIGXFSZ, libc::SIG_IGN);
        // A job reserves far more than it uses, and has the descriptors of a whole cluster.
        for resource in [libc::RLIMIT_AS, libc::RLIMIT_DATA, libc::RLIMIT_FSIZE, libc::RLIMIT_NOFILE] {
            let limit = hard_limit(resource).unwrap_or(libc::RLIM_INFINITY);
            libc::setrlimit(resource, &libc::rlimit { rlim_cur: limit, rlim_max: limit });
        }
    }
}

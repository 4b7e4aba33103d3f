//! Child processes that do not outlive their owner.

use super::{POLL_INTERVAL, poll};
use std::fs::{self, OpenOptions};
use std::io;
use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

/// A process that is killed on drop, as by a crash.
#[derive(Debug)]
pub struct ChildProcess(Child);

impl ChildProcess {
    /// Starts a process that appends its standard error to `log`.
    pub fn spawn(command: &mut Command, log: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().create(true).append(true).open(log);
        let file = file.map_err(|why| io::Error::other(format!("{}: {why}", log.display())))?;
        let child = command.stdout(Stdio::null()).stderr(file).spawn();
        child.map(ChildProcess).map_err(|why| not_started(command, &why))
    }

    /// Waits for the end of the process; `None` if it still runs after `timeout`.
    pub fn wait_for(&mut self, timeout: Duration) -> Option<ExitStatus> {
        poll(timeout, POLL_INTERVAL, || self.try_wait().ok()?)
    }

    /// Sends SIGKILL, and returns how the process ended, which it may have done before.
    pub fn crash(&mut self) -> io::Result<ExitStatus> {
        // This fails only if the process has already ended.
        let _ = self.kill();
        self.wait()
    }

    /// Returns the resident memory in KiB.
    pub fn resident_kib(&self) -> Option<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.id())).ok()?;
        status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse().ok())
    }
}

impl From<Child> for ChildProcess {
    fn from(child: Child) -> Self {
        ChildProcess(child)
    }
}

impl Deref for ChildProcess {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for ChildProcess {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        let _ = self.crash();
    }
}

/// Sends a signal by its name.
pub fn signal(child: &Child, name: &str) -> io::Result<()> {
    run_to_success(Command::new("kill").args([format!("-{name}"), child.id().to_string()]))
}

/// Runs a command silently. If it fails, the error contains its standard error.
pub fn run_to_success(command: &mut Command) -> io::Result<()> {
    let output = command.stdin(Stdio::null()).output().map_err(|why| not_started(command, &why))?;
    if output.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{command:?} ended with {}\n{}", output.status, errors.trim_end())))
}

fn not_started(command: &Command, why: &io::Error) -> io::Error {
    io::Error::other(format!("{command:?} cannot be started: {why}"))
}

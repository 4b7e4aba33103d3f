//! Passes what processes print to the readers of errors, which distinguish a runtime's crash from an orderly failure.

use crate::kernel::console::without_colours;
use crate::kernel::{Kernel, ProgramRole};
use libc::{ECONNREFUSED, ECONNRESET, EHOSTUNREACH, EIO, ENOSPC, EPIPE};
use seedfast_languages::__private::{FailedExit, RuntimeErrors};

/// The number of bytes of a line that are examined.
const LONGEST_MESSAGE: usize = 400;
/// The errors that faults cause.
const INJECTED_ERRORS: [i32; 6] = [EIO, ENOSPC, ECONNRESET, ECONNREFUSED, EHOSTUNREACH, EPIPE];

/// Examines a line that a process has printed at the time `now`.
pub(in crate::kernel) fn watch_line(errors: &mut RuntimeErrors, process: i32, now: u64, line: &[u8]) {
    if line.first().is_some_and(|first| !b" \t\n[{".contains(first)) {
        let mut plain = Vec::new();
        without_colours(line[..line.len().min(LONGEST_MESSAGE)].trim_ascii_end(), &mut plain);
        errors.line(process, now, &String::from_utf8_lossy(&plain));
    }
}

impl Kernel {
    /// Notes what a call of an executable returns.
    #[inline]
    pub(in crate::kernel) fn note_result(&mut self, result: i64) {
        self.files.note_result(result);
        if result < 0 && INJECTED_ERRORS.iter().any(|error| result == -i64::from(*error)) {
            self.console.errors.failed_io_at = Some(self.caller.now());
        }
    }

    /// Returns what the runtime of the current process printed before it aborted.
    pub(in crate::kernel) fn abort_message(&mut self) -> Option<String> {
        self.console.errors.abort_message(self.caller.process.id(), self.caller.now())
    }

    /// Notes that the current process exits with a failure. Returns the message of its runtime if that is a crash.
    pub(in crate::kernel) fn fatal_error(&mut self, status: i32) -> Option<String> {
        let exit = FailedExit {
            status,
            is_of_server: self.setup.role == ProgramRole::Server,
            follows_disk_error: self.files.has_met_disk_error(),
            allows_crashes: self.allows_crashes(),
        };
        self.console.errors.fatal_error(self.caller.process.id(), self.caller.now(), exit)
    }

    /// Notes that stored data may be wrong or missing, so that a correct server may panic when it finds that.
    pub fn note_damage(&mut self) {
        self.console.errors.has_damage = true;
    }

    pub fn runtime_errors(&self) -> &RuntimeErrors {
        &self.console.errors
    }
}

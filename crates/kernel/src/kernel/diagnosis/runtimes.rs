//! Passes what processes print to the readers of errors, which distinguish a runtime's crash from an orderly failure.

use crate::kernel::console::without_colours;
use crate::kernel::{ClusterProgress, Kernel, ProgramRole};
use seedfast_languages::{FailedExit, RuntimeErrors};

/// The number of bytes of a line that are examined.
const LONGEST_MESSAGE: usize = 400;

/// Examines a line that a process has printed at the time `now`.
pub(in crate::kernel) fn watch_line(
    errors: &mut RuntimeErrors,
    process: i32,
    now: u64,
    line: &[u8],
    follows_failed_call: &dyn Fn() -> bool,
) {
    if line.first().is_some_and(|first| !b" \t\n[{".contains(first)) {
        let mut plain = Vec::new();
        without_colours(line[..line.len().min(LONGEST_MESSAGE)].trim_ascii_end(), &mut plain);
        errors.line(process, now, &String::from_utf8_lossy(&plain), follows_failed_call);
    }
}

impl ClusterProgress {
    pub(in crate::kernel) fn has_faults(&self) -> bool {
        self.recovery.has_had_fault.get() || self.activity.borrow().injected.is_some()
    }
}

impl Kernel {
    /// Notes the end of the program. Its failed calls excuse no later start, but its death excuses its peers.
    pub(in crate::kernel) fn note_closed_connections(&mut self, has_died: bool) {
        self.network.usage.failed_calls = Default::default();
        self.progress
            .readiness
            .availability
            .update(self.setup.node, |program| program.deaths += u32::from(has_died));
    }

    /// Notes what a call of an executable returns.
    #[inline]
    pub(in crate::kernel) fn note_result(&mut self, result: i64) {
        self.files.note_result(result);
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
            is_auxiliary: self.supervisor.is_preparing || self.command_of_caller().is_some(),
            follows_failed_call: self.network.follows_failed_call(&self.caller, &self.progress),
            is_tolerated: self.progress.excuses.true_time.get()
                < self.cluster.supervision.tolerance.tolerates_panics_until,
            allows_crashes: self.allows_crashes(),
        };
        self.console.errors.fatal_error(self.caller.process.id(), self.caller.now(), exit)
    }

    /// Notes that stored data may be wrong or missing, so that a correct server may panic when it finds that.
    pub fn note_damage(&mut self) {
        self.console.errors.has_damage = true;
    }

    /// Notes that the program has declared the error in this line, which therefore is no cause for a warning.
    pub fn withdraw_error(&mut self, line: &str) {
        self.console.errors.withdraw(line);
    }

    pub fn runtime_errors(&self) -> &RuntimeErrors {
        &self.console.errors
    }
}

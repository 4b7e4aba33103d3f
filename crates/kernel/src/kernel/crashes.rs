//! Reports the panics, crashes and refused calls that end a program.
//!
//! Only the scene can recognise a declared panic, because a kind depends on the program's output. So a program with a
//! declaration continues after each report, and the scene ends the run if the kind is another.

use super::CallStop::{self, Ended};
use super::{CallResult, Kernel, SystemCall, pseudo};
use seedfast_sim::{FailureName, FailureRecord, FailureRule, KillCause, QuotedLine, SIGNAL_NAMES};

fn signal_name(signal: i32) -> String {
    format!("SIG{}", SIGNAL_NAMES.split(' ').nth(signal as usize - 1).unwrap_or_default())
}

fn crash_cause(signal: i32) -> &'static str {
    match signal {
        libc::SIGABRT => "the program aborted",
        libc::SIGBUS => "an access to a mapping beyond the end of its file (SIGBUS)",
        libc::SIGSEGV => "a segmentation fault or a stack overflow",
        _ => "an illegal instruction",
    }
}

fn signal_rule(signal: i32) -> FailureRule {
    if signal == libc::SIGABRT { FailureRule::Abort } else { FailureRule::Other(signal_name(signal)) }
}

impl Kernel {
    pub(super) fn panic(
        &mut self,
        thread: usize,
        message: [usize; 2],
        path: [usize; 2],
        line: usize,
        column: usize,
    ) -> CallResult {
        let message = String::from_utf8_lossy(self.caller.bytes(message[0], message[1])?).into_owned();
        let path = String::from_utf8_lossy(self.caller.bytes(path[0], path[1])?).into_owned();
        let text = format!("{message} ({path}:{line})");
        if self.cluster.supervision.tolerance.allows_panics {
            self.notice(format_args!("panicked: {text}"));
            return Ok(0);
        }
        let mut failure = FailureRecord::new(FailureName::Panic, text);
        failure.identity.set_panic(&message, &path, Some(column as u32));
        // A backtrace is slow, so only a message that needs its column gets the function too.
        if failure.identity.frames.len() > 1 {
            failure.identity.frames.extend(self.top_functions(thread).into_iter().take(1));
        }
        failure.values.push(message);
        self.report_panic(failure)
    }

    /// Reports a failure that the program may have declared. Without any declaration, that ends the program.
    fn report_panic(&mut self, failure: FailureRecord) -> CallResult {
        if !self.setup.lifecycle.policy.declares_panics {
            self.end_program(false);
            self.report(failure);
            return Err(Ended);
        }
        // The last line may be part of the kind.
        self.flush_console();
        self.supervisor.has_panicked = true;
        self.report(failure);
        Ok(0)
    }

    /// Reports a thread that was stopped by a signal of the real machine.
    pub(super) fn stopped(&mut self, thread: usize, call: &SystemCall) -> CallStop {
        let (invariant, what) = match (call.number, call.arguments[0] as i32) {
            (pseudo::SPIN, _) => {
                // The place of the failure is then a line of the script, and not one of its interpreter.
                self.script_frames(thread);
                (
                    FailureName::Spin,
                    "a thread computes without a system call, so that no other thread can run",
                )
            }
            (pseudo::REAL_CLOCK, _) => {
                (FailureName::Nondeterminism, "the real clock was read through the vDSO")
            }
            (_, libc::SIGABRT) if self.cluster.supervision.tolerance.allows_panics => {
                return self.kill(KillCause::Abort);
            }
            (_, signal) => (FailureName::Crash, crash_cause(signal)),
        };
        let mut failure = FailureRecord::new(invariant, what);
        if failure.identity.invariant == FailureName::Crash {
            failure.identity.rule = signal_rule(call.arguments[0] as i32);
        }
        if failure.identity.rule == FailureRule::Abort && self.setup.lifecycle.policy.declares_panics {
            self.locate(thread, &mut failure);
            return self.report_panic(failure).err().unwrap_or_else(|| self.kill(KillCause::Abort));
        }
        self.progress.findings.is_tainted.set(true);
        self.stop_at(thread, failure);
        Ended
    }

    /// Reports a process of an executable that a fault or an abort ends.
    pub(super) fn crashed(&mut self, signal: i32) -> CallResult {
        let thread = self.caller.process.signals.caller;
        if self.diagnosis.is_some() {
            self.record_failure(thread);
        }
        let message = self.abort_message();
        let after = message.as_ref().map(|message| format!(" after {message:?}")).unwrap_or_default();
        let mut failure = FailureRecord::new(
            FailureName::Crash,
            self.with_process_name(&format!("{}{after}", crash_cause(signal))),
        );
        failure.identity.rule = signal_rule(signal);
        failure.identity.error = message.clone().unwrap_or_default();
        failure.lines.extend(message.map(|text| QuotedLine { node: self.setup.node, text }));
        self.locate(thread, &mut failure);
        self.report_panic(failure)
    }

    /// Reports a process that its runtime ends. The place of its last call would only be that of `exit`.
    pub(super) fn crashed_in_runtime(&mut self, message: &str) -> CallResult {
        let mut failure = FailureRecord::new(FailureName::Crash, self.with_process_name(message));
        failure.identity.error = message.to_owned();
        failure.values.push(message.to_owned());
        self.report_panic(failure)
    }

    fn with_process_name(&mut self, what: &str) -> String {
        let id = self.caller.process.id();
        let path = self.caller.process.space.launch().arguments.first();
        let name = path.and_then(|path| path.rsplit('/').next()).unwrap_or_default();
        format!("{what} (process {id} `{name}`)")
    }

    pub(super) fn refuse(&mut self, thread: usize, call: &SystemCall, what: &str) {
        let name = super::call_name(call.number);
        let mut failure = FailureRecord::new(
            FailureName::Unsupported,
            format!("asked for {what} that is not simulated (in `{name}`)"),
        );
        failure.identity.rule = FailureRule::Other(name.to_string());
        self.stop_at(thread, failure);
    }

    fn stop_at(&mut self, thread: usize, mut failure: FailureRecord) {
        self.locate(thread, &mut failure);
        self.end_program(false);
        self.report(failure);
    }

    /// Adds the place at which a thread has failed.
    fn locate(&mut self, thread: usize, failure: &mut FailureRecord) {
        // An earlier report ends the run, unless it may be that of a declared panic.
        if !self.console.failures.is_empty() && !self.setup.lifecycle.policy.declares_panics {
            return;
        }
        failure.remark = self.place_of(thread).map(|place| format!(", {place}")).unwrap_or_default();
        if failure.identity.invariant == FailureName::Crash && failure.identity.error.is_empty() {
            self.script_frames(thread);
        }
        // Real time decides where the watchdog stops a thread that spins.
        if failure.identity.invariant != FailureName::Spin {
            failure.identity.frames = self.top_functions(thread);
        }
    }
}

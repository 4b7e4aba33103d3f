//! Recognises the fatal errors and uncaught exceptions that the runtimes of languages print.
//!
//! Go and Rust end a process that has panicked with an ordinary status, and so do Python, Java and Node after an
//! exception. Only the text distinguishes that from an orderly failure. A text alone is never a crash, because programs
//! also log the errors that they have handled: the process that printed it has to fail too. Nor does a message excuse
//! anything: only the kernel knows whether a call has failed.

use super::words::{exception_class, is_assertion};
use crate::{LANGUAGES, Language, words_of_all};

/// Maximum time from an error's text to the exit that it explains, in nanoseconds.
const LONGEST_SHUTDOWN: u64 = 1_000_000_000;

/// What an error means if its process fails.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorSeverity {
    /// Nothing, until a later line shows that a runtime has printed it.
    Unconfirmed,
    Exception,
    /// A panic, after which the runtime ends with this status.
    Panic(i32),
    Fatal,
    /// A fatal error that the runtime also reports if it cannot read its own files.
    FatalUnlessDiskFailed,
}

/// What a printed line shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrorSign {
    /// It is the message of an error.
    Message(ErrorSeverity),
    /// It is the message of an error that nothing has handled, and so points to a mistake.
    Unhandled(ErrorSeverity),
    /// An error has ended a thread. Its message is the next line that is not indented.
    ThreadEnd(ErrorSeverity),
    /// The stack of an exception begins, and its message follows that.
    Stack,
    /// The error before it was handled.
    Handled,
    /// The runtime has detected a mistake, and goes on.
    Mistake,
    /// A library has recovered from a panic that the program has raised itself.
    Recovered,
}

/// The circumstances in which a process exits with a failure.
#[derive(Clone, Copy)]
pub struct FailedExit {
    pub status: i32,
    pub is_of_server: bool,
    /// Whether the process belongs to a setup or to an operator's command, and not to the node's program.
    pub is_auxiliary: bool,
    pub follows_disk_error: bool,
    pub follows_failed_call: bool,
    /// Whether a panic or a failed assertion is at most a warning.
    pub is_tolerated: bool,
    /// Whether a crash only ends its process.
    pub allows_crashes: bool,
}

struct RuntimeError {
    severity: ErrorSeverity,
    process: i32,
    at: u64,
    message: String,
    /// Whether the message follows on the next line that is not indented.
    is_incomplete: bool,
    follows_failed_call: bool,
}

impl RuntimeError {
    fn is_recent(&self, process: i32, now: u64) -> bool {
        self.process == process && now.saturating_sub(self.at) <= LONGEST_SHUTDOWN
    }
}

/// The errors that the executables of a node have printed.
#[derive(Default)]
pub struct RuntimeErrors {
    latest: Option<RuntimeError>,
    /// The process of which a thread has panicked over an I/O error. `join` and poisoned locks pass that panic on.
    failing_process: Option<i32>,
    /// Whether a failed call explains the latest failed exit of a process.
    pub is_exit_excused: bool,
    /// When a process has last ended with an excused error. A shell that wraps it passes its status on.
    excused_at: Option<u64>,
    /// Whether the node's disk has been damaged or lost, which no call reports.
    pub has_damage: bool,
    /// The message of each exception that has ended a process, and was no crash.
    pub uncaught: Vec<String>,
    /// The first of those exceptions that no failed call or fault of the disk preceded.
    pub first_uncaught: Option<String>,
    /// The first of the others.
    pub first_excused: Option<String>,
    /// The first exception that points to a mistake, whether or not its process went on.
    pub first_mistake: Option<String>,
    /// Whether another has followed it, which withdrawing the first would hide.
    pub has_later_mistake: bool,
}

impl RuntimeErrors {
    /// Examines a line that a process has printed at the time `now`, and that is not indented.
    pub fn line(&mut self, process: i32, now: u64, line: &str, follows_failed_call: &dyn Fn() -> bool) {
        let class = exception_class(line);
        let sign = LANGUAGES.iter().find_map(|language| (language.errors.sign)(line));
        let is_among = |list: fn(&Language) -> &'static str| {
            class.is_some_and(|class| words_of_all(list).any(|listed| listed == class))
        };
        let may_report_call =
            is_among(|language| language.errors.reporting_classes) || sign == Some(ErrorSign::Recovered);
        let is_mistake = is_among(|language| language.errors.mistakes)
            || matches!(sign, Some(ErrorSign::Mistake | ErrorSign::Recovered));
        if is_mistake && !(may_report_call && follows_failed_call()) {
            self.note_mistake(line);
        }
        if let (Some(ErrorSign::Handled), Some(handled)) = (sign, &self.latest) {
            self.first_mistake.take_if(|mistake| handled.message.ends_with(&*mistake));
        }
        if self.continue_latest(process, now, line, sign) {
            return;
        }
        let (severity, message, is_incomplete) = match sign {
            Some(ErrorSign::Message(severity)) => (severity, line, false),
            Some(ErrorSign::Unhandled(severity)) => {
                if severity != ErrorSeverity::Exception || !follows_failed_call() {
                    self.note_mistake(line);
                }
                (severity, line, false)
            }
            Some(ErrorSign::ThreadEnd(severity)) => (severity, line, true),
            Some(ErrorSign::Stack) => (ErrorSeverity::Exception, "", true),
            _ if class.is_some() => (ErrorSeverity::Unconfirmed, line, false),
            _ => return,
        };
        self.latest = Some(RuntimeError {
            severity,
            process,
            at: now,
            message: message.to_owned(),
            is_incomplete,
            follows_failed_call: follows_failed_call(),
        });
        // Before Rust 1.73, the message of a panic is in its first line.
        self.revise_excuse(line);
    }

    /// Withdraws the excuse of a panic if the runtime has raised it, as for an index out of range. Returns whether the
    /// panic is still excused.
    fn revise_excuse(&mut self, line: &str) -> bool {
        let Some(error) = &mut self.latest else { return false };
        if confirm(&error.message, line).is_some() {
            error.follows_failed_call = false;
            self.failing_process.take_if(|process| *process == error.process);
        }
        error.follows_failed_call
    }

    /// Returns whether a line belongs to the error that its process is printing.
    fn continue_latest(&mut self, process: i32, now: u64, line: &str, sign: Option<ErrorSign>) -> bool {
        let Some(error) = self.latest.as_mut().filter(|error| error.is_recent(process, now)) else {
            return false;
        };
        if error.is_incomplete && sign != Some(ErrorSign::Stack) {
            error.is_incomplete = false;
            if error.message.is_empty() {
                line.clone_into(&mut error.message);
            } else {
                // It has ended a thread, so nothing has handled it.
                error.message = format!("{} {line}", error.message);
                let message = error.message.clone();
                if self.revise_excuse(line) {
                    self.failing_process = Some(process);
                } else {
                    self.note_mistake(&message);
                }
            }
        } else if error.severity == ErrorSeverity::Unconfirmed
            && let Some(severity) = confirm(&error.message, line)
        {
            error.severity = severity;
            if severity != ErrorSeverity::Exception && !error.follows_failed_call {
                let message = error.message.clone();
                self.note_mistake(&message);
            }
        } else {
            return error.is_incomplete
                || matches!(error.severity, ErrorSeverity::Fatal | ErrorSeverity::FatalUnlessDiskFailed);
        }
        true
    }

    fn note_mistake(&mut self, message: &str) {
        self.has_later_mistake = self.first_mistake.is_some();
        self.first_mistake.get_or_insert_with(|| message.to_owned());
    }

    /// Discards the errors with this line from those that cause warnings.
    pub fn withdraw(&mut self, line: &str) {
        self.first_uncaught.take_if(|message| message.contains(line));
        self.first_mistake.take_if(|message| message.contains(line));
    }

    /// Discards the error of a program that has ended, because its next start has the same process ids.
    pub fn discard_latest(&mut self) {
        self.latest = None;
        self.failing_process = None;
        self.excused_at = None;
    }

    /// Returns what the runtime of a process printed before it aborted.
    pub fn abort_message(&mut self, process: i32, now: u64) -> Option<String> {
        self.latest.take_if(|error| error.is_recent(process, now)).map(|error| error.message)
    }

    /// Notes that a process exits with a failure. Returns the message of its runtime if that is a crash.
    pub fn fatal_error(&mut self, process: i32, now: u64, exit: FailedExit) -> Option<String> {
        let is_passed_on = self.excused_at.is_some_and(|at| now <= at + LONGEST_SHUTDOWN);
        self.is_exit_excused = exit.follows_failed_call || exit.is_tolerated || is_passed_on;
        let RuntimeError { severity, message, follows_failed_call, .. } =
            self.latest.take_if(|error| error.is_recent(process, now))?;
        // What a runtime does while it shuts down is not the cause of its error.
        self.is_exit_excused = follows_failed_call || exit.is_tolerated;
        self.excused_at = self.is_exit_excused.then_some(now);
        // A panic or an exception is also how a server stops that has lost its database or cannot write its log.
        let is_excused = follows_failed_call
            || exit.follows_disk_error
            || self.has_damage
            || (severity != ErrorSeverity::Exception && self.failing_process == Some(process));
        // The scene judges the assertions of clients, which may give up in other ways.
        let is_judged = exit.is_of_server && !is_excused && !exit.is_tolerated;
        let is_crash = match severity {
            ErrorSeverity::Unconfirmed => return None,
            ErrorSeverity::Exception => is_judged && !exit.is_auxiliary && is_assertion(&message),
            ErrorSeverity::Panic(status) => is_judged && exit.status == status,
            ErrorSeverity::Fatal => true,
            ErrorSeverity::FatalUnlessDiskFailed => !exit.follows_disk_error,
        };
        // Some classes, such as `NameError`, report no failed call. They remain mistakes, as when they are only logged.
        if severity != ErrorSeverity::Exception || !follows_failed_call || exit.follows_disk_error {
            self.first_mistake.take_if(|mistake| *mistake == message);
        }
        if is_crash && !exit.allows_crashes {
            return Some(message);
        }
        self.uncaught.push(message.clone());
        let first = if is_excused { &mut self.first_excused } else { &mut self.first_uncaught };
        first.get_or_insert(message);
        None
    }
}

fn confirm(message: &str, line: &str) -> Option<ErrorSeverity> {
    LANGUAGES.iter().find_map(|language| (language.errors.confirm)(message, line))
}

/// Whether a reply has the code by which HTTP, Redis or PostgreSQL reports that it cannot serve at the moment.
pub fn refuses_service(reply: &[u8]) -> bool {
    match reply {
        [b'H', b'T', b'T', b'P', b'/', _, _, _, b' ', b'5', ..] => true,
        [b'E', 0, 0, fields @ ..] => fields.windows(6).take(32).any(|field| field == b"\0C57P0"),
        _ => reply.starts_with(b"-LOADING "),
    }
}

//! Recognises the fatal errors and uncaught exceptions that the runtimes of languages print.
//!
//! Go and Rust end a process that has panicked with an ordinary status, and so do Python, Java and Node after an
//! exception. Only the text distinguishes that from an orderly failure. A text alone is never a crash, because programs
//! also log the errors that they have handled: the process that printed it has to fail too.

use super::read_errors;
use super::words::{exception_class, is_io_error};
use crate::{LANGUAGES, words_of_all};

/// Maximum time from an error's text to the exit that it explains, in nanoseconds.
const LONGEST_SHUTDOWN: u64 = 1_000_000_000;
/// Maximum time from a failed call to the exception that reports it, in nanoseconds.
const MAX_REPORT_DELAY: u64 = 100_000_000;
/// Beginnings of the words in messages that may report a failed call. Others may be mistakes in its handler.
const FAILURE_WORDS: &str = "abort closed database disk error fail lost network reset terminated unable";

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
}

/// The circumstances in which a process exits with a failure.
#[derive(Clone, Copy)]
pub struct FailedExit {
    pub status: i32,
    pub is_of_server: bool,
    pub follows_disk_error: bool,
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
    /// When a call last failed with an error of the disk or the network.
    pub failed_io_at: Option<u64>,
    /// Whether the node's disk has been damaged or lost, which no call reports.
    pub has_damage: bool,
    /// The number of processes that an exception has ended.
    pub uncaught: u64,
    /// The first of those exceptions that no error of the disk preceded.
    pub first_uncaught: Option<String>,
    /// The first exception that points to a mistake, whether or not its process went on.
    pub first_mistake: Option<String>,
}

impl RuntimeErrors {
    /// Examines a line that a process has printed at the time `now`, and that is not indented.
    pub fn line(&mut self, process: i32, now: u64, line: &str) {
        let class = exception_class(line);
        let sign = LANGUAGES.iter().find_map(|language| (language.errors.sign)(line));
        let is_mistake =
            |class| words_of_all(|language| language.errors.mistakes).any(|mistake| mistake == class);
        if class.is_some_and(|class| is_mistake(class) && !self.wraps_failed_io(now, class, line))
            || sign == Some(ErrorSign::Mistake)
        {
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
                self.note_mistake(line);
                (severity, line, false)
            }
            Some(ErrorSign::ThreadEnd(severity)) => (severity, line, true),
            Some(ErrorSign::Stack) => (ErrorSeverity::Exception, "", true),
            _ if class.is_some() => (ErrorSeverity::Unconfirmed, line, false),
            _ => return,
        };
        self.latest =
            Some(RuntimeError { severity, process, at: now, message: message.to_owned(), is_incomplete });
    }

    /// Whether an exception only passes on the error of a call, in a class that its runtime uses for anything.
    fn wraps_failed_io(&self, now: u64, class: &str, line: &str) -> bool {
        let message = line.to_ascii_lowercase();
        self.failed_io_at.is_some_and(|at| now.saturating_sub(at) <= MAX_REPORT_DELAY)
            && words_of_all(|language| language.errors.general_classes).any(|general| general == class)
            && message
                .split([' ', '('])
                .any(|word| FAILURE_WORDS.split(' ').any(|stem| word.starts_with(stem)))
            && !message.contains(" is not ")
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
                if is_io_error(line) {
                    self.failing_process = Some(process);
                }
                let message = error.message.clone();
                self.note_mistake(&message);
            }
        } else if error.severity == ErrorSeverity::Unconfirmed
            && let Some(severity) =
                LANGUAGES.iter().find_map(|language| (language.errors.confirm)(&error.message, line))
        {
            error.severity = severity;
            if severity != ErrorSeverity::Exception {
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
        if self.first_mistake.is_none() && !reports_io_error(message) {
            self.first_mistake = Some(message.to_owned());
        }
    }

    /// Discards the error of a program that has ended, because its next start has the same process ids.
    pub fn discard_latest(&mut self) {
        self.latest = None;
        self.failing_process = None;
        self.failed_io_at = None;
    }

    /// Returns what the runtime of a process printed before it aborted.
    pub fn abort_message(&mut self, process: i32, now: u64) -> Option<String> {
        self.latest.take_if(|error| error.is_recent(process, now)).map(|error| error.message)
    }

    /// Notes that a process exits with a failure. Returns the message of its runtime if that is a crash.
    pub fn fatal_error(&mut self, process: i32, now: u64, exit: FailedExit) -> Option<String> {
        let RuntimeError { severity, message, .. } =
            self.latest.take_if(|error| error.is_recent(process, now))?;
        let is_crash = match severity {
            ErrorSeverity::Unconfirmed => return None,
            ErrorSeverity::Exception => false,
            // A panic is also how a client gives up, or a server that has lost its database or cannot write its log.
            ErrorSeverity::Panic(status) => {
                exit.status == status
                    && exit.is_of_server
                    && !exit.follows_disk_error
                    && !self.has_damage
                    && self.failing_process != Some(process)
                    && !reports_io_error(&message)
            }
            ErrorSeverity::Fatal => true,
            ErrorSeverity::FatalUnlessDiskFailed => !exit.follows_disk_error,
        };
        if is_crash && !exit.allows_crashes {
            return Some(message);
        }
        self.uncaught += 1;
        self.first_mistake.take_if(|mistake| *mistake == message);
        if !exit.follows_disk_error {
            self.first_uncaught.get_or_insert(message);
        }
        None
    }
}

/// Ignores a place in the line, whose file may be `connection.rs`.
fn reports_io_error(line: &str) -> bool {
    match read_errors(&[line]).pop() {
        Some(report) => is_io_error(&format!("{} {}", report.error.class, report.error.message)),
        None => is_io_error(line),
    }
}

//! Recognises the fatal errors and uncaught exceptions that the runtimes of languages print.
//!
//! Go and Rust end a process that has panicked with an ordinary status, and so do Python, Java and Node after an
//! exception. Only the text distinguishes that from an orderly failure. A text alone is never a crash, because programs
//! also log the errors that they have handled: the process that printed it has to fail too.

use crate::kernel::console::without_colours;
use crate::kernel::{Kernel, ProgramRole};
use crate::platform::PANICKED;

/// The status with which Go ends after a panic or a fatal error.
const GO_PANICKED: i32 = 2;
/// Maximum time from an error's text to the exit that it explains, in nanoseconds.
const LONGEST_SHUTDOWN: u64 = 1_000_000_000;
/// The number of bytes of a line that are examined.
const LONGEST_MESSAGE: usize = 400;

/// Parts of the messages for the errors that faults cause, in lower case and without spaces.
const IO_ERRORS: &str = "connect refused econn resetby brokenpipe epipe timeout timedout deadline elapsed unreachable \
    noroute unavailable wouldblock unexpectedeof :eof hangup socketclosed input/output nospace enospc storagefull \
    incompletemessage incompleteread startingup shuttingdown interrupt fetchfailed emptyreply eofexception \
    closedchannel serverclosed contextcanceled nosuchhost alreadyinuse";
/// The exceptions whose messages quote names in the program, which may be `connection` or `timeout`.
const NAMING_ERRORS: [&str; 6] = [
    "AttributeError",
    "KeyError",
    "NameError",
    "NullPointerException",
    "ReferenceError",
    "UnboundLocalError",
];
/// The exceptions that stand for a mistake in the program even if a framework has caught them.
const MISTAKES: &str = "AssertionError AttributeError IndexError KeyError NameError RangeError RecursionError \
    ReferenceError RuntimeError TypeError UnboundLocalError ValueError ZeroDivisionError ArithmeticException \
    ArrayIndexOutOfBoundsException ClassCastException ConcurrentModificationException IndexOutOfBoundsException \
    NullPointerException NullReferenceException OutOfMemoryError StackOverflowError";
/// The beginnings of the lines after which a runtime gives up.
const FATAL_ERRORS: [&str; 12] = [
    "panic: runtime error:",
    "panic: assignment to entry in nil map",
    "panic: interface conversion:",
    "panic: send on closed channel",
    "panic: close of closed channel",
    "Fatal Python error:",
    "# A fatal error has been detected by the Java Runtime Environment",
    "# There is insufficient memory for the Java Runtime Environment",
    "Terminating due to java.lang.OutOfMemoryError",
    "SUMMARY: AddressSanitizer:",
    "SUMMARY: ThreadSanitizer:",
    "SUMMARY: UndefinedBehaviorSanitizer:",
];
/// The subclasses of Java's `VirtualMachineError`.
const JAVA_ERRORS: [&str; 3] =
    ["java.lang.OutOfMemoryError", "java.lang.StackOverflowError", "java.lang.InternalError"];

/// Whether a message names an error of the network or of a disk, after which a correct program may give up.
pub fn is_io_error(message: &str) -> bool {
    let plain = message.to_ascii_lowercase().replace(' ', "");
    IO_ERRORS.split(' ').any(|part| plain.contains(part))
        && !NAMING_ERRORS.iter().any(|class| message.contains(class))
}

/// What an error means if its process fails.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RuntimeErrorKind {
    /// Nothing, until a later line shows that a runtime has printed it.
    Unconfirmed,
    Exception,
    /// A panic, after which the runtime ends with this status.
    Panic(i32),
    Fatal,
}

struct RuntimeError {
    kind: RuntimeErrorKind,
    process: i32,
    at: u64,
    message: String,
    /// Whether the message follows on the next line that is not indented.
    is_incomplete: bool,
}

/// The errors that the executables of a node have printed.
#[derive(Default)]
pub struct RuntimeErrors {
    latest: Option<RuntimeError>,
    /// The process of which a thread has panicked over an I/O error. `join` and poisoned locks pass that panic on.
    failing_process: Option<i32>,
    /// Whether the node's disk has been damaged or lost, which no call reports.
    has_damage: bool,
    /// The number of processes that an exception has ended.
    pub uncaught: u64,
    /// The first of those exceptions that no error of the disk preceded.
    pub first_uncaught: Option<String>,
    /// The first exception that points to a mistake, whether or not its process went on.
    pub first_mistake: Option<String>,
}

/// Returns the class with which a line such as `java.io.IOException: closed` begins, without its package.
pub(super) fn exception_class(line: &str) -> Option<&str> {
    let class = line.split([':', ' ']).next()?.rsplit('.').next()?;
    (class.ends_with("Error") || class.ends_with("Exception")).then_some(class)
}

impl RuntimeErrors {
    /// Examines a line that a process has printed at the time `now`.
    pub(in crate::kernel) fn line(&mut self, process: i32, now: u64, line: &[u8]) {
        use RuntimeErrorKind::{Exception, Fatal, Panic, Unconfirmed};
        if line.first().is_none_or(|first| b" \t\n[{".contains(first)) {
            return;
        }
        let mut plain = Vec::new();
        without_colours(line[..line.len().min(LONGEST_MESSAGE)].trim_ascii_end(), &mut plain);
        let line = &*String::from_utf8_lossy(&plain);
        let class = exception_class(line);
        if class.is_some_and(|class| MISTAKES.split(' ').any(|mistake| mistake == class))
            || line.contains("http: panic serving")
            || line == "WARNING: DATA RACE"
        {
            self.note_mistake(line);
        }
        // Python also prints the exceptions that were handled on the way to the last one.
        if line.starts_with("During handling of the above") || line.starts_with("The above exception was") {
            let handled = self.latest.as_ref().map(|error| &error.message);
            self.first_mistake.take_if(|mistake| handled.is_some_and(|handled| handled.ends_with(&*mistake)));
        }
        if self.continue_latest(process, now, line) {
            return;
        }
        let begins = |texts: &[&str]| texts.iter().any(|text| line.starts_with(text));
        let (kind, message, is_incomplete) = if begins(&FATAL_ERRORS) {
            self.note_mistake(line);
            (Fatal, line, false)
        } else if begins(&["Exception in thread "]) {
            // Python's line ends with the name of the thread, and a traceback follows.
            let is_incomplete = line.ends_with(':');
            if !is_incomplete {
                self.note_mistake(line);
            }
            let is_fatal = JAVA_ERRORS.iter().any(|error| line.contains(error));
            (if is_fatal { Fatal } else { Exception }, line, is_incomplete)
        } else if begins(&["Traceback (most recent call last)"]) {
            (Exception, "", true)
        } else if begins(&["thread '"]) && panic_place(line).is_some() {
            (Panic(PANICKED), line, line.ends_with(':'))
        } else if begins(&["Unhandled exception.", "PHP Fatal error:", "Node.js v"])
            || (line.ends_with("Error)") && line.contains(":in "))
        {
            (Exception, line, false)
        } else if class.is_some()
            || begins(&[
                "panic: ",
                "fatal error: ",
                "FATAL ERROR: ",
                "SIGSEGV: ",
                "SIGABRT: ",
                "SIGBUS: ",
                "SIGILL: ",
                "SIGFPE: ",
            ])
        {
            (Unconfirmed, line, false)
        } else {
            return;
        };
        self.latest =
            Some(RuntimeError { kind, process, at: now, message: message.to_owned(), is_incomplete });
    }

    /// Returns whether a line belongs to the error that its process is printing.
    fn continue_latest(&mut self, process: i32, now: u64, line: &str) -> bool {
        let Some(error) = self.latest.as_mut().filter(|error| error.is_recent(process, now)) else {
            return false;
        };
        let is_unconfirmed = error.kind == RuntimeErrorKind::Unconfirmed;
        if error.is_incomplete && !line.starts_with("Traceback ") {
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
        } else if is_unconfirmed
            && line.starts_with("goroutine ")
            && exception_class(&error.message).is_none()
        {
            let is_panic = error.message.starts_with("panic: ");
            error.kind =
                if is_panic { RuntimeErrorKind::Panic(GO_PANICKED) } else { RuntimeErrorKind::Fatal };
            let message = error.message.clone();
            self.note_mistake(&message);
        } else if is_unconfirmed && line.starts_with("Node.js v") {
            error.kind = RuntimeErrorKind::Exception;
        } else {
            return error.is_incomplete || error.kind == RuntimeErrorKind::Fatal;
        }
        true
    }

    fn note_mistake(&mut self, message: &str) {
        if self.first_mistake.is_none() && !is_io_error(without_place(message)) {
            self.first_mistake = Some(message.to_owned());
        }
    }

    /// Discards the error of a program that has ended, because its next start has the same process ids.
    pub(in crate::kernel) fn discard_latest(&mut self) {
        self.latest = None;
        self.failing_process = None;
    }
}

/// Returns the rest of a line that reports a panic of Rust, from its place on.
pub(super) fn panic_place(line: &str) -> Option<&str> {
    Some(line.split_once(" panicked at ")?.1)
}

/// Leaves out the place of a panic of Rust, whose file may be `connection.rs`.
fn without_place(message: &str) -> &str {
    let after_place = || Some(panic_place(message)?.split_once(": ")?.1);
    after_place().unwrap_or(message)
}

impl RuntimeError {
    fn is_recent(&self, process: i32, now: u64) -> bool {
        self.process == process && now.saturating_sub(self.at) <= LONGEST_SHUTDOWN
    }
}

impl Kernel {
    fn take_runtime_error(&mut self) -> Option<RuntimeError> {
        let process = self.caller.process.id();
        let now = self.caller.now();
        self.console.errors.latest.take_if(|error| error.is_recent(process, now))
    }

    /// Returns what the runtime of the current process printed before it aborted.
    pub(in crate::kernel) fn abort_message(&mut self) -> Option<String> {
        self.take_runtime_error().map(|error| error.message)
    }

    /// Notes that the current process exits with a failure. Returns the message of its runtime if that is a crash.
    pub(in crate::kernel) fn fatal_error(&mut self, status: i32) -> Option<String> {
        let RuntimeError { kind, message, process, .. } = self.take_runtime_error()?;
        // A panic is how many programs stop when they cannot write their log.
        let is_excused = self.files.has_met_disk_error();
        let is_crash = match kind {
            RuntimeErrorKind::Unconfirmed => return None,
            RuntimeErrorKind::Exception => false,
            // `panic(err)` and `unwrap` are also how a client gives up, or a server that has lost its database.
            RuntimeErrorKind::Panic(expected) => {
                status == expected
                    && self.setup.role == ProgramRole::Server
                    && !is_excused
                    && !self.console.errors.has_damage
                    && self.console.errors.failing_process != Some(process)
                    && !is_io_error(without_place(&message))
            }
            // Python reports a module that it cannot read during its start as fatal.
            RuntimeErrorKind::Fatal => !(is_excused && message.starts_with("Fatal Python")),
        };
        if is_crash && !self.allows_crashes() {
            return Some(message);
        }
        let errors = &mut self.console.errors;
        errors.uncaught += 1;
        errors.first_mistake.take_if(|mistake| *mistake == message);
        if !is_excused {
            errors.first_uncaught.get_or_insert(message);
        }
        None
    }

    /// Notes that stored data may be wrong or missing, so that a correct server may panic when it finds that.
    pub fn note_damage(&mut self) {
        self.console.errors.has_damage = true;
    }

    pub fn runtime_errors(&self) -> &RuntimeErrors {
        &self.console.errors
    }
}

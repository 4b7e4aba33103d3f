//! The lines in which a kernel reports to the scene, the judges and the diagnosis.
//!
//! They are part of the trace, and users' judges match them, so their bytes are a format.

use crate::explanation::{ActionKind, ActionVerb};
use crate::plan::signal_name;
use core::fmt;
use seedfast_boundary::ObservationKind;

/// The beginning of the lines that a kernel logs.
pub const NOTICE: &str = "[seedfast] ";

/// A violation that the model of Linux detected: the invariant and what happened, separated by a line break.
pub const VIOLATION: ObservationKind = ObservationKind(252);

/// What has killed a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KillCause {
    /// The signal with this number.
    Signal(i32),
    /// A function called `abort`.
    Abort,
    /// The power failed within a call.
    PowerLoss,
}

impl KillCause {
    /// What a fault or a supervisor kills with.
    pub const SIGKILL: Self = Self::Signal(9);
}

/// A line that a kernel logs about its program. It is displayed without [`NOTICE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KernelNotice<'a> {
    /// The setup has started.
    SetupStarted,
    /// The program has started.
    Started,
    /// It has shown its sign of readiness.
    Ready,
    /// It has exited with this status.
    Exited(i32),
    /// A fault or an operator has sent it this signal.
    ReceivedSignal(i32),
    /// It has ended without an exit.
    Killed(KillCause),
    /// It was stopped so that its disk can be audited.
    StoppedForAudit,
    /// Its driver has no more operations for it.
    WorkloadEnded,
    /// It is a judge, and requests the lines and the history.
    JudgeIsDue,
    /// The status of a response that it has read, and the request.
    Http(&'a str),
    /// It has changed the file at this path, for which a strike waits.
    ChangedFile(&'a str),
    /// A strike has failed a sync of the file at this path.
    SyncRejected(&'a str),
    /// A strike has damaged a file. The text describes what the disk did.
    FileDamaged(&'a str),
    /// The fault at a request with this index among those of the plan was injected.
    RequestFault(usize),
    /// A strike has reset a connection. The text is the sentence for a report.
    ConnectionReset(&'a str),
    /// A strike has stalled its first thread.
    ThreadsSlowed,
    /// Its inline script fails in the line with this number. The shell logs this itself.
    ScriptFailed(&'a str),
    /// A remark on which nothing depends.
    Other(&'a str),
}

const FIXED: [(KernelNotice<'_>, &str); 10] = [
    (KernelNotice::ThreadsSlowed, "injected slow threads"),
    (KernelNotice::SetupStarted, "started for its setup"),
    (KernelNotice::Started, "started"),
    (KernelNotice::Ready, "ready"),
    (KernelNotice::Killed(KillCause::SIGKILL), "killed by SIGKILL"),
    (KernelNotice::Killed(KillCause::Abort), "killed by SIGABRT"),
    (KernelNotice::Killed(KillCause::PowerLoss), "killed by a power loss"),
    (KernelNotice::StoppedForAudit, "stopped for the audit of its disk"),
    (KernelNotice::WorkloadEnded, "stopped at the end of its workload"),
    (KernelNotice::JudgeIsDue, "receives the lines of the run"),
];
const EXITED: &str = "exited with status ";
const KILLED: &str = "killed by signal ";
const RECEIVED: &str = "received signal ";
const HTTP: &str = "http ";
const CHANGED: &str = "changed the file ";
const REJECTED: &str = "the disk rejected a sync of ";
const REQUEST_FAULT: &str = "injected request fault ";
const RESET: &str = "injected a reset: ";
const SCRIPT_FAILED: &str = "the script ends in line ";
const DAMAGED: &str = "the disk ";

impl<'a> KernelNotice<'a> {
    /// Returns `None` for a line of a program.
    pub fn decode(line: &'a str) -> Option<Self> {
        let text = line.strip_prefix(NOTICE)?;
        let number = |prefix| text.strip_prefix(prefix)?.parse().ok();
        let fixed = FIXED.iter().find(|(_, fixed)| *fixed == text).map(|(notice, _)| *notice);
        fixed
            .or(number(EXITED).map(Self::Exited))
            .or(number(KILLED).map(KillCause::Signal).map(Self::Killed))
            .or(number(RECEIVED).map(Self::ReceivedSignal))
            .or(text.strip_prefix(HTTP).map(Self::Http))
            .or(text.strip_prefix(CHANGED).map(Self::ChangedFile))
            .or(text.strip_prefix(REJECTED).map(Self::SyncRejected))
            .or(text.strip_prefix(DAMAGED).map(Self::FileDamaged))
            .or(text.strip_prefix(REQUEST_FAULT).and_then(|index| index.parse().ok()).map(Self::RequestFault))
            .or(text.strip_prefix(RESET).map(Self::ConnectionReset))
            .or(text.strip_prefix(SCRIPT_FAILED).map(Self::ScriptFailed))
            .or(Some(Self::Other(text)))
    }

    /// Decodes an observation. One that is not UTF-8 gives `None`, as a line of a program does.
    pub fn of_bytes(line: &'a [u8]) -> Option<Self> {
        // Most lines are a program's, and need no validation.
        line.strip_prefix(NOTICE.as_bytes())?;
        Self::decode(str::from_utf8(line).ok()?)
    }

    /// Returns the pieces of the line of [`Self::Http`], whose request may have any bytes.
    pub fn http_line(status: &'a [u8], request: &'a [u8]) -> [&'a [u8]; 5] {
        [NOTICE.as_bytes(), HTTP.as_bytes(), status, b" ", request]
    }

    /// Describes it for a story, where signals have their names.
    pub fn sentence(self) -> String {
        match self {
            Self::ReceivedSignal(signal) => format!("received {}", signal_name(signal)),
            Self::Killed(KillCause::Signal(signal)) => format!("killed by {}", signal_name(signal)),
            _ => self.to_string(),
        }
    }

    /// Whether it is the only record of the moment at which a fault took effect.
    pub fn is_injection(self) -> bool {
        matches!(self, Self::RequestFault(_) | Self::ConnectionReset(_) | Self::ThreadsSlowed)
    }

    /// Classifies it for a story.
    pub fn action(self) -> (ActionKind, ActionVerb) {
        match self {
            Self::SetupStarted => (ActionKind::Lifecycle, ActionVerb::StartSetup),
            Self::Started => (ActionKind::Lifecycle, ActionVerb::Start),
            Self::Ready => (ActionKind::Lifecycle, ActionVerb::Ready),
            Self::Exited(status) => (ActionKind::Lifecycle, ActionVerb::Exit(status)),
            Self::Killed(KillCause::PowerLoss) => (ActionKind::Loss, ActionVerb::LosePower),
            Self::Killed(_) => (ActionKind::Loss, ActionVerb::Kill),
            Self::WorkloadEnded => (ActionKind::Lifecycle, ActionVerb::EndWorkload),
            Self::Http(_) => (ActionKind::Log, ActionVerb::HttpResponse),
            _ if self.is_injection() => (ActionKind::Fault, ActionVerb::Other),
            _ => (ActionKind::Lifecycle, ActionVerb::Other),
        }
    }
}

impl fmt::Display for KernelNotice<'_> {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (FIXED.iter().find(|(notice, _)| notice == self), self) {
            (Some((_, text)), _) => to.write_str(text),
            (_, Self::Exited(status)) => write!(to, "{EXITED}{status}"),
            (_, Self::Killed(KillCause::Signal(signal))) => write!(to, "{KILLED}{signal}"),
            (_, Self::Http(response)) => write!(to, "{HTTP}{response}"),
            (_, Self::ReceivedSignal(signal)) => write!(to, "{RECEIVED}{signal}"),
            (_, Self::ChangedFile(path)) => write!(to, "{CHANGED}{path}"),
            (_, Self::SyncRejected(path)) => write!(to, "{REJECTED}{path}"),
            (_, Self::FileDamaged(how)) => write!(to, "{DAMAGED}{how}"),
            (_, Self::RequestFault(index)) => write!(to, "{REQUEST_FAULT}{index}"),
            (_, Self::ConnectionReset(sentence)) => write!(to, "{RESET}{sentence}"),
            (_, Self::ScriptFailed(line)) => write!(to, "{SCRIPT_FAILED}{line}"),
            (_, Self::Other(text)) => to.write_str(text),
            _ => unreachable!("the table has all other notices"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notices_keep_their_bytes() {
        for (notice, line) in [
            (KernelNotice::Killed(KillCause::SIGKILL), "[seedfast] killed by SIGKILL"),
            (KernelNotice::Killed(KillCause::Signal(2)), "[seedfast] killed by signal 2"),
            (KernelNotice::ReceivedSignal(9), "[seedfast] received signal 9"),
            (KernelNotice::JudgeIsDue, "[seedfast] receives the lines of the run"),
            (KernelNotice::ChangedFile("/a b"), "[seedfast] changed the file /a b"),
            (KernelNotice::SyncRejected("/a"), "[seedfast] the disk rejected a sync of /a"),
            (KernelNotice::RequestFault(1), "[seedfast] injected request fault 1"),
            (KernelNotice::ConnectionReset("a"), "[seedfast] injected a reset: a"),
            (KernelNotice::FileDamaged("cut /a"), "[seedfast] the disk cut /a"),
        ] {
            assert_eq!(format!("{NOTICE}{notice}"), line);
            assert_eq!(KernelNotice::of_bytes(line.as_bytes()), Some(notice));
        }
        let line = KernelNotice::http_line(b"200", b"GET /").concat();
        assert_eq!(KernelNotice::of_bytes(&line), Some(KernelNotice::Http("200 GET /")));
        assert_eq!(KernelNotice::of_bytes(b"started"), None);
    }

    #[test]
    fn a_story_names_the_signals_that_have_a_name() {
        assert_eq!(KernelNotice::Killed(KillCause::Signal(2)).sentence(), "killed by SIGINT");
        assert_eq!(KernelNotice::ReceivedSignal(37).sentence(), "received signal 37");
    }
}

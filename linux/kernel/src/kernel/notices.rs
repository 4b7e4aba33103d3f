//! The lines in which a kernel reports to the scene and the diagnosis.
//!
//! They are part of the trace, and users' judges match them, so their bytes are a format. The judges of
//! `seedfast-harness` and the list of faults in `seedfast-campaign` also match some of them.

use super::NOTICE;
use seedfast_sim::explanation::{ActionKind, ActionVerb};
use std::fmt;

/// What has killed a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KillCause {
    Signal(i32),
    /// A function called `abort`.
    Abort,
    PowerLoss,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KernelNotice<'a> {
    SetupStarted,
    Started,
    Ready,
    Exited(i32),
    Killed(KillCause),
    StoppedForAudit,
    WorkloadEnded,
    /// The status of a response that the program has read, and its request.
    Http(&'a str),
    /// Any other line. Some of these are matched too: a changed file, a judge that is due, and the faults of a disk.
    Other(&'a str),
}

const FIXED: [(KernelNotice<'_>, &str); 8] = [
    (KernelNotice::SetupStarted, "started for its setup"),
    (KernelNotice::Started, "started"),
    (KernelNotice::Ready, "ready"),
    (KernelNotice::Killed(KillCause::Signal(libc::SIGKILL)), "killed by SIGKILL"),
    (KernelNotice::Killed(KillCause::Abort), "killed by SIGABRT"),
    (KernelNotice::Killed(KillCause::PowerLoss), "killed by a power loss"),
    (KernelNotice::StoppedForAudit, "stopped for the audit of its disk"),
    (KernelNotice::WorkloadEnded, "stopped at the end of its workload"),
];
const EXITED: &str = "exited with status ";
const KILLED: &str = "killed by signal ";
pub(super) const HTTP: &str = "http ";

impl<'a> KernelNotice<'a> {
    /// Returns `None` for a line of a program.
    pub fn decode(line: &'a str) -> Option<Self> {
        let text = line.strip_prefix(NOTICE)?;
        let number = |prefix| text.strip_prefix(prefix)?.parse().ok();
        let fixed = FIXED.iter().find(|(_, fixed)| *fixed == text).map(|(notice, _)| *notice);
        fixed
            .or(number(EXITED).map(Self::Exited))
            .or(number(KILLED).map(KillCause::Signal).map(Self::Killed))
            .or(text.strip_prefix(HTTP).map(Self::Http))
            .or(Some(Self::Other(text)))
    }

    pub(super) fn action(self) -> (ActionKind, ActionVerb) {
        match self {
            Self::SetupStarted => (ActionKind::Lifecycle, ActionVerb::StartSetup),
            Self::Started => (ActionKind::Lifecycle, ActionVerb::Start),
            Self::Ready => (ActionKind::Lifecycle, ActionVerb::Ready),
            Self::Exited(status) => (ActionKind::Lifecycle, ActionVerb::Exit(status)),
            Self::Killed(KillCause::PowerLoss) => (ActionKind::Loss, ActionVerb::LosePower),
            Self::Killed(_) => (ActionKind::Loss, ActionVerb::Kill),
            Self::WorkloadEnded => (ActionKind::Lifecycle, ActionVerb::EndWorkload),
            Self::Http(_) => (ActionKind::Log, ActionVerb::HttpResponse),
            Self::StoppedForAudit | Self::Other(_) => (ActionKind::Lifecycle, ActionVerb::Other),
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
            (_, Self::Other(text)) => to.write_str(text),
            _ => unreachable!("the table has all other notices"),
        }
    }
}

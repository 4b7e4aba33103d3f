//! Every entry of a schedule as a typed value.
//!
//! [`Fault`] never grows, so a schedule holds all newer faults as the text of a [`Fault::Control`]. Only this module
//! reads and writes that text (`commands.rs`), and the table that stands for a strike in a file (`stored.rs`).
//! `notices.rs` does the same for the lines in which a kernel reports what has happened.

mod commands;
pub(crate) mod notices;
pub(crate) mod places;
pub(crate) mod stored;

use crate::deviation::{CrashSeverity, Deviation};
use crate::requests::RequestDeviation;
use crate::schedule::{Fault, Loss};
use crate::strike::PlannedStrike;

/// The names of the signals of Linux without `SIG`, from number 1 on.
pub const SIGNAL_NAMES: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD \
                                CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";

/// Returns `SIGINT` for 2, and `signal 37` for a number without a name.
pub fn signal_name(signal: i32) -> String {
    match SIGNAL_NAMES.split(' ').zip(1..).find(|(_, number)| *number == signal) {
        Some((name, _)) => format!("SIG{name}"),
        None => format!("signal {signal}"),
    }
}

/// What an entry of a schedule does. The variants from `Terminate` on exist only for programs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecodedFault {
    /// A fault that is not a command.
    Plain(Fault),
    /// A fault whose node or moment may be chosen during the run. New kinds of faults are its effects.
    Strike(PlannedStrike),
    /// A fault of exactly one message, timer or output.
    Deviation(Deviation),
    /// A command that only the process of the node interprets.
    Command(String),
    /// A command with a reserved beginning and an invalid rest.
    Malformed {
        /// The text.
        command: String,
        /// What it should be.
        advice: &'static str,
    },
    /// The program receives its stop signal.
    Terminate,
    /// The program receives this signal.
    Signal(u8),
    /// The program crashes at a later change of a file.
    CrashInWrite(AimedCrash),
    /// The program crashes at a point that an exploration has found.
    CrashAtPoint {
        /// What is lost.
        severity: CrashSeverity,
        /// The number of the point, from 1 and through all starts of the program.
        point: u64,
        /// A comment for readers of the schedule.
        remark: String,
    },
    /// The kernels offer their crash points in the trace.
    OfferCrashPoints,
    /// A crash point by itself. No call follows a program's last change, which may be the unsynced one.
    LastCrashPoint,
    /// A fault is injected at one request.
    Request(RequestDeviation),
    /// A thread is preempted.
    Preemption {
        /// Where, and for how long.
        switch: ThreadSwitch,
        /// The thread and its line of code, which only the recording run could name.
        remark: String,
    },
}

impl DecodedFault {
    /// Whether it has a place in the code instead of a time. Kernels read such entries from the plan, and the world
    /// does not get them: as inputs they would cause turns, and so change the run.
    pub fn is_placed(&self) -> bool {
        matches!(
            self,
            Self::CrashAtPoint { .. } | Self::OfferCrashPoints | Self::Preemption { .. } | Self::Request(_)
        )
    }
}

/// A crash within a call that changes a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AimedCrash {
    /// What is lost.
    pub loss: Loss,
    /// The number of changes to files that precede it. For a power loss, syncs count too.
    pub changes: u8,
    /// Whether the changes are those of the program's next start.
    pub is_for_next_start: bool,
}

/// When a switch happens. It names no thread and no time, so that it stays valid when shrinking changes those.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SwitchTrigger {
    /// The node.
    pub node: u8,
    /// Which start of the node's program it is, from 1. Only those with a second thread count.
    pub start: u64,
    /// The instruction or the call.
    pub point: usize,
    /// The bytes on the stack, which distinguish the callers of a shared function, or 0 for any caller.
    pub depth: usize,
    /// How often a thread has been there, including this time.
    pub pass: u64,
}

/// The preemption of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreadSwitch {
    /// When it happens.
    pub trigger: SwitchTrigger,
    /// Whether the instruction or the call is executed first.
    pub is_after: bool,
    /// The nanoseconds for which the thread does not run.
    pub hold: u64,
    /// A digest of the executable's sites. The number of a point has a meaning only together with it.
    pub build: u32,
}

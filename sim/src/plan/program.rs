//! The faults that only programs have, and that their kernels execute.

use crate::deviation::CrashSeverity;
use crate::requests::RequestDeviation;
use crate::schedule::{Fault, Loss, Nanos, Target, Timed};
use serde::{Deserialize, Serialize};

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

/// What a kernel does to its program. Traces fix the text of each of these, so a new fault is an effect of a strike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ProgramFault {
    /// The program receives its stop signal.
    Terminate,
    /// The program receives another signal.
    Signal {
        /// Its number.
        number: u8,
    },
    /// The program crashes at a later change of a file.
    CrashInWrite(AimedCrash),
    /// The program crashes at a point that an exploration has found.
    CrashAtPoint {
        /// What is lost.
        severity: CrashSeverity,
        /// The number of the point, from 1 and through all starts of the program.
        point: u64,
        /// A comment for readers of the schedule.
        #[serde(default)]
        remark: String,
    },
    /// The kernels offer their crash points in the trace.
    OfferCrashPoints,
    /// A crash point by itself. No call follows a program's last change, which may be the unsynced one.
    LastCrashPoint,
    /// A fault is injected at one request.
    #[serde(rename = "at-request")]
    Request(RequestDeviation),
    /// A thread is preempted.
    Preemption {
        /// Where, and for how long.
        switch: ThreadSwitch,
        /// The thread and its line of code, which only the recording run could name.
        #[serde(default)]
        remark: String,
    },
}

impl ProgramFault {
    /// Returns its entry of a schedule.
    pub fn timed(self, at: Nanos, node: u8) -> Timed {
        Timed { at, fault: Fault::Program { target: Target::Node(node), fault: self } }
    }

    /// Checks the values that a file has given it.
    pub(super) fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Signal { number: 0 | 65.. } => Err("the `number` of a signal is from 1 to 64"),
            Self::CrashAtPoint { point: 0, .. } => Err("`point` counts from 1"),
            Self::Preemption { switch, .. } if u32::try_from(switch.hold).is_err() => {
                Err("`hold` is too long: give it at most 4 s")
            }
            _ => Ok(()),
        }
    }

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AimedCrash {
    /// What is lost.
    pub loss: Loss,
    /// The number of changes to files that precede it. For a power loss, syncs count too.
    pub changes: u8,
    /// Whether the changes are those of the program's next start.
    pub is_for_next_start: bool,
}

/// When a switch happens. It names no thread and no time, so that it stays valid when shrinking changes those.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SwitchTrigger {
    /// The node, which is the target of the fault.
    #[serde(skip)]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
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

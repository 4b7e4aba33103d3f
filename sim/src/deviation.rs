//! Deviations: faults that strike exactly one message, timer or output, and leave the run before it unchanged.
//!
//! The world executes them itself. `deviation.into()` gives the [`Fault`](crate::Fault) for a schedule.

use crate::schedule::{Loss, Nanos};
use core::fmt;
use seedfast_boundary::Duration;
use serde::{Deserialize, Serialize};

/// A fault that strikes one event. Messages and turns are counted from the time of the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Deviation {
    /// A message, a request or a response is lost or delayed at the moment at which it would arrive.
    #[serde(rename = "one-message")]
    Message {
        /// The sending endpoint.
        from: u8,
        /// The receiving endpoint.
        to: u8,
        /// Number of arrivals on that link that precede it.
        skip: u32,
        /// How much later it arrives; it is lost if absent. Between nodes, later messages overtake it. To or from a
        /// client, they wait behind it.
        delay: Option<Nanos>,
    },
    /// A node's monotonic clock jumps to the time of one of its timers, which fires after those that are due earlier.
    #[serde(rename = "early-timer")]
    Timer {
        /// The node.
        node: u8,
        /// Identifier of the timer. Nothing happens unless it is set.
        id: u16,
    },
    /// A node crashes within a turn.
    #[serde(rename = "crash-in-turn")]
    Crash {
        /// The node.
        node: u8,
        /// Number of turns with outputs that precede that turn.
        skip: u32,
        /// Number of outputs that take effect, counted as by [`Cut::AfterOutput`](crate::Cut::AfterOutput).
        outputs: u32,
        /// What is lost.
        severity: CrashSeverity,
        /// Time until the node restarts.
        downtime: Nanos,
    },
    /// A message between nodes arrives, and a copy of it arrives later.
    #[serde(rename = "one-duplicate")]
    Duplicate {
        /// The sending node.
        from: u8,
        /// The receiving node.
        to: u8,
        /// Number of arrivals on that link that precede it.
        skip: u32,
        /// How much later the copy arrives.
        delay: Nanos,
    },
}

/// What a [`Deviation::Crash`] leaves of the writes that are not durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum CrashSeverity {
    /// Only the process crashes, as with [`Loss::Process`].
    Process,
    /// The power fails, and all of them are lost.
    Power,
    /// The power fails, and the seed draws which parts of them survive.
    Tear,
}

impl CrashSeverity {
    /// All of them.
    pub const ALL: &[CrashSeverity] = &[Self::Process, Self::Power, Self::Tear];

    /// Returns its word in a command.
    pub fn name(self) -> &'static str {
        crate::scope::DeviationKind::from(self).name()
    }

    /// Returns the severity with this [name](Self::name).
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|severity| severity.name() == name)
    }

    /// Returns the kind of crash.
    pub fn loss(self) -> Loss {
        if self == Self::Process { Loss::Process } else { Loss::Power }
    }
}

impl fmt::Display for CrashSeverity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Process => "its process",
            Self::Power => "its power and all unsynced writes",
            Self::Tear => "its power and some unsynced writes",
        })
    }
}

impl Deviation {
    /// Returns the node under which a trace records it.
    pub(crate) fn node(self) -> u8 {
        match self {
            // One end of every link is a node, and clients have higher numbers.
            Self::Message { from, to, .. } | Self::Duplicate { from, to, .. } => from.min(to),
            Self::Timer { node, .. } | Self::Crash { node, .. } => node,
        }
    }

    pub(crate) fn each_endpoint(&mut self, visit: &mut dyn FnMut(&mut u8)) {
        match self {
            Self::Message { from, to, .. } | Self::Duplicate { from, to, .. } => {
                [from, to].into_iter().for_each(visit)
            }
            Self::Timer { node, .. } | Self::Crash { node, .. } => visit(node),
        }
    }
}

impl fmt::Display for Deviation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let but = |skip: u32| if skip == 0 { String::new() } else { format!(" but {skip}") };
        match *self {
            Self::Message { from, to, skip, delay: None } => {
                write!(f, "lose the next message{} from {from} to {to}", but(skip))
            }
            Self::Message { from, to, skip, delay: Some(delay) } => {
                let delay = Duration::from_nanos(delay);
                write!(f, "delay the next message{} from {from} to {to} by {delay}", but(skip))
            }
            Self::Duplicate { from, to, skip, delay } => {
                let delay = Duration::from_nanos(delay);
                write!(f, "repeat the next message{} from {from} to {to} after {delay}", but(skip))
            }
            Self::Timer { node, id } => write!(f, "fire timer {id} of n{node} early"),
            Self::Crash { node, skip, outputs, severity, downtime } => {
                write!(f, "n{node} loses {severity} in its next turn{}, ", but(skip))?;
                match outputs {
                    0 => f.write_str("before any output")?,
                    _ => write!(f, "after output {outputs}")?,
                }
                write!(f, "; restart after {}", Duration::from_nanos(downtime))
            }
        }
    }
}

//! Deviations: faults that strike exactly one message, timer or output, and leave the run before it unchanged.
//!
//! [`Fault`] never grows, so a schedule holds a deviation as a [`Fault::Control`] whose command begins with `world: `.
//! The world executes such a command itself, and no process receives it.

use crate::decoded::DecodedFault;
use crate::schedule::{Fault, Loss, Nanos, Target};
use core::fmt;
use seedfast_boundary::Duration;

/// A fault that strikes one event. Messages and turns are counted from the time of the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Deviation {
    /// A message, a request or a response is lost or delayed at the moment at which it would arrive.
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
    Timer {
        /// The node.
        node: u8,
        /// Identifier of the timer. Nothing happens unless it is set.
        id: u16,
    },
    /// A node crashes within a turn.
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
}

/// What a [`Deviation::Crash`] leaves of the writes that are not durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// Returns the fault that stands for it in a schedule.
    pub fn fault(self) -> Fault {
        let node = match self {
            // One end of every link is a node, and clients have higher numbers.
            Self::Message { from, to, .. } => from.min(to),
            Self::Timer { node, .. } | Self::Crash { node, .. } => node,
        };
        DecodedFault::Deviation(self).encode(Target::Node(node))
    }

    /// Returns the deviation that a fault stands for, if any.
    pub fn of(fault: &Fault) -> Option<Self> {
        let DecodedFault::Deviation(deviation) = DecodedFault::of_process(fault) else { return None };
        Some(deviation)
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

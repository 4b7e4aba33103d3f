//! The entries of a schedule.

use super::ProgramFault;
use crate::deviation::Deviation;
use crate::schedule::{Fault, Nanos, Target};
use crate::strike::triggers::TriggerRule;
use crate::strike::{PlannedStrike, StrikeEffect};
use serde::{Deserialize, Serialize};

/// A fault with its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedFault {
    /// The true time at which it is injected.
    pub at: Nanos,
    /// The fault.
    #[serde(flatten)]
    pub fault: RunFault,
}

impl TimedFault {
    /// Creates an entry.
    pub fn new(at: Nanos, fault: impl Into<RunFault>) -> Self {
        TimedFault { at, fault: fault.into() }
    }
}

/// What an entry of a schedule does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunFault {
    /// One of the basic faults. The text of a [`Fault::Control`] has a meaning only to the process that receives it.
    Plain(Fault),
    /// A fault whose node or moment may be chosen during the run. New kinds of faults are its [effects](StrikeEffect).
    Strike(PlannedStrike),
    /// A fault of exactly one message, timer or output.
    Deviation {
        /// What happens.
        deviation: Deviation,
        /// The node under which the trace records it, if a stored plan names another than the usual one.
        traced_as: Option<u8>,
    },
    /// A fault that the kernel of a program executes.
    Program(Target, ProgramFault),
}

impl RunFault {
    /// Returns the basic fault that it is, if any.
    pub fn plain(&self) -> Option<&Fault> {
        if let Self::Plain(fault) = self { Some(fault) } else { None }
    }

    /// Returns the basic fault for a change.
    pub fn plain_mut(&mut self) -> Option<&mut Fault> {
        if let Self::Plain(fault) = self { Some(fault) } else { None }
    }

    /// Returns the strike that it is, if any.
    pub fn strike(&self) -> Option<&PlannedStrike> {
        if let Self::Strike(strike) = self { Some(strike) } else { None }
    }

    /// Returns the effect of a strike.
    pub fn effect(&self) -> Option<&StrikeEffect> {
        self.strike().map(|strike| &strike.effect)
    }

    /// Returns the deviation that it is, if any.
    pub fn deviation(&self) -> Option<Deviation> {
        if let Self::Deviation { deviation, .. } = self { Some(*deviation) } else { None }
    }

    /// Returns the fault of a program that it is, if any.
    pub fn program(&self) -> Option<&ProgramFault> {
        if let Self::Program(_, fault) = self { Some(fault) } else { None }
    }

    /// Returns the rule of triggers that it is, if any.
    pub fn triggers(&self) -> Option<&TriggerRule> {
        if let StrikeEffect::Triggers(rule) = self.effect()? { Some(rule) } else { None }
    }

    /// Returns the rule of triggers for a change.
    pub fn triggers_mut(&mut self) -> Option<&mut TriggerRule> {
        match self {
            Self::Strike(PlannedStrike { effect: StrikeEffect::Triggers(rule), .. }) => Some(rule),
            _ => None,
        }
    }

    /// Whether it is sent to the process of its node, and is no strike.
    pub fn is_command(&self) -> bool {
        matches!(self, Self::Program(..) | Self::Plain(Fault::Control { .. }))
    }

    /// Whether it has [a place in the code](ProgramFault::is_placed) instead of a time.
    pub fn is_placed(&self) -> bool {
        self.program().is_some_and(ProgramFault::is_placed)
    }

    /// Returns its node, if it has a single one.
    pub fn target(&self) -> Option<Target> {
        match self {
            Self::Plain(fault) => fault.target(),
            Self::Strike(strike) => Some(Target::Node(strike.node)),
            Self::Deviation { deviation, traced_as } => {
                Some(Target::Node(traced_as.unwrap_or(deviation.node())))
            }
            Self::Program(target, _) => Some(*target),
        }
    }

    /// Calls `visit` for each node and client that it names.
    pub fn each_endpoint(&mut self, visit: &mut dyn FnMut(&mut u8)) {
        match self {
            Self::Plain(fault) => fault.each_plain_endpoint(visit),
            Self::Strike(strike) => strike.each_endpoint(visit),
            Self::Deviation { deviation, traced_as } => {
                deviation.each_endpoint(visit);
                *traced_as = None;
            }
            Self::Program(Target::Node(node), fault) => {
                visit(node);
                if let ProgramFault::Preemption { switch, .. } = fault {
                    switch.trigger.node = *node;
                }
            }
            Self::Program(Target::Focus, _) => {}
        }
    }
}

impl From<Fault> for RunFault {
    fn from(fault: Fault) -> Self {
        Self::Plain(fault)
    }
}

impl From<PlannedStrike> for RunFault {
    fn from(strike: PlannedStrike) -> Self {
        Self::Strike(strike)
    }
}

impl From<Deviation> for RunFault {
    fn from(deviation: Deviation) -> Self {
        Self::Deviation { deviation, traced_as: None }
    }
}

impl PartialEq<Fault> for RunFault {
    fn eq(&self, other: &Fault) -> bool {
        self.plain() == Some(other)
    }
}

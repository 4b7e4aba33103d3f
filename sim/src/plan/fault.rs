//! Questions about the faults that are not plain.

use super::ProgramFault;
use super::description::{FaultDescription, FaultOnset};
use crate::deviation::Deviation;
use crate::schedule::{Fault, Nanos, Timed};
use crate::strike::triggers::TriggerRule;
use crate::strike::{PlannedStrike, StrikeEffect};

impl Timed {
    /// Creates an entry.
    pub fn new(at: Nanos, fault: impl Into<Fault>) -> Self {
        Timed { at, fault: fault.into() }
    }
}

impl Fault {
    /// Whether it decides the fate of messages or writes when those are issued, or is a group of such faults.
    #[doc(hidden)]
    pub fn is_condition(&self) -> bool {
        match self.effect() {
            Some(group) if group.is_group() => group.parts().iter().all(Fault::is_condition),
            _ => FaultDescription::of(self).onset == FaultOnset::Condition,
        }
    }

    /// Whether it is neither a strike, nor a deviation, nor a fault of a program.
    pub fn is_plain(&self) -> bool {
        !matches!(self, Self::Strike(_) | Self::Deviation { .. } | Self::Program { .. })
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
        if let Self::Program { fault, .. } = self { Some(fault) } else { None }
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
        matches!(self, Self::Program { .. } | Self::Control { .. })
    }

    /// Whether it has [a place in the code](ProgramFault::is_placed) instead of a time.
    pub fn is_placed(&self) -> bool {
        self.program().is_some_and(ProgramFault::is_placed)
    }
}

impl From<PlannedStrike> for Fault {
    fn from(strike: PlannedStrike) -> Self {
        Self::Strike(strike)
    }
}

impl From<Deviation> for Fault {
    fn from(deviation: Deviation) -> Self {
        Self::Deviation { deviation, traced_as: None }
    }
}

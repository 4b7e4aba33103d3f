//! The released methods that see a newer fault in the text of a [`Fault::Control`].

use crate::deviation::Deviation;
use crate::plan::{RunFault, RunSchedule};
use crate::schedule::{Fault, Schedule};
use crate::strike::sentence::{exact_time, strike_sentence};
use crate::strike::{PlannedStrike, StrikeEffect};
use crate::trace::codec::commands::{CommandReceiver, decode, encode, parse_strike};

impl Fault {
    /// Calls `visit` for each node and client that the fault names.
    pub fn each_endpoint(&mut self, mut visit: impl FnMut(&mut u8)) {
        let mut typed = decode(self, CommandReceiver::Process);
        typed.each_endpoint(&mut visit);
        *self = encode(&typed);
    }

    /// Returns the fault that its text stands for, if any.
    pub(crate) fn encoded_fault(&self) -> Option<RunFault> {
        Some(decode(self, CommandReceiver::Process)).filter(|typed| typed != self)
    }
}

impl Schedule {
    /// Checks that the world can execute the schedule, because a saved schedule can hold anything.
    ///
    /// # Errors
    /// One sentence that describes the error and where it is.
    pub fn check(&self) -> Result<(), String> {
        RunSchedule::of_released(self, CommandReceiver::Process).check()
    }

    /// Whether a fault of the schedule, or one within a strike, meets a condition.
    pub fn has_fault(&self, is_wanted: &dyn Fn(&Fault) -> bool) -> bool {
        self.faults.iter().any(|timed| match PlannedStrike::of(&timed.fault) {
            Some(strike) => strike.effect.world_faults().iter().any(is_wanted),
            None => is_wanted(&timed.fault),
        })
    }
}

impl Deviation {
    /// Returns the fault that stands for it in a schedule.
    pub fn fault(self) -> Fault {
        encode(&self.into())
    }

    /// Returns the deviation that a fault stands for, if any.
    pub fn of(fault: &Fault) -> Option<Self> {
        decode(fault, CommandReceiver::Process).deviation()
    }
}

impl StrikeEffect {
    /// Returns the faults by which the world executes it.
    pub fn world_faults(&self) -> Vec<Fault> {
        self.parts().iter().map(encode).collect()
    }
}

impl PlannedStrike {
    /// Returns the fault that stands for it in a schedule.
    pub fn fault(&self) -> Fault {
        encode(&self.clone().into())
    }

    /// Returns the strike that a fault stands for, if any.
    pub fn of(fault: &Fault) -> Option<Self> {
        decode(fault, CommandReceiver::Process).strike().map(Self::with_encoded_parts)
    }

    /// Returns the strike that a process has received as a command, if it is one.
    pub fn of_command(command: &[u8]) -> Option<Self> {
        parse_strike(command)
    }

    /// Describes it with the names of the nodes. `describe` does that for the faults that it contains.
    pub fn sentence(&self, names: &[String], describe: &dyn Fn(&Fault) -> String) -> String {
        strike_sentence(self, names, &|part| describe(&encode(part)), exact_time)
    }
}

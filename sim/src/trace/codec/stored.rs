//! Converts between typed faults and the commands that older files have in their place.

use super::commands::{encode, escape};
use super::parse::{CommandReceiver, decode};
use crate::schedule::{Fault, Schedule};
use crate::strike::PlannedStrike;

/// Converts the entries that a file has as commands, and the limits that it lists beside their rule. The script of a
/// cluster file may have both.
#[inline]
pub fn upgrade_faults(schedule: &mut Schedule, receiver: CommandReceiver) {
    for timed in &mut schedule.faults {
        // Encoding it first also reaches the commands within a strike.
        let mut fault = decode(&encode(&timed.fault), receiver);
        if let Some(rule) = fault.triggers_mut() {
            rule.has_listed_limits = rule.limits.is_empty();
        }
        let was_escaped = fault.can_be_limit() && !timed.fault.can_be_limit();
        timed.fault = if was_escaped { fault.wrapped_as_no_limit() } else { fault };
    }
    schedule.gather_limits();
}

/// Returns an entry of a schedule with [listed](Schedule::list_limits) limits as those files have it.
pub fn stored_fault(fault: &Fault) -> Fault {
    fault.unwrapped().map_or_else(|| encode(fault), |real| escape(&real))
}

/// Returns the strike that a stored command stands for, with its parts still as commands.
#[inline]
pub fn stored_strike(fault: &Fault) -> Option<PlannedStrike> {
    decode(fault, CommandReceiver::Process).strike().map(PlannedStrike::with_encoded_parts)
}

/// Returns the command of a strike that a file has as a table.
pub fn stored_command(strike: PlannedStrike) -> Fault {
    encode(&Fault::Strike(strike))
}

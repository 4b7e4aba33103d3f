//! The numbers by which traces and draws refer to the faults of a schedule.
//!
//! They are the positions in a schedule that [lists the limits](Schedule::list_limits) of triggers among the faults. The
//! hashes of stored traces depend on them.

use crate::schedule::{Fault, Nanos, Schedule};
use crate::sorting::SharedSort;
use crate::strike::triggers::TriggerRule;

/// What a number stands for.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum FaultSlot<'a> {
    /// The fault with this index in the schedule.
    Fault(usize),
    /// A limit, after the time at which its rule ends.
    Limit(Nanos, &'a Fault),
}

impl Schedule {
    /// Returns the rules whose limits take numbers, each after its index and its end. Of several rules that end together,
    /// only the limits of the first can be listed.
    pub(crate) fn rules_with_slots(&self) -> Vec<(usize, Nanos, &TriggerRule)> {
        let mut rules = Vec::new();
        for (index, timed) in self.faults.iter().enumerate() {
            let Some(rule) = timed.fault.triggers() else { continue };
            let end = timed.at.saturating_add(rule.lasts);
            if rules.iter().all(|(_, other, _)| *other != end) {
                rules.push((index, end, rule));
            }
        }
        rules
    }

    /// Returns what each number stands for.
    pub(crate) fn slots(&self) -> Vec<FaultSlot<'_>> {
        let mut slots: Vec<_> = (0..self.faults.len()).map(FaultSlot::Fault).collect();
        let mut numbered = Vec::new();
        for (index, end, rule) in self.rules_with_slots() {
            let limits = rule.limits.iter().map(|limit| FaultSlot::Limit(end, limit));
            if rule.limit_numbers.len() == rule.limits.len() {
                numbered.extend(rule.limit_numbers.iter().copied().zip(limits));
                continue;
            }
            let is_later = |slot: &FaultSlot<'_>| matches!(*slot, FaultSlot::Fault(other) if other > index && self.faults[other].at >= end);
            let place = slots.iter().position(is_later).unwrap_or(slots.len());
            slots.splice(place..place, limits);
        }
        numbered.shared_sort_by_key(|(number, _)| *number);
        for (number, limit) in numbered {
            slots.insert(number.min(slots.len()), limit);
        }
        slots
    }

    /// Returns for each number in a trace the index of its fault, unless it is that of a limit.
    pub fn indices_by_number(&self) -> Vec<Option<usize>> {
        let index_of = |slot| if let FaultSlot::Fault(index) = slot { Some(index) } else { None };
        self.slots().into_iter().map(index_of).collect()
    }
}

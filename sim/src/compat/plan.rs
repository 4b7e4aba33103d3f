//! Converts between the frozen [`Plan`], which released hooks and old files have, and the engine's [`RunPlan`].
//!
//! | in a `RunPlan` | in a `Plan` |
//! |---|---|
//! | a strike, a deviation, a fault of a program | a [`Fault::Control`] with the text that a trace has for it |
//! | the limits of a rule of triggers | plain faults at the instant at which the rule ends |
//! | a real fault at that instant | a `Control` too, so that it is not taken for a limit |
//! | settings and parameters | one map, by their names |
//!
//! Either direction keeps the run and its trace.

use crate::plan::{FaultSlot, PlanKey, PlanNumbers, RunFault, RunPlan, RunSchedule, TimedFault};
use crate::scene::Plan;
use crate::schedule::{Fault, Nanos, Schedule, Timed};
use crate::sorting::CollectTree;
use crate::trace::codec::commands::{CommandReceiver, decode, encode, escape};
use std::collections::BTreeMap;

/// Returns the numbers that a released map holds.
pub fn typed_numbers(named: &BTreeMap<String, u64>) -> PlanNumbers {
    named.iter().map(|(name, value)| (PlanKey::named(name), *value)).collect_map()
}

/// Returns numbers as a released map.
pub fn named_numbers(numbers: &PlanNumbers) -> BTreeMap<String, u64> {
    numbers.iter().map(|(key, value)| (key.to_string(), *value)).collect_map()
}

impl RunPlan {
    /// Converts a released plan.
    pub fn of_released(plan: &Plan) -> Self {
        let mut typed = RunPlan::new(RunSchedule::default(), typed_numbers(&plan.workload));
        let receiver = if typed.has_programs() { CommandReceiver::Kernel } else { CommandReceiver::Process };
        *typed.schedule_mut() = RunSchedule::of_released(&plan.schedule, receiver);
        typed
    }

    /// Returns it as a released plan.
    pub fn released(&self) -> Plan {
        Plan { workload: named_numbers(self.numbers()), schedule: self.schedule().released() }
    }
}

impl RunFault {
    /// Converts a single released fault.
    pub fn of_released(fault: &Fault, receiver: CommandReceiver) -> Self {
        decode(fault, receiver)
    }

    /// Returns it as a single released fault.
    pub fn released(&self) -> Fault {
        encode(self)
    }
}

impl TimedFault {
    /// Returns it as a single released entry.
    pub fn released(&self) -> Timed {
        Timed { at: self.at, fault: encode(&self.fault) }
    }
}

/// Whether an entry is a limit of the rules that end at this time.
fn is_limit(timed: &Timed, end: Nanos) -> bool {
    timed.at == end && !matches!(timed.fault, Fault::Heal | Fault::Control { .. })
}

impl RunSchedule {
    /// Converts a released schedule.
    pub fn of_released(schedule: &Schedule, receiver: CommandReceiver) -> Self {
        let mut faults = Vec::with_capacity(schedule.faults.len());
        let mut limit_numbers = Vec::new();
        for Timed { at, fault } in &schedule.faults {
            let mut fault = decode(fault, receiver);
            if let Some(rule) = fault.triggers_mut().filter(|rule| rule.limits.is_empty()) {
                let end = at.saturating_add(rule.lasts);
                let limits = schedule.faults.iter().enumerate().filter(|(_, timed)| is_limit(timed, end));
                (rule.limit_numbers, rule.limits) =
                    limits.map(|(number, timed)| (number, timed.fault.clone())).unzip();
                rule.removed_limits = rule.removed_limits.saturating_sub(rule.limits.len());
                limit_numbers.extend_from_slice(&rule.limit_numbers);
            }
            faults.push(TimedFault { at: *at, fault });
        }
        let mut numbers = 0..;
        faults.retain(|_| numbers.next().is_some_and(|number| !limit_numbers.contains(&number)));
        let typed = RunSchedule {
            nodes: schedule.nodes,
            clients: schedule.clients,
            end: schedule.end,
            frame_limit: schedule.frame_limit,
            restart_halted_after: schedule.restart_halted_after,
            halt_on_panic: schedule.halt_on_panic,
            network: schedule.network,
            disk: schedule.disk,
            rdma: schedule.rdma,
            turns: schedule.turns,
            clocks: schedule.clocks.clone(),
            faults,
        };
        if limit_numbers.is_empty() { typed } else { typed.without_usual_limit_numbers() }
    }

    fn without_usual_limit_numbers(self) -> Self {
        let mut usual = self.clone();
        for rule in usual.faults.iter_mut().filter_map(|timed| timed.fault.triggers_mut()) {
            rule.limit_numbers.clear();
        }
        if usual.slots() == self.slots() { usual } else { self }
    }

    /// Returns it as a released schedule.
    pub fn released(&self) -> Schedule {
        let rules = self.rules_with_slots();
        let entry = |index: usize| {
            let TimedFault { at, mut fault } = self.faults[index].clone();
            if let Some(rule) = fault.triggers_mut().filter(|_| rules.iter().any(|(own, ..)| *own == index)) {
                rule.removed_limits = rule.removed_limits.saturating_add(rule.limits.len());
                rule.limits.clear();
                rule.limit_numbers.clear();
            }
            let mut timed = Timed { at, fault: encode(&fault) };
            if rules.iter().any(|(_, end, _)| is_limit(&timed, *end)) {
                timed.fault = escape(&timed.fault);
            }
            timed
        };
        let faults = self.slots().into_iter().map(|slot| match slot {
            FaultSlot::Fault(index) => entry(index),
            FaultSlot::Limit(at, limit) => Timed { at, fault: limit.clone() },
        });
        Schedule {
            nodes: self.nodes,
            clients: self.clients,
            end: self.end,
            frame_limit: self.frame_limit,
            restart_halted_after: self.restart_halted_after,
            halt_on_panic: self.halt_on_panic,
            network: self.network,
            disk: self.disk,
            rdma: self.rdma,
            turns: self.turns,
            clocks: self.clocks.clone(),
            faults: faults.collect(),
        }
    }

    /// Converts the entries that a file has in their released forms: commands as text, and limits beside their rule.
    #[must_use]
    pub fn without_released_forms(self, receiver: CommandReceiver) -> Self {
        let faults = self.faults.iter().map(TimedFault::released).collect();
        Self::of_released(&Schedule { faults, ..self.released() }, receiver)
    }

    /// Checks that an edit of a released schedule has not moved a rule away from its limits. It would never fire, and they
    /// would be injected as faults.
    ///
    /// # Errors
    /// One sentence with the times of both.
    pub fn check_detached_limits(&self) -> Result<(), String> {
        for timed in &self.faults {
            let Some(rule) =
                timed.fault.triggers().filter(|rule| rule.limits.is_empty() && rule.removed_limits > 0)
            else {
                continue;
            };
            for together in self.faults.chunk_by(|one, other| one.at == other.at) {
                let faults: Vec<Fault> =
                    together.iter().filter_map(|timed| timed.fault.plain().cloned()).collect();
                // Otherwise they are ordinary faults, and the limits were deleted.
                if 2 * faults.len() > rule.removed_limits
                    && rule.actions.iter().any(|action| action.is_permitted(&faults, self.nodes))
                {
                    return Err(format!(
                        "a rule of triggers cannot fire, because its limits are at {} ns and not at its end; move them to {} ns",
                        together[0].at,
                        timed.at.saturating_add(rule.lasts)
                    ));
                }
            }
        }
        Ok(())
    }

    /// Lets a released hook change the schedule of processes.
    pub fn edit_released(&mut self, edit: &mut dyn FnMut(&mut Schedule)) {
        let mut released = self.released();
        edit(&mut released);
        *self = Self::of_released(&released, CommandReceiver::Process);
    }
}

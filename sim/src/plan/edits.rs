//! Changes of a schedule that also reach the faults of triggers.
//!
//! A rule of triggers holds its limits: the faults that it may inject. Code that removes or shortens the entries of a
//! schedule would miss them, and the faults that it has removed would return through the triggers. So a user's edit gets
//! the limits *listed*, as entries at the instant at which their rule ends, and they are *gathered* again afterwards.

use super::FaultSlot;
use crate::schedule::{Fault, Nanos, Schedule, Timed};
use crate::strike::{PlannedStrike, StrikeEffect};

/// The rule of the strike that wraps a real fault at the instant of listed limits, so that it is not taken for one.
const NO_LIMIT: &str = "seedfast-no-limit";

impl Fault {
    pub(crate) fn can_be_limit(&self) -> bool {
        self.is_plain() && !matches!(self, Fault::Heal | Fault::Control { .. })
    }

    pub(crate) fn wrapped_as_no_limit(self) -> Self {
        let strike = PlannedStrike::new(0, StrikeEffect::Faults(vec![self]));
        PlannedStrike { rule: NO_LIMIT.to_owned(), ..strike }.into()
    }

    /// Returns the fault within the result of [`wrapped_as_no_limit`](Self::wrapped_as_no_limit).
    pub(crate) fn unwrapped(&self) -> Option<Fault> {
        self.strike().filter(|strike| strike.rule == NO_LIMIT)?.effect.parts().pop()
    }
}

fn is_limit(timed: &Timed, end: Nanos) -> bool {
    timed.at == end && timed.fault.can_be_limit()
}

impl Schedule {
    /// Keeps only the faults that meet a condition, also among the parts of strikes and the limits of triggers.
    ///
    /// A strike has to meet it as a whole, and then each of its [parts](StrikeEffect::parts). A strike that loses some
    /// parts becomes a group of the others, and one that loses all is removed.
    ///
    /// ```
    /// # use seedfast_sim::{Fault, Schedule};
    /// # let mut schedule = Schedule::default();
    /// schedule.retain_faults(|fault| !matches!(fault, Fault::Crash { .. }));
    /// ```
    pub fn retain_faults(&mut self, mut is_kept: impl FnMut(&Fault) -> bool) {
        self.faults.retain_mut(|timed| {
            if let Some(rule) = timed.fault.triggers_mut() {
                let drawn = rule.limits.len();
                rule.limits.retain(&mut is_kept);
                rule.removed_limits += drawn - rule.limits.len();
            }
            // The wrapper is no strike of the user's, so only the fault within it counts.
            let is_wrapper = timed.fault.unwrapped().is_some();
            if !is_wrapper && !is_kept(&timed.fault) {
                return false;
            }
            let Fault::Strike(strike) = &mut timed.fault else { return true };
            let mut parts = strike.effect.parts();
            let before = parts.len();
            parts.retain(&mut is_kept);
            if parts.len() == before {
                return true;
            }
            let has_parts = !parts.is_empty();
            strike.effect = StrikeEffect::Faults(parts);
            has_parts
        });
    }

    /// Lets `edit` change the schedule while the limits of triggers are listed among its faults.
    pub fn edit(&mut self, edit: impl FnOnce(&mut Schedule)) {
        self.list_limits();
        edit(self);
        self.gather_limits();
    }

    /// Moves the limits of each rule of triggers among the faults, to the instant at which the rule ends. The run stays the same.
    pub fn list_limits(&mut self) {
        self.gather_limits();
        let rules = self.rules_with_slots();
        let entry = |index: usize| {
            let mut timed = self.faults[index].clone();
            if let Some(rule) = timed.fault.triggers_mut() {
                if rules.iter().any(|(own, ..)| *own == index) {
                    rule.removed_limits = rule.removed_limits.saturating_add(rule.limits.len());
                    rule.limits.clear();
                    rule.limit_numbers.clear();
                }
                rule.has_listed_limits = rule.limits.is_empty();
            }
            if rules.iter().any(|(_, end, _)| is_limit(&timed, *end)) {
                timed.fault = timed.fault.wrapped_as_no_limit();
            }
            timed
        };
        let faults = self.slots().into_iter().map(|slot| match slot {
            FaultSlot::Fault(index) => entry(index),
            FaultSlot::Limit(at, limit) => Timed { at, fault: limit.clone() },
        });
        self.faults = faults.collect();
    }

    pub(crate) fn has_listed_limits(&self) -> bool {
        self.faults.iter().any(|timed| timed.fault.triggers().is_some_and(|rule| rule.has_listed_limits))
    }

    /// Moves [listed](Self::list_limits) limits back into their rules. Any other schedule stays as it is.
    pub fn gather_limits(&mut self) {
        let mut gathered = Vec::new();
        for index in 0..self.faults.len() {
            let Timed { at, fault } = &self.faults[index];
            let Some(rule) = fault.triggers().filter(|rule| rule.has_listed_limits) else { continue };
            let end = at.saturating_add(rule.lasts);
            let limits = self.faults.iter().enumerate().filter(|(_, timed)| is_limit(timed, end));
            let (numbers, limits): (Vec<_>, Vec<_>) =
                limits.map(|(number, timed)| (number, timed.fault.clone())).unzip();
            gathered.extend_from_slice(&numbers);

            let rule = self.faults[index].fault.triggers_mut().expect("the entry was a rule above");
            rule.has_listed_limits = false;
            rule.removed_limits = rule.removed_limits.saturating_sub(limits.len());
            rule.limits.extend(limits);
            rule.limit_numbers = numbers;
        }
        let mut numbers = 0..;
        self.faults.retain(|_| numbers.next().is_some_and(|number| !gathered.contains(&number)));
        for timed in &mut self.faults {
            if let Some(fault) = timed.fault.unwrapped() {
                timed.fault = fault;
            }
        }
        if !gathered.is_empty() {
            self.omit_usual_limit_numbers();
        }
    }

    fn omit_usual_limit_numbers(&mut self) {
        let mut usual = self.clone();
        for rule in usual.faults.iter_mut().filter_map(|timed| timed.fault.triggers_mut()) {
            rule.limit_numbers.clear();
        }
        if usual.slots() == self.slots() {
            *self = usual;
        }
    }

    /// Checks that a person has not moved a rule away from its listed limits. It would never fire, and they would be
    /// injected as faults.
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
                    together.iter().map(|timed| timed.fault.clone()).filter(Fault::is_plain).collect();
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
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::{Cut, Loss, Target};
    use crate::strike::triggers::TriggerRule;

    const CRASH: Fault =
        Fault::Crash { target: Target::Node(0), loss: Loss::Process, cut: Cut::Now, restart_after: Some(1) };
    const CUT: Fault = Fault::Sever { from: 0, to: 1, lasts: 5 };

    fn strike(effect: StrikeEffect) -> Timed {
        Timed::new(0, PlannedStrike::new(0, effect))
    }

    /// Returns a schedule that has the faults as limits, as parts of a strike, and as entries at the end of the rule.
    fn schedule(faults: &[Fault], removed_limits: usize) -> Schedule {
        let rule =
            TriggerRule { lasts: 10, limits: faults.to_vec(), removed_limits, ..TriggerRule::default() };
        let mut entries =
            vec![strike(StrikeEffect::Triggers(rule.into())), strike(StrikeEffect::Faults(faults.to_vec()))];
        entries.extend(faults.iter().map(|fault| Timed::new(10, fault.clone())));
        Schedule { faults: entries, ..Schedule::default() }
    }

    #[test]
    fn a_fault_at_the_end_of_a_rule_does_not_become_a_limit() {
        let mut edited = schedule(&[CRASH, CUT], 0);
        edited.edit(|listed| assert_eq!(listed.faults.len(), 6));
        assert_eq!(edited, schedule(&[CRASH, CUT], 0));
    }

    #[test]
    fn retain_faults_reaches_limits_and_the_parts_of_strikes() {
        let is_kept = |fault: &Fault| *fault != CRASH;
        let mut direct = schedule(&[CRASH, CUT], 0);
        let mut edited = direct.clone();
        direct.retain_faults(is_kept);
        edited.edit(|listed| listed.retain_faults(is_kept));
        assert_eq!(direct, schedule(&[CUT], 1));
        assert_eq!(edited, direct);
    }

    fn retained(effect: StrikeEffect, is_kept: impl FnMut(&Fault) -> bool) -> Vec<Timed> {
        let mut schedule = Schedule { faults: vec![strike(effect)], ..Schedule::default() };
        schedule.retain_faults(is_kept);
        schedule.faults
    }

    #[test]
    fn retain_faults_reaches_the_links_of_partitions() {
        let split = StrikeEffect::Split { sides: [vec![0], vec![1]], lasts: 5 };
        let hold = StrikeEffect::Hold { sides: [vec![0], vec![1]], lasts: 5 };
        let ring = StrikeEffect::Ring { order: vec![0, 1, 2, 3, 4], lasts: 5 };
        let is_of_link = |fault: &Fault| matches!(fault, Fault::Sever { .. } | Fault::Clog { .. });
        for effect in [split.clone(), hold, ring] {
            assert_eq!(retained(effect.clone(), |fault| *fault != CRASH), [strike(effect.clone())]);
            assert!(retained(effect, |fault| !is_of_link(fault)).is_empty());
        }
        let rest = StrikeEffect::Faults(vec![Fault::Sever { from: 1, to: 0, lasts: 5 }]);
        assert_eq!(retained(split, |fault| *fault != CUT), [strike(rest)]);
    }

    #[test]
    fn retain_faults_removes_a_whole_group_but_no_plain_fault_at_the_end_of_a_rule() {
        assert!(retained(StrikeEffect::Faults(vec![CRASH]), Fault::is_plain).is_empty());

        let is_group = |fault: &Fault| fault.effect().is_some_and(StrikeEffect::is_group);
        let mut expected = schedule(&[CRASH, CUT], 0);
        let mut edited = expected.clone();
        expected.faults.remove(1);
        edited.edit(|listed| listed.retain_faults(|fault| !is_group(fault)));
        assert_eq!(edited, expected);
    }
}

//! The first steps of a search over programs, whose runs are slow: a few runs that remove most faults.
//!
//! Without an early fault all that follows is different, so most subsets hold by accident. But a run stays the same up to
//! the first fault that is removed. Bisection therefore finds the fault that decides the failure, and most failures need
//! only that one and a few before it.

use super::case::{Trial, changed};
use super::drawn;
use super::search::{Search, SearchEffort, grace};
use crate::base::user_error::UserError;
use seedfast_sim::{Fault, Plan, Scenario, Timed};
use std::collections::VecDeque;

/// Chooses the faults that a step may remove.
pub(super) type FaultFilter<'a> = &'a dyn Fn(&dyn Scenario, &Timed) -> bool;

/// Without the heal, a run takes longer and its last judges never start.
const SCHEDULED: FaultFilter<'_> = &|scenario, timed| timed.fault != Fault::Heal && !DRAWN(scenario, timed);
const DRAWN: FaultFilter<'_> = &drawn::is_placed;

const OWN_SEED: SearchEffort = SearchEffort::Quick { neighbours: 0 };
pub(super) const FEW_SEEDS: SearchEffort = SearchEffort::Quick { neighbours: 2 };

impl Search<'_> {
    /// Removes the scheduled faults that are cheap to rule out.
    pub(crate) fn large_cuts(&mut self) -> Result<(), UserError> {
        self.keep(SCHEDULED, OWN_SEED, &|_| false)?;
        self.shortest_prefix(SCHEDULED)?;
        self.shortest_suffix(SCHEDULED, FEW_SEEDS)?;
        // The first and the last fault that are left matter most, so those between them go first.
        let last = self.count(SCHEDULED).saturating_sub(1);
        self.keep(SCHEDULED, FEW_SEEDS, &|index| index == 0 || index == last)?;
        let mut size = self.count(SCHEDULED) / 2;
        while size > 0 {
            let mut from = 0;
            while from < self.count(SCHEDULED) {
                for from in (from..self.count(SCHEDULED)).step_by(size).take(self.lab.workers) {
                    self.start_early(SCHEDULED, &|index| !(from..from + size).contains(&index));
                }
                if !self.keep(SCHEDULED, OWN_SEED, &|index| !(from..from + size).contains(&index))? {
                    from += size;
                }
            }
            size /= 2;
        }
        self.effort = SearchEffort::Plain;
        Ok(())
    }

    /// Continues with a case that lists the faults which its run draws, if it draws any and they can be thinned out.
    pub(crate) fn list_drawn_faults(&mut self) -> Result<(), UserError> {
        // A list fits only similar runs, whereas drawing finds the failure again after large changes.
        self.large_changes()?;
        if !self.lab.has_time() {
            return Ok(());
        }
        let Some(listed) = drawn::listed(self.scenario, &self.case)? else { return Ok(()) };
        let Some(hit) = self.lab.first(&mut std::iter::once(listed), &mut |_| ())? else { return Ok(()) };
        let (case, seen) = (self.case.clone(), self.seen.clone());
        self.take(hit.case, hit.seen);
        self.shortest_prefix(DRAWN)?;
        self.shortest_suffix(DRAWN, SearchEffort::Deep)?;
        if self.count(DRAWN) > drawn::MOST {
            self.take(case, seen);
        }
        Ok(())
    }

    pub(super) fn shortest_prefix(&mut self, filter: FaultFilter<'_>) -> Result<(), UserError> {
        let mut least = 0;
        let mut most = self.count(filter);
        while least < most {
            // Further workers take the next levels of the bisection.
            let mut ranges = VecDeque::from([(least, most)]);
            for _ in 0..self.lab.workers {
                let Some((low, high)) = ranges.pop_front() else { break };
                let middle = low.midpoint(high);
                self.start_early(filter, &|index| index < middle);
                ranges
                    .extend([(low, middle), (middle + 1, high)].into_iter().filter(|(low, high)| low < high));
            }
            let middle = least.midpoint(most);
            match self.keep(filter, OWN_SEED, &|index| index < middle)? {
                true => most = middle,
                false => least = middle + 1,
            }
        }
        Ok(())
    }

    /// Tries the last fault, the last two, four and so on. Other seeds give each of these another chance.
    pub(super) fn shortest_suffix(
        &mut self,
        filter: FaultFilter<'_>,
        effort: SearchEffort,
    ) -> Result<(), UserError> {
        let mut kept = 1;
        while kept < self.count(filter) && self.lab.has_time() {
            let first = self.count(filter) - kept;
            if self.keep(filter, effort, &|index| index >= first)? {
                self.shortest_prefix(filter)?;
                kept = 1;
            } else {
                kept *= 2;
            }
        }
        Ok(())
    }

    pub(super) fn count(&self, filter: FaultFilter<'_>) -> usize {
        self.case.plan.schedule.faults.iter().filter(|timed| filter(self.scenario, timed)).count()
    }

    pub(super) fn plan_with(&self, filter: FaultFilter<'_>, is_kept: &dyn Fn(usize) -> bool) -> Plan {
        let mut verdicts = (0..).map(is_kept);
        changed(&self.case.plan, |plan| {
            plan.schedule
                .faults
                .retain(|timed| !filter(self.scenario, timed) || verdicts.next() == Some(true))
        })
    }

    /// Lets an idle worker begin the run with which [`keep`](Self::keep) would begin.
    fn start_early(&mut self, filter: FaultFilter<'_>, is_kept: &dyn Fn(usize) -> bool) {
        let mut plan = self.plan_with(filter, is_kept);
        plan.schedule.end = grace(&self.case, &self.seen);
        let case = Trial { seed: self.case.seed, plan };
        if case.may_follow(&self.case) {
            self.lab.start_early(&case);
        }
    }

    /// Continues with only some of the chosen faults if the failure stays, and returns whether it does.
    fn keep(
        &mut self,
        filter: FaultFilter<'_>,
        effort: SearchEffort,
        is_kept: &dyn Fn(usize) -> bool,
    ) -> Result<bool, UserError> {
        let plan = self.plan_with(filter, is_kept);
        self.effort = effort;
        Ok(plan != self.case.plan && self.step(&[plan], 0, true)?.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::super::lab::{TrialRunner, same_failure};
    use super::*;
    use crate::run::failure_kind::FailureKind;
    use crate::run::pool::{PooledRun, RunPool};
    use seedfast_scenarios::toy::TOY;
    use seedfast_sim::{Broken, Outcome, Scenario, Target, Violation};
    use std::time::Duration;

    /// Cuts `count` faults of which the failure needs those at some times. Returns the times that are left, and the cost in runs.
    fn cut(count: u64, needed: &'static [u64], jobs: usize) -> (Vec<u64>, u64) {
        let times = |case: &Trial| Vec::from_iter(case.plan.schedule.faults.iter().map(|timed| timed.at));
        let run = move |case: &Trial| {
            let broken = Broken {
                violation: Violation { invariant: "I1".into(), what: "lost".into() },
                at: 999,
                event: 1,
            };
            let mut outcome = Outcome::default();
            outcome.broken = needed.iter().all(|at| times(case).contains(at)).then_some(broken);
            outcome
        };
        let mut case = Trial { seed: 0, plan: TOY.plan(0) };
        let fault =
            |at| if at > count { Fault::Heal } else { Fault::Freeze { target: Target::Node(0), lasts: 1 } };
        case.plan.schedule.faults = (1..=count + 1).map(|at| Timed::new(at, fault(at))).collect();
        let kind = FailureKind::of(&run(&case)).unwrap();
        let seen = same_failure(Ok(run(&case)), &kind).unwrap();
        let pool = RunPool::of(move |_, (case, _): &PooledRun| Ok(run(case)), jobs, Duration::MAX).unwrap();
        let mut lab = TrialRunner::new(pool, kind, jobs, Default::default());
        let mut tick = |_| ();
        let mut search = Search::new(&mut lab, &TOY, TOY.calm(), case, seen, &mut tick);
        if search.has_many_faults() { search.thin_out() } else { search.large_cuts() }.unwrap();
        (times(&search.case), lab.looked_at)
    }

    #[test]
    fn a_few_runs_leave_the_needed_faults_and_the_heal_with_any_number_of_jobs() {
        for (needed, most) in [(&[][..], 1), (&[19], 10), (&[18, 19], 20), (&[3, 27], 40)] {
            let (left, runs) = cut(32, needed, 1);
            assert_eq!(left, [needed, &[33]].concat());
            assert!(runs <= most, "{needed:?}: {runs} runs");
            assert_eq!(cut(32, needed, 5), (left, runs));
        }
    }

    #[test]
    fn hundreds_of_faults_are_thinned_out_in_fewer_runs_than_there_are_faults() {
        let (left, runs) = cut(500, &[130, 270], 1);
        assert!(left.len() <= 9 && [130, 270, 501].iter().all(|at| left.contains(at)), "{left:?}");
        assert!(runs < 500, "{runs} runs");
        assert_eq!(cut(500, &[130, 270], 5), (left, runs));
    }
}

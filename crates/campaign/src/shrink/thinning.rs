//! The search over a protocol's plan with hundreds of faults, such as one with early timers.
//!
//! Each of those faults shifts all later events, so that removing a single one usually loses the failure by accident. A
//! large cut has about the same chance and gains far more. So whole kinds go first, and then ranges of time.

use super::case::changed;
use super::cuts::{FEW_SEEDS, FaultFilter};
use super::search::{Search, SearchEffort};
use crate::base::user_error::UserError;
use crate::explain::faults::is_same_kind;
use seedfast_sim::{Fault, Plan, Scenario, Timed};

/// Number of faults up to which the usual passes are fast enough.
const MANY: usize = 64;
/// Number of faults of a kind up to which they are not cut by time. Those may last for the whole run, as noise does.
const FEW: usize = 8;
/// The numbers of ranges into which the frequent faults are divided.
const DIVISIONS: [usize; 3] = [2, 4, 8];

const ALL_SEEDS: SearchEffort = SearchEffort::Quick { neighbours: usize::MAX };

impl Search<'_> {
    pub(super) fn has_many_faults(&self) -> bool {
        self.case.plan.schedule.faults.len() > MANY
    }

    /// Like [`run`](Self::run), for such a plan. Its first runs have taken much of the time, so the deep rounds, of
    /// hundreds of runs each, go on only while they remove faults. Plain rounds simplify the numbers.
    pub(super) fn run_on_many_faults(&mut self) -> Result<(), UserError> {
        self.thin_out()?;
        self.repeat_rounds(SearchEffort::Plain)?;
        loop {
            let before = self.case.plan.schedule.faults.len();
            self.effort = SearchEffort::Deep;
            self.round()?;
            self.repeat_rounds(SearchEffort::Plain)?;
            if self.case.plan.schedule.faults.len() == before {
                return Ok(());
            }
        }
    }

    /// Removes most faults of the frequent kinds.
    pub(super) fn thin_out(&mut self) -> Result<(), UserError> {
        self.settle()?;
        let mut frequent = kinds(&self.case.plan);
        frequent.retain(|(_, count)| *count > FEW);
        let is_frequent: FaultFilter<'_> = &|_: &dyn Scenario, timed: &Timed| {
            frequent.iter().any(|(kind, _)| is_same_kind(kind, &timed.fault))
        };

        self.remove_kinds()?;
        self.shortest_prefix(is_frequent)?;
        self.shortest_suffix(is_frequent, ALL_SEEDS)?;
        self.remove_kinds()?;
        self.effort = ALL_SEEDS;
        while self.count(is_frequent) > FEW
            && self.step(&self.without_ranges(is_frequent), 0, true)?.is_some()
        {
            self.settle()?;
        }
        Ok(())
    }

    fn remove_kinds(&mut self) -> Result<(), UserError> {
        self.effort = FEW_SEEDS;
        while self.step(&without_kinds(&self.case.plan), 0, true)?.is_some() {
            self.settle()?;
        }
        Ok(())
    }

    /// Returns the plans without each range of the chosen faults, the longest ranges first.
    fn without_ranges(&self, filter: FaultFilter<'_>) -> Vec<Plan> {
        let count = self.count(filter);
        let mut plans = Vec::new();
        for ranges in DIVISIONS {
            // A run stays the same up to the first fault that is removed, so late ranges have the best chance.
            for range in (0..ranges).rev() {
                plans.push(self.plan_with(filter, &|index| index * ranges / count != range));
            }
        }
        plans
    }
}

/// Returns one fault of each kind but the heal, with the number of such faults.
fn kinds(plan: &Plan) -> Vec<(Fault, usize)> {
    let mut kinds: Vec<(Fault, usize)> = Vec::new();
    for timed in plan.schedule.faults.iter().filter(|timed| timed.fault != Fault::Heal) {
        match kinds.iter_mut().find(|(kind, _)| is_same_kind(kind, &timed.fault)) {
            Some((_, count)) => *count += 1,
            None => kinds.push((timed.fault.clone(), 1)),
        }
    }
    kinds
}

/// Returns the plans without each frequent kind. The others stay for now, because they make the failure more likely.
fn without_kinds(plan: &Plan) -> Vec<Plan> {
    let without = |(kind, _): (Fault, usize)| {
        changed(plan, |plan| plan.schedule.faults.retain(|timed| !is_same_kind(&kind, &timed.fault)))
    };
    kinds(plan).into_iter().filter(|(_, count)| *count > FEW).map(without).collect()
}

//! The search for the simplest case that still breaks the same way.
//!
//! Passes run one after the other, and each makes the case simpler in its way. They remove faults, first many at once,
//! then one by one and in pairs; remove nodes and clients; make networks, devices and clocks calm; replace faults with
//! simpler ones; move times closer together; and make every number rounder and smaller. All passes are repeated until a
//! whole round changes nothing. Then no line can be removed any more, and a second search finds the same.
//!
//! Random draws below the plan are keyed by what they decide, but removing a fault changes the times of later events,
//! and draws for events at other times are different. So when no simpler plan breaks under the case's own seed, the
//! same plans are tried under a few [`NEIGHBOURS`]: the workload and the faults stay as planned, only the draws differ.

use super::case::{Cost, Trial, TrialResult, changed, cost};
use super::lab::TrialRunner;
use super::liveness::LivenessGuard;
use super::{cast, faults, numbers};
use crate::base::user_error::UserError;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Fault, Nanos, Plan, PlanKey, PlanNumbers, Scenario, Target, Timed, Turns};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The seeds under which a simpler plan is tried besides its own.
const NEIGHBOURS: std::ops::RangeInclusive<u64> = 1..=8;
/// Maximum number of faults at which they are also removed in pairs.
const PAIRS: usize = 16;
/// The end of a run is rounded up to a multiple of this.
const TENTH: Nanos = 10_000_000;
/// Minimum time that a simpler case may run beyond the time at which the present one broke.
const GRACE: Nanos = 1_000_000_000;
/// Step in which times are moved together.
const STEP: Nanos = 100_000_000;

/// The search and its present result.
pub(crate) struct Search<'a> {
    pub(super) lab: &'a mut TrialRunner,
    pub(super) scenario: &'a dyn Scenario,
    calm: PlanNumbers,
    pub(crate) case: Trial,
    pub(crate) seen: TrialResult,
    cost: Cost,
    pub(super) effort: SearchEffort,
    pub(super) guard: LivenessGuard,
    tick: &'a mut dyn FnMut(SearchProgress),
}

/// How many runs a candidate is worth.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchEffort {
    /// One under its own seed, and one under each of this many others.
    Quick { neighbours: usize },
    /// One with a later end, and one with the same.
    Plain,
    /// Also one under each of the [`NEIGHBOURS`], and another boot.
    Deep,
}

impl SearchEffort {
    fn neighbours(self) -> usize {
        match self {
            SearchEffort::Quick { neighbours } => neighbours,
            SearchEffort::Plain => 0,
            SearchEffort::Deep => usize::MAX,
        }
    }
}

/// The progress of a search.
pub(crate) struct SearchProgress {
    /// Number of cases that were looked at.
    pub(crate) looked_at: u64,
    /// The simplest case so far.
    pub(crate) best: Arc<(Trial, TrialResult)>,
    /// The time after which no case is started.
    pub(crate) left: Duration,
}

/// Where a pass continues after the case has become simpler.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Then {
    /// With the candidate that is now at the same index.
    Stay,
    /// From the first candidate.
    Again,
}

impl<'a> Search<'a> {
    /// Creates a search that begins with a case of which a run showed `seen`.
    pub(crate) fn new(
        lab: &'a mut TrialRunner,
        scenario: &'a dyn Scenario,
        calm: PlanNumbers,
        case: Trial,
        seen: TrialResult,
        tick: &'a mut dyn FnMut(SearchProgress),
    ) -> Self {
        let cost = cost(&case, &calm);
        Search {
            lab,
            scenario,
            calm,
            case,
            seen,
            cost,
            effort: SearchEffort::Plain,
            guard: LivenessGuard::Off,
            tick,
        }
    }

    /// Searches until no pass makes the case simpler, or the time is up.
    ///
    /// # Errors
    /// See [`TrialRunner::first`].
    pub(crate) fn run(&mut self) -> Result<(), UserError> {
        self.repeat_rounds(SearchEffort::Plain)?;
        self.repeat_rounds(SearchEffort::Deep)
    }

    pub(super) fn repeat_rounds(&mut self, effort: SearchEffort) -> Result<(), UserError> {
        self.effort = effort;
        loop {
            let before = self.cost.clone();
            self.round()?;
            if self.cost == before || !self.lab.has_time() {
                return Ok(());
            }
        }
    }

    pub(super) fn large_changes(&mut self) -> Result<(), UserError> {
        self.settle()?;
        self.fewer_faults()?;
        self.pass(Then::Again, true, cast::without_nodes)?;
        self.pass(Then::Again, true, cast::without_clients)?;
        self.pass(Then::Again, true, calmer)?;
        let calm = self.calm.clone();
        self.pass(Then::Stay, true, |plan| calmer_work(plan, &calm))
    }

    pub(super) fn round(&mut self) -> Result<(), UserError> {
        self.large_changes()?;
        let calm = self.calm.clone();
        self.pass(Then::Stay, true, simpler_faults)?;
        self.pass(Then::Stay, false, earlier)?;
        self.pass(Then::Stay, false, |plan| rounder(plan, &calm))
    }

    /// Removes faults: all, halves, quarters and so on, each one, and each pair. Then merges faults.
    fn fewer_faults(&mut self) -> Result<(), UserError> {
        let mut size = self.case.plan.schedule.faults.len();
        while size > 1 {
            self.pass(Then::Stay, true, |plan| without_chunks(plan, size))?;
            size = size.min(self.case.plan.schedule.faults.len()) / 2;
        }
        self.pass(Then::Again, true, |plan| without_chunks(plan, 1))?;
        self.pass(Then::Again, true, without_pairs)?;
        self.pass(Then::Again, true, with_merged)?;
        self.pass(Then::Again, true, with_gathered)
    }

    /// Tries the plans that `make` returns for the case and takes the first that breaks, and repeats this until none
    /// breaks. A `large` change may break at another time, and is also tried under neighbouring seeds in the deep
    /// rounds.
    fn pass(&mut self, then: Then, large: bool, make: impl Fn(&Plan) -> Vec<Plan>) -> Result<(), UserError> {
        let mut from = 0;
        loop {
            let Some(index) = self.step(&make(&self.case.plan), from, large)? else { return Ok(()) };
            self.settle()?;
            from = if then == Then::Stay { index } else { 0 };
        }
    }

    /// Takes the first of `plans`, from index `from` on, that breaks the same way and is simpler. Returns its index.
    pub(super) fn step(
        &mut self,
        plans: &[Plan],
        from: usize,
        large: bool,
    ) -> Result<Option<usize>, UserError> {
        let Search { lab, scenario, calm, case, seen, cost, effort, guard, tick } = self;
        let (tight, grace) = (case.plan.schedule.end, grace(case, seen));
        // A user who removes a line by hand does not change the end of the run either.
        let ends = match effort {
            SearchEffort::Quick { .. } if large => [Some(grace), None],
            _ if large && grace != tight => [Some(grace), Some(tight)],
            _ => [Some(tight), None],
        };
        let own = ends.into_iter().flatten().map(|end| (case.seed, end));
        let others = NEIGHBOURS.filter(|seed| large && *seed != case.seed).take(effort.neighbours());
        let others = others.map(|seed| (seed, grace));
        let cases = own
            .chain(others)
            .flat_map(|how| (from..plans.len()).map(move |place| (how, place)))
            .filter_map(|((seed, end), place)| {
                let mut plan = plans[place].clone();
                if large {
                    plan.schedule.end = end;
                }
                let other = Trial { seed, plan };
                let is_simpler = other.may_follow(case)
                    && guard.permits(&case.plan, &other.plan)
                    && self::cost(&other, calm) < *cost;
                let is_cheap =
                    || scenario.executor().is_none_or(|jobs| jobs.shares_boot(&case.plan, &other.plan));
                (is_simpler && (*effort == SearchEffort::Deep || is_cheap())).then_some((place, other))
            });
        let best = Arc::new((case.clone(), seen.clone()));
        let deadline = lab.deadline;
        let left =
            || deadline.map_or(Duration::ZERO, |deadline| deadline.saturating_duration_since(Instant::now()));
        let mut skipped = 0;
        loop {
            let mut places = Vec::new();
            let mut rest = cases.clone().skip(skipped).map(|(place, other)| {
                places.push(place);
                other
            });
            let hit = lab.first(&mut rest, &mut |looked_at| {
                tick(SearchProgress { looked_at, best: best.clone(), left: left() })
            })?;
            drop(rest);
            let Some(hit) = hit else { return Ok(None) };
            if guard.confirms(case, &hit.case, lab)? {
                drop(cases);
                self.take(hit.case, hit.seen);
                return Ok(Some(places[hit.index]));
            }
            skipped += hit.index + 1;
        }
    }

    pub(super) fn take(&mut self, case: Trial, seen: TrialResult) {
        self.cost = cost(&case, &self.calm);
        (self.case, self.seen) = (case, seen);
    }

    /// Removes what comes after the time at which the case broke, if the same breaks without it.
    pub(super) fn settle(&mut self) -> Result<(), UserError> {
        let at = self.seen.at;
        let end = (at + 1).div_ceil(TENTH) * TENTH;
        let cut = |keeps: fn(&Fault) -> bool| {
            let mut plan = self.case.plan.clone();
            plan.schedule.end = plan.schedule.end.min(end);
            plan.schedule.faults.retain(|timed| timed.at <= at || keeps(&timed.fault));
            plan
        };
        let plans = [cut(|_| false), cut(|fault| *fault == Fault::Heal), cut(|_| true)];
        self.step(&plans, 0, false).map(drop)
    }
}

/// Returns the time until which a simpler case may run. What is judged at the end of the run keeps the same end.
pub(super) fn grace(case: &Trial, seen: &TrialResult) -> Nanos {
    let end = case.plan.schedule.end;
    if seen.at >= end { end } else { end.max((seen.at + seen.at / 2 + GRACE).div_ceil(TENTH) * TENTH) }
}

/// Returns the plans without each group of `size` consecutive faults.
fn without_chunks(plan: &Plan, size: usize) -> Vec<Plan> {
    let count = plan.schedule.faults.len();
    let without =
        |from: usize| changed(plan, |plan| drop(plan.schedule.faults.drain(from..(from + size).min(count))));
    (0..count).step_by(size).map(without).collect()
}

/// Returns the plans without each pair of faults.
fn without_pairs(plan: &Plan) -> Vec<Plan> {
    let count = plan.schedule.faults.len();
    if count > PAIRS {
        return Vec::new();
    }
    let pairs = (0..count).flat_map(|first| (first + 1..count).map(move |second| (first, second)));
    let without = |(first, second): (usize, usize)| {
        let mut plan = plan.clone();
        plan.schedule.faults.remove(second);
        plan.schedule.faults.remove(first);
        plan
    };
    pairs.map(without).collect()
}

/// Returns the plans in which one node is isolated instead of several of its links cut.
fn with_gathered(plan: &Plan) -> Vec<Plan> {
    let schedule = &plan.schedule;
    let mut found = Vec::new();
    for node in 0..schedule.nodes {
        let is_its = |timed: &&Timed| match timed.fault {
            Fault::Sever { from, to, .. } | Fault::Clog { from, to, .. } | Fault::Flap { from, to, .. } => {
                from == node || to == node
            }
            _ => false,
        };
        let its: Vec<&Timed> = schedule.faults.iter().filter(is_its).collect();
        let (Some(first), true) = (its.first(), its.len() > 1) else { continue };
        let end = its.iter().map(|timed| timed.at + timed.fault.lasts().unwrap_or_default()).max();
        let lasts = end.unwrap_or_default() - first.at;
        for clients_too in [false, true] {
            let fault = Fault::Isolate { target: Target::Node(node), clients_too, lasts };
            let mut plan = plan.clone();
            plan.schedule.faults.retain(|timed| !is_its(&timed));
            plan.schedule.faults.push(Timed::new(first.at, fault));
            plan.schedule.faults.shared_sort_by_key(|timed| timed.at);
            found.push(plan);
        }
    }
    found
}

/// Returns the plans with two faults merged into one.
fn with_merged(plan: &Plan) -> Vec<Plan> {
    let faults = &plan.schedule.faults;
    let pairs =
        (0..faults.len()).flat_map(|first| (first + 1..faults.len()).map(move |second| (first, second)));
    let merged = |(first, second): (usize, usize)| {
        let between = faults[second].at.checked_sub(faults[first].at)?;
        let fault = faults::merged(&faults[first].fault, &faults[second].fault, between)?;
        let mut plan = plan.clone();
        plan.schedule.faults[first].fault = fault;
        plan.schedule.faults.remove(second);
        Some(plan)
    };
    pairs.filter_map(merged).collect()
}

/// Returns the plans with a calmer environment: network, devices, bursts, clocks.
fn calmer(plan: &Plan) -> Vec<Plan> {
    let with = |change: &dyn Fn(&mut Plan)| changed(plan, change);
    let schedule = &plan.schedule;
    let mut found = vec![with(&|plan| {
        let schedule = &mut plan.schedule;
        schedule.network = super::case::CALM_NETWORK;
        schedule.disk = super::case::calm_disk();
        schedule.turns = Turns::default();
        schedule.clocks.clear();
    })];
    found.push(with(&|plan| plan.schedule.clocks.clear()));
    found.push(with(&|plan| plan.schedule.turns = Turns::default()));
    found.extend(
        faults::networks(&schedule.network).into_iter().map(|n| with(&|plan| plan.schedule.network = n)),
    );
    found.extend(faults::disks(&schedule.disk).into_iter().map(|d| with(&|plan| plan.schedule.disk = d)));
    for clock in 0..schedule.clocks.len() {
        found.push(with(&|plan| plan.schedule.clocks[clock] = seedfast_sim::Clock::default()));
    }
    // Perfect clocks at the end of the list can be omitted.
    found.push(with(&|plan| {
        let clocks = &mut plan.schedule.clocks;
        while clocks.last().is_some_and(|clock| *clock == seedfast_sim::Clock::default()) {
            clocks.pop();
        }
    }));
    found
}

/// Returns the plans with calm numbers of the workload: all of them, then one by one.
fn calmer_work(plan: &Plan, calm: &PlanNumbers) -> Vec<Plan> {
    let calm = |name: &PlanKey| calm.get(name).copied().unwrap_or_default();
    let mut all = plan.clone();
    all.workload.iter_mut().for_each(|(name, value)| *value = calm(name));
    let one = |name: &PlanKey| with_number(plan, name, calm(name));
    std::iter::once(all).chain(plan.numbers_by_name().into_iter().map(|(key, _)| one(key))).collect()
}

fn with_number(plan: &Plan, name: &PlanKey, value: u64) -> Plan {
    changed(plan, |plan| plan.set(name.clone(), value))
}

/// Returns the plans with one simpler fault.
fn simpler_faults(plan: &Plan) -> Vec<Plan> {
    let mut found = Vec::new();
    for (index, timed) in plan.schedule.faults.iter().enumerate() {
        for fault in faults::replacements(&timed.fault, &plan.schedule) {
            found.push(changed(plan, |plan| plan.schedule.faults[index].fault = fault));
        }
    }
    found
}

/// Returns the plans in which one fault, and everything after it, is earlier.
fn earlier(plan: &Plan) -> Vec<Plan> {
    // Listed faults that were drawn follow the others, and have no time.
    let faults =
        plan.schedule.faults.chunk_by(|first, second| first.at <= second.at).next().unwrap_or_default();
    let mut found = Vec::new();
    for index in 0..=faults.len() {
        let before = index.checked_sub(1).map_or(0, |before| faults[before].at);
        let at = faults.get(index).map_or(plan.schedule.end, |timed| timed.at);
        let gap = at - before;
        for divisor in [1, 2, 4, 8] {
            let shift = gap / divisor / STEP * STEP;
            if shift == 0 {
                continue;
            }
            let mut plan = plan.clone();
            plan.schedule.faults[index..faults.len()].iter_mut().for_each(|timed| timed.at -= shift);
            plan.schedule.end = plan.schedule.end.saturating_sub(shift).max(1);
            found.push(plan);
        }
    }
    found
}

/// Returns the plans with one simpler number.
fn rounder(plan: &Plan, calm: &PlanNumbers) -> Vec<Plan> {
    let knobs = numbers::knobs(plan, calm);
    // A number of the workload may be a bit set.
    let bits = |name: &PlanKey, value: u64| {
        let bits = (0..u64::BITS).map(|bit| 1 << bit).filter(move |bit| value & bit != 0 && *bit != value);
        bits.map(|bit| with_number(plan, name, bit)).collect::<Vec<_>>()
    };
    let bits = plan.numbers_by_name().into_iter().flat_map(|(name, value)| bits(name, *value));
    let with = |knob: &numbers::Knob| -> Vec<Plan> {
        numbers::simpler(knob.value, knob.calm).into_iter().map(|value| knob.with(plan, value)).collect()
    };
    bits.chain(knobs.iter().flat_map(with)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(count: u64) -> Plan {
        let mut plan = Plan::default();
        plan.schedule.faults = (0..count).map(|at| Timed::new(at, Fault::Heal)).collect();
        plan
    }

    fn times(plans: &[Plan]) -> Vec<Vec<u64>> {
        let of = |plan: &Plan| plan.schedule.faults.iter().map(|timed| timed.at).collect();
        plans.iter().map(of).collect()
    }

    #[test]
    fn every_chunk_and_every_pair_is_removed_once() {
        assert_eq!(times(&without_chunks(&plan(5), 2)), [vec![2, 3, 4], vec![0, 1, 4], vec![0, 1, 2, 3]]);
        assert_eq!(times(&without_chunks(&plan(2), 1)), [[1], [0]]);
        assert_eq!(times(&without_pairs(&plan(3))), [[2], [1], [0]]);
        assert!(without_pairs(&plan(PAIRS as u64 + 1)).is_empty());
    }

    #[test]
    fn several_cut_links_of_a_node_become_an_isolated_node() {
        let mut plan = plan(0);
        plan.schedule.nodes = 3;
        let sever = |at, from, to, lasts| Timed::new(at, Fault::Sever { from, to, lasts });
        plan.schedule.faults = vec![sever(1, 0, 1, 9), sever(2, 1, 2, 9), sever(3, 2, 0, 3)];
        let found = with_gathered(&plan);
        assert_eq!(found.len(), 6);
        let isolate = Fault::Isolate { target: Target::Node(1), clients_too: false, lasts: 10 };
        let expected = [Timed::new(1, isolate), sever(3, 2, 0, 3)];
        assert_eq!(found[2].schedule.faults, expected);
        plan.schedule.faults.truncate(1);
        assert!(with_gathered(&plan).is_empty());
    }

    #[test]
    fn listed_faults_behind_the_others_are_not_moved_or_merged() {
        let mut plan = plan(0);
        plan.schedule.end = STEP;
        plan.schedule.faults = [STEP, 0].map(|at| Timed::new(at, Fault::Heal)).to_vec();
        assert_eq!((times(&earlier(&plan)), with_merged(&plan)), (vec![vec![0, 0]], vec![]));
    }

    #[test]
    fn faults_after_a_gap_are_moved_together() {
        let mut plan = plan(0);
        plan.schedule.end = 5 * STEP;
        plan.schedule.faults = [STEP, 3 * STEP].map(|at| Timed::new(at, Fault::Heal)).to_vec();
        let moved = earlier(&plan);
        assert_eq!(times(&moved)[..2], [[0, 2 * STEP], [STEP, STEP]]);
        assert!(moved.iter().all(|moved| moved.schedule.end < plan.schedule.end));
    }
}

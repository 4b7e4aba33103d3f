//! The runs that are related to the failure of a protocol, with which `keep`, regressions and `fixed` search for its bug.
//!
//! Any edit changes which draw decides what, so a single run proves little. Each relative has a seed of its own for all
//! timeouts, latencies and requests. How many relatives fail therefore does not depend on such edits, and can be measured.

use crate::base::interrupt;
use crate::base::user_error::UserError;
use crate::run::failure_kind::FailureKind;
use crate::run::pool::RunPool;
use crate::run::trial::Trial;
use crate::run::{execute, variation};
use seedfast_sim::draw::KeyedDraws;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{Fault, Nanos, Plan, PlanKey, Scenario, Schedule, TriggerAction};
use serde::{Deserialize, Serialize};
use std::mem::{Discriminant, discriminant};

/// Number of fresh seeds of which the most similar one is run. Drawing a plan takes a small part of the time of a run.
const CANDIDATES: u64 = 24;
/// Maximum number of plans that are drawn to see whether a scenario still has a type of fault.
const SAMPLED_PLANS: u64 = 1_000;
/// The percentages to which the times of a shrunk plan are stretched.
const STRETCHES: [u64; 4] = [100, 130, 160, 200];
/// The first purpose of the draws, after those of variations.
const RELATIVES: u64 = 16;

/// How a run is related to a failure. No relation is best for all bugs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RunRelation {
    /// It has the shrunk plan.
    Shrunk,
    /// It has the shrunk faults, but more time and the whole workload, because shrinking leaves barely enough of both.
    Stretched,
    /// It has the plan of the seed that failed.
    Unshrunk,
    /// It is a fresh seed with the same types of faults and settings.
    Similar,
}

impl RunRelation {
    pub(crate) const ALL: [Self; 4] = [Self::Shrunk, Self::Stretched, Self::Unshrunk, Self::Similar];
}

/// A property by which two plans are of one kind.
#[derive(PartialEq)]
enum PlanFeature {
    Nodes(u8),
    Loss,
    Duplication,
    Fault(Discriminant<Fault>),
    Strike(Discriminant<StrikeEffect>),
    Trigger(TriggerAction),
    LateMessages,
    Deviation,
    Number(PlanKey, u64),
}

fn features(plan: &Plan) -> Vec<PlanFeature> {
    let Schedule { nodes, network, faults, .. } = &plan.schedule;
    let mut features = vec![PlanFeature::Nodes(*nodes)];
    features.extend((network.loss > 0).then_some(PlanFeature::Loss));
    features.extend((network.duplication > 0).then_some(PlanFeature::Duplication));
    let mut add = |feature| {
        if !features.contains(&feature) {
            features.push(feature);
        }
    };
    for timed in faults {
        match &timed.fault {
            Fault::Strike(strike) => add(PlanFeature::Strike(discriminant(&strike.effect))),
            Fault::Deviation { .. } | Fault::Program { .. } => add(PlanFeature::Deviation),
            plain => add(PlanFeature::Fault(discriminant(plain))),
        }
        if let Some(rule) = timed.fault.triggers() {
            rule.actions.iter().for_each(|action| add(PlanFeature::Trigger(*action)));
            rule.late.iter().for_each(|_| add(PlanFeature::LateMessages));
        }
    }
    features.extend(plan.workload.iter().map(|(key, value)| PlanFeature::Number(key.clone(), *value)));
    features
}

/// Returns the features of a plan without its numbers, and with the parts of its strikes.
fn fault_features(plan: &Plan) -> Vec<PlanFeature> {
    let mut features = features(plan);
    features.retain(|feature| !matches!(feature, PlanFeature::Number(..)));
    for timed in &plan.schedule.faults {
        if let Fault::Strike(strike) = &timed.fault
            && let StrikeEffect::Faults(parts) = &strike.effect
        {
            features.extend(
                parts
                    .iter()
                    .filter(|part| part.is_plain())
                    .map(|part| PlanFeature::Fault(discriminant(part))),
            );
        }
    }
    features
}

/// Whether the scenario still draws every type of fault of a stored case, and its number of nodes.
pub(crate) fn is_still_drawn(scenario: &dyn Scenario, case: &Trial) -> bool {
    let mut missing = fault_features(&case.plan);
    let seeds = [case.seed].into_iter().chain(0..SAMPLED_PLANS);
    seeds.filter_map(|seed| execute::plan(scenario, seed).ok()).any(|plan| {
        let drawn = fault_features(&plan);
        missing.retain(|feature| !drawn.contains(feature));
        missing.is_empty()
    })
}

/// Whether only a later entry of the schedule ends this fault, so that moving that entry lengthens it.
fn is_open_ended(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Crash { restart_after: None, .. }
            | Fault::Partition { lasts: None, .. }
            | Fault::Unreadable { lasts: None, .. }
            | Fault::Control { .. }
    )
}

/// The source of the relatives of one failure.
pub(crate) struct FailureRelatives {
    pub(crate) scenario: &'static dyn Scenario,
    /// The simplest known case, which may be the unshrunk one.
    pub(crate) shrunk: Trial,
    pub(crate) unshrunk: Trial,
}

impl FailureRelatives {
    /// Returns run `number` of a relation.
    pub(crate) fn get(&self, relation: RunRelation, number: u64) -> Trial {
        let draws = KeyedDraws::of(self.unshrunk.seed, RELATIVES + relation as u64).part(number);
        let seed = draws.bits(0) >> 32;
        let redrawn = |case| Trial { seed, ..variation::redrawn(case, number) };
        match relation {
            RunRelation::Shrunk => redrawn(&self.shrunk),
            RunRelation::Unshrunk => redrawn(&self.unshrunk),
            RunRelation::Stretched => {
                let mut case = redrawn(&self.shrunk);
                self.stretch(&mut case.plan, STRETCHES[number as usize % STRETCHES.len()]);
                // A scenario refuses a plan that is outside its assumptions.
                let is_valid = case.plan.schedule.check().is_ok()
                    && execute::scene(self.scenario, seed, &case.plan).is_ok();
                if is_valid { case } else { redrawn(&self.shrunk) }
            }
            RunRelation::Similar => self.similar(seed).unwrap_or_else(|| redrawn(&self.unshrunk)),
        }
    }

    /// Returns run `number` of the sequence in which the relations take turns. The unshrunk plan fails most often for most bugs.
    pub(crate) fn mixed(&self, number: u64) -> Trial {
        use RunRelation::{Shrunk, Similar, Stretched, Unshrunk};
        let turns = [Unshrunk, Similar, Unshrunk, Shrunk, Unshrunk, Similar, Stretched];
        self.get(turns[number as usize % turns.len()], number)
    }

    fn similar(&self, first: u64) -> Option<Trial> {
        let wanted = features(&self.unshrunk.plan);
        let drawn = |seed| Some(Trial { seed, plan: execute::plan(self.scenario, seed).ok()? });
        (first..first + CANDIDATES).filter_map(drawn).min_by_key(|case| {
            let own = features(&case.plan);
            let common = own.iter().filter(|feature| wanted.contains(feature)).count();
            // Some bugs need a cluster of a certain size.
            (own[0] != wanted[0], own.len() + wanted.len() - 2 * common)
        })
    }

    /// Multiplies all times by one factor, so that faults keep their order and overlap no more than they did.
    fn stretch(&self, plan: &mut Plan, percent: u64) {
        let whole = &self.unshrunk.plan.schedule;
        if let Some(operations) = self.unshrunk.plan.get(&PlanKey::OperationsDrawn) {
            plan.set(PlanKey::OperationsDrawn, operations);
            plan.set(PlanKey::OperationsKept, operations);
            plan.schedule.clients = whole.clients;
        }
        let schedule = &mut plan.schedule;
        let has_restart = schedule.has_fault(&|fault| matches!(fault, Fault::Restart { .. }));
        if schedule.has_triggers() || has_restart || schedule.has_fault(&is_open_ended) {
            return;
        }
        let heal = schedule.heal_time();
        let is_moved = |at: Nanos| heal.is_none_or(|heal| at < heal);
        let last = schedule.faults.iter().map(|timed| timed.at).filter(|at| is_moved(*at)).max().unwrap_or(0);
        let latest = heal.or(whole.heal_time()).unwrap_or(last);
        let percent = percent.min(latest.saturating_sub(1).saturating_mul(100) / last.max(1)).max(100);
        let stretched = |time: Nanos| time.saturating_mul(percent) / 100;
        let lengthen = |fault: &mut Fault| {
            let class = discriminant(&*fault);
            // A correct protocol may rely on the longest outage that its scenario draws.
            if let Some(lasts) = variation::outage(fault)
                && whole.has_fault(&|drawn| {
                    discriminant(drawn) == class
                        && variation::outage(&mut drawn.clone()).copied() >= Some(stretched(*lasts))
                })
            {
                *lasts = stretched(*lasts);
            }
        };
        for timed in schedule.faults.iter_mut().filter(|timed| is_moved(timed.at)) {
            timed.at = stretched(timed.at);
            match &mut timed.fault {
                Fault::Strike(strike) => {
                    if let StrikeEffect::Faults(parts) = &mut strike.effect {
                        parts.iter_mut().for_each(lengthen);
                    }
                }
                fault => lengthen(fault),
            }
        }
        schedule.end = schedule.end.max(whole.end);
    }
}

/// How many of some numbered runs have a failure.
#[derive(Clone, Copy, Default)]
pub(crate) struct FailureSample {
    pub(crate) runs: u64,
    pub(crate) failed: u64,
    /// The measure of their cost, which unlike their time is the same on every machine.
    pub(crate) events: u64,
}

impl FailureSample {
    /// Number of runs that are added at a time. It does not depend on the jobs, so neither does a result.
    pub(crate) const BATCH: u64 = 16;

    /// Adds the next runs.
    pub(crate) fn extend(
        &mut self,
        pool: &RunPool,
        kind: &FailureKind,
        case: &dyn Fn(u64) -> Trial,
    ) -> Result<(), UserError> {
        if interrupt::received().is_some() {
            return Err(UserError::new("it was interrupted"));
        }
        let batch: Vec<_> = (self.runs..self.runs + Self::BATCH).map(|number| (case(number), None)).collect();
        for outcome in pool.run(&batch)?.iter().flatten() {
            self.failed += u64::from(kind.is_in(outcome));
            self.events += outcome.events;
        }
        self.runs += Self::BATCH;
        Ok(())
    }
}

//! Repeats the first seeds of a campaign that has held, each with one canary.
//!
//! The seeds are those of the whole campaign and run one after another, so every shard and any number of jobs have the same result.

use crate::base::seeds::deal;
use crate::base::status::StatusEntry;
use crate::base::watchdog::attended;
use crate::base::{interrupt, panics};
use crate::engine::board::block_of;
use crate::engine::campaign::{Campaign, CampaignState};
use seedfast_sim::{Canary, CanaryCatch, CanaryRun, Scenario};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::time::Instant;

/// The number of sabotaged seeds from which it is doubtful that no canary was caught.
pub(crate) const CONCLUSIVE_SEEDS: u64 = 30;
/// Maximum number of seeds. While no canary is caught, all are tried, so that bad luck makes no sound setup doubtful.
const MAX_SEEDS: usize = 200;
/// A canary that has changed none of so many seeds does not apply to the scenario.
const IDLE_SEEDS: u64 = 16;
/// Canaries get one part in this number of a campaign's time limit. With their last seed, that stays below 5 %.
const TIME_DIVISOR: u32 = 25;

/// The results of the canaries of one scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CanaryTally {
    first_seed: u64,
    /// Number of seeds that any canary has changed.
    pub(crate) sabotaged_seeds: u64,
    pub(crate) results: Vec<CanaryResult>,
}

/// The results of one canary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CanaryResult {
    pub(crate) canary: Canary,
    pub(crate) seeds: u64,
    /// Number of those seeds that it has changed.
    pub(crate) sabotaged_seeds: u64,
    pub(crate) catch: Option<CanaryCatch>,
    /// Whether a run with it did not end. It is not tried again, because that thread keeps running.
    pub(crate) is_abandoned: bool,
}

impl CanaryTally {
    pub(crate) fn has_catch(&self) -> bool {
        self.results.iter().any(|result| result.catch.is_some())
    }

    /// Orders the tallies of parts, with the most informative first. Shards repeat the same seeds, so tallies never add up.
    pub(crate) fn rank(&self) -> impl Ord + use<> {
        let runs: u64 = self.results.iter().map(|result| result.seeds).sum();
        (!self.has_catch(), self.first_seed, Reverse(runs))
    }

    fn needs_seed(&self, result: &CanaryResult) -> bool {
        let is_idle = result.sabotaged_seeds == 0 && result.seeds >= IDLE_SEEDS;
        let has_survived = result.sabotaged_seeds >= CONCLUSIVE_SEEDS && self.has_catch();
        result.catch.is_none() && !result.is_abandoned && !is_idle && !has_survived
    }

    /// Whether further seeds could still make the campaign doubtful.
    fn is_undecided(&self) -> bool {
        let has_work = self.results.iter().any(|result| self.needs_seed(result));
        has_work && !self.has_catch() && self.sabotaged_seeds < CONCLUSIVE_SEEDS
    }

    /// Runs a seed with each canary that still needs one. `None` means that a run was abandoned.
    fn add_seed(&mut self, run: impl Fn(Canary) -> Option<CanaryRun>) {
        let before = self.sabotaged_seeds;
        for index in 0..self.results.len() {
            if !self.needs_seed(&self.results[index]) {
                continue;
            }
            let result = &mut self.results[index];
            let Some(outcome) = run(result.canary) else {
                result.is_abandoned = true;
                continue;
            };
            result.seeds += 1;
            match outcome {
                CanaryRun::NotApplied => continue,
                CanaryRun::Survived => {}
                CanaryRun::Caught(catch) => result.catch = Some(catch),
            }
            result.sabotaged_seeds += 1;
            self.sabotaged_seeds = before + 1;
        }
    }
}

impl Campaign {
    /// Adds the results of the canaries to a campaign of seeds that has held.
    pub(super) fn run_canaries(&self, state: &mut CampaignState) {
        let is_clean =
            state.sums.tallies.iter().all(|tally| tally.new_failures() + tally.rerun_mismatches == 0);
        if !state.is_complete || !is_clean || !state.refusals.is_empty() || state.space.is_some() {
            return;
        }
        let block = block_of(&self.scenarios);
        for (place, (&scenario, tally)) in self.scenarios.iter().zip(&mut state.sums.tallies).enumerate() {
            let seeds =
                (self.span.first..self.span.end).filter(|seed| block[deal(*seed, block.len())] == place);
            tally.canaries = self.canaries_of(scenario, seeds.take(MAX_SEEDS), tally.seeds);
        }
    }

    fn canaries_of(
        &self,
        scenario: &'static dyn Scenario,
        seeds: impl Iterator<Item = u64>,
        held: u64,
    ) -> Option<CanaryTally> {
        let untried =
            |canary| CanaryResult { canary, seeds: 0, sabotaged_seeds: 0, catch: None, is_abandoned: false };
        let results: Vec<_> = scenario.canaries().into_iter().map(untried).collect();
        if results.is_empty() {
            return None;
        }
        let _status = StatusEntry::step("running the canaries");
        let divisor = TIME_DIVISOR * self.scenarios.len() as u32;
        let deadline = self.limit.map(|limit| Instant::now() + limit / divisor);
        let may_continue = || interrupt::received().is_none();

        let mut tally = CanaryTally { first_seed: self.span.first, sabotaged_seeds: 0, results };
        for (seed, tried) in seeds.zip(0..).take_while(|_| may_continue()) {
            // A slow machine must not turn a weak setup into a pass. A sound one has its catch early.
            let is_needed = tally.is_undecided() && tried < held;
            if !is_needed && deadline.is_some_and(|end| Instant::now() >= end) {
                break;
            }
            tally.add_seed(|canary| {
                let work = move || panics::quietly(|| scenario.run_canary(canary, seed));
                // The sabotage may send a node into an endless loop.
                attended(self.watchdog, &mut || may_continue(), work).ok()??.ok()
            });
        }
        Some(tally)
    }
}

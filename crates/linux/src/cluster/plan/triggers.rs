//! Selects the seeds whose default faults are triggers (`crates/harness/src/rules/programs.rs`).

use crate::cluster::{Cluster, ProgramSpec};
use seedfast_harness::sampler::Draws;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_harness::{RuleSurface, SEED_CYCLE, triggered_schedule};
use seedfast_sim::Schedule;

/// The places of these seeds within two cycles. The first cycle has none, so that it has all other kinds of plans.
const CRASH_PLACES: [u64; 2] = [SEED_CYCLE + 2, SEED_CYCLE + 3];
const CUT_PLACES: [u64; 2] = [SEED_CYCLE + 3, SEED_CYCLE + 4];
/// The places of the crashes of functions. Those restart cheaply, and have enough seeds to give up every other outage.
const FUNCTION_PLACES: [u64; 3] = [SEED_CYCLE + 1, SEED_CYCLE + 4, SEED_CYCLE + 6];
const CRASH_FAMILIES: [FaultFamily; 2] = [FaultFamily::Crashes, FaultFamily::PowerLosses];
/// The highest cost of a start, in system calls, at which a seed can afford dozens of restarts.
const MAX_START_COST: u64 = 2_000;

impl Cluster {
    /// Replaces the default faults by triggers if the seed is due for them, and returns whether it did.
    pub(super) fn replace_by_triggers(
        &self,
        schedule: &mut Schedule,
        surface: &RuleSurface<'_>,
        seed: u64,
        draws: &Draws,
    ) -> bool {
        // A test is too short for triggers, and the steps of an operator are planned around known faults.
        if !self.draws_own_faults() || !self.suites.is_empty() || self.has_operators() {
            return false;
        }
        let (crash_places, cut_places): (&[u64], &[u64]) = if self.has_executables() {
            (&CRASH_PLACES, &CUT_PLACES)
        } else if !self.faults.families.iter().any(|family| CRASH_FAMILIES.contains(family)) {
            // Other triggers are not worth an outage.
            (&[], &[])
        } else if self.default_faults.longest_outage.is_some_and(|time| !time.is_zero()) {
            // A user who states the length of the long outages keeps all of them.
            (&FUNCTION_PLACES[..2], &[])
        } else {
            (&FUNCTION_PLACES, &[])
        };
        let place = seed % (2 * SEED_CYCLE);
        let affords_restarts = self.crashes.start_costs.values().all(|cost| *cost <= MAX_START_COST)
            && !self.programs.iter().any(ProgramSpec::has_few_restarts);
        let has_cuts = cut_places.contains(&place) && !self.replica_groups().is_empty();
        let has_crashes = crash_places.contains(&place) && affords_restarts && !has_cuts;
        if (has_crashes || has_cuts)
            && let Some(triggered) = triggered_schedule(surface, draws, has_crashes)
        {
            *schedule = triggered;
            return true;
        }
        false
    }
}

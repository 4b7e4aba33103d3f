//! Collects the reports of workers, which arrive in any order, and merges them in the order of the seeds.

use crate::base::interrupt;
use crate::base::old_program::OLD_PROGRAM_FAILED;
use crate::engine::board::Board;
use crate::engine::campaign::{
    Campaign, CampaignError, CampaignProgress, CampaignState, EXAMPLES, MOST_KINDS, Signature, Sums,
};
use crate::engine::refusal::{RefusedSeed, RefusedSeeds};
use crate::engine::worker::{FailedSeed, FirstRun, WorkerReport};
use crate::run::executor::EXHAUSTED;
use crate::run::failure_kind::FailureKind;
use crate::run::known::KnownTally;
use crate::run::rerun::Mismatch;
use seedfast_sim::{FLAT_SEEDS, FailureName};
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum number of mismatches that are kept for one scenario.
pub(crate) const MISMATCHES: u64 = 10;
/// A span with at least this number of seeds counts as unbounded.
const UNBOUNDED: u64 = 1 << 48;
/// Number of seeds that are merged before the board is notified.
const SETTLE: u64 = 256;
/// Maximum number of new kinds that are announced while the campaign runs.
const MOST_ANNOUNCED: usize = 20;

/// The reports on a seed that has not been merged yet.
#[derive(Default)]
struct PendingSeed {
    ran: Option<Box<FirstRun>>,
    /// Whether the replay of its failure is still running.
    is_confirming: bool,
    rechecked: Option<Option<Mismatch>>,
    /// The scenario and its refusal of the first run, or of the second one.
    refused: Option<(&'static str, RefusedSeed)>,
}

impl PendingSeed {
    fn is_complete(&self) -> bool {
        match &self.ran {
            Some(ran) => !self.is_confirming && (!ran.is_rechecked || self.rechecked.is_some()),
            // The report on a second run may overtake that on the first one.
            None => self.refused.is_some() && self.rechecked.is_none(),
        }
    }
}

/// Merges reports in the order of the seeds.
pub(crate) struct Collector<'a> {
    campaign: &'a Campaign,
    board: &'a Board,
    open: BTreeMap<u64, PendingSeed>,
    /// The merged results: those of all seeds below the index `sums.seeds`.
    pub(crate) state: CampaignState,
    /// The failures of all seeds below this index have been announced. It does not wait for second runs.
    announced: u64,
    /// With `until_flat`, the number of seeds after which the campaign ends unless one has a new behaviour.
    flat_at: Option<u64>,
    ran: u64,
    failed: u64,
}

impl<'a> Collector<'a> {
    pub(crate) fn new(campaign: &'a Campaign, board: &'a Board, state: CampaignState) -> Self {
        let ran = state.sums.seeds;
        let failed =
            state.sums.tallies.iter().map(|tally| tally.new_failures()).sum::<u64>() + state.refusals.seeds();
        let since_new = state.curve(campaign.span).map_or(ran, |curve| curve.seeds_since_new());
        let flat_at = state.flags.until_flat.then(|| ran - since_new + FLAT_SEEDS);
        Collector { campaign, board, open: BTreeMap::new(), state, announced: ran, flat_at, ran, failed }
    }

    /// Whether no further seed is merged. Unlike a failure, a flat curve is not saved as the end, so that the campaign
    /// can be resumed beyond it.
    pub(crate) fn is_over(&self) -> bool {
        self.state.sums.is_over || self.flat_at.is_some_and(|end| self.state.sums.seeds >= end)
    }

    pub(crate) fn take(&mut self, reports: Vec<WorkerReport>) -> Result<(), CampaignError> {
        reports.into_iter().try_for_each(|report| self.note(report))?;
        self.announce();
        let before = self.state.sums.seeds / SETTLE;
        while !self.is_over() && self.open.get(&self.state.sums.seeds).is_some_and(PendingSeed::is_complete) {
            let mut open = self.open.remove(&self.state.sums.seeds).expect("it was just found");
            if let Some(ran) = &mut open.ran {
                self.add_behaviours(ran);
            }
            self.merge(open);
            self.state.sums.seeds += 1;
        }
        if self.state.sums.seeds / SETTLE > before {
            self.board.settle(self.state.sums.seeds);
        }
        Ok(())
    }

    fn add_behaviours(&mut self, ran: &mut FirstRun) {
        if let Some(behaviours) = self.state.behaviours.get_mut(ran.item.place)
            && behaviours.add(ran.item.seed, std::mem::take(&mut ran.behaviours))
            && self.state.flags.until_flat
        {
            self.flat_at = Some(ran.item.index + 1 + FLAT_SEEDS);
            // Failures beyond the former end now belong to the campaign.
            self.announce();
        }
    }

    /// Adds the first failure of each new kind to the state, as soon as no lower seed can precede it.
    fn announce(&mut self) {
        let CampaignState { found, sums, .. } = &mut self.state;
        while let Some(open) =
            self.open.get(&self.announced).filter(|open| open.ran.is_some() || open.is_complete())
            && (self.campaign.keep_going || found.is_empty())
            && self.flat_at.is_none_or(|end| self.announced < end)
        {
            self.announced += 1;
            let Some(ran) = &open.ran else { continue };
            for failure in &ran.failures {
                let key = failure.key();
                if found.len() < MOST_ANNOUNCED
                    && !sums.signatures.contains_key(&key)
                    && ran.known.reason(&failure.kind()).is_none()
                    && found.iter().all(|other| other.key() != key)
                {
                    found.push(failure.clone());
                }
            }
        }
    }

    pub(crate) fn is_confirming(&self, index: u64) -> bool {
        self.open.get(&index).is_some_and(|open| open.is_confirming)
    }

    /// Returns the state of a campaign that has ended early. A seed that still awaits a second run, or a lower seed,
    /// cannot be among the sums from which the campaign resumes. But the report must not lose it.
    pub(crate) fn abandon(mut self) -> CampaignState {
        let mut open = std::mem::take(&mut self.open);
        // Which seeds after a stuck one have ended depends on the number of jobs.
        open.retain(|index, open| {
            open.ran.is_some()
                && open.refused.is_none()
                && (self.state.stuck.is_none() || *index < self.announced)
        });
        let has_failure = open.values().flat_map(|open| &open.ran).any(|ran| ran.is_new_failure());
        if has_failure || interrupt::received().is_some() {
            let resumable = self.state.sums.clone();
            for open in open.into_values() {
                if !self.state.sums.is_over {
                    self.merge(open);
                }
            }
            self.state.with_pending = Some(std::mem::replace(&mut self.state.sums, resumable));
        }
        self.state
    }

    fn note(&mut self, report: WorkerReport) -> Result<(), CampaignError> {
        let is_confirming = matches!(report, WorkerReport::Found(_));
        let (index, is_bad) = match report {
            WorkerReport::Found(ran) | WorkerReport::Ran(ran) => {
                let index = ran.item.index;
                let is_bad = ran.is_new_failure() || ran.mismatch.is_some();
                let open = self.open.entry(index).or_default();
                open.is_confirming = is_confirming;
                if open.ran.replace(ran).is_none() {
                    self.ran += 1;
                    self.failed += u64::from(is_bad);
                }
                (index, is_bad)
            }
            WorkerReport::Rechecked { index, mismatch } => {
                let is_bad = mismatch.is_some();
                self.open.entry(index).or_default().rechecked = Some(mismatch);
                (index, is_bad)
            }
            WorkerReport::Refused { item, problem, is_recheck } => {
                let open = self.open.entry(item.index).or_default();
                let refused = RefusedSeed { seed: item.seed, why: problem.without_advice() };
                open.refused = Some((item.scenario.name(), refused));
                open.rechecked = is_recheck.then_some(None);
                self.ran += u64::from(!is_recheck);
                self.failed += 1;
                (item.index, false)
            }
            WorkerReport::Panicked { item, message } => {
                return Err(CampaignError::Panicked {
                    at: item.map(|item| (item.scenario.name(), item.seed)),
                    message,
                });
            }
        };
        if is_bad && !self.campaign.keep_going {
            self.board.stop_after(index);
        }
        Ok(())
    }

    fn merge(&mut self, open: PendingSeed) {
        // A failure of the first run outranks a refusal of the second one.
        let has_failed = open.ran.as_ref().is_some_and(|ran| ran.is_new_failure());
        let has_second_run = open.rechecked.is_some() && open.refused.is_none();
        if let Some((scenario, refused)) = open.refused.filter(|_| !has_failed) {
            let is_lasting = [EXHAUSTED, OLD_PROGRAM_FAILED].iter().any(|cause| refused.why.contains(cause));
            self.state.sums.is_over = is_lasting && !self.campaign.keep_going;
            return self.state.refusals.add(scenario, RefusedSeeds { seeds: 1, examples: vec![refused] });
        }
        let mut ran = open.ran.expect("only complete seeds are merged");
        ran.outcome.evidence.set_seed(ran.item.seed);
        let sums = &mut self.state.sums;
        let tally = &mut sums.tallies[ran.item.place];
        tally.add(&ran.outcome);
        tally.known.merge(&ran.known);
        tally.requests.merge(&ran.requests);
        // How many failures were confirmed in vain depends on the number of jobs, so only those that are kept count.
        let counts_replay = ran.is_new_failure() && ran.requests.is_empty();
        let mut is_checked = ran.is_sampled && (has_second_run || !ran.is_rechecked);
        let mismatch = ran.mismatch.take().or(open.rechecked.flatten());
        let (is_bad, repeats) = (ran.is_new_failure() || mismatch.is_some(), mismatch.is_none());
        if let Some(mismatch) = mismatch {
            tally.rerun_mismatches += 1;
            if tally.rerun_mismatches <= MISMATCHES {
                // In an exploration, the number of the run is not the seed of its draws.
                sums.mismatches.push(Mismatch { seed: ran.item.seed, ..mismatch });
            }
        }
        let mut is_unlisted = false;
        for mut failure in ran.failures {
            failure.repeats &= repeats;
            if has_room(sums, &ran.known, &failure) {
                let earlier = sums.signatures.get(&failure.key());
                let is_kept = earlier
                    .is_none_or(|kind| kind.examples.len() < EXAMPLES || failure.event < kind.quickest.event);
                is_checked |= counts_replay && is_kept && failure.repeats;
                if let (None, Some(all), Some(run)) = (earlier, &mut self.state.explained, &ran.explained) {
                    all.insert(failure.bundle.key(), run.clone());
                }
                sums.add_failures(Signature::new(failure));
            } else {
                is_unlisted = true;
            }
        }
        sums.tallies[ran.item.place].unlisted += u64::from(is_unlisted);
        sums.tallies[ran.item.place].rerun_checked += u64::from(is_checked || !repeats);
        sums.is_over = is_bad && !self.campaign.keep_going;
    }

    pub(crate) fn progress(&self, elapsed: Duration) -> CampaignProgress {
        let limit = self.campaign.limit;
        let is_ending = !self.campaign.keep_going && !self.state.found.is_empty();
        let of = if is_ending { self.ran } else { self.campaign.span.len() };
        // A campaign that only a time limit or a flat curve ends has practically unlimited seeds.
        let of = ((limit.is_none() && !self.state.flags.until_flat) || of < UNBOUNDED).then_some(of);
        CampaignProgress { seeds: self.ran, of, failures: self.failed, elapsed, limit }
    }
}

/// Whether the kind of a failure is listed, or can be. Known kinds have their own room, so that they displace no new one.
fn has_room(sums: &Sums, known: &KnownTally, failure: &FailedSeed) -> bool {
    // The exit code depends on a failure of determinism.
    if sums.signatures.contains_key(&failure.key()) || failure.invariant == FailureName::Nondeterminism {
        return true;
    }
    let is_known = known.reason(&failure.kind()).is_some();
    let rivals = sums.signatures.iter().filter(|((scenario, name), listed)| {
        *scenario == failure.scenario
            && known.reason(&FailureKind::named(listed.quickest.invariant.clone(), name)).is_some()
                == is_known
    });
    rivals.count() < MOST_KINDS
}

//! Replays the runs that the page of a campaign draws: the first failure of each kind, or else one run that held.

use super::Investigations;
use crate::base::seeds::{SeedRange, deal};
use crate::base::status::StatusEntry;
use crate::base::user_error::UserError;
use crate::engine::board::block_of;
use crate::engine::campaign::Findings;
use crate::engine::worker::FailedSeed;
use crate::run::failure_kind::FailureKind;
use crate::run::known::KnownTally;
use crate::run::trial::Trial;
use crate::run::{events, execute};
use crate::show::picture::PictureUse;
use crate::show::{self, Drawing};
use crate::store::bundle::Bundle;
use crate::store::origin::RunOrigin;
use crate::store::scenarios;
use seedfast_sim::Scenario;
use seedfast_sim::sorting::CollectTree;
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum numbers of pictures, and of records in each. They bound the size of the page.
const PICTURES: usize = 8;
const RECORDS: usize = 50_000;
/// Number of seeds among which the run that held is chosen.
const CANDIDATES: u64 = 16;

/// The pictures of a page, or the reasons why they are missing.
#[derive(Default)]
pub(crate) struct CampaignPictures {
    /// By the hashes of the plans that failed.
    pub(crate) failures: BTreeMap<String, Result<Drawing, UserError>>,
    pub(crate) sample: Option<Result<Drawing, UserError>>,
}

/// The seeds that a campaign, or one of its parts, has run.
pub(crate) struct FinishedSeeds {
    pub(crate) scenarios: Vec<String>,
    pub(crate) span: SeedRange,
    pub(crate) count: u64,
}

/// What it takes to draw the runs of a campaign.
pub(crate) struct Illustrator<'a> {
    /// The scenarios that need not be read from a file.
    pub(crate) known: &'a [&'static dyn Scenario],
    pub(crate) seeds: FinishedSeeds,
    pub(crate) watchdog: Duration,
}

impl Illustrator<'_> {
    /// Draws the failures, and one of the seeds if `wants_sample`.
    pub(crate) fn pictures(
        &self,
        findings: &Findings,
        found: &Investigations,
        wants_sample: bool,
    ) -> CampaignPictures {
        let _step = StatusEntry::step("replaying the runs that the page draws");
        let failures = findings.new_kinds().map(|(_, signature)| signature.shown()).enumerate();
        let failures = failures.map(|(index, failure)| {
            let drawing = match index {
                ..PICTURES => self.failure(failure, found),
                _ => {
                    Err(UserError::new(format!("a page has at most {PICTURES}; the command `show` draws it")))
                }
            };
            (failure.bundle.key(), drawing)
        });
        CampaignPictures { failures: failures.collect_map(), sample: wants_sample.then(|| self.sample()) }
    }

    fn failure(&self, failure: &FailedSeed, found: &Investigations) -> Result<Drawing, UserError> {
        let shrunk = found.get(&failure.bundle.key()).and_then(|found| found.shrunk_bundle.as_deref());
        let mut bundle = shrunk.map_or_else(|| Ok(failure.bundle.clone()), Bundle::read)?;
        if shrunk.is_some() {
            // The parts of a merged campaign may be from a release that did not always record this.
            bundle.set_original_seed(failure.bundle.seed);
        }
        bundle.plan.schedule.check().map_err(UserError::new)?;
        let scenario = scenarios::of_bundle(self.known, &bundle)?;
        let mut drawing = self.draw(
            scenario,
            Trial { seed: bundle.seed, plan: bundle.plan.clone() },
            Some(failure.kind()),
        )?;
        drawing.origin = RunOrigin::of(&bundle, scenario);
        if bundle
            .verdict
            .is_some_and(|verdict| verdict.trace_hash != events::hash(drawing.outcome.trace_hash))
        {
            return Err(UserError::new("the run has another trace here; `replay` shows the reason"));
        }
        Ok(drawing)
    }

    /// Draws the one of the first seeds that has the most faults.
    fn sample(&self) -> Result<Drawing, UserError> {
        let FinishedSeeds { scenarios: names, span, count } = &self.seeds;
        let all =
            names.iter().map(|name| scenarios::find(self.known, name)).collect::<Result<Vec<_>, _>>()?;
        let block = block_of(&all);
        let candidates = (0..CANDIDATES.min(*count)).rev().filter_map(|index| {
            let seed = span.get(index)?;
            let scenario = all[block[deal(seed, block.len())]];
            Some((scenario, Trial { seed, plan: execute::plan(scenario, seed).ok()? }))
        });
        // The limits of triggers count too, because they stand for the faults that those will inject.
        let best = candidates.max_by_key(|(scenario, trial)| {
            (scenario.is_primary(), trial.plan.schedule.indices_by_number().len())
        });
        let (scenario, trial) = best.ok_or_else(|| UserError::new("no seed was run"))?;
        let drawing = self.draw(scenario, trial, None)?;
        match KnownTally::of(scenario).first_new(&FailureKind::all(&drawing.outcome)) {
            Some(_) => {
                Err(UserError::new("a seed that held fails here, so the build or the programs differ"))
            }
            None => Ok(drawing),
        }
    }

    fn draw(
        &self,
        scenario: &'static dyn Scenario,
        trial: Trial,
        kind: Option<FailureKind>,
    ) -> Result<Drawing, UserError> {
        show::draw_guarded(scenario, trial, kind, RECORDS, PictureUse::Page, self.watchdog)
    }
}

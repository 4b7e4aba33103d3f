//! What is found out after a campaign, by further runs: the first failure of each new kind is shrunk and explained.
//!
//! The verdict depends on none of it, so whatever goes wrong here becomes a line of the report.

pub(crate) mod account;
mod ages;
pub(crate) mod pictures;
pub(crate) mod stored;

use crate::base::interrupt;
use crate::base::status::StatusEntry;
use crate::base::text::{Console, count};
use crate::base::user_error::UserError;
use crate::engine::campaign::{Campaign, ExplainedRuns, Findings};
use crate::engine::confirmation::ExplainedRun;
use crate::engine::new_process::{NewProcess, may_have_statics};
use crate::engine::worker::FailedSeed;
use crate::explain;
use crate::run::events;
use crate::run::trial::Trial;
use crate::shrink::{ShrinkError, ShrinkResources, Shrunk, pace, rate};
use crate::store::bundle::Bundle;
use account::RunAccount;
use seedfast_sim::{FailureName, Scenario};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time for shrinking. By default there is none.
#[derive(Clone, Copy, Default)]
pub(crate) struct ShrinkBudget {
    /// The limit for one failure.
    pub(crate) each: Duration,
    /// The first, large cuts may exceed it by this multiple.
    pub(crate) overtime_factor: u32,
}

impl ShrinkBudget {
    pub(crate) const OF_COMMAND: Self = ShrinkBudget { each: Duration::from_secs(30), overtime_factor: 3 };
}

/// All failures together are shrunk for this many times the time of one.
const SHRINK_SHARES: u32 = 3;
/// Maximum number of kinds that are shrunk and explained. `replay` explains the others.
const MOST_INVESTIGATED: usize = 20;
/// Maximum number of events of a storm that a campaign shrinks. A longer one would delay its report by a minute, for a
/// dozen trials.
const MAX_STORM_EVENTS: u64 = 1_000_000;

/// What was found out about one failure.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Investigation {
    /// The [`account`] of the shrunk run, or else of the original one.
    pub(crate) lines: Vec<String>,
    /// The bundle of the shrunk run, if it was written.
    pub(crate) shrunk_bundle: Option<PathBuf>,
    /// The result of the search, if this process has made it.
    #[serde(skip)]
    pub(crate) shrunk: Option<Shrunk>,
}

/// Investigations by the keys of their bundles.
pub(crate) type Investigations = BTreeMap<String, Investigation>;

/// Investigates the first failure of each new kind, and writes the shrunk bundles into `directory`. The runs that
/// the campaign has `explained` are not replayed again.
pub(crate) fn investigate(
    campaign: &Campaign,
    findings: &Findings,
    mut explained: ExplainedRuns,
    budget: ShrinkBudget,
    directory: &Path,
    console: &mut Console<'_>,
) -> Investigations {
    let began = Instant::now();
    let total = budget.each.saturating_mul(SHRINK_SHARES);
    // Measuring has a budget of its own, so that it takes no time from the shrinking of later failures.
    let mut measured = Duration::ZERO;
    let mut all = Investigations::new();
    // The finding of a test has its story already.
    let unexplained =
        findings.new_kinds().filter(|(_, signature)| findings.test_finding(signature).is_none());
    for failure in unexplained.map(|(_, signature)| signature.shown()).take(MOST_INVESTIGATED) {
        let scenario = campaign.scenarios.iter().find(|scenario| scenario.name() == failure.scenario);
        let replayed = explained.remove(&failure.bundle.key()).map(Arc::unwrap_or_clone);
        // The story of a protocol takes a further run.
        let may_continue = || interrupt::received().is_none() || matches!(replayed, Some(Ok((Some(_), _))));
        let Some(&scenario) = scenario.filter(|_| failure.repeats && may_continue()) else {
            continue;
        };
        let _step = StatusEntry::step(format!("explaining the failure `{}`", failure.invariant));
        let mut investigator = Investigator { campaign, scenario, failure, found: Investigation::default() };
        // One fault at a request is minimal, and any change of the workload would move its place.
        if !budget.each.is_zero() && failure.bundle.finding.is_none() {
            let limit = budget.each.min(total.saturating_add(measured).saturating_sub(began.elapsed()));
            match investigator.shrink(limit, limit * budget.overtime_factor, directory, console) {
                Ok(mut shrunk) => {
                    let since = Instant::now();
                    let limit = budget.each.min(total.saturating_sub(measured));
                    shrunk.measure_relatives(scenario, investigator.resources(limit, Duration::ZERO));
                    measured += since.elapsed();
                    investigator.keep(shrunk, findings, directory);
                }
                Err(problem) => investigator.remark("not shrunk", &problem.to_string()),
            }
        }
        if may_continue()
            && let Err(problem) = investigator.explain(replayed)
        {
            investigator.remark("unexplained", &problem.to_string());
        }
        all.insert(failure.bundle.key(), investigator.found);
    }
    all
}

struct Investigator<'a> {
    campaign: &'a Campaign,
    scenario: &'static dyn Scenario,
    failure: &'a FailedSeed,
    found: Investigation,
}

impl Investigator<'_> {
    fn original(&self) -> Trial {
        Trial { seed: self.failure.bundle.seed, plan: self.failure.bundle.plan.clone() }
    }

    fn remark(&mut self, label: &str, text: &str) {
        self.found.lines.push(format!("  {label:13}{}", text.replace('\n', " ")));
    }

    fn resources(&self, limit: Duration, overtime: Duration) -> ShrinkResources {
        ShrinkResources {
            jobs: self.campaign.jobs,
            limit,
            overtime,
            measuring: limit.min(rate::LIMIT),
            watchdog: self.campaign.watchdog,
        }
    }

    fn shrink(
        &self,
        limit: Duration,
        overtime: Duration,
        directory: &Path,
        console: &mut Console<'_>,
    ) -> Result<Shrunk, UserError> {
        if self.failure.invariant == FailureName::Spin {
            return Err(UserError::new("each run of a thread that spins takes seconds of real time"));
        }
        if self.failure.invariant == FailureName::Storm && self.failure.event > MAX_STORM_EVENTS {
            return Err(UserError::new(
                "each run of this storm takes seconds; the command `shrink` tries it",
            ));
        }
        if limit.is_zero() {
            return Err(UserError::new("other failures took all the time; the command `shrink` has its own"));
        }
        let resources = self.resources(limit, overtime);
        let kind = Some(self.failure.kind());
        let mut result = pace::shrink_attended(self.scenario, &self.original(), kind, resources, console);
        if let Ok(shrunk) = &mut result {
            shrunk.inherit_rate(&self.failure.bundle);
            if self.differs_in_new_process(&shrunk.bundle) {
                return Err(UserError::new(
                    "the shrunk run depends on a static, and differs in a new process",
                ));
            }
        }
        result.map_err(|error| match error {
            ShrinkError::Interrupted(None) => UserError::new("the search was interrupted"),
            ShrinkError::Interrupted(Some(mut best)) => {
                let original = &self.failure.bundle;
                match best.save_partly_shrunk(original.seed, Some(original), &|name| Ok(directory.join(name)))
                {
                    Ok(path) => UserError::new(format!(
                        "the search was interrupted; the simplest case so far is {}",
                        path.display()
                    )),
                    Err(problem) => problem,
                }
            }
            ShrinkError::UserError(problem) => problem,
            ShrinkError::Held | ShrinkError::Differs => UserError::new("two runs of one plan differed"),
        })
    }

    fn differs_in_new_process(&self, bundle: &Bundle) -> bool {
        let process =
            NewProcess::of_this_thread(self.campaign.watchdog).filter(|_| may_have_statics(self.scenario));
        let both = process.and_then(|process| process.replay(bundle)).zip(bundle.verdict.as_ref());
        both.is_some_and(|(run, verdict)| events::hash(run.trace_hash) != verdict.trace_hash)
    }

    fn keep(&mut self, mut shrunk: Shrunk, findings: &Findings, directory: &Path) {
        let path = directory.join(shrunk.file_name());
        match shrunk.write(&path) {
            Ok(()) => self.found.shrunk_bundle = Some(path),
            Err(problem) => self.remark("no bundle", &problem.to_string()),
        }
        if !self.is_gain(&shrunk) {
            let runs = count(shrunk.looked_at, "run");
            self.remark(
                "not shrunk",
                &format!(
                    "shrinking timed out after {runs}, none of them simpler; `shrink --for TIME` tries for longer"
                ),
            );
        }
        shrunk.others.met.retain(|(kind, _)| {
            !findings.signatures.contains_key(&(self.failure.scenario, kind.name.clone()))
        });
        match shrunk.save_others(self.scenario, directory, self.campaign.watchdog) {
            Ok(others) => {
                self.found.lines.extend(others.iter().map(|other| other.line().trim_end().to_owned()))
            }
            Err(problem) => self.remark("no bundle", &problem.to_string()),
        }
        self.found.shrunk = Some(shrunk);
    }

    fn is_gain(&self, shrunk: &Shrunk) -> bool {
        shrunk.is_whole || shrunk.bundle.verdict != self.failure.bundle.verdict
    }

    fn explain(&mut self, replayed: Option<ExplainedRun>) -> Result<(), UserError> {
        let shrunk = self.found.shrunk.clone().filter(|shrunk| self.is_gain(shrunk));
        let bundle = shrunk.as_ref().map_or(&self.failure.bundle, |shrunk| &shrunk.bundle);
        let trial = Trial { seed: bundle.seed, plan: bundle.plan.clone() };
        let watchdog = self.campaign.watchdog;
        let (mut explanation, trace) =
            replayed.unwrap_or_else(|| explain::of_case(self.scenario, &trial, watchdog))?;
        if let Some(explanation) = &mut explanation {
            self.failure.kind().select_explained(explanation);
        }
        if let (Some(explanation), Some(verdict)) = (&explanation, &bundle.verdict)
            && events::hash(explanation.trace_hash) != verdict.trace_hash
        {
            self.remark("unreliable", "what follows: the diagnostic replay had another trace");
        }
        let what = &self.failure.what;
        let room = account::room_beside(what) - self.found.lines.len();
        let account = RunAccount {
            scenario: self.scenario,
            trial: &trial,
            trace: &trace,
            explanation,
            what,
            kind: Some(self.failure.kind()),
            shrunk: shrunk.as_ref(),
            watchdog,
        };
        self.found.lines.extend(account.lines(room));
        Ok(())
    }
}

//! The `fixed` command: whether a failure is gone, by its bundle, by variations of it, and by fresh seeds.
//!
//! Any change of a program can move its events, so that the faults of a bundle miss the bug. A bundle that holds is
//! therefore no evidence, and nor are the variations near it: they only search. A confidence comes from runs whose rate
//! of failure does not depend on the program's timing: fresh seeds, [shifted](variation::shifted) variations of programs,
//! and the [relatives](crate::run::relatives) of the failure of a protocol.
//!
//! The verdict is `UNDECIDED` if:
//!
//! - time ran out, or the former rate is unknown or only that of a protocol's first seed;
//! - known failures ended at least half of the variations, or the failure is now only excused;
//! - the judge, the test or the place of a thread switch is gone; or
//! - the runs have a warning or an item to review that the user has not accepted.
//!
//! A run counts for nothing if it has a known failure, a stall that slow settings excuse, or the same panic or
//! assertion, now declared or after a failed call. Every warning counts, because an edit that rewords a judge's line
//! also removes the failure; up to 200 further seeds may refute one. A `never` that matches nothing is what a fix looks
//! like, so that judge needs only output.
//!
//! For a protocol, shrinking measures the rate of the relatives only if fewer than one seed in 50 failed, or if the
//! very first seed did. `fixed` ignores that rate if the failing seed now draws another plan, as it may after you
//! change a timer. JSON counts related runs as `shifted`.

mod baseline;
mod json;
mod requests;
mod trials;
mod verdict;

use crate::base::fix_verdict::FixVerdict;
use crate::base::hint::ReplayHint;
use crate::base::progress::Meter;
use crate::base::seeds;
use crate::base::text::{Console, Paint, abbreviated, with_short_sets};
use crate::base::user_error::UserError;
use crate::explain::programs::views_of;
use crate::explore::requests::pool_with_controls;
use crate::options::commands::{DEFAULT_DIRECTORY, FixedArgs};
use crate::report::evidence::{ScenarioWarning, clause, paragraphs};
use crate::report::review::ReviewItem;
use crate::report::warning_class::{Strictness, WarningClass};
use crate::run::failure_kind::FailureKind;
use crate::run::known::KnownTally;
use crate::run::pool::{RunPace, processors};
use crate::run::trial::Trial;
use crate::run::{execute, variation};
use crate::store::bundle::{self, Bundle, FailureRate};
use crate::store::other_failures::{OtherFailures, SavedFailure, save_failure};
use crate::store::scenarios;
use baseline::FixBaseline;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{RequestDeviation, Scenario};
use serde_json::json;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use trials::{FixTrials, StageCounts};
use verdict::FixEvidence;

/// The defaults of `--for` and `--variations`.
const LIMIT: Duration = Duration::from_mins(10);
const VARIATIONS: u64 = 200;
/// Without `--for`, the time of all jobs together for the runs that the verdict does not need.
const NEARBY_SEARCH: Duration = Duration::from_secs(10);
const RELATED_SEARCH: Duration = Duration::from_secs(30);
const FRESH_SEARCH: Duration = Duration::from_secs(20);
/// Maximum number of further fresh seeds that may refute a warning.
const REFUTING_SEEDS: u64 = 200;
/// If the runs that it needs take longer than this, the former code is measured first.
const SLOW: Duration = Duration::from_secs(60);

/// Judges a fix and returns the exit code: 0 if it is confirmed, 1 if a run failed, 2 if the evidence does not suffice.
pub(crate) fn fixed(
    scenarios: &[&'static dyn Scenario],
    options: &FixedArgs,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let (bundle, kind) = Bundle::read_failure(&options.bundle)?;
    if let Some([stored, named]) = bundle.check_old_program("fixed", &options.bundle)? {
        return Err(UserError::new(format!(
            "the failure needs the old program {stored}, and could vanish beside {named} without any fix; name the same executable"
        )));
    }
    let scenario = scenarios::find(scenarios, &bundle.scenario)?;
    if options.rate.or(bundle.rate).is_some_and(|rate| !rate.is_valid()) {
        let file = options.bundle.display();
        return Err(UserError::new(format!(
            "{file}: `failed` of its rate is not between 1 and `seeds`; correct it by hand"
        )));
    }
    let check =
        FixCheck { scenario, bundle, options, jobs: options.jobs.map_or_else(processors, usize::from) };
    if let Some(deviation) = RequestDeviation::of_plan(&check.bundle.plan) {
        return check.explore_again(&deviation, &kind, console);
    }
    let failure = check.bundle.verdict.as_ref().and_then(|verdict| verdict.failure.as_ref());
    let mut trials = FixTrials {
        meter: Meter::new("checking the fix"),
        console,
        began: Instant::now(),
        pool: pool_with_controls(scenario, check.jobs, options.watchdog)?,
        batch: 1,
        search_until: Duration::MAX,
        kind: baseline::exact_kind(&check.bundle, kind, options.watchdog),
        test: failure.map(|failure| failure.test.clone()).filter(|test| !test.is_empty()),
        same: None,
        others: OtherFailures::new(scenario),
    };
    let evidence = check.gather(&mut trials);
    trials.meter.clear();
    let evidence = evidence?;

    let directory = options.out.as_deref().unwrap_or(Path::new(DEFAULT_DIRECTORY));
    let others =
        trials.others.save(scenario, directory, &check.bundle.stem(check.bundle.seed), options.watchdog)?;
    let found = match trials.same {
        Some(case) => {
            let path =
                directory.join(format!("{}-unfixed.repro", bundle::file_stem(scenario.name(), case.seed)));
            save_failure(scenario, &trials.kind, &[case], &path, options.watchdog)?.map(|_| path)
        }
        None => others.iter().find_map(|other| other.bundle.clone()),
    };
    check.report(&evidence, &trials.kind, found, &others, trials.console)
}

/// The failure that should be gone, and the current code.
struct FixCheck<'a> {
    scenario: &'static dyn Scenario,
    bundle: Bundle,
    options: &'a FixedArgs,
    jobs: usize,
}

impl FixCheck<'_> {
    fn limit(&self) -> Duration {
        self.options.limit.unwrap_or(LIMIT)
    }

    fn is_drawn_for_programs(&self) -> bool {
        self.scenario.executor().is_some() && self.bundle.explored.is_none()
    }

    fn completed(&self, case: &Trial) -> Trial {
        if self.is_drawn_for_programs() { variation::completed(self.scenario, case) } else { case.clone() }
    }

    fn drawn(&self, seed: u64) -> Result<Trial, UserError> {
        execute::plan(self.scenario, seed).map(|plan| Trial { seed, plan })
    }

    /// Runs the stages.
    fn gather(&self, trials: &mut FixTrials<'_, '_>) -> Result<FixEvidence, UserError> {
        let FixCheck { scenario, ref bundle, options, jobs } = *self;
        let exact = Trial { seed: bundle.seed, plan: bundle.plan.clone() };
        let completed = self.completed(&exact);
        // Another failure of a shrunk plan may come from what shrinking has removed.
        let case = if completed != exact && trials.recurs(&exact)? { exact } else { completed };
        let mut evidence = FixEvidence {
            bundle: trials.each("the bundle", std::slice::from_ref(&case))?,
            rate: options.rate.or(bundle.rate),
            is_rate_biased: scenario.executor().is_none()
                && options.rate.is_none()
                && bundle.rate.is_some_and(FailureRate::is_of_one_seed),
            confidence: options.confidence,
            first_seed: seeds::base(&bundle.plan_hash),
            ..FixEvidence::default()
        };
        if trials.same.is_some() {
            return Ok(evidence);
        }
        let baseline = FixBaseline::stored(scenario, bundle, &options.bundle);
        if options.rate.is_none()
            && let Some(views) = views_of(scenario)
        {
            evidence.lost_trigger = views.lost_switch(scenario, &baseline.case, options.watchdog)?;
        }
        let pace = trials.pool.measure(&self.drawn(evidence.first_seed)?, jobs)?;
        trials.batch = pace.batch();
        trials.began = Instant::now();
        if options.variations != Some(0) {
            let saved = baseline::saved_cases(bundle, &options.bundle);
            let saved = Vec::from_iter(saved.iter().map(|case| self.completed(case)));
            evidence.saved = trials.each("other bundles", &saved)?;
            evidence.nearby = self.run_nearby(trials, &case)?;
            let may_shift =
                self.is_drawn_for_programs() && options.rate.is_none() && evidence.lost_trigger.is_none();
            if may_shift && trials.same.is_none() && !evidence.is_hidden() {
                self.run_shifted(trials, baseline, pace, &mut evidence)?;
            } else if trials.same.is_none() && !evidence.is_hidden() {
                self.run_relatives(trials, &baseline, pace, &mut evidence)?;
            }
        }
        evidence.fresh = self.run_fresh(trials, pace, &evidence)?;
        if evidence.verdict().0 == FixVerdict::Fixed {
            self.refute_warnings(trials, &mut evidence)?;
        }
        Ok(evidence)
    }

    /// Runs further fresh seeds while there is a warning that the few so far may have by chance.
    fn refute_warnings(
        &self,
        trials: &mut FixTrials<'_, '_>,
        evidence: &mut FixEvidence,
    ) -> Result<(), UserError> {
        let fresh = std::mem::take(&mut evidence.fresh);
        let earlier = evidence.examined();
        let search = self.options.limit.unwrap_or(trials.began.elapsed() + FRESH_SEARCH / self.jobs as u32);
        let until = |counts: &StageCounts| {
            let mut sum = earlier.clone();
            sum.merge(&counts.examined);
            if has_refutable_warning(&sum) { search } else { Duration::ZERO }
        };
        let runs = fresh.held + REFUTING_SEEDS;
        let first_seed = evidence.first_seed;
        evidence.fresh = trials.extend_stage("fresh seeds", fresh, runs, &until, &|number| {
            Some(self.drawn(first_seed + number))
        })?;
        Ok(())
    }

    fn run_nearby(&self, trials: &mut FixTrials<'_, '_>, case: &Trial) -> Result<StageCounts, UserError> {
        let is_default = self.options.limit.is_none() && self.options.variations.is_none();
        let until = if is_default { NEARBY_SEARCH / self.jobs as u32 } else { self.limit() / 3 };
        let nearby = |number| Some(Ok(variation::nearby(self.scenario, case, number)));
        trials.stage("variations", self.options.variations.unwrap_or(VARIATIONS), &|_| until, &nearby)
    }

    /// Settles the former rates, and runs shifted variations if theirs takes the fewest runs.
    fn run_shifted(
        &self,
        trials: &mut FixTrials<'_, '_>,
        mut baseline: FixBaseline,
        pace: RunPace,
        evidence: &mut FixEvidence,
    ) -> Result<(), UserError> {
        let FixCheck { scenario, ref bundle, options, jobs } = *self;
        let is_slow =
            baseline.runs_for(options.confidence).is_none_or(|runs| runs > pace.runs_in(SLOW / jobs as u32));
        if is_slow && !baseline.is_complete() && trials.others.met.is_empty() {
            trials.console.note("measuring the failure with the files and parameters of its bundle\n");
            if baseline.improve(bundle, &trials.kind, jobs, self.limit(), options.watchdog).is_none() {
                trials
                    .console
                    .note("note: the former code cannot be run; next time, run `shrink` before the fix\n");
            }
        }
        evidence.rate = baseline.of_seeds;
        let fewest = baseline.runs_for(options.confidence);
        evidence.variation_rate =
            baseline.of_variations.filter(|rate| Some(rate.seeds_for(options.confidence)) == fewest);
        if let Some(runs) = evidence.variations_needed() {
            trials.console.note(&pace.estimate(runs, self.limit()));
            let shifted = |number| variation::shifted(scenario, &baseline.case, number).map(Ok);
            evidence.shifted = trials.stage("shifted variations", runs, &|_| self.limit(), &shifted)?;
        }
        Ok(())
    }

    /// Searches among the relatives of a protocol's failure, unless fresh seeds decide soon, which prove more.
    fn run_relatives(
        &self,
        trials: &mut FixTrials<'_, '_>,
        baseline: &FixBaseline,
        pace: RunPace,
        evidence: &mut FixEvidence,
    ) -> Result<(), UserError> {
        let search = RELATED_SEARCH / self.jobs as u32;
        let is_slow = evidence.seeds_needed() > pace.runs_in(search.min(self.limit() / 2));
        let is_unsure = evidence.rate.is_none() || evidence.is_rate_biased;
        let Some(relatives) = baseline.relatives.as_ref().filter(|_| is_slow || is_unsure) else {
            return Ok(());
        };
        evidence.has_relatives = true;
        let is_useful =
            |rate: &FailureRate| is_unsure || rate.seeds_for(evidence.confidence) < evidence.seeds_needed();
        evidence.variation_rate =
            baseline.of_variations.filter(|rate| self.options.rate.is_none() && is_useful(rate));
        let needed = evidence.variations_needed().unwrap_or(0);
        if needed > 0 {
            trials.console.note(&pace.estimate(needed, self.limit()));
        }
        // An edit of the timeouts can lower the rate of the shrunk plan and fix nothing, so the search goes on for a while.
        let search = (trials.began.elapsed() + search).min(self.limit() / 2);
        let until = |counts: &StageCounts| {
            if counts.held < needed && counts.refused + counts.other == 0 { self.limit() } else { search }
        };
        let runs = needed.max(evidence.seeds_needed());
        evidence.shifted =
            trials.stage("related runs", runs, &until, &|number| Some(Ok(relatives.mixed(number))))?;
        // The refused runs may be those that used to fail.
        evidence.variation_rate.take_if(|_| evidence.shifted.refused > 0);
        Ok(())
    }

    fn run_fresh(
        &self,
        trials: &mut FixTrials<'_, '_>,
        pace: RunPace,
        evidence: &FixEvidence,
    ) -> Result<StageCounts, UserError> {
        let (seeds, limit) = (evidence.seeds_needed(), self.limit());
        let is_decided =
            evidence.rules_out_variations() || evidence.is_hidden() || !trials.others.met.is_empty();
        if !is_decided && trials.same.is_none() {
            trials.console.note(&pace.estimate(seeds, limit));
        }
        if self.options.limit.is_none() {
            trials.search_until = trials.began.elapsed() + FRESH_SEARCH / self.jobs as u32;
        }
        let search = limit.min(trials.search_until);
        let fewest = if evidence.rules_out_variations() { evidence.fewest_seeds() } else { 0 };
        let until = |counts: &StageCounts| if is_decided && counts.held >= fewest { search } else { limit };
        trials.stage("fresh seeds", seeds, &until, &|number| Some(self.drawn(evidence.first_seed + number)))
    }

    /// Whether the judge that failed is gone, in which case it raises no warning either.
    fn lacks_judge(&self, kind: &FailureKind, examined: &Evidence) -> bool {
        self.bundle.verdict.as_ref().is_some_and(|verdict| verdict.has_judge)
            && !bundle::has_judge(examined, kind.judge())
    }

    /// Prints the verdict and returns its exit code. `found` is the bundle of the run that decided against the fix.
    fn report(
        &self,
        evidence: &FixEvidence,
        kind: &FailureKind,
        found: Option<PathBuf>,
        others: &[SavedFailure],
        console: &mut Console<'_>,
    ) -> Result<u8, UserError> {
        // A change that silences the line of a judge also makes its failure disappear.
        let examined = evidence.examined();
        let warnings = ScenarioWarning::all_of(self.scenario.name(), &examined, Strictness::Strict);
        let known = KnownTally::of(self.scenario);
        let items: Vec<_> =
            ReviewItem::all_of(self.scenario.name(), &examined, &known, Strictness::Strict).collect();
        let (verdict, reason) = match evidence.verdict() {
            (FixVerdict::Fixed, _) if self.lacks_judge(kind, &examined) => without_judge(kind),
            (FixVerdict::Fixed, _) if items.iter().any(|item| item.known.is_none()) => (
                FixVerdict::Undecided,
                "faults now cause an item to review; mark it as known if it is intended".to_owned(),
            ),
            (FixVerdict::Fixed, _) if !warnings.is_empty() => (FixVerdict::Undecided, doubt_of(&warnings)),
            (FixVerdict::Fixed, reason) => (FixVerdict::Fixed, reason + &evidence.left_out()),
            other => other,
        };
        let (code, verdict) = verdict.code_and_word();
        let found =
            found.map(|path| Bundle::read(&path).map(|bundle| (violation(&bundle), path))).transpose()?;
        if self.options.json {
            let fields = json!({
                "invariant": kind.invariant.as_str(),
                "kind": kind.name,
                "verdict": verdict.to_lowercase(),
                "reason": reason,
                "warnings": warnings.iter().map(ScenarioWarning::json).collect::<Vec<_>>(),
                "review": items.iter().map(ReviewItem::json).collect::<Vec<_>>(),
                "rate": evidence.rate,
                "variation_rate": evidence.variation_rate,
                "ruled_out": { "rate": evidence.rules_out_seeds(), "variation_rate": evidence.rules_out_variations() },
                "lost_trigger": evidence.lost_trigger,
                "confidence": evidence.confidence,
                "first_seed": evidence.first_seed,
                "seeds_needed": evidence.seeds_needed(),
                "shifted_needed": evidence.variations_needed(),
                "replay": evidence.bundle.json(),
                "other_bundles": evidence.saved.json(),
                "variations": evidence.nearby.json(),
                "shifted": evidence.shifted.json(),
                "fresh": evidence.fresh.json(),
                "failure": found.map(|(what, bundle)| json!({ "what": what, "bundle": bundle })),
                "other_kinds": others,
            });
            console.print_json(&self.json_line(&fields, &examined, code))?;
            return Ok(code);
        }
        let paint = console.paint();
        let mut text: String = items.iter().map(|item| item.text(paint)).collect();
        let indented = |what: &str| abbreviated(&with_short_sets(what)).replace('\n', "\n               ");
        text += &format!("  old failure  {}\n{}", indented(&violation(&self.bundle)), evidence.text());
        if let Some((what, path)) = found {
            let replay = ReplayHint::Seed.replay_of(&path);
            let _ =
                writeln!(text, "  found        {}\n  replay it    {}", indented(&what), paint.bold(&replay));
        }
        text.extend(others.iter().map(SavedFailure::line));
        if code == 2 && !warnings.is_empty() {
            let _ = writeln!(text, "\n{}", paragraphs(&warnings, "seed", paint).trim_end());
        }
        let style = if code == 0 { Paint::good } else { Paint::bad };
        console.print(&format!("{text}\n{}  {reason}\n", style(paint, verdict)))?;
        Ok(code)
    }
}

fn has_refutable_warning(evidence: &Evidence) -> bool {
    evidence
        .warnings()
        .any(|warning| WarningClass::of(warning.subject_kind, warning.kind) != WarningClass::Observed)
}

fn without_judge(kind: &FailureKind) -> (FixVerdict, String) {
    let name = &kind.invariant;
    (
        FixVerdict::Undecided,
        format!("the judge or test `{name}` is no longer checked; restore it under that name"),
    )
}

/// Returns the reason for which warnings leave a fix undecided.
fn doubt_of(warnings: &[ScenarioWarning<'_>]) -> String {
    format!("the failure did not recur, but these runs do not prove a fix{}", clause(warnings))
}

/// Returns the invariant that a bundle broke, and how.
fn violation(bundle: &Bundle) -> String {
    let parts =
        bundle.verdict.iter().flat_map(|verdict| [verdict.invariant.as_deref(), verdict.what.as_deref()]);
    Vec::from_iter(parts.flatten()).join("  ")
}

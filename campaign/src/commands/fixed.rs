//! The `fixed` command: whether a failure is gone, by its bundle, by variations of it, and by fresh seeds.
//!
//! Any change of a program can move its events, so that the faults of a bundle miss the bug. A bundle that holds is
//! therefore no evidence by itself. Variations find a bug that has moved, and only fresh seeds give a confidence.

use crate::base::hint::ReplayHint;
use crate::base::progress::Meter;
use crate::base::text::{Console, Paint, abbreviated, count, grouped};
use crate::base::user_error::UserError;
use crate::base::{files, seeds};
use crate::options::commands::{DEFAULT_DIRECTORY, FixedArgs};
use crate::report::evidence::{ScenarioWarning, clause, paragraphs};
use crate::run::executor::with_reads;
use crate::run::pool::RunPool;
use crate::run::pool::processors;
use crate::run::trial::Trial;
use crate::run::{execute, failure_kind, variation};
use crate::store::bundle::{self, Bundle, FailureRate};
use crate::store::scenarios;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{NoTrace, Outcome, Scenario, World};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

/// Number of fresh seeds if the rate of the failure is unknown.
const SEEDS_WITHOUT_RATE: u64 = 1_000;

/// The runs of one of the three stages, by their results.
#[derive(Default)]
struct StageCounts {
    held: u64,
    same: u64,
    other: u64,
    refused: u64,
    /// What the judges examined in the runs that held.
    examined: Evidence,
}

impl StageCounts {
    fn text(&self) -> String {
        let counts = [
            (self.held, "held"),
            (self.same, "failed in the same way"),
            (self.other, "broke something else"),
            (self.refused, "could not be run"),
        ];
        let parts: Vec<_> = counts
            .iter()
            .filter(|(runs, _)| *runs > 0)
            .map(|(runs, what)| format!("{} {what}", count(*runs, "run")))
            .collect();
        if parts.is_empty() { "not run".to_owned() } else { parts.join(", ") }
    }

    fn json(&self) -> Value {
        json!({ "held": self.held, "same": self.same, "other": self.other, "refused": self.refused })
    }
}

/// The runs of all stages.
struct FixTrials<'a, 'c> {
    console: &'a mut Console<'c>,
    meter: Meter,
    began: Instant,
    pool: RunPool,
    batch: u64,
    /// The kind of the failure that should be gone.
    kind: String,
    /// The first run that failed in that way, and the first that failed in another.
    same: Option<(Trial, Outcome)>,
    other: Option<(Trial, Outcome)>,
}

impl FixTrials<'_, '_> {
    /// Runs numbered cases in order, until the failure recurs or the time is up.
    fn stage(
        &mut self,
        name: &str,
        (runs, limit): (u64, Duration),
        case: &dyn Fn(u64) -> Result<Trial, UserError>,
    ) -> Result<StageCounts, UserError> {
        let (mut counts, mut done) = (StageCounts::default(), 0);
        while done < runs && self.same.is_none() && self.began.elapsed() < limit {
            let numbers = done..runs.min(done + self.batch);
            done = numbers.end;
            let batch =
                numbers.map(|number| Ok((case(number)?, None))).collect::<Result<Vec<_>, UserError>>()?;
            for (result, (case, _)) in self.pool.run(&batch)?.into_iter().zip(batch) {
                let mut outcome = match result {
                    Ok(outcome) => outcome,
                    Err(problem) => {
                        if counts.refused == 0 {
                            self.console.note(&format!("warning: {name}: {problem}\n"));
                        }
                        counts.refused += 1;
                        continue;
                    }
                };
                match outcome.broken.as_ref().map(|broken| &broken.violation) {
                    None => {
                        counts.held += 1;
                        outcome.evidence.set_seed(case.seed);
                        counts.examined.merge(&outcome.evidence);
                    }
                    Some(found) if is_same(&failure_kind::of(&found.invariant, &found.what), &self.kind) => {
                        self.same = Some((case, outcome));
                        return Ok(StageCounts { same: 1, ..counts });
                    }
                    Some(_) => {
                        counts.other += 1;
                        self.other.get_or_insert((case, outcome));
                    }
                }
            }
            let line = self.meter.show_text(self.began.elapsed(), format!("{name}: {done} of {runs}"));
            self.console.note(&line.unwrap_or_default());
        }
        if done < runs && self.same.is_none() {
            self.console.note(&format!("{name}: the time allowed {done} of {runs}\n"));
        }
        Ok(counts)
    }
}

/// Whether two kinds of failure are the same in different builds, between which the line of a panic may have moved.
fn is_same(one: &str, other: &str) -> bool {
    let without_digits = |kind: &str| kind.replace(|c: char| c.is_ascii_digit(), "");
    one == other || (one.starts_with("panic at ") && without_digits(one) == without_digits(other))
}

/// Everything that the verdict follows from.
struct FixEvidence {
    /// The bundle, its variations, and the fresh seeds.
    stages: [StageCounts; 3],
    rate: Option<FailureRate>,
    confidence: f64,
    first_seed: u64,
    needed: u64,
    /// The place of a switch of the bundle that the program no longer has.
    lost_trigger: Option<String>,
}

impl FixEvidence {
    /// Returns the exit code, the verdict and its reason.
    fn verdict(&self) -> (u8, &'static str, String) {
        let FixEvidence { stages: [bundle, variations, fresh], confidence, .. } = self;
        let held = count(fresh.held, "fresh seed");
        let bound = 100.0 * (1.0 - (1.0 - confidence / 100.0).powf(1.0 / fresh.held as f64));
        if bundle.same > 0 {
            (1, "NOT FIXED", "the bundle still fails".to_owned())
        } else if variations.same + fresh.same > 0 {
            let run = if fresh.same > 0 { "a fresh seed" } else { "a variation of it" };
            (1, "NOT FIXED", format!("the bundle no longer shows the failure, but {run} does"))
        } else if self.stages.iter().any(|stage| stage.other > 0) {
            (1, "BROKEN", "the failure did not recur, but something else broke, which may hide it".to_owned())
        } else if let Some(place) = &self.lost_trigger {
            let reason = format!(
                "the failure's trigger no longer exists: no thread is preempted {place}, so the race may only be harder \
                 to reach; {held} held; if the change has closed the race, state a rate to rule out with --rate FAILED/SEEDS"
            );
            (2, "UNDECIDED", reason)
        } else if fresh.held < self.needed {
            let remedy = match self.rate {
                _ if fresh.refused > 0 => "the scenario refused seeds",
                Some(FailureRate { failed: 1, .. }) => {
                    "--for allows more time, and fewer suffice after a campaign of the old code with --keep-going"
                }
                _ => "--for allows more time",
            };
            let known = match fresh.held {
                0 => String::new(),
                _ => format!(" (so under {bound:.2} % of seeds fail, with {confidence} % confidence)"),
            };
            (
                2,
                "UNDECIDED",
                format!("{held} held, of the {} that are needed; {remedy}{known}", grouped(self.needed)),
            )
        } else if self.rate.is_none() {
            let reason = format!(
                "under {bound:.2} % of seeds fail, with {confidence} % confidence, but the bundle does not record how \
                 many failed before; state that with --rate FAILED/SEEDS"
            );
            (2, "UNDECIDED", reason)
        } else {
            (
                0,
                "FIXED",
                format!("{held} held, which rules out the former rate with {confidence} % confidence"),
            )
        }
    }

    fn text(&self) -> String {
        let [bundle, variations, fresh] = self.stages.each_ref().map(StageCounts::text);
        let rate = self.rate.map_or("unknown".to_owned(), |FailureRate { failed, seeds }| {
            let (seeds, needed) = (count(seeds, "seed"), count(self.needed, "fresh seed"));
            match self.lost_trigger {
                Some(_) => format!("{failed} of {seeds}, with a trigger that no longer exists"),
                None => format!("{failed} of {seeds}, so {} % confidence takes {needed}", self.confidence),
            }
        });
        format!(
            "  former rate  {rate}\n  the bundle   {bundle}\n  variations   {variations}\n  fresh seeds  {fresh} (from seed {})\n",
            self.first_seed
        )
    }
}

/// Judges a fix and returns the exit code: 0 if it is confirmed, 1 if a run failed, 2 if the evidence does not suffice.
pub(crate) fn fixed(
    scenarios: &[&'static dyn Scenario],
    options: &FixedArgs,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let (bundle, file) = (Bundle::read(&options.bundle)?, options.bundle.display());
    let scenario = scenarios::find(scenarios, &bundle.scenario)?;
    let invalid = |why| UserError::new(format!("{file}: {why}; correct it by hand"));
    bundle.plan.schedule.check().map_err(|why| invalid(format!("its plan cannot be run: {why}")))?;
    let rate = options.rate.or(bundle.rate);
    if rate.is_some_and(|rate| !rate.is_valid()) {
        return Err(invalid("`failed` of its rate is not between 1 and `seeds`".to_owned()));
    }
    let Some(bundle::SavedVerdict { invariant: Some(invariant), what: Some(what), .. }) = &bundle.verdict
    else {
        return Err(UserError::new(format!(
            "{file} records no failure; name the bundle of a seed that failed"
        )));
    };

    let jobs = options.jobs.map_or_else(processors, usize::from);
    let mut trials = FixTrials {
        meter: Meter::spinner(console.live),
        console,
        began: Instant::now(),
        pool: RunPool::start(scenario, jobs, options.watchdog)?,
        batch: 1,
        kind: failure_kind::of(invariant, what),
        same: None,
        other: None,
    };
    let case = Trial { seed: bundle.seed, plan: bundle.plan.clone() };
    let first_seed = seeds::base(&bundle.plan_hash);
    let fresh = |seed| Ok(Trial { seed, plan: execute::plan(scenario, seed)? });
    let replayed = trials.stage("the bundle", (1, Duration::MAX), &|_| Ok(case.clone()))?;
    let lost_trigger = match (&trials.same, options.rate) {
        (None, None) => super::trigger::lost_place(scenario, &case, options.watchdog)?,
        _ => None,
    };
    let needed = rate
        .filter(|_| lost_trigger.is_none())
        .map_or(SEEDS_WITHOUT_RATE, |rate| rate.seeds_for(options.confidence));
    if trials.same.is_none() {
        let pace = trials.pool.measure(&fresh(first_seed)?, jobs)?;
        trials.console.note(&pace.estimate(options.variations.saturating_add(needed), options.limit));
        trials.batch = pace.batch();
        trials.began = Instant::now();
    }
    let may_be_cut = scenario.executor().is_some() && bundle.explored.is_none();
    let case = variation::uncut(scenario, &case).filter(|_| may_be_cut).unwrap_or(case);
    let stages = [
        replayed,
        // Only fresh seeds give a confidence, so they keep most of the time.
        trials.stage("variations", (options.variations, options.limit / 3), &|number| {
            Ok(variation::nearby(&case, number))
        })?,
        trials.stage("fresh seeds", (needed, options.limit), &|number| fresh(first_seed + number))?,
    ];
    trials.meter.clear();
    let found = match trials.same.or(trials.other) {
        Some((failed, outcome)) => Some(save(scenario, failed, &outcome, options)?),
        None => None,
    };
    let evidence =
        FixEvidence { stages, rate, confidence: options.confidence, first_seed, needed, lost_trigger };
    // A change that silences the line of a judge also makes its failure disappear.
    let warnings = ScenarioWarning::all_of(scenario.name(), &evidence.stages[2].examined);
    let (code, verdict, reason) = match evidence.verdict() {
        (0, _, reason) if warnings.iter().any(|warning| warning.is_strict) => {
            let remedy = "; a strict test needs it corrected, or named in `allow_warnings`";
            (2, "UNDECIDED", reason + &clause(&warnings) + remedy)
        }
        (0, verdict, reason) => (0, verdict, reason + &clause(&warnings)),
        other => other,
    };
    if options.json {
        let [replay, variations, fresh] = evidence.stages.each_ref().map(StageCounts::json);
        let object = json!({
            "scenario": bundle.scenario,
            "invariant": invariant,
            "verdict": verdict.to_lowercase(),
            "reason": reason,
            "warnings": warnings.iter().map(ScenarioWarning::json).collect::<Vec<_>>(),
            "rate": rate,
            "lost_trigger": evidence.lost_trigger,
            "confidence": options.confidence,
            "first_seed": first_seed,
            "seeds_needed": needed,
            "replay": replay,
            "variations": variations,
            "fresh": fresh,
            "failure": found.map(|(what, bundle)| json!({ "what": what, "bundle": bundle })),
        });
        console.print_json(&format!("{object}\n"))?;
        return Ok(code);
    }
    let paint = console.paint();
    let what = abbreviated(what);
    let mut text = format!("  old failure  {}  {what}\n{}", paint.bold(invariant), evidence.text());
    if let Some((what, path)) = found {
        let what = abbreviated(&what);
        let replay = ReplayHint::File(&path).command(scenario.name(), bundle.seed);
        let _ = writeln!(text, "  found        {what}\n  replay it    {}", paint.bold(&replay));
    }
    if code == 2 && !warnings.is_empty() {
        let _ = writeln!(text, "\n{}", paragraphs(&warnings, "seed", paint).trim_end());
    }
    let style = if code == 0 { Paint::good } else { Paint::bad };
    console.print(&format!("{text}\n{}  {reason}\n", style(paint, verdict)))?;
    Ok(code)
}

/// Writes the bundle of a run that failed. Returns what broke, and the path.
fn save(
    scenario: &dyn Scenario,
    case: Trial,
    outcome: &Outcome,
    options: &FixedArgs,
) -> Result<(String, String), UserError> {
    let directory = options.out.as_deref().unwrap_or(Path::new(DEFAULT_DIRECTORY));
    files::prepare_directory(directory)?;
    let path = directory.join(format!("{}-unfixed.repro", bundle::file_stem(scenario.name(), case.seed)));
    let (_, reads) =
        with_reads(|| execute::execute(&mut World::new(), scenario, case.seed, &case.plan, &mut NoTrace));
    Bundle::of(scenario, case.seed, case.plan, outcome)?
        .with_machine(scenario, reads.as_ref())
        .write(&path)?;
    let violation = &outcome.broken.as_ref().expect("only failing runs are saved").violation;
    Ok((format!("{}  {}", violation.invariant, violation.what), path.display().to_string()))
}

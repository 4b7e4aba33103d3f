//! The `why` command: finds the moment at which a failure was decided.
//!
//! The [`search`] replays the run to a time, draws everything after it anew, and counts how often the failure stays.
//! The [`curve`] finds where that share rises, and the [`answer`] lists what happened there.
//!
//! A branch draws new faults, latencies, thread orders and entropy. It keeps the plan's settings, the messages in
//! flight, and random generators that are already seeded. A seed with triggers keeps its whole plan, since those draw
//! their faults during the run. A window can also mark the last moment at which another fault could have prevented the
//! failure.

mod answer;
mod curve;
mod search;
#[cfg(test)]
mod tests;

use crate::base::files;
use crate::base::progress::Meter;
use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::options::commands::{DEFAULT_DIRECTORY, WhyArgs};
use crate::run::failure_kind::FailureKind;
use crate::run::known;
use crate::run::pool::RunPool;
use crate::run::pool::processors;
use crate::run::trial::Trial;
use crate::run::variation;
use crate::show::{Drawing, anomaly};
use crate::store::other_failures::{OtherFailures, SavedFailure};
use crate::store::{bundle, target};
use answer::WhyAnswer;
use search::{BranchResults, BranchSearch, ExaminedFailure};
use seedfast_sim::Scenario;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Instant;

/// The runs beside the search: the failure, its explanation, and its repetition.
const OWN_RUNS: u64 = 3;

/// Explains a failure and returns the exit code: 0, or 3 if two runs of it differ.
pub(crate) fn why(
    scenarios: &[&'static dyn Scenario],
    options: &WhyArgs,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let target = target::find(scenarios, &options.what, options.seed.as_deref(), "why")?;
    if let Some(bundle) = &target.bundle {
        target::warn(target.scenario, bundle, console);
        target::warn_of_stand_ins(target.scenario, console);
    }
    let drawing = Drawing::of(&target, options.watchdog)?;
    known::require(target.kind().as_ref(), &drawing.outcome)?;
    let (scenario, name, seed) = (target.scenario, target.scenario.name(), target.seed);
    let (Some(kind), Some(broken)) = (FailureKind::of(&drawing.outcome), &drawing.outcome.broken) else {
        return Err(UserError::new(format!(
            "seed {seed} of scenario `{name}` breaks nothing here, so there is nothing to explain"
        )));
    };
    let mut case = Trial { seed, plan: target.plan };
    let jobs = options.jobs.map_or_else(processors, usize::from);
    let pool = RunPool::start(scenario, jobs, options.watchdog)?;
    if pool.run(&[(case.clone(), None)])?.remove(0)?.trace_hash != drawing.outcome.trace_hash {
        console.note(&format!(
            "two runs of seed {seed} of scenario `{name}` differed, so it cannot be explained; `replay --check` names \
             the first event that differs\n"
        ));
        return Ok(3);
    }

    if scenario.executor().is_some()
        && target.bundle.is_some_and(|bundle| bundle.explored.is_none())
        && let Some(longer) = variation::uncut(scenario, &case)
        && pool
            .run(&[(longer.clone(), None)])?
            .remove(0)
            .is_ok_and(|mut outcome| kind.select(&mut outcome) && outcome.broken.as_ref() == Some(broken))
    {
        case = longer;
    }

    let pace = pool.measure(&case, jobs)?;
    console.note(&pace.estimate(options.runs, options.limit));
    // The survey has to cover the whole run before the time ends.
    let expected = pace.runs_in(options.limit).min(options.runs);

    let (mut meter, began) = (Meter::new("branching the run"), Instant::now());
    let mut tick = |runs| {
        meter.show_text(format!("{runs} of at most {} runs", options.runs), console);
        if began.elapsed() < options.limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let Drawing { ref instants, is_judged_at_end, .. } = drawing;
    let anomaly_end = anomaly::end(&drawing.outcome).filter(|_| is_judged_at_end);
    let failure = ExaminedFailure { scenario, case: &case, kind, instants, is_judged_at_end, anomaly_end };
    let results = BranchResults {
        runs: OWN_RUNS,
        other_kinds: OtherFailures::new(scenario),
        ..BranchResults::default()
    };
    let results = BranchSearch {
        failure,
        pool,
        budget: options.runs,
        expected,
        batch: pace.batch(),
        tick: &mut tick,
        results,
    }
    .run();
    meter.clear();

    let answer = WhyAnswer { scenario: name, seed, broken, drawing: &drawing, results: results? };
    let path =
        options.out.clone().unwrap_or_else(|| format!("{}-why.html", bundle::file_stem(name, seed)).into());
    let mut json = answer.json();
    // The answer took many runs, so it is printed even if the picture cannot be written.
    let written = files::write(&path, drawing.page(Some(&json)).as_bytes());
    let picture = written.is_ok().then(|| path.display().to_string());
    let directory = options.out.as_deref().and_then(Path::parent).unwrap_or(Path::new(DEFAULT_DIRECTORY));
    let saved = answer.results.other_kinds.save(
        scenario,
        directory,
        &bundle::file_stem(name, seed),
        options.watchdog,
    );
    let others = saved.as_deref().unwrap_or_default();
    if options.json {
        json["picture"] = picture.into();
        json["other_kinds"] = serde_json::json!(others);
        console.print_json(&format!("{json}\n"))?;
    } else {
        let picture = picture.map(|path| format!("  the picture  {path}\n")).unwrap_or_default();
        console.print(&(answer.text(console.paint()) + &picture))?;
        console.print(&String::from_iter(others.iter().map(SavedFailure::line)))?;
    }
    written.and(saved).map(|_| 0)
}

//! The `replay` command: shows one run, of a seed or of a bundle, in detail.

mod determinism;
mod json;

use crate::base::status::StatusEntry;
use crate::base::{files, interrupt, secrets};

use crate::base::hint::ReplayHint;
use crate::base::text::{Console, Paint, count};
use crate::base::user_error::UserError;
use crate::base::watchdog::{attended, guarded, stretched};
use crate::explain::{self, debugger};
use crate::investigation::account::{RunAccount, room_beside};
use crate::jepsen::json_lines_to_edn;
use crate::model::{Descriptions, records};
use crate::options::{ReplayArgs, Until};
use crate::report;
use crate::report::{evidence, failure};
use crate::run::events::{self, Filter, LEGEND, Lane};
use crate::run::executor;
use crate::run::known;
use crate::run::replayed::{ReplayExports, Replayed, run};
use crate::run::rerun::Mismatch;
use crate::run::trial::Trial;
use crate::store::bundle::{self, Bundle, ScenarioInputs};
use crate::store::recorded::RecordedEvents;
use crate::store::target::{ReplayTarget, find, recorded, vanished_failure, warn};
use determinism::{check_in_time, explain_difference};
use seedfast_sim::explanation::Explanation;
use seedfast_sim::trace::EventKind;
use seedfast_sim::{Broken, FailureName, Scenario, Violation};
use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

/// The time that an executor has to end an overdue run and return its trace.
const GRACE: Duration = Duration::from_secs(10);

/// Maximum number of lines of the faults and the story with `--verbose`.
const VERBOSE_ACCOUNT_LINES: usize = 130;

/// Approximate size in bytes of the pieces in which events are printed.
const PIECE: usize = 32 << 10;

/// Maximum size in bytes of a trace that is kept although no option needs it. Few traces are longer, so a failure rarely
/// takes a second run to be explained.
const MAX_UNREQUESTED_TRACE: usize = 16 << 20;

/// How a replay has ended.
struct ReplayResult {
    exit_code: u8,
    /// Absent if the watchdog or a signal has ended the run.
    replayed: Option<Replayed>,
    mismatch: Option<Mismatch>,
}

/// Returns what a replay has to keep for its options, or for the failure that its bundle recorded.
fn exports_for(case: &ReplayTarget, options: &ReplayArgs) -> ReplayExports {
    let needs_trace = options.verbose
        || options.at.is_some()
        || options.trace.is_some()
        || options.redact.is_some()
        || recorded(case).is_some_and(|verdict| verdict.invariant.is_some())
        || (case.scenario.executor().is_some() && !explain::inputs::passed_variables().is_empty());
    ReplayExports {
        max_trace_bytes: if needs_trace { usize::MAX } else { MAX_UNREQUESTED_TRACE },
        history: options.history.is_some(),
        events: options.events.is_some(),
    }
}

/// Runs the plan again if its trace was discarded, and a failure or a difference from the bundle has to be explained.
fn recover_trace(
    case: &ReplayTarget,
    options: &ReplayArgs,
    replayed: &mut Replayed,
) -> Result<Option<Mismatch>, UserError> {
    let hash = bundle::hash(replayed.outcome.trace_hash);
    let differs = !replayed.is_cut && recorded(case).is_some_and(|verdict| verdict.trace_hash != hash);
    let was_discarded = replayed.trace.is_empty() && replayed.outcome.trace_bytes > 0;
    if !was_discarded || (replayed.outcome.broken.is_none() && !differs) {
        return Ok(None);
    }
    let ReplayTarget { scenario, seed, .. } = *case;
    let plan = case.plan.clone();
    let until = options.until_time()?;
    let exports = ReplayExports { max_trace_bytes: usize::MAX, ..ReplayExports::default() };
    let second = guarded(options.watchdog, move || run(scenario, seed, &plan, exports, until))?
        .ok_or_else(|| UserError::new("recording the trace took too long; use a longer --watchdog"))??;
    replayed.trace = second.trace;
    let second_hash = bundle::hash(second.outcome.trace_hash);
    Ok((second_hash != hash).then(|| Mismatch {
        scenario: scenario.name(),
        seed,
        between: format!("between two replays; hash {hash} and then {second_hash}"),
        difference: None,
    }))
}

/// Replays and returns the exit code.
pub(crate) fn replay(
    scenarios: &[&'static dyn Scenario],
    options: &ReplayArgs,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let case = match find(scenarios, &options.what, options.seed.as_deref(), "replay") {
        Err(problem) if options.verbose && !problem.trace.is_empty() => {
            print_events(&problem.trace, None, options, console)?;
            return Err(problem);
        }
        found => found?,
    };
    let differences =
        case.bundle.as_ref().map_or_else(Vec::new, |bundle| warn(case.scenario, bundle, console));
    if options.gdb {
        return debugger::replay(&case, options);
    }
    if !options.json {
        return Ok(run_and_report(&case, options, &differences, console)?.exit_code);
    }
    // The report goes to the error stream, so that the object is the only result.
    let mut text = Vec::new();
    let mut buffered = Console { out: &mut text, err: &mut *console.err, colour: false, live: console.live };
    let result = run_and_report(&case, options, &differences, &mut buffered);
    console.note_verbatim(&String::from_utf8_lossy(&text));
    let result = result?;
    console.print_json(&json::line(&case, options, &result))?;
    Ok(result.exit_code)
}

/// Returns the path of the bundle as it was typed, unless a seed is replayed.
fn bundle_path<'a>(case: &ReplayTarget, options: &'a ReplayArgs) -> Option<&'a str> {
    case.bundle.is_some().then_some(options.seed.as_deref().unwrap_or(&options.what))
}

/// Runs the target, writes its exports and prints the report. `differences` are those from the build and the files of its bundle.
fn run_and_report(
    case: &ReplayTarget,
    options: &ReplayArgs,
    differences: &[String],
    console: &mut Console<'_>,
) -> Result<ReplayResult, UserError> {
    let paint = console.paint();
    let ReplayTarget { scenario, seed, .. } = *case;
    let again = bundle_path(case, options).map_or(ReplayHint::Seed, ReplayHint::File);
    let copy = explain::programs::planned_file_copy(scenario, options)?;
    let exports = exports_for(case, options);
    let until = options.until_time()?;
    let plan = case.plan.clone();
    // A deadline cannot follow the machine's load, so it is set only where the events until then are wanted.
    let wants_partial_trace = options.verbose && scenario.executor().is_some();
    let limit = stretched(options.watchdog);
    let deadline = Instant::now().checked_add(limit).filter(|_| wants_partial_trace);
    let patience = if wants_partial_trace { limit.saturating_add(GRACE) } else { options.watchdog };
    let step = StatusEntry::step(format!("replaying seed {seed}"));
    let work = move || {
        executor::set_deadline(deadline);
        let is_interrupted = Box::new(|| interrupt::received().is_some());
        executor::cancellable(is_interrupted, || {
            (run(scenario, seed, &plan, exports, until), executor::is_overdue())
        })
    };
    // Only the events are worth a wait after a signal.
    let ran = match options.verbose {
        true => interrupt::deferred(|| attended(patience, &mut || true, work))?,
        false => guarded(patience, work)?,
    };
    drop(step);
    let Some((replayed, false)) = ran else {
        if let Some((Ok(mut partial), _)) = ran.filter(|_| options.verbose) {
            // The verdict on an interrupted run means nothing.
            let verdict =
                records(&partial.trace).find(|event| matches!(event.what, EventKind::Verdict { .. }));
            if let Some(offset) = interrupt::received().and(verdict).map(|event| event.offset) {
                partial.trace.truncate(offset as usize);
            }
            print_events(&partial.trace, Some((case, &partial)), options, console)?;
        }
        if let Some(exit_code) = interruption("the run was cut short at its last event", console)? {
            return Ok(ReplayResult { exit_code, replayed: None, mismatch: None });
        }
        let stuck = crate::engine::campaign::Stuck { scenario, seed, after: options.watchdog };
        console.print(&report::stuck(&stuck, paint, again))?;
        return Ok(ReplayResult { exit_code: 1, replayed: None, mismatch: None });
    };
    let mut replayed = replayed?;
    let mut mismatch = recover_trace(case, options, &mut replayed)?;
    let item = known::reviewed_failure(&replayed.outcome).filter(|_| recorded(case).is_none());
    let kind = known::select(scenario, item.as_ref().or(case.kind().as_ref()), &mut replayed.outcome);
    if case.bundle.is_none() && kind.is_some() && !replayed.outcome.activity.tests.is_empty() {
        console.note(&format!(
            "note: a replay shows every failed test; `run --seeds {seed}..{}` decides whether that is a finding\n",
            seed.saturating_add(1)
        ));
    }
    let extension = options.history.as_deref().and_then(Path::extension).unwrap_or_default();
    // elle-cli reads JSON only as an array. Other histories keep the lines that earlier releases wrote.
    if extension == "json" && replayed.history.contains(r#""f":"txn""#) {
        replayed.history = format!("[{}]\n", replayed.history.trim_end().replace('\n', ",\n"));
    } else if extension == "json" && !replayed.history.is_empty() {
        console.note("note: the history has one JSON object a line, which elle-cli does not read: for that, end the name in .edn\n");
    } else if extension == "edn" {
        replayed.history = json_lines_to_edn(&replayed.history).map_err(|why| {
            UserError::new(format!("the history cannot be written as EDN: {why}; use another extension"))
        })?;
    }

    for (path, bytes) in [
        (&options.trace, replayed.trace.as_slice()),
        (&options.history, replayed.history.as_bytes()),
        (&options.events, replayed.events.as_bytes()),
    ] {
        if let Some(path) = path {
            files::write_private(path, bytes)?;
            if bytes.is_empty() {
                let (name, path) = (scenario.name(), path.display());
                console.note(&format!("note: scenario `{name}` exports no such data; {path} is empty\n"));
            }
        }
    }
    if options.verbose {
        print_events(&replayed.trace, Some((case, &replayed)), options, console)?;
    }
    let (details, mut explanation) =
        interrupt::deferred(|| explain::replayed::details(case, options, &replayed))?;
    if let (Some(kind), Some(explanation)) = (&kind, &mut explanation) {
        kind.select_explained(explanation);
    }
    console.print(&(summary(case, options, &replayed, explanation, paint) + &details))?;
    if let Some(at) = recorded(case).filter(|_| replayed.is_cut).and_then(|verdict| verdict.at) {
        console.note(&format!("note: the bundle recorded a failure at {}\n", explain::seconds(at)));
    }
    if replayed.outcome.broken.is_some() && !options.verbose {
        console
            .print(&format!("  every event  {}\n", again.with_flags(scenario.name(), seed, " --verbose")))?;
    }

    match item {
        Some(_) => {
            console.note("note: a replay shows every failed test; only `explore` decides on findings\n")
        }
        None => console.print(&report::kinds::of_run(scenario, &replayed.outcome))?,
    }
    if let Some(exit_code) = interruption("the verdict above is that of the whole run", console)? {
        return Ok(ReplayResult { exit_code, replayed: Some(replayed), mismatch });
    }
    console.print(&explain::pcap::write(case, options)?)?;
    if let Some(copy) = copy {
        console.print(&copy(&Trial { seed, plan: case.plan.clone() }, &replayed.outcome)?)?;
    }
    if let Some(path) = &options.redact {
        let bundle = redacted(case, &replayed)?.without_parameter_values()?;
        files::write(path, bundle.to_text()?.as_bytes())?;
        console.print(&format!(
            "  redacted     {}: marks of its events, none of their bytes\n",
            path.display()
        ))?;
    }
    let mut is_another_build_s = false;
    if let Some(verdict) = recorded(case).filter(|_| !replayed.is_cut && mismatch.is_none())
        && verdict.trace_hash != bundle::hash(replayed.outcome.trace_hash)
    {
        mismatch = explain_difference(case, options, verdict, differences, &replayed, console)?;
        is_another_build_s = mismatch.is_none();
    }
    if options.check && mismatch.is_none() {
        mismatch = check_in_time(case, options)?;
        if mismatch.is_none() {
            console.print(if is_another_build_s {
                    "  checked      this build is reproducible, but its trace differs from the bundle's: see above\n"
                } else {
                    "  checked      a new world and one that had run other seeds gave the same bytes\n"
                },
            )?;
        }
    }
    if let Some(mismatch) = &mismatch {
        console.print(&format!("\n{}", report::mismatch(mismatch, paint, again)))?;
    }
    // Within one release, an edit of the user's has removed the failure. Between two, the engine may have.
    let is_lost = !replayed.is_cut
        && vanished_failure(case, &replayed.outcome).is_some()
        && case.bundle.as_ref().is_some_and(|bundle| bundle.other_release().is_some());
    let exit_code = match replayed.outcome.failed_check() {
        _ if mismatch.is_some() || is_lost || (options.check && is_another_build_s) => 3,
        Some(FailureName::Nondeterminism) => 3,
        check => u8::from(check.is_some()),
    };
    Ok(ReplayResult { exit_code, replayed: Some(replayed), mismatch })
}

/// Prints the last line and returns the exit code, if a signal has arrived.
fn interruption(result: &str, console: &mut Console<'_>) -> Result<Option<u8>, UserError> {
    let Some(signal) = interrupt::received() else { return Ok(None) };
    console.print(&format!("{}  by {}; {result}\n", console.paint().bad("INTERRUPTED"), signal.name))?;
    Ok(Some(signal.exit_code))
}

fn print_events(
    trace: &[u8],
    run: Option<(&ReplayTarget, &Replayed)>,
    options: &ReplayArgs,
    console: &mut Console<'_>,
) -> Result<(), UserError> {
    let words = run.map_or_else(Descriptions::none, |(case, replayed)| {
        Descriptions::of(case.scenario, case.seed, &case.plan).with_writes(replayed.writes.clone())
    });
    let labels = run
        .map(|(case, _)| explain::faults::labels(case.scenario, &case.plan.schedule, trace))
        .unwrap_or_default();
    // Seeds differ in their nodes, so this is no error.
    for Lane(who) in &options.node {
        if !records(trace).any(|event| event.who == *who) {
            console
                .note(&format!("note: this replay has no events of {who}; without --node, it prints all\n"));
        }
    }
    let mut text = LEGEND.to_owned();
    for line in events::lines(trace, &words, labels, Filter { lanes: &options.node, words: &options.kind }) {
        text.push_str(&secrets::mask_data(&line));
        text.push('\n');
        if text.len() >= PIECE {
            console.print(&std::mem::take(&mut text))?;
        }
    }
    text.push('\n');
    console.print(&text)
}

/// Formats the result of a run.
pub(crate) fn summary(
    case: &ReplayTarget,
    options: &ReplayArgs,
    replayed: &Replayed,
    explanation: Option<Explanation>,
    paint: Paint,
) -> String {
    let ReplayTarget { scenario, seed, .. } = case;
    let outcome = &replayed.outcome;
    let mut text = String::new();
    let cut = match options.until.or(options.at.map(Until::Time)) {
        Some(Until::Time(until)) if replayed.is_cut => {
            format!(", stopped at {}", seedfast_boundary::Duration::from_nanos(until.as_nanos() as u64))
        }
        _ => String::new(),
    };
    match &outcome.broken {
        Some(Broken { violation: Violation { what, .. }, at, event }) => {
            let when = format!("at {}, event {event}", explain::seconds(*at));
            text += &failure::head(
                &format!("{}, seed {seed}{cut}", scenario.name()),
                &outcome.failed_check().unwrap_or_default(),
                what,
                &when,
                paint,
            );
            if options.at.is_none() {
                let trial = Trial { seed: *seed, plan: case.plan.clone() };
                let account = RunAccount {
                    scenario: *scenario,
                    trial: &trial,
                    trace: &replayed.trace,
                    explanation,
                    what,
                    kind: case.kind(),
                    shrunk: None,
                    watchdog: options.watchdog,
                };
                let most = if options.verbose { VERBOSE_ACCOUNT_LINES } else { room_beside(what) };
                text.extend(account.lines(most).into_iter().map(|line| line + "\n"));
            }
            text.push('\n');
        }
        None if !replayed.is_cut
            && let Some(invariant) = vanished_failure(case, &replayed.outcome) =>
        {
            let _ = writeln!(text, "{}  {}, seed {seed}\n", paint.bad("NOT REPRODUCED"), scenario.name());
            let _ = writeln!(
                text,
                "  not shown    the failure that the bundle recorded ({invariant}); its bug may still be there"
            );
        }
        None => {
            let _ = writeln!(text, "{}  {}, seed {seed}{cut}\n", paint.good("HELD"), scenario.name());
            if replayed.is_cut {
                text += "  not judged   the rest of the run, and what is checked only at its end\n";
            } else {
                text += &evidence::of_run(scenario.name(), *seed, outcome.evidence.clone(), paint);
            }
        }
    }
    if let Some(kind) = case.plan.seed_kind() {
        let _ = writeln!(text, "  seed kind    {}", kind.escape_debug());
    }
    if let situations @ [_, ..] = &scenario.situations(&case.plan)[..] {
        let _ = writeln!(text, "  situations   {}", situations.join(", "));
    }
    if let Some(scale) = crate::report::time_scale::sentence(&outcome.evidence) {
        let _ = writeln!(text, "  time scale   {scale}");
    }
    let simulated = seedfast_boundary::Duration::from_nanos(outcome.sim_nanos);
    let _ = writeln!(text, "  simulated    {simulated}, {} messages delivered", outcome.delivered);
    let (events, bytes) = (count(outcome.events, "event"), count(outcome.trace_bytes, "byte"));
    let _ = writeln!(text, "  trace        {} ({events}, {bytes})", bundle::hash(outcome.trace_hash));
    let effects: Vec<String> = outcome
        .effects
        .iter()
        .filter(|(_, times)| **times > 0)
        .map(|(name, times)| format!("{name} {times}"))
        .collect();
    if !effects.is_empty() && (options.verbose || outcome.broken.is_none()) {
        let _ = writeln!(text, "  effects      {}", effects.join(", "));
    }
    if let Some(verdict) = recorded(case).filter(|_| !replayed.is_cut)
        && verdict.trace_hash == bundle::hash(outcome.trace_hash)
    {
        let _ = writeln!(text, "  the bundle   recorded the same trace and the same verdict");
    }
    text
}

/// Returns a bundle of the run without any of its bytes. The plan contains none, because what clients send is drawn
/// from the seed and the workload's numbers.
fn redacted(case: &ReplayTarget, replayed: &Replayed) -> Result<Bundle, UserError> {
    let is_other =
        recorded(case).is_some_and(|verdict| verdict.trace_hash != bundle::hash(replayed.outcome.trace_hash));
    if is_other || replayed.is_cut {
        return Err(UserError::new(
            "this run differs from the one that the bundle recorded, so it cannot replace it; redact it \
             with the build that wrote it, and without --until",
        ));
    }
    let events = RecordedEvents::redacted(&replayed.trace);
    let of_run = |bundle: &Bundle| Bundle {
        events: events.clone(),
        inputs: bundle.inputs.clone().map(|inputs| ScenarioInputs {
            texts: Default::default(),
            machine: None,
            ..inputs
        }),
        ..bundle.clone()
    };
    match case.bundle.as_ref().filter(|bundle| !bundle.is_edited()) {
        Some(bundle) => Ok(of_run(bundle)),
        None => Bundle::of(case.scenario, case.seed, case.plan.clone(), &replayed.outcome)
            .map(|bundle| of_run(&bundle)),
    }
}

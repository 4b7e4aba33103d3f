//! The `replay` command: shows one run, of a seed or of a bundle, in detail.

use crate::base::status::StatusEntry;
use crate::base::{files, interrupt, secrets};

use crate::base::hint::ReplayHint;
use crate::base::identity::BuildIdentity;
use crate::base::text::{Console, Paint, count};
use crate::base::user_error::UserError;
use crate::base::watchdog::{attended, guarded, stretched};
use crate::explain::{self, debugger};
use crate::investigation::account::{RunAccount, room_beside};
use crate::options::{ReplayArgs, Until};
use crate::report;
use crate::report::{evidence, failure};
use crate::run::events::{self, Descriptions, Filter, LEGEND, Lane};
use crate::run::execute;
use crate::run::executor;
use crate::run::known;
use crate::run::replayed::{ReplayExports, Replayed, run};
use crate::run::rerun::{self, Difference, Mismatch, Reference, Subject};
use crate::run::trial::Trial;
use crate::store::bundle::{self, Bundle, SavedVerdict, ScenarioInputs};
use crate::store::recorded::{Comparison, RecordedEvents};
use crate::store::target::{ReplayTarget, find, recorded, warn};
use seedfast_harness::checkers::json_lines_to_edn;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::trace::{EventKind, NoTrace};
use seedfast_sim::{Broken, Plan, Scenario, Violation, World};
use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

/// Number of seeds that a world runs before it counts as warm.
const WARM: u64 = 20;

/// The time that an executor has to end an overdue run and return its trace.
const GRACE: Duration = Duration::from_secs(10);

/// Maximum number of lines of the faults and the story with `--verbose`.
const VERBOSE_ACCOUNT_LINES: usize = 130;

/// Approximate size in bytes of the pieces in which events are printed.
const PIECE: usize = 32 << 10;

/// Maximum size in bytes of a trace that is kept although no option needs it. Few traces are longer, so a failure rarely
/// takes a second run to be explained.
const MAX_UNREQUESTED_TRACE: usize = 16 << 20;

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
    let paint = console.paint();
    let ReplayTarget { scenario, seed, .. } = case;
    let file = options.seed.as_ref().unwrap_or(&options.what);
    let again = if case.bundle.is_some() { ReplayHint::File(file) } else { ReplayHint::Seed };

    if options.gdb {
        return debugger::replay(&case, options);
    }
    let copy = explain::node_files::PlannedCopy::of(&case, options)?;
    let exports = exports_for(&case, options);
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
                events::read(&partial.trace).find(|event| matches!(event.what, EventKind::Verdict { .. }));
            if let Some(offset) = interrupt::received().and(verdict).map(|event| event.offset) {
                partial.trace.truncate(offset as usize);
            }
            print_events(&partial.trace, Some((&case, &partial)), options, console)?;
        }
        if let Some(code) = interruption("the run was cut short at its last event", console)? {
            return Ok(code);
        }
        let stuck = crate::engine::campaign::Stuck { scenario, seed, after: options.watchdog };
        console.print(&report::stuck(&stuck, paint, again))?;
        return Ok(1);
    };
    let mut replayed = replayed?;
    let mut mismatch = recover_trace(&case, options, &mut replayed)?;
    let item = known::reviewed_failure(&replayed.outcome).filter(|_| recorded(&case).is_none());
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
        print_events(&replayed.trace, Some((&case, &replayed)), options, console)?;
    }
    let (details, mut explanation) =
        interrupt::deferred(|| explain::replayed::details(&case, options, &replayed))?;
    if let (Some(kind), Some(explanation)) = (&kind, &mut explanation) {
        kind.select_explained(explanation);
    }
    console.print(&(summary(&case, options, &replayed, explanation, paint) + &details))?;
    if let Some(at) = recorded(&case).filter(|_| replayed.is_cut).and_then(|verdict| verdict.at) {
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
    if let Some(code) = interruption("the verdict above is that of the whole run", console)? {
        return Ok(code);
    }
    console.print(&explain::pcap::write(&case, options)?)?;
    if let Some(copy) = copy {
        console.print(&copy.write(&case, options, &replayed.outcome)?)?;
    }
    if let Some(path) = &options.redact {
        let bundle = redacted(&case, &replayed)?.without_parameter_values()?;
        files::write(path, bundle.to_text()?.as_bytes())?;
        console.print(&format!(
            "  redacted     {}: marks of its events, none of their bytes\n",
            path.display()
        ))?;
    }
    let mut is_another_build_s = false;
    if let Some(verdict) = recorded(&case).filter(|_| !replayed.is_cut && mismatch.is_none())
        && verdict.trace_hash != bundle::hash(replayed.outcome.trace_hash)
    {
        mismatch = explain(&case, options, verdict, &differences, &replayed, console)?;
        is_another_build_s = mismatch.is_none();
    }
    if options.check && mismatch.is_none() {
        mismatch = check_in_time(&case, options)?;
        if mismatch.is_none() {
            console.print(if is_another_build_s {
                    "  checked      this build is reproducible, but its trace differs from the bundle's: see above\n"
                } else {
                    "  checked      a new world and one that had run other seeds gave the same bytes\n"
                },
            )?;
        }
    }
    if let Some(mismatch) = mismatch {
        console.print(&format!("\n{}", report::mismatch(&mismatch, paint, again)))?;
        return Ok(3);
    }
    if options.check && is_another_build_s {
        return Ok(3);
    }
    Ok(match &replayed.outcome.broken {
        Some(broken) if broken.violation.invariant == Violation::NONDETERMINISM => 3,
        broken => u8::from(broken.is_some()),
    })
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
        if !events::read(trace).any(|event| event.who == *who) {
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

/// Runs a plan in a new world, and again in one that has run other seeds of the scenario.
fn check(scenario: &'static dyn Scenario, seed: u64, plan: &Plan) -> Result<Option<Mismatch>, UserError> {
    let _step = StatusEntry::step(format!(
        "checking determinism: seed {seed}, {WARM} other seeds, and seed {seed} again"
    ));
    let subject = Subject { scenario, seed, plan };
    let (outcome, bytes) = subject.record(&mut World::new())?;
    let mut warm = World::new();
    for other in (1..=WARM).map(|step| seed.wrapping_add(step)) {
        // A refusal of another seed is no finding about this one.
        let _ = execute::plan(scenario, other)
            .and_then(|plan| Subject { scenario, seed: other, plan: &plan }.run(&mut warm, &mut NoTrace));
    }
    let reference = Reference { bytes: Some(&bytes), hash: outcome.trace_hash };
    let between = "between a run in a new world and one in a world that had run other seeds";
    rerun::compare(&mut warm, subject, reference, between)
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
        Some(Broken { violation: Violation { invariant, what }, at, event }) => {
            let when = format!("at {}, event {event}", explain::seconds(*at));
            text += &failure::head(
                &format!("{}, seed {seed}{cut}", scenario.name()),
                invariant,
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

/// Returns the first event that differs from the run that the bundle recorded; or the reason why it cannot be
/// determined.
fn against_recorded(case: &ReplayTarget, replayed: &Replayed) -> (Option<Difference>, &'static str) {
    let events = case.bundle.as_ref().and_then(|bundle| bundle.events.as_ref());
    let Some(events) = events else { return (None, "the bundle contains no events") };
    let words = Descriptions::of(case.scenario, case.seed, &case.plan);
    match events.compare(&replayed.trace, &words) {
        Comparison::Different(difference) => (Some(*difference), ""),
        Comparison::Same => (None, "the events in the bundle are the same"),
        Comparison::Unreadable(why) => (None, why),
    }
}

/// Explains why the trace differs from the one that the bundle recorded: because of the build, or because the run is
/// not reproducible.
fn explain(
    case: &ReplayTarget,
    options: &ReplayArgs,
    verdict: &SavedVerdict,
    differences: &[String],
    replayed: &Replayed,
    console: &mut Console<'_>,
) -> Result<Option<Mismatch>, UserError> {
    let recorded = verdict.invariant.as_deref().unwrap_or("nothing broken");
    let here = replayed.outcome.broken.as_ref().map_or("nothing broken", |b| b.violation.invariant.as_str());
    console.print(&format!(
        "  the bundle   recorded another trace: {} ({recorded}); here: {here}\n",
        verdict.trace_hash
    ))?;
    if let Some(mismatch) = check_in_time(case, options)? {
        return Ok(Some(mismatch));
    }
    let (difference, why_unknown) = against_recorded(case, replayed);
    if differences.is_empty() {
        let between =
            format!("between the run that the bundle recorded (trace {}) and this one", verdict.trace_hash);
        return Ok(Some(Mismatch { scenario: case.scenario.name(), seed: case.seed, between, difference }));
    }
    let shown = difference.map_or_else(
        || format!("  the first event that differs is unknown: {why_unknown}\n"),
        |difference| report::difference(&difference, console.paint()),
    );
    if case
        .bundle
        .as_ref()
        .is_some_and(|bundle| BuildIdentity::current().differences(&bundle.build).is_empty())
    {
        let files = differences.join("\n    ");
        console.print(&format!(
            "\n{shown}\n  this run is reproducible, so the difference comes from:\n    {files}\n"
        ))?;
        return Ok(None);
    }
    console.print(&format!(
            "\n{shown}\n  this build is reproducible, so the difference comes from the build\n  to replay the failure, check out the code that recorded it; to check a fix, use `fixed`\n"
        ),
    )?;
    if let Some(checkout) = case.bundle.as_ref().and_then(|bundle| bundle.build.checkout()) {
        console.print(&format!("  it was       {checkout}\n"))?;
    }
    Ok(None)
}

/// Checks under the watchdog that a run is reproducible.
fn check_in_time(case: &ReplayTarget, options: &ReplayArgs) -> Result<Option<Mismatch>, UserError> {
    let (scenario, seed, plan) = (case.scenario, case.seed, case.plan.clone());
    guarded(options.watchdog * 4, move || check(scenario, seed, &plan))?
        .ok_or_else(|| UserError::new("the check took too long; use a longer --watchdog"))?
}

//! `show --otlp`: the requests of a seed or a bundle as traces of OpenTelemetry.
//!
//! The run is kept on disk, and its events are passed to the exporter of `crate::otlp`. [`file`](mod@file) and [`masking`]
//! also serve recordings.

pub(crate) mod file;
pub(crate) mod masking;
mod rejected;

use crate::base::text::{Console, violation_text};
use crate::base::user_error::UserError;
use crate::base::{secrets, watchdog};
use crate::model::Descriptions;
use crate::model::faults::{FaultCourse, FaultWording, InjectedFault};
use crate::model::spool::TraceSpool;
use crate::options::Show;
use crate::otlp::{ExportedRun, LabelPolicy, TraceExporter};
use crate::run::{execute, known};
use crate::store::bundle;
use crate::store::target::{self, ReplayTarget};
use file::{export_error, print_summary, write_traces};
use masking::mask_value;
use rejected::RejectedOperations;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_sim::{Outcome, RunRequest, WALL_EPOCH, World};
use std::path::Path;
use std::time::Duration;

/// Writes the traces of a run to `path`, and prints what they contain.
pub(super) fn export(
    case: &ReplayTarget,
    path: &Path,
    options: &Show,
    console: &mut Console<'_>,
) -> Result<(), UserError> {
    let ReplayTarget { scenario, seed, ref plan, .. } = *case;
    let name = scenario.name();
    if scenario.executor().is_some() {
        return Err(UserError::new(format!(
            "`{name}` runs unmodified programs, whose requests --otlp cannot follow: use `show` without it, or `replay --pcap`"
        )));
    }
    if let Some(operand) = options.more.first() {
        return Err(UserError::new(format!("an export has one seed or one bundle: leave out {operand}")));
    }
    let target = path.canonicalize().ok();
    if case.bundle.is_some() && target.is_some() && Path::new(&options.what).canonicalize().ok() == target {
        return Err(UserError::new(format!(
            "{} is the bundle: name another file with --otlp",
            path.display()
        )));
    }
    let (outcome, mut spool) = run(case, options.watchdog)?;
    let faults = spool.periods(&plan.schedule, &FaultWording::new(scenario, &plan.schedule))?.faults;
    let start = options.traces.start.unwrap_or(WALL_EPOCH.cast_unsigned());
    let words = Descriptions::of(scenario, seed, plan);
    let decoder = execute::scene(scenario, seed, plan)?.report().and_then(|report| report.export_decoder());
    let mut rejected = RejectedOperations::of(&outcome, plan.schedule.nodes);
    let description = describe_run(case, &outcome, &faults, start);
    let summary = write_traces(path, false, |file| {
        let mut exporter = TraceExporter::new(description, decoder, Box::new(file));
        exporter.requests.start = start;
        exporter.requests.rejection =
            Box::new(move |client, key, at, text| rejected.reason(client, key, at, text));
        spool.read(words, |event, words| {
            exporter.add(event, words).map_err(|error| export_error(error, path))
        })?;
        exporter.finish().map_err(|error| export_error(error, path))
    })?;
    let paint = console.paint();
    let verdict = match outcome.broken {
        Some(_) => paint.bad("BROKEN"),
        None if target::vanished_failure(case, &outcome).is_some() => paint.bad("NOT REPRODUCED"),
        None => paint.good("HELD"),
    };
    let mut heading = format!("{verdict}  {name}, {}\n\n", case.origin());
    if let Some(violation) = outcome.broken.as_ref().map(|broken| &broken.violation) {
        heading += &violation_text(&outcome.failed_check().unwrap_or_default(), &violation.what, paint);
        if summary.rejected == 0 {
            heading += "  errors       none, because this violation names no request: `replay` explains it\n";
        }
    }
    if target::recorded(case).is_some_and(|verdict| verdict.trace_hash != bundle::hash(outcome.trace_hash)) {
        heading += "  the bundle   recorded another trace: `replay` shows the reason\n";
    }
    print_summary(&heading, path, &summary, console)
}

fn run(case: &ReplayTarget, patience: Duration) -> Result<(Outcome, TraceSpool), UserError> {
    let ReplayTarget { scenario, seed, .. } = *case;
    let (plan, kind) = (case.plan.clone(), case.kind());
    let work = move || {
        let mut spool = TraceSpool::new()?;
        let request = RunRequest::whole(seed, &plan);
        let (mut output, _) = execute::run_described(&mut World::new(), scenario, request, &mut spool)?;
        known::select(scenario, kind.as_ref(), &mut output.outcome);
        Ok((output.outcome, spool))
    };
    watchdog::guarded(patience, work)?.ok_or_else(|| {
        UserError::new(format!(
            "seed {seed} of scenario `{}` took longer than {patience:?}, so there is no complete run to export; use a \
             longer --watchdog",
            scenario.name(),
        ))
    })?
}

fn describe_run(
    case: &ReplayTarget,
    outcome: &Outcome,
    injected: &[InjectedFault],
    start: u64,
) -> ExportedRun {
    let faults =
        injected.iter().filter(|fault| fault.has_effect && fault.course != FaultCourse::Heal).map(|fault| {
            (start.saturating_add(fault.at)..=start.saturating_add(fault.end), secrets::mask(&fault.sentence))
        });
    let mut resource = vec![
        ("service.namespace", secrets::mask(case.scenario.name())),
        ("seedfast.seed", case.seed.to_string()),
        ("seedfast.trace_hash", bundle::hash(outcome.trace_hash)),
    ];
    resource.extend(
        outcome
            .broken
            .iter()
            .map(|broken| ("seedfast.violation", secrets::mask(&broken.violation.invariant))),
    );
    // A viewer would merge two exports of one run if they had the same ids.
    let id = xxh3_64_with_seed(&outcome.trace_hash.to_le_bytes(), start);
    ExportedRun { id, resource, faults: faults.collect(), policy: LabelPolicy::Values(mask_value) }
}

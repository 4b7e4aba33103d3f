//! `show --otlp`: the requests of a seed or a bundle as traces of OpenTelemetry.
//!
//! [`simulated`] passes the events of the run to the exporter of `seedfast_sim::otlp`, with the help of [`streams`] in
//! the full stack. [`file`](mod@file) and [`masking`] also serve the export of recordings.

pub(crate) mod file;
pub(crate) mod masking;
mod rejected;
mod simulated;
mod streams;

use crate::base::text::Console;
use crate::base::user_error::UserError;
use crate::base::{secrets, watchdog};
use crate::explain::faults::{self, FaultCourse, FaultWording};
use crate::options::Show;
use crate::run::events::Descriptions;
use crate::run::{execute, known};
use crate::store::bundle;
use crate::store::target::{self, ReplayTarget};
use file::{export_error, print_summary, write_traces};
use masking::mask_value;
use rejected::RejectedOperations;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_sim::otlp::{ExportedRun, LabelPolicy, TraceExporter};
use seedfast_sim::trace::Memory;
use seedfast_sim::{DescribedWrite, Outcome, RunRequest, WALL_EPOCH, World};
use simulated::SimulatedExport;
use std::path::Path;
use std::time::Duration;

/// A run that has ended.
struct FinishedRun {
    outcome: Outcome,
    trace: Vec<u8>,
    writes: Vec<DescribedWrite>,
}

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
    let FinishedRun { outcome, trace, writes } = run(case, options.watchdog)?;
    let start = options.traces.start.unwrap_or(WALL_EPOCH.cast_unsigned());
    let words = Descriptions::of(scenario, seed, plan).with_writes(writes);
    let decoder = execute::scene(scenario, seed, plan)?.export_decoder();
    let rejected = RejectedOperations::of(&outcome, plan.schedule.nodes);
    let description = describe_run(case, &outcome, &trace, start);
    let summary = write_traces(path, false, |file| {
        let exporter = TraceExporter::new(description, Box::new(file));
        let export = SimulatedExport::new(exporter, &words, decoder, rejected);
        export.run(&trace, start).map_err(|error| export_error(error, path))
    })?;
    let paint = console.paint();
    let verdict = if outcome.broken.is_some() { paint.bad("BROKEN") } else { paint.good("HELD") };
    let mut heading = format!("{verdict}  {name}, {}\n\n", case.origin());
    if let Some(violation) = outcome.broken.as_ref().map(|broken| &broken.violation) {
        heading += &format!("  {}  {}\n", paint.bold(&violation.invariant), violation.what);
    }
    if target::recorded(case).is_some_and(|verdict| verdict.trace_hash != bundle::hash(outcome.trace_hash)) {
        heading += "  the bundle   recorded another trace: `replay` shows the reason\n";
    }
    print_summary(&heading, path, &summary, console)
}

fn run(case: &ReplayTarget, patience: Duration) -> Result<FinishedRun, UserError> {
    let ReplayTarget { scenario, seed, .. } = *case;
    let (plan, kind) = (case.plan.clone(), case.kind());
    let work = move || {
        let mut memory = Memory::default();
        let request = RunRequest::whole(seed, &plan);
        let (mut output, writes) = execute::run_described(&mut World::new(), scenario, request, &mut memory)?;
        known::select(scenario, kind.as_ref(), &mut output.outcome);
        Ok(FinishedRun { outcome: output.outcome, trace: memory.0, writes })
    };
    watchdog::guarded(patience, work)?.ok_or_else(|| {
        UserError::new(format!(
            "seed {seed} of scenario `{}` took longer than {patience:?}, so there is no complete run to export; use a \
             longer --watchdog",
            scenario.name(),
        ))
    })?
}

fn describe_run(case: &ReplayTarget, outcome: &Outcome, trace: &[u8], start: u64) -> ExportedRun {
    let schedule = &case.plan.schedule;
    let injected = faults::injected(schedule, trace, &FaultWording::new(case.scenario, schedule));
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

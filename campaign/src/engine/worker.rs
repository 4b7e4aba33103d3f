//! A worker: a thread with a world of its own, which it reuses for every seed.

use crate::base::names::{self, Name};
use crate::base::panics;
use crate::base::seeds::is_sampled;
use crate::base::user_error::UserError;
use crate::engine::board::{Board, Recheck, SeedItem, WorkerTask};
use crate::engine::campaign::{EXAMPLES, MOST_KINDS};
use crate::explore::NumberedSchedules;
use crate::explore::requests::drawn;
use crate::explore::requests::tally::RequestTally;
use crate::run::events::{self, Descriptions};
use crate::run::execute;
use crate::run::executor::with_reads;
use crate::run::failure_kind::FailureKind;
use crate::run::known::KnownTally;
use crate::run::rerun::{self, Capped, Mismatch, Reference, Subject};
use crate::run::trial::Trial;
use crate::store::bundle::Bundle;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{Outcome, World};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

/// A seed that broke an invariant. It was confirmed: its bundle was written to text, read back and replayed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedSeed {
    /// The scenario.
    #[serde(deserialize_with = "names::one")]
    pub scenario: Name,
    /// The seed or, in an exploration, the number of the schedule.
    pub seed: u64,
    /// The invariant that broke.
    pub invariant: String,
    /// A description of what was observed.
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub what: String,
    /// True time in nanoseconds at which the invariant broke.
    pub at: u64,
    /// Number of events after which it broke.
    pub event: u64,
    /// The bundle that is saved.
    pub bundle: Bundle,
    /// The last events before it broke, as lines.
    #[serde(serialize_with = "crate::base::secrets::serialize_events")]
    pub last_events: Vec<String>,
    /// The reasons for which processes halted.
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub halts: Vec<String>,
    /// Whether all runs of the seed, including that of the bundle, gave the same bytes. If not, the bundle may not
    /// reproduce the failure.
    pub repeats: bool,
}

impl FailedSeed {
    /// Returns the scenario and the kind of the failure. Failures with equal keys are counted as one bug.
    pub(crate) fn key(&self) -> (&'static str, String) {
        (self.scenario, self.kind().name)
    }

    pub(crate) fn kind(&self) -> FailureKind {
        let name = self.bundle.kind().map_or_else(|| self.invariant.clone(), |kind| kind.name);
        FailureKind::named(&self.invariant, &name)
    }
}

/// Number of events that a failure contains.
const LAST_EVENTS: usize = 20;

/// A message from a worker to the collector.
pub(crate) enum WorkerReport {
    Ran(Box<FirstRun>),
    Rechecked { index: u64, mismatch: Option<Mismatch> },
    Refused { item: SeedItem, problem: UserError, is_recheck: bool },
    Panicked { item: Option<SeedItem>, message: String },
}

/// The results of the first run of a seed.
pub(crate) struct FirstRun {
    pub(crate) item: SeedItem,
    pub(crate) outcome: Outcome,
    /// One for each kind.
    pub(crate) failures: Vec<FailedSeed>,
    pub(crate) known: KnownTally,
    pub(crate) requests: RequestTally,
    pub(crate) mismatch: Option<Mismatch>,
    /// Whether the seed is run a second time by another worker.
    pub(crate) is_rechecked: bool,
}

impl FirstRun {
    pub(crate) fn is_new_failure(&self) -> bool {
        !self.failures.is_empty() && self.known.seeds == 0
    }
}

/// Returns the run that an item stands for: a seed with its drawn plan, or a schedule of `space`.
fn trial(
    world: &mut World,
    space: Option<&dyn NumberedSchedules>,
    item: SeedItem,
) -> Result<Trial, UserError> {
    match space {
        Some(space) => space.trial(world, item.seed),
        None => Ok(Trial { seed: item.seed, plan: execute::plan(item.scenario, item.seed)? }),
    }
}

/// Runs tasks until the board has none left.
pub(crate) fn work(
    worker: usize,
    board: &Board,
    space: Option<&dyn NumberedSchedules>,
    percent: u8,
    keeps_going: bool,
    reports: &Sender<Vec<WorkerReport>>,
) {
    let mut world = World::new();
    let mut wanted = Wanted::default();
    let mut post = ReportBatcher { reports, waiting: Vec::new(), sent: Instant::now() };
    let ended = panics::caught(|| {
        loop {
            match board.next(worker, &mut || post.send()) {
                WorkerTask::End => return,
                WorkerTask::Run(item) => {
                    board.watch(worker, Some(item));
                    let result = first(&mut world, &mut wanted, worker, board, space, item, percent);
                    board.watch(worker, None);
                    // The collector does this too, but by then this worker would have begun another seed.
                    if !keeps_going && result.as_ref().is_ok_and(|(ran, _)| ran.is_new_failure()) {
                        board.stop_after(item.index);
                    }
                    let (report, again) = match result {
                        Ok((ran, again)) => (WorkerReport::Ran(Box::new(ran)), again),
                        Err(problem) => (WorkerReport::Refused { item, problem, is_recheck: false }, None),
                    };
                    post.add(report);
                    board.done(worker, again);
                }
                WorkerTask::Again(recheck) => {
                    board.watch(worker, Some(recheck.item));
                    let result = second(&mut world, space, &recheck);
                    board.watch(worker, None);
                    board.release(&recheck);
                    post.add(match result {
                        Ok(mismatch) => WorkerReport::Rechecked { index: recheck.item.index, mismatch },
                        Err(problem) => {
                            WorkerReport::Refused { item: recheck.item, problem, is_recheck: true }
                        }
                    });
                    board.done(worker, None);
                }
            }
        }
    });
    if let Err(message) = ended {
        let item = board.doing(worker).map(|(item, _)| item);
        post.add(WorkerReport::Panicked { item, message });
    }
    post.send();
}

/// Sends reports in groups, because waking the collector costs more than a small run.
struct ReportBatcher<'a> {
    reports: &'a Sender<Vec<WorkerReport>>,
    waiting: Vec<WorkerReport>,
    sent: Instant,
}

impl ReportBatcher<'_> {
    const MOST: usize = 64;
    const OLDEST: Duration = Duration::from_millis(2);

    fn add(&mut self, report: WorkerReport) {
        let is_urgent = match &report {
            WorkerReport::Ran(ran) => ran.is_new_failure() || ran.mismatch.is_some(),
            WorkerReport::Rechecked { mismatch, .. } => mismatch.is_some(),
            WorkerReport::Refused { .. } => false,
            WorkerReport::Panicked { .. } => true,
        };
        self.waiting.push(report);
        if is_urgent || self.waiting.len() >= Self::MOST || self.sent.elapsed() >= Self::OLDEST {
            self.send();
        }
    }

    fn send(&mut self) {
        self.sent = Instant::now();
        if !self.waiting.is_empty() {
            // If the collector has been dropped, the board is closed as well.
            let _ = self.reports.send(std::mem::take(&mut self.waiting));
        }
    }
}

/// A seed that goes back onto the board, with the results of its first run.
type Rerun = Option<(SeedItem, Option<Vec<u8>>, u128)>;

/// Selects the failures that may be shown and saved: the first few of each signature, and the quickest. Only their
/// bundles contain events, because these would cost time for all others. A worker receives seeds in ascending order, so
/// a failure that is among the first few of the campaign is also among the first few of its worker.
#[derive(Default)]
struct Wanted(BTreeMap<(&'static str, String), (usize, u64)>);

impl Wanted {
    fn is(&mut self, failure: &FailedSeed) -> bool {
        // Forgetting only costs time, and bounds the memory if each seed has its own kind.
        if self.0.len() > 10 * MOST_KINDS {
            self.0.clear();
        }
        let (seen, fewest) = self.0.entry(failure.key()).or_insert((0, u64::MAX));
        *seen += 1;
        let is_quickest = failure.event < *fewest;
        *fewest = failure.event.min(*fewest);
        is_quickest || *seen <= EXAMPLES
    }
}

/// Runs a seed for the first time and, if it fails, its bundle.
fn first(
    world: &mut World,
    wanted: &mut Wanted,
    worker: usize,
    board: &Board,
    space: Option<&dyn NumberedSchedules>,
    item: SeedItem,
    percent: u8,
) -> Result<(FirstRun, Rerun), UserError> {
    let mut trial = trial(world, space, item)?;
    let subject = Subject { scenario: item.scenario, seed: trial.seed, plan: &trial.plan };
    let is_sampled = is_sampled(item.seed, percent) || (item.is_first && percent > 0);
    let (mut outcome, mut bytes) = if is_sampled {
        let mut sink = Capped::new(board.room());
        let outcome = subject.run(world, &mut sink)?;
        (outcome, sink.bytes)
    } else {
        (subject.run(world, &mut NoTrace)?, None)
    };
    let hash = outcome.trace_hash;
    let restart_watchdog = || board.watch(worker, Some(item));
    let judged =
        space.map(|space| space.judge(world, item.seed, &mut trial, &mut outcome, &restart_watchdog));
    let requests = judged.transpose()?.unwrap_or_default();
    if space.is_none() {
        drawn::apply_controls(world, item.scenario, &trial, None, &mut outcome, &restart_watchdog)?;
    }
    let kinds = FailureKind::all(&outcome);
    let known = KnownTally::of_seed(item.scenario, &kinds, &mut outcome.evidence);
    let mut ran = FirstRun {
        item,
        outcome,
        failures: Vec::new(),
        known,
        requests,
        mismatch: None,
        is_rechecked: is_sampled,
    };
    if ran.outcome.broken.is_some() {
        let (confirmed, reads) =
            with_reads(|| confirm(world, item, trial.clone(), &ran.outcome, bytes.as_deref()));
        let (first, mismatch, replayed) = confirmed?;
        for (kind, ordinal) in kinds.iter().zip(1..) {
            let mut failure = first.clone();
            if ordinal > 1 && kind.select(&mut ran.outcome) {
                failure.invariant.clone_from(&kind.invariant);
                failure.what.clone_from(&ran.outcome.failures[0].what);
                failure.bundle = Bundle::of(item.scenario, trial.seed, trial.plan.clone(), &ran.outcome)?;
                failure.bundle.ordinal = Some(ordinal);
            }
            failure.bundle.set_explored(space.map(|_| item.seed));
            if failure.repeats && wanted.is(&failure) {
                failure.bundle =
                    failure.bundle.with_events(&replayed).with_machine(item.scenario, reads.as_ref());
            } else if !failure.repeats {
                failure.bundle = failure.bundle.with_machine(item.scenario, reads.as_ref());
            }
            failure.bundle.raise_format();
            ran.failures.push(failure);
        }
        ran.mismatch = mismatch;
        // Known failures and findings at requests may be frequent, and have run twice by now.
        ran.is_rechecked |= ran.is_new_failure() && ran.requests.is_empty();
        bytes = bytes.or(Some(replayed));
    }
    let again = ran.is_rechecked.then_some((item, bytes, hash));
    Ok((ran, again))
}

/// Replays the bundle of a failing run from its text alone, as a user on another machine would.
fn confirm(
    world: &mut World,
    item: SeedItem,
    trial: Trial,
    outcome: &Outcome,
    bytes: Option<&[u8]>,
) -> Result<(FailedSeed, Option<Mismatch>, Vec<u8>), UserError> {
    let bundle = Bundle::of(item.scenario, trial.seed, trial.plan, outcome)?;
    let read = Bundle::from_text(&bundle.to_text()?, &bundle.file_name())?;
    let subject = Subject { scenario: item.scenario, seed: read.seed, plan: &read.plan };
    let (replayed, trace) = subject.record(world)?;
    let mismatch = if replayed.trace_hash == outcome.trace_hash {
        None
    } else {
        let reference = Reference { bytes, hash: outcome.trace_hash };
        let between = "between the run of the seed and the replay of its bundle";
        Some(rerun::compare(world, subject, reference, between)?.unwrap_or_else(|| Mismatch {
            scenario: item.scenario.name(),
            seed: item.seed,
            between: format!("{between}; a third run agreed with the first"),
            difference: None,
        }))
    };
    let broken = outcome.broken.as_ref().expect("only failing runs are confirmed");
    let words = Descriptions::of(item.scenario, read.seed, &read.plan);
    // If two runs differ, the first one is the one that broke.
    let shown = bytes.filter(|_| mismatch.is_some()).unwrap_or(&trace);
    let failure = FailedSeed {
        scenario: item.scenario.name(),
        seed: item.seed,
        invariant: broken.violation.invariant.clone(),
        what: broken.violation.what.clone(),
        at: broken.at,
        event: broken.event,
        last_events: events::last_before(shown, broken.event, LAST_EVENTS, &words),
        halts: events::halts(shown),
        repeats: mismatch.is_none(),
        bundle,
    };
    Ok((failure, mismatch, trace))
}

/// Runs a seed again in this worker's world.
fn second(
    world: &mut World,
    space: Option<&dyn NumberedSchedules>,
    recheck: &Recheck,
) -> Result<Option<Mismatch>, UserError> {
    let (scenario, Trial { seed, plan }) = (recheck.item.scenario, trial(world, space, recheck.item)?);
    let reference = Reference { bytes: recheck.bytes.as_deref(), hash: recheck.hash };
    let between = "between two runs of the seed, the second one after other seeds";
    rerun::compare(world, Subject { scenario, seed, plan: &plan }, reference, between)
}

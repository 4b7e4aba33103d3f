//! A worker: a thread with a world of its own, which it reuses for every seed.

use crate::base::hint::SeedCommand;
use crate::base::names::{self, Name};
use crate::base::stack::naming_overflow;
use crate::base::user_error::UserError;
use crate::base::{panics, parameters};
use crate::engine::board::{Board, Recheck, SeedItem, WorkerTask};
use crate::engine::campaign::{Campaign, CampaignState};
use crate::engine::confirmation::{ExplainedRun, FailureRank, FailureShortlist};
use crate::engine::new_process::NewProcess;
use crate::engine::reruns::RerunSample;
use crate::explore::NumberedSchedules;
use crate::explore::requests::request_support;
use crate::explore::requests::tally::RequestTally;
use crate::run::executor::{self, RunPurpose, with_purpose, with_reads_of_failure};
use crate::run::failure_kind::FailureKind;
use crate::run::known::KnownTally;
use crate::run::rerun::{self, Capped, Mismatch, Reference, Subject};
use crate::run::trial::Trial;
use crate::run::{execute, monitor};
use crate::store::bundle::Bundle;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{BehaviourId, BehaviourSet, FailureName, Outcome, World, with_new_behaviours};
use serde::{Deserialize, Serialize};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A seed that broke an invariant. Those that a campaign keeps are confirmed: the bundle is written to text, read
/// back and replayed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedSeed {
    /// The scenario.
    #[serde(deserialize_with = "names::one")]
    pub scenario: Name,
    /// The seed or, in an exploration, the number of the schedule.
    pub seed: u64,
    /// The invariant that broke.
    pub invariant: FailureName,
    /// A description of what was observed.
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub what: String,
    /// True time in nanoseconds at which the invariant broke.
    pub at: u64,
    /// Number of events after which it broke.
    pub event: u64,
    /// The bundle that is saved.
    #[serde(deserialize_with = "crate::store::bundle::legacy::read_saved")]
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
    /// Whether its bundle was replayed only in the process that found it, although the run may depend on statics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_new_process: bool,
}

impl FailedSeed {
    /// Whether the replay of its bundle has not ended, from which the events come.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        !self.repeats && self.last_events.is_empty()
    }

    /// Returns the scenario and the kind of the failure. Failures with equal keys are counted as one bug.
    pub(crate) fn key(&self) -> (&'static str, String) {
        (self.scenario, self.kind().name)
    }

    pub(crate) fn kind(&self) -> FailureKind {
        let name = self.bundle.kind().map_or_else(|| self.invariant.to_string(), |kind| kind.name);
        FailureKind::named(self.invariant.clone(), &name)
    }
}

/// Control runs may exceed the time limit by one part in this number, because without them a seed has no verdict.
const CONTROL_OVERTIME: u32 = 4;
/// Interval at which a worker with a failure checks whether the lower seeds have ended.
const POLL: Duration = Duration::from_millis(5);

/// A message from a worker to the collector.
pub(crate) enum WorkerReport {
    /// A failure that is about to be confirmed. `Ran` follows, and replaces it.
    Found(Box<FirstRun>),
    Ran(Box<FirstRun>),
    Rechecked {
        index: u64,
        mismatch: Option<Mismatch>,
    },
    Refused {
        item: SeedItem,
        problem: UserError,
        is_recheck: bool,
    },
    Panicked {
        item: Option<SeedItem>,
        message: String,
    },
}

/// The results of the first run of a seed.
#[derive(Clone)]
pub(crate) struct FirstRun {
    pub(crate) item: SeedItem,
    pub(crate) outcome: Outcome,
    /// The hash of its own trace. The judge of an exploration may replace the outcome with that of a longer run.
    first_hash: u128,
    /// Its behaviours, except those that its worker has reported for lower seeds.
    pub(crate) behaviours: Vec<BehaviourId>,
    /// One for each kind.
    pub(crate) failures: Vec<FailedSeed>,
    pub(crate) known: KnownTally,
    pub(crate) requests: RequestTally,
    pub(crate) mismatch: Option<Mismatch>,
    pub(crate) explained: Option<Arc<ExplainedRun>>,
    /// Whether the seed is in the sample of those that are run twice.
    pub(crate) is_sampled: bool,
    /// Whether the seed is run a second time by another worker.
    pub(crate) is_rechecked: bool,
}

impl FirstRun {
    pub(crate) fn is_new_failure(&self) -> bool {
        !self.failures.is_empty() && self.known.seeds == 0
    }
}

/// What the workers of a campaign share.
pub(super) struct CampaignWork {
    pub(super) board: Arc<Board>,
    campaign: Campaign,
    space: Option<Arc<dyn NumberedSchedules>>,
    deadline: Option<Instant>,
    control_deadline: Option<Instant>,
    reruns: RerunSample,
    new_process: Option<NewProcess>,
    /// One for each scenario.
    replays: Vec<SeedCommand>,
    explains: bool,
    counts_behaviours: bool,
    shortlist: Mutex<FailureShortlist>,
}

impl CampaignWork {
    /// Returns the work that is left after `state`.
    pub(super) fn new(campaign: &Campaign, state: &CampaignState) -> Self {
        let deadline = campaign.limit.map(|limit| Instant::now() + limit.saturating_sub(state.wall));
        let jobs = campaign.jobs.max(1);
        CampaignWork {
            board: Arc::new(Board::new(
                campaign.scenarios.clone(),
                campaign.span,
                jobs,
                deadline,
                state.sums.seeds,
            )),
            campaign: campaign.clone(),
            space: state.space.clone(),
            deadline,
            control_deadline: deadline
                .zip(campaign.limit)
                .filter(|_| state.flags.has_given_limit)
                .map(|(end, limit)| end + limit / CONTROL_OVERTIME),
            reruns: RerunSample::new(campaign, state.flags.has_default_reruns),
            new_process: NewProcess::of_this_thread(campaign.watchdog),
            replays: campaign.scenarios.iter().map(|scenario| SeedCommand::of(scenario.name())).collect(),
            explains: state.explained.is_some(),
            counts_behaviours: !state.behaviours.is_empty(),
            shortlist: Mutex::new(FailureShortlist::after(&state.sums.signatures)),
        }
    }

    /// Runs tasks until the board has none left.
    pub(super) fn work(&self, worker: usize, reports: &Sender<Vec<WorkerReport>>) {
        let board = &self.board;
        let mut world = World::new();
        let mut reported = vec![BehaviourSet::default(); self.campaign.scenarios.len()];
        let mut post = ReportBatcher { reports, waiting: Vec::new(), sent: Instant::now() };
        let ended = panics::caught(|| {
            loop {
                match board.next(worker, &mut || post.send()) {
                    WorkerTask::End => return,
                    WorkerTask::Run(item) => {
                        let mut again = None;
                        let seen = &mut reported[item.place];
                        let first = || self.first(&mut world, worker, item, seen, &mut post);
                        match self.watched(worker, item, first) {
                            Some(Ok((ran, bytes))) => {
                                again = ran.is_rechecked.then_some((item, bytes, ran.first_hash));
                                post.add(WorkerReport::Ran(Box::new(ran)));
                            }
                            Some(Err(problem)) => {
                                // The behaviours of this seed are not reported.
                                *seen = BehaviourSet::default();
                                post.add(WorkerReport::Refused { item, problem, is_recheck: false })
                            }
                            None => {}
                        }
                        board.done(worker, again);
                    }
                    WorkerTask::Again(recheck) => {
                        let item = recheck.item;
                        match self.watched(worker, item, || self.second(&mut world, &recheck)) {
                            Some(Ok(mismatch)) => {
                                post.add(WorkerReport::Rechecked { index: item.index, mismatch })
                            }
                            Some(Err(problem)) => {
                                post.add(WorkerReport::Refused { item, problem, is_recheck: true })
                            }
                            None => {}
                        }
                        board.release(&recheck);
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

    /// Runs a task under the watchdog. If the campaign ends before its seed, it is cut short and has no result.
    fn watched<T>(&self, worker: usize, item: SeedItem, task: impl FnOnce() -> T) -> Option<T> {
        let board = self.board.clone();
        self.board.watch(worker, Some(item));
        let noun = if self.space.is_some() { "schedule" } else { "seed" };
        monitor::SUBJECT.set(Some((noun, item.seed)));
        let describe = || {
            let command = match self.space {
                Some(_) => "the same exploration".to_owned(),
                None => format!("`{}`", self.replays[item.place].with_seed(item.seed)),
            };
            (format!("{noun} {} of `{}`", item.seed, parameters::split(item.scenario.name()).0), command)
        };
        let task = || naming_overflow(&describe, task);
        let result = executor::cancellable(Box::new(move || !board.is_wanted(item.index)), task);
        monitor::SUBJECT.set(None);
        self.board.watch(worker, None);
        self.board.is_wanted(item.index).then_some(result)
    }

    /// Returns the run that an item stands for: a seed with its drawn plan, or a schedule of an exploration.
    fn trial(&self, world: &mut World, item: SeedItem) -> Result<Trial, UserError> {
        match &self.space {
            Some(space) => space.trial(world, item.seed),
            None => Ok(Trial { seed: item.seed, plan: execute::plan(item.scenario, item.seed)? }),
        }
    }

    /// Runs a seed for the first time, and confirms a failure that may be shown. Also returns the trace, if it was kept.
    fn first(
        &self,
        world: &mut World,
        worker: usize,
        item: SeedItem,
        seen: &mut BehaviourSet,
        post: &mut ReportBatcher<'_>,
    ) -> Result<(FirstRun, Option<Vec<u8>>), UserError> {
        let mut trial = self.trial(world, item)?;
        let subject = Subject { scenario: item.scenario, seed: trial.seed, plan: &trial.plan };
        let mut sink = self.reruns.contains(item).then(|| Capped::new(self.board.room()));
        let mut run = |world: &mut World| {
            with_reads_of_failure(|| match &mut sink {
                Some(sink) => subject.run(world, sink),
                None => subject.run(world, &mut NoTrace),
            })
        };
        let ((outcome, reads), behaviours) = if self.counts_behaviours {
            with_new_behaviours(world, seen, run)
        } else {
            (run(world), Vec::new())
        };
        let mut ran = self.judge(world, worker, item, &mut trial, outcome?)?;
        ran.behaviours = behaviours;
        let is_late = self.deadline.is_some_and(|deadline| deadline <= Instant::now());
        ran.is_sampled = sink.is_some() || (is_late && self.reruns.takes_substitute(item));
        ran.is_rechecked = ran.is_sampled;
        let bytes = sink.and_then(|sink| sink.bytes);
        if ran.failures.is_empty() || executor::is_overdue() {
            return Ok((ran, bytes));
        }

        let shortlist = || self.shortlist.lock().unwrap_or_else(PoisonError::into_inner);
        let rank = ran.failures.iter().map(|failure| shortlist().add(failure)).max();
        if rank == Some(FailureRank::Counted) {
            return Ok((ran, bytes));
        }
        let written = &ran.failures[0].bundle;
        let read = Bundle::from_text(&written.to_text()?, &written.file_name())?;
        for failure in &mut ran.failures {
            failure.bundle = failure.bundle.clone().with_machine(item.scenario, reads.as_ref());
        }
        post.add(WorkerReport::Found(Box::new(ran.clone())));
        if ran.is_new_failure() && !self.campaign.keep_going && !self.ends_campaign(worker, item) {
            return Ok((ran, bytes));
        }
        self.board.watch(worker, Some(item));
        // The finding of a test has its story already.
        let explains = self.explains
            && rank == Some(FailureRank::Explained)
            && ran.is_new_failure()
            && ran.requests.is_empty();
        let trace = bytes.as_deref().filter(|_| ran.first_hash == ran.outcome.trace_hash);
        let confirmed = with_purpose(RunPurpose::Confirmation, || {
            ran.confirm(
                world,
                &read,
                trace,
                explains.then_some(self.campaign.watchdog),
                self.new_process.as_ref(),
            )
        });
        match confirmed {
            Ok(()) if self.reruns.is_default => ran.is_rechecked = false,
            Ok(()) => {}
            // A failure outranks the refusal of its replay, and is reported as unconfirmed.
            Err(problem) => ran
                .failures
                .iter_mut()
                .for_each(|failure| failure.halts = vec![format!("its replay: {problem}")]),
        }
        Ok((ran, bytes))
    }

    /// Stops the seeds after a failure. Returns whether no lower seed fails, which would make its replay useless.
    fn ends_campaign(&self, worker: usize, item: SeedItem) -> bool {
        let board = &self.board;
        board.stop_after(item.index);
        let is_lower = |other| board.doing(other).is_some_and(|(other, _)| other.index < item.index);
        while board.is_wanted(item.index) && (0..self.campaign.jobs).any(is_lower) {
            board.watch(worker, Some(item));
            std::thread::sleep(POLL);
        }
        board.is_wanted(item.index)
    }

    /// Applies the controls to an outcome, and returns its failures, which are not confirmed yet.
    fn judge(
        &self,
        world: &mut World,
        worker: usize,
        item: SeedItem,
        trial: &mut Trial,
        mut outcome: Outcome,
    ) -> Result<FirstRun, UserError> {
        let first_hash = outcome.trace_hash;
        let restart_watchdog = || self.board.watch(worker, Some(item));
        let requests = with_purpose(RunPurpose::Control, || match &self.space {
            Some(space) => space.judge(world, item.seed, trial, &mut outcome, &restart_watchdog),
            None => {
                if let Some(support) = request_support() {
                    support.apply_controls(
                        world,
                        item.scenario,
                        (trial, None),
                        &mut outcome,
                        self.control_deadline,
                        &restart_watchdog,
                    );
                }
                Ok(RequestTally::default())
            }
        })?;
        let kinds = FailureKind::all(&outcome);
        let known = KnownTally::of_seed(item.scenario, &kinds, &mut outcome.evidence);
        let mut failures = Vec::new();
        for (kind, ordinal) in kinds.iter().zip(1..) {
            let is_further = ordinal > 1 && kind.select(&mut outcome);
            let Some(broken) = &outcome.broken else { break };
            let mut bundle = Bundle::of(item.scenario, trial.seed, trial.plan.clone(), &outcome)?;
            bundle.ordinal = is_further.then_some(ordinal);
            bundle.explored = self.space.as_ref().map(|_| item.seed);
            failures.push(FailedSeed {
                scenario: item.scenario.name(),
                seed: item.seed,
                invariant: outcome.failed_check().unwrap_or_default(),
                what: broken.violation.what.clone(),
                at: broken.at,
                event: broken.event,
                bundle,
                last_events: Vec::new(),
                halts: Vec::new(),
                repeats: false,
                lacks_new_process: false,
            });
        }
        Ok(FirstRun {
            first_hash,
            item,
            outcome,
            behaviours: Vec::new(),
            failures,
            known,
            requests,
            mismatch: None,
            explained: None,
            is_sampled: false,
            is_rechecked: false,
        })
    }

    /// Runs a seed again in this worker's world.
    fn second(&self, world: &mut World, recheck: &Recheck) -> Result<Option<Mismatch>, UserError> {
        let Trial { seed, plan } = self.trial(world, recheck.item)?;
        let subject = Subject { scenario: recheck.item.scenario, seed, plan: &plan };
        let reference = Reference { bytes: recheck.bytes.as_deref(), hash: recheck.hash };
        let between = "between two runs of the seed, the second one after other seeds";
        with_purpose(RunPurpose::Rerun, || rerun::compare(world, subject, reference, between))
    }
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
            WorkerReport::Found(_) | WorkerReport::Panicked { .. } => true,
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

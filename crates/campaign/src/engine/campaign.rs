//! A campaign: many seeds on many workers, with a result that does not depend on the number of workers.
//!
//! Workers report in any order. The collector merges reports in the order of the seeds and stops at the lowest seed
//! that failed (unless `keep_going` is set), so that `--jobs 1` and `--jobs 8` find the same failure and the same sums.

use crate::base::seeds::SeedRange;
use crate::base::status::{LONG_RUN, StatusEntry, StatusText};
use crate::base::user_error::UserError;
use crate::base::watchdog::{DIAGNOSIS_SLOWDOWN, SUSPENDED, TICK, is_overdue};
use crate::engine::behaviours::{BehaviourCurve, CurvePart, ScenarioBehaviours};
use crate::engine::board::{Board, SeedItem};
use crate::engine::collect::Collector;
use crate::engine::confirmation::ExplainedRun;
use crate::engine::refusal::Refusals;
use crate::engine::tally::Tally;
use crate::engine::worker::{CampaignWork, FailedSeed};
use crate::explore::NumberedSchedules;
use crate::explore::requests::tally::RequestGroup;
use crate::run::extra_runs::watched_since;
use crate::run::known::short_id;
use crate::run::rerun::Mismatch;
use crate::store::bundle::{FailureRate, FindingExtent};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{FailureName, Probe, Scenario};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

pub use crate::base::progress::CampaignProgress;
pub use crate::run::pool::processors;

/// The settings of a campaign.
#[derive(Clone)]
pub struct Campaign {
    /// The scenarios among which seeds are distributed.
    pub scenarios: Vec<&'static dyn Scenario>,
    /// The seeds.
    pub span: SeedRange,
    /// Number of workers.
    pub jobs: usize,
    /// No seed is started after this time.
    pub limit: Option<Duration>,
    /// Percentage of seeds that are run twice. Unless it is 0, the first seed of each scenario is run twice as well.
    pub rerun_percent: u8,
    /// Whether to continue after a failure.
    pub keep_going: bool,
    /// Maximum duration of one seed on the wall clock.
    pub watchdog: Duration,
}

/// Failures of the same kind in the same scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signature {
    /// Number of seeds that failed like this.
    pub seeds: u64,
    /// The failures with the lowest seeds, at most [`EXAMPLES`]. All were confirmed.
    pub examples: Vec<FailedSeed>,
    /// The failure after the fewest events, and of several the one with the lowest seed: the easiest one to
    /// investigate.
    pub quickest: FailedSeed,
}

impl Signature {
    /// Creates a signature from the first failure of its kind.
    pub fn new(failure: FailedSeed) -> Self {
        Signature { seeds: 1, examples: vec![failure.clone()], quickest: failure }
    }

    /// Returns the failure that reports describe.
    pub(crate) fn shown(&self) -> &FailedSeed {
        self.examples.first().unwrap_or(&self.quickest)
    }

    /// Adds other failures of this kind. No seed may be in both. Higher seeds never replace an example, whose bundle
    /// may have been written.
    pub fn merge(&mut self, other: Signature) {
        self.seeds += other.seeds;
        self.examples.extend(other.examples);
        self.examples.shared_sort_by_key(|failure| failure.seed);
        self.examples.truncate(EXAMPLES);
        // The exit code follows from the quickest, and a user's judge may have the same name as nondeterminism.
        let rank = |failure: &FailedSeed| {
            (failure.invariant != FailureName::Nondeterminism, failure.event, failure.seed)
        };
        if rank(&other.quickest) < rank(&self.quickest) {
            self.quickest = other.quickest;
        }
    }
}

/// Failures by scenario and kind.
pub type Signatures = BTreeMap<(&'static str, String), Signature>;

/// The sums over the seeds that have been merged so far. An interrupted campaign continues from here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sums {
    /// Number of seeds of the span that have been merged. These are the lowest ones.
    pub seeds: u64,
    /// Whether a failure has ended the campaign, because it was not to continue after one.
    pub is_over: bool,
    /// The sums of each scenario, in the campaign's order.
    pub tallies: Vec<Tally>,
    /// Failures by scenario and kind.
    #[serde(with = "listed")]
    pub signatures: Signatures,
    /// Seeds of which two runs differed, the lowest ones first, a few for each scenario.
    pub mismatches: Vec<Mismatch>,
}

impl Sums {
    /// Returns the sums of no seeds for this number of scenarios.
    pub fn none(scenarios: usize) -> Self {
        Sums { tallies: vec![Tally::default(); scenarios], ..Sums::default() }
    }

    /// Adds failures to those of their kind.
    pub(crate) fn add_failures(&mut self, signature: Signature) {
        match self.signatures.entry(signature.quickest.key()) {
            Entry::Vacant(place) => _ = place.insert(signature),
            Entry::Occupied(mut found) => found.get_mut().merge(signature),
        }
    }
}

/// Serialises signatures as a list, because each of them contains its own key.
mod listed {
    use super::{Signature, Signatures, Sums};
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(signatures: &Signatures, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(signatures.values())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Signatures, D::Error> {
        // Kinds that an earlier release distinguished may be one now.
        let mut sums = Sums::default();
        Vec::<Signature>::deserialize(from)?.into_iter().for_each(|one| sums.add_failures(one));
        Ok(sums.signatures)
    }
}

/// Maximum number of failures of one signature that are kept.
pub const EXAMPLES: usize = 3;
/// Maximum number of new kinds that are listed for a scenario, and of known ones: those with the lowest seeds.
pub(crate) const MOST_KINDS: usize = 100;

/// A seed that did not end.
#[derive(Clone, Copy)]
pub struct Stuck {
    /// The scenario.
    pub scenario: &'static dyn Scenario,
    /// The seed.
    pub seed: u64,
    /// How long the seed had been running.
    pub after: Duration,
}

/// The results of a campaign.
#[derive(Clone)]
pub struct Findings {
    /// The sums of each scenario, in the order in which the scenarios were given.
    pub scenarios: Vec<(&'static str, Tally)>,
    /// The sums of all scenarios.
    pub total: Tally,
    /// Failures by scenario and kind.
    pub signatures: Signatures,
    /// Seeds of which two runs differed, the lowest ones first, a few for each scenario. The tallies count all of them.
    pub mismatches: Vec<Mismatch>,
    /// Probes that the scenarios declare and no seed reached.
    pub unreached: Vec<Probe>,
    /// The seed for which the watchdog ended the campaign.
    pub stuck: Option<Stuck>,
    /// Duration on the wall clock.
    pub wall: Duration,
}

impl Findings {
    /// Combines the sums of `scenarios`.
    pub fn of(scenarios: &[&'static str], sums: Sums, stuck: Option<Stuck>, wall: Duration) -> Self {
        let mut total = Tally::default();
        sums.tallies.iter().for_each(|tally| total.merge(tally));
        Findings {
            scenarios: scenarios.iter().copied().zip(sums.tallies).collect(),
            total,
            signatures: sums.signatures,
            mismatches: sums.mismatches,
            unreached: Vec::new(),
            stuck,
            wall,
        }
    }

    /// Adds the probes of `scenarios`, which are those that were run, that no seed reached.
    pub fn with_unreached(mut self, scenarios: &[&'static dyn Scenario]) -> Self {
        let mut missing: Vec<_> = scenarios.iter().flat_map(|scenario| scenario.probes()).collect();
        missing.retain(|probe| !self.total.probes.contains_key(probe.name));
        missing.shared_sort();
        missing.dedup();
        self.unreached = missing;
        self
    }

    /// Returns why a kind is known, if it is.
    pub(crate) fn known_reason(&self, signature: &Signature) -> Option<&str> {
        let (_, tally) = self.scenarios.iter().find(|(name, _)| *name == signature.quickest.scenario)?;
        tally.known.reason(&signature.quickest.kind())
    }

    /// Returns the signatures that are not known, with their keys. The findings of tests come last: those that affect
    /// the most tests first.
    pub(crate) fn new_kinds(&self) -> impl Iterator<Item = (&(&'static str, String), &Signature)> {
        let mut new = Vec::from_iter(
            self.signatures.iter().filter(|(_, signature)| self.known_reason(signature).is_none()),
        );
        new.sort_by_cached_key(|(_, signature)| {
            let group = self.test_finding(signature)?;
            Some((Reverse(group.tests.len()), group.first))
        });
        new.into_iter()
    }

    /// Returns the tests and the story of a kind, if it is the failure of a test after a fault at a request, or without any.
    pub(crate) fn test_finding(&self, signature: &Signature) -> Option<&RequestGroup> {
        self.total
            .requests
            .finding(&signature.shown().kind().name)
            .filter(|group| !group.story.is_empty() || group.faults.is_empty())
    }

    /// Stores in the bundles of faults at requests what `fixed` has to explore again.
    fn record_extents(&mut self) {
        let kinds = Vec::from_iter(self.signatures.keys().map(|(_, kind)| short_id(kind)));
        for ((_, kind), signature) in &mut self.signatures {
            let Some(group) = self.total.requests.finding(kind) else { continue };
            let other_kinds = Vec::from_iter(kinds.iter().filter(|id| **id != short_id(kind)).cloned());
            let extent = FindingExtent { tests: group.tests.iter().cloned().collect(), other_kinds };
            for failure in signature.examples.iter_mut().chain([&mut signature.quickest]) {
                failure.bundle.finding = Some(extent.clone());
            }
        }
    }

    /// Stores in each bundle how often its kind of failure occurred.
    fn record_rates(&mut self) {
        for ((scenario, _), signature) in &mut self.signatures {
            let tally = self.scenarios.iter().find(|(name, _)| name == scenario);
            let rate = tally.map(|(_, tally)| FailureRate { failed: signature.seeds, seeds: tally.seeds });
            for failure in signature.examples.iter_mut().chain([&mut signature.quickest]) {
                failure.bundle.rate = rate;
            }
        }
    }

    /// Returns 0 without a new failure, 1 with one, 3 if two runs of one seed differed or may differ.
    pub fn exit_code(&self) -> u8 {
        let may_differ = |one: &Signature| one.quickest.invariant == FailureName::Nondeterminism;
        match (self.total.rerun_mismatches, self.total.new_failures()) {
            (1.., _) => 3,
            _ if self.signatures.values().any(may_differ) => 3,
            (0, 1..) => 1,
            (0, 0) => u8::from(self.stuck.is_some()),
        }
    }
}

/// The state of a campaign at a time at which its results may be saved.
#[derive(Clone, Copy)]
pub struct CampaignCheckpoint<'a> {
    /// The results so far.
    pub sums: &'a Sums,
    /// The duration so far.
    pub wall: Duration,
    /// Whether the campaign has ended.
    pub is_end: bool,
    /// The seed that did not end and so ended the campaign, if any.
    pub stuck: Option<Stuck>,
}

/// Replays by the keys of their bundles.
pub(crate) type ExplainedRuns = BTreeMap<String, Arc<ExplainedRun>>;

/// Further settings. Users build a [`Campaign`] from its fields, so that cannot grow.
#[derive(Clone, Default)]
pub(crate) struct CampaignFlags {
    /// Whether the user has left it open how many seeds are run twice.
    pub(crate) has_default_reruns: bool,
    /// Whether the user has set the time limit. The default one is too short to cut control runs.
    pub(crate) has_given_limit: bool,
    /// Whether the campaign ends once the curve of its behaviours is flat.
    pub(crate) until_flat: bool,
}

/// Everything that a campaign has found so far.
#[derive(Clone, Default)]
pub(crate) struct CampaignState {
    /// The sums. Their number of seeds includes the refused ones, and their tallies do not.
    pub(crate) sums: Sums,
    pub(crate) refusals: Refusals,
    pub(crate) wall: Duration,
    /// The seed that did not end and so ended the campaign, if any.
    pub(crate) stuck: Option<Stuck>,
    /// Whether the campaign has ended: after all its seeds, at its time limit, or after a failure.
    pub(crate) is_complete: bool,
    /// The schedules whose numbers take the place of seeds, in an exploration.
    pub(crate) space: Option<Arc<dyn NumberedSchedules>>,
    pub(crate) flags: CampaignFlags,
    /// The replays that have confirmed failures, if a report will explain those as they were found.
    pub(crate) explained: Option<ExplainedRuns>,
    /// The first failures of new kinds, which appear here before they are confirmed and merged.
    pub(crate) found: Vec<FailedSeed>,
    /// The sums to report, if the campaign has ended before all finished seeds could be merged.
    pub(crate) with_pending: Option<Sums>,
    /// The behaviours of the seeds in `sums`, by scenario; empty if they are not counted.
    pub(crate) behaviours: Vec<ScenarioBehaviours>,
}

impl CampaignState {
    /// Returns the state of a campaign that is about to continue.
    pub(crate) fn new(sums: Sums, refusals: Refusals, wall: Duration) -> Self {
        CampaignState { sums, refusals, wall, ..CampaignState::default() }
    }

    pub(crate) fn curve(&self, span: SeedRange) -> Option<BehaviourCurve> {
        BehaviourCurve::of(&[CurvePart { behaviours: &self.behaviours, span, seeds: self.sums.seeds }])
    }

    fn checkpoint(&self, is_end: bool) -> CampaignCheckpoint<'_> {
        CampaignCheckpoint { sums: &self.sums, wall: self.wall, is_end, stuck: self.stuck }
    }
}

/// The reason why a campaign has no findings.
#[derive(Debug)]
pub enum CampaignError {
    /// An error that the user can correct.
    UserError(UserError),
    /// The harness itself panicked: a bug in a scenario, an oracle or Seedfast.
    Panicked {
        /// The scenario and the seed that were being run.
        at: Option<(&'static str, u64)>,
        /// The panic's message and location.
        message: String,
    },
}

impl Campaign {
    /// Runs the campaign; `tick` is called several times a second.
    ///
    /// # Errors
    /// If a scenario refuses its own plan or panics on it, because findings must not look like a pass then; or if the
    /// harness panics.
    pub fn run(&self, tick: &mut dyn FnMut(&CampaignProgress)) -> Result<Findings, CampaignError> {
        self.resume(Sums::none(self.scenarios.len()), Duration::ZERO, tick, &mut |_| {})
    }

    /// Continues after the seeds that `sums` contains, which took `before` of the time limit. `keep` receives the sums
    /// several times a second, and at the end.
    ///
    /// # Errors
    /// As [`Campaign::run`].
    pub fn resume(
        &self,
        sums: Sums,
        before: Duration,
        tick: &mut dyn FnMut(&CampaignProgress),
        keep: &mut dyn FnMut(&CampaignCheckpoint<'_>),
    ) -> Result<Findings, CampaignError> {
        let mut until_refused = |state: &CampaignState| {
            if !state.refusals.is_empty() {
                return ControlFlow::Break(());
            }
            keep(&state.checkpoint(false));
            ControlFlow::Continue(())
        };
        let state =
            self.proceed(CampaignState::new(sums, Refusals::default(), before), tick, &mut until_refused)?;
        if let Some((_, first)) = state.refusals.first() {
            return Err(CampaignError::UserError(UserError::new(first.why.clone())));
        }
        keep(&state.checkpoint(true));
        Ok(self.findings(state))
    }

    /// Returns the state before the first seed.
    pub(crate) fn start(&self) -> CampaignState {
        let mut state =
            CampaignState::new(Sums::none(self.scenarios.len()), Refusals::default(), Duration::ZERO);
        // The turns of programs are those of their kernels, which say little about them.
        if self.scenarios.iter().all(|scenario| scenario.executor().is_none()) {
            state.behaviours = vec![ScenarioBehaviours::default(); self.scenarios.len()];
        }
        state
    }

    /// Returns the findings of a state.
    pub(crate) fn findings(&self, state: CampaignState) -> Findings {
        let names: Vec<_> = self.scenarios.iter().map(|scenario| scenario.name()).collect();
        let sums = state.with_pending.unwrap_or(state.sums);
        let mut findings =
            Findings::of(&names, sums, state.stuck, state.wall).with_unreached(&self.scenarios);
        // A single seed was chosen because it fails, and is no sample. Nor are the schedules of an exploration.
        if self.span.len() > 1 && state.space.is_none() {
            findings.record_rates();
        }
        findings.record_extents();
        findings
    }

    /// Continues from `state`, whatever seeds are refused. `keep` receives the state several times a second, and can
    /// end the campaign at once: seeds that are running then are abandoned.
    pub(crate) fn proceed(
        &self,
        state: CampaignState,
        tick: &mut dyn FnMut(&CampaignProgress),
        keep: &mut dyn FnMut(&CampaignState) -> ControlFlow<()>,
    ) -> Result<CampaignState, CampaignError> {
        let (began, before) = (Instant::now(), state.wall);
        let jobs = self.jobs.max(1);
        let work = Arc::new(CampaignWork::new(self, &state));
        let board = &work.board;
        let (sender, reports) = mpsc::channel();
        for worker in 0..jobs {
            let (work, sender) = (work.clone(), sender.clone());
            let threads = state.space.as_ref().map(|space| space.threads()).unwrap_or_default();
            if let Err(error) = threads.run_on(worker, move || work.work(worker, &sender)) {
                board.close();
                let sentence =
                    format!("worker {worker} of {jobs} cannot be started: {error}; ask for fewer --jobs");
                return Err(CampaignError::UserError(UserError::new(sentence)));
            }
        }
        drop(sender);

        let mut collector = Collector::new(self, board, state);
        let elapsed = || before + began.elapsed();
        let (mut ticked, mut resumed) = (began, began);
        let status = StatusEntry::empty();
        let is_complete = loop {
            if collector.is_over() {
                // Only seeds after the one that ended the campaign are still running.
                break true;
            }
            if ticked.elapsed() >= TICK {
                if ticked.elapsed() >= SUSPENDED {
                    resumed = Instant::now();
                }
                ticked = Instant::now();
                collector.state.wall = elapsed();
                status.set(long_run(board, jobs));
                tick(&collector.progress(elapsed()));
                if keep(&collector.state).is_break() {
                    break false;
                }
                collector.state.stuck = self.stuck(board, &collector, resumed);
                if collector.state.stuck.is_some() {
                    break false;
                }
            }
            let found = collector.state.found.len();
            // The workers own the senders. When all of them have been dropped, all reports have been received.
            match reports.recv_timeout(TICK) {
                Ok(reports) => collector.take(reports).inspect_err(|_| board.close())?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break true,
            }
            if collector.state.found.len() > found && keep(&collector.state).is_break() {
                break collector.is_over();
            }
        };
        board.close();
        let state = if is_complete { collector.state } else { collector.abandon() };
        Ok(CampaignState { wall: elapsed(), is_complete, ..state })
    }

    /// Returns the lowest seed that is being run, if it has been running for too long. Higher seeds are not considered
    /// before it, so that the reported seed does not depend on which worker was faster. The time before the
    /// process was last `resumed` does not count.
    fn stuck(&self, board: &Board, collector: &Collector<'_>, resumed: Instant) -> Option<Stuck> {
        let lowest =
            (0..self.jobs.max(1)).filter_map(|worker| board.doing(worker)).min_by_key(|(item, _)| item.index);
        let (SeedItem { scenario, seed, index, .. }, since) = lowest?;
        let after = watched_since(since.max(resumed)).elapsed();
        // A plain replay, with a new boot, follows a diagnostic one that has timed out.
        let factor = if collector.is_confirming(index) { DIAGNOSIS_SLOWDOWN + 2 } else { 1 };
        is_overdue(after, self.watchdog.saturating_mul(factor)).then_some(Stuck { scenario, seed, after })
    }
}

/// Describes the oldest run of a protocol, if it takes long. The executor of programs describes their runs in more detail.
fn long_run(board: &Board, jobs: usize) -> Option<StatusText> {
    let (item, began) = (0..jobs).filter_map(|worker| board.doing(worker)).min_by_key(|(_, began)| *began)?;
    let scenario = item.scenario.name();
    let is_shown = item.scenario.executor().is_none() && began.elapsed() >= LONG_RUN;
    is_shown.then(|| StatusText::Run { text: format!("{scenario} {}", item.seed), scenario, began })
}

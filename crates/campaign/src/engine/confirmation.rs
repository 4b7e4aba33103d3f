//! Confirms the failures that a report may show, by replays of their bundle. The others are only counted.

use crate::base::panics;
use crate::base::stack::{on_scenario_thread, scenario_thread};
use crate::base::user_error::UserError;
use crate::base::watchdog::{DIAGNOSIS_SLOWDOWN, stretched};
use crate::engine::campaign::{EXAMPLES, MOST_KINDS, Signatures};
use crate::engine::new_process::{NewProcess, NewProcessRun, may_have_statics};
use crate::engine::worker::{FailedSeed, FirstRun};
use crate::model::Descriptions;
use crate::run::events;
use crate::run::executor;
use crate::run::rerun::{self, Mismatch, Reference, Subject};
use crate::store::bundle::Bundle;
use seedfast_sim::explanation::{Explanation, ExplanationRequest};
use seedfast_sim::trace::Memory;
use seedfast_sim::{Outcome, RunRequest, World};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Number of events that a failure contains.
const LAST_EVENTS: usize = 20;
/// Maximum number of kinds whose replay stays in memory until the report. Further kinds are replayed again for it.
const MOST_EXPLAINED: usize = 8;

/// The explanation of a run, unless it is that of a protocol, and its trace; or why the diagnostic replay has failed.
pub(crate) type ExplainedRun = Result<(Option<Explanation>, Vec<u8>), UserError>;

/// What a report may show of a failure.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FailureRank {
    Counted,
    /// It is one of the first of its kind, or the quickest, so its bundle is saved.
    Saved,
    /// It is the first of its kind.
    Explained,
}

/// The leading failures of one kind.
#[derive(Default)]
struct KindLeaders {
    /// The lowest seeds, at most [`EXAMPLES`].
    seeds: BTreeSet<u64>,
    /// The number of events and the seed of the quickest failure.
    quickest: Option<(u64, u64)>,
}

/// Ranks failures as workers find them. Only a lower seed outranks a failure, so none is ranked lower than it would be
/// in the order of the seeds, wherever the campaign ends.
#[derive(Default)]
pub(super) struct FailureShortlist(BTreeMap<(&'static str, String), KindLeaders>);

impl FailureShortlist {
    /// Returns the list of a campaign that continues with these failures.
    pub(super) fn after(signatures: &Signatures) -> Self {
        let mut list = FailureShortlist::default();
        for failure in signatures.values().flat_map(|one| one.examples.iter().chain([&one.quickest])) {
            list.add(failure);
        }
        list
    }

    pub(super) fn add(&mut self, failure: &FailedSeed) -> FailureRank {
        let key = failure.key();
        let kinds = self.0.len() + usize::from(!self.0.contains_key(&key));
        // This bounds the memory if each seed has its own kind.
        if kinds > 10 * MOST_KINDS {
            return FailureRank::Saved;
        }
        let KindLeaders { seeds, quickest } = self.0.entry(key).or_default();
        let FailedSeed { seed, event, .. } = *failure;
        let is_slower = quickest.is_some_and(|(fewest, other)| fewest <= event && other < seed);
        *quickest = quickest.iter().copied().chain([(event, seed)]).min();
        seeds.insert(seed);
        if seeds.len() > EXAMPLES {
            seeds.pop_last();
        }
        match seeds.range(..seed).count() {
            0 if kinds <= MOST_EXPLAINED => FailureRank::Explained,
            EXAMPLES if is_slower => FailureRank::Counted,
            _ => FailureRank::Saved,
        }
    }
}

/// Runs a diagnostic replay on this thread, if the scenario has programs.
fn diagnose(subject: Subject<'_>, watchdog: Duration) -> Option<ExplainedRun> {
    let programs = subject.scenario.executor()?;
    let request = ExplanationRequest::of(RunRequest::whole(subject.seed, subject.plan));
    let deadline = Instant::now().checked_add(stretched(watchdog.saturating_mul(DIAGNOSIS_SLOWDOWN)));
    let mut trace = Memory::default();
    Some(match executor::before(deadline, || programs.explain(request, &mut trace)) {
        Some(Ok(explanation)) => Ok((Some(explanation?), trace.0)),
        Some(Err(why)) => Err(UserError::new(format!("the diagnostic replay failed: {why}"))),
        None => Err(UserError::new("the diagnostic replay took longer than the watchdog allows")),
    })
}

/// Runs a plain replay. That of a protocol gets a new thread and world, in which no earlier seed can have left state.
fn replay(world: &mut World, subject: Subject<'_>) -> Result<(Outcome, Vec<u8>), UserError> {
    if subject.scenario.executor().is_some() {
        return subject.record(world);
    }
    std::thread::scope(|scope| {
        let work = || panics::caught(|| subject.record(&mut World::new())).map_err(UserError::new).flatten();
        match scenario_thread("replay".to_owned()).spawn_scoped(scope, on_scenario_thread(work)) {
            Ok(thread) => thread.join().expect("its panics are caught"),
            Err(_) => subject.record(world),
        }
    })
}

/// Compares a run of this process with that of a new one.
fn compare_processes(
    subject: Subject<'_>,
    hash: u128,
    trace: &[u8],
    other: &NewProcessRun,
) -> Option<Mismatch> {
    if other.trace_hash == hash {
        return None;
    }
    let offset = trace.iter().zip(&other.trace).take_while(|(own, other)| own == other).count();
    let words = Descriptions::of(subject.scenario, subject.seed, subject.plan);
    Some(Mismatch {
        scenario: subject.scenario.name(),
        seed: subject.seed,
        between:
            "between the run of the seed and the replay of its bundle in a new process, where no earlier run \
                  has initialised a static"
                .to_owned(),
        difference: Some(rerun::difference_at(offset as u64, trace, &other.trace, &words)),
    })
}

impl FirstRun {
    /// Replays a bundle that was read from its text, as a user on another machine would, and completes the failures.
    /// With the watchdog of an `explanation`, the same replay also collects what the report needs.
    pub(super) fn confirm(
        &mut self,
        world: &mut World,
        bundle: &Bundle,
        first_trace: Option<&[u8]>,
        explanation: Option<Duration>,
        new_process: Option<&NewProcess>,
    ) -> Result<(), UserError> {
        let subject = Subject { scenario: self.item.scenario, seed: bundle.seed, plan: &bundle.plan };
        let hash = self.outcome.trace_hash;
        self.explained = explanation.and_then(|watchdog| diagnose(subject, watchdog)).map(Arc::new);
        if let Some(Ok((Some(explanation), trace))) = self.explained.clone().as_deref()
            && explanation.trace_hash == hash
        {
            self.add_events(subject, trace);
            return Ok(());
        }
        // Only a plain replay can show nondeterminism: the diagnosis itself may have changed the run.
        let (replayed, trace) = replay(world, subject)?;
        if replayed.trace_hash != hash {
            let between = "between the run of the seed and the replay of its bundle";
            let found = rerun::compare(world, subject, Reference { bytes: first_trace, hash }, between);
            let third = if found.is_ok() { "agreed with the first" } else { "was refused" };
            self.mismatch = Some(found.ok().flatten().unwrap_or_else(|| Mismatch {
                scenario: subject.scenario.name(),
                seed: self.item.seed,
                between: format!("{between}; a third run {third}"),
                difference: None,
            }));
        } else if may_have_statics(subject.scenario) {
            match new_process.and_then(|process| process.replay(bundle)) {
                Some(other) => self.mismatch = compare_processes(subject, hash, &trace, &other),
                None => self.failures.iter_mut().for_each(|failure| failure.lacks_new_process = true),
            }
        }
        // If two runs differ, the first one is the one that broke.
        self.add_events(subject, first_trace.unwrap_or(&trace));
        if explanation.is_some() {
            self.explained.get_or_insert_with(|| Arc::new(Ok((None, trace))));
        }
        Ok(())
    }

    fn add_events(&mut self, subject: Subject<'_>, trace: &[u8]) {
        let words = Descriptions::of(subject.scenario, subject.seed, subject.plan);
        let first = &self.failures[0];
        let last_events = events::last_before(trace, first.event, LAST_EVENTS, &words);
        let halts = events::halts(trace);
        let repeats = self.mismatch.is_none();
        let recorded = repeats.then(|| first.bundle.clone().with_events(trace).events).flatten();
        for failure in &mut self.failures {
            failure.last_events.clone_from(&last_events);
            failure.halts.clone_from(&halts);
            failure.repeats = repeats;
            failure.bundle.events.clone_from(&recorded);
        }
    }
}

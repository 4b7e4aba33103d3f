//! The failures of other kinds that `shrink`, `why` and `fixed` meet while they stay on their own.

use crate::base::user_error::UserError;
use crate::base::watchdog::guarded;
use crate::base::{files, interrupt};
use crate::run::executor::with_reads;
use crate::run::failure_kind::FailureKind;
use crate::run::known::{KnownTally, short_id};
use crate::run::rerun::Subject;
use crate::run::trial::Trial;
use crate::store::bundle::Bundle;
use seedfast_sim::{Scenario, World};
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Maximum number of other kinds that one command keeps.
const MOST_KINDS: usize = 8;
/// Maximum number of runs that are tried for the bundle of one kind.
const MOST_CANDIDATES: usize = 4;

/// The new kinds in the order in which they were met, each with runs that may show it.
#[derive(Clone, Debug, Default)]
pub struct OtherFailures {
    known: KnownTally,
    pub(crate) met: Vec<(FailureKind, Vec<Trial>)>,
}

/// A failure of another kind.
#[derive(Serialize)]
pub(crate) struct SavedFailure {
    pub(crate) kind: String,
    /// Absent if none of its candidates shows it.
    pub(crate) bundle: Option<PathBuf>,
}

impl SavedFailure {
    pub(crate) fn line(&self) -> String {
        match &self.bundle {
            Some(path) => format!("  also violated: {}  {}\n", self.kind, path.display()),
            None => format!(
                "  also violated: {}  (no bundle repeats it; `run --keep-going` searches for one)\n",
                self.kind
            ),
        }
    }
}

impl OtherFailures {
    /// Creates an empty list, which ignores the known failures of the scenario.
    pub fn new(scenario: &dyn Scenario) -> Self {
        OtherFailures { known: KnownTally::of(scenario), met: Vec::new() }
    }

    /// Adds the kinds of a run, except for the command's `own` and the known ones. Returns whether there is any.
    pub fn add(&mut self, own: &FailureKind, kinds: &[FailureKind], candidate: &Trial) -> bool {
        let new = Vec::from_iter(
            kinds.iter().filter(|kind| !own.covers(kind) && self.known.reason(kind).is_none()),
        );
        for kind in &new {
            let has_room = self.met.len() < MOST_KINDS;
            match self.met.iter_mut().find(|(met, _)| met == *kind) {
                Some((_, candidates)) if candidates.len() < MOST_CANDIDATES => {
                    candidates.push(candidate.clone())
                }
                None if has_room => self.met.push(((*kind).clone(), vec![candidate.clone()])),
                _ => {}
            }
        }
        !new.is_empty()
    }

    /// Writes a bundle of each kind into `directory`, under a name that begins with `stem`.
    pub(crate) fn save(
        &self,
        scenario: &'static dyn Scenario,
        directory: &Path,
        stem: &str,
        watchdog: Duration,
    ) -> Result<Vec<SavedFailure>, UserError> {
        let mut saved = Vec::new();
        for (kind, candidates) in &self.met {
            let path = directory.join(format!("{stem}-other-{}.repro", short_id(&kind.name)));
            let bundle = save_failure(scenario, kind, candidates, &path, watchdog)?;
            saved.push(SavedFailure { kind: kind.name.clone(), bundle: bundle.map(|_| path) });
        }
        Ok(saved)
    }
}

/// The result of running a failure again.
pub(crate) enum RepeatedFailure {
    Shown(Box<Bundle>),
    /// The run had no failure of that kind.
    Absent,
    /// The run has no verdict, for this reason.
    Unfinished(String),
}

/// Runs a trial that has had a failure of this kind.
pub(crate) fn repeat_failure(
    scenario: &'static dyn Scenario,
    kind: &FailureKind,
    trial: &Trial,
    watchdog: Duration,
) -> Result<RepeatedFailure, UserError> {
    let kind = kind.clone();
    let Trial { seed, plan } = trial.clone();
    let attempt = move || {
        let (recorded, reads) =
            with_reads(|| Subject { scenario, seed, plan: &plan }.record(&mut World::new()));
        let (mut outcome, trace) = match recorded {
            Ok(recorded) => recorded,
            Err(problem) => return Ok(RepeatedFailure::Unfinished(problem.to_string())),
        };
        if !kind.select(&mut outcome) {
            return Ok(RepeatedFailure::Absent);
        }
        let bundle = Bundle::of(scenario, seed, plan, &outcome)?.with_events(&trace);
        Ok(RepeatedFailure::Shown(Box::new(bundle.with_machine(scenario, reads.as_ref()))))
    };
    let late = || Ok(RepeatedFailure::Unfinished("it took longer than --watchdog allows".to_owned()));
    guarded(watchdog, attempt)?.unwrap_or_else(late)
}

/// Runs the candidates, and writes and returns the bundle of the first that has a failure of this kind.
pub(crate) fn save_failure(
    scenario: &'static dyn Scenario,
    kind: &FailureKind,
    candidates: &[Trial],
    path: &Path,
    watchdog: Duration,
) -> Result<Option<Bundle>, UserError> {
    for candidate in candidates {
        if let RepeatedFailure::Shown(bundle) = repeat_failure(scenario, kind, candidate, watchdog)? {
            write_bundle(&bundle, path)?;
            return Ok(Some(*bundle));
        }
        if interrupt::received().is_some() {
            break;
        }
    }
    Ok(None)
}

pub(crate) fn write_bundle(bundle: &Bundle, path: &Path) -> Result<(), UserError> {
    path.parent().map_or(Ok(()), files::prepare_directory)?;
    bundle.write(path)
}

//! Runs the stages of `fixed`, and counts their results.

use crate::base::old_program::OLD_PROGRAM_FAILED;
use crate::base::progress::Meter;
use crate::base::text::{Console, count};
use crate::base::user_error::UserError;
use crate::run::executor::EXHAUSTED;
use crate::run::failure_kind::FailureKind;
use crate::run::pool::RunPool;
use crate::run::trial::Trial;
use crate::store::other_failures::OtherFailures;
use seedfast_sim::Outcome;
use seedfast_sim::evidence::Evidence;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The runs of one stage, by their results.
#[derive(Default)]
pub(super) struct StageCounts {
    pub(super) held: u64,
    pub(super) same: u64,
    pub(super) other: u64,
    /// A known failure may hide the one that should be gone, so these runs are no evidence.
    pub(super) known: u64,
    /// The kind of the first of them that was not merely another test of the same suite.
    pub(super) known_kind: Option<String>,
    /// A run with an excused failure is no evidence either.
    pub(super) excused: u64,
    /// Number of those in which the excused failure may be the one that should be gone.
    pub(super) excused_same: u64,
    pub(super) refused: u64,
    /// What the judges examined in the runs that held or were excused.
    pub(super) examined: Evidence,
}

impl StageCounts {
    pub(super) fn runs(&self) -> u64 {
        self.held + self.same + self.other + self.known + self.excused + self.refused
    }

    pub(super) fn text(&self) -> String {
        let counts = [
            (self.held, "held"),
            (self.same, "failed in the same way"),
            (self.other, "broke something else"),
            (self.known, "ended in a known failure"),
            (self.excused, "had an excused failure"),
            (self.refused, "could not be run"),
        ];
        let parts: Vec<_> = counts
            .iter()
            .filter(|(runs, _)| *runs > 0)
            .map(|(runs, what)| format!("{} {what}", count(*runs, "run")))
            .collect();
        if parts.is_empty() { "not run".to_owned() } else { parts.join(", ") }
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "held": self.held, "same": self.same, "other": self.other, "known": self.known,
            "excused": self.excused, "refused": self.refused,
        })
    }
}

/// The runs of all stages.
pub(super) struct FixTrials<'a, 'c> {
    pub(super) console: &'a mut Console<'c>,
    pub(super) meter: Meter,
    pub(super) began: Instant,
    pub(super) pool: RunPool,
    pub(super) batch: u64,
    /// When the runs end if another kind was met, after which no number of them would confirm the fix.
    pub(super) search_until: Duration,
    /// The kind of the failure that should be gone.
    pub(super) kind: FailureKind,
    /// Its test, if it is one of a suite.
    pub(super) test: Option<String>,
    /// The first run that failed in that way.
    pub(super) same: Option<Trial>,
    pub(super) others: OtherFailures,
}

/// A stage replaces the runs that end in known failures or have excused ones, until they are this many times as many as it needs.
const MOST_KNOWN: u64 = 10;

impl FixTrials<'_, '_> {
    /// Whether a case has the failure. The run is not counted.
    pub(super) fn recurs(&self, case: &Trial) -> Result<bool, UserError> {
        Ok(self.pool.run(&[(case.clone(), None)])?.iter().flatten().any(|outcome| self.kind.is_in(outcome)))
    }

    /// Runs all of these cases, unless the failure recurs.
    pub(super) fn each(&mut self, name: &str, cases: &[Trial]) -> Result<StageCounts, UserError> {
        self.stage(name, cases.len() as u64, &|_| Duration::MAX, &|number| {
            cases.get(number as usize).cloned().map(Ok)
        })
    }

    /// Runs numbered cases in order, until the failure recurs or `limit` has passed since the first stage. The
    /// limit may depend on the results so far.
    pub(super) fn stage(
        &mut self,
        name: &str,
        runs: u64,
        limit: &dyn Fn(&StageCounts) -> Duration,
        case: &dyn Fn(u64) -> Option<Result<Trial, UserError>>,
    ) -> Result<StageCounts, UserError> {
        self.extend_stage(name, StageCounts::default(), runs, limit, case)
    }

    /// Continues a stage with its next cases, up to `runs` in all.
    pub(super) fn extend_stage(
        &mut self,
        name: &str,
        mut counts: StageCounts,
        runs: u64,
        limit: &dyn Fn(&StageCounts) -> Duration,
        case: &dyn Fn(u64) -> Option<Result<Trial, UserError>>,
    ) -> Result<StageCounts, UserError> {
        let mut done = counts.runs();
        while self.same.is_none() && self.began.elapsed() < limit(&counts) {
            let replaced = (counts.known + counts.excused).min(runs.saturating_mul(MOST_KNOWN));
            let end = runs.saturating_add(replaced);
            let cases = (done..end.min(done + self.batch)).map_while(case);
            let batch = cases.map(|case| Ok((case?, None))).collect::<Result<Vec<_>, UserError>>()?;
            if batch.is_empty() || (!self.others.met.is_empty() && self.began.elapsed() >= self.search_until)
            {
                break;
            }
            done += batch.len() as u64;
            for (result, (case, _)) in self.pool.run(&batch)?.into_iter().zip(batch) {
                match result {
                    _ if self.same.is_some() => break,
                    Ok(outcome) => self.count(case, outcome, &mut counts),
                    // That may be the bug in another form, so the other runs must not add up to a fix.
                    Err(problem) if problem.to_string().contains(EXHAUSTED) => return Err(problem),
                    Err(problem) if problem.to_string().contains(OLD_PROGRAM_FAILED) => return Err(problem),
                    Err(problem) => {
                        if counts.refused == 0 {
                            self.console.note(&format!("warning: {name}: {problem}\n"));
                        }
                        counts.refused += 1;
                    }
                }
            }
            self.meter.show_text(format!("{name}: {done} of up to {end}"), self.console);
        }
        Ok(counts)
    }

    /// Whether a run has failed only in other tests of the same suite. A runner goes on after those.
    fn has_only_other_tests(&self, outcome: &Outcome) -> bool {
        let Some(own) = &self.test else { return false };
        outcome
            .failures
            .iter()
            .map(|failure| &failure.identity)
            .all(|other| self.kind.is_of(&other.invariant) && !other.test.is_empty() && other.test != *own)
    }

    fn count(&mut self, case: Trial, mut outcome: Outcome, counts: &mut StageCounts) {
        let is_same = self.kind.select(&mut outcome);
        let kinds = FailureKind::all(&outcome);
        let has_other = self.others.add(&self.kind, &kinds[usize::from(is_same)..], &case);
        if is_same {
            counts.same += 1;
            self.same = Some(case);
        } else if has_other {
            counts.other += 1;
        } else if outcome.broken.is_some() {
            counts.known += 1;
            if !self.has_only_other_tests(&outcome) {
                counts.known_kind.get_or_insert_with(|| kinds[0].name.clone());
            }
        } else {
            let excused = outcome.evidence.excused();
            let has_same = excused.iter().any(|failure| self.kind.may_include(failure));
            // A correct server may exit in most runs. Those go on and are judged in full, unlike a run that stalls.
            let is_excused = has_same || excused.iter().any(|failure| !failure.invariant.is_panic());
            counts.held += u64::from(!is_excused);
            counts.excused += u64::from(is_excused);
            counts.excused_same += u64::from(has_same);
            outcome.evidence.set_seed(case.seed);
            counts.examined.merge(&outcome.evidence);
        }
    }
}

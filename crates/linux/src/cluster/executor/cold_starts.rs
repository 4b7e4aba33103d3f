//! Checks that a failure is not caused by a cached start.
//!
//! A cold start also shifts times and draws, so one cold run that passes proves nothing: a real race would often
//! disappear too. A failure is the cache's if it stays frequent under other draws and delays, and no cold run has it.
//!
//! Seedfast therefore varies the timing until the cached start has failed eight times, and runs as many cold
//! variations.
//!
//! It reports the failure if any cold run has it, or if less than about a fifth of the cached runs do. Otherwise it
//! blames the cache, and repeats the seed cold. Such a replay needs `SEEDFAST_COLD_START` if its trace exceeds 8 MiB.
//! `replay --until` before the failure, and the search for a request's sender, still use cached starts.

use crate::cluster::Cluster;
use crate::job::messages::{JobQuery, JobRequest, JobResponse, RunControl};
use crate::kernel::settings::StartMode;
use seedfast_campaign::executor::is_overdue;
use seedfast_campaign::extra_run;
use seedfast_sim::trace::{NoTrace, TraceSink};
use seedfast_sim::{FailureClass, FailureIdentity, FailureRecord};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Mutex, PoisonError};

/// The number of cached controls that have to fail. As many cold ones as that took then all miss a real failure with a
/// probability below 2 to the power of minus this.
const NEEDED_FAILURES: u8 = 8;
/// A failure counts as rare after this many cached controls without it, and as many more for each that had it.
const MAX_PASSES: u8 = 4;
/// Maximum length of a trace that a cold run can still replace.
const MAX_HELD_BYTES: usize = 8 << 20;

/// Whether each failure that has been decided is the cache's.
pub(crate) type StartVerdicts = Mutex<BTreeMap<FailureIdentity, bool>>;

/// Returns what stays the same with other draws.
fn essence(failure: &FailureRecord) -> FailureIdentity {
    let words = failure.identity.error.split_inclusive(' ');
    let error = words.filter(|word| !word.contains(|letter: char| letter.is_ascii_digit())).collect();
    // A control does not examine where its threads wait.
    let frames =
        if failure.class == FailureClass::Hang { Vec::new() } else { failure.identity.frames.clone() };
    FailureIdentity { error, frames, ..failure.identity.clone() }
}

/// Holds a trace back until its run is accepted, or until it is too long.
struct HeldTrace<'a> {
    sink: &'a mut dyn TraceSink,
    pieces: Vec<Vec<u8>>,
    length: usize,
}

impl HeldTrace<'_> {
    fn release(&mut self) -> ControlFlow<()> {
        self.pieces.drain(..).try_for_each(|piece| self.sink.write(&piece))
    }
}

impl TraceSink for HeldTrace<'_> {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        self.pieces.push(bytes.to_vec());
        self.length += bytes.len();
        if self.length > MAX_HELD_BYTES { self.release() } else { ControlFlow::Continue(()) }
    }
}

impl Cluster {
    /// Returns the results of a run and writes its trace. It has cold starts if only cached ones make it fail.
    pub(super) fn run_checking_starts(
        &self,
        request: &JobRequest,
        sink: &mut dyn TraceSink,
    ) -> Result<JobResponse, String> {
        if !self.has_executables() {
            return self.run_in_job(request, sink);
        }
        let mut trace = HeldTrace { sink, pieces: Vec::new(), length: 0 };
        let result = self.run_in_job(request, if request.wants_trace { &mut trace } else { trace.sink });
        let needs_cold_starts = result.as_ref().is_ok_and(|response| {
            response.has_cached_start
                && response.failures.iter().any(|failure| self.is_of_cache(request, &essence(failure)))
        });
        if !needs_cold_starts {
            let _ = trace.release();
            return result;
        }
        if trace.length > MAX_HELD_BYTES {
            return Err("a program fails only after a cached start, which is no bug of that program; \
                        set `env.SEEDFAST_COLD_START = \"1\"` for it, and run again"
                .to_owned());
        }
        let cold = JobRequest { control: Some(RunControl::Starts(StartMode::Cold)), ..request.clone() };
        let mut response = self.run_in_job(&cold, sink)?;
        response.evidence.of("cached starts").count("cold repetitions", 1);
        Ok(response)
    }

    fn is_of_cache(&self, request: &JobRequest, failure: &FailureIdentity) -> bool {
        let verdicts = || self.start_verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(verdict) = verdicts().get(failure) {
            return *verdict;
        }
        let Some(verdict) = self.compare_starts(request, failure) else { return false };
        *verdicts().entry(failure.clone()).or_insert(verdict)
    }

    /// Returns whether a failure is the cache's, or `None` if a control has no result.
    fn compare_starts(&self, request: &JobRequest, failure: &FailureIdentity) -> Option<bool> {
        let fails = |round: u8, mode| {
            let control = JobRequest {
                seed: request.seed.wrapping_add(round.into()),
                plan: request.plan.clone(),
                branch: request.branch.filter(|_| round == 0),
                control: Some(RunControl::Starts(mode)),
                query: Some(JobQuery::Trace),
                ..JobRequest::default()
            };
            let response = extra_run(|| self.run_in_job(&control, &mut NoTrace))?.ok()?;
            Some(response.failures.iter().any(|other| essence(other) == *failure))
        };
        if is_overdue() {
            return None;
        }
        if fails(0, StartMode::Cold)? {
            return Some(false);
        }
        let mut rounds = 0;
        let mut failures = 0;
        while failures < NEEDED_FAILURES {
            // Cold runs would miss a rare failure whatever its cause.
            if rounds - failures == MAX_PASSES * (failures + 1) {
                return Some(false);
            }
            failures += u8::from(fails(rounds, StartMode::Delayed(rounds))?);
            rounds += 1;
        }
        for round in 1..=rounds {
            if fails(round, StartMode::Cold)? {
                return Some(false);
            }
        }
        Some(true)
    }
}

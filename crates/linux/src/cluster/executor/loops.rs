//! Repeats a run in which a thread of an executable waits for another in a loop that counts its rounds.
//!
//! Such a loop has no state that repeats, and the count at which the watchdog interrupts it depends on real time. But
//! the call before it does not. So the next attempt holds the thread a fixed number of steps after that call.

use crate::cluster::Cluster;
use crate::job::messages::{JobRequest, JobResponse};
use crate::kernel::settings::switches::CountingLoop;
use seedfast_campaign::executor::is_overdue;
use seedfast_sim::trace::{NoTrace, TraceSink};
use std::ops::ControlFlow;
use std::sync::PoisonError;

/// Maximum number of such loops in a run. Finding each takes `spin_limit`.
const MOST_LOOPS: usize = 8;

/// Leaves out the beginning of a trace that an earlier attempt has written.
pub(super) struct ContinuedTrace<'a> {
    sink: &'a mut dyn TraceSink,
    position: usize,
    written: usize,
    flow: ControlFlow<()>,
}

impl<'a> ContinuedTrace<'a> {
    pub(super) fn new(sink: &'a mut dyn TraceSink) -> Self {
        ContinuedTrace { sink, position: 0, written: 0, flow: ControlFlow::Continue(()) }
    }

    /// Begins the next attempt.
    pub(super) fn rewind(&mut self) {
        self.position = 0;
    }
}

impl TraceSink for ContinuedTrace<'_> {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        self.position += bytes.len();
        if self.position > self.written && self.flow.is_continue() {
            self.flow = self.sink.write(&bytes[bytes.len() - (self.position - self.written)..]);
            self.written = self.position;
        }
        self.flow
    }
}

impl Cluster {
    /// Returns the results of a run, and writes its trace to a sink.
    pub(super) fn run_holding_loops(
        &self,
        request: &JobRequest,
        sink: &mut dyn TraceSink,
    ) -> Result<JobResponse, String> {
        let known = || self.spins.loops.lock().unwrap_or_else(PoisonError::into_inner);
        let is_usual = request.branch.is_none()
            && request.control.is_none()
            && request.diagnosis.as_ref().is_none_or(|diagnosis| diagnosis.environment.is_empty());
        let mut trace = ContinuedTrace::new(sink);
        let same = known().get(&request.seed).filter(|(plan, _)| is_usual && *plan == request.plan).cloned();
        let loops = match same {
            Some((_, loops)) => loops,
            None => {
                let response = self.attempt_run(request, &mut trace)?;
                let Some(first) = response.counting_loop.filter(|_| !is_overdue()) else {
                    return Ok(response);
                };
                self.find_loops(request, first)?
            }
        };
        if is_usual && !is_overdue() {
            known().insert(request.seed, (request.plan.clone(), loops.clone()));
        }
        trace.rewind();
        self.attempt_run(&JobRequest { loops: Some(loops), ..request.clone() }, &mut trace)
    }

    /// Returns the loops of a run that end when other threads can run.
    fn find_loops(&self, request: &JobRequest, first: CountingLoop) -> Result<Vec<CountingLoop>, String> {
        let mut request = JobRequest { until: None, wants_trace: false, ..request.clone() };
        if let Some(diagnosis) = &mut request.diagnosis {
            diagnosis.stop = None;
            diagnosis.files = None;
        }
        let mut loops = vec![first];
        loop {
            request.loops = Some(loops.clone());
            let response = self.attempt_run(&request, &mut NoTrace)?;
            match response.counting_loop {
                Some(next) if loops.len() < MOST_LOOPS && !is_overdue() => loops.push(next),
                _ => {
                    // The end of the run must not hide a loop that is endless.
                    loops.pop_if(|_| response.is_in_counting_loop);
                    return Ok(loops);
                }
            }
        }
    }
}

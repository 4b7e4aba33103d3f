//! Shortens the further runs of a plan that has ended as `spin`, of which a report needs several.
//!
//! The trace does not show how long the thread computed. So a run under a short limit is the same run, unless that has
//! stopped an earlier computation.

use crate::cluster::Cluster;
use crate::job::messages::{JobRequest, JobResponse};
use crate::kernel::settings::switches::CountingLoop;
use seedfast_sim::trace::{Memory, TraceSink};
use seedfast_sim::{BTreeMap, FailureName, Plan};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

const SHORT_LIMIT: Duration = Duration::from_millis(200);

/// The hash of a trace, and the place within its last turn.
type RunEnding = (u128, i64);

#[derive(Default)]
pub(crate) struct KnownSpins {
    /// For each seed, the last plan that has used up the whole limit.
    endings: Mutex<BTreeMap<u64, (Plan, RunEnding)>>,
    /// For each seed, the last plan that had [loops](super::loops) which wait for another thread.
    pub(super) loops: Mutex<BTreeMap<u64, (Plan, Vec<CountingLoop>)>>,
}

impl Cluster {
    /// Returns the results of one attempt of a run, and writes its trace to a sink.
    pub(super) fn attempt_run(
        &self,
        request: &JobRequest,
        sink: &mut dyn TraceSink,
    ) -> Result<JobResponse, String> {
        let spins = || self.spins.endings.lock().unwrap_or_else(PoisonError::into_inner);
        let ending = |response: &JobResponse| (response.trace_hash, response.calls_left);
        let is_plain = request.branch.is_none()
            && request.until.is_none()
            && request.control.is_none()
            && request.diagnosis.as_ref().is_none_or(|diagnosis| diagnosis.stop.is_none());
        let known =
            spins().get(&request.seed).filter(|(plan, _)| *plan == request.plan).map(|(_, ending)| *ending);
        if is_plain && known.is_some() {
            let mut trace = Memory::default();
            let response =
                self.run_with_spin_limit(request, SHORT_LIMIT.min(self.times.spin_limit), &mut trace)?;
            if Some(ending(&response)) == known {
                let _ = sink.write(&trace.0);
                return Ok(response);
            }
        }
        let response = self.run_with_spin_limit(request, self.times.spin_limit, sink)?;
        let has_spun =
            response.failures.iter().any(|failure| failure.identity.invariant == FailureName::Spin);
        if is_plain && has_spun && !seedfast_campaign::executor::is_overdue() {
            spins().insert(request.seed, (request.plan.clone(), ending(&response)));
        }
        Ok(response)
    }

    fn run_with_spin_limit(
        &self,
        request: &JobRequest,
        spin_limit: Duration,
        sink: &mut dyn TraceSink,
    ) -> Result<JobResponse, String> {
        let may_skip_boot = request.diagnosis.is_none()
            && request.loops.is_none()
            && request.until.is_none_or(|until| until >= self.boot_end());
        let boot = self.boot_of(&request.plan).filter(|_| may_skip_boot);
        crate::job::run(self, request, boot, spin_limit, sink)
    }
}

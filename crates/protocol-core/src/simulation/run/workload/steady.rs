//! Requires that the cluster serves steadily after its workload. Between endless elections, enough requests complete for that to end.
//!
//! The client that finishes last keeps writing at an even pace, until many writes in a row were not interrupted. Latency
//! alone is no interruption, because a correct protocol may wait for an impaired node before it takes a slower path.

use super::{NextRequest, OperationLog, RequestEnd, RequestSource};
use crate::simulation::run::clients::ClientsSetup;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureName, FailureRecord, Nanos};
use std::time::Duration;

const JUDGE: &str = FailureName::SteadyService.as_str();
/// The number of requests within the protocol's timeout. One that is retried for longer than their distance is interrupted.
const REQUESTS_PER_TIMEOUT: u64 = 8;
/// The number of requests in a row that show a steady service.
const STEADY_ROW: u64 = 5 * REQUESTS_PER_TIMEOUT;
/// The number of interruptions that no recovery explains, and no run of bad luck.
const MAX_INTERRUPTIONS: u64 = 32;

pub(super) struct SteadySource<Q, R> {
    workload: Box<dyn RequestSource<Q, R>>,
    /// The number of clients that have not finished the workload.
    working: usize,
    pause: Nanos,
    recovery: Nanos,
    /// The time of the first extra request, and the time since then.
    began: Nanos,
    elapsed: Nanos,
    requests: u64,
    interruptions: u64,
    row: u64,
}

impl<Q, R> SteadySource<Q, R> {
    pub(super) fn new(workload: Box<dyn RequestSource<Q, R>>, setup: &ClientsSetup) -> Self {
        SteadySource {
            workload,
            working: setup.clients,
            pause: setup.phases.timeout / REQUESTS_PER_TIMEOUT,
            recovery: setup.phases.recovery,
            began: 0,
            elapsed: 0,
            requests: 0,
            interruptions: 0,
            row: 0,
        }
    }

    fn has_failed(&self) -> bool {
        self.row == 0 && self.interruptions >= MAX_INTERRUPTIONS && self.elapsed > self.recovery
    }
}

impl<Q, R> RequestSource<Q, R> for SteadySource<Q, R> {
    fn next(&mut self, client: usize, now: Nanos, log: &mut OperationLog) -> NextRequest<Q> {
        if self.working > 0 {
            match self.workload.next(client, now, log) {
                NextRequest::Done => self.working -= 1,
                next => return next,
            }
            self.began = now;
        }
        if self.working > 0 || self.row == STEADY_ROW || self.has_failed() {
            return NextRequest::Done;
        }
        NextRequest::Send(self.extra(client))
    }

    fn end(
        &mut self,
        client: usize,
        now: Nanos,
        end: RequestEnd<'_, R>,
        log: &mut OperationLog,
    ) -> Result<Nanos, String> {
        if self.working > 0 {
            return self.workload.end(client, now, end, log);
        }
        self.requests += 1;
        self.elapsed = now - self.began;
        let mut is_interrupted = true;
        if let RequestEnd::Completed(response) = end {
            self.workload.extra_completed(response);
            log.last_progress = now + self.pause;
            is_interrupted = log.retried_for > self.pause;
        }
        self.interruptions += u64::from(is_interrupted);
        self.row = if is_interrupted { 0 } else { self.row + 1 };
        Ok(self.pause)
    }

    fn is_reading(&self, client: usize) -> Option<bool> {
        self.workload.is_reading(client)
    }

    fn may_get(&self, client: usize, response: &R) -> bool {
        self.working > 0 && self.workload.may_get(client, response)
    }

    fn extra(&mut self, client: usize) -> Q {
        self.workload.extra(client)
    }

    fn awaited(&self) -> String {
        if self.working > 0 {
            self.workload.awaited()
        } else {
            "no request completed after the workload".to_owned()
        }
    }

    fn judge(&self, log: &OperationLog, evidence: &mut Evidence) -> Vec<FailureRecord> {
        let SteadySource { requests, interruptions, .. } = *self;
        evidence.of(JUDGE).count("requests", requests).count("interrupted", interruptions);
        let mut failures = self.workload.judge(log, evidence);
        if self.has_failed() {
            let what = format!(
                "the service is interrupted again and again, as by endless elections: in the {:.1?} after the workload, \
                 {interruptions} of {requests} requests failed or were retried for over {:?}, and never were {STEADY_ROW} in a row served",
                Duration::from_nanos(self.elapsed),
                Duration::from_nanos(self.pause),
            );
            failures.push(FailureRecord::new(FailureName::SteadyService, what));
        }
        failures
    }
}

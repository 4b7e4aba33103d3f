//! Leads an adapter through the final write and the final read, in step with the other adapters.

use super::adapter::{AdapterPhase, AdapterStep, BACKOFF, POLL};
use super::output::AdapterResult;
use crate::cluster::plan::nanos;
use seedfast_harness::EndingProgress;
use seedfast_harness::checkers::Datum;
use seedfast_harness::sampler::MILLI;
use seedfast_harness::workloads::{NextOperation, WorkloadKind, WorkloadRequest};
use seedfast_sim::{FailureName, FailureRecord, Nanos};

/// The time by which the pause of each adapter exceeds that of the one before, so that conflicts do not repeat.
const STAGGER: Nanos = 7 * MILLI;

impl AdapterStep<'_, '_> {
    pub(super) fn begin_ending(&mut self) -> NextOperation {
        self.run.idle += 1;
        // After an operation in doubt it may hold the lock, and renew the lease for as long as it runs.
        if self.run.workload.kind == WorkloadKind::FencedLock {
            self.program.stop("so that its lease ends");
        }
        self.enter(AdapterPhase::BeforeFinalWrite);
        self.next_final_operation()
    }

    pub(super) fn next_final_operation(&mut self) -> NextOperation {
        let client = self.state.client;
        let ending = &mut self.run.source.ending;
        match self.state.phase {
            AdapterPhase::BeforeFinalWrite => {
                if self.run.idle == self.run.clients
                    && self.program.may_read_finally()
                    && !ending.awaits_turn(client)
                {
                    self.enter(AdapterPhase::FinalWrite);
                    return self.next_final_operation();
                }
            }
            AdapterPhase::FinalWrite => {
                if let Some(request) = ending.next_write(client) {
                    return NextOperation::Invoke(request);
                }
                self.run.written += 1;
                if ending.next_read(client).is_none() {
                    return self.finish();
                }
                self.enter(AdapterPhase::BeforeFinalRead);
            }
            AdapterPhase::BeforeFinalRead => {
                if self.run.written == self.run.clients {
                    self.enter(AdapterPhase::FinalRead);
                    self.state.idle_until = self.now + nanos(self.run.workload.final_read_after);
                }
            }
            _ if ending.awaits_reads(client) => {}
            _ => return ending.next_read(client).map_or_else(|| self.finish(), NextOperation::Invoke),
        }
        NextOperation::Wait(self.now + POLL)
    }

    /// Handles a success, and returns the pause before the next operation.
    pub(super) fn final_operation_succeeded(&mut self, request: &WorkloadRequest, value: &Datum) -> Nanos {
        let pause = match self.run.source.ending.succeeded(self.state.client, request, value) {
            EndingProgress::Behind(what) => {
                self.state.last_failure = Some(format!("after the faults had ended, {{{request}}} {what}"));
                return self.pause_after_setback();
            }
            EndingProgress::NearlyDrained => nanos(self.run.workload.final_read_after),
            EndingProgress::Drained(drain, rest) => {
                self.record("invoke", &drain, &drain.value, None);
                self.record("ok", &drain, &rest, None);
                0
            }
            _ => 0,
        };
        // A final write has several steps, and the success of an early one does not make up for a later failure.
        if self.state.phase == AdapterPhase::FinalRead {
            self.state.last_failure = None;
            self.count_final_read(request, value);
        }
        pause
    }

    fn count_final_read(&mut self, request: &WorkloadRequest, value: &Datum) {
        self.state.final_reads += 1;
        let reads = self.state.final_reads;
        let is_drain = matches!(request.f, "dequeue" | "poll");
        let writes =
            self.run.workload.operations + self.run.clients as u64 + self.run.source.ending.final_enqueues();
        if is_drain && reads == 100 + 10 * writes {
            let value = value.brief();
            let what = format!(
                "{{{request}}} still returned {value} after {reads} operations, and so never reaches the end"
            );
            self.program.report(FailureRecord {
                values: vec![value],
                ..FailureRecord::new(FailureName::FinalRead, what)
            });
        }
    }

    /// Handles an operation that has failed or is in doubt, and returns the pause before the next.
    pub(super) fn final_operation_failed(
        &mut self,
        request: &WorkloadRequest,
        result: &AdapterResult,
    ) -> Nanos {
        self.run.source.ending.failed(self.state.client, request, result.outcome);
        self.state.last_failure = Some(never_succeeded(request, &result.reason()));
        self.pause_after_setback()
    }

    fn pause_after_setback(&self) -> Nanos {
        let earlier = self.run.source.ending.setbacks(self.state.client).saturating_sub(1);
        (BACKOFF << earlier.min(6)) + STAGGER * self.state.client as u64
    }

    fn finish(&mut self) -> NextOperation {
        self.run.finished += 1;
        self.enter(AdapterPhase::Finished);
        self.program.finish();
        NextOperation::Done
    }
}

pub(super) fn never_succeeded(request: &WorkloadRequest, why: &str) -> String {
    format!("{{{request}}} never succeeded after the faults had ended: {why}")
}

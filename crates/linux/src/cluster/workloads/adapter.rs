//! Drives one adapter through its setup, its share of the operations and the ending, one operation at a time.
//!
//! The history consists of lines that are logged on the adapter's node, so that it is in the trace like any other.

use super::output::{AdapterResult, returns_data};
use super::run::WorkloadRun;
use crate::cluster::plan::nanos;
use crate::kernel::DrivenProgram;
use crate::record::MARKER;
use seedfast_harness::checkers::{CompletionType, Datum};
use seedfast_harness::sampler::{MICRO, MILLI, SECOND};
use seedfast_harness::workloads::{NextOperation, WorkloadRequest};
use seedfast_sim::{FailureName, FailureRecord, Nanos};
use std::cell::RefCell;
use std::time::Duration;

/// The interval in which a driver checks for the heal and for the other adapters.
pub(super) const POLL: Nanos = 20 * MILLI;
/// The least time between two operations of an adapter. A second result for the first one shows in it.
const THINK_TIME: Nanos = 10 * MICRO;
/// The least time that an adapter gets to start, and for `setup`.
const LONG_TIMEOUT: Nanos = 10 * SECOND;
/// The first pause before a restart or another attempt. It doubles, because a start costs much real time.
pub(super) const BACKOFF: Nanos = 100 * MILLI;
/// The least time without a reply that counts as a wait. A client does not wait for one to its farewell.
const LEAST_SILENCE: Nanos = 100 * MILLI;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum AdapterPhase {
    #[default]
    Setup,
    Operations,
    /// It waits for the heal and for the other adapters.
    BeforeFinalWrite,
    FinalWrite,
    /// It waits for the final writes of the others.
    BeforeFinalRead,
    FinalRead,
    Finished,
}

/// An operation without a result.
pub(super) struct SentOperation {
    pub(super) request: WorkloadRequest,
    /// When it was sent.
    at: Nanos,
    /// When it was sent or, from then on, read. The start of an adapter does not count towards the timeout.
    since: Nanos,
    was_read: bool,
}

/// What an adapter has printed since its latest operation was sent.
#[derive(Default)]
pub(super) struct AdapterOutput {
    /// The first two results that were not handled yet; a second one is a mistake already.
    pub(super) results: Vec<Datum>,
    pub(super) stray_line: Option<String>,
}

#[derive(Default)]
pub(super) struct AdapterState {
    pub(super) client: usize,
    pub(super) phase: AdapterPhase,
    /// Its process in the history. After an operation in doubt it gets a new one, since that may still take effect.
    pub(super) process: usize,
    /// When the node has booted. All times are on the node's clock.
    pub(super) booted_at: Option<Nanos>,
    pub(super) idle_until: Nanos,
    /// The operation for which the adapter is being started.
    pub(super) unsent: Option<WorkloadRequest>,
    pub(super) sent: Option<SentOperation>,
    /// Number of operations since the last success in this phase.
    pub(super) failures: u32,
    pub(super) last_failure: Option<String>,
    /// Whether its latest attempt at `setup` has lacked the reply of a host.
    pub(super) has_silent_peer: bool,
    /// Number of operations of its final read that have succeeded.
    pub(super) final_reads: u64,
}

/// One step of a driver.
pub(super) struct AdapterStep<'a, 'k> {
    pub(super) state: &'a mut AdapterState,
    pub(super) run: &'a mut WorkloadRun,
    pub(super) output: &'a RefCell<AdapterOutput>,
    pub(super) program: &'a mut DrivenProgram<'k>,
    pub(super) now: Nanos,
    pub(super) begins: Nanos,
}

impl AdapterStep<'_, '_> {
    /// Handles the results that the adapter has printed.
    pub(super) fn receive(&mut self) -> Result<(), Box<FailureRecord>> {
        let results = std::mem::take(&mut self.output.borrow_mut().results);
        for printed in results {
            let Some(sent) = self.state.sent.take_if(|_| !self.program.has_unread_input()) else {
                let printed = printed.brief();
                let what = format!(
                    "printed {printed} without an operation: print one result for each line that it reads"
                );
                return Err(Box::new(FailureRecord::new(FailureName::Adapter, what)));
            };
            let request = &sent.request;
            let knows_form = self.run.tally.well_formed.contains(request.f);
            let mut result = AdapterResult::of(&printed, request, self.run.workload.kind, knows_form)?;
            if result.outcome == CompletionType::Ok {
                if !knows_form && returns_data(request, &result.value) {
                    self.run.tally.well_formed.insert(request.f);
                }
            } else if self.state.phase == AdapterPhase::Setup {
                self.name_silent_peer(&sent, &mut result);
            }
            self.complete(request, &result);
        }
        Ok(())
    }

    /// Adds to an error the host that the adapter has waited for in vain, as after a timeout of its own.
    fn name_silent_peer(&mut self, sent: &SentOperation, result: &mut AdapterResult) {
        let peer = self.program.silent_peer(sent.at..=self.now.saturating_sub(LEAST_SILENCE));
        self.state.has_silent_peer = peer.is_some();
        if let Some(peer) = peer {
            result.error =
                Some(format!("{}; the adapter waited in vain for a reply of {peer}", result.reason()));
        }
    }

    /// Returns the deadline of the operation that was sent. It ends one whose adapter has ended or is overdue.
    pub(super) fn await_result(&mut self) -> Option<Nanos> {
        let sent = self.state.sent.as_mut()?;
        if !sent.was_read && !self.program.has_unread_input() {
            sent.was_read = true;
            sent.since = self.now;
        }
        let usual = nanos(self.run.workload.timeout);
        let timeout = match self.state.phase {
            AdapterPhase::Operations if sent.was_read => usual,
            // A store that is catching up, or a read of everything, may take longer than any other operation.
            AdapterPhase::FinalWrite | AdapterPhase::FinalRead if sent.was_read => {
                usual << self.state.failures.min(3)
            }
            _ => usual.max(LONG_TIMEOUT),
        };
        let was_running = self.program.is_running();
        if was_running && self.now < sent.since + timeout {
            return Some(sent.since + timeout);
        }
        let sent = self.state.sent.take()?;
        let error = match (was_running, sent.was_read) {
            (true, _) => self.time_out(Duration::from_nanos(timeout), &sent),
            (false, true) => "the adapter ended without a result".to_owned(),
            (false, false) => "the adapter ended before it read the operation".to_owned(),
        };
        let outcome = if sent.was_read { CompletionType::Info } else { CompletionType::Fail };
        let mut result = AdapterResult { outcome, value: sent.request.value.clone(), error: Some(error) };
        if !was_running && self.state.phase == AdapterPhase::Setup {
            self.name_silent_peer(&sent, &mut result);
        }
        self.complete(&sent.request, &result);
        None
    }

    /// Stops an adapter that is overdue, so that a late reply cannot be taken for the next one. Returns the error.
    fn time_out(&mut self, timeout: Duration, sent: &SentOperation) -> String {
        self.run.tally.timeouts += 1;
        // An adapter that waits for its next line is done, and the last bytes that it has sent need no reply.
        let peer = self.program.silent_peer(sent.at..=Nanos::MAX).filter(|_| !self.program.awaits_input());
        self.program.stop("after a timeout");
        let output = self.output.take();
        let has_tried = !output.results.is_empty()
            || output.stray_line.as_ref().is_some_and(|line| line.contains("type"));
        let peer = peer.filter(|_| !has_tried);
        self.state.has_silent_peer = peer.is_some();
        let advice = match (peer, output.stray_line) {
            (Some(peer), _) => format!("; the adapter waits for a reply of {peer}"),
            _ if !sent.was_read => "; the adapter did not read its standard input".to_owned(),
            _ if !output.results.is_empty() => "; end each result with a line break".to_owned(),
            (_, Some(line)) => format!("; the line `{line}` is no JSON object with a \"type\""),
            _ if self.state.phase == AdapterPhase::Setup => {
                "; read one line at a time, print its result to standard output, and flush".to_owned()
            }
            _ => String::new(),
        };
        format!("no result within {timeout:?}{advice}")
    }

    pub(super) fn record(
        &mut self,
        stage: &str,
        request: &WorkloadRequest,
        value: &Datum,
        error: Option<&str>,
    ) {
        let mut fields = request.clone();
        fields.value = value.clone();
        let error = error.map(|text| format!(r#","error":{}"#, Datum::from(text))).unwrap_or_default();
        let process = self.state.process;
        self.program.log(&format!(r#"{MARKER}{{"process":{process},"type":"{stage}",{fields}{error}}}"#));
    }

    fn complete(&mut self, request: &WorkloadRequest, result: &AdapterResult) {
        if self.state.phase != AdapterPhase::Setup {
            self.record(result.outcome.name(), request, &result.value, result.error.as_deref());
            // A causal model judges the whole session, and does not order an operation in doubt before later ones.
            if result.outcome == CompletionType::Info && !self.run.workload.model.is_causal() {
                self.state.process += self.run.clients;
            }
        }
        let pause = match result.outcome {
            CompletionType::Ok => self.succeed(request, &result.value),
            _ => self.fail(request, result),
        };
        self.state.idle_until = self.now + pause.max(THINK_TIME);
    }

    pub(super) fn enter(&mut self, phase: AdapterPhase) {
        self.state.phase = phase;
        self.state.failures = 0;
        self.state.last_failure = None;
    }

    /// Notes an operation that has succeeded, and returns the pause before the next.
    fn succeed(&mut self, request: &WorkloadRequest, value: &Datum) -> Nanos {
        self.state.failures = 0;
        match self.state.phase {
            AdapterPhase::Setup => {
                self.run.prepared += 1;
                self.program.become_ready();
                self.enter(AdapterPhase::Operations);
            }
            AdapterPhase::Operations => {
                self.run.tally.functions.entry(request.f).or_default().0 += 1;
                let elapsed = self.now.saturating_sub(self.begins);
                self.run.source.succeeded(self.state.client, elapsed, request, value);
            }
            _ => return self.final_operation_succeeded(request, value),
        }
        0
    }

    /// Notes an operation that has failed or is in doubt, and returns the pause before the next.
    fn fail(&mut self, request: &WorkloadRequest, result: &AdapterResult) -> Nanos {
        let earlier = self.state.failures;
        self.state.failures += 1;
        // Under contention most transactions abort. Pauses after that would leave too few of them concurrent.
        let is_conflict = result.outcome == CompletionType::Fail && matches!(request.f, "txn" | "transfer");
        let normal = if is_conflict { 20 } else { 3 };
        // The adapter may be one that never reconnects. Nine more failures with their pauses take a few seconds.
        let most = if self.state.phase == AdapterPhase::Operations { normal + 9 } else { 2 };
        if self.state.failures.is_multiple_of(most) {
            self.program.stop("after repeated failures");
            self.output.take();
        }
        if self.state.phase == AdapterPhase::Operations {
            self.run.source.failed(self.state.client, request, result.outcome);
            self.run.tally.functions.entry(request.f).or_default().1.get_or_insert_with(|| result.reason());
            return match (self.program.is_running(), result.outcome) {
                (false, _) => BACKOFF << earlier.min(3),
                (true, CompletionType::Fail) if earlier < normal => 0,
                // An adapter whose server is down must not use up the operations.
                (true, CompletionType::Fail) => MILLI << (2 * (earlier - normal)).min(9),
                _ => (8 * MILLI) << earlier.min(6),
            };
        }
        if self.state.phase != AdapterPhase::Setup {
            return self.final_operation_failed(request, result);
        }
        self.state.last_failure = Some(result.reason());
        self.program.notice(format_args!("`setup` did not succeed: {}", result.reason()));
        BACKOFF << earlier.min(9)
    }

    /// Sends the next operation if one is due. Returns the time of the next step.
    pub(super) fn advance(&mut self) -> Option<Nanos> {
        let request =
            match self.state.unsent.take().map_or_else(|| self.next_operation(), NextOperation::Invoke) {
                NextOperation::Invoke(request) => request,
                NextOperation::Wait(until) => return Some(until),
                NextOperation::Done => return None,
            };
        // An adapter starts only for an operation, so that one which ends at once fails that, and is paused.
        if !self.program.is_running() {
            self.state.unsent = Some(request);
            self.program.start();
            return None;
        }
        if self.state.phase != AdapterPhase::Setup {
            self.record("invoke", &request, &request.value, None);
        }
        self.output.take();
        self.program.send(format_args!("{{{request}}}"));
        self.state.sent = Some(SentOperation { request, at: self.now, since: self.now, was_read: false });
        self.await_result()
    }

    fn next_operation(&mut self) -> NextOperation {
        let poll = NextOperation::Wait(self.now + POLL);
        match self.state.phase {
            AdapterPhase::Finished => NextOperation::Done,
            _ if self.now < self.state.idle_until => NextOperation::Wait(self.state.idle_until),
            AdapterPhase::Setup => NextOperation::Invoke(self.run.source.setup()),
            AdapterPhase::Operations if self.now < self.begins => NextOperation::Wait(self.begins),
            AdapterPhase::Operations if self.run.prepared < self.run.clients => poll,
            AdapterPhase::Operations => self.next_drawn_operation(),
            _ => self.next_final_operation(),
        }
    }

    fn next_drawn_operation(&mut self) -> NextOperation {
        let WorkloadRun { source, tally, cutoff, .. } = &mut *self.run;
        let elapsed = self.now - self.begins;
        if elapsed >= *cutoff {
            let discarded = source.discard_rest();
            // That a long outage leaves no time for them says nothing about the settings.
            tally.discarded += if self.program.was_heal_delayed() { 0 } else { discarded };
        }
        if !self.program.is_running() {
            source.restarted(self.state.client);
        }
        match source.next_for(self.state.client, elapsed) {
            NextOperation::Invoke(request) => {
                tally.invoked += 1;
                NextOperation::Invoke(request)
            }
            NextOperation::Wait(until) => NextOperation::Wait(self.begins + until),
            NextOperation::Done => self.begin_ending(),
        }
    }
}

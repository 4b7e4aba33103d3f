//! Exports the requests of a run as traces of OpenTelemetry (`docs/simulating/traces.md`).
//!
//! A trace is one attempt of a client. Nothing on the wire says which request a message serves, so a trace is built
//! backwards: from the turn that responded, along the trigger of each turn, to the request.
//!
//! [`TraceExporter`] receives the turns of a seed or of recordings in causal order. `turns` keeps their triggers,
//! `attempts` pairs responses with requests, `spans` converts an attempt, and `lines` encodes its spans. An attempt is
//! written when it ends, and a turn is kept only while an earlier request waits. Times are nanoseconds since 1970.

mod attempts;
mod label;
mod lines;
mod spans;
#[cfg(test)]
mod tests;
mod turns;

pub use attempts::{AttemptHandle, AttemptSender, RequestChannel};
pub use label::{LabelPolicy, SpanLabel, storage_name};
pub use seedfast_sim::otlp::{ExportDecoder, RequestKey, StreamBytes, StreamValue};
pub use spans::{ExportSummary, ExportedRun};
pub use turns::{TurnOutput, TurnTrigger};

use attempts::OpenAttempts;
use seedfast_boundary::{ObservationKind, OperationId};
use spans::SpanWriter;
use std::io::{self, Write};
use turns::TurnLog;

/// Maximum number of steps of one name in a row. A batch has a step for each entry, and is in the trace of each.
const MAX_REPEATED_STEPS: usize = 8;

/// Why an export has ended early.
#[derive(Debug)]
pub enum ExportError {
    /// The output cannot be written.
    Write(io::Error),
    /// A response of this node has no sequence number, and several requests wait on its connection.
    AmbiguousResponse(u8),
}

/// Converts turns and the messages of clients to OTLP's JSON lines.
pub struct TraceExporter {
    turns: TurnLog,
    attempts: OpenAttempts,
    writer: SpanWriter,
}

impl TraceExporter {
    /// Begins the export of a run.
    pub fn new(run: ExportedRun, out: Box<dyn Write>) -> Self {
        let writer = SpanWriter::new(run, out);
        TraceExporter { turns: TurnLog::default(), attempts: OpenAttempts::default(), writer }
    }

    /// Returns the label of a described value. Its name is `fallback`, unless the description begins with one.
    pub fn label(&self, description: Option<String>, fallback: &'static str) -> SpanLabel {
        self.writer.policy().label(description, fallback)
    }

    /// Returns a label with a fixed name. `text` is called only if values are exported.
    pub fn named(&self, name: &'static str, text: impl FnOnce() -> Option<String>) -> SpanLabel {
        self.writer.policy().named(name, text)
    }

    /// Whether a trace may contain the present turn or the next one. Otherwise they need no descriptions.
    pub fn has_waiting_request(&self) -> bool {
        self.turns.has_waiting_request()
    }

    /// Begins a turn. The calls that follow for `node` belong to it.
    ///
    /// # Errors
    /// The attempts that have ended cannot be written.
    pub fn begin_turn(&mut self, node: u8, at: u64, trigger: TurnTrigger) -> Result<(), ExportError> {
        // Only now, because a turn may log after it has responded.
        for attempt in self.attempts.take_ended() {
            self.writer.write(&attempt, at).map_err(ExportError::Write)?;
        }
        self.turns.begin(node, at, trigger);
        Ok(())
    }

    /// Returns what the receiver of a message passes in [`TurnTrigger::Message`].
    pub fn send(&self, node: u8, at: u64) -> Option<TurnOutput> {
        self.turns.output(node, at)
    }

    /// Adds an operation that a later turn completes.
    pub fn submit(&mut self, node: u8, at: u64, op: OperationId, label: SpanLabel) {
        self.turns.submit(node, at, op, label);
    }

    /// Adds the setting of a timer.
    pub fn set_timer(&mut self, node: u8, at: u64, id: u16) {
        self.turns.set_timer(node, at, id);
    }

    /// Adds a logged line, if values are exported.
    pub fn log(&mut self, node: u8, line: &[u8]) {
        if self.has_waiting_request() && self.writer.policy().has_values() {
            let label = || SpanLabel::new("log", Some(String::from_utf8_lossy(line).into()));
            self.turns.add_event(node, "log", lines::MAX_EVENTS, label);
        }
    }

    /// Adds an observation, if it is a logged line, or a step that `describe` knows.
    pub fn observe(
        &mut self,
        node: u8,
        kind: ObservationKind,
        bytes: &[u8],
        describe: impl FnOnce() -> Option<String>,
    ) {
        if kind == ObservationKind::LOG {
            self.log(node, bytes);
        } else if self.has_waiting_request()
            && let Some(step) = describe()
        {
            let max_repeats = if self.writer.policy().has_values() { MAX_REPEATED_STEPS } else { 1 };
            let name = label::leading_name(&step).unwrap_or("step");
            self.turns.add_event(node, name, max_repeats, || self.label(Some(step.clone()), "step"));
        }
    }

    /// Begins an attempt. A recording has no `sender`.
    pub fn begin_attempt(
        &mut self,
        channel: RequestChannel,
        key: RequestKey,
        request: SpanLabel,
        sender: Option<AttemptSender>,
    ) -> AttemptHandle {
        self.attempts.begin(channel, key, request, sender)
    }

    /// Reports that the request of an attempt arrives in the present turn of its node.
    pub fn receive_request(&mut self, attempt: AttemptHandle) {
        self.attempts.arrive(attempt, &mut self.turns);
    }

    /// Adds a response, and returns its attempt if one waits for it.
    ///
    /// # Errors
    /// The response has no key, and may belong to several requests.
    pub fn respond(
        &mut self,
        channel: RequestChannel,
        key: Option<RequestKey>,
        at: u64,
        response: SpanLabel,
    ) -> Result<Option<AttemptHandle>, ExportError> {
        self.attempts.respond(channel, key, at, response, &self.turns)
    }

    /// Reports that the response of an attempt has reached its client.
    pub fn deliver_response(&mut self, attempt: AttemptHandle, at: u64) {
        self.attempts.deliver(attempt, at);
    }

    /// Reports that the client of a connection stops waiting: on one of its streams, or on all of them.
    pub fn give_up(&mut self, node: u8, connection: u64, stream: Option<u64>, at: u64) {
        self.attempts.give_up(node, connection, stream, at);
    }

    /// Reports that a node will not respond any more: on one connection, or on all of them.
    pub fn abandon(&mut self, node: u8, connection: Option<u64>, at: u64) {
        self.attempts.abandon(node, connection, at);
    }

    /// Writes the remaining attempts of a run that ends at `at`.
    ///
    /// # Errors
    /// The output cannot be written.
    pub fn finish(mut self, at: u64) -> Result<ExportSummary, ExportError> {
        for attempt in self.attempts.into_remaining() {
            self.writer.write(&attempt, at).map_err(ExportError::Write)?;
        }
        self.writer.finish().map_err(ExportError::Write)
    }
}

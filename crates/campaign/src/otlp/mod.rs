//! Exports the requests of a run as traces of OpenTelemetry (`docs/simulating/traces.md`).
//!
//! A trace is one attempt of a client, as the model of the run follows it. `spans` converts an attempt when it ends, and
//! `lines` encodes its spans. Times are nanoseconds since 1970.

mod lines;
mod spans;
#[cfg(test)]
mod tests;

pub use crate::model::requests::{LabelPolicy, MAX_UNMASKED_TEXT};
pub use seedfast_sim::otlp::ExportDecoder;
pub use spans::{ExportSummary, ExportedRun};

use crate::model::requests::{AmbiguousResponse, RequestTracker};
use crate::model::{Descriptions, ModelEvent};
use spans::SpanWriter;
use std::io::{self, Write};
use std::rc::Rc;

/// Why an export has ended early.
#[derive(Debug)]
pub enum ExportError {
    /// The output cannot be written.
    Write(io::Error),
    /// A response of this node has no sequence number, and several requests wait on its connection.
    AmbiguousResponse(u8),
}

/// Converts the events of a seed or of recordings to OTLP's JSON lines.
pub struct TraceExporter {
    pub(crate) requests: RequestTracker,
    writer: SpanWriter,
    /// The latest time of any event. Those of recordings are not in the order of time.
    end: u64,
}

impl TraceExporter {
    /// Begins the export of a run.
    pub fn new(run: ExportedRun, decoder: Option<Rc<dyn ExportDecoder>>, out: Box<dyn Write>) -> Self {
        let requests = RequestTracker::new(run.policy.clone(), decoder);
        TraceExporter { requests, writer: SpanWriter::new(run, out), end: 0 }
    }

    /// Adds the next event in causal order.
    ///
    /// # Errors
    /// It is a response that may belong to several requests, or the attempts that have ended cannot be written.
    pub fn add(&mut self, event: &ModelEvent<'_>, words: &Descriptions) -> Result<(), ExportError> {
        let added = self.requests.add(event, words);
        let ended = added.map_err(|AmbiguousResponse(node)| ExportError::AmbiguousResponse(node))?;
        self.end = self.end.max(self.requests.now);
        for attempt in ended {
            self.writer.write(&attempt, self.requests.now).map_err(ExportError::Write)?;
        }
        Ok(())
    }

    /// Writes the remaining attempts.
    ///
    /// # Errors
    /// The output cannot be written.
    pub fn finish(mut self) -> Result<ExportSummary, ExportError> {
        for attempt in self.requests.finish() {
            self.writer.write(&attempt, self.end).map_err(ExportError::Write)?;
        }
        self.writer.finish().map_err(ExportError::Write)
    }
}

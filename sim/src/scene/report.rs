//! The details that a scene adds to reports and exports. None of them changes what the processes do.

use crate::costs::NodeTraffic;
use crate::failure::{FailureRecord, RejectedRequest};
use crate::otlp::ExportDecoder;
use seedfast_boundary::ObservationKind;
use std::rc::Rc;

/// Explains a run to its readers. [`Scene::report`](super::Scene::report) returns it.
pub trait SceneReport {
    /// Reports what the nodes have sent and synced, right before [`Scene::finish`](super::Scene::finish).
    fn traffic_counted(&mut self, _traffic: NodeTraffic) {}

    /// Returns the record of the first violation that the scene has reported, and those of what it found with it.
    fn take_failures(&mut self) -> Vec<FailureRecord> {
        Vec::new()
    }

    /// Returns the first request whose response was rejected, if the records of failures name no operations.
    fn rejected_request(&self) -> Option<RejectedRequest> {
        None
    }

    /// Returns lines for the report of any failure, including a panic. Each begins with a line break.
    fn failure_context(&self) -> String {
        String::new()
    }

    /// Returns why the run that has ended has no verdict, such as the loss of a program that the scene needs.
    fn refusal(&self) -> Option<String> {
        None
    }

    /// Describes an observation that is a step of the algorithm, for timelines and printed traces. It is called on a
    /// scene that has not run.
    fn describe_step(&self, _kind: ObservationKind, _bytes: &[u8]) -> Option<String> {
        None
    }

    /// Returns what pairs the responses of this run with their requests. It is called on a scene that has not run.
    #[doc(hidden)]
    fn export_decoder(&self) -> Option<Rc<dyn ExportDecoder>> {
        None
    }

    /// Makes the scene collect its protocol trace.
    fn collect_events(&mut self) {}

    /// The protocol trace, one JSON object per line. Collected only if [`collect_events`](Self::collect_events) was
    /// called before the run.
    fn events(&self) -> String {
        String::new()
    }
}

//! The record of a request, from which reports describe it.

use crate::client::CallError;
use seedfast_boundary::NodeId;
use seedfast_harness::OperationWording;
use seedfast_typed::TypedService;
use std::rc::Rc;

/// A request with what has become of it.
pub(super) struct IssuedRequest<S: TypedService> {
    pub(super) client: usize,
    /// Its number in the history, if it is part of it.
    pub(super) operation: Option<u32>,
    pub(super) request: Rc<S::Request>,
    /// The sequence numbers of the attempts that may have been executed.
    pub(super) sequences: Vec<u64>,
    /// The server of the latest attempt, and its response.
    pub(super) server: NodeId,
    pub(super) response: Option<S::Response>,
    /// Why the real client has returned no response.
    pub(super) error: Option<CallError>,
}

impl<S: TypedService> IssuedRequest<S> {
    pub(super) fn wording(&self) -> OperationWording {
        let call = match (&self.response, &self.error) {
            (Some(response), _) => format!("{:?} -> {response:?}", self.request),
            (None, Some(error)) => format!("{:?} -> {error}", self.request),
            (None, None) => format!("{:?} -> no response", self.request),
        };
        OperationWording { call, client: format!("c{} at {}", self.client, self.server) }
    }

    pub(super) fn describe(&self) -> String {
        let OperationWording { call, client } = self.wording();
        format!("{call} ({client})")
    }
}

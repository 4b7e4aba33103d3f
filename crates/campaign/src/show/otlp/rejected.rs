//! Finds the attempts of the operations that a judge has rejected.

use super::masking::mask_value;
use crate::base::text::clipped;
use seedfast_sim::otlp::RequestKey;
use seedfast_sim::{NamedOperation, Nanos, Outcome, RejectedRequest, Violation};

/// Maximum number of characters of a reason.
const MAX_REASON: usize = 1000;

struct RejectedOperation {
    operation: NamedOperation,
    reason: String,
    /// The description of its request, from its first attempt on.
    request: Option<Option<String>>,
}

pub(super) struct RejectedOperations {
    operations: Vec<RejectedOperation>,
    /// What the judges of the store name instead.
    request: Option<RejectedRequest>,
    /// The endpoint of the first client.
    nodes: u8,
}

fn reason_of(violation: &Violation) -> String {
    clipped(&mask_value(&format!("{}: {}", violation.invariant, violation.what)), MAX_REASON)
}

impl RejectedOperations {
    pub(super) fn of(outcome: &Outcome, nodes: u8) -> Self {
        let operations = outcome.failures.iter().flat_map(|failure| {
            let reason = reason_of(&failure.violation());
            let named = failure.operations.iter().cloned();
            named.map(move |operation| RejectedOperation { operation, reason: reason.clone(), request: None })
        });
        let request = outcome.rejected.clone();
        RejectedOperations { operations: operations.collect(), request, nodes }
    }

    /// Returns why the operation is rejected for which a client sends a request at true time `at`, if it is.
    pub(super) fn reason(
        &mut self,
        client: u8,
        key: RequestKey,
        at: Nanos,
        request: &Option<String>,
    ) -> Option<String> {
        if let Some(rejected) = &self.request {
            return (rejected.client == client && rejected.key == key)
                .then(|| reason_of(&rejected.violation));
        }
        self.operations.iter_mut().find_map(|rejected| {
            let NamedOperation { node, invoked, completed } = rejected.operation;
            // The next operation may begin at the moment of the completion.
            let is_open = at == invoked || (at > invoked && completed.is_none_or(|completed| at < completed));
            let is_attempt = node == self.nodes + client
                && is_open
                && rejected.request.get_or_insert_with(|| request.clone()) == request;
            is_attempt.then(|| rejected.reason.clone())
        })
    }
}

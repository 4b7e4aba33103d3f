//! Every attempt to send a request and its outcome, for the oracles that judge service.

use crate::history::{Cause, OperationIndex};
use seedfast_core::client::Status;
use seedfast_core::{Instant, NodeId};

/// The outcome of one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttemptOutcome {
    /// No response has arrived so far.
    Waiting,
    /// The node responded with this status.
    Answered(Status),
    /// The connection broke, or the client closed it.
    Closed,
}

/// One request as it was sent to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The client that sent it.
    pub client: u8,
    /// The node that it was sent to.
    pub node: NodeId,
    /// The time at which it was sent.
    pub asked: Instant,
    /// The operation of the history that it belongs to; `None` for a request to open a session.
    pub operation: Option<OperationIndex>,
    /// The time at which its outcome was known.
    pub ended: Option<Instant>,
    /// Its outcome.
    pub outcome: AttemptOutcome,
}

/// All attempts of a run, in the order in which they were sent.
#[derive(Clone, Debug, Default)]
pub struct Attempts {
    all: Vec<Attempt>,
    /// Indices of the attempts without an outcome.
    waiting: Vec<usize>,
}

impl Attempts {
    /// Returns the attempts.
    pub fn all(&self) -> &[Attempt] {
        &self.all
    }

    pub(super) fn sent(
        &mut self,
        client: u64,
        node: NodeId,
        asked: Instant,
        operation: Option<OperationIndex>,
    ) {
        let client = client as u8;
        self.waiting.push(self.all.len());
        self.all.push(Attempt {
            client,
            node,
            asked,
            operation,
            ended: None,
            outcome: AttemptOutcome::Waiting,
        });
    }

    /// Records a response of `node`. It ends the newest attempt for that operation at that node which has no response
    /// yet.
    pub(super) fn answered(
        &mut self,
        client: u64,
        node: NodeId,
        at: Instant,
        operation: Option<OperationIndex>,
        status: Status,
    ) {
        let asked = self.waiting.iter().rposition(|attempt| {
            let attempt = &self.all[*attempt];
            u64::from(attempt.client) == client && attempt.node == node && attempt.operation == operation
        });
        if let Some(asked) = asked {
            let attempt = &mut self.all[self.waiting.remove(asked)];
            (attempt.ended, attempt.outcome) = (Some(at), AttemptOutcome::Answered(status));
        }
    }

    /// Records that the connection of `client` to `node` is closed.
    pub(super) fn closed(&mut self, client: u64, node: NodeId, at: Instant) {
        self.waiting.retain(|attempt| {
            let attempt = &mut self.all[*attempt];
            let carried = u64::from(attempt.client) == client && attempt.node == node;
            if carried {
                (attempt.ended, attempt.outcome) = (Some(at), AttemptOutcome::Closed);
            }
            !carried
        });
    }
}

/// Returns why a response with this status ends an operation without a reply of the store.
pub(super) fn cause_of(status: Status) -> Option<Cause> {
    match status {
        Status::Done => None,
        Status::NotLeader => Some(Cause::NotLeader),
        Status::Overloaded => Some(Cause::Overloaded),
        Status::SessionUnknown => Some(Cause::SessionUnknown),
        Status::Stale => Some(Cause::ReplyGone),
        Status::Malformed => Some(Cause::TooLong),
        Status::Unsupported => Some(Cause::TooNew),
        Status::InDoubt => Some(Cause::LeadershipLost),
    }
}

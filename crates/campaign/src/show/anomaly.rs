//! Finds the messages of the operations that a failure names. A history is judged long after they have ended.

use super::messages::Class;
use super::picture::Picture;
use seedfast_sim::{NamedOperation, Nanos, Outcome};

pub(super) fn operations(outcome: &Outcome) -> &[NamedOperation] {
    outcome.failures.first().map_or(&[], |failure| &failure.operations)
}

/// Returns the time of the last invocation or completion among those operations.
pub(crate) fn end(outcome: &Outcome) -> Option<Nanos> {
    operations(outcome).iter().map(|operation| operation.completed.unwrap_or(operation.invoked)).max()
}

/// Returns the records that sent the last attempt of an operation and its response, or else its first attempt.
pub(super) fn sending_records(picture: &Picture, operation: &NamedOperation) -> [Option<u32>; 2] {
    let at = |record: u32| picture.records[record as usize].at;
    let response = picture.messages.iter().find(|message| {
        message.kind == Class::Response
            && message.to == operation.node
            && message.received[0].is_some_and(|record| Some(at(record)) == operation.completed)
    });
    let mut attempts = picture.messages.iter().filter(|message| {
        message.kind == Class::Request
            && message.from == operation.node
            && at(message.sent) >= operation.invoked
    });
    let request = match response {
        Some(response) => {
            attempts.rfind(|request| request.to == response.from && request.sent < response.sent)
        }
        None => attempts.find(|request| at(request.sent) == operation.invoked),
    };
    [request, response].map(|message| Some(message?.sent))
}

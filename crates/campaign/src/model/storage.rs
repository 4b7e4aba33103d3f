//! The operations of a node that a later turn completes.

use super::Descriptions;
use super::requests::{SpanLabel, TurnOutput};
use crate::base::text::count;
use seedfast_boundary::OperationId;
use std::cell::Cell;

/// What an operation does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperationKind {
    Read,
    /// A chain of steps that ends with a write.
    Write,
    /// A chain that ends with a sync.
    Sync,
    /// A one-sided write, or a change of the permission for those.
    Remote,
}

/// What a device has done with a step of an operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteProgress {
    Visible,
    Durable,
    /// It was in flight when its process crashed.
    Lost,
}

/// An operation of a node.
pub(crate) struct StorageOperation {
    /// A log may use one id for all of its operations, so an id stands for the latest of them.
    pub(crate) id: OperationId,
    pub(crate) kind: OperationKind,
    /// The indices of the event that submitted it, and of the turn of that event.
    pub(crate) submitted: u64,
    pub(super) turn: u64,
    /// It is 0 for a remote operation.
    pub(crate) device: u8,
    /// Whether its completion means that all of its writes are durable.
    pub(crate) is_durable: bool,
    /// The offset and the length of each of its writes.
    pub(crate) writes: Vec<(u64, usize)>,
    /// What its completion is to requests, if those are followed.
    pub(super) trigger: Cell<Option<(TurnOutput, SpanLabel)>>,
}

impl StorageOperation {
    /// Returns the process's description of it.
    pub(crate) fn description<'a>(&self, words: &'a Descriptions) -> Option<&'a str> {
        words.of_write(self.turn, self.id)
    }

    /// Returns the records that it writes, or else their size and place.
    pub(crate) fn contents(&self, words: &Descriptions) -> String {
        let bytes = self.writes.iter().map(|(_, length)| *length as u64).sum();
        match (self.description(words), self.writes.first()) {
            (Some(description), _) => description.to_owned(),
            (None, Some((offset, _))) => format!("{} at {offset}", count(bytes, "byte")),
            (None, None) => format!("device {}", self.device),
        }
    }
}

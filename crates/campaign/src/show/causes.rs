//! The edges between records that depend on each other: Lamport's happens-before relation, and additional edges where
//! storage carries data from one incarnation to the next.

use super::messages::ShownMessage;
use seedfast_boundary::OperationId;
use seedfast_sim::trace::{Actor, Event, EventKind, TurnCause};
use std::collections::HashMap;

/// The reason why a record had to come before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EdgeKind {
    /// The same process, in the same incarnation, took one step after the other.
    Order = 0,
    /// A message was sent before it arrived.
    Message = 1,
    /// An operation was submitted before the device executed it, and completed after that.
    Storage = 2,
    /// An incarnation began after the previous one ended, with what the devices had kept.
    Restart = 3,
    /// A fault struck the node.
    Fault = 4,
    /// A client's connection was closed because its node crashed.
    Connection = 5,
    /// A judge evaluated the record.
    Judge = 6,
}

/// One edge: the record `to` depends on the record `from`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Edge {
    pub(crate) to: u32,
    pub(crate) from: u32,
    pub(crate) why: EdgeKind,
}

/// Collects edges while records are processed in order.
#[derive(Default)]
pub(crate) struct Causes {
    edges: Vec<Edge>,
    /// The last record of each process or client, by lane.
    last: HashMap<u8, u32>,
    /// The records of the crash and of the disk images from which the next incarnation of a node starts.
    ended: HashMap<u8, Vec<u32>>,
    /// The records that an operation's completion depends on: its submission, then what the device did.
    operations: HashMap<(u8, OperationId), StorageOperation>,
    /// The last record that changed the contents of a device.
    contents: HashMap<(u8, u8), u32>,
    /// The last fault that struck each node.
    struck: HashMap<u8, u32>,
    /// The node of each connection.
    connections: HashMap<u64, u8>,
    /// The last crash of each node.
    crashes: HashMap<u8, u32>,
}

struct StorageOperation {
    submitted: u32,
    device: u8,
    is_read: bool,
    last: u32,
}

impl Causes {
    /// Processes a record. `lane` is the record's own, `message` the one that it refers to, and `broke` the record
    /// after which the run was judged broken, if this record is that verdict.
    pub(crate) fn add_event(
        &mut self,
        record: u32,
        lane: u8,
        event: &Event<'_>,
        message: Option<&ShownMessage>,
        broke: Option<u32>,
    ) {
        let mut edge = |from: u32, why| {
            if from < record {
                self.edges.push(Edge { to: record, from, why });
            }
        };
        // What a device does is not a step of the process: the process observes it when the operation completes, or in
        // its next incarnation.
        match &event.what {
            EventKind::Landed { device, op, .. }
            | EventKind::Durable { device, op, .. }
            | EventKind::Vanished { device, op, .. } => {
                if let Some(operation) = self.operations.get_mut(&(lane, *op)) {
                    edge(operation.submitted, EdgeKind::Storage);
                    if matches!(event.what, EventKind::Durable { .. })
                        && operation.last != operation.submitted
                    {
                        edge(operation.last, EdgeKind::Storage);
                    }
                    operation.last = record;
                }
                if let EventKind::Vanished { .. } = event.what {
                    // The next incarnation starts without this write.
                    self.ended.entry(lane).or_default().push(record);
                } else {
                    self.contents.insert((lane, *device), record);
                }
                return;
            }
            EventKind::Image { device, writes } => {
                if let Some(crash) = self.crashes.get(&lane) {
                    edge(*crash, EdgeKind::Restart);
                }
                let mut operations: Vec<_> = writes.iter().map(|write| write.op).collect();
                operations.dedup();
                for op in operations {
                    if let Some(operation) = self.operations.get(&(lane, op)) {
                        edge(operation.last, EdgeKind::Storage);
                    }
                }
                self.contents.insert((lane, *device), record);
                self.ended.entry(lane).or_default().push(record);
                return;
            }
            EventKind::Stopped { .. } => {
                if let Some(message) = message {
                    edge(message.sent, EdgeKind::Message);
                }
                return;
            }
            EventKind::Fault { target, .. } => {
                if let Some(node) = target {
                    self.struck.insert(*node, record);
                }
                return;
            }
            EventKind::Verdict { .. } => {
                if let Some(broke) = broke {
                    edge(broke, EdgeKind::Judge);
                }
                return;
            }
            _ if event.who == Actor::World => return,
            _ => {}
        }
        let begins = matches!(event.what, EventKind::Turn { reason: TurnCause::Start { .. }, .. });
        if begins {
            self.ended
                .remove(&lane)
                .unwrap_or_default()
                .into_iter()
                .for_each(|end| edge(end, EdgeKind::Restart));
        } else if let Some(last) = self.last.get(&lane) {
            edge(*last, EdgeKind::Order);
        }
        self.last.insert(lane, record);
        if let (Some(message), true) = (message, is_arrival(&event.what)) {
            edge(message.sent, EdgeKind::Message);
        }
        match &event.what {
            EventKind::Submit { op, device, .. } | EventKind::Read { op, device, .. } => {
                let is_read = matches!(event.what, EventKind::Read { .. });
                let operation =
                    StorageOperation { submitted: record, device: *device, is_read, last: record };
                self.operations.insert((lane, *op), operation);
            }
            EventKind::Turn { reason: TurnCause::Completed { op, .. }, .. } => {
                if let Some(operation) = self.operations.get(&(lane, *op)) {
                    edge(operation.last, EdgeKind::Storage);
                    let seen = self.contents.get(&(lane, operation.device)).filter(|_| operation.is_read);
                    if let Some(contents) = seen.filter(|contents| **contents != operation.last) {
                        edge(*contents, EdgeKind::Storage);
                    }
                }
            }
            EventKind::Down { .. } => {
                if let Some(fault) = self.struck.get(&lane) {
                    edge(*fault, EdgeKind::Fault);
                }
                self.crashes.insert(lane, record);
                self.ended.entry(lane).or_default().push(record);
            }
            EventKind::ClientRequest { connection, sent, .. } => {
                self.connections.insert(*connection, sent.to);
            }
            EventKind::ClientClosed { connection } => {
                let crash = self.connections.get(connection).and_then(|node| self.crashes.get(node));
                if let Some(crash) = crash {
                    edge(*crash, EdgeKind::Connection);
                }
            }
            _ => {}
        }
    }

    /// Returns all edges, ordered by the record that they lead to.
    pub(crate) fn into_edges(self) -> Vec<Edge> {
        self.edges
    }
}

/// Whether a message arrives in this record.
pub(crate) fn is_arrival(what: &EventKind<'_>) -> bool {
    matches!(
        what,
        EventKind::Turn {
            reason: TurnCause::Receive { .. } | TurnCause::Request { .. } | TurnCause::Closed { .. },
            ..
        } | EventKind::ClientResponse { .. }
    )
}

//! The edges between records that depend on each other: Lamport's happens-before relation, and additional edges where
//! storage carries data from one incarnation to the next.

use super::picture::Picture;
use crate::model::{
    MessageKind, ModelEvent, OperationKind, RunFact, StorageOperation, TurnInput, WriteProgress,
};
use seedfast_sim::trace::Actor;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;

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
    /// The last record in which a device has worked on an operation, by the record that submitted it.
    progress: HashMap<u32, u32>,
    /// The last record that changed the contents of a device.
    contents: HashMap<(u8, u8), u32>,
    /// The last fault that struck each node.
    struck: HashMap<u8, u32>,
    /// The last crash of each node.
    crashes: HashMap<u8, u32>,
}

impl Causes {
    /// Processes the next record of `picture`, which has `lane`. `connections` are those that the picture shows.
    pub(crate) fn add_event(
        &mut self,
        lane: u8,
        event: &ModelEvent<'_>,
        picture: &Picture,
        connections: &HashSet<u64>,
    ) {
        let record = picture.number_of(event.index);
        let mut edge = |from: Option<u32>, why| {
            self.edges.extend(from.filter(|from| *from < record).map(|from| Edge { to: record, from, why }));
        };
        let shown = |event| Some(picture.record_of(event)? as u32);
        let submitted = |operation: &Option<Rc<StorageOperation>>| {
            shown(operation.as_ref().filter(|operation| operation.kind != OperationKind::Remote)?.submitted)
        };
        let latest = |submitted: Option<u32>| self.progress.get(&submitted?).copied().or(submitted);
        let message = event.fact.arriving_message();
        let sent = message.and_then(|message| shown(message.sent));
        // What a device does is not a step of the process: the process observes it when the operation completes, or in
        // its next incarnation.
        match &event.fact {
            RunFact::Progress { device, operation, stage } => {
                if let Some(submitted) = submitted(operation) {
                    edge(Some(submitted), EdgeKind::Storage);
                    let previous = self.progress.insert(submitted, record);
                    edge(previous.filter(|_| *stage == WriteProgress::Durable), EdgeKind::Storage);
                }
                if *stage == WriteProgress::Lost {
                    // The next incarnation starts without this write.
                    self.ended.entry(lane).or_default().push(record);
                } else {
                    self.contents.insert((lane, *device), record);
                }
                return;
            }
            RunFact::Image { device, operations, .. } => {
                edge(self.crashes.get(&lane).copied(), EdgeKind::Restart);
                let mut operations: Vec<_> = operations.iter().map(submitted).collect();
                operations.dedup();
                operations.into_iter().for_each(|submitted| edge(latest(submitted), EdgeKind::Storage));
                self.contents.insert((lane, *device), record);
                self.ended.entry(lane).or_default().push(record);
                return;
            }
            RunFact::Intercept(_) => return edge(sent, EdgeKind::Message),
            RunFact::Fault { target } => return self.struck.extend(target.map(|node| (node, record))),
            RunFact::Verdict => return edge(picture.broke, EdgeKind::Judge),
            _ if event.who == Actor::World => return,
            _ => {}
        }
        let previous = self.last.insert(lane, record);
        if let (Actor::Node(_), RunFact::Turn { input: TurnInput::Start(_), .. }) = (event.who, &event.fact) {
            self.ended.remove(&lane).into_iter().flatten().for_each(|end| edge(Some(end), EdgeKind::Restart));
        } else {
            edge(previous, EdgeKind::Order);
        }
        match &event.fact {
            RunFact::Turn { input: TurnInput::Message(delivery), .. }
                if !matches!(delivery.kind, MessageKind::Close { .. }) =>
            {
                edge(sent, EdgeKind::Message);
            }
            RunFact::Turn { input: TurnInput::Completion { operation, .. }, .. } => {
                let Some(last) = latest(submitted(operation)) else { return };
                edge(Some(last), EdgeKind::Storage);
                let read = operation.as_ref().filter(|operation| operation.kind == OperationKind::Read);
                let seen = read.and_then(|read| self.contents.get(&(lane, read.device)));
                edge(seen.copied().filter(|contents| *contents != last), EdgeKind::Storage);
            }
            RunFact::Turn { input: TurnInput::BrokenConnection(connection, Some(ends)), .. }
                if connections.contains(connection) =>
            {
                edge(self.crashes.get(&ends.node).copied(), EdgeKind::Connection);
            }
            RunFact::Stop { .. } => {
                edge(self.struck.get(&lane).copied(), EdgeKind::Fault);
                self.crashes.insert(lane, record);
                self.ended.entry(lane).or_default().push(record);
            }
            _ => {}
        }
    }

    /// Returns all edges, ordered by the record that they lead to.
    pub(crate) fn into_edges(self) -> Vec<Edge> {
        self.edges
    }
}

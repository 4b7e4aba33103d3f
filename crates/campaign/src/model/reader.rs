//! Converts the records of a run to the events of its model. No other place pairs a send with its arrivals, or an
//! operation with its completion.

use super::messages::{KeptMessage, MessageTable};
use super::{
    ConnectionParties, MessageDelivery, MessageKind, ModelEvent, OperationKind, RunFact, RunMessage,
    StorageOperation, TurnInput, WriteProgress,
};
use seedfast_boundary::{ObservationKind, OperationId};
use seedfast_sim::otlp::RequestKey;
use seedfast_sim::trace::{Actor, Event, EventKind, SendOutcome, TraceReader, TracedStep, TurnCause};
use seedfast_sim::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::rc::Rc;

/// Number of the latest messages of a trace that are all kept.
const RECENT_MESSAGES: u64 = 1024;
/// The same for recordings, in which no first pass finds the late ones. Their bytes are not kept.
pub const RECORDED_MESSAGES: u64 = 1 << 16;

/// Returns the records of a trace, as far as they can be decoded.
pub(crate) fn records(trace: &[u8]) -> impl Iterator<Item = Event<'_>> + Clone {
    TraceReader::new(trace).into_iter().flatten().map_while(Result::ok)
}

/// Returns the events of a trace.
pub(crate) fn read(trace: &[u8]) -> impl Iterator<Item = ModelEvent<'_>> {
    read_records(records(trace))
}

/// Returns the events of a part of a trace.
pub(crate) fn read_records<'a>(
    records: impl Iterator<Item = Event<'a>> + Clone,
) -> impl Iterator<Item = ModelEvent<'a>> {
    let mut late = LateReferences::default();
    records.clone().for_each(|record| late.add(&record));
    let mut reader = RunReader::new(late);
    records.map(move |record| reader.read(record, None))
}

/// Returns the events with these indices. It reads back only as far as their messages were sent, because reading all of
/// a long run would take longer than the run.
pub(crate) fn read_excerpt(
    trace: &[u8],
    indices: RangeInclusive<u64>,
) -> impl Iterator<Item = ModelEvent<'_>> {
    let (first, last) = indices.into_inner();
    let earlier = records(trace).take_while(move |record| record.index <= last);
    let wanted = earlier.clone().filter(|record| record.index >= first);
    let oldest = wanted.filter_map(|record| named_message(&record.what)).min().unwrap_or(u64::MAX);
    let needed =
        earlier.skip_while(move |record| record.index < first && last_sent(&record.what) < Some(oldest));
    read_records(needed).filter(move |event| event.index >= first)
}

/// Returns the id of the last message that a record sends.
fn last_sent(what: &EventKind<'_>) -> Option<u64> {
    match what {
        EventKind::Send { messages, .. } => Some(messages.last()?.message),
        EventKind::ClientRequest { sent, .. }
        | EventKind::Respond { sent, .. }
        | EventKind::ClientClose { sent, .. } => Some(sent.message),
        _ => None,
    }
}

/// Returns the id of the message that a record receives or intercepts.
fn named_message(what: &EventKind<'_>) -> Option<u64> {
    match *what {
        EventKind::Turn {
            reason: TurnCause::Receive { message, .. } | TurnCause::Request { message, .. },
            ..
        }
        | EventKind::ClientResponse { message, .. }
        // The news of a broken connection is no message, and has the id 0.
        | EventKind::Stopped { message: message @ 1.., .. } => Some(message),
        _ => None,
    }
}

/// What a reader has to keep for longer than usual, as a first pass over the records finds it. A fault can repeat a
/// message at any time, and a power loss can undo a write long after its completion.
#[derive(Default)]
pub(super) struct LateReferences {
    newest: u64,
    /// The index of the last event of each message that is no longer recent then.
    messages: BTreeMap<u64, u64>,
    open: BTreeSet<(Actor, OperationId)>,
    /// The operations that an event names after their completion.
    operations: BTreeSet<(Actor, OperationId)>,
}

impl LateReferences {
    pub(super) fn add(&mut self, record: &Event<'_>) {
        match record.what {
            EventKind::Submit { op, .. } | EventKind::Read { op, .. } | EventKind::Remote { op, .. } => {
                self.open.insert((record.who, op));
            }
            EventKind::Turn { reason: TurnCause::Completed { op, .. }, .. } => {
                self.add_operation((record.who, op));
                self.open.remove(&(record.who, op));
            }
            EventKind::Landed { op, .. } | EventKind::Durable { op, .. } | EventKind::Vanished { op, .. } => {
                self.add_operation((record.who, op));
            }
            EventKind::Image { ref writes, .. } => {
                writes.iter().for_each(|write| self.add_operation((record.who, write.op)));
            }
            ref what if let Some(id) = last_sent(what) => self.newest = id,
            ref what
                if let Some(id) = named_message(what)
                    && id + RECENT_MESSAGES <= self.newest =>
            {
                self.messages.insert(id, record.index);
            }
            _ => {}
        }
    }

    fn add_operation(&mut self, key: (Actor, OperationId)) {
        if !self.open.contains(&key) {
            self.operations.insert(key);
        }
    }
}

/// Reads the records of one run in their order.
pub struct RunReader {
    messages: MessageTable,
    keeps_bytes: bool,
    operations: BTreeMap<(Actor, OperationId), Rc<StorageOperation>>,
    late_operations: BTreeSet<(Actor, OperationId)>,
    connections: BTreeMap<u64, ConnectionParties>,
    /// The closes that have not arrived, by their connections. The record of such an arrival has no id.
    closes: BTreeMap<u64, Rc<RunMessage>>,
    /// The index of each node's latest turn.
    pub(super) turns: Vec<u64>,
}

impl RunReader {
    pub(super) fn new(late: LateReferences) -> Self {
        RunReader {
            messages: MessageTable::new(RECENT_MESSAGES, late.messages),
            keeps_bytes: true,
            operations: BTreeMap::new(),
            late_operations: late.operations,
            connections: BTreeMap::new(),
            closes: BTreeMap::new(),
            turns: Vec::new(),
        }
    }

    /// Returns a reader of records that are made from recordings.
    pub fn of_recordings() -> Self {
        let messages = MessageTable::new(RECORDED_MESSAGES, BTreeMap::new());
        RunReader { messages, keeps_bytes: false, ..Self::new(LateReferences::default()) }
    }

    /// Returns the event of the next record. `received` has the bytes of its message, if it is a recorded arrival.
    pub fn read<'a>(&mut self, record: Event<'a>, received: Option<&[u8]>) -> ModelEvent<'a> {
        let mut fact = self.fact(&record);
        if let (RunFact::Turn { input: TurnInput::Message(delivery), .. }, Some(bytes)) =
            (&mut fact, received)
        {
            delivery.bytes = Some(bytes.into());
        }
        let Event { index, who, incarnation, .. } = record;
        ModelEvent { index, at: record.at.as_nanos(), who, incarnation, fact, record }
    }

    fn fact<'a>(&mut self, record: &Event<'a>) -> RunFact<'a> {
        let client_turn = |input| RunFact::Turn { input, clocks: None };
        match record.what {
            EventKind::Turn { local, ref reason } => {
                if let Actor::Node(node) = record.who {
                    let node = usize::from(node);
                    if self.turns.len() <= node {
                        self.turns.resize(node + 1, 0);
                    }
                    self.turns[node] = record.index;
                }
                RunFact::Turn { input: self.input(record, reason), clocks: Some(local) }
            }
            EventKind::ClientStart { .. } => client_turn(TurnInput::Start(Vec::new())),
            EventKind::ClientTimer { id } => client_turn(TurnInput::Timer(id)),
            EventKind::ClientResponse { connection, message } => {
                let found = self.messages.find(message, record.index);
                client_turn(TurnInput::Message(deliver(record, MessageKind::Response { connection }, found)))
            }
            EventKind::ClientClosed { connection } => client_turn(TurnInput::BrokenConnection(
                connection,
                self.connections.get(&connection).copied(),
            )),
            EventKind::Send { kind, frame, ref messages, .. } => {
                self.send(record, MessageKind::Frame(kind), frame, messages)
            }
            EventKind::ClientRequest { connection, session, sequence, sent, bytes } => {
                let key = RequestKey { session, sequence };
                self.send(record, MessageKind::Request { connection, key }, bytes, &[sent])
            }
            EventKind::Respond { connection, sent, bytes } => {
                self.send(record, MessageKind::Response { connection }, bytes, &[sent])
            }
            EventKind::ClientClose { connection, sent } => {
                self.send(record, MessageKind::Close { connection }, &[], &[sent])
            }
            EventKind::Stopped { message, why } => {
                let message = self.messages.find(message, record.index).map(|(message, _)| message);
                RunFact::Intercept(message.inspect(|message| message.intercept(record.index, why)))
            }
            EventKind::Submit { op, .. } | EventKind::Read { op, .. } | EventKind::Remote { op, .. } => {
                RunFact::Submit(self.submit(record, op))
            }
            EventKind::Landed { device, op, .. } => self.progress(record, device, op, WriteProgress::Visible),
            EventKind::Durable { device, op, .. } => {
                self.progress(record, device, op, WriteProgress::Durable)
            }
            EventKind::Vanished { device, op, .. } => self.progress(record, device, op, WriteProgress::Lost),
            EventKind::Image { device, ref writes } => {
                let operations =
                    writes.iter().map(|write| self.operations.get(&(record.who, write.op)).cloned());
                RunFact::Image { device, writes: writes.clone(), operations: operations.collect() }
            }
            EventKind::SetTimer { id, due } | EventKind::ClientSetTimer { id, due } => {
                RunFact::SetTimer { id, due }
            }
            EventKind::Observe { kind, bytes } => RunFact::Observe { kind: ObservationKind(kind), bytes },
            EventKind::Peer { .. } => RunFact::SetAddress,
            EventKind::Halt { .. } => RunFact::Halt,
            EventKind::Placed { .. } => RunFact::RemoteWrite,
            EventKind::Down { power, .. } => RunFact::Stop { loses_power: power },
            EventKind::Fault { target, .. } => RunFact::Fault { target },
            EventKind::SlowTurnEnded | EventKind::FaultEnded { .. } => RunFact::DelayedEnd,
            EventKind::Verdict { .. } => RunFact::Verdict,
        }
    }

    fn input(&mut self, record: &Event<'_>, cause: &TurnCause<'_>) -> TurnInput {
        match *cause {
            TurnCause::Receive { message, kind, .. } => {
                let found = self.messages.find(message, record.index);
                TurnInput::Message(deliver(record, MessageKind::Frame(kind), found))
            }
            TurnCause::Request { message, connection, session, sequence } => {
                let kind = MessageKind::Request { connection, key: RequestKey { session, sequence } };
                TurnInput::Message(deliver(record, kind, self.messages.find(message, record.index)))
            }
            TurnCause::Closed { connection } => {
                let found = self.closes.remove(&connection).map(|close| (close, None));
                TurnInput::Message(deliver(record, MessageKind::Close { connection }, found))
            }
            TurnCause::Completed { op, result, .. } => {
                let key = (record.who, op);
                let operation = if self.late_operations.contains(&key) {
                    self.operations.get(&key).cloned()
                } else {
                    self.operations.remove(&key)
                };
                let has_data = result == "data";
                let failure = (!has_data && result != "done").then_some(result);
                TurnInput::Completion { operation, failure, has_data }
            }
            TurnCause::Start { ref devices, .. } => TurnInput::Start(devices.clone()),
            TurnCause::Timer { id } => TurnInput::Timer(id),
            TurnCause::EndOfBurst => TurnInput::EndOfBurst,
            TurnCause::Control { connection, .. } => {
                TurnInput::Command(self.connections.get(&connection).copied())
            }
            TurnCause::Writable { .. } | TurnCause::QueueRelease { .. } => TurnInput::SendQueue,
            TurnCause::Landed { .. } => TurnInput::RemoteWrite,
        }
    }

    fn send<'a>(
        &mut self,
        record: &Event<'_>,
        kind: MessageKind,
        bytes: &'a [u8],
        outcomes: &[SendOutcome],
    ) -> RunFact<'a> {
        // A trace on disk is read in pieces, so the bytes cannot be borrowed until the arrival.
        let kept: Option<Rc<[u8]>> = self.keeps_bytes.then(|| bytes.into());
        let mut messages = Vec::with_capacity(outcomes.len());
        for &outcome in outcomes {
            let to = match kind {
                MessageKind::Response { connection } => {
                    self.connections.get(&connection).map_or(Actor::World, |ends| ends.client)
                }
                _ => Actor::Node(outcome.to),
            };
            let message = Rc::new(RunMessage {
                kind,
                from: record.who,
                to,
                sent: record.index,
                sent_at: record.at.as_nanos(),
                outcome,
                course: Default::default(),
                contents: Default::default(),
            });
            // A request to a node that does not exist has the connection 0.
            if let MessageKind::Request { connection: connection @ 1.., .. }
            | MessageKind::Close { connection } = kind
            {
                self.connections
                    .insert(connection, ConnectionParties { client: record.who, node: outcome.to });
            }
            if let MessageKind::Close { connection } = kind {
                self.closes.insert(connection, message.clone());
            }
            self.messages.insert((message.clone(), kept.clone()));
            messages.push(message);
        }
        RunFact::Send { kind, bytes, messages }
    }

    fn submit(&mut self, record: &Event<'_>, id: OperationId) -> Rc<StorageOperation> {
        let (kind, device, is_durable, steps) = match record.what {
            EventKind::Submit { device, durable, ref steps, .. } => {
                let syncs = durable || !matches!(steps.last(), Some(TracedStep::Write { .. }));
                (if syncs { OperationKind::Sync } else { OperationKind::Write }, device, durable, &steps[..])
            }
            EventKind::Read { device, .. } => (OperationKind::Read, device, false, &[][..]),
            _ => (OperationKind::Remote, 0, false, &[][..]),
        };
        let writes = steps.iter().filter_map(|step| match step {
            TracedStep::Write { at, bytes } => Some((*at, bytes.len())),
            _ => None,
        });
        let turn = if let Actor::Node(node) = record.who { self.turns.get(usize::from(node)) } else { None };
        let operation = Rc::new(StorageOperation {
            id,
            kind,
            submitted: record.index,
            turn: turn.copied().unwrap_or_default(),
            device,
            is_durable,
            writes: writes.collect(),
            trigger: Default::default(),
        });
        self.operations.insert((record.who, id), operation.clone());
        operation
    }

    fn progress(
        &self,
        record: &Event<'_>,
        device: u8,
        id: OperationId,
        stage: WriteProgress,
    ) -> RunFact<'static> {
        RunFact::Progress { device, operation: self.operations.get(&(record.who, id)).cloned(), stage }
    }
}

/// Adds the arrival in a record to its message.
fn deliver(record: &Event<'_>, kind: MessageKind, found: Option<KeptMessage>) -> MessageDelivery {
    let (from, is_damaged) = match record.what {
        EventKind::Turn { reason: TurnCause::Receive { from, changed, .. }, .. } => {
            (Actor::Node(from), changed.is_some())
        }
        _ => (found.as_ref().map_or(Actor::World, |(message, _)| message.from), false),
    };
    let Some((message, bytes)) = found else {
        return MessageDelivery { kind, from, message: None, bytes: None, is_damaged };
    };
    message.deliver(record.index, is_damaged);
    MessageDelivery { kind, from, message: Some(message), bytes, is_damaged }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::{Incarnation, Instant, Now, WallTime};
    use seedfast_sim::trace::ImageWrite;

    #[test]
    fn a_late_duplicate_and_a_completed_write_in_an_image_are_resolved() {
        let op = OperationId { incarnation: Incarnation(1), number: 1 };
        let turn =
            |reason| EventKind::Turn { local: Now { monotonic: Instant::ZERO, wall: WallTime(0) }, reason };
        let send = |message| {
            let sent = SendOutcome { message, to: 0, at: Some(Instant::ZERO), copy: None, fate: "" };
            EventKind::Send { kind: 0, group: 0, frame: b"vote", messages: vec![sent] }
        };
        let receive = turn(TurnCause::Receive { message: 1, from: 0, kind: 0, changed: None });
        let mut all = vec![
            send(1),
            receive.clone(),
            EventKind::Submit { op, device: 0, durable: false, steps: Vec::new() },
            turn(TurnCause::Completed { op, result: "done", data: None }),
        ];
        all.extend((2..3 * RECENT_MESSAGES).map(send));
        let write = ImageWrite { op, step: 0, at: 0, units: 1, survived: &[0] };
        all.extend([EventKind::Image { device: 0, writes: vec![write] }, receive]);
        let record = |(what, index)| Event {
            index,
            offset: 0,
            at: Instant::ZERO,
            who: Actor::Node(0),
            incarnation: 1,
            what,
        };
        let events: Vec<_> = read_records(all.into_iter().zip(1..).map(record)).collect();

        let [.., image, again] = &events[..] else { panic!("there are more events") };
        let RunFact::Image { operations, .. } = &image.fact else { panic!("it is an image") };
        assert_eq!(operations[0].as_ref().map(|operation| operation.submitted), Some(3));
        let RunFact::Turn { input: TurnInput::Message(delivery), .. } = &again.fact else {
            panic!("it is a turn")
        };
        assert_eq!(delivery.bytes.as_deref(), Some(&b"vote"[..]));
        let message = delivery.message.as_ref().expect("it was kept");
        assert_eq!(message.course.get().received, [Some(2), Some(again.index)]);
    }
}

//! Messages and their deliveries. Frames, requests, responses and the closes of connections are all messages.

use super::requests::MessageContents;
use seedfast_sim::otlp::RequestKey;
use seedfast_sim::trace::{Actor, SendOutcome};
use seedfast_sim::{BTreeMap, Nanos};
use std::cell::{Cell, OnceCell};
use std::rc::Rc;

/// The type of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MessageKind {
    /// A frame between nodes, with the kind that its sender gave.
    Frame(u8),
    Request {
        connection: u64,
        key: RequestKey,
    },
    Response {
        connection: u64,
    },
    /// The notification that a client has closed its connection.
    Close {
        connection: u64,
    },
}

/// The client and the node of a connection.
#[derive(Clone, Copy)]
pub(crate) struct ConnectionParties {
    pub(crate) client: Actor,
    pub(crate) node: u8,
}

/// A message to one receiver.
pub(crate) struct RunMessage {
    pub(crate) kind: MessageKind,
    pub(crate) from: Actor,
    /// It is the world for a response whose client is unknown.
    pub(crate) to: Actor,
    /// The index and the time of the event that sent it.
    pub(crate) sent: u64,
    pub(crate) sent_at: Nanos,
    /// Its id, and what the network did with it when it was sent.
    pub(crate) outcome: SendOutcome,
    pub(crate) course: Cell<MessageCourse>,
    /// What it carries on behalf of requests, if those are followed.
    pub(super) contents: OnceCell<MessageContents>,
}

/// What has become of a message, up to the event that was read last.
#[derive(Clone, Copy, Default)]
pub(crate) struct MessageCourse {
    /// The indices of the turns that received the message and its latest duplicate.
    pub(crate) received: [Option<u64>; 2],
    /// Whether those arrived with changed bytes.
    pub(crate) damaged: [bool; 2],
    /// The index of the last event that dropped or held it, and the reason.
    pub(crate) intercepted: Option<(u64, &'static str)>,
    /// The number of copies that have arrived or were dropped.
    ended: usize,
}

/// The arrival of a message.
pub(crate) struct MessageDelivery {
    pub(crate) kind: MessageKind,
    /// It is the world if the sender is unknown.
    pub(crate) from: Actor,
    pub(crate) message: Option<Rc<RunMessage>>,
    /// The bytes as they were sent. A recording has them even without the send.
    pub(crate) bytes: Option<Rc<[u8]>>,
    pub(crate) is_damaged: bool,
}

/// The reason with which a trace reports a message that a clogged link delivers later.
const HELD: &str = "clogged, held";

impl RunMessage {
    /// Whether a copy that left its sender has neither arrived nor been dropped.
    pub(crate) fn is_in_flight(&self) -> bool {
        self.course.get().ended
            < usize::from(self.outcome.at.is_some()) + usize::from(self.outcome.copy.is_some())
    }

    pub(super) fn deliver(&self, turn: u64, is_damaged: bool) {
        let mut course = self.course.get();
        let copy = usize::from(course.received[0].is_some());
        course.received[copy] = Some(turn);
        course.damaged[copy] = is_damaged;
        course.ended += 1;
        self.course.set(course);
    }

    pub(super) fn intercept(&self, event: u64, why: &'static str) {
        let course = self.course.get();
        let ended = course.ended + usize::from(why != HELD);
        self.course.set(MessageCourse { intercepted: Some((event, why)), ended, ..course });
    }
}

/// A message with its bytes, if they are kept.
pub(super) type KeptMessage = (Rc<RunMessage>, Option<Rc<[u8]>>);

/// The messages that may still arrive: the latest ones, and those that are known to be late.
pub(super) struct MessageTable {
    /// By their ids modulo the length. Ids are consecutive.
    recent: Vec<Option<KeptMessage>>,
    late: BTreeMap<u64, KeptMessage>,
    /// The index of the last event of each late message.
    last_events: BTreeMap<u64, u64>,
}

impl MessageTable {
    pub(super) fn new(recent: u64, last_events: BTreeMap<u64, u64>) -> Self {
        MessageTable { recent: vec![None; recent as usize], late: BTreeMap::new(), last_events }
    }

    fn slot(&self, id: u64) -> usize {
        (id % self.recent.len() as u64) as usize
    }

    pub(super) fn insert(&mut self, kept: KeptMessage) {
        let id = kept.0.outcome.message;
        if self.last_events.contains_key(&id) {
            self.late.insert(id, kept);
        } else {
            let slot = self.slot(id);
            self.recent[slot] = Some(kept);
        }
    }

    /// Returns the message that the event with this index names.
    pub(super) fn find(&mut self, id: u64, event: u64) -> Option<KeptMessage> {
        match &self.recent[self.slot(id)] {
            Some(kept) if kept.0.outcome.message == id => Some(kept.clone()),
            _ if self.last_events.get(&id) == Some(&event) => self.late.remove(&id),
            _ => self.late.get(&id).cloned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_message_that_will_arrive_again_outlasts_the_recent_ones() {
        let mut table = MessageTable::new(10, [(1, 70)].into_iter().collect());
        for id in 1..=30 {
            let message = RunMessage {
                kind: MessageKind::Frame(0),
                from: Actor::Node(0),
                to: Actor::Node(1),
                sent: id,
                sent_at: 0,
                outcome: SendOutcome { message: id, to: 1, at: None, copy: None, fate: "" },
                course: Cell::default(),
                contents: OnceCell::new(),
            };
            table.insert((Rc::new(message), None));
        }
        let mut find = |id, event| table.find(id, event).map(|(message, _)| message.sent);
        assert_eq!([1, 2, 30].map(|id| find(id, 60)), [Some(1), None, Some(30)]);
        assert_eq!([70, 80].map(|event| find(1, event)), [Some(1), None]);
    }
}

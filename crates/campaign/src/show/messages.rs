//! Messages from sender to receiver: each has an id that the records of its sending, arrival and interception contain.

use super::record::WORLD;
use crate::run::events::Descriptions;
use seedfast_boundary::LINK_CONTROL;
use seedfast_sim::trace::{Actor, Event, EventKind, SendOutcome, TurnCause};
use std::collections::HashMap;

/// A message and what became of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShownMessage {
    /// The message's id in the trace.
    pub(crate) id: u64,
    /// The sender's lane.
    pub(crate) from: u8,
    /// The receiver's lane.
    pub(crate) to: u8,
    /// The type of the message.
    pub(crate) kind: Class,
    /// The record that sent it.
    pub(crate) sent: u32,
    /// What the network did with the message when it was sent, in the words of the trace.
    pub(crate) fate: &'static str,
    /// When the message and its duplicate were to arrive, in nanoseconds.
    pub(crate) due: [Option<u64>; 2],
    /// The records in which the message and its duplicate arrived.
    pub(crate) received: [Option<u32>; 2],
    /// Whether the message and its duplicate arrived with changed bytes.
    pub(crate) damaged: [bool; 2],
    /// The record in which the message was stopped or held, and the reason.
    pub(crate) stopped: Option<(u32, &'static str)>,
    /// Its length in bytes.
    pub(crate) size: u32,
    /// The protocol's description of the message if there is one, otherwise the first bytes.
    pub(crate) words: String,
    /// Whether `words` is the value of a request or of a response.
    pub(crate) is_client_value: bool,
    /// The first and the last slot that the description contains.
    pub(crate) slots: Option<(u64, u64)>,
}

impl ShownMessage {
    /// Whether it only maintains an ordered link. A segment of a stream may have several frames.
    pub(super) fn is_link_control(&self) -> bool {
        self.words.split(", ").all(|frame| frame.starts_with(LINK_CONTROL))
    }
}

/// The type of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// A message between nodes, with the kind that its sender gave.
    Kind(u8),
    /// From a client.
    Request,
    /// To a client.
    Response,
    /// The notification that a client closed its connection.
    Close,
}

/// Collects messages while records are processed in order.
pub(crate) struct Messages<'a> {
    words: &'a Descriptions,
    nodes: u8,
    all: Vec<ShownMessage>,
    by_name: HashMap<u64, usize>,
    /// The client's lane and the close message of each connection.
    connections: HashMap<u64, (u8, Option<u64>)>,
}

/// Maximum number of bytes that are shown of a payload without a description.
const SHOWN: usize = 64;

impl<'a> Messages<'a> {
    pub(crate) fn new(words: &'a Descriptions, nodes: u8) -> Self {
        let (all, by_name, connections) = (Vec::new(), HashMap::new(), HashMap::new());
        Messages { words, nodes, all, by_name, connections }
    }

    /// Processes a record; `lane` is the record's own.
    pub(crate) fn add_event(&mut self, record: u32, lane: u8, event: &Event<'a>) {
        match &event.what {
            EventKind::Send { kind, frame, messages, .. } => {
                let words = self.words.of_frame(event.who, *kind, frame);
                let slots = words.as_deref().and_then(slots);
                let words = words.unwrap_or_else(|| raw(frame));
                for sent in messages {
                    let message = self.message(record, (lane, sent.to), Class::Kind(*kind), sent, frame);
                    self.insert(ShownMessage { words: words.clone(), slots, ..message });
                }
            }
            EventKind::Respond { connection, sent, bytes } => {
                let client = self.connections.get(connection).map_or(WORLD, |(client, _)| *client);
                let message = self.message(record, (lane, client), Class::Response, sent, bytes);
                self.insert_value(message, self.words.of_response(event.who, bytes), bytes);
            }
            EventKind::ClientRequest { connection, sent, bytes, .. } => {
                self.connections.insert(*connection, (lane, None));
                let message = self.message(record, (lane, sent.to), Class::Request, sent, bytes);
                self.insert_value(message, self.words.of_request(Actor::Node(sent.to), bytes), bytes);
            }
            EventKind::ClientClose { connection, sent } => {
                self.connections.insert(*connection, (lane, Some(sent.message)));
                let message = self.message(record, (lane, sent.to), Class::Close, sent, &[]);
                self.insert(message);
            }
            EventKind::Turn { reason: TurnCause::Receive { message, changed, .. }, .. } => {
                self.arrive(*message, record, changed.is_some());
            }
            EventKind::Turn { reason: TurnCause::Request { message, .. }, .. }
            | EventKind::ClientResponse { message, .. } => self.arrive(*message, record, false),
            EventKind::Turn { reason: TurnCause::Closed { connection }, .. } => {
                if let Some((_, Some(message))) = self.connections.get(connection) {
                    self.arrive(*message, record, false);
                }
            }
            EventKind::Stopped { message, why } => {
                if let Some(found) = self.find(*message) {
                    found.stopped = Some((record, why));
                }
            }
            _ => {}
        }
    }

    /// Returns the message with this id.
    pub(crate) fn named(&self, id: u64) -> Option<&ShownMessage> {
        self.by_name.get(&id).map(|place| &self.all[*place])
    }

    /// Returns all messages in the order in which they were sent.
    pub(crate) fn into_all(self) -> Vec<ShownMessage> {
        self.all
    }

    fn message(
        &self,
        record: u32,
        (from, to): (u8, u8),
        kind: Class,
        sent: &SendOutcome,
        bytes: &[u8],
    ) -> ShownMessage {
        // A receiver that does not exist has no lane.
        let to = if kind != Class::Response && to >= self.nodes { WORLD } else { to };
        ShownMessage {
            id: sent.message,
            from,
            to,
            kind,
            sent: record,
            fate: sent.fate,
            due: [sent.at, sent.copy].map(|at| at.map(|at| at.as_nanos())),
            received: [None; 2],
            damaged: [false; 2],
            stopped: None,
            size: bytes.len() as u32,
            words: String::new(),
            is_client_value: false,
            slots: None,
        }
    }

    fn insert_value(&mut self, message: ShownMessage, value: Option<String>, bytes: &[u8]) {
        let is_client_value = value.is_some();
        self.insert(ShownMessage { words: value.unwrap_or_else(|| raw(bytes)), is_client_value, ..message });
    }

    fn insert(&mut self, message: ShownMessage) {
        self.by_name.insert(message.id, self.all.len());
        self.all.push(message);
    }

    fn find(&mut self, id: u64) -> Option<&mut ShownMessage> {
        self.by_name.get(&id).map(|place| &mut self.all[*place])
    }

    fn arrive(&mut self, id: u64, record: u32, damaged: bool) {
        if let Some(message) = self.find(id) {
            let copy = usize::from(message.received[0].is_some());
            message.received[copy] = Some(record);
            message.damaged[copy] = damaged;
        }
    }
}

/// Formats the bytes of a message without a description: printable characters unchanged, the others escaped.
fn raw(bytes: &[u8]) -> String {
    let shown = &bytes[..bytes.len().min(SHOWN)];
    let more = if bytes.len() > SHOWN { ".." } else { "" };
    format!("\"{}\"{more}", shown.escape_ascii())
}

/// Returns the first and the last slot that a description contains: `slot=7`, `slots=7`, `slots=7..=9` or `slots=7+3`,
/// with `=` or a blank after the word.
pub(crate) fn slots(words: &str) -> Option<(u64, u64)> {
    for (place, _) in words.match_indices("slot") {
        let is_word = !words[..place].ends_with(|c: char| c.is_alphanumeric());
        let rest = words[place + 4..].trim_start_matches('s');
        let Some(rest) = rest.strip_prefix(['=', ' ']).filter(|_| is_word) else { continue };
        let (Some(first), rest) = number(rest) else { continue };
        let last = if let Some((Some(last), _)) = rest.strip_prefix("..=").map(number) {
            last
        } else if let Some((Some(count), _)) = rest.strip_prefix('+').map(number) {
            first.saturating_add(count.max(1) - 1)
        } else {
            first
        };
        return (first <= last).then_some((first, last));
    }
    None
}

fn number(text: &str) -> (Option<u64>, &str) {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    (text[..end].parse().ok(), &text[end..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_parsed_from_message_descriptions() {
        for (words, expected) in [
            ("accept ballot=1.0 commit=3 slots=7..=9", Some((7, 9))),
            ("accepted ballot=1.0 slots=7+3", Some((7, 9))),
            ("accepted ballot=1.0 slots=7+0", Some((7, 7))),
            ("learn decided=9 slots=5", Some((5, 5))),
            ("vote for slot 12", Some((12, 12))),
            ("promise ballot=1.0 from=3 votes=none", None),
            ("slots=none", None),
            ("timeslot=4", None),
            ("slots=9..=7", None),
        ] {
            assert_eq!(slots(words), expected, "{words}");
        }
    }

    #[test]
    fn undescribed_bytes_are_escaped_and_truncated() {
        assert_eq!(raw(b"</script>\x00"), "\"</script>\\x00\"");
        assert!(raw(&[0; 65]).ends_with(".."));
    }
}

//! The messages of a run as a picture shows them: between lanes and records, and in words.

use super::picture::Picture;
use super::record::{WORLD, lane};
use crate::model::{MessageKind, RunMessage};
use seedfast_boundary::LINK_CONTROL;
use seedfast_sim::trace::Actor;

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
    /// Returns a message to `to` whose send is in the picture. [`Self::finish`] adds what becomes of it.
    pub(super) fn new(
        message: &RunMessage,
        to: Actor,
        bytes: &[u8],
        description: Option<String>,
        picture: &Picture,
    ) -> Self {
        let kind = match message.kind {
            MessageKind::Frame(kind) => Class::Kind(kind),
            MessageKind::Request { .. } => Class::Request,
            MessageKind::Response { .. } => Class::Response,
            MessageKind::Close { .. } => Class::Close,
        };
        let is_frame = matches!(kind, Class::Kind(_));
        // A receiver that does not exist has no lane.
        let is_absent = matches!(to, Actor::Node(node) if node >= picture.nodes);
        let outcome = message.outcome;
        ShownMessage {
            id: outcome.message,
            from: lane(message.from, picture.nodes),
            to: if is_absent { WORLD } else { lane(to, picture.nodes) },
            kind,
            sent: picture.number_of(message.sent),
            fate: outcome.fate,
            due: [outcome.at, outcome.copy].map(|at| at.map(|at| at.as_nanos())),
            received: [None; 2],
            damaged: [false; 2],
            stopped: None,
            size: bytes.len() as u32,
            is_client_value: !is_frame && description.is_some(),
            slots: description.as_deref().filter(|_| is_frame).and_then(slots),
            words: description
                .unwrap_or_else(|| if kind == Class::Close { String::new() } else { raw(bytes) }),
        }
    }

    pub(super) fn finish(self, message: &RunMessage, picture: &Picture) -> Self {
        let course = message.course.get();
        ShownMessage {
            received: course.received.map(|turn| Some(picture.number_of(turn?))),
            damaged: course.damaged,
            stopped: course.intercepted.map(|(event, why)| (picture.number_of(event), why)),
            ..self
        }
    }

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

/// Maximum number of bytes that are shown of a payload without a description.
const SHOWN: usize = 64;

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

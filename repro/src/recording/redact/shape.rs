//! Compares outputs while ignoring bytes that redaction replaced: of these, only the number must be equal.

use super::inputs::message;
use seedfast_core::client::Response;
use seedfast_core::paxos::ValueId;
use seedfast_core::paxos::wire::{
    Accept, Entry, Fetch, Learn, Message, Promise, SnapshotName, SnapshotOffer, SnapshotPiece,
};
use seedfast_core::{Buffer, Output, Step};

/// Returns the index of the first output of a turn that differs.
pub(super) fn difference(was: &[Output], is: &[Output]) -> Option<usize> {
    let same = was.iter().zip(is).take_while(|(was, is)| shape(was) == shape(is)).count();
    (same < was.len().max(is.len())).then_some(same)
}

fn blank(bytes: &[u8]) -> Buffer {
    Buffer::from(vec![0; bytes.len()])
}

/// The parts of an output that must be equal.
#[derive(PartialEq)]
struct OutputShape {
    /// The output with zeros for its bytes.
    output: Output,
    message: Option<Message>,
    /// The response without its payload.
    answer: Option<Response<'static>>,
}

fn shape(output: &Output) -> OutputShape {
    let mut shape = output.clone();
    let (mut message, mut answer) = (None, None);
    match &mut shape {
        Output::Send { frame, .. } => {
            message = self::message(frame).map(|(_, _, message)| skeleton(message));
            *frame = blank(frame);
        }
        Output::Submit { chain, .. } => {
            for step in chain {
                if let Step::Write { buffer, .. } = step {
                    *buffer = blank(buffer);
                }
            }
        }
        Output::Respond { bytes, .. } => {
            answer = Response::decode(bytes).ok().map(|response| Response { payload: &[], ..response });
            *bytes = blank(bytes);
        }
        Output::RemoteWrite { buffer, .. } => *buffer = blank(buffer),
        // These hold only data of the protocol itself.
        Output::Timer { .. }
        | Output::Read { .. }
        | Output::Observe { .. }
        | Output::Grant { .. }
        | Output::Revoke { .. }
        | Output::Peer { .. }
        | Output::Halt { .. } => {}
    }
    OutputShape { output: shape, message, answer }
}

/// Removes from a message what clients sent and what is derived from it.
fn skeleton(mut message: Message) -> Message {
    let entries = |entries: &mut Vec<Entry>| {
        for entry in entries {
            (entry.id, entry.value) = (ValueId(0), blank(&entry.value));
        }
    };
    let name = |name: &mut SnapshotName| name.checksum = 0;
    match &mut message {
        Message::Promise(Promise { votes, .. }) => entries(votes),
        Message::Accept(Accept { entries: values, .. }) | Message::Learn(Learn { entries: values, .. }) => {
            entries(values)
        }
        Message::Snapshot(SnapshotOffer { name: of, digest, .. }) => {
            name(of);
            *digest = 0;
        }
        Message::Fetch(Fetch { name: of, .. }) => name(of),
        Message::Piece(SnapshotPiece { name: of, bytes, .. }) => {
            name(of);
            *bytes = blank(bytes);
        }
        _ => {}
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::client::Status;
    use seedfast_core::{ConnectionId, NodeId, SessionId, TimerId};

    fn answer(status: Status, sequence: u64, payload: &[u8]) -> Output {
        let (leader, session) = (Some(NodeId(1)), SessionId(1));
        let mut bytes = Vec::new();
        Response { status, leader, session, sequence, payload }.encode(&mut bytes);
        Output::Respond { connection: ConnectionId(1), bytes: Buffer::from(bytes) }
    }

    #[test]
    fn only_the_contents_of_payloads_may_differ() {
        let was = [Output::Timer { id: TimerId(1), at: None }, answer(Status::Done, 3, b"one")];
        let with = |last| [was[0].clone(), last];
        assert_eq!(difference(&was, &with(answer(Status::Done, 3, b"two"))), None);
        assert_eq!(difference(&was, &with(answer(Status::Done, 3, b"three"))), Some(1));
        assert_eq!(difference(&was, &with(answer(Status::Stale, 3, b"two"))), Some(1));
        assert_eq!(difference(&was, &with(answer(Status::Done, 4, b"two"))), Some(1));
        assert_eq!(difference(&was, &was[..1]), Some(1));
        assert_eq!(difference(&was[..1], &was), Some(1));
        assert_eq!(difference(&was, &was[1..]), Some(0));
    }
}

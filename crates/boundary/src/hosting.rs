//! What passes between a process and its host beside inputs and outputs: notes, descriptions and limits.

use crate::{ConnectionId, Incarnation, NodeId, OperationId, Outbox, PeerSet};
use alloc::string::String;
use alloc::vec::Vec;

/// The operation under which a turn describes the messages that it receives from its own node. Incarnations begin at 1.
pub const OWN_MESSAGES: OperationId = OperationId { incarnation: Incarnation(0), number: 0 };

/// The operation under which a turn describes a line from `tracing` or `log`. The line begins with its level.
pub const LIBRARY_LINE: OperationId = OperationId { incarnation: Incarnation(0), number: 1 };

/// Begins the description of a frame of an ordered link that has no message. Timelines leave it out.
pub const LINK_CONTROL: &str = "(link)";

/// The description of the write with which an idle log marks its end. Timelines leave it out.
pub const IDLE_MARK: &str = "idle mark";

/// Runs `turn`, and returns what it has passed to [`Outbox::describe_write`].
pub fn described_writes(out: &mut Outbox, turn: impl FnOnce(&mut Outbox)) -> Vec<(OperationId, String)> {
    let outer = out.descriptions.replace(Vec::new());
    turn(out);
    core::mem::replace(&mut out.descriptions, outer).unwrap_or_default()
}

/// Maximum bytes of the responses of one turn of a user's protocol. The replays of recordings depend on this value.
pub const MAX_TURN_RESPONSES: usize = 128 << 20;

/// Runs `turn`, and discards its responses beyond [`MAX_TURN_RESPONSES`] at once. Returns their connections.
#[inline]
pub fn with_bounded_responses(out: &mut Outbox, turn: impl FnOnce(&mut Outbox)) -> Vec<ConnectionId> {
    out.response_room = Some(MAX_TURN_RESPONSES);
    turn(out);
    out.response_room = None;
    core::mem::take(&mut out.unanswered)
}

/// Whether the host collects what a turn passes to [`Outbox::describe_write`].
pub fn is_describing(out: &Outbox) -> bool {
    out.descriptions.is_some()
}

/// What the typed layers report to their host. It is no output, so traces and recordings do not contain it.
#[derive(Debug)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum HostNote {
    /// A message has a valid checksum, and is no value of its type.
    Undecodable { from: NodeId, why: String },
    /// In a replay: the encoding of an observed value, and its JSON or the reason why it has none.
    Event(crate::Buffer, Result<String, String>),
    /// A log begins to read its device. The function returns the shapes of its types as text.
    LogOpened(fn() -> String),
    /// That log has decoded all that it stores, and has written no value yet.
    LogRecovered,
    /// A `TypedWal`, which reports no sizes, begins to write records.
    WalFlushed,
    /// The largest record that a log has been given since the last such note, and its limit, in bytes.
    Record { bytes: u64, limit: u64 },
    /// The same for checkpoints.
    Checkpoint { bytes: u64, limit: u64 },
    /// Whether a log refuses records until a checkpoint frees its space. Only changes are noted.
    LogFull(bool),
    /// The journal of a log is durable up to this position.
    LogPosition(u64),
    /// The protocol has decided on these members. A later decision has a higher version.
    Members { version: u64, members: PeerSet },
}

/// Passes a note to the host, if it collects them.
pub fn note(out: &mut Outbox, note: HostNote) {
    if let Some(notes) = &mut out.notes {
        notes.push(note);
    }
}

/// Runs `turn`, and returns its notes.
#[inline]
pub fn with_notes(out: &mut Outbox, turn: impl FnOnce(&mut Outbox)) -> Vec<HostNote> {
    out.notes = Some(Vec::new());
    turn(out);
    out.notes.take().unwrap_or_default()
}

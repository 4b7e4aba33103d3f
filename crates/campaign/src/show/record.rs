//! The records of a trace as a picture needs them: with their lanes, steps and texts.

use crate::explain::faults::StopCause;
use seedfast_sim::trace::{Actor, Event, EventKind, TracedStep, TurnCause};

/// The lane of records that belong to no node and no client.
pub(crate) const WORLD: u8 = 255;

/// One record of the trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShownRecord {
    /// True time in nanoseconds.
    pub(crate) at: u64,
    /// The lane: nodes from 0, then clients, or [`WORLD`].
    pub(crate) lane: u8,
    /// The node's incarnation; 0 if there is none.
    pub(crate) incarnation: u32,
    /// The record that begins the step: a turn for its outputs, a client's input for what the client sends.
    pub(crate) head: u32,
    /// The type of the record, in one word.
    pub(crate) code: String,
    /// The line without its first columns.
    pub(crate) text: String,
    pub(crate) detail: Option<RecordDetail>,
    /// Its row in a story, if it is a step, submits, completes or loses a write or a sync, or receives its own node's messages.
    pub(crate) sentence: Option<String>,
    /// What a turn has passed to `tracing` and `log`.
    pub(crate) library_lines: Vec<String>,
}

/// What distinguishes a record from others of its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordDetail {
    /// The stop of a simulated node. That of a real one has only its text.
    Stop(StopCause),
    /// A submission that writes.
    Write,
    /// The completion of a read, with data.
    Data,
    /// Any other successful completion.
    Done,
    /// The submission, completion or loss of the write with which an idle log marks its end.
    IdleMark,
}

impl RecordDetail {
    pub(super) fn of(what: &EventKind<'_>) -> Option<Self> {
        match what {
            EventKind::Submit { steps, .. } => {
                steps.iter().any(|step| matches!(step, TracedStep::Write { .. })).then_some(Self::Write)
            }
            EventKind::Turn { reason: TurnCause::Completed { data: Some(_), .. }, .. } => Some(Self::Data),
            EventKind::Turn { reason: TurnCause::Completed { result: "done", .. }, .. } => Some(Self::Done),
            _ => None,
        }
    }
}

/// Returns the lane of a record's origin.
pub(crate) fn lane(who: Actor, nodes: u8) -> u8 {
    match who {
        Actor::World => WORLD,
        Actor::Node(node) => node,
        Actor::Client(client) => nodes + client,
    }
}

/// Whether the record belongs to the step that an earlier record began.
pub(crate) fn is_output(what: &EventKind<'_>, text: &str) -> bool {
    match what {
        EventKind::ClientRequest { .. }
        | EventKind::ClientClose { .. }
        | EventKind::ClientSetTimer { .. }
        | EventKind::Send { .. }
        | EventKind::SetTimer { .. }
        | EventKind::Submit { .. }
        | EventKind::Read { .. }
        | EventKind::Respond { .. }
        | EventKind::Observe { .. } => true,
        // The trace indents outputs, so that outputs of types that are not listed here are detected too.
        _ => text.starts_with("  "),
    }
}

/// Whether a timeline needs the line of a record: to quote it, or because its [`code`] follows from it.
pub(super) fn is_quoted(what: &EventKind<'_>) -> bool {
    match what {
        EventKind::Turn { reason, .. } => !matches!(
            reason,
            TurnCause::Receive { .. }
                | TurnCause::Request { .. }
                | TurnCause::Timer { .. }
                | TurnCause::EndOfBurst
        ),
        EventKind::Observe { kind, .. } => *kind >= 253,
        _ => matches!(
            what,
            EventKind::Halt { .. }
                | EventKind::Remote { .. }
                | EventKind::Placed { .. }
                | EventKind::Peer { .. }
        ),
    }
}

/// Returns the type of a record in one word, by which the page chooses filters and glyphs. For a type that is not
/// listed here, it is the first word of the record's line.
pub(crate) fn code(event: &Event<'_>, text: &str) -> String {
    let word = match &event.what {
        EventKind::Turn { reason, .. } => match reason {
            TurnCause::Start { .. } => "start",
            TurnCause::Receive { .. } => "receive",
            TurnCause::Timer { .. } => "timer",
            TurnCause::EndOfBurst => "end-of-burst",
            TurnCause::Completed { .. } => "completed",
            TurnCause::Request { .. } => "request",
            TurnCause::Closed { .. } => "closed",
            _ => first_word(text),
        },
        EventKind::SlowTurnEnded => "slow-end",
        EventKind::Send { .. } => "send",
        EventKind::SetTimer { .. } => "set-timer",
        EventKind::Submit { .. } => "submit",
        EventKind::Read { .. } => "read",
        EventKind::Respond { .. } => "respond",
        EventKind::Observe { kind: 255, .. } => "probe",
        EventKind::Observe { kind: 254, .. } => "contract",
        EventKind::Observe { kind: 253, .. } => "log",
        EventKind::Observe { .. } => "observe",
        EventKind::Halt { .. } => "halt",
        EventKind::Stopped { .. } => "stopped",
        EventKind::Fault { .. } => "fault",
        EventKind::FaultEnded { .. } => "fault-ended",
        EventKind::Down { .. } => "down",
        EventKind::Image { .. } => "image",
        EventKind::Landed { .. } => "landed",
        EventKind::Durable { .. } => "durable",
        EventKind::Vanished { .. } => "vanished",
        EventKind::ClientStart { .. } => "client-start",
        EventKind::ClientResponse { .. } => "client-response",
        EventKind::ClientClosed { .. } => "client-closed",
        EventKind::ClientTimer { .. } => "client-timer",
        EventKind::ClientRequest { .. } => "client-request",
        EventKind::ClientClose { .. } => "client-close",
        EventKind::ClientSetTimer { .. } => "client-set-timer",
        EventKind::Verdict { .. } => "verdict",
        _ => first_word(text),
    };
    word.to_owned()
}

fn first_word(text: &str) -> &str {
    text.split_whitespace().next().unwrap_or("other")
}

/// Returns the line of an event without its first columns: time, origin and incarnation.
pub(crate) fn without_columns(event: &Event<'_>, line: &str) -> String {
    let mut columns = format!("{:>14} {:<4}", event.at.to_string(), event.who);
    match event.incarnation {
        0 => columns.push_str("    "),
        incarnation => columns.push_str(&format!("/{incarnation:<3}")),
    }
    line.strip_prefix(&columns).unwrap_or(line).to_owned()
}

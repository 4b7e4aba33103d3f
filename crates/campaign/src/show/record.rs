//! The records of a trace as a picture needs them: with their lanes, steps and texts.

use crate::model::faults::StopCause;
use crate::model::{Descriptions, RunFact, TurnInput};
use seedfast_boundary::IDLE_MARK;
use seedfast_sim::trace::Actor;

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
    /// The type of the record in one word, by which the page chooses filters and glyphs.
    pub(crate) code: &'static str,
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
    /// The completion of a read, with data.
    Data,
    /// Any other successful completion.
    Done,
    /// The submission, completion or loss of the write with which an idle log marks its end.
    IdleMark,
}

impl RecordDetail {
    pub(super) fn of(fact: &RunFact<'_>, words: &Descriptions) -> Option<Self> {
        match fact {
            // A write that fails matters, whatever it contains.
            RunFact::Turn { input: TurnInput::Completion { failure: Some(_), .. }, .. } => None,
            _ if fact.submission().is_some_and(|write| write.description(words) == Some(IDLE_MARK)) => {
                Some(Self::IdleMark)
            }
            RunFact::Turn { input: TurnInput::Completion { has_data, .. }, .. } => {
                Some(if *has_data { Self::Data } else { Self::Done })
            }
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

//! Follows storage operations through a trace, so that each of their events can name what was written.

use crate::base::text::count;
use crate::run::descriptions::Descriptions;
use seedfast_boundary::OperationId;
use seedfast_sim::BTreeMap;
use seedfast_sim::trace::{Actor, Event, EventKind, TracedStep, TurnCause};

/// A submitted chain of writes and syncs.
pub(crate) struct TracedSubmission<'a> {
    /// The process's description of it.
    pub(crate) description: Option<&'a str>,
    /// Whether it ends with a sync.
    pub(crate) syncs: bool,
    device: u8,
    /// The offset of each of its writes.
    offsets: Vec<u64>,
    bytes: usize,
}

impl TracedSubmission<'_> {
    pub(crate) fn wrote(&self, offset: u64) -> bool {
        self.offsets.contains(&offset)
    }

    /// Returns the records that it writes, or else their size and place.
    pub(crate) fn contents(&self) -> String {
        match (self.description, self.offsets.first()) {
            (Some(description), _) => description.to_owned(),
            (None, Some(offset)) => format!("{} at {offset}", count(self.bytes as u64, "byte")),
            (None, None) => format!("device {}", self.device),
        }
    }
}

/// The submissions of the events so far.
#[derive(Default)]
pub(crate) struct Submissions<'a> {
    /// The index of each node's latest turn.
    turns: BTreeMap<Actor, u64>,
    /// A log may use one number for all of its operations, so only the latest has a meaning.
    latest: BTreeMap<(Actor, OperationId), TracedSubmission<'a>>,
}

impl<'a> Submissions<'a> {
    pub(crate) fn add_event(&mut self, event: &Event<'_>, words: &'a Descriptions) {
        match &event.what {
            EventKind::Turn { .. } => _ = self.turns.insert(event.who, event.index),
            EventKind::Read { op, .. } | EventKind::Remote { op, .. } => {
                _ = self.latest.remove(&(event.who, *op))
            }
            EventKind::Submit { op, device, durable, steps } => {
                let writes = steps.iter().filter_map(|step| match step {
                    TracedStep::Write { at, bytes } => Some((*at, bytes.len())),
                    _ => None,
                });
                let submission = TracedSubmission {
                    description: self.turns.get(&event.who).and_then(|turn| words.of_write(*turn, *op)),
                    syncs: *durable || !matches!(steps.last(), Some(TracedStep::Write { .. })),
                    device: *device,
                    offsets: writes.clone().map(|(at, _)| at).collect(),
                    bytes: writes.map(|(_, length)| length).sum(),
                };
                self.latest.insert((event.who, *op), submission);
            }
            _ => {}
        }
    }

    pub(crate) fn get(&self, node: Actor, op: OperationId) -> Option<&TracedSubmission<'a>> {
        self.latest.get(&(node, op))
    }

    /// Returns the submission that the latest event begins, completes or loses.
    pub(crate) fn of_event(&self, event: &Event<'_>) -> Option<&TracedSubmission<'a>> {
        match event.what {
            EventKind::Submit { op, .. }
            | EventKind::Vanished { op, .. }
            | EventKind::Turn { reason: TurnCause::Completed { op, .. }, .. } => self.get(event.who, op),
            _ => None,
        }
    }
}

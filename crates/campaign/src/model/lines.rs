//! An event in words: its type, the description of what it carries, and its line.

use super::{Descriptions, MessageKind, ModelEvent, RunFact, TurnInput};
use seedfast_boundary::{OWN_MESSAGES, ObservationKind};
use seedfast_sim::trace::{Actor, Event, EventKind, RemoteAction, TurnCause};
use seedfast_sim::{NOTICE, VIOLATION};

impl ModelEvent<'_> {
    /// Returns its type in one word.
    pub(crate) fn name(&self) -> &'static str {
        match &self.record.what {
            EventKind::Turn { reason, .. } => match reason {
                TurnCause::Start { .. } => "start",
                TurnCause::Receive { .. } => "receive",
                TurnCause::Timer { .. } => "timer",
                TurnCause::EndOfBurst => "end-of-burst",
                TurnCause::Completed { .. } => "completed",
                TurnCause::Request { .. } => "request",
                TurnCause::Closed { .. } => "closed",
                TurnCause::Control { .. } => "control",
                TurnCause::Writable { .. } => "writable",
                TurnCause::QueueRelease { .. } => "queue-release",
                TurnCause::Landed { .. } => "landed",
            },
            EventKind::SlowTurnEnded => "slow-end",
            EventKind::Send { .. } => "send",
            EventKind::SetTimer { .. } => "set-timer",
            EventKind::Submit { .. } => "submit",
            EventKind::Read { .. } => "read",
            EventKind::Respond { .. } => "respond",
            EventKind::Observe { kind, .. } => match ObservationKind(*kind) {
                ObservationKind::PROBE => "probe",
                ObservationKind::CONTRACT => "contract",
                ObservationKind::LOG => "log",
                _ => "observe",
            },
            EventKind::Remote { action: RemoteAction::Grant, .. } => "grant",
            EventKind::Remote { action: RemoteAction::Revoke, .. } => "revoke",
            EventKind::Remote { .. } => "remote",
            EventKind::Placed { .. } => "placed",
            EventKind::Peer { .. } => "peer",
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
        }
    }

    /// Describes its message, its step or its write. For a timer, these are the messages of the node to itself.
    pub(crate) fn description(&self, words: &Descriptions) -> Option<String> {
        match &self.fact {
            RunFact::Send { kind, bytes, messages } => {
                let to = messages.first().map_or(Actor::World, |message| message.to);
                words.of_message(*kind, self.who, to, bytes)
            }
            RunFact::Turn { input: TurnInput::Message(delivery), .. }
                if !delivery.is_damaged && !matches!(delivery.kind, MessageKind::Close { .. }) =>
            {
                words.of_message(delivery.kind, delivery.from, self.who, delivery.bytes.as_ref()?)
            }
            RunFact::Observe { kind, bytes } => words.of_step(*kind, bytes),
            fact => {
                let write = fact.submission().and_then(|operation| operation.description(words));
                write.or_else(|| words.of_write(self.index, OWN_MESSAGES)).map(str::to_owned)
            }
        }
    }

    /// Formats it as a line.
    pub(crate) fn line(&self, words: &Descriptions) -> String {
        if let RunFact::Observe { kind: VIOLATION, bytes } = self.fact
            && let Some((invariant, what)) = str::from_utf8(bytes).ok().and_then(|text| text.split_once('\n'))
        {
            let line = format!("{NOTICE}{invariant}: {}", what.replace('\n', " "));
            let what = EventKind::Observe { kind: ObservationKind::LOG.0, bytes: line.as_bytes() };
            return Event { what, ..self.record }.to_string();
        }
        self.record.described(self.description(words).as_deref()).to_string()
    }

    /// Returns its line without the first columns: time, origin and incarnation.
    pub(crate) fn text(&self, words: &Descriptions) -> String {
        let mut columns = format!("{:>14} {:<4}", self.record.at.to_string(), self.who);
        match self.incarnation {
            0 => columns.push_str("    "),
            incarnation => columns.push_str(&format!("/{incarnation:<3}")),
        }
        let line = self.line(words);
        line.strip_prefix(&columns).unwrap_or(&line).to_owned()
    }
}

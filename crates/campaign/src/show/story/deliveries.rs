//! What became of messages, and which of them a turn has received.

use super::words;
use crate::explain::seconds;
use crate::show::Drawing;
use crate::show::messages::{Class, ShownMessage};
use seedfast_sim::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The time in nanoseconds after which a message is late, or could have been repeated.
const LATE: u64 = 20_000_000;

impl Drawing {
    /// Returns the places of the lost messages after which their senders sent none of that kind to the same node.
    pub(super) fn unrepeated_losses(&self) -> BTreeSet<usize> {
        let messages = &self.picture.messages;
        let mut links = BTreeSet::new();
        let mut last_sent = BTreeMap::new();
        let mut losses = BTreeSet::new();
        for (place, message) in messages.iter().enumerate().rev() {
            let Class::Kind(kind) = message.kind else { continue };
            let is_last = links.insert((message.from, message.to, kind, words(&message.words).next()));
            let is_lost =
                message.received[0].is_none() && (message.due[0].is_none() || message.stopped.is_some());
            // A node that has crashed, or whose run has ended, had no chance to repeat it.
            let sent = self.sent_at(place);
            let has_continued = *last_sent.entry(message.from).or_insert(sent) > sent + LATE;
            let is_delivered_copy = |other: &ShownMessage| {
                (other.from, other.to) == (message.from, message.to)
                    && other.received[0].is_some()
                    && other.words == message.words
            };
            if is_last && is_lost && has_continued && !messages[..place].iter().any(is_delivered_copy) {
                losses.insert(place);
            }
        }
        losses
    }

    fn sent_at(&self, message: usize) -> u64 {
        self.picture.records[self.picture.messages[message].sent as usize].at
    }

    /// Describes what became of the copies of one message.
    pub(super) fn fates(&self, copies: Range<usize>, unrepeated: &BTreeSet<usize>) -> String {
        let records = &self.picture.records;
        let fate = |place: usize| {
            let copy = &self.picture.messages[place];
            let to = self.lane_name(copy.to);
            let times = Vec::from_iter(
                copy.received.iter().flatten().map(|record| seconds(records[*record as usize].at)),
            );
            let remark = if unrepeated.contains(&place) { " (never repeated)" } else { "" };
            match copy.stopped {
                _ if copy.damaged[0] => format!("{to} damaged"),
                _ if !times.is_empty() => format!("{to} at {}", times.join(" and ")),
                Some((_, why)) => format!("{to}: {why}{remark}"),
                None if copy.due[0].is_none() => format!("{to}: {}{remark}", copy.fate),
                None => format!("{to}: in flight"),
            }
        };
        format!("  -> {}", Vec::from_iter(copies.map(fate)).join(", "))
    }

    /// Describes the message that a turn has received, which is why it logs its lines. Empty for any other input.
    pub(super) fn input_of(&self, turn: usize) -> String {
        let messages = &self.picture.messages;
        let is_input = |message: &ShownMessage| {
            message.received.contains(&Some(turn as u32)) && !message.is_link_control()
        };
        let Some(place) = messages.iter().rposition(is_input) else { return String::new() };
        let sent = self.sent_at(place);
        // The state of its sender may have changed since.
        let is_late = self.picture.records[turn].at - sent >= LATE;
        let age = if is_late { format!(" (sent at {})", seconds(sent)) } else { String::new() };
        format!("  <- {}{age}: {}", self.lane_name(messages[place].from), messages[place].words)
    }
}

//! Keeps what a message carries until it arrives for the last time, because the record of an arrival has only its id.
//!
//! A fault can repeat a message at any time, so a first pass over the run finds those that arrive late.

use seedfast_sim::BTreeMap;
use seedfast_sim::trace::{Event, EventKind, TurnCause};

/// Number of the latest messages that are all kept. Their ids are consecutive.
const RECENT: u64 = 1024;

/// The messages that arrive when they are no longer recent.
#[derive(Default)]
pub(super) struct LateArrivals {
    newest: u64,
    /// The index of the event of the last arrival, by message.
    last: BTreeMap<u64, u64>,
}

impl LateArrivals {
    pub(super) fn add_event(&mut self, event: &Event<'_>) {
        match event.what {
            EventKind::Send { ref messages, .. } => {
                self.newest = messages.iter().map(|sent| sent.message).fold(self.newest, u64::max);
            }
            EventKind::ClientRequest { sent, .. } | EventKind::Respond { sent, .. } => {
                self.newest = self.newest.max(sent.message);
            }
            EventKind::Turn {
                reason: TurnCause::Receive { message, .. } | TurnCause::Request { message, .. },
                ..
            }
            | EventKind::ClientResponse { message, .. }
                if message + RECENT <= self.newest =>
            {
                self.last.insert(message, event.index);
            }
            _ => {}
        }
    }
}

pub(super) struct SentMessages<T> {
    arrivals: LateArrivals,
    /// By their ids modulo [`RECENT`].
    recent: Vec<Option<(u64, T)>>,
    late: BTreeMap<u64, T>,
}

impl<T: Clone> SentMessages<T> {
    pub(super) fn new(arrivals: LateArrivals) -> Self {
        SentMessages { arrivals, recent: vec![None; RECENT as usize], late: BTreeMap::new() }
    }

    pub(super) fn send(&mut self, message: u64, contents: T) {
        if self.arrivals.last.contains_key(&message) {
            self.late.insert(message, contents);
        } else {
            self.recent[(message % RECENT) as usize] = Some((message, contents));
        }
    }

    /// Returns the contents of a message that arrives in the event with this index.
    pub(super) fn arrive(&mut self, message: u64, event: u64) -> Option<T> {
        match &self.recent[(message % RECENT) as usize] {
            Some((id, contents)) if *id == message => Some(contents.clone()),
            _ if self.arrivals.last.get(&message) == Some(&event) => self.late.remove(&message),
            _ => self.late.get(&message).cloned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_message_that_will_arrive_again_outlives_the_recent_ones() {
        let mut messages =
            SentMessages::new(LateArrivals { newest: 0, last: [(1, 70)].into_iter().collect() });
        (1..=3 * RECENT).for_each(|id| messages.send(id, id));
        assert_eq!([1, 2, 3 * RECENT].map(|id| messages.arrive(id, 60)), [Some(1), None, Some(3 * RECENT)]);
        assert_eq!([70, 80].map(|event| messages.arrive(1, event)), [Some(1), None]);
    }
}

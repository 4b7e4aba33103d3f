//! The rule that finds the send of a recorded arrival.
//!
//! Recordings have no ids of messages, so a message is known only by its link and its bytes, and heartbeats are all
//! equal. A link delivers in order, but may lose messages. **An arrival gets the latest equal send that leaves one for
//! each later arrival on its link.** So the heartbeats before an outage count as lost, and those that have waited for a
//! paused node do not.

use seedfast_boundary::NodeId;
use seedfast_campaign::model::RECORDED_MESSAGES;
use std::collections::{BTreeMap, VecDeque};

/// Maximum error of aligned clocks with which a send is still found, in nanoseconds, before any drift.
const MAX_ERROR: i128 = 1_000_000_000;
/// Clocks drift by at most one part in this many.
const MAX_DRIFT: i128 = 1000;
/// Maximum error if an equal message was sent earlier, so that only their times distinguish the two.
const MAX_ERROR_IF_REPEATED: i128 = 1_000_000;
/// A send that seems to follow its arrival is preferred to one that lies this many times as far back.
const PREFERENCE: i128 = 16;

/// A message as both ends of its link identify it.
#[derive(Clone, Copy)]
pub(super) struct LinkMessage {
    /// A hash of the link and the bytes.
    pub(super) fingerprint: u64,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

struct LinkSend {
    at: i128,
    is_received: bool,
}

/// The latest sends on all links. Their ids grow in the order in which they are added.
#[derive(Default)]
pub(super) struct RecordedLinks {
    /// By their fingerprints and ids.
    sends: BTreeMap<(u64, u64), LinkSend>,
    /// The keys of those, by id.
    order: VecDeque<(u64, u64)>,
    /// The lowest id that the next arrival on each link can have, which it has if no message is lost.
    earliest: BTreeMap<(NodeId, NodeId), u64>,
}

impl RecordedLinks {
    pub(super) fn send(&mut self, message: LinkMessage, id: u64, at: i128) {
        // Those to a node that is down are never received.
        while let Some(oldest) = self.order.pop_front_if(|(_, oldest)| *oldest + RECORDED_MESSAGES <= id) {
            self.sends.remove(&oldest);
        }
        self.sends.insert((message.fingerprint, id), LinkSend { at, is_received: false });
        self.order.push_back((message.fingerprint, id));
    }

    /// Returns the id and the time of each send that may be this message.
    fn candidates(&self, message: LinkMessage) -> impl DoubleEndedIterator<Item = (u64, i128)> {
        let earliest = self.earliest.get(&(message.from, message.to)).copied().unwrap_or_default();
        let equal = self.sends.range((message.fingerprint, earliest)..=(message.fingerprint, u64::MAX));
        equal.map(|((_, id), send)| (*id, send.at))
    }

    pub(super) fn has_send(&self, message: LinkMessage) -> bool {
        self.candidates(message).next().is_some()
    }

    /// Returns the latest time at which a message that arrives at `at` may seem to be sent. The recording of its sender
    /// `began` at some time, before which an incarnation without a recording may have sent it.
    pub(super) fn deadline(&self, message: LinkMessage, at: i128, began: i128) -> i128 {
        if let Some((_, sent)) = self.candidates(message).rfind(|(_, sent)| *sent <= at) {
            return at + MAX_ERROR_IF_REPEATED.min((at - sent) / PREFERENCE);
        }
        let age = (at - began).max(0);
        let latest = at + (age / PREFERENCE).min(MAX_ERROR + age / MAX_DRIFT);
        self.candidates(message).next().map_or(latest, |(_, first)| first.min(latest))
    }

    /// Adds an arrival, and returns the id and the time of its latest possible send.
    pub(super) fn arrive(&mut self, message: LinkMessage, deadline: i128) -> Option<(u64, i128)> {
        let latest = self.candidates(message).rfind(|(_, sent)| *sent <= deadline)?;
        let (oldest, _) = self.candidates(message).next()?;
        self.earliest.insert((message.from, message.to), oldest + 1);
        Some(latest)
    }

    /// Moves arrivals to earlier sends where later arrivals need theirs. They come newest first, each with its send.
    pub(super) fn keep_in_order<'a>(
        &self,
        arrivals: impl Iterator<Item = (LinkMessage, &'a mut Option<u64>)>,
    ) {
        let mut next_ids = BTreeMap::new();
        for (message, send) in arrivals {
            let Some(latest) = *send else { continue };
            let next = next_ids.entry((message.from, message.to)).or_insert(u64::MAX);
            if latest >= *next {
                let earlier = self.sends.range((message.fingerprint, 0)..(message.fingerprint, *next));
                *send = earlier.map(|((_, id), _)| *id).next_back();
            }
            *next = send.unwrap_or(*next);
        }
    }

    /// Gives a send to an arrival, and returns whether it was still free. A backlog of equal messages may be longer than
    /// the arrivals that are kept in order together.
    pub(super) fn take(&mut self, message: LinkMessage, id: u64) -> bool {
        let send = self.sends.get_mut(&(message.fingerprint, id));
        send.is_none_or(|send| !std::mem::replace(&mut send.is_received, true))
    }
}

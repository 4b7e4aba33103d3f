//! Puts recordings on one axis of time.
//!
//! Within a recording, time is monotonic time. Each begins where its wall clock says, and is moved to a later time only
//! as far as causality demands: a message arrives after it was sent, and an incarnation follows the previous one.

use super::SurveyedRecording;
use super::links::LinkMessage;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_boundary::{Input, NodeId, Output};
use seedfast_runtime::recording::ReplayedTurn;
use seedfast_sim::sorting::{CollectTree, SharedSort};
use std::collections::BTreeMap;

/// Maximum number of distinct messages in a sample.
const MAX_MESSAGES: usize = 100_000;

fn identify(from: NodeId, to: NodeId, frame: &[u8]) -> LinkMessage {
    LinkMessage { fingerprint: xxh3_64_with_seed(frame, u16::from_le_bytes([from.0, to.0]).into()), from, to }
}

/// Returns the message that `node` receives in a turn.
pub(super) fn received(node: NodeId, turn: &ReplayedTurn) -> Option<LinkMessage> {
    let Input::Receive { from, frame, .. } = &turn.input else { return None };
    Some(identify(*from, node, frame))
}

/// Returns the messages that `node` sends in a turn, one for each receiver.
pub(super) fn sent(node: NodeId, turn: &ReplayedTurn) -> impl Iterator<Item = LinkMessage> {
    let sends = turn.outputs.iter().filter_map(move |output| match output {
        Output::Send { to, frame, .. } => Some(to.iter().map(move |to| identify(node, to, frame))),
        _ => None,
    });
    sends.flatten()
}

/// The sends or the receives of equal messages.
#[derive(Default)]
struct MessageOccurrences {
    count: u64,
    /// The recording of the first, and the time since its start.
    first: Option<(usize, i128)>,
}

/// The sends and the receives of the messages with the smallest fingerprints. That rule selects the same messages at
/// both ends of a link.
#[derive(Default)]
pub(super) struct MessageSample(BTreeMap<u64, [MessageOccurrences; 2]>);

impl MessageSample {
    /// Adds the messages of a turn. `place` is its recording and the time since the start of that.
    pub(super) fn add(&mut self, node: NodeId, place: (usize, i128), turn: &ReplayedTurn) {
        let sends = sent(node, turn).map(|message| (message, 0));
        for (message, side) in sends.chain(received(node, turn).map(|message| (message, 1))) {
            let occurrences = &mut self.0.entry(message.fingerprint).or_default()[side];
            occurrences.count += 1;
            occurrences.first.get_or_insert(place);
            if self.0.len() > MAX_MESSAGES {
                self.0.pop_last();
            }
        }
    }

    /// Returns the delay of fast messages from one recording to another, by their wall clocks.
    fn delays(&self, recordings: &[SurveyedRecording]) -> BTreeMap<(usize, usize), i128> {
        let mut links: BTreeMap<_, Vec<i128>> = BTreeMap::new();
        // If one of several equal messages is missing, the first receive need not belong to the first send.
        for [sends, receives] in self.0.values().filter(|[sends, receives]| sends.count == receives.count) {
            let Some(((from, sent), (to, received))) = sends.first.zip(receives.first) else { continue };
            let delay = (recordings[to].start + received) - (recordings[from].start + sent);
            links.entry((from, to)).or_default().push(delay);
        }
        // The minimum would trust a single wrong pair.
        let first_decile = |mut delays: Vec<i128>| {
            delays.shared_sort();
            delays[delays.len() / 10]
        };
        links.into_iter().map(|(link, delays)| (link, first_decile(delays))).collect_map()
    }

    /// Moves the starts of the recordings to an axis that begins with the earliest of them. They are sorted by node and
    /// incarnation.
    pub(super) fn align(&self, recordings: &mut [SurveyedRecording]) {
        let delays = self.delays(recordings);
        // Each constraint says by how much the lag of the second recording must exceed that of the first.
        let mut constraints = Vec::new();
        for (&(from, to), &delay) in &delays {
            // As in NTP, the offsets cancel in a round trip. An impossible delay is replaced by a share of it, which is
            // small enough to leave room for the other direction and for other paths.
            let round_trip = delays.get(&(to, from)).map_or(0, |back| delay + back);
            let least = if delay < 0 { round_trip.max(0) / 4 } else { 0 };
            constraints.push((from, to, least - delay));
        }
        let restarts: Vec<_> = (1..recordings.len())
            .filter(|next| recordings[next - 1].origin.node == recordings[*next].origin.node)
            .map(|next| (next - 1, next, recordings[next - 1].end() + 1 - recordings[next].start))
            .collect();
        // This is Bellman-Ford. Drift can make the constraints contradict each other, so restarts come last and always hold.
        for _ in 0..recordings.len() {
            for &(from, to, gap) in constraints.iter().chain(&restarts) {
                recordings[to].lag = recordings[to].lag.max(recordings[from].lag + gap);
            }
        }
        let earliest = recordings.iter().map(|recording| recording.start + recording.lag).min().unwrap_or(0);
        for recording in recordings {
            recording.start += recording.lag - earliest;
        }
    }
}

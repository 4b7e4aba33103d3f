//! Matches sends to receives, and merges the turns of all nodes so that no message arrives before it was sent.

use super::clocks::{received, sent};
use super::window::DrawnTurn;
use seedfast_sim::sorting::SharedSort;
use std::collections::{BTreeMap, HashSet, VecDeque};

/// Maximum error of aligned clocks, in nanoseconds, with which a message that occurs once is still matched.
const MAX_ERROR: i128 = 1_000_000_000;
/// The same for one of several equal messages, such as heartbeats, which only their times distinguish.
const MAX_ERROR_IF_REPEATED: i128 = 1_000_000;

/// Numbers the messages of `turns`, which are sorted by time, and delays each receive until after its send, as a
/// Lamport clock does.
pub(super) fn causal_order(mut turns: Vec<DrawnTurn>) -> Vec<DrawnTurn> {
    match_messages(&mut turns);
    let mut lanes: BTreeMap<_, VecDeque<DrawnTurn>> = BTreeMap::new();
    for turn in turns {
        lanes.entry(turn.node).or_default().push_back(turn);
    }
    let (mut merged, mut in_flight) = (Vec::<DrawnTurn>::new(), HashSet::new());
    loop {
        let waits = |turn: &DrawnTurn| turn.received.is_some_and(|id| !in_flight.contains(&id));
        let pending = lanes.values_mut().filter(|lane| !lane.is_empty());
        let next = pending.min_by_key(|lane| (waits(&lane[0]), lane[0].at));
        let Some(mut turn) = next.and_then(VecDeque::pop_front) else { return merged };
        // If all nodes wait, equal messages were confused, and this one gets no arrow.
        turn.received = turn.received.filter(|id| in_flight.remove(id));
        turn.at = turn.at.max(merged.last().map_or(0, |previous| previous.at + 1));
        in_flight.extend((turn.first_sent..).take(sent(turn.node, &turn.turn).count()));
        merged.push(turn);
    }
}

/// The sends and receives of equal messages on one link, by time.
#[derive(Default)]
struct EqualMessages {
    /// The time and the id of each send.
    sends: Vec<(i128, u64)>,
    /// The time and the turn of each receive.
    receives: Vec<(i128, usize)>,
}

fn match_messages(turns: &mut [DrawnTurn]) {
    let mut groups: BTreeMap<u64, EqualMessages> = BTreeMap::new();
    let mut next_id = 0;
    for (index, drawn) in turns.iter_mut().enumerate() {
        if let Some(fingerprint) = received(drawn.node, &drawn.turn) {
            groups.entry(fingerprint).or_default().receives.push((drawn.at, index));
        }
        drawn.first_sent = next_id;
        for fingerprint in sent(drawn.node, &drawn.turn) {
            groups.entry(fingerprint).or_default().sends.push((drawn.at, next_id));
            next_id += 1;
        }
    }
    for (index, id) in groups.values().flat_map(EqualMessages::pairs) {
        turns[index].received = Some(id);
    }
}

impl EqualMessages {
    /// Returns the turns that receive a message, each with its id. A receive takes the latest send that is left.
    fn pairs(&self) -> Vec<(usize, u64)> {
        let is_unique = self.sends.len() == 1 && self.receives.len() == 1;
        let mut later = self.sends.iter().copied().peekable();
        let (mut earlier, mut turns, mut ids) = (Vec::new(), Vec::new(), Vec::new());
        for &(at, turn) in &self.receives {
            earlier.extend(std::iter::from_fn(|| later.next_if(|(sent, _)| *sent <= at)));
            let error = match earlier.last() {
                _ if is_unique => MAX_ERROR,
                // A send that seems to follow at once is likelier than one that lies much further back.
                Some((sent, _)) => MAX_ERROR_IF_REPEATED.min((at - sent) / 16),
                // The first messages may have been sent before the window.
                None if ids.is_empty() => 0,
                None => MAX_ERROR_IF_REPEATED,
            };
            if let Some((_, id)) = later.next_if(|(sent, _)| *sent <= at + error).or_else(|| earlier.pop()) {
                turns.push(turn);
                ids.push(id);
            }
        }
        // A link delivers in order.
        ids.shared_sort();
        turns.into_iter().zip(ids).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the pairs of the indices of receives and sends, whose times are in microseconds.
    fn pairs(sends: &[i128], receives: &[i128]) -> Vec<(usize, u64)> {
        let sends = sends.iter().map(|at| at * 1000).zip(0..).collect();
        EqualMessages { sends, receives: receives.iter().map(|at| at * 1000).zip(0..).collect() }.pairs()
    }

    #[test]
    fn equal_messages_are_matched_by_time() {
        let heartbeats = [10_000, 20_000, 30_000];
        assert_eq!(pairs(&heartbeats, &[10_100, 30_100]), [(0, 0), (1, 2)], "one is lost");
        assert_eq!(pairs(&heartbeats, &[35_000; 3]), [(0, 0), (1, 1), (2, 2)], "the receiver was paused");
        assert_eq!(pairs(&heartbeats, &[9_900, 10_100]), [(1, 0)], "one was sent before the window");
        assert_eq!(pairs(&heartbeats, &[19_950, 30_010]), [(0, 1), (1, 2)], "the clocks are not exact");
        assert_eq!(pairs(&[50_000], &[10_000]), [(0, 0)], "there is no other candidate");
    }
}

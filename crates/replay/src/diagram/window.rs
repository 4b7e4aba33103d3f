//! Keeps the turns of one interval of time, in bounded memory.

use crate::reader::RecordedTurn;
use seedfast_boundary::Input;
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum size of a window in bytes, which leaves room for 32,768 inputs and outputs.
const MAX_SIZE: usize = 64 << 20;

/// The turns of all recordings between two times. If they do not fit, the interval shrinks for all recordings alike.
pub(super) struct TurnWindow {
    from: i128,
    pub(super) until: i128,
    keeps_first: bool,
    /// The key is the time, the recording and the number of the turn.
    turns: BTreeMap<(i128, usize, u64), RecordedTurn>,
    size: usize,
    /// Whether the interval has shrunk.
    pub(super) is_cut: bool,
}

fn size(turn: &RecordedTurn) -> usize {
    turn.size() + turn.writes.iter().map(|(_, text)| text.len()).sum::<usize>()
}

impl TurnWindow {
    pub(super) fn new(from: Option<Duration>, until: Option<Duration>) -> Self {
        TurnWindow {
            from: from.map_or(0, |from| from.as_nanos() as i128),
            until: until.map_or(i128::MAX, |until| until.as_nanos() as i128),
            keeps_first: from.is_some(),
            turns: BTreeMap::new(),
            size: 0,
            is_cut: false,
        }
    }

    /// Adds a turn, if it is in the window.
    pub(super) fn add(&mut self, turn: RecordedTurn) {
        let is_empty = turn.turn.input == Input::EndOfBurst && turn.turn.outputs.is_empty() && !turn.is_last;
        if is_empty || !(self.from..=self.until).contains(&turn.at) {
            return;
        }
        self.size += size(&turn);
        self.turns.insert((turn.at, turn.recording, turn.turn.number), turn);
        while self.size > MAX_SIZE && self.turns.len() > 1 {
            let evicted = if self.keeps_first { self.turns.pop_last() } else { self.turns.pop_first() };
            let (_, evicted) = evicted.expect("the window has several turns");
            self.size -= size(&evicted);
            self.is_cut = true;
            if self.keeps_first {
                self.until = evicted.at - 1;
            } else {
                self.from = evicted.at;
            }
        }
    }

    /// Returns the turns in the order of their times.
    pub(super) fn into_turns(self) -> Vec<RecordedTurn> {
        self.turns.into_values().collect()
    }
}

//! Keeps the turns of one interval of time, in bounded memory.

use super::SurveyedRecording;
use crate::session::{Ending, RecordingReplay};
use seedfast_boundary::{Buffer, Completion, Input, NodeId, OperationId, Output, Step};
use seedfast_campaign::options::Until;
use seedfast_campaign::user_error::UserError;
use seedfast_runtime::recording::ReplayedTurn;
use std::collections::BTreeMap;
use std::time::Duration;

/// Maximum size of a window in bytes.
const MAX_SIZE: usize = 64 << 20;
/// What an input or an output counts beside its payload, so that a window has at most 32,768 of them.
const EVENT_SIZE: usize = 2 << 10;

/// A turn in the diagram.
pub(super) struct DrawnTurn {
    /// The time on the diagram's axis, in nanoseconds.
    pub(super) at: i128,
    pub(super) recording: usize,
    pub(super) node: NodeId,
    pub(super) turn: ReplayedTurn,
    pub(super) writes: Vec<(OperationId, String)>,
    /// The id of the first message that it sends. The others follow.
    pub(super) first_sent: u64,
    /// The id of the message that it receives, if the send is in the window.
    pub(super) received: Option<u64>,
}

impl DrawnTurn {
    fn size(&self) -> usize {
        let input = match &self.turn.input {
            Input::Receive { frame: bytes, .. } | Input::Request { bytes, .. } => bytes.len(),
            _ => 0,
        };
        let written = |step: &Step| if let Step::Write { buffer, .. } = step { buffer.len() } else { 0 };
        let outputs = self.turn.outputs.iter().map(|output| match output {
            Output::Send { frame: bytes, .. }
            | Output::Respond { bytes, .. }
            | Output::Observe { bytes, .. }
            | Output::RemoteWrite { buffer: bytes, .. } => bytes.len(),
            Output::Submit { chain, .. } => chain.iter().map(written).sum(),
            _ => 0,
        });
        let descriptions: usize = self.writes.iter().map(|(_, text)| text.len()).sum();
        descriptions + outputs.chain([input]).map(|payload| EVENT_SIZE + payload).sum::<usize>()
    }
}

/// The turns of all recordings between two times. If they do not fit, the interval shrinks for all recordings alike.
pub(super) struct TurnWindow {
    from: i128,
    until: i128,
    keeps_first: bool,
    /// The key is the time, the recording and the number of the turn.
    turns: BTreeMap<(i128, usize, u64), DrawnTurn>,
    size: usize,
    /// Whether the interval has shrunk.
    pub(super) is_cut: bool,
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

    /// Replays a recording as far as the window reaches.
    pub(super) fn collect(
        &mut self,
        index: usize,
        recording: &SurveyedRecording,
        mut session: RecordingReplay<'_>,
    ) -> Result<(), UserError> {
        if recording.end() < self.from {
            return Ok(());
        }
        // The file of a running node has grown since it was surveyed.
        session.selection.until = Some(Until::Turn(recording.turns));
        let ending = session.run(|session| {
            if self.add(index, recording, session, session.replay.compared()) > self.until {
                session.selection.until = Some(Until::Turn(0));
            }
            Ok(())
        })?;
        if matches!(ending, Ending::Panicked { .. } | Ending::Differs(_)) {
            self.add(index, recording, &session, false);
        }
        Ok(())
    }

    /// Adds the last turn of `session` if it is in the window, and returns its time.
    fn add(
        &mut self,
        index: usize,
        recording: &SurveyedRecording,
        session: &RecordingReplay<'_>,
        has_recorded_outputs: bool,
    ) -> i128 {
        let at = recording.start + i128::from(session.elapsed().as_nanos());
        if !(self.from..=self.until).contains(&at) {
            return at;
        }
        let Some(mut turn) = session.observed_turn() else { return at };
        // Effects that the real node did not have must not be drawn.
        turn.outputs.retain(|output| has_recorded_outputs || matches!(output, Output::Observe { .. }));
        match &mut turn.input {
            Input::EndOfBurst if turn.outputs.is_empty() && turn.number < recording.turns => return at,
            // Recovery reads much, and the diagram shows none of it.
            Input::Completed { result: Completion::Data(data), .. } => *data = Buffer::new(),
            _ => {}
        }
        let (node, writes) = (recording.origin.node, session.replay.process().writes.clone());
        let drawn = DrawnTurn { at, recording: index, node, turn, writes, first_sent: 0, received: None };
        self.size += drawn.size();
        self.turns.insert((at, index, drawn.turn.number), drawn);
        while self.size > MAX_SIZE && self.turns.len() > 1 {
            let evicted = if self.keeps_first { self.turns.pop_last() } else { self.turns.pop_first() };
            let (_, evicted) = evicted.expect("the window has several turns");
            self.size -= evicted.size();
            self.is_cut = true;
            if self.keeps_first {
                self.until = evicted.at - 1;
            } else {
                self.from = evicted.at;
            }
        }
        at
    }

    /// Returns the turns in the order of their times.
    pub(super) fn into_turns(self) -> Vec<DrawnTurn> {
        self.turns.into_values().collect()
    }
}

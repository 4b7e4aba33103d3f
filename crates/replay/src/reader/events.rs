//! Passes recorded turns to the model of a run, as the records that a trace would have.

use super::SurveyedRecording;
use super::links::LinkMessage;
use crate::lines::{TurnFormatter, cause, described_write};
use crate::subject::RecordingFormat;
use seedfast_boundary::{Input, Instant, LIBRARY_LINE, NodeId, Now, OperationId, Output, Step, WallTime};
use seedfast_campaign::model::{Descriptions, ModelEvent, RunReader};
use seedfast_runtime::recording::ReplayedTurn;
use seedfast_sim::WALL_EPOCH;
use seedfast_sim::trace::{Actor, Event, EventKind, TurnCause, UNNUMBERED};

/// What an input or an output counts in the size of a turn, beside its payload.
const EVENT_SIZE: usize = 2 << 10;

/// A replayed turn of one of several recordings.
pub(crate) struct RecordedTurn {
    /// Its time on the common axis, and that of the first turn of its recording, in nanoseconds.
    pub(crate) at: i128,
    pub(super) began: i128,
    /// The index of its recording.
    pub(crate) recording: usize,
    pub(crate) node: NodeId,
    /// It has only the outputs that the real node had, and observations.
    pub(crate) turn: ReplayedTurn,
    pub(crate) writes: Vec<(OperationId, String)>,
    /// Whether its recording ends with it.
    pub(crate) is_last: bool,
    /// The id of its first message. Its frames come first, and then its request and its responses.
    pub(super) first_id: u64,
    /// The frame that it receives, and the id of that if the send was recorded.
    pub(super) arrival: Option<LinkMessage>,
    pub(crate) received: Option<u64>,
}

impl RecordedTurn {
    /// Returns the bytes of the frame or the request that it receives.
    pub(crate) fn received_bytes(&self) -> &[u8] {
        match &self.turn.input {
            Input::Receive { frame: bytes, .. } | Input::Request { bytes, .. } => bytes,
            _ => &[],
        }
    }

    /// Estimates its memory in bytes, without its descriptions, which differ between views.
    pub(crate) fn size(&self) -> usize {
        let written = |step: &Step| if let Step::Write { buffer, .. } = step { buffer.len() } else { 0 };
        let outputs = self.turn.outputs.iter().map(|output| match output {
            Output::Send { frame: bytes, .. }
            | Output::Respond { bytes, .. }
            | Output::Observe { bytes, .. }
            | Output::RemoteWrite { buffer: bytes, .. } => bytes.len(),
            Output::Submit { chain, .. } => chain.iter().map(written).sum(),
            _ => 0,
        });
        outputs.chain([self.received_bytes().len()]).map(|payload| EVENT_SIZE + payload).sum()
    }

    /// Returns the receiver of each frame that it sends.
    pub(crate) fn receivers(&self) -> impl Iterator<Item = NodeId> {
        let sets = self.turn.outputs.iter().filter_map(|output| match output {
            Output::Send { to, .. } => Some(to.iter()),
            _ => None,
        });
        sets.flatten()
    }

    pub(super) fn message_count(&self) -> u64 {
        let responses = self.turn.outputs.iter().filter(|output| matches!(output, Output::Respond { .. }));
        let is_request = matches!(self.turn.input, Input::Request { .. });
        (self.receivers().count() + responses.count()) as u64 + u64::from(is_request)
    }

    /// Returns its input and its outputs, and a stop if its recording ends.
    pub(crate) fn records(&self, recording: &SurveyedRecording) -> Vec<EventKind<'_>> {
        let began = recording.first.monotonic;
        let mut frame_ids = self.first_id..;
        let mut client_id = self.first_id + self.receivers().count() as u64;
        let mut number = |message: &mut u64| {
            *message = client_id;
            client_id += 1;
        };
        let mut reason = cause(&self.turn.input);
        match &mut reason {
            TurnCause::Receive { message, .. } => *message = self.received.unwrap_or(UNNUMBERED),
            TurnCause::Request { message, .. } => number(message),
            _ => {}
        }
        let local = Now {
            monotonic: Instant::ZERO + self.turn.now.monotonic.since(began),
            wall: WallTime(WALL_EPOCH.wrapping_add((self.at - recording.lag) as i64)),
        };
        let mut records = vec![EventKind::Turn { local, reason }];
        let formatter = TurnFormatter { node: self.node, incarnation: recording.origin.incarnation, began };
        for output in &self.turn.outputs {
            match records.push_mut(formatter.effect(output)) {
                EventKind::Send { messages, .. } => {
                    messages.iter_mut().zip(&mut frame_ids).for_each(|(sent, id)| sent.message = id);
                }
                EventKind::Respond { sent, .. } => number(&mut sent.message),
                _ => {}
            }
        }
        records.extend(self.is_last.then_some(EventKind::Down { power: false, dropped: 0 }));
        records
    }
}

/// The model of the run that some recordings have recorded.
pub(crate) struct RecordedModel<'a> {
    recordings: &'a [SurveyedRecording],
    reader: RunReader,
    /// It has what all turns so far have described, until the caller discards that.
    pub(crate) words: Descriptions,
    /// The number of events so far.
    pub(crate) events: u64,
}

impl<'a> RecordedModel<'a> {
    /// Begins a model whose descriptions have at most `width` characters.
    pub(crate) fn new(
        format: &dyn RecordingFormat,
        recordings: &'a [SurveyedRecording],
        width: usize,
    ) -> Self {
        let of_nodes = recordings.chunk_by(|one, next| one.origin.node == next.origin.node);
        let processes = of_nodes
            .filter_map(|own| Some((own[0].origin.node.0, format.subject(&own[0].header).ok()?.process)));
        let words = Descriptions::of_processes(processes.collect(), width);
        RecordedModel { recordings, reader: RunReader::of_recordings(), words, events: 0 }
    }

    /// Returns the event of the next record, which belongs to `turn`. `received` has the bytes if it is an arrival.
    pub(crate) fn read<'e>(
        &mut self,
        turn: &RecordedTurn,
        at: u64,
        who: Actor,
        what: EventKind<'e>,
        received: &[u8],
    ) -> ModelEvent<'e> {
        self.events += 1;
        let index = self.events;
        if let EventKind::Turn { .. } = what {
            let describe = |(op, line): &(OperationId, String)| match *op {
                LIBRARY_LINE => Some((index, *op, line.clone())),
                _ => Some((index, *op, described_write(*op, &turn.writes)?)),
            };
            // A batch has a description for each of its records, which are joined.
            let mut writes: Vec<_> = turn.writes.iter().collect();
            writes.dedup_by(|next, first| next.0 == first.0 && first.0 != LIBRARY_LINE);
            self.words.add_writes(writes.into_iter().filter_map(describe).collect());
        }
        let is_node = matches!(who, Actor::Node(_));
        let incarnation = if is_node { self.recordings[turn.recording].origin.incarnation } else { 0 };
        let record = Event { index, offset: 0, at: Instant::from_nanos(at), who, incarnation, what };
        self.reader.read(record, Some(received))
    }
}

//! Replays the nodes side by side, so that each message is sent before it is received, whatever their clocks read.
//!
//! Recordings have no ids of messages. A link delivers in order, so a message is the oldest one with its bytes that has
//! been sent on its link, and those before it are lost.

use super::IdentifiedRecording;
use crate::session::{Ending, RecordingReplay};
use crate::subject::{ObservedProcess, RecordingFormat};
use crate::watch::Reporter;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::{Input, NodeId};
use seedfast_campaign::options::Until;
use seedfast_campaign::otlp::TurnOutput;
use seedfast_campaign::user_error::UserError;
use seedfast_runtime::recording::Unreadable;
use std::collections::VecDeque;
use std::path::PathBuf;

/// Maximum number of messages that are kept for a link. Those to a node that is down are never received.
const MAX_IN_TRANSIT: usize = 16_384;

/// A turn that is due.
pub(super) struct MergedTurn<'a> {
    pub(super) node: u8,
    /// The recorded wall time, in nanoseconds.
    pub(super) at: u64,
    pub(super) input: &'a Input,
    /// The send of the message that it receives, if that was recorded.
    pub(super) sent: Option<TurnOutput>,
    /// The process after the turn, with its outputs.
    pub(super) process: &'a ObservedProcess,
    /// Whether the real node had the same outputs. It may have ended within the turn.
    pub(super) has_effects: bool,
    /// Whether the recording ends with it.
    pub(super) is_last: bool,
    pub(super) links: &'a mut RecordedLinks,
}

/// What a node has yet to receive.
#[derive(Default)]
struct NodeInbox {
    /// The hashes and the sends of the messages, by sender.
    in_transit: Vec<VecDeque<(u64, TurnOutput)>>,
    /// The sender and the hash of the message that its next turn receives, until that is sent.
    awaited: Option<(usize, u64)>,
}

/// The inboxes of the nodes, by their ids.
pub(super) struct RecordedLinks(Vec<NodeInbox>);

impl RecordedLinks {
    pub(super) fn send(
        &mut self,
        from: u8,
        to: impl Iterator<Item = NodeId>,
        frame: &[u8],
        sent: TurnOutput,
    ) {
        let (from, hash) = (usize::from(from), xxh3_64(frame));
        for to in to {
            let Some(inbox) = self.0.get_mut(usize::from(to.0)) else { continue };
            let link = &mut inbox.in_transit[from];
            if link.len() == MAX_IN_TRANSIT {
                link.pop_front();
            }
            link.push_back((hash, sent));
            inbox.awaited.take_if(|awaited| *awaited == (from, hash));
        }
    }
}

impl NodeInbox {
    fn position(&self, (from, hash): (usize, u64)) -> Option<usize> {
        self.in_transit.get(from)?.iter().position(|(sent, _)| *sent == hash)
    }

    fn take(&mut self, message: (usize, u64)) -> Option<TurnOutput> {
        let position = self.position(message)?;
        self.in_transit[message.0].drain(..=position).next_back().map(|(_, sent)| sent)
    }
}

/// A recording whose latest turn has been replayed, but not exported.
struct AdvancingRecording<'a> {
    path: PathBuf,
    session: RecordingReplay<'a>,
    at: u64,
    /// The sender and the hash of the message that the turn receives.
    received: Option<(usize, u64)>,
    has_effects: bool,
    is_last: bool,
}

impl AdvancingRecording<'_> {
    /// Replays the next turn, and returns whether there was one.
    fn advance(&mut self) -> Result<bool, UserError> {
        if self.is_last {
            return Ok(false);
        }
        let number = self.session.replay.so_far().0 + 1;
        self.session.selection.until = Some(Until::Turn(number));
        let ending = self.session.run(|_| Ok(()))?;
        let is_sound = match &ending {
            Ending::Differs(_) => false,
            Ending::Panicked { also_there, .. } => *also_there,
            Ending::Unreadable(why) => matches!(why, Unreadable::Torn { .. }),
            Ending::Marked(_) | Ending::Open | Ending::Unfinished | Ending::Skipped(_) | Ending::Stopped => {
                true
            }
        };
        if !is_sound {
            let path = self.path.display();
            return Err(UserError::new(format!(
                "{path} does not replay to its end, so its traces would be incomplete: leave it out, or see `replay {path}`"
            )));
        }
        let Some(turn) = self.session.replay.turn().filter(|turn| turn.number == number) else {
            return Ok(false);
        };
        // OTLP has no times before 1970, and takes 0 as a missing one.
        self.at = turn.now.wall.0.max(1).cast_unsigned();
        self.received = match &turn.input {
            Input::Receive { from, frame, .. } => Some((from.0.into(), xxh3_64(frame))),
            _ => None,
        };
        self.has_effects = self.session.replay.compared() && !matches!(ending, Ending::Panicked { .. });
        self.is_last = !matches!(ending, Ending::Stopped);
        Ok(true)
    }
}

#[derive(Default)]
struct NodeRecordings<'a> {
    present: Option<AdvancingRecording<'a>>,
    later: VecDeque<PathBuf>,
}

pub(super) struct MergedRecordings<'a> {
    format: &'a dyn RecordingFormat,
    reporter: &'a Reporter,
    has_values: bool,
    /// By their ids.
    nodes: Vec<NodeRecordings<'a>>,
    links: RecordedLinks,
    /// The node whose turn was returned last.
    previous: Option<usize>,
}

impl<'a> MergedRecordings<'a> {
    /// Opens recordings that are sorted by node and incarnation.
    pub(super) fn open(
        format: &'a dyn RecordingFormat,
        recordings: Vec<IdentifiedRecording>,
        has_values: bool,
        reporter: &'a Reporter,
    ) -> Result<Self, UserError> {
        let count = recordings.last().map_or(0, |last| usize::from(last.origin.node.0) + 1);
        let mut nodes: Vec<_> = (0..count).map(|_| NodeRecordings::default()).collect();
        for IdentifiedRecording { path, origin, .. } in recordings {
            nodes[usize::from(origin.node.0)].later.push_back(path);
        }
        let inbox = |_| NodeInbox { in_transit: vec![VecDeque::new(); count], awaited: None };
        let links = RecordedLinks((0..count).map(inbox).collect());
        let mut merged = MergedRecordings { format, reporter, has_values, nodes, links, previous: None };
        (0..count).try_for_each(|node| merged.advance(node))?;
        Ok(merged)
    }

    /// Replays the next turn of a node, which may be the first of its next recording.
    fn advance(&mut self, node: usize) -> Result<(), UserError> {
        let NodeRecordings { present, later } = &mut self.nodes[node];
        loop {
            if let Some(recording) = present
                && recording.advance()?
            {
                let inbox = &mut self.links.0[node];
                inbox.awaited = recording.received.filter(|message| inbox.position(*message).is_none());
                return Ok(());
            }
            *present = None;
            let Some(path) = later.pop_front() else { return Ok(()) };
            *present = RecordingReplay::open(self.format, &path, true, self.reporter)?.map(|session| {
                session.replay.process().describes_only_timers.set(!self.has_values);
                AdvancingRecording { path, session, at: 0, received: None, has_effects: true, is_last: false }
            });
        }
    }

    /// Returns the node with the earliest turn that needs no message yet to be sent. If all wait, a send is missing from
    /// the recordings, and the earliest continues without it.
    fn next_node(&self) -> Option<usize> {
        let mut best = None;
        for (node, recordings) in self.nodes.iter().enumerate() {
            let Some(recording) = &recordings.present else { continue };
            let sender = self.links.0[node].awaited.and_then(|(from, _)| self.nodes.get(from));
            let rank = (sender.is_some_and(|sender| sender.present.is_some()), recording.at, node);
            if best.is_none_or(|best| rank < best) {
                best = Some(rank);
            }
        }
        best.map(|(.., node)| node)
    }

    pub(super) fn next_turn(&mut self) -> Result<Option<MergedTurn<'_>>, UserError> {
        if let Some(node) = self.previous {
            self.advance(node)?;
        }
        self.previous = self.next_node();
        let Some(node) = self.previous else { return Ok(None) };
        let recording = self.nodes[node].present.as_ref().expect("only such nodes are chosen");
        let replay = &recording.session.replay;
        Ok(Some(MergedTurn {
            node: node as u8,
            at: recording.at,
            input: &replay.turn().expect("it has advanced").input,
            sent: recording.received.and_then(|message| self.links.0[node].take(message)),
            process: replay.process(),
            has_effects: recording.has_effects,
            is_last: recording.is_last,
            links: &mut self.links,
        }))
    }
}

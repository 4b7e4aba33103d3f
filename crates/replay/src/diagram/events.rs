//! Converts merged turns to the events of a trace, and adds what no recording contains: clients, and the ends of nodes.

use super::SurveyedRecording;
use super::window::DrawnTurn;
use crate::lines::{TurnFormatter, cause, described_write};
use crate::session::Ending;
use crate::subject::ObservedProcess;
use seedfast_boundary::{Input, Instant, Kind, Now, OWN_MESSAGES, ObservationKind, Process, WallTime};
use seedfast_campaign::DescribedEvent;
use seedfast_runtime::recording::{RecordingEnd, Replay, Unreadable};
use seedfast_sim::WALL_EPOCH;
use seedfast_sim::trace::{Actor, Event, EventKind, SendOutcome, TurnCause, UNNUMBERED};
use std::collections::{HashMap, HashSet};

/// Maximum number of lanes for clients. Further connections share them.
const CLIENT_LANES: usize = 6;
/// A node counts as killed if its recording has no end mark, and another one is longer by this many nanoseconds.
const KILLED_AFTER: i128 = 1_000_000_000;

/// Returns the events, and the number of nodes that they name. `describers` has a process for each recording.
pub(super) fn convert<'a>(
    turns: &'a [DrawnTurn],
    recordings: &[SurveyedRecording],
    describers: &[Replay<ObservedProcess>],
) -> (Vec<DescribedEvent<'a>>, u8) {
    let messages = turns.iter().map(|drawn| super::clocks::sent(drawn.node, &drawn.turn).count() as u64);
    let mut converter = EventConverter {
        next_id: messages.sum(),
        delivered: turns.iter().filter_map(|drawn| drawn.received).collect(),
        nodes: recordings.iter().map(|recording| recording.origin.node.0 + 1).max().unwrap_or(0),
        ..EventConverter::default()
    };
    for drawn in turns {
        let (recording, process) =
            (&recordings[drawn.recording], &describers[drawn.recording].process().process);
        converter.at = Instant::from_nanos(drawn.at as u64);
        converter.incarnation = recording.origin.incarnation;
        converter.add_input(drawn, recording, process);
        converter.add_outputs(drawn, recording, process);
        if drawn.turn.number == recording.turns {
            converter.add_end(recording, recordings);
        }
    }
    (converter.events, converter.nodes)
}

#[derive(Default)]
struct EventConverter<'a> {
    events: Vec<DescribedEvent<'a>>,
    /// The time and the incarnation of the current turn.
    at: Instant,
    incarnation: u32,
    nodes: u8,
    /// The id of the next request or response.
    next_id: u64,
    delivered: HashSet<u64>,
    /// Numbers for the connections of all recordings, each of which counts its own.
    connections: HashMap<(usize, u64), u64>,
    /// The client's lane of each of those numbers.
    clients: HashMap<u64, u8>,
}

impl<'a> EventConverter<'a> {
    fn push(&mut self, who: Actor, what: EventKind<'a>, description: Option<String>) {
        let incarnation = if matches!(who, Actor::Node(_)) { self.incarnation } else { 0 };
        let event =
            Event { index: self.events.len() as u64 + 1, offset: 0, at: self.at, who, incarnation, what };
        self.events.push(DescribedEvent { event, description });
    }

    fn renumber(&mut self, drawn: &DrawnTurn, connection: &mut u64) {
        let next = self.connections.len() as u64;
        *connection = *self.connections.entry((drawn.recording, *connection)).or_insert(next);
    }

    /// Returns a message from or to a client. Clients are not recorded, so it takes no time.
    fn client_message(&mut self, to: u8) -> SendOutcome {
        self.next_id += 1;
        SendOutcome { message: self.next_id - 1, to, at: Some(self.at), copy: None, fate: "on its way" }
    }

    fn add_input(&mut self, drawn: &'a DrawnTurn, recording: &SurveyedRecording, process: &dyn Process) {
        let (mut reason, mut description) = (cause(&drawn.turn.input), None);
        match (&mut reason, &drawn.turn.input) {
            (TurnCause::Receive { message, .. }, Input::Receive { kind, frame, .. }) => {
                *message = drawn.received.unwrap_or(UNNUMBERED);
                description = process.describe(*kind, frame);
            }
            (TurnCause::Request { message, connection, session, sequence }, Input::Request { bytes, .. }) => {
                self.renumber(drawn, connection);
                let (connection, session, sequence) = (*connection, *session, *sequence);
                let next = (self.clients.len() % CLIENT_LANES) as u8;
                let client = *self.clients.entry(connection).or_insert(next);
                let sent = self.client_message(drawn.node.0);
                *message = sent.message;
                description = process.describe_request(bytes);
                let request = EventKind::ClientRequest { connection, session, sequence, sent, bytes };
                self.push(Actor::Client(client), request, description.clone());
            }
            (TurnCause::Timer { .. }, _) => description = described_write(OWN_MESSAGES, &drawn.writes),
            (TurnCause::Closed { connection }, _) => self.renumber(drawn, connection),
            _ => {}
        }
        let local = Now {
            monotonic: Instant::ZERO + drawn.turn.now.monotonic.since(recording.first.monotonic),
            wall: WallTime(WALL_EPOCH.wrapping_add((drawn.at - recording.lag) as i64)),
        };
        self.push(Actor::Node(drawn.node.0), EventKind::Turn { local, reason }, description);
    }

    fn add_outputs(&mut self, drawn: &'a DrawnTurn, recording: &SurveyedRecording, process: &dyn Process) {
        let formatter = TurnFormatter {
            node: drawn.node,
            incarnation: self.incarnation,
            began: recording.first.monotonic,
        };
        let (mut ids, mut responses) = (drawn.first_sent.., Vec::new());
        for output in &drawn.turn.outputs {
            let mut what = formatter.effect(output);
            let description = match &mut what {
                EventKind::Send { kind, frame, messages, .. } => {
                    for (sent, id) in messages.iter_mut().zip(&mut ids) {
                        sent.message = id;
                        if !self.delivered.contains(&id) {
                            sent.fate = "not received in this diagram";
                        }
                        self.nodes = self.nodes.max(sent.to + 1);
                    }
                    process.describe(Kind(*kind), frame)
                }
                EventKind::Respond { connection, sent, bytes } => {
                    self.renumber(drawn, connection);
                    *sent = self.client_message(sent.to);
                    let description = process.describe_response(bytes);
                    responses.push((*connection, sent.message, description.clone()));
                    description
                }
                EventKind::Submit { op, .. } => described_write(*op, &drawn.writes),
                _ => None,
            };
            self.push(Actor::Node(drawn.node.0), what, description);
        }
        for (connection, message, description) in responses {
            if let Some(&client) = self.clients.get(&connection) {
                self.push(
                    Actor::Client(client),
                    EventKind::ClientResponse { connection, message },
                    description,
                );
            }
        }
    }

    fn add_end(&mut self, recording: &SurveyedRecording, all: &[SurveyedRecording]) {
        let node = recording.origin.node;
        let outlasts = |other: &SurveyedRecording| {
            other.end() > recording.end() + if other.origin.node == node { 0 } else { KILLED_AFTER }
        };
        let down = EventKind::Down { power: false, dropped: 0 };
        let (what, words) = match recording.ending {
            Ending::Open | Ending::Unreadable(Unreadable::Torn { .. }) if all.iter().any(outlasts) => {
                (down, "the replica was killed".into())
            }
            Ending::Marked(RecordingEnd::Stopped | RecordingEnd::Halted)
            | Ending::Unfinished
            | Ending::Skipped(_)
            | Ending::Panicked { also_there: true, .. } => (down, recording.end_reason()),
            _ => (
                EventKind::Observe { kind: ObservationKind::LOG.0, bytes: b"the recording ends" },
                recording.end_reason(),
            ),
        };
        self.push(Actor::Node(node.0), what, Some(words));
    }
}

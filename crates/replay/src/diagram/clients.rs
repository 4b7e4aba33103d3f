//! Adds to the drawn turns what no recording contains: the clients, and the ends of nodes.

use super::end_reason;
use crate::reader::{RecordedModel, RecordedTurn, SurveyedRecording};
use crate::session::Ending;
use seedfast_boundary::{Instant, ObservationKind};
use seedfast_campaign::RecordedPicture;
use seedfast_runtime::recording::{RecordingEnd, Unreadable};
use seedfast_sim::trace::{Actor, EventKind, SendOutcome, TurnCause};
use std::collections::{HashMap, HashSet};

/// Maximum number of lanes for clients. Further connections share them.
const CLIENT_LANES: usize = 6;
/// A node counts as killed if its recording has no end mark, and another one is longer by this many nanoseconds.
const KILLED_AFTER: i128 = 1_000_000_000;

/// The connections of the diagram.
#[derive(Default)]
struct DrawnConnections {
    /// Numbers from 1 for the connections of all recordings, each of which counts its own.
    numbers: HashMap<(usize, u64), u64>,
    /// The client's lane of each of those numbers.
    clients: HashMap<u64, u8>,
}

impl DrawnConnections {
    fn renumber(&mut self, turn: &RecordedTurn, connection: &mut u64) {
        let next = self.numbers.len() as u64 + 1;
        *connection = *self.numbers.entry((turn.recording, *connection)).or_insert(next);
    }

    fn client(&mut self, connection: u64) -> Actor {
        let next = (self.clients.len() % CLIENT_LANES) as u8;
        Actor::Client(*self.clients.entry(connection).or_insert(next))
    }
}

/// Returns the picture of the turns.
pub(super) fn draw(
    turns: &[RecordedTurn],
    recordings: &[SurveyedRecording],
    model: &mut RecordedModel<'_>,
) -> RecordedPicture {
    let recorded = recordings.iter().map(|recording| recording.origin.node);
    let nodes = recorded.chain(turns.iter().flat_map(RecordedTurn::receivers)).map(|node| node.0 + 1).max();
    let mut picture = RecordedPicture::new(nodes.unwrap_or(0));
    let delivered: HashSet<u64> = turns.iter().filter_map(|turn| turn.received).collect();
    let mut connections = DrawnConnections::default();
    for turn in turns {
        let recording = &recordings[turn.recording];
        let node = Actor::Node(turn.node.0);
        let mut add = |who: Actor, what: EventKind<'_>, received: &[u8]| {
            let event = model.read(turn, turn.at as u64, who, what, received);
            picture.add(&event, &model.words);
        };
        // Clients are not recorded, so their messages take no time.
        let at = Some(Instant::from_nanos(turn.at as u64));
        let mut responses = Vec::new();
        let mut stop = None;
        for mut what in turn.records(recording) {
            match what {
                EventKind::Turn {
                    reason: TurnCause::Request { message, ref mut connection, session, sequence },
                    ..
                } => {
                    connections.renumber(turn, connection);
                    let connection = *connection;
                    let sent = SendOutcome { message, to: turn.node.0, at, copy: None, fate: "on its way" };
                    let bytes = turn.received_bytes();
                    let request = EventKind::ClientRequest { connection, session, sequence, sent, bytes };
                    add(connections.client(connection), request, &[]);
                }
                EventKind::Turn { reason: TurnCause::Closed { ref mut connection }, .. } => {
                    connections.renumber(turn, connection);
                }
                EventKind::Send { ref mut messages, .. } => {
                    let lost = messages.iter_mut().filter(|sent| !delivered.contains(&sent.message));
                    lost.for_each(|sent| sent.fate = "not received in this diagram");
                }
                EventKind::Respond { ref mut connection, ref mut sent, bytes } => {
                    connections.renumber(turn, connection);
                    sent.at = at;
                    responses.push((*connection, sent.message, bytes));
                }
                EventKind::Down { .. } => {
                    stop = Some(what);
                    continue;
                }
                _ => {}
            }
            add(node, what, turn.received_bytes());
        }
        for (connection, message, bytes) in responses {
            if let Some(&client) = connections.clients.get(&connection) {
                add(Actor::Client(client), EventKind::ClientResponse { connection, message }, bytes);
            }
        }
        let Some(stop) = stop else { continue };
        if let Some(reason) = stop_reason(recording, recordings) {
            add(node, stop, &[]);
            picture.explain_stop(&reason);
        } else {
            let line = format!("the recording ends: {}", end_reason(recording));
            add(node, EventKind::Observe { kind: ObservationKind::LOG.0, bytes: line.as_bytes() }, &[]);
        }
    }
    picture
}

/// Returns why a node has stopped at the end of its recording, unless it may have continued.
fn stop_reason(recording: &SurveyedRecording, all: &[SurveyedRecording]) -> Option<String> {
    let outlasts = |other: &SurveyedRecording| {
        other.end()
            > recording.end() + if other.origin.node == recording.origin.node { 0 } else { KILLED_AFTER }
    };
    match recording.ending {
        Ending::Open | Ending::Unreadable(Unreadable::Torn { .. }) if all.iter().any(outlasts) => {
            Some("the replica was killed".into())
        }
        Ending::Marked(RecordingEnd::Stopped | RecordingEnd::Halted)
        | Ending::Unfinished
        | Ending::Skipped(_)
        | Ending::Panicked { also_there: true, .. } => Some(end_reason(recording)),
        _ => None,
    }
}

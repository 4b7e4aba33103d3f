//! Counts the arrivals of a trace on each link, as the world does when a deviation waits for its message.

use seedfast_sim::BTreeMap;
use seedfast_sim::trace::{Actor, Event, EventKind, TurnCause};

/// The sending and the receiving endpoint.
type LinkEnds = (u8, u8);

#[derive(Default)]
pub(super) struct ArrivalCounter {
    /// Number of nodes, which is also the endpoint of the first client.
    nodes: u8,
    messages: BTreeMap<u64, LinkEnds>,
    /// The link from the client to the node, for each connection.
    connections: BTreeMap<u64, LinkEnds>,
    at_this_instant: BTreeMap<LinkEnds, u32>,
}

impl ArrivalCounter {
    pub(super) fn new(nodes: u8) -> Self {
        ArrivalCounter { nodes, ..Self::default() }
    }

    pub(super) fn begin_instant(&mut self) {
        self.at_this_instant.clear();
    }

    /// If the event delivers a message, returns its link and the number of arrivals there before it at this instant.
    pub(super) fn see(&mut self, event: &Event<'_>) -> Option<(LinkEnds, u32)> {
        self.note_departure(event);
        let link = *match &event.what {
            EventKind::Turn {
                reason: TurnCause::Receive { message, .. } | TurnCause::Request { message, .. },
                ..
            }
            | EventKind::ClientResponse { message, .. }
            | EventKind::Stopped { message, .. } => self.messages.get(message)?,
            EventKind::Turn { reason: TurnCause::Control { connection, .. }, .. } => {
                self.connections.get(connection)?
            }
            _ => return None,
        };
        let arrivals = self.at_this_instant.entry(link).or_default();
        *arrivals += 1;
        (!matches!(event.what, EventKind::Stopped { .. })).then_some((link, *arrivals - 1))
    }

    fn note_departure(&mut self, event: &Event<'_>) {
        match (event.who, &event.what) {
            (Actor::Node(node), EventKind::Send { messages, .. }) => {
                self.messages.extend(messages.iter().map(|sent| (sent.message, (node, sent.to))));
            }
            (Actor::Client(client), EventKind::ClientRequest { connection: connection @ 1.., sent, .. }) => {
                let link = (self.nodes + client, sent.to);
                self.connections.insert(*connection, link);
                self.messages.insert(sent.message, link);
            }
            (_, EventKind::Respond { connection, sent, .. }) => {
                if let Some(&(client, node)) = self.connections.get(connection) {
                    self.messages.insert(sent.message, (node, client));
                }
            }
            _ => {}
        }
    }
}

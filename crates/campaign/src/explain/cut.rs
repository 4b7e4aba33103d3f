//! The state of a run at one moment, for `replay --at`. A prefix of the trace is a consistent cut, because no message
//! is received before it is sent.

use super::programs::program_views;
use super::{seconds, section};
use crate::base::text::count;
use crate::run::events::{self, Descriptions, EventFormatter};
use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::trace::{Actor, Event, EventKind, SendOutcome, TurnCause};

/// A vector clock: for each node and client, the number of its inputs that happened before.
type InputCounts = BTreeMap<Actor, u64>;

/// What the trace contains about a node or a client.
#[derive(Default)]
struct ActorState<'a> {
    clock: InputCounts,
    incarnation: u32,
    is_down: bool,
    last_observation: Option<Event<'a>>,
}

struct CutMessage<'a> {
    from: Actor,
    to: Actor,
    sent_at: u64,
    clock: InputCounts,
    /// The number of copies that have neither arrived nor been dropped.
    copies: usize,
    /// `None` between a client and a node.
    kind: Option<u8>,
    bytes: &'a [u8],
}

#[derive(Default)]
struct ConsistentCut<'a> {
    actors: BTreeMap<Actor, ActorState<'a>>,
    in_flight: BTreeMap<u64, CutMessage<'a>>,
    /// The client of each connection.
    clients: BTreeMap<u64, Actor>,
}

/// The fate of a message that a clogged link delivers later.
const HELD: &str = "clogged, held";

impl<'a> ConsistentCut<'a> {
    fn add(&mut self, event: &Event<'a>) {
        match &event.what {
            EventKind::Turn { reason: TurnCause::EndOfBurst, .. } => {}
            EventKind::Turn {
                reason: TurnCause::Receive { message, .. } | TurnCause::Request { message, .. },
                ..
            }
            | EventKind::ClientResponse { message, .. } => {
                let sender = self.remove_copy(*message);
                self.tick(event, sender);
            }
            EventKind::Turn { .. }
            | EventKind::ClientStart { .. }
            | EventKind::ClientTimer { .. }
            | EventKind::ClientClosed { .. } => self.tick(event, InputCounts::new()),
            EventKind::Send { kind, frame, messages, .. } => {
                messages
                    .iter()
                    .for_each(|sent| self.send(event, Actor::Node(sent.to), sent, Some(*kind), frame));
            }
            EventKind::ClientRequest { connection, sent, bytes, .. } => {
                self.clients.insert(*connection, event.who);
                self.send(event, Actor::Node(sent.to), sent, None, bytes);
            }
            EventKind::Respond { connection, sent, bytes } => {
                if let Some(client) = self.clients.get(connection) {
                    self.send(event, *client, sent, None, bytes);
                }
            }
            EventKind::Stopped { message, why } if *why != HELD => drop(self.remove_copy(*message)),
            EventKind::Down { .. } => self.actors.entry(event.who).or_default().is_down = true,
            EventKind::Observe { .. } => {
                self.actors.entry(event.who).or_default().last_observation = Some(event.clone());
            }
            _ => {}
        }
    }

    fn tick(&mut self, event: &Event<'_>, sender: InputCounts) {
        let state = self.actors.entry(event.who).or_default();
        (state.incarnation, state.is_down) = (event.incarnation, false);
        for (actor, inputs) in sender {
            state.clock.entry(actor).and_modify(|own| *own = inputs.max(*own)).or_insert(inputs);
        }
        *state.clock.entry(event.who).or_default() += 1;
    }

    fn send(&mut self, event: &Event<'_>, to: Actor, sent: &SendOutcome, kind: Option<u8>, bytes: &'a [u8]) {
        let copies = usize::from(sent.at.is_some()) + usize::from(sent.copy.is_some());
        if copies > 0 {
            let (from, sent_at) = (event.who, event.at.as_nanos());
            let clock = self.actors.entry(from).or_default().clock.clone();
            self.in_flight.insert(sent.message, CutMessage { from, to, sent_at, clock, copies, kind, bytes });
        }
    }

    /// Takes one copy of a message off the network, and returns its sender's clock.
    fn remove_copy(&mut self, id: u64) -> InputCounts {
        let Some(message) = self.in_flight.get_mut(&id) else { return InputCounts::new() };
        message.copies -= 1;
        let clock = message.clock.clone();
        if message.copies == 0 {
            self.in_flight.remove(&id);
        }
        clock
    }
}

/// Formats the state at the end of `trace`. `states` has what the processes of a protocol report about themselves.
pub(crate) fn lines(
    trace: &[u8],
    words: &Descriptions,
    states: &[Option<String>],
    explanation: Option<&Explanation>,
) -> Vec<String> {
    let mut cut = ConsistentCut::default();
    events::read(trace).for_each(|event| cut.add(&event));
    let node = |actor: Actor| if let Actor::Node(node) = actor { Some(usize::from(node)) } else { None };
    let program = |actor| explanation?.nodes.get(node(actor)?);
    let name = |actor| program(actor).map_or_else(|| actor.to_string(), |program| program.name.clone());
    let mut lines = Vec::new();
    for (&actor, state) in &cut.actors {
        let entry = |other: &Actor| format!("{} {}", name(*other), state.clock.get(other).unwrap_or(&0));
        let mut own =
            vec![format!("vector clock [{}]", cut.actors.keys().map(entry).collect::<Vec<_>>().join(", "))];
        match (program(actor), node(actor).and_then(|node| states.get(node)?.as_ref())) {
            (Some(program), _) => own.extend(program_views().state_lines(program)),
            (None, Some(state)) => own.extend(state.lines().map(str::to_owned)),
            (None, None) => own.extend(state.last_observation.iter().map(|event| {
                format!("last observation: {}", EventFormatter::new(words).format_event(event).trim_start())
            })),
        }
        let status = match node(actor) {
            Some(_) if state.is_down => ", down".to_owned(),
            Some(_) => format!(", incarnation {}", state.incarnation),
            None => String::new(),
        };
        lines.extend(section(&(name(actor) + &status), own));
    }
    let message_line = |(id, message): (&u64, &CutMessage<'_>)| {
        let contents = match (message.kind, message.from) {
            (Some(kind), sender) => words.of_frame(sender, kind, message.bytes),
            (None, Actor::Client(_)) => words.of_request(message.to, message.bytes),
            (None, server) => words.of_response(server, message.bytes),
        };
        let contents = contents.unwrap_or_else(|| count(message.bytes.len() as u64, "byte"));
        let (from, to, sent) = (name(message.from), name(message.to), seconds(message.sent_at));
        format!("#{id} {from} -> {to}, sent at {sent}: {contents}")
    };
    let none = cut.in_flight.is_empty().then(|| "none".to_owned());
    lines.extend(section("messages in flight", cut.in_flight.iter().map(message_line).chain(none).collect()));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_sim::{Scenario, World};

    #[test]
    fn every_cut_is_consistent_and_each_receipt_was_in_flight() {
        let toy = &seedfast_scenarios::toy::TOY;
        for seed in 0..10 {
            let subject = crate::run::rerun::Subject { scenario: toy, seed, plan: &toy.plan(seed) };
            let (_, trace) = subject.record(&mut World::new()).expect("the plan is valid");
            let mut cut = ConsistentCut::default();
            for event in events::read(&trace) {
                let EventKind::Turn { reason: TurnCause::Receive { message, .. }, .. } = event.what else {
                    cut.add(&event);
                    continue;
                };
                let sender = cut.in_flight[&message].clock.clone();
                cut.add(&event);
                let clock = &cut.actors[&event.who].clock;
                assert!(sender.iter().all(|(actor, inputs)| clock[actor] >= *inputs));
                assert!(clock.iter().all(|(actor, inputs)| cut.actors[actor].clock[actor] >= *inputs));
            }
        }
    }
}

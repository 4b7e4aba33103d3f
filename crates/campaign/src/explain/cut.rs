//! The state of a run at one moment, for `replay --at`. A prefix of the trace is a consistent cut, because no message
//! is received before it is sent.

use super::programs::program_views;
use super::{seconds, section};
use crate::base::text::count;
use crate::model::{self, Descriptions, MessageKind, ModelEvent, RunFact, RunMessage, TurnInput};
use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::trace::Actor;
use std::rc::Rc;

/// A vector clock: for each node and client, the number of its inputs that happened before.
type InputCounts = BTreeMap<Actor, u64>;

/// What the trace contains about a node or a client.
#[derive(Default)]
struct ActorState<'a> {
    clock: InputCounts,
    incarnation: u32,
    is_down: bool,
    last_observation: Option<ModelEvent<'a>>,
}

struct CutMessage<'a> {
    message: Rc<RunMessage>,
    /// The clock of its sender.
    clock: InputCounts,
    bytes: &'a [u8],
}

#[derive(Default)]
struct ConsistentCut<'a> {
    actors: BTreeMap<Actor, ActorState<'a>>,
    in_flight: BTreeMap<u64, CutMessage<'a>>,
}

impl<'a> ConsistentCut<'a> {
    fn add(&mut self, event: ModelEvent<'a>) {
        let arriving = event.fact.arriving_message();
        let sender = arriving.and_then(|message| match message.is_in_flight() {
            true => Some(self.in_flight.get(&message.outcome.message)?.clock.clone()),
            false => Some(self.in_flight.remove(&message.outcome.message)?.clock),
        });
        match event.fact {
            RunFact::Turn { input: TurnInput::EndOfBurst, .. }
            | RunFact::Send { kind: MessageKind::Close { .. }, .. } => {}
            RunFact::Turn { .. } => {
                let state = self.actors.entry(event.who).or_default();
                (state.incarnation, state.is_down) = (event.incarnation, false);
                for (actor, inputs) in sender.unwrap_or_default() {
                    state.clock.entry(actor).and_modify(|own| *own = inputs.max(*own)).or_insert(inputs);
                }
                *state.clock.entry(event.who).or_default() += 1;
            }
            RunFact::Send { bytes, messages, .. } => {
                for message in messages.into_iter().filter(|message| message.is_in_flight()) {
                    let clock = self.actors.entry(event.who).or_default().clock.clone();
                    self.in_flight.insert(message.outcome.message, CutMessage { message, clock, bytes });
                }
            }
            RunFact::Stop { .. } => self.actors.entry(event.who).or_default().is_down = true,
            RunFact::Observe { .. } => {
                let state = self.actors.entry(event.who).or_default();
                state.last_observation = Some(event);
            }
            _ => {}
        }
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
    model::read(trace).for_each(|event| cut.add(event));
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
            (None, None) => own.extend(
                state
                    .last_observation
                    .iter()
                    .map(|event| format!("last observation: {}", event.line(words).trim_start())),
            ),
        }
        let status = match node(actor) {
            Some(_) if state.is_down => ", down".to_owned(),
            Some(_) => format!(", incarnation {}", state.incarnation),
            None => String::new(),
        };
        lines.extend(section(&(name(actor) + &status), own));
    }
    let message_line = |(id, CutMessage { message, bytes, .. }): (&u64, &CutMessage<'_>)| {
        let contents = words.of_message(message.kind, message.from, message.to, bytes);
        let contents = contents.unwrap_or_else(|| count(bytes.len() as u64, "byte"));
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
            for event in model::read(&trace) {
                let (RunFact::Turn { .. }, Some(RunMessage { kind: MessageKind::Frame(_), outcome, .. })) =
                    (&event.fact, event.fact.arriving_message())
                else {
                    cut.add(event);
                    continue;
                };
                let sender = cut.in_flight[&outcome.message].clock.clone();
                let receiver = event.who;
                cut.add(event);
                let clock = &cut.actors[&receiver].clock;
                assert!(sender.iter().all(|(actor, inputs)| clock[actor] >= *inputs));
                assert!(clock.iter().all(|(actor, inputs)| cut.actors[actor].clock[actor] >= *inputs));
            }
        }
    }
}

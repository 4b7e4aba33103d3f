//! Holds messages between nodes. A plan cannot contain the script's conditions, so it names each message that met one.

use super::cluster::{DirectedCluster, step};
use seedfast_boundary::NodeId;
use seedfast_harness::reporting::clipped;
use seedfast_sim::{ArrivingMessage, DirectedStep, Fault, Nanos};
use seedfast_typed::{TypedService, decode, is_same_message, message_in};

/// Maximum number of characters with which a plan describes a message or a request.
pub(super) const TEXT_WIDTH: usize = 120;

/// The messages that [`DirectedCluster::hold`] or [`DirectedCluster::hold_next`] keeps from their receivers.
#[derive(Debug)]
pub struct MessageHold(usize);

type MessageCondition<M> = Box<dyn FnMut(NodeId, NodeId, &M) -> bool>;

struct HeldMessage {
    arrival: ArrivingMessage,
    /// Whether an ordered link has resent it because an earlier transmission is held.
    is_copy: bool,
    since: Nanos,
    text: String,
}

pub(super) struct HoldRule<M> {
    /// `None` once it takes no further message.
    condition: Option<MessageCondition<M>>,
    takes_one: bool,
    held: Vec<HeldMessage>,
}

impl<M> HoldRule<M> {
    fn takes(&mut self, arrival: &ArrivingMessage, message: &M) -> bool {
        let is_taken = self.condition.as_mut().is_some_and(|holds| holds(arrival.from, arrival.to, message));
        if is_taken && self.takes_one {
            self.condition = None;
        }
        is_taken
    }

    fn end(&mut self) -> Vec<HeldMessage> {
        self.condition = None;
        std::mem::take(&mut self.held)
    }
}

impl HeldMessage {
    fn duplicate(&self) -> Fault {
        let ArrivingMessage { id, from, to, .. } = self.arrival;
        step(to, DirectedStep::Duplicate { from: from.0, message: id, text: self.text.clone() })
    }

    fn release(self, is_dropped: bool) -> Fault {
        let ArrivingMessage { id, from, to, .. } = self.arrival;
        step(to, DirectedStep::Release { from: from.0, message: id, is_dropped, text: self.text })
    }
}

impl<S: TypedService> DirectedCluster<S> {
    /// From now on, holds each message for which `condition(from, to, message)` is true when it arrives. The messages of a
    /// node to itself do not pass the network, and cannot be held.
    pub fn hold(
        &mut self,
        condition: impl FnMut(NodeId, NodeId, &S::Message) -> bool + 'static,
    ) -> MessageHold {
        self.holds.push(HoldRule {
            condition: Some(Box::new(condition)),
            takes_one: false,
            held: Vec::new(),
        });
        MessageHold(self.holds.len() - 1)
    }

    /// Runs until such a message arrives, and holds only that one.
    #[track_caller]
    pub fn hold_next(
        &mut self,
        condition: impl FnMut(NodeId, NodeId, &S::Message) -> bool + 'static,
    ) -> MessageHold {
        let hold = self.hold(condition);
        self.holds[hold.0].takes_one = true;
        self.run_until("the message to hold arrives", |cluster| !cluster.holds[hold.0].held.is_empty());
        hold
    }

    /// Returns the held messages in the order of their arrival, each after its sender and its receiver.
    pub fn held(&self, hold: &MessageHold) -> Vec<(NodeId, NodeId, S::Message)> {
        let arrivals = self.holds[hold.0].held.iter().filter(|held| !held.is_copy).map(|held| &held.arrival);
        arrivals.filter_map(|arrival| Some((arrival.from, arrival.to, Self::message_of(arrival)?))).collect()
    }

    /// Ends a hold, and delivers its messages in order. One is lost if its link is cut or its receiver is down by now.
    #[track_caller]
    pub fn release(&mut self, hold: MessageHold) {
        let messages = self.holds[hold.0].end();
        self.refuse_if_late(&messages);
        self.act(messages.into_iter().map(|held| held.release(false)).collect());
    }

    /// Delivers a copy of each held message, and keeps holding them, so that they can arrive again later. A copy is lost if
    /// its link is cut or its receiver is down.
    #[track_caller]
    pub fn duplicate(&mut self, hold: &MessageHold) {
        let messages = &self.holds[hold.0].held;
        if messages.is_empty() {
            self.refuse("the hold has no message to duplicate: wait for one, as `hold_next` does");
        }
        self.refuse_if_late(messages);
        let steps = messages.iter().filter(|held| !held.is_copy).map(HeldMessage::duplicate).collect();
        self.act(steps);
    }

    /// Ends a hold, and drops its messages.
    pub fn discard(&mut self, hold: MessageHold) {
        let messages = self.holds[hold.0].end();
        self.act(messages.into_iter().map(|held| held.release(true)).collect());
    }

    /// Delivers what is still held at the end of the script, because a protocol may assume that no message is lost.
    pub(super) fn end_holds(&mut self) {
        let mut steps = Vec::new();
        for held in self.holds.iter_mut().flat_map(HoldRule::end).collect::<Vec<_>>() {
            let is_dropped = self.is_too_late(&held);
            steps.push(held.release(is_dropped));
        }
        self.act(steps);
    }

    #[track_caller]
    fn refuse_if_late(&self, messages: &[HeldMessage]) {
        if let Some(late) = messages.iter().find(|held| self.is_too_late(held)) {
            self.refuse(format!(
                "{} was held beyond `max_message_delay`: release it sooner, or `discard` it",
                late.text
            ));
        }
    }

    fn is_too_late(&self, held: &HeldMessage) -> bool {
        let delay = self.now().as_nanos() - held.since + super::LATENCY;
        self.nodes.inner.borrow().max_message_delay.is_some_and(|longest| delay >= longest)
    }

    fn message_of(arrival: &ArrivingMessage) -> Option<S::Message> {
        decode(message_in(&arrival.frame)).ok()
    }

    /// Offers the messages of an instant to the holds, the oldest hold first, and returns a step for each that is taken.
    pub(super) fn hold_arrivals(&mut self, at: Nanos) -> Vec<Fault> {
        let mut steps = Vec::new();
        if self.holds.is_empty() {
            return steps;
        }
        for arrival in self.run.arrivals(at) {
            let Some(message) = Self::message_of(&arrival) else { continue };
            let is_original = |held: &HeldMessage| is_same_message(&held.arrival.frame, &arrival.frame);
            let original = self.holds.iter().position(|rule| rule.held.iter().any(is_original));
            let Some(rule) =
                original.or_else(|| self.holds.iter_mut().position(|rule| rule.takes(&arrival, &message)))
            else {
                continue;
            };
            let text =
                clipped(&S::describe_message(&message).unwrap_or_else(|| format!("{message:?}")), TEXT_WIDTH);
            let hold = DirectedStep::Hold { from: arrival.from.0, message: arrival.id, text: text.clone() };
            steps.push(step(arrival.to, hold));
            self.holds[rule].held.push(HeldMessage { arrival, is_copy: original.is_some(), since: at, text });
        }
        steps
    }
}

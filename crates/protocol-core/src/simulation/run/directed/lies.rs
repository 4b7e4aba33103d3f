//! What a script makes a Byzantine node do.

use super::cluster::{DirectedCluster, IntoNodeId, step};
use super::messages::TEXT_WIDTH;
use crate::simulation::statements::nanos;
use seedfast_boundary::{BufferMut, NodeId};
use seedfast_harness::reporting::clipped;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{DirectedStep, LieRule, LieVerb};
use seedfast_typed::{TypedService, encode};
use std::time::Duration;

impl<S: TypedService> DirectedCluster<S> {
    /// Makes a node Byzantine (`Protocol::byzantine`) for the rest of the test. Judges ignore it from now on, and
    /// still count what it has done before, so call this first.
    #[track_caller]
    pub fn make_byzantine(&mut self, node: impl IntoNodeId) {
        let node = self.existing(node);
        let fault = PlannedStrike::new(node.0, StrikeEffect::Byzantine).into();
        if !self.run_instant(self.now().as_nanos() + 1, vec![fault]) {
            self.refuse(format!(
                "{node} cannot be Byzantine: declare `byzantine`, with a limit that allows it"
            ));
        }
    }

    /// For a time, a Byzantine node sends no message to these nodes.
    #[track_caller]
    pub fn mute(
        &mut self,
        node: impl IntoNodeId,
        to: impl IntoIterator<Item: IntoNodeId>,
        time: impl Into<Duration>,
    ) {
        let (node, to) = self.liar_and_receivers(node, to);
        self.begin_rule(node, LieRule { to, lasts: Some(nanos(time)), ..LieRule::new(LieVerb::Withhold) });
    }

    /// For a time, a Byzantine node sends to these nodes what the protocol's function makes of each message.
    #[track_caller]
    pub fn lie(
        &mut self,
        node: impl IntoNodeId,
        to: impl IntoIterator<Item: IntoNodeId>,
        time: impl Into<Duration>,
    ) {
        let (node, to) = self.liar_and_receivers(node, to);
        self.begin_rule(node, LieRule { to, lasts: Some(nanos(time)), ..LieRule::new(LieVerb::Replace) });
    }

    /// A Byzantine node sends this message now, even while it is mute.
    #[track_caller]
    pub fn forge(
        &mut self,
        node: impl IntoNodeId,
        to: impl IntoIterator<Item: IntoNodeId>,
        message: &S::Message,
    ) {
        let (node, to) = self.liar_and_receivers(node, to);
        let text =
            clipped(&S::describe_message(message).unwrap_or_else(|| format!("{message:?}")), TEXT_WIDTH);
        let forge = DirectedStep::forge(to, &encode(message, BufferMut::new()), text);
        self.act(vec![step(self.running(node), forge)]);
    }

    #[track_caller]
    fn begin_rule(&mut self, node: NodeId, rule: LieRule) {
        self.act(vec![PlannedStrike::new(node.0, StrikeEffect::Lie(rule)).into()]);
    }

    #[track_caller]
    fn liar_and_receivers(
        &self,
        node: impl IntoNodeId,
        to: impl IntoIterator<Item: IntoNodeId>,
    ) -> (NodeId, Vec<u8>) {
        let node = self.existing(node);
        let to = self.side(to);
        if !self.nodes.is_byzantine(node) {
            self.refuse(format!("{node} is honest: call `make_byzantine` first"));
        }
        if to.is_empty() {
            self.refuse("the list of receivers is empty: give it at least one node");
        }
        (node, to)
    }
}

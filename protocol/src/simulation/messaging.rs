//! What a plan decides about the messages of a protocol: their kinds, and how readily ordered links break.

use super::nodes::RunningNodes;
use super::planner::ProtocolPlanner;
use crate::definition::ProtocolDefinition;
use seedfast_boundary::Duration;
use seedfast_campaign::panics::quietly;
use seedfast_harness::sampler::Draws;
use seedfast_sim::trace::{Event, EventKind, TurnCause};
use seedfast_sim::{Plan, PlanKey};
use seedfast_typed::{LINK_TIMEOUT, LINK_TIMER};

/// The timeouts of links during the faults, in milliseconds; 0 is the real one, which few outages would outlast. The
/// shortest ends before a message is resent, so that each loss breaks its link.
const LINK_TIMEOUTS: [u64; 5] = [0, 0, SHORTEST_LINK_TIMEOUT, 200, 500];
pub(super) const SHORTEST_LINK_TIMEOUT: u64 = 90;

impl ProtocolPlanner<'_> {
    /// Kinds are part of a trace, so only plans with this key have the new ones. Bundles of 0.1.5 lack it.
    pub(super) fn set_kinds(&self, plan: &mut Plan) {
        let spec = &self.simulation;
        let needs_key = || quietly(|| (self.definition.peer_shapes)().hides_its_kind()).unwrap_or(true);
        if *spec.hides_kinds.get_or_init(needs_key) {
            plan.set(PlanKey::InnerKinds, 0);
        }
    }

    pub(super) fn draw_link_timeout(&self, plan: &mut Plan, draws: &Draws) {
        self.set_link_timeout(plan, draws.of("links").one_of(&LINK_TIMEOUTS));
    }

    pub(super) fn set_link_timeout(&self, plan: &mut Plan, millis: u64) {
        if self.definition.messaging.is_ordered {
            plan.set(PlanKey::LinkTimeoutMillis, millis);
        }
    }

    /// Returns the definition for one run.
    pub(super) fn planned_definition(&self, plan: &Plan) -> Result<ProtocolDefinition, String> {
        let mut definition = ProtocolDefinition::clone(&self.definition);
        if definition.messaging.is_ordered && !self.simulation.max_message_delays.is_empty() {
            return Err(
                "`ordered_links` resends messages, so `max_message_delay` cannot hold: remove one of them"
                    .to_owned(),
            );
        }
        definition.messaging.has_inner_kinds = plan.has(&PlanKey::InnerKinds);
        Ok(definition)
    }

    /// Keeps the timer of the links from being taken for one of the protocol.
    pub(super) fn without_link_timer<'a>(&self, mut event: Event<'a>) -> Option<Event<'a>> {
        match &mut event.what {
            _ if !self.definition.messaging.is_ordered => {}
            EventKind::SetTimer { id, .. } if *id == LINK_TIMER.0 => return None,
            // Its frames still need a turn to belong to.
            EventKind::Turn { reason, .. } if *reason == (TurnCause::Timer { id: LINK_TIMER.0 }) => {
                *reason = TurnCause::Writable { peer: 0 };
            }
            _ => {}
        }
        Some(event)
    }
}

/// Returns the timeout of the links from the first fault until the heal.
pub(super) fn faulty_link_timeout(plan: &Plan) -> Duration {
    match plan.get(&PlanKey::LinkTimeoutMillis) {
        None | Some(0) => LINK_TIMEOUT,
        Some(millis) => Duration::from_millis(1).times(millis.max(SHORTEST_LINK_TIMEOUT)),
    }
}

/// Changes the timeout of the running nodes and of later ones.
pub(super) fn change_link_timeout(
    definition: &mut ProtocolDefinition,
    nodes: &RunningNodes,
    timeout: Duration,
) {
    definition.messaging.link_timeout = timeout;
    for slot in &nodes.slots {
        if let Some(process) = &mut *slot.process.borrow_mut() {
            process.set_messaging(definition.messaging);
        }
    }
}

//! How the nodes of a run treat their messages, and when their ordered links break.

use super::nodes::RunningNodes;
use crate::definition::ProtocolDefinition;
use crate::simulation::plan::messages::SHORTEST_LINK_TIMEOUT;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_boundary::Duration;
use seedfast_sim::{Plan, PlanKey};
use seedfast_typed::{LINK_TIMEOUT, Nesting};
use seedfast_worker::panics::quietly;

/// Whether the first byte of a message is not its kind.
pub(super) fn hides_kinds(planner: &ProtocolPlanner<'_>) -> bool {
    let survey = || quietly(|| (planner.definition.peer_shapes)().hides_its_kind()).unwrap_or(true);
    *planner.simulation.hides_kinds.get_or_init(survey)
}

/// Returns the definition for one run.
pub(super) fn planned_definition(
    planner: &ProtocolPlanner<'_>,
    plan: &Plan,
) -> Result<ProtocolDefinition, String> {
    let mut definition = ProtocolDefinition::clone(&planner.definition);
    if definition.messaging.is_ordered && !planner.simulation.max_message_delays.is_empty() {
        return Err(
            "`ordered_links` resends messages, so `max_message_delay` cannot hold: remove one of them"
                .to_owned(),
        );
    }
    definition.messaging.has_inner_kinds = hides_kinds(planner);
    if plan.has(&PlanKey::DeepValues) {
        definition.nesting = Nesting::Deep;
    }
    Ok(definition)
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

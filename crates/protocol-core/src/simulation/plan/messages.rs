//! What a plan decides about the messages of a protocol: their limit, and how readily ordered links break.

use super::course::SeedCourse;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_harness::sampler::Draw;
use seedfast_runtime::transport::Limits;
use seedfast_sim::{Plan, PlanKey};

/// The limit of messages is one of these multiples of the smallest. A batch exceeds a limit that one entry does not.
const MESSAGE_FACTORS: [u64; 5] = [1, 1, 4, 16, 64];
/// The timeouts of links during the faults, in milliseconds; 0 is the real one, which few outages would outlast. The
/// shortest ends before a message is resent, so that each loss breaks its link.
const LINK_TIMEOUTS: [u64; 5] = [0, 0, SHORTEST_LINK_TIMEOUT, 200, 500];
pub(in crate::simulation) const SHORTEST_LINK_TIMEOUT: u64 = 90;

pub(super) fn draw_limit(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    let smallest = course.planner.simulation.smallest_message_limit.unwrap_or(Limits::DEFAULT.frame);
    let limit = u64::from(smallest) * draw.one_of(&MESSAGE_FACTORS);
    plan.set(PlanKey::MessageLimit, limit.min(Limits::DEFAULT.frame.into()));
}

/// Returns the limit of messages, if the plan has a small one. It is never below the declared one.
pub(in crate::simulation) fn message_limit(planner: &ProtocolPlanner<'_>, plan: &Plan) -> Option<u32> {
    let drawn = plan.get(&PlanKey::MessageLimit).filter(|bytes| *bytes > 0)?;
    Some(drawn.clamp(planner.simulation.smallest_message_limit?.into(), Limits::DEFAULT.frame.into()) as u32)
}

pub(super) fn draw_link_timeout(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    set_link_timeout(course.planner, plan, draw.one_of(&LINK_TIMEOUTS));
}

pub(super) fn set_link_timeout(planner: &ProtocolPlanner<'_>, plan: &mut Plan, millis: u64) {
    if planner.definition.messaging.is_ordered {
        plan.set(PlanKey::LinkTimeoutMillis, millis);
    }
}

//! Seeds in which all settings have their deployed values.

use super::phases::TIMEOUTS_PER_RECOVERY;
use super::pilot::timers;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_harness::sampler::MILLI;
use seedfast_sim::{Plan, PlanKey};

/// Gives a plan the deployed settings.
pub(in crate::simulation) fn set_deployed(planner: &ProtocolPlanner<'_>, plan: &mut Plan) {
    plan.set(PlanKey::DeployedSettings, 1);
    // The user's deadlines were chosen for the simulated ranges.
    let longest = timers(planner.deployed()).longest();
    if longest > timers(planner).longest() {
        let drawn = plan.get(&PlanKey::GraceMillis).unwrap_or_default();
        plan.set(PlanKey::GraceMillis, drawn + TIMEOUTS_PER_RECOVERY * longest / MILLI);
    }
}

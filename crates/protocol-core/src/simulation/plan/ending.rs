//! Seeds that end soon after the heal, unless their clients or judges need longer.

use super::course::SeedCourse;
use super::phases::RunPhases;
use seedfast_harness::sampler::Draw;
use seedfast_sim::{Plan, PlanKey};

pub(super) fn shorten(plan: &mut Plan, course: &SeedCourse<'_>, _: &mut Draw) {
    let Some(heal) = plan.schedule.heal_time() else { return };
    let settled = heal + RunPhases::of(&course.planner.simulation, plan).settling();
    plan.schedule.end = plan.schedule.end.min(settled);
    plan.set(PlanKey::EndsEarly, 0);
}

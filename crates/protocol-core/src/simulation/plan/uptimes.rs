//! Seeds whose monotonic clocks have run for months.

use super::course::SeedCourse;
use super::existing_nodes;
use super::phases::RunPhases;
use seedfast_harness::sampler::{Draw, MILLI, SECOND};
use seedfast_sim::{Clock, Nanos, Plan};

const DAY: Nanos = 24 * 3600 * SECOND;
/// The uptime at which a count of milliseconds outgrows 32 bits, after 49.7 days.
const MILLIS_WRAP: Nanos = MILLI << 32;
const MAX_UPTIME: Nanos = 360 * DAY;

pub(super) fn draw(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    let window = RunPhases::of(&course.planner.simulation, plan).window.min(DAY);
    let nodes = existing_nodes(plan);
    let schedule = &mut plan.schedule;
    schedule.clocks.resize(schedule.nodes.into(), Clock::default());
    for node in nodes.iter() {
        // A wrap does most harm while it happens.
        schedule.clocks[usize::from(node.0)].monotonic_offset = match draw.percent(50) {
            true => MILLIS_WRAP - draw.between(1, window),
            false => draw.between(50 * DAY, MAX_UPTIME),
        };
    }
}

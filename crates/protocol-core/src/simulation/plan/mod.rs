//! Turns the statements and a seed into a plan.
//!
//! `situations` is the table of all that a seed may have beside its faults, and `restrictions` decides which of its rows
//! the statements forbid. The tables of the faults are in `seedfast-harness`. Each other file has the draws of some rows,
//! and the functions with which a run reads their numbers.

mod clients;
mod course;
pub(super) mod deployed;
pub(super) mod devices;
mod ending;
pub(super) mod full_stack;
mod ids;
pub(super) mod messages;
mod operator;
pub(super) mod phases;
pub(super) mod pilot;
pub(super) mod restarts;
pub(super) mod restrictions;
mod rollout;
mod row;
mod situations;
pub(super) mod untested;
mod uptimes;

use crate::simulation::statements::ProtocolPlanner;
use course::SeedCourse;
use phases::RunPhases;
use restrictions::SeedRestrictions;
use row::SituationDraw;
use seedfast_boundary::PeerSet;
use seedfast_harness::sampler::{Draws, environment};
use seedfast_harness::{ProtocolSearch, add_clients};
use seedfast_runtime::transport;
use seedfast_sim::{Plan, PlanKey, Scenario, Turns};
use situations::SITUATIONS;

/// Number of operations in an exploration, whose size grows with each message.
const EXPLORED_OPERATIONS: u64 = 4;

/// Returns a number of a plan.
pub(super) fn number(plan: &Plan, key: PlanKey) -> u64 {
    plan.get(&key).unwrap_or_default()
}

/// Returns the founders and the spares of a plan.
pub(super) fn existing_nodes(plan: &Plan) -> PeerSet {
    PeerSet::first(plan.schedule.nodes.into()).and_not(plan.vacant_ids())
}

/// Returns the names of the situations of a plan.
pub(super) fn situations_in(plan: &Plan) -> Vec<&'static str> {
    SITUATIONS.iter().filter(|row| (row.is_in)(plan)).map(|row| row.name).collect()
}

/// Draws the plan of a seed.
pub(super) fn draw(planner: &ProtocolPlanner<'_>, seed: u64) -> Plan {
    let mut course = SeedCourse::new(planner, seed);
    for row in SITUATIONS {
        if let SituationDraw::Course(change) = row.draw
            && let Some(mut draw) = row.select(&course)
        {
            change(&mut course, &mut draw);
        }
    }

    let mut plan = with_faults(&course, Some(&course.search()), seed);
    course.set_times(&mut plan);
    if course.is_deployed {
        deployed::set_deployed(planner, &mut plan);
    }
    clients::follow_course(&mut plan, &course);
    for row in SITUATIONS {
        if let SituationDraw::Plan(add) = row.draw
            && let Some(mut draw) = row.select(&course)
        {
            add(&mut plan, &course, &mut draw);
        }
    }
    // Other judges than those of lines extend a run until they are satisfied.
    if !planner.simulation.processes.judges.is_empty() {
        plan.schedule.end += RunPhases::of(&planner.simulation, &plan).grace;
    }

    edit(planner, &mut plan, seed);
    for row in SITUATIONS {
        if let SituationDraw::Edited(add) = row.draw
            && let Some(mut draw) = row.select(&course)
        {
            add(&mut plan, &course, &mut draw);
        }
    }
    plan
}

/// Draws a plan of the usual size, without edits, and without anything that depends on the timers.
pub(super) fn sample_plan(planner: &ProtocolPlanner<'_>, seed: u64) -> Plan {
    let course = SeedCourse::new(planner, seed);
    let mut plan = with_faults(&course, None, seed);
    devices::draw_media(&mut plan, &course, &mut course.draws.of("devices"));
    plan
}

/// Draws the plan from which an exploration deviates.
pub(super) fn explored_plan(planner: &ProtocolPlanner<'_>, seed: u64) -> Plan {
    let mut plan = sample_plan(planner, seed);
    edit(planner, &mut plan, seed);
    plan.schedule.turns = Turns::default();
    // The final checks give a slow protocol as much time as in a seed.
    phases::set_recovery_time(pilot::timers(planner), &mut plan);
    messages::set_link_timeout(planner, &mut plan, messages::SHORTEST_LINK_TIMEOUT);
    if let Some(drawn) = plan.get(&PlanKey::OperationsDrawn) {
        plan.set(PlanKey::OperationsDrawn, drawn.min(EXPLORED_OPERATIONS));
    }
    plan
}

/// Draws the nodes, the clients and the faults.
fn with_faults(course: &SeedCourse<'_>, search: Option<&ProtocolSearch<'_>>, seed: u64) -> Plan {
    let (planner, spec) = (course.planner, &course.planner.simulation);
    let nodes = course.founders + course.spares.unwrap_or_default();
    let mut plan = spec.processes.plan(nodes, &planner.setting_ranges(), search, seed);
    if course.spares.is_some() {
        plan.set(PlanKey::Founders, course.founders.into());
    }
    if planner.has_deep_values() {
        plan.set(PlanKey::DeepValues, 0);
    }
    let operators = u8::from(course.spares.is_some() && spec.operator.is_some());
    if let endpoints @ 1.. =
        spec.clients.as_ref().map_or(0, |clients| clients.count).saturating_add(operators)
    {
        add_clients(&mut plan.schedule, &course.draws, endpoints);
    }
    if let Some(clients) = &spec.clients {
        plan.set(PlanKey::OperationsDrawn, clients.operations);
        plan.set(PlanKey::OperationsKept, clients.operations);
        plan.set(PlanKey::ValueBits, clients.value_bits);
    }
    // A message that a real node would drop must not pass here.
    plan.schedule.frame_limit = transport::Limits::DEFAULT.frame;
    plan.schedule.turns = environment::turns(&mut course.draws.of("turns"));
    plan
}

fn edit(planner: &ProtocolPlanner<'_>, plan: &mut Plan, seed: u64) {
    let spec = &planner.simulation;
    if SeedRestrictions::of(planner).is_edited {
        let mut draw = Draws::new(spec.processes.name, seed).of("edits");
        plan.schedule.edit(|schedule| spec.edit(schedule, &mut draw));
    }
}

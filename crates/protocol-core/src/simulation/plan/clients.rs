//! How many requests the clients of a seed send, and how they behave.

use super::course::{RunLength, SeedCourse};
use super::phases::LONG_FACTOR;
use seedfast_harness::{ClientPattern, STEADY_ENDING};
use seedfast_sim::{Plan, PlanKey};

/// Lets the clients follow the length and the kind of their seed.
pub(super) fn follow_course(plan: &mut Plan, course: &SeedCourse<'_>) {
    let Some(clients) = &course.planner.simulation.clients else { return };
    let operations = match course.length {
        RunLength::Long if clients.may_grow => {
            plan.set(PlanKey::OperationsFactor, LONG_FACTOR);
            clients.operations * LONG_FACTOR
        }
        RunLength::Sparse(divisor) if clients.may_thin => {
            plan.set(PlanKey::OperationsDivisor, divisor);
            clients.operations / divisor
        }
        RunLength::Usual | RunLength::Long | RunLength::Brief | RunLength::Sparse(_) => clients.operations,
    };
    plan.set(PlanKey::OperationsDrawn, operations);
    plan.set(PlanKey::OperationsKept, operations);
    let search = course.search();
    if search.has(&STEADY_ENDING) {
        plan.set(PlanKey::EndsSteady, 1);
    }
    match search.kind().clients {
        ClientPattern::Usual => {}
        ClientPattern::Paced => plan.set(PlanKey::PacesRequests, 1),
        ClientPattern::AwaitFailover => await_failover(plan, course),
    }
}

pub(super) fn await_failover(plan: &mut Plan, course: &SeedCourse<'_>) {
    if course.founders > 1 && !course.planner.simulation.processes.faults.families.is_empty() {
        plan.set(PlanKey::AwaitsFailover, 1);
    }
}

pub(super) fn be_patient(plan: &mut Plan) {
    // A client that waits for a failover has to leave the former server.
    if !plan.has(&PlanKey::AwaitsFailover) {
        plan.set(PlanKey::PatientClients, 1);
    }
}

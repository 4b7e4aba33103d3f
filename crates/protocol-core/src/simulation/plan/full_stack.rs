//! Seeds whose nodes run in the loop, the transport and the front end of `serve`.

use super::course::SeedCourse;
use seedfast_harness::sampler::{Draw, SECOND};
use seedfast_runtime::transport::Limits;
use seedfast_sim::{Nanos, Plan, PlanKey};

/// The value of [`PlanKey::FullStack`] with the clients of the fast world.
const WITH_SIMPLE_CLIENT: u64 = 2;
/// The value from which the workload also uses the real client. Shrinking may lower it, because each value is a valid world.
pub(in crate::simulation) const WITH_REAL_CLIENT: u64 = 3;
/// The share of them whose disks have sectors of 4 KiB.
const LARGE_SECTORS_PERCENT: u64 = 25;
/// The longest time between two retransmissions of a stream.
const MAX_RETRANSMISSION_DELAY: Nanos = 16 * SECOND;

/// Returns the time that connections may need to work again after faults of this length. As in TCP, the delay before a
/// retransmission has doubled throughout the faults.
pub(super) fn reconnection_time(faults: Nanos) -> Nanos {
    faults.min(MAX_RETRANSMISSION_DELAY) + Limits::DEFAULT.hello.as_nanos()
}

pub(super) fn draw(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    let planner = course.planner;
    // A long run would be cut short there.
    if plan.has(&PlanKey::OperationsFactor) && planner.simulation.full_stack_percent.is_none() {
        return;
    }
    // Clients that wait for a failover direct each attempt, which no application can do.
    let has_real_client = !plan.has(&PlanKey::AwaitsFailover);
    plan.set(PlanKey::FullStack, if has_real_client { WITH_REAL_CLIENT } else { WITH_SIMPLE_CLIENT });
    // A user's size or format of a device was chosen for the usual sectors.
    let has_own_devices = planner.simulation.device_size.is_some()
        || planner.definition.groups.iter().any(|group| group.formatter.is_some());
    if !has_own_devices && draw.percent(LARGE_SECTORS_PERCENT) {
        plan.set(PlanKey::LargeSectors, 1);
    }
}

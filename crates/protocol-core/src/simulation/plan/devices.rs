//! The devices of a seed: their media and their sizes.

use super::course::SeedCourse;
use super::phases::RunPhases;
use super::{existing_nodes, number};
use crate::simulation::statements::ProtocolPlanner;
use seedfast_boundary::{Geometry, Media, NodeId};
use seedfast_harness::sampler::Draw;
use seedfast_sim::{Plan, PlanKey};

/// The share of the seeds with NVM. It completes writes at once, so most races need a disk.
const NVM_PERCENT: u64 = 25;
/// A run is too short to fill a log, so half of the seeds take checkpoints early.
const CHECKPOINT_INTERVALS: [u64; 6] = [0, 0, 0, 4, 12, 40];
/// The factors by which a device is larger than another. Each restart reads half of it, so they are small.
pub(super) const DEVICE_FACTORS: [u64; 2] = [2, 4];
const MAX_FACTOR: u64 = 4;
/// The size from which seeds enlarge no device, because the world keeps them in memory.
pub(super) const LARGE_DEVICE: u64 = 16 << 20;

fn device_factor(plan: &Plan, node: NodeId) -> u64 {
    plan.get(&PlanKey::DeviceFactor(node.0)).unwrap_or_default().clamp(1, MAX_FACTOR)
}

pub(in crate::simulation) fn has_unequal_devices(plan: &Plan) -> bool {
    existing_nodes(plan).iter().any(|node| device_factor(plan, node) > 1)
}

pub(super) fn simulated_geometry(planner: &ProtocolPlanner<'_>, plan: &Plan) -> Geometry {
    let drawn = if number(plan, PlanKey::DeviceIsNvm) == 0 { Media::Disk } else { Media::Nvm };
    let small = planner.simulation.smallest_device.filter(|_| number(plan, PlanKey::SmallDevice) > 0);
    let size = small.unwrap_or(RunPhases::of(&planner.simulation, plan).device_size);
    match planner.simulation.media.unwrap_or(drawn) {
        // Each write takes eight times the space, and a log without checkpoints must not fill sooner for that.
        Media::Disk if number(plan, PlanKey::LargeSectors) > 0 && small.is_none() => {
            Geometry { alignment: 4096, ..Geometry::disk(8 * size) }
        }
        Media::Disk => Geometry::disk(size),
        media => Geometry { media, ..Geometry::nvm(size) },
    }
}

/// Returns the device with which a node begins.
pub(in crate::simulation) fn geometry_of(
    planner: &ProtocolPlanner<'_>,
    plan: &Plan,
    node: NodeId,
) -> Geometry {
    let usual = simulated_geometry(planner, plan);
    Geometry { capacity: usual.capacity * device_factor(plan, node), ..usual }
}

pub(super) fn draw_media(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    plan.set(PlanKey::LogCheckpointInterval, draw.one_of(&CHECKPOINT_INTERVALS));
    if course.planner.simulation.media.is_none() {
        plan.set(PlanKey::DeviceIsNvm, draw.percent(NVM_PERCENT).into());
    }
}

pub(super) fn draw_unequal(plan: &mut Plan, course: &SeedCourse<'_>, draw: &mut Draw) {
    if simulated_geometry(course.planner, plan).capacity >= LARGE_DEVICE {
        return;
    }
    let nodes: Vec<NodeId> = existing_nodes(plan).iter().collect();
    // One keeps its size, and the next is larger. The others may be either.
    let first = draw.between(0, nodes.len() as u64 - 1) as usize;
    for distance in 1..nodes.len() {
        if distance == 1 || draw.percent(30) {
            let node = nodes[(first + distance) % nodes.len()];
            plan.set(PlanKey::DeviceFactor(node.0), draw.one_of(&DEVICE_FACTORS));
        }
    }
}

//! Aged clusters (`docs/protocols/worlds.md`): what distinguishes a cluster after years of operation from a new one.
//!
//! A plan is drawn for a new cluster, and then aged. Each age has draws of its own, so the other seeds stay as they are.
//!
//! - `ids` spreads the ids, and lets the operator replace the founders
//! - `restarts` draws and executes `grow` and changes of settings
//! - this file has the sizes of the devices, the uptimes, and the counts of a report

mod ids;
mod restarts;

use super::phases::RunPhases;
use super::planner::ProtocolPlanner;
use super::scene::ProtocolScene;
use seedfast_boundary::{Geometry, NodeId, PeerSet};
use seedfast_harness::LONG_RUN;
use seedfast_harness::assumptions::ClusterAssumption;
use seedfast_harness::sampler::{Draw, Draws, MILLI, SECOND};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{Clock, Nanos, Plan, PlanKey};
use std::collections::BTreeMap;

const UNEQUAL_PERCENT: u64 = 10;
const UPTIME_PERCENT: u64 = 20;
/// The factors by which a device is larger than another. Each restart reads half of it, so they are small.
const DEVICE_FACTORS: [u64; 2] = [2, 4];
const MAX_FACTOR: u64 = 4;
/// The size from which seeds enlarge no device, because the world keeps them in memory.
const LARGE_DEVICE: u64 = 16 << 20;
const DAY: Nanos = 24 * 3600 * SECOND;
/// The uptime at which a count of milliseconds outgrows 32 bits, after 49.7 days.
const MILLIS_WRAP: Nanos = MILLI << 32;
const MAX_UPTIME: Nanos = 360 * DAY;

const UNEQUAL: &str = "with unequal devices";
const GROWN: &str = "devices grown";

/// The ages of one run, by their labels in a report.
pub(super) type AgeCounts = BTreeMap<&'static str, u64>;

/// Returns the founders and the spares of a plan.
pub(super) fn existing_nodes(plan: &Plan) -> PeerSet {
    PeerSet::first(plan.schedule.nodes.into()).and_not(plan.vacant_ids())
}

fn device_factor(plan: &Plan, node: NodeId) -> u64 {
    plan.get(&PlanKey::DeviceFactor(node.0)).unwrap_or_default().clamp(1, MAX_FACTOR)
}

/// Returns the ages with which a run begins.
pub(super) fn counts_of(plan: &Plan) -> AgeCounts {
    let has_larger_device = existing_nodes(plan).iter().any(|node| device_factor(plan, node) > 1);
    let has_uptime = ClusterAssumption::ShortUptimes.is_violated_by(plan);
    AgeCounts::from([
        ("with sparse ids", (!plan.vacant_ids().is_empty()).into()),
        (UNEQUAL, has_larger_device.into()),
        ("with long uptimes", has_uptime.into()),
    ])
}

impl ProtocolPlanner<'_> {
    fn assumes(&self, assumption: ClusterAssumption) -> bool {
        self.simulation.cluster_assumptions.contains(&assumption)
    }

    /// Refuses a plan with an age that the protocol rules out. A bundle may be older than that statement.
    pub(super) fn check_ages(&self, plan: &Plan) -> Result<(), String> {
        match self.simulation.cluster_assumptions.iter().find(|assumption| assumption.is_violated_by(plan)) {
            Some(assumption) => Err(format!(
                "it has {}, and the protocol assumes `{assumption:?}`: remove that statement to run it",
                assumption.age()
            )),
            None => Ok(()),
        }
    }

    /// Ages a plan that has its faults and the size of its devices.
    pub(super) fn draw_ages(&self, plan: &mut Plan, draws: &Draws) {
        // An old program does not state which ages it rules out, and its log may have another format than this `grow` writes.
        if self.simulation.old.is_some() {
            return;
        }
        // A restart would reset what a long run is to accumulate. An edit may rely on the faults and the ids that it gets.
        if !LONG_RUN.share.contains(draws) && self.simulation.edits.is_empty() {
            self.draw_restarts(plan, draws);
            if !self.assumes(ClusterAssumption::ConsecutiveIds) {
                self.draw_ids(plan, &mut draws.of("ids"));
            }
        }
        if !self.assumes(ClusterAssumption::EqualDevices) {
            self.draw_unequal_devices(plan, &mut draws.of("unequal devices"));
        }
        if !self.assumes(ClusterAssumption::ShortUptimes) {
            self.draw_uptimes(plan, &mut draws.of("uptimes"));
        }
    }

    /// Returns the device with which a node begins.
    pub(super) fn geometry_of(&self, plan: &Plan, node: NodeId) -> Geometry {
        let usual = self.simulated_geometry(plan);
        Geometry { capacity: usual.capacity * device_factor(plan, node), ..usual }
    }

    fn draw_unequal_devices(&self, plan: &mut Plan, draw: &mut Draw) {
        if !draw.percent(UNEQUAL_PERCENT) || self.simulated_geometry(plan).capacity >= LARGE_DEVICE {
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

    fn draw_uptimes(&self, plan: &mut Plan, draw: &mut Draw) {
        if !draw.percent(UPTIME_PERCENT) {
            return;
        }
        let window = RunPhases::of(&self.simulation, plan).window.min(DAY);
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
}

impl ProtocolScene {
    pub(super) fn has_larger_device(&self) -> bool {
        [UNEQUAL, GROWN].iter().any(|label| self.ages.borrow().get(label) > Some(&0))
    }

    pub(super) fn add_ages(&self, evidence: &mut Evidence) {
        let founders = self.config.nodes.and(self.budget.groups[0]);
        let has_no_founder = founders.and(self.running.members()).is_empty();
        let ages = self.ages.borrow();
        let counts = ages.iter().map(|(label, count)| (*label, *count));
        for (label, count) in counts.chain([("without a founder", has_no_founder.into())]) {
            if count > 0 {
                evidence.of("aged clusters").count(label, count);
            }
        }
    }
}

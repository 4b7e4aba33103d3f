//! The operator's restarts: with a device that `grow` has enlarged, or with another value of a setting.

use super::{DEVICE_FACTORS, GROWN, LARGE_DEVICE};
use crate::log::{DamageFilter, OfflineLog};
use crate::simulation::nodes::RunningNodes;
use crate::simulation::phases::RunPhases;
use crate::simulation::planner::ProtocolPlanner;
use crate::simulation::scene::ProtocolScene;
use seedfast_boundary::{DeviceId, Geometry, NodeId, PeerSet};
use seedfast_harness::assumptions::ClusterAssumption;
use seedfast_harness::sampler::{Draw, Draws, MILLI};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{CLUSTER, Devices, Formatted, OperatorStep, OperatorVerb, Plan, PlanKey, Timed};

/// The shares of the seeds with `grow`, and with a change of a setting.
const GROW_PERCENT: u64 = 8;
const SET_PERCENT: u64 = 12;
/// The share of the further nodes that get the same step, as in a rollout that has not ended.
const FOLLOWING_PERCENT: u64 = 50;
/// The unit of the sizes that `grow` accepts.
const BLOCK: usize = 4096;

impl ProtocolPlanner<'_> {
    pub(super) fn draw_restarts(&self, plan: &mut Plan, draws: &Draws) {
        let nodes = self.exposed_to_crashes(PeerSet::first(plan.schedule.nodes.into()));
        let mut draw = draws.of("grow");
        let usual = self.simulated_geometry(plan).capacity;
        if draw.percent(GROW_PERCENT)
            && usual < LARGE_DEVICE
            && !self.assumes(ClusterAssumption::EqualDevices)
        {
            let bytes = usual * draw.one_of(&DEVICE_FACTORS);
            let with_logs = nodes.iter().filter(|node| self.definition.group_of(*node).formatter.is_none());
            let step = OperatorStep::grow(bytes.next_multiple_of(BLOCK as u64));
            self.add_rollout(plan, &step, with_logs.collect(), &mut draw);
        }

        let mut draw = draws.of("changed setting");
        let changeable = self.changeable_settings(plan);
        if draw.percent(SET_PERCENT) && !changeable.is_empty() {
            let name = draw.one_of(&changeable);
            let (low, high) = self.definition.settings[name].simulated.clone().into_inner();
            let present = plan.get(&PlanKey::named(name)).unwrap_or(low);
            // The ends of a range differ most from other values.
            let others = [low, high - 1, draw.between(low, high - 1)];
            let other = draw.one_of(&others);
            let value = if other < present { other } else { other + 1 };
            self.add_rollout(plan, &OperatorStep::set(name, value), nodes, &mut draw);
        }
    }

    /// Gives the step to one of the nodes and perhaps to others, each at a time of its own.
    fn add_rollout(&self, plan: &mut Plan, step: &OperatorStep, nodes: PeerSet, draw: &mut Draw) {
        let RunPhases { window, timeout, .. } = RunPhases::of(&self.simulation, plan);
        let first = nodes.iter().nth(draw.between(0, nodes.len().saturating_sub(1) as u64) as usize);
        let faults = &mut plan.schedule.faults;
        for node in nodes.iter() {
            let at = draw.between(MILLI, window - 1);
            let delay = Some(draw.between(MILLI, timeout));
            let is_quiet = faults.iter().any(|timed| match timed.fault.effect() {
                Some(StrikeEffect::Quiet { lasts }) => (timed.at..timed.at + lasts).contains(&at),
                _ => false,
            });
            if (draw.percent(FOLLOWING_PERCENT) || Some(node) == first) && !is_quiet {
                let effect = StrikeEffect::Operator(OperatorStep { delay, ..step.clone() });
                faults.push(Timed::new(at, PlannedStrike::new(node.0, effect)));
            }
        }
        faults.shared_sort_by_key(|timed| timed.at);
    }
}

impl ProtocolScene {
    /// Whether the operator can take this step, apart from the limits of faults. A bundle may be older than the declaration
    /// that forbids it.
    pub(in crate::simulation) fn may_restart(&self, node: NodeId, step: &OperatorStep) -> bool {
        if self.builds_if_old(node).is_some() {
            return false;
        }
        let value = step.value.unwrap_or_default();
        if step.does == OperatorVerb::Set {
            let is_scripted = self.running.script.get().is_some();
            let setting = self.definition.settings.get(step.name.as_str());
            return setting
                .is_some_and(|own| !own.is_fixed && (is_scripted || own.simulated.contains(&value)));
        }
        let slot = self.running.slot(node);
        // The copy would hide a fault of the device, which the limits have counted.
        slot.progress.get().has_opened_log
            && !self.budget.unhealthy().contains(node)
            && self.definition.group_of(node).formatter.is_none()
            && slot.record.borrow().geometry.capacity < value
    }

    pub(in crate::simulation) fn change_setting(&mut self, node: NodeId, step: &OperatorStep) {
        let mut record = self.running.slot(node).record.borrow_mut();
        record.settings.insert(step.name.clone(), step.value.unwrap_or_default());
        *self.ages.borrow_mut().entry("settings changed").or_default() += 1;
    }

    /// Prepares the copy that the world makes when it has stopped the node.
    pub(in crate::simulation) fn prepare_growth(&mut self, node: NodeId, bytes: u64) {
        let running = self.running.clone();
        let ages = self.ages.clone();
        self.growth = Some(Box::new(move |present| {
            let grown = grow(&running, node, present, bytes)?;
            *ages.borrow_mut().entry(GROWN).or_default() += 1;
            Some(grown)
        }));
    }
}

/// Copies the log of a node with the code of `grow`. Like that command, it changes nothing if the log is damaged.
fn grow(running: &RunningNodes, node: NodeId, present: Devices<'_>, bytes: u64) -> Option<Formatted> {
    let mut record = running.slot(node).record.borrow_mut();
    let mut original = present.contents(DeviceId(0));
    let log = OfflineLog::read(CLUSTER, node, record.geometry.capacity, &mut original[..]).ok()?;
    let mut copy = vec![0; bytes as usize];
    log.copy_to(bytes, &mut copy[..]).ok()?;

    record.geometry = Geometry { capacity: bytes, ..record.geometry };
    record.damage_filter = DamageFilter::of_copy(&record.geometry);
    let blocks = (0..).step_by(BLOCK).zip(copy.chunks(BLOCK));
    let written = blocks.filter(|(_, block)| **block != [0; BLOCK]).map(|(at, block)| (at, block.to_vec()));
    Some(vec![(record.geometry, written.collect())])
}

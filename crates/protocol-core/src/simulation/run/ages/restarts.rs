//! Executes the operator's restarts: with a device that `grow` has enlarged, or with another value of a setting.

use super::GROWN;
use crate::log::{DamageFilter, OfflineLog};
use crate::simulation::plan::restarts::BLOCK;
use crate::simulation::run::nodes::RunningNodes;
use crate::simulation::run::scene::ProtocolScene;
use seedfast_boundary::{DeviceId, Geometry, NodeId};
use seedfast_sim::{CLUSTER, Devices, Formatted, OperatorStep, OperatorVerb};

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
        *self.ages.counts.borrow_mut().entry("settings changed").or_default() += 1;
    }

    /// Prepares the copy that the world makes when it has stopped the node.
    pub(in crate::simulation) fn prepare_growth(&mut self, node: NodeId, bytes: u64) {
        let running = self.running.clone();
        let ages = self.ages.counts.clone();
        self.ages.growth = Some(Box::new(move |present| {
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

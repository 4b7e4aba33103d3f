//! Plans whose nodes have sparse ids. The world still numbers its machines from 0, and starts none with a vacant id.

use super::{Plan, PlanKey};
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};

/// Returns a list with each item at the place of its new id.
fn spread<T: Copy + Default>(items: &[T], ids: &[u8]) -> Vec<T> {
    let mut spread = Vec::new();
    for (item, id) in items.iter().zip(ids) {
        spread.resize(spread.len().max(usize::from(*id) + 1), T::default());
        spread[usize::from(*id)] = *item;
    }
    spread
}

impl Plan {
    /// Returns the ids that belong to neither a founder nor a spare.
    pub fn vacant_ids(&self) -> PeerSet {
        let is_spare = |id: &NodeId| self.has(&PlanKey::Spare(id.0));
        let founders = self.get(&PlanKey::Founders).unwrap_or(u64::MAX);
        let all = PeerSet::first(usize::from(self.schedule.nodes).min(MAX_NODES));
        let later = || all.iter().filter(|id| u64::from(id.0) >= founders);
        if later().any(|id| is_spare(&id)) {
            later().filter(|id| !is_spare(id)).collect()
        } else {
            PeerSet::EMPTY
        }
    }

    /// Gives node `n` the id `ids[n]` throughout the schedule. The clients follow the highest id.
    pub fn spread_ids(&mut self, ids: &[u8]) {
        let schedule = &mut self.schedule;
        let former_nodes = schedule.nodes;
        let nodes = ids.iter().max().map_or(0, |highest| highest + 1);
        let mut rename = |endpoint: &mut u8| match ids.get(usize::from(*endpoint)) {
            Some(id) => *endpoint = *id,
            None => *endpoint = *endpoint - former_nodes + nodes,
        };
        for timed in &mut schedule.faults {
            timed.fault.each_endpoint(&mut rename);
            if let Some(rule) = timed.fault.triggers_mut() {
                rule.syncs = spread(&rule.syncs, ids);
            }
        }
        schedule.clocks = spread(&schedule.clocks, ids);
        schedule.nodes = nodes;
    }

    /// Removes the numbers of a node, and moves those of the later nodes down by one.
    pub fn remove_numbers_of(&mut self, gone: u8) {
        let renamed = |node: u8| (node != gone).then(|| node - u8::from(node > gone));
        let numbers = std::mem::take(&mut self.workload).into_iter().filter_map(|(key, value)| match key {
            PlanKey::Spare(node) => Some((PlanKey::Spare(renamed(node)?), value)),
            PlanKey::DeviceFactor(node) => Some((PlanKey::DeviceFactor(renamed(node)?), value)),
            PlanKey::NewAtStart => {
                let nodes: PeerSet =
                    PeerSet(value).iter().filter_map(|node| renamed(node.0)).map(NodeId).collect();
                Some((PlanKey::NewAtStart, nodes.0))
            }
            other => Some((other, value)),
        });
        for (key, value) in numbers {
            self.set(key, value);
        }
    }
}

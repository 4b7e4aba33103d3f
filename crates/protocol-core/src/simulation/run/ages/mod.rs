//! What a run does and reports about the ages of its cluster. `restarts` executes `grow` and changes of settings.

mod restarts;

use super::scene::ProtocolScene;
use crate::simulation::plan::devices::has_unequal_devices;
use seedfast_harness::assumptions::ClusterAssumption;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{BTreeMap, DeviceCopier, Plan};
use std::cell::RefCell;
use std::rc::Rc;

const UNEQUAL: &str = "with unequal devices";
const GROWN: &str = "devices grown";

/// The ages of one run.
pub(super) struct RunAges {
    /// By their labels in a report.
    counts: Rc<RefCell<BTreeMap<&'static str, u64>>>,
    /// The work of the operator's `grow`, until the world has stopped the node.
    pub(super) growth: Option<DeviceCopier>,
}

impl RunAges {
    pub(super) fn of(plan: &Plan) -> Self {
        let counts = BTreeMap::from([
            ("with sparse ids", (!plan.vacant_ids().is_empty()).into()),
            (UNEQUAL, has_unequal_devices(plan).into()),
            ("with long uptimes", ClusterAssumption::ShortUptimes.is_violated_by(plan).into()),
        ]);
        RunAges { counts: Rc::new(counts.into()), growth: None }
    }
}

impl ProtocolScene {
    pub(super) fn has_larger_device(&self) -> bool {
        [UNEQUAL, GROWN].iter().any(|label| self.ages.counts.borrow().get(label) > Some(&0))
    }

    pub(super) fn add_ages(&self, evidence: &mut Evidence) {
        let founders = self.config.nodes.and(self.budget.groups[0]);
        let has_no_founder = founders.and(self.running.members()).is_empty();
        let ages = self.ages.counts.borrow();
        let counts = ages.iter().map(|(label, count)| (*label, *count));
        for (label, count) in counts.chain([("without a founder", has_no_founder.into())]) {
            if count > 0 {
                evidence.of("aged clusters").count(label, count);
            }
        }
    }
}

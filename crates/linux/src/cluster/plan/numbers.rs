//! The settings and the parameters that the plans of a cluster have.

use super::instances_key;
use crate::cluster::Cluster;
use crate::kernel::settings::switches::REACHES_WAKES;
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::{Plan, PlanKey, PlanNumbers};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

impl Cluster {
    /// Returns every number of the workload with its range.
    pub(super) fn ranges(&self) -> BTreeMap<PlanKey, RangeInclusive<u64>> {
        let openings = self.tests().openings.len() as u64;
        let own = [
            (PlanKey::RestartMillis, 1..=60_000),
            (PlanKey::SplitPercent, 0..=100),
            (PlanKey::PreemptPercent, 0..=100),
            (PlanKey::PreemptReach, 0..=REACHES_WAKES),
            (PlanKey::WriteBack, 0..=60_000_000),
            (PlanKey::UnsyncedBoot, 0..=1),
            (PlanKey::OutlastClients, 0..=1),
        ];
        own.into_iter()
            .chain(self.numbers.iter().map(|(name, range)| (PlanKey::named(name), range.clone())))
            .chain(self.programs.iter().map(|program| (instances_key(program), 1..=program.instances.into())))
            .chain(self.workload_numbers().map(|(name, most)| (name, 1..=most)))
            .chain((openings > 0).then_some((PlanKey::TestTemplate, 0..=openings)))
            .collect_map()
    }

    /// Returns the numbers of the simplest run.
    pub(crate) fn calm_numbers(&self) -> PlanNumbers {
        let mut calm = self.ranges().into_iter().map(|(key, range)| (key, *range.start())).collect_map();
        calm.insert(PlanKey::RestartMillis, 100);
        calm.extend(self.outer.iter().flat_map(|outer| outer.scenario.calm()));
        calm
    }

    /// Sets the numbers of a plan that stand for faults to their usual values.
    pub(crate) fn remove_drawn_faults(&self, plan: &mut Plan) {
        let calm = [
            (PlanKey::PreemptPercent, 0),
            (PlanKey::PreemptReach, 0),
            (PlanKey::RestartMillis, 100),
            (PlanKey::SplitPercent, 0),
            (PlanKey::WriteBack, 1),
        ];
        plan.workload.extend(calm);
        plan.remove(&PlanKey::OutlastClients);
    }

    pub(super) fn check_numbers(&self, plan: &Plan) -> Result<(), String> {
        let ranges = self.ranges();
        if let Some(name) = plan.workload.keys().find(|name| {
            !ranges.contains_key(*name)
                && ![PlanKey::BootBeforeDamage, PlanKey::RecordTraffic, PlanKey::PanicsExcusedUntil]
                    .contains(name)
                && !PlanKey::CHECKPOINT_TIMES.contains(name)
                && !self.is_suite_number(name)
        }) {
            return Err(format!("the cluster has no number `{name}`"));
        }
        match ranges.iter().find(|(name, range)| {
            !plan.workload.get(*name).map_or(
                [
                    PlanKey::PreemptPercent,
                    PlanKey::PreemptReach,
                    PlanKey::TestTemplate,
                    PlanKey::UnsyncedBoot,
                    PlanKey::OutlastClients,
                    PlanKey::ValueBits,
                ]
                .contains(name),
                |value| range.contains(value),
            )
        }) {
            Some((name, range)) => Err(format!("the number `{name}` needs a value in {range:?}")),
            None => Ok(()),
        }
    }
}

//! The values of a protocol's settings in a seed: drawn from their ranges, as deployed, or pinned with `--set`.

use super::phases::TIMEOUTS_PER_RECOVERY;
use crate::Protocol;
use seedfast_harness::__private::SettingRanges;
use seedfast_harness::sampler::{Draws, MILLI};
use seedfast_sim::__private::{PlanKey, RunPlan};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// The share of the seeds in which all settings have their deployed values. A mixture with drawn ones could break a
/// relation that both keep, as between a heartbeat and a timeout.
const DEPLOYED_PERCENT: u64 = 25;

/// The settings that seeds do not draw.
#[derive(Default)]
pub(super) struct PinnedSettings {
    values: BTreeMap<&'static str, u64>,
    /// The name of the scenario with its `--set`. Draws keep the plain name, so a seed keeps its faults.
    pub(super) name: Option<&'static str>,
    /// The protocol with all other settings pinned to their deployed values. It has its own timers.
    deployed: OnceLock<Box<Protocol<()>>>,
}

// A copy of a protocol may be changed further.
impl Clone for PinnedSettings {
    fn clone(&self) -> Self {
        PinnedSettings { values: self.values.clone(), name: self.name, deployed: OnceLock::new() }
    }
}

impl<S> Protocol<S> {
    /// Returns the ranges from which seeds draw.
    pub(super) fn setting_ranges(&self) -> SettingRanges {
        self.definition.settings.iter().map(|(name, setting)| (*name, setting.simulated.clone())).collect()
    }

    /// Returns what the nodes of a run get. Deployed values are part of the program, so a bundle follows their correction.
    pub(super) fn setting_values(&self, plan: &RunPlan) -> BTreeMap<String, u64> {
        let is_deployed = plan.get(&PlanKey::DeployedSettings).is_some_and(|number| number > 0);
        let values = self.definition.settings.iter().map(|(name, setting)| {
            let drawn = plan.get(&PlanKey::named(name)).filter(|_| !is_deployed);
            let pinned = self.simulation.pins.values.get(name).copied();
            ((*name).to_owned(), pinned.or(drawn).unwrap_or(setting.default))
        });
        values.collect()
    }

    /// Draws the faults of a seed, if it has the deployed settings.
    pub(super) fn deployed_plan(&self, draws: &Draws, seed: u64) -> Option<RunPlan> {
        let pins = &self.simulation.pins;
        if pins.values.len() == self.definition.settings.len()
            || !draws.of("deployed").percent(DEPLOYED_PERCENT)
        {
            return None;
        }

        let mut plan = self.deployed().drawn_plan(seed);
        self.set_deployed(&mut plan);
        Some(plan)
    }

    /// Returns the protocol with the deployed values of all settings that are not pinned.
    pub(super) fn deployed(&self) -> &Protocol<()> {
        self.simulation.pins.deployed.get_or_init(|| {
            let mut deployed = self.retyped();
            for (name, setting) in &self.definition.settings {
                deployed.simulation.pins.values.entry(name).or_insert(setting.default);
            }
            Box::new(deployed)
        })
    }

    /// Gives a plan the deployed settings.
    pub(super) fn set_deployed(&self, plan: &mut RunPlan) {
        plan.set(PlanKey::DeployedSettings, 1);
        // The user's deadlines were chosen for the simulated ranges.
        let longest = self.deployed().timers().longest();
        if longest > self.timers().longest() {
            let drawn = plan.get(&PlanKey::GraceMillis).unwrap_or_default();
            plan.set(PlanKey::GraceMillis, drawn + TIMEOUTS_PER_RECOVERY * longest / MILLI);
        }
    }

    /// Returns the protocol under another name, with some settings pinned.
    pub(super) fn with_pins(
        &self,
        name: &'static str,
        values: &BTreeMap<&str, &str>,
    ) -> Result<Protocol<()>, String> {
        let mut pinned = self.retyped();
        pinned.simulation.pins.name = Some(name);
        for (setting, text) in values {
            let setting = self.definition.setting_named(setting.trim())?;
            let value = text
                .trim()
                .parse()
                .map_err(|_| format!("--set: `{text}` is no value of `{setting}`: write a whole number"))?;
            pinned.simulation.pins.values.insert(setting, value);
        }
        Ok(pinned)
    }
}

//! The values of a protocol's settings in a seed: drawn from their ranges, as deployed, or pinned with `--set`.

use crate::Protocol;
use seedfast_harness::__private::SettingRanges;
use seedfast_harness::sampler::Draws;
use seedfast_sim::__private::{PlanKey, RunPlan};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// The share of the seeds in which all settings have their deployed values. A mixture with drawn ones could break a
/// relation that both keep, as between a heartbeat and a timeout.
const DEPLOYED_PERCENT: u64 = 25;

/// The settings that seeds do not draw.
#[derive(Default)]
pub(super) struct PinnedSettings {
    pub(super) values: BTreeMap<&'static str, u64>,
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
        let declared =
            self.definition.settings.iter().map(|(name, setting)| (*name, setting.simulated.clone()));
        let mut ranges: SettingRanges = declared.collect();
        ranges.extend(self.simulation.pins.values.iter().map(|(name, value)| (*name, *value..=*value)));
        ranges
    }

    /// Returns the ranges in which the settings of a plan have to be, which is wherever a seed could have put them.
    pub(super) fn allowed_settings(&self, plan: &RunPlan) -> SettingRanges {
        let value = |name| plan.get(&PlanKey::named(name));
        let is_pinned =
            |name| self.simulation.pins.values.get(name).is_some_and(|pin| Some(*pin) == value(name));
        let unpinned = self.definition.settings.iter().filter(|(name, _)| !is_pinned(**name));
        if unpinned.clone().all(|(name, setting)| value(name) == Some(setting.default)) {
            return SettingRanges::new();
        }
        unpinned.map(|(name, setting)| (*name, setting.simulated.clone())).collect()
    }

    /// Returns the protocol as it is deployed, if this seed is to run that.
    pub(super) fn deployed_for(&self, draws: &Draws) -> Option<&Protocol<()>> {
        let pins = &self.simulation.pins;
        if pins.values.len() == self.definition.settings.len()
            || !draws.of("deployed").percent(DEPLOYED_PERCENT)
        {
            return None;
        }
        Some(pins.deployed.get_or_init(|| {
            let mut deployed = self.retyped();
            for (name, setting) in &self.definition.settings {
                deployed.simulation.pins.values.entry(name).or_insert(setting.default);
            }
            Box::new(deployed)
        }))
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

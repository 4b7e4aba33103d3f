//! The values of a protocol's settings in a seed: drawn from their ranges, as deployed, or pinned with `--set`.

use crate::definition::ProtocolSetting;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_harness::SettingRanges;
use seedfast_harness::reporting::UPGRADE_FROM;
use seedfast_sim::{Nanos, Plan, PlanKey};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

/// The settings that seeds do not draw.
#[derive(Default)]
pub(in crate::simulation) struct PinnedSettings {
    pub(in crate::simulation) values: BTreeMap<&'static str, u64>,
    /// The further time that a control run gives slow values before its final checks.
    pub(in crate::simulation) final_wait: Nanos,
    /// Whether that control run is for a stall. Each request after the faults then gets that time too.
    pub(in crate::simulation) is_patient: bool,
    /// The name of the scenario with its `--set`. Draws keep the plain name, so a seed keeps its faults.
    pub(in crate::simulation) name: Option<&'static str>,
    /// The protocol with all other settings pinned to their deployed values. It has its own timers.
    deployed: OnceLock<Arc<ProtocolPlanner<'static>>>,
}

// A copy of a protocol may be changed further.
impl Clone for PinnedSettings {
    fn clone(&self) -> Self {
        PinnedSettings { values: self.values.clone(), deployed: OnceLock::new(), ..*self }
    }
}

pub(in crate::simulation) fn is_deployed(plan: &Plan) -> bool {
    plan.get(&PlanKey::DeployedSettings).is_some_and(|number| number > 0)
}

impl ProtocolPlanner<'_> {
    /// Returns the settings that some seeds give their deployed values.
    pub(in crate::simulation) fn deployable_settings(
        &self,
    ) -> impl Iterator<Item = (&'static str, &ProtocolSetting)> {
        let all = self.definition.settings.iter().map(|(name, setting)| (*name, setting));
        all.filter(|(name, setting)| {
            !setting.is_always_drawn && !self.simulation.pins.values.contains_key(name)
        })
    }

    /// Returns the settings that the operator may change in a run. Deployed values may fit only each other.
    pub(in crate::simulation) fn changeable_settings(&self, plan: &Plan) -> Vec<&'static str> {
        let is_changeable = |(name, setting): &(&&str, &ProtocolSetting)| {
            let is_drawn = setting.is_always_drawn || !is_deployed(plan);
            let has_choice = setting.simulated.start() < setting.simulated.end();
            is_drawn && has_choice && !setting.is_fixed && !self.simulation.pins.values.contains_key(*name)
        };
        self.definition.settings.iter().filter(is_changeable).map(|(name, _)| *name).collect()
    }

    /// Returns the ranges from which seeds draw.
    pub(in crate::simulation) fn setting_ranges(&self) -> SettingRanges {
        self.definition.settings.iter().map(|(name, setting)| (*name, setting.simulated.clone())).collect()
    }

    /// Returns what the nodes of a run get. Deployed values are part of the program, so a bundle follows their correction.
    pub(in crate::simulation) fn setting_values(&self, plan: &Plan) -> BTreeMap<String, u64> {
        let values = self.definition.settings.iter().map(|(name, setting)| {
            let drawn =
                plan.get(&PlanKey::named(name)).filter(|_| setting.is_always_drawn || !is_deployed(plan));
            let pinned = self.simulation.pins.values.get(name).copied();
            ((*name).to_owned(), pinned.or(drawn).unwrap_or(setting.default))
        });
        values.collect()
    }

    /// Returns the protocol with the deployed values of all settings that can have them.
    pub(in crate::simulation) fn deployed(&self) -> &Arc<ProtocolPlanner<'static>> {
        self.simulation.pins.deployed.get_or_init(|| {
            let mut deployed = self.clone().into_owned();
            for (name, setting) in self.deployable_settings() {
                deployed.simulation.to_mut().pins.values.insert(name, setting.default);
            }
            Arc::new(deployed)
        })
    }

    /// Returns the protocol under another name, with some settings pinned.
    pub(in crate::simulation) fn with_pins(
        &self,
        name: &'static str,
        values: &BTreeMap<&str, &str>,
    ) -> Result<ProtocolPlanner<'static>, String> {
        let mut pinned = self.clone().into_owned();
        pinned.simulation.to_mut().pins.name = Some(name);
        // An old program may add settings.
        if let Some(path) = values.get(UPGRADE_FROM) {
            pinned.upgrade_from(path)?;
        }
        for (setting, text) in values.iter().filter(|(name, _)| **name != UPGRADE_FROM) {
            let setting = pinned.definition.setting_named(setting.trim())?;
            let value = text
                .trim()
                .parse()
                .map_err(|_| format!("--set: `{text}` is no value of `{setting}`: write a whole number"))?;
            let spec = pinned.simulation.to_mut();
            spec.pins.values.insert(setting, value);
            spec.old.iter_mut().for_each(|old| old.pin(setting, value));
        }
        pinned.check_fixed_defaults()?;
        Ok(pinned)
    }
}

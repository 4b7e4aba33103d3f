//! Reads bundles up to format 8. A file becomes a bundle like any other, with the hash that this build gives its plan.

use super::{Bundle, hash_of_text, plan_hash, read_plan};
use crate::store::legacy_plan::LegacyPlan;
use crate::store::written_plan::WrittenPlan;
use crate::store::{caught_panics, deep_values, excused_panics};
use seedfast_sim::Plan;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// The first format that shows the typed plan. Its hash is still that of a [`LegacyPlan`].
const FORMAT_WITH_TYPED_PLAN: i64 = 7;

pub(super) fn parse(text: &str, format: i64) -> Result<Bundle, String> {
    let has_typed_plan = format >= FORMAT_WITH_TYPED_PLAN;
    let stored = match has_typed_plan {
        true => LegacyPlan::of(&read_plan::<WrittenPlan>(text)?.into_plan()?),
        false => read_plan(text)?,
    };
    let mut bundle = Bundle::around(Plan::default(), text)?;
    let is_unedited = hash(&bundle.scenario, bundle.seed, &stored).as_ref() == Some(&bundle.plan_hash);
    bundle.plan = stored.into_plan();
    bundle.keep_earlier_run();
    if is_unedited {
        bundle.plan_hash =
            plan_hash(&bundle.scenario, bundle.seed, &bundle.plan).map_err(|why| why.to_string())?;
    }
    if bundle.has_edited_triggers() {
        let schedule = &bundle.plan.schedule;
        if has_typed_plan { schedule.check_triggers()? } else { schedule.check_detached_limits()? }
    }
    Ok(bundle)
}

/// Returns the hash that these formats have for a plan.
pub(crate) fn hash(scenario: &str, seed: u64, plan: &LegacyPlan) -> Option<String> {
    Some(hash_of_text(scenario, seed, &toml::to_string(plan).ok()?))
}

/// Reads a bundle within the state of a campaign of any format.
///
/// It keeps the stored hash, which is the key of its failure in `reports.json`. Only the build that wrote a campaign
/// resumes it, so an old hash is never checked, nor written to a new bundle.
pub(crate) fn read_saved<'de, D: Deserializer<'de>>(from: D) -> Result<Bundle, D::Error> {
    let mut bundle = Bundle::deserialize(from)?;
    if bundle.format < super::FORMAT {
        bundle.keep_earlier_run();
    }
    Ok(bundle)
}

/// Reads the plan of a bundle of any format.
pub(super) fn read_any_plan<'de, D: Deserializer<'de>>(from: D) -> Result<Plan, D::Error> {
    let table = Value::deserialize(from)?;
    LegacyPlan::deserialize(&table).map(LegacyPlan::into_plan).or_else(|as_legacy| {
        let written = WrittenPlan::deserialize(&table).map_err(|_| D::Error::custom(as_legacy))?;
        written.into_plan().map_err(Error::custom)
    })
}

impl Bundle {
    fn keep_earlier_run(&mut self) {
        deep_values::keep_in_bundle(&mut self.plan);
        if caught_panics::may_have_tolerated(&self.plan, self.verdict.as_ref()) {
            caught_panics::tolerate(&mut self.plan);
        }
        if let Some(verdict) = &self.verdict {
            excused_panics::tolerate_in_bundle(&mut self.plan, verdict);
        }
    }
}

//! Reads bundles up to format 9. A file becomes a bundle like any other, with the hash that this build gives its plan.
//!
//! Its run may differ from the recorded one, but has to reach the recorded failure. Two ordinary settings see to that:
//!
//! | releases up to 0.1.7 | so the plan gets |
//! |---|---|
//! | gave every typed process the limit and the stack of `deep_values` | that setting |
//! | ran past a caught panic unless the protocol had opted in, and past some panics of executables | an excuse for those that precede its failure |

use super::{Bundle, FORMAT, SavedVerdict, hash_of_text, plan_hash, read_plan};
use crate::run::failure_kind::is_panic_kind;
use crate::store::legacy_plan::LegacyPlan;
use crate::store::numbered_plan::{
    ALLOWS_CAUGHT_PANICS, ENDS_READY, NamedNumbers, NumberedPlan, TOLERATES_PANICS,
};
use crate::store::written_plan::{self, WrittenPlan};
use seedfast_harness::sampler::MILLI;
use seedfast_sim::{Nanos, Plan, PlanKey};
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// The first format that shows the typed plan. Its hash is still that of a [`LegacyPlan`].
const FORMAT_WITH_TYPED_PLAN: i64 = 7;
/// The format of release 0.2.0, which hashes the plan as it is written.
const FORMAT_OF_0_2_0: i64 = 9;
/// The releases that wrote the oldest format which could express a bundle, after their commits.
const EARLY_RELEASES: [(&str, &str); 6] = [
    ("edcd701", "0.1.0"),
    ("29cd609", "0.1.1"),
    ("057c2a2", "0.1.2"),
    ("26a0dbd", "0.1.3"),
    ("5f68f71", "0.1.4"),
    ("fef672f", "0.1.5"),
];
/// What the verdicts of 0.1.7 say of a caught panic.
const CAUGHT_REMARK: &str = "the node has caught this panic";
/// A slow node reports a panic at the end of its turn. Drawn turns take up to 5 ms.
const LONGEST_TURN: Nanos = 20 * MILLI;

pub(super) fn parse(text: &str, format: i64) -> Result<Bundle, String> {
    let has_typed_plan = format >= FORMAT_WITH_TYPED_PLAN;
    let (stored, hashed_text) = if has_typed_plan {
        let stored = read_plan::<WrittenPlan<NamedNumbers>>(text)?.into_numbered()?;
        if format == FORMAT_OF_0_2_0 {
            let hashed_text = written_plan::numbered_text(&stored, &read_plan(text)?);
            (stored, hashed_text)
        } else {
            with_hashed_text(LegacyPlan::of(&stored))
        }
    } else {
        with_hashed_text(read_plan(text)?)
    };
    let mut bundle = Bundle::around(Plan::default(), text)?;
    let is_unedited =
        hashed_text.is_ok_and(|plan| hash_of_text(&bundle.scenario, bundle.seed, &plan) == bundle.plan_hash);
    bundle.adopt(&stored);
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

fn with_hashed_text(plan: LegacyPlan) -> (NumberedPlan, Result<String, toml::ser::Error>) {
    let text = toml::to_string(&plan);
    (plan.into_numbered(), text)
}

/// Reads a bundle within the state of a campaign of any format.
///
/// It keeps the stored hash, which is the key of its failure in `reports.json`. Only the build that wrote a campaign
/// resumes it, so an old hash is never checked, nor written to a new bundle.
pub(crate) fn read_saved<'de, D: Deserializer<'de>>(from: D) -> Result<Bundle, D::Error> {
    let table = Value::deserialize(from)?;
    let mut bundle = Bundle::deserialize(&table).map_err(Error::custom)?;
    if bundle.format < FORMAT {
        bundle.adopt(&read_numbered(&table["plan"]).map_err(Error::custom)?);
    }
    Ok(bundle)
}

/// Reads the plan of a bundle of any format.
pub(super) fn read_any_plan<'de, D: Deserializer<'de>>(from: D) -> Result<Plan, D::Error> {
    let table = Value::deserialize(from)?;
    let present = <WrittenPlan>::deserialize(&table).map_err(|why| why.to_string());
    let plan = present.and_then(WrittenPlan::into_plan);
    plan.or_else(|_| read_numbered(&table).map(|stored| stored.to_plan())).map_err(Error::custom)
}

fn read_numbered(table: &Value) -> Result<NumberedPlan, String> {
    LegacyPlan::deserialize(table).map(LegacyPlan::into_numbered).or_else(|as_legacy| {
        WrittenPlan::<NamedNumbers>::deserialize(table).map_err(|_| as_legacy.to_string())?.into_numbered()
    })
}

/// Returns the release that wrote a bundle, or the range of those that may have.
fn release_of(format: i64, commit: &str) -> &'static str {
    match format {
        9 => "0.2.0",
        8 => "0.1.7",
        7 => "0.1.6",
        _ if let Some((_, release)) = EARLY_RELEASES.iter().find(|(own, _)| commit.starts_with(own)) => {
            release
        }
        6 => "0.1.4 or 0.1.5",
        _ => "0.1.5 or earlier",
    }
}

/// Returns the time before which the stored run may have passed panics. A run that held gets no excuse.
fn panics_excused_until(stored: &NumberedPlan, verdict: &SavedVerdict, is_early: bool) -> Option<Nanos> {
    let (invariant, at) = verdict.invariant.as_deref().zip(verdict.at)?;
    if stored.has_programs() {
        let until =
            if is_panic_kind(invariant) { at.saturating_sub(LONGEST_TURN) } else { at.saturating_add(1) };
        return (is_early || stored.has(TOLERATES_PANICS)).then_some(until);
    }
    // A seed with the check also required readiness. Of an exploration, only the verdict shows that it had the check.
    let is_caught_panic = verdict.what.as_ref().is_some_and(|what| what.contains(CAUGHT_REMARK));
    let lacked_check = is_early && stored.is_of_protocol() && !stored.has(ENDS_READY) && !is_caught_panic;
    (lacked_check || stored.has(ALLOWS_CAUGHT_PANICS)).then_some(at.saturating_add(1))
}

impl Bundle {
    /// Gives it the stored plan, with the settings that its failure needs, and the release that its format implies.
    fn adopt(&mut self, stored: &NumberedPlan) {
        let is_early = self.format < FORMAT_OF_0_2_0;
        self.release = Some(release_of(self.format, &self.build.commit).to_owned());
        self.plan = stored.to_plan();
        if is_early && stored.has_typed_nodes() {
            self.plan.set(PlanKey::DeepValues, 0);
        }
        if let Some(until) =
            self.verdict.as_ref().and_then(|verdict| panics_excused_until(stored, verdict, is_early))
        {
            self.plan.set(PlanKey::PanicsExcusedUntil, until);
        }
    }
}

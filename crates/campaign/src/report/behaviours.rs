//! Reports whether further seeds still reach new behaviours.

use crate::base::text::{count, grouped};
use crate::engine::behaviours::BehaviourCurve;
use seedfast_sim::FLAT_SEEDS;
use serde_json::{Value, json};

/// Describes the curve in one line, which follows the word "behaviours".
pub(super) fn sentence(curve: &BehaviourCurve) -> String {
    let recent_seeds = curve.seeds.div_ceil(2).min(FLAT_SEEDS);
    let recent = curve.distinct() - curve.after(curve.seeds - recent_seeds);
    let since = count(curve.seeds_since_new(), "seed");
    let trend = if curve.is_saturated {
        "too many to count, so more seeds may reach more".to_owned()
    } else if curve.is_flat() {
        format!("flat for {since}, which does not rule out a rare bug")
    } else if recent == 0 {
        format!("none in the {since} since, and flat takes {}", grouped(FLAT_SEEDS))
    } else {
        format!("still rising, by {} in the last {}", grouped(recent), count(recent_seeds, "seed"))
    };
    format!(
        "{} distinct, the last new one in seed {}; {trend}",
        grouped(curve.distinct()),
        curve.last_new_seed
    )
}

pub(super) fn json(curve: &BehaviourCurve) -> Value {
    json!({
        "distinct": curve.distinct(),
        "last_new_seed": curve.last_new_seed,
        "seeds_since_new": curve.seeds_since_new(),
        "flat": curve.is_flat(),
        "saturated": curve.is_saturated,
        "curve": curve.points(),
    })
}

//! How a serialised [`Schedule`](crate::Schedule) holds a strike: as a table with a version.

use crate::schedule::Fault;
use crate::strike::{PlannedStrike, StrikeEffect};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// The last version of the table. A strike that none can hold is stored as its command, which earlier releases refuse.
const VERSION: u64 = 3;
const KIND: &str = "strike";

#[derive(Serialize)]
struct StoredStrike {
    kind: &'static str,
    version: u64,
    #[serde(flatten)]
    strike: PlannedStrike,
}

/// Returns the first version that can hold a strike, so that earlier releases read all that they can execute.
fn version_of(strike: &PlannedStrike) -> Option<u64> {
    use StrikeEffect::*;
    let of_effect = match &strike.effect {
        Faults(_)
        | Split { .. }
        | Ring { .. }
        | Quiet { .. }
        | Wipe { .. }
        | Action { .. }
        | Kill { .. }
        | File { .. } => 1,
        Reset { .. } | SlowThreads { .. } => 2,
        Hold { .. } | Stall { .. } | Late { .. } => 3,
        Triggers(rule)
            if rule.limits.is_empty()
                && rule.timeout.is_none()
                && !rule.is_renewed
                && !rule.prefers_short_timers =>
        {
            3
        }
        _ => return None,
    };
    let of_fields = if strike.is_triggered() { 3 } else { 1 + u64::from(strike.delays_heal) };
    Some(of_fields.max(of_effect))
}

pub(crate) fn serialize<S: Serializer>(fault: &Fault, to: S) -> Result<S::Ok, S::Error> {
    match PlannedStrike::of(fault) {
        Some(strike) if let Some(version) = version_of(&strike) => {
            StoredStrike { kind: KIND, version, strike }.serialize(to)
        }
        _ => fault.serialize(to),
    }
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Fault, D::Error> {
    of_table(Map::deserialize(from)?).map_err(Error::custom)
}

fn of_table(mut table: Map<String, Value>) -> serde_json::Result<Fault> {
    if table.get("kind").is_none_or(|kind| kind != KIND) {
        return serde_json::from_value(table.into());
    }
    table.remove("kind");
    if !matches!(table.remove("version").and_then(|version| version.as_u64()), Some(1..=VERSION)) {
        return Err(Error::custom(format!(
            "this build reads only strikes with a `version` from 1 to {VERSION}; use the build that wrote the file"
        )));
    }
    serde_json::from_value(table.into()).map(|strike: PlannedStrike| strike.fault())
}

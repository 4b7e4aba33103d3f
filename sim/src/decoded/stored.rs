//! How a file holds a strike: as a table with a version.

use crate::schedule::Fault;
use crate::strike::{PlannedStrike, StrikeEffect};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// The newest version of the table. Any change of its fields or of their meaning after a release needs the next one.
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
fn version_of(strike: &PlannedStrike) -> u64 {
    if matches!(
        strike.effect,
        StrikeEffect::Hold { .. }
            | StrikeEffect::Stall { .. }
            | StrikeEffect::Late { .. }
            | StrikeEffect::Triggers(_)
    ) || strike.is_triggered()
    {
        return 3;
    }
    let has_new_effect =
        matches!(strike.effect, StrikeEffect::Reset { .. } | StrikeEffect::SlowThreads { .. });
    if has_new_effect || strike.delays_heal { 2 } else { 1 }
}

pub(crate) fn serialize<S: Serializer>(fault: &Fault, to: S) -> Result<S::Ok, S::Error> {
    match PlannedStrike::of(fault) {
        Some(strike) => StoredStrike { kind: KIND, version: version_of(&strike), strike }.serialize(to),
        None => fault.serialize(to),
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

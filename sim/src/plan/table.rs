//! A fault as one flat table, such as `{ kind = "split", node = 0, sides = [[0], [1, 2]], lasts = 5 }`.
//!
//! `kind` names a variant of [`Fault`], [`StrikeEffect`], [`Deviation`] or [`ProgramFault`], and the other fields are
//! those of the variant. All of it follows from their derives, so a new variant needs no code here.
//!
//! The functions that read are `#[inline]`, so that the code of the deserializers is generated in the crate that reads
//! plans, which needs no optimiser.

use super::ProgramFault;
use crate::deviation::Deviation;
use crate::schedule::{Fault, Target};
use crate::strike::{PlannedStrike, StrikeEffect};
use serde::de::value::MapDeserializer;
use serde::de::{DeserializeOwned, Error, IntoDeserializer};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, from_value, json};
use std::fmt;

type FaultFields = Map<String, Value>;

/// The fields of a strike beside those of its effect.
const STRIKE_FIELDS: [&str; 6] = ["rule", "node", "role", "moment", "is_last", "delays_heal"];

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut table = match self {
            Self::Strike(strike) => table_of_strike(strike),
            Self::Deviation { deviation, traced_as } => {
                flattened(json!(deviation), json!({ "traced_as": traced_as }))
            }
            Self::Program { target, fault } => flattened(json!(fault), json!({ "target": target })),
            // This is the inherent function that the derive has generated.
            plain => return Fault::serialize(plain, to),
        };
        table.retain(|_, value| !value.is_null());
        table.serialize(to)
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        fault_of(Map::deserialize(from)?).map_err(Error::custom)
    }
}

fn fields_of(table: Value) -> FaultFields {
    if let Value::Object(fields) = table { fields } else { Map::new() }
}

/// Merges serde's form of a variant, `{ NAME: FIELDS }` or `NAME`, with further fields.
fn flattened(variant: Value, further: Value) -> FaultFields {
    let mut table = fields_of(further);
    if variant.is_string() {
        table.insert("kind".into(), variant);
        return table;
    }
    for (kind, fields) in fields_of(variant) {
        table.insert("kind".into(), kind.into());
        table.extend(fields_of(fields));
    }
    table
}

/// Returns the variant with this name and these fields.
fn variant<T: DeserializeOwned>(kind: &str, fields: FaultFields) -> serde_json::Result<T> {
    if fields.is_empty()
        && let Ok(unit) = from_value(json!(kind))
    {
        return Ok(unit);
    }
    from_value(json!({ kind: fields }))
}

fn table_of_strike(strike: &PlannedStrike) -> FaultFields {
    let mut own = json!(strike);
    let mut effect = own["effect"].take();
    if strike.effect.is_group() {
        effect = json!({ "faults": { "faults": strike.effect.parts() } });
    } else if let StrikeEffect::Triggers(rule) = &strike.effect {
        // The derive has the names of the trace, in which `limits` is a count.
        let fields = &mut effect["triggers"];
        fields["own_limits"].take();
        fields["limits"] = json!(rule.limits);
        fields["removed_limits"] = json!((rule.removed_limits > 0).then_some(rule.removed_limits));
    }
    flattened(effect, own)
}

#[inline]
fn strike_of(kind: &str, mut table: FaultFields) -> serde_json::Result<PlannedStrike> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Group {
        faults: Vec<Fault>,
    }
    let mut own: Value = STRIKE_FIELDS.iter().filter_map(|field| table.remove_entry(*field)).collect();
    if kind == "triggers" && table.get("limits").is_some_and(Value::is_array) {
        for (shown, derived) in [("limits", "own_limits"), ("removed_limits", "limits")] {
            if let Some(value) = table.remove(shown) {
                table.insert(derived.into(), value);
            }
        }
    }
    own["effect"] = json!(match kind {
        "faults" => StrikeEffect::Faults(from_value::<Group>(table.into())?.faults),
        _ => variant(kind, table)?,
    });
    from_value(own)
}

#[inline]
fn fault_of(mut table: FaultFields) -> serde_json::Result<Fault> {
    let kind: String = from_value(table.remove("kind").ok_or_else(|| Error::missing_field("kind"))?)?;
    let kinds =
        [plain_kinds(), kinds_of::<StrikeEffect>(), kinds_of::<Deviation>(), kinds_of::<ProgramFault>()];
    let [is_plain, is_strike, is_deviation, is_of_program] =
        kinds.map(|kinds| kinds.contains(&kind.as_str()));
    if is_plain {
        table.insert("kind".into(), kind.into());
        Fault::deserialize(Value::from(table))
    } else if is_strike {
        strike_of(&kind, table).map(Fault::Strike)
    } else if is_deviation {
        // The others have a field for their node.
        let traced_as = if kind == "one-message" { table.remove("traced_as") } else { None };
        let traced_as = from_value(traced_as.unwrap_or_default())?;
        Ok(Fault::Deviation { deviation: variant(&kind, table)?, traced_as })
    } else if is_of_program {
        let target = from_value(table.remove("target").ok_or_else(|| Error::missing_field("target"))?)?;
        let mut fault: ProgramFault = variant(&kind, table)?;
        fault.check().map_err(serde_json::Error::custom)?;
        if let (ProgramFault::Preemption { switch, .. }, Target::Node(node)) = (&mut fault, target) {
            switch.trigger.node = node;
        }
        Ok(Fault::Program { target, fault })
    } else {
        let known = kinds.concat();
        Err(Error::custom(format!("unknown variant `{kind}`, expected one of `{}`", known.join("`, `"))))
    }
}

/// Whether this `kind` is that of a strike.
#[inline]
pub fn is_effect_name(kind: &str) -> bool {
    kinds_of::<StrikeEffect>().contains(&kind)
}

/// The error with which a derive reveals the names of its variants.
#[derive(Debug)]
struct KnownVariants(&'static [&'static str]);

impl fmt::Display for KnownVariants {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(&self.0.join(", "))
    }
}

impl std::error::Error for KnownVariants {}

impl Error for KnownVariants {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self(&[])
    }

    fn unknown_variant(_: &str, expected: &'static [&'static str]) -> Self {
        Self(expected)
    }
}

fn kinds_of<T: DeserializeOwned>() -> &'static [&'static str] {
    T::deserialize("".into_deserializer()).err().map_or(&[], |KnownVariants(names)| names)
}

#[inline]
fn plain_kinds() -> &'static [&'static str] {
    let without_name = MapDeserializer::new([("kind", "")].into_iter());
    Fault::deserialize(without_name).err().map_or(&[], |KnownVariants(names)| names)
}

#[test]
fn no_kind_has_two_meanings() {
    let kinds =
        [plain_kinds(), kinds_of::<StrikeEffect>(), kinds_of::<Deviation>(), kinds_of::<ProgramFault>()];
    assert!(kinds.iter().all(|kinds| !kinds.is_empty()));
    let distinct: std::collections::BTreeSet<_> = kinds.concat().into_iter().collect();
    assert_eq!(distinct.len(), kinds.concat().len());
}

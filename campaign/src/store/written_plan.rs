//! The table `[plan]` of a bundle, as a person would write it.
//!
//! ```toml
//! [plan.parameters]
//! max-batch = 4
//!
//! [plan.settings]
//! device-is-nvm = 1
//!
//! [plan.schedule]
//! end = "4s"
//! fault = [
//!     { at = "1.2s", kind = "stall", node = 0, lasts = "300ms" },
//! ]
//! ```

use crate::base::exact_time::{TIME_UNITS, TimeUnit, exact_down_to};
use crate::base::layout;
use seedfast_sim::__private::{PlanKey, PlanNumbers, RunPlan, RunSchedule, TimedFault};
use seedfast_sim::Plan;
use seedfast_sim::sorting::SharedSort;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

/// The fields that are nanoseconds, beside those with one of the endings.
const TIME_FIELDS: [&str; 11] =
    ["at", "end", "lasts", "turn", "period", "delay", "by", "hold", "downtime", "timeout", "held-reply"];
const TIME_ENDINGS: [&str; 5] = ["_min", "_max", "_offset", "restart_after", "halted_after"];
/// The tables in which those names mean something else: shares of a timeout, and an offset on a device.
const WITHOUT_TIMES: [&str; 2] = ["times", "place"];
/// The fields that come first and last in their table. The others are in alphabetical order.
const FIRST: [&str; 13] = [
    "parameters",
    "settings",
    "nodes",
    "clients",
    "end",
    "at",
    "kind",
    "node",
    "target",
    "from",
    "to",
    "loss",
    "lasts",
];
const LAST: [&str; 4] = ["moment", "clock", "fault", "limits"];

/// Whether a field of a schedule is a time.
pub fn is_time_field(name: &str) -> bool {
    TIME_FIELDS.contains(&name) || TIME_ENDINGS.iter().any(|end| name.ends_with(end))
}

/// Formats a plan as the table `name`.
pub(super) fn text(name: &str, plan: &RunPlan) -> Result<String, toml::ser::Error> {
    let (parameters, settings): (PlanNumbers, PlanNumbers) =
        plan.numbers().clone().into_iter().partition(|(key, _)| matches!(key, PlanKey::Parameter(_)));
    let mut schedule = json!(plan.schedule());
    each_time(&mut schedule, &mut |_, time| {
        if let Some(nanos) = time.as_number().and_then(serde_json::Number::as_i128) {
            *time = exact_down_to(TimeUnit::Nanos, nanos).into();
        }
    });
    let mut table = json!({ "schedule": schedule });
    for (name, numbers) in [("parameters", parameters), ("settings", settings)] {
        if !numbers.is_empty() {
            table[name] = json!(numbers);
        }
    }
    layout::table(name, &InReadingOrder(&table))
}

struct InReadingOrder<'a>(&'a Value);

impl Serialize for InReadingOrder<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Array(elements) => to.collect_seq(elements.iter().map(InReadingOrder)),
            Value::Object(fields) => {
                let mut fields: Vec<_> = fields.iter().filter(|(_, value)| !value.is_null()).collect();
                fields.shared_sort_by_key(|(name, _)| {
                    let place = |names: &[&str]| names.iter().position(|own| own == name);
                    // Without its ending, a minimum precedes its maximum.
                    (place(&FIRST).unwrap_or(FIRST.len()), place(&LAST), name.trim_end_matches("_min"))
                });
                to.collect_map(fields.into_iter().map(|(name, value)| (name, InReadingOrder(value))))
            }
            scalar => scalar.serialize(to),
        }
    }
}

/// Calls `visit` with the name and the value of each time within a value.
fn each_time(value: &mut Value, visit: &mut dyn FnMut(&str, &mut Value)) {
    match value {
        Value::Array(elements) => elements.iter_mut().for_each(|element| each_time(element, visit)),
        Value::Object(fields) => {
            for (name, value) in fields {
                if is_time_field(name) {
                    visit(name, value);
                } else if !WITHOUT_TIMES.contains(&name.as_str()) {
                    each_time(value, visit);
                }
            }
        }
        _ => {}
    }
}

/// Parses a time, unless it is not a whole number of nanoseconds.
fn nanos_of(time: &str) -> Option<serde_json::Number> {
    let time = time.replace('µ', "u");
    let (number, places) = TIME_UNITS
        .into_iter()
        .rev()
        .find_map(|(unit, places)| Some((time.trim().strip_suffix(unit)?, places)))?;
    let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > places || !whole.ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    serde_json::Number::from_i128(format!("{whole}{fraction:0<places$}").parse().ok()?)
}

/// Replaces the times within a value by nanoseconds. A number without a unit is that already.
fn without_units(mut value: Value) -> Result<Value, String> {
    let mut mistake = None;
    each_time(&mut value, &mut |name, time| match time.as_str().and_then(nanos_of) {
        Some(nanos) => *time = nanos.into(),
        None if time.is_i64() || time.is_u64() => {}
        None => {
            mistake = Some(format!("`{name}` is {time}: write a time in s, ms, us or ns, such as \"1.5s\""))
        }
    });
    mistake.map_or(Ok(value), Err)
}

/// A plan as it is read.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WrittenPlan {
    #[serde(default)]
    parameters: PlanNumbers,
    #[serde(default)]
    settings: PlanNumbers,
    schedule: WrittenSchedule,
}

#[derive(Deserialize)]
struct WrittenSchedule {
    #[serde(default)]
    fault: Vec<WrittenFault>,
    #[serde(flatten)]
    world: Map<String, Value>,
}

#[derive(Deserialize)]
struct WrittenFault {
    /// Flattened, it is converted while its table is read, so that an error has the line of that table.
    #[serde(flatten, deserialize_with = "read_fault")]
    timed: TimedFault,
}

fn read_fault<'de, D: Deserializer<'de>>(from: D) -> Result<TimedFault, D::Error> {
    let fields = without_units(Map::deserialize(from)?.into()).map_err(D::Error::custom)?;
    serde_json::from_value(fields).map_err(Error::custom)
}

/// Reads the plan of a bundle of any format.
pub(super) fn read_any<'de, D: Deserializer<'de>>(from: D) -> Result<Plan, D::Error> {
    let table = Value::deserialize(from)?;
    serde_json::from_value(table.clone()).or_else(|as_released| {
        let written: WrittenPlan =
            serde_json::from_value(table).map_err(|_| D::Error::custom(as_released))?;
        written.into_plan().map(|plan| plan.released()).map_err(Error::custom)
    })
}

impl WrittenPlan {
    pub(super) fn into_plan(self) -> Result<RunPlan, String> {
        let WrittenPlan { mut parameters, mut settings, schedule: WrittenSchedule { fault, world } } = self;
        if let Some(key) = settings.keys().find(|key| matches!(key, PlanKey::Parameter(_))) {
            return Err(format!(
                "Seedfast has no setting `{key}`: correct it, or move it to [plan.parameters]"
            ));
        }
        if let Some(key) = parameters.keys().find(|key| settings.contains_key(key)) {
            return Err(format!(
                "`{key}` is in [plan.settings] and in [plan.parameters]: remove one of them"
            ));
        }
        let mut schedule = read_world(world).map_err(|why| format!("[plan.schedule]: {why}"))?;
        schedule.faults = fault.into_iter().map(|fault| fault.timed).collect();
        // A released plan would have an invalid limit as a fault of its own.
        if schedule.has_triggers() {
            schedule.check()?;
        }
        parameters.append(&mut settings);
        let plan = RunPlan::new(schedule, parameters);
        let of_program = plan.schedule().faults.iter().find(|timed| timed.fault.program().is_some());
        match of_program.filter(|_| !plan.has_programs()) {
            Some(timed) => Err(format!(
                "the fault at {} needs a program, and this plan is for a protocol: choose another `kind`",
                exact_down_to(TimeUnit::Nanos, timed.at.into())
            )),
            None => Ok(plan),
        }
    }
}

fn read_world(fields: Map<String, Value>) -> Result<RunSchedule, String> {
    let world = without_units(fields.into())?;
    // Serde does not name the field whose value is wrong.
    for (name, value) in world.as_object().into_iter().flatten() {
        let mut alone = json!(RunSchedule::default());
        alone[name] = value.clone();
        serde_json::from_value::<RunSchedule>(alone).map_err(|why| format!("`{name}`: {why}"))?;
    }
    serde_json::from_value(world).map_err(|why| why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_keep_every_nanosecond() {
        let times = [
            (0, "0s"),
            (10, "10ns"),
            (-1_500, "-1.5us"),
            (100_000_000, "100ms"),
            (7_000_000_137, "7.000000137s"),
        ];
        for (nanos, text) in times.into_iter().chain([(u64::MAX.into(), "18446744073.709551615s")]) {
            assert_eq!(exact_down_to(TimeUnit::Nanos, nanos), text);
            assert_eq!(nanos_of(text).and_then(|number| number.as_i128()), Some(nanos));
        }
        assert_eq!(nanos_of("-0.50 µs"), Some((-500).into()));
        for wrong in ["", "s", "-s", "5", "1.5ns", "1,5s", "1e3s", "2m", "99999999999s"] {
            assert_eq!(nanos_of(wrong), None, "{wrong}");
        }
    }
}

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

use super::numbered_plan::{NamedNumbers, NumberedPlan, SWITCH_FIELDS, is_setting, remove_switches};
use super::written_times::{scalars, with_units, without_units};
use crate::base::exact_time::{TIME_UNITS, TimeUnit, exact_down_to};
use crate::base::layout;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Plan, PlanKey, PlanNumbers, Schedule, Timed};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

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

/// Formats a plan as the table `name`.
pub(super) fn text(name: &str, plan: &Plan) -> Result<String, toml::ser::Error> {
    layout::table(name, &InReadingOrder(&table_of(plan)))
}

/// Serialises a plan as that table.
pub(super) fn serialize<S: Serializer>(plan: &Plan, to: S) -> Result<S::Ok, S::Error> {
    InReadingOrder(&table_of(plan)).serialize(to)
}

fn table_of(plan: &Plan) -> Value {
    let (parameters, settings): (PlanNumbers, PlanNumbers) =
        plan.workload.clone().into_iter().partition(|(key, _)| matches!(key, PlanKey::Parameter(_)));
    table_of_parts(json!(parameters), json!(settings), &plan.schedule)
}

fn table_of_parts(parameters: Value, settings: Value, schedule: &Schedule) -> Value {
    let mut table = json!({ "schedule": with_units(schedule, with_unit) });
    for (name, part) in [("parameters", parameters), ("settings", settings)] {
        if part != json!({}) {
            table[name] = part;
        }
    }
    table
}

/// Returns the text that a bundle of format 9 has hashed. `stored` is the table from which the plan was read.
pub(super) fn numbered_text(plan: &NumberedPlan, stored: &Value) -> Result<String, toml::ser::Error> {
    let (settings, parameters): (NamedNumbers, NamedNumbers) =
        plan.numbers.clone().into_iter().partition(|(name, _)| is_setting(name));
    let mut table = table_of_parts(json!(parameters), json!(settings), &plan.schedule);
    for (pointer, value) in scalars(stored, "") {
        if let Some((place, name)) = pointer.rsplit_once('/')
            && SWITCH_FIELDS.contains(&name)
            && let Some(Value::Object(fields)) = table.pointer_mut(place)
        {
            fields.insert(name.to_owned(), value.clone());
        }
    }
    layout::table("plan", &InReadingOrder(&table))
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

/// Formats nanoseconds without a loss.
fn with_unit(nanos: i128) -> String {
    exact_down_to(TimeUnit::Nanos, nanos)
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

/// A plan as it is read. Its format determines the type of its settings.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WrittenPlan<S = PlanNumbers> {
    #[serde(default)]
    parameters: NamedNumbers,
    #[serde(default)]
    settings: S,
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
    timed: Timed,
}

fn read_fault<'de, D: Deserializer<'de>>(from: D) -> Result<Timed, D::Error> {
    let mut fields = Map::deserialize(from)?.into();
    remove_switches(&mut fields);
    let fields = without_units(&fields, Timed::each_time, nanos_of).map_err(D::Error::custom)?;
    serde_json::from_value(fields).map_err(Error::custom)
}

impl WrittenPlan {
    pub(super) fn into_plan(self) -> Result<Plan, String> {
        let WrittenPlan { parameters, mut settings, schedule } = self;
        if let Some(key) = settings.keys().find(|key| matches!(key, PlanKey::Parameter(_))) {
            return Err(unknown_setting(&key.to_string()));
        }
        if let Some(name) = parameters.keys().find(|name| settings.contains_key(&PlanKey::named(name))) {
            return Err(repeated_setting(name));
        }
        settings.extend(parameters.into_iter().map(|(name, value)| (name.into(), value)));
        let plan = Plan::new(schedule.into_schedule()?, settings);
        check_receivers(&plan.schedule, plan.has_programs()).map(|()| plan)
    }
}

impl WrittenPlan<NamedNumbers> {
    pub(super) fn into_numbered(self) -> Result<NumberedPlan, String> {
        let WrittenPlan { mut parameters, mut settings, schedule } = self;
        if let Some(name) = settings.keys().find(|name| !is_setting(name)) {
            return Err(unknown_setting(name));
        }
        if let Some(name) = parameters.keys().find(|name| settings.contains_key(*name)) {
            return Err(repeated_setting(name));
        }
        parameters.append(&mut settings);
        let plan = NumberedPlan { numbers: parameters, schedule: schedule.into_schedule()? };
        check_receivers(&plan.schedule, plan.has_programs()).map(|()| plan)
    }
}

fn repeated_setting(name: &str) -> String {
    format!("`{name}` is in [plan.settings] and in [plan.parameters]: remove one of them")
}

fn unknown_setting(name: &str) -> String {
    format!("Seedfast has no setting `{name}`: correct it, or move it to [plan.parameters]")
}

impl WrittenSchedule {
    fn into_schedule(self) -> Result<Schedule, String> {
        let mut schedule = read_world(self.world).map_err(|why| format!("[plan.schedule]: {why}"))?;
        schedule.faults = self.fault.into_iter().map(|fault| fault.timed).collect();
        // Listed among the faults, an invalid limit would pass for a fault of its own.
        if schedule.has_triggers() {
            schedule.check()?;
        }
        Ok(schedule)
    }
}

/// Checks that only a plan for programs has the faults of programs.
fn check_receivers(schedule: &Schedule, has_programs: bool) -> Result<(), String> {
    match schedule.faults.iter().find(|timed| !has_programs && timed.fault.program().is_some()) {
        Some(timed) => Err(format!(
            "the fault at {} needs a program, and this plan is for a protocol: choose another `kind`",
            exact_down_to(TimeUnit::Nanos, timed.at.into())
        )),
        None => Ok(()),
    }
}

fn read_world(fields: Map<String, Value>) -> Result<Schedule, String> {
    let mut table = fields.into();
    remove_switches(&mut table);
    let world = without_units(&table, Schedule::each_time, nanos_of)?;
    // Serde does not name the field whose value is wrong.
    for (name, value) in world.as_object().into_iter().flatten() {
        let mut alone = json!(Schedule::default());
        alone[name] = value.clone();
        serde_json::from_value::<Schedule>(alone).map_err(|why| format!("`{name}`: {why}"))?;
    }
    serde_json::from_value(world).map_err(|why| why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault_of(table: &str) -> Result<Timed, String> {
        toml::from_str::<WrittenFault>(&format!("at = '1s'\n{}", table.replace("; ", "\n")))
            .map(|written| written.timed)
            .map_err(|why| why.message().to_owned())
    }

    #[test]
    fn exactly_the_times_of_a_fault_have_units() {
        let tables = [
            "kind = 'step'; target = 'focus'; by = '-2ms'",
            "kind = 'slow'; target = 'focus'; turn = '2ms'; lasts = '3s'",
            "kind = 'flap'; from = 0; to = 1; period = '2ms'; lasts = '3s'",
            "kind = 'rot'; target = 'focus'; bits = 1; place.range = { at = 5, length = 6 }",
            "kind = 'impair'; target = 'focus'; how.far-away = { latency = 5, throttle = 6 }",
            "kind = 'faults'; node = 0; faults = [{ kind = 'lose-devices', target = 'focus', restart_after = '1s' }]",
            "kind = 'stall'; node = 0; lasts = '5s'; rule = '5s'; moment = { skip = 1, delay = '2us', wait_max = '3s' }",
            "kind = 'slow-threads'; node = 0; delay = '2ms'; lasts = '3s'",
            "kind = 'operator'; node = 0; does = 'action'; name = '1s'; delay = '1s'",
            "kind = 'triggers'; node = 0; lasts = '1s'; timeout = '2s'; times.delay = 5; \
             steps = [{ does = 'add', delay = '1s' }]; limits = [{ kind = 'clog', from = 0, to = 1, lasts = '1s' }]",
            "kind = 'one-message'; from = 0; to = 1; skip = 2; delay = '3ms'",
            "kind = 'crash-in-turn'; node = 0; skip = 1; outputs = 2; severity = 'power'; downtime = '3ms'",
            "kind = 'preemption'; target.node = 0; switch.hold = '1ms'; switch.is_after = true; switch.build = 1; \
             switch.trigger = { start = 1, point = 2, depth = 3, pass = 4 }",
            "kind = 'at-request'; target.node = 0; fault.held-reply = '9s'; \
             place = { caller = 0, server = 1, stream = 2, request = 3, reply = 4 }",
        ];
        for table in tables {
            let schedule = Schedule { faults: vec![fault_of(table).unwrap()], ..Schedule::default() };
            let written = with_units(&schedule, with_unit);
            let read: Value = toml::from_str(&table.replace("; ", "\n")).unwrap();
            for (pointer, value) in scalars(&read, "/fault/0") {
                assert_eq!(written.pointer(&pointer), Some(value), "{pointer} of {table}");
            }
        }
    }

    #[test]
    fn a_misspelt_time_and_a_unit_on_another_number_are_refused() {
        for wrong in ["\"soon\"", "\"2m\"", "1.5", "true"] {
            let why = fault_of(&format!("kind = 'pause'; target = 'focus'; sampled = true; lasts = {wrong}"));
            assert!(why.unwrap_err().starts_with(&format!("`lasts` is {wrong}: write a time")), "{wrong}");
        }
        let why = fault_of("kind = 'wipe'; node = 0; lasts = '1s'; moment.skip = '1s'").unwrap_err();
        assert!(why.contains("expected u64"), "{why}");
    }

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

//! Converts between nanoseconds and times with units in the table of a schedule or of a fault.
//!
//! A fault describes its times as references to its fields, and serde decides where those are in the table. So this
//! file changes them on one side, and looks for the change on the other.

use seedfast_sim::{Nanos, Schedule};
use serde::de::DeserializeOwned;
use serde_json::{Number, Value, json};

/// The first of the numbers that stand in for other values. Each is valid wherever a time can stand.
const FIRST_MARK: u64 = 3_141_500_000;

/// Visits the times of a part of a plan.
type EachTime<T> = fn(&mut T, &mut dyn FnMut(&mut Nanos));

/// Returns the scalars within a value, each after its JSON pointer.
pub(super) fn scalars<'a>(value: &'a Value, pointer: &str) -> Vec<(String, &'a Value)> {
    let within = |key: &dyn std::fmt::Display, inner| scalars(inner, &format!("{pointer}/{key}"));
    match value {
        Value::Array(elements) => {
            elements.iter().enumerate().flat_map(|(index, inner)| within(&index, inner)).collect()
        }
        Value::Object(fields) => fields.iter().flat_map(|(name, inner)| within(name, inner)).collect(),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => vec![(pointer.to_owned(), value)],
        Value::Null => Vec::new(),
    }
}

fn replace(table: &mut Value, pointer: &str, value: impl Into<Value>) {
    if let Some(place) = table.pointer_mut(pointer) {
        *place = value.into();
    }
}

/// Returns the table of a schedule, with its times formatted.
pub(super) fn with_units(schedule: &Schedule, format: fn(i128) -> String) -> Value {
    let mut inverted = schedule.clone();
    inverted.each_time(&mut |time| *time = !*time);
    let inverted = json!(inverted);
    let original = json!(schedule);
    let mut table = original.clone();
    for (pointer, value) in scalars(&original, "") {
        if inverted.pointer(&pointer) != Some(value)
            && let Some(nanos) = value.as_number().and_then(Number::as_i128)
        {
            replace(&mut table, &pointer, format(nanos));
        }
    }
    table
}

/// Replaces the times in the table of a `T` by nanoseconds. A number without a unit is that already.
///
/// # Errors
/// If a time cannot be parsed. Any other mistake is left to the code that reads the table.
pub fn without_units<T: DeserializeOwned>(
    table: &Value,
    each_time: EachTime<T>,
    parse: fn(&str) -> Option<Number>,
) -> Result<Value, String> {
    let mut candidates = scalars(table, "");
    candidates.retain(|(_, value)| !value.is_i64() && !value.is_u64());
    let mut well_formed = candidates.clone();
    well_formed.retain(|(_, value)| value.as_str().and_then(parse).is_some());
    // The second attempt is slower, and finds a time that is misspelt.
    let is_misspelt =
        !keep_times(&mut well_formed, table, each_time) && keep_times(&mut candidates, table, each_time);

    let mut converted = table.clone();
    for (pointer, value) in if is_misspelt { candidates } else { well_formed } {
        let Some(nanos) = value.as_str().and_then(parse) else {
            let name = pointer.rsplit('/').next().unwrap_or_default();
            return Err(format!("`{name}` is {value}: write a time in s, ms, us or ns, such as \"1.5s\""));
        };
        replace(&mut converted, &pointer, nanos);
    }
    Ok(converted)
}

/// Reads the table with a mark in place of each candidate, and keeps those whose marks turn up as times. Returns
/// whether the table could be read.
fn keep_times<T: DeserializeOwned>(
    candidates: &mut Vec<(String, &Value)>,
    table: &Value,
    each_time: EachTime<T>,
) -> bool {
    loop {
        let mut marked = table.clone();
        for ((pointer, _), mark) in candidates.iter().zip(FIRST_MARK..) {
            replace(&mut marked, pointer, mark);
        }
        let mut marks = FIRST_MARK..FIRST_MARK + candidates.len() as u64;
        match serde_json::from_value(marked).map_err(|why| why.to_string()) {
            Ok(mut part) => {
                let mut times = Vec::new();
                each_time(&mut part, &mut |time| times.push(*time));
                candidates.retain(|_| marks.next().is_some_and(|mark| times.contains(&mark)));
                return true;
            }
            // Serde quotes the value that it refuses. That one is text, such as a rule with the name "5s".
            Err(why) => match marks.position(|mark| why.contains(&mark.to_string())) {
                Some(index) => drop(candidates.remove(index)),
                None => return false,
            },
        }
    }
}

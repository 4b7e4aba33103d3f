//! Explains observations with the scene's protocol trace (`--events`), which names the protocol step of each
//! observation. Nothing here depends on a particular protocol.
//!
//! Observations and trace lines are matched by node, incarnation and time, in order. A scene need not export every kind
//! of observation, so the step of each kind is first derived from groups with equally many observations and lines. An
//! observation without a matching step is shown unchanged.

use seedfast_sim::{BTreeMap, BTreeSet};
use serde_json::{Map, Value};
use std::collections::{HashMap, VecDeque};

/// A step of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExplainedStep {
    /// The step's name: the field `e` of the line.
    pub(crate) name: String,
    /// The ballot, if it is a number.
    pub(crate) ballot: Option<u64>,
    /// The slot, if it is a number.
    pub(crate) slot: Option<u64>,
    /// The step's name and the line's other fields as text, without the fields that every line has.
    pub(crate) text: String,
}

/// An observation to be explained.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawObservation {
    pub(crate) record: u32,
    pub(crate) at: u64,
    pub(crate) node: u8,
    pub(crate) incarnation: u32,
    pub(crate) kind: u8,
}

type StepKey = (u64, u64, u64);

/// Returns the steps of observations, by record.
pub(crate) fn explain(lines: &str, seen: &[RawObservation]) -> BTreeMap<u32, ExplainedStep> {
    let mut steps: HashMap<StepKey, VecDeque<ExplainedStep>> = HashMap::new();
    for line in lines.lines() {
        if let Some((key, step)) = read(line) {
            steps.entry(key).or_default().push_back(step);
        }
    }
    let mut groups: BTreeMap<StepKey, Vec<RawObservation>> = BTreeMap::new();
    for one in seen {
        groups.entry((one.at, one.node.into(), one.incarnation.into())).or_default().push(*one);
    }
    // At most one kind of observation is frequent and not exported. Without it, most groups have as many observations
    // as lines.
    let lengths = |silent: Option<u8>| {
        let fits = |(key, group): (&StepKey, &Vec<RawObservation>)| {
            let exported = group.iter().filter(|one| Some(one.kind) != silent).count();
            steps.get(key).is_some_and(|steps| steps.len() == exported)
        };
        groups.iter().filter(|group| fits(*group)).count()
    };
    let kinds: BTreeSet<u8> = seen.iter().map(|one| one.kind).collect::<BTreeSet<_>>();
    let silent = core::iter::once(None).chain(kinds.into_iter().map(Some)).max_by_key(|kind| lengths(*kind));
    let silent = silent.flatten();
    let mut known: HashMap<u8, String> = HashMap::new();
    for (key, group) in &groups {
        let exported: Vec<&RawObservation> = group.iter().filter(|one| Some(one.kind) != silent).collect();
        if let Some(steps) = steps.get(key).filter(|steps| steps.len() == exported.len()) {
            for (one, step) in exported.into_iter().zip(steps) {
                known.entry(one.kind).or_insert_with(|| step.name.clone());
            }
        }
    }
    let mut explained = BTreeMap::new();
    for (key, group) in groups {
        let Some(steps) = steps.get_mut(&key) else { continue };
        for one in group {
            let fits = |step: &ExplainedStep| known.get(&one.kind).is_some_and(|name| *name == step.name);
            if steps.front().is_some_and(fits)
                && let Some(step) = steps.pop_front()
            {
                explained.insert(one.record, step);
            }
        }
    }
    explained
}

/// Parses one line; returns `None` if it is not an observation.
fn read(line: &str) -> Option<(StepKey, ExplainedStep)> {
    let Ok(Value::Object(mut fields)) = serde_json::from_str(line) else { return None };
    let name = fields.remove("e")?.as_str()?.to_owned();
    if name == "start" || name == "crash" {
        return None;
    }
    let mut number = |name: &str| fields.remove(name).and_then(|value| value.as_u64());
    let key = (number("t")?, number("n")?, number("i")?);
    fields.remove("g");
    let of = |fields: &Map<String, Value>, name: &str| fields.get(name).and_then(Value::as_u64);
    let (ballot, slot) = (of(&fields, "b"), of(&fields, "s"));
    let mut text = name.clone();
    let leading = |name: &&String| ["b", "s", "v"].contains(&name.as_str());
    let (first, rest): (Vec<_>, Vec<_>) = fields.iter().partition(|(name, _)| leading(name));
    for (name, value) in first.into_iter().chain(rest) {
        text.push(' ');
        text.push_str(name);
        text.push('=');
        text.push_str(&format_field(name, value));
    }
    Some((key, ExplainedStep { name, ballot, slot, text }))
}

/// Maximum number of elements of a list that are printed.
const MAX_ELEMENTS: usize = 6;

fn format_field(name: &str, value: &Value) -> String {
    match (name, value) {
        // `scenarios/src/judging/oracles/events.rs`: a ballot is its round times 256 plus its node.
        ("b", Value::Number(number)) => number.as_u64().map_or_else(|| number.to_string(), ballot),
        ("acc", Value::Array(votes)) => list(votes, |vote| match vote.as_array().map(Vec::as_slice) {
            Some([slot, ballot, value]) => {
                format!("{slot}@{}:{}", format_field("b", ballot), format_field("v", value))
            }
            _ => vote.to_string(),
        }),
        (_, Value::Array(elements)) => list(elements, |element| match element {
            Value::Array(parts) => parts.iter().map(Value::to_string).collect::<Vec<_>>().join("."),
            other => other.to_string(),
        }),
        (_, Value::String(text)) => text.clone(),
        (_, other) => other.to_string(),
    }
}

fn list(elements: &[Value], format_element: impl Fn(&Value) -> String) -> String {
    let mut parts: Vec<String> = elements.iter().take(MAX_ELEMENTS).map(format_element).collect();
    if elements.len() > MAX_ELEMENTS {
        parts.push(format!("and {} more", elements.len() - MAX_ELEMENTS));
    }
    format!("[{}]", parts.join(", "))
}

/// Formats a ballot as its round and node.
pub(crate) fn ballot(number: u64) -> String {
    format!("{}.{}", number / 256, number % 256)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(record: u32, at: u64, node: u8, kind: u8) -> RawObservation {
        RawObservation { record, at, node, incarnation: 1, kind }
    }

    #[test]
    fn trace_lines_are_matched_to_their_observations() {
        let lines = r#"{"e":"start","t":1,"g":0,"n":0,"i":1}
{"e":"promise","t":5,"g":0,"n":0,"i":1,"b":257,"acc":[[3,256,"ab"]]}
{"e":"decide","t":7,"g":0,"n":0,"i":1,"s":3,"v":"ab"}
{"e":"decide","t":9,"g":0,"n":0,"i":1,"s":4,"v":"cd"}
no JSON at all
{"e":"halt"}
"#;
        // Kind 16 has no line, although it is observed in the same turn as the second decision.
        let all =
            [seen(10, 5, 0, 2), seen(11, 7, 0, 5), seen(12, 9, 0, 16), seen(13, 9, 0, 5), seen(14, 9, 1, 5)];
        let explained = explain(lines, &all);
        let texts: Vec<(u32, &str)> =
            explained.iter().map(|(record, step)| (*record, step.text.as_str())).collect();
        assert_eq!(
            texts,
            [(10, "promise b=1.1 acc=[3@1.0:ab]"), (11, "decide s=3 v=ab"), (13, "decide s=4 v=cd")]
        );
        assert_eq!((explained[&10].ballot, explained[&13].slot), (Some(257), Some(4)));
    }
}

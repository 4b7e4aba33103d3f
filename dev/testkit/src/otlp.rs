//! Reads what `show --otlp` has written, and checks it against the rules of OTLP.

use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A span of an export.
#[derive(Debug)]
pub struct ExportedSpan {
    /// The name of its service.
    pub service: String,
    /// Its name.
    pub name: String,
    /// Its start, in nanoseconds since 1970.
    pub start: u64,
    /// Its end.
    pub end: u64,
    /// The whole object.
    pub json: Value,
}

/// The spans of one attempt.
#[derive(Debug)]
pub struct ExportedTrace {
    /// The span without a parent.
    pub root: ExportedSpan,
    /// The others, by their times.
    pub spans: Vec<ExportedSpan>,
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn attribute<'a>(owner: &'a Value, key: &str) -> Option<&'a str> {
    elements(&owner["attributes"]).find(|attribute| attribute["key"] == key)?["value"]["stringValue"].as_str()
}

impl ExportedSpan {
    /// Returns the attribute `seedfast.KEY`.
    pub fn get(&self, key: &str) -> Option<&str> {
        attribute(&self.json, &format!("seedfast.{key}"))
    }

    /// Returns the message of its status, if it is an error.
    pub fn error(&self) -> Option<&str> {
        self.json["status"]["message"].as_str().filter(|_| self.json["status"]["code"] == 2)
    }
}

impl ExportedTrace {
    /// Returns the names of the spans below the root.
    pub fn names(&self) -> Vec<&str> {
        self.spans.iter().map(|span| span.name.as_str()).collect()
    }

    /// Returns the events of all spans: the description of each, or else its name.
    pub fn events(&self) -> Vec<&str> {
        let events = self.spans.iter().chain([&self.root]).flat_map(|span| elements(&span.json["events"]));
        events
            .filter_map(|event| attribute(event, "seedfast.description").or(event["name"].as_str()))
            .collect()
    }
}

#[track_caller]
fn id(owner: &Value, key: &str, digits: usize) -> String {
    let id = owner[key].as_str().expect("an id is a string");
    assert!(id.len() == digits && u128::from_str_radix(id, 16).is_ok_and(|id| id > 0), "{key} of {owner}");
    id.to_owned()
}

/// Returns the traces of a file by their starts.
///
/// # Panics
/// If the file breaks a rule of OTLP, or names a span that it does not contain.
pub fn read_traces(path: impl AsRef<Path>) -> Vec<ExportedTrace> {
    let text = std::fs::read_to_string(path).expect("the export is UTF-8");
    assert!(text.ends_with('\n'));
    let mut traces: BTreeMap<String, Vec<ExportedSpan>> = BTreeMap::new();
    let mut defined = BTreeSet::new();
    let mut named = BTreeSet::new();
    for line in text.lines() {
        assert!(line.len() < 4 << 20, "a receiver would refuse a line of {} bytes", line.len());
        let data: Value = serde_json::from_str(line).expect("a line is JSON");
        for group in elements(&data["resourceSpans"]) {
            let service = attribute(&group["resource"], "service.name").expect("a service has a name");
            for span in elements(&group["scopeSpans"]).flat_map(|scope| elements(&scope["spans"])) {
                let trace = id(span, "traceId", 32);
                assert!(
                    defined.insert((trace.clone(), id(span, "spanId", 16))),
                    "the id of {span} is repeated"
                );
                named.extend(span.get("parentSpanId").map(|_| (trace.clone(), id(span, "parentSpanId", 16))));
                named.extend(
                    elements(&span["links"]).map(|link| (id(link, "traceId", 32), id(link, "spanId", 16))),
                );
                let time = |key: &str| span[key].as_str().and_then(|time| time.parse().ok()).expect("a time");
                let (start, end): (u64, u64) = (time("startTimeUnixNano"), time("endTimeUnixNano"));
                assert!(0 < start && start <= end && span["kind"].is_u64(), "{span}");
                let name = span["name"].as_str().expect("a span has a name").to_owned();
                let span = ExportedSpan { service: service.to_owned(), name, start, end, json: span.clone() };
                traces.entry(trace).or_default().push(span);
            }
        }
    }
    assert_eq!(named.difference(&defined).next(), None, "a parent or the target of a link is missing");
    let mut traces: Vec<_> = traces.into_values().map(with_root).collect();
    traces.sort_by_key(|trace| trace.root.start);
    traces
}

fn with_root(mut spans: Vec<ExportedSpan>) -> ExportedTrace {
    // The span of the server comes before the waits that begin with it.
    spans.sort_by_key(|span| {
        (span.json.get("parentSpanId").is_some(), span.json["kind"] != 2, span.start, span.end)
    });
    let root = spans.remove(0);
    assert!(
        spans.iter().all(|span| span.json.get("parentSpanId").is_some()),
        "{root:?} is not the only root"
    );
    ExportedTrace { root, spans }
}

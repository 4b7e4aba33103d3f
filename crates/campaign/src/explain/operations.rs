//! The operations of clients with their times, from the history of a run.

use seedfast_sim::{BTreeMap, Nanos};
use serde_json::Value;

/// How an operation ended for its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlottedResult {
    /// It took effect.
    Succeeded,
    /// It was refused, or got an error.
    Failed,
    /// The client gave up, or the run ended.
    Unknown,
}

/// One operation of a client.
pub struct PlottedOperation {
    /// The name of the client.
    pub client: String,
    /// The request in words.
    pub request: String,
    /// The reply in words, or that there was none.
    pub reply: String,
    /// When the request was sent.
    pub began: Nanos,
    /// `None` if it was still open at the end of the run.
    pub ended: Option<Nanos>,
    /// How it ended.
    pub result: PlottedResult,
}

fn words(entry: &Value, fields: &[&str]) -> String {
    let values = fields.iter().map(|field| &entry[field]).filter(|value| !value.is_null());
    Vec::from_iter(values.map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned)))
        .join(" ")
}

/// Pairs the invocations and completions of a history in Jepsen's shape. A scene may export any other text.
pub(crate) fn of_history(history: &str) -> Vec<PlottedOperation> {
    let mut all = Vec::new();
    let mut open = BTreeMap::new();
    for entry in history.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        let Some(at) = entry["time"].as_u64() else { continue };
        let client = format!("client {}", words(&entry, &["process"]));
        if entry["type"] == "invoke" {
            open.insert(client.clone(), all.len());
            all.push(PlottedOperation {
                client,
                request: words(&entry, &["f", "key", "value"]),
                reply: "no reply".to_owned(),
                began: at,
                ended: None,
                result: PlottedResult::Unknown,
            });
        } else if let Some(index) = open.remove(&client) {
            let operation = &mut all[index];
            operation.ended = Some(at);
            (operation.result, operation.reply) = match entry["type"].as_str() {
                Some("ok") => (PlottedResult::Succeeded, words(&entry, &["type", "value"])),
                Some("fail") => (PlottedResult::Failed, words(&entry, &["type", "why"])),
                _ => (PlottedResult::Unknown, "outcome unknown".to_owned()),
            };
        }
    }
    all
}

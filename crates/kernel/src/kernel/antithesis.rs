//! The assertions of the Antithesis SDKs. Outside of Antithesis each SDK writes them as lines of JSON to the file that
//! `ANTITHESIS_SDK_LOCAL_OUTPUT` names, and scripts append the same lines to `$ANTITHESIS_OUTPUT_DIR/sdk.jsonl`.

use seedfast_languages::portable;
use serde_json::{Deserializer, Value};

/// Maximum number of characters of the details that a violation shows.
const LONGEST_DETAILS: usize = 2_000;

/// An assertion that was declared or evaluated.
pub struct SdkAssertion {
    pub message: String,
    /// Whether a campaign should see it true at least once.
    pub has_to_be_reached: bool,
    pub is_evaluated: bool,
    /// Whether it was evaluated, and was true.
    pub is_true: bool,
    /// What happened, if it failed.
    pub failure: Option<String>,
    /// The values that the program has attached to a failure, as JSON.
    pub details: Option<String>,
}

/// Returns the assertions of a line, and `None` for what may have been one. Other events are left out.
///
/// A line can have several, because the SDK for Rust writes the line break separately, so that threads interleave.
pub fn parse(line: &[u8]) -> Vec<Option<SdkAssertion>> {
    let line = with_finite_numbers(&String::from_utf8_lossy(line));
    let mut assertions = Vec::new();
    for event in Deserializer::from_str(&line).into_iter::<Value>() {
        match event {
            Ok(event) if event.is_object() && event.get("antithesis_error").is_none() => {
                assertions.extend(event.get("antithesis_assert").map(SdkAssertion::of));
            }
            _ => {
                assertions.extend(
                    ["antithesis_assert", "antithesis_error"]
                        .iter()
                        .any(|name| line.contains(name))
                        .then_some(None),
                );
                break;
            }
        }
    }
    assertions
}

/// Returns the names of the probes that a line reports as reached.
pub(crate) fn probes(line: &[u8]) -> impl Iterator<Item = String> {
    parse(line)
        .into_iter()
        .flatten()
        .filter(|one| one.has_to_be_reached && one.is_true)
        .map(|one| one.message)
}

/// Puts quotes around the numbers that JSON lacks, and that some SDKs print among the details.
fn with_finite_numbers(line: &str) -> String {
    const ENDS: [char; 8] = ['"', '\\', ':', ',', '[', ']', '}', ' '];
    let mut finite = String::with_capacity(line.len());
    let mut is_in_string = false;
    let mut is_escaped = false;
    for piece in line.split_inclusive(ENDS) {
        let (word, end) = piece.split_at(piece.trim_end_matches(ENDS).len());
        let needs_quotes =
            !is_in_string && matches!(word.trim_start_matches('-'), "nan" | "NaN" | "inf" | "Infinity");
        let quote = if needs_quotes { "\"" } else { "" };
        finite.extend([quote, word, quote, end]);
        let is_literal = is_escaped && word.is_empty();
        is_in_string ^= end == "\"" && !is_literal;
        is_escaped = end == "\\" && !is_literal;
    }
    finite
}

/// Returns the truth of a value, because an SDK may pass on any object as the condition.
fn truth(value: &Value) -> Option<bool> {
    Some(match value {
        Value::Null => false,
        Value::Bool(truth) => *truth,
        Value::Number(number) => number.as_f64() != Some(0.0),
        // It is true for that SDK, but a script means the opposite.
        Value::String(text) if text.eq_ignore_ascii_case("false") => return None,
        Value::String(text) => !text.is_empty(),
        Value::Array(elements) => !elements.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    })
}

impl SdkAssertion {
    fn of(fields: &Value) -> Option<Self> {
        let message = ["message", "id"].iter().find_map(|name| fields[name].as_str())?.to_owned();
        // `display_type` is a free label, which only stands in for the fields that have the meaning.
        let label = fields["display_type"].as_str().unwrap_or_default();
        let must_hit =
            fields["must_hit"].as_bool().unwrap_or(label != "AlwaysOrUnreachable") && label != "Unreachable";
        let kind = match (fields["assert_type"].as_str(), label) {
            (Some(kind @ ("always" | "sometimes" | "reachability")), _) => kind,
            (_, "Always" | "AlwaysOrUnreachable") => "always",
            (_, "Sometimes") => "sometimes",
            (_, "Reachable" | "Unreachable") => "reachability",
            _ => return None,
        };
        let is_evaluated = truth(fields.get("hit")?)?;
        // The SDKs differ in the condition of unreachable code. One leaves out a condition that is undefined.
        let holds = if kind == "reachability" { must_hit } else { truth(&fields["condition"])? };
        let failure = match kind {
            "always" => Some("the assertion is false"),
            "reachability" => Some("unreachable code was reached"),
            _ => None,
        };
        Some(SdkAssertion {
            message,
            has_to_be_reached: must_hit,
            is_evaluated,
            is_true: is_evaluated && holds,
            details: fields.get("details").filter(|_| is_evaluated && !holds).map(Value::to_string),
            failure: failure.filter(|_| is_evaluated && !holds).map(|what| describe(what, fields)),
        })
    }
}

fn describe(what: &str, fields: &Value) -> String {
    let location = &fields["location"];
    let place = match (location["file"].as_str(), location["begin_line"].as_u64()) {
        (Some(file), Some(line @ 1..)) => format!(" ({}:{line})", portable(file)),
        _ => String::new(),
    };
    let details = fields["details"].to_string();
    format!("{what}{place}, with {details:.LONGEST_DETAILS$}")
}

//! The results that an adapter prints.

use seedfast_harness::checkers::{CompletionType, Datum};
use seedfast_harness::workloads::{WorkloadKind, WorkloadRequest};
use seedfast_sim::{FailureName, FailureRecord};

/// How an operation has ended.
pub(super) struct AdapterResult {
    pub(super) outcome: CompletionType,
    /// The value that the history records.
    pub(super) value: Datum,
    pub(super) error: Option<String>,
}

/// Parses a line of the standard output, if it is meant as a result.
pub(super) fn parse(line: &str) -> Option<Datum> {
    line.trim_start_matches('\u{feff}')
        .trim()
        .parse()
        .ok()
        .filter(|object: &Datum| object.get("type").is_some())
}

fn mistake(printed: &Datum, request: &WorkloadRequest, rule: &str) -> Box<FailureRecord> {
    let what = format!("printed {} for {{{request}}}, but {rule}", printed.brief());
    Box::new(FailureRecord {
        values: vec![printed.brief()],
        ..FailureRecord::new(FailureName::Adapter, what)
    })
}

/// Whether a result has anything that was read from the store.
pub(super) fn returns_data(request: &WorkloadRequest, result: &Datum) -> bool {
    let is_data = |value: &Datum| !value.is_null() && value.as_list() != Some(&[]);
    if request.f != "txn" {
        return *result != request.value && is_data(result);
    }
    let mut steps = result.as_list().into_iter().flatten().filter_map(Datum::as_list);
    steps.any(|step| matches!(step, [f, _, value] if f.as_text() == Some("r") && is_data(value)))
}

/// Replaces with null what languages and clients print for nothing, also within lists.
fn with_nulls(value: &Datum) -> Datum {
    const WORDS: [&str; 8] = ["", "nil", "(nil)", "<nil>", "none", "null", "undefined", "[]"];
    match value {
        Datum::Bool(false) => Datum::Null,
        Datum::Text(text) if WORDS.iter().any(|word| text.trim().eq_ignore_ascii_case(word)) => Datum::Null,
        Datum::Map(entries) if entries.is_empty() => Datum::Null,
        Datum::List(elements) if elements.is_empty() => Datum::Null,
        Datum::List(elements) => Datum::list(elements.iter().map(with_nulls)),
        _ => value.clone(),
    }
}

/// Blames the store or the adapter for a value that does not fit its operation.
fn wrong_value(
    printed: &Datum,
    request: &WorkloadRequest,
    kind: WorkloadKind,
    wanted: &str,
    knows_form: bool,
) -> Box<FailureRecord> {
    let rule = format!(r#""value" has to be {wanted}"#);
    let Some(value) = printed.get("value") else { return mistake(printed, request, &rule) };
    // An adapter that takes the offset for the first one to return gets its first `poll` right.
    let repeats_offset = request.f == "poll"
        && value.as_list().and_then(|records| records.first()?.as_list()?.first()) == Some(&request.value);
    // Nor does earlier data show how it reports a refusal, or that there is nothing.
    let corrected = with_nulls(value);
    if repeats_offset || corrected.is_null() || request.result(kind, Some(&corrected)).is_ok() {
        return mistake(printed, request, &rule);
    }
    if knows_form {
        let what = format!(
            "the store answered {{{request}}} with {}, but {rule}; earlier results had that form, so this may be \
             the result of another request",
            value.brief()
        );
        return Box::new(FailureRecord {
            values: vec![request.to_string(), value.brief()],
            ..FailureRecord::new(FailureName::WrongAnswer, what)
        });
    }
    // These are usual mistakes of a conversion.
    if matches!(value, Datum::Text(_) | Datum::Bool(_)) {
        return mistake(printed, request, &rule);
    }
    let doubt = "if the adapter only passes on what it receives, the store has answered wrongly";
    mistake(printed, request, &format!("{rule}; {doubt}"))
}

impl AdapterResult {
    /// Returns the result that an adapter has printed. `knows_form` says whether it has returned data in the right form
    /// for this function before.
    pub(super) fn of(
        printed: &Datum,
        request: &WorkloadRequest,
        kind: WorkloadKind,
        knows_form: bool,
    ) -> Result<Self, Box<FailureRecord>> {
        let name = printed.get("type").and_then(Datum::as_text);
        let outcome = [CompletionType::Ok, CompletionType::Fail, CompletionType::Info]
            .into_iter()
            .find(|outcome| Some(outcome.name()) == name)
            .ok_or_else(|| {
                mistake(
                    printed,
                    request,
                    r#""type" has to be "ok", "fail" (it had no effect) or "info" (it may have one)"#,
                )
            })?;
        let value = match outcome {
            CompletionType::Ok => request
                .result(kind, printed.get("value"))
                .map_err(|wanted| wrong_value(printed, request, kind, wanted, knows_form))?,
            _ => request.value.clone(),
        };
        let error = printed.get("error").filter(|error| !error.is_null());
        // The errors of drivers often have several lines, and reports quote them within a sentence.
        let in_one_line = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        let error = error.map(|error| error.as_text().map_or_else(|| error.brief(), in_one_line));
        Ok(AdapterResult { outcome, value, error })
    }

    /// Describes why the operation did not succeed.
    pub(super) fn reason(&self) -> String {
        let unexplained = || format!(r#"the adapter printed "{}" without an "error""#, self.outcome.name());
        self.error.clone().unwrap_or_else(unexplained)
    }
}

//! The results that an adapter prints.

use seedfast_harness::checkers::{CompletionType, Datum};
use seedfast_harness::workloads::{WorkloadKind, WorkloadRequest};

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

impl AdapterResult {
    /// Returns the result that an adapter has printed, or the sentence about its mistake.
    pub(super) fn of(printed: &Datum, request: &WorkloadRequest, kind: WorkloadKind) -> Result<Self, String> {
        let mistake = |rule: &str| format!("printed {} for {{{request}}}, but {rule}", printed.brief());
        let name = printed.get("type").and_then(Datum::as_text);
        let outcome = [CompletionType::Ok, CompletionType::Fail, CompletionType::Info]
            .into_iter()
            .find(|outcome| Some(outcome.name()) == name)
            .ok_or_else(|| {
                mistake(r#""type" has to be "ok", "fail" (it had no effect) or "info" (it may have one)"#)
            })?;
        let value = match outcome {
            CompletionType::Ok => request
                .result(kind, printed.get("value"))
                .map_err(|wanted| mistake(&format!(r#""value" has to be {wanted}"#)))?,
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

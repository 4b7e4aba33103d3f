//! Reads the sentence of a violation, which is all that the kinds of judges have in common.

use super::words::{has_digit, words};
use seedfast_sim::explanation::{ActionKind, ProgramAction};
use std::ops::RangeInclusive;

/// Returns the hosts and the times of the operations that a checker names: `(c-0, 1.000000 s to 1.200000 s)`.
pub(super) fn operations(what: &str) -> Vec<(&str, RangeInclusive<u64>)> {
    let nanos =
        |time: &str| time.strip_suffix(" s")?.replace('.', "").parse::<u64>().ok()?.checked_mul(1_000);
    let places = what.split(['(', ')']).filter_map(|part| part.split_once(", "));
    let span = |times: &str| {
        let (first, last) =
            times.split_once(" to ").or(times.strip_prefix("from ").map(|first| (first, first)))?;
        Some(nanos(first)?..=nanos(last)?.saturating_add(999))
    };
    places.filter_map(|(host, times)| Some((host, span(times)?))).collect()
}

/// Returns the time by which a history had become illegal, if the violation shows that.
pub(crate) fn anomaly_end(what: &str, actions: &[ProgramAction]) -> Option<u64> {
    // For a register, a later read may be what reveals the order of the operations that are named.
    if let Some((_, rest)) = what.split_once("the history was legal until ") {
        let (_, line) = rest.split_once(" logged ")?;
        let mut logged = actions.iter().filter(|action| action.kind == ActionKind::Log);
        return logged
            .rfind(|action| line.starts_with(&format!("{:?}", action.text)))
            .map(|action| action.at);
    }
    let operations = operations(what);
    // An operation in doubt may take effect at any time.
    let is_complete = operations.len() > 1 && !what.contains(", from ");
    operations.iter().map(|(_, span)| *span.end()).max().filter(|_| is_complete)
}

fn is_about_assertion(line: &str) -> bool {
    let lower = line.to_ascii_lowercase();
    ["assert", "expect", "error", "| e ", "want", "left", "right", "_test.go"]
        .iter()
        .any(|sign| lower.contains(sign))
}

/// Shortens a violation that quotes a test's output to one line, with the message of its assertion.
pub(crate) fn summary(what: &str) -> String {
    let (first, output) = what.split_once("; its output:").unwrap_or((what, ""));
    // Frames and the fields of an error are indented.
    let quoted = output.lines().filter(|line| is_about_assertion(line));
    let message = quoted
        .filter_map(|line| line.trim_start().strip_prefix("| "))
        .rfind(|line| !line.starts_with([' ', '\t']));
    message.map_or_else(|| first.to_owned(), |message| format!("{first}: {message}"))
}

/// Returns the part of a violation that can have values: of a test's output, the lines about its assertion.
pub(super) fn message(what: &str) -> Vec<&str> {
    let (first, output) = what.split_once("; its output:").unwrap_or((what, ""));
    let mut lines = Vec::from_iter(output.lines().filter(|line| is_about_assertion(line)));
    if lines.is_empty() {
        lines.extend(output.lines().next_back());
    }
    lines.extend(first.split("; ").next().filter(|_| output.is_empty()));
    let is_place =
        |part: &&str| part.split_once(':').is_some_and(|(file, line)| file.contains('.') && has_digit(line));
    let mut found = Vec::new();
    for line in lines {
        // A long list is the context of the value.
        let parts =
            line.split(['[', ']']).filter(|part| part.matches(',').count() <= 4 || part.contains(" s)"));
        found.extend(parts.flat_map(|part| part.split(' ')).filter(|part| !is_place(part)).flat_map(words));
    }
    found
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_anomaly_ends_with_its_last_operation_unless_one_is_in_doubt() {
        let end = |what: &str| super::anomaly_end(what, &[]);
        let add = "add 1 (c-0, 1.000000 s to 1.200000 s)";
        let read = "read -> [] (c-1, 6.300000 s to 6.400000 s)";
        assert_eq!(end(&format!("{read} lacks 1, after {add}")), Some(6_400_000_999));
        assert_eq!(end(&format!("{read} lacks 1, after add 1 (c-0, from 1.000000 s)")), None);
        assert_eq!(end(add), None);
    }

    #[test]
    fn a_summary_has_the_message_of_the_assertion() {
        let output =
            ["node:assert:125", "AssertionError: 1 is not 2", "  code: 'ERR_ASSERTION'", "Node.js v20"];
        let what = format!("a-0: exited; its output:\n    | {}", output.join("\n    | "));
        assert_eq!(super::summary(&what), "a-0: exited: AssertionError: 1 is not 2");
        assert_eq!(super::summary("an error"), "an error");
    }
}

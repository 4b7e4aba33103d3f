//! The parts of a report that only an exploration of requests has: its coverage, its outcomes and its findings.

use super::conclusion::Conclusion;
use crate::base::text::{Paint, clipped, count, grouped};
use crate::engine::campaign::Signature;
use crate::explain::at_most;
use crate::explore::requests::tally::{
    FINDING, OUTCOMES, REPEATABLE, RequestCensus, RequestGroup, RequestTally, outcome_of, test_name,
};
use seedfast_sim::SuiteTest;
use seedfast_sim::sorting::SharedSort;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::fmt::Write as _;

/// Maximum number of lines of a summary for the tests that are left out, and for the notes.
const LISTED: usize = 6;
/// Maximum number of characters of a sentence.
const WIDTH: usize = 360;

pub(super) fn census(conclusion: &Conclusion) -> Option<&RequestCensus> {
    conclusion.coverage.as_ref()?.requests()
}

fn test_names(group: &RequestGroup) -> Vec<String> {
    group
        .tests
        .iter()
        .filter_map(|key| SuiteTest::of_key(key))
        .map(|test| test_name(&test).to_owned())
        .collect()
}

fn sentence(group: &RequestGroup) -> String {
    let extent = match group.tests.len() {
        0 => count(group.schedules, "schedule"),
        tests => count(tests as u64, "test"),
    };
    format!("{} ({extent})", clipped(&group.sentence, WIDTH))
}

/// Returns the groups with an outcome, those of the most tests first.
fn ranked<'a>(tally: &'a RequestTally, outcome: &str) -> Vec<&'a RequestGroup> {
    let verdicts = tally.groups.iter().filter(|(verdict, _)| outcome_of(verdict) == outcome);
    let mut groups: Vec<_> = verdicts.flat_map(|(_, groups)| groups.values()).collect();
    groups.shared_sort_by_key(|group| (Reverse(group.tests.len()), group.first));
    groups
}

/// Formats the number of schedules with each outcome.
pub(crate) fn outcomes(tally: &RequestTally) -> String {
    OUTCOMES.map(|(outcome, words)| format!("{} {words}", grouped(tally.with_outcome(outcome)))).join(", ")
}

/// Adds up a count of all suites. `None` if none has it.
fn counted(conclusion: &Conclusion, label: &str) -> Option<u64> {
    let subjects = conclusion.findings.scenarios.iter().flat_map(|(_, tally)| tally.evidence.subjects());
    let suites = subjects.filter(|(name, _)| name.starts_with("suite "));
    suites.filter_map(|(_, suite)| suite.counts().get(label).copied()).reduce(u64::saturating_add)
}

/// Formats what the last line says about the items to review, and about how much of the tests was covered.
pub(super) fn extent(conclusion: &Conclusion) -> String {
    let mut text = match super::review::items(conclusion).iter().filter(|item| item.known.is_none()).count() {
        0 => String::new(),
        items => format!("; {} to review", count(items as u64, "item")),
    };
    if let Some((census, coverage)) = census(conclusion).zip(conclusion.coverage.as_ref()) {
        let tried: u64 = conclusion.findings.total.requests.verdicts.values().sum();
        text += &format!("; tried {} of {}", grouped(tried), count(coverage.deviating_schedules(), "fault"));
        if census.tests > 0 {
            text +=
                &format!(" in {} of {}", grouped(census.tests_with_requests), count(census.tests, "test"));
        }
    } else if let Some(passed) = counted(conclusion, "passed tests").filter(|_| conclusion.has_held()) {
        text += &format!("; tests passed {}", count(passed, "time"));
    }
    text
}

fn tests(census: &RequestCensus) -> String {
    let mut text = format!(
        "{} of {} pass without faults, and {} of those send requests",
        grouped(census.tests_passed),
        grouped(census.tests_run),
        grouped(census.tests_with_requests)
    );
    let skipped = (census.tests_run - census.tests_passed).saturating_sub(census.left_out.len() as u64);
    if skipped > 0 {
        text += &format!("; {} skipped", grouped(skipped));
    }
    if census.tests_run < census.tests {
        text += &format!("; --for left no time for {} more", grouped(census.tests - census.tests_run));
    }
    if census.left_out.len() as u64 > census.tests_passed {
        text += "; most are left out: see their errors, and check that each passes alone";
    }
    text
}

/// Returns the labels and the rows of the summary. There are none for any other campaign.
pub(super) fn summary(conclusion: &Conclusion, is_whole: bool) -> Vec<(&'static str, Vec<String>)> {
    let Some((census, coverage)) = census(conclusion).zip(conclusion.coverage.as_ref()) else {
        return Vec::new();
    };
    let tally = &conclusion.findings.total.requests;
    let most = if is_whole || tally.is_empty() { usize::MAX } else { LISTED };
    let left_out = census.left_out.iter().map(|(test, why)| format!("{test}: {why}"));
    let shapes = format!(
        "{} of {} among {}",
        grouped(tally.shapes.len() as u64),
        count(census.shapes, "shape"),
        count(census.requests, "request")
    );
    let recovery = counted(conclusion, REPEATABLE).filter(|_| !tally.is_empty()).map(|tests| {
        format!(
            "checked in {} of {}: those that can pass twice",
            grouped(tests),
            count(census.tests_with_requests, "test")
        )
    });
    vec![
        ("tests", Vec::from_iter((census.tests > 0).then(|| tests(census)))),
        ("left out", at_most(left_out.collect(), most)),
        ("covered", vec![format!("{shapes}; {}", coverage.claim())]),
        ("recovery", recovery.into_iter().collect()),
        ("faults", Vec::from_iter((!tally.is_empty()).then(|| outcomes(tally)))),
        ("notes", at_most(ranked(tally, "handled").into_iter().map(sentence).collect(), most)),
    ]
}

/// Formats the whole summary, and lists how many tests each finding and each item affects.
pub(super) fn details(conclusion: &Conclusion, paint: Paint) -> String {
    let rows = summary(conclusion, true).into_iter();
    let lines = rows.flat_map(|(label, rows)| super::summary::labelled(label, rows, paint));
    let mut text = String::from_iter(lines.map(|line| line + "\n"));
    let tally = &conclusion.findings.total.requests;
    for (outcome, words) in
        OUTCOMES.into_iter().skip(1).filter(|(outcome, _)| tally.with_outcome(outcome) > 0)
    {
        let _ = writeln!(
            text,
            "\n  {}",
            paint.bold(&format!("{} {words}", grouped(tally.with_outcome(outcome))))
        );
        text.extend(ranked(tally, outcome).into_iter().map(|group| format!("    {}\n", sentence(group))));
    }
    if text.is_empty() { text } else { text + "\n" }
}

/// Formats the sentence and the story of a kind, if it is the finding of a test.
pub(super) fn finding(conclusion: &Conclusion, signature: &Signature, paint: Paint) -> Option<String> {
    let group = conclusion.findings.test_finding(signature)?;
    let mut text = format!("{}  {}\n\n", paint.bad("FINDING"), paint.bold(&sentence(group)));
    text.extend(group.story.iter().map(|row| format!("  {row}\n")));
    text.extend(signature.shown().what.lines().skip(1).map(|line| format!("{:16}{line}\n", "")));
    if !text.ends_with("\n\n") {
        text.push('\n');
    }
    if group.faults.is_empty() {
        text +=
            "  advice       fix the test, deselect it in the `command` of its suite, or mark it as known\n";
    } else if group.faults.len() > 1 {
        let _ = writeln!(text, "  caused by    {}", Vec::from_iter(group.faults.iter().cloned()).join(", "));
    }
    Some(text)
}

pub(super) fn json(conclusion: &Conclusion) -> Option<Value> {
    let tally = &conclusion.findings.total.requests;
    let mut object = json!(census(conclusion)?);
    object["shapes_covered"] = tally.shapes.len().into();
    object["verdicts"] = json!(tally.verdicts);
    object["outcomes"] =
        OUTCOMES.into_iter().map(|(outcome, _)| (outcome, tally.with_outcome(outcome))).collect();
    let groups = tally.groups.iter().flat_map(|(verdict, groups)| {
        groups.iter().map(move |(cause, group)| {
            json!({
                "verdict": verdict, "outcome": outcome_of(verdict), "kind": (verdict == FINDING).then_some(cause),
                "sentence": group.sentence, "story": group.story, "tests": test_names(group),
                "faults": group.faults, "schedules": group.schedules, "first_schedule": group.first,
            })
        })
    });
    object["groups"] = groups.collect();
    Some(object)
}

//! Formats the findings of a campaign as JUnit XML, which CI systems read.
//!
//! There is one suite for each scenario, always with the same two cases, so that a CI system can follow a case from
//! build to build: `holds` (no invariant broke) and `repeats` (two runs of one seed gave the same bytes). A failed
//! `holds` contains the reports of all its signatures, because readers keep only one failure of a case. Refused seeds
//! make `holds` an error, unless it has failed. An interruption, and parts that are missing from a merge, are an error
//! in a suite of their own. Evidence and warnings are the output of a `holds` that has passed; a warning that counts fails it.
//! A failed regression fails `holds` too. Each known kind is a further, skipped case, as pytest reports an expected failure.
//! Each item to review is a further case, which fails unless the item is known.

use crate::base::text::{Paint, abbreviated, count};
use crate::base::{markup, secrets};
use crate::engine::tally::Tally;
use crate::report::conclusion::Conclusion;
use crate::report::evidence::{self, ScenarioWarning};
use crate::report::{self, failure};
use seedfast_harness::inert;
use std::fmt::Write as _;

/// The suite for findings that belong to no scenario.
const CAMPAIGN: &str = "campaign";

/// The outcome of a case.
enum JunitOutcome {
    /// A check that passed, with its output.
    Passed(String),
    Skipped(String),
    /// A failed check: its description in one line, its type, and the whole report.
    Failed(String, String, String),
    /// The same fields for an error that is no verdict on the tested code.
    Erred(String, String, String),
}

struct JunitCase {
    name: String,
    outcome: JunitOutcome,
}

struct Suite {
    name: String,
    properties: Vec<(&'static str, String)>,
    cases: Vec<JunitCase>,
}

/// Returns the file of a campaign that has ended, or of merged parts; `missing` describes what these lack.
pub(crate) fn file(conclusion: &Conclusion, missing: &[String]) -> String {
    let findings = &conclusion.findings;
    let mut suites: Vec<Suite> =
        findings.scenarios.iter().map(|(name, tally)| suite(conclusion, name, tally)).collect();
    let outcome = match conclusion.interrupted() {
        Some(text) => {
            Some(JunitOutcome::Erred(format!("interrupted {text}"), "interrupted".to_owned(), String::new()))
        }
        None if missing.is_empty() => None,
        None => Some(JunitOutcome::Erred(
            format!("missing: {}", missing.join("; ")),
            "missing".to_owned(),
            missing.join("\n"),
        )),
    };
    if let Some(outcome) = outcome {
        let cases = vec![JunitCase { name: "complete".into(), outcome }];
        suites.push(Suite { name: CAMPAIGN.to_owned(), properties: Vec::new(), cases });
    }
    xml(&suites, Some(findings.wall.as_secs_f64()))
}

/// Returns the file of a running campaign. If the campaign is killed, the file that is left must not look like a
/// success.
pub(crate) fn unfinished() -> String {
    let text = "the campaign did not finish: it was killed or stopped by an error; see its log";
    let outcome = JunitOutcome::Erred(text.to_owned(), "unfinished".to_owned(), String::new());
    let cases = vec![JunitCase { name: "complete".into(), outcome }];
    xml(&[Suite { name: CAMPAIGN.to_owned(), properties: Vec::new(), cases }], None)
}

fn suite(conclusion: &Conclusion, name: &str, tally: &Tally) -> Suite {
    let mut properties = vec![
        ("seeds", tally.seeds.to_string()),
        ("failures", tally.failures.to_string()),
        ("refused", conclusion.refusals.0.get(name).map_or(0, |refused| refused.seeds).to_string()),
        ("events", tally.events.to_string()),
        ("rerun_checked", tally.rerun_checked.to_string()),
        ("trace_hash_sum", format!("{:032x}", tally.trace_hash)),
    ];
    properties.extend(conclusion.coverage.as_ref().map(|coverage| ("covered", coverage.claim())));
    for (label, rows) in report::requests::summary(conclusion, true) {
        // A reader keeps one value for a name, and `covered` has one already.
        let name = if label == "covered" { "shapes" } else { label };
        properties.extend((!rows.is_empty()).then(|| (name, rows.join("\n"))));
    }
    let warnings = conclusion.warnings().into_iter().filter(|warning| warning.scenario == name);
    properties.extend(warnings.map(|warning| ("warning", warning.sentence())));
    let mut cases = vec![
        JunitCase { name: "holds".into(), outcome: holds(conclusion, name, tally) },
        JunitCase { name: "repeats".into(), outcome: repeats(conclusion, name, tally) },
    ];
    for row in report::kinds::rows(conclusion).iter().filter(|row| row.scenario == name) {
        let text = format!("{}: {}", row.status, row.text().trim_start());
        properties.push(("kind", text.clone()));
        if row.reason.is_some() {
            cases.push(JunitCase {
                name: format!("{}: {}", row.status, row.kind),
                outcome: JunitOutcome::Skipped(text),
            });
        }
    }
    for item in report::review::items(conclusion).iter().filter(|item| item.scenario == name) {
        let text = item.text(Paint(false));
        let outcome = match item.counts {
            true => JunitOutcome::Failed(item.headline().to_owned(), "review".to_owned(), text),
            false => JunitOutcome::Skipped(text.trim().to_owned()),
        };
        cases.push(JunitCase { name: format!("to review: {}", item.raised.subject), outcome });
    }
    Suite { name: name.to_owned(), properties, cases }
}

fn holds(conclusion: &Conclusion, name: &str, tally: &Tally) -> JunitOutcome {
    let (findings, noun) = (&conclusion.findings, conclusion.noun());
    let (mut short, mut kinds, mut screens) = (Vec::new(), Vec::new(), String::new());
    for ((scenario, kind), signature) in findings.new_kinds() {
        if scenario != &name {
            continue;
        }
        let first = &signature.examples[0];
        short.push(format!(
            "{kind} in {}, first in {noun} {}: {}",
            count(signature.seeds, conclusion.noun()),
            first.seed,
            abbreviated(&first.what)
        ));
        kinds.push(first.invariant.as_str());
        screens.push_str(&failure::report(conclusion, signature, Paint(false)));
    }
    for (tried, failure) in conclusion.failed_regressions().filter(|(tried, _)| tried.scenario == name) {
        short.push(format!("{} in {}", failure.kind, tried.file));
        kinds.push(failure.invariant.as_str());
        screens.push_str(&report::regressions::report(conclusion, tried, failure, Paint(false)));
    }
    let stuck = findings.stuck.as_ref().filter(|stuck| stuck.scenario.name() == name);
    if let Some(stuck) = stuck {
        short.push(format!("{noun} {} does not end", stuck.seed));
        kinds.push("stuck");
        screens.push_str(&report::stuck(stuck, Paint(false), conclusion.hint()));
    }
    let has_failed = !short.is_empty();
    if let Some(refused) = conclusion.refusals.0.get(name) {
        short.push(format!(
            "{} could not be run: {}",
            count(refused.seeds, conclusion.noun()),
            refused.examples[0].why
        ));
        kinds.push("refused");
        screens.push_str(&report::refused(name, refused, Paint(false), conclusion.hint()));
    }
    match short.is_empty() {
        true => held(conclusion, name, tally),
        false if has_failed => JunitOutcome::Failed(short.join("; "), kinds.join(" "), screens),
        false => JunitOutcome::Erred(short.join("; "), kinds.join(" "), screens),
    }
}

fn held(conclusion: &Conclusion, name: &str, tally: &Tally) -> JunitOutcome {
    let noun = conclusion.noun();
    let warnings = ScenarioWarning::all_of(name, &tally.evidence, conclusion.strictness);
    let output = evidence::table("what was checked", &tally.evidence, noun, Paint(false))
        + &evidence::paragraphs(&warnings, noun, Paint(false));
    match warnings.first() {
        Some(first) if first.counts => JunitOutcome::Failed(first.sentence(), "warning".to_owned(), output),
        _ if tally.seeds == 0 => JunitOutcome::Skipped("no seed of it was run".to_owned()),
        _ => JunitOutcome::Passed(output),
    }
}

fn repeats(conclusion: &Conclusion, name: &str, tally: &Tally) -> JunitOutcome {
    if tally.rerun_mismatches == 0 {
        return match tally.rerun_checked {
            0 => JunitOutcome::Skipped("no seed of it was run twice".to_owned()),
            _ => JunitOutcome::Passed(String::new()),
        };
    }
    let screens: String = conclusion
        .findings
        .mismatches
        .iter()
        .filter(|mismatch| mismatch.scenario == name)
        .take(1)
        .map(|mismatch| report::mismatch(mismatch, Paint(false), conclusion.hint()))
        .collect();
    let short = format!("two runs of {} differed", count(tally.rerun_mismatches, conclusion.noun()));
    JunitOutcome::Failed(short, "mismatch".to_owned(), screens)
}

fn attribute(text: &str) -> String {
    markup::attribute(&secrets::mask(text))
}

fn content(text: &str) -> String {
    markup::content(&secrets::mask(text))
}

fn xml(suites: &[Suite], seconds: Option<f64>) -> String {
    let all = |of: fn(&JunitOutcome) -> bool| -> usize { suites.iter().map(|suite| number(suite, of)).sum() };
    let time = seconds.map_or_else(String::new, |seconds| format!(" time=\"{seconds:.3}\""));
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let _ = writeln!(
        text,
        "<testsuites name=\"seedfast\" tests=\"{}\" failures=\"{}\" errors=\"{}\"{time}>",
        all(|_| true),
        all(is_failed),
        all(is_erred)
    );
    for suite in suites {
        let name = attribute(&suite.name);
        let _ = writeln!(
            text,
            "  <testsuite name=\"{name}\" tests=\"{}\" failures=\"{}\" errors=\"{}\" skipped=\"{}\">",
            suite.cases.len(),
            number(suite, is_failed),
            number(suite, is_erred),
            number(suite, |outcome| matches!(outcome, JunitOutcome::Skipped(_)))
        );
        if !suite.properties.is_empty() {
            text.push_str("    <properties>\n");
            for (name, value) in &suite.properties {
                let _ = writeln!(text, "      <property name=\"{name}\" value=\"{}\"/>", attribute(value));
            }
            text.push_str("    </properties>\n");
        }
        for JunitCase { name: case, outcome } in &suite.cases {
            let case = attribute(case);
            let _ = write!(text, "    <testcase classname=\"seedfast.{name}\" name=\"{case}\"");
            match outcome {
                JunitOutcome::Passed(output) if output.is_empty() => text.push_str("/>\n"),
                JunitOutcome::Passed(output) => {
                    let _ = writeln!(
                        text,
                        ">\n      <system-out>{}</system-out>\n    </testcase>",
                        content(output)
                    );
                }
                JunitOutcome::Skipped(why) => {
                    let _ =
                        writeln!(text, ">\n      <skipped message=\"{}\"/>\n    </testcase>", attribute(why));
                }
                JunitOutcome::Failed(short, kind, all) => body(&mut text, "failure", short, kind, all),
                JunitOutcome::Erred(short, kind, all) => body(&mut text, "error", short, kind, all),
            }
        }
        text.push_str("  </testsuite>\n");
    }
    text.push_str("</testsuites>\n");
    // The file may be `/dev/stdout`, or be printed by a later step.
    inert::xml(&text)
}

fn body(text: &mut String, element: &str, short: &str, kind: &str, all: &str) {
    let (short, kind, all) = (attribute(short), attribute(kind), content(all));
    let _ = writeln!(
        text,
        ">\n      <{element} message=\"{short}\" type=\"{kind}\">{all}</{element}>\n    </testcase>"
    );
}

fn number(suite: &Suite, of: fn(&JunitOutcome) -> bool) -> usize {
    suite.cases.iter().filter(|case| of(&case.outcome)).count()
}

fn is_failed(outcome: &JunitOutcome) -> bool {
    matches!(outcome, JunitOutcome::Failed(..))
}

fn is_erred(outcome: &JunitOutcome) -> bool {
    matches!(outcome, JunitOutcome::Erred(..))
}

#[cfg(test)]
mod tests {
    use super::*;
    use roxmltree::Document;

    fn failed(text: &str) -> Vec<Suite> {
        let outcome = JunitOutcome::Failed(text.to_owned(), text.to_owned(), text.to_owned());
        vec![Suite {
            name: text.to_owned(),
            properties: vec![("seeds", text.to_owned())],
            cases: vec![
                JunitCase { name: "holds".into(), outcome },
                JunitCase { name: "repeats".into(), outcome: JunitOutcome::Skipped(text.to_owned()) },
            ],
        }]
    }

    #[test]
    fn escaped_text_is_parsed_back_unchanged() {
        for hostile in [
            "]]></failure><failure message=\"",
            "<!--<![CDATA[ &amp; &#0; ' \" >",
            "##[error] ##vso[a]\n::error::\n--- a section_end:1\u{85}",
            "two\nlines\tand\r\na tab",
            "ünïcödé \u{1f41e} \u{202e}",
            "",
        ] {
            let text = xml(&failed(hostile), Some(1.5));
            let document = Document::parse(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
            let failures: Vec<_> =
                document.descendants().filter(|node| node.has_tag_name("failure")).collect();
            assert_eq!(failures.len(), 1, "{text}");
            for attribute in ["message", "type"] {
                assert_eq!(failures[0].attribute(attribute), Some(hostile), "{text}");
            }
            assert_eq!(failures[0].text().unwrap_or(""), hostile, "{text}");
            let suite = document.descendants().find(|node| node.has_tag_name("testsuite")).expect("one");
            assert_eq!(suite.attribute("name"), Some(hostile));
        }
        // Characters that XML 1.0 cannot contain.
        for (hostile, expected) in
            [("a\0b\x1b[31mc\x7f", "a\u{fffd}b\u{fffd}[31mc\u{fffd}"), ("\u{ffff}", "\u{fffd}")]
        {
            let text = xml(&failed(hostile), None);
            let document = Document::parse(&text).unwrap_or_else(|error| panic!("{error}: {text}"));
            let failure = document.descendants().find(|node| node.has_tag_name("failure")).expect("one");
            assert_eq!(failure.attribute("message"), Some(expected));
        }
    }

    #[test]
    fn a_killed_campaign_leaves_a_report_with_an_error() {
        let text = unfinished();
        let document = Document::parse(&text).expect("it is XML");
        let root = document.root_element();
        assert_eq!((root.attribute("tests"), root.attribute("errors")), (Some("1"), Some("1")));
    }
}

//! Lists the kinds of a campaign as new, known, and known but not seen, and words the line that makes a kind known.
//!
//! Network errors become `ConnectionError` or `TimeoutError` in every language. A panic of Rust has the path of its
//! file within the workspace, or else within its crate. A `known` pattern or an intended panic with only the name of
//! the file matches it in every folder. Related anomalies share a kind, such as `stale or lost` for registers and
//! `anti-dependency cycle` for transactions.
//!
//! Seedfast finds failed tests in the last 256 KiB of the output of pytest, `unittest`, Go, Jest, Vitest, Node, cargo
//! and TAP. Each kind gets a bundle. `shrink`, `why` and `fixed` count only failures of their bundle's kind, but save
//! up to eight others that they meet.
//!
//! A run with both a known and a new failure counts as new. Nondeterminism and a seed that does not end can never be
//! known. `replay` of a known failure exits with 1, and in JUnit it is a skipped case.
//!
//! # Limits
//!
//! - A campaign lists 100 new and 100 known kinds for each scenario, and shrinks 20. Further new kinds still fail it.
//! - A run ends at its first crash, failed test program or forbidden line, which hides later failures.
//! - Rust's own panics are identified by their column, which an edit can change. The path names a crate outside the
//!   workspace only if that comes from a registry.
//! - `pytest --tb=no`, Go, cargo and Node's reporter `spec` name no file.
//! - A hang names no function of a shell script, a Rust task, or a program without debug information.
//! - The kind of a bundle from 0.1.3 or earlier covers every failure of the same `[test]` table, judge or panic.

use super::conclusion::Conclusion;
use crate::base::secrets;
use crate::base::text::{Paint, count};
use crate::engine::campaign::{MOST_KINDS, Signature};
use crate::engine::regressions::RegressionResult;
use crate::run::failure_kind::{FailureKind, panic_kind};
use crate::run::known::{KnownEntry, KnownTally, short_id};
use crate::store::scenario_files;
use seedfast_harness::inert;
use seedfast_sim::{FailureIdentity, FailureName, Outcome, Scenario};
use std::fmt::Write as _;

/// One row of the list.
pub(super) struct KindRow<'a> {
    pub(super) scenario: &'a str,
    pub(super) status: &'static str,
    pub(super) runs: String,
    /// The kind, or the pattern that no kind matched.
    pub(super) kind: String,
    pub(super) reason: Option<&'a str>,
    pub(super) bundle: String,
}

impl KindRow<'_> {
    pub(super) fn text(&self) -> String {
        let reason = self.reason.map(|reason| format!("  ({reason})")).unwrap_or_default();
        format!("{:>10}  {}{reason}  {}", self.runs, self.kind, self.bundle).trim_end().replace('\n', " ")
    }
}

/// Returns the new kinds, the known ones, and the patterns that matched none.
pub(super) fn rows(conclusion: &Conclusion) -> Vec<KindRow<'_>> {
    let findings = &conclusion.findings;
    let row = |status, signature: &Signature| {
        let failure = signature.shown();
        KindRow {
            scenario: failure.scenario,
            status,
            runs: count(signature.seeds, conclusion.noun()),
            kind: failure.kind().name,
            reason: findings.known_reason(signature),
            bundle: conclusion
                .saved
                .get(&failure.bundle.key())
                .map(|path| path.display().to_string())
                .unwrap_or_default(),
        }
    };
    let mut rows = Vec::from_iter(findings.new_kinds().map(|(_, signature)| row("new", signature)));
    let known = findings.signatures.values().filter(|signature| findings.known_reason(signature).is_some());
    rows.extend(known.map(|signature| row("known", signature)));
    for (scenario, tally) in &findings.scenarios {
        let plain = |status, runs, kind, reason| KindRow {
            scenario,
            status,
            runs,
            kind,
            reason,
            bundle: String::new(),
        };
        for entry in tally.known.entries.iter().filter(|entry| entry.seeds == 0) {
            let (status, runs) = match regressions_with(conclusion, scenario, entry) {
                0 => ("not seen", count(0, conclusion.noun())),
                regressions => ("known", count(regressions, "regression")),
            };
            rows.push(plain(status, runs, entry.pattern.clone(), Some(entry.reason.as_str())));
        }
        if tally.unlisted > 0 {
            let what = format!("further kinds, after the first {MOST_KINDS} new or known ones");
            rows.push(plain("not listed", count(tally.unlisted, conclusion.noun()), what, None));
        }
    }
    rows
}

/// Returns the number of regressions that had a known failure.
pub(super) fn regressions_with(conclusion: &Conclusion, scenario: &str, entry: &KnownEntry) -> u64 {
    let shows_it = |result: &RegressionResult| match result {
        RegressionResult::Known { kinds } => {
            kinds.iter().any(|kind| entry.matches(&FailureKind::named(FailureName::Unknown, kind)))
        }
        _ => false,
    };
    conclusion
        .regressions
        .iter()
        .filter(|tried| tried.scenario == scenario && shows_it(&tried.result))
        .count() as u64
}

/// Formats the list, unless the report of the only kind has all of it.
pub(super) fn text(conclusion: &Conclusion, paint: Paint) -> String {
    let findings = &conclusion.findings;
    if findings.signatures.len() <= 1 && findings.total.known.is_empty() {
        return String::new();
    }
    let mut text = String::new();
    for row in rows(conclusion) {
        let place =
            if findings.scenarios.len() > 1 { format!("  in {}", row.scenario) } else { String::new() };
        let _ = writeln!(text, "  {}{}{place}", paint.bold(&format!("{:11}", row.status)), row.text());
    }
    text + "\n"
}

/// Formats one line for each kind of a run: why it is known, or how to make it known.
pub(crate) fn of_run(scenario: &dyn Scenario, outcome: &Outcome) -> String {
    let known = KnownTally::of(scenario);
    let line = |kind: &FailureKind| match known.reason(kind) {
        Some(reason) => format!("  known        {kind}  ({reason})\n"),
        None => format!("  if known     {}\n", known_line(scenario.name(), &kind.name)),
    };
    let intended =
        outcome.failures.first().and_then(|failure| intended_line(scenario.name(), &failure.identity));
    FailureKind::all(outcome)
        .iter()
        .filter(|kind| kind.invariant != FailureName::Nondeterminism)
        .map(line)
        .chain(intended.map(|line| format!("  if intended  {line}\n")))
        .collect()
}

/// Returns the line that makes exactly this kind known: in TOML for a cluster file, and otherwise in Rust.
pub(crate) fn known_line(scenario: &str, kind: &str) -> String {
    let is_toml = scenario_files::stem(scenario).is_some();
    // The keys of a table have to differ.
    let reason = format!("bug {}", short_id(kind));
    pasteable(is_toml, &|escape| match is_toml {
        true => format!("\"{reason}\" = \"^{}$\"  # in the table [known]", escape(kind)),
        false => format!(".known(\"{reason}\", \"^{}$\")", escape(kind)),
    })
}

/// Returns the line that declares a failure as intended, if it is a program's panic.
pub(crate) fn intended_line(scenario: &str, identity: &FailureIdentity) -> Option<String> {
    let is_toml = scenario_files::stem(scenario).is_some();
    let program = &identity.program;
    let kind = panic_kind(identity)?;
    Some(pasteable(is_toml, &|escape| match is_toml {
        true => format!("allow_panics.{program}.\"{}\" = true  # above the first table", escape(&kind)),
        false => format!(".allow_panic(\"{program}\", \"{}\")", escape(&kind)),
    }))
}

/// Escapes the contents of a string literal.
type LiteralEscape<'a> = &'a dyn Fn(&str) -> String;

/// Returns a line of TOML or Rust whose strings survive printing, so that a user can paste it.
pub(super) fn pasteable(is_toml: bool, format_line: &dyn Fn(LiteralEscape<'_>) -> String) -> String {
    let line = |is_escaped: fn(char) -> bool| {
        format_line(&|text: &str| {
            String::from_iter(text.chars().map(|letter| match letter {
                '"' | '\\' => format!("\\{letter}"),
                _ if is_escaped(letter) && is_toml => format!("\\U{:08x}", u32::from(letter)),
                _ if is_escaped(letter) => letter.escape_unicode().to_string(),
                _ => letter.to_string(),
            }))
        })
    };
    let plain = line(|letter| letter != '\'' && letter.escape_debug().len() > 1);
    secrets::spare(&plain);
    // Printing escapes the commands of CI systems and masks what looks like a secret. Either would damage the string.
    if inert::text(&secrets::mask(&plain)) == plain {
        plain
    } else {
        line(|letter| !letter.is_alphanumeric())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_line_has_the_kind_whatever_that_contains() {
        for kind in ["a \"b\" 'c' \\n {d}", "##[error] section_end:", "\x1b\x7f\t\n\u{202e}\u{1f41e}", "^$"] {
            let table: toml::Table = inert::text(&known_line("c.toml", kind)).parse().expect(kind);
            assert_eq!(table.values().next().and_then(toml::Value::as_str), Some(&*format!("^{kind}$")));
        }
        assert!(known_line("toy", "a \"b\"\x1b").ends_with(r#", "^a \"b\"\u{1b}$")"#));
    }
}

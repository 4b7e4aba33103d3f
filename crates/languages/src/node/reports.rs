//! Reads the results that the runners of Node print.

use crate::errors::printed::PrintedError;
use crate::suites::failed_tests::placed;
use crate::suites::results::{RunnerResults, TestCounts, labelled_counts, number_after, number_before};
use crate::text::{before, section};

/// Prefixes the name of a test with its suites: the less indented lines above it that begin with `mark`.
fn with_suites(lines: &[&str], at: usize, mark: &str, name: &str) -> String {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let mut depth = indent(lines[at]);
    let mut path = name.to_owned();
    for line in lines[..at].iter().rev() {
        if depth == 0 {
            break;
        }
        if let Some(suite) = line.trim_start().strip_prefix(mark).filter(|_| indent(line) < depth) {
            path = format!("{suite} > {path}");
            depth = indent(line);
        }
    }
    path
}

/// `● shop › pays`, then the message, and the statement as `> 12 | expect(..)`.
pub(super) fn jest(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    let name = lines[at].strip_prefix("  ● ").filter(|name| *name != "Console")?;
    let body = section(lines, at, &["● "]);
    let statement =
        body.iter().find_map(|line| Some(line.trim_start().strip_prefix("> ")?.split_once('|')?.1));
    let message = body.first()?;
    let file = lines[..at].iter().rev().find_map(|line| line.trim_start().strip_prefix("FAIL "));
    let error = PrintedError::new(message, statement.filter(|_| message.contains("expect(")));
    Some((name.to_owned(), placed(error, file.map(|file| before(file.trim(), " (")))))
}

/// ` FAIL  shop.test.ts > shop > pays`. Tests with the same error share the message that follows.
pub(super) fn vitest(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    let (file, name) = lines[at].strip_prefix(" FAIL  ")?.split_once(" > ")?;
    let message = lines[at..].iter().find(|line| !line.starts_with(" FAIL  "))?;
    Some((name.to_owned(), placed(PrintedError::new(message, None), Some(file))))
}

/// `not ok 2 - pays`, to which `node --test` adds fields.
pub(super) fn tap(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    let name = lines[at].trim_start().strip_prefix("not ok ").filter(|name| !name.contains("# TODO"))?;
    let name = name.trim_start_matches(|c: char| c.is_ascii_digit()).trim_start_matches([' ', '-']);
    let body = section(lines, at, &["# Subtest", "ok ", "not ok "]);
    let field = |key| {
        let (index, value) = body
            .iter()
            .enumerate()
            .find_map(|(index, line)| Some((index, line.trim_start().strip_prefix(key)?)))?;
        Some(if value == "|-" { body.get(index + 1)?.trim() } else { value.trim_matches(['\'', '"']) })
    };
    if matches!(field("failureType: "), Some("subtestsFailed" | "cancelledByParent")) {
        return None;
    }
    let message = Vec::from_iter(field("name: ").into_iter().chain(field("error: "))).join(": ");
    let place = field("location: ").and_then(|location| node_place(location, &message, body));
    Some((
        with_suites(lines, at, "# Subtest: ", name),
        placed(PrintedError::new(&message, None), place.as_deref()),
    ))
}

/// `✖ pays (1.2ms)` of `node --test`, then the indented error. A suite, or a test in the list of results, has none.
pub(super) fn node_spec(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    let (indent, heading) = lines[at].split_once("✖ ").filter(|(indent, _)| indent.trim().is_empty())?;
    let (name, _) = heading.rsplit_once(" (")?;
    let message =
        section(lines, at, &["✖", "✔", "▶", "ℹ"]).first()?.strip_prefix(indent)?.strip_prefix("  ")?;
    // The list at the end repeats the failures in their order, without their suites.
    let list = lines[..at].iter().position(|line| *line == "✖ failing tests:").unwrap_or(0);
    let is_same = |index: &usize| lines[*index].trim_start() == lines[at];
    let first = (0..list).filter(is_same).nth((list..at).filter(is_same).count()).unwrap_or(at);
    Some((with_suites(lines, first, "▶ ", name), PrintedError::new(message, None)))
}

/// Returns the file of the test at `location`. All comparisons have one message, so they get their line within the test.
fn node_place(location: &str, message: &str, stack: &[&str]) -> Option<String> {
    let (file, start) = location.rsplit('/').next()?.split_once(':')?;
    let number = |text: &str| before(text, ":").parse::<usize>().ok();
    let offset =
        |frame: &&str| number(frame.split_once(&format!("/{file}:"))?.1)?.checked_sub(number(start)?);
    Some(match stack.iter().rev().find_map(offset).filter(|_| message.contains("Expected values to be")) {
        Some(offset) => format!("{file}, line {} of the test", offset + 1),
        None => file.to_owned(),
    })
}

pub(super) fn summary(_: &mut RunnerResults, line: &str) -> Option<TestCounts> {
    let begins = |texts: &[&str]| texts.iter().any(|text| line.starts_with(text));
    if begins(&["No tests found", "No test files found", "Tests  no tests"]) {
        Some((0, 0))
    } else if begins(&["Tests:  ", "Tests  "]) {
        labelled_counts(line)
    } else if begins(&["Test Suites: ", "Test Files  "]) {
        // Jest and Vitest count no test of a file that they cannot load.
        Some((0, number_before(line, " failed")?))
    } else if begins(&["# pass ", "ℹ pass "]) {
        Some((number_after(line, "pass ")?, 0))
    } else if begins(&["# fail ", "ℹ fail "]) {
        Some((0, number_after(line, "fail ").filter(|failed| *failed > 0)?))
    } else {
        // Mocha.
        match line.split_once(' ')? {
            (count, "failing") => Some((0, count.parse().ok()?)),
            (count, rest) => Some((count.parse().ok().filter(|_| rest.starts_with("passing ("))?, 0)),
        }
    }
}

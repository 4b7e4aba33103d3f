//! Reads the results that `go test` prints.

use crate::errors::printed::PrintedError;
use crate::suites::results::{RunnerResults, TestCounts};
use crate::text::{before, section};

/// `--- FAIL: TestPay (0.00s)`. Its messages follow it, or with `-v` the last line that begins with `===` and names it.
pub(super) fn failed_test(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    let name = before(lines[at].trim_start().strip_prefix("--- FAIL: ")?, " (");
    let subtest = format!("--- FAIL: {name}/");
    if lines[at..].iter().any(|line| line.trim_start().starts_with(&subtest)) {
        return None;
    }
    let message = |heading| {
        let body = section(lines, heading, &["--- ", "=== ", "FAIL"]);
        let panic =
            body.iter().find(|line| line.starts_with("panic: ")).map(|line| before(line, " [recovered"));
        let of_testify = body.iter().find_map(|line| line.trim_start().strip_prefix("Error: "));
        panic
            .or(of_testify)
            .or(body.iter().rev().find_map(|line| Some(line.split_once(".go:")?.1.split_once(": ")?.1)))
    };
    let is_start =
        |index: &usize| lines[*index].starts_with("=== ") && lines[*index].rsplit(' ').next() == Some(name);
    let message = message(at).or_else(|| (0..at).rev().filter(is_start).find_map(message));
    Some((name.replace('/', " > "), PrintedError::new(message.unwrap_or_default(), None)))
}

pub(super) fn summary(results: &mut RunnerResults, line: &str) -> Option<TestCounts> {
    let counted = match line.split_once(": ").unwrap_or((line, "")) {
        ("--- PASS", _) => (1, 0),
        ("--- FAIL", _) => (0, 1),
        ("--- SKIP", _) | ("testing", "warning: no tests to run") => (0, 0),
        _ if line.ends_with("[no test files]") || line.ends_with("[no tests to run]") => {
            return Some((0, 0));
        }
        _ if line.starts_with("FAIL\t") && line.ends_with(" failed]") => return Some((0, 1)),
        ("PASS", "") => {
            results.has_uncounted |= !std::mem::take(&mut results.is_counted);
            return None;
        }
        _ => {
            let follows_skip = results.summary.as_ref().is_some_and(|last| last.starts_with("--- SKIP"));
            results.has_uncounted |= line.starts_with("ok  \t") && !follows_skip;
            return None;
        }
    };
    results.is_counted = true;
    Some(counted)
}

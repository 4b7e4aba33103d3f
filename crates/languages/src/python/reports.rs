//! Reads the results that pytest and `unittest` print.

use super::errors::is_chain_link;
use crate::errors::printed::PrintedError;
use crate::suites::failed_tests::placed;
use crate::suites::results::{RunnerResults, TestCounts, labelled_counts, number_after};
use crate::text::{before, section};

/// The name for an error in a fixture, which is the same bug in each test that uses it.
const FIXTURE: &str = "a fixture";

/// `___ TestShop.test_pay[2] ___`, then the statement after `>` and the exception after `E`.
pub(super) fn pytest(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    fn heading(line: &str) -> Option<&str> {
        let name = line.strip_prefix('_')?.strip_suffix('_')?.trim_matches('_').strip_prefix(' ')?;
        before(name, "[").split_whitespace().next_back().filter(|name| *name != "_")
    }
    let name = heading(lines[at])?;
    let body = section(lines, at, &["====", "----"]).split(|line| heading(line).is_some()).next()?;
    // Of chained exceptions, the last has ended the test.
    let exception =
        body.split(|line| !line.starts_with("E ") && *line != "E").rfind(|block| !block.is_empty())?;
    let traceback = body.rsplit(|line| is_chain_link(line)).next()?;
    let file = traceback
        .iter()
        .map(|line| before(line, ":"))
        .find(|path| path.ends_with(".py") && !path.contains(' ') && !path.contains("/lib/"));
    // `--tb=short` does not mark the statement, and prints it below its place.
    let short = traceback.windows(2).rfind(|pair| pair[0].contains(".py:") && pair[0].contains(": in "));
    let statement =
        traceback.iter().rev().find_map(|line| line.strip_prefix("> ")).or(short.map(|pair| pair[1]));
    let name = if lines[at].contains(" ERROR at ") { FIXTURE } else { name };
    Some((name.to_owned(), placed(PrintedError::new(&exception[0][1..], statement), file)))
}

/// `FAILED test_shop.py::TestShop::test_pay[2] - KeyError: 1`, which is cut to the width of the terminal.
pub(super) fn pytest_summary(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    let (_, rest) =
        lines[at].strip_prefix("FAILED ").or(lines[at].strip_prefix("ERROR "))?.split_once(".py::")?;
    let (test, message) = rest.split_once(" - ").unwrap_or((rest, ""));
    let message = if message.ends_with("...") { before(message, ":") } else { message };
    let test = if lines[at].starts_with("ERROR ") { FIXTURE } else { test };
    Some((before(test, "[").replace("::", "."), PrintedError::new(message, None)))
}

/// `FAIL: test_pay (shop.Shop.test_pay)`, then a traceback.
pub(super) fn unittest(lines: &[&str], at: usize) -> Option<(String, PrintedError)> {
    lines[..at].last().filter(|line| line.starts_with("====="))?;
    let (method, path) =
        lines[at].strip_prefix("FAIL: ").or(lines[at].strip_prefix("ERROR: "))?.split_once(" (")?;
    let path = before(path, ")");
    let path = path.strip_suffix(&format!(".{method}")).unwrap_or(path);
    let (module, class) = path.rsplit_once('.').unwrap_or(("__main__", path));
    let body = section(lines, at, &["=====", "Ran "]);
    let method = if body.iter().any(|line| line.ends_with(", in setUp")) { "setUp" } else { method };
    let error = PrintedError::of_traceback(body).unwrap_or_default();
    Some((format!("{class}.{method}"), placed(error, Some(module).filter(|module| *module != "__main__"))))
}

/// Whether a line is the summary of pytest: `2 passed, 1 skipped in 0.01s`.
fn is_of_pytest(line: &str) -> bool {
    const RESULTS: [&str; 9] =
        ["passed", "failed", "skipped", "deselected", "xfailed", "xpassed", "warning", "error", "rerun"];
    let is_result = |part: &str| {
        part.split_once(' ').is_some_and(|(number, word)| {
            number.parse::<u64>().is_ok_and(|number| number > 0)
                && RESULTS.contains(&word.trim_end_matches('s'))
        })
    };
    // Scripts print similar lines, such as `2 errors in 100 requests`.
    let is_time = |time: &str| {
        let seconds = time.split_once('s').and_then(|(seconds, _)| seconds.trim_end().split_once('.'));
        seconds.is_some_and(|(whole, hundredths)| whole.parse::<u64>().is_ok() && hundredths.len() == 2)
    };
    line.split_once(" in ").is_some_and(|(results, time)| {
        is_time(time) && (results == "no tests ran" || results.split(", ").all(is_result))
    })
}

fn of_unittest(results: &mut RunnerResults, line: &str) -> Option<TestCounts> {
    if line.starts_with("Ran ") && line.contains(" test") {
        results.announced = number_after(line, "Ran ");
        return results.announced.filter(|tests| *tests == 0).map(|_| (0, 0));
    }
    let tests = results.announced.take_if(|_| line.starts_with("OK") || line.starts_with("FAILED ("))?;
    let skipped = number_after(line, "skipped=").unwrap_or(0);
    Some(if line.starts_with("OK") { (tests.saturating_sub(skipped), 0) } else { (0, 1) })
}

pub(super) fn summary(results: &mut RunnerResults, line: &str) -> Option<TestCounts> {
    of_unittest(results, line)
        .or_else(|| is_of_pytest(line).then(|| labelled_counts(line).unwrap_or_default()))
}

//! Reads the results that pytest and `unittest` print.

use super::errors::is_chain_link;
use crate::errors::printed::PrintedError;
use crate::suites::failed_tests::placed;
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

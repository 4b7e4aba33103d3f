//! Checks the TLA+ specifications with `tla-checker` (no Java): they must hold with the expected number of states, and
//! their broken variants must be rejected for the right reason.
//!
//! Each line of `spec/check.list` is a check: the arguments of `tla`, then the expected result.
//!
//! ```text
//! SingleSlot.tla : holds, 107791 states
//! SingleSlot.tla --constant Bug="no-adopt" : violates I1_Agreement
//! ```
//! `--quick` omits lines that begin with `slow`.

use crate::{TaskResult, failed, lines, parallel, shell};
use serde_json::Value;
use std::path::PathBuf;
use std::time::Instant;

/// The version is fixed, because another one may count states differently.
const VERSION: &str = "0.24.11";

/// The expected result in a line of the list.
#[derive(Debug, PartialEq, Eq)]
enum ExpectedResult<'a> {
    /// There is no violation, and this number of states.
    Holds(u64),
    /// This invariant or property is violated.
    Violates(&'a str),
}

/// A line of the list: its text, the checker's arguments, and the expected result.
type SpecCheck<'a> = (&'a str, Vec<String>, ExpectedResult<'a>);

#[derive(clap::Args)]
pub(crate) struct SpecArgs {
    /// Omit the slow checks
    #[arg(long)]
    quick: bool,
    /// Omit all checks if the specification is as in the last release
    #[arg(long)]
    changed: bool,
}

/// Runs all lines of the list, as many at the same time as there are processors, and prints each when it is done.
pub(crate) fn run(args: &SpecArgs) -> TaskResult {
    if args.changed && crate::interface::is_as_released("spec") {
        println!("left out: the specification, which is as in the last release");
        return Ok(());
    }
    let checker = checker()?;
    let list = shell::read(&shell::root().join("spec/check.list"))?;
    let checks = chosen(&list, args.quick)?;
    let results = parallel::map(checks.iter(), |(line, arguments, expected)| {
        let start = Instant::now();
        let found = check_one(&checker, arguments)?;
        let verdict = if found.is(expected) { "as expected" } else { "WRONG" };
        println!("{line}\n    {verdict}: {} ({:.1} s)", found.text(), start.elapsed().as_secs_f64());
        Ok(found.is(expected))
    })?;
    let wrong = results.iter().filter(|is_expected| !**is_expected).count();
    if wrong > 0 {
        failed(format!("{wrong} results differ from those that spec/check.list expects"))
    } else {
        Ok(())
    }
}

/// Returns the lines to run.
fn chosen(list: &str, is_quick: bool) -> TaskResult<Vec<SpecCheck<'_>>> {
    let mut checks = Vec::new();
    for line in lines::meaningful(list) {
        let (slow, check) = line.strip_prefix("slow ").map_or((false, line), |check| (true, check));
        if slow && is_quick {
            continue;
        }
        let Some((arguments, expected)) = parse(check) else {
            return failed(format!(
                "spec/check.list: `{line}` is not `ARGUMENTS : holds, N states` or `: violates NAME`"
            ));
        };
        checks.push((check, arguments, expected));
    }
    Ok(checks)
}

fn parse(line: &str) -> Option<(Vec<String>, ExpectedResult<'_>)> {
    let (arguments, expected) = line.rsplit_once(" : ")?;
    let expected = match expected.trim().split_once(' ')? {
        ("holds,", states) => {
            ExpectedResult::Holds(states.strip_suffix(" states")?.replace('_', "").parse().ok()?)
        }
        ("violates", name) => ExpectedResult::Violates(name.trim()),
        _ => return None,
    };
    Some((arguments.split_whitespace().map(str::to_owned).collect(), expected))
}

/// The result that the checker printed.
#[derive(Debug)]
struct CheckerResult {
    states: Option<u64>,
    violated: Option<String>,
    raw: String,
}

impl CheckerResult {
    fn is(&self, expected: &ExpectedResult<'_>) -> bool {
        match expected {
            ExpectedResult::Holds(states) => self.violated.is_none() && self.states == Some(*states),
            ExpectedResult::Violates(name) => self.violated.as_deref() == Some(name),
        }
    }

    fn text(&self) -> String {
        match (&self.violated, self.states) {
            (Some(name), _) => format!("violates {name}"),
            (None, Some(states)) => format!("holds, {states} states"),
            (None, None) => self.raw.trim().to_owned(),
        }
    }
}

fn check_one(checker: &PathBuf, arguments: &[String]) -> TaskResult<CheckerResult> {
    let mut command = shell::command(checker);
    command.current_dir(shell::root().join("spec")).args(arguments).arg("--json");
    let output = shell::output(&mut command)?;
    let text = String::from_utf8_lossy(&output.stdout);
    let object =
        text.lines().rev().find_map(|line| serde_json::from_str::<Value>(line).ok()).unwrap_or_default();
    Ok(parse_result(&object, &text, &String::from_utf8_lossy(&output.stderr)))
}

fn parse_result(object: &Value, text: &str, errors: &str) -> CheckerResult {
    let violated = ["invariant_name", "property"].iter().find_map(|key| object[*key].as_str());
    let states = (object["status"] == "ok").then(|| object["stats"]["states_explored"].as_u64()).flatten();
    let last =
        |text: &str| text.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().to_owned();
    let raw = if errors.trim().is_empty() { last(text) } else { last(errors) };
    CheckerResult { states, violated: violated.map(str::to_owned), raw }
}

/// Returns the checker's path. It is installed beside the builds the first time.
pub(crate) fn checker() -> TaskResult<PathBuf> {
    let tools = shell::target().join("tools").join(format!("tla-checker-{VERSION}"));
    let program = tools.join("bin").join(format!("tla{}", std::env::consts::EXE_SUFFIX));
    if !program.exists() {
        let mut cargo = shell::cargo();
        cargo
            .args(["install", "--quiet", "tla-checker", "--version", VERSION, "--locked", "--root"])
            .arg(&tools);
        // The package has a second program, a server.
        cargo.args(["--bin", "tla"]);
        // The dependencies serve an interface that is not used here, so they are not optimised.
        cargo.args(["--config", "profile.release.package.\"*\".opt-level=0"]);
        // The checker has its own build directory, so that it shares nothing with other builds. It is optimised little,
        // because building it takes longer than running it.
        cargo.env("CARGO_TARGET_DIR", tools.join("build"));
        cargo.env("CARGO_PROFILE_RELEASE_LTO", "off").env("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "16");
        shell::run(&mut cargo)?;
    }
    Ok(program)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_parsed_into_arguments_and_an_expected_result() {
        let (arguments, expected) = parse("A.tla --constant Bug=\"x\" : violates I1_Agreement").unwrap();
        assert_eq!(arguments, ["A.tla", "--constant", "Bug=\"x\""]);
        assert_eq!(expected, ExpectedResult::Violates("I1_Agreement"));
        assert_eq!(parse("A.tla : holds, 107_791 states").unwrap().1, ExpectedResult::Holds(107_791));
        assert!(parse("A.tla").is_none());
    }
}

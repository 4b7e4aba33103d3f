//! Checks the TLA+ specifications with `tla-checker` (no Java), and the inductive proof with IVy. They must hold with the
//! expected number of states or obligations, and their broken variants must be rejected for the right reason.
//!
//! Each line of `dev/spec/check.list` is a check: the arguments of `tla` or a proof, then the expected result.
//!
//! ```text
//! SingleSlot.tla : holds, 107791 states
//! SingleSlot.tla --constant Bug="no-adopt" : violates I1_Agreement
//! MultiPaxos.ivy : proved, 180 obligations
//! MultiPaxos.ivy --without quorum : violates agreement
//! ```
//! `--quick` omits lines that begin with `slow`.

mod proof;

use crate::{TaskResult, failed, lines, parallel, shell};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Instant;
use std::{fmt, thread};

/// The version is fixed, because another one may count states differently.
const VERSION: &str = "0.24.11";

/// The result of a check.
#[derive(Debug, PartialEq, Eq)]
enum SpecOutcome {
    /// A model has no violation, and this number of states.
    Holds(u64),
    /// A proof has this number of obligations, and all are valid.
    Proved(u64),
    /// A run violates this invariant or property. In a proof, it is the first invariant that an action does not preserve.
    Violates(String),
    /// The tool reached no verdict, for this reason. No line of the list can expect that.
    Unknown(String),
}

impl fmt::Display for SpecOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SpecOutcome::Holds(states) => write!(f, "holds, {states} states"),
            SpecOutcome::Proved(obligations) => write!(f, "proved, {obligations} obligations"),
            SpecOutcome::Violates(name) => write!(f, "violates {name}"),
            SpecOutcome::Unknown(why) => f.write_str(why),
        }
    }
}

/// A line of the list: its text, the checker's arguments, and the expected result.
type SpecCheck<'a> = (&'a str, Vec<String>, SpecOutcome);

#[derive(clap::Args)]
pub(crate) struct SpecArgs {
    /// Omit the slow checks
    #[arg(long)]
    quick: bool,
}

/// Runs all lines of the list, as many at the same time as there are processors, and prints each when it is done.
pub(crate) fn run(args: &SpecArgs) -> TaskResult {
    let list = shell::read(&shell::root().join("dev/spec/check.list"))?;
    let checks = chosen(&list, args.quick)?;
    // One installation compiles while the other downloads.
    let (checker, prover) = thread::scope(|scope| {
        let prover = scope.spawn(proof::prover);
        (checker(), prover.join().expect("an installation does not panic"))
    });
    let (checker, prover) = (checker?, prover?);
    let results = parallel::map(checks.iter(), |(line, arguments, expected)| {
        let start = Instant::now();
        let is_proof = arguments.first().is_some_and(|file| file.ends_with(".ivy"));
        let found =
            if is_proof { proof::check(&prover, arguments)? } else { check_model(&checker, arguments)? };
        let verdict = if found == *expected { "as expected" } else { "WRONG" };
        println!("{line}\n    {verdict}: {found} ({:.1} s)", start.elapsed().as_secs_f64());
        Ok(found == *expected)
    })?;
    let wrong = results.iter().filter(|is_expected| !**is_expected).count();
    if wrong > 0 {
        failed(format!("{wrong} results differ from those that dev/spec/check.list expects"))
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
                "dev/spec/check.list: `{line}` does not end with ` : holds, N states`, ` : proved, N obligations` or \
                 ` : violates NAME`"
            ));
        };
        checks.push((check, arguments, expected));
    }
    Ok(checks)
}

fn parse(line: &str) -> Option<(Vec<String>, SpecOutcome)> {
    let (arguments, expected) = line.rsplit_once(" : ")?;
    let count = |text: &str, unit: &str| text.strip_suffix(unit)?.replace('_', "").parse().ok();
    let expected = match expected.trim().split_once(' ')? {
        ("holds,", states) => SpecOutcome::Holds(count(states, " states")?),
        ("proved,", obligations) => SpecOutcome::Proved(count(obligations, " obligations")?),
        ("violates", name) => SpecOutcome::Violates(name.trim().to_owned()),
        _ => return None,
    };
    Some((arguments.split_whitespace().map(str::to_owned).collect(), expected))
}

fn check_model(checker: &Path, arguments: &[String]) -> TaskResult<SpecOutcome> {
    let mut command = shell::command(checker);
    command.current_dir(shell::root().join("dev/spec")).args(arguments).arg("--json");
    let output = shell::output(&mut command)?;
    let text = String::from_utf8_lossy(&output.stdout);
    let object =
        text.lines().rev().find_map(|line| serde_json::from_str::<Value>(line).ok()).unwrap_or_default();
    let violated = ["invariant_name", "property"].iter().find_map(|key| object[*key].as_str());
    Ok(match (violated, object["stats"]["states_explored"].as_u64()) {
        (Some(name), _) => SpecOutcome::Violates(name.to_owned()),
        (None, Some(states)) if object["status"] == "ok" => SpecOutcome::Holds(states),
        _ => SpecOutcome::Unknown(last_line(&output)),
    })
}

/// Returns the last line of a tool's errors, or else of its output.
fn last_line(output: &Output) -> String {
    let stream = if output.stderr.trim_ascii().is_empty() { &output.stdout } else { &output.stderr };
    String::from_utf8_lossy(stream).trim_end().lines().last().unwrap_or_default().trim().to_owned()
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
        assert_eq!(expected, SpecOutcome::Violates("I1_Agreement".into()));
        assert_eq!(parse("A.tla : holds, 107_791 states").unwrap().1, SpecOutcome::Holds(107_791));
        assert_eq!(parse("A.ivy : proved, 180 obligations").unwrap().1, SpecOutcome::Proved(180));
        assert!(parse("A.ivy : not proved").is_none());
        assert!(parse("A.tla").is_none());
    }
}

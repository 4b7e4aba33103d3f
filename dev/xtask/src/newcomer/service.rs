//! The manual's example in Rust: a crate with a service and its test, beside a checkout.

use super::tutorial::changed;
use super::{ExpectedVerdict, labelled, markdown, typed};
use crate::{TaskError, TaskResult, failed, shell};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) const PAGE: &str = "docs/simulating/services.md";
/// The name that the manual gives to the crate.
const NAME: &str = "ledger";
const EXAMPLE: &str = "examples/services/src/ledger.rs";
/// The file of the crate that has the service.
pub(crate) const LIBRARY: &str = "src/lib.rs";
/// The name that the manual's dependency line expects of the checkout.
const CHECKOUT: &str = "seedfast";
/// Crates that the test of a service must not have to compile.
const UNWANTED: [&str; 5] = ["seedfast-core", "seedfast-kv", "seedfast-scenarios", "clap", "mimalloc"];
/// The label of the command that repeats a failure.
const REPLAY: &str = "replay it";
/// The kinds of tests that the manual does not show.
const OTHER_TESTS: &str = r#"
use seedfast_host::prelude::*;

#[seedfast::test]
#[should_panic(expected = "a planted bug")]
fn finds_a_bug() -> impl Scenario {
    Cluster::new().executables("db", 1, "absent").ready_on_port(1).warm_up_until_ready().unwrap()
}

#[test]
fn explores() {
    seedfast::check(Cluster::new().clients("user", 1, || record::write("x", 1).ok())).explore(1).run();
}
"#;

/// The manual's test where `seedfast` also names another crate, as it does in the crate of a protocol.
const BESIDE_A_PROTOCOL: &str = "extern crate tokio as seedfast;\nmod services;\n";

/// What the manual says about the crate.
pub(crate) struct ServiceRecipe {
    /// The commands that give it its service and its dependencies.
    commands: String,
    /// The text of `tests/services.rs`.
    test: String,
    /// The excerpt of the failure that `cargo test` prints.
    failure: String,
    /// The change of the service after which the test passes.
    fix: String,
}

impl ServiceRecipe {
    /// Reads it from the first blocks of its page.
    pub(crate) fn read() -> TaskResult<Self> {
        let page = shell::read(&shell::root().join(PAGE))?;
        let first = |language: &str| match markdown::blocks(&page, language).into_iter().next() {
            Some(block) => Ok(block),
            None => failed(format!("{PAGE} has no block of `{language}`")),
        };
        Ok(ServiceRecipe {
            commands: first("")?,
            test: first("rust")?,
            failure: first("text")?,
            fix: first("diff")?,
        })
    }

    /// Creates the crate in the empty directory `place`, beside a link to `checkout`. It is built in `target`.
    pub(crate) fn create(&self, place: &Path, checkout: &Path, target: &Path) -> TaskResult<ServiceCrate> {
        shell::text(shell::command("ln").arg("-s").arg(checkout).arg(place.join(CHECKOUT)))?;
        shell::run(typed(&format!("cargo new --lib {NAME}"), place).env("CARGO_TERM_QUIET", "true"))?;
        let service = ServiceCrate { directory: place.join(NAME), target: target.into() };
        for line in self.commands.lines() {
            eprintln!("$ {line}");
            // The checkout of an earlier commit may lack the example.
            if line.starts_with("cp ") && checkout != shell::root() {
                shell::copy(&shell::root().join(EXAMPLE), &service.directory.join(LIBRARY))?;
            } else {
                shell::text(&mut service.command(line))?;
            }
        }
        shell::write(&service.directory.join("tests/services.rs"), &self.test)?;
        Ok(service)
    }

    /// Checks that the build is lean, that the test fails as the manual shows, that the printed command repeats
    /// that failure, and that the fix removes it.
    pub(super) fn check(&self, service: &ServiceCrate) -> TaskResult {
        let tree = shell::text(&mut service.command("cargo tree --prefix none"))?;
        let mut names = tree.lines().filter_map(|line| line.split(' ').next());
        if let Some(name) = names.find(|name| UNWANTED.contains(name)) {
            let why = shell::text(&mut service.command(&format!("cargo tree --invert {name}")))?;
            return failed(format!("the manual's service test must not compile `{name}`:\n{why}"));
        }
        println!("the test compiles none of {}", UNWANTED.join(", "));
        let first = ExpectedVerdict::FAILED_TEST.of(&mut service.command("cargo test"))?;
        let (shown, printed) = (FailureSummary::of(&self.failure)?, FailureSummary::of(&first)?);
        if shown.without_numbers() != printed.without_numbers() {
            return failed(format!("{PAGE} shows\n{}\nbut `cargo test` prints\n{first}", self.failure));
        }
        let again = ExpectedVerdict::FAILED_TEST.of(&mut service.command(printed.replay))?;
        if FailureSummary::of(&again)? != printed {
            return failed(format!("`{}` does not repeat\n{first}\nbut prints\n{again}", printed.replay));
        }
        println!("the failure of `{}` is repeated", printed.judge);
        let library = service.directory.join(LIBRARY);
        shell::write(&library, changed(&shell::read(&library)?, &self.fix)?)?;
        ExpectedVerdict::HELD.of(&mut service.command("cargo test -- --nocapture"))?;
        service.check_other_platforms()
    }
}

/// The crate on disk.
pub(crate) struct ServiceCrate {
    pub(crate) directory: PathBuf,
    target: PathBuf,
}

impl ServiceCrate {
    /// Checks that the crate compiles without the model, and that each of its tests reports that it is skipped.
    fn check_other_platforms(&self) -> TaskResult {
        shell::write(&self.directory.join("tests/others.rs"), OTHER_TESTS)?;
        shell::write(&self.directory.join("tests/beside.rs"), BESIDE_A_PROTOCOL)?;
        let printed = ExpectedVerdict::SKIPPED.of(&mut self.command("SEEDFAST_WITHOUT_MODEL=1 cargo test"))?;
        match printed.matches(ExpectedVerdict::SKIPPED.word).count() {
            4 => Ok(()),
            _ => failed(format!("all four tests should report that they are skipped:\n{printed}")),
        }
    }

    /// Creates the command of a line that is typed in the crate's directory.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = typed(line, &self.directory);
        command.env("CARGO_TARGET_DIR", &self.target);
        command
    }
}

/// The parts of a report that identify a failure.
#[derive(Debug, PartialEq, Eq)]
struct FailureSummary<'a> {
    /// The rest of the verdict's line: the scenario and the seed.
    run: &'a str,
    judge: &'a str,
    /// What the judge found.
    finding: &'a str,
    replay: &'a str,
}

impl<'a> FailureSummary<'a> {
    fn of(report: &'a str) -> TaskResult<Self> {
        let verdict = ExpectedVerdict::FAILED_TEST.word;
        let mut below = report.lines().skip_while(|line| !line.starts_with(verdict)).skip(1).map(str::trim);
        let (judge, finding) = below
            .find(|line| !line.is_empty())
            .and_then(|line| line.split_once("  "))
            .ok_or_else(|| TaskError::Failed(format!("no judge follows the verdict in:\n{report}")))?;
        Ok(FailureSummary {
            run: labelled(report, verdict)?,
            judge,
            finding,
            replay: labelled(report, REPLAY)?,
        })
    }

    /// Returns what is the same in every build. The seed depends on the build, and the finding on the seed.
    fn without_numbers(&self) -> [String; 3] {
        [self.run, self.judge, self.replay].map(|part| part.replace(|c: char| c.is_ascii_digit(), ""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_compared_without_their_seeds() {
        let report = |seed: u64, judge: &str| {
            format!(
                "test a\nBROKEN  cluster, seed {seed}\n\n  {judge}  n0 did\n  ...\n  replay it    S={seed} cargo test\n"
            )
        };
        let (shown, other_seed, other_judge) =
            (report(0, "no loss"), report(17, "no loss"), report(0, "panic"));
        let summary = |report| FailureSummary::of(report).unwrap();
        let expected = FailureSummary {
            run: "cluster, seed 0",
            judge: "no loss",
            finding: "n0 did",
            replay: "S=0 cargo test",
        };
        assert_eq!(summary(&shown), expected);
        assert_eq!(summary(&other_seed).without_numbers(), expected.without_numbers());
        assert_ne!(summary(&other_judge).without_numbers(), expected.without_numbers());
        assert!(FailureSummary::of("error: it does not compile").is_err());
    }

    #[test]
    fn the_manual_shows_a_failure_and_a_fix_of_the_ledger() {
        let recipe = ServiceRecipe::read().unwrap();
        FailureSummary::of(&recipe.failure).unwrap();
        let ledger = shell::read(&shell::root().join(EXAMPLE)).unwrap();
        assert_ne!(changed(&ledger, &recipe.fix).unwrap(), ledger);
    }
}

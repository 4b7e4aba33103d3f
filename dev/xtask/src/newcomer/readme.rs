//! `cargo xtask readme`: follows the README, and checks that each command does what the README says.

use super::commands::{self, CommandCheck};
use super::service::ServiceRecipe;
use super::{ExpectedVerdict, empty_directory, replicas, typed};
use crate::campaign::{Binary, Flavour, build};
use crate::{TaskResult, ci, shell};
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub(crate) struct ReadmeArgs {
    /// The parts to check [default: all]
    #[arg(value_name = "PART")]
    parts: Vec<ReadmePart>,
    /// Start this `seedfast-kv` for `local`, instead of building one
    #[arg(long, value_name = "FILE")]
    server: Option<PathBuf>,
    /// Run this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum ReadmePart {
    /// The example of docs/simulating/services.md, as a crate beside the checkout
    Service,
    /// The commands that run the simulator
    Campaigns,
    /// The command that writes a crate for a protocol
    New,
    /// The three real replicas of docs/operating/tutorial.md
    Local,
}

/// Returns the text of the README.
pub(crate) fn text() -> TaskResult<String> {
    shell::read(&shell::root().join("README.md"))
}

/// Checks the README as a step of CI, which has built this flavour of the simulator, and the server only for tests.
/// The service compiles the simulator once more, so it is a heavy step of its own.
pub(crate) fn in_ci(flavour: Flavour) -> TaskResult {
    let for_tests = build(Flavour::DEBUG)?.path;
    let mut parts = vec![ReadmePart::Campaigns, ReadmePart::New];
    match replicas::prepare() {
        Ok(()) => parts.push(ReadmePart::Local),
        Err(why) => ci::leave_out(format!("the tutorial of the replicated core: {why}")),
    }
    run(&ReadmeArgs {
        parts,
        server: Some(shell::target().join("debug/seedfast-kv")),
        binary: (flavour == Flavour::DEBUG).then_some(for_tests),
    })
}

/// Checks the selected parts of the README.
pub(crate) fn run(args: &ReadmeArgs) -> TaskResult {
    let commands = commands::of(&text()?)?;
    let recipe = ServiceRecipe::read()?;
    let is_wanted = |part| args.parts.is_empty() || args.parts.contains(&part);
    for (line, check) in &commands {
        match check {
            CommandCheck::Campaign(verdict) if is_wanted(ReadmePart::Campaigns) => {
                check_campaign(line, *verdict, args.binary.as_deref())?;
            }
            CommandCheck::NewCrate if is_wanted(ReadmePart::New) => check_new_crate()?,
            CommandCheck::Campaign(_) | CommandCheck::NewCrate => {}
            CommandCheck::CoveredBy(task) => println!("`{line}` is left to `{task}`"),
        }
    }
    if is_wanted(ReadmePart::Local) {
        let simulator = given_or_built(args.binary.as_deref(), "seedfast")?;
        let server = given_or_built(args.server.as_deref(), "seedfast-kv")?;
        replicas::check(&simulator, &server)?;
    }
    if is_wanted(ReadmePart::Service) {
        // The examples have many of the same macros and build scripts.
        let (place, target) = (empty_directory("readme")?, shell::target().join("examples"));
        recipe.check(&recipe.create(place.path(), shell::root(), &target)?)?;
    }
    Ok(())
}

fn check_campaign(line: &str, verdict: ExpectedVerdict, binary: Option<&Path>) -> TaskResult {
    let Some(binary) = binary else { return verdict.of(&mut typed(line, shell::root())).map(drop) };
    println!("`{line}` runs with {} instead of a release build", shell::name(binary));
    let mut command = Binary::at(binary).command();
    command.args(line.trim_start_matches("cargo sim ").split(' '));
    if line == commands::MAIN_JOB {
        // Another step of CI runs a long campaign of the same scenarios.
        command.args(["--seeds", "10"]);
    }
    verdict.of(&mut command).map(drop)
}

/// Runs the alias for a temporary directory instead of `..`, which is not ours.
fn check_new_crate() -> TaskResult {
    let place = empty_directory("new")?;
    shell::run(typed(commands::NEW_CRATE, shell::root()).args(["store", "--in"]).arg(place.path()))?;
    shell::text(&mut typed("cargo metadata --no-deps --format-version 1", &place.path().join("store")))
        .map(drop)
}

/// Returns the given program, or else that of the tests' build.
fn given_or_built(given: Option<&Path>, name: &str) -> TaskResult<PathBuf> {
    match given {
        Some(path) => Ok(shell::root().join(path)),
        None => shell::build_tests().map(|()| shell::target().join("debug").join(name)),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{markdown, raft, service};
    use super::*;

    #[test]
    fn the_example_is_an_excerpt_of_the_tutorial_for_protocols() {
        let tutorial = shell::read(&shell::root().join(raft::PAGE)).unwrap();
        let shown = markdown::blocks(&text().unwrap(), "console").concat();
        assert!(shown.contains("BROKEN"), "README.md shows no failure");
        let mut rest = tutorial.lines();
        for line in shown.lines().filter(|line| *line != "...") {
            assert!(rest.any(|other| other == line), "README.md shows `{line}`, and {} does not", raft::PAGE);
        }
    }

    #[test]
    fn the_test_of_a_service_is_an_excerpt_of_its_guide() {
        let guide = shell::read(&shell::root().join(service::PAGE)).unwrap();
        let shown = markdown::blocks(&text().unwrap(), "rust,ignore").concat();
        assert!(shown.contains("Cluster::new()"), "README.md shows no test of a service");
        let mut rest = guide.lines();
        for line in shown.lines() {
            assert!(rest.any(|other| other == line), "{} lacks `{line}`", service::PAGE);
        }
    }
}

//! `cargo xtask readme`: follows the README, and checks that each command does what the README says.

use super::commands::{self, CommandCheck};
use super::service::ServiceRecipe;
use super::{empty_directory, local, typed};
use crate::campaign::{Binary, Flavour, build};
use crate::{TaskResult, failed, shell};
use std::path::PathBuf;

#[derive(clap::Args)]
pub(crate) struct ReadmeArgs {
    /// The parts to check [default: all]
    #[arg(value_name = "PART")]
    parts: Vec<ReadmePart>,
    /// Start this `seedfast-kv` for `local`, instead of building one for release
    #[arg(long, value_name = "FILE")]
    server: Option<PathBuf>,
    /// Run this `seedfast` for the campaigns, instead of building one for release
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum ReadmePart {
    /// The example of docs/simulating/programs.md, as a crate beside the checkout
    Service,
    /// The commands that run the simulator
    Campaigns,
    /// The commands that start a real cluster and connect to it
    Local,
}

/// Returns the text of the README.
pub(crate) fn text() -> TaskResult<String> {
    shell::read(&shell::root().join("README.md"))
}

/// Checks the README as a step of CI, which has built this flavour of the simulator, and the server only for tests.
pub(crate) fn in_ci(flavour: Flavour) -> TaskResult {
    let for_tests = build(Flavour::DEBUG)?.path;
    run(&ReadmeArgs {
        parts: Vec::new(),
        server: Some(shell::target().join("debug/seedfast-kv")),
        binary: (flavour == Flavour::DEBUG).then_some(for_tests),
    })
}

/// Checks the selected parts of the README.
pub(crate) fn run(args: &ReadmeArgs) -> TaskResult {
    let commands = commands::of(&text()?)?;
    let recipe = ServiceRecipe::read()?;
    let is_wanted = |part| args.parts.is_empty() || args.parts.contains(&part);
    let mut advice = None;
    for (line, check) in &commands {
        match check {
            CommandCheck::Campaign(verdict) if is_wanted(ReadmePart::Campaigns) => {
                match (&args.binary, line.split_once(" -- ")) {
                    (Some(binary), Some((_, arguments))) => {
                        println!("`{line}` runs with {} instead of a release build", shell::name(binary));
                        verdict.of(Binary::at(binary).command().args(arguments.split(' ')))?
                    }
                    _ => verdict.of(&mut typed(line, shell::root()))?,
                };
            }
            CommandCheck::Local if is_wanted(ReadmePart::Local) => {
                advice = Some(match &args.server {
                    Some(server) => {
                        println!("`{line}` runs with {} instead of a release build", shell::name(server));
                        local::check(shell::command(shell::root().join(server)).arg("local"))?
                    }
                    None => local::check(&mut typed(line, shell::root()))?,
                });
            }
            CommandCheck::Connect if is_wanted(ReadmePart::Local) && advice.as_ref() != Some(line) => {
                return failed(match advice {
                    Some(advice) => format!("README.md shows `{line}`, but `local` recommends `{advice}`"),
                    None => format!("README.md shows `{line}` before it starts a cluster"),
                });
            }
            CommandCheck::CoveredBy(task) => println!("`{line}` is left to `{task}`"),
            _ => {}
        }
    }
    if is_wanted(ReadmePart::Service) {
        // The examples have many of the same macros and build scripts.
        let (place, target) = (empty_directory("readme")?, shell::target().join("examples"));
        recipe.check(&recipe.create(place.path(), shell::root(), &target)?)?;
    }
    Ok(())
}

//! Runs published crates as unmodified programs (`examples/crates`).

use crate::{TaskResult, cannot, shell};
use std::hash::{BuildHasher, RandomState};

#[derive(clap::Args)]
pub(crate) struct CratesArgs {
    /// Seeds of the campaign, from a random base; each runs twice
    #[arg(long, value_name = "N", default_value_t = 20_000, value_parser = crate::positive())]
    seeds: u64,
}

/// Checks that the known defects are found and proven, and that everything else holds.
pub(crate) fn run(args: &CratesArgs) -> TaskResult {
    if shell::output(shell::command("strace").arg("-V")).is_err() {
        return cannot("the proofs of the defects need strace: install the package of that name");
    }
    let cargo = |arguments: &[&str]| {
        shell::run(shell::cargo().current_dir(shell::root().join("examples/crates")).args(arguments))
    };
    let first = RandomState::new().hash_one(()) >> 20;
    let seeds = format!("{first}..{}", first.saturating_add(args.seeds));
    cargo(&["test", "--locked", "--test", "defects"])?;
    cargo(&["run", "--locked", "--", "run", "--seeds", &seeds, "--rerun", "100"])
}

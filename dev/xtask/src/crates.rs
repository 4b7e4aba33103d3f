//! Runs published crates as unmodified programs (`examples/crates`).

use crate::{TaskResult, cannot, shell};
use std::hash::{BuildHasher, RandomState};

/// The scenarios of each campaign, and its percentage of the seeds. A worker of fjall spins during compactions, and
/// aws-lc-rs collects jitter entropy at each start, so their seeds cost many times as much as the others.
const CAMPAIGNS: [(&[&str], u64); 3] = [
    (&["fjall"], 8),
    (&["rustls", "quinn"], 2),
    (&["sqlite", "lmdb", "redb", "okaywal", "mdns-sd", "rayon", "moka"], 90),
];

#[derive(clap::Args)]
pub(crate) struct CratesArgs {
    /// Seeds over all crates, from a random base; each runs twice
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
    cargo(&["test", "--locked", "--test", "defects"])?;
    CAMPAIGNS.into_iter().try_for_each(|(scenarios, percent)| {
        let count = (args.seeds.saturating_mul(percent) / 100).max(scenarios.len() as u64);
        let seeds = format!("{first}..{}", first + count);
        cargo(&[&["run", "--locked", "--", "run", "--seeds", &seeds, "--rerun", "100"], scenarios].concat())
    })
}

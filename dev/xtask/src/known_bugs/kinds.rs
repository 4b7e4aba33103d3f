//! `cargo xtask known-bugs --kinds`: counts the kinds of failures that each bug has. Ideally it has one.

use super::search::BugCampaign;
use crate::benchmark_files::BenchmarkFile;
use crate::{TaskResult, failed, shell};
use std::path::Path;

/// A search ends once this many seeds have failed.
const ENOUGH_FAILURES: u64 = 8;
/// Nine bugs in ten may have at most this many kinds.
const MAX_KINDS: usize = 2;

/// Prints the kinds of each file, from at most `budget` CPU seconds of seeds.
pub(super) fn count(files: &[&BenchmarkFile], binary: &Path, base: u64, budget: f64) -> TaskResult {
    let (mut measured, mut scattered) = (0, Vec::new());
    for file in files {
        let campaign = BugCampaign::new(shell::command(binary), &file.path());
        let found = campaign.collect_kinds(base + file.seed_offset(), budget, ENOUGH_FAILURES)?;
        println!("{:32}{} of {} seeds failed", file.name, found.failures, found.seeds);
        for (kind, seeds) in &found.kinds {
            println!("{seeds:6}  {kind}");
        }
        if found.kinds.len() > MAX_KINDS {
            scattered.push(file.name.as_str());
        } else if found.failures <= MAX_KINDS as u64 {
            // So few failures would pass even if each had a kind of its own.
            continue;
        }
        measured += 1;
    }
    println!(
        "{} of {measured} bugs have at most {MAX_KINDS} kinds; {} more failed too rarely to count",
        measured - scattered.len(),
        files.len() - measured
    );
    if measured == 0 {
        return failed("no bug failed often enough; raise --budget");
    }
    if scattered.len() * 10 > measured {
        return failed(format!("these bugs have more kinds: {}", scattered.join(", ")));
    }
    Ok(())
}

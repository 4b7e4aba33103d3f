//! Runs campaigns until they show a certain bug, or have used their processor time.

use crate::campaign::{lowest_failure, summary};
use crate::{TaskResult, cannot, shell};
use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// What distinguishes a bug from other failures of its scenario.
pub(super) struct BugSymptom<'a> {
    /// The invariants of which it breaks one. If there are none, any failure counts.
    pub(super) breaks: &'a [&'a str],
    /// A text in the log of the failing run.
    pub(super) logs: Option<&'a str>,
}

/// The sums over the searches for one bug.
#[derive(Default)]
pub(super) struct BugEffort {
    /// Processor time, in which a miss counts as its budget.
    seconds: f64,
    pub(super) seeds: u64,
    /// The seeds that have shown the bug.
    pub(super) finds: Vec<u64>,
    pub(super) misses: usize,
    /// Descriptions of all other failures.
    pub(super) unexpected: Vec<String>,
}

impl BugEffort {
    fn searches(&self) -> usize {
        self.finds.len() + self.misses
    }

    pub(super) fn mean_seconds(&self) -> f64 {
        self.seconds / self.searches() as f64
    }
}

impl fmt::Display for BugEffort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:6.1} s {:6.0} seeds", self.mean_seconds(), self.seeds as f64 / self.searches() as f64)?;
        if let Some(seed) = self.finds.first() {
            write!(f, "; seed {seed}")?;
        }
        if self.misses > 0 {
            write!(f, "; MISSED in {} of {}", self.misses, self.searches())?;
        }
        if !self.unexpected.is_empty() {
            write!(f, "; other failures: {}", self.unexpected.len())?;
        }
        Ok(())
    }
}

/// A scenario, and the program with the command line of `seedfast` that runs it.
pub(super) struct BugCampaign {
    program: PathBuf,
    scenario: String,
    pub(super) settings: Vec<String>,
}

impl BugCampaign {
    pub(super) fn new(program: &Path, scenario: &str) -> Self {
        BugCampaign { program: program.to_owned(), scenario: scenario.to_owned(), settings: Vec::new() }
    }

    fn command(&self, verb: &str) -> Command {
        let mut command = shell::command(&self.program);
        command.env_remove("RUST_BACKTRACE").args([verb, &self.scenario]).args(&self.settings);
        command
    }

    /// Adds one search of at most `budget` seconds to `effort`. Without a symptom, it ends at any failure.
    pub(super) fn search(
        &self,
        mut seed: u64,
        budget: f64,
        symptom: Option<&BugSymptom<'_>>,
        effort: &mut BugEffort,
    ) -> TaskResult {
        // A release refuses a directory in which a later one has saved a campaign.
        let out = tempfile::tempdir().or_else(|error| cannot(format!("no temporary directory: {error}")))?;
        let mut used = 0.0;
        // `--for` limits the wall time, of which a busy machine gives a campaign only a part. The slack avoids a series
        // of ever shorter campaigns, which would do little but boot.
        while used < budget * 0.95 {
            let mut run = self.command("run");
            run.args(["--jobs=1", "--rerun=0", "--watchdog=5m"]);
            run.arg(format!("--seeds={seed}..{}", seed + 100_000_000));
            run.arg(format!("--for={}s", (budget - used).ceil()));
            let before = shell::time_of_descendants()?;
            let summary = summary(&mut run, out.path())?;
            used += shell::time_of_descendants()? - before;
            let failure = lowest_failure(&summary, &self.scenario)?;
            let seeds = failure.as_ref().map(|failure| failure.seed + 1 - seed).or(summary["seeds"].as_u64());
            let Some(seeds) = seeds else {
                return cannot(format!("`{}` reports no number of seeds", shell::line(&run)));
            };
            seed += seeds;
            effort.seeds += seeds;
            let Some(failure) = failure else { continue };
            let mut replay = self.command("replay");
            replay.arg(failure.seed.to_string());
            let description = format!("{} (`{}`)", failure.invariant, shell::line(&replay));
            match symptom {
                Some(symptom) if symptom.matches(&failure.invariant, replay)? => {
                    if used <= budget {
                        effort.seconds += used;
                        effort.finds.push(failure.seed);
                        return Ok(());
                    }
                }
                Some(_) => effort.unexpected.push(description),
                None => {
                    effort.unexpected.push(description);
                    break;
                }
            }
        }
        effort.seconds += budget;
        effort.misses += 1;
        Ok(())
    }
}

impl BugSymptom<'_> {
    fn matches(&self, invariant: &str, mut replay: Command) -> TaskResult<bool> {
        if !self.breaks.is_empty() && !self.breaks.contains(&invariant) {
            return Ok(false);
        }
        let Some(text) = self.logs else { return Ok(true) };
        let output = shell::output(replay.args(["--verbose", "--kind", "log"]))?;
        Ok(String::from_utf8_lossy(&output.stdout).contains(text))
    }
}

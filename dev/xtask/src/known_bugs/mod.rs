//! `cargo xtask known-bugs`: measures the processor time until campaigns find the bugs of `examples/known-bugs`.

mod files;
mod search;

use crate::benchmark_files::{self, BenchmarkFile};
use crate::campaign::{Flavour, build};
use crate::{TaskResult, cannot, failed};
use search::{BugCampaign, BugEffort, BugSymptom};
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};

/// The distance between the first seeds of two searches. It is prime, so that they begin with different densities.
const SEARCH_DISTANCE: u64 = 1_000_003;

#[derive(clap::Args)]
pub(crate) struct KnownBugsArgs {
    /// Beginnings of names (redis, etcd-lock), or the groups files, without-rules, tuning and kept-out [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Further cluster files, whose programs are installed. Without a NAME, only these are measured
    #[arg(long, value_name = "FILE", num_args = 1..)]
    files: Vec<PathBuf>,
    /// Processor time after which a search is a miss
    #[arg(long, value_name = "TIME", default_value = "5m")]
    budget: humantime::Duration,
    /// Searches for each bug, whose mean is printed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = crate::positive())]
    searches: u64,
    /// Processor time for each control; 0s leaves them out
    #[arg(long, value_name = "TIME", default_value = "20s")]
    controls: humantime::Duration,
    /// The first seed, to which each cluster file adds an offset [default: a random one]
    #[arg(long, value_name = "SEED")]
    base: Option<u32>,
    /// Run the cluster files with this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Compare with this `seedfast`, over the files without `[rules]`
    #[arg(long, value_name = "FILE")]
    other_binary: Option<PathBuf>,
}

pub(crate) fn run(args: &KnownBugsArgs) -> TaskResult {
    let files = files::read()?;
    let further = benchmark_files::read_paths(&args.files)?;
    let is_known = |name: &String| files.iter().any(|file| file.is_called(name));
    if let Some(unknown) = args.names.iter().find(|name| !is_known(name)) {
        return cannot(format!("no bug begins with `{unknown}`; {}/README.md lists them", files::DIRECTORY));
    }
    if args.budget.is_zero() {
        return cannot("--budget is 0; give the processor time of one search, such as 30s");
    }
    let base = args.base.map_or_else(|| RandomState::new().hash_one(()) >> 32, u64::from);
    println!("--base {base} --budget {} --searches {}", args.budget, args.searches);
    let mut benchmark = BugBenchmark { args, base, found: 0, pairs: Vec::new(), problems: Vec::new() };
    let names = if args.names.is_empty() && further.is_empty() { &[String::new()][..] } else { &args.names };
    let files = Vec::from_iter(
        files.iter().filter(|file| names.iter().any(|name| file.is_called(name))).chain(&further),
    );
    files.iter().filter(|file| file.is_of_repository()).try_for_each(|file| file.install())?;
    let binary = args.binary.clone().map_or_else(|| build(Flavour::USUAL).map(|built| built.path), Ok)?;
    for file in files {
        // A seed draws nearly the same faults for all files, so that one lucky seed would decide the mean.
        benchmark.base = base + file.seed_offset();
        // One file that cannot run does not waste the time of all others.
        if let Err(why) = benchmark.measure_file(file, &binary) {
            benchmark.problems.push(format!("{}: {why}", file.name));
        }
    }
    benchmark.compare("all files", |_| true);
    benchmark.compare("kept out of tuning", |pair| pair.is_kept_out);
    benchmark.compare("further files", |pair| pair.is_further);
    println!("bugs found in every search: {}", benchmark.found);
    if benchmark.problems.is_empty() { Ok(()) } else { failed(benchmark.problems.join("\n")) }
}

/// The efforts of two binaries for one bug.
struct EffortPair {
    is_kept_out: bool,
    is_further: bool,
    ours: BugEffort,
    other: BugEffort,
}

/// The results so far.
struct BugBenchmark<'a> {
    args: &'a KnownBugsArgs,
    base: u64,
    found: usize,
    pairs: Vec<EffortPair>,
    problems: Vec<String>,
}

impl BugBenchmark<'_> {
    fn measure_file(&mut self, file: &BenchmarkFile, binary: &Path) -> TaskResult {
        let breaks = file.broken_invariants();
        let symptom = BugSymptom { breaks: &breaks, logs: file.header("logs") };
        let ours = self.measure(file, binary, &symptom)?;
        if let Some(binary) = self.args.other_binary.as_ref().filter(|_| file.has_default_draws()) {
            let campaign = BugCampaign::new(binary, &file.path());
            let other = self.search(&campaign, &symptom)?;
            println!("{:32}{other}", "  the other binary");
            if ours.finds.is_empty() && !other.finds.is_empty() {
                self.problems.push(format!("{} is lost: only the other binary finds it", file.name));
            }
            self.pairs.push(EffortPair {
                is_kept_out: file.is_kept_out(),
                is_further: !file.is_of_repository(),
                ours,
                other,
            });
        }
        Ok(())
    }

    fn search(&self, campaign: &BugCampaign, symptom: &BugSymptom<'_>) -> TaskResult<BugEffort> {
        let mut effort = BugEffort::default();
        for index in 0..self.args.searches {
            campaign.search(
                self.base + index * SEARCH_DISTANCE,
                self.args.budget.as_secs_f64(),
                Some(symptom),
                &mut effort,
            )?;
        }
        Ok(effort)
    }

    /// Searches for a bug, runs its control, and prints a row.
    fn measure(
        &mut self,
        file: &BenchmarkFile,
        binary: &Path,
        symptom: &BugSymptom<'_>,
    ) -> TaskResult<BugEffort> {
        let name = &file.name;
        let mut campaign = BugCampaign::new(binary, &file.path());
        let effort = self.search(&campaign, symptom)?;
        // The faults that have shown the bug are the best test of its control.
        let first = effort.finds.first().copied().unwrap_or(self.base);
        let mut checked = BugEffort::default();
        if let Some(settings) = file.header("control") {
            campaign.settings.extend(settings.split(' ').map(str::to_owned));
            campaign.search(first, self.args.controls.as_secs_f64(), None, &mut checked)?;
        }
        let verdict = match checked.seeds {
            0 => String::new(),
            seeds if checked.unexpected.is_empty() => format!("; the control holds in {seeds} seeds"),
            _ => "; THE CONTROL FAILS".to_owned(),
        };
        println!("{name:32}{effort}{verdict}");
        if effort.misses == 0 {
            self.found += 1;
        } else {
            self.problems.push(format!("{name} was not found within {}", self.args.budget));
        }
        self.problems
            .extend(effort.unexpected.first().map(|what| format!("{name} has another failure: {what}")));
        self.problems
            .extend(checked.unexpected.first().map(|what| format!("the control of {name} fails: {what}")));
        Ok(effort)
    }

    /// Prints the geometric means of both binaries.
    fn compare(&self, label: &str, counts: fn(&EffortPair) -> bool) {
        let pairs = Vec::from_iter(self.pairs.iter().filter(|pair| counts(pair)));
        if pairs.is_empty() {
            return;
        }
        let mean = |figure: fn(&EffortPair) -> f64| {
            (pairs.iter().map(|pair| figure(pair).ln()).sum::<f64>() / pairs.len() as f64).exp()
        };
        let ours = mean(|pair| pair.ours.mean_seconds());
        let other = mean(|pair| pair.other.mean_seconds());
        println!(
            "{label} ({}), geometric mean: {ours:.1} s against {other:.1} s, or {:.2} of the time",
            pairs.len(),
            ours / other,
        );
    }
}

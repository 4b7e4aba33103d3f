//! `cargo xtask correct`: runs the correct services of `examples/correct`, and counts the alarms about them.

mod programs;

use crate::benchmark_files::{self, BenchmarkFile};
use crate::campaign::{Binary, Flavour, build};
use crate::{TaskResult, cannot, ci, failed, shell};
use serde_json::Value;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;

const DIRECTORY: &str = "examples/correct";

/// The share of a file that states none.
const FULL_SHARE: u64 = 100;

/// The services that CI runs, which need neither Go nor Java.
const IN_CI: [&str; 7] =
    ["c-", "node-settings", "perl-", "python-archive", "python-jobs", "python-leases", "python-payments"];
const SEEDS_IN_CI: u64 = 150;

#[derive(clap::Args)]
pub(crate) struct CorrectArgs {
    /// Beginnings of names (python, go-bank) [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Seeds in all, which the services divide by their shares
    #[arg(long, value_name = "N", default_value_t = 1_000, value_parser = crate::positive())]
    seeds: u64,
    /// The first seed, to which each cluster file adds an offset [default: a random one]
    #[arg(long, value_name = "SEED")]
    base: Option<u32>,
    /// Run the cluster files with this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Check the judges instead: each service with an `unsafe:` setting has to break with it
    #[arg(long = "unsafe")]
    without_safeguards: bool,
}

pub(crate) fn run(args: &CorrectArgs) -> TaskResult {
    let all = benchmark_files::read(DIRECTORY)?;
    let mut files = choose(&all, &Vec::from_iter(args.names.iter().map(String::as_str)))?;
    files.retain(|file| !args.without_safeguards || file.header("unsafe").is_some());
    if files.is_empty() {
        return cannot(format!(
            "none of these services has an unsafe setting; {DIRECTORY}/README.md lists them"
        ));
    }
    programs::install(&files)?;
    let binary = args.binary.clone().map_or_else(|| build(Flavour::USUAL), |path| Ok(Binary { path }))?;
    let base = args.base.map_or_else(|| RandomState::new().hash_one(()) >> 32, u64::from);
    println!("--base {base} --seeds {}", args.seeds);
    if args.without_safeguards {
        return files.iter().try_for_each(|file| check_judges(file, &binary, base, args.seeds));
    }
    measure(&files, &binary, base, args.seeds)
}

/// Runs a sample of fixed seeds.
pub(crate) fn in_ci() -> TaskResult {
    let all = benchmark_files::read(DIRECTORY)?;
    let files = choose(&all, &IN_CI)?;
    match programs::install(&files) {
        Err(crate::TaskError::Cannot(why)) => {
            ci::leave_out(format!("the correct services: {why}"));
            Ok(())
        }
        installed => installed.and_then(|()| measure(&files, &build(Flavour::DEBUG)?, 0, SEEDS_IN_CI)),
    }
}

fn choose<'a>(all: &'a [BenchmarkFile], names: &[&str]) -> TaskResult<Vec<&'a BenchmarkFile>> {
    if let Some(unknown) = names.iter().find(|name| !all.iter().any(|file| file.name.starts_with(**name))) {
        return cannot(format!("no service begins with `{unknown}`; {DIRECTORY}/README.md lists them"));
    }
    let is_chosen =
        |file: &&BenchmarkFile| names.is_empty() || names.iter().any(|name| file.name.starts_with(name));
    Ok(all.iter().filter(is_chosen).collect())
}

fn share(file: &BenchmarkFile) -> TaskResult<u64> {
    match file.header("share").map_or(Ok(FULL_SHARE), str::parse) {
        Ok(share @ 1..=FULL_SHARE) => Ok(share),
        _ => cannot(format!("the share of {} has to be a number from 1 to {FULL_SHARE}", file.path())),
    }
}

/// Runs a campaign. A seed draws nearly the same faults for all files, so each has seeds of its own.
fn campaign(
    file: &BenchmarkFile,
    binary: &Binary,
    base: u64,
    count: u64,
    options: &str,
) -> TaskResult<Value> {
    let first = base + file.seed_offset();
    let (path, seeds) = (file.path(), format!("--seeds={first}..{}", first.saturating_add(count)));
    binary.run(&Vec::from_iter(
        [&path, &seeds, "--rerun=0", "--watchdog=5m"].into_iter().chain(options.split(' ')),
    ))
}

/// The counts of one service, or of all.
#[derive(Default)]
struct AlarmCounts {
    seeds: u64,
    cpu_seconds: f64,
    warnings: u64,
    alarms: u64,
}

impl AlarmCounts {
    fn print(&self, name: &str) {
        let AlarmCounts { seeds, cpu_seconds, warnings, alarms } = self;
        println!("{name:18}{seeds:6} seeds{cpu_seconds:8.1} CPU s{warnings:4} warnings{alarms:5} alarms");
    }
}

fn measure(files: &[&BenchmarkFile], binary: &Binary, base: u64, seeds: u64) -> TaskResult {
    let all_shares = files.iter().map(|file| share(file)).sum::<TaskResult<u64>>()?;
    let mut total = AlarmCounts::default();
    let mut problems = Vec::new();
    for file in files {
        let count = seeds.saturating_mul(share(file)?).div_ceil(all_shares);
        let before = shell::children_cpu_s()?;
        let summary = match campaign(file, binary, base, count, "--keep-going") {
            Ok(summary) => summary,
            // One file that cannot run does not waste the time of all others.
            Err(why) => {
                problems.push(format!("{}: {why}", file.name));
                continue;
            }
        };
        let (mut counts, details) = read_summary(&summary);
        counts.cpu_seconds = shell::children_cpu_s()? - before;
        counts.print(&file.name);
        details.iter().for_each(|line| println!("    {line}"));
        if counts.alarms + counts.warnings > 0 || counts.seeds != count {
            problems.push(format!("{} did not pass {count} seeds without an alarm or a warning", file.name));
        }
        total.seeds += counts.seeds;
        total.cpu_seconds += counts.cpu_seconds;
        total.warnings += counts.warnings;
        total.alarms += counts.alarms;
    }
    total.print("all");
    if problems.is_empty() { Ok(()) } else { failed(problems.join("\n")) }
}

/// Returns the counts of a campaign, and lines that describe each warning and each kind of alarm.
fn read_summary(summary: &Value) -> (AlarmCounts, Vec<String>) {
    let list = |name: &str| summary[name].as_array().into_iter().flatten();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut counts = AlarmCounts {
        seeds: summary["seeds"].as_u64().unwrap_or(0),
        alarms: summary["failures"].as_u64().unwrap_or(0),
        ..AlarmCounts::default()
    };
    let mut details = Vec::new();
    for kind in list("signatures") {
        details.push(format!(
            "{} of `{}`: {}",
            kind["seeds"],
            text(&kind["kind"]),
            text(&kind["soonest"]["replay"])
        ));
    }
    if !summary["stuck"].is_null() {
        counts.alarms += 1;
        details.push(format!("seed {} did not end", summary["stuck"]["seed"]));
    }
    for refusal in list("refusals") {
        counts.alarms += 1;
        details.push(format!("refused: {refusal}"));
    }
    for warning in list("warnings") {
        counts.warnings += 1;
        let [kind, subject, what] = ["kind", "subject", "what"].map(|field| text(&warning[field]));
        details.push(format!("warning `{kind}` in seed {}: {subject}: {what}", warning["seed"]));
    }
    (counts, details)
}

/// Checks that a service breaks within `seeds` once its safeguard is removed.
fn check_judges(file: &BenchmarkFile, binary: &Binary, base: u64, seeds: u64) -> TaskResult {
    let setting = file.required("unsafe")?;
    let summary = campaign(file, binary, base, seeds, setting)?;
    let expected = file.required("breaks")?;
    match crate::campaign::lowest_failure(&summary, &file.name)? {
        Some(failure) if failure.invariant == expected => {
            println!("{:18}{setting} breaks `{expected}` in seed {}", file.name, failure.seed);
            Ok(())
        }
        other => {
            failed(format!("with {setting}, {} should break `{expected}`, but gave {other:?}", file.name))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_service_is_listed_and_has_default_settings() {
        let page = shell::read(&shell::root().join(DIRECTORY).join("README.md")).unwrap();
        let all = benchmark_files::read(DIRECTORY).unwrap();
        let tables =
            ["parameters", "server", "after_boot", "client", "workload", "test", "after_heal", "judges"];
        for file in &all {
            assert!(page.contains(&format!("({}.toml)", file.name)), "the README lacks {}", file.name);
            assert_eq!(file.table.keys().find(|key| !tables.contains(&key.as_str())), None, "{}", file.name);
            assert_eq!(file.header("unsafe").is_some(), file.header("breaks").is_some(), "{}", file.name);
            share(file).unwrap();
        }
        assert!(choose(&all, &IN_CI).is_ok() && choose(&all, &["cobol"]).is_err());
    }

    #[test]
    fn failures_and_seeds_that_did_not_end_are_alarms() {
        let (counts, details) = read_summary(&json!({
            "seeds": 9, "failures": 2, "stuck": { "seed": 7 },
            "signatures": [{ "kind": "crash", "seeds": 2, "soonest": { "replay": "seedfast replay a.toml 3" } }],
            "warnings": [{ "kind": "exception", "subject": "server api", "what": "KeyError", "seed": 1 }],
        }));
        assert_eq!((counts.seeds, counts.alarms, counts.warnings), (9, 3, 1));
        assert_eq!(details[0], "2 of `crash`: seedfast replay a.toml 3");
    }
}

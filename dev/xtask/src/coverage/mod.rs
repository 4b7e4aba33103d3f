//! Measures which code of `core` and `kv` the default seeds never execute, and requires a reason for each such function.
//!
//! `cargo xtask coverage` runs 20,000 seeds. It needs `llvm-cov` and `llvm-profdata` of the LLVM that `rustc -vV` names,
//! as in conda-forge's `llvm-tools`.
//!
//! A `»` marks each untaken branch, including the error of a `?` and an omitted `else`. Add a plan that reaches it,
//! delete it, or give a reason in `dev/xtask/coverage/reasons.toml`. The reasons are model-labelled.
//! `--keep --seeds 1000` adds to the earlier runs.
//!
//! - Generic code counts as taken if any instance is. Tests, the arguments of assertions, and functions from macros
//!   need no reason.
//! - A reason covers all functions of that name in its file, including later branches. So read `--all` after a change.
//! - Seeds begin at a random base, so a rare branch may be reached in only some runs.

mod functions;
mod reasons;

use crate::{TaskResult, cannot, failed, parallel, shell};
use functions::{SourceRegion, untaken_by_function};
use reasons::{CoverageReasons, REASONS};
use serde_json::Value;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;

/// Number of seeds of one process, which writes its profile only when it exits.
const CHUNK: u64 = 1_000;

#[derive(clap::Args)]
pub(crate) struct CoverageArgs {
    /// Number of seeds of the default mix
    #[arg(long, value_name = "N", default_value_t = 20_000)]
    seeds: u32,
    /// The first seed [default: a random one]
    #[arg(long, value_name = "SEED", value_parser = clap::value_parser!(u64).range(..1 << 63))]
    base: Option<u64>,
    /// Add to the earlier runs, which count for the functions that have not changed; with `--seeds 0`, only report
    #[arg(long)]
    keep: bool,
    /// Also print the untaken lines that have a reason
    #[arg(long)]
    all: bool,
}

pub(crate) fn run(args: &CoverageArgs) -> TaskResult {
    let reasons = CoverageReasons::parse(&shell::read(&shell::root().join(REASONS))?)?;
    let (profdata, cov) = (llvm_tool("llvm-profdata")?, llvm_tool("llvm-cov")?);
    let [binary, profiles, merged] =
        ["seedfast", "profiles", "merged.profdata"].map(|name| shell::target().join("coverage").join(name));
    if !args.keep {
        let _ = std::fs::remove_dir_all(&profiles);
    }
    let mut build = shell::cargo();
    build.args("build --locked --profile coverage -p seedfast --bin seedfast".split(' '));
    build.args(["--no-default-features", "--features", "contracts"]);
    shell::run(build.env("RUSTC_WORKSPACE_WRAPPER", shell::root().join("dev/xtask/coverage/rustc")))?;
    let campaigns = run_seeds(args, &binary, &profiles)?;
    if !profiles.exists() {
        return cannot("no run has left a profile: raise --seeds");
    }
    shell::text(shell::command(profdata).args(["merge", "-o"]).args([&merged, &profiles]))?;
    let export = shell::text(
        shell::command(cov).args(["export", "--skip-functions", "--instr-profile"]).args([&merged, &binary]),
    )?;
    let explained = report(&regions_by_file(&export)?, &reasons, args.all);
    campaigns.into_iter().chain([explained]).collect()
}

/// Returns the name of a tool of the compiler's LLVM, whose profiles older versions cannot read.
fn llvm_tool(name: &str) -> TaskResult<String> {
    let compiler = shell::text(shell::command("rustc").arg("-vV"))?;
    let major = compiler
        .split_once("LLVM version: ")
        .and_then(|(_, rest)| rest.split('.').next())
        .unwrap_or_default();
    let matches = |tool: &String| {
        shell::text(shell::command(tool).arg("--version"))
            .is_ok_and(|text| text.contains(&format!("version {major}.")))
    };
    match [format!("{name}-{major}"), name.to_owned()].into_iter().find(matches) {
        Some(tool) => Ok(tool),
        None => cannot(format!(
            "{name} of LLVM {major} is not in PATH: install Debian's llvm-{major} or conda-forge's llvm-tools={major}"
        )),
    }
}

/// Returns the result of each campaign. Each has one job, because the counters are not atomic.
fn run_seeds(args: &CoverageArgs, binary: &Path, profiles: &Path) -> TaskResult<Vec<TaskResult>> {
    let base = args.base.unwrap_or_else(|| RandomState::new().hash_one(0) >> 20);
    let end = base + u64::from(args.seeds);
    parallel::map((base..end).step_by(CHUNK as usize), |first| {
        let seeds = format!("{first}..{}", end.min(first + CHUNK));
        let mut campaign = shell::command(binary);
        campaign.current_dir(shell::target().join("coverage"));
        campaign.args("run -j1 --rerun 0 --keep-going --no-shrink --seeds".split(' ')).arg(&seeds);
        Ok(shell::run(campaign.env("LLVM_PROFILE_FILE", profiles.join(format!("{seeds}-%p.profraw")))))
    })
}

/// Reads the output of `llvm-cov export`. Its segments add up all instances of a generic function.
fn regions_by_file(export: &str) -> TaskResult<BTreeMap<String, Vec<SourceRegion>>> {
    let export: Value =
        serde_json::from_str(export).or_else(|error| cannot(format!("llvm-cov prints no JSON: {error}")))?;
    let of_file = |file: &Value| {
        let segments: Vec<(usize, usize, i128, bool, bool, bool)> =
            serde_json::from_value(file["segments"].clone())
                .or_else(|error| cannot(format!("llvm-cov prints unknown segments: {error}")))?;
        let entries = segments.into_iter().filter(|&(.., has_count, is_entry, _)| has_count && is_entry);
        let regions = entries.map(|(line, column, count, ..)| SourceRegion {
            start: (line, column - 1),
            is_taken: count != 0,
        });
        Ok((shell::name(Path::new(file["filename"].as_str().unwrap_or_default())), regions.collect()))
    };
    export["data"][0]["files"].as_array().into_iter().flatten().map(of_file).collect()
}

fn report(
    regions: &BTreeMap<String, Vec<SourceRegion>>,
    reasons: &CoverageReasons,
    shows_all: bool,
) -> TaskResult {
    let files = shell::text(shell::command("git").args([
        "ls-files",
        "-co",
        "--exclude-standard",
        "runtime/src/*.rs",
        "core/src/*.rs",
        "kv/src/*.rs",
    ]))?;
    let (mut whole, mut explained, mut unexplained) = (0, 0, 0);
    for file in files.lines().filter(|file| !file.ends_with("tests.rs") && !file.ends_with("properties.rs")) {
        let text = shell::read(&shell::root().join(file))?;
        let lines: Vec<&str> = text.lines().collect();
        for (name, untaken) in untaken_by_function(file, &text, regions.get(file).map_or(&[], Vec::as_slice))?
        {
            if untaken.is_empty() {
                whole += 1;
                continue;
            }
            let reason = reasons.of(file, &name);
            explained += u32::from(reason.is_some());
            unexplained += u32::from(reason.is_none());
            if shows_all || reason.is_none() {
                println!("{file} {name}: {}", reason.unwrap_or("UNEXPLAINED"));
                for (line, column) in untaken {
                    let source = lines[line - 1];
                    let (before, after) = source.split_at(source.floor_char_boundary(column));
                    println!("  {line}: {}»{after}", before.trim_start());
                }
            }
        }
    }
    let all = || regions.values().flatten();
    println!(
        "{} of {} linked regions are taken",
        all().filter(|region| region.is_taken).count(),
        all().count()
    );
    println!("{whole} functions are taken in full, {explained} have a reason, and {unexplained} have none");
    if unexplained > 0 {
        return failed(format!(
            "untaken code is unexplained: add a plan, delete it, or give a reason in {REASONS}"
        ));
    }
    Ok(())
}

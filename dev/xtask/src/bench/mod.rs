//! Benchmarks. Each adds figures with stable names, and a figure is the median of its runs. [`page`] writes them into the
//! manual.

mod clusters;
mod executables;
mod figures;
mod first_build;
mod page;
mod pauses;
mod raft;
mod service;

pub(crate) use page::origin;

use crate::newcomer::ExpectedVerdict;
use crate::{TaskError, TaskResult, cannot, dist, shell};
use figures::Figures;
use serde_json::{Map, Value};
use std::path::PathBuf;
use std::time::Instant;

#[derive(clap::Args)]
pub(crate) struct BenchArgs {
    /// Run only the benchmarks whose name or figures begin with this; the long ones run only if they are named
    #[arg(long, value_name = "NAME")]
    only: Option<String>,
    /// Runs of each benchmark [default: 5, and 1 of `first-build`]
    #[arg(long, value_name = "N", value_parser = crate::positive())]
    runs: Option<u64>,
    /// A directory with `raft`, `seedfast-kv` and its `examples`, which `--only raft` and `--only kv` then do not build
    #[arg(long, value_name = "DIR")]
    programs: Option<PathBuf>,
    /// The commit with which `first-build` compares this tree
    #[arg(long, value_name = "COMMIT", default_value = "057c2a2")]
    against: String,
    /// Print the figures as one JSON object
    #[arg(long)]
    json: bool,
    /// Replace the tables of the measured groups in docs/internals/benchmarks.md
    #[arg(long)]
    write_docs: bool,
}

/// The way in which a benchmark is measured.
#[derive(Clone, Copy)]
enum BenchKind {
    /// An example prints figures, one JSON object on each line. These are its crate and its name.
    Example(&'static str, &'static str),
    /// The server is compared with etcd.
    Service,
    /// A function runs it this number of times, but only if it is named.
    Long(fn(u64, &mut Figures) -> TaskResult),
    /// Likewise, and beside another commit.
    FirstBuild(fn(u64, &str, &mut Figures) -> TaskResult),
    /// Like `Long`, with the programs for the example Raft.
    Raft(fn(u64, &service::Programs, &mut Figures) -> TaskResult),
}

/// It is outside the root workspace, and its usual profile is optimised.
const SERVICES: &str = "example-services";

/// Each benchmark with its name for `--only`, which is the first part of its figures' names. Figures of other systems
/// and of the machine have other first parts.
const BENCHES: [(&str, BenchKind); 18] = [
    ("host", BenchKind::Example(SERVICES, "bench")),
    ("world", BenchKind::Example("seedfast-sim", "raw")),
    ("core", BenchKind::Example("seedfast-core", "throughput")),
    ("standard", BenchKind::Example("seedfast-scenarios", "standard")),
    ("journal", BenchKind::Example("seedfast-components", "journal")),
    ("histories", BenchKind::Example("seedfast-campaign", "histories")),
    (ALLOCATIONS, BenchKind::Example("seedfast-server", "allocations")),
    ("kv", BenchKind::Service),
    ("everything", BenchKind::Long(everything)),
    (executables::FIGURES, BenchKind::Long(executables::measure)),
    ("failover", BenchKind::Long(pauses::failover)),
    ("handover", BenchKind::Long(pauses::handover)),
    ("members", BenchKind::Long(pauses::members)),
    (raft::PUTS, BenchKind::Raft(raft::puts)),
    (raft::LARGE, BenchKind::Raft(raft::large)),
    (first_build::SERVICE, BenchKind::FirstBuild(first_build::service)),
    (first_build::RUN, BenchKind::FirstBuild(first_build::run)),
    (first_build::TEST, BenchKind::FirstBuild(first_build::tests)),
];

/// Its figures begin like those of the server, but need no cluster.
const ALLOCATIONS: &str = "kv.allocations";

/// Returns the benchmarks that `--only` selects. It is empty if it was not given.
fn chosen(only: &str) -> Vec<BenchKind> {
    let is_chosen = |(name, kind): &(&str, BenchKind)| match kind {
        BenchKind::Long(_) | BenchKind::FirstBuild(_) | BenchKind::Raft(_) if only.is_empty() => false,
        BenchKind::Service if only.starts_with(ALLOCATIONS) => false,
        _ => only.starts_with(name) || name.starts_with(only),
    };
    BENCHES.into_iter().filter(is_chosen).map(|(_, kind)| kind).collect()
}

/// Runs the usual benchmarks, or those whose name or figures begin with `--only`.
pub(crate) fn run(args: &BenchArgs) -> TaskResult {
    let (only, names) = (args.only.as_deref().unwrap_or_default(), BENCHES.map(|(name, _)| name));
    let chosen = chosen(only);
    if chosen.is_empty() {
        return cannot(format!("no benchmark is called `{only}`; there are {}", names.join(", ")));
    }
    let mut printed = Map::new();
    for kind in chosen {
        let usual_runs = if matches!(kind, BenchKind::FirstBuild(_)) { 1 } else { 5 };
        let (runs, mut figures) = (args.runs.unwrap_or(usual_runs), Figures::default());
        match kind {
            BenchKind::Example(package, name) => example(package, name, runs, &mut figures),
            BenchKind::Service => service::measure(runs, args.programs.as_deref(), &mut figures),
            BenchKind::Long(measure) => measure(runs, &mut figures),
            BenchKind::FirstBuild(measure) => measure(runs, &args.against, &mut figures),
            BenchKind::Raft(measure) => {
                measure(runs, &raft::programs(args.programs.as_deref())?, &mut figures)
            }
        }?;
        // After each benchmark, so that the failure of a later one does not discard its figures.
        if args.write_docs {
            page::write(&figures, &format!("--runs {runs}"))?;
        }
        printed.extend(figures.medians(|name| names.contains(&only) || name.starts_with(only)));
    }
    if args.json {
        println!("{}", Value::Object(printed));
    } else {
        printed.iter().for_each(|(name, value)| println!("{name:40} {value}"));
    }
    Ok(())
}

/// Builds an example of a crate, and adds the figures that it prints.
fn example(package: &str, example: &str, runs: u64, figures: &mut Figures) -> TaskResult {
    let (mut cargo, built) = if package == SERVICES {
        let mut cargo = shell::cargo();
        cargo.args(["build", "--quiet", "--locked"]);
        let workspace = shell::root().join("examples/services");
        let target = workspace.join("target");
        cargo.current_dir(workspace).env("CARGO_TARGET_DIR", &target);
        (cargo, target.join("debug"))
    } else {
        (dist::cargo("build"), dist::programs())
    };
    shell::run(cargo.args(["-p", package, "--example", example]))?;
    let program = built.join("examples").join(example);
    for round in 1..=runs {
        eprintln!("{} {round}/{runs}", example);
        let printed = shell::text(&mut shell::command(&program))?;
        for line in printed.lines().filter(|line| line.starts_with('{')) {
            let object: Map<String, Value> = serde_json::from_str(line)
                .map_err(|error| TaskError::Failed(format!("{} printed `{line}`: {error}", example)))?;
            for (name, value) in object {
                if let Some(value) = value.as_f64() {
                    figures.add(&name, value);
                }
            }
        }
    }
    Ok(())
}

/// Measures a campaign of the scenario with every fault, on all processors.
fn everything(runs: u64, figures: &mut Figures) -> TaskResult {
    const SEEDS: u32 = 4_000;
    let binary = dist::simulator()?;
    for _ in 0..runs {
        let began = Instant::now();
        ExpectedVerdict::HELD.of(binary.command().args([
            "run",
            "everything",
            "--seeds",
            &format!("0..{SEEDS}"),
        ]))?;
        figures.add("everything.seeds_per_s", f64::from(SEEDS) / began.elapsed().as_secs_f64());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn long_benchmarks_run_only_if_they_are_named() {
        let counts = ["", "kv", "kv.put", "kv.allocations", "first-build", "first-build.run", "absent"];
        assert_eq!(counts.map(|only| super::chosen(only).len()), [8, 2, 1, 1, 3, 1, 0]);
    }
}

//! Development tasks of this repository. `cargo xtask ci` runs everything that CI does; the other tasks are its parts,
//! and tools that developers run separately.

mod bench;
mod bugs;
mod campaign;
mod ci;
mod copies;
mod determinism;
mod edges;
mod fixtures;
mod golden;
mod guest;
mod interface;
mod javascript;
mod lines;
mod mutants;
mod options;
mod shell;
mod shrink;
mod spec;
mod torture;

use options::{NAMES, Options};
// Tasks fail in the same two ways as a torture: a check found a violation, or it could not be made.
use seedfast_torture::{TortureError as TaskError, TortureResult as TaskResult};
use std::process::ExitCode;

const USAGE: &str = "\
cargo xtask TASK

  ci                         runs everything that CI does, in order, until the first failure
  edges                      checks the dependencies between crates (ARCHITECTURE.md)
  tidy                       checks the style rules that can be checked automatically (dev/xtask/tests/tidy.rs)
  examples                   runs clippy over the examples that are workspaces of their own
  javascript                 lints JavaScript files and checks their types (needs npm)
  interface [items|programs|names ..]
                             checks that what was written against a release still works (dev/xtask/interface/README.md)
  interface --record VERSION [--tree DIR --binaries DIR]
                             writes the listings of a release, from this tree or from a checkout and its binaries
  determinism [--seeds N]    checks that a seed always gives the same trace, whatever the jobs, environment and profile
  golden [--bless]           compares the trace hashes of 100 seeds with dev/xtask/golden/; --bless writes them
  fixtures [--binaries DIR] [--release X.Y.Z]
                             adds what this build, or the programs in DIR, store to fixtures/ (docs/operating/formats.md)
  spec [--quick]             checks the TLA+ specifications and that their broken variants are rejected
  bugs [NAME..] [--json] [--seeds N] [--ranges R] [--scenario NAME] [--contracts on|off] [--shrink]
                             plants each bug of scenarios/bugs/ in a copy and counts the seeds that find it;
                             --shrink shrinks the first failure of each and measures the result
  mutants [ID..] [--json] [--seeds N] [--jobs J] [--check] [--write-docs]
                             plants each mutant of scenarios/mutants/ and counts the seeds of the default mix that find
                             it; --check only checks that each can be planted; --write-docs writes docs/internals/mutants.md
  mutants [ID..] --ranges N  counts the seeds of their own scenarios instead: medians, with contracts on and off
  torture [--for 60s | --rounds N] [--nodes 3..5] [--clients N] [--seed S] [--out DIR] [--keep] [--release]
          [--binary FILE] [--replay] [--replayer FILE] [--self-test]
          [--failover KILLS [--value-bytes B] [--restart-after MILLISECONDS | --planned]]
          [--members REPLACEMENTS [--value-bytes B]] [--other-binary FILE] [--leases] [--groups N]
                             kills, stops and disconnects real processes of the server under load (docs/internals/torture.md)
  guest [--release | --binary FILE]
                             runs the server in QEMU over soft-RoCE, on persistent memory and on a disk (docs/internals/guest.md)
  power [--cuts N] [--seed S] [--release | --binary FILE] [--controls]
                             cuts the power of three replicas in QEMU; --controls checks that lost syncs are detected
  bench [--only NAME] [--runs N] [--other-binary FILE] [--json]
                             runs the benchmarks; a figure is the median of its runs; `start` compares with FILE

Exit codes: 0 all held; 1 a check failed; 2 usage or environment.
";

/// Returns the error of a check that found a violation.
pub(crate) fn failed<T>(why: impl Into<String>) -> TaskResult<T> {
    Err(TaskError::Failed(why.into()))
}

/// Returns the error of a check that could not be made.
pub(crate) fn cannot<T>(why: impl Into<String>) -> TaskResult<T> {
    Err(TaskError::Cannot(why.into()))
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let (task, arguments) = arguments.split_first().unwrap_or((&"", &[]));
    match run(task, arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("xtask {task}: {why}");
            ExitCode::from(if matches!(why, TaskError::Failed(_)) { 1 } else { 2 })
        }
    }
}

fn run(task: &str, arguments: &[&str]) -> TaskResult {
    let options = |accepted: &[&str]| Options::parse(arguments, accepted);
    match task {
        "ci" => options(&[]).and_then(|_| ci::run()),
        "edges" => options(&[]).and_then(|_| edges::run()),
        "tidy" => options(&[]).and_then(|_| ci::tidy()),
        "examples" => options(&[]).and_then(|_| ci::examples()),
        "javascript" => options(&[]).and_then(|_| javascript::run()),
        "interface" => interface::run(&options(&[NAMES, "record=", "tree=", "binaries="])?),
        "determinism" => determinism::run(&options(&["seeds="])?),
        "golden" => golden::run(&options(&["bless"])?),
        "fixtures" => fixtures::run(&options(&["binaries=", "release="])?),
        "spec" => spec::run(&options(&["quick"])?),
        "bugs" => bugs::run(&options(&[
            NAMES,
            "json",
            "seeds=",
            "ranges=",
            "scenario=",
            "contracts=",
            "shrink",
            "guide",
        ])?),
        "mutants" => {
            mutants::run(&options(&[NAMES, "json", "seeds=", "jobs=", "check", "write-docs", "ranges="])?)
        }
        "torture" => torture::run(&options(&torture::FLAGS)?),
        "guest" => guest::hardware(&options(&["binary=", "release"])?),
        "power" => guest::power(&options(&["binary=", "release", "cuts=", "seed=", "controls"])?),
        "bench" => bench::run(&options(&["only=", "runs=", "other-binary=", "json"])?),
        "" | "help" | "--help" | "-h" => {
            print!("{USAGE}");
            Ok(())
        }
        other => cannot(format!("there is no task `{other}`\n\n{USAGE}")),
    }
}

//! Checks that equal seeds give equal bytes, whatever the run, the number of jobs, the environment, the profile and the
//! contracts.

use crate::campaign::{Binary, Flavour, SimulatorProgram, build_program};
use crate::{TaskResult, failed};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// The fields of a campaign's summary that may differ between two machines.
const MAY_DIFFER: [&str; 3] = ["wall_seconds", "seeds_per_second", "jobs"];

/// Number of seeds of each scenario, unless `--seeds` is given.
const SEEDS: u64 = 3;

/// The programs that have all scenarios between them.
const PROGRAMS: [SimulatorProgram; 2] = [SimulatorProgram::SEEDFAST, SimulatorProgram::COMPONENTS];

#[derive(clap::Args)]
pub(crate) struct DeterminismArgs {
    /// Seeds of each scenario
    #[arg(long, value_name = "N", default_value_t = SEEDS, value_parser = crate::positive())]
    seeds: u64,
    /// Use only this `seedfast` or `seedfast-components`, and omit the comparisons with other builds; may be repeated
    #[arg(long, value_name = "FILE")]
    binary: Vec<PathBuf>,
}

/// Runs the task on the build of the tests alone.
pub(crate) fn of_test_build() -> TaskResult {
    let paths = PROGRAMS.into_iter().map(|program| Ok(build_program(program, Flavour::DEBUG)?.path));
    run(&DeterminismArgs { seeds: SEEDS, binary: paths.collect::<TaskResult<_>>()? })
}

/// Compares a few seeds of every scenario while changing everything that must not affect a trace.
pub(crate) fn run(args: &DeterminismArgs) -> TaskResult {
    let mut programs: Vec<_> = args.binary.iter().map(|path| (Binary::at(path), Vec::new())).collect();
    if programs.is_empty() {
        for program in PROGRAMS {
            let build = |flavour| build_program(program, flavour);
            let others =
                vec![("debug", build(Flavour::DEBUG)?), ("without contracts", build(Flavour::PRODUCTION)?)];
            programs.push((build(Flavour::USUAL)?, others));
        }
    }
    // Each scenario is compared once, in the first program that has it.
    let mut scenarios = Vec::new();
    for program in &programs {
        for name in program.0.scenarios()? {
            if scenarios.iter().all(|(known, _)| *known != name) {
                scenarios.push((name, program));
            }
        }
    }
    let next = AtomicUsize::new(0);
    // Most of the commands use one processor only.
    let work = || -> TaskResult {
        while let Some((scenario, (usual, others))) = scenarios.get(next.fetch_add(1, Ordering::Relaxed)) {
            compare(scenario, args.seeds, usual, others)?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        let other = scope.spawn(work);
        work().and(other.join().expect("a comparison does not panic"))
    })
}

fn compare(scenario: &str, seeds: u64, usual: &Binary, others: &[(&str, Binary)]) -> TaskResult {
    let mut bytes = 0;
    for seed in 0..seeds {
        let expected = usual.trace(scenario, seed, |_| ())?;
        bytes += expected.len();
        let same = |how: &str, found: &[u8]| same(scenario, seed, how, &expected, found);
        same("run again", &usual.trace(scenario, seed, |_| ())?)?;
        same("in another environment and directory", &usual.trace(scenario, seed, elsewhere)?)?;
        for (how, binary) in others {
            same(how, &binary.trace(scenario, seed, |_| ())?)?;
        }
    }
    jobs(usual, scenario)?;
    let ways = 2 + others.len();
    println!("{scenario:20} {seeds} seeds, {bytes} bytes of trace, the same in {ways} ways; jobs 1 = jobs 8");
    Ok(())
}

/// Changes the environment of a command. None of this may affect a trace.
pub(crate) fn elsewhere(command: &mut Command) {
    command.current_dir(std::env::temp_dir());
    for name in ["HOME", "USER", "LANG", "TERM", "PWD"] {
        command.env_remove(name);
    }
    command.env("TZ", "Asia/Kathmandu").env("LC_ALL", "tr_TR.UTF-8").env("RUST_BACKTRACE", "full");
    command.env("COLUMNS", "37").env("SEEDFAST_UNRELATED", "x".repeat(4096));
}

fn same(scenario: &str, seed: u64, how: &str, expected: &[u8], found: &[u8]) -> TaskResult {
    if expected == found {
        return Ok(());
    }
    let at = expected.iter().zip(found).take_while(|(a, b)| a == b).count();
    failed(format!(
        "{scenario} seed {seed} differs {how}: at byte {at} of {} and {}; `seedfast replay {scenario} {seed} --check` \
         names the event",
        expected.len(),
        found.len()
    ))
}

/// Checks that one worker and eight workers give the same summary, on any number of cores.
fn jobs(binary: &Binary, scenario: &str) -> TaskResult {
    let summary =
        |jobs: &str| binary.run(&[scenario, "--seeds", "0..16", "--keep-going", "--jobs", jobs]).map(strip);
    let (one, eight) = (summary("1")?, summary("8")?);
    if one != eight {
        return failed(format!("{scenario}: seeds 0..16 with --jobs 1 and --jobs 8 differ:\n{one}\n{eight}"));
    }
    Ok(())
}

fn strip(summary: Value) -> Value {
    match summary {
        Value::Object(fields) => {
            let kept = fields.into_iter().filter(|(name, _)| !MAY_DIFFER.contains(&name.as_str()));
            Value::Object(kept.map(|(name, value)| (name, strip(value))).collect())
        }
        Value::Array(items) => Value::Array(items.into_iter().map(strip).collect()),
        other => other,
    }
}

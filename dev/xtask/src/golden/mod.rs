//! Golden hashes: XXH3-128 of the traces of 100 seeds over all scenarios, so that no commit changes them unnoticed.
//!
//! The hashes of the toy protocol pin the simulator and its interface to processes, so they never change. Those of
//! Paxos and its components, of the example Raft and of the [`programs`] may change in a commit that gives the reason.

mod programs;

use crate::campaign::{Binary, Flavour, SimulatorProgram, build, build_program};
use crate::{TaskResult, failed, lines, shell};
use std::path::{Path, PathBuf};
use twox_hash::XxHash3_128;

/// The files in `dev/xtask/golden/`, without their extension.
const FILES: [&str; 5] = ["toy", "paxos", "components", "raft", "programs"];
/// Total number of seeds of the built-in scenarios that are not toys.
const SEEDS: usize = 100;
/// Number of seeds of each scenario of a single component.
const COMPONENT_SEEDS: usize = 4;
/// Number of seeds of each toy scenario.
const TOY_SEEDS: usize = 20;

#[derive(clap::Args)]
pub(crate) struct GoldenArgs {
    /// The files of hashes to compare or write [default: all]
    #[arg(value_name = "NAME", value_parser = FILES)]
    files: Vec<String>,
    /// Write the hashes instead
    #[arg(long)]
    bless: bool,
    /// Use this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Use this `seedfast-components` instead of building one
    #[arg(long, value_name = "FILE")]
    components: Option<PathBuf>,
    /// Use this build of `examples/raft/examples/golden.rs` instead of building one
    #[arg(long, value_name = "FILE")]
    raft: Option<PathBuf>,
    /// Compile the pinned program again, after a change of its sources (needs a C compiler)
    #[arg(long, requires = "bless")]
    compile: bool,
}

/// Compares with the files in `dev/xtask/golden/`, or writes them.
pub(crate) fn run(args: &GoldenArgs) -> TaskResult {
    if args.compile {
        programs::compile()?;
    }
    let binary = args.binary.as_deref().map_or_else(|| build(Flavour::DEBUG), |path| Ok(Binary::at(path)))?;
    let (toys, others): (Vec<_>, Vec<_>) =
        binary.scenarios()?.into_iter().partition(|name| name.starts_with("toy"));
    let (mut wrong, mut total) = (0, 0);
    for name in
        FILES.into_iter().filter(|name| args.files.is_empty() || args.files.iter().any(|own| own == name))
    {
        let (top, table) = match name {
            "toy" => (TOY_TOP, table(&binary, &toys, TOY_SEEDS)?),
            "paxos" => (PAXOS_TOP, table(&binary, &others, SEEDS.div_ceil(others.len().max(1)))?),
            "components" => (PAXOS_TOP, components_table(args.components.as_deref(), &binary)?),
            "raft" => (RAFT_TOP, raft_table(args.raft.clone())?),
            _ => (PROGRAMS_TOP, programs::table(&binary)?),
        };
        if args.bless {
            if name == "toy" {
                check_toy_is_kept(&table)?;
            }
            shell::write(&file(name), text(top, &table))?;
            println!("wrote {}", shell::name(&file(name)));
        }
        wrong += compare(name, &table)?;
        total += table.len();
    }
    if wrong > 0 {
        return failed(format!(
            "{wrong} golden hashes differ; if that is intended, run `cargo xtask golden --bless` \
             and give the reason in the commit message"
        ));
    }
    if !args.bless {
        println!("{total} golden hashes are unchanged");
    }
    Ok(())
}

const TOY_TOP: &str = "\
# XXH3-128 of the traces of the toy protocol: scenario, seed, hash. These never change: they pin the simulated world
# and the boundary themselves.
";
const PAXOS_TOP: &str = "\
# XXH3-128 of the traces: scenario, seed, hash. Written by `cargo xtask golden --bless`, in a commit that gives the reason.
";
const RAFT_TOP: &str = "\
# The example Raft: the first scenario and seed that have a kind of seed or a setting, that kind or setting, and the hash.
# Written by `cargo xtask golden --bless`, in a commit that gives the reason.
";
const PROGRAMS_TOP: &str = "\
# The traces of the cluster files in programs/: a file, its parameter, and a seed with its XXH3-128 or a range of seeds with
# their `trace_hash_sum`. Written by `cargo xtask golden --bless`, in a commit that gives the reason.
";

/// Lines of the form `scenario seed hash`.
type HashLines = Vec<String>;

fn table(binary: &Binary, scenarios: &[String], each: usize) -> TaskResult<HashLines> {
    let mut table = HashLines::new();
    for scenario in scenarios {
        for seed in 0..each as u64 {
            let trace = binary.trace(scenario, seed, |_| ())?;
            table.push(format!("{} {seed} {:032x}", scenario, XxHash3_128::oneshot(&trace)));
        }
    }
    Ok(table)
}

/// Returns the hashes of the scenarios that `seedfast-components` has beyond those of `seedfast`.
fn components_table(program: Option<&Path>, seedfast: &Binary) -> TaskResult<HashLines> {
    let program = match program {
        Some(path) => Binary::at(path),
        None => build_program(SimulatorProgram::COMPONENTS, Flavour::DEBUG)?,
    };
    let built_in = seedfast.scenarios()?;
    let mut scenarios = program.scenarios()?;
    scenarios.retain(|name| !built_in.contains(name));
    table(&program, &scenarios, COMPONENT_SEEDS)
}

/// The program finds its seeds itself, so a new kind of seed needs no change here.
fn raft_table(program: Option<PathBuf>) -> TaskResult<HashLines> {
    let program = match program {
        Some(program) => program,
        None => {
            // With the features of the tests, whose build has this program.
            shell::run(shell::cargo().args(["build", "--quiet", "--workspace", "--example", "golden"]))?;
            shell::target().join("debug/examples/golden")
        }
    };
    Ok(shell::text(&mut shell::command(program))?.lines().map(str::to_owned).collect())
}

fn file(name: &str) -> PathBuf {
    shell::root().join("dev/xtask/golden").join(name).with_extension("txt")
}

fn text(top: &str, table: &HashLines) -> String {
    table.iter().fold(top.to_owned(), |text, line| text + line + "\n")
}

/// Fails if a hash of the toy scenarios would change. New ones may be added.
fn check_toy_is_kept(table: &HashLines) -> TaskResult {
    let path = file("toy");
    if path.exists() {
        let old = shell::read(&path)?;
        if let Some(lost) = lines::meaningful(&old).find(|line| !table.iter().any(|new| new == line)) {
            return failed(format!(
                "the toy's hashes never change, and `{lost}` would; if the trace format itself must change, delete {} \
                 in a separate commit that gives the reason",
                shell::name(&path)
            ));
        }
    }
    Ok(())
}

/// Prints the differences and returns the number of lines that differ.
fn compare(name: &str, table: &HashLines) -> TaskResult<usize> {
    let golden = shell::read(&file(name))?;
    let golden: Vec<&str> = lines::meaningful(&golden).collect();
    let missing = golden.iter().filter(|line| !table.iter().any(|new| new == *line));
    let added = table.iter().filter(|line| !golden.contains(&line.as_str()));
    let mut wrong = 0;
    for line in missing {
        println!("- {line}");
        wrong += 1;
    }
    for line in added {
        println!("+ {line}");
        // A pair that changed was counted above; a new seed has no counterpart.
        let key = line.rsplit_once(' ').map_or("", |(key, _)| key);
        wrong +=
            usize::from(!golden.iter().any(|old| old.rsplit_once(' ').is_some_and(|(old, _)| old == key)));
    }
    Ok(wrong)
}

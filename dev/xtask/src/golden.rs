//! Golden hashes: XXH3-128 of the traces of 100 seeds over all scenarios, so that no commit changes them unnoticed.
//!
//! The hashes of the toy protocol pin the simulator and its interface to processes, so they never change. Those of
//! Paxos may change in a commit that gives the reason.

use crate::campaign::{Binary, Flavour, build};
use crate::{TaskResult, failed, lines, shell};
use std::path::PathBuf;
use twox_hash::XxHash3_128;

/// Total number of seeds of the scenarios that are not toys.
const SEEDS: usize = 100;
/// Number of seeds of each toy scenario.
const TOY_SEEDS: usize = 20;

#[derive(clap::Args)]
pub(crate) struct GoldenArgs {
    /// Write the hashes instead
    #[arg(long)]
    bless: bool,
}

/// Compares with the files in `dev/xtask/golden/`, or writes them.
pub(crate) fn run(args: &GoldenArgs) -> TaskResult {
    let binary = build(Flavour::DEBUG)?;
    let (toys, others): (Vec<_>, Vec<_>) =
        binary.scenarios()?.into_iter().partition(|name| name.starts_with("toy"));
    let each = SEEDS.div_ceil(others.len().max(1));
    let toy = table(&binary, &toys, TOY_SEEDS)?;
    let paxos = table(&binary, &others, each)?;
    if args.bless {
        bless_toy(&toy)?;
        shell::write(&file("paxos"), text(PAXOS_TOP, &paxos))?;
        println!("wrote {} and {}", shell::name(&file("toy")), shell::name(&file("paxos")));
        return Ok(());
    }
    let wrong = compare("toy", &toy)? + compare("paxos", &paxos)?;
    if wrong > 0 {
        return failed(format!(
            "{wrong} golden hashes differ; if that is intended, run `cargo xtask golden --bless` \
             and give the reason in the commit message"
        ));
    }
    println!("{} golden hashes are unchanged", toy.len() + paxos.len());
    Ok(())
}

const TOY_TOP: &str = "\
# XXH3-128 of the traces of the toy protocol: scenario, seed, hash. These never change: they pin the simulated world
# and the boundary themselves.
";
const PAXOS_TOP: &str = "\
# XXH3-128 of the traces: scenario, seed, hash. Written by `cargo xtask golden --bless`, in a commit that gives the reason.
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

fn file(name: &str) -> PathBuf {
    shell::root().join("dev/xtask/golden").join(name).with_extension("txt")
}

fn text(top: &str, table: &HashLines) -> String {
    table.iter().fold(top.to_owned(), |text, line| text + line + "\n")
}

/// Writes the hashes of the toy scenarios. New ones may be added, but none may change.
fn bless_toy(table: &HashLines) -> TaskResult {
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
    shell::write(&path, text(TOY_TOP, table))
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

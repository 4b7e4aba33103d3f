//! Explores the small scope of the replica, and compares the numbers of its schedules with the pinned ones.
//!
//! `seedfast explore steady -k 2` covers three replicas from their first election on, with one client that opens a
//! session, appends, reads and appends. Heartbeats are 42 ms apart, and election timeouts are 100 to 200 ms. It injects
//! deviations for at most 450 ms, without `tear`. An early timer is a jump of the clock, so a lock that is held across
//! it may end early. `cargo xtask explore` checks the pinned counts (`dev/xtask/explored.txt`), and takes `--bound 3`.

use crate::campaign::{Flavour, build};
use crate::{TaskResult, failed, shell};
use serde_json::Value;
use std::process::Stdio;

/// One line for each number of deviations: that number, the schedules, and those that are skipped.
const PINNED: &str = "dev/xtask/explored.txt";

#[derive(clap::Args)]
pub(crate) struct ExplorationArgs {
    /// Maximum number of deviations; the counts are compared as far as they are pinned
    #[arg(long, value_name = "K", default_value_t = 2)]
    bound: u8,
    /// Pins the counts of this build, after an intended change of the protocol
    #[arg(long)]
    bless: bool,
}

pub(crate) fn run(args: &ExplorationArgs) -> TaskResult {
    let mut command = build(Flavour::USUAL)?.command();
    command.args([
        "explore",
        "steady",
        "--json",
        "--rerun",
        "1",
        "--bound",
        &args.bound.to_string(),
        "--out",
    ]);
    command.arg(shell::target().join("xtask/explored")).stderr(Stdio::inherit());
    let summary: Value = serde_json::from_str(&shell::text(&mut command)?)
        .or_else(|error| failed(format!("`seedfast explore --json` prints no JSON: {error}")))?;
    if summary["exploration"]["exhausted_bound"] != args.bound {
        return failed(format!("not every schedule was run: {}", summary["exploration"]));
    }
    let levels = summary["exploration"]["levels"].as_array().into_iter().flatten().enumerate();
    let counts: String = levels
        .map(|(k, level)| format!("k={k} schedules={} skipped={}\n", level["schedules"], level["skipped"]))
        .collect();
    print!("{counts}");
    let path = shell::root().join(PINNED);
    if args.bless {
        return shell::write(&path, &counts);
    }
    match shell::read(&path)?.lines().zip(counts.lines()).find(|(pinned, found)| pinned != found) {
        None => Ok(()),
        Some((pinned, found)) => failed(format!(
            "{PINNED} has `{pinned}`, this build `{found}`; if that is intended, run `cargo xtask explore --bless`"
        )),
    }
}

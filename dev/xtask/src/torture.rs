//! `cargo xtask torture`: builds the server, and passes it and the options to `seedfast-torture` (`dev/torture/src/lib.rs`).

use crate::campaign::{self, Flavour};
use crate::{TaskResult, cannot, positive, shell, task};
use clap::value_parser;
use seedfast_torture::{Extent, TortureSettings};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Maximum length of a value in bytes: a command has at most 256 KiB, including its key.
const LONGEST_VALUE: u64 = 255 << 10;

// Selects the server that a task runs. A doc comment here would replace the task's own description.
#[derive(clap::Args)]
pub(crate) struct ServerBinaryArgs {
    /// Run this server instead of building one
    #[arg(long, value_name = "FILE")]
    pub(crate) binary: Option<PathBuf>,
    /// Build the server with the release profile, without contracts
    #[arg(long)]
    release: bool,
}

#[derive(clap::Args)]
pub(crate) struct TortureArgs {
    #[command(flatten)]
    server: ServerBinaryArgs,
    #[command(flatten)]
    mode: TortureModeArgs,
    #[command(flatten)]
    cluster: TortureClusterArgs,
    /// How long to run, as in 90s, 5m or 1h
    #[arg(long = "for", value_name = "TIME", default_value = "60s", value_parser = duration)]
    time: Duration,
    /// Run this many rounds of faults instead
    #[arg(long, value_name = "N", conflicts_with = "time", value_parser = positive())]
    rounds: Option<u64>,
    /// Seed of the faults
    #[arg(long, value_name = "S", default_value_t = 1)]
    seed: u64,
    /// Directory of the run [default: below target/torture/]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Keep the files of a run that held
    #[arg(long)]
    keep: bool,
    /// Record the replicas, and replay their recordings
    #[arg(long)]
    replay: bool,
    /// Replay with this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    replayer: Option<PathBuf>,
}

// What runs instead of random faults.
#[derive(clap::Args)]
struct TortureModeArgs {
    /// Check that violations would be detected
    #[arg(long)]
    self_test: bool,
    /// Kill the leader this many times, and measure each failover
    #[arg(long, value_name = "KILLS", value_parser = positive())]
    failover: Option<u64>,
    /// With --failover: time between the kill of the leader and the restart of all other replicas
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 0)]
    restart_after: u64,
    /// With --failover: ask the leader to hand over instead of killing it
    #[arg(long)]
    planned: bool,
    /// Replace this many members, at most 58: each needs a new id
    #[arg(long, value_name = "REPLACEMENTS", value_parser = value_parser!(u8).range(1..=58))]
    members: Option<u8>,
}

// The replicas and their load.
#[derive(clap::Args)]
struct TortureClusterArgs {
    /// Number of replicas, 3 to 5
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u8).range(3..=5))]
    nodes: u8,
    /// Number of clients, 2 to 200: each is a thread
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = value_parser!(u8).range(2..=200))]
    clients: u8,
    /// With --failover or --members: length of a value
    #[arg(long, value_name = "B", default_value_t = 100, value_parser = value_parser!(u64).range(16..=LONGEST_VALUE))]
    value_bytes: u64,
    /// Another build of the server, for a cluster of mixed versions
    #[arg(long, value_name = "FILE")]
    other_binary: Option<PathBuf>,
    /// Serve reads under leases
    #[arg(long)]
    leases: bool,
    /// With --members: number of Paxos groups
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = positive())]
    groups: u64,
}

/// Runs the torture test, or its self-test.
pub(crate) fn run(args: &TortureArgs) -> TaskResult {
    let mut settings = settings(args)?;
    let binary = server_binary(&args.server, &settings.out)?;
    if args.replay && settings.replayer.is_none() {
        let flavour = if args.server.release { Flavour::USUAL } else { Flavour::DEBUG };
        settings.replayer = Some(campaign::build(flavour)?.path);
    }
    if let Some(kills) = args.mode.failover {
        return seedfast_torture::failover(&settings, &binary, kills);
    }
    if let Some(replacements) = args.mode.members {
        settings.nodes = 5;
        return seedfast_torture::members(&settings, &binary, replacements);
    }
    if args.mode.self_test {
        return seedfast_torture::self_test(&settings, &binary, None);
    }
    seedfast_torture::store(&settings, &binary)
}

/// Runs a short torture for CI, and the self-test, which shows that violations would have been detected.
pub(crate) fn short() -> TaskResult {
    task("torture --for 15s --replay").and_then(|()| task("torture --self-test"))
}

/// Returns the path of the server's binary: the given one, or one that is built, with contracts unless it is for
/// release.
pub(crate) fn server_binary(args: &ServerBinaryArgs, out: &Path) -> TaskResult<PathBuf> {
    if let Some(binary) = args.binary.as_ref().map(|path| shell::root().join(path)) {
        eprintln!("using the server {}", shell::name(&binary));
        return match binary.is_file() {
            true => Ok(binary),
            false => cannot(format!("{} does not exist", shell::name(&binary))),
        };
    }
    let release = args.release;
    let profile = if release { "release" } else { "debug" };
    match release {
        true => {
            let build = ["build", "--quiet", "--locked", "-p", "seedfast-server", "--bin", "seedfast-kv"];
            shell::run(shell::cargo().args(build).arg("--release"))?;
        }
        // With contracts, because crates of the workspace enable them for their tests.
        false => shell::build_tests()?,
    }
    let name = format!("seedfast-kv{}", std::env::consts::EXE_SUFFIX);
    // Use a copy, because another build could overwrite the binary while it runs.
    let (from, to) = (shell::target().join(profile).join(&name), out.join(&name));
    shell::copy(&from, &to)?;
    eprintln!(
        "built the server with the {profile} profile, contracts {}",
        if release { "off" } else { "on" }
    );
    Ok(to)
}

/// Reads the settings from the command line.
fn settings(args: &TortureArgs) -> TaskResult<TortureSettings> {
    let TortureArgs { mode, cluster, seed, .. } = args;
    if cluster.groups > 1 && (mode.members.is_none() || cluster.other_binary.is_some()) {
        return cannot("--groups needs --members, and no --other-binary");
    }
    let in_root = |path: &Option<PathBuf>| path.as_ref().map(|path| shell::root().join(path));
    let usual_out = || shell::target().join("torture").join(format!("{seed}-{}", std::process::id()));
    Ok(TortureSettings {
        nodes: cluster.nodes.into(),
        extent: args.rounds.map_or(Extent::For(args.time), Extent::Rounds),
        seed: *seed,
        clients: cluster.clients.into(),
        out: in_root(&args.out).unwrap_or_else(usual_out),
        replayer: in_root(&args.replayer),
        disks: true,
        keep: args.keep,
        other_binary: in_root(&cluster.other_binary),
        groups: cluster.groups,
        leases: cluster.leases,
        planned: mode.planned,
        value_bytes: cluster.value_bytes as usize,
        restart_after: Duration::from_millis(mode.restart_after),
    })
}

/// Parses `90`, `90s`, `5m`, `1h` or `250ms`.
fn duration(text: &str) -> Result<Duration, &'static str> {
    let time = text.parse().map(Duration::from_secs).or_else(|_| humantime::parse_duration(text));
    time.ok().filter(|time| !time.is_zero()).ok_or("give a time as in 90s, 5m or 1h")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read() {
        for (text, millis) in [("90", 90_000), ("90s", 90_000), ("5m", 300_000), ("250ms", 250)] {
            assert_eq!(duration(text).ok(), Some(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "0", "s", "-3s", "3x", "99999999999999999999s"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}

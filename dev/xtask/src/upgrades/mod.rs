//! `cargo xtask upgrades`: builds the server of the last release from git, and simulates its upgrade to this tree's.
//!
//! Three replicas are upgraded under faults. A client checks the commands of every version, and no replica may raise an
//! alarm.

mod client;

use crate::campaign::{Binary, Flavour, build};
use crate::last_release::{COMMIT, VERSION};
use crate::{TaskResult, cannot, failed, shell};
use seedfast_core::paxos::NEWEST_VERSION;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::{env, fs};

const SERVER: &str = "seedfast-kv";
const BUILD: [&str; 7] = ["build", "--quiet", "--locked", "-p", "seedfast-server", "--bin", SERVER];

#[derive(clap::Args)]
pub(crate) struct UpgradesArgs {
    /// Seeds of the upgrade, from a random base
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = crate::positive())]
    seeds: u64,
    /// Keep the old server as DIR/RELEASE/seedfast-kv, and build it only if it is missing [default: target/releases]
    #[arg(long, value_name = "DIR")]
    releases: Option<PathBuf>,
    /// Upgrade to this `seedfast-kv` instead of building one
    #[arg(long, value_name = "FILE")]
    server: Option<PathBuf>,
    /// Use this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Run as the client inside the simulation, and upgrade the group to this version
    #[arg(long, hide = true)]
    client: Option<u8>,
}

pub(crate) fn run(args: &UpgradesArgs) -> TaskResult {
    if let Some(newest) = args.client {
        return client::run(newest);
    }
    let directory =
        shell::root().join(args.releases.clone().unwrap_or_else(|| shell::target().join("releases")));
    let released = released_server(&directory)?;
    let current = match &args.server {
        Some(path) => shell::root().join(path),
        None => {
            shell::run(shell::cargo().args(BUILD)).map(|()| shell::target().join("debug").join(SERVER))?
        }
    };
    let binary = args.binary.clone().map_or_else(|| build(Flavour::USUAL), |path| Ok(Binary { path }))?;
    let first = RandomState::new().hash_one(()) >> 24;
    let seeds = format!("{first}..{}", first.saturating_add(args.seeds));
    simulate(&binary, &cluster_file(&released, &current)?, &seeds)
}

/// Returns the server of the last release in `directory`, and builds it if it is missing.
fn released_server(directory: &Path) -> TaskResult<PathBuf> {
    let server = directory.join(VERSION).join(SERVER);
    if server.exists() {
        return Ok(server);
    }
    let work = shell::target().join("xtask/releases");
    let (source, archive, target) = (work.join("source"), work.join("source.tar"), work.join("target"));
    let _ = fs::remove_dir_all(&source);
    shell::text(shell::command("mkdir").arg("-p").arg(&source))?;
    shell::text(shell::command("git").args(["archive", COMMIT, "--output"]).arg(&archive)).or_else(|_| {
        cannot(format!(
            "this clone lacks the commit {COMMIT} of release {VERSION}: run `git fetch --unshallow`"
        ))
    })?;
    // With the time of their commit, cargo would take the files for those that it built last.
    shell::text(shell::command("tar").args(["--touch", "-xf"]).arg(&archive).current_dir(&source))?;
    let mut cargo = shell::cargo();
    cargo.current_dir(&source).env("CARGO_TARGET_DIR", &target).env("CARGO_INCREMENTAL", "0").args(BUILD);
    let unoptimised = ["opt-level=0", "debug=false", "package.'*'.opt-level=0"];
    shell::run(cargo.args(unoptimised.map(|setting| format!("--config=profile.dev.{setting}"))))?;
    shell::copy(&target.join("debug").join(SERVER), &server).map(|()| server)
}

/// Puts the cluster file of the upgrade beside its programs, and returns its path.
fn cluster_file(old: &Path, new: &Path) -> TaskResult<String> {
    let directory = shell::target().join("xtask/upgrades");
    let own = env::current_exe().or_else(|why| cannot(format!("this program cannot be found: {why}")))?;
    for (from, to) in [(old, "old"), (new, "new"), (&own, "xtask")] {
        shell::copy(from, &directory.join("builds").join(to))?;
    }
    let file = directory.join("cluster.toml");
    shell::copy(&shell::root().join("dev/xtask/src/upgrades/cluster.toml"), &file)
        .map(|()| shell::name(&file))
}

/// Runs a campaign until its first failure.
fn simulate(binary: &Binary, file: &str, seeds: &str) -> TaskResult {
    let setting = format!("newest={NEWEST_VERSION}");
    eprintln!("$ seedfast run {file} --set {setting} --seeds {seeds}");
    let summary = binary.run(&[file, "--set", &setting, "--seeds", seeds])?;
    let kinds = summary["signatures"].as_array().into_iter().flatten();
    let broken: BTreeSet<&str> = kinds.filter_map(|kind| kind["invariant"].as_str()).collect();
    if !summary["stuck"].is_null() {
        return failed("a seed of that campaign did not end");
    }
    if !broken.is_empty() {
        return failed(format!("that campaign broke {broken:?}"));
    }
    println!("all hold");
    Ok(())
}

//! `cargo xtask upgrades`: builds the server of each release from git, and simulates its upgrade to this tree's.
//!
//! Three replicas are upgraded under faults. A client checks the commands of every version, and no replica may raise an
//! alarm. As a control, the upgrade from 0.1.1 to 0.1.2 has to fail.

mod ambiguous;
mod client;

use crate::campaign::{Binary, Flavour, build};
use crate::interface::RELEASES;
use crate::{TaskResult, cannot, failed, shell};
use seedfast_core::paxos::NEWEST_VERSION;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::{env, fs};

const SERVER: &str = "seedfast-kv";
const BUILD: [&str; 7] = ["build", "--quiet", "--locked", "-p", "seedfast-server", "--bin", SERVER];
/// The judge that an upgrade to release 0.1.2 breaks.
const MEANING: &str = "commands keep their meaning";
/// The newest version of groups in that release.
const CONTROL_VERSION: u8 = 3;

#[derive(clap::Args)]
pub(crate) struct UpgradesArgs {
    /// Seeds of each upgrade, from a random base
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = crate::positive())]
    seeds: u64,
    /// Keep the servers as DIR/RELEASE/seedfast-kv, and build only those that are missing [default: target/releases]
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
    let servers = RELEASES.iter().map(|release| released_server(&directory, release.version, release.commit));
    let servers = servers.collect::<TaskResult<Vec<_>>>()?;
    let current = match &args.server {
        Some(path) => shell::root().join(path),
        None => {
            shell::run(shell::cargo().args(BUILD)).map(|()| shell::target().join("debug").join(SERVER))?
        }
    };
    let binary = args.binary.clone().map_or_else(|| build(Flavour::USUAL), |path| Ok(Binary { path }))?;

    // The control shows that the client and the judge can find the defect. It ends with the first seed that does.
    let control = cluster_file("0.1.1-to-0.1.2", &servers[1], &servers[2])?;
    simulate(&binary, &control, CONTROL_VERSION, "0..100", Some(MEANING))?;
    let first = RandomState::new().hash_one(()) >> 24;
    let seeds = format!("{first}..{}", first.saturating_add(args.seeds));
    for (release, server) in RELEASES.iter().zip(&servers) {
        simulate(&binary, &cluster_file(release.version, server, &current)?, NEWEST_VERSION, &seeds, None)?;
    }
    ambiguous::check(&servers[1], &servers[2], &current)
        .or_else(|why| failed(format!("the upgrade from 0.1.1 through 0.1.2 on loopback: {why}")))?;
    println!("a log that 0.1.1 and 0.1.2 read differently stops this build, and a snapshot lets it start");
    Ok(())
}

/// Returns the server of a release in `directory`, and builds it if it is missing.
fn released_server(directory: &Path, name: &str, commit: &str) -> TaskResult<PathBuf> {
    let server = directory.join(name).join(SERVER);
    if server.exists() {
        return Ok(server);
    }
    // With the same paths for all releases, their common dependencies are built once.
    let work = shell::target().join("xtask/releases");
    let (source, archive, target) = (work.join("source"), work.join("source.tar"), work.join("target"));
    let _ = fs::remove_dir_all(&source);
    shell::text(shell::command("mkdir").arg("-p").arg(&source))?;
    shell::text(shell::command("git").args(["archive", commit, "--output"]).arg(&archive)).or_else(|_| {
        cannot(format!("this clone lacks the commit {commit} of release {name}: run `git fetch --unshallow`"))
    })?;
    // With the time of their commit, cargo would take the files for those that it built last.
    shell::text(shell::command("tar").args(["--touch", "-xf"]).arg(&archive).current_dir(&source))?;
    let mut cargo = shell::cargo();
    cargo.current_dir(&source).env("CARGO_TARGET_DIR", &target).env("CARGO_INCREMENTAL", "0").args(BUILD);
    let unoptimised = ["opt-level=0", "debug=false", "package.'*'.opt-level=0"];
    shell::run(cargo.args(unoptimised.map(|setting| format!("--config=profile.dev.{setting}"))))?;
    shell::copy(&target.join("debug").join(SERVER), &server).map(|()| server)
}

/// Puts the cluster file of one upgrade beside its programs, and returns its path.
fn cluster_file(name: &str, old: &Path, new: &Path) -> TaskResult<String> {
    let directory = shell::target().join("xtask/upgrades").join(name);
    let own = env::current_exe().or_else(|why| cannot(format!("this program cannot be found: {why}")))?;
    for (from, to) in [(old, "old"), (new, "new"), (&own, "xtask")] {
        shell::copy(from, &directory.join("builds").join(to))?;
    }
    let file = directory.join("cluster.toml");
    shell::copy(&shell::root().join("dev/xtask/src/upgrades/cluster.toml"), &file)
        .map(|()| shell::name(&file))
}

/// Runs a campaign until its first failure, and checks which judge that `breaks`.
fn simulate(binary: &Binary, file: &str, newest: u8, seeds: &str, breaks: Option<&str>) -> TaskResult {
    let setting = format!("newest={newest}");
    eprintln!("$ seedfast run {file} --set {setting} --seeds {seeds}");
    let summary = binary.run(&[file, "--set", &setting, "--seeds", seeds])?;
    let kinds = summary["signatures"].as_array().into_iter().flatten();
    let broken: BTreeSet<&str> = kinds.filter_map(|kind| kind["invariant"].as_str()).collect();
    let expected = BTreeSet::from_iter(breaks);
    if !summary["stuck"].is_null() {
        return failed("a seed of that campaign did not end");
    }
    if broken != expected {
        return failed(format!("that campaign broke {broken:?}, and should break {expected:?}"));
    }
    println!("{}", breaks.map_or("all hold".into(), |name| format!("`{name}` breaks, as it should")));
    Ok(())
}

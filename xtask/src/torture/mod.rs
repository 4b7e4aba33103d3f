//! `cargo xtask torture`: real processes are killed, stopped, disconnected and deprived of disk space while clients
//! record their requests and responses; the simulator's own checker judges the history. See docs/torture.md.
//!
//! - [`settings`]: the command's options; [`plan`]: the rounds that follow from a seed
//! - [`cluster`]: the processes; [`link`]: the proxies between them; [`disk`]: their disks, which can hang, be slow or
//!   full
//! - [`crowd`]: clients that exhaust resources; [`writer`]: clients that write large values without a pause
//! - [`client`]: the operations, sent through [`native`] or [`resp`]; [`ledger`]: the history
//! - [`nemesis`]: injects the faults of the plan; [`watch`]: observes which replica leads
//! - [`judge`]: checks the history; [`mod@run`]: one run of all this; [`trial`]: the self-test
//! - [`failover`]: measures how long writes are unavailable when the leader is killed
//! - [`members`]: grows, shrinks and repairs a cluster under load

mod client;
mod cluster;
mod crowd;
mod disk;
mod failover;
mod judge;
mod ledger;
mod link;
mod members;
mod native;
mod nemesis;
mod plan;
mod resp;
mod run;
mod settings;
mod trial;
mod watch;
mod writer;

use crate::campaign::{self, Flavour};
use crate::options::Options;
use crate::{TaskError, TaskResult, failed, shell};
use settings::{FLAGS, TortureSettings};
use std::path::PathBuf;

/// Runs the torture test, or its self-test.
pub(crate) fn run(options: &Options) -> TaskResult {
    options.only(&FLAGS)?;
    let mut settings = TortureSettings::read(options)?;
    let binary = binary(&settings)?;
    if settings.replay && settings.replayer.is_none() {
        settings.replayer = Some(campaign::build(Flavour::USUAL)?.path().into());
    }
    if let Some(kills) = settings.failover {
        return failover::run(&settings, &binary, kills);
    }
    if options.has("members") {
        let replacements @ ..=58 = options.number("members", 1)? else {
            return crate::cannot("--members takes 1 to 58: each replacement needs a new id");
        };
        settings.nodes = 5;
        return members::run(&settings, &binary, replacements as u8);
    }
    if options.has("self-test") {
        return trial::run(&settings, &binary);
    }
    let report = run::run(&settings, &binary, run::Mode::Usual)?;
    print!("{report}");
    match report.findings.first() {
        None => Ok(()),
        Some(first) => failed(format!(
            "{first} (seed {}; history, logs and recordings are in {})",
            settings.seed,
            shell::name(&settings.out)
        )),
    }
}

/// Runs a short torture for CI, and the self-test, which shows that violations would have been detected.
pub(crate) fn short() -> TaskResult {
    let chosen = |words: &str| Options::parse(words.split(' ').map(str::to_owned));
    run(&chosen("--for 15s --replay")?)?;
    run(&chosen("--self-test")?)
}

/// Returns the path of the server's binary: the given one, or one that is built, with contracts unless it is for
/// release.
fn binary(settings: &TortureSettings) -> TaskResult<PathBuf> {
    if let Some(binary) = &settings.binary {
        eprintln!("using the server {}", shell::name(binary));
        return match binary.is_file() {
            true => Ok(binary.clone()),
            false => Err(TaskError::Cannot(format!("{} does not exist", shell::name(binary)))),
        };
    }
    let profile = if settings.release { "release" } else { "debug" };
    match settings.release {
        true => {
            let build = ["build", "--quiet", "--locked", "-p", "seedfast-server", "--bin", "seedfast-kv"];
            shell::run(shell::cargo().args(build).arg("--release"))?;
        }
        // With contracts, because crates of the workspace enable them for their tests.
        false => shell::build_tests()?,
    }
    let name = format!("seedfast-kv{}", std::env::consts::EXE_SUFFIX);
    // Use a copy, because another build could overwrite the binary while it runs.
    let (from, to) = (shell::target().join(profile).join(&name), settings.out.join(&name));
    std::fs::create_dir_all(&settings.out)
        .and_then(|()| std::fs::copy(&from, &to))
        .map_err(|why| TaskError::Cannot(format!("{} cannot be copied: {why}", shell::name(&from))))?;
    eprintln!(
        "built the server with the {profile} profile, contracts {}",
        if settings.release { "off" } else { "on" }
    );
    Ok(to)
}

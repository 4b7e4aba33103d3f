//! Compares the server with etcd: both run as three processes on this machine, on the same disk, with synced writes,
//! and alternately receive the same cheap load.
//!
//! - `kv.put_per_s.N`, `kv.put_p50_us.N`, `etcd...`: N clients, each with one put of 256 bytes at a time and a
//!   connection of its own, and `ratio...`; with `N.shared` the clients share 16 connections, as in programs with many
//!   tasks
//! - `kv.set_per_s`, `kv.get_per_s`: `redis-benchmark -P 64 -c 50`; with `.256` for values of that many bytes
//! - `kv.commit_over_floor`: the median put of one client, over two round trips of sleeping processes and one data sync
//!   of this disk; `kv.busy_over_floor`: the same with replicas and round trips that busy-poll; `..._of_three`: the
//!   same with the second of three concurrent syncs instead of a single one, because here three replicas share one disk
//! - `ratio.busy_to_sleeping_p50_us.1`: the median put of one client with replicas that busy-poll, over that of an etcd
//!   that sleeps
//! - `kv.syscalls_per_command.64`: the system calls of all three replicas together; `kv.cpu_us_per_put.N`: their
//!   processor time
//! - `machine.load`: the load average of the last minute; other programs on the machine affect every figure

use super::clusters::{Etcd, Kv};
use super::figures::Figures;
use crate::{TaskResult, cannot, dist, shell};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Each load's name, number of clients, and number of connections that they use.
const LOADS: [(&str, u64, u64); 5] =
    [("1", 1, 1), ("64", 64, 64), ("64.shared", 64, 16), ("1000", 1000, 1000), ("1000.shared", 1000, 16)];
/// Duration of each measurement in milliseconds.
const MILLIS: &str = "3000";
/// The tests of `redis-benchmark`, and the length of their values in bytes.
const PIPELINED: [(&str, u32); 4] = [("set", 3), ("get", 3), ("set", 256), ("get", 256)];
/// Number of requests of each of its runs.
const REQUESTS: &str = "1000000";

/// The paths of the programs that were built.
pub(super) struct Programs {
    pub(super) server: PathBuf,
    pub(super) raft: PathBuf,
    pub(super) load: PathBuf,
    floor: PathBuf,
}

impl Programs {
    fn build() -> TaskResult<Self> {
        let what = ["--bin", "seedfast-kv", "--example", "load", "--example", "floor"];
        shell::run(dist::cargo("build").args(["-p", "seedfast-server"]).args(what))?;
        Programs::within(&dist::programs())
    }

    /// Returns the paths in the directory of a profile.
    pub(super) fn within(directory: &Path) -> TaskResult<Self> {
        let directory = match directory.canonicalize() {
            Ok(directory) => directory,
            Err(why) => return cannot(format!("--programs {}: {why}", directory.display())),
        };
        Ok(Programs {
            server: directory.join("seedfast-kv"),
            raft: directory.join("raft"),
            load: directory.join("examples/load"),
            floor: directory.join("examples/floor"),
        })
    }
}

/// Measures everything `runs` times.
pub(super) fn measure(runs: u64, built: Option<&Path>, figures: &mut Figures) -> TaskResult {
    let programs = built.map_or_else(Programs::build, Programs::within)?;
    let place = shell::target().join("bench-service");
    let _ = std::fs::remove_dir_all(&place);
    shell::write(&place.join("probe"), "")?;
    let mut kv = Kv::format(&programs, &place)?;
    let mut etcd = Etcd::start(&place)?;
    if etcd.is_none() {
        eprintln!(
            "etcd or etcdctl is missing (Debian: etcd-server, etcd-client), so there is nothing to compare with"
        );
    }
    for round in 1..=runs {
        eprintln!("service {round}/{runs}");
        kv.start(&[])?;
        floor(&programs, &place, figures)?;
        for (name, clients, connections) in LOADS {
            let first = puts(&programs, &kv.leader()?, "resp", clients, connections, &[])?;
            let before = kv.spent()?;
            let second = puts(&programs, &kv.leader()?, "resp", clients, connections, &[])?;
            let spent = kv.spent()?.since(&before);
            for measured in [first, second] {
                put_figures("kv", name, &measured, figures);
            }
            figures.add(&format!("kv.cpu_us_per_put.{name}"), spent.cpu_us / spent.commands);
            figures.add(&format!("kv.syscalls_per_command.{name}"), spent.enters / spent.commands);
            if let Some(etcd) = &mut etcd {
                for _ in 0..2 {
                    let measured = puts(&programs, &etcd.leader()?, "etcd", clients, connections, &[])?;
                    put_figures("etcd", name, &measured, figures);
                }
            }
        }
        for (test, bytes) in PIPELINED {
            let name =
                if bytes == 3 { format!("kv.{test}_per_s") } else { format!("kv.{test}_per_s.{bytes}") };
            figures.add(&name, pipelined(&kv.leader()?, test, bytes)?);
        }
        figures.add("kv.memory_mib", kv.memory_mib());
        kv.stop();
        kv.start(&["--busy-poll"])?;
        let measured = puts(&programs, &kv.leader()?, "resp", 1, 1, &["--busy"])?;
        figures.add("kv.busy_p50_us.1", measured["p50_us"]);
        kv.stop();
        figures.add("machine.load", load());
    }
    drop((kv, etcd));
    let _ = std::fs::remove_dir_all(&place);
    compare(figures);
    Ok(())
}

/// Computes the figures that are derived from medians.
fn compare(figures: &mut Figures) {
    for (load, ..) in LOADS {
        for what in ["put_per_s", "put_p50_us"] {
            let name = |who: &str| format!("{who}.{what}.{load}");
            figures.ratio(&name("ratio"), &name("kv"), &name("etcd"));
        }
    }
    let floor =
        |figures: &Figures, trip: &str, sync: &str| Some(2.0 * figures.median(trip)? + figures.median(sync)?);
    for (name, commit, trip) in [
        ("kv.commit_over_floor", "kv.put_p50_us.1", "floor.round_trip_us"),
        ("kv.busy_over_floor", "kv.busy_p50_us.1", "floor.spin_round_trip_us"),
    ] {
        for (more, sync) in [("", "floor.sync_us"), ("_of_three", "floor.second_of_three_syncs_us")] {
            if let (Some(commit), Some(floor)) = (figures.median(commit), floor(figures, trip, sync)) {
                figures.add(&format!("{name}{more}"), commit / floor);
            }
        }
    }
    figures.ratio("ratio.busy_to_sleeping_p50_us.1", "kv.busy_p50_us.1", "etcd.put_p50_us.1");
}

/// Figures that a program printed.
type PrintedFigures = BTreeMap<String, f64>;

fn put_figures(who: &str, load: &str, measured: &PrintedFigures, figures: &mut Figures) {
    for what in ["per_s", "p50_us", "p99_us"] {
        figures.add(&format!("{who}.put_{what}.{load}"), measured[what]);
    }
    figures.add(&format!("{who}.put_errors.{load}"), measured["errors"]);
}

pub(super) fn puts(
    programs: &Programs,
    to: &str,
    protocol: &str,
    clients: u64,
    connections: u64,
    more: &[&str],
) -> TaskResult<PrintedFigures> {
    let mut load = shell::command(&programs.load);
    load.args(["--to", to, "--protocol", protocol, "--millis", MILLIS]);
    load.args(["--clients", &clients.to_string(), "--connections", &connections.to_string()]).args(more);
    object(&mut load)
}

fn floor(programs: &Programs, place: &Path, figures: &mut Figures) -> TaskResult {
    for (name, value) in object(shell::command(&programs.floor).arg(place.join("probe")))? {
        figures.add(&format!("floor.{name}"), value);
    }
    Ok(())
}

/// Parses the numbers in the one JSON object that a program prints.
fn object(command: &mut Command) -> TaskResult<PrintedFigures> {
    let printed = shell::text(command)?;
    let measured: Map<String, Value> = serde_json::from_str(printed.trim()).unwrap_or_default();
    Ok(measured.into_iter().filter_map(|(name, value)| Some((name, value.as_f64()?))).collect())
}

/// Returns the requests per second of one test of `redis-benchmark`.
fn pipelined(to: &str, test: &str, bytes: u32) -> TaskResult<f64> {
    let port = to.rsplit(':').next().unwrap_or_default();
    let mut benchmark = shell::command("redis-benchmark");
    benchmark.args(["-p", port, "-P", "64", "-c", "50", "-n", REQUESTS, "-t", test, "--csv"]);
    let printed = shell::text(benchmark.args(["-d", &bytes.to_string()]))?;
    let row = printed.lines().rfind(|line| line.to_ascii_lowercase().starts_with(&format!("\"{test}\"")));
    let figure = row.and_then(|row| row.split(',').nth(1)?.trim_matches('"').parse().ok());
    figure
        .map_or_else(|| crate::failed(format!("redis-benchmark -t {test} printed `{}`", printed.trim())), Ok)
}

fn load() -> f64 {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().and_then(|first| first.parse().ok()).unwrap_or(0.0)
}

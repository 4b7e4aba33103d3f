//! `cargo xtask executables`: installs what the cluster files in `examples/executables` need, runs their seeds in two
//! processes, and checks each verdict.

use crate::campaign::{Binary, Flavour, build};
use crate::{TaskError, TaskResult, cannot, ci, failed, shell};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;

const DIRECTORY: &str = "examples/executables";
const LOST: &str = "no acknowledged write is lost";

#[derive(clap::Args)]
pub(crate) struct ExecutablesArgs {
    /// Run only the examples whose path begins with this (redis, etcd/single)
    only: Option<String>,
    /// Seeds of each example, from a random base [default: 1000, and 100 with PostgreSQL]
    #[arg(long, value_name = "N", value_parser = crate::positive())]
    seeds: Option<u64>,
    /// Use this `seedfast` instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<std::path::PathBuf>,
}

/// A cluster file and its verdict.
struct ClusterExample {
    name: &'static str,
    /// The only invariant that breaks, if any does.
    breaks: Option<&'static str>,
    install: fn() -> TaskResult,
}

const EXAMPLES: [ClusterExample; 13] = [
    ClusterExample { name: "redis/always", breaks: None, install: redis },
    ClusterExample { name: "redis/everysec", breaks: Some(LOST), install: redis },
    ClusterExample { name: "redis/set", breaks: Some("set-full"), install: redis },
    ClusterExample { name: "redis/sentinel", breaks: Some(LOST), install: redis },
    ClusterExample { name: "etcd/three", breaks: None, install: etcd },
    ClusterExample { name: "etcd/registers", breaks: None, install: etcd },
    ClusterExample { name: "etcd/single", breaks: None, install: etcd },
    ClusterExample { name: "etcd/single-3.4.16", breaks: Some("linearizable"), install: old_etcd },
    ClusterExample { name: "seedfast-kv/cluster", breaks: None, install: kv },
    ClusterExample { name: "postgres/retry", breaks: Some("no order is charged twice"), install: payments },
    ClusterExample { name: "postgres/idempotent", breaks: None, install: payments },
    ClusterExample { name: "postgres/serializable", breaks: None, install: psycopg },
    ClusterExample { name: "postgres/repeatable-read", breaks: Some("repeatable-read"), install: psycopg },
];

pub(crate) fn run(args: &ExecutablesArgs) -> TaskResult {
    let only = args.only.as_deref().unwrap_or_default();
    let chosen = Vec::from_iter(EXAMPLES.iter().filter(|example| example.name.starts_with(only)));
    if chosen.is_empty() {
        let names = EXAMPLES.map(|example| example.name).join(", ");
        return cannot(format!("no example begins with `{only}`; there are {names}"));
    }
    let binary = args.binary.clone().map_or_else(|| build(Flavour::USUAL), |path| Ok(Binary { path }))?;
    let first = RandomState::new().hash_one(()) >> 24;
    chosen.into_iter().try_for_each(|example| {
        let usual = if example.name.starts_with("postgres") { 100 } else { 1_000 };
        (example.install)().and_then(|()| example.check(&binary, first, args.seeds.unwrap_or(usual)))
    })
}

/// Compares the two policies of Redis for syncs, and runs a ready workload, with a few fixed seeds.
pub(crate) fn in_ci() -> TaskResult {
    if let Err(why) = redis() {
        ci::leave_out(format!("the example with Redis: {why}"));
        return Ok(());
    }
    let binary = build(Flavour::DEBUG)?;
    EXAMPLES[..3].iter().try_for_each(|example| example.check(&binary, 0, 10))
}

impl ClusterExample {
    fn check(&self, binary: &Binary, first: u64, count: u64) -> TaskResult {
        let file = &format!("{DIRECTORY}/{}.toml", self.name);
        let seeds = format!("{first}..{}", first.saturating_add(count));
        eprintln!("$ seedfast run {file} --seeds {seeds} --keep-going");
        let campaign = || binary.run(&[file, "--seeds", &seeds, "--keep-going", "--rerun", "0"]);
        let (summary, again) = (campaign()?, campaign()?);
        if summary["trace_hash_sum"] != again["trace_hash_sum"] || !summary["stuck"].is_null() {
            return failed(
                "two processes gave different traces, or a seed did not end; add --rerun 100 to that command",
            );
        }
        let kinds = summary["signatures"].as_array().into_iter().flatten();
        let broken: BTreeSet<&str> = kinds.filter_map(|kind| kind["invariant"].as_str()).collect();
        let expected = BTreeSet::from_iter(self.breaks);
        if broken != expected {
            return failed(format!("that campaign broke {broken:?}, and should break {expected:?}"));
        }
        if !summary["warnings"][0].is_null() {
            return failed(format!("that campaign has warnings: {}", summary["warnings"]));
        }
        let verdict = self
            .breaks
            .map_or("all hold".to_owned(), |name| format!("{} break `{name}`", summary["failures"]));
        println!("{}: {count} seeds, the same in two processes; {verdict}", self.name);
        Ok(())
    }
}

pub(crate) fn redis() -> TaskResult {
    package("/usr/bin/redis-server", "redis-server", Some("redis-server"))
}

pub(crate) fn etcd() -> TaskResult {
    package("/usr/bin/python3", "python3", None)?;
    package("/usr/bin/etcd", "etcd-server", Some("etcd"))
}

pub(crate) fn postgres() -> TaskResult {
    package("/usr/bin/pg_ctlcluster", "postgresql", Some("postgresql"))
}

/// Installs a package of Debian unless `file` exists, and turns off the `service` that this starts.
pub(crate) fn package(file: &str, name: &str, service: Option<&str>) -> TaskResult {
    if Path::new(file).exists() {
        return Ok(());
    }
    install(name).map_err(|_| TaskError::Cannot(format!("{file} is missing: install the package {name}")))?;
    match service.filter(|_| Path::new("/run/systemd/system").exists()) {
        Some(service) => as_root(&format!("systemctl disable --now {service}")),
        None => Ok(()),
    }
}

/// Installs the newest version of a package of Debian.
pub(crate) fn install(name: &str) -> TaskResult {
    let apt = "DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300";
    as_root(&format!("{apt} update"))
        .and_then(|()| as_root(&format!("{apt} install --no-install-recommends {name}")))
        .or_else(|why| cannot(format!("the package {name} cannot be installed: {why}")))
}

/// Installs a package of conda-forge into `prefix`, unless it is there. It expects that nodes see it as `/opt/NAME`.
pub(crate) fn conda_package(name: &str, version: &str, prefix: &Path) -> TaskResult {
    // A package gets its record when all of its files are in place.
    let mut records = std::fs::read_dir(prefix.join("conda-meta")).into_iter().flatten().flatten();
    if records.any(|record| record.file_name().to_string_lossy().starts_with(&format!("{name}-{version}-"))) {
        return Ok(());
    }
    let mut create = shell::command("micromamba");
    create.args(["create", "--quiet", "--yes", "--channel", "conda-forge", "--prefix"]).arg(prefix);
    shell::run(create.arg(format!("--relocate-prefix=/opt/{name}")).arg(format!("{name}={version}"))).or_else(
        |why| cannot(format!("{name} {version} comes from conda-forge, and needs micromamba: {why}")),
    )
}

fn as_root(line: &str) -> TaskResult {
    let is_root = shell::text(shell::command("id").arg("-u"))?.trim() == "0";
    let mut command = shell::command("env");
    shell::run(command.args(if is_root { &[][..] } else { &["sudo", "-n", "env"] }).args(line.split(' ')))
}

/// Copies a program to where the cluster files expect it.
fn provide(from: &Path, name: &str) -> TaskResult {
    shell::copy(from, &shell::root().join(DIRECTORY).join("bin").join(name))
}

fn old_etcd() -> TaskResult {
    let prefix = shell::target().join("tools/etcd-3.4.16");
    conda_package("etcd", "3.4.16", &prefix)?;
    etcd().and_then(|()| provide(&prefix.join("bin/etcd"), "etcd-3.4.16"))
}

fn kv() -> TaskResult {
    shell::run(shell::cargo().args(["build", "--quiet", "--locked", "--release", "-p", "seedfast-server"]))?;
    redis().and_then(|()| provide(&shell::target().join("release/seedfast-kv"), "seedfast-kv"))
}

fn psycopg() -> TaskResult {
    postgres()?;
    package("/usr/lib/python3/dist-packages/psycopg2", "python3-psycopg2", None)
}

fn payments() -> TaskResult {
    let (target, mut cargo) = (shell::target().join("payments"), shell::cargo());
    cargo.current_dir(shell::root().join(DIRECTORY).join("postgres")).env("CARGO_TARGET_DIR", &target);
    shell::run(cargo.args(["build", "--quiet", "--locked"]))?;
    postgres().and_then(|()| provide(&target.join("debug/payments"), "payments"))
}

//! `cargo xtask roots`: runs the simulator with the glibc and the programs of several releases of Debian.
//!
//! The model of Linux depends on the machine's glibc. `cargo xtask roots` therefore repeats its tests, and the manual's
//! cluster (`docs/simulating/executables.md`), inside root file systems of Debian 12, 13 and unstable. `.ci/run --all`
//! does that for unstable.
//!
//! `--readme` runs the README's commands inside the root instead. Use it for a root whose glibc is older than the
//! machine's.
//!
//! The task needs apt and root privileges, and caches the roots for a week in `seedfast/roots/` of `~/.cache`. All use
//! the machine's kernel and processor, so features that need newer ones are not tested.

pub(crate) mod debian;

use crate::campaign::{Flavour, build};
use crate::newcomer::commands::{MAIN_JOB, TESTS};
use crate::newcomer::{ExpectedVerdict, labelled, markdown};
use crate::{TaskResult, cannot, ci, failed, shell};
use debian::DebianRoot;
use serde_json::Value;
use std::path::{Path, PathBuf};

/// The releases of Debian, with their suites.
const SUITES: [(&str, &str); 3] = [("12", "bookworm"), ("13", "trixie"), ("unstable", "unstable")];
/// The tests of `seedfast-host` that run functions and executables, with their filters. Those that are left out are
/// long campaigns over the model, or need cargo's environment.
const HOST_TESTS: [(&str, &str); 2] = [
    ("linux", ""),
    (
        "programs",
        "boots:: executables:: reports:: sys_bypass:: sys_clocks:: threads:: --skip threads_outside",
    ),
];
/// The page whose first cluster file is run.
const MANUAL: &str = "docs/simulating/executables.md";

#[derive(clap::Args)]
pub(crate) struct RootsArgs {
    /// The releases of Debian [default: all]
    #[arg(value_name = "RELEASE", value_parser = SUITES.map(|(release, _)| release))]
    releases: Vec<String>,
    /// Build the last commit inside each root instead, with the README's two commands
    #[arg(long, conflicts_with = "binaries")]
    readme: bool,
    /// Use `seedfast` and the tests `linux` and `programs` in this directory instead of building them
    #[arg(long, value_name = "DIR")]
    binaries: Option<PathBuf>,
    /// Install from this mirror [default: that of the machine's apt]
    #[arg(long, value_name = "URL")]
    mirror: Option<String>,
}

pub(crate) fn run(args: &RootsArgs) -> TaskResult {
    for (release, suite) in SUITES {
        if !args.releases.is_empty() && !args.releases.iter().any(|chosen| chosen == release) {
            continue;
        }
        let root = DebianRoot::open(suite, args.mirror.as_deref())?;
        let glibc = shell::text(root.command("getconf").arg("GNU_LIBC_VERSION"))?;
        match &args.binaries {
            _ if args.readme => follow_readme(root)?,
            Some(directory) => run_binaries(root, &shell::root().join(directory))?,
            None => run_binaries(root, &build_binaries()?)?,
        }
        println!("Debian {release}, {}: all held", glibc.trim());
    }
    Ok(())
}

/// Checks unstable, unless this machine cannot have a root.
pub(crate) fn in_ci() -> TaskResult {
    if let Err(why) = DebianRoot::open("unstable", None) {
        ci::leave_out(format!("the runs in Debian unstable: {why}"));
        return Ok(());
    }
    crate::task("roots unstable")
}

/// Returns a directory with `seedfast` and the [`HOST_TESTS`], as the other steps of CI build them.
fn build_binaries() -> TaskResult<PathBuf> {
    let directory = shell::target().join("xtask/roots");
    shell::copy(&build(Flavour::DEBUG)?.path, &directory.join("seedfast"))?;
    let messages = shell::text(shell::test_build().arg("--message-format=json-render-diagnostics"))?;
    let artifacts: Vec<Value> = messages.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    for (name, _) in HOST_TESTS {
        let mut named = artifacts.iter().filter(|artifact| artifact["target"]["name"] == name);
        let Some(executable) = named.find_map(|artifact| artifact["executable"].as_str()) else {
            return failed(format!("the workspace has no test `{name}`: correct HOST_TESTS in {}", file!()));
        };
        shell::copy(Path::new(executable), &directory.join(name))?;
    }
    Ok(directory)
}

fn run_binaries(mut root: DebianRoot, binaries: &Path) -> TaskResult {
    let mut names = HOST_TESTS.iter().map(|(name, _)| *name).chain(["seedfast"]);
    if let Some(name) = names.find(|name| !binaries.join(name).is_file()) {
        return cannot(format!("{} lacks `{name}`: copy it there, or omit --binaries", binaries.display()));
    }
    // The tests contain the paths of their sources and of their directory among the builds.
    root.share(shell::root());
    root.share(shell::target());
    root.share(binaries);
    let seedfast = binaries.join("seedfast");
    if let Err(why) = shell::text(root.command(&seedfast).arg("--version")) {
        return cannot(format!(
            "`seedfast` does not start in this root; if it needs a newer glibc, build it there with --readme: {why}"
        ));
    }
    follow_manual(&root, &seedfast)?;
    HOST_TESTS.iter().try_for_each(|(name, filters)| {
        // Like cargo, this starts a test in the folder of its package.
        let mut test = root.command("env");
        test.arg("--chdir").arg(shell::root().join("host")).arg(binaries.join(name));
        shell::run(test.args(filters.split_whitespace()))
    })
}

/// Runs the README's two commands in a new clone, with the machine's Rust and the root's C compiler.
fn follow_readme(mut root: DebianRoot) -> TaskResult {
    let checkout = root.directory().join("checkout");
    shell::run(shell::command("git").args(["clone", "--quiet", "."]).arg(&checkout))?;
    // The root lacks the machine's proxies and certificates, so the crates are downloaded outside.
    shell::run(shell::cargo().args(["fetch", "--quiet", "--locked"]).current_dir(checkout))?;
    let sysroot = shell::text(shell::command("rustc").args(["--print", "sysroot"]))?;
    let toolchain = sysroot.trim();
    let Some(cargo_home) = std::env::var_os("CARGO_HOME").filter(|_| toolchain != "/usr") else {
        return cannot("--readme mounts Rust into the root: run `cargo xtask` with a toolchain of rustup");
    };
    root.share(toolchain);
    root.share(&cargo_home);
    let typed = |line: &str| {
        let mut command = root.command("env");
        command.env("CARGO_HOME", &cargo_home).env("CARGO_NET_OFFLINE", "true");
        command.args(["--chdir=checkout", &format!("PATH={toolchain}/bin:/usr/bin")]).args(line.split(' '));
        command
    };
    ExpectedVerdict::HELD.of(&mut typed(MAIN_JOB))?;
    shell::run(&mut typed(TESTS))?;
    // The build of the first command runs no cluster files.
    follow_manual(&root, Path::new("checkout/target/debug/seedfast"))
}

/// Takes the manual's cluster, with the root's Redis, from the campaign through the report and replays to its remedy.
pub(crate) fn follow_manual(root: &DebianRoot, seedfast: &Path) -> TaskResult {
    let page = shell::read(&shell::root().join(MANUAL))?;
    let Some(cluster) = markdown::blocks(&page, "toml").into_iter().next() else {
        return failed(format!("{MANUAL} shows no cluster file"));
    };
    let file = root.directory().join("cluster.toml");
    let run = |verdict: ExpectedVerdict, line: &str, parts: &[&str]| {
        let printed = verdict.of(root.command(seedfast).args(line.split(' ')))?;
        match parts.iter().find(|part| !printed.contains(**part)) {
            Some(part) => failed(format!("`seedfast {line}` should print \"{part}\":\n{printed}")),
            None => Ok(printed),
        }
    };
    shell::write(&file, &cluster)?;
    // The calls and the stacks come from the diagnostic replay, which uses more of glibc than a campaign does.
    let diagnosis = ["is not linearizable", "what the programs did", "power loss: /srv/"];
    let report = run(ExpectedVerdict::BROKEN, "run cluster.toml --seeds 0..100", &diagnosis)?;
    let bundle = labelled(&report, "its bundle")?;
    run(ExpectedVerdict::BROKEN, &format!("replay {bundle} --check"), &["recorded the same trace"])?;
    run(ExpectedVerdict::HELD, &format!("replay {bundle} --at 1s"), &["thread main waits in", "libc.so.6"])?;
    shell::write(&file, cluster.replace("--appendonly yes", "--appendonly yes --appendfsync always"))?;
    run(ExpectedVerdict::HELD, "run cluster.toml --seeds 0..4", &[]).map(drop)
}

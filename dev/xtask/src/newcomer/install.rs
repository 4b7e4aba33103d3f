//! `cargo xtask install`: installs `seedfast` and `seedfast-kv` as a user would, and runs them outside the checkout.

use super::{ExpectedVerdict, commands, empty_directory, labelled, local, raft, readme, typed};
use crate::release::{packages, published};
use crate::{TaskResult, failed, lines, shell};
use clap::ValueEnum;
use std::path::Path;
use std::process::Command;
use twox_hash::XxHash3_128;

/// The packages with the two programs.
const PROGRAMS: [&str; 2] = ["seedfast", "seedfast-server"];

#[derive(clap::Args)]
pub(crate) struct InstallArgs {
    /// Where to install from [default: all]
    #[arg(value_name = "SOURCE")]
    sources: Vec<InstallSource>,
    /// Build with the profile `dev` instead of `release`
    #[arg(long)]
    debug: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum InstallSource {
    /// The working tree, with the commands of the README
    Checkout,
    /// The last commit, through a `file://` URL
    Git,
    /// The packages of the last commit, as they would be published; also follows the tutorial for protocols with them
    Packages,
}

/// Installs from each source into an empty directory, and checks the programs.
pub(crate) fn run(args: &InstallArgs) -> TaskResult {
    for source in if args.sources.is_empty() { InstallSource::value_variants() } else { &args.sources } {
        let place = empty_directory("install")?;
        let place = place.path();
        let install = |line: &str, directory: &Path| {
            let mut cargo = typed(line, directory);
            cargo.arg("--quiet").args(args.debug.then_some("--debug"));
            cargo.arg("--root").arg(place).arg("--target-dir").arg(shell::target().join("install"));
            cargo
        };
        match source {
            InstallSource::Checkout => {
                for (line, check) in commands::of(&readme::text()?)? {
                    if check == commands::INSTALLATION {
                        shell::run(&mut install(&line, shell::root()))?;
                    }
                }
            }
            InstallSource::Git => {
                let url = format!("file://{}", shell::root().display().to_string().replace(' ', "%20"));
                shell::run(install("cargo install --locked", place).args(["--git", &url]).args(PROGRAMS))?;
            }
            InstallSource::Packages => {
                let patches = published::unpack(&packages::workspace()?, place)?;
                // The lock file of a package has the checksums of the others as a registry would serve them, so
                // `--locked` refuses the patches.
                for name in PROGRAMS {
                    shell::run(
                        install("cargo install", place).args(["--path", name, "--config"]).arg(&patches),
                    )?;
                }
                raft::run_from(&place.join("bin/seedfast"), Some(&patches))?;
            }
        }
        check(&|name| shell::command(place.join("bin").join(name)), empty_directory("installed")?.path())?;
    }
    Ok(())
}

/// Lets the programs do their main jobs in `directory`. `installed` creates the command for a program's name.
pub(crate) fn check(installed: &dyn Fn(&str) -> Command, directory: &Path) -> TaskResult {
    let program = |name: &str, arguments: &str| {
        let mut command = installed(name);
        // With this variable, the program would assume that `cargo run` has started it.
        command.args(arguments.split(' ')).current_dir(directory).env_remove("CARGO_PKG_NAME");
        command
    };
    let seedfast = |arguments: &str| program("seedfast", arguments);
    let version = shell::text(&mut seedfast("--version"))?;
    print!("{version}");
    ExpectedVerdict::HELD.of(&mut seedfast("run --for 3s"))?;
    let report = ExpectedVerdict::BROKEN.of(&mut seedfast("run toy-double-vote"))?;
    let bundle = labelled(&report, "its bundle")?;
    ExpectedVerdict::BROKEN.of(&mut seedfast(&format!("replay {bundle}")))?;
    shell::run(&mut seedfast(&format!("show {bundle} --out picture.html")))?;
    if !shell::read(&directory.join("picture.html"))?.contains("</html>") {
        return failed("`seedfast show` wrote no complete page");
    }
    compare_traces(seedfast, directory)?;
    local::check(&mut program("seedfast-kv", "local"))
}

/// Compares the trace of each scenario's first seed with its golden hash. A package is built with the newest versions of
/// its dependencies, and a release with another glibc; neither may change a trace.
fn compare_traces(seedfast: impl Fn(&str) -> Command, directory: &Path) -> TaskResult {
    let golden = shell::read(&shell::root().join("dev/xtask/golden/paxos.txt"))?;
    let first_seeds: Vec<_> = lines::meaningful(&golden).filter_map(|line| line.split_once(" 0 ")).collect();
    for (scenario, expected) in &first_seeds {
        let file = format!("{scenario}.trace");
        // A seed that breaks an invariant has a trace too.
        shell::output(&mut seedfast(&format!("replay {scenario} 0 --trace {file}")))?;
        let hash =
            std::fs::read(directory.join(file)).map(|trace| format!("{:032x}", XxHash3_128::oneshot(&trace)));
        if !hash.as_ref().is_ok_and(|hash| hash == expected) {
            return failed(format!(
                "seed 0 of `{scenario}` should have the hash {expected}, but has {hash:?}"
            ));
        }
    }
    println!("{} traces have their golden hashes", first_seeds.len());
    Ok(())
}

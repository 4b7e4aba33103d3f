//! `cargo xtask guest` and `cargo xtask power`: build the server, and run it in a guest (`dev/guest/src/lib.rs`).

use crate::copies::Copies;
use crate::torture::{ServerBinaryArgs, server_binary};
use crate::{TaskError, TaskResult, cannot, failed, shell, task};
use seedfast_guest::{PowerControl, PowerSettings};
use std::path::{Path, PathBuf};

/// The number of cuts within which a control has to be detected.
const CONTROL_CUTS: u64 = 20;

fn packages() -> PathBuf {
    shell::target().join("guest")
}

/// Installs the packages, and calls `check` with a new directory. That is kept only if the check fails.
fn in_a_directory(check: impl FnOnce(&Path) -> TaskResult) -> TaskResult {
    seedfast_guest::install(&packages())?;
    let directory = packages().join(format!("run-{}", std::process::id()));
    shell::write(&directory.join("console.log"), "")?;
    let result = check(&directory);
    match result {
        Ok(()) => drop(std::fs::remove_dir_all(&directory)),
        Err(_) => eprintln!("the guest's console is in {}", shell::name(&directory.join("console.log"))),
    }
    result
}

/// Returns the executable of the conformance suite of the real runtime.
fn conformance_suite() -> TaskResult<PathBuf> {
    let build = ["test", "--quiet", "--locked", "--workspace", "--no-run", "--test", "conformance"];
    let messages = shell::text(shell::cargo().args(build).arg("--message-format=json"))?;
    let mut messages =
        messages.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
    let is_suite = |path: &str| path.ends_with("runtime-real/tests/conformance.rs");
    let built = messages.find(|message| message["target"]["src_path"].as_str().is_some_and(is_suite));
    let path = built.and_then(|message| message["executable"].as_str().map(PathBuf::from));
    path.ok_or_else(|| TaskError::Cannot("cargo built no test `conformance` of runtime-real".into()))
}

/// Runs the server over RDMA, on a block device and on persistent memory, and then the example Raft.
pub(crate) fn hardware(args: &ServerBinaryArgs) -> TaskResult {
    in_a_directory(|directory| {
        let (server, suite) = (server_binary(args, directory)?, conformance_suite()?);
        seedfast_guest::hardware(&packages(), directory, &server, &suite)
    })?;
    in_a_directory(|directory| {
        shell::build_tests()?;
        seedfast_guest::raft(&packages(), directory, &shell::target().join("debug/raft"))
    })
}

#[derive(clap::Args)]
pub(crate) struct PowerArgs {
    /// Number of power cuts
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = crate::positive())]
    cuts: u64,
    /// Seed of the times of the cuts
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = crate::positive())]
    seed: u64,
    /// Check that a server that omits syncs is detected
    #[arg(long)]
    controls: bool,
    #[command(flatten)]
    server: ServerBinaryArgs,
}

/// Cuts the power, or runs the controls.
pub(crate) fn power(args: &PowerArgs) -> TaskResult {
    let (cuts, seed, packages) = (args.cuts, args.seed, packages());
    in_a_directory(|directory| {
        let has_controls = args.controls;
        let is_patched_here = has_controls && args.server.binary.is_none();
        let server =
            &if is_patched_here { server_with_controls()? } else { server_binary(&args.server, directory)? };
        let settings = PowerSettings { packages: &packages, directory, server, cuts, seed, control: None };
        if !has_controls {
            return seedfast_guest::power(&settings);
        }
        PowerControl::ALL.into_iter().try_for_each(|control| {
            match seedfast_guest::power(&PowerSettings {
                cuts: CONTROL_CUTS,
                control: Some(control),
                ..settings
            }) {
                Err(TaskError::Failed(what)) if !what.starts_with("after cut 0") => {
                    println!("{control:?} was detected {what}\n");
                    Ok(())
                }
                Err(error) => cannot(format!("{control:?} could not be judged: {error}")),
                Ok(()) => failed(format!("{control:?} was not detected in {CONTROL_CUTS} cuts")),
            }
        })
    })
}

#[derive(clap::Args)]
pub(crate) struct FileSystemArgs {
    /// Number of power cuts for each file system
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = crate::positive())]
    cuts: u64,
}

/// Compares the crash models of files with real file systems.
pub(crate) fn file_systems(args: &FileSystemArgs) -> TaskResult {
    let build = ["build", "--quiet", "--locked", "-p", "seedfast-host", "--example", "file_workloads"];
    shell::run(shell::cargo().args(build))?;
    let workloads = shell::target().join("debug/examples/file_workloads");
    in_a_directory(|directory| seedfast_guest::file_systems(&packages(), directory, &workloads, args.cuts))
}

/// Builds a server that omits the kind of sync that a variable names.
fn server_with_controls() -> TaskResult<PathBuf> {
    let (tree, target) = (packages().join("tree"), packages().join("target"));
    Copies::of_the_tree()?.sync(&tree, &crate::mutants::power_controls()?)?;
    let build =
        ["build", "--quiet", "--locked", "-p", "seedfast-server", "--bin", "seedfast-kv", "--target-dir"];
    shell::run(shell::cargo().args(build).arg(&target).current_dir(&tree))?;
    Ok(target.join("debug/seedfast-kv"))
}

/// Runs both for CI, unless this machine cannot have the packages.
pub(crate) fn short() -> TaskResult {
    if let Err(why) = seedfast_guest::install(&packages()) {
        crate::ci::leave_out(format!("guest and power cuts: {why}"));
        return Ok(());
    }
    task("guest").and_then(|()| task("power"))
}

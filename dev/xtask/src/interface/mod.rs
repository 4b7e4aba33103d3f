//! Checks that programs and scripts that were written against a release still work (`dev/xtask/interface/README.md`).

mod compare;
mod crates;
mod exceptions;
mod items;
mod listing;
mod names;
mod programs;
mod server;
mod signature;
#[cfg(test)]
mod tests;

use crate::{TaskError, TaskResult, cannot, failed, shell};
use std::path::PathBuf;

/// A release whose interface is kept.
struct Release {
    version: &'static str,
    commit: &'static str,
}

/// The releases, from the oldest. Each has the listings `VERSION.items` and `VERSION.names`.
const RELEASES: [Release; 2] =
    [Release { version: "0.1.0", commit: "edcd701" }, Release { version: "0.1.1", commit: "29cd609" }];

/// A check: its name and its function.
type InterfaceCheck = (&'static str, fn() -> TaskResult);

const CHECKS: [InterfaceCheck; 3] =
    [("items", items::check), ("programs", programs::check), ("names", names::check)];

#[derive(clap::Args)]
pub(crate) struct InterfaceArgs {
    /// Checks to run [default: all]
    #[arg(value_name = "CHECK", value_parser = CHECKS.map(|(name, _)| name))]
    names: Vec<String>,
    /// Write the listings of this release instead
    #[arg(long, value_name = "VERSION")]
    record: Option<String>,
    /// Checkout of the release to record [default: this tree]
    #[arg(long, value_name = "DIR")]
    tree: Option<PathBuf>,
    /// Binaries of that checkout
    #[arg(long, value_name = "DIR")]
    binaries: Option<PathBuf>,
}

/// Runs the named checks or all of them, or records the listings of a release.
pub(crate) fn run(args: &InterfaceArgs) -> TaskResult {
    let is_chosen = |name: &str| args.names.is_empty() || args.names.iter().any(|chosen| chosen == name);
    let Some(version) = &args.record else {
        return CHECKS.iter().filter(|(name, _)| is_chosen(name)).try_for_each(|(_, check)| check());
    };
    let given = |path: &Option<PathBuf>| path.as_ref().map(|path| shell::root().join(path));
    let (tree, binaries) = match (given(&args.tree), given(&args.binaries)) {
        (Some(tree), Some(binaries)) => (tree, binaries),
        (None, None) => (shell::root().to_owned(), names::build()?),
        _ => return cannot("--tree and --binaries describe the same release: give both or neither"),
    };
    if is_chosen("items") {
        shell::write(&file(&format!("{version}.items")), items::record(&tree)?)?;
    }
    if is_chosen("names") {
        shell::write(&file(&format!("{version}.names")), names::record(&binaries)?)?;
    }
    Ok(())
}

/// Returns the path of a checked-in file of this task.
fn file(name: &str) -> PathBuf {
    shell::root().join("dev/xtask/interface").join(name)
}

/// Returns the lines of a checked-in file that are neither empty nor comments.
fn entries(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Returns an empty directory among the builds.
fn scratch(name: &str) -> TaskResult<PathBuf> {
    let directory = shell::target().join("interface").join(name);
    let emptied = if directory.exists() { std::fs::remove_dir_all(&directory) } else { Ok(()) };
    match emptied.and_then(|()| std::fs::create_dir_all(&directory)) {
        Ok(()) => Ok(directory),
        Err(error) => cannot(format!("{} cannot be emptied: {error}", shell::name(&directory))),
    }
}

fn json(text: &str, source: &str) -> TaskResult<serde_json::Value> {
    serde_json::from_str(text).map_err(|error| TaskError::Failed(format!("{source} is not JSON: {error}")))
}

/// Fails with one line for each problem, if there are any.
fn none(problems: &[String], advice: &str) -> TaskResult {
    if problems.is_empty() { Ok(()) } else { failed(format!("{advice}:\n  {}", problems.join("\n  "))) }
}

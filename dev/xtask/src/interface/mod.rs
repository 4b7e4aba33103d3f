//! Checks that programs and scripts that were written against a release still work (`dev/xtask/interface/README.md`).

mod compare;
mod crates;
mod differences;
mod exceptions;
mod features;
mod folders;
mod items;
mod linked;
mod listing;
mod names;
mod preludes;
mod programs;
mod scripts;
mod server;
mod signature;
#[cfg(test)]
mod tests;

pub(crate) use programs::released_copies;

use crate::{TaskError, TaskResult, cannot, failed, shell};
use std::path::PathBuf;

/// A release whose interface is kept.
pub(crate) struct Release {
    pub(crate) version: &'static str,
    pub(crate) commit: &'static str,
}

impl Release {
    fn has_same(&self, folder: &str) -> bool {
        let compare = ["diff", "--quiet", self.commit, "--", folder, ":!*.lock", ":!*.md"];
        shell::text(shell::command("git").args(compare)).is_ok()
    }
}

/// The releases, from the oldest. Each has its listings in `dev/xtask/interface/`.
pub(crate) const RELEASES: [Release; 7] = [
    Release { version: "0.1.0", commit: "edcd701" },
    Release { version: "0.1.1", commit: "29cd609" },
    Release { version: "0.1.2", commit: "057c2a2" },
    Release { version: "0.1.3", commit: "26a0dbd" },
    Release { version: "0.1.4", commit: "5f68f71" },
    Release { version: "0.1.5", commit: "fef672f" },
    Release { version: "0.1.6", commit: "7cc20a7" },
];

/// A check: its name and its function.
type InterfaceCheck = (&'static str, fn(&InterfaceArgs) -> TaskResult);

const CHECKS: [InterfaceCheck; 6] = [
    ("folders", |_| folders::check()),
    ("features", |_| features::check()),
    ("items", |_| items::check()),
    ("programs", |_| programs::check()),
    ("names", |args| names::check(&args.binaries()?)),
    ("scripts", |args| scripts::check(&args.binaries()?)),
];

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
    /// Binaries of that checkout, or those to check [default: those of this tree]
    #[arg(long, value_name = "DIR")]
    binaries: Option<PathBuf>,
}

impl InterfaceArgs {
    /// Returns the directory of the binaries, and builds those of this tree if none is given.
    fn binaries(&self) -> TaskResult<PathBuf> {
        match &self.binaries {
            Some(directory) => Ok(shell::root().join(directory)),
            None => shell::build_tests().map(|()| shell::target().join("debug")),
        }
    }
}

/// Runs the named checks or all of them, or records the listings of a release.
pub(crate) fn run(args: &InterfaceArgs) -> TaskResult {
    let is_chosen = |name: &str| args.names.is_empty() || args.names.iter().any(|chosen| chosen == name);
    let Some(version) = &args.record else {
        return CHECKS.iter().filter(|(name, _)| is_chosen(name)).try_for_each(|(_, check)| check(args));
    };
    if args.tree.is_some() != args.binaries.is_some() {
        return cannot("--tree and --binaries describe the same release: give both or neither");
    }
    let tree = shell::root().join(args.tree.clone().unwrap_or_default());
    if is_chosen("folders") {
        differences::write(version, "folders", &folders::record(&tree)?)?;
    }
    if is_chosen("features") {
        differences::write(version, "features", &features::record(&tree)?)?;
    }
    if is_chosen("items") {
        differences::write(version, "items", &items::record(&tree)?)?;
    }
    if is_chosen("names") {
        differences::write(version, "names", &names::record(&args.binaries()?)?)?;
    }
    Ok(())
}

/// Whether a folder is as in the last release, apart from lock files and pages.
pub(crate) fn is_as_released(folder: &str) -> bool {
    RELEASES.last().is_some_and(|release| release.has_same(folder))
}

/// Whether an example's workspace, and all libraries in its lock file, are as in the last release.
pub(crate) fn builds_as_released(example: &str) -> TaskResult<bool> {
    let lock = shell::read(&shell::root().join(example).join("Cargo.lock"))?;
    let libraries = items::libraries(shell::root())?.into_values();
    let mut used = libraries.filter(|library| lock.contains(&format!("name = {:?}", library.package)));
    // The libraries inherit their dependencies from the root.
    Ok(is_as_released(example)
        && used.all(|library| is_as_released(&library.folder) && is_as_released("Cargo.toml")))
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

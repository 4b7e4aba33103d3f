//! Builds with the profile `dist`, which archives, wheels and benchmarks use.

use crate::campaign::Binary;
use crate::{TaskResult, shell};
use std::path::PathBuf;
use std::process::Command;

/// The build directory. In the usual one, cargo would write to `target/dist`, which is for the files of a release.
const BUILD_DIRECTORY: &str = "optimised";

/// Creates a command of cargo with this profile.
pub(crate) fn cargo(subcommand: &str) -> Command {
    let mut cargo = shell::cargo();
    cargo.args([subcommand, "--quiet", "--locked", "--profile", "dist"]);
    cargo.env("CARGO_TARGET_DIR", shell::target().join(BUILD_DIRECTORY));
    cargo
}

/// Returns the directory of the programs that [`cargo`] builds.
pub(crate) fn programs() -> PathBuf {
    shell::target().join(BUILD_DIRECTORY).join("dist")
}

/// Builds `seedfast`.
pub(crate) fn simulator() -> TaskResult<Binary> {
    shell::run(cargo("build").args(["-p", "seedfast"]))?;
    Ok(Binary { path: programs().join("seedfast") })
}

/// Builds `seedfast-kv`, and returns its path.
pub(crate) fn server() -> TaskResult<PathBuf> {
    shell::run(cargo("build").args(["-p", "seedfast-server", "--bin", "seedfast-kv"]))?;
    Ok(programs().join("seedfast-kv"))
}

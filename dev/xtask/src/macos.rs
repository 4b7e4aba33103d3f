//! `cargo xtask macos`: type-checks the simulator and the servers for Apple silicon. Nothing is linked or run.

use crate::{TaskResult, cross, shell};
use serde_json::Value;

const TARGET: &str = "aarch64-apple-darwin";
/// With their dependencies, these are all crates that users can build on macOS.
const PACKAGES: [&str; 3] = ["seedfast", "seedfast-protocol", "seedfast-server"];

pub(crate) fn run() -> TaskResult {
    let mut check = cross::cargo("check", TARGET)?;
    check.args(PACKAGES.map(|package| format!("--package={package}")));
    // Compiling C needs Apple's SDK. Cargo does not run the build script of a library that is configured.
    for library in native_libraries()? {
        check.arg(format!("--config=target.{TARGET}.{library}.rustc-link-lib=[]"));
    }
    shell::run(&mut check)
}

/// Returns the names of the libraries in C that dependencies build.
fn native_libraries() -> TaskResult<Vec<String>> {
    let metadata = ["metadata", "--format-version=1", "--locked", "--filter-platform", TARGET];
    let metadata = shell::text(shell::cargo().args(metadata))?;
    let metadata: Value = serde_json::from_str(&metadata).expect("cargo prints JSON");
    let packages = metadata["packages"].as_array().into_iter().flatten();
    Ok(packages.filter_map(|package| package["links"].as_str().map(str::to_owned)).collect())
}

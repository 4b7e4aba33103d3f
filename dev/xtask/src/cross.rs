//! Compiles for other platforms.
//!
//! The developer's toolchain does so if it has the platform's standard library (`rustup target add`). Otherwise a
//! toolchain from conda-forge compiles that library from its sources.

use crate::{TaskResult, cannot, shell};
use std::path::{Path, PathBuf};
use std::process::Command;

const RUST_VERSION: &str = env!("CARGO_PKG_RUST_VERSION");

/// Returns the build directory. It is separate, so that another toolchain does not replace the usual builds.
pub(crate) fn directory() -> PathBuf {
    shell::target().join("cross")
}

/// Creates a command of cargo for the platform with the triple `target`.
pub(crate) fn cargo(subcommand: &str, target: &str) -> TaskResult<Command> {
    let mut cargo = if has_standard_library(target)? { shell::cargo() } else { cargo_with_sources(target)? };
    cargo.args([subcommand, "--locked", "--target", target]).env("CARGO_TARGET_DIR", directory());
    Ok(cargo)
}

fn has_standard_library(target: &str) -> TaskResult<bool> {
    let libraries =
        shell::text(shell::command("rustc").args(["--print", "target-libdir", "--target", target]))?;
    Ok(Path::new(libraries.trim()).is_dir())
}

fn cargo_with_sources(target: &str) -> TaskResult<Command> {
    let prefix = shell::target().join(format!("tools/rust-{RUST_VERSION}"));
    install(&prefix).or_else(|why| {
        cannot(format!(
            "Rust has no standard library for {target}: run `rustup target add {target}`, or let micromamba \
             install its sources ({why})"
        ))
    })?;
    let mut cargo = shell::cargo_at(prefix.join("bin/cargo"));
    cargo.env("RUSTC", prefix.join("bin/rustc"));
    // Rustup sets it to the libraries of its own compiler, which may have the same names.
    cargo.env_remove("LD_LIBRARY_PATH");
    // A stable cargo accepts the flag only with this variable.
    cargo.arg("-Zbuild-std=std").env("RUSTC_BOOTSTRAP", "1");
    Ok(cargo)
}

fn install(prefix: &Path) -> TaskResult {
    let packages = ["rust", "rust-src"];
    // A package gets its record when all of its files are in place.
    let has_record = |name: &&str| {
        let start = format!("{name}-{RUST_VERSION}.");
        let mut records = std::fs::read_dir(prefix.join("conda-meta")).into_iter().flatten().flatten();
        records.any(|record| record.file_name().to_string_lossy().starts_with(&start))
    };
    if packages.iter().all(has_record) {
        return Ok(());
    }
    let mut create = shell::command("micromamba");
    create.args(["create", "--quiet", "--yes", "--channel", "conda-forge", "--prefix"]).arg(prefix);
    shell::run(create.args(packages.map(|name| format!("{name}={RUST_VERSION}"))))
}

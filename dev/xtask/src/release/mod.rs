//! `cargo xtask release`: builds both programs for an old glibc, packs them, and tries the results on clean systems
//! (`CONTRIBUTING.md`). It publishes nothing.

mod contents;
mod glibc;
mod pack;
pub(crate) mod packages;
pub(crate) mod published;
mod trial;

use crate::{TaskResult, cannot, shell};
use std::path::{Path, PathBuf};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const PLATFORM: &str = "x86_64-unknown-linux-gnu";
/// The programs, each with its package.
const PROGRAMS: [(&str, &str); 2] = [("seedfast", "seedfast"), ("seedfast-kv", "seedfast-server")];

#[derive(clap::Args)]
pub(crate) struct ReleaseArgs {
    /// Pack `seedfast` and `seedfast-kv` of this directory instead of building them
    #[arg(long, value_name = "DIR")]
    binaries: Option<PathBuf>,
    /// Omit the trials in Debian 12 and unstable, which need apt and the right to mount
    #[arg(long)]
    no_roots: bool,
    /// Install Debian from this mirror [default: that of the machine's apt]
    #[arg(long, value_name = "URL", conflicts_with = "no_roots")]
    mirror: Option<String>,
}

pub(crate) fn run(args: &ReleaseArgs) -> TaskResult {
    if !cfg!(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")) {
        return cannot(format!("a release is built on the platform that it is for: use {PLATFORM}"));
    }
    // Whatever the machine lacks is reported before the long build.
    let glibc = glibc::OldGlibc::install()?;
    let python = crate::python::environment("release", ".ci/python/release.txt")?;
    let roots = if args.no_roots { Vec::new() } else { trial::roots(args.mirror.as_deref())? };
    let binaries = match &args.binaries {
        Some(directory) => shell::root().join(directory),
        None => glibc.build()?,
    };

    let dist = emptied(shell::target().join("dist"))?;
    let staging = emptied(shell::target().join("xtask/staging"))?;
    let mut trees = Vec::new();
    for (program, package) in PROGRAMS {
        glibc.check(&binaries.join(program))?;
        let tree = staging.join(archive_stem(program));
        contents::gather(program, package, &binaries, &tree)?;
        pack::archive(&tree, &dist)?;
        trees.push(tree);
    }
    let wheel = pack::wheel(&trees, &staging.join("wheel"), &python, &dist)?;
    let checksums = pack::checksums(&dist)?;
    let workspace = packages::workspace()?;

    trial::wheel(&wheel, &python, &trees)?;
    roots.into_iter().try_for_each(|root| trial::archives(root, &dist))?;
    println!("\n{}:\n{checksums}", shell::name(&dist));
    println!("`cargo publish --workspace` belongs in {}", shell::name(&workspace));
    Ok(())
}

/// Returns the name of a program's archive without its extension, which is also the directory in it.
fn archive_stem(program: &str) -> String {
    format!("{program}-{VERSION}-{PLATFORM}")
}

/// Creates a directory, or removes what an earlier run has left in it.
fn emptied(directory: PathBuf) -> TaskResult<PathBuf> {
    shell::text(shell::command("rm").arg("-rf").arg(&directory))?;
    shell::text(shell::command("mkdir").arg("-p").arg(&directory))?;
    Ok(directory)
}

/// Returns the sorted names in a directory.
fn names_in(directory: &Path) -> TaskResult<Vec<String>> {
    let entries = std::fs::read_dir(directory)
        .or_else(|why| cannot(format!("{} cannot be listed: {why}", shell::name(directory))))?;
    let mut names: Vec<String> =
        entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    Ok(names)
}

//! Determines the identity of a build from git or cargo's package, the compiler and the sources, and passes it to the
//! crate of a build script as variables `SEEDFAST_*`. Unavailable parts are `unknown`; the build does not fail.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! Cargo recompiles that crate and all above it whenever a watched file changes. So a stamp covers only the crate and
//! those that it depends on, only the command watches git, and none watches a directory into which tests write.

mod sources;
#[cfg(test)]
mod tests;

use sources::{CrateSources, fnv};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Identifies a library by its sources, the workspace's manifest, the lock file and the compiler. The commit is the one
/// at which these were first built.
pub fn library() {
    stamp(own_sources());
}

/// Identifies a command as [`library`] does, but by the current commit.
pub fn command() {
    let sources = own_sources();
    if !sources.is_packaged {
        watch_git(&sources.root);
    }
    stamp(sources);
}

/// Identifies a state machine by its sources alone, so that a change of the lock file or of a profile does not make its
/// recordings look foreign. The commit has 12 digits, and is the one at which these sources were first built.
pub fn state_machine() {
    let sources = own_sources();
    sources.paths.iter().for_each(|path| watch(&sources.root.join(path)));
    let (commit, _) = commit_of(&sources);
    set_variable("COMMIT", commit.as_ref().and_then(|commit| commit.get(..12)));
    set_variable("SOURCES", Some(&sources.hash()));
}

fn own_sources() -> CrateSources {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it for build scripts");
    CrateSources::of(Path::new(&package))
}

fn stamp(mut sources: CrateSources) {
    let mut lock = None;
    // The lock file in a package is not that of the build.
    if !sources.is_packaged {
        sources.paths.insert(PathBuf::from("Cargo.toml"));
        let lock_path = sources.root.join("Cargo.lock");
        watch(&lock_path);
        lock = std::fs::read(&lock_path).ok().map(|bytes| fnv([bytes]));
    }
    sources.paths.iter().for_each(|path| watch(&sources.root.join(path)));
    let (commit, is_dirty) = commit_of(&sources);
    let compiler = std::env::var("RUSTC").ok().and_then(|rustc| output(Command::new(rustc).arg("--version")));
    set_variable("COMMIT", commit.as_deref());
    set_variable("DIRTY", is_dirty.map(|is_dirty| is_dirty.to_string()).as_deref());
    set_variable("COMPILER", compiler.as_deref());
    set_variable("SOURCES", Some(&sources.hash()));
    set_variable("LOCK", lock.as_deref());
}

fn set_variable(name: &str, value: Option<&str>) {
    println!("cargo::rustc-env=SEEDFAST_{name}={}", value.unwrap_or("unknown"));
}

/// Returns the commit, and whether the sources or the lock file differ from it.
fn commit_of(sources: &CrateSources) -> (Option<String>, Option<bool>) {
    let root = &sources.root;
    if sources.is_packaged {
        let origin = std::fs::read_to_string(root.join(".cargo_vcs_info.json")).unwrap_or_default();
        let commit = origin.split('"').skip_while(|part| *part != "sha1").nth(2).map(str::to_owned);
        let is_dirty = commit.as_ref().map(|_| origin.contains("\"dirty\": true"));
        return (commit, is_dirty);
    }
    // This directory may be an untracked copy inside another checkout, whose commit does not apply.
    let is_tracked = output(git(root).args(["ls-files", "--error-unmatch", "Cargo.toml"])).is_some();
    let commit = output(git(root).args(["rev-parse", "HEAD"])).filter(|_| is_tracked);
    let changes = output(git(root).args(["status", "--porcelain", "--", "Cargo.lock"]).args(&sources.paths));
    let is_dirty = commit.as_ref().and(changes).map(|changes| !changes.is_empty());
    (commit, is_dirty)
}

/// Reruns the build script when a path changes. Cargo would rerun it in every build for a path that is missing.
fn watch(path: &Path) {
    if path.exists() {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

/// Reruns the build script after each commit. A new commit on the same branch changes the branch's file, not `HEAD`.
fn watch_git(root: &Path) {
    for name in ["HEAD", "logs/HEAD", "packed-refs"] {
        if let Some(path) = output(git(root).args(["rev-parse", "--git-path", name])) {
            watch(&root.join(path));
        }
    }
}

fn git(root: &Path) -> Command {
    let mut git = Command::new("git");
    // Several build scripts run at a time, and `status` would take the lock of the index from the user's own commands.
    git.arg("--no-optional-locks").arg("-C").arg(root);
    git
}

fn output(command: &mut Command) -> Option<String> {
    let output = command.output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

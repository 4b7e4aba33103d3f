//! Determines the identity of a build from git or cargo's package, the compiler and the sources, and passes it to the
//! crate of a build script as variables `SEEDFAST_*`. Unavailable parts are `unknown`; the build does not fail.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! Cargo recompiles that crate and all above it whenever a watched file changes. So only the topmost crate watches git and
//! the replicated core, and none watches a directory into which tests write.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The folders of the simulator's crates that can change a trace.
const SIMULATOR: &[&str] = &[
    "crates/boundary",
    "crates/typed",
    "sim",
    "crates/harness",
    "crates/worker",
    "crates/campaign",
    "crates/containers",
    "crates/languages",
    "crates/kernel",
    "crates/requests",
    "crates/linux",
    "host",
];
/// Those that the built-in scenarios add.
const SCENARIOS: &[&str] = &["crates/runtime", "core", "crates/kv", "runtime-sim", "scenarios", "repro"];

/// Identifies the simulator alone. The commit is the one at which these sources were first built.
pub fn simulator() {
    stamp("crates/campaign", SIMULATOR, false);
}

/// Identifies the simulator, the built-in scenarios and the current commit.
pub fn command() {
    stamp("repro", &[SIMULATOR, SCENARIOS].concat(), true);
}

/// `folder` is where the package of the build script lies in the workspace.
fn stamp(folder: &str, crates: &[&str], follows_commits: bool) {
    let compiler = std::env::var("RUSTC").ok().and_then(|rustc| output(Command::new(rustc).arg("--version")));
    let package =
        PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it for build scripts"));
    // Only `cargo package` writes this file.
    let [commit, dirty, sources, lock] = match package.join("Cargo.toml.orig").exists() {
        true => of_package(&package),
        false => of_workspace(workspace_of(&package, folder), crates, follows_commits),
    };
    let parts =
        [("COMMIT", commit), ("DIRTY", dirty), ("COMPILER", compiler), ("SOURCES", sources), ("LOCK", lock)];
    for (name, value) in parts {
        println!("cargo::rustc-env=SEEDFAST_{name}={}", value.as_deref().unwrap_or("unknown"));
    }
}

fn workspace_of<'a>(package: &'a Path, folder: &str) -> &'a Path {
    package.ancestors().nth(Path::new(folder).components().count()).unwrap_or(package)
}

/// Returns the commit, whether it was changed, and the hashes of the sources and of the lock file.
fn of_workspace(root: &Path, crates: &[&str], follows_commits: bool) -> [Option<String>; 4] {
    let paths: Vec<String> =
        crates.iter().flat_map(|name| [format!("{name}/src"), format!("{name}/Cargo.toml")]).collect();
    let sources: Vec<&str> = paths.iter().map(String::as_str).chain(["Cargo.toml"]).collect();
    // This directory may be an untracked copy inside another checkout, whose commit does not apply.
    let is_tracked = git(root, &["ls-files", "--error-unmatch", "Cargo.toml"]).is_some();
    let commit = git(root, &["rev-parse", "HEAD"]).filter(|_| is_tracked);
    let status = {
        let mut arguments = vec!["status", "--porcelain", "--", "Cargo.lock"];
        arguments.extend(&sources);
        git(root, &arguments)
    };
    let dirty = commit.as_ref().and(status).map(|changes| (!changes.is_empty()).to_string());
    let lock_path = root.join("Cargo.lock");
    let lock = std::fs::read(&lock_path).ok().map(|bytes| fnv([bytes]));
    watch(&lock_path);
    if follows_commits {
        watch_git(root);
    }
    [commit, dirty, Some(hash(root, &sources)), lock]
}

/// Returns the same for a package, which has neither the other crates beside it nor the lock file of the build. Its
/// manifest names the versions of those crates.
fn of_package(package: &Path) -> [Option<String>; 4] {
    let origin = std::fs::read_to_string(package.join(".cargo_vcs_info.json")).unwrap_or_default();
    let commit = origin.split('"').skip_while(|part| *part != "sha1").nth(2).map(str::to_owned);
    let dirty = commit.as_ref().map(|_| origin.contains("\"dirty\": true").to_string());
    [commit, dirty, Some(hash(package, &["src", "Cargo.toml"])), None]
}

/// Hashes and watches the sources with these names.
fn hash(root: &Path, names: &[&str]) -> String {
    let mut files = Vec::new();
    for name in names {
        collect(&root.join(name), &mut files);
        watch(&root.join(name));
    }
    files.sort();
    fnv(files.iter().flat_map(|file| {
        let name = file.strip_prefix(root).unwrap_or(file).to_string_lossy().replace('\\', "/");
        [name.into_bytes(), std::fs::read(file).unwrap_or_default()]
    }))
}

/// Reruns the build script when a path changes. Cargo would rerun it in every build for a path that is missing.
fn watch(path: &Path) {
    if path.exists() {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

/// Reruns the build script after each commit. A new commit on the same branch changes the branch's file, not `HEAD`.
fn watch_git(root: &Path) {
    let names = ["HEAD", "logs/HEAD", "packed-refs"];
    for name in names {
        if let Some(path) = git(root, &["rev-parse", "--git-path", name]) {
            watch(&root.join(path));
        }
    }
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    output(Command::new("git").arg("-C").arg(root).args(arguments))
}

fn output(command: &mut Command) -> Option<String> {
    let output = command.output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

/// All Rust sources, manifests, and included tables and scripts below `path`.
fn collect(path: &Path, files: &mut Vec<PathBuf>) {
    if path.is_file() {
        if path.extension().is_some_and(|extension| {
            ["rs", "toml", "txt", "py", "js"].iter().any(|known| extension == *known)
        }) {
            files.push(path.to_path_buf());
        }
        return;
    }
    for entry in std::fs::read_dir(path).into_iter().flatten().flatten() {
        collect(&entry.path(), files);
    }
}

/// Hashes the parts, each with its length, by FNV-1a with 64 bits. It distinguishes builds and is not cryptographic.
fn fnv(parts: impl IntoIterator<Item = Vec<u8>>) -> String {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for part in parts {
        for byte in (part.len() as u64).to_le_bytes().iter().chain(&part) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
    format!("{hash:016x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_stamped_folder_has_sources() {
        let root = workspace_of(Path::new(env!("CARGO_MANIFEST_DIR")), "crates/stamp");
        for folder in [SIMULATOR, SCENARIOS].concat() {
            assert!(root.join(folder).join("src/lib.rs").is_file(), "{folder} has moved");
        }
    }
}

//! Determines the commit and a hash of the sources, so that a recording names the version of the state machine and the
//! protocol. A value that cannot be determined is `unknown`, and the build does not fail.

use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    // Only `cargo package` writes this file. What lies beside a package is not ours.
    let is_packed = package.join("Cargo.toml.orig").exists();
    let root = package.ancestors().nth(2).filter(|_| !is_packed).unwrap_or(package);
    let mut files = Vec::new();
    // A published package has no core beside it, and cargo would rerun this in every build for a missing path.
    for directory in [root.join("crates/runtime/src"), root.join("core/src"), package.join("src")]
        .iter()
        .filter(|directory| directory.exists())
    {
        collect(directory, &mut files);
        println!("cargo::rerun-if-changed={}", directory.display());
    }
    files.sort();
    // FNV-1a with 64 bits, which distinguishes builds but is not cryptographic.
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for file in &files {
        let name = file.strip_prefix(root).unwrap_or(file).to_string_lossy().replace('\\', "/");
        for byte in name.bytes().chain([0]).chain(std::fs::read(file).unwrap_or_default()) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
    }
    // This runs again only when the sources change, because any commit with these sources is correct.
    let git = |arguments: &[&str]| {
        let output = Command::new("git").arg("-C").arg(root).args(arguments).output().ok()?;
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    // A copy of the sources inside the checkout of another project does not belong to that checkout.
    let tracked = !is_packed && git(&["ls-files", "--error-unmatch", "Cargo.toml"]).is_some();
    let commit = git(&["rev-parse", "--short=12", "HEAD"]).filter(|_| tracked);
    // A package names the commit that it was made from.
    let commit = commit.or_else(|| {
        let origin = std::fs::read_to_string(package.join(".cargo_vcs_info.json")).ok()?;
        Some(origin.split('"').skip_while(|part| *part != "sha1").nth(2)?.get(..12)?.to_owned())
    });
    println!("cargo::rustc-env=SEEDFAST_KV_COMMIT={}", commit.unwrap_or_else(|| "unknown".to_owned()));
    println!("cargo::rustc-env=SEEDFAST_KV_SOURCES={hash:016x}");
}

/// Adds all Rust sources below `path` to `files`.
fn collect(path: &Path, files: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(path).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
}

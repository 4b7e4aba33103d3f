//! Compiles the examples and tests of each release, unchanged, against the crates of this tree.
//!
//! The sources come from git's history. They become the targets of one generated package.

use super::items::{libraries, released};
use super::{RELEASES, Release, entries, file, scratch};
use crate::{TaskResult, failed, shell};
use std::fmt::Write;
use std::path::Path;
use std::process::Stdio;

/// Extracts the tree of a release. Returns false, and reports it, if this clone lacks the commit.
fn extract(Release { version, commit }: &Release, into: &Path) -> TaskResult<bool> {
    if shell::text(shell::command("git").args(["cat-file", "-e", commit])).is_err() {
        let what = format!(
            "the programs of {version}: this clone lacks commit {commit}; run `git fetch --unshallow`"
        );
        eprintln!("left out: {what}");
        crate::ci::leave_out(what);
        return Ok(false);
    }
    let archive = into.join("release.tar");
    shell::text(shell::command("git").args(["archive", "--output"]).arg(&archive).arg(commit))?;
    // New times of modification, or cargo would take the files for those of an earlier run.
    shell::text(shell::command("tar").arg("-xmf").arg(&archive).arg("-C").arg(into)).map(|_| true)
}

/// Returns a program that imports every path of a release. The listing cannot show that a private import shadows a
/// name that is re-exported by a glob.
fn imports(release: &Release) -> TaskResult<String> {
    let listing = released(release.version)?;
    let imports = listing.0.keys().enumerate().map(|(number, path)| format!("use {path} as item{number};\n"));
    Ok(imports.chain(["fn main() {}\n".to_owned()]).collect())
}

/// Fails unless every program in `dev/xtask/interface/programs` compiles.
pub(super) fn check() -> TaskResult {
    let (directory, list) = (scratch("programs")?, shell::read(&file("programs"))?);
    let mut dependencies = String::new();
    for library in libraries(shell::root())?.values() {
        let _ = writeln!(dependencies, "{} = {{ path = {:?} }}", library.package, library.directory);
    }
    let mut members = Vec::new();
    for release in &RELEASES {
        let tree = directory.join(release.version);
        shell::write(&tree.join("imports.rs"), imports(release)?)?;
        let has_history = extract(release, &tree)?;
        let mut manifest = String::new();
        let mut own = String::new();
        let programs =
            entries(&list).filter_map(|line| line.strip_prefix(release.version)?.strip_prefix(' '));
        let mut count = 0;
        for (number, path) in programs.filter(|_| has_history).chain(["imports.rs"]).enumerate() {
            count = number;
            if let Some(example) = path.strip_suffix("/src/lib.rs") {
                // The library of an example is a package of its own, which its tests depend on.
                let name = example.replace("examples/", "example-");
                let package = package(&name, release.version);
                shell::write(
                    &tree.join(example).join("Cargo.toml"),
                    format!("{package}[dependencies]\n{dependencies}"),
                )?;
                let _ = writeln!(own, "{name} = {{ path = {example:?} }}");
            } else {
                let kind = if path.contains("/tests/") { "test" } else { "example" };
                let _ = writeln!(manifest, "[[{kind}]]\nname = \"program{number}\"\npath = {path:?}");
            }
        }
        let foreign = shell::read(&file("dependencies.toml"))?;
        let package = package("released-programs", release.version);
        shell::write(&tree.join("Cargo.toml"), format!("{package}{foreign}{dependencies}{own}{manifest}"))?;
        println!("{}: {count} programs", release.version);
        members.push(tree);
    }
    members.iter().try_for_each(|tree| compile(tree))
}

fn package(name: &str, version: &str) -> String {
    format!(
        "[package]\nname = \"{name}\"\nversion = \"{version}\"\nedition = \"2024\"\nautotests = false\nautobins = false\n\
         autoexamples = false\n[lints.rust]\nwarnings = \"allow\"\n"
    )
}

/// Checks all targets of the generated package in `tree`.
fn compile(tree: &Path) -> TaskResult {
    // The same versions and profiles as the workspace, so that its builds of the dependencies are used.
    shell::copy(&shell::root().join("Cargo.lock"), &tree.join("Cargo.lock"))?;
    let workspace = shell::read(&shell::root().join("Cargo.toml"))?;
    let profiles = workspace.find("[profile.").map_or("", |at| &workspace[at..]);
    let manifest = tree.join("Cargo.toml");
    shell::write(&manifest, format!("{}[workspace]\n{profiles}", shell::read(&manifest)?))?;
    let mut cargo = shell::cargo();
    cargo
        .current_dir(tree)
        .args(["check", "--quiet", "--keep-going", "--tests", "--examples"])
        .stdout(Stdio::null());
    cargo.env("CARGO_TARGET_DIR", shell::target());
    // Tests name the binaries of their own package, which they would only need to run.
    cargo.envs(
        ["seedfast", "seedfast-kv", "bank", "teller"].map(|name| (format!("CARGO_BIN_EXE_{name}"), name)),
    );
    shell::run(&mut cargo).or_else(|_| {
        failed(format!(
            "the released programs in {} do not compile: restore what they use",
            shell::name(tree)
        ))
    })
}

//! Compiles the examples and tests of each release, unchanged, against the crates of this tree.
//!
//! The sources come from git's history. They become the targets of one generated package.

use super::items::released;
use super::{RELEASES, Release, entries, file, folders, scratch};
use crate::{TaskResult, failed, lines, shell};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;

/// Extracts the tree of a release. Returns false, and reports it, if this clone lacks the commit.
pub(super) fn extract(Release { version, commit }: &Release, into: &Path) -> TaskResult<bool> {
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

/// Returns the paths of a release in the text of `dev/xtask/interface/programs`.
fn listed<'a>(list: &'a str, release: &Release) -> impl Iterator<Item = &'a str> {
    entries(list).filter_map(|line| line.strip_prefix(release.version)?.strip_prefix(' '))
}

/// Extracts a folder of examples from each release that lists it, and makes the copies depend on this tree. A release in
/// which the folder is as in this tree needs no check of its own, and has no copy.
pub(crate) fn released_copies(folder: &str) -> TaskResult<Vec<PathBuf>> {
    let list = shell::read(&file("programs"))?;
    let mut copies = Vec::new();
    for release in &RELEASES {
        let is_listed = listed(&list, release).any(|path| path.strip_suffix('/') == Some(folder));
        if !is_listed || release.has_same(folder) {
            continue;
        }
        let tree = scratch(&format!("{folder}-{}", release.version))?;
        if !extract(release, &tree)? {
            continue;
        }
        let manifest = tree.join(folder).join("Cargo.toml");
        if manifest.exists() {
            let here = format!("path = \"{}/", shell::root().display());
            let text = shell::read(&manifest)?.replace("path = \"../../", &here);
            // Without this table, cargo would take the copy for a member of this tree's workspace.
            let table = if text.contains("[workspace]") { "" } else { "[workspace]\n" };
            shell::write(&manifest, text + table)?;
        }
        copies.push(tree.join(folder));
    }
    Ok(copies)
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
    let mut members = Vec::new();
    for release in &RELEASES {
        let tree = directory.join(release.version);
        let dependencies = shell::read(&file("dependencies.toml"))? + &folders::dependencies(release)?;
        shell::write(&tree.join("imports.rs"), imports(release)?)?;
        let has_history = extract(release, &tree)?;
        let mut manifest = String::new();
        let mut own = String::new();
        let programs = listed(&list, release).filter(|path| has_history && !path.ends_with('/'));
        let mut count = 0;
        for (number, path) in programs.chain(["imports.rs"]).enumerate() {
            count = number;
            if let Some(example) = path.strip_suffix("/src/lib.rs") {
                // The library of an example is a package of its own, which its tests depend on.
                let name = example.replace("examples/", "example-");
                let package = package(&name, release.version);
                shell::write(&tree.join(example).join("Cargo.toml"), format!("{package}{dependencies}"))?;
                let _ = writeln!(own, "{name} = {{ path = {example:?} }}");
            } else {
                if let Some(folder) = path.strip_suffix("/main.rs") {
                    empty_private_modules(&tree.join(folder))?;
                }
                let kind = if path.contains("/tests/") { "test" } else { "example" };
                let _ = writeln!(manifest, "[[{kind}]]\nname = \"program{number}\"\npath = {path:?}");
            }
        }
        let package = package("released-programs", release.version);
        shell::write(&tree.join("Cargo.toml"), format!("{package}{dependencies}{own}{manifest}"))?;
        println!("{}: {count} programs", release.version);
        members.push(tree);
    }
    members.iter().try_for_each(|tree| compile(tree))
}

/// Empties the modules of a test program that use `__private`, so that its other modules are checked.
fn empty_private_modules(folder: &Path) -> TaskResult {
    for module in lines::files(folder, "rs") {
        if !module.ends_with("main.rs") && shell::read(&module)?.contains("::__private") {
            shell::write(&module, "")?;
        }
    }
    Ok(())
}

/// Returns the beginning of a manifest. The tests of `seedfast` need its feature.
fn package(name: &str, version: &str) -> String {
    format!(
        "[package]\nname = \"{name}\"\nversion = \"{version}\"\nedition = \"2024\"\nautotests = false\nautobins = false\n\
         autoexamples = false\n[features]\ndefault = [\"executables\"]\nexecutables = []\n[lints.rust]\nwarnings = \"allow\"\n"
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
        ["seedfast", "seedfast-kv", "bank", "teller", "notebook", "craq"]
            .map(|name| (format!("CARGO_BIN_EXE_{name}"), name)),
    );
    shell::run(&mut cargo).or_else(|_| {
        failed(format!(
            "the released programs in {} do not compile: restore what they use",
            shell::name(tree)
        ))
    })
}

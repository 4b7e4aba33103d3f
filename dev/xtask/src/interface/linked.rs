//! Builds programs of the releases against the libraries of this tree, so that the scripts can run them.
//!
//! It calls rustc with the libraries of the tests. A package would select other features, and build them all again.

use super::crates::{each, text};
use super::programs::extract;
use super::{Release, file, json, scratch};
use crate::{TaskResult, lines, shell};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The examples that scripts run: a release, a folder of `examples/`, and the name of its library.
const EXAMPLES: [(&str, &str, &str); 2] = [("0.1.5", "raft", "raft"), ("0.1.5", "craq", "example_craq")];
/// The libraries that the programs use, each with its name in them.
const LIBRARIES: [(&str, &str); 4] = [
    ("seedfast_protocol", "seedfast"),
    ("seedfast_core", "seedfast_core"),
    ("seedfast_testkit", "seedfast_testkit"),
    ("serde", "serde"),
];

/// The arguments with which rustc finds the libraries.
pub(super) struct ProgramLinker(Vec<String>);

impl ProgramLinker {
    /// Builds the libraries, which are those of today's examples and their tests.
    pub(super) fn new() -> TaskResult<Self> {
        let messages = shell::text(shell::test_build().args(["--test=real", "--message-format=json"]))?;
        let mut arguments = vec![format!("-Ldependency={}", shell::target().join("debug/deps").display())];
        for line in messages.lines() {
            let message = json(line, "a message of cargo")?;
            let library = LIBRARIES.iter().find(|(name, _)| message["target"]["name"] == *name);
            let archive = each(&message["filenames"]).map(text).find(|path| path.ends_with(".rlib"));
            arguments.extend(library.zip(archive).map(|((_, name), path)| format!("--extern={name}={path}")));
        }
        Ok(ProgramLinker(arguments))
    }

    fn rustc(&self, source: &Path, out: &Path) -> Command {
        let mut rustc = shell::command("rustc");
        rustc.arg(source).args(["--edition=2024", "--cap-lints=allow", r#"--cfg=feature="sim""#]);
        rustc.args(&self.0).arg("-L").arg(out).arg("--out-dir").arg(out);
        rustc
    }

    /// Builds the examples of a release and the programs beside its scripts, and returns their directory.
    pub(super) fn build(&self, release: &Release) -> TaskResult<PathBuf> {
        let out = scratch("linked")?;
        for source in lines::files(&file(release.version), "rs") {
            shell::text(&mut self.rustc(&source, &out))?;
        }
        let examples =
            Vec::from_iter(EXAMPLES.into_iter().filter(|(version, ..)| *version == release.version));
        let tree = scratch("linked-sources")?;
        // In a shallow clone, the scripts find today's examples instead.
        if !examples.is_empty() && extract(release, &tree)? {
            for (_, name, library) in examples {
                let rustc = |root| self.rustc(&tree.join(format!("examples/{name}/src/{root}.rs")), &out);
                shell::text(rustc("lib").args(["--crate-type=lib", "--crate-name", library]))?;
                shell::text(rustc("main").args(["--crate-name", name, "--extern", library]))?;
            }
        }
        Ok(out)
    }
}

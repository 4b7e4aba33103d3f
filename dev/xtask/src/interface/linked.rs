//! Builds programs of the releases against the libraries of this tree, so that the scripts can run them.
//!
//! It calls rustc with the libraries of the tests. A package would select other features, and build them all again.

use super::crates::{each, text};
use super::programs::extract;
use super::{Release, file, json, scratch};
use crate::{TaskResult, lines, shell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A program in the tree of a release.
struct ReleasedProgram {
    version: &'static str,
    /// The name by which scripts call it.
    name: &'static str,
    /// The folder of its package.
    folder: &'static str,
    /// The name of the package's library, if it has one.
    library: Option<&'static str>,
    /// Its root within the folder. One in `tests/` gets the harness of tests.
    root: &'static str,
    /// The library that it knows as `seedfast`.
    seedfast: &'static str,
}

const PROTOCOL: &str = "seedfast_protocol";

const fn raft(version: &'static str) -> ReleasedProgram {
    ReleasedProgram {
        version,
        name: "raft",
        folder: "examples/raft",
        library: Some("raft"),
        root: "src/main.rs",
        seedfast: PROTOCOL,
    }
}

/// The programs that scripts run. 0.1.3 and 0.1.4 have the same CRAQ as 0.1.2.
const PROGRAMS: [ReleasedProgram; 7] = [
    ReleasedProgram {
        version: "0.1.0",
        name: "register",
        folder: "examples/register",
        library: Some("example_register"),
        root: "tests/register.rs",
        seedfast: "seedfast",
    },
    ReleasedProgram {
        version: "0.1.1",
        name: "bank",
        folder: "examples/bank",
        library: Some("example_bank"),
        root: "tests/bank/main.rs",
        seedfast: "seedfast",
    },
    ReleasedProgram {
        version: "0.1.2",
        name: "craq",
        folder: "examples/craq",
        library: Some("example_craq"),
        root: "simulation/main.rs",
        seedfast: "seedfast_campaign",
    },
    raft("0.1.5"),
    ReleasedProgram {
        version: "0.1.5",
        name: "craq",
        folder: "examples/craq",
        library: Some("example_craq"),
        root: "src/main.rs",
        seedfast: PROTOCOL,
    },
    raft("0.1.6"),
    ReleasedProgram {
        version: "0.1.6",
        name: "template",
        folder: "repro/template",
        library: None,
        root: "src/main.rs",
        seedfast: PROTOCOL,
    },
];

/// The libraries of the tests, by their names.
pub(super) struct ProgramLinker(BTreeMap<String, String>);

impl ProgramLinker {
    /// Builds the libraries, which are those of today's examples and their tests.
    pub(super) fn new() -> TaskResult<Self> {
        let arguments = ["--test=real", "--test=bank", "--message-format=json"];
        let mut archives = BTreeMap::new();
        for line in shell::text(shell::test_build().args(arguments))?.lines() {
            let message = json(line, "a message of cargo")?;
            let name = text(&message["target"]["name"]);
            if let Some(archive) = each(&message["filenames"]).map(text).find(|path| path.ends_with(".rlib"))
                && (name.starts_with("seedfast") || name == "serde")
            {
                archives.insert(name.to_owned(), archive.to_owned());
            }
        }
        Ok(ProgramLinker(archives))
    }

    fn rustc(&self, source: &Path, seedfast: &str, out: &Path) -> Command {
        let mut rustc = shell::command("rustc");
        rustc.arg(source).args(["--edition=2024", "--cap-lints=allow", r#"--cfg=feature="sim""#]);
        rustc.arg(format!("-Ldependency={}", shell::target().join("debug/deps").display()));
        for name in self.0.keys() {
            let library = if name == "seedfast" { seedfast } else { name };
            rustc.arg(format!("--extern={name}={}", self.0[library]));
        }
        rustc.arg("-L").arg(out).arg("--out-dir").arg(out);
        rustc
    }

    /// Builds the programs of a release and those beside its scripts, and returns their directory; `None` if this clone lacks them.
    pub(super) fn build(&self, release: &Release) -> TaskResult<Option<PathBuf>> {
        let out = scratch("linked")?;
        for source in lines::files(&file(release.version), "rs") {
            shell::text(&mut self.rustc(&source, PROTOCOL, &out))?;
        }
        let programs: Vec<_> = PROGRAMS.iter().filter(|program| program.version == release.version).collect();
        let tree = scratch("linked-sources")?;
        if !programs.is_empty() && !extract(release, &tree)? {
            return Ok(None);
        }
        programs.into_iter().try_for_each(|program| self.build_program(program, &tree, &out))?;
        Ok(Some(out))
    }

    fn build_program(&self, program: &ReleasedProgram, tree: &Path, out: &Path) -> TaskResult {
        let folder = tree.join(program.folder);
        let root = folder.join(program.root);
        // `seedfast new` fills in the name of a template.
        shell::write(&root, shell::read(&root)?.replace("@NAME@", program.name))?;

        let mut main = self.rustc(&root, program.seedfast, out);
        main.args(["--crate-name", program.name]);
        if let Some(library) = program.library {
            let mut rustc = self.rustc(&folder.join("src/lib.rs"), program.seedfast, out);
            shell::text(rustc.args(["--crate-type=lib", "--crate-name", library]))?;
            main.args(["--extern", library]);
        }
        if program.root.starts_with("tests/") {
            // Only the tests of real processes use these, and no script selects them.
            let of_cargo = ["CARGO_TARGET_TMPDIR", "CARGO_BIN_EXE_bank", "CARGO_BIN_EXE_teller"];
            main.arg("--test").envs(of_cargo.map(|name| (name, "")));
        }
        shell::text(&mut main).map(drop)
    }
}

//! Builds `seedfast` and programs like it in several flavours, and runs them for scenarios, traces and campaigns.

use crate::{TaskError, TaskResult, cannot, failed, shell};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;

/// Cargo options for short build times, for binaries that are rebuilt often or run only briefly.
pub(crate) const BUILD_FAST: [&str; 8] = [
    "--config",
    "profile.release.lto=\"off\"",
    "--config",
    "profile.release.codegen-units=64",
    "--config",
    "profile.release.debug=false",
    "--config",
    "profile.release.incremental=true",
];

/// A program with the command line of `seedfast`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SimulatorProgram {
    /// The arguments with which cargo selects it.
    selection: &'static [&'static str],
    /// Its file in the directory of a profile.
    pub(crate) artifact: &'static str,
    /// The source file with its `main`.
    pub(crate) main: &'static str,
}

impl SimulatorProgram {
    /// The built-in scenarios.
    pub(crate) const SEEDFAST: Self = SimulatorProgram {
        selection: &["-p", "seedfast", "--bin", "seedfast"],
        artifact: "seedfast",
        main: "repro/src/main.rs",
    };
    /// The built-in scenarios, and those of single components.
    pub(crate) const COMPONENTS: Self = SimulatorProgram {
        // With the features of `seedfast`, both programs share the builds of their libraries.
        selection: &["-p", "seedfast", "-p", "seedfast-components", "--bin", "seedfast-components"],
        artifact: "seedfast-components",
        main: "dev/components/src/main.rs",
    };
    /// The simulation of the example.
    pub(crate) const CRAQ: Self = SimulatorProgram {
        selection: &["-p", "example-craq", "--bin", "craq"],
        artifact: "craq",
        main: "examples/craq/src/main.rs",
    };

    /// Returns the program that tests a source file.
    pub(crate) fn of(file: &str) -> Self {
        if file.starts_with("examples/craq/") { Self::CRAQ } else { Self::COMPONENTS }
    }
}

/// A build configuration of the binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Flavour {
    /// Whether the release profile is used, or that of tests.
    pub(crate) release: bool,
    /// Whether contracts are evaluated.
    pub(crate) contracts: bool,
}

impl Flavour {
    /// The flavour that campaigns run.
    pub(crate) const USUAL: Flavour = Flavour { release: true, contracts: true };
    /// The flavour that production runs.
    pub(crate) const PRODUCTION: Flavour = Flavour { release: true, contracts: false };
    /// The flavour that tests run.
    pub(crate) const DEBUG: Flavour = Flavour { release: false, contracts: true };

    /// Returns the flavour's name, for output and file names.
    pub(crate) fn name(self) -> &'static str {
        match (self.release, self.contracts) {
            (true, true) => "release",
            (true, false) => "release-without-contracts",
            (false, true) => "debug",
            (false, false) => "debug-without-contracts",
        }
    }

    /// Builds the binary of the tree at `tree` and keeps a copy, since the next flavour overwrites cargo's.
    pub(crate) fn build(
        self,
        program: SimulatorProgram,
        tree: &Path,
        target: &Path,
        speed: &[&str],
    ) -> TaskResult<Binary> {
        let mut cargo = shell::cargo();
        cargo.current_dir(tree).env("CARGO_TARGET_DIR", target);
        cargo.args(["build", "--quiet", "--locked"]).args(program.selection).args(speed);
        if self.release {
            cargo.arg("--release");
        }
        if !self.contracts {
            cargo.arg("--no-default-features");
        } else if tree != shell::root() {
            // Copies with mutants run no cluster file.
            cargo.args(["--no-default-features", "--features", "contracts"]);
        }
        eprintln!("$ {}", shell::line(&cargo));
        let built = shell::output(&mut cargo)?;
        if !built.status.success() {
            return failed(format!(
                "it does not build\n{}",
                String::from_utf8_lossy(&built.stderr).trim_end()
            ));
        }
        self.keep(program, target)
    }

    /// Copies the binary that was built last.
    fn keep(self, program: SimulatorProgram, target: &Path) -> TaskResult<Binary> {
        let profile = if self.release { "release" } else { "debug" };
        let path = target.join("xtask").join(format!(
            "{}-{}{}",
            program.artifact,
            self.name(),
            std::env::consts::EXE_SUFFIX
        ));
        let from = target.join(profile).join(format!("{}{}", program.artifact, std::env::consts::EXE_SUFFIX));
        shell::copy(&from, &path)?;
        Ok(Binary { path })
    }
}

/// Builds a flavour of `seedfast` from this working tree.
pub(crate) fn build(flavour: Flavour) -> TaskResult<Binary> {
    build_program(SimulatorProgram::SEEDFAST, flavour)
}

/// Builds a flavour of a program from this working tree.
pub(crate) fn build_program(program: SimulatorProgram, flavour: Flavour) -> TaskResult<Binary> {
    let target = shell::target();
    if flavour == Flavour::DEBUG {
        shell::build_tests()?;
        return flavour.keep(program, &target);
    }
    if flavour == Flavour::PRODUCTION {
        // A directory of its own, so that two can be built at once. Its hashes are compared with those of the usual
        // build, and have to be equal whatever the compiler optimises.
        let speed = [
            "--config=profile.release.lto='off'",
            "--config=profile.release.opt-level=1",
            "--config=profile.release.package.'*'.opt-level=0",
            "--config=profile.release.package.twox-hash.opt-level=1",
            "--config=profile.release.package.clap_builder.opt-level=0",
            "--config=profile.release.package.seedfast.opt-level=0",
            "--config=profile.release.package.seedfast-campaign.opt-level=0",
        ];
        return flavour.build(program, shell::root(), &target.join("xtask").join(flavour.name()), &speed);
    }
    flavour.build(program, shell::root(), &target, &[])
}

/// Builds both flavours for release, of both programs with the built-in scenarios.
pub(crate) fn build_release() -> TaskResult {
    let build = |flavour| build(flavour).and_then(|_| build_program(SimulatorProgram::COMPONENTS, flavour));
    thread::scope(|scope| {
        let other = scope.spawn(move || build(Flavour::PRODUCTION));
        let usual = build(Flavour::USUAL);
        other.join().expect("building does not panic").and(usual).map(drop)
    })
}

/// The path of a `seedfast` binary.
#[derive(Debug)]
pub(crate) struct Binary {
    pub(crate) path: PathBuf,
}

/// The scenario name for bugs that only the explorer of crash images detects.
pub(crate) const EXPLORER: &str = "explore-journal";

/// The first failure of a campaign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FirstFailure {
    /// The seed that failed.
    pub(crate) seed: u64,
    /// The invariant that broke.
    pub(crate) invariant: String,
}

impl Binary {
    /// Returns the binary at an absolute path, or at one below the repository's root. It then runs in any directory.
    pub(crate) fn at(path: &Path) -> Self {
        Binary { path: shell::root().join(path) }
    }

    /// A command that runs it, in the repository's root.
    pub(crate) fn command(&self) -> Command {
        let mut command = shell::command(&self.path);
        // Failing campaigns keep copies of private files there.
        command.env("XDG_STATE_HOME", shell::root().join("target/state"));
        command
    }

    /// Returns the names of all scenarios, including those with a planted bug.
    pub(crate) fn scenarios(&self) -> TaskResult<Vec<String>> {
        let listed = shell::text(self.command().args(["scenarios", "--json"]))?;
        let listed: Value = serde_json::from_str(&listed).map_err(|error| {
            TaskError::Failed(format!("`seedfast scenarios --json` prints no JSON: {error}"))
        })?;
        let rows = listed.get("scenarios").unwrap_or(&listed).as_array().into_iter().flatten();
        let names: Vec<String> = rows.filter_map(|row| Some(row["name"].as_str()?.to_owned())).collect();
        if names.is_empty() { failed("`seedfast scenarios --json` lists none") } else { Ok(names) }
    }

    /// Returns the trace of one seed. A seed that violates an invariant has a trace as well.
    pub(crate) fn trace(
        &self,
        scenario: &str,
        seed: u64,
        set: impl FnOnce(&mut Command),
    ) -> TaskResult<Vec<u8>> {
        let file =
            shell::target().join("xtask").join(format!("{scenario}-{seed}-{}.trace", std::process::id()));
        // The directory is missing if the binary was not built here. Any other error shows when the trace is written.
        let _ = std::fs::create_dir_all(shell::target().join("xtask"));
        let mut command = self.command();
        command.args(["replay", scenario, &seed.to_string(), "--trace"]).arg(&file);
        command.stdout(Stdio::null());
        set(&mut command);
        let ended = shell::output(&mut command)?;
        if !matches!(ended.status.code(), Some(0 | 1)) {
            let errors = String::from_utf8_lossy(&ended.stderr);
            return failed(format!("`{}`: {}\n{}", shell::line(&command), ended.status, errors.trim_end()));
        }
        let bytes = std::fs::read(&file).map_err(|error| {
            TaskError::Failed(format!("`{}` wrote no trace: {error}", shell::line(&command)))
        })?;
        // An error does not matter, because the next trace of this name overwrites the file.
        let _ = std::fs::remove_file(&file);
        Ok(bytes)
    }

    /// Runs a campaign and returns the object that `--json` prints. Violations (exit code 1) are a result, not an
    /// error.
    pub(crate) fn run(&self, arguments: &[&str]) -> TaskResult<Value> {
        // A campaign removes old bundles, so two that run at once need different directories.
        let out = shell::target().join(format!("xtask/bundles/{:?}", thread::current().id()));
        summary(self.command().arg("run").args(arguments), &out)
    }
}

/// Runs the command of a campaign as [`Binary::run`] does, with its bundles in `out`.
pub(crate) fn summary(command: &mut Command, out: &Path) -> TaskResult<Value> {
    command.args(["--no-shrink", "--json", "--out"]).arg(out);
    let ended = shell::output(command)?;
    let errors = String::from_utf8_lossy(&ended.stderr);
    match ended.status.code() {
        Some(0 | 1) => serde_json::from_slice(&ended.stdout).map_err(|error| {
            TaskError::Failed(format!("`{}` prints no JSON: {error}", shell::line(command)))
        }),
        Some(3) => failed(format!("two runs of one seed differed: `{}`\n{errors}", shell::line(command))),
        _ => cannot(format!("`{}`: {}\n{}", shell::line(command), ended.status, errors.trim_end())),
    }
}

/// Returns the first failure in the object that a campaign of `scenario`, or the explorer, printed.
pub(crate) fn lowest_failure(summary: &Value, scenario: &str) -> TaskResult<Option<FirstFailure>> {
    if scenario == EXPLORER {
        return explored_failure(summary);
    }
    match first_failure(summary) {
        None if summary["failures"] != 0 => {
            failed("`seedfast run --json` reports failures but lists none with its seed and invariant")
        }
        found => Ok(found),
    }
}

/// Returns the failure with the lowest seed among those in a campaign's object.
fn first_failure(summary: &Value) -> Option<FirstFailure> {
    let failed = summary["failed"].as_array().into_iter().flatten().filter_map(|row| {
        Some(FirstFailure { seed: row["seed"].as_u64()?, invariant: row["invariant"].as_str()?.to_owned() })
    });
    let stuck =
        summary["stuck"]["seed"].as_u64().map(|seed| FirstFailure { seed, invariant: "stuck".to_owned() });
    failed.chain(stuck).min_by_key(|failure| failure.seed)
}

/// Reads the violation, if any, from the JSON object that the explorer printed.
fn explored_failure(summary: &Value) -> TaskResult<Option<FirstFailure>> {
    let found = &summary["violation"];
    if found.is_null() {
        return Ok(None);
    }
    let seed = found["sequence"].as_str().and_then(|name| name.parse().ok());
    match (seed, found["rule"].as_str()) {
        (Some(seed), Some(rule)) => Ok(Some(FirstFailure { seed, invariant: rule.to_owned() })),
        _ => failed("`explore journal --json` reports a violation without its sequence and rule"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_lowest_failing_seed_is_found() {
        let campaign = json!({ "failures": 3, "stuck": { "seed": 7 }, "failed": [
            { "invariant": "I6", "seed": 9 },
            { "invariant": "I1", "seed": 4 },
        ]});
        assert_eq!(first_failure(&campaign), Some(FirstFailure { seed: 4, invariant: "I1".into() }));
        let stuck = json!({ "failed": [], "stuck": { "seed": 7 } });
        assert_eq!(first_failure(&stuck), Some(FirstFailure { seed: 7, invariant: "stuck".into() }));
        assert_eq!(first_failure(&json!({ "failed": [], "stuck": null })), None);
    }
}

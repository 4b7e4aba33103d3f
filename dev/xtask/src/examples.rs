//! `cargo xtask examples`: lints or tests the examples outside the root workspace.

use crate::{TaskResult, last_release, shell};
use serde_json::Value;
use std::path::Path;
use std::process::Command;

const MANIFEST: &str = "examples/workspace/Cargo.toml";

/// The examples that need a call of cargo apart from the others. They enable the feature `storage-v2` of openraft, which
/// removes an interface that `services` uses.
const SEPARATE: [&str; 2] = ["example-openraft", "example-tokio"];

/// The examples that are linted with other features than their defaults.
const LINTED_FEATURES: [(&str, &[&str]); 3] = [
    // The same Rust code, without minutes of compiling SQLite and aws-lc.
    ("example-crates", &["ring"]),
    // Only the tests of these two compile their large libraries.
    ("example-libraries", &[]),
    ("example-tokio", &[]),
];

/// A member of the examples' workspace.
struct ExamplePackage {
    name: String,
    /// Its folder, relative to the repository.
    folder: String,
    default_features: Vec<String>,
}

impl ExamplePackage {
    fn of(package: &Value) -> Self {
        let manifest = Path::new(package["manifest_path"].as_str().expect("cargo names each manifest"));
        ExamplePackage {
            name: package["name"].as_str().expect("cargo names each package").to_owned(),
            folder: shell::name(manifest.parent().expect("a manifest lies in a folder")),
            default_features: serde_json::from_value(package["features"]["default"].clone())
                .unwrap_or_default(),
        }
    }

    fn linted_features(&self) -> Vec<&str> {
        match LINTED_FEATURES.iter().find(|(name, _)| *name == self.name) {
            Some((_, features)) => features.to_vec(),
            None => self.default_features.iter().map(String::as_str).collect(),
        }
    }

    /// Runs its tests with its own features and profiles, because campaigns need the optimiser.
    fn test(&self) -> TaskResult {
        let mut cargo = shell::cargo();
        cargo.current_dir(shell::root().join(&self.folder)).args(["test", "--quiet", "--locked"]);
        cargo.args((self.name == "deep-bugs").then_some("--release"));
        shell::run(cargo.env("CARGO_TARGET_DIR", shell::target().join("example-tests")))
    }
}

/// Runs clippy over the examples, or their tests.
pub(crate) fn run(only_changed: bool, runs_tests: bool) -> TaskResult {
    let mut examples = Vec::new();
    for example in shell::members(MANIFEST)?.iter().map(ExamplePackage::of) {
        if only_changed && last_release::has_same_code(&example.folder) {
            println!("left out: {}, whose code is as in the last release", example.folder);
        } else {
            examples.push(example);
        }
    }
    if runs_tests {
        return examples.iter().try_for_each(ExamplePackage::test);
    }
    // In one call, cargo unifies the features of the examples, and so checks each library once.
    let (separate, others): (Vec<_>, Vec<_>) =
        examples.iter().partition(|example| SEPARATE.contains(&example.name.as_str()));
    let calls = [others, separate];
    calls.iter().filter(|group| !group.is_empty()).try_for_each(|group| shell::run(&mut clippy(group)))
}

fn clippy(examples: &[&ExamplePackage]) -> Command {
    let mut cargo = shell::cargo();
    cargo.args(["clippy", "--quiet", "--locked", "--all-targets", "--manifest-path", MANIFEST]);
    // This flag applies to all selected packages, so each gets its features back by name.
    cargo.arg("--no-default-features");
    for example in examples {
        cargo.arg(format!("--package={}", example.name));
        // `EXAMPLE/FEATURE` would also enable the optional dependency of `deep-bugs` on that example.
        cargo.args(example.linted_features().iter().map(|feature| format!("--features={feature}")));
    }
    // Nothing is run, so the macros and build scripts need no optimiser.
    for setting in ["opt-level=0", "debug=false", "debug-assertions=true", "overflow-checks=true"] {
        cargo.arg(format!("--config=profile.dev.{setting}"));
        cargo.arg(format!("--config=profile.dev.package.'*'.{setting}"));
    }
    cargo.args(["--", "-D", "warnings"]);
    cargo.env("CARGO_TARGET_DIR", shell::target().join("examples")).env("CARGO_INCREMENTAL", "0");
    cargo
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_example_that_the_root_excludes_is_linted() {
        let root: toml::Table = shell::read(&shell::root().join("Cargo.toml")).unwrap().parse().unwrap();
        let excluded =
            root["workspace"]["exclude"].as_array().unwrap().iter().filter_map(toml::Value::as_str);
        let excluded: BTreeSet<_> = excluded.filter(|path| path.starts_with("examples/")).collect();
        let examples: Vec<_> = shell::members(MANIFEST).unwrap().iter().map(ExamplePackage::of).collect();
        assert_eq!(excluded, examples.iter().map(|example| example.folder.as_str()).collect());
    }
}

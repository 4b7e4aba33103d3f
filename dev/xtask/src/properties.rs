//! `cargo xtask properties`: runs the property tests on fresh inputs.
//!
//! `.cargo/config.toml` gives them a fixed seed, which this task overrides. A failure also leaves its input in a file
//! of regressions beside the test, which every later run tries first.

use crate::{TaskResult, cannot, failed, shell};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

#[derive(clap::Args)]
pub(crate) struct PropertiesArgs {
    /// Run only the property tests with this in their names
    name: Option<String>,
    /// The seed of the first round [default: a random one]
    #[arg(long, value_name = "N")]
    base: Option<u32>,
    /// The number of seeds
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = crate::positive())]
    rounds: u64,
}

pub(crate) fn run(args: &PropertiesArgs) -> TaskResult {
    let wanted = args.name.as_deref().unwrap_or_default();
    let mut targets = BTreeSet::new();
    let mut names = Vec::new();
    let files =
        shell::text(shell::command("git").args(["grep", "-l", "--untracked", "proptest! {$", "*.rs"]))?;
    for file in files.lines() {
        let source = shell::read(&shell::root().join(file))?;
        for name in property_names(&source).into_iter().filter(|name| name.contains(wanted)) {
            targets.insert(target_flag(file));
            names.push(name.to_owned());
        }
    }
    if names.is_empty() {
        return cannot(format!("no property test has `{wanted}` in its name"));
    }

    let base = args.base.map_or_else(|| RandomState::new().hash_one(()) >> 33, u64::from);
    println!("{} property tests, with {} seeds from base {base}", names.len(), args.rounds);
    for seed in base..base.saturating_add(args.rounds) {
        let mut cargo = shell::cargo();
        cargo.args(["test", "--quiet", "--locked", "--workspace"]).args(&targets).arg("--").args(&names);
        let output = shell::output(cargo.env("PROPTEST_RNG_SEED", seed.to_string()))?;
        if !output.status.success() {
            print!("{}", String::from_utf8_lossy(&output.stdout));
            eprint!("{}", String::from_utf8_lossy(&output.stderr));
            return failed(format!("seed {seed} failed: repeat it with `--base {seed} --rounds 1`"));
        }
        println!("seed {seed} held");
    }
    Ok(())
}

/// Returns the names of the functions in the blocks of the macro `proptest`.
fn property_names(source: &str) -> Vec<&str> {
    let mut names = Vec::new();
    let mut block_end = None;
    for line in source.lines() {
        let code = line.trim_start();
        let indentation = line.len() - code.len();
        if code.ends_with("proptest! {") {
            block_end = Some((indentation, "}"));
        } else if block_end == Some((indentation, code)) {
            block_end = None;
        } else if block_end.is_some()
            && let Some((name, _)) = code.strip_prefix("fn ").and_then(|rest| rest.split_once('('))
        {
            names.push(name);
        }
    }
    names
}

/// Returns the flag of `cargo test` that selects the tests of a file.
fn target_flag(file: &str) -> String {
    match file.split_once("/tests/") {
        Some((package, path)) if !package.contains("/src") => {
            format!("--test={}", path.split(['/', '.']).next().unwrap_or(path))
        }
        _ => "--lib".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn property_tests_are_found_with_their_targets() {
        let source =
            "mod tests {\n  proptest! {\n    fn a(x in 0..1) {\n    }\n    fn b(\n    }\n  }\n  fn c() {}\n}";
        assert_eq!(property_names(source), ["a", "b"]);
        let files = ["crates/kv/tests/store/scan.rs", "kv/tests/scan.rs", "core/src/log/tests/a.rs"];
        assert_eq!(files.map(target_flag), ["--test=store", "--test=scan", "--lib"]);
    }
}

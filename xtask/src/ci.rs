//! Everything that CI runs, in order.

use crate::campaign::{Flavour, build, build_release};
use crate::options::Options;
use crate::{TaskError, TaskResult, cannot, determinism, edges, failed, golden, guest, shell, spec, torture};
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::thread;
use std::time::Instant;

/// Number of seeds of the campaign in each CI run. The first seed is derived from the commit.
const CAMPAIGN: &str = "10000";

/// The crates that only this repository uses.
const UNPUBLISHED: [&str; 6] = [
    "xtask",
    "seedfast-guest",
    "seedfast-testkit",
    "seedfast-conformance",
    "example-bank",
    "example-register",
];

/// A step: its name and its function.
type CiStep = (&'static str, fn() -> TaskResult);

/// The steps: cheap checks first, and the tests last, so that their counts are at the end of the output.
const STEPS: [CiStep; 11] = [
    ("format", format),
    ("clippy", clippy),
    ("edges", edges::run),
    ("packages and their documentation", packages),
    ("release builds and specification", builds_and_specification),
    ("golden hashes", || golden::run(&Options::default())),
    ("determinism", || determinism::run(&Options::default())),
    ("campaign", campaign),
    ("torture", torture::short),
    ("guest and power cuts", guest::short),
    ("tests", tests),
];

/// Runs every step; stops at the first that fails.
pub(crate) fn run() -> TaskResult {
    let begin = Instant::now();
    for (number, (name, step)) in STEPS.iter().enumerate() {
        eprintln!("\n== {}/{} {name}", number + 1, STEPS.len());
        let start = Instant::now();
        step()?;
        eprintln!("== {name}: {:.1} s", start.elapsed().as_secs_f64());
    }
    eprintln!("== all: {:.1} s", begin.elapsed().as_secs_f64());
    Ok(())
}

/// Runs the test that checks the style.
pub(crate) fn tidy() -> TaskResult {
    shell::run(shell::cargo().args(["test", "--quiet", "--locked", "-p", "xtask", "--test", "tidy"]))
}

fn component(tool: &str, name: &str) -> TaskResult {
    match shell::output(shell::cargo().args([tool, "--version"])) {
        Ok(output) if output.status.success() => Ok(()),
        _ => cannot(format!("`cargo {tool}` is missing; `rustup component add {name}` installs it")),
    }
}

fn format() -> TaskResult {
    component("fmt", "rustfmt")?;
    shell::run(shell::cargo().args(["fmt", "--all", "--check"]))
}

fn clippy() -> TaskResult {
    component("clippy", "clippy")?;
    let arguments = ["clippy", "--quiet", "--locked", "--workspace", "--all-targets", "--", "-D", "warnings"];
    shell::run(shell::cargo().args(arguments))?;
    // No crate of the workspace enables this feature.
    let send = ["check", "--quiet", "--locked", "-p", "seedfast-core", "--features", "send"];
    shell::run(shell::cargo().args(send))
}

/// Packs every crate that is published, and builds the documentation as docs.rs would. The other steps compile the same
/// files, so the packages are not built again.
fn packages() -> TaskResult {
    let mut package = shell::cargo();
    package.args(["package", "--quiet", "--locked", "--workspace", "--no-verify", "--allow-dirty"]);
    let mut doc = shell::cargo();
    doc.args(["doc", "--quiet", "--locked", "--workspace", "--lib", "--no-deps"])
        .env("RUSTDOCFLAGS", "-D warnings");
    for name in UNPUBLISHED {
        package.args(["--exclude", name]);
    }
    shell::run(&mut package).and_then(|()| shell::run(&mut doc))
}

/// Runs both at the same time, because the end of a release build uses only one processor.
fn builds_and_specification() -> TaskResult {
    let quick = Options::parse(&["--quick"], &["quick"])?;
    thread::scope(|scope| {
        let specification = scope.spawn(|| spec::run(&quick));
        let built = build_release();
        built.and(specification.join().expect("the check of the specification does not panic"))
    })
}

fn campaign() -> TaskResult {
    let summary = build(Flavour::USUAL)?.run(&["--seeds", CAMPAIGN])?;
    let figures = ["seeds", "failures", "events", "rerun_checked", "rerun_mismatches", "trace_hash_sum"];
    let figures: Vec<String> = figures.iter().map(|name| format!("{name} {}", summary[*name])).collect();
    println!("{}", figures.join(", "));
    if summary["failures"] != 0 {
        println!("{}", summary["failed"]);
    }
    match (summary["failures"].as_u64(), summary["rerun_mismatches"].as_u64()) {
        (Some(0), Some(0)) => Ok(()),
        _ => failed(
            "the campaign above failed; `seedfast run` with the same --seeds prints the replay command",
        ),
    }
}

/// Runs the README's test command and adds up its results.
fn tests() -> TaskResult {
    let mut cargo = shell::cargo();
    cargo.args(["test", "--locked", "--workspace"]).stdout(Stdio::piped());
    eprintln!("$ {}", shell::line(&cargo));
    let mut child =
        cargo.spawn().map_err(|error| TaskError::Cannot(format!("cargo cannot be started: {error}")))?;
    let mut sum = [0; 3];
    for line in BufReader::new(child.stdout.take().expect("it is piped")).lines().map_while(Result::ok) {
        println!("{line}");
        if let Some(counts) = line.strip_prefix("test result: ") {
            for (sum, count) in sum.iter_mut().zip(results(counts)) {
                *sum += count;
            }
        }
    }
    let status =
        child.wait().map_err(|error| TaskError::Cannot(format!("cannot wait for cargo: {error}")))?;
    let [passed, broken, skipped] = sum;
    println!("\n{passed} passed, {broken} failed, {skipped} skipped");
    if status.success() && passed > 0 {
        Ok(())
    } else {
        failed(format!("`cargo test --workspace` ended with {status}"))
    }
}

/// Returns the numbers of passed, failed and ignored tests in `ok. 3 passed; 0 failed; 1 ignored; ...`.
fn results(line: &str) -> [u64; 3] {
    ["passed", "failed", "ignored"].map(|what| {
        let words: Vec<&str> = line.split([' ', ';']).filter(|word| !word.is_empty()).collect();
        let at = words.iter().position(|word| *word == what);
        at.and_then(|at| words.get(at.checked_sub(1)?)?.parse().ok()).unwrap_or(0)
    })
}

#[cfg(test)]
mod tests_of_results {
    #[test]
    fn the_summary_line_of_cargo_test_is_parsed() {
        let line = "ok. 12 passed; 1 failed; 2 ignored; 0 measured; 0 filtered out; finished in 0.03s";
        assert_eq!(super::results(line), [12, 1, 2]);
    }
}

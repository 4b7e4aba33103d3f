//! The step `tests` of CI: `cargo test --workspace`, with the counts of its results and the tests that it leaves out.

use crate::ci::leave_out;
use crate::products::{self, Product};
use crate::{TaskError, TaskResult, failed, javascript, shell};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The numbers of passed, failed and skipped tests.
static TESTS: Mutex<[u64; 3]> = Mutex::new([0; 3]);

/// Returns the numbers of tests that have passed, failed and been skipped so far.
pub(crate) fn counts() -> [u64; 3] {
    *TESTS.lock().expect("no holder of the lock panics")
}

/// Installs the test runners that `.ci/runners/` pins, and returns their directory.
fn install_runners() -> TaskResult<PathBuf> {
    let directory = shell::target().join("tools/runners");
    crate::python::environment("runners/.venv", ".ci/runners/requirements.txt")?;
    for name in ["package.json", "package-lock.json"] {
        shell::write(&directory.join(name), &shell::read(&shell::root().join(".ci/runners").join(name))?)?;
    }
    javascript::install(&directory)?;
    Ok(directory)
}

/// Runs the tests of these products. For all products, this is the README's command.
pub(crate) fn run(products: &[Product]) -> TaskResult {
    let runners = install_runners()?;
    let omitted = Vec::from_iter(products::packages_of_others(products)?);
    if omitted.is_empty() {
        return counted_tests(&runners, &[]);
    }
    leave_out(format!("the test programs of {}", omitted.join(", ")));
    let programs = counted_tests(&runners, &["--tests", "--config", &runner_that_skips(&omitted)]);
    // A skipped doctest that should panic would fail, so all of them run.
    programs.and(counted_tests(&runners, &["--doc"]))
}

/// Returns the setting with which cargo skips the test programs of these packages. With `-p` or `--exclude` it would
/// select other features, and compile the crates again.
fn runner_that_skips(packages: &[String]) -> String {
    let script = format!(r#"case $CARGO_PKG_NAME in {}) ;; *) exec "$0" "$@" ;; esac"#, packages.join("|"));
    format!("target.'cfg(unix)'.runner = ['sh', '-c', '{script}']")
}

/// Runs `cargo test --workspace` with further arguments, and adds up its results.
fn counted_tests(runners: &Path, arguments: &[&str]) -> TaskResult {
    let mut cargo = shell::cargo();
    // Tests report on standard error that they are left out.
    let pipe = io::pipe().and_then(|(reader, writer)| Ok((reader, writer.try_clone()?, writer)));
    let (output, out, errors) =
        pipe.map_err(|error| TaskError::Cannot(format!("no pipe can be made: {error}")))?;
    cargo.env("SEEDFAST_RUNNERS", runners);
    cargo
        .args(["test", "--locked", "--workspace", "--no-fail-fast"])
        .args(arguments)
        .stdout(out)
        .stderr(errors);
    eprintln!("$ {}", shell::line(&cargo));
    let mut child =
        cargo.spawn().map_err(|error| TaskError::Cannot(format!("cargo cannot be started: {error}")))?;
    // The output ends only when this process has closed its copies of the pipe.
    drop(cargo);
    let mut sum = [0; 3];
    for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        println!("{line}");
        left_out(&line).into_iter().for_each(leave_out);
        if let Some(counts) = line.strip_prefix("test result: ") {
            for (sum, count) in sum.iter_mut().zip(results(counts)) {
                *sum += count;
            }
        }
    }
    let status =
        child.wait().map_err(|error| TaskError::Cannot(format!("cannot wait for cargo: {error}")))?;
    for (total, count) in TESTS.lock().expect("no holder of the lock panics").iter_mut().zip(sum) {
        *total += count;
    }
    if status.success() && sum[0] > 0 {
        Ok(())
    } else {
        failed(format!("`cargo test --workspace` ended with {status}"))
    }
}

/// Returns the name and the reason if this line of `cargo test` reports a test that is ignored or left out
/// (`dev/testkit/src/skip.rs`).
fn left_out(line: &str) -> Option<String> {
    if let Some((_, report)) = line.split_once("left out: ") {
        return Some(report.to_owned());
    }
    let (name, reason) = line.strip_prefix("test ")?.split_once(" ... ignored")?;
    Some(format!("{name}: {}", reason.strip_prefix(", ").unwrap_or("ignored")))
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
mod tests {
    #[test]
    fn the_summary_line_of_cargo_test_is_parsed() {
        let line = "ok. 12 passed; 1 failed; 2 ignored; 0 measured; 0 filtered out; finished in 0.03s";
        assert_eq!(super::results(line), [12, 1, 2]);
    }

    #[test]
    fn tests_that_did_not_run_are_found_with_their_reasons() {
        let lines = ["test a ... ok", "test b ... ignored, slow", "test c ... left out: show: c: no browser"];
        assert_eq!(
            lines.map(super::left_out),
            [None, Some("b: slow".into()), Some("show: c: no browser".into())]
        );
    }
}

//! `cargo xtask slowest`: runs each test in a process of its own, and prints those that take the most time.
//!
//! CPU time includes the children for which a test has waited. Work that tests share within one process counts for each
//! of them, so the sums exceed those of `cargo test`. Tests in documentation are left out.

use crate::{TaskResult, cannot, failed, parallel, shell};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// Runs its arguments, sends all their output to standard output, and prints their times to standard error.
const TIMED: &str = r#"TIMEFORMAT='%R %U %S'; time { "$@"; } 2>&1"#;

#[derive(clap::Args)]
pub(crate) struct SlowestArgs {
    /// Measure only the tests with this in their names, which begin with that of their target
    name: Option<String>,
    /// The number of tests to print
    #[arg(long, value_name = "N", default_value_t = 30)]
    count: usize,
    /// Sort by CPU time instead of wall time
    #[arg(long)]
    cpu: bool,
}

/// The command that runs one test.
struct SingleTest {
    name: String,
    words: Vec<String>,
    /// Cargo runs a test in the directory of its package.
    package: PathBuf,
}

struct TestDuration {
    name: String,
    wall_s: f64,
    cpu_s: f64,
    has_passed: bool,
}

pub(crate) fn run(args: &SlowestArgs) -> TaskResult {
    let wanted = args.name.as_deref().unwrap_or_default();
    let mut tests = all_tests()?;
    tests.retain(|test| test.name.contains(wanted));
    if tests.is_empty() {
        return cannot(format!("no test has `{wanted}` in its name: see `cargo test --workspace -- --list`"));
    }
    let mut durations = parallel::map(tests.into_iter(), measure)?;
    let key = |test: &TestDuration| if args.cpu { test.cpu_s } else { test.wall_s };
    durations.sort_by(|a, b| key(b).total_cmp(&key(a)));

    println!("  wall s    CPU s  test");
    for TestDuration { name, wall_s, cpu_s, .. } in durations.iter().take(args.count) {
        println!("{wall_s:8.1} {cpu_s:8.1}  {name}");
    }
    let wall_s: f64 = durations.iter().map(|test| test.wall_s).sum();
    let cpu_s: f64 = durations.iter().map(|test| test.cpu_s).sum();
    println!("{wall_s:8.1} {cpu_s:8.1}  all {}", durations.len());
    let broken: Vec<&str> =
        durations.iter().filter(|test| !test.has_passed).map(|test| test.name.as_str()).collect();
    if broken.is_empty() { Ok(()) } else { failed(format!("these tests failed: {}", broken.join(", "))) }
}

fn all_tests() -> TaskResult<Vec<SingleTest>> {
    let messages = shell::text(shell::test_build().arg("--message-format=json-render-diagnostics"))?;
    let mut tests = Vec::new();
    for artifact in messages.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
        if artifact["profile"]["test"] == true
            && let Some(program) = artifact["executable"].as_str()
            && let Some(target) = artifact["target"]["name"].as_str()
            && let Some(manifest) = artifact["manifest_path"].as_str()
        {
            tests.extend(tests_of(program, target, &Path::new(manifest).with_file_name(""))?);
        }
    }
    Ok(tests)
}

fn tests_of(program: &str, target: &str, package: &Path) -> TaskResult<Vec<SingleTest>> {
    let test = |name, words: &[&str]| SingleTest {
        name,
        words: words.iter().map(ToString::to_string).collect(),
        package: package.to_owned(),
    };
    let listing = shell::text(shell::command(program).arg("--list").current_dir(package))?;
    // A program without Rust's harness is one test.
    if listing.is_empty() {
        return Ok(vec![test(target.to_owned(), &[program])]);
    }
    let names = listing.lines().filter_map(|line| line.strip_suffix(": test"));
    Ok(names.map(|name| test(format!("{target}::{name}"), &[program, "--exact", name])).collect())
}

fn measure(test: SingleTest) -> TaskResult<TestDuration> {
    let mut bash = shell::command("bash");
    bash.args(["-c", TIMED, "bash"]).args(&test.words);
    let output = shell::output(bash.current_dir(&test.package).env("CARGO_MANIFEST_DIR", &test.package))?;
    // Some locales have a decimal comma.
    let printed = String::from_utf8_lossy(&output.stderr).replace(',', ".");
    let line = printed.lines().last().unwrap_or_default();
    let times: Vec<f64> = line.split(' ').filter_map(|word| word.parse().ok()).collect();
    let [wall_s, user_s, system_s] = times[..] else {
        return cannot(format!("bash has not timed {}: {printed}", test.name));
    };
    Ok(TestDuration {
        name: test.name,
        wall_s,
        cpu_s: user_s + system_s,
        has_passed: output.status.success(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_and_the_failure_of_a_test_do_not_hide_its_time() {
        let words = ["sh", "-c", "sleep 0.05; printf '0 0 0' >&2; exit 1"].map(String::from).into();
        let duration =
            measure(SingleTest { name: "a".into(), words, package: shell::root().into() }).unwrap();
        assert!(duration.wall_s >= 0.05 && !duration.has_passed);
    }
}

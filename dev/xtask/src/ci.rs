//! Everything that CI runs, in order.

use crate::campaign::{Flavour, SimulatorProgram, build, build_program, build_release};
use crate::newcomer::{readme, tutorial};
use crate::{TaskError, TaskResult, cannot, edges, failed, guest, javascript, shell, task, torture};
use CiCheck::{Always, Heavy, Scaled};
use clap::builder::PossibleValuesParser;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Mutex;
use std::time::Instant;

/// A step: its name, which is that of its task if it has one, and what it runs.
type CiStep = (&'static str, CiCheck);

/// What a step runs, with and without `--all`.
#[derive(Clone, Copy)]
enum CiCheck {
    /// The same in both cases.
    Always(fn() -> TaskResult),
    /// Only with `--all`, or if it is chosen.
    Heavy(fn() -> TaskResult),
    /// `light` on the build of the tests, and with `--all` the `full` check on the release builds.
    Scaled { light: fn() -> TaskResult, full: fn() -> TaskResult },
}

/// The step that begins in idle time, because no step before it needs its results.
const RELEASE_BUILDS: &str = "release-builds";

/// The steps: cheap checks first.
///
/// Without `--all` they use only the build of the tests, because a first run on two cores has 70 minutes, of which the
/// release builds alone would take more than ten. Steps that install or build much else are heavy for the same reason.
const STEPS: &[CiStep] = &[
    ("format", Always(format)),
    ("edges", Always(edges::run)),
    ("javascript", Always(javascript::run)),
    ("python", Always(crate::python::run)),
    ("workflows", Always(crate::workflows::in_ci)),
    ("alerts", Always(crate::alerts::in_ci)),
    ("book", Always(crate::book::in_ci)),
    ("golden", Always(|| task("golden"))),
    ("clippy", Always(clippy)),
    ("packages", Always(packages)),
    ("tests", Always(tests)),
    ("torture", Always(torture::short)),
    ("campaign", Always(|| campaign(Flavour::DEBUG, 1_000))),
    ("executables", Always(crate::executables::in_ci)),
    ("correct", Always(crate::correct::in_ci)),
    ("roots", Heavy(crate::roots::in_ci)),
    ("compose", Heavy(crate::compose::in_ci)),
    ("raft-tutorial", Heavy(|| task("raft-tutorial"))),
    (RELEASE_BUILDS, Heavy(build_release)),
    ("determinism", Scaled { light: crate::determinism::of_test_build, full: || task("determinism") }),
    ("readme", Scaled { light: || readme::in_ci(Flavour::DEBUG), full: || readme::in_ci(Flavour::USUAL) }),
    (
        "tutorial",
        Scaled { light: || tutorial::in_ci(Flavour::DEBUG), full: || tutorial::in_ci(Flavour::USUAL) },
    ),
    ("traces", Scaled { light: || on_test_build("traces --seeds 0..20"), full: || task("traces") }),
    ("release-campaign", Heavy(|| campaign(Flavour::USUAL, 5_000))),
    ("explore", Heavy(|| task("explore"))),
    ("guest", Heavy(guest::short)),
    ("confined", Heavy(crate::confined::tests)),
    ("examples", Heavy(|| task("examples --test"))),
    // Last, because they need Python 3.10 or other standard libraries, which a machine may be unable to get.
    ("spec", Heavy(|| task("spec --quick"))),
    ("macos", Heavy(crate::macos::run)),
    ("arm64", Heavy(|| task("arm64"))),
];

/// The task that lints the changed examples. It only computes, so it runs while the steps wait or use one processor.
const LINT_OF_EXAMPLES: &str = "examples --changed";

/// The numbers of passed, failed and skipped tests.
static TESTS: Mutex<[u64; 3]> = Mutex::new([0; 3]);

/// The checks and tests that did not run, each with its reason.
static LEFT_OUT: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Notes for the end of the output that a check did not run.
pub(crate) fn leave_out(what_and_why: String) {
    LEFT_OUT.lock().expect("no holder of the lock panics").push(what_and_why);
}

/// Returns the parser of the name of a step.
pub(crate) fn step_names() -> PossibleValuesParser {
    PossibleValuesParser::new(STEPS.iter().map(|(name, _)| *name))
}

/// Runs the `chosen` steps, or all, until one fails. What was left out and the counts of the tests end the output.
pub(crate) fn run(chosen: &[String], all: bool) -> TaskResult {
    let result = steps(chosen, all);
    for what in LEFT_OUT.lock().expect("no holder of the lock panics").iter() {
        println!("left out: {what}");
    }
    let [passed, broken, skipped] = *TESTS.lock().expect("no holder of the lock panics");
    println!("\n{passed} passed, {broken} failed, {skipped} skipped");
    result
}

fn steps(chosen: &[String], all: bool) -> TaskResult {
    let begin = Instant::now();
    let lint = chosen.is_empty().then(|| IdleTask::start(LINT_OF_EXAMPLES)).transpose()?;
    let mut builds =
        (all && chosen.is_empty()).then(|| IdleTask::start(&format!("ci {RELEASE_BUILDS}"))).transpose()?;
    for (number, (name, check)) in
        (1..).zip(STEPS).filter(|(_, (name, _))| chosen.is_empty() || chosen.iter().any(|step| step == name))
    {
        let step = match *check {
            Heavy(_) if !all && chosen.is_empty() => {
                leave_out(format!("{name}: add --all"));
                continue;
            }
            Scaled { light, .. } if !all => light,
            Always(step) | Heavy(step) | Scaled { full: step, .. } => step,
        };
        eprintln!("\n== {number}/{} {name}", STEPS.len());
        let start = Instant::now();
        match builds.take_if(|_| *name == RELEASE_BUILDS) {
            Some(begun) => begun.finish()?,
            None => step()?,
        }
        eprintln!("== {name}: {:.1} s", start.elapsed().as_secs_f64());
    }
    lint.map_or(Ok(()), IdleTask::finish)?;
    eprintln!("== all: {:.1} s", begin.elapsed().as_secs_f64());
    Ok(())
}

/// Runs a task that takes `--binary` with the build of the tests.
fn on_test_build(line: &str) -> TaskResult {
    let binary = build(Flavour::DEBUG)?;
    let words = line.split(' ').map(OsStr::new);
    crate::task_with(words.chain([OsStr::new("--binary"), binary.path.as_os_str()]))
}

/// A task in a process of the lowest priority, with its output in a file.
struct IdleTask {
    name: String,
    process: Child,
    log: PathBuf,
}

impl IdleTask {
    fn start(name: &str) -> TaskResult<Self> {
        let log = shell::target().join(format!("xtask/{}.log", name.replace(' ', "")));
        shell::write(&log, "")?;
        let spawn = || -> io::Result<Child> {
            let file = File::create(&log)?;
            let mut nice = shell::command("nice");
            nice.args(["-n", "19"]).arg(std::env::current_exe()?).args(name.split(' '));
            nice.stdout(file.try_clone()?).stderr(file).spawn()
        };
        let process = spawn().or_else(|error| cannot(format!("`{name}` cannot be started: {error}")))?;
        Ok(IdleTask { name: name.to_owned(), process, log })
    }

    /// Waits for the task, and prints its output.
    fn finish(mut self) -> TaskResult {
        let status =
            self.process.wait().or_else(|error| cannot(format!("cannot wait for a task: {error}")))?;
        eprintln!("\n== {}\n{}", self.name, shell::read(&self.log)?);
        if status.success() { Ok(()) } else { failed(format!("`{}` ended with {status}", self.name)) }
    }
}

impl Drop for IdleTask {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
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
    shell::run(shell::cargo().args(send))?;
    // The workspace enables all that programs need, so only these builds have the code that takes its place.
    let production = "-p example-raft --example readme";
    for selection in ["-p seedfast-protocol --features sim", "-p seedfast --features contracts", production] {
        let mut cargo = shell::cargo();
        cargo.args(["clippy", "--quiet", "--locked", "--no-default-features"]).args(selection.split(' '));
        shell::run(cargo.args(["--", "-D", "warnings"]))?;
    }
    Ok(())
}

/// Runs clippy over the workspaces that the root excludes, or their tests.
pub(crate) fn examples(only_changed: bool, runs_tests: bool) -> TaskResult {
    let manifest: toml::Table =
        shell::read(&shell::root().join("Cargo.toml"))?.parse().expect("cargo has read the manifest");
    let excluded =
        manifest["workspace"]["exclude"].as_array().into_iter().flatten().filter_map(toml::Value::as_str);
    for path in excluded.filter(|path| path.starts_with("examples/")) {
        if only_changed && crate::last_release::has_same_build(path)? {
            println!("left out: {path}, which is as in the last release");
            continue;
        }
        if runs_tests {
            // They keep their own profiles, because campaigns need the optimiser.
            let mut cargo = shell::cargo();
            cargo.current_dir(shell::root().join(path)).args(["test", "--quiet", "--locked"]);
            cargo.args((path == "examples/deep-bugs").then_some("--release"));
            shell::run(cargo.env("CARGO_TARGET_DIR", shell::target().join("example-tests")))?;
            continue;
        }
        shell::run(in_example("clippy", Path::new(path)).args(["--locked", "--", "-D", "warnings"]))?;
    }
    Ok(())
}

/// Creates a command of cargo for the workspace of an example. They share a build directory, and with it most
/// dependencies.
fn in_example(subcommand: &str, folder: &Path) -> Command {
    let mut cargo = shell::cargo();
    cargo.args([subcommand, "--quiet", "--all-targets", "--manifest-path"]).arg(folder.join("Cargo.toml"));
    if folder.ends_with("examples/crates") {
        // The same Rust code, without minutes of compiling SQLite and aws-lc.
        cargo.args(["--no-default-features", "--features", "ring"]);
    }
    if folder.ends_with("examples/libraries") || folder.ends_with("examples/tokio") {
        // Only its tests compile the large libraries.
        cargo.arg("--no-default-features");
    }
    // Nothing is run, and workspaces share a dependency only if their profiles agree.
    for setting in ["opt-level=0", "debug=false", "debug-assertions=true", "overflow-checks=true"] {
        cargo.arg(format!("--config=profile.dev.{setting}"));
        cargo.arg(format!("--config=profile.dev.package.'*'.{setting}"));
    }
    cargo.env("CARGO_TARGET_DIR", shell::target().join("examples")).env("CARGO_INCREMENTAL", "0");
    cargo
}

/// Packs every crate that is published, and builds the documentation as docs.rs would. The other steps compile the same
/// files, so the packages are not built again.
fn packages() -> TaskResult {
    crate::release::published::unpack(shell::root(), crate::newcomer::empty_directory("packages")?.path())?;
    let mut doc = shell::cargo();
    doc.args(["doc", "--quiet", "--locked", "--workspace", "--lib", "--no-deps"])
        .env("RUSTDOCFLAGS", "-D warnings");
    shell::run(&mut doc)
}

/// Runs seeds that are derived from the sources. Every change of the code gets new ones, and a rebase or a merge of the
/// same code keeps them, so that CI gives the verdict that the developer saw.
fn campaign(flavour: Flavour, count: u64) -> TaskResult {
    // Its mix has the components too, but only `seedfast` has the hash of the core's sources.
    let binary = build_program(SimulatorProgram::COMPONENTS, flavour)?;
    let build = &build(flavour)?.run(&["--seeds", "0..1"])?["build"];
    let sources = build["sources"].as_str().and_then(|hash| u64::from_str_radix(hash, 16).ok());
    let Some(sources) = sources else {
        return cannot(format!("the build names no hash of its sources: {build}"));
    };
    let first = sources % 1_000_000 * 1_000_000;
    let seeds = format!("{first}..{}", first + count);
    println!("--seeds {seeds}");
    let summary = binary.run(&["--seeds", &seeds])?;
    let figures = ["seeds", "failures", "events", "rerun_checked", "rerun_mismatches", "trace_hash_sum"];
    let figures: Vec<String> = figures.iter().map(|name| format!("{name} {}", summary[*name])).collect();
    println!("{}", figures.join(", "));
    if summary["failures"] != 0 {
        println!("{}", summary["failed"]);
    }
    match (summary["failures"].as_u64(), summary["rerun_mismatches"].as_u64()) {
        (Some(0), Some(0)) => Ok(()),
        _ => failed(
            "the campaign above failed; `cargo components run` with the same --seeds prints the replay command",
        ),
    }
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

/// Runs the README's test command and adds up its results.
fn tests() -> TaskResult {
    let mut cargo = shell::cargo();
    // Tests report on standard error that they are left out.
    let pipe = io::pipe().and_then(|(reader, writer)| Ok((reader, writer.try_clone()?, writer)));
    let (output, out, errors) =
        pipe.map_err(|error| TaskError::Cannot(format!("no pipe can be made: {error}")))?;
    cargo.env("SEEDFAST_RUNNERS", install_runners()?);
    cargo.args(["test", "--locked", "--workspace", "--no-fail-fast"]).stdout(out).stderr(errors);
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
    *TESTS.lock().expect("no holder of the lock panics") = sum;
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
mod tests_of_results {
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

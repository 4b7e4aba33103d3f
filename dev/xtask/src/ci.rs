//! Everything that CI runs, in order.

use crate::campaign::{Flavour, SimulatorProgram, build, build_program, build_release};
use crate::newcomer::{readme, tutorial};
use crate::products::Product::{self, Programs, Protocols, Store};
use crate::{TaskResult, cannot, edges, failed, guest, javascript, shell, task, test_step, torture};
use CiCheck::{Always, ByProduct, Heavy, Scaled};
use clap::builder::PossibleValuesParser;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::process::Child;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// A step: its name, which is that of its task if it has one, the products that it checks, and what it runs.
type CiStep = (&'static str, &'static [Product], CiCheck);

/// What a step runs, with and without `--all`.
#[derive(Clone, Copy)]
enum CiCheck {
    /// The same in both cases.
    Always(fn() -> TaskResult),
    /// The same in both cases, for the selected products.
    ByProduct(fn(&[Product]) -> TaskResult),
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
    ("format", &Product::ALL, Always(format)),
    ("edges", &Product::ALL, Always(edges::run)),
    ("javascript", &Product::ALL, Always(javascript::run)),
    ("python", &Product::ALL, Always(crate::python::run)),
    ("workflows", &Product::ALL, Always(crate::workflows::in_ci)),
    ("alerts", &[Protocols, Store], Always(crate::alerts::in_ci)),
    ("book", &Product::ALL, Always(crate::book::in_ci)),
    ("golden", &Product::ALL, Always(|| task("golden"))),
    ("clippy", &Product::ALL, Always(clippy)),
    ("packages", &Product::ALL, Always(packages)),
    ("tests", &Product::ALL, ByProduct(test_step::run)),
    ("torture", &[Store], Always(torture::short)),
    ("campaign", &[Store], Always(|| campaign(Flavour::DEBUG, 1_000))),
    ("executables", &[Programs], Always(crate::executables::in_ci)),
    ("correct", &[Programs], Always(crate::correct::in_ci)),
    ("roots", &[Programs], Heavy(crate::roots::in_ci)),
    ("compose", &[Programs], Heavy(crate::compose::in_ci)),
    ("raft-tutorial", &[Protocols], Heavy(|| task("raft-tutorial"))),
    (RELEASE_BUILDS, &[Store, Programs], Heavy(build_release)),
    (
        "determinism",
        &[Store],
        Scaled { light: crate::determinism::of_test_build, full: || task("determinism") },
    ),
    (
        "readme",
        &[Store, Programs],
        Scaled { light: || readme::in_ci(Flavour::DEBUG), full: || readme::in_ci(Flavour::USUAL) },
    ),
    (
        "tutorial",
        &[Programs],
        Scaled { light: || tutorial::in_ci(Flavour::DEBUG), full: || tutorial::in_ci(Flavour::USUAL) },
    ),
    ("traces", &[Store], Scaled { light: || on_test_build("traces --seeds 0..20"), full: || task("traces") }),
    ("release-campaign", &[Store], Heavy(|| campaign(Flavour::USUAL, 5_000))),
    ("explore", &[Store], Heavy(|| task("explore"))),
    ("guest", &[Store], Heavy(guest::short)),
    ("confined", &Product::ALL, Heavy(crate::confined::tests)),
    ("examples", WITH_EXAMPLES, Heavy(|| task("examples --test"))),
    // Last, because they need Python 3.10 or other standard libraries, which a machine may be unable to get.
    ("spec", &[Store], Heavy(|| task("spec --quick"))),
    ("macos", &Product::ALL, Heavy(crate::macos::run)),
    ("arm64", &Product::ALL, Heavy(|| task("arm64"))),
];

/// The products that have examples outside the root workspace.
const WITH_EXAMPLES: &[Product] = &[Protocols, Programs];

/// The task that lints the changed examples. It only computes, so it runs while the steps wait or use one processor.
const LINT_OF_EXAMPLES: &str = "examples --changed";

/// The checks and tests that did not run, each with its reason.
static LEFT_OUT: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Notes for the end of the output that a check did not run.
pub(crate) fn leave_out(what_and_why: String) {
    LEFT_OUT.lock().expect("no holder of the lock panics").push(what_and_why);
}

#[derive(clap::Args)]
pub(crate) struct CiArgs {
    /// Run only the steps and tests of these products, and only the steps with these names
    #[arg(value_name = "PRODUCT_OR_STEP", value_parser = known_names())]
    names: Vec<String>,
    /// Also run the heavy steps, such as the release builds, the guest and other platforms, and the full forms of the others
    #[arg(long)]
    all: bool,
    /// The time in which `.ci/run` has built the tests and this program
    #[arg(long, hide = true)]
    build_seconds: Option<u64>,
}

fn known_names() -> PossibleValuesParser {
    PossibleValuesParser::new(
        Product::ALL.map(Product::name).into_iter().chain(STEPS.iter().map(|step| step.0)),
    )
}

impl CiArgs {
    fn is_named(&self, name: &str) -> bool {
        self.names.iter().any(|given| given == name)
    }

    /// Returns the named products, or all if none is named.
    fn products(&self) -> Vec<Product> {
        let named: Vec<_> =
            Product::ALL.into_iter().filter(|product| self.is_named(product.name())).collect();
        if named.is_empty() { Product::ALL.into() } else { named }
    }

    fn names_steps(&self) -> bool {
        STEPS.iter().any(|(name, ..)| self.is_named(name))
    }

    /// Whether to run something that concerns these products. Names of steps take precedence over those of products.
    fn selects(&self, step: &str, concerned: &[Product]) -> bool {
        if self.names_steps() {
            self.is_named(step)
        } else {
            self.products().iter().any(|product| concerned.contains(product))
        }
    }
}

/// The elapsed time of each step that has run.
#[derive(Default)]
struct StepTimes(Vec<(&'static str, Duration)>);

impl StepTimes {
    fn measure(&mut self, name: &'static str, step: impl FnOnce() -> TaskResult) -> TaskResult {
        let start = Instant::now();
        let result = step();
        eprintln!("== {name}: {:.1} s", start.elapsed().as_secs_f64());
        self.0.push((name, start.elapsed()));
        result
    }

    fn print(&self) {
        let total: Duration = self.0.iter().map(|(_, time)| time).sum();
        println!();
        for (name, time) in self.0.iter().chain(&[("all", total)]) {
            println!("{:7.1} s  {name}", time.as_secs_f64());
        }
    }
}

/// Runs the selected steps until one fails. Their times, what was left out and the counts of the tests end the output.
pub(crate) fn run(args: &CiArgs) -> TaskResult {
    let mut times = StepTimes::default();
    times.0.extend(args.build_seconds.map(|seconds| ("build", Duration::from_secs(seconds))));
    let result = steps(args, &mut times);
    times.print();
    for what in LEFT_OUT.lock().expect("no holder of the lock panics").iter() {
        println!("left out: {what}");
    }
    let [passed, broken, skipped] = test_step::counts();
    println!("\n{passed} passed, {broken} failed, {skipped} skipped");
    result
}

fn steps(args: &CiArgs, times: &mut StepTimes) -> TaskResult {
    let lint = args
        .selects(LINT_OF_EXAMPLES, WITH_EXAMPLES)
        .then(|| IdleTask::start(LINT_OF_EXAMPLES))
        .transpose()?;
    let mut builds = (args.all && args.names.is_empty())
        .then(|| IdleTask::start(&format!("ci {RELEASE_BUILDS}")))
        .transpose()?;
    for (number, &(name, concerned, check)) in (1..).zip(STEPS) {
        if !args.selects(name, concerned) {
            if !args.names_steps() {
                leave_out(format!("{name}: it checks another product"));
            }
            continue;
        }
        if matches!(check, Heavy(_)) && !args.all && !args.is_named(name) {
            leave_out(format!("{name}: add --all"));
            continue;
        }
        eprintln!("\n== {number}/{} {name}", STEPS.len());
        times.measure(name, || match (builds.take_if(|_| name == RELEASE_BUILDS), check) {
            (Some(begun), _) => begun.finish(),
            (None, ByProduct(step)) => step(&args.products()),
            (None, Scaled { light, .. }) if !args.all => light(),
            (None, Always(step) | Heavy(step) | Scaled { full: step, .. }) => step(),
        })?;
    }
    lint.map_or(Ok(()), |lint| times.measure("the rest of the lint of examples", || lint.finish()))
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
    let binary = build_program(SimulatorProgram::COMPONENTS, flavour)?;
    let build = &binary.run(&["--seeds", "0..1"])?["build"];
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_product_selects_its_steps_unless_steps_are_named() {
        let selected = |names: &[&str]| -> Vec<&str> {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            let args = CiArgs { names, all: false, build_seconds: None };
            STEPS.iter().filter(|step| args.selects(step.0, step.1)).map(|step| step.0).collect()
        };
        assert_eq!(selected(&[]).len(), STEPS.len());
        assert_eq!(selected(&["protocols", "store", "programs"]), selected(&[]));
        assert_eq!(selected(&["torture", "protocols", "tests"]), ["tests", "torture"]);
        let store = selected(&["store"]);
        assert_eq!(["tests", "torture", "correct"].map(|step| store.contains(&step)), [true, true, false]);
    }
}

//! Everything that CI runs, in order.

use crate::campaign::{Flavour, SimulatorProgram, build_program, build_release};
use crate::newcomer::{readme, tutorial};
use crate::products::Product::{self, Programs, Protocols, Store};
use crate::{TaskResult, cannot, edges, failed, guest, javascript, shell, task, test_step, torture};
use CiCheck::{Always, ByProduct, Heavy, Scaled};
use clap::builder::PossibleValuesParser;
use std::collections::BTreeMap;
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
    /// `light`, which needs no release build, and with `--all` the `full` check.
    Scaled { light: fn() -> TaskResult, full: fn() -> TaskResult },
}

/// The steps that only compile, each in a build directory of its own. They begin at once in idle time, which the other steps
/// leave while they wait or use one processor. So the time of such a step is only that of its rest.
const BEGUN_EARLY: [&str; 3] = ["clippy", "clippy-examples", "release-builds"];

/// The steps: cheap checks first.
///
/// Without `--all` they use only the build of the tests, because a first run on two cores has 50 minutes, of which the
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
    ("packages", &Product::ALL, Always(packages)),
    ("tests", &Product::ALL, ByProduct(test_step::run)),
    ("torture", &[Store], Always(torture::short)),
    ("campaign", &[Store], Always(|| campaign(Flavour::DEBUG, 1_000))),
    ("executables", &[Programs], Always(crate::executables::in_ci)),
    ("correct", &[Programs], Always(crate::correct::in_ci)),
    ("api-docs", &Product::ALL, Heavy(api_docs)),
    ("roots", &[Programs], Heavy(crate::roots::in_ci)),
    ("compose", &[Programs], Heavy(crate::compose::in_ci)),
    ("raft-tutorial", &[Protocols], Heavy(|| task("raft-tutorial"))),
    ("release-builds", &[Store, Programs], Heavy(build_release)),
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
    ("clippy", &Product::ALL, Always(clippy)),
    (
        "clippy-examples",
        WITH_EXAMPLES,
        Scaled { light: || task("examples --changed"), full: || task("examples") },
    ),
    ("service", &[Programs], Heavy(|| task("readme service"))),
    ("traces", &[Store], Heavy(|| task("traces"))),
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

    /// Returns the steps to run, and notes those that are left out.
    fn steps(&self) -> Vec<CiStep> {
        let mut selected = Vec::new();
        for &step @ (name, concerned, check) in STEPS {
            if !self.selects(name, concerned) {
                if !self.names_steps() {
                    leave_out(format!("{name}: it checks another product"));
                }
            } else if matches!(check, Heavy(_)) && !self.all && !self.is_named(name) {
                leave_out(format!("{name}: add --all"));
            } else {
                selected.push(step);
            }
        }
        selected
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
    let selected = args.steps();
    let mut begun = BTreeMap::new();
    if !args.names_steps() {
        for &(name, ..) in selected.iter().filter(|step| BEGUN_EARLY.contains(&step.0)) {
            begun.insert(name, IdleStep::start(name, args.all)?);
        }
    }
    for (number, &(name, _, check)) in (1..).zip(&selected) {
        eprintln!("\n== {number}/{} {name}", selected.len());
        times.measure(name, || match (begun.remove(name), check) {
            (Some(step), _) => step.finish(),
            (None, ByProduct(step)) => step(&args.products()),
            (None, Scaled { light, .. }) if !args.all => light(),
            (None, Always(step) | Heavy(step) | Scaled { full: step, .. }) => step(),
        })?;
    }
    Ok(())
}

/// A step in a process of the lowest priority, with its output in a file.
struct IdleStep {
    name: &'static str,
    process: Child,
    log: PathBuf,
}

impl IdleStep {
    fn start(name: &'static str, is_full: bool) -> TaskResult<Self> {
        let log = shell::target().join(format!("xtask/{name}.log"));
        shell::write(&log, "")?;
        let spawn = || -> io::Result<Child> {
            let file = File::create(&log)?;
            let mut nice = shell::command("nice");
            nice.args(["-n", "19"]).arg(std::env::current_exe()?).args(["ci", name]);
            nice.args(is_full.then_some("--all"));
            nice.stdout(file.try_clone()?).stderr(file).spawn()
        };
        let process = spawn().or_else(|error| cannot(format!("`{name}` cannot be started: {error}")))?;
        Ok(IdleStep { name, process, log })
    }

    /// Waits for the step, and prints its output.
    fn finish(mut self) -> TaskResult {
        let status =
            self.process.wait().or_else(|error| cannot(format!("cannot wait for a task: {error}")))?;
        eprintln!("{}", shell::read(&self.log)?);
        if status.success() { Ok(()) } else { failed(format!("`{}` ended with {status}", self.name)) }
    }
}

impl Drop for IdleStep {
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
    let selections = [
        "--workspace --all-targets",
        // No crate of the workspace enables this feature.
        "-p seedfast-core --features send",
        // The workspace enables all that programs need, so only these builds have the code that takes its place.
        "--no-default-features -p seedfast-protocol --features sim",
        "--no-default-features -p seedfast --features contracts",
        "--no-default-features -p example-raft --example readme",
    ];
    for selection in selections {
        let mut cargo = shell::cargo();
        // Cargo locks a build directory, which would keep the other steps waiting.
        cargo.env("CARGO_TARGET_DIR", shell::target().join("lint"));
        cargo.args(["clippy", "--quiet", "--locked"]).args(selection.split(' '));
        shell::run(cargo.args(["--", "-D", "warnings"]))?;
    }
    Ok(())
}

/// Packs every crate that is published. The other steps compile the same files, so the packages are not built again.
fn packages() -> TaskResult {
    crate::release::published::unpack(shell::root(), crate::newcomer::empty_directory("packages")?.path())
        .map(drop)
}

/// Builds the documentation as docs.rs would.
fn api_docs() -> TaskResult {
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
            args.steps().iter().map(|step| step.0).collect()
        };
        assert_eq!(selected(&[]).len(), STEPS.iter().filter(|step| !matches!(step.2, Heavy(_))).count());
        assert_eq!(selected(&["traces"]), ["traces"]);
        assert!(BEGUN_EARLY.iter().all(|name| selected(&[name]) == [*name]));
        assert_eq!(selected(&["protocols", "store", "programs"]), selected(&[]));
        assert_eq!(selected(&["torture", "protocols", "tests"]), ["tests", "torture"]);
        let store = selected(&["store"]);
        assert_eq!(["tests", "torture", "correct"].map(|step| store.contains(&step)), [true, true, false]);
    }
}

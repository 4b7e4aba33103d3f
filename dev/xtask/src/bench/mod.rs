//! Benchmarks: each is a program that prints figures with stable names as JSON objects, the comparison of the server
//! with etcd ([`service`]), or its restart ([`start`]). A figure is the median of its runs.

mod clusters;
mod figures;
mod reads;
mod record;
mod security;
mod service;
mod start;

use crate::{TaskError, TaskResult, cannot, failed, shell};
use figures::Figures;
use serde_json::{Map, Value};

/// A program that prints figures, one JSON object on each line.
struct Bench {
    /// The name for `--only`: the first part of its figures' names.
    name: &'static str,
    /// The crate it belongs to.
    package: &'static str,
    /// Its directory, and its name among that crate's examples.
    example: (&'static str, &'static str),
}

/// A workspace of its own, whose usual profile is optimised.
const SERVICES: &str = "example-services";

/// All benchmarks except the comparison with etcd.
const BENCHES: [Bench; 6] = [
    Bench { name: "host", package: SERVICES, example: ("examples/services", "bench") },
    Bench { name: "world", package: "seedfast-sim", example: ("sim", "raw") },
    Bench { name: "core", package: "seedfast-core", example: ("core", "throughput") },
    Bench { name: "standard", package: "seedfast-scenarios", example: ("scenarios", "standard") },
    Bench { name: "journal", package: "seedfast-scenarios", example: ("scenarios", "journal") },
    Bench { name: "kv.allocations", package: "seedfast-server", example: ("server", "allocations") },
];

/// The name for `--only` of the comparison with etcd. Its figures also have other first parts, because they belong
/// together.
const SERVICE: &str = "kv";

fn serves(name: &str, only: &str) -> bool {
    only.starts_with(name) || name.starts_with(only)
}

#[derive(clap::Args)]
pub(crate) struct BenchArgs {
    /// Run only the benchmarks whose name or figures begin with this
    #[arg(long, value_name = "NAME")]
    only: Option<String>,
    /// Runs of each benchmark
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = crate::positive())]
    runs: u64,
    /// Another server, with which `start` compares this one
    #[arg(long, value_name = "FILE")]
    other_binary: Option<String>,
    /// Print the figures as one JSON object
    #[arg(long)]
    json: bool,
}

/// Runs all benchmarks, or those whose name or figures begin with `--only`.
pub(crate) fn run(args: &BenchArgs) -> TaskResult {
    let runs = args.runs;
    let only = args.only.as_deref().unwrap_or_default();
    let chosen: Vec<&Bench> = BENCHES.iter().filter(|bench| serves(bench.name, only)).collect();
    // If `--only` selects the figures of one program, the comparison with etcd is not run.
    let service = serves(SERVICE, only) && !chosen.iter().any(|bench| only.starts_with(bench.name));
    let restarts = serves(start::FIGURES, only);
    if chosen.is_empty() && !service && !restarts {
        let names: Vec<&str> = BENCHES.iter().map(|bench| bench.name).collect();
        return cannot(format!(
            "no benchmark is called `{only}`; there are {}, {SERVICE}, {}",
            names.join(", "),
            start::FIGURES
        ));
    }
    let mut figures = Figures::default();
    for bench in chosen {
        bench.measure(runs, &mut figures)?;
    }
    if service {
        service::measure(runs, only, &mut figures)?;
    }
    if restarts {
        start::measure(runs, args.other_binary.as_deref(), &mut figures)?;
    }
    let whole = only == SERVICE || BENCHES.iter().any(|bench| bench.name == only);
    let figures = figures.medians(|name| whole || name.starts_with(only));
    if args.json {
        println!("{}", Value::Object(figures));
    } else {
        for (name, value) in &figures {
            println!("{name:40} {value}");
        }
    }
    Ok(())
}

impl Bench {
    fn measure(&self, runs: u64, figures: &mut Figures) -> TaskResult {
        let (directory, example) = self.example;
        let source = shell::root().join(directory).join("examples").join(example).with_extension("rs");
        if !source.exists() {
            return failed(format!(
                "the program of the benchmark `{}` is missing: {}",
                self.name,
                shell::name(&source)
            ));
        }
        let mut cargo = shell::cargo();
        cargo.args(["build", "--quiet", "--locked", "-p", self.package, "--example", example]);
        let built = if self.package == SERVICES {
            let (workspace, target) =
                (shell::root().join(directory), shell::root().join(directory).join("target"));
            cargo.current_dir(workspace).env("CARGO_TARGET_DIR", &target);
            target.join("debug")
        } else {
            cargo.arg("--release");
            shell::target().join("release")
        };
        shell::run(&mut cargo)?;
        let program = built.join("examples").join(example);
        for round in 1..=runs {
            eprintln!("{} {round}/{runs}", self.name);
            let printed = shell::text(&mut shell::command(&program))?;
            for line in printed.lines().filter(|line| line.starts_with('{')) {
                let object: Map<String, Value> = serde_json::from_str(line)
                    .map_err(|error| TaskError::Failed(format!("{} printed `{line}`: {error}", self.name)))?;
                for (name, value) in object {
                    if let Some(value) = value.as_f64() {
                        figures.add(&name, value);
                    }
                }
            }
        }
        Ok(())
    }
}

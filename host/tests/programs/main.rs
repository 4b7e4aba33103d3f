//! Programs that use only the standard library, as the nodes of clusters. `examples/services` has those with tokio.

mod boots;
mod connections;
mod crashes;
mod draws;
mod early_ends;
mod endings;
mod epilogues;
mod executables;
mod explore;
mod failovers;
mod files;
mod first_boot;
mod healing;
mod judges;
mod mixture;
mod names;
mod network;
mod outages;
mod plans;
mod protocols;
mod races;
mod refusals;
mod reports;
mod requests;
mod runtimes;
mod suites;
mod sys_bypass;
mod sys_clocks;
mod sys_descriptors;
mod sys_disks;
mod sys_machine;
mod sys_mapped;
mod sys_network;
mod sys_processor;
mod threads;
mod tools;
mod why;
mod workloads;

use seedfast_campaign::text::Console;
use seedfast_host::prelude::*;
use seedfast_sim::trace::{EventKind, Memory, TraceReader};
use seedfast_sim::{Fault, Plan, RunRequest, Timed, Violation};

const MILLI: u64 = 1_000_000;

/// The lines that a run logged, and its verdict.
struct Ran {
    lines: Vec<String>,
    broken: Option<Violation>,
    hash: u128,
}

impl Ran {
    /// Returns the lines of the programs, for a run that must have held.
    #[track_caller]
    fn printed(&self) -> Vec<&str> {
        assert_eq!(self.broken, None, "{:#?}", self.lines);
        self.lines.iter().map(String::as_str).filter(|line| !line.starts_with("[seedfast]")).collect()
    }

    /// Returns the invariant and what happened, for a run that must have failed.
    #[track_caller]
    fn failure(&self) -> String {
        let violation = self.broken.as_ref().unwrap_or_else(|| panic!("it held: {:#?}", self.lines));
        format!("{}: {}", violation.invariant, violation.what)
    }
}

fn execute(cluster: &Cluster, seed: u64, plan: &Plan) -> Ran {
    let mut trace = Memory::default();
    let executor = cluster.executor().expect("a cluster has one");
    let outcome =
        executor.execute(RunRequest::whole(seed, plan), &mut trace).expect("the plan is valid").outcome;
    let lines =
        TraceReader::new(&trace.0).expect("it is a trace").flatten().filter_map(|event| match event.what {
            EventKind::Observe { kind: 253, bytes } => Some(String::from_utf8_lossy(bytes).into_owned()),
            _ => None,
        });
    Ran {
        lines: lines.collect(),
        broken: outcome.broken.map(|broken| broken.violation),
        hash: outcome.trace_hash,
    }
}

/// Runs a seed with the faults that it draws.
fn run(cluster: &Cluster, seed: u64) -> Ran {
    execute(cluster, seed, &cluster.plan(seed))
}

/// Runs a seed with exactly these faults, each at a time in milliseconds, for a cluster that draws none.
fn run_with(cluster: &Cluster, seed: u64, faults: &[(u64, Fault)]) -> Ran {
    let mut plan = cluster.plan(seed);
    plan.schedule
        .faults
        .extend(faults.iter().map(|(at, fault)| Timed { at: at * MILLI, fault: fault.clone() }));
    plan.schedule.faults.sort_by_key(|timed| timed.at);
    execute(cluster, seed, &plan)
}

fn calm() -> Cluster {
    Cluster::new().faults([])
}

/// Runs one program without faults.
fn alone(main: fn()) -> Ran {
    run(&calm().clients("alone", 1, main), 1)
}

fn crash(loss: seedfast_sim::Loss, restart_after: Option<u64>) -> Fault {
    Fault::Crash { target: NODE_0, loss, cut: seedfast_sim::Cut::Now, restart_after }
}

fn to_program(fault: seedfast_sim::ProgramFault) -> Fault {
    Fault::Program { target: NODE_0, fault }
}

fn signal_fault(number: u8) -> Fault {
    to_program(seedfast_sim::ProgramFault::Signal { number })
}

fn crash_in_write(loss: seedfast_sim::Loss, changes: u8, is_for_next_start: bool) -> Fault {
    let crash = seedfast_sim::AimedCrash { loss, changes, is_for_next_start };
    to_program(seedfast_sim::ProgramFault::CrashInWrite(crash))
}

const NODE_0: seedfast_sim::Target = seedfast_sim::Target::Node(0);

fn sleep(millis: u64) {
    std::thread::sleep(Duration::from_millis(millis));
}

/// Runs the command line, and returns its exit code and all that it printed.
fn command_line(cluster: &'static Cluster, arguments: &[&str]) -> (u8, String) {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console { out: &mut out, err: &mut err, colour: false, live: false };
    let code =
        seedfast_campaign::cli::run_with(&[cluster], ["seedfast"].iter().chain(arguments), &mut console);
    (code, String::from_utf8_lossy(&[out, err].concat()).into_owned())
}

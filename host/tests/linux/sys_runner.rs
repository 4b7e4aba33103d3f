//! Runs the cases, compares their lines, and reports as the standard test harness does.

use seedfast_host::prelude::*;
use seedfast_sim::trace::{EventKind, Memory, TraceReader};
use seedfast_sim::{Plan, RunRequest, Violation};
use seedfast_testkit::{overlap, skip};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Mutex;

/// A module, a name and a function.
pub type Case = (&'static str, &'static str, unsafe fn());

/// Number of simulated runs at a time.
const SIMULATING_JOBS: usize = 2;
/// Number of native runs at a time. They mostly sleep.
const NATIVE_JOBS: usize = 6;
/// Number of native runs of a case before it counts as different. A busy machine may delay one beyond its pauses.
const NATIVE_ATTEMPTS: usize = 3;

/// The cases whose children wait, which that of a function cannot.
const ONLY_EXECUTABLES: &[&str] = &["children::", "jobs::", "spawns::", "tasks::", "terminals::session_"];

/// The cases whose native run needs `io_uring`.
const NEED_IO_URING: &[&str] = &[
    "rings::",
    "pointers::rings",
    "spawns::a_ring_",
    "spawns::a_message_to_the_ring_",
    "spawns::operations_end_",
    "spawns::other_threads_run_",
];

/// The variable with the index of the case that this executable runs in the model. One job then serves many cases.
const CASE: &str = "DIFFERENTIAL_CASE";

fn name_of((module, name, _): &Case) -> String {
    format!("{}::{name}", module.rsplit("sys_").next().unwrap())
}

/// Runs a seed, and returns the lines that it logged and its violation.
pub fn simulate(cluster: &Cluster, seed: u64) -> (Vec<String>, Option<Violation>) {
    simulate_plan(cluster, seed, &cluster.plan(seed))
}

fn simulate_plan(cluster: &Cluster, seed: u64, plan: &Plan) -> (Vec<String>, Option<Violation>) {
    let mut trace = Memory::default();
    let outcome = match cluster.executor().unwrap().execute(RunRequest::whole(seed, plan), &mut trace) {
        Ok(output) => output.outcome,
        Err(what) => return (Vec::new(), Some(Violation { invariant: "the job".into(), what })),
    };
    let lines = TraceReader::new(&trace.0).unwrap().flatten().filter_map(|event| match event.what {
        EventKind::Observe { kind: 253, bytes } => Some(String::from_utf8_lossy(bytes).into_owned()),
        _ => None,
    });
    (lines.collect(), outcome.broken.map(|broken| broken.violation))
}

fn native_lines(case: &Case) -> Vec<String> {
    // The usual temporary directory may be in memory, where files behave differently.
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut command = Command::new("timeout");
    command
        .args(["--signal=KILL", "30"])
        .arg(std::env::current_exe().unwrap())
        .args(["--native", &name_of(case)]);
    let output =
        command.current_dir(&directory).stdin(Stdio::null()).output().expect("coreutils are installed");
    let end = match output.status.signal() {
        Some(libc::SIGABRT | libc::SIGSEGV | libc::SIGBUS) => "crashed".into(),
        Some(libc::SIGKILL) => "killed by SIGKILL".into(),
        Some(signal) => format!("killed by signal {signal}"),
        None => format!("exited with status {}", output.status.code().unwrap()),
    };
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .map(|line| line.trim_end().to_owned())
        .chain([end])
        .collect()
}

/// Returns the lines of a case in each way in which the model can run it.
fn simulated_lines(
    case @ &(_, _, function): &Case,
    index: usize,
    executable: &Cluster,
) -> Vec<(&'static str, Vec<String>)> {
    let mut plan = executable.plan(0);
    plan.workload.insert(CASE.into(), index as u64);
    let mut ways = vec![("executable", until_first_end(simulate_plan(executable, 0, &plan)))];

    if !ONLY_EXECUTABLES.iter().any(|start| name_of(case).starts_with(start)) {
        // SAFETY: a case is a whole program.
        let cluster = Cluster::new().faults([]).clients("case", 1, move || unsafe { function() });
        ways.push(("function", until_first_end(simulate(&cluster, 0))));
    }
    ways
}

fn until_first_end((logged, broken): (Vec<String>, Option<Violation>)) -> Vec<String> {
    let mut lines = Vec::new();
    for line in logged {
        match line.strip_prefix("[seedfast] ") {
            Some(end) if end.starts_with("exited") || end.starts_with("killed") => {
                lines.push(end.to_owned());
                return lines;
            }
            Some(_) => {}
            None => lines.push(line),
        }
    }
    lines.extend(broken.map(|Violation { invariant, what }| match invariant.as_str() {
        "crash" => "crashed".into(),
        _ => format!("{invariant}: {what}"),
    }));
    lines
}

fn compare(case: &Case, ways: &[(&str, Vec<String>)]) -> Result<(), String> {
    if NEED_IO_URING.iter().any(|start| name_of(case).starts_with(start))
        && let Some(reason) = skip::io_uring_refusal()
    {
        skip::report(&name_of(case), reason);
        return Ok(());
    }
    let mut native = Vec::new();
    for _ in 0..NATIVE_ATTEMPTS {
        native = native_lines(case);
        if ways.iter().all(|(_, simulated)| *simulated == native) {
            return Ok(());
        }
    }
    let (way, simulated) = ways.iter().find(|(_, simulated)| *simulated != native).expect("one differs");
    let line = |lines: &[String], at: usize| lines.get(at).cloned().unwrap_or_default();
    let pairs = (0..native.len().max(simulated.len())).map(|at| (line(&native, at), line(simulated, at)));
    let different = pairs.filter(|(native, simulated)| native != simulated);
    Err(different
        .map(|(native, simulated)| format!("\n    linux      {native}\n    {way:<10} {simulated}"))
        .collect())
}

/// Runs the cases that the command line selects.
pub fn run(modules: &[&[Case]]) -> ExitCode {
    // SAFETY: no other thread exists yet.
    unsafe { std::env::set_var("SEEDFAST_CHECK_WAKEUPS", "1") };
    let (cases, arguments) = (modules.concat(), std::env::args().skip(1).collect::<Vec<_>>());
    let single = match &arguments[..] {
        [flag, name] if flag == "--native" => {
            Some(cases.iter().find(|case| name_of(case) == *name).expect("the case exists"))
        }
        _ => std::env::var(CASE).ok().map(|index| &cases[index.parse::<usize>().unwrap()]),
    };
    if let Some((_, _, function)) = single {
        // SAFETY: a case is a whole program. It starts as in the model, whatever the shell has set.
        unsafe {
            libc::umask(0o022);
            (1..32)
                .filter(|signal| *signal != libc::SIGPIPE)
                .for_each(|signal| _ = libc::signal(signal, libc::SIG_DFL));
            function();
        }
        return ExitCode::SUCCESS;
    }
    let has = |flag: &str| arguments.iter().any(|argument| argument == flag);
    let filters: Vec<_> = arguments.iter().filter(|argument| !argument.starts_with('-')).collect();
    if has("--list") || has("--ignored") {
        return ExitCode::SUCCESS;
    }
    let is_selected = |name: &str| filters.is_empty() || filters.iter().any(|filter| name.contains(*filter));
    let counts = Mutex::new([0; 2]);
    let report = |name: &str, result: Result<(), String>| {
        counts.lock().unwrap()[usize::from(result.is_err())] += 1;
        println!("test {name} ... {}", result.map_or_else(|why| format!("FAILED {why}"), |()| "ok".into()));
    };
    overlap::each(crate::sys_faults::CASES.iter(), |litmus| {
        let name = format!("faults::{}", litmus.name);
        if is_selected(&name) {
            report(&name, litmus.check());
        }
    });
    // A job would inherit the pipes of native runs, so all simulations come first.
    let selected = Vec::from_iter(cases.iter().enumerate().filter(|(_, case)| is_selected(&name_of(case))));
    let simulated = Mutex::new(Vec::new());
    overlap::each(0..SIMULATING_JOBS, |job| {
        let executable = Cluster::new()
            .faults([])
            .faults_for(Duration::ZERO)
            .number(CASE, 0..=cases.len() as u64)
            .machine_path_at(std::env::current_exe().unwrap(), "/opt/case")
            .client_executables("case", 1, "/opt/case");
        for &(index, case) in selected.iter().skip(job).step_by(SIMULATING_JOBS) {
            let lines = simulated_lines(case, index, &executable);
            simulated.lock().unwrap().push((case, lines));
        }
    });
    let left = Mutex::new(simulated.into_inner().unwrap().into_iter());
    let next = || left.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..NATIVE_JOBS {
            scope.spawn(|| {
                std::iter::from_fn(next)
                    .for_each(|(case, lines)| report(&name_of(case), compare(case, &lines)))
            });
        }
    });
    let [passed, failed] = *counts.lock().unwrap();
    println!(
        "\ntest result: {}. {passed} passed; {failed} failed; 0 ignored",
        if failed == 0 { "ok" } else { "FAILED" }
    );
    ExitCode::from(u8::from(failed > 0))
}

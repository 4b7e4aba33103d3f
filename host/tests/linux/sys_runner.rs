//! Runs the cases, compares their lines, and reports as the standard test harness does.

use seedfast_host::prelude::*;
use seedfast_sim::trace::{EventKind, Memory, TraceReader};
use seedfast_sim::{RunRequest, Violation};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Mutex;

/// A module, a name and a function.
pub type Case = (&'static str, &'static str, unsafe fn());

/// Number of native runs at a time. They mostly sleep.
const NATIVE_JOBS: usize = 6;
/// Number of native runs of a case before it counts as different. A busy machine may delay one beyond its pauses.
const NATIVE_ATTEMPTS: usize = 3;

fn name_of((module, name, _): &Case) -> String {
    format!("{}::{name}", module.rsplit("sys_").next().unwrap())
}

/// Runs a seed, and returns the lines that it logged and its violation.
pub fn simulate(cluster: &Cluster, seed: u64) -> (Vec<String>, Option<Violation>) {
    let (mut trace, plan) = (Memory::default(), cluster.plan(seed));
    let outcome = match cluster.executor().unwrap().execute(RunRequest::whole(seed, &plan), &mut trace) {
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

/// Returns the lines up to the program's first end.
fn simulated_lines(&(_, _, function): &Case) -> Vec<String> {
    // SAFETY: a case is a whole program.
    let (logged, broken) =
        simulate(&Cluster::new().faults([]).clients("case", 1, move || unsafe { function() }), 0);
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

fn compare(case: &Case, simulated: &[String]) -> Result<(), String> {
    let mut native = Vec::new();
    for _ in 0..NATIVE_ATTEMPTS {
        native = native_lines(case);
        if native == simulated {
            return Ok(());
        }
    }
    let line = |lines: &[String], at: usize| lines.get(at).cloned().unwrap_or_default();
    let pairs = (0..native.len().max(simulated.len())).map(|at| (line(&native, at), line(simulated, at)));
    let different = pairs.filter(|(native, simulated)| native != simulated);
    Err(different
        .map(|(native, simulated)| format!("\n    linux      {native}\n    simulated  {simulated}"))
        .collect())
}

/// Runs the cases that the command line selects.
pub fn run(modules: &[&[Case]]) -> ExitCode {
    let (cases, arguments) = (modules.concat(), std::env::args().skip(1).collect::<Vec<_>>());
    if let [flag, name] = &arguments[..]
        && flag == "--native"
    {
        let (_, _, function) = cases.iter().find(|case| name_of(case) == *name).expect("the case exists");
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
    for litmus in crate::sys_faults::CASES {
        let name = format!("faults::{}", litmus.name);
        if is_selected(&name) {
            report(&name, litmus.check());
        }
    }
    // A job would inherit the pipes of native runs, so all simulations come first.
    let selected = cases.iter().filter(|case| is_selected(&name_of(case)));
    let left = Mutex::new(selected.map(|case| (case, simulated_lines(case))).collect::<Vec<_>>().into_iter());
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

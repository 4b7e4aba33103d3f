//! Signals end the command line of a user's program at once, and leave no job process behind; and a cluster whose
//! scenario refuses some plans runs the others. This executable is also that program, so it has no test harness, whose
//! threads would receive the signals.

use seedfast_host::prelude::*;
use seedfast_scenarios::toy::TOY_DOUBLE_VOTE;
use seedfast_sim::{Plan, Scene};
use std::collections::BTreeMap;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Instant;

/// The variable that makes this executable the program under test.
const AS_PROGRAM: &str = "SEEDFAST_TEST_AS_PROGRAM";
/// The file that the program creates when it begins to shrink.
const SHRINKING: &str = "shrinking";

/// A scenario with a bug, whose shrinking never ends.
struct Unshrinkable;

impl Scenario for Unshrinkable {
    fn name(&self) -> &'static str {
        "unshrinkable"
    }
    fn about(&self) -> &'static str {
        "its shrinking never ends"
    }
    fn plan(&self, seed: u64) -> Plan {
        TOY_DOUBLE_VOTE.plan(seed)
    }
    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        TOY_DOUBLE_VOTE.scene(plan, seed)
    }
    fn pinned(&self) -> Vec<&'static str> {
        std::fs::write(SHRINKING, "").expect("the directory is writable");
        loop {
            std::thread::park();
        }
    }
}

/// The scenario of a cluster that refuses or panics in half of the seeds, whether or not a job is running already.
struct Picky(Cluster);

impl Scenario for Picky {
    fn name(&self) -> &'static str {
        "picky"
    }
    fn about(&self) -> &'static str {
        "refuses some plans"
    }
    fn plan(&self, seed: u64) -> Plan {
        Plan { workload: BTreeMap::new(), schedule: self.0.plan(seed).schedule }
    }
    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        assert!(!seed.is_multiple_of(4), "no scene");
        let plan = Plan { workload: self.0.plan(seed).workload, schedule: plan.schedule.clone() };
        if seed % 4 == 2 { Err("too even".to_owned()) } else { self.0.scene(&plan, seed) }
    }
}

fn program() -> ExitCode {
    let spin = || loop {
        std::hint::spin_loop();
    };
    let idle =
        || Cluster::new().faults([]).programs("idle", 1, || std::thread::sleep(Duration::from_secs(99)));
    let stuck =
        Cluster::new().named("stuck").spin_limit(Duration::from_secs(600)).clients::<()>("spin", 1, spin);
    let picky = idle().as_nodes_of(Picky(idle()), "/data/disk").named("picky");
    seedfast_campaign::cli::main(&[Box::leak(Box::new(stuck)), Box::leak(Box::new(picky)), &Unshrinkable])
}

fn start(directory: &Path, arguments: &str) -> Child {
    let mut command = Command::new(std::env::current_exe().expect("it has a path"));
    command
        .args(arguments.split(' '))
        .env(AS_PROGRAM, "")
        .env_remove("GITHUB_ACTIONS")
        .current_dir(directory);
    command.process_group(0).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it starts")
}

/// Returns the exit code and the last line.
fn ended(program: Child) -> (Option<i32>, String) {
    let output = program.wait_with_output().expect("it was started");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).lines().last().unwrap_or("").to_owned())
}

/// Returns the number of processes in the group of `leader` that have not ended.
fn running(leader: u32) -> usize {
    let entries = std::fs::read_dir("/proc").expect("Linux has it").flatten();
    let states = entries.filter_map(|entry| std::fs::read_to_string(entry.path().join("stat")).ok());
    let is_member = |state: &String| {
        let fields: Vec<&str> = state.rsplit(')').next().unwrap_or("").split_whitespace().collect();
        fields[0] != "Z" && fields[2] == leader.to_string()
    };
    states.filter(is_member).count()
}

#[track_caller]
fn wait_until(holds: impl Fn() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < Duration::from_secs(60), "it does not happen");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn kill(signal: &str, target: &str) {
    let status = Command::new("sh").args(["-c", &format!("kill -s {signal} -- {target}")]).status();
    assert!(status.expect("the shell runs").success());
}

fn main() -> ExitCode {
    if std::env::var_os(AS_PROGRAM).is_some() {
        return program();
    }
    if std::env::args().any(|argument| argument == "--list") {
        return ExitCode::SUCCESS;
    }
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let directory = temporary.path().to_owned();

    // A scheduler signals the process, and a terminal its whole group.
    for (signal, group, code) in [("TERM", "", 143), ("INT", "-", 130)] {
        let program = start(&directory, "run stuck --seeds 0..9 --jobs 2 --out stuck --resume");
        let id = program.id();
        wait_until(|| running(id) == 3);
        kill(signal, &format!("{group}{id}"));
        let (found, line) = ended(program);
        assert!(line.starts_with(&format!("INTERRUPTED  by SIG{signal} after 0 seeds; continue")), "{line}");
        assert_eq!(found, Some(code));
        wait_until(|| running(id) == 0);
    }

    for (arguments, expected) in [
        (
            "run unshrinkable --seeds 0..30",
            "INTERRUPTED  by SIGTERM after 27 seeds, 1 broke an invariant; continue",
        ),
        ("shrink unshrinkable 26", ""),
    ] {
        let program = start(&directory, arguments);
        wait_until(|| std::fs::remove_file(directory.join(SHRINKING)).is_ok());
        kill("TERM", &program.id().to_string());
        let (code, line) = ended(program);
        assert!(code == Some(143) && line.starts_with(expected), "{code:?}: {line}");
    }
    let resumed = "run unshrinkable --seeds 0..30 --no-shrink --out seedfast-failures --resume";
    assert_eq!(
        ended(start(&directory, resumed)),
        (Some(1), "BROKEN  1 of 27 seeds: T1 in unshrinkable".into())
    );

    let (code, line) = ended(start(&directory, "run picky --seeds 0..8 --jobs 1 --out picky"));
    assert!(code == Some(2) && line.starts_with("REFUSED  4 of 8 seeds"), "{code:?}: {line}");
    let saved = std::fs::read_to_string(directory.join("picky/campaign.json")).expect("it was saved");
    assert!(saved.contains("seed 4: it panicked when it created its scene: no scene"), "{saved}");

    ExitCode::SUCCESS
}

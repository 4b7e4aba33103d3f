//! `replay --gdb`: starts this executable again under gdb, which stops the replay at a chosen moment. If an executable runs
//! at that moment, gdb opens a core file of its process instead.

use crate::base::user_error::UserError;
use crate::model::{self, RunFact};
use crate::options::ReplayArgs;
use crate::run::events::Lane;
use crate::run::execute;
use crate::run::rerun::Subject;
use crate::store::target::ReplayTarget;
use seedfast_boundary::Instant;
use seedfast_sim::explanation::{ExplanationRequest, StopPoint, debugger_stop};
use seedfast_sim::trace::Actor;
use seedfast_sim::{NoTrace, RunRequest, World, begin_run};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::process::{Command, ExitStatus};

/// The variable that is set in the process which gdb starts.
const UNDER_GDB: &str = "SEEDFAST_UNDER_GDB";

/// The key of the executable's entry point in the auxiliary vector.
const AT_ENTRY: usize = 9;

thread_local! {
/// The files of the replay that this thread is running.
static REQUESTED: RefCell<Option<CoreFiles>> = const { RefCell::new(None) };
}

/// The directory into which a replay that stops in an executable writes that process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CoreFiles(PathBuf);

impl CoreFiles {
    fn create() -> Result<Self, UserError> {
        let name = format!("seedfast-{:x}", RandomState::new().hash_one(()));
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir(&path).map_err(|why| {
            UserError::new(format!(
                "cannot create {} ({why}); set TMPDIR to another directory",
                path.display()
            ))
        })?;
        Ok(CoreFiles(path))
    }

    /// Returns the files, if this thread is replaying for a debugger.
    pub fn requested() -> Option<Self> {
        REQUESTED.with_borrow(Clone::clone)
    }

    /// Returns the path of the core file.
    pub fn core(&self) -> PathBuf {
        self.0.join("core")
    }

    /// Returns the directory for its libraries, which exists only if they are not those of the machine.
    pub fn libraries(&self) -> PathBuf {
        self.0.join("libraries")
    }

    /// Returns the path of its program.
    pub fn executable(&self) -> PathBuf {
        self.0.join("executable")
    }
}

/// Returns the commands that lead to the stop.
fn commands() -> std::io::Result<String> {
    // Whether gdb finds a function of Rust by its name depends on the debug information, so its address is used.
    let vector = std::fs::read("/proc/self/auxv")?;
    let words: Vec<usize> = vector.as_chunks().0.iter().map(|word| usize::from_ne_bytes(*word)).collect();
    let entry = words
        .as_chunks::<2>()
        .0
        .iter()
        .find(|pair| pair[0] == AT_ENTRY)
        .ok_or(std::io::ErrorKind::NotFound)?[1];
    let distance = (debugger_stop as *const ()).addr().wrapping_sub(entry).cast_signed();
    // Programs run in a fork, and the simulator traps their calls and instructions with signals.
    Ok(format!(
        "set print thread-events off
        set follow-fork-mode child
        handle SIGSYS SIGSEGV SIGBUS SIGILL SIGVTALRM nostop noprint pass
        set language c
        tbreak *((char *) &_start + {distance})
        set language auto
        run
        backtrace 30"
    ))
}

/// Replays a run under gdb, and returns the exit code.
pub(crate) fn replay(case: &ReplayTarget, options: &ReplayArgs) -> Result<u8, UserError> {
    let node = match options.node[..] {
        [] => None,
        [Lane(Actor::Node(node))] => Some(node),
        _ => return Err(UserError::new("--gdb stops at one node; write --node 1 for n1")),
    };
    let stop = StopPoint { node, at: options.until_time()?.map(|at| at.as_nanos() as u64) };
    if std::env::var_os(UNDER_GDB).is_some() {
        return run_to(case, stop).map(|()| 0);
    }
    // A moment that does not exist is reported before gdb starts.
    time_of_turn(case, stop)?;
    let files = CoreFiles::create()?;
    REQUESTED.set(Some(files.clone()));
    let replayed = replay_programs(case, stop);
    REQUESTED.take();
    let status =
        replayed.map(|_| if files.core().exists() { open_core(&files) } else { restart_under_gdb() });
    let _ = std::fs::remove_dir_all(&files.0);
    let status = status?.map_err(|why| {
        UserError::new(format!("gdb cannot be started ({why}); --gdb needs Linux with gdb installed"))
    })?;
    Ok(u8::from(!status.success()))
}

fn open_core(files: &CoreFiles) -> std::io::Result<ExitStatus> {
    let mut gdb = Command::new("gdb");
    if files.libraries().exists() {
        for setting in ["sysroot", "solib-search-path"] {
            gdb.arg("-iex").arg(format!("set {setting} {}", files.libraries().display()));
        }
    }
    gdb.args(["--quiet", "-iex", "set print thread-events off", "-ex", "backtrace 30"])
        .args([files.executable(), files.core()])
        .status()
}

fn restart_under_gdb() -> std::io::Result<ExitStatus> {
    Command::new("gdb")
        .env(UNDER_GDB, "1")
        .arg("--quiet")
        .args(commands()?.lines().flat_map(|command| ["-ex", command.trim()]))
        .arg("--args")
        .arg(std::env::current_exe()?)
        .args(std::env::args_os().skip(1))
        .status()
}

/// Runs the diagnostic replay with its stop. Returns false if the scenario has no programs.
fn replay_programs(case: &ReplayTarget, stop: StopPoint) -> Result<bool, UserError> {
    let mut request = ExplanationRequest::of(RunRequest::whole(case.seed, &case.plan));
    request.stop = Some(stop);
    Ok(super::explain(case.scenario, request, &mut NoTrace)?.is_some())
}

/// Returns the time of the turn in which the replay stops.
fn time_of_turn(case: &ReplayTarget, stop: StopPoint) -> Result<u64, UserError> {
    let subject = Subject { scenario: case.scenario, seed: case.seed, plan: &case.plan };
    let (outcome, trace) = subject.record(&mut World::new())?;
    let mut turns = model::read(&trace)
        .filter(|event| matches!((event.who, &event.fact), (Actor::Node(_), RunFact::Turn { .. })))
        .filter(|event| stop.node.is_none_or(|node| event.who == Actor::Node(node)))
        .map(|event| event.at);
    let time = match stop.at {
        Some(at) => turns.find(|time| *time >= at),
        None if outcome.broken.is_some() => turns.last(),
        None => {
            return Err(UserError::new("--gdb: this run has no failure to stop at; choose a time with --at"));
        }
    };
    time.ok_or_else(|| {
        UserError::new("--gdb: no such node runs at or after that time; check --node and --at")
    })
}

/// Runs the plan, and calls [`debugger_stop`] on the way. No watchdog applies, because the user may take any time.
fn run_to(case: &ReplayTarget, stop: StopPoint) -> Result<(), UserError> {
    // Leaving gdb kills the process of the programs, which is no error.
    if replay_programs(case, stop).unwrap_or(true) {
        return Ok(());
    }
    execute::on_stack_of(case.scenario, case.seed, &case.plan, || step_to(case, stop))
}

fn step_to(case: &ReplayTarget, stop: StopPoint) -> Result<(), UserError> {
    let (mut world, mut scene) = (World::new(), execute::scene(case.scenario, case.seed, &case.plan)?);
    let before = time_of_turn(case, stop)?.checked_sub(1);
    if before.is_none() {
        debugger_stop();
    }
    begin_run(&mut world, case.seed, &case.plan, &mut *scene);
    if let Some(before) = before {
        world.run_until(Instant::from_nanos(before), &mut *scene, &mut NoTrace);
        debugger_stop();
    }
    while world.step(&mut *scene, &mut NoTrace) {}
    Ok(())
}

//! `replay --gdb`: starts this executable again under gdb, which stops the replay at a chosen moment.

use crate::events::Lane;
use crate::options::ReplayArgs;
use crate::replay::ReplayTarget;
use crate::rerun::Subject;
use crate::user_error::UserError;
use crate::{events, execute};
use seedfast_boundary::Instant;
use seedfast_sim::explanation::{ExplanationRequest, StopPoint, debugger_stop};
use seedfast_sim::trace::{Actor, EventKind};
use seedfast_sim::{NoTrace, RunRequest, World};
use std::process::Command;

/// The variable that is set in the process which gdb starts.
const UNDER_GDB: &str = "SEEDFAST_UNDER_GDB";

/// The key of the executable's entry point in the auxiliary vector.
const AT_ENTRY: usize = 9;

/// Returns the commands that lead to the stop.
fn commands() -> std::io::Result<String> {
    // Whether gdb finds a function of Rust by its name depends on the debug information, so its address is used.
    let vector = std::fs::read("/proc/self/auxv")?;
    let words: Vec<usize> = vector.as_chunks().0.iter().map(|word| usize::from_ne_bytes(*word)).collect();
    let entry =
        words.chunks_exact(2).find(|pair| pair[0] == AT_ENTRY).ok_or(std::io::ErrorKind::NotFound)?[1];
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
    let status = std::env::current_exe().and_then(|executable| {
        Command::new("gdb")
            .env(UNDER_GDB, "1")
            .arg("--quiet")
            .args(commands()?.lines().flat_map(|command| ["-ex", command.trim()]))
            .arg("--args")
            .arg(executable)
            .args(std::env::args_os().skip(1))
            .status()
    });
    let status = status.map_err(|why| {
        UserError::new(format!("gdb cannot be started ({why}); --gdb needs Linux with gdb installed"))
    })?;
    Ok(u8::from(!status.success()))
}

/// Returns the time of the turn in which the replay stops.
fn time_of_turn(case: &ReplayTarget, stop: StopPoint) -> Result<u64, UserError> {
    let subject = Subject { scenario: case.scenario, seed: case.seed, plan: &case.plan };
    let (outcome, trace) = subject.record(&mut World::new())?;
    let mut turns = events::read(&trace)
        .filter(|event| matches!(event.what, EventKind::Turn { .. }))
        .filter(|event| stop.node.is_none_or(|node| event.who == Actor::Node(node)))
        .map(|event| event.at.as_nanos());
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
    let mut request = ExplanationRequest::of(RunRequest::whole(case.seed, &case.plan));
    request.stop = Some(stop);
    // Leaving gdb kills the process of the programs, which is no error.
    if !matches!(super::explain(case.scenario, request, &mut NoTrace), Ok(None)) {
        return Ok(());
    }
    let (mut world, mut scene) = (World::new(), execute::scene(case.scenario, case.seed, &case.plan)?);
    let before = time_of_turn(case, stop)?.checked_sub(1);
    if before.is_none() {
        debugger_stop();
    }
    world.reset(case.seed, &case.plan.schedule, &mut *scene);
    if let Some(before) = before {
        world.run_until(Instant::from_nanos(before), &mut *scene, &mut NoTrace);
        debugger_stop();
    }
    while world.step(&mut *scene, &mut NoTrace) {}
    Ok(())
}

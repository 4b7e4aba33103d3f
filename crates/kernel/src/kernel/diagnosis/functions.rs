//! Names the functions in which a program has failed or waits, for the identity of a failure. Unlike lines and
//! addresses, they stay the same when the program is edited elsewhere.

use super::images::frames_of;
use super::place;
use super::snapshot::{TASK, TIMER, WITHOUT_TIMEOUT};
use crate::kernel::Kernel;
use crate::kernel::threads::ThreadState;
use seedfast_languages::runtimes::thread_dumps;
use seedfast_languages::{TOP_FRAMES, function_name};
use seedfast_sim::explanation::{ProgramSnapshot, ThreadSnapshot, WaitKind};
use seedfast_sim::{BTreeSet, MAIN_THREAD};

/// Maximum number of functions that identify a hang.
const MOST_WAITS: usize = 6;
/// The number of outer functions that count in a thread that is amid a request.
const LOOP_DEPTH: usize = 2;

/// Returns the function of the user in which a thread waits, and its caller.
fn waiting_place(thread: &ThreadSnapshot) -> Option<(&str, Option<&str>)> {
    let own = thread.frames.iter().position(|frame| frame.is_own)?;
    // Only a diagnostic replay follows the tasks of Rust.
    if thread.name == TASK && !thread.frames[own].is_interpreted {
        return None;
    }
    // The top level of a script has no name, so the function that it has called stands for it.
    let innermost = thread.frames[..=own].iter().rev().take(2).find_map(function_name);
    let callers = thread.frames[own + 1..].iter().filter(|frame| frame.is_own).filter_map(function_name);
    let callers = callers.filter(|name| name.rsplit(['.', ':']).next() != Some("main"));
    let mut names = Vec::from_iter(innermost.into_iter().chain(callers));
    names.dedup();
    // A loop of retries is somewhere else whenever the run ends, but below the same outer functions.
    let is_passing =
        matches!(thread.wait, WaitKind::Runnable | WaitKind::Read | WaitKind::Write | WaitKind::Poll)
            && !thread.state.ends_with(WITHOUT_TIMEOUT);
    let first = if is_passing { names.len().saturating_sub(LOOP_DEPTH) } else { 0 };
    Some((*names.get(first)?, names.get(first + 1).copied()))
}

/// The order in which threads name a hang.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WaiterRank {
    Main,
    Lock,
    Blocked,
    Idle,
    Timer,
}

/// Returns where the threads of a program wait, each as `function < caller`.
pub fn waiting_functions(snapshot: &ProgramSnapshot) -> Vec<String> {
    let mut places = BTreeSet::from_iter(snapshot.threads.iter().filter_map(|thread| {
        let rank = match (thread.name.as_str(), thread.wait) {
            (name, _) if name == MAIN_THREAD || thread_dumps().any(|dump| dump.main_thread == name) => {
                WaiterRank::Main
            }
            (TIMER, _) => WaiterRank::Timer,
            (_, WaitKind::Lock) => WaiterRank::Lock,
            (_, WaitKind::Sleep | WaitKind::Poll) => WaiterRank::Idle,
            _ => WaiterRank::Blocked,
        };
        let (function, caller) = waiting_place(thread)?;
        Some((rank, function, caller))
    }));
    if places.iter().any(|(rank, ..)| *rank != WaiterRank::Timer) {
        places.retain(|(rank, ..)| *rank != WaiterRank::Timer);
    }
    let mut names = Vec::new();
    for &(_, function, caller) in &places {
        // The schedule decides which of its callers pile up in a function.
        let has_one_caller =
            places.iter().all(|&(_, other, of_other)| other != function || of_other == caller);
        let name = caller
            .filter(|_| has_one_caller)
            .map_or_else(|| function.to_owned(), |caller| format!("{function} < {caller}"));
        if names.len() < MOST_WAITS && !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

impl Kernel {
    /// Returns the innermost functions of a suspended thread: the user's, if debug information shows any.
    pub(in crate::kernel) fn top_functions(&mut self, thread: usize) -> Vec<String> {
        let of_script = if self.is_process_ruined() { self.script_frames(thread) } else { None };
        let of_script = of_script
            .filter(|frames| frames.iter().any(|frame| frame.is_own && function_name(frame).is_some()));
        let frames = match self.caller.process.space.as_function() {
            Some(function) => place::frames(&function.backtrace(thread)),
            None => of_script.unwrap_or_else(|| frames_of(&self.code_places(thread))),
        };
        let own = frames.iter().position(|frame| frame.is_own);
        let mut names = Vec::from_iter(
            frames.iter().filter(|frame| frame.is_own || own.is_none()).filter_map(function_name),
        );
        names.dedup();
        names.into_iter().take(TOP_FRAMES).map(str::to_owned).collect()
    }

    /// Returns the threads of a program at the end of a run that was no diagnostic replay. It cannot run afterwards.
    pub fn final_snapshot(&mut self) -> ProgramSnapshot {
        self.begin_diagnosis(None, None, &[]);
        for ids in self.live_processes() {
            self.in_process(ids.own, Self::mark_started_threads);
        }
        let mut snapshot = self.snapshot(&[0, 0], true);
        self.ask_runtimes(&mut snapshot);
        snapshot
    }

    /// Marks the threads that certainly have a stack, as a diagnostic replay does when they first run.
    fn mark_started_threads(&mut self) {
        let records = self.caller.process.threads.records();
        let started = records.filter(|(_, record)| matches!(record.state, ThreadState::Waiting(..)));
        for thread in Vec::from_iter(started.map(|(thread, _)| thread)) {
            self.activity(thread).turn = 1;
        }
    }
}

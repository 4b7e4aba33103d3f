//! Names the functions in which a program has failed or waits, for the identity of a failure. Unlike lines and
//! addresses, they stay the same when the program is edited elsewhere.

use super::images::frames_of;
use super::place;
use super::snapshot::TASK;
use crate::kernel::Kernel;
use crate::kernel::threads::ThreadState;
use seedfast_sim::explanation::{ProgramSnapshot, SourceFrame};
use std::collections::BTreeSet;

/// The number of frames that identify a crash. One would join the callers of a helper, and more split a bug by its paths.
pub(super) const TOP_FRAMES: usize = 2;
/// Maximum number of functions that identify a hang.
const MOST_WAITS: usize = 3;

/// Returns the name of a frame's function, if it has one.
pub(super) fn function_name(frame: &SourceFrame) -> Option<&str> {
    // Without debug information, the object and an offset follow the symbol or replace it.
    let name = frame.function.split(" (").next()?.split("::{").next()?;
    let is_anonymous = name.is_empty()
        || name.starts_with(['{', '('])
        || ["<module>", "<anonymous>", "<unknown>", "+0x"].iter().any(|sign| name.contains(sign));
    (!is_anonymous).then_some(name)
}

/// Returns the innermost function of the user in each thread.
pub fn waiting_functions(snapshot: &ProgramSnapshot) -> Vec<String> {
    let functions = snapshot.threads.iter().filter_map(|thread| {
        let own = thread.frames.iter().position(|frame| frame.is_own)?;
        // Only a diagnostic replay follows the tasks of Rust.
        if thread.name == TASK && !thread.frames[own].is_interpreted {
            return None;
        }
        // The top level of a script has no name, so the function that it has called stands for it.
        thread.frames[..=own].iter().rev().take(2).find_map(function_name)
    });
    BTreeSet::from_iter(functions).into_iter().take(MOST_WAITS).map(str::to_owned).collect()
}

impl Kernel {
    /// Returns the innermost functions of a suspended thread: the user's, if debug information shows any.
    pub(in crate::kernel) fn top_functions(&mut self, thread: usize) -> Vec<String> {
        let frames = match self.caller.process.space.as_function() {
            Some(function) => place::frames(&function.backtrace(thread)),
            None => frames_of(&self.code_places(thread)),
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

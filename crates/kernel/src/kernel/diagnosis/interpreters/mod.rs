//! Finds the frames of scripts, of which native stacks show only the interpreter.
//!
//! The layouts of their frames change with each version, so the interpreters print them, through their public functions.
//! That ruins the process, and is done only when it will not run again.

mod forced;

use super::place::relevant;
use crate::kernel::Kernel;
use crate::kernel::threads::ThreadState;
use crate::platform::job_status;
use seedfast_languages::runtimes::{ScriptInspector, script_inspectors};
use seedfast_languages::{FrameOwner, OwnedFrame};
use seedfast_sim::explanation::{SourceFrame, ThreadSnapshot, WaitKind};
use std::time::Duration;

/// The CPU time of a heap snapshot beyond `spin_limit`. It is generous, because the kind of a hang depends on the result.
const SNAPSHOT_TIME: Duration = Duration::from_secs(120);
/// The lines before and after the pending work of an event loop. The interpreter prints the second.
const LOOP_START: &str = "Loop";
const LOOP_END: &str = "End";

/// Returns the headings of a dump, each with the frames below it.
fn stacks(dump: &str) -> Vec<(&str, Vec<OwnedFrame>)> {
    let mut stacks = Vec::<(_, Vec<_>)>::new();
    for line in dump.lines() {
        match (script_inspectors().find_map(|inspector| (inspector.frame)(line)), stacks.last_mut()) {
            (Some(frame), Some((_, frames))) => frames.push(frame),
            _ => stacks.push((line, Vec::new())),
        }
    }
    stacks
}

impl Kernel {
    fn inspector(&self) -> Option<&'static ScriptInspector> {
        script_inspectors().find(|inspector| self.function_address(inspector.symbol).is_some())
    }

    /// Returns the interpreted frames of a thread whose process will not run again, if it has any.
    pub(in crate::kernel) fn script_frames(&mut self, thread: usize) -> Option<Vec<SourceFrame>> {
        let descriptor = self.caller.process.space.as_executable()?.context(thread).tls;
        let inspector = self.inspector()?;
        let known = self
            .caller
            .process
            .threads
            .records()
            .filter(|(other, _)| !inspector.is_per_thread || *other == thread)
            .find_map(|(_, record)| record.image.dump.clone());
        let dump = known.unwrap_or_else(|| {
            let mut dump = String::new();
            for step in inspector.print_stacks {
                let printed = self.force(thread, &|forced| step(forced, &dump));
                dump += &printed;
            }
            dump
        });
        let name = (inspector.heading)(descriptor);
        let own = stacks(&dump).into_iter().find(|(heading, _)| heading.contains(&name));
        let frames = own.map(|(_, frames)| innermost(frames));
        self.caller.process.threads.get(thread).image.dump = Some(dump);
        frames.filter(|frames| !frames.is_empty())
    }

    /// Whether an interpreter in the current process was made to print its frames.
    pub(super) fn is_process_ruined(&self) -> bool {
        self.caller.process.threads.records().any(|(_, record)| record.image.dump.is_some())
    }

    /// Adds the tasks and timers of all processes or, if an event loop shows no task, the reason.
    pub(super) fn add_pending_work(&mut self, threads: &mut Vec<ThreadSnapshot>) {
        let ids = Vec::from_iter(self.active_processes().map(|process| process.id()));
        let dump =
            String::from_iter(ids.into_iter().filter_map(|id| self.in_process(id, Self::pending_work)));
        threads.extend(stacks(&dump).into_iter().filter_map(|(heading, frames)| task(heading, frames)));

        let [started, ended] =
            [LOOP_START, LOOP_END].map(|mark| dump.lines().filter(|line| *line == mark).count());
        let is_in_script = |thread: &ThreadSnapshot| {
            thread.wait != WaitKind::Sleep && thread.frames.iter().any(|frame| frame.is_interpreted)
        };
        let state = if ended < started {
            "has unknown tasks: its heap snapshot failed or took too long"
        } else if started > 0 && !threads.iter().any(is_in_script) {
            "awaits no reachable promise: unless it waits for I/O or a timer, a callback was dropped"
        } else {
            return;
        };
        let remark = threads.push_mut(ThreadSnapshot::default());
        remark.name = "the event loop".to_owned();
        remark.state = state.to_owned();
    }

    /// Returns a dump of the current process's tasks, or of the promises and timers of its idle event loops.
    fn pending_work(&mut self) -> String {
        let mut dump = String::new();
        for thread in self.started_threads() {
            let record = self.caller.process.threads.get(thread);
            let is_blocked = matches!(record.state, ThreadState::Waiting(_, state) if state.paused.is_none());
            if !is_blocked || record.image.dump.as_ref().is_none_or(String::is_empty) {
                continue;
            }
            let Some(inspector) = self.inspector() else { break };
            if !inspector.is_per_thread {
                return self.force(thread, &inspector.print_pending);
            }
            let pending = job_status()
                .with_longer_spin_limit(SNAPSHOT_TIME, || self.force(thread, &inspector.print_pending));
            dump += &format!("{LOOP_START}\n{pending}\n");
        }
        dump
    }
}

/// Returns the relevant frames or, if all are the runtime's, the one in which the thread is.
fn innermost(mut frames: Vec<OwnedFrame>) -> Vec<SourceFrame> {
    if frames.iter().all(|(owner, _)| *owner == FrameOwner::Runtime) {
        frames.truncate(1);
    }
    relevant(frames)
}

fn task(heading: &str, frames: Vec<OwnedFrame>) -> Option<ThreadSnapshot> {
    frames.iter().find(|(owner, _)| *owner != FrameOwner::Runtime)?;
    let mut task = ThreadSnapshot::default();
    let (name, state, wait) = match heading.split_once(' ').unwrap_or((heading, "")) {
        ("Timer", _) => (super::snapshot::TIMER.to_owned(), "is pending", WaitKind::Sleep),
        ("Task", "") => ("a task".to_owned(), "awaits", WaitKind::Other),
        ("Task", name) => (format!("task {name}"), "awaits", WaitKind::Other),
        _ => return None,
    };
    task.name = name;
    task.state = state.to_owned();
    task.wait = wait;
    task.frames = relevant(frames);
    Some(task)
}

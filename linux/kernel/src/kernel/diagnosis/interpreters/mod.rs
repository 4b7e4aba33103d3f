//! Finds the frames of Python and JavaScript, of which native stacks show only the interpreter.
//!
//! The layouts of their frames change with each version, so the interpreters print them, through their public functions.
//! That ruins the process, and is done only when it will not run again.

mod forced;

use super::place::relevant;
use crate::kernel::Kernel;
use crate::kernel::threads::ThreadState;
use crate::platform::job_status;
use forced::{ForcedThread, RETURN_ADDRESS};
use seedfast_languages::__private::{FrameOwner, OwnedFrame, script_frame};
use seedfast_sim::explanation::{SourceFrame, ThreadSnapshot, WaitKind};
use std::time::Duration;

/// This function prints the stacks of all threads, and needs no lock.
const PYTHON_DUMP: &str = "Py_FatalError";
/// The functions of V8's API.
const CURRENT_ISOLATE: &str = "_ZN2v87Isolate13TryGetCurrentEv";
const REQUEST_INTERRUPT: &str = "_ZN2v87Isolate16RequestInterruptEPFvPS0_PvES2_";
const CURRENT_CONTEXT: &str = "_ZN2v87Isolate17GetCurrentContextEv";
const NEW_STRING: &str = "_ZN2v86String11NewFromUtf8EPNS_7IsolateEPKcNS_13NewStringTypeEi";
const COMPILE: &str = "_ZN2v86Script7CompileENS_5LocalINS_7ContextEEENS1_INS_6StringEEEPNS_12ScriptOriginE";
const RUN: &str = "_ZN2v86Script3RunENS_5LocalINS_7ContextEEE";
/// The two constructors of a `HandleScope` have one address, under which only one name is listed.
const NEW_SCOPE: [&str; 2] = ["_ZN2v811HandleScopeC1EPNS_7IsolateE", "_ZN2v811HandleScopeC2EPNS_7IsolateE"];
/// An upper bound of its size.
const SCOPE_BYTES: usize = 64;
/// The line with which Python ends its dump after 100 threads. The main thread would be the last.
const MORE_THREADS: &str = "...";
/// The CPU time of a heap snapshot beyond `spin_limit`. It is generous, because the kind of a hang depends on the result.
const SNAPSHOT_TIME: Duration = Duration::from_secs(120);
/// The lines before and after the pending work of an event loop. `pending.js` prints the second.
const LOOP_START: &str = "Loop";
const LOOP_END: &str = "End";

/// Reads `File "app.py", line 12 in pay`.
fn frame(line: &str) -> Option<OwnedFrame> {
    let (path, rest) = line.strip_prefix("  File \"")?.rsplit_once("\", line ")?;
    let (number, function) = rest.split_once(" in ")?;
    // Python has no line for the jump at the end of some loops.
    Some(script_frame(function, path.trim_start_matches("file://"), number.parse().unwrap_or(0)))
}

/// Returns the headings of a dump, each with the frames below it.
fn stacks(dump: &str) -> Vec<(&str, Vec<OwnedFrame>)> {
    let mut stacks = Vec::<(_, Vec<_>)>::new();
    for line in dump.lines() {
        match (frame(line), stacks.last_mut()) {
            (Some(frame), Some((_, frames))) => frames.push(frame),
            _ => stacks.push((line, Vec::new())),
        }
    }
    stacks
}

impl ForcedThread<'_> {
    fn pointer(&mut self, function: &str, arguments: &[usize]) -> Option<usize> {
        self.call(function, arguments).filter(|pointer| *pointer != 0)
    }

    fn run_python(&mut self, script: &str) -> Option<usize> {
        // With globals of its own, the script does not see the names that the program has redefined.
        let source = self.push(format!("exec({script:?}, {{}})").as_bytes())?;
        let state = self.call("PyGILState_Ensure", &[])?;
        self.call("PyRun_SimpleStringFlags", &[source, 0])?;
        self.call("PyGILState_Release", &[state])
    }

    /// Lets a thread that is amid compiled code continue to a point at which V8 can walk its stack.
    fn reach_safepoint(&mut self, isolate: usize) -> Option<()> {
        let process = &mut self.kernel.caller.process;
        let state = process.threads.get(self.thread).state;
        let result = match state {
            _ if !process.space.executable().context(self.thread).is_in_call => 0,
            // Compiled code reads the clock without a frame for that.
            ThreadState::Waiting(call, _) if call.number == libc::SYS_clock_gettime => {
                self.serve(self.thread, &call)
            }
            _ => return Some(()),
        };
        self.call(REQUEST_INTERRUPT, &[isolate, RETURN_ADDRESS, 0])?;
        self.resume(result)
    }

    fn run_javascript(&mut self, script: &str) -> Option<usize> {
        let isolate = self.pointer(CURRENT_ISOLATE, &[])?;
        self.reach_safepoint(isolate)?;
        let scope = self.push(&[0; SCOPE_BYTES])?;
        NEW_SCOPE.iter().find_map(|constructor| self.call(constructor, &[scope, isolate]))?;
        let context = self.pointer(CURRENT_CONTEXT, &[isolate])?;
        // An uncaught exception would run the program's handlers.
        let script = format!("try {{ {script} }} catch {{}}");
        let text = self.push(script.as_bytes())?;
        let source = self.pointer(NEW_STRING, &[isolate, text, 0, script.len()])?;
        let compiled = self.pointer(COMPILE, &[context, source, 0])?;
        self.call(RUN, &[compiled, context])
    }
}

impl Kernel {
    /// Returns the frames of Python or JavaScript of a thread whose process will not run again, if it has any.
    pub(in crate::kernel) fn script_frames(&mut self, thread: usize) -> Option<Vec<SourceFrame>> {
        let descriptor = self.caller.process.space.as_executable()?.context(thread).tls;
        let is_python = self.function_address(PYTHON_DUMP).is_some();
        // Python prints all threads at once, and only once.
        let known = self
            .caller
            .process
            .threads
            .records()
            .filter(|(other, _)| is_python || *other == thread)
            .find_map(|(_, record)| record.image.dump.clone());
        let dump = match known {
            Some(dump) => dump,
            None if is_python => self.python_dump(thread),
            None => {
                self.function_address(CURRENT_ISOLATE)?;
                self.force(thread, &|forced| forced.run_javascript(include_str!("stack.js")))
            }
        };
        // Python names a thread by its `pthread_t`, which is its thread pointer.
        let name = if is_python { format!("{descriptor:#018x}") } else { "Stack".to_owned() };
        let own = stacks(&dump).into_iter().find(|(heading, _)| heading.contains(&name));
        let frames = own.map(|(_, frames)| innermost(frames));
        self.caller.process.threads.get(thread).image.dump = Some(dump);
        frames.filter(|frames| !frames.is_empty())
    }

    fn python_dump(&mut self, thread: usize) -> String {
        let mut dump = self.force(thread, &|forced| {
            let message = forced.push(b"")?;
            forced.call(PYTHON_DUMP, &[message])
        });
        if dump.lines().any(|line| line == MORE_THREADS) {
            dump += &self.force(thread, &|forced| forced.run_python(include_str!("threads.py")));
        }
        dump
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

    /// Returns a dump of the current process's asyncio tasks, or of the promises and timers of its idle event loops.
    fn pending_work(&mut self) -> String {
        let mut dump = String::new();
        for thread in self.started_threads() {
            let record = self.caller.process.threads.get(thread);
            let is_blocked = matches!(record.state, ThreadState::Waiting(_, state) if state.paused.is_none());
            if !is_blocked || record.image.dump.as_ref().is_none_or(String::is_empty) {
                continue;
            }
            if self.function_address(PYTHON_DUMP).is_some() {
                dump = self.force(thread, &|forced| forced.run_python(include_str!("tasks.py")));
                break;
            }
            let pending = job_status().with_longer_spin_limit(SNAPSHOT_TIME, || {
                self.force(thread, &|forced| forced.run_javascript(include_str!("pending.js")))
            });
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

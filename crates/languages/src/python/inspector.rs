//! Makes CPython print its stacks and its asyncio tasks, through its public functions.

use crate::runtimes::{ForcedCalls, ScriptInspector};

/// This function prints the stacks of all threads, and needs no lock.
const DUMP: &str = "Py_FatalError";
/// The line with which Python ends its dump after 100 threads. The main thread would be the last.
const MORE_THREADS: &str = "...";

pub(super) const INSPECTOR: ScriptInspector = ScriptInspector {
    symbol: DUMP,
    is_per_thread: false,
    print_stacks: &[print_threads, print_further_threads],
    print_pending: |thread| run(thread, include_str!("tasks.py")),
    // Python names a thread by its `pthread_t`, which is its thread pointer.
    heading: |pointer| format!("{pointer:#018x}"),
    frame: super::errors::frame,
};

fn run(thread: &mut dyn ForcedCalls, script: &str) -> Option<usize> {
    // With globals of its own, the script does not see the names that the program has redefined.
    let source = thread.push(format!("exec({script:?}, {{}})").as_bytes())?;
    let state = thread.call("PyGILState_Ensure", &[])?;
    thread.call("PyRun_SimpleStringFlags", &[source, 0])?;
    thread.call("PyGILState_Release", &[state])
}

fn print_threads(thread: &mut dyn ForcedCalls, _: &str) -> Option<usize> {
    let message = thread.push(b"")?;
    thread.call(DUMP, &[message])
}

fn print_further_threads(thread: &mut dyn ForcedCalls, printed: &str) -> Option<usize> {
    printed.lines().find(|line| *line == MORE_THREADS)?;
    run(thread, include_str!("threads.py"))
}

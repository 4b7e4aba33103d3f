//! Reads the dump of goroutines.

use super::errors::frame;
use crate::runtimes::{DumpedThread, RuntimeMark, SIGSTKFLT, ThreadDump, WAITS_FOR_LOCK};
use crate::text::between;
use seedfast_sim::explanation::WaitKind;

pub(super) const DUMP: ThreadDump = ThreadDump {
    mark: RuntimeMark::Function("runtime.sighandler"),
    // Unlike `SIGQUIT`, a program cannot take this signal over from its runtime.
    signal: SIGSTKFLT,
    read,
    main_thread: "goroutine 1",
};

/// Returns the goroutine that begins with a line.
fn heading(line: &str) -> Option<DumpedThread> {
    let (number, rest) = line.strip_prefix("goroutine ")?.split_once(' ')?;
    let reason = between(rest, "[", "]")?.split(',').next()?;
    let (wait, state) = match reason {
        "running" | "runnable" => (WaitKind::Runnable, "is runnable".to_owned()),
        _ if reason.contains("Mutex") => (WaitKind::Lock, WAITS_FOR_LOCK.to_owned()),
        "sleep" => (WaitKind::Sleep, "waits in sleep".to_owned()),
        _ => (WaitKind::Other, format!("waits in {reason}")),
    };
    Some(DumpedThread { name: format!("goroutine {number}"), state, wait, ..DumpedThread::default() })
}

fn read(dump: &str) -> Vec<DumpedThread> {
    let mut threads = Vec::<DumpedThread>::new();
    let mut before = "";
    for line in dump.lines() {
        threads.extend(heading(line));
        if let Some(thread) = threads.last_mut() {
            thread.frames.extend(frame(before, line));
        }
        before = line;
    }
    threads
}

//! Reads a JVM's dump of threads.

use super::errors::frame;
use crate::runtimes::{DumpedThread, RuntimeMark, SIGQUIT, ThreadDump, WAITS_FOR_LOCK};
use crate::text::between;
use seedfast_sim::explanation::WaitKind;

pub(super) const DUMP: ThreadDump = ThreadDump {
    mark: RuntimeMark::Library(super::LIBRARY),
    signal: SIGQUIT,
    read,
    main_thread: "thread main",
};

/// Returns the thread that begins with a line. `deadlocks` is Java's account of them.
fn heading(line: &str, deadlocks: &str) -> Option<DumpedThread> {
    let (name, _) = line.strip_prefix('"').filter(|_| line.contains(" tid="))?.split_once("\" ")?;
    let entry = deadlocks.split_once(&format!("\n\"{name}\":"));
    let holder = entry.and_then(|(_, rest)| between(rest, "which is held by \"", "\""));
    let holder = holder.map(|name| format!("thread {name}"));
    Some(DumpedThread {
        name: format!("thread {name}"),
        state: "waits".to_owned(),
        holder,
        ..DumpedThread::default()
    })
}

fn read(dump: &str) -> Vec<DumpedThread> {
    let (stacks, deadlocks) = dump.split_once("Found one Java-level deadlock").unwrap_or((dump, ""));
    let mut threads = Vec::<DumpedThread>::new();
    for line in stacks.lines() {
        threads.extend(heading(line, deadlocks));
        if let Some(thread) = threads.last_mut() {
            thread.frames.extend(frame(line));
            if line.contains("waiting for monitor entry")
                || (line.contains("parking to wait for") && line.contains(".locks.Reentrant"))
            {
                thread.wait = WaitKind::Lock;
                thread.state = WAITS_FOR_LOCK.to_owned();
            }
        }
    }
    threads
}

//! Parses the dumps of threads that Go and Java print.

use super::snapshot::WAITS_FOR_LOCK;
use seedfast_languages::__private::{FrameOwner, OwnedFrame, source_frame};
use seedfast_sim::explanation::WaitKind;

#[derive(Default)]
pub(super) struct DumpedThread {
    pub(super) name: String,
    pub(super) state: String,
    pub(super) wait: WaitKind,
    pub(super) frames: Vec<OwnedFrame>,
    /// The thread whose lock it waits for, if Java has found it in a deadlock.
    holder: Option<String>,
}

fn between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    Some(text.split_once(before)?.1.split_once(after)?.0)
}

fn path_and_line(place: &str) -> Option<(&str, usize)> {
    let (path, rest) = place.rsplit_once(':')?;
    Some((path, rest.split(' ').next()?.parse().ok()?))
}

/// Returns the thread that begins with a line. `deadlocks` is Java's account of them.
fn heading(line: &str, deadlocks: &str) -> Option<DumpedThread> {
    let mut thread = DumpedThread::default();
    if line.starts_with("goroutine ") {
        let reason = between(line, "[", "]")?.split(',').next()?;
        thread.name = format!("goroutine {}", between(line, " ", " ")?);
        (thread.wait, thread.state) = match reason {
            "running" | "runnable" => (WaitKind::Runnable, "is runnable".to_owned()),
            _ if reason.contains("Mutex") => (WaitKind::Lock, WAITS_FOR_LOCK.to_owned()),
            "sleep" => (WaitKind::Sleep, "waits in sleep".to_owned()),
            _ => (WaitKind::Other, format!("waits in {reason}")),
        };
    } else {
        let (name, _) = line.strip_prefix('"').filter(|_| line.contains(" tid="))?.split_once("\" ")?;
        let entry = deadlocks.split_once(&format!("\n\"{name}\":"));
        let holder = entry.and_then(|(_, rest)| between(rest, "which is held by \"", "\""));
        thread.name = format!("thread {name}");
        thread.state = "waits".to_owned();
        thread.holder = holder.map(|name| format!("thread {name}"));
    }
    Some(thread)
}

/// Returns the frame that ends with a line. Go has the function on the line before.
pub(super) fn frame(before: &str, line: &str) -> Option<OwnedFrame> {
    if let Some(call) = line.strip_prefix("\tat ") {
        let (function, place) = call.strip_suffix(')')?.split_once('(')?;
        (!function.contains("$$Lambda"))
            .then(|| source_frame(function, place.rsplit('/').next().and_then(path_and_line)))
    } else {
        let (function, _) =
            before.strip_suffix(')').filter(|call| !call.starts_with('\t'))?.rsplit_once('(')?;
        Some(source_frame(function, Some(path_and_line(line.strip_prefix('\t')?)?)))
    }
}

pub(super) fn threads(dump: &str) -> Vec<DumpedThread> {
    let (stacks, deadlocks) = dump.split_once("Found one Java-level deadlock").unwrap_or((dump, ""));
    let mut threads = Vec::<DumpedThread>::new();
    let mut before = "";
    for line in stacks.lines() {
        threads.extend(heading(line, deadlocks));
        if let Some(thread) = threads.last_mut() {
            thread.frames.extend(frame(before, line));
            if line.contains("waiting for monitor entry")
                || (line.contains("parking to wait for") && line.contains(".locks.Reentrant"))
            {
                thread.wait = WaitKind::Lock;
                thread.state = WAITS_FOR_LOCK.to_owned();
            }
        }
        before = line;
    }
    // A runtime has many idle threads of its own.
    threads.retain(|thread| {
        thread.wait == WaitKind::Lock || thread.frames.iter().any(|(owner, _)| *owner != FrameOwner::Runtime)
    });
    threads
}

/// Describes a cycle of locks, with a line for each of its threads.
pub(super) fn cycle(threads: &[DumpedThread]) -> Option<String> {
    let mut lines = String::new();
    for DumpedThread { name, frames, holder, .. } in threads {
        if let Some(holder) = holder
            && threads.iter().any(|other| other.holder.as_ref() == Some(name))
        {
            let (_, frame) = frames.iter().find(|(_, frame)| frame.is_own).or(frames.first())?;
            lines += &format!(
                "\n  {name} waits at {} in {} for a lock that {holder} holds",
                frame.place, frame.function
            );
        }
    }
    (!lines.is_empty()).then_some(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_runtime_names_the_line_of_the_user() {
        let go = "goroutine 7 gp=0x1 m=nil [sync.Mutex.Lock, 1 minutes]:\nsync.(*Mutex).Lock(...)\n\t/go/src/sync/mutex.go:46\n\
                  main.pay(0x1)\n\t/shop/main.go:12 +0x1d fp=0x2\ncreated by main.main in goroutine 1\n\t/shop/main.go:30 +0x2";
        let java = "\"a\" #9 tid=0x1 waiting for monitor entry\n\tat Bank.pay(Bank.java:14)\n\t- locked <0x1> (a Bank)\n\
                    \tat java.lang.Thread.run(java.base@17/Thread.java:840)";
        for (dump, place) in [(go, "main.go:12"), (java, "Bank.java:14")] {
            let [thread] = &threads(dump)[..] else { panic!("{dump}") };
            let own = thread.frames.iter().filter(|(_, frame)| frame.is_own).map(|(_, frame)| &*frame.place);
            assert_eq!((thread.wait, Vec::from_iter(own)), (WaitKind::Lock, vec![place]));
        }
    }
}

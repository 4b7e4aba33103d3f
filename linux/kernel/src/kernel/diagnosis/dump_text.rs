//! Parses the dumps of threads that Go, Java and Python print.

use super::place::FrameOwner;
use super::snapshot::WAITS_FOR_LOCK;
use super::symbols::owners::{OwnedFrame, source_frame};

#[derive(Default)]
pub(super) struct DumpedThread {
    pub(super) name: String,
    pub(super) state: String,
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

/// Returns the name and the state of the thread that begins with a line, and is the one with this ordinal.
fn heading(line: &str, ordinal: usize) -> Option<(String, String)> {
    if line.starts_with("goroutine ") {
        let reason = between(line, "[", "]")?.split(',').next()?;
        let state = match reason {
            "running" | "runnable" => "is runnable".to_owned(),
            _ if reason.contains("Mutex") => WAITS_FOR_LOCK.to_owned(),
            _ => format!("waits in {reason}"),
        };
        Some((format!("goroutine {}", between(line, " ", " ")?), state))
    } else if line.starts_with('"') && line.contains(" tid=") {
        let state = if line.contains("waiting for monitor entry") { WAITS_FOR_LOCK } else { "waits" };
        Some((format!("thread {}", between(line, "\"", "\" ")?), state.to_owned()))
    } else if line.starts_with("Current thread 0x") {
        Some(("the main thread".to_owned(), "waits".to_owned()))
    } else {
        line.starts_with("Thread 0x").then(|| (format!("Python thread {ordinal}"), "waits".to_owned()))
    }
}

/// Returns the frame that ends with a line. Go has the function on the line before.
fn frame(before: &str, line: &str) -> Option<OwnedFrame> {
    if let Some(call) = line.strip_prefix("\tat ") {
        let (function, place) = call.strip_suffix(')')?.split_once('(')?;
        (!function.contains("$$Lambda"))
            .then(|| source_frame(function, place.rsplit('/').next().and_then(path_and_line)))
    } else if let Some(rest) = line.strip_prefix("  File \"") {
        let (path, rest) = rest.rsplit_once("\", line ")?;
        let (number, function) = rest.split_once(" in ")?;
        Some(source_frame(function, Some((path, number.parse().ok()?))))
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
        if let Some((name, state)) = heading(line, threads.len() + 1) {
            let entry = format!("\n\"{}\":", name.trim_start_matches("thread "));
            let holder =
                deadlocks.split_once(&entry).and_then(|(_, rest)| between(rest, "which is held by \"", "\""));
            threads.push(DumpedThread {
                name,
                state,
                frames: Vec::new(),
                holder: holder.map(|name| format!("thread {name}")),
            });
        } else if let Some(thread) = threads.last_mut() {
            thread.frames.extend(frame(before, line));
            if line.contains("parking to wait for") && line.contains(".locks.Reentrant") {
                thread.state = WAITS_FOR_LOCK.to_owned();
            }
        }
        before = line;
    }
    // A runtime has many idle threads of its own.
    threads.retain(|thread| {
        thread.state == WAITS_FOR_LOCK || thread.frames.iter().any(|(owner, _)| *owner != FrameOwner::Runtime)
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
        let python = "Thread 0x01 (most recent call first):\n  File \"/usr/lib/python3.11/queue.py\", line 171 in get\n  \
                      File \"/data/app.py\", line 5 in __enter__";
        for (dump, state, place) in [
            (go, WAITS_FOR_LOCK, "main.go:12"),
            (java, WAITS_FOR_LOCK, "Bank.java:14"),
            (python, "waits", "app.py:5"),
        ] {
            let [thread] = &threads(dump)[..] else { panic!("{dump}") };
            let own = thread.frames.iter().filter(|(_, frame)| frame.is_own).map(|(_, frame)| &*frame.place);
            assert_eq!((&*thread.state, Vec::from_iter(own)), (state, vec![place]));
        }
    }
}

//! Formats threads, tasks and their backtraces, with the user's frames first.

use super::{at_most, call_chain, seconds};
use seedfast_campaign::text::count;
use seedfast_sim::MAIN_THREAD;
use seedfast_sim::explanation::{
    Explanation, ProgramSnapshot, SourceFrame, ThreadSnapshot, TrafficKind, WaitKind,
};
use seedfast_sim::sorting::SharedSort;

/// Maximum number of frames in the summary of a backtrace.
const SUMMARY_FRAMES: usize = 5;

/// Maximum number of the frames of libraries in the summary of a script.
const LIBRARY_FRAMES: usize = 4;

/// Parts of the names of functions in which a thread waits for work, or for the end of another.
const IDLE_WAITS: [&str; 8] =
    ["accept", "Serve", "epoll", "sleep", "join", "WaitGroup", "run_forever", "serve_forever"];

fn frame_line(frame: &SourceFrame) -> String {
    if frame.place.is_empty() {
        frame.function.clone()
    } else {
        format!("{}  {}", frame.place, frame.function)
    }
}

/// Formats at most `most` frames: those of the user, then the innermost of the libraries that they called.
pub(super) fn backtrace(frames: &[SourceFrame], most: usize) -> Vec<String> {
    let own = frames.iter().filter(|frame| frame.is_own).map(frame_line);
    let called =
        frames.iter().take_while(|frame| !frame.is_own).map(|frame| format!("inside {}", frame_line(frame)));
    own.chain(called).take(most).collect()
}

/// Formats the frames of a script as one line: those of the libraries, and the user's lines that called them.
fn script_summary(frames: &[SourceFrame]) -> String {
    let called = frames.iter().take_while(|frame| !frame.is_own).take(LIBRARY_FRAMES);
    let called =
        Vec::from_iter(called.map(|frame| format!("{} ({})", frame.function, frame.place))).join(" < ");
    let own = frames.iter().filter(|frame| frame.is_own).map(|frame| &frame.place);
    match call_chain(own.take(SUMMARY_FRAMES)) {
        own if own.is_empty() => format!("  in {called}"),
        own if called.is_empty() => format!("  at {own}"),
        own => format!("  at {own}, inside {called}"),
    }
}

/// Formats a backtrace as one line.
fn summary(frames: &[SourceFrame]) -> String {
    if frames.iter().any(|frame| frame.is_interpreted) {
        return script_summary(frames);
    }
    let Some(first) = frames.iter().position(|frame| frame.is_own) else {
        let functions: Vec<&str> =
            frames.iter().take(SUMMARY_FRAMES - 2).map(|frame| &*frame.function).collect();
        return if functions.is_empty() { String::new() } else { format!("  in {}", functions.join(" < ")) };
    };
    let own = frames.iter().filter(|frame| frame.is_own).map(|frame| &frame.place);
    // The linker merges equal functions of the standard library, whose names then mislead.
    let is_telling = |frame: &&SourceFrame| {
        frame.function.contains([':', '.'])
            && !frame.place.starts_with("std/")
            && !frame.place.starts_with("core/")
    };
    let called =
        frames[..first].last().filter(is_telling).map(|frame| format!(", inside {}", frame.function));
    format!("  at {}{}", call_chain(own.take(SUMMARY_FRAMES)), called.unwrap_or_default())
}

/// Formats a thread without its backtrace.
fn heading(thread: &ThreadSnapshot) -> String {
    // The dump of a runtime has no times.
    let since = if thread.since == 0 { String::new() } else { format!(" since {}", seconds(thread.since)) };
    format!("{} {}{since}", thread.name, thread.state)
}

fn has_own_frame(thread: &ThreadSnapshot) -> bool {
    thread.frames.iter().any(|frame| frame.is_own)
}

/// Whether a thread has frames that the user can look up.
fn has_source(thread: &ThreadSnapshot) -> bool {
    thread.frames.iter().any(|frame| frame.is_own || frame.is_interpreted)
}

/// Whether an entry only says why a runtime has reported no task.
fn is_remark(thread: &ThreadSnapshot) -> bool {
    thread.frames.is_empty() && thread.since == 0 && thread.wait == WaitKind::Other
}

fn is_idle(thread: &ThreadSnapshot) -> bool {
    let mut called = thread.frames.iter().take_while(|frame| !frame.is_own);
    match thread.wait {
        WaitKind::Lock | WaitKind::Runnable | WaitKind::Write => false,
        WaitKind::Poll | WaitKind::Sleep => true,
        // The pools of libraries wait like this. In the user's code it may be a lost wake-up.
        WaitKind::Notification if !has_own_frame(thread) => true,
        _ => called.any(|frame| IDLE_WAITS.iter().any(|wait| frame.function.contains(wait))),
    }
}

/// Returns how unlikely a thread is to be the cause of a hang, as a key for sorting.
fn idleness(thread: &ThreadSnapshot) -> [bool; 4] {
    [thread.wait != WaitKind::Lock, !has_own_frame(thread), !has_source(thread), is_idle(thread)]
}

/// Returns the threads of a node, without the idle ones that say nothing about a hang.
fn telling_threads(explanation: &Explanation, number: u8) -> impl Iterator<Item = &ThreadSnapshot> {
    let node = &explanation.nodes[usize::from(number)];
    let has_failed = explanation.failed_node == Some(number);
    let sent = explanation.traffic.iter().filter(|event| {
        let [(opener, _), (peer, _)] = event.channel.ends;
        event.origin.node == Some(number) && event.kind == TrafficKind::Sent && opener != peer
    });
    // A worker fetches its work itself, so its idle loop may be the bug.
    let only_replies = sent.map(|event| event.is_opener).max() == Some(false);
    let is_healthy = only_replies && !node.is_awaited && !has_failed;
    let is_serving =
        only_replies && !has_failed && node.threads.iter().any(|thread| thread.wait == WaitKind::Poll);
    let needs_source = is_serving || node.threads.iter().any(has_source);
    node.threads.iter().filter(move |thread| {
        if is_remark(thread) {
            has_failed
        } else if has_failed && thread.name == MAIN_THREAD && thread.wait == WaitKind::Notification {
            // It belongs to no pool, even if its frames are unknown.
            true
        } else if is_idle(thread) {
            !is_healthy && (has_source(thread) || !needs_source)
        } else {
            // A server with a thread for each connection awaits the next request in a read.
            !is_healthy || thread.wait != WaitKind::Read
        }
    })
}

/// Formats the threads of all nodes in at most `most` lines. Threads of a node with the same backtrace share a line,
/// those that wait for a lock come first, and idle ones last.
pub(super) fn waiting(explanation: &Explanation, most: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for (node, number) in explanation.nodes.iter().zip(0..) {
        let mut threads: Vec<_> =
            telling_threads(explanation, number).map(|thread| (summary(&thread.frames), thread)).collect();
        threads.shared_sort_by_key(|(summary, thread)| (summary.clone(), idleness(thread), thread.since));
        for alike in threads.chunk_by(|one, other| one.0 == other.0 && idleness(one.1) == idleness(other.1)) {
            let (summary, thread) = &alike[0];
            let others =
                if alike.len() > 1 { format!(" (and {} more)", alike.len() - 1) } else { String::new() };
            // The long chains of an event loop are its work, and the short ones its housekeeping.
            let depth = std::cmp::Reverse(thread.frames.len());
            let order =
                (idleness(thread), explanation.failed_node != Some(number), number, thread.since, depth);
            lines.push((order, format!("{}: {}{others}{summary}", node.name, heading(thread))));
        }
    }
    lines.shared_sort();
    at_most(lines.into_iter().map(|(_, line)| line).collect(), most)
}

/// Formats the threads, the descriptors and the files of a program.
pub(super) fn program_lines(program: &ProgramSnapshot) -> Vec<String> {
    let mut lines = Vec::new();
    for thread in &program.threads {
        lines.push(heading(thread));
        lines.extend(backtrace(&thread.frames, usize::MAX).iter().map(|frame| format!("  {frame}")));
    }
    if lines.is_empty() {
        lines.push("no program runs".to_owned());
    }
    lines.extend(program.descriptors.iter().map(|(number, object)| format!("descriptor {number}: {object}")));
    lines.extend(
        program.files.iter().map(|(path, length)| format!("file {path}: {}", count(*length, "byte"))),
    );
    lines
}

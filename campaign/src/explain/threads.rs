//! Formats threads, tasks and their backtraces, with the user's frames first.

use super::{at_most, call_chain, seconds};
use seedfast_sim::explanation::{Explanation, SourceFrame, ThreadSnapshot};
use seedfast_sim::sorting::SharedSort;

/// Maximum number of frames in the summary of a backtrace.
const SUMMARY_FRAMES: usize = 5;

/// Parts of the states and functions in which a thread waits for work, or for the end of another.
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

/// Formats a backtrace as one line.
fn summary(frames: &[SourceFrame]) -> String {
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
pub(super) fn heading(thread: &ThreadSnapshot) -> String {
    // The dump of a runtime has no times.
    let since = if thread.since == 0 { String::new() } else { format!(" since {}", seconds(thread.since)) };
    format!("{} {}{since}", thread.name, thread.state)
}

/// Returns how unlikely a thread is to be the cause of a hang, as a key for sorting.
fn idleness(thread: &ThreadSnapshot) -> [bool; 3] {
    let called = thread.frames.iter().take_while(|frame| !frame.is_own).map(|frame| &frame.function);
    let is_idle = called.chain([&thread.state]).any(|text| IDLE_WAITS.iter().any(|wait| text.contains(wait)));
    [!thread.state.ends_with(" lock"), !thread.frames.iter().any(|frame| frame.is_own), is_idle]
}

/// Formats the threads of all nodes in at most `most` lines. Threads of a node with the same backtrace share a line,
/// those that wait for a lock come first, and idle ones last.
pub(super) fn waiting(explanation: &Explanation, most: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for (node, number) in explanation.nodes.iter().zip(0..) {
        let mut threads: Vec<_> =
            node.threads.iter().map(|thread| (summary(&thread.frames), thread)).collect();
        threads.shared_sort_by_key(|(summary, thread)| (summary.clone(), idleness(thread), thread.since));
        for alike in threads.chunk_by(|one, other| one.0 == other.0 && idleness(one.1) == idleness(other.1)) {
            let (summary, thread) = &alike[0];
            let others =
                if alike.len() > 1 { format!(" (and {} more)", alike.len() - 1) } else { String::new() };
            let order = (idleness(thread), explanation.failed_node != Some(number), number, thread.since);
            lines.push((order, format!("{}: {}{others}{summary}", node.name, heading(thread))));
        }
    }
    lines.shared_sort();
    at_most(lines.into_iter().map(|(_, line)| line).collect(), most)
}

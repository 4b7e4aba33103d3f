//! Formats threads, tasks and their backtraces, with the user's frames first.

use super::{at_most, call_chain, seconds};
use seedfast_sim::explanation::{Explanation, SourceFrame, ThreadSnapshot};

/// Maximum number of frames in the summary of a backtrace.
const SUMMARY_FRAMES: usize = 5;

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
        frame.function.contains("::") && !frame.place.starts_with("std/") && !frame.place.starts_with("core/")
    };
    let called =
        frames[..first].last().filter(is_telling).map(|frame| format!(", inside {}", frame.function));
    format!("  at {}{}", call_chain(own.take(SUMMARY_FRAMES)), called.unwrap_or_default())
}

/// Formats a thread without its backtrace.
pub(super) fn heading(thread: &ThreadSnapshot) -> String {
    format!("{} {} since {}", thread.name, thread.state, seconds(thread.since))
}

/// Formats the threads of all nodes in at most `most` lines. Threads of a node with the same backtrace share a line,
/// and those without a frame of the user come last.
pub(super) fn waiting(explanation: &Explanation, most: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for (node, number) in explanation.nodes.iter().zip(0..) {
        let mut threads: Vec<_> =
            node.threads.iter().map(|thread| (summary(&thread.frames), thread)).collect();
        threads.sort_by_key(|(summary, thread)| (summary.clone(), thread.since));
        for alike in threads.chunk_by(|(one, _), (other, _)| one == other) {
            let (summary, thread) = &alike[0];
            let others =
                if alike.len() > 1 { format!(" (and {} more)", alike.len() - 1) } else { String::new() };
            let is_foreign = !thread.frames.iter().any(|frame| frame.is_own);
            let order = (is_foreign, explanation.failed_node != Some(number), number, thread.since);
            lines.push((order, format!("{}: {}{others}{summary}", node.name, heading(thread))));
        }
    }
    lines.sort();
    at_most(lines.into_iter().map(|(_, line)| line).collect(), most)
}

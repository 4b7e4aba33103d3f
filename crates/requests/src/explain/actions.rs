//! Formats all that the programs did, for `replay --verbose`.

use super::{call_chain, seconds};
use seedfast_sim::explanation::{ActionKind, Explanation, ProgramAction};

/// Maximum number of characters of an action's text.
const TEXT_WIDTH: usize = 170;
/// Maximum number of the user's lines that are shown for an action.
const PLACES: usize = 3;

/// Consecutive actions of one line of code on one object, which share a line of the report.
type ActionGroup<'a> = &'a [&'a ProgramAction];

fn grouped<'a>(actions: &'a [&'a ProgramAction]) -> Vec<ActionGroup<'a>> {
    let is_continued = |one: &&ProgramAction, next: &&ProgramAction| {
        let has_same_subject = if one.object.is_empty() || one.places.is_empty() {
            one.text == next.text
        } else {
            one.object == next.object && one.has_failed == next.has_failed
        };
        has_same_subject
            && (one.node, one.kind, &one.thread, &one.places)
                == (next.node, next.kind, &next.thread, &next.places)
    };
    actions.chunk_by(is_continued).collect()
}

pub(super) fn lines(explanation: &Explanation, actions: &[&ProgramAction]) -> Vec<String> {
    grouped(actions).iter().map(|group| line(explanation, group)).collect()
}

fn line(explanation: &Explanation, group: ActionGroup<'_>) -> String {
    // The data of a read says more than the `open` before it.
    let data = group.iter().position(|action| action.kind == ActionKind::FileRead && !action.data.is_empty());
    let group = &group[data.unwrap_or(0)..];
    let first = group[0];
    let mut text = match first.kind {
        ActionKind::Fault => format!("FAULT {}", first.text),
        ActionKind::Log => format!("logs: {}", first.text),
        _ => format!("{} {}", first.text, first.data).trim_end().replace('\n', " "),
    };
    if let Some((cut, _)) = text.char_indices().nth(TEXT_WIDTH) {
        text.replace_range(cut.., "..");
    }
    match group {
        [] | [_] => {}
        [_, later @ ..]
            if later.iter().all(|next| (&next.text, &next.data) == (&first.text, &first.data)) =>
        {
            text += &format!(" ({} times)", group.len());
        }
        [_, between @ .., last] => {
            let between =
                if between.is_empty() { String::new() } else { format!("{} more; ", between.len()) };
            text += format!("; {between}{} {}", last.describe("it"), last.data).trim_end();
        }
    }
    if !first.places.is_empty() {
        text += &format!("  at {}", call_chain(first.places.iter().take(PLACES)));
    }
    let host =
        first.node.and_then(|node| explanation.nodes.get(usize::from(node))).map_or("", |node| &node.name);
    let width = explanation.nodes.iter().map(|node| node.name.len()).max().unwrap_or(0);
    let is_main = matches!(first.thread.as_str(), "" | "main");
    let thread = if is_main { String::new() } else { format!("[{}] ", first.thread) };
    format!("{:>10} {host:<width$}  {thread}{text}", seconds(first.at))
}

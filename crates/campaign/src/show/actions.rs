//! What programs did, in their own terms, attached to the records in which they did it.

use super::picture::Picture;
use super::record::WORLD;
use seedfast_sim::explanation::{ActionKind, Explanation, ProgramAction};
use serde::Serialize;

/// One action of a program.
#[derive(Serialize)]
pub(crate) struct ShownAction {
    /// The record that begins its step.
    record: u32,
    lane: u8,
    kind: ActionKind,
    /// The action in a few words, for a label.
    brief: String,
    /// The action with its thread and its line of code.
    text: String,
}

/// Returns the actions whose records the picture has.
pub(crate) fn of(explanation: &Explanation, picture: &Picture) -> Vec<ShownAction> {
    let shown = |action: &ProgramAction| {
        let is_hidden = action.kind == ActionKind::Fault && action.text.is_empty();
        let record = picture.record_of(action.event).filter(|_| !is_hidden)?;
        let mut text = action.text.clone();
        text.extend((!text.contains(&action.data)).then(|| format!(" {}", action.data)));
        let origin: Vec<&str> = [&action.thread]
            .into_iter()
            .chain(action.places.first())
            .map(String::as_str)
            .filter(|part| !part.is_empty())
            .collect();
        text.extend((!origin.is_empty()).then(|| format!("  ({})", origin.join(", "))));
        let (lane, kind, brief) = (action.node.unwrap_or(WORLD), action.kind, action.text.clone());
        Some(ShownAction { record: record as u32, lane, kind, brief, text })
    };
    explanation.actions.iter().filter_map(shown).collect()
}

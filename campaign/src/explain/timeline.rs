//! Selects the few actions of a run that explain its failure, and formats them.
//!
//! An action is relevant if it is close to an anchor: the failure, a fault, a line that the violation quotes, or the
//! last thing that a program did for the first time. An action like one that is already selected counts for less, so
//! that a loop does not fill the report.

use super::{call_chain, seconds, with_host_names};
use seedfast_sim::explanation::{ActionKind, Explanation, ProgramAction};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of characters of an action's text.
const TEXT_WIDTH: usize = 170;
/// Maximum number of the user's lines that are shown for an action.
const PLACES: usize = 3;
/// The distance from an anchor at which an action is half as relevant as the anchor.
const HALF_DISTANCE: f64 = 6.0;
/// Number of actions on either side of an anchor that it makes relevant.
const REACH: usize = 60;
/// The factor by which each selected action lowers the relevance of those that are like it.
const REPETITION: f64 = 0.7;
/// Maximum number of actions in which a word occurs if it identifies something, such as a key or a request.
const RARE: usize = 12;
/// Maximum number of anchors of one kind; the latest count.
const ANCHORS: usize = 6;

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

/// Formats the last of these actions in at most `most` lines.
pub(crate) fn action_lines(
    explanation: &Explanation,
    actions: &[&ProgramAction],
    most: usize,
) -> Vec<String> {
    let groups = grouped(actions);
    groups[groups.len().saturating_sub(most)..].iter().map(|group| line(explanation, group)).collect()
}

fn line(explanation: &Explanation, group: ActionGroup<'_>) -> String {
    // The data of a read says more than the `open` before it.
    let data = group.iter().position(|action| action.kind == ActionKind::FileRead && !action.data.is_empty());
    let group = &group[data.unwrap_or(0)..];
    let first = group[0];
    let mut text = match first.kind {
        ActionKind::Fault => format!("FAULT {}", with_host_names(&first.text, explanation)),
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
            text += format!("; {between}{} {}", last.text.replace(&last.object, "it"), last.data).trim_end();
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

/// Returns the words of a text that may identify something.
fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
    words.filter(|word| word.contains(|c: char| c.is_ascii_digit()))
}

fn without_digits(text: &str) -> String {
    text.replace(|c: char| c.is_ascii_digit(), "")
}

/// Returns the words that only one form of log line mentions, although most words of that form recur in another. A judge
/// that compares two sets cannot name what is missing, such as an order that was confirmed and never found.
fn unmatched_identifiers<'a>(groups: &[ActionGroup<'a>]) -> Vec<&'a str> {
    let (mut by_form, mut forms) =
        (BTreeMap::<String, BTreeSet<&str>>::new(), BTreeMap::<&str, usize>::new());
    for line in groups.iter().copied().flatten().filter(|action| action.kind == ActionKind::Log) {
        by_form.entry(without_digits(&line.text)).or_default().extend(identifiers(&line.text));
    }
    by_form.values().flatten().for_each(|word| *forms.entry(word).or_default() += 1);
    let exceptions = |words: &BTreeSet<&'a str>| {
        let unmatched: Vec<_> = words.iter().copied().filter(|word| forms[word] == 1).collect();
        (2 * unmatched.len() <= words.len()).then_some(unmatched)
    };
    by_form.values().filter_map(exceptions).flatten().take(ANCHORS).collect()
}

/// The relevance of each group of actions.
struct Relevance<'a> {
    groups: &'a [ActionGroup<'a>],
    scores: Vec<f64>,
}

impl Relevance<'_> {
    /// Returns the indices of the groups with an action that `is_wanted` selects.
    fn find(&self, is_wanted: impl Fn(&ProgramAction) -> bool) -> Vec<usize> {
        (0..self.groups.len()).filter(|index| self.groups[*index].iter().any(|one| is_wanted(one))).collect()
    }

    /// Makes an action relevant, and those around it: most of all those that its node did before.
    fn anchor(&mut self, anchor: usize, weight: f64) {
        let groups = self.groups;
        let is_same_node = |index: &usize| groups[*index][0].node == groups[anchor][0].node;
        let (before, after) = ((0..anchor).rev(), anchor + 1..groups.len());
        self.spread([anchor].into_iter(), 3.0 * weight);
        self.spread(before.clone().filter(is_same_node), weight);
        self.spread(after.clone().filter(is_same_node), 0.7 * weight);
        self.spread(before, 0.7 * weight);
        self.spread(after, 0.5 * weight);
    }

    fn spread(&mut self, indices: impl Iterator<Item = usize>, weight: f64) {
        for (distance, index) in indices.take(REACH).enumerate() {
            self.scores[index] = self.scores[index].max(weight / (1.0 + distance as f64 / HALF_DISTANCE));
        }
    }

    fn anchor_latest(&mut self, most: usize, weight: f64, is_anchor: impl Fn(&ProgramAction) -> bool) {
        self.find(is_anchor).into_iter().rev().take(most).for_each(|index| self.anchor(index, weight));
    }

    /// Anchors the lines that the violation quotes, and the actions that share a rare word with it.
    fn anchor_mentioned(&mut self, what: &str) {
        let is_log = |action: &ProgramAction| action.kind == ActionKind::Log;
        self.anchor_latest(ANCHORS, 1.0, |action| {
            is_log(action) && what.contains(&format!("{:?}", action.text))
        });
        // The host in front and the place of a panic identify nothing that the programs handle.
        let message = what.split_once(": ").map_or(what, |(_, message)| message);
        let message = message.rsplit_once(" (").map_or(message, |(message, _)| message);
        let unmatched = unmatched_identifiers(self.groups);
        self.anchor_latest(ANCHORS, 1.0, |action| {
            is_log(action) && identifiers(&action.text).any(|word| unmatched.contains(&word))
        });
        for word in identifiers(message).chain(unmatched).take(ANCHORS) {
            let mentions = self.find(|action| {
                identifiers(if is_log(action) { &action.text } else { &action.data })
                    .any(|other| other == word)
            });
            if mentions.len() <= RARE {
                mentions.into_iter().for_each(|index| self.anchor(index, 0.5));
            }
        }
    }
}

/// Numbers the groups, so that those which are alike have the same number.
fn likeness(groups: &[ActionGroup<'_>]) -> Vec<usize> {
    let mut numbers = BTreeMap::new();
    let number = |group: &ActionGroup<'_>| {
        let ProgramAction { node, kind, places, text, .. } = group[0];
        let (shape, next) = (without_digits(text), numbers.len());
        *numbers.entry((*node, *kind, places.clone(), shape)).or_insert(next)
    };
    groups.iter().map(number).collect()
}

fn weight(action: &ProgramAction) -> f64 {
    match action.kind {
        _ if action.has_failed => 1.4,
        ActionKind::Log | ActionKind::Loss => 1.6,
        ActionKind::FileChange => 1.3,
        ActionKind::Connection | ActionKind::Fault | ActionKind::Switch => 0.6,
        _ => 1.0,
    }
}

/// Returns at most `most` lines with the actions that are most relevant to the violation `what`, in their order.
pub(super) fn most_relevant(explanation: &Explanation, what: &str, most: usize) -> Vec<String> {
    // A run that is not shrunk has many faults and switches, of which few matter. Crashes appear as losses anyway.
    let are_few = |kind| explanation.actions.iter().filter(|action| action.kind == kind).count() <= ANCHORS;
    let (few_faults, few_switches) = (are_few(ActionKind::Fault), are_few(ActionKind::Switch));
    let is_shown = |action: &&ProgramAction| {
        few_switches || action.kind != ActionKind::Switch || !action.places.is_empty()
    };
    let actions: Vec<&ProgramAction> = explanation.actions.iter().filter(is_shown).collect();
    let groups = grouped(&actions);
    let likeness = likeness(&groups);
    let mut relevance = Relevance { groups: &groups, scores: vec![0.05; groups.len()] };
    let has_failed =
        |action: &ProgramAction| explanation.failed_node.is_none_or(|node| action.node == Some(node));
    relevance.anchor_latest(1, 1.0, has_failed);
    relevance.anchor_latest(ANCHORS, if few_faults { 0.9 } else { 0.1 }, |action| {
        action.kind == ActionKind::Fault && action.text != "heal"
    });
    let losses = relevance.find(|action| action.kind == ActionKind::Loss);
    let crashes = losses.chunk_by(|one, next| one + 1 == *next);
    crashes.rev().take(ANCHORS).for_each(|lines| relevance.anchor(lines[0], 1.0));
    relevance.anchor_latest(ANCHORS, if few_switches { 1.0 } else { 0.1 }, |action| {
        action.kind == ActionKind::Switch
    });
    relevance.anchor_latest(2, 1.0, |action| action.has_failed && action.kind == ActionKind::FileChange);
    relevance.anchor_mentioned(what);
    let mut seen = BTreeSet::new();
    let is_new = |index: &usize| !groups[*index][0].thread.is_empty() && seen.insert(likeness[*index]);
    let newest: BTreeMap<_, _> =
        (0..groups.len()).filter(is_new).map(|index| (groups[index][0].node, index)).collect();
    newest
        .into_values()
        .for_each(|index| relevance.anchor(index, if explanation.is_hang { 0.8 } else { 0.3 }));

    let mut scores: Vec<f64> =
        relevance.scores.iter().zip(&groups).map(|(score, group)| score * weight(group[0])).collect();
    let mut selected = BTreeSet::new();
    for _ in 0..most.min(groups.len()) {
        let best = (0..groups.len()).max_by(|one, other| scores[*one].total_cmp(&scores[*other]));
        let best = best.expect("there is a group");
        selected.insert(best);
        scores[best] = f64::NEG_INFINITY;
        (0..groups.len())
            .filter(|index| likeness[*index] == likeness[best])
            .for_each(|index| scores[index] *= REPETITION);
    }
    let marked = |index: &usize| {
        let mark = if *index == 0 || selected.contains(&(index - 1)) { "  " } else { ".." };
        format!("{mark}{}", line(explanation, groups[*index]))
    };
    selected.iter().map(marked).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_that_lacks_its_counterpart_is_selected() {
        let mut explanation = Explanation::default();
        let found = (0..300).filter(|order| *order != 123).map(|order| format!("found order-{order}"));
        for text in (0..300).map(|order| format!("confirmed order-{order}")).chain(found) {
            let action = explanation.actions.push_mut(ProgramAction::default());
            (action.kind, action.text) = (ActionKind::Log, text);
        }
        let lines = most_relevant(&explanation, "false at the end of the run", 3);
        assert!(lines.iter().any(|line| line.ends_with("confirmed order-123")), "{lines:#?}");
    }

    #[test]
    fn a_long_loop_does_not_displace_the_change_before_a_fault_or_a_quoted_line() {
        let mut explanation = Explanation::default();
        let mut add = |kind, text: String| {
            let action = explanation.actions.push_mut(ProgramAction::default());
            (action.kind, action.text) = (kind, text);
        };
        for round in 0..900 {
            add(ActionKind::Log, format!("round {round}"));
            if round == 400 {
                add(ActionKind::FileChange, "rename a to b".into());
                add(ActionKind::Fault, "power loss".into());
            }
        }
        let lines = most_relevant(&explanation, "n0 logged \"round 77\"", 6);
        assert_eq!(lines.len(), 6);
        for text in ["round 77", "rename a to b", "power loss", "round 899"] {
            assert!(lines.iter().any(|line| line.ends_with(text)), "{text}: {lines:#?}");
        }
    }
}

//! The steps that decided a failure: the turn that failed, and those that gave the nodes the states that it found.
//!
//! A state is the text of `describe_state`, and its *fields* are the parts between its commas.

use super::mentions::{indices, numbers};
use super::{Drawing, anomaly};
use seedfast_sim::FailureRecord;
use seedfast_sim::sorting::SharedSort;
use std::cmp::Reverse;

/// A turn as a row of the timeline.
pub(super) struct DecidingStep {
    pub(super) record: usize,
    pub(super) input: String,
    /// The fields that it changed, after an arrow; empty if there are none.
    pub(super) change: String,
}

struct FieldChange<'a> {
    record: usize,
    node: u8,
    /// The place of the field in its state.
    field: usize,
    before: &'a str,
    after: &'a str,
}

impl FieldChange<'_> {
    /// Whether a number of the field rose to `value`, or past it.
    fn reaches(&self, value: u64) -> bool {
        numbers(self.before).zip(numbers(self.after)).any(|(before, after)| before < value && value <= after)
    }
}

/// Splits a state at the commas and semicolons outside its tuples, lists and maps.
fn fields(state: &str) -> Vec<&str> {
    // `Debug` encloses the fields of a struct.
    let of_struct = state.split_once(" {").filter(|(name, _)| !name.contains(' '));
    let state = of_struct.and_then(|(_, rest)| rest.strip_suffix('}')).unwrap_or(state);
    let mut depth = 0;
    let is_separator = |character: char| {
        match character {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
        depth <= 0 && matches!(character, ',' | ';' | '\n')
    };
    state.split(is_separator).map(str::trim).collect()
}

impl Drawing {
    fn field_changes(&self) -> Vec<FieldChange<'_>> {
        let end = anomaly::end(&self.outcome).filter(|_| self.is_judged_at_end).unwrap_or(u64::MAX);
        let mut latest = vec![""; self.picture.nodes.into()];
        let mut changes = Vec::new();
        for change in &self.state_changes {
            let former = std::mem::replace(&mut latest[usize::from(change.node)], &change.state);
            let record =
                self.picture.record_of(change.event).filter(|record| self.picture.records[*record].at <= end);
            let Some(record) = record.filter(|_| !former.is_empty()) else { continue };
            let former = fields(former).into_iter().chain(std::iter::repeat(""));
            for (field, (before, after)) in former.zip(fields(&change.state)).enumerate() {
                if before != after {
                    changes.push(FieldChange { record, node: change.node, field, before, after });
                }
            }
        }
        changes
    }

    /// Returns at most `most` steps that decided a failure, which concerns the nodes `principals`.
    pub(super) fn deciding_steps(
        &self,
        failure: &FailureRecord,
        principals: &[u8],
        most: usize,
    ) -> Vec<DecidingStep> {
        let records = &self.picture.records;
        let changes = self.field_changes();
        let failing = self.failing_record().map(|record| records[record].head as usize);
        let mut chosen = Vec::from_iter(failing.filter(|head| records[*head].lane < self.picture.nodes));

        // The numbers in the anomaly of a history are those of clients, and its operations need the room.
        let is_of_history = !anomaly::operations(&self.outcome).is_empty();
        if !is_of_history && failing.is_some() {
            // An index that counts from 0 is committed when a count reaches the next number.
            let values =
                indices(failure).into_iter().take(2).flat_map(|value| [value, value.saturating_add(1)]);
            for value in values {
                // The node at which a field first reached an index or a term has decided it, and the others followed.
                let mut reached = Vec::new();
                for change in changes.iter().filter(|change| change.reaches(value)) {
                    if !reached.contains(&change.field) {
                        reached.push(change.field);
                        chosen.push(change.record);
                    }
                }
            }
        }

        // The last change of each field. Those that seldom change, such as a role, come first.
        let mut own: Vec<_> = changes
            .iter()
            .filter(|change| principals.is_empty() || principals.contains(&change.node))
            .collect();
        own.shared_sort_by_key(|change| (change.node, change.field, Reverse(change.record)));
        let mut by_field: Vec<_> =
            own.chunk_by(|one, next| (one.node, one.field) == (next.node, next.field)).collect();
        by_field.shared_sort_by_key(|changes| (changes.len(), Reverse(changes[0].record)));
        chosen.extend(by_field.iter().map(|changes| changes[0].record).take(if is_of_history {
            2
        } else {
            usize::MAX
        }));

        let mut steps: Vec<DecidingStep> = Vec::new();
        for record in chosen {
            if steps.len() < most && steps.iter().all(|step| step.record != record) {
                steps.extend(self.step(record, &changes));
            }
        }
        steps
    }

    fn step(&self, number: usize, changes: &[FieldChange<'_>]) -> Option<DecidingStep> {
        let record = &self.picture.records[number];
        let (before, after): (Vec<_>, Vec<_>) = changes
            .iter()
            .filter(|change| change.record == number)
            .map(|change| (change.before, change.after))
            .unzip();
        let message =
            self.picture.messages.iter().rfind(|message| message.received.contains(&Some(number as u32)));
        let input = match record.code {
            "receive" | "request" if let Some(message) = message => {
                let again = if message.received[1] == Some(number as u32) { " again" } else { "" };
                format!("receives{again} from {}: {}", self.lane_name(message.from), message.words)
            }
            _ if after.is_empty() => return None,
            _ if let Some(sentence) = &record.sentence => sentence.clone(),
            "timer" => "a timer expires".to_owned(),
            "start" => "restarts".to_owned(),
            "completed" => "a read completes".to_owned(),
            _ => "takes a turn".to_owned(),
        };
        let change = if after.is_empty() {
            String::new()
        } else {
            format!("  => {} (was {})", after.join(", "), before.join(", ").trim_end_matches([',', ' ']))
        };
        Some(DecidingStep { record: number, input, change })
    }
}

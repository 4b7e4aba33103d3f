//! The events of a window of time that lie in the causal past of the violation, as lines.

use super::Drawing;
use super::picture::Picture;
use super::record::{ShownRecord, WORLD};
use crate::explain::FailureStory;
use crate::shrink::case::time;
use seedfast_sim::Nanos;

/// The records that are the simulator's own bookkeeping.
const BOOKKEEPING: [&str; 6] =
    ["set-timer", "client-set-timer", "end-of-burst", "slow-end", "probe", "verdict"];
/// Maximum number of characters of a line.
const WIDTH: usize = 170;

/// The lines of a window, and of the events around it.
#[derive(Default)]
pub(crate) struct WindowExcerpt {
    pub(crate) before: Vec<String>,
    pub(crate) inside: Vec<String>,
    pub(crate) after: Vec<String>,
    /// Whether they are restricted to the causal past. What causes a message not to arrive is outside of it.
    pub(crate) is_causal: bool,
}

/// Returns for each record whether the violation depends on it. Faults always count, because those of the network have
/// no edges; and the final check depends on everything.
pub(super) fn causal_past(picture: &Picture) -> Vec<bool> {
    let is_root = |number, code: &str| code == "fault" || picture.broke.is_none_or(|broke| broke == number);
    let mut past: Vec<_> =
        picture.records.iter().zip(0..).map(|(record, number)| is_root(number, &record.code)).collect();
    for edge in picture.edges.iter().rev() {
        past[edge.from as usize] |= past[edge.to as usize];
    }
    past
}

impl Drawing {
    /// Returns the story of the violation, if the run is one of programs.
    pub(crate) fn story_of_programs(&self) -> Option<FailureStory<'_>> {
        Some(FailureStory::new(self.explanation.as_ref()?, self.outcome.failures.first()?))
    }

    /// Returns all faults and about `most` other lines from the time `first` to `last`, and `around` lines on either side.
    pub(crate) fn excerpt(
        &self,
        story: Option<&FailureStory<'_>>,
        (first, last): (Nanos, Nanos),
        most: usize,
        around: usize,
    ) -> WindowExcerpt {
        let (records, past) = (&self.picture.records, causal_past(&self.picture));
        let mut events = Vec::from_iter(records.iter().zip(&past));
        events.retain(|(record, _)| !BOOKKEEPING.contains(&record.code.as_str()));
        let is_causal =
            events.iter().any(|(record, is_past)| (first..=last).contains(&record.at) && **is_past);
        events.retain(|(_, is_past)| **is_past || !is_causal);
        let events = Vec::from_iter(events.into_iter().map(|(record, _)| record));
        let begin = events.partition_point(|record| record.at < first);
        let end = events.partition_point(|record| record.at <= last);
        let mut excerpt = WindowExcerpt { is_causal, ..WindowExcerpt::default() };
        if let Some(story) = story {
            let is_wanted =
                |event| !is_causal || self.picture.record_of(event).is_none_or(|record| past[record]);
            for (at, row) in story.window((first, last), most, around, &is_wanted) {
                match at {
                    _ if at < first => excerpt.before.push(row),
                    _ if at > last => excerpt.after.push(row),
                    _ => excerpt.inside.push(row),
                }
            }
        } else {
            excerpt.before = self.record_lines(&events[begin.saturating_sub(around)..begin], around);
            excerpt.after = self.record_lines(&events[end..events.len().min(end + around)], around);
        }
        // A window in which no program acts, such as that of a retransmission, has its records too.
        if excerpt.inside.is_empty() {
            excerpt.inside = self.record_lines(&events[begin..end], most);
        }
        excerpt
    }

    /// Formats records. Of more than `most`, those in the middle are only counted, unless they are faults.
    fn record_lines(&self, records: &[&ShownRecord], most: usize) -> Vec<String> {
        let width = self.names.iter().map(String::len).max().unwrap_or(3);
        let middle = most.div_ceil(2)..records.len().saturating_sub(most / 2);
        let mut lines = Vec::new();
        let mut omitted = 0;
        for (index, record) in records.iter().enumerate() {
            if middle.contains(&index) && record.code != "fault" {
                omitted += 1;
                continue;
            }
            lines.extend((omitted > 0).then(|| format!("{:>14}  {omitted} more", "...")));
            omitted = 0;
            let at = time(record.at).to_string();
            let line = format!("{at:>14}  {:<width$}  {}", self.lane_name(record.lane), record.text);
            lines.push(line.chars().take(WIDTH).collect());
        }
        lines
    }

    pub(super) fn lane_name(&self, lane: u8) -> String {
        match lane.checked_sub(self.picture.nodes) {
            _ if lane == WORLD => String::new(),
            Some(client) => format!("c{client}"),
            None => self.names.get(usize::from(lane)).cloned().unwrap_or_else(|| format!("n{lane}")),
        }
    }
}

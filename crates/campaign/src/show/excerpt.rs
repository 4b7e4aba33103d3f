//! The events of a window of time that lie in the causal past of the violation, as lines.

use super::Drawing;
use super::picture::Picture;
use super::record::{ShownRecord, WORLD};
use crate::base::secrets::mask_data;
use crate::explain::programs::{ProgramStory, WindowLine, program_views};
use crate::shrink::case::time;
use seedfast_sim::explanation::{ActionKind, ProgramAction};
use seedfast_sim::{BTreeSet, Nanos};

/// The records that are the simulator's own bookkeeping.
const BOOKKEEPING: [&str; 6] =
    ["set-timer", "client-set-timer", "end-of-burst", "slow-end", "probe", "verdict"];
/// Maximum number of characters of a line.
const WIDTH: usize = 170;

/// The lines of a window, and of the events around it.
pub(crate) struct WindowExcerpt {
    pub(crate) lines: Vec<WindowLine>,
    /// Whether they are restricted to the causal past. What causes a message not to arrive is outside of it.
    pub(crate) is_causal: bool,
}

/// Returns for each record whether the violation depends on it. Faults always count, because those of the network have
/// no edges; and the final check depends on everything.
pub(super) fn causal_past(picture: &Picture) -> Vec<bool> {
    let is_root = |number, code: &str| code == "fault" || picture.broke.is_none_or(|broke| broke == number);
    let mut past: Vec<_> =
        picture.records.iter().zip(0..).map(|(record, number)| is_root(number, record.code)).collect();
    for edge in picture.edges.iter().rev() {
        past[edge.from as usize] |= past[edge.to as usize];
    }
    past
}

impl Drawing {
    /// Returns the story of the violation, if the run is one of programs.
    pub(crate) fn story_of_programs(&self) -> Option<Box<dyn ProgramStory + '_>> {
        // A protocol has no views, so they are asked for last.
        let explanation = self.explanation.as_ref()?;
        let failure = self.outcome.failures.first()?;
        Some(program_views().story(explanation, failure))
    }

    /// Returns all faults and about `most` other lines from the time `first` to `last`, and `around` lines on either side.
    pub(crate) fn excerpt(
        &self,
        story: Option<&dyn ProgramStory>,
        (first, last): (Nanos, Nanos),
        most: usize,
        around: usize,
    ) -> WindowExcerpt {
        let (records, past) = (&self.picture.records, causal_past(&self.picture));
        let idle = self.picture.faults.iter().filter(|fault| !fault.has_effect);
        let idle = idle.filter_map(|fault| self.picture.record_of(fault.event)).collect::<BTreeSet<_>>();
        let shown = (0..records.len()).filter(|record| !idle.contains(record));
        let mut events = Vec::from_iter(shown.map(|record| (&records[record], &past[record])));
        events.retain(|(record, _)| !BOOKKEEPING.contains(&record.code));
        let is_causal =
            events.iter().any(|(record, is_past)| (first..=last).contains(&record.at) && **is_past);
        events.retain(|(_, is_past)| **is_past || !is_causal);
        let events = Vec::from_iter(events.into_iter().map(|(record, _)| record));
        let begin = events.partition_point(|record| record.at < first);
        let end = events.partition_point(|record| record.at <= last);
        let lines_of = |records, most| self.record_lines(records, most, (first, last), story.is_some());
        let Some(story) = story else {
            let mut lines = lines_of(&events[begin.saturating_sub(around)..begin], around);
            lines.extend(lines_of(&events[begin..end], most));
            lines.extend(lines_of(&events[end..events.len().min(end + around)], around));
            return WindowExcerpt { lines, is_causal };
        };
        let is_wanted = |event| !is_causal || self.picture.record_of(event).is_none_or(|record| past[record]);
        let mut lines = story.window((first, last), most, around, &is_wanted);
        if !lines.iter().any(|line| line.is_inside) {
            let mut inside = self.lifecycle_lines((first, last), most);
            // A window in which no program acts, such as that of a retransmission, has only its records.
            if inside.is_empty() {
                inside = lines_of(&events[begin..end], most);
            }
            let place = lines.partition_point(|line| line.at < first);
            lines.splice(place..place, inside);
        }
        WindowExcerpt { lines, is_causal }
    }

    /// Returns the starts and ends of programs in a window. A story has a restart only in the row of the crash.
    fn lifecycle_lines(&self, (first, last): (Nanos, Nanos), most: usize) -> Vec<WindowLine> {
        let line = |action: &ProgramAction| {
            let host = self.lane_name(action.node.unwrap_or(WORLD));
            let text = WindowLine::story_text(action.at, &host, &mask_data(&action.text).replace('\n', " "));
            WindowLine { at: action.at, is_inside: true, text: text.chars().take(WIDTH).collect() }
        };
        let actions = self.explanation.iter().flat_map(|explanation| &explanation.actions);
        let inside = actions
            .filter(|action| action.kind == ActionKind::Lifecycle && (first..=last).contains(&action.at));
        inside.take(most).map(line).collect()
    }

    /// Formats records. Of more than `most`, those in the middle are only counted, unless they are faults.
    fn record_lines(
        &self,
        records: &[&ShownRecord],
        most: usize,
        (first, last): (Nanos, Nanos),
        is_story: bool,
    ) -> Vec<WindowLine> {
        let width = self.names.iter().map(String::len).max().unwrap_or(3);
        let middle = most.div_ceil(2)..records.len().saturating_sub(most / 2);
        let mut lines = Vec::new();
        let mut omitted = 0;
        for (index, record) in records.iter().enumerate() {
            if middle.contains(&index) && record.code != "fault" {
                omitted += 1;
                continue;
            }
            let at = record.at;
            let line = |text| WindowLine { at, is_inside: (first..=last).contains(&at), text };
            lines.extend((omitted > 0).then(|| line(format!("{:>14}  {omitted} more", "..."))));
            omitted = 0;
            let who = format!("{:<width$}", self.lane_name(record.lane));
            // A secret that is cut would no longer be recognised.
            let what = mask_data(&record.text);
            let text = match record.code {
                _ if !is_story => format!("{:>14}  {who}  {what}", time(at).to_string()),
                "timer" => WindowLine::story_text(at, &who, "a timer expires"),
                _ => WindowLine::story_text(at, &who, &what),
            };
            lines.push(line(text.chars().take(WIDTH).collect()));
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

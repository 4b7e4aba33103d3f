//! The story by time: its part within a window of `why`, and the moments at which faults could have met it.

use super::FailureStory;
use super::relevance::{LEAST, NAMED};
use super::rows::StoryRows;
use super::steps::StoryStep;
use crate::wire::timeline::{StoryRow, aligned};
use seedfast_campaign::programs::{FailureClue, ProgramStory, WindowLine};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeSet, Nanos};
use std::ops::RangeInclusive;

/// Number of steps that the story of a report has room for, approximately.
const STORY_STEPS: usize = 24;

impl FailureStory<'_> {
    fn main_steps(&self) -> BTreeSet<usize> {
        self.select(&|shown| shown.len() <= STORY_STEPS)
    }

    /// Returns the time of a step; for a request, until its client has stopped waiting.
    fn during(&self, step: &StoryStep<'_>) -> RangeInclusive<Nanos> {
        let awaited = step.exchange.as_ref().filter(|exchange| !exchange.traits.is_one_way);
        let end = awaited.map(|exchange| {
            let end = exchange.completed().or(exchange.ends[0].map(|(end, _)| end));
            end.map_or(self.run.end, |end| end.at)
        });
        step.moment.at..=end.unwrap_or(step.moment.at)
    }
}

impl ProgramStory for FailureStory<'_> {
    fn clues(&self) -> Vec<FailureClue> {
        let clue = |index: usize| {
            let step = &self.run.steps[index];
            // A request also waits for the nodes that its server queries.
            let episode = self.episodes.iter().find(|episode| episode.contains(&index)).into_iter().flatten();
            let servers =
                episode.filter_map(|member| Some(self.run.steps[*member].exchange.as_ref()?.nodes[1]));
            (!step.is_fault()).then(|| FailureClue {
                nodes: step.action.node.into_iter().chain(servers).collect(),
                during: self.during(step),
                is_troubled: step.is_troubled,
                weight: self.relevance.of_steps[index].clamp(LEAST, NAMED) / NAMED,
            })
        };
        self.main_steps().into_iter().filter_map(clue).collect()
    }

    fn window(
        &self,
        (first, last): (Nanos, Nanos),
        most: usize,
        around: usize,
        is_wanted: &dyn Fn(u64) -> bool,
    ) -> Vec<WindowLine> {
        let steps = &self.run.steps;
        let scores = &self.relevance.of_steps;
        let story = self.main_steps();
        let overlaps = |index: &usize| {
            let step = &steps[*index];
            step.moment.at <= last && first <= *self.during(step).end() && is_wanted(step.action.event)
        };
        let (faults, mut inside): (Vec<_>, Vec<_>) =
            (0..steps.len()).filter(overlaps).partition(|index| steps[*index].is_fault());
        inside.retain(|index| story.contains(index) || !steps[*index].is_minor);
        if inside.len() > most && inside.iter().any(|index| story.contains(index)) {
            inside.retain(|index| story.contains(index));
        }
        inside.shared_sort_by(|one, other| scores[*other].total_cmp(&scores[*one]));
        inside.truncate(most);
        let before = story.iter().rev().filter(|index| steps[**index].moment.at < first).take(around);
        let after = story.iter().filter(|index| steps[**index].moment.at > last).take(2 * around);
        let shown = before.chain(&faults).chain(&inside).chain(after).copied().collect::<BTreeSet<_>>();
        let rows = StoryRows::new(&self.run, &self.relevance.values, self.is_stall()).rows(&shown);
        let line = |(row, text): (&StoryRow, String)| {
            let at = row.moment.at;
            let is_under_way = inside.iter().any(|index| steps[*index].moment == row.moment);
            WindowLine { at, is_inside: is_under_way || (first..=last).contains(&at), text }
        };
        rows.iter().zip(aligned(&rows)).map(line).collect()
    }
}

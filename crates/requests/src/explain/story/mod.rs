//! The story of a failure: the few requests, files and lines of a run that explain it.
//!
//! ```text
//! traffic ─► exchanges ─┐                ┌─ values: what carried the offending value ─┐
//! actions ─► errors ────┴─► steps ─► episodes ─ relevance: what else matters ─────────┴─► selection ─► rows
//! ```
//! Guesses decide only what is shown. Each row states what was recorded, and no row names a cause.

mod episodes;
mod errors;
mod exchanges;
mod marks;
mod oddities;
mod relevance;
mod requests;
mod rows;
mod steps;
#[cfg(test)]
mod tests;
mod untaken;
mod values;
mod window;
mod words;

pub(crate) use requests::client_requests;

use super::{HEADING_LINES, at_most, section};
use relevance::Relevance;
use rows::StoryRows;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeSet, FailureRecord};
use steps::RunSteps;

/// Maximum number of episodes that compete for the rows.
const CANDIDATES: usize = 400;
/// Maximum number of steps that are shown of an episode, and of one for which room is short.
const EPISODE_STEPS: [usize; 2] = [12, 2];
/// The factor by which a selected episode lowers the relevance of those that are like it.
const REPETITION: f64 = 0.7;
/// The number of steps of mere context after which no more is added to the story of a value.
const CONTEXT_STEPS: usize = 14;

pub(crate) struct FailureStory<'a> {
    run: RunSteps<'a>,
    episodes: Vec<Vec<usize>>,
    relevance: Relevance,
}

impl<'a> FailureStory<'a> {
    /// Finds the story of a failure.
    pub(crate) fn new(explanation: &'a Explanation, failure: &FailureRecord) -> Self {
        let run = RunSteps::new(explanation, failure);
        let episodes = episodes::group(&run);
        let relevance = Relevance::new(&run, &episodes, failure);
        FailureStory { run, episodes, relevance }
    }

    /// Whether the failure is a lack of progress, and not a wrong result that was found at the end.
    fn is_stall(&self) -> bool {
        self.relevance.is_stall
    }

    /// Whether a program is stuck. A result may also be missing because a consumer runs, but takes no more jobs.
    pub(super) fn has_stuck_program(&self) -> bool {
        let runs = |node: u8| {
            self.run.explanation.nodes.get(usize::from(node)).is_some_and(|node| !node.threads.is_empty())
        };
        self.is_stall() || self.run.untaken.values().any(|job| runs(job.consumer))
    }

    /// Formats the story, the requests without a reply and the errors in at most `most` lines.
    pub(super) fn lines(&self, most: usize) -> Vec<String> {
        let rows = StoryRows::new(&self.run, &self.relevance.values, self.is_stall());
        let listed = |heading, lines| {
            if most < 12 { Vec::new() } else { section(heading, at_most(lines, most / 8 + 1)) }
        };
        let errors = |shown: &BTreeSet<usize>| {
            listed("other errors that the programs printed", rows.other_errors(shown))
        };
        let unanswered = listed(
            "requests that never got a reply",
            if self.is_stall() { rows.unanswered() } else { Vec::new() },
        );
        let room = most.saturating_sub(unanswered.len() + HEADING_LINES);
        let shown = self.select(&|shown| rows.story(shown).len() + errors(shown).len() <= room);
        let story = rows.story(&shown);
        let legend = [
            ("..", "`..`: after an omission"),
            (" (a) ", "(a): one connection"),
            (" [#", "[#1]: a thread"),
            (" => ", "`=>`: the reply"),
            (" < ", "`<`: called from"),
        ];
        let used = legend.iter().filter(|(sign, _)| {
            story.iter().any(|row| if *sign == ".." { row.starts_with(sign) } else { row.contains(sign) })
        });
        let heading = match Vec::from_iter(used.map(|(_, meaning)| *meaning)).join("; ") {
            legend if legend.is_empty() => "timeline of what the programs did".to_owned(),
            legend => format!("timeline of what the programs did ({legend})"),
        };
        [section(&heading, story), unanswered, errors(&shown)].concat()
    }

    /// Selects episodes as wholes where possible, because a request that lacks one of its queries suggests a wrong cause.
    fn select(&self, fits: &dyn Fn(&BTreeSet<usize>) -> bool) -> BTreeSet<usize> {
        let Relevance { of_steps, of_episodes, .. } = &self.relevance;
        let steps = &self.run.steps;
        let mut candidates = Vec::from_iter(of_episodes.iter().copied().zip(&self.episodes));
        let mut shown = BTreeSet::new();
        let mut context = 0;
        for left in (1..=CANDIDATES).rev() {
            candidates.retain(|(score, _)| *score >= relevance::LEAST);
            candidates.shared_sort_by(|(one, _), (other, _)| other.total_cmp(one));
            candidates.truncate(left);
            if candidates.is_empty() || (self.relevance.is_followed && context >= CONTEXT_STEPS) {
                break;
            }
            let (score, episode) = candidates.remove(0);
            let mut members = episode.clone();
            members.retain(|step| !steps[*step].is_minor || of_steps[*step] >= relevance::CLOSE);
            members.shared_sort_by(|one, other| of_steps[*other].total_cmp(&of_steps[*one]));
            let mut calls = BTreeSet::new();
            members.retain(|step| {
                steps[*step].calls.is_empty() || calls.insert(steps[*step].shape) || of_steps[*step] > 0.0
            });
            let sizes = &EPISODE_STEPS[..if score >= relevance::CLOSE { 2 } else { 1 }];
            let mut extended =
                sizes.iter().map(|size| shown.iter().chain(members.iter().take(*size)).copied().collect());
            if let Some(extended) = extended.find(|extended| fits(extended)) {
                context += if score < relevance::CLOSE { extended.len() - shown.len() } else { 0 };
                shown = extended;
            }
            let shapes = episode.iter().map(|step| steps[*step].shape).collect::<BTreeSet<_>>();
            let texts = |episode: &[usize]| {
                Vec::from_iter(episode.iter().map(|step| (&steps[*step].text, steps[*step].reply())))
            };
            for (score, other) in candidates.iter_mut().filter(|(score, _)| *score < relevance::NAMED) {
                let is_needed = *score >= relevance::CLOSE && steps[other[0]].is_fault();
                if !is_needed && other.iter().all(|step| shapes.contains(&steps[*step].shape)) {
                    *score *= if *score < relevance::CLOSE || texts(other) == texts(episode) {
                        REPETITION
                    } else {
                        REPETITION.sqrt()
                    };
                }
            }
        }
        shown
    }
}

//! Rates how much each step and each episode has to do with a violation.
//!
//! The rating begins at what the violation names, follows the values in that, and adds what struck or overlapped them.
//! A wrong sum has no value to follow, so that there the unusual steps of the run count: failures, repetitions, races.

mod circumstances;
mod precedents;
mod preludes;
mod writers;

use super::exchanges::StoryExchange;
use super::oddities::oddities;
use super::steps::{RunSteps, StoryStep};
use super::values::{SoughtValue, ValueIndex};
use super::words::{has_digit, value_words, words};
use crate::wire::timeline::{StoryMoment, is_small_number};
use seedfast_sim::explanation::ActionKind;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, BTreeSet, FailureClass, FailureRecord, NamedOperation};
use std::ops::RangeInclusive;

/// The ratings: named by the violation; a fault that met it; carrying its value; a direct circumstance; unusual; the least that is shown.
pub(super) const NAMED: f64 = 12.0;
const STRUCK: f64 = 11.0;
const CARRIER: f64 = 8.0;
pub(super) const CLOSE: f64 = 6.0;
const UNUSUAL: f64 = 4.0;
pub(super) const LEAST: f64 = 2.5;

/// Maximum number of steps of one kind from which the rating spreads.
const ANCHORS: usize = 6;
/// The time in nanoseconds before the first step with a value from which unusual steps count in full.
const PRELUDE: u64 = 1_000_000_000;
/// The length from which an identifier is taken to be unique.
const UNIQUE_LENGTH: usize = 12;
/// The distance from an anchor at which a step has half its rating.
const HALF_DISTANCE: f64 = 6.0;

pub(super) struct Relevance {
    pub(super) of_steps: Vec<f64>,
    pub(super) of_episodes: Vec<f64>,
    /// The values that were followed, the most certain first.
    pub(super) values: Vec<String>,
    pub(super) is_stall: bool,
    /// Whether a request or a file has certainly carried a value of the violation.
    pub(super) is_followed: bool,
}

struct StepRating<'a> {
    run: &'a RunSteps<'a>,
    steps: &'a [StoryStep<'a>],
    episodes: &'a [Vec<usize>],
    index: ValueIndex<'a>,
    scores: Vec<f64>,
    values: Vec<String>,
    /// The requests whose results the violation reports, each with the line that does.
    inputs: Vec<(usize, usize)>,
}

impl<'a> StepRating<'a> {
    fn find(&self, is_wanted: &dyn Fn(&StoryStep<'_>) -> bool) -> Vec<usize> {
        (0..self.steps.len()).filter(|step| is_wanted(&self.steps[*step])).collect()
    }

    fn raise(&mut self, step: usize, score: f64) {
        self.scores[step] = self.scores[step].max(score);
    }

    fn spread(
        &mut self,
        steps: &mut dyn Iterator<Item = usize>,
        score: f64,
        is_wanted: &dyn Fn(&StoryStep<'_>) -> bool,
    ) {
        let all = self.steps;
        let wanted = steps.filter(|step| {
            !all[*step].is_minor && all[*step].kind != ActionKind::Fault && is_wanted(&all[*step])
        });
        for (distance, step) in wanted.take(4 * HALF_DISTANCE as usize).enumerate() {
            self.raise(step, score / (1.0 + distance as f64 / HALF_DISTANCE));
        }
    }

    /// Rates what the node of a step did and received around it.
    fn surround(&mut self, anchor: usize, score: f64) {
        let node = self.steps[anchor].action.node;
        let shape = self.steps[anchor].shape;
        self.spread(&mut (0..anchor).rev(), score, &|step| step.involves(node) && step.shape != shape);
        self.spread(&mut (anchor + 1..self.steps.len()), 0.8 * score, &|step| {
            step.action.node == node && step.shape != shape
        });
    }

    fn score_of(&self, episode: &[usize]) -> f64 {
        episode.iter().map(|step| self.scores[*step]).fold(0.0, f64::max)
    }

    /// Returns the episodes that are rated at least as circumstances, the best first.
    fn leading(&self) -> Vec<&'a [usize]> {
        let mut leading = Vec::from_iter(
            self.episodes.iter().map(Vec::as_slice).filter(|episode| self.score_of(episode) >= CLOSE),
        );
        leading.retain(|episode| !self.steps[episode[0]].is_fault());
        leading.shared_sort_by(|one, other| self.score_of(other).total_cmp(&self.score_of(one)));
        leading.truncate(3 * ANCHORS);
        leading
    }

    fn span(&self, episode: &[usize]) -> RangeInclusive<StoryMoment> {
        let first = self.steps[episode[0]].moment;
        let end = |step: &StoryStep<'_>| {
            step.exchange
                .as_ref()
                .and_then(|one| one.completed().or(one.ends[0].map(|(end, _)| end)))
                .unwrap_or(step.moment)
        };
        first..=episode.iter().map(|step| end(&self.steps[*step])).fold(first, Ord::max)
    }

    /// Returns the lines that a violation quotes, and the entries of the operations that it names.
    fn named(&self, failure: &FailureRecord) -> Vec<usize> {
        let mut named = Vec::<usize>::new();
        for step in self.find(&|step| step.is_quoted).into_iter().rev() {
            let text = &self.steps[step].text;
            let quotes = failure.lines.iter().filter(|quote| quote.text == *text).count();
            if named.iter().filter(|other| self.steps[**other].text == *text).count() < quotes {
                named.push(step);
            }
        }
        for &NamedOperation { node, invoked, completed } in &failure.operations {
            let span = invoked..=completed.unwrap_or(invoked);
            let entries = self.find(&|step| {
                span.contains(&step.moment.at) && step.action.node == Some(node) && step.history().is_some()
            });
            let begins =
                |step: &&usize| self.steps[**step].history().is_some_and(super::episodes::is_invocation);
            named.extend(entries.iter().find(begins));
            named.extend(
                entries
                    .iter()
                    .rfind(|step| !begins(step))
                    .filter(|last| entries.iter().find(begins) < Some(last)),
            );
        }
        named
    }

    /// Rates the carriers of some values. Returns whether a request or a file has certainly carried one.
    fn follow(&mut self, sought: &[SoughtValue<'_>], anchor: usize, score: f64) -> bool {
        let mut weights = BTreeMap::<usize, f64>::new();
        let mut is_found = false;
        for value in sought {
            let carriers = self.index.carriers(value, anchor);
            if has_digit(value.word) || carriers.values().any(|weight| *weight > 0.9) {
                self.values
                    .extend(self.index.label_of(value).into_iter().chain([value.word]).map(str::to_owned));
            }
            for (step, weight) in carriers {
                let carrier = &self.steps[step];
                let is_passed_on = self.scores[step] < CARRIER || words(&carrier.text).contains(&value.word);
                is_found |=
                    weight > 0.9 && value.is_identifier() && carrier.kind != ActionKind::Log && is_passed_on;
                let sum = weights.entry(step).or_default();
                *sum = (sum.max(weight) + 0.25 * sum.min(weight)).min(1.2);
            }
        }
        weights.into_iter().for_each(|(step, weight)| self.raise(step, score * weight));
        is_found
    }

    /// Rates what a violation names and its values. Returns whether those lead anywhere.
    fn follow_violation(&mut self, anchors: &[usize], failure: &'a FailureRecord) -> bool {
        let steps = self.steps;
        let mut is_followed = false;
        for &anchor in anchors {
            self.raise(anchor, NAMED);
            let line = &steps[anchor];
            if line.history().is_some() {
                continue;
            }
            // What a program received last is most likely what it reports.
            let mut inputs = (0..anchor).rev().filter(|step| {
                steps[*step].involves(line.action.node)
                    && (steps[*step].exchange.is_some() || !steps[*step].calls.is_empty())
            });
            let of_thread = inputs.clone().take(2 * ANCHORS).find(|step| {
                steps[*step].action.node == line.action.node
                    && steps[*step].action.thread == line.action.thread
            });
            // A test runner reports only after all its tests.
            let asserted = if failure.output.is_empty() { Vec::new() } else { value_words(&failure.values) };
            let is_asserted = |step: &usize| {
                words(steps[*step].reply())
                    .iter()
                    .skip(1)
                    .any(|word| has_digit(word) && asserted.contains(word))
            };
            let of_test = inputs.clone().take_while(|_| !asserted.is_empty()).find(is_asserted);
            of_test.into_iter().for_each(|input| self.raise(input, CARRIER));
            let last = of_thread.or(inputs.next());
            last.into_iter().for_each(|input| self.raise(input, CARRIER));
            self.inputs.extend(of_test.or(last).map(|input| (input, anchor)));
        }
        let mut is_quoted = false;
        for &anchor in anchors
            .iter()
            .filter(|anchor| steps[**anchor].kind == ActionKind::Log && steps[**anchor].history().is_none())
        {
            if steps[anchor].is_quoted || failure.class == FailureClass::Condition {
                is_quoted = true;
                is_followed |= self.follow(&self.index.values_of(anchor), anchor, CARRIER);
            }
        }
        if let (false, Some(last)) = (is_quoted, anchors.iter().max()) {
            let hosts = &self.run.explanation.nodes;
            let mut found = value_words(&failure.values);
            found.retain(|word| {
                hosts.iter().all(|host| host.name != *word) && (has_digit(word) || word.len() > 3)
            });
            let sought = Vec::from_iter(
                BTreeSet::from_iter(found.into_iter().take(60))
                    .into_iter()
                    .map(|word| self.index.value(word)),
            );
            is_followed = self.follow(&sought, *last, CARRIER) || steps[*last].history().is_some();
        }
        is_followed
    }

    /// Follows the keys and identifiers that travelled with the value.
    fn follow_companions(&mut self) {
        let steps = self.steps;
        let mut carriers = self.leading().concat();
        carriers.retain(|step| steps[*step].exchange.is_some());
        for (step, score) in
            Vec::from_iter(carriers.into_iter().take(4 * ANCHORS).map(|step| (step, self.scores[step])))
        {
            let mut sought = self.index.values_of(step);
            let replied = words(steps[step].reply());
            if replied.len() <= ANCHORS {
                sought.extend(
                    replied.into_iter().filter(|word| has_digit(word)).map(|word| self.index.value(word)),
                );
            }
            sought.retain(|value| !is_small_number(value.word));
            self.follow(&sought, step, 1.1 * UNUSUAL);
            // A queue gives a job an identifier of its own, by which it is then acknowledged.
            sought
                .retain(|value| score >= CLOSE && value.word.len() >= UNIQUE_LENGTH && has_digit(value.word));
            self.follow(&sought, step, 0.85 * CARRIER);
        }
    }

    /// Rates the first of the requests that have failed ever since, and what each connection and program did last.
    fn rate_stall(&mut self) {
        let steps = self.steps;
        let mut onsets = BTreeMap::new();
        let mut shapes = BTreeSet::new();
        let mut newest = BTreeMap::new();
        let mut firsts = BTreeMap::new();
        for (index, step) in steps.iter().enumerate().filter(|(_, step)| !step.is_minor && !step.is_fault()) {
            if shapes.insert(step.shape) {
                newest.insert(step.action.node, index);
            }
            let Some(exchange) = &step.exchange else { continue };
            // A client that polls is stuck since it first got its last reply.
            let (first, repeats) =
                firsts.entry((exchange.nodes, &step.text, step.reply())).or_insert((index, 0));
            *repeats += 1;
            if step.is_troubled
                || (*repeats > 2 * ANCHORS
                    && steps[*first].moment.at < self.run.end / 2
                    && step.moment.at > self.run.end / 2)
            {
                onsets.entry(exchange.nodes).or_insert(if step.is_troubled { index } else { *first });
            } else {
                onsets.remove(&exchange.nodes);
            }
            if exchange.is_left_open
                && step.moment.at < self.run.end / 2
                && (step.is_troubled || exchange.traits.is_in_transaction)
            {
                self.raise(index, CARRIER);
            }
        }
        for last in self.run.last_contacts.values().filter(|last| last.at < self.run.end / 2) {
            steps
                .binary_search_by_key(last, |step| step.moment)
                .into_iter()
                .for_each(|last| self.raise(last, CLOSE));
        }
        for (step, job) in &self.run.untaken {
            self.raise(*step, NAMED);
            self.values.push(job.name.clone());
        }
        for (nodes, onset) in onsets {
            // The first failure may still be that of the fault, so the last shows what has remained.
            let has_ended = |one: &StoryExchange<'_>| {
                one.nodes == nodes && (one.completed().is_some() || one.ends[0].is_some())
            };
            let last =
                (onset..steps.len()).rfind(|step| steps[*step].exchange.as_ref().is_some_and(has_ended));
            last.into_iter().for_each(|last| self.raise(last, STRUCK));
            self.raise(onset, 1.1 * CARRIER);

            self.spread(&mut (0..onset).rev(), 0.9 * CLOSE, &|step| step.involves(Some(nodes[1])));
        }
        newest.into_values().for_each(|step| {
            self.spread(&mut (0..=step).rev(), UNUSUAL, &|other| other.involves(steps[step].action.node))
        });
    }
}

impl Relevance {
    pub(super) fn new(run: &RunSteps<'_>, episodes: &[Vec<usize>], failure: &FailureRecord) -> Self {
        let steps = &run.steps[..];
        let mut rating = StepRating {
            run,
            steps,
            episodes,
            index: ValueIndex::new(steps),
            scores: vec![0.0; steps.len()],
            values: Vec::new(),
            inputs: Vec::new(),
        };
        let mut anchors = rating.named(failure);
        if failure.class == FailureClass::Condition {
            anchors.extend(rating.index.unmatched_lines());
        }
        if failure.class == FailureClass::Transactions && !anchors.is_empty() {
            // A cycle names all the transactions that matter, and others would only stand between their queries.
            anchors.iter().for_each(|anchor| rating.raise(*anchor, NAMED));
            let between = anchors.iter().min()..anchors.iter().max();
            rating
                .find(&|step| step.is_fault())
                .iter()
                .filter(|fault| between.contains(&Some(*fault)))
                .for_each(|fault| rating.raise(*fault, CLOSE));
            let of_episodes = episodes.iter().map(|episode| rating.score_of(episode)).collect();
            return Relevance {
                of_steps: rating.scores,
                of_episodes,
                values: Vec::new(),
                is_stall: false,
                is_followed: true,
            };
        }
        let is_stall = run.explanation.is_hang && anchors.is_empty();
        let failed = run.explanation.failed_node;
        let last = steps.iter().rposition(|step| {
            !step.is_minor
                && step.kind != ActionKind::Fault
                && (failed.is_none() || step.action.node == failed)
        });
        if is_stall {
            rating.rate_stall();
            last.into_iter().for_each(|last| rating.raise(last, UNUSUAL));
        } else if anchors.is_empty() {
            anchors.extend(last);
        }
        let is_followed = rating.follow_violation(&anchors, failure);

        if failure.class == FailureClass::Unmatched {
            // The program that ended last has most likely listed what there is.
            let lister = run
                .explanation
                .actions
                .iter()
                .rfind(|action| action.kind == ActionKind::Lifecycle)
                .and_then(|end| end.node);
            let listing =
                steps.iter().rposition(|step| step.action.node == lister && !step.reply().is_empty());
            listing.into_iter().for_each(|listing| rating.raise(listing, 0.99 * CLOSE));
        }
        let doubt = if is_followed { 0.6 } else { 1.0 };
        rating.follow_companions();
        let oddities = oddities(steps, episodes);
        if !is_followed && !is_stall {
            let oddest = episodes
                .iter()
                .zip(&oddities)
                .filter(|(_, oddity)| **oddity > 1.0)
                .max_by(|(_, one), (_, other)| one.total_cmp(other));
            if let Some((episode, _)) = oddest {
                rating.raise(episode[0], CLOSE);
                for &step in episode.iter().filter(|step| !steps[**step].is_minor).take(ANCHORS) {
                    let twins = rating
                        .find(&|other| other.shape == steps[step].shape && other.text == steps[step].text);
                    twins
                        .iter()
                        .filter(|_| twins.len() <= 3)
                        .for_each(|twin| rating.raise(*twin, 0.95 * CLOSE));
                }
            }
        }
        rating.rate_circumstances();
        rating.rate_losses();
        rating.rate_precedents(&anchors);
        // A line without its counterpart reports a success, and what has undone that came later.
        if failure.class != FailureClass::Unmatched {
            for (input, anchor) in std::mem::take(&mut rating.inputs) {
                rating.rate_other_writes(input, anchor);
            }
        }
        rating.rate_interrupted_work();
        rating.rate_crashes_between(&anchors);
        rating.rate_failovers(&anchors);
        if let Some(&last) = anchors.iter().max() {
            rating.rate_recent_faults(last);
        }
        for anchor in anchors {
            rating.surround(anchor, doubt * 1.2 * UNUSUAL);
        }
        for step in rating.find(&|step| step.is_crash() || step.kind == ActionKind::Switch) {
            if rating.scores[step] >= CLOSE {
                rating.surround(step, if is_followed { 0.8 * UNUSUAL } else { 1.3 * UNUSUAL });
            }
        }
        // A change of the leader has no value, and may precede the steps that do.
        let earliest = rating.leading().iter().map(|episode| steps[episode[0]].moment.at).min().unwrap_or(0);
        let first = steps
            .partition_point(|step| step.moment.at + PRELUDE < earliest)
            .max(steps.iter().position(StoryStep::is_fault).unwrap_or(0));
        let has_suspect =
            (0..steps.len()).any(|step| steps[step].is_file_loss() && rating.scores[step] >= CARRIER);
        let period = first..if has_suspect { first } else { steps.len() };
        let is_connected = |node: Option<u8>| {
            node.is_some_and(|node| run.last_contacts.keys().any(|pair| pair.contains(&node)))
        };
        let combined = |(episode, oddity): (&Vec<usize>, f64)| {
            // Of many retries, those matter that got further than the server.
            let carriers = episode.iter().filter(|step| rating.scores[**step] >= CLOSE).count();
            let score = rating.score_of(episode) + 0.6 * (carriers.clamp(1, 3) - 1) as f64;
            let oddity = oddity
                * UNUSUAL
                * if period.contains(&episode[0]) && is_connected(steps[episode[0]].action.node) {
                    1.0
                } else {
                    doubt
                };
            score.max(oddity) + 0.25 * score.min(oddity)
        };
        let of_episodes = episodes.iter().zip(oddities).map(combined).collect();
        Relevance { of_steps: rating.scores, of_episodes, values: rating.values, is_stall, is_followed }
    }
}

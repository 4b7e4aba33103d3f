//! Rates the steps with which a reader compares a failure: the same request when it went well, and the origin of a value.

use super::{CARRIER, STRUCK, StepRating};
use crate::explain::story::steps::StoryStep;
use crate::explain::story::words::{has_digit, shape, words};
use seedfast_sim::explanation::ActionKind;

fn numbers(text: &str) -> Vec<&str> {
    words(text).into_iter().filter(|word| has_digit(word)).collect()
}

fn is_repetition(one: &StoryStep<'_>, other: &StoryStep<'_>) -> bool {
    one.action.node == other.action.node && one.text == other.text
}

pub(super) fn has_succeeded(step: &StoryStep<'_>) -> bool {
    step.exchange.as_ref().is_some_and(|one| one.completed().is_some() && !one.traits.is_error)
}

impl StepRating<'_> {
    pub(super) fn rate_precedents(&mut self, anchors: &[usize]) {
        for (input, _) in self.inputs.clone() {
            self.rate_former_reply(input);
        }
        // Two lines that contradict each other show both ends already.
        if let &[anchor] = anchors
            && self.steps[anchor].is_quoted
        {
            self.rate_origins(anchor);
        }
    }

    /// Rates the last time that a client got another kind of reply to the request whose result is wrong.
    fn rate_former_reply(&mut self, input: usize) {
        let steps = self.steps;
        let wrong = shape(steps[input].reply());
        let is_former = |step: &usize| {
            let step = &steps[*step];
            is_repetition(step, &steps[input]) && has_succeeded(step) && shape(step.reply()) != wrong
        };
        if let Some(former) = (0..input).rfind(is_former) {
            self.raise(former, STRUCK);
        }
    }

    /// Rates the lines in which other programs first reported the numbers of a violation, and what was removed since.
    fn rate_origins(&mut self, anchor: usize) {
        let steps = self.steps;
        let line = &steps[anchor];
        // A server logs numbers of its own, such as those of its threads and its files.
        let is_server = |step: &StoryStep<'_>| {
            let pair = line.action.node.zip(step.action.node);
            pair.is_some_and(|(from, to)| self.run.last_contacts.contains_key(&[from, to]))
        };
        let reports = self.find(&|step| {
            step.kind == ActionKind::Log && step.action.node != line.action.node && !is_server(step)
        });
        let mut origins = Vec::new();
        for number in numbers(&line.text).into_iter().take(2) {
            // A line with several numbers may have this one by chance.
            let origin =
                reports.iter().find(|step| **step < anchor && numbers(&steps[**step].text) == [number]);
            origins.extend(origin.copied());
        }
        origins.iter().for_each(|origin| self.raise(*origin, STRUCK));

        // A server that removes a file has usually rewritten its data, as in a compaction.
        let Some(&first) = origins.iter().min() else { return };
        let removes = |step: &usize| {
            !steps[*step].is_minor
                && steps[*step].calls.iter().any(|call| call.details.call.starts_with("unlink"))
        };
        if let Some(removal) = (first..anchor).find(removes) {
            self.raise(removal, 1.1 * CARRIER);
        }
    }

    /// Rates the repetition that completes a request which a crash has cut short. It meets what the crash has left behind.
    pub(super) fn rate_resumption(&mut self, request: usize) {
        let steps = self.steps;
        let resumes =
            |step: &usize| is_repetition(&steps[*step], &steps[request]) && has_succeeded(&steps[*step]);
        if let Some(repetition) = (request..steps.len()).find(resumes).filter(|step| *step != request) {
            self.raise(repetition, 1.1 * CARRIER);
        }
    }
}

//! Rates what other clients changed on a server before it gave the reply that a violation is about.

use super::{ANCHORS, CARRIER, CLOSE, StepRating};
use crate::explain::story::steps::StoryStep;
use crate::explain::story::words::{has_digit, words};
use seedfast_sim::BTreeSet;

/// Maximum number of writes with a value, if that is to connect them with a request.
const MAX_SHARING: usize = 4;
/// Number of the latest writes, each of another shape, that count without a common value.
const LATEST_WRITES: usize = 3;

impl<'a> StepRating<'a> {
    /// Rates the writes of other clients before the line `anchor`, which reports the result of the request `input`.
    pub(super) fn rate_other_writes(&mut self, input: usize, anchor: usize) {
        let steps = self.steps;
        let Some([client, server]) = steps[input].exchange.as_ref().map(|own| own.nodes) else { return };
        let is_of_other = |step: &StoryStep<'_>| {
            step.exchange.as_ref().is_some_and(|one| {
                one.nodes[0] != client
                    && self.run.program(Some(one.nodes[1])) == self.run.program(Some(server))
                    && one.request.read < Some(steps[anchor].moment)
            })
        };
        let writes = self.find(&|step| step.is_write() && is_of_other(step));
        let words_of = |step: &'a StoryStep<'a>| [words(&step.text), words(step.reply())].concat();
        let written: Vec<_> = writes.iter().map(|write| (*write, words_of(&steps[*write]))).collect();
        // The request may name a version that the violation does not, and so may the reply to the write that made it.
        for value in words(&steps[input].text).into_iter().filter(|word| has_digit(word)).take(2 * ANCHORS) {
            let sharing: Vec<_> = written.iter().filter(|(_, words)| words.contains(&value)).collect();
            if (1..=MAX_SHARING).contains(&sharing.len()) {
                self.values.push(value.to_owned());
                sharing.iter().for_each(|(write, _)| self.raise(*write, 0.9 * CARRIER));
            }
        }
        let mut shapes = BTreeSet::new();
        let latest = writes.into_iter().rev().filter(|write| shapes.insert(steps[*write].shape));
        latest.take(LATEST_WRITES).for_each(|write| self.raise(write, 0.95 * CLOSE));
    }
}

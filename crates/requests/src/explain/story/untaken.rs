//! Finds the jobs that were never taken, without knowledge of any queue.
//!
//! A request is *passed on* if a word that it was the first to have is later in a message of its server to another host.
//! If requests of one form were passed on up to some point and never again, the later ones are still in their queue.

use super::steps::StoryStep;
use super::words::{has_digit, words};
use crate::wire::timeline::is_small_number;
use seedfast_sim::{BTreeMap, BTreeSet};

/// Maximum number of forms of requests that are examined; those that were passed on last count.
const FORMS: usize = 6;
/// The percentage of a request's fixed words that another one of its form has.
const SHARED_PERCENT: usize = 75;
/// The length from which a word is likely to name a job.
const SHORTEST_NAME: usize = 4;

pub(super) struct UntakenJob {
    /// A word that names it.
    pub(super) name: String,
    /// The node that took the last job before it.
    pub(super) consumer: u8,
}

/// Returns the requests that were passed on with their receivers, and for each request the new word that names it best.
fn follow_new_words<'a>(steps: &'a [StoryStep<'_>]) -> (BTreeMap<usize, u8>, BTreeMap<usize, &'a str>) {
    let exchanges =
        steps.iter().enumerate().filter_map(|(index, step)| Some((index, step, step.exchange.as_ref()?)));
    // The reply to `INFO` has many words by chance.
    let exchanges = exchanges.filter(|(.., exchange)| !exchange.traits.is_routine);
    let mut origins = BTreeMap::new();
    let mut names = BTreeMap::new();
    for (index, step, exchange) in exchanges.clone() {
        let mut new = words(&step.text);
        new.retain(|word| !is_small_number(word) && !origins.contains_key(word));
        origins.extend(new.iter().map(|word| (*word, (index, exchange))));
        let name = new.into_iter().min_by_key(|word| (word.len() < SHORTEST_NAME, word.len()));
        names.extend(name.map(|name| (index, name)));
    }
    let mut passed_on = BTreeMap::new();
    for (_, step, exchange) in exchanges {
        let [client, server] = exchange.nodes;
        for (text, from, to) in [(&*step.text, client, server), (step.reply(), server, client)] {
            let sources = words(text).into_iter().filter_map(|word| origins.get(word));
            let passed = sources.filter(|(_, source)| source.nodes[1] == from && source.nodes[0] != to);
            passed_on.extend(passed.map(|(index, _)| (*index, to)));
        }
    }
    (passed_on, names)
}

/// Returns the first and the last job of each queue that were accepted and never passed on.
pub(super) fn untaken_jobs(steps: &[StoryStep<'_>]) -> BTreeMap<usize, UntakenJob> {
    let (passed_on, names) = follow_new_words(steps);
    let acceptor = |index: usize| {
        let exchange = steps[index].exchange.as_ref()?;
        (exchange.completed().is_some() && !exchange.traits.is_error).then_some(exchange.nodes[1])
    };
    let mut shapes = BTreeSet::new();
    let mut jobs = BTreeMap::new();
    let models = passed_on
        .iter()
        .rev()
        .filter(|(model, _)| acceptor(**model).is_some() && shapes.insert(steps[**model].shape));
    for (&model, &consumer) in models.take(FORMS) {
        let fixed =
            words(&steps[model].text).into_iter().filter(|word| !has_digit(word)).collect::<BTreeSet<_>>();
        let is_alike = |index: usize| {
            // A consumer may store the job that it has taken.
            if steps[index].action.node == Some(consumer) {
                return false;
            }
            let own = words(&steps[index].text).into_iter().collect::<BTreeSet<_>>();
            !fixed.is_empty() && 100 * fixed.intersection(&own).count() >= SHARED_PERCENT * fixed.len()
        };
        let later = names
            .range(model + 1..)
            .rev()
            .filter(|(index, _)| acceptor(**index) == acceptor(model) && is_alike(**index));
        let mut left = later.take_while(|(index, _)| !passed_on.contains_key(*index));
        jobs.extend(
            [left.next(), left.last()]
                .into_iter()
                .flatten()
                .map(|(index, name)| (*index, UntakenJob { name: (*name).to_owned(), consumer })),
        );
    }
    jobs
}

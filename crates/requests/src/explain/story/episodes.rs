//! Groups the steps that belong together: a request with all that its server did for it and the line that its client
//! printed next, a transaction, or an operation of a history.

use super::steps::{PROMPT, RunSteps, StoryStep};
use super::words::{has_digit, words};
use crate::wire::WireProtocol;
use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::ActionKind;

/// Maximum number of a node's pending requests that are considered; the latest count.
const PENDING: usize = 32;
/// Maximum number of steps that a thread adds to an episode only because it takes them without a pause.
const BURST: usize = 8;

/// Whether an entry of a history begins an operation.
pub(super) fn is_invocation(entry: &str) -> bool {
    !words(entry).iter().any(|word| matches!(*word, "ok" | "fail" | "failed" | "info"))
}

/// Returns the request for which a step was most likely taken. A server with one thread may interleave many.
fn request_of(
    step: &StoryStep<'_>,
    pending: &[usize],
    run: &RunSteps<'_>,
    sizes: &dyn Fn(usize) -> usize,
) -> Option<usize> {
    let own = if pending.len() > 1 { words(&step.text) } else { Vec::new() };
    let likelihood = |index: &usize| {
        let request = &run.steps[*index];
        let exchange = request.exchange.as_ref()?;
        let read = exchange.request.read.filter(|read| *read < step.moment)?;
        let thread = &step.action.thread;
        let has_thread = exchange
            .reply
            .as_ref()
            .map_or(exchange.request.reader == thread, |reply| reply.sender.thread == *thread);
        let shared = if own.is_empty() {
            0
        } else {
            words(&request.text).iter().filter(|word| has_digit(word) && own.contains(word)).count()
        };
        let is_fresh = step.moment.at < read.at + PROMPT;
        let is_due = is_fresh || exchange.served().at < step.moment.at + PROMPT;
        let is_background =
            exchange.protocol == WireProtocol::Database && (step.exchange.is_some() || !is_due);
        let is_possible = !is_background && (is_due || has_thread || exchange.reply.is_some());
        is_possible
            .then_some(((shared, has_thread, is_due, std::cmp::Reverse((sizes(*index), read))), *index))
    };
    pending.iter().filter_map(likelihood).max().map(|(_, index)| index)
}

/// Returns the indices of the steps of each episode, in the order of their first steps.
pub(super) fn group(run: &RunSteps<'_>) -> Vec<Vec<usize>> {
    let mut episodes = Vec::<Vec<usize>>::new();
    let mut numbers = Vec::<usize>::new();
    let mut pending = BTreeMap::<Option<u8>, Vec<usize>>::new();
    let mut transactions = BTreeMap::new();
    let mut operations = BTreeMap::new();
    // The last step of each thread, or the request to which it has replied since.
    let mut latest = BTreeMap::<(Option<u8>, &str), usize>::new();
    let mut counts = BTreeMap::<usize, usize>::new();
    run.steps.iter().for_each(|step| *counts.entry(step.shape).or_default() += 1);
    for (index, step) in run.steps.iter().enumerate() {
        let node = step.action.node;
        let thread = (node, &*step.action.thread);
        let requests = pending.entry(node).or_default();
        requests.drain(..requests.len().saturating_sub(PENDING));
        let served = requests.extract_if(.., |request| {
            run.steps[*request].exchange.as_ref().is_some_and(|one| one.served() < step.moment)
        });
        for request in served {
            let reply = run.steps[request].exchange.as_ref().and_then(|one| one.reply.as_ref());
            latest.extend(reply.map(|reply| ((node, &*reply.sender.thread), request)));
        }
        let continues = |previous: &usize| {
            let last = &run.steps[*previous];
            let Some(exchange) = &last.exchange else {
                return !last.calls.is_empty()
                    && step.moment.at < last.moment.at + PROMPT
                    && episodes[numbers[*previous]].len() < BURST;
            };
            let is_own = last.action.node == node;
            let end = if is_own {
                exchange.completed().or(exchange.ends[0].map(|(end, _)| end))
            } else {
                Some(exchange.served())
            };
            // A library that sets itself up sends many queries in a row too, but only once.
            let recurs = counts[&last.shape].min(counts[&step.shape]) > 2;
            let is_query = exchange.protocol == WireProtocol::Database
                && recurs
                && episodes[numbers[*previous]].len() < BURST;
            end.is_some_and(|end| step.moment.at < end.at.saturating_add(PROMPT))
                && (step.exchange.is_none() || !is_own || is_query)
        };
        let parent = match step.history() {
            _ if matches!(step.kind, ActionKind::Fault | ActionKind::Loss | ActionKind::Lifecycle) => None,
            // An event loop abandons many requests at once, of which few matter.
            None if requests.is_empty()
                && operations.is_empty()
                && step.exchange.as_ref().is_some_and(|one| one.abandoned.is_some()) =>
            {
                None
            }
            Some(entry) if is_invocation(entry) => {
                operations.insert(thread, index);
                None
            }
            Some(_) => operations.remove(&thread),
            None => (step.exchange.as_ref().and_then(|exchange| transactions.remove(&exchange.connection?)))
                .filter(|last: &usize| {
                    requests.is_empty() || requests.iter().any(|request| numbers[*request] == numbers[*last])
                })
                .or_else(|| request_of(step, requests, run, &|request| episodes[numbers[request]].len()))
                .or_else(|| {
                    [thread, (node, ""), (node, "main")]
                        .iter()
                        .find_map(|thread| operations.get(thread).copied())
                })
                .or_else(|| latest.get(&thread).copied().filter(continues)),
        };
        numbers.push(parent.map_or(episodes.len(), |parent| numbers[parent]));
        episodes.resize(episodes.len().max(numbers[index] + 1), Vec::new());
        episodes[numbers[index]].push(index);
        if step.kind != ActionKind::Switch {
            latest.insert(thread, index);
        }
        if let Some(exchange) = step.exchange.as_ref().filter(|exchange| !exchange.traits.is_one_way) {
            pending.entry(Some(exchange.nodes[1])).or_default().extend(exchange.request.read.map(|_| index));
            transactions.extend(
                exchange
                    .connection
                    .filter(|_| exchange.traits.is_in_transaction)
                    .map(|number| (number, index)),
            );
        }
    }
    episodes
}

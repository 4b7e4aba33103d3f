//! Queues. An empty `dequeue` proves nothing, because brokers hide elements that await an acknowledgement. Only a `drain`
//! states that nothing is left.

use super::object::{Insertions, KeyHistory};
use super::{Analysis, CompletionType, ConsistencyModel, MalformedHistory};
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

const REMOVALS: [&str; 2] = ["dequeue", "drain"];

/// The operations of one queue, by element.
struct QueueLedger<'a> {
    object: &'a KeyHistory<'a>,
    enqueued: Insertions<'a>,
    /// For each element, the operations that returned it, in order of completion.
    deliveries: Vec<Vec<u32>>,
    /// The invocations of the dequeues in doubt, in ascending order.
    dequeues_in_doubt: Vec<u32>,
    /// The invocation of the first drain in doubt.
    drain_in_doubt: Option<u32>,
}

pub(super) fn check(
    object: &KeyHistory<'_>,
    model: ConsistencyModel,
    analysis: &mut Analysis,
) -> Result<(), MalformedHistory> {
    let mut enqueued = Insertions::new(object, "enqueue")?;
    let mut removals = object.successes(&REMOVALS);
    removals.shared_sort_by_key(|number| object.returned(*number));
    let mut delivered = Vec::new();
    for number in removals {
        let operation = object.get(number);
        let is_single = &*operation.f == "dequeue" && !operation.result.is_null();
        let values =
            if is_single { std::slice::from_ref(&operation.result) } else { object.elements(number)? };
        delivered.extend(values.iter().map(|value| (number, enqueued.element(value))));
    }
    analysis.add("delivered", delivered.len());
    let mut deliveries = vec![Vec::new(); enqueued.attempts.len()];
    delivered.iter().for_each(|&(number, element)| deliveries[element].push(number));
    let [dequeues_in_doubt, drains_in_doubt] = REMOVALS.map(|f| {
        let in_doubt = object
            .calls(&[f])
            .into_iter()
            .filter(|number| object.get(*number).outcome == CompletionType::Info);
        Vec::from_iter(in_doubt.map(|number| object.invoked(number)))
    });
    let ledger = QueueLedger {
        object,
        enqueued,
        deliveries,
        dequeues_in_doubt,
        drain_in_doubt: drains_in_doubt.first().copied(),
    };
    ledger.check_loss(analysis);
    ledger.check_deliveries(model, analysis);
    // After a loss or a duplicate, the order would only report it again.
    if model == ConsistencyModel::FifoQueue && analysis.anomalies.is_empty() {
        ledger.check_order(&delivered, analysis);
    }
    Ok(())
}

impl QueueLedger<'_> {
    /// Returns how many elements the operations in doubt may have removed before an operation completed.
    fn excused(&self, number: u32) -> usize {
        let end = self.object.returned(number);
        if self.drain_in_doubt.is_some_and(|invoked| invoked < end) {
            return usize::MAX;
        }
        self.dequeues_in_doubt.partition_point(|invoked| *invoked < end)
    }

    /// Returns the enqueues that were acknowledged before the entry `index`, and that no delivery accounts for.
    fn undelivered(&self, index: u32) -> Vec<u32> {
        let mut missing = Vec::new();
        for (attempts, deliveries) in self.enqueued.attempts.iter().zip(&self.deliveries) {
            missing.extend(
                attempts
                    .iter()
                    .filter(|number| self.object.returned(**number) < index)
                    .skip(deliveries.len()),
            );
        }
        missing
    }

    fn check_loss(&self, analysis: &mut Analysis) {
        let object = self.object;
        let undelivered = self.undelivered(u32::MAX).len();
        let Some(drain) =
            object.successes(&["drain"]).into_iter().rfind(|drain| self.excused(*drain) != usize::MAX)
        else {
            analysis.add("unread", undelivered);
            if undelivered > 0 {
                analysis.unchecked = Some("a lost element would not be noticed: end with a `drain` that succeeds, and leave none in doubt".into());
            }
            return;
        };
        let missing = self.undelivered(object.invoked(drain));
        let excused = self.excused(drain).min(missing.len());
        analysis.add("unread", undelivered - missing.len() + excused);
        for &enqueue in &missing[excused..] {
            object.report(analysis, "lost", &[enqueue, drain], &|| {
                let what = format!(
                    "{} was never delivered, not even by {}",
                    object.describe(enqueue),
                    object.describe(drain)
                );
                match excused {
                    0 => what,
                    _ => format!(
                        "{what}; dequeues in doubt explain only {excused} of {} such elements",
                        missing.len()
                    ),
                }
            });
        }
    }

    fn check_deliveries(&self, model: ConsistencyModel, analysis: &mut Analysis) {
        let object = self.object;
        for (element, deliveries) in self.deliveries.iter().enumerate() {
            if !deliveries.first().is_some_and(|first| self.enqueued.check_origin(element, *first, analysis))
            {
                continue;
            }
            let mut unused = self.enqueued.attempts[element][1..].iter().peekable();
            for pair in deliveries.windows(2) {
                if unused.next_if(|enqueue| object.invoked(**enqueue) < object.returned(pair[1])).is_some() {
                    continue;
                }
                if model == ConsistencyModel::Queue {
                    analysis.add("duplicated", 1);
                } else {
                    object.report(analysis, "duplicated", pair, &|| {
                        format!(
                            "{} was delivered by {} and again by {}",
                            self.enqueued.name(element),
                            object.describe(pair[0]),
                            object.describe(pair[1])
                        )
                    });
                }
            }
        }
    }

    /// Finds the elements that were delivered while an older one certainly remained. Elements that were enqueued more
    /// than once have no identity, and are left out.
    fn check_order(&self, delivered: &[(u32, usize)], analysis: &mut Analysis) {
        let object = self.object;
        let attempts = &self.enqueued.attempts;
        let mut places = vec![None; attempts.len()];
        for (place, &(number, element)) in delivered.iter().enumerate() {
            places[element] = Some((number, place));
        }
        let unique = attempts.iter().zip(places).filter(|(attempts, _)| attempts.len() == 1);
        let by_invocation: BTreeMap<u32, _> = unique.map(|(attempts, place)| (attempts[0], place)).collect();
        let mut by_completion = Vec::from_iter(by_invocation.keys().copied());
        by_completion.shared_sort_by_key(|number| object.returned(*number));
        let mut older = by_completion.into_iter().peekable();
        // Of the older elements: those never delivered, and the last one that each removal returned.
        let mut remaining = Vec::new();
        let mut removals = BTreeMap::new();
        for (&enqueue, &delivery) in &by_invocation {
            while let Some(old) = older.next_if(|old| object.returned(*old) < object.invoked(enqueue)) {
                if let Some((removal, place)) = by_invocation[&old] {
                    let last = removals.entry(removal).or_insert((place, old));
                    *last = (place, old).max(*last);
                } else {
                    remaining.push(old);
                }
            }
            let Some((removal, place)) = delivery else { continue };
            let in_later = removals
                .last_key_value()
                .filter(|(later, _)| object.invoked(**later) > object.returned(removal));
            let in_same = removals.get(&removal).filter(|(later, _)| *later > place);
            let overtaken = in_later.map(|(_, last)| last).or(in_same).map(|(_, old)| old);
            if let Some(&old) = overtaken.or(remaining.get(self.excused(removal))) {
                let operations = [old, enqueue, removal];
                object.report(analysis, "reordered", &operations, &|| {
                    let [old, enqueue, removal] = operations.map(|number| object.describe(number));
                    format!("{enqueue} began after {old}, but was delivered first, by {removal}")
                });
            }
        }
    }
}

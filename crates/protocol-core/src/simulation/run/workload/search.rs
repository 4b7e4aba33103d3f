//! Searches for a linearization with respect to a user's model.
//!
//! The configurations are those of Wing and Gong ("Testing and Verifying Concurrent Objects", 1993). A depth-first search
//! tries every subset of the operations in doubt before it revises an earlier choice, and a run under faults has many of
//! them. So this one is best-first: it prefers the order in which the requests reached their servers, and few operations in
//! doubt. The preferences affect only its cost, never its verdict.

use super::ReferenceModel;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

/// Maximum number of configurations of one search, beyond one for each call.
const BUDGET: usize = 100_000;
/// The score of a call in doubt that its server has completed. With a slow disk, most calls time out and still take effect.
const EXECUTED_BONUS: i64 = 2;

/// A configuration scores 1 for each completed call, and loses these for each deviation from the order of arrival.
struct SearchPenalties {
    /// A completed call overtakes an earlier arrival.
    reordering: i64,
    /// A call in doubt takes effect about when it arrived.
    timely_doubt: i64,
    /// A call in doubt takes effect at another time.
    late_doubt: i64,
}

/// One leader executes requests as they arrive, so the main question is which of those in doubt have survived.
const WITH_A_LEADER: SearchPenalties = SearchPenalties { reordering: 200, timely_doubt: 8, late_doubt: 300 };
/// If any node serves requests, concurrent ones take effect in any order.
const WITHOUT_A_LEADER: SearchPenalties = SearchPenalties { reordering: 3, timely_doubt: 12, late_doubt: 24 };

/// A request that has reached a server.
pub(super) struct ObservedCall<'a, M: ReferenceModel> {
    pub(super) operation: u32,
    pub(super) client: usize,
    /// The entries of the history between which it took effect.
    pub(super) interval: Range<u32>,
    pub(super) arrival: usize,
    /// Whether a server has reported it as completed.
    pub(super) is_executed: bool,
    pub(super) request: &'a M::Request,
    /// `None` if it is in doubt.
    pub(super) response: Option<&'a M::Response>,
}

pub(super) enum SearchResult<M> {
    Linearizable,
    /// The longest legal order ends in `state`, which `last_change` has produced, and `call` cannot follow it.
    Stuck {
        state: M,
        last_change: Option<u32>,
        call: u32,
        is_exhaustive: bool,
    },
}

/// The end of a legal order of some of the calls.
#[derive(Clone)]
struct PartialOrder<M> {
    state: M,
    /// The number of completed calls of each client that it contains. A client's calls do not overlap.
    taken: Vec<usize>,
    /// The calls in doubt that it contains.
    doubts: Vec<u32>,
    last_change: Option<u32>,
    last_arrival: usize,
}

impl<M: ReferenceModel> PartialOrder<M> {
    fn length(&self) -> usize {
        self.taken.iter().sum()
    }

    fn followed_by(&self, call: &ObservedCall<'_, M>) -> Option<Self> {
        let mut next = self.clone();
        match call.response {
            Some(response) if !next.state.accepts(call.request, response) => return None,
            Some(_) => next.taken[call.client] += 1,
            None => {
                next.state.apply(call.request);
                next.doubts.push(call.operation);
            }
        }
        if next.state != self.state {
            next.last_change = Some(call.operation);
            next.last_arrival = call.arrival;
        }
        Some(next)
    }
}

/// Checks calls that are in the order of their invocations.
pub(super) fn linearize<M: ReferenceModel>(initial: &M, calls: &[ObservedCall<'_, M>]) -> SearchResult<M> {
    match search(initial, calls, &WITH_A_LEADER) {
        SearchResult::Stuck { is_exhaustive: false, .. } => search(initial, calls, &WITHOUT_A_LEADER),
        decided => decided,
    }
}

fn search<M: ReferenceModel>(
    initial: &M,
    calls: &[ObservedCall<'_, M>],
    penalties: &SearchPenalties,
) -> SearchResult<M> {
    let clients = calls.iter().map(|call| call.client + 1).max().unwrap_or_default();
    let mut completed = vec![Vec::new(); clients];
    let mut in_doubt = Vec::new();
    for call in calls {
        if call.response.is_some() { completed[call.client].push(call) } else { in_doubt.push(call) }
    }
    let next_calls = |order: &PartialOrder<M>| -> Vec<&ObservedCall<'_, M>> {
        completed.iter().zip(&order.taken).filter_map(|(calls, taken)| calls.get(*taken).copied()).collect()
    };

    let mut longest = PartialOrder {
        state: initial.clone(),
        taken: vec![0; clients],
        doubts: Vec::new(),
        last_change: None,
        last_arrival: 0,
    };
    let mut visited = BTreeMap::<(Vec<usize>, M), Vec<Vec<u32>>>::new();
    // The steps to try, by score and age. A step is executed only when it is its turn, which it never is for most.
    let mut orders = Vec::new();
    let mut steps = BTreeMap::new();
    let mut next = Some((0, longest.clone()));
    loop {
        if let Some((score, order)) = next.take() {
            let candidates = next_calls(&order);
            // No call can be next that began after another had returned.
            let Some(horizon) = candidates.iter().map(|call| call.interval.end).min() else {
                return SearchResult::Linearizable;
            };
            let first_arrival = candidates.iter().map(|call| call.arrival).min().unwrap_or_default();
            let unused = in_doubt.iter().copied().filter(|call| !order.doubts.contains(&call.operation));
            for call in candidates.into_iter().chain(unused).filter(|call| call.interval.start < horizon) {
                let is_due = (order.last_arrival..first_arrival).contains(&call.arrival);
                let gain = match call.response {
                    Some(_) if call.arrival == first_arrival => 1,
                    Some(_) => 1 - penalties.reordering,
                    None if is_due && call.is_executed => EXECUTED_BONUS,
                    None if is_due => -penalties.timely_doubt,
                    None => -penalties.late_doubt,
                };
                steps.insert((score + gain, orders.len(), Reverse((call.arrival, call.operation))), call);
            }
            if order.length() > longest.length() {
                longest = order.clone();
            }
            orders.push(order);
        }
        if orders.len() > BUDGET + calls.len() {
            break;
        }
        let Some(((score, from, _), call)) = steps.pop_last() else { break };
        let Some(order) = orders[from].followed_by(call) else { continue };
        // A call in doubt need never take effect, so an order that has used only some of these can do all that this can.
        let known = visited.entry((order.taken.clone(), order.state.clone())).or_default();
        if !known.iter().any(|doubts| doubts.iter().all(|doubt| order.doubts.contains(doubt))) {
            known.push(order.doubts.clone());
            next = Some((score, order));
        }
    }
    let stuck =
        next_calls(&longest).into_iter().min_by_key(|call| call.interval.end).expect("a call is left");
    SearchResult::Stuck {
        state: longest.state,
        last_change: longest.last_change,
        call: stuck.operation,
        is_exhaustive: steps.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::random::Random;
    use seedfast_harness::linearizable::general::{Finding, SequentialModel, TimedCall, check};

    /// Adds modulo 4, and returns the former value.
    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
    struct FetchAdd(u64);

    impl ReferenceModel for FetchAdd {
        type Request = u64;
        type Response = u64;

        fn apply(&mut self, amount: &u64) -> u64 {
            let former = self.0;
            self.0 = (former + amount) % 4;
            former
        }
    }

    impl SequentialModel for FetchAdd {
        type State = u64;
        type Call = (u64, Option<u64>);

        fn initial(&self) -> u64 {
            0
        }

        fn step(&self, state: &u64, (amount, former): &Self::Call) -> Option<u64> {
            former.is_none_or(|former| former == *state).then_some((state + amount) % 4)
        }
    }

    #[test]
    fn it_agrees_with_the_depth_first_search() {
        let mut verdicts = [0, 0];
        for seed in 0..2000 {
            let mut random = Random::from_seed(seed);
            // Each call ends before the next one of the same client begins.
            let timed = (0..7).map(|number| {
                let response = (random.below(3) > 0).then(|| random.below(4));
                let returned = response.map(|_| 10 * number + 10 * random.below(3) as u32 + number + 1);
                TimedCall { invoked: 10 * number, returned, call: (random.below(4), response) }
            });
            let timed: Vec<_> = timed.collect();
            let calls = timed.iter().zip(0..).map(|(timed, operation)| ObservedCall {
                operation,
                client: operation as usize % 3,
                interval: timed.invoked..timed.returned.unwrap_or(u32::MAX),
                arrival: random.below(9) as usize,
                is_executed: random.below(2) == 0,
                request: &timed.call.0,
                response: timed.call.1.as_ref(),
            });
            let found = match linearize(&FetchAdd(0), &calls.collect::<Vec<_>>()) {
                SearchResult::Linearizable => Finding::Linearizable,
                SearchResult::Stuck { is_exhaustive: true, .. } => Finding::NotLinearizable,
                SearchResult::Stuck { .. } => Finding::Undecided,
            };
            assert_eq!(found, check(&FetchAdd(0), &timed, u64::MAX), "seed {seed}");
            verdicts[usize::from(found == Finding::Linearizable)] += 1;
        }
        assert!(verdicts.iter().all(|count| *count > 100), "{verdicts:?}");
    }
}

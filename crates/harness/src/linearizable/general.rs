//! The general checker: Wing and Gong's search ("Testing and Verifying Concurrent Objects", 1993) with Lowe's cache of
//! visited configurations ("Testing for Linearizability", 2017).
//!
//! It supports any sequential [`SequentialModel`], lets operations in doubt take effect at any time after their
//! invocation or never, and has a budget: a search that would take longer is [`Finding::Undecided`], never a pass.

use seedfast_sim::BTreeSet;

/// A sequential object.
pub trait SequentialModel {
    /// The type of its state.
    type State: Clone + Ord;
    /// The type of a call with its result, as far as the result is known.
    type Call: PartialEq;

    /// Returns the state before the first call.
    fn initial(&self) -> Self::State;

    /// Returns the state after `call`, if the call's result is correct in `state`.
    fn step(&self, state: &Self::State, call: &Self::Call) -> Option<Self::State>;

    /// Whether `call` leaves every state unchanged. The search takes such a call as soon as it is legal, and need not
    /// try the subsets of concurrent ones. A wrong `true` can reject a linearizable history.
    fn is_read(&self, _call: &Self::Call) -> bool {
        false
    }
}

/// A call and its interval, as numbers of entries of the history.
#[derive(Clone, Debug)]
pub struct TimedCall<C> {
    /// The number of the entry that invoked it.
    pub invoked: u32,
    /// The number of the entry that ended it; `None` if it is in doubt.
    pub returned: Option<u32>,
    /// The call.
    pub call: C,
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// A legal order that respects real time exists.
    Linearizable,
    /// No such order exists.
    NotLinearizable,
    /// The search ran out of budget.
    Undecided,
}

const NONE: usize = usize::MAX;

/// The entries that are not linearized yet, as a linked list: entry `2k` invokes call k and `2k + 1` ends it.
struct RemainingEntries {
    next: Vec<usize>,
    previous: Vec<usize>,
    head: usize,
}

impl RemainingEntries {
    fn new<C>(calls: &[TimedCall<C>]) -> Self {
        let mut order: Vec<(u32, usize)> = Vec::with_capacity(2 * calls.len());
        for (call, timed) in calls.iter().enumerate() {
            order.push((timed.invoked, 2 * call));
            order.extend(timed.returned.map(|at| (at, 2 * call + 1)));
        }
        order.sort_unstable();
        let mut entries = RemainingEntries {
            next: vec![NONE; 2 * calls.len()],
            previous: vec![NONE; 2 * calls.len()],
            head: order.first().map_or(NONE, |&(_, entry)| entry),
        };
        for pair in order.windows(2) {
            entries.next[pair[0].1] = pair[1].1;
            entries.previous[pair[1].1] = pair[0].1;
        }
        entries
    }

    /// The entries that invoke a call which may come next: those before the first one that ends a call.
    fn candidates(&self) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(self.head), |entry| self.next.get(*entry).copied())
            .take_while(|entry| entry.is_multiple_of(2))
    }

    fn remove(&mut self, entry: usize) {
        let (previous, next) = (self.previous[entry], self.next[entry]);
        if previous == NONE {
            self.head = next
        } else {
            self.next[previous] = next
        }
        if next != NONE {
            self.previous[next] = previous;
        }
    }

    fn restore(&mut self, entry: usize) {
        let (previous, next) = (self.previous[entry], self.next[entry]);
        if previous == NONE {
            self.head = entry
        } else {
            self.next[previous] = entry
        }
        if next != NONE {
            self.previous[next] = entry;
        }
    }
}

/// Returns, for each call in doubt, the last equal call in doubt that was invoked before it. In any order the later one
/// can be replaced by the earlier one, so only orders that use the earlier one first need to be tried.
fn twins<C: PartialEq>(calls: &[TimedCall<C>]) -> Vec<Option<usize>> {
    let in_doubt: Vec<usize> = (0..calls.len()).filter(|call| calls[*call].returned.is_none()).collect();
    let mut twins = vec![None; calls.len()];
    for (place, &call) in in_doubt.iter().enumerate() {
        twins[call] =
            in_doubt[..place].iter().rev().copied().find(|&other| calls[other].call == calls[call].call);
    }
    twins
}

/// Searches for a legal order of `calls` that respects real time, trying at most `budget` calls. Looking ahead for a
/// legal read is not counted.
pub fn check<M: SequentialModel>(model: &M, calls: &[TimedCall<M::Call>], mut budget: u64) -> Finding {
    let mut entries = RemainingEntries::new(calls);
    let twins = twins(calls);
    let mut remaining = calls.iter().filter(|timed| timed.returned.is_some()).count();
    let mut done = vec![0u64; calls.len().div_ceil(64)];
    let mut visited: BTreeSet<(Vec<u64>, M::State)> = BTreeSet::new();
    let mut taken: Vec<(usize, M::State)> = Vec::new();
    let mut state = model.initial();
    let is_read = |call: usize| calls[call].returned.is_some() && model.is_read(&calls[call].call);
    // A read that is legal now can be moved to the front of any legal order of the rest. So it is tried first, and if
    // no order follows from it, no other call is tried in its place.
    let first_try = |entries: &RemainingEntries, state: &M::State| {
        let is_legal_read = |call| is_read(call) && model.step(state, &calls[call].call).is_some();
        entries.candidates().find(|entry| is_legal_read(entry / 2)).unwrap_or(entries.head)
    };
    let next_try = |entries: &RemainingEntries, failed: usize| {
        if is_read(failed) { NONE } else { entries.next[2 * failed] }
    };
    let mut cursor = first_try(&entries, &state);
    while remaining > 0 {
        // For every call that has returned, the entry that ends it is still in the list, so the cursor reaches one
        // before the list ends. `NONE` is odd like those entries, so it also causes backtracking.
        if cursor.is_multiple_of(2) {
            let call = cursor / 2;
            if twins[call].is_some_and(|twin| done[twin / 64] >> (twin % 64) & 1 == 0) {
                cursor = entries.next[cursor];
                continue;
            }
            if budget == 0 {
                return Finding::Undecided;
            }
            budget -= 1;
            if let Some(after) = model.step(&state, &calls[call].call) {
                done[call / 64] |= 1 << (call % 64);
                if visited.insert((done.clone(), after.clone())) {
                    taken.push((call, std::mem::replace(&mut state, after)));
                    entries.remove(2 * call);
                    if calls[call].returned.is_some() {
                        entries.remove(2 * call + 1);
                        remaining -= 1;
                    }
                    cursor = first_try(&entries, &state);
                    continue;
                }
                done[call / 64] &= !(1 << (call % 64));
                cursor = next_try(&entries, call);
            } else {
                cursor = entries.next[cursor];
            }
        } else {
            let Some((call, before)) = taken.pop() else {
                return Finding::NotLinearizable;
            };
            state = before;
            done[call / 64] &= !(1 << (call % 64));
            if calls[call].returned.is_some() {
                entries.restore(2 * call + 1);
                remaining += 1;
            }
            entries.restore(2 * call);
            cursor = next_try(&entries, call);
        }
    }
    Finding::Linearizable
}

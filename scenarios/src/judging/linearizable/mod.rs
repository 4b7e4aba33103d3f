//! I14, linearizability: the results that clients observed must be possible with a single copy that executes one
//! operation at a time, each between its invocation and its end. Reads of every kind are judged too, which is I16.
//!
//! Append lists, the bulk of the workload, are judged on every seed in one pass ([`appends`]). A sample of them, and
//! every refusal, also goes through the search for any model ([`check`]). Registers are judged by the algorithms of
//! [`check_register`], which do not model the length that an append returns. Keys are judged one by one:
//! linearizability is local (Herlihy and Wing, "Linearizability", 1990, section 3.3).
//!
//! `todc-utils` is a second checker in the tests, but is not used here: its search has no budget, so it could hang
//! where this one returns "undecided", and it does not support operations in doubt that never take effect.

pub mod appends;
mod calls;
#[cfg(test)]
mod tests;

use crate::history::{History, Key, Operation};
use calls::{list_calls, register_calls};
use seedfast_harness::linearizable::check_register;
use seedfast_harness::linearizable::general::{Finding, check};
use seedfast_harness::linearizable::models::{ListCall, ListModel};
use seedfast_sim::{BTreeSet, Violation};

/// Maximum number of steps of a search. A typical search of these workloads takes a few hundred.
const BUDGET: u64 = 1 << 20;
/// The element that replaces that of every append in doubt that no read observed. No client appends it.
const UNSEEN: u64 = u64::MAX;

fn broken(invariant: &str, what: String) -> Result<(), Violation> {
    Err(Violation { invariant: invariant.into(), what })
}

/// Judges a history, key by key. Lists for which `sampled` returns true are judged by both checkers.
///
/// # Errors
/// I14 if a key is not linearizable; `undecided` if the search ran out of budget, which never counts as a pass;
/// `judges` if the two checkers disagree about a list, which is a bug in one of them.
pub fn judge(history: &History, sampled: impl Fn(Key) -> bool) -> Result<(), Violation> {
    let refused = appends::judge(history).err();
    if let Some(appends::NotLinearizable { key, why }) = &refused {
        return match search_list(history, *key) {
            Finding::NotLinearizable => broken("I14", format!("{key} is not linearizable: {why}")),
            Finding::Undecided => broken("I14", format!("{key} is not linearizable (unconfirmed): {why}")),
            Finding::Linearizable => broken(
                "judges",
                format!("the general checker accepts {key}, but the fast one refuses it: {why}"),
            ),
        };
    }
    let keys: BTreeSet<Key> = history.operations().iter().map(|operation| operation.key).collect();
    for key in keys {
        let finding = match key {
            Key::Register(_) => check_register(&register_calls(history, key)),
            Key::List(_) if sampled(key) => search_list(history, key),
            // These keys are judged by the oracle that executes the log.
            Key::List(_) | Key::Store => continue,
        };
        match (finding, key) {
            (Finding::Linearizable, _) => {}
            (Finding::NotLinearizable, Key::Register(_)) => {
                return broken(
                    "I14",
                    format!("{key} is not linearizable: no order of its operations is legal"),
                );
            }
            (Finding::NotLinearizable, Key::List(_) | Key::Store) => {
                return broken(
                    "judges",
                    format!("the fast checker accepts {key}, but the general one refuses it"),
                );
            }
            (Finding::Undecided, _) => {
                return broken(
                    "undecided",
                    format!("it is unknown whether {key} is linearizable: the search exceeded its budget"),
                );
            }
        }
    }
    Ok(())
}

/// Returns the operation with whose end the checkers begin to refuse the key that [`judge`] reports.
pub(crate) fn first_illegal(history: &History) -> Option<&Operation> {
    let is_illegal = |history: &History, key: Key| match key {
        Key::Register(_) => check_register(&register_calls(history, key)) == Finding::NotLinearizable,
        Key::List(_) => appends::judge(history).is_err(),
        Key::Store => false,
    };
    let keys: BTreeSet<Key> = history.operations().iter().map(|operation| operation.key).collect();
    let key = match appends::judge(history) {
        Err(refused) => refused.key,
        Ok(()) => keys.into_iter().find(|key| is_illegal(history, *key))?,
    };
    // Every prefix of a linearizable history is linearizable.
    let entries = history.entries();
    let numbers: Vec<usize> = (0..entries.len()).collect();
    let first = numbers.partition_point(|last| !is_illegal(&history.of_key(key, &entries[..=*last]), key));
    Some(&history.operations()[entries.get(first)?.operation.0 as usize])
}

/// Judges a list by the search, which uses the longest read to cut off states that contradict it. An append in doubt
/// that no read observed may be assumed never to have taken effect, unless an acknowledged append was not observed
/// either: then there was no final read, and the length returned by that append may count the one in doubt. Such
/// appends could stand after the last read in any order, and a search would try all of them. Only their number matters
/// then, so they are given equal elements, and the search need not distinguish them.
fn search_list(history: &History, key: Key) -> Finding {
    let mut calls = list_calls(history, key);
    let reads = calls.iter().filter_map(|timed| match &timed.call {
        ListCall::Read(elements) => Some(elements),
        ListCall::Append { .. } => None,
    });
    let ahead = reads.max_by_key(|elements| elements.len()).cloned().unwrap_or_default();
    let seen: BTreeSet<u64> = ahead.iter().copied().collect();
    let unseen = |call: &ListCall| matches!(call, ListCall::Append { value, .. } if !seen.contains(value));
    if !calls.iter().any(|timed| timed.returned.is_some() && unseen(&timed.call)) {
        calls.retain(|timed| !unseen(&timed.call));
    }
    for timed in calls.iter_mut().filter(|timed| timed.returned.is_none() && unseen(&timed.call)) {
        timed.call = ListCall::Append { value: UNSEEN, length: None };
    }
    check(&ListModel { ahead }, &calls, BUDGET)
}

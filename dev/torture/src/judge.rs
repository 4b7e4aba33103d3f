//! Checks a history: every key is linearizable, and every acknowledged write is present at the end.
//!
//! The first check is the simulator's own checker. It implies the second, because the final reads of all keys are part
//! of the history. The second is still checked separately, by a few lines without a search, which report the write that
//! was lost.

use seedfast_scenarios::history::{Function, History, Key, OperationEnd, OperationIndex, ReadValue};
use seedfast_scenarios::linearizable;
use std::collections::{BTreeMap, BTreeSet};

/// Checks a history in which the operations from number `finals` on are the final reads.
///
/// # Errors
/// The first violation, in one sentence.
pub(crate) fn judge(history: &History, finals: usize) -> Result<(), String> {
    durable(history, finals)?;
    let mut undecided = Ok(());
    for part in by_key(history).values() {
        let Err(found) = linearizable::judge(part, |_| false) else { continue };
        let error = Err(format!("{}: {}", found.invariant, found.what));
        if found.invariant != "undecided" {
            return error;
        }
        // Another key may have a definite violation.
        undecided = error;
    }
    undecided
}

/// Splits the history by key and keeps the order, because each search reads its whole input. Lists stay together,
/// because one pass checks all of them.
fn by_key(history: &History) -> BTreeMap<Option<Key>, History> {
    let mut parts: BTreeMap<Option<Key>, History> = BTreeMap::new();
    let mut renamed: Vec<OperationIndex> = Vec::with_capacity(history.operations().len());
    for entry in history.entries() {
        let operation = &history.operations()[entry.operation.0 as usize];
        let part = match operation.key {
            Key::List(_) | Key::Store => None,
            key @ Key::Register(_) => Some(key),
        };
        let part = parts.entry(part).or_default();
        match (entry.end, &operation.ended) {
            (false, _) => {
                renamed.push(part.invoke(entry.time, operation.process, operation.key, operation.function));
            }
            (true, Some((_, end))) => part.end(entry.time, renamed[entry.operation.0 as usize], end.clone()),
            (true, None) => {}
        }
    }
    parts
}

/// The elements that the final reads of one list returned, in order and as a set.
struct Last<'a> {
    elements: &'a [u64],
    known: BTreeSet<u64>,
}

/// For lists: the final reads agree, contain every acknowledged element once, and no element that was refused or never
/// written.
fn durable(history: &History, finals: usize) -> Result<(), String> {
    let mut last: BTreeMap<Key, Last<'_>> = BTreeMap::new();
    for read in &history.operations()[finals..] {
        let Some((_, OperationEnd::Read(ReadValue::List(elements)))) = &read.ended else { continue };
        let known: BTreeSet<u64> = elements.iter().copied().collect();
        let first = last.entry(read.key).or_insert(Last { elements, known });
        if first.elements != elements {
            return Err(format!(
                "two of the last reads of {} differ: {} and {} elements",
                read.key,
                first.elements.len(),
                elements.len()
            ));
        }
    }
    let mut written: BTreeSet<(Key, u64)> = BTreeSet::new();
    for append in history.operations() {
        let Function::Append { value } = append.function else { continue };
        let Some(list) = last.get(&append.key) else {
            return Err(format!("{} was not read at the end", append.key));
        };
        let there = list.known.contains(&value);
        match append.ended.as_ref().map(|(_, end)| end) {
            Some(OperationEnd::Appended { length }) if !there => {
                return Err(format!(
                    "an acknowledged write was lost: {value}, appended to {} as its element {length} by process {}",
                    append.key, append.process
                ));
            }
            Some(OperationEnd::Fail) if there => {
                return Err(format!("{value} was rejected, but {} contains it at the end", append.key));
            }
            _ => {}
        }
        written.insert((append.key, value));
    }
    // A lost write can also cause a repeated one, which must not hide it.
    for (key, list) in &last {
        let mut seen = BTreeSet::new();
        if let Some(twice) = list.elements.iter().find(|element| !seen.insert(**element)) {
            return Err(format!("{key} contains {twice} twice at the end"));
        }
        if let Some(element) = list.elements.iter().find(|element| !written.contains(&(*key, **element))) {
            return Err(format!("{key} contains {element} at the end, which no client wrote"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: Key = Key::List(3);

    /// Checks a history with appends that ended like this, and then two final reads with these results.
    fn check_appends(appends: &[(u64, OperationEnd)], reads: [&[u64]; 2]) -> Result<(), String> {
        let mut history = History::default();
        for (value, end) in appends {
            let append = history.invoke(1, *value, LIST, Function::Append { value: *value });
            history.end(2, append, end.clone());
        }
        let register = history.invoke(3, 7, Key::Register(0), Function::Write { value: 1 });
        history.end(4, register, OperationEnd::Written);
        let finals = history.operations().len();
        for elements in reads {
            let read = history.invoke(5, 8, LIST, Function::Read);
            history.end(6, read, OperationEnd::Read(ReadValue::List(elements.to_vec())));
        }
        let read = history.invoke(7, 8, Key::Register(0), Function::Read);
        history.end(8, read, OperationEnd::Read(ReadValue::Register(Some(1))));
        judge(&history, finals)
    }

    fn at(length: u64) -> OperationEnd {
        OperationEnd::Appended { length }
    }

    #[test]
    fn acknowledged_writes_are_present_exactly_once() {
        assert_eq!(check_appends(&[(1, at(1)), (2, at(2))], [&[1, 2], &[1, 2]]), Ok(()));
        let lost = check_appends(&[(1, at(1)), (2, at(2))], [&[1], &[1]]).unwrap_err();
        assert!(lost.starts_with("an acknowledged write was lost: 2,"), "{lost}");
        assert!(check_appends(&[(1, at(1))], [&[1, 1], &[1, 1]]).unwrap_err().contains("twice"));
        assert!(
            check_appends(&[(1, at(1)), (2, at(2))], [&[1, 1], &[1, 1]]).unwrap_err().contains("was lost")
        );
        assert!(
            check_appends(&[(1, at(1)), (2, OperationEnd::Info)], [&[1], &[1, 2]])
                .unwrap_err()
                .contains("differ")
        );
        assert!(check_appends(&[(1, at(1))], [&[1, 9], &[1, 9]]).unwrap_err().contains("no client wrote"));
    }

    #[test]
    fn writes_in_doubt_may_be_present_and_rejected_ones_may_not() {
        assert_eq!(check_appends(&[(1, OperationEnd::Info), (2, at(1))], [&[2], &[2]]), Ok(()));
        assert_eq!(check_appends(&[(1, OperationEnd::Info), (2, at(2))], [&[1, 2], &[1, 2]]), Ok(()));
        assert!(check_appends(&[(1, OperationEnd::Fail)], [&[1], &[1]]).unwrap_err().contains("rejected"));
    }

    #[test]
    fn keys_are_checked_for_linearizability() {
        let backwards = check_appends(&[(1, at(1)), (2, at(2))], [&[2, 1], &[2, 1]]).unwrap_err();
        assert!(backwards.starts_with("I14"), "{backwards}");
        let mut history = History::default();
        let write = history.invoke(1, 0, Key::Register(4), Function::Write { value: 5 });
        history.end(2, write, OperationEnd::Written);
        let read = history.invoke(3, 0, Key::Register(4), Function::Read);
        history.end(4, read, OperationEnd::Read(ReadValue::Register(None)));
        assert!(judge(&history, 1).unwrap_err().starts_with("I14: register-4"));
    }
}

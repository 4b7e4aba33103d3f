//! Seeded histories of correct and faulty objects, on which the checkers must agree with one that tries every order.

use crate::checkers::ConsistencyModel::{
    self, CasRegister, Counter, FifoQueue, Kv, Linearizable, LinearizableSet, Mutex, SetFull, Stream,
};
use crate::checkers::{
    ClientHistory, ClientOperation, CompletionType, Datum, EntrySource, OTHER_VALUE, check,
};
use seedfast_boundary::random::Random;
use std::collections::BTreeSet;

/// Executes an operation on a single copy. Returns `None` if it fails. `Kv` has strings and `Linearizable` lists.
fn execute(model: ConsistencyModel, state: &mut Vec<i64>, operation: &ClientOperation) -> Option<Datum> {
    let argument = operation.argument.as_int().or_else(|| operation.argument.as_text()?.parse().ok());
    match (&*operation.f, model) {
        ("read", CasRegister) => return Some(state.first().copied().into()),
        ("read", Kv) => return Some(String::from_iter(state.iter().map(i64::to_string)).as_str().into()),
        ("read", Counter) => return Some(state.iter().sum::<i64>().into()),
        ("read", SetFull | LinearizableSet) => return Some(Datum::list(BTreeSet::from_iter(state.clone()))),
        ("read", _) => return Some(Datum::list(state.clone())),
        ("poll" | "drain", Stream) => {
            return Some(Datum::list(
                state.iter().zip(0..).map(|(value, offset)| Datum::list([offset, *value])),
            ));
        }
        ("drain", _) => return Some(Datum::list(std::mem::take(state))),
        ("dequeue", _) => return Some((!state.is_empty()).then(|| state.remove(0)).into()),
        ("delete", _) => return Some(Datum::Bool(!std::mem::take(state).is_empty())),
        ("write", _) => *state = vec![argument?],
        ("cas", _) => {
            let pair =
                operation.argument.as_list().filter(|pair| pair[0].as_int() == state.first().copied())?;
            *state = vec![pair[1].as_int()?];
        }
        ("acquire", _) => state.is_empty().then(|| state.push(0))?,
        ("release", _) => _ = state.pop()?,
        _ => state.push(argument?),
    }
    Some(Datum::Null)
}

/// Tries every order of the operations that are not `done`.
fn has_order(
    model: ConsistencyModel,
    operations: &[&ClientOperation],
    done: u32,
    state: Vec<i64>,
    visited: &mut BTreeSet<(u32, Vec<i64>)>,
) -> bool {
    let mut remaining = operations.iter().enumerate().filter(|(place, _)| done >> place & 1 == 0);
    let deadline = remaining.clone().map(|(_, operation)| operation.returned()).min().unwrap_or(u32::MAX);
    if deadline == u32::MAX {
        return true;
    }
    visited.insert((done, state.clone()))
        && remaining.any(|(place, operation)| {
            if operation.invoked.index > deadline {
                return false;
            }
            let mut state = state.clone();
            let result = execute(model, &mut state, operation);
            let fits = operation.outcome == CompletionType::Info
                || result.as_ref() == operation.is_ok().then_some(&operation.result);
            fits && has_order(model, operations, done | 1 << place, state, visited)
        })
}

#[derive(Clone, Copy)]
struct Shape {
    model: ConsistencyModel,
    functions: &'static [&'static str],
    clients: u64,
    length: usize,
    /// The number of distinct values, or 0 if each is unique.
    values: u64,
    /// Of a hundred operations, how many stay in doubt, and how many meet a faulty object.
    doubt: u64,
    faults: u64,
}

fn generate(shape: Shape, random: &mut Random) -> ClientHistory {
    let mut history = ClientHistory::default();
    let mut states = vec![Vec::new()];
    // For each client, its operation, and the result once the operation has taken effect.
    let mut clients: Vec<Option<(u32, Option<Option<Datum>>)>> = vec![None; shape.clients as usize];
    while history.operations().len() < shape.length || clients.iter().any(Option::is_some) {
        let process = random.below(shape.clients);
        let client = &mut clients[process as usize];
        let count = history.operations().len();
        let mut state = states[states.len() - 1].clone();
        let recent = states[states.len().saturating_sub(1 + random.below(5) as usize)].clone();
        match client.take() {
            None if count < shape.length => {
                let f = shape.functions[random.below(shape.functions.len() as u64) as usize];
                // As strings, these values are ambiguous: 1 and 1 are also 11.
                let value = if shape.values == 0 {
                    count as i64
                } else {
                    [1, -2, 11, 3, 4][random.below(shape.values) as usize]
                };
                let argument = match f {
                    "cas" => Datum::list([recent.first().copied(), Some(value)]),
                    "write" if shape.model == Kv => value.to_string().as_str().into(),
                    "write" | "append" | "add" | "enqueue" | "send" => value.into(),
                    _ => Datum::Null,
                };
                *client =
                    Some((history.invoke(0, EntrySource::Unknown, process, f, Datum::Null, argument), None));
            }
            Some((number, None)) if random.below(200) >= shape.doubt => {
                let operation = &history.operations()[number as usize];
                match (random.below(100) < shape.faults).then(|| random.below(5)) {
                    Some(0) => state.reverse(),
                    Some(1) => {
                        _ = execute(
                            shape.model,
                            &mut state,
                            &history.operations()[random.below(count as u64) as usize],
                        )
                    }
                    Some(_) => state = recent,
                    None => {}
                }
                *client = Some((number, Some(execute(shape.model, &mut state, operation))));
                states.push(state);
            }
            Some((number, Some(result))) if random.below(200) >= shape.doubt => {
                if result.is_none() && shape.model == CasRegister && random.below(2) == 0 {
                    history.set_error(number, OTHER_VALUE);
                }
                let outcome = if result.is_some() { CompletionType::Ok } else { CompletionType::Fail };
                history.complete(0, EntrySource::Unknown, number, outcome, result.unwrap_or_default());
            }
            _ => {}
        }
    }
    history
}

/// A checker must accept every linearizable history, and refuse all others if it `is_exact`, or else most of them.
fn compare(model: ConsistencyModel, functions: &'static [&'static str], longest: u64, is_exact: bool) {
    const ROUNDS: u32 = 3_000;
    let mut random = Random::new(&[50; 32]);
    let mut illegal = 0;
    let mut refused = 0;
    for round in 0..ROUNDS {
        let shape = Shape {
            model,
            functions,
            clients: 1 + random.below(5),
            length: (longest - random.below(longest / 2)) as usize,
            values: random.below(2) * (2 + random.below(3)),
            doubt: 15 * random.below(3),
            faults: 25,
        };
        let history = generate(shape, &mut random);
        let possible = history
            .operations()
            .iter()
            .filter(|operation| !operation.is_failed() || operation.error.is_some());
        let is_legal = has_order(model, &Vec::from_iter(possible), 0, Vec::new(), &mut BTreeSet::new());
        let violation = check(&history, model).unwrap().violation();
        if is_legal || is_exact {
            assert_eq!(
                violation.is_none(),
                is_legal,
                "{model}, round {round}: {violation:?}\n{}",
                history.json_lines()
            );
        }
        illegal += u32::from(!is_legal);
        refused += u32::from(violation.is_some());
    }
    assert!(
        (ROUNDS / 20..ROUNDS * 3 / 4).contains(&illegal) && refused > illegal / 2,
        "{model}: {refused} of {illegal}"
    );
}

#[test]
fn registers_and_mutexes_are_decided_as_by_trying_every_order() {
    compare(CasRegister, &["read", "write"], 20, true);
    compare(CasRegister, &["read", "write", "cas", "cas"], 24, true);
    compare(CasRegister, &["read", "write", "cas", "delete"], 20, true);
    compare(Mutex, &["acquire", "release"], 20, true);
}

#[test]
fn sequences_and_sets_are_decided_as_by_trying_every_order() {
    compare(Kv, &["read", "read", "write", "append", "append", "delete"], 12, true);
    compare(Linearizable, &["read", "append"], 9, true);
    compare(LinearizableSet, &["read", "add"], 9, true);
}

#[test]
fn the_weaker_models_accept_every_linearizable_history() {
    compare(SetFull, &["read", "add"], 9, false);
    compare(Counter, &["read", "add"], 9, false);
    compare(FifoQueue, &["enqueue", "enqueue", "dequeue", "drain"], 10, false);
    compare(Stream, &["send", "send", "poll", "drain"], 9, false);
}

#[test]
fn long_histories_of_many_clients_are_decided() {
    for (model, functions, clients, values) in [
        (CasRegister, &["read", "write"][..], 50, 0),
        (CasRegister, &["read", "write", "cas"], 50, 0),
        (CasRegister, &["read", "write", "cas"], 10, 5),
        (CasRegister, &["read", "write", "cas", "delete"], 10, 0),
    ] {
        let shape = Shape { model, functions, clients, length: 10_000, values, doubt: 2, faults: 0 };
        let mut history = generate(shape, &mut Random::new(&[7; 32]));
        assert_eq!(check(&history, model).unwrap().violation(), None, "{functions:?}, {values} values");
        for (f, value) in [("write", -7), ("write", -7), ("write", -8), ("read", -7)] {
            let number = history.invoke(0, EntrySource::Unknown, 0, f, Datum::Null, value.into());
            history.complete(0, EntrySource::Unknown, number, CompletionType::Ok, value.into());
        }
        assert_eq!(check(&history, model).unwrap().anomalies[0].operations, [10_001, 10_002, 10_003]);
    }
}

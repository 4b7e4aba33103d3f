//! Compares the checker with one that tries every execution of a small history, and knows nothing of graphs.

use super::Isolation;
use super::cycles::CycleClass;
use super::graph::Basis;
use crate::checkers::{ClientHistory, CompletionType, ConsistencyModel, Datum, EntrySource, check};
use crate::sampler::{Draw, Draws};
use std::collections::BTreeSet;

const KEYS: usize = 3;

/// The values that were written to each key. A register shows only the last.
type State = [Vec<i64>; KEYS];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Shape {
    Lists,
    ListsWithFinalRead,
    Registers,
    RegistersReadBeforeWrite,
}

struct Step {
    key: usize,
    write: Option<i64>,
    read: Datum,
}

struct Case {
    has_lists: bool,
    steps: Vec<Vec<Step>>,
    history: ClientHistory,
}

fn view(values: &[i64], has_lists: bool) -> Datum {
    if has_lists { Datum::list(values.iter().copied()) } else { values.last().copied().into() }
}

/// Draws transactions whose writes take effect in roughly their order, and whose reads are often stale.
fn draw_case(draw: &mut Draw, shape: Shape) -> Case {
    use CompletionType::{Fail, Info, Ok};
    let has_lists = matches!(shape, Shape::Lists | Shape::ListsWithFinalRead);
    let mut steps = Vec::new();
    let mut outcomes = Vec::new();
    let mut writes: [Vec<(u64, usize, i64)>; KEYS] = Default::default();
    for number in 0..draw.between(2, 5) as usize {
        // The reads of a transaction in doubt are unknown, which makes its writes blind.
        let doubt = if shape == Shape::RegistersReadBeforeWrite { Ok } else { Info };
        outcomes.push(draw.one_of(&[Ok, Ok, Ok, Ok, Ok, Ok, doubt, Fail]));
        let commits = outcomes[number] == Ok || draw.percent(if outcomes[number] == Info { 60 } else { 10 });
        let mut own = Vec::new();
        for place in 0..draw.between(1, 3) as usize {
            let key = draw.between(0, KEYS as u64 - 1) as usize;
            let write = draw.percent(45).then_some((10 * number + place) as i64);
            if write.is_some() && shape == Shape::RegistersReadBeforeWrite {
                own.push(Step { key, write: None, read: Datum::Null });
            }
            own.push(Step { key, write, read: Datum::Null });
            let at = if draw.percent(10) { draw.between(0, 5) } else { number as u64 };
            writes[key].extend(write.filter(|_| commits).map(|value| (at, number, value)));
        }
        steps.push(own);
    }
    writes.iter_mut().for_each(|writes| writes.sort_unstable());
    let values: State = writes.each_ref().map(|writes| writes.iter().map(|write| write.2).collect());
    for (number, own) in steps.iter_mut().enumerate() {
        let snapshot = (number as u64).saturating_sub(draw.one_of(&[0, 0, 1, 2]));
        let mut own_appends = State::default();
        for Step { key, write, read } in own {
            own_appends[*key].extend(*write);
            let at = if draw.percent(15) { draw.between(0, 5) } else { snapshot };
            let is_visible = |write: &&(u64, usize, i64)| {
                if own_appends[*key].is_empty() { write.0 < at } else { write.1 != number }
            };
            let visible = writes[*key].iter().take_while(is_visible).count();
            *read = view(&[&values[*key][..visible], &own_appends[*key]].concat(), has_lists);
        }
    }
    if shape == Shape::ListsWithFinalRead {
        steps.push((0..KEYS).map(|key| Step { key, write: None, read: view(&values[key], true) }).collect());
        outcomes.push(Ok);
    }
    let encode = |number: usize| {
        Datum::list(steps[number].iter().map(|step| {
            let f = step.write.map_or("r", |_| if has_lists { "append" } else { "w" });
            Datum::list([
                f.into(),
                (step.key as u64).into(),
                step.write.map_or(step.read.clone(), Datum::Int),
            ])
        }))
    };
    let mut history = ClientHistory::default();
    let mut pending = [None; 4];
    while history.operations().len() < steps.len() || pending != [None; 4] {
        let process = draw.between(0, 3);
        let next = history.operations().len();
        if let Some(number) = pending[process as usize].take() {
            history.complete(
                0,
                EntrySource::Unknown,
                number,
                outcomes[number as usize],
                encode(number as usize),
            );
        } else if next < steps.len() {
            pending[process as usize] =
                Some(history.invoke(0, EntrySource::Unknown, process, "txn", Datum::Null, encode(next)));
        }
    }
    Case { has_lists, steps, history }
}

impl Case {
    /// Returns whether this order of commits, with the state before each and after the last, can be completed.
    fn has_execution(&self, level: Isolation, order: &[usize], states: &[State]) -> bool {
        let operations = self.history.operations();
        let mut rest =
            (0..operations.len()).filter(|next| !order.contains(next) && !operations[*next].is_failed());
        rest.clone().all(|next| !operations[next].is_ok())
            || rest.any(|next| {
                let mut state = states[order.len()].clone();
                self.steps[next].iter().for_each(|step| state[step.key].extend(step.write));
                let oldest = if level.forbidden == CycleClass::Nonadjacent { 0 } else { order.len() };
                (oldest..=order.len())
                    .any(|snapshot| self.can_commit(level, next, &order[..snapshot], states))
                    && self.has_execution(level, &[order, &[next]].concat(), &[states, &[state]].concat())
            })
    }

    fn can_commit(&self, level: Isolation, next: usize, visible: &[usize], states: &[State]) -> bool {
        let operations = self.history.operations();
        let must_see = |other: usize| match level.order {
            Basis::Data => false,
            Basis::Process => operations[other].process == operations[next].process,
            _ => operations[other].returned() < operations[next].invoked.index,
        };
        let snapshot = &states[visible.len()];
        let mut state = snapshot.clone();
        (0..next).all(|other| !operations[other].is_ok() || !must_see(other) || visible.contains(&other))
            && self.steps[next].iter().all(|Step { key, write, read }| {
                state[*key].extend(*write);
                let shows = |state: &State| view(&state[*key], self.has_lists) == *read;
                let may_be_stale = level.forbidden == CycleClass::G1c && state[*key] == snapshot[*key];
                match write {
                    Some(_) => snapshot[*key] == states[states.len() - 1][*key],
                    None => {
                        !operations[next].is_ok()
                            || shows(&state)
                            || (may_be_stale && states.iter().any(shows))
                    }
                }
            })
    }
}

#[test]
fn verdicts_are_those_of_a_brute_force_checker() {
    let mut names = BTreeSet::new();
    let mut verdicts = [0; 2];
    let mut missed = 0;
    for seed in 0..6_000 {
        let mut draw = Draws::new("brute force", seed).of("case");
        let shape = draw.one_of(&[
            Shape::Lists,
            Shape::ListsWithFinalRead,
            Shape::Registers,
            Shape::RegistersReadBeforeWrite,
        ]);
        let case = draw_case(&mut draw, shape);
        for (name, forbidden) in [
            ("read-committed", CycleClass::G1c),
            ("snapshot-isolation", CycleClass::Nonadjacent),
            ("serializable", CycleClass::G2),
        ] {
            for (prefix, order) in
                [("", Basis::Data), ("strong-session-", Basis::Process), ("strong-", Basis::Realtime)]
            {
                let model = format!("{prefix}{name}").parse().unwrap();
                let is_valid =
                    case.has_execution(Isolation { model, forbidden, order }, &[], &[State::default()]);
                let analysis = check(&case.history, model).unwrap();
                // An order of writes that no read reveals can hide an anomaly, but must never invent one.
                let is_exact = match shape {
                    Shape::Lists => forbidden != CycleClass::Nonadjacent,
                    Shape::Registers => forbidden == CycleClass::G1c,
                    _ => true,
                };
                if analysis.anomalies.is_empty() != is_valid {
                    assert!(
                        !is_valid && !is_exact,
                        "seed {seed}, {shape:?}: {analysis:?}\n{}",
                        case.history.json_lines()
                    );
                    missed += 1;
                }
                verdicts[usize::from(is_valid)] += 1;
                names.extend(analysis.anomalies.iter().map(|anomaly| anomaly.name));
            }
        }
    }
    println!("{verdicts:?} invalid and valid, {missed} missed, {names:?}");
    assert!(verdicts.iter().all(|count| *count > 5_000) && missed < verdicts[0] / 100 && names.len() >= 20);
}

impl Case {
    /// Returns whether some order of commits lets each transaction over registers see a subset of those before it.
    fn is_read_atomic(&self, order: &[usize]) -> bool {
        let operations = self.history.operations();
        let explains = |next: usize, subset: u32| {
            let visible = (0..).zip(order).filter(|(place, _)| subset >> place & 1 == 1);
            let mut state = State::default();
            visible
                .flat_map(|(_, other)| &self.steps[*other])
                .for_each(|step| state[step.key].extend(step.write));
            self.steps[next].iter().all(|step| {
                state[step.key].extend(step.write);
                step.write.is_some()
                    || !operations[next].is_ok()
                    || view(&state[step.key], false) == step.read
            })
        };
        let mut rest =
            (0..operations.len()).filter(|next| !order.contains(next) && !operations[*next].is_failed());
        rest.clone().all(|next| !operations[next].is_ok())
            || rest.any(|next| {
                (0..1 << order.len()).any(|subset| explains(next, subset))
                    && self.is_read_atomic(&[order, &[next]].concat())
            })
    }
}

#[test]
fn the_further_levels_agree_with_brute_force_and_with_each_other() {
    use ConsistencyModel as Model;
    for seed in 0..2_000 {
        let mut draw = Draws::new("levels", seed).of("case");
        let shape = draw.one_of(&[Shape::Lists, Shape::Registers, Shape::RegistersReadBeforeWrite]);
        let case = draw_case(&mut draw, shape);
        let holds = |model| check(&case.history, model).unwrap().violation().is_none();
        let levels = [
            Model::SnapshotIsolation,
            Model::ConsistentView,
            Model::UpdateAtomic,
            Model::ReadAtomic,
            Model::MonotonicAtomicView,
            Model::ReadCommitted,
        ];
        assert!(levels.map(holds).is_sorted(), "seed {seed}: {:?}", levels.map(holds));
        if !case.has_lists {
            assert_eq!(holds(Model::ReadAtomic), case.is_read_atomic(&[]), "seed {seed}");
            let strict = Isolation::of(Model::StrictSerializable);
            assert_eq!(
                holds(Model::MultiRegister),
                case.has_execution(strict, &[], &[State::default()]),
                "seed {seed}"
            );
        }
    }
}

//! Linearizability of one register. Lists, strings and mutexes are reduced to it.
//!
//! 1. [`lowering`] numbers the values. [`sequences`] does so for a key that is appended to.
//! 2. [`versions`] looks for a few operations that conflict, in O(n log n). If each value that was observed has only
//!    one writer, and no operation observed merely that the value differs, this decides the history.
//! 3. [`search`] decides the rest, which is NP-complete, within a budget.

mod lowering;
mod renaming;
mod search;
mod sequences;
mod versions;

pub use lowering::check_register;

use super::object::KeyHistory;
use super::{Analysis, ConsistencyModel, Datum, MalformedHistory};
use search::OrderVerdict;
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// The value of a register that was never written, or was deleted.
const EMPTY: u32 = 0;
/// Stands for all values that no operation observes.
const UNOBSERVED: u32 = 1;
/// The completion of an operation in doubt.
const NEVER: u32 = u32::MAX;
/// Steps of the search that any register may take, and further ones for each operation.
const BUDGET: u64 = 1 << 25;
const BUDGET_PER_OPERATION: u64 = 256;

/// What an operation requires of the register, and does to it. Values are numbered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RegisterAction {
    Read(u32),
    /// A compare-and-set found another value than this one.
    Differs(u32),
    Write(u32),
    /// A compare-and-set replaced the first value by the second, which differs from it.
    Swap(u32, u32),
    /// A deletion found a value.
    Clear,
    /// Appends the suffix with this number.
    Append(u32),
}

impl RegisterAction {
    /// Returns the value that the register must hold before.
    fn needs(self) -> Option<u32> {
        match self {
            Self::Read(value) | Self::Swap(value, _) => Some(value),
            _ => None,
        }
    }

    /// Returns the value that it stores, unless that depends on the previous one.
    fn stores(self) -> Option<u32> {
        match self {
            Self::Write(value) | Self::Swap(_, value) => Some(value),
            Self::Clear => Some(EMPTY),
            _ => None,
        }
    }

    fn is_read_only(self) -> bool {
        matches!(self, Self::Read(_) | Self::Differs(_))
    }
}

/// An operation that took effect, or may have. Times are indexes of entries.
#[derive(Clone, Copy, Debug)]
struct RegisterStep {
    number: u32,
    action: RegisterAction,
    invoked: u32,
    returned: u32,
    /// When it must have taken effect: at its completion, or at that of an operation that observed it.
    deadline: u32,
}

/// The operations of one register.
struct RegisterHistory {
    /// In order of invocation.
    steps: Vec<RegisterStep>,
    /// An upper bound of the values' numbers.
    values: usize,
    /// The result of an append, by previous value and suffix. Any other append results in [`UNOBSERVED`].
    appends: BTreeMap<(u32, u32), u32>,
}

/// Why a register is not linearizable. The fields are numbers of operations.
#[derive(Clone, Copy, Debug)]
enum RegisterConflict {
    /// No write that had begun explains the value.
    Unwritten { reader: u32 },
    /// Two operations replaced a value that was written once.
    Forked { first: u32, second: u32 },
    /// Two reads, or one, have a single append in two places.
    Moved { append: u32, first: u32, second: u32 },
    /// `later` began after `earlier` had completed, but has an older version.
    Backwards { earlier: u32, later: u32 },
    /// `reader` needs the value of `source`, or the initial one, which had been replaced. `other[0]` began after
    /// `source`, and `other[1]`, which belongs to the same write, completed before `reader`.
    Stale { source: Option<u32>, other: [u32; 2], reader: u32 },
    /// A compare-and-set failed, although the register still held the expected value.
    Unchanged { source: Option<u32>, cas: u32 },
    /// The history is linearizable until this operation completes.
    NoOrder { last: u32 },
}

impl RegisterConflict {
    fn operations(self) -> Vec<u32> {
        match self {
            Self::Unwritten { reader: last } | Self::NoOrder { last } => vec![last],
            Self::Forked { first, second } | Self::Backwards { earlier: first, later: second } => {
                vec![first, second]
            }
            Self::Moved { append, first, second } => vec![append, first, second],
            Self::Stale { source, other, reader } => {
                source.into_iter().chain(other).chain([reader]).collect()
            }
            Self::Unchanged { source, cas } => source.into_iter().chain([cas]).collect(),
        }
    }
}

impl RegisterHistory {
    fn budget(&self) -> u64 {
        BUDGET + BUDGET_PER_OPERATION * self.steps.len() as u64
    }

    /// Decides the history up to and including the entry `end`.
    fn decide(&self, end: u32, budget: &mut u64) -> Result<OrderVerdict, RegisterConflict> {
        let mut steps = self.steps[..self.steps.partition_point(|step| step.invoked < end)].to_vec();
        steps.retain_mut(|step| {
            if step.returned > end {
                step.returned = NEVER;
                step.deadline = NEVER;
            }
            step.returned != NEVER || !step.action.is_read_only()
        });
        let is_decided = versions::check(self, &mut steps)?;
        Ok(if is_decided { OrderVerdict::Linearizable } else { search::run(self, steps, budget) })
    }

    /// Returns the conflict of the shortest prefix that has one, because later ones are often its consequences. `guess`
    /// is the entry with which that prefix probably ends. `conflict` is that of the whole history, unless only the
    /// search refuted it. Also returns the operation that completes last in the prefix.
    fn first_conflict(&self, guess: u32, conflict: Option<RegisterConflict>) -> (RegisterConflict, u32) {
        let mut ends: Vec<(u32, u32)> = self
            .steps
            .iter()
            .filter(|step| step.returned != NEVER)
            .map(|step| (step.returned, step.number))
            .collect();
        ends.shared_sort();
        let mut high = ends.len() - 1;
        let guess = ends.partition_point(|(end, _)| *end < guess).min(high);
        // The search has found an order up to its guess. If it was not needed, it is not used here either.
        let mut low = if conflict.is_some() { 0 } else { guess };
        let mut budget = if conflict.is_some() { 0 } else { 2 * self.budget() };
        let mut conflict = conflict.unwrap_or(RegisterConflict::NoOrder { last: ends[high].1 });
        let mut guesses = [guess, guess.saturating_sub(1)].into_iter();
        while low < high {
            let middle = guesses.find(|guess| (low..high).contains(guess)).unwrap_or(low.midpoint(high));
            let (end, last) = ends[middle];
            conflict = match self.decide(end, &mut budget) {
                Err(conflict) => conflict,
                Ok(OrderVerdict::Stuck(_)) => RegisterConflict::NoOrder { last },
                Ok(OrderVerdict::Linearizable | OrderVerdict::OverBudget) => {
                    low = middle + 1;
                    continue;
                }
            };
            high = middle;
        }
        (conflict, ends[high].1)
    }
}

pub(super) fn check(
    object: &KeyHistory<'_>,
    model: ConsistencyModel,
    initial: &Datum,
    analysis: &mut Analysis,
) -> Result<(), MalformedHistory> {
    let register = lowering::lower(object, initial)?;
    let completed = register.steps.iter().filter(|step| step.returned != NEVER).map(|step| step.action);
    let observes =
        |action: &RegisterAction| !matches!(action, RegisterAction::Write(_) | RegisterAction::Append(_));
    if model == ConsistencyModel::Mutex {
        analysis.add("acquired", object.successes(&["acquire"]).len());
    } else {
        analysis.add("reads", completed.clone().filter(observes).count());
        analysis.add("writes", completed.filter(|action| !action.is_read_only()).count());
    }
    let subject = || match object.key {
        Datum::Null => "the history".to_owned(),
        key => format!("key {}", key.brief()),
    };
    let (conflict, last) = match register.decide(NEVER, &mut register.budget()) {
        Ok(OrderVerdict::Linearizable) => return Ok(()),
        Ok(OrderVerdict::OverBudget) => {
            analysis.undecided.get_or_insert_with(|| {
                format!("it is unknown whether {} is linearizable, because the search exceeded its budget: write each value only once, or use more keys", subject())
            });
            return Ok(());
        }
        Ok(OrderVerdict::Stuck(entry)) => register.first_conflict(entry, None),
        Err(conflict) => {
            let ends = conflict.operations().into_iter().map(|number| object.returned(number));
            register.first_conflict(ends.filter(|end| *end != NEVER).max().unwrap_or(NEVER), Some(conflict))
        }
    };
    if let RegisterConflict::Unwritten { reader } = conflict
        && let Some(value) = lowering::observed(object.get(reader))
    {
        analysis.note_unwritten(value);
    }
    let mut operations = conflict.operations();
    let (name, mut why) = explain(object, &register, conflict, &mut operations);
    if !operations.contains(&last) {
        operations.push(last);
        why += &format!("; this follows from {}", object.describe(last));
    }
    // Those in doubt come first, so that the last one is that whose completion made the history illegal.
    operations.shared_sort_by_key(|number| (object.returned(*number).wrapping_add(1), *number));
    operations.dedup();
    analysis.report(name, &operations, &|| format!("{} is not linearizable: {why}", subject()));
    Ok(())
}

/// Returns the name and the sentence of a conflict, and adjusts `operations` to those that the sentence names.
fn explain(
    object: &KeyHistory<'_>,
    register: &RegisterHistory,
    conflict: RegisterConflict,
    operations: &mut Vec<u32>,
) -> (&'static str, String) {
    let show = |number| object.describe(number);
    let state = |source: Option<u32>| {
        source.map_or("the initial state".into(), |source| format!("the state of {}", show(source)))
    };
    let is_acquire = |number| &*object.get(number).f == "acquire";
    match conflict {
        RegisterConflict::Forked { first, second }
        | RegisterConflict::Stale { other: [_, first], reader: second, .. }
            if is_acquire(first) && is_acquire(second) =>
        {
            (
                "two-holders",
                format!("{} and {} succeeded without a release between them", show(first), show(second)),
            )
        }
        RegisterConflict::Unwritten { reader } => {
            let failed = lowering::failed_writer(object, reader);
            operations.extend(failed);
            let why = match failed {
                Some(failed) => format!("{} observed the value of {}", show(reader), show(failed)),
                None => format!("{} observed a state that no operation had produced", show(reader)),
            };
            ("unexpected", why)
        }
        RegisterConflict::Forked { first, second } => (
            "lost-update",
            format!(
                "{} and {} observed different successors of a value that was written once",
                show(first),
                show(second)
            ),
        ),
        RegisterConflict::Moved { append, first, second } if first == second => {
            ("duplicated", format!("{} has the value of {} twice", show(first), show(append)))
        }
        RegisterConflict::Moved { append, first, second } => (
            "diverged",
            format!("{} and {} disagree about what precedes {}", show(first), show(second), show(append)),
        ),
        RegisterConflict::Backwards { earlier, later }
            if matches!(&*object.get(later).f, "read" | "get" | "list") =>
        {
            ("stale", format!("{} began after {}, but returned an older state", show(later), show(earlier)))
        }
        RegisterConflict::Backwards { earlier, later } => (
            "reordered",
            format!("{} began after {}, but the observed values put it first", show(later), show(earlier)),
        ),
        RegisterConflict::Stale { source: None, other: [_, other], reader } => {
            *operations = vec![other, reader];
            ("stale", format!("{} began after {}, but does not reflect it", show(reader), show(other)))
        }
        RegisterConflict::Stale { source: Some(source), other, reader } => {
            let is_between = |other: &u32| {
                object.returned(source) < object.invoked(*other)
                    && object.returned(*other) < object.invoked(reader)
            };
            let other = match other.into_iter().rfind(is_between) {
                Some(other) => {
                    *operations = vec![source, other, reader];
                    show(other)
                }
                None if other[0] == other[1] => show(other[0]),
                None => format!("the write behind both {} and {}", show(other[1]), show(other[0])),
            };
            (
                "stale",
                format!(
                    "{} continues from {}, although {other} came between them",
                    show(reader),
                    state(Some(source))
                ),
            )
        }
        RegisterConflict::Unchanged { source, cas } => (
            "wrong-mismatch",
            format!("{} reported another value, but the register still had {}", show(cas), state(source)),
        ),
        RegisterConflict::NoOrder { last } => {
            let before = register.steps.iter().rev().filter(|step| step.returned < object.returned(last));
            let mut nearest: Vec<u32> = before.take(4).map(|step| step.number).collect();
            nearest.reverse();
            operations.extend(&nearest);
            let nearest: Vec<String> = nearest.into_iter().map(show).collect();
            let context = if nearest.is_empty() { "" } else { ", which completed after " };
            (
                "no-order",
                format!("no order of the operations explains {}{context}{}", show(last), nearest.join(", ")),
            )
        }
    }
}

//! The two sequential objects of the workload for the general checker, and the conversion of a history's operations to
//! calls.

use super::general::{SequentialModel, TimedCall};
use crate::history::{Function, History, Key, Operation, OperationEnd, ReadValue};

/// A call of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListCall {
    /// An append, and the length that it returned, if a response arrived.
    Append {
        /// The element.
        value: u64,
        /// The length of the list including the element.
        length: Option<u64>,
    },
    /// A read that returned these elements.
    Read(Vec<u64>),
}

/// A list that only grows.
#[derive(Clone, Debug, Default)]
pub struct ListModel {
    /// A read that the search can use to cut off states that contradict it. It is empty for a search that has to be
    /// independent of the fast checker.
    pub ahead: Vec<u64>,
}

impl SequentialModel for ListModel {
    type State = Vec<u64>;
    type Call = ListCall;

    fn initial(&self) -> Vec<u64> {
        Vec::new()
    }

    fn step(&self, state: &Vec<u64>, call: &ListCall) -> Option<Vec<u64>> {
        match call {
            ListCall::Append { value, length } => {
                if length.is_some_and(|length| length != state.len() as u64 + 1)
                    || self.ahead.get(state.len()).is_some_and(|next| next != value)
                {
                    return None;
                }
                let mut after = Vec::with_capacity(state.len() + 1);
                after.extend_from_slice(state);
                after.push(*value);
                Some(after)
            }
            ListCall::Read(elements) => (elements == state).then(|| state.clone()),
        }
    }

    fn is_read(&self, call: &ListCall) -> bool {
        matches!(call, ListCall::Read(_))
    }
}

/// A call of a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterCall {
    /// A read that returned this value.
    Read(Option<u64>),
    /// A write.
    Write(u64),
    /// A compare-and-set, and whether it swapped, if that is known.
    Cas {
        /// The expected value.
        old: u64,
        /// The new value.
        new: u64,
        /// Whether the value was swapped.
        swapped: Option<bool>,
    },
    /// A deletion, and whether the register held a value, if that is known.
    Delete {
        /// Whether the register held a value.
        existed: Option<bool>,
    },
}

/// A register that is initially empty.
#[derive(Clone, Copy, Debug, Default)]
pub struct RegisterModel;

impl SequentialModel for RegisterModel {
    type State = Option<u64>;
    type Call = RegisterCall;

    fn initial(&self) -> Option<u64> {
        None
    }

    fn step(&self, state: &Option<u64>, call: &RegisterCall) -> Option<Option<u64>> {
        match *call {
            RegisterCall::Read(value) => (value == *state).then_some(*state),
            RegisterCall::Write(value) => Some(Some(value)),
            RegisterCall::Cas { old, new, swapped } => {
                let swaps = *state == Some(old);
                let right = swapped.is_none_or(|swapped| swapped == swaps);
                right.then_some(if swaps { Some(new) } else { *state })
            }
            RegisterCall::Delete { existed } => {
                existed.is_none_or(|existed| existed == state.is_some()).then_some(None)
            }
        }
    }

    fn is_read(&self, call: &RegisterCall) -> bool {
        matches!(call, RegisterCall::Read(_))
    }
}

fn known(operation: &Operation) -> Option<&OperationEnd> {
    operation.ended.as_ref().map(|(_, end)| end).filter(|end| **end != OperationEnd::Info)
}

fn timed<C>(
    history: &History,
    key: Key,
    call: impl Fn(&Operation, Option<&OperationEnd>) -> Option<C>,
) -> Vec<TimedCall<C>> {
    let of_key = history.operations().iter().filter(|operation| operation.key == key);
    let happened = of_key.filter(|operation| known(operation) != Some(&OperationEnd::Fail));
    happened
        .filter_map(|operation| {
            let call = call(operation, known(operation))?;
            Some(TimedCall { invoked: operation.invoked, returned: operation.returned(), call })
        })
        .collect()
}

/// Returns the calls of a list. Reads without a response carry no information and are left out, as are operations that
/// certainly failed.
pub fn list_calls(history: &History, key: Key) -> Vec<TimedCall<ListCall>> {
    timed(history, key, |operation, end| match (operation.function, end) {
        (Function::Append { value }, Some(OperationEnd::Appended { length })) => {
            Some(ListCall::Append { value, length: Some(*length) })
        }
        (Function::Append { value }, _) => Some(ListCall::Append { value, length: None }),
        (_, Some(OperationEnd::Read(ReadValue::List(elements)))) => Some(ListCall::Read(elements.clone())),
        _ => None,
    })
}

/// Returns the calls of a register, under the same rules.
pub fn register_calls(history: &History, key: Key) -> Vec<TimedCall<RegisterCall>> {
    timed(history, key, |operation, end| match (operation.function, end) {
        (Function::Read, Some(OperationEnd::Read(ReadValue::Register(value)))) => {
            Some(RegisterCall::Read(*value))
        }
        (Function::Write { value }, _) => Some(RegisterCall::Write(value)),
        (Function::Cas { old, new }, end) => {
            Some(RegisterCall::Cas { old, new, swapped: end.map(|end| *end == OperationEnd::Swapped) })
        }
        (Function::Delete, end) => Some(RegisterCall::Delete {
            existed: match end {
                Some(OperationEnd::Deleted { existed }) => Some(*existed),
                _ => None,
            },
        }),
        _ => None,
    })
}

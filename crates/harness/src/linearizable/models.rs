//! A list and a register as sequential objects for the general checker.

use super::general::SequentialModel;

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

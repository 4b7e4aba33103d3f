//! Converts the operations of one key to the calls of its sequential model.

use crate::history::{Function, History, Key, Operation, OperationEnd, ReadValue};
use seedfast_harness::linearizable::general::TimedCall;
use seedfast_harness::linearizable::models::{ListCall, RegisterCall};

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
pub(super) fn list_calls(history: &History, key: Key) -> Vec<TimedCall<ListCall>> {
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
pub(super) fn register_calls(history: &History, key: Key) -> Vec<TimedCall<RegisterCall>> {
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

//! Turns the operations of a key into steps over numbered values.

use super::RegisterAction::{Append, Clear, Differs, Read, Swap, Write};
use super::search::OrderVerdict;
use super::sequences::SequenceNumbers;
use super::{EMPTY, NEVER, RegisterAction, RegisterHistory, RegisterStep, UNOBSERVED};
use crate::checkers::object::{DatumNumbers, KeyHistory};
use crate::checkers::{ClientOperation, Datum, MalformedHistory, OTHER_VALUE};
use crate::linearizable::general::{Finding, TimedCall};
use crate::linearizable::models::RegisterCall;
use seedfast_sim::BTreeMap;

/// The lowest number of an ordinary value. A mutex has it while it is held.
pub(super) const FIRST_VALUE: u32 = UNOBSERVED + 1;

fn compare_and_set(old: u32, new: u32, is_mismatch: bool) -> RegisterAction {
    if is_mismatch {
        Differs(old)
    } else if old == new {
        Read(old)
    } else {
        Swap(old, new)
    }
}

fn delete(existed: Option<bool>) -> RegisterAction {
    existed.map_or(Write(EMPTY), |existed| if existed { Clear } else { Read(EMPTY) })
}

fn is_empty(value: &Datum) -> bool {
    value.as_text() == Some("") || value.as_list().is_some_and(<[Datum]>::is_empty)
}

fn written(operation: &ClientOperation) -> Option<&Datum> {
    match &*operation.f {
        "write" | "put" | "append" => Some(&operation.argument),
        "cas" => operation.argument.as_list()?.get(1),
        _ => None,
    }
}

pub(super) fn observed(operation: &ClientOperation) -> Option<&Datum> {
    match &*operation.f {
        "read" | "get" | "list" if operation.is_ok() => Some(&operation.result),
        "cas" => operation.argument.as_list()?.first(),
        _ => None,
    }
}

pub(super) fn lower<'a>(
    object: &KeyHistory<'a>,
    initial: &Datum,
) -> Result<RegisterHistory, MalformedHistory> {
    let history = object.history;
    // The initial value takes the number of the empty register, which these two need for themselves.
    if !initial.is_null()
        && let Some(&number) = object.calls(&["append", "delete"]).first()
    {
        return Err(
            history.malformed(number, "its key must start empty: record the initial value as a write")
        );
    }
    let any =
        |test: &dyn Fn(&ClientOperation) -> bool| object.operations().any(|(_, operation)| test(operation));
    let is_sequence = history.functions.contains("append") && any(&|operation| &*operation.f == "append");
    let is_list = is_sequence && any(&|operation| matches!(observed(operation), Some(Datum::List(_))));
    // Many stores return an empty string or list for a key that does not exist.
    let is_empty_absent = initial.is_null() && !any(&|operation| written(operation).is_some_and(is_empty));
    let mut sequences = is_sequence.then(|| SequenceNumbers::new(is_list));
    let mut plain = DatumNumbers::default();
    let mut steps = Vec::new();
    for (number, operation) in object.operations() {
        let mut value = |value: &'a Datum| match &mut sequences {
            _ if value == initial || (is_empty_absent && is_empty(value)) => Ok(EMPTY),
            Some(sequences) => sequences.value(value).ok_or_else(|| {
                history.malformed(number, "the value must be a list, as in the other reads of this key")
            }),
            None => Ok(FIRST_VALUE + plain.number(value)),
        };
        let reply = match operation.result {
            Datum::Bool(reply) if operation.is_ok() => Some(reply),
            _ => None,
        };
        let action = match &*operation.f {
            "cas" => {
                let Some([old, new]) = operation.argument.as_list() else {
                    return Err(history.malformed(number, "the value must be a pair [old, new]"));
                };
                if operation.is_failed() && operation.error.as_deref() != Some(OTHER_VALUE) {
                    continue;
                }
                compare_and_set(value(old)?, value(new)?, operation.is_failed() || reply == Some(false))
            }
            _ if operation.is_failed() => continue,
            "write" | "put" => Write(value(&operation.argument)?),
            "append" => {
                Append(sequences.as_mut().expect("the key has an append").suffix(&operation.argument))
            }
            "delete" => delete(reply),
            "acquire" | "release" if reply == Some(false) => continue,
            "acquire" => Swap(EMPTY, FIRST_VALUE),
            "release" => Swap(FIRST_VALUE, EMPTY),
            _ if operation.is_ok() => Read(value(&operation.result)?),
            _ => continue,
        };
        // A sequence that exists but is empty has the number of one that is absent.
        let action = match action {
            Clear if is_sequence && !is_empty_absent => Write(EMPTY),
            Differs(EMPTY) if is_sequence && !is_empty_absent => continue,
            Append(SequenceNumbers::NO_SUFFIX) => continue,
            action => action,
        };
        let returned = operation.returned();
        steps.push(RegisterStep {
            number,
            action,
            invoked: operation.invoked.index,
            returned,
            deadline: returned,
        });
    }
    Ok(match sequences {
        Some(sequences) => sequences.into_history(steps),
        None => RegisterHistory {
            steps,
            values: FIRST_VALUE as usize + plain.values.len().max(1),
            appends: BTreeMap::new(),
        },
    })
}

/// Returns an operation that failed, and would explain what `reader` observed.
pub(super) fn failed_writer(object: &KeyHistory<'_>, reader: u32) -> Option<u32> {
    let value = observed(object.get(reader))?;
    let explains =
        |written: &Datum| written == value || value.as_list().is_some_and(|list| list.contains(written));
    let mut earlier =
        object.operations().take_while(|(number, _)| object.invoked(*number) < object.returned(reader));
    earlier
        .find(|(_, operation)| operation.is_failed() && written(operation).is_some_and(explains))
        .map(|(number, _)| number)
}

/// Decides whether the calls of a register, in order of invocation, are linearizable.
pub fn check_register(calls: &[TimedCall<RegisterCall>]) -> Finding {
    let mut numbers = BTreeMap::new();
    let mut value = |value: u64| {
        let unused = FIRST_VALUE + numbers.len() as u32;
        *numbers.entry(value).or_insert(unused)
    };
    let steps = calls.iter().zip(0..).map(|(timed, number)| {
        let action = match timed.call {
            RegisterCall::Read(read) => Read(read.map_or(EMPTY, &mut value)),
            RegisterCall::Write(new) => Write(value(new)),
            RegisterCall::Cas { old, new, swapped } => {
                compare_and_set(value(old), value(new), swapped == Some(false))
            }
            RegisterCall::Delete { existed } => delete(existed),
        };
        let returned = timed.returned.unwrap_or(NEVER);
        RegisterStep { number, action, invoked: timed.invoked, returned, deadline: returned }
    });
    let register = RegisterHistory {
        steps: steps.collect(),
        values: FIRST_VALUE as usize + numbers.len(),
        appends: BTreeMap::new(),
    };
    match register.decide(NEVER, &mut register.budget()) {
        Ok(OrderVerdict::Linearizable) => Finding::Linearizable,
        Ok(OrderVerdict::OverBudget) => Finding::Undecided,
        Ok(OrderVerdict::Stuck(_)) | Err(_) => Finding::NotLinearizable,
    }
}

//! Decodes the steps of transactions, and sorts them by key.

use super::registers::Precedence;
use crate::checkers::datum::keyword;
use crate::checkers::{ClientHistory, ClientOperation, Datum, MalformedHistory};
use seedfast_sim::BTreeMap;
use std::fmt;

/// The version of a key that was never written.
pub(super) const INITIAL: u32 = 0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StepFunction {
    Read,
    Write,
    Append,
}

/// One step of a transaction, which Elle calls a micro-operation.
pub(super) struct TransactionStep<'a> {
    pub(super) f: StepFunction,
    pub(super) key: &'a Datum,
    pub(super) value: &'a Datum,
}

/// A write of any transaction, or a read of one that succeeded.
#[derive(Clone, Copy)]
pub(super) struct KeyAccess<'a> {
    pub(super) transaction: u32,
    /// Its place among the steps of its transaction.
    pub(super) step: u32,
    pub(super) is_write: bool,
    pub(super) value: &'a Datum,
    /// The version that it wrote or read. It is `None` for a read from which no dependency follows.
    pub(super) version: Option<u32>,
}

/// A value of a register, or the list that ends with an element.
pub(super) struct KeyVersion<'a> {
    pub(super) value: &'a Datum,
    pub(super) writer: Option<u32>,
    /// Whether the writer made no earlier write to the key. Otherwise that is the version with the number before.
    pub(super) is_first: bool,
    /// Whether the writer made no later write to the key.
    pub(super) is_final: bool,
    /// The length of the list up to this element, or `u32::MAX` if the longest read lacks it.
    pub(super) length: u32,
}

/// Everything that happened to one key.
pub(super) struct KeyAccesses<'a> {
    pub(super) number: u32,
    name: &'a Datum,
    pub(super) is_list: bool,
    /// The accesses by transaction, and within each in its order.
    pub(super) accesses: Vec<KeyAccess<'a>>,
    /// The initial version, those of the writes in the order of `accesses`, and then those that were only read.
    pub(super) versions: Vec<KeyVersion<'a>>,
    by_value: BTreeMap<&'a Datum, u32>,
    /// What is known about the order of a register's versions.
    pub(super) precedences: Vec<Precedence>,
}

impl<'a> KeyAccess<'a> {
    /// Returns the elements that a read of a list returned.
    pub(super) fn elements(&self) -> &'a [Datum] {
        self.value.as_list().unwrap_or_default()
    }
}

impl<'a> KeyAccesses<'a> {
    fn new(number: u32, name: &'a Datum) -> Self {
        let initial =
            KeyVersion { value: &Datum::Null, writer: None, is_first: true, is_final: true, length: 0 };
        KeyAccesses {
            number,
            name,
            is_list: false,
            accesses: Vec::new(),
            versions: vec![initial],
            by_value: BTreeMap::new(),
            precedences: Vec::new(),
        }
    }

    pub(super) fn version(&self, number: u32) -> &KeyVersion<'a> {
        &self.versions[number as usize]
    }

    /// Returns the version that has a value. If no transaction wrote it, the version has no writer.
    pub(super) fn version_of(&mut self, value: &'a Datum) -> u32 {
        *self.by_value.entry(value).or_insert_with(|| {
            self.versions.push(KeyVersion {
                value,
                writer: None,
                is_first: true,
                is_final: true,
                length: u32::MAX,
            });
            self.versions.len() as u32 - 1
        })
    }

    /// Returns a value of a read that no transaction has written to the key, if there is one.
    pub(super) fn unwritten_in(&self, read: &KeyAccess<'a>) -> Option<&'a Datum> {
        let values = if self.is_list { read.elements() } else { std::slice::from_ref(read.value) };
        values.iter().find(|value| !value.is_null() && !self.by_value.contains_key(value))
    }

    pub(super) fn by_transaction(&self) -> impl Iterator<Item = &[KeyAccess<'a>]> {
        self.accesses.chunk_by(|one, next| one.transaction == next.transaction)
    }

    /// Returns the transaction and the version of each read from which dependencies follow.
    pub(super) fn reads(&self) -> impl Iterator<Item = (u32, u32)> {
        self.accesses
            .iter()
            .filter(|access| !access.is_write)
            .filter_map(|read| Some((read.transaction, read.version?)))
    }

    fn add_write(
        &mut self,
        history: &ClientHistory,
        writer: u32,
        step: &TransactionStep<'a>,
    ) -> Result<u32, String> {
        let number = self.versions.len() as u32;
        let is_append = step.f == StepFunction::Append;
        if number > 1 && is_append != self.is_list {
            return Err(format!("{self} is both written and appended to: use it as a register or as a list"));
        }
        if step.value.is_null() {
            return Err(format!("null is the initial state of {self}: write another value"));
        }
        self.is_list = is_append;
        // A client may retry a failed transaction with the same values.
        let may_commit = |transaction: &u32| !history.operations()[*transaction as usize].is_failed();
        match self.by_value.get(step.value).and_then(|other| self.version(*other).writer).filter(may_commit) {
            None => _ = self.by_value.insert(step.value, number),
            Some(other) if may_commit(&writer) => {
                return Err(format!(
                    "{} was written to {self} before ({}): write each value only once{}",
                    step.value.brief(),
                    history.locate(other),
                    if is_append { "" } else { ", or choose the model multi-register" }
                ));
            }
            Some(_) => {}
        }
        let previous = &mut self.versions[number as usize - 1];
        let is_first = previous.writer != Some(writer);
        previous.is_final = is_first;
        self.versions.push(KeyVersion {
            value: step.value,
            writer: Some(writer),
            is_first,
            is_final: true,
            length: u32::MAX,
        });
        Ok(number)
    }
}

impl fmt::Display for KeyAccesses<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key {}", self.name.brief())
    }
}

fn function(name: &str) -> Option<StepFunction> {
    match name {
        "r" | "read" | "list" => Some(StepFunction::Read),
        "w" | "write" => Some(StepFunction::Write),
        "append" => Some(StepFunction::Append),
        _ => None,
    }
}

/// Decodes `[STEP, ..]`, or `[OBJECT, [STEP, ..]]` of `jepsen.independent`.
fn decode<'a>(object: &'a Datum, value: &'a Datum) -> Option<(&'a Datum, Vec<TransactionStep<'a>>)> {
    let (object, steps) = match value.as_list()? {
        [object, Datum::List(steps)] if object.as_list().is_none() => (object, &**steps),
        steps => (object, steps),
    };
    let steps = steps.iter().map(|step| match step.as_list()? {
        [f, key] => Some(TransactionStep { f: function(keyword(f)?)?, key, value: &Datum::Null }),
        [f, key, value] => Some(TransactionStep { f: function(keyword(f)?)?, key, value }),
        _ => None,
    });
    Some((object, steps.collect::<Option<_>>()?))
}

/// Returns the object within which the keys of an operation are named, and its steps. A plain read, write or append is
/// a transaction of one step.
pub(super) fn steps(operation: &ClientOperation) -> Result<(&Datum, Vec<TransactionStep<'_>>), &'static str> {
    const SHAPE: &str = r#"a transaction is a list of steps such as ["r",KEY,VALUE], ["w",KEY,VALUE] and ["append",KEY,VALUE]: correct the value, or choose another model"#;
    let ClientOperation { key, argument, result, .. } = operation;
    let invoked = match (decode(key, argument), function(&operation.f)) {
        (Some(invoked), _) => invoked,
        (None, Some(f)) => {
            let value = if f == StepFunction::Read { result } else { argument };
            return Ok((&Datum::Null, vec![TransactionStep { f, key, value }]));
        }
        (None, None) if argument.is_null() && !result.is_null() => return decode(key, result).ok_or(SHAPE),
        (None, None) => return Err(SHAPE),
    };
    if !operation.is_ok() || (result.is_null() && invoked.1.iter().all(|step| step.f != StepFunction::Read)) {
        return Ok(invoked);
    }
    let completed = decode(key, result).filter(|(_, steps)| steps.len() >= invoked.1.len());
    completed.ok_or(
        "the result of a transaction must repeat all its steps, with the values of the reads filled in",
    )
}

/// Returns the keys in the order of their first use. A read of `initial` becomes one of null.
pub(super) fn index<'a>(
    history: &'a ClientHistory,
    initial: &Datum,
) -> Result<Vec<KeyAccesses<'a>>, MalformedHistory> {
    let mut numbers = BTreeMap::new();
    let mut keys = Vec::new();
    for (transaction, operation) in (0..).zip(history.operations()) {
        let malformed = |why: &str| history.malformed(transaction, why);
        let (object, steps) = steps(operation).map_err(malformed)?;
        for (place, step) in
            (0..).zip(&steps).filter(|(_, step)| step.f != StepFunction::Read || operation.is_ok())
        {
            // The copies keep a search from touching operations all over the history.
            let number = *numbers.entry((step.key.clone(), object.clone())).or_insert_with(|| {
                keys.push(KeyAccesses::new(keys.len() as u32, step.key));
                keys.len() - 1
            });
            let key = &mut keys[number];
            let is_write = step.f != StepFunction::Read;
            let is_initial = !initial.is_null() && step.f != StepFunction::Append && step.value == initial;
            if is_initial && is_write {
                return Err(malformed(&format!(
                    "{initial} is the initial state of {key}: write another value"
                )));
            }
            let value = if is_initial { &Datum::Null } else { step.value };
            let version = is_write.then(|| key.add_write(history, transaction, step));
            let version = version.transpose().map_err(|why| malformed(&why))?;
            key.accesses.push(KeyAccess { transaction, step: place, is_write, value, version });
        }
    }
    for key in &mut keys {
        let has_initial_state = !initial.is_null() && initial.as_list() != Some(&[]);
        if let Some(access) = key.accesses.first().filter(|_| key.is_list && has_initial_state) {
            let why = format!("{key} is a list, and lists start empty: leave out the initial value");
            return Err(history.malformed(access.transaction, &why));
        }
        let scalar = key
            .accesses
            .iter()
            .find(|read| !read.is_write && !matches!(read.value, Datum::Null | Datum::List(_)));
        if let Some(read) = scalar.filter(|_| key.is_list) {
            return Err(history.malformed(
                read.transaction,
                &format!("{key} is a list: record a read of it as a list or null"),
            ));
        }
        key.is_list |= key.versions.len() == 1 && scalar.is_none();
    }
    Ok(keys)
}

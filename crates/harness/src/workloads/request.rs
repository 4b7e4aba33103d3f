//! An operation as an adapter receives it, and the shape that its result must have.

use super::WorkloadKind;
use crate::checkers::Datum;
use std::fmt;

/// An operation to invoke. It is displayed as the fields of a JSON object, without the braces.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkloadRequest {
    /// The name of the function.
    pub f: &'static str,
    /// The register, if it applies to one.
    pub key: Option<u64>,
    /// The argument.
    pub value: Datum,
}

impl fmt::Display for WorkloadRequest {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, r#""f":"{}","#, self.f)?;
        if let Some(key) = self.key {
            write!(to, r#""key":{key},"#)?;
        }
        write!(to, r#""value":{}"#, self.value)
    }
}

fn number_or_null(value: &Datum) -> Option<Datum> {
    matches!(value, Datum::Int(_) | Datum::Null).then(|| value.clone())
}

fn is_number(value: &Datum) -> bool {
    value.as_int().is_some()
}

/// Accepts a list of such elements, and null as the empty one: Go encodes that so, and SQL aggregates no rows to it.
fn list_of(value: &Datum, fits: impl Fn(&Datum) -> bool) -> Option<Datum> {
    let elements = if value.is_null() { &[] } else { value.as_list()? };
    elements.iter().all(fits).then(|| Datum::List(elements.into()))
}

fn balances(value: &Datum) -> Option<Datum> {
    // An account that is missing is for the checker to report.
    let is_balance = |balance: &Datum| number_or_null(balance).is_some();
    match value {
        Datum::Map(entries) => entries.iter().all(|(_, balance)| is_balance(balance)).then(|| value.clone()),
        _ => list_of(value, is_balance),
    }
}

/// Returns the function, the key and the value of each step of a transaction.
pub(super) fn steps(transaction: &Datum) -> impl Iterator<Item = &[Datum; 3]> {
    transaction.as_list().into_iter().flatten().filter_map(|step| step.as_list()?.first_chunk())
}

pub(super) fn last_offset(records: &[Datum]) -> Option<&Datum> {
    records.last()?.as_list()?.first()
}

impl WorkloadRequest {
    pub(crate) fn new(f: &'static str, value: Datum) -> Self {
        WorkloadRequest { f, key: None, value }
    }

    pub(super) fn transfer(from: u64, to: u64, amount: u64) -> Self {
        let fields = [("from", from), ("to", to), ("amount", amount)];
        let fields = fields.map(|(name, number)| (name.into(), number.into()));
        WorkloadRequest::new("transfer", Datum::map(fields.into()))
    }

    /// Whether a read-only replica would refuse it.
    pub fn is_write(&self) -> bool {
        match self.f {
            "txn" => steps(&self.value).any(|[f, ..]| f.as_text() != Some("r")),
            f => !matches!(f, "read" | "poll"),
        }
    }

    /// Returns the value that a history records for its success, from the value that the adapter printed, if any.
    ///
    /// # Errors
    /// A description of the value that it needs instead.
    pub fn result(&self, kind: WorkloadKind, value: Option<&Datum>) -> Result<Datum, &'static str> {
        match (self.f, kind) {
            ("txn", WorkloadKind::ListAppend) => value
                .and_then(|steps| self.transaction(steps, |read| list_of(read, is_number)))
                .ok_or(r#"the same steps, with an array of numbers in each read, as in ["r",3,[1,2]]"#),
            ("txn", _) => value
                .and_then(|steps| self.transaction(steps, number_or_null))
                .ok_or(r#"the same steps, with a number or null in each read, as in ["r",3,7]"#),
            ("read", WorkloadKind::Set) => {
                value.and_then(|value| list_of(value, is_number)).ok_or("an array of numbers, such as [1,2]")
            }
            ("read", WorkloadKind::Bank) => {
                value.and_then(balances).ok_or("the list of all balances, such as [100,80,120,100,100]")
            }
            ("read" | "dequeue", _) => value
                .and_then(number_or_null)
                .ok_or("a whole number without quotes, or null if there is none"),
            ("acquire", _) => value
                .filter(|token| is_number(token))
                .cloned()
                .ok_or(r#"the token, a whole number; if the lock is taken, the type is "fail""#),
            ("generate", _) => value.filter(|id| !id.is_null()).cloned().ok_or("the identifier"),
            ("poll", _) => value
                .and_then(|value| list_of(value, |record| self.is_further_record(record)))
                .ok_or("an array of [OFFSET,NUMBER], without the offset that it was given"),
            // Taking this for a success would blame the database for an update that it has rejected.
            _ if value == Some(&Datum::Bool(false)) => {
                Err(r#"left out; if the operation had no effect, the type is "fail""#)
            }
            _ => Ok(self.value.clone()),
        }
    }

    fn is_further_record(&self, record: &Datum) -> bool {
        matches!(record.as_list(), Some([offset, Datum::Int(_)]) if !offset.is_null() && *offset != self.value)
    }

    fn transaction(&self, steps: &Datum, read: fn(&Datum) -> Option<Datum>) -> Option<Datum> {
        let asked = self.value.as_list()?;
        let steps = steps.as_list().filter(|steps| steps.len() == asked.len())?;
        let checked = asked.iter().zip(steps).map(|(asked, step)| match step.as_list()? {
            [f, key, value] if f.as_text() == Some("r") && asked.as_list()?[..2] == step.as_list()?[..2] => {
                Some(Datum::list([f.clone(), key.clone(), read(value)?]))
            }
            _ => (step == asked).then(|| step.clone()),
        });
        checked.collect::<Option<_>>().map(Datum::List)
    }
}

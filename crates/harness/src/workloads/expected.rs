//! The values that the final reads of a set, a stream or transactions have to return.
//!
//! The checkers cannot demand that. Their models permit stale reads, and a history does not show which reads are final.

use super::request::steps;
use super::{WorkloadKind, WorkloadRequest};
use crate::checkers::Datum;
use seedfast_sim::{BTreeMap, BTreeSet};

/// Why a value is expected, from the weakest reason to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ValueProof {
    /// A read has returned it.
    Read,
    /// Its write was acknowledged.
    Acknowledged,
    /// Its write was acknowledged after the faults had ended.
    FinalWrite,
}

/// A value that a read lacks.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MissingValue {
    pub(super) proof: ValueProof,
    /// Null unless the read is a transaction.
    pub(super) key: Datum,
    pub(super) value: Datum,
}

pub(super) struct ExpectedValues {
    kind: WorkloadKind,
    by_key: BTreeMap<Datum, BTreeMap<Datum, ValueProof>>,
}

/// Returns the values in the result of a read or a poll.
fn elements(result: &Datum) -> impl Iterator<Item = &Datum> {
    let elements = result.as_list().into_iter().flatten();
    elements.map(|element| element.as_list().and_then(<[Datum]>::last).unwrap_or(element))
}

impl ExpectedValues {
    pub(super) fn new(kind: WorkloadKind) -> Self {
        ExpectedValues { kind, by_key: BTreeMap::new() }
    }

    /// Takes an operation that has succeeded. `proof` is that of the values which it writes.
    pub(super) fn add(&mut self, request: &WorkloadRequest, result: &Datum, proof: ValueProof) {
        let mut insert = |key: &Datum, value: &Datum, proof: ValueProof| {
            let known = self.by_key.entry(key.clone()).or_default().entry(value.clone()).or_insert(proof);
            *known = proof.max(*known);
        };
        match (self.kind, request.f) {
            (WorkloadKind::Set | WorkloadKind::Stream, "add" | "send") => {
                insert(&Datum::Null, &request.value, proof)
            }
            (WorkloadKind::Set | WorkloadKind::Stream, _) => {
                elements(result).for_each(|value| insert(&Datum::Null, value, ValueProof::Read))
            }
            (_, "txn") => {
                let writes = steps(result).filter(|[f, ..]| f.as_text() != Some("r"));
                writes.for_each(|[_, key, value]| insert(key, value, proof));
            }
            _ => {}
        }
    }

    /// Returns what the result of a final read lacks, with the strongest proof last.
    pub(super) fn missing_in(&self, result: &Datum) -> BTreeSet<MissingValue> {
        let reads = match self.kind {
            WorkloadKind::ListAppend | WorkloadKind::RwRegister => {
                Vec::from_iter(steps(result).map(|[_, key, read]| (key, read)))
            }
            _ => vec![(&Datum::Null, result)],
        };
        let mut missing = BTreeSet::new();
        // Any value of a register may have replaced the others.
        for (key, read) in reads.into_iter().filter(|(_, read)| read.as_int().is_none()) {
            let present = BTreeSet::from_iter(elements(read));
            let absent =
                self.by_key.get(key).into_iter().flatten().filter(|(value, _)| !present.contains(value));
            missing.extend(absent.map(|(value, proof)| MissingValue {
                proof: *proof,
                key: key.clone(),
                value: value.clone(),
            }));
        }
        missing
    }
}

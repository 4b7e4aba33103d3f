//! What a checker found, and what it examined.

use super::{ConsistencyModel, Datum};
use seedfast_sim::{CycleLink, Violation};
use std::collections::BTreeMap;

/// Maximum number of anomalies of one name that are explained. All of them are counted.
const EXPLAINED: u64 = 3;

/// Operations that the model forbids.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Anomaly {
    /// The name, such as `lost` or `G-single`.
    pub name: &'static str,
    /// The explanation, which names the operations with their lines or nodes.
    pub what: String,
    /// The numbers of the operations that conflict.
    pub operations: Vec<u32>,
    /// The cycle that they form, for the picture.
    pub(crate) cycle: Vec<CycleLink>,
}

/// The result of [`check`](super::check).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Analysis {
    /// The model that the history was checked against.
    pub model: ConsistencyModel,
    /// The first few anomalies of each name.
    pub anomalies: Vec<Anomaly>,
    /// Counts that add up over runs: `ok`, `fail` and `info` for the operations, what the checker examined, and the
    /// anomalies by name, including those that the model permits. No count is zero.
    pub counts: BTreeMap<&'static str, u64>,
    /// Why a part of the history could not be decided, which is never a pass.
    pub undecided: Option<String>,
    /// Why the pass means nothing, such as a set that was never read, and the remedy.
    pub unchecked: Option<String>,
    /// The first value that was read from a register although no operation had written it. It may be the initial value.
    pub unwritten_value: Option<Datum>,
}

impl Analysis {
    pub(crate) fn new(model: ConsistencyModel) -> Analysis {
        Analysis {
            model,
            anomalies: Vec::new(),
            counts: BTreeMap::new(),
            undecided: None,
            unchecked: None,
            unwritten_value: None,
        }
    }

    /// Returns one of the counts.
    pub fn count(&self, name: &str) -> u64 {
        self.counts.get(name).copied().unwrap_or(0)
    }

    pub(crate) fn add(&mut self, name: &'static str, count: usize) {
        if count > 0 {
            *self.counts.entry(name).or_default() += count as u64;
        }
    }

    pub(crate) fn note_unwritten(&mut self, value: &Datum) {
        self.unwritten_value.get_or_insert_with(|| value.clone());
    }

    /// Whether the next anomaly of a name is among those that are explained.
    pub(crate) fn explains_next(&self, name: &str) -> bool {
        self.count(name) < EXPLAINED
    }

    /// Counts an anomaly that the model forbids, and explains it if it is among the first of its name.
    pub(crate) fn report(&mut self, name: &'static str, operations: &[u32], what: &dyn Fn() -> String) {
        self.report_cycle(name, operations, &|| (what(), Vec::new()));
    }

    /// Does the same for an anomaly whose explanation has a cycle of transactions.
    pub(crate) fn report_cycle(
        &mut self,
        name: &'static str,
        operations: &[u32],
        explain: &dyn Fn() -> (String, Vec<CycleLink>),
    ) {
        let is_explained = self.explains_next(name);
        self.add(name, 1);
        if is_explained {
            let (what, cycle) = explain();
            self.anomalies.push(Anomaly { name, what, cycle, operations: operations.to_vec() });
        }
    }

    /// Returns the first anomaly under the name of the model, or else `undecided`, or `None` if the history is valid.
    pub fn violation(&self) -> Option<Violation> {
        let Some(first) = self.anomalies.first() else {
            return self.undecided.clone().map(|what| Violation { invariant: "undecided".into(), what });
        };
        Some(Violation { invariant: self.model.name().into(), what: self.describe(first) })
    }

    /// Returns the explanation of an anomaly, with the counts of all.
    pub(crate) fn describe(&self, anomaly: &Anomaly) -> String {
        let mut what = format!("{}: {}", anomaly.name, anomaly.what);
        if self.anomalies.len() > 1 || self.count(anomaly.name) > 1 {
            let found = self
                .counts
                .iter()
                .filter(|(name, _)| self.anomalies.iter().any(|anomaly| anomaly.name == **name));
            let found: Vec<String> = found.map(|(name, count)| format!("{count} {name}")).collect();
            // The further lines are a chain of operations.
            let end = what.find(":\n").unwrap_or(what.len());
            what.insert_str(end, &format!("; in all: {}", found.join(", ")));
        }
        what
    }
}

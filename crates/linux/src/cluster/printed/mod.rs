//! The history that programs print, and its judges (`docs/simulating/judges.md`).
//!
//! A line passes through `envelope`, which removes what a logger has added, `words` or the reader of JSON, and
//! `assemble`, which pairs the entries for a [checker](seedfast_harness::checkers).
//!
//! The `ID` of an operation is any word that no other pending operation of the node has. The key may be left out if
//! there is only one object. A value is a number, a word, a quoted string, or `-` for none; `None`, `b'7'` and `{7, 8}`
//! are understood too. After `[history]`, you can also print JSON in Jepsen's format, where `process` takes the place
//! of `ID`.
//!
//! `watch - x` continues after the last offset of the previous `watch` with the same `ID`.
//!
//! Prefixes, the JSON or logfmt around the message, and trailing `name=value` fields are removed. If a logger appends
//! anything else, such as `(main.py:7)`, the entries have to be printed as JSON.
//!
//! A malformed line that begins with `[history] ` is a violation. Behind a logger, it causes only the warning
//! `unread-line`. The unread line may have been a write that would explain an anomaly, so anomalies then become
//! warnings too, unless a judge names a `model`.

mod assemble;
mod envelope;
#[cfg(test)]
mod tests;
mod verdict;
mod words;

use crate::record::MARKER;
use assemble::AssembledHistory;
use envelope::Marking;
use seedfast_boundary::{Instant, NodeId};
use seedfast_harness::ModelJudge;
use seedfast_harness::checkers::{ConsistencyModel, EntrySource};
use seedfast_sim::FailureRecord;
use seedfast_sim::evidence::Evidence;
use std::ops::Range;

/// A line that may be an entry.
struct HistoryLine {
    at: u64,
    node: u8,
    marking: Marking,
    text: Box<str>,
    /// What follows the marker, unless the line is plain.
    unwrapped: Option<Box<str>>,
}

impl HistoryLine {
    fn entry(&self) -> &str {
        self.unwrapped.as_deref().unwrap_or_else(|| self.text[MARKER.len()..].trim())
    }

    fn verb(&self) -> &str {
        words::split_word(words::split_word(self.entry()).1).0
    }
}

/// The entries that the programs of one run have printed.
pub(crate) struct PrintedHistory {
    /// The host name and the program of each node.
    nodes: Vec<(String, &'static str)>,
    judges: Vec<ModelJudge>,
    /// Whether a program of the user judges the history, which may then be of a kind that no checker knows.
    has_own_judge: bool,
    lines: Vec<HistoryLine>,
    evidence: Evidence,
}

impl PrintedHistory {
    /// Starts a run of nodes with these host names and programs.
    pub(crate) fn new(
        nodes: Vec<(String, &'static str)>,
        judges: Vec<ModelJudge>,
        has_own_judge: bool,
    ) -> Self {
        PrintedHistory { nodes, judges, has_own_judge, lines: Vec::new(), evidence: Evidence::default() }
    }

    /// Takes a line that a node logged, and ignores it unless it may belong to the history.
    pub(crate) fn line(&mut self, at: Instant, node: NodeId, mut text: &str) {
        while let Some(end) = envelope::end_of_first_entry(text) {
            self.push(at, node, &text[..end]);
            text = &text[end..];
        }
        self.push(at, node, text);
    }

    fn push(&mut self, at: Instant, node: NodeId, text: &str) {
        let Some((marking, entry)) = envelope::open(text) else { return };
        let unwrapped = (marking != Marking::Plain).then(|| entry.into());
        self.lines.push(HistoryLine {
            at: at.as_nanos(),
            node: node.0,
            marking,
            text: text.into(),
            unwrapped,
        });
    }

    /// Applies each judge. Operations that none of them selects are checked against the usual model of their kind.
    /// A line that begins with the marker and is no entry violates `history`.
    pub(crate) fn failures(&mut self) -> Vec<FailureRecord> {
        let mut evidence = Evidence::default();
        let mut failures = Vec::new();
        for judge in &self.judges {
            failures.extend(self.apply(judge, evidence.of(judge.name)).err().unwrap_or_default());
        }
        failures.extend(self.apply_default(&mut evidence).err().unwrap_or_default());
        self.evidence = evidence;
        failures
    }

    /// Reports what [`failures`](Self::failures) has examined.
    pub(crate) fn evidence(&self, evidence: &mut Evidence) {
        evidence.merge(&self.evidence);
    }

    /// Exports all operations.
    pub(crate) fn json_lines(&self) -> String {
        self.assemble(&|_| true).history.json_lines()
    }

    /// Returns the node and the times of each operation that has completed.
    pub(crate) fn operation_times(&self) -> Vec<(u16, Range<u64>)> {
        let history = self.assemble(&|_| true).history;
        let times = history.operations().iter().filter_map(|operation| match operation.invoked.source {
            EntrySource::Node(node) => Some((node, operation.invoked.time..operation.completed?.time)),
            _ => None,
        });
        times.collect()
    }

    fn selects(&self, judge: &ModelJudge, node: u8) -> bool {
        judge.programs.is_empty() || judge.programs.contains(&self.nodes[usize::from(node)].1)
    }

    fn model_of(&self, node: u8) -> Option<ConsistencyModel> {
        self.judges.iter().find(|judge| self.selects(judge, node)).map(|judge| judge.model)
    }

    fn assemble(&self, is_wanted: &dyn Fn(&HistoryLine) -> bool) -> AssembledHistory<'_> {
        let lines = Vec::from_iter(self.lines.iter().filter(|line| is_wanted(line)));
        let is_expected = self.has_own_judge || !self.judges.is_empty();
        let mut assembled = assemble::assemble(&lines, is_expected, &|node| self.model_of(node));
        assembled.history.node_names = self.nodes.iter().map(|(name, _)| name.clone()).collect();
        assembled
    }
}

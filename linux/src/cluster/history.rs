//! Collects the lines of [`record`](crate::record) into a history, and judges it.

use crate::record::MARKER;
use seedfast_boundary::{Instant, NodeId};
use seedfast_harness::history::{Function, History, Key, OperationEnd, OperationIndex, ReadValue};
use seedfast_harness::linearizable;
use seedfast_sim::Violation;
use std::collections::{BTreeMap, BTreeSet};

const LINEARIZABLE: &str = "linearizable";

#[derive(Default)]
pub(crate) struct RecordedHistory {
    history: History,
    /// The numbers of the keys by their names.
    keys: BTreeMap<String, u16>,
    /// The operations without a result and the times of their beginnings, by their node and their id there.
    pending: BTreeMap<(NodeId, String), (OperationIndex, u64)>,
    appended: BTreeSet<(u16, u64)>,
    /// The number of operations whose result was printed at the time of their beginning.
    instantaneous: usize,
    entries: Vec<(u64, NodeId, String)>,
}

impl RecordedHistory {
    /// Takes a line that a node logged, and ignores it unless it belongs to the history.
    pub(crate) fn line(&mut self, at: Instant, node: NodeId, line: &str) -> Result<(), String> {
        let Some(text) = line.strip_prefix(MARKER) else { return Ok(()) };
        self.entries.push((at.as_nanos(), node, text.to_owned()));
        self.entry(at.as_nanos(), node, text).map_err(|why| format!("{why}: {line:?}"))
    }

    fn entry(&mut self, at: u64, node: NodeId, text: &str) -> Result<(), &'static str> {
        const MALFORMED: &str = "this line is not an entry of a history (`ID write NUMBER KEY`, `ID read - KEY`, \
            `ID append NUMBER KEY`, `ID list - KEY`, `ID ok [NUMBERS]` or `ID failed`)";
        let parse = |word: Option<&str>| word.and_then(|word| word.parse::<u64>().ok()).ok_or(MALFORMED);
        let mut words = text.splitn(3, ' ');
        let (id, verb, rest) = (
            words.next().ok_or(MALFORMED)?.to_owned(),
            words.next().ok_or(MALFORMED)?,
            words.next().unwrap_or_default(),
        );
        if matches!(verb, "ok" | "failed") {
            let (index, began) = self.pending.remove(&(node, id)).ok_or("no such operation has begun")?;
            let values =
                rest.split_whitespace().map(|word| parse(Some(word))).collect::<Result<Vec<_>, _>>()?;
            let operation = &self.history.operations()[index.0 as usize];
            self.instantaneous += usize::from(began == at);
            let end = match (verb, operation.function, operation.key) {
                ("failed", ..) => OperationEnd::Fail,
                (_, Function::Read, Key::List(_)) => OperationEnd::Read(ReadValue::List(values)),
                (_, Function::Read, _) if values.len() > 1 => {
                    return Err("a register holds at most one value");
                }
                (_, Function::Read, _) => OperationEnd::Read(ReadValue::Register(values.first().copied())),
                _ => OperationEnd::Written,
            };
            self.history.end(at, index, end);
            return Ok(());
        }
        let (value, name) = rest.split_once(' ').ok_or(MALFORMED)?;
        let unused = u16::try_from(self.keys.len()).map_err(|_| "a history has at most 65,536 keys")?;
        let key = *self.keys.entry(name.to_owned()).or_insert(unused);
        let (key, function) = match (verb, parse(Some(value))) {
            ("read", _) => (Key::Register(key), Function::Read),
            ("list", _) => (Key::List(key), Function::Read),
            ("write", Ok(value)) => (Key::Register(key), Function::Write { value }),
            ("append", Ok(value)) if self.appended.insert((key, value)) => {
                (Key::List(key), Function::Append { value })
            }
            ("append", Ok(_)) => return Err("each element may be appended only once"),
            _ => return Err(MALFORMED),
        };
        // A program may have many operations in flight, so each counts as a process of its own.
        let process = self.history.operations().len() as u64;
        self.pending.insert((node, id), (self.history.invoke(at, process, key, function), at));
        Ok(())
    }

    /// Judges the history, and names the line with which it has ceased to be linearizable.
    pub(crate) fn judge(&self, names: &[String]) -> Result<(), Violation> {
        let Err(mut violation) = self.check() else { return Ok(()) };
        if violation.invariant != LINEARIZABLE {
            return Err(violation);
        }
        let holds_through = |last: &usize| {
            let (mut prefix, mut entries) = (RecordedHistory::default(), self.entries[..=*last].iter());
            entries.all(|(at, node, text)| prefix.entry(*at, *node, text).is_ok())
                && prefix.check().err().is_none_or(|violation| violation.invariant != LINEARIZABLE)
        };
        let first = Vec::from_iter(0..self.entries.len() - 1).partition_point(holds_through);
        let (_, node, text) = &self.entries[first];
        violation.what += &format!(
            "; the history was legal until {} logged {:?}",
            names[usize::from(node.0)],
            [MARKER, text].concat()
        );
        if self.instantaneous * 2 > self.history.operations().len() {
            violation.what += "; most operations took no time, so check that the clients flush each line";
        }
        Err(violation)
    }

    fn check(&self) -> Result<(), Violation> {
        // A write in doubt whose value was never read can be taken as failed, which spares the search all of its orders.
        let operations = self.history.operations();
        let read = operations.iter().filter_map(|operation| match &operation.ended {
            Some((_, OperationEnd::Read(ReadValue::Register(value)))) => Some((operation.key, (*value)?)),
            _ => None,
        });
        let (read, mut history): (BTreeSet<_>, _) = (read.collect(), self.history.clone());
        for (operation, index) in
            operations.iter().zip(0..).filter(|(operation, _)| operation.ended.is_none())
        {
            if matches!(operation.function, Function::Write { value } if !read.contains(&(operation.key, value)))
            {
                history.end(u64::MAX, OperationIndex(index), OperationEnd::Fail);
            }
        }
        linearizable::judge(&history, |_| false).map_err(|Violation { invariant, what }| {
            // The checker knows keys only by their numbers.
            let named = self.keys.iter().fold(what, |what, (name, number)| {
                let keys = [Key::Register(*number), Key::List(*number)];
                keys.iter()
                    .fold(what, |what, key| what.replace(&format!("{key} "), &format!("{key} ({name:?}) ")))
            });
            Violation {
                invariant: if invariant == "I14" { LINEARIZABLE.into() } else { invariant },
                what: named,
            }
        })
    }

    pub(crate) fn json_lines(&self) -> String {
        self.history.json_lines()
    }
}

//! The history that every checker reads, whether it comes from a workload, from printed lines or from a file.

use super::Datum;
use seedfast_sim::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The error of a compare-and-set that failed because the register held another value. Unlike any other failure, it is
/// an observation, and is checked.
pub const OTHER_VALUE: &str = "other-value";

/// How an operation completed: Jepsen's `type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompletionType {
    /// It took effect between its invocation and its completion.
    Ok,
    /// It did not take effect, and never will.
    Fail,
    /// It is in doubt: it may take effect at any time after its invocation, or never.
    Info,
}

impl CompletionType {
    /// Returns `ok`, `fail` or `info`.
    pub fn name(self) -> &'static str {
        match self {
            CompletionType::Ok => "ok",
            CompletionType::Fail => "fail",
            CompletionType::Info => "info",
        }
    }
}

/// Where an entry came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EntrySource {
    /// The source was not recorded.
    Unknown,
    /// A line of a file, counted from 1.
    Line(u32),
    /// A node, by its place in [`ClientHistory::node_names`].
    Node(u16),
}

/// The place of an invocation or completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EntryStamp {
    /// The number of entries before it. This, not `time`, is the real-time order.
    pub index: u32,
    /// The time in nanoseconds, or 0 if it is unknown.
    pub time: u64,
    /// Where the entry came from.
    pub source: EntrySource,
}

/// An invocation with its completion.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientOperation {
    /// The logical client.
    pub process: u64,
    /// The name of the function, such as `read`.
    pub f: Arc<str>,
    /// The object that it applies to, or null if there is only one.
    pub key: Datum,
    /// The `value` of the invocation.
    pub argument: Datum,
    /// The `value` of the completion.
    pub result: Datum,
    /// How it completed. An operation without a completion is in doubt.
    pub outcome: CompletionType,
    /// Why it failed or is in doubt, if the client reported that.
    pub error: Option<Box<str>>,
    /// The invocation.
    pub invoked: EntryStamp,
    /// The completion, if there is one.
    pub completed: Option<EntryStamp>,
}

impl ClientOperation {
    /// Returns whether it certainly took effect.
    pub fn is_ok(&self) -> bool {
        self.outcome == CompletionType::Ok
    }

    /// Returns whether it certainly did not take effect.
    pub fn is_failed(&self) -> bool {
        self.outcome == CompletionType::Fail
    }

    /// Returns the index of the entry after which it cannot take effect; `u32::MAX` if it is in doubt.
    pub fn returned(&self) -> u32 {
        self.completed.filter(|_| self.outcome != CompletionType::Info).map_or(u32::MAX, |stamp| stamp.index)
    }
}

/// Why a history cannot be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MalformedHistory {
    /// The operation at fault, if it is a single one.
    pub operation: Option<u32>,
    /// One sentence, which names the line or node.
    pub what: String,
}

impl fmt::Display for MalformedHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

impl std::error::Error for MalformedHistory {}

/// An operation in the words of its protocol.
#[derive(Clone, Debug)]
pub struct OperationWording {
    /// The request with its response, such as `Get(1) -> Value(None)`.
    pub call: String,
    /// The client with its server, such as `c0 at n2`.
    pub client: String,
}

/// The operations of all clients, in Jepsen's shape. Entries are recorded in real-time order.
#[derive(Clone, Debug, Default)]
pub struct ClientHistory {
    /// The names that sentences use for [`EntrySource::Node`].
    pub node_names: Vec<String>,
    pub(super) operations: Vec<ClientOperation>,
    /// The operation of each entry.
    entries: Vec<u32>,
    pub(super) functions: BTreeSet<Arc<str>>,
    /// The operations that a file marks as `final?`.
    pub(crate) marked_final: BTreeSet<u32>,
    /// The operations that are described in the words of their protocol.
    pub(crate) wording: BTreeMap<u32, OperationWording>,
}

impl ClientHistory {
    /// Returns all operations in order of invocation. An operation's number is its place here.
    pub fn operations(&self) -> &[ClientOperation] {
        &self.operations
    }

    /// Returns the operation of each entry in real-time order, and whether the entry is its completion.
    pub fn entries(&self) -> impl Iterator<Item = (&ClientOperation, bool)> {
        let operations = self.entries.iter().map(|number| &self.operations[*number as usize]);
        operations.zip(0..).map(|(operation, index)| (operation, operation.invoked.index != index))
    }

    fn stamp(&mut self, number: u32, time: u64, source: EntrySource) -> EntryStamp {
        let index = self.entries.len() as u32;
        self.entries.push(number);
        EntryStamp { index, time, source }
    }

    /// Records an invocation, and returns the number of the operation.
    pub fn invoke(
        &mut self,
        time: u64,
        source: EntrySource,
        process: u64,
        f: &str,
        key: Datum,
        argument: Datum,
    ) -> u32 {
        let number = self.operations.len() as u32;
        let f = self.functions.get(f).cloned().unwrap_or_else(|| {
            let name = Arc::<str>::from(f);
            self.functions.insert(name.clone());
            name
        });
        let invoked = self.stamp(number, time, source);
        self.operations.push(ClientOperation {
            process,
            f,
            key,
            argument,
            result: Datum::Null,
            outcome: CompletionType::Info,
            error: None,
            invoked,
            completed: None,
        });
        number
    }

    /// Records the completion of an operation.
    ///
    /// # Panics
    /// If the operation had already completed.
    pub fn complete(
        &mut self,
        time: u64,
        source: EntrySource,
        number: u32,
        outcome: CompletionType,
        result: Datum,
    ) {
        let completed = self.stamp(number, time, source);
        let operation = &mut self.operations[number as usize];
        assert!(operation.completed.is_none(), "an operation completes once");
        operation.completed = Some(completed);
        operation.outcome = outcome;
        operation.result = result;
    }

    pub(crate) fn set_process(&mut self, number: u32, process: u64) {
        self.operations[number as usize].process = process;
    }

    /// Records why an operation failed or is in doubt. Only [`OTHER_VALUE`] affects a verdict.
    pub fn set_error(&mut self, number: u32, error: &str) {
        self.operations[number as usize].error = Some(error.into());
    }

    /// Returns where to find an operation: `process 3, lines 7 and 9`, or `client-0, 1.204000 s to 1.311000 s`.
    pub fn locate(&self, number: u32) -> String {
        let ClientOperation { process, invoked, completed, .. } = &self.operations[number as usize];
        let seconds = |stamp: &EntryStamp| {
            format!("{}.{:06} s", stamp.time / 1_000_000_000, stamp.time / 1000 % 1_000_000)
        };
        let client = match invoked.source {
            _ if let Some(wording) = self.wording.get(&number) => Some(wording.client.clone()),
            EntrySource::Node(node) => self.node_names.get(usize::from(node)).cloned(),
            _ => None,
        };
        let client = client.unwrap_or_else(|| format!("process {process}"));
        match (invoked.source, completed) {
            (EntrySource::Line(first), Some(EntryStamp { source: EntrySource::Line(last), .. }))
                if first != *last =>
            {
                format!("{client}, lines {first} and {last}")
            }
            (EntrySource::Line(line), _) => format!("{client}, line {line}"),
            (_, Some(completed)) => format!("{client}, {} to {}", seconds(invoked), seconds(completed)),
            (_, None) => format!("{client}, from {}", seconds(invoked)),
        }
    }

    /// Returns an operation for use in a sentence, without its key: `read -> 5 (process 3, lines 7 and 9)`.
    pub fn describe(&self, number: u32) -> String {
        if let Some(wording) = self.wording.get(&number) {
            return format!("{} ({})", wording.call, self.locate(number));
        }
        let operation = &self.operations[number as usize];
        let ClientOperation { f, argument, result, .. } = operation;
        let is_read = matches!(&**f, "read" | "get" | "dequeue");
        let call =
            if is_read || argument.is_null() { f.to_string() } else { format!("{f} {}", argument.brief()) };
        let end = match operation.outcome {
            CompletionType::Ok if is_read || !(result.is_null() || result == argument) => {
                format!(" -> {}", result.brief())
            }
            CompletionType::Ok => String::new(),
            CompletionType::Fail => " -> failed".into(),
            CompletionType::Info => " -> in doubt".into(),
        };
        format!("{call}{end} ({})", self.locate(number))
    }

    /// Returns the error that names an operation and what is wrong with it.
    pub fn malformed(&self, number: u32, why: &str) -> MalformedHistory {
        MalformedHistory { operation: Some(number), what: format!("{}: {why}", self.describe(number)) }
    }
}

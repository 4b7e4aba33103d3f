//! The operations of all clients and their results, in real-time order.
//!
//! The export uses Jepsen's format: one JSON object per line, lines in real-time order, and times in nanoseconds of
//! true time. `fail` means that the operation certainly never took effect. If that is unknown, the entry is `info`, and
//! its process id is never used again.

use crate::words::Notation;
use seedfast_core::NodeId;
use seedfast_core::paxos::observe::CommandSeen;
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

/// A key of the workload: a list that only grows, or a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// A list, by number.
    List(u16),
    /// A register, by number.
    Register(u16),
    /// Any keys of the store; the command contains them.
    Store,
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::List(number) => write!(f, "list-{number}"),
            Key::Register(number) => write!(f, "register-{number}"),
            Key::Store => f.write_str("store"),
        }
    }
}

/// The function of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Function {
    /// Reads the whole list, or the register's value.
    Read,
    /// Writes `value` to a register.
    Write {
        /// The value, which is unique in the run.
        value: u64,
    },
    /// Writes `new` to a register that holds `old`.
    Cas {
        /// The expected value.
        old: u64,
        /// The new value, which is unique in the run.
        new: u64,
    },
    /// Deletes the value of a register.
    Delete,
    /// Appends `value` to a list.
    Append {
        /// The element, which is unique in the run.
        value: u64,
    },
    /// Any command of the store.
    Command {
        /// The index of its encoding in the history's list of commands.
        number: u32,
    },
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadValue {
    /// A register's value, if it holds one.
    Register(Option<u64>),
    /// A list's elements.
    List(Vec<u64>),
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationEnd {
    /// A read returned this value.
    Read(ReadValue),
    /// A write was executed.
    Written,
    /// The register held `old` and now holds `new`.
    Swapped,
    /// The register held another value, so nothing changed. Exported as `fail`.
    NotSwapped,
    /// The register is now empty.
    Deleted {
        /// Whether it held a value before.
        existed: bool,
    },
    /// The element was appended.
    Appended {
        /// The list's length including the element.
        length: u64,
    },
    /// A command of any kind was executed, with this reply of the store.
    Replied(Vec<u8>),
    /// The operation was certainly never executed, and never will be.
    Fail,
    /// It is unknown whether the operation was or will be executed.
    Info,
}

impl OperationEnd {
    /// Returns the type of the entry in Jepsen's format.
    pub fn kind(&self) -> &'static str {
        match self {
            OperationEnd::Fail | OperationEnd::NotSwapped => "fail",
            OperationEnd::Info => "info",
            _ => "ok",
        }
    }
}

/// An operation of the history, by number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperationIndex(pub u32);

/// Why an operation ended without a reply of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The node does not lead.
    NotLeader,
    /// The node was overloaded.
    Overloaded,
    /// The command is longer than the group accepts.
    TooLong,
    /// The command needs a newer version than the group has.
    TooNew,
    /// The node lost leadership before it could respond.
    LeadershipLost,
    /// The session had been evicted.
    SessionUnknown,
    /// The command was executed, but its reply was not kept for the retry.
    ReplyGone,
    /// The connection broke.
    Disconnected,
    /// The last attempt got no response in time, and must not be retried.
    NoAnswer,
    /// The client gave up.
    OutOfPatience,
    /// A follower served the read from an older state, as the client allowed.
    StaleRead,
}

impl Cause {
    /// Returns the name of the cause in the export.
    pub fn name(self) -> &'static str {
        match self {
            Cause::NotLeader => "not-leader",
            Cause::Overloaded => "overloaded",
            Cause::TooLong => "too-long",
            Cause::TooNew => "too-new",
            Cause::LeadershipLost => "leadership-lost",
            Cause::SessionUnknown => "session-unknown",
            Cause::ReplyGone => "reply-gone",
            Cause::Disconnected => "disconnected",
            Cause::NoAnswer => "no-answer",
            Cause::OutOfPatience => "out-of-patience",
            Cause::StaleRead => "stale-read",
        }
    }
}

/// One operation from its invocation to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The process id: a process has one operation at a time.
    pub process: u64,
    /// The key.
    pub key: Key,
    /// The function.
    pub function: Function,
    /// The number of the entry that invoked it.
    pub invoked: u32,
    /// The number of the entry that ended it, and the result; `None` while it is in flight.
    pub ended: Option<(u32, OperationEnd)>,
    /// The node that the request was last sent to, if known.
    pub node: Option<NodeId>,
    /// Why it ended without a reply of the store, if it did.
    pub cause: Option<Cause>,
    /// The number of its client and the name of its request. A request in RESP has no name.
    pub request: Option<(u8, CommandSeen)>,
}

impl Operation {
    /// Returns the number of the entry before which the operation must have taken effect; `None` if it is in doubt.
    pub fn returned(&self) -> Option<u32> {
        match &self.ended {
            Some((entry, end)) if *end != OperationEnd::Info => Some(*entry),
            _ => None,
        }
    }
}

/// A line of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryEntry {
    /// True time in nanoseconds.
    pub time: u64,
    /// The operation.
    pub operation: OperationIndex,
    /// Whether it is the operation's end rather than its invocation.
    pub end: bool,
}

/// Operations and their entries in real-time order, and the commands that they refer to.
#[derive(Clone, Debug, Default)]
pub struct History {
    operations: Vec<Operation>,
    entries: Vec<HistoryEntry>,
    /// The encodings of [`Function::Command`]s.
    commands: Vec<Vec<u8>>,
    /// How these and their replies are exported.
    pub notation: Notation,
}

impl History {
    /// Returns all operations, in order of invocation.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// Returns all entries, in real-time order.
    pub fn entries(&self) -> &[HistoryEntry] {
        &self.entries
    }

    /// Returns the encoding of the [`Function::Command`] with this number.
    pub fn command(&self, number: u32) -> &[u8] {
        &self.commands[number as usize]
    }

    /// Records the invocation of an operation.
    pub fn invoke(&mut self, time: u64, process: u64, key: Key, function: Function) -> OperationIndex {
        let operation = OperationIndex(self.operations.len() as u32);
        let invoked = self.entries.len() as u32;
        let (ended, node, cause, request) = (None, None, None, None);
        self.operations.push(Operation { process, key, function, invoked, ended, node, cause, request });
        self.entries.push(HistoryEntry { time, operation, end: false });
        operation
    }

    /// Records the invocation of any command of the store.
    pub fn invoke_command(&mut self, time: u64, process: u64, command: &[u8]) -> OperationIndex {
        let number = self.commands.len() as u32;
        self.commands.push(command.to_vec());
        self.invoke(time, process, Key::Store, Function::Command { number })
    }

    /// Records which client sends the request of an operation, and under which name.
    pub(crate) fn set_request(&mut self, operation: OperationIndex, client: u8, command: CommandSeen) {
        self.operations[operation.0 as usize].request = Some((client, command));
    }

    /// Returns the history of one key as it was after these entries.
    pub(crate) fn of_key(&self, key: Key, entries: &[HistoryEntry]) -> History {
        let mut part = History::default();
        let mut indices = BTreeMap::new();
        for entry in entries {
            let operation = &self.operations[entry.operation.0 as usize];
            match &operation.ended {
                _ if operation.key != key => {}
                Some((_, end)) if entry.end => part.end(entry.time, indices[&entry.operation], end.clone()),
                _ => {
                    let index = part.invoke(entry.time, operation.process, key, operation.function);
                    indices.insert(entry.operation, index);
                }
            }
        }
        part
    }

    /// Records, before an operation ends, the node that it was last sent to, and why there is no reply, if there is
    /// none.
    pub fn explain(&mut self, operation: OperationIndex, node: NodeId, cause: Option<Cause>) {
        let operation = &mut self.operations[operation.0 as usize];
        (operation.node, operation.cause) = (Some(node), cause);
    }

    /// Records the result of an operation.
    ///
    /// # Panics
    /// If the operation had already ended.
    pub fn end(&mut self, time: u64, operation: OperationIndex, end: OperationEnd) {
        let entry = self.entries.len() as u32;
        let ended = &mut self.operations[operation.0 as usize].ended;
        assert!(ended.is_none(), "an operation ends once");
        *ended = Some((entry, end));
        self.entries.push(HistoryEntry { time, operation, end: true });
    }

    /// Exports the history as one JSON object per line.
    pub fn json_lines(&self) -> String {
        let mut lines = String::new();
        for (index, entry) in self.entries.iter().enumerate() {
            let operation = &self.operations[entry.operation.0 as usize];
            let end = operation.ended.as_ref().map(|(_, end)| end).filter(|_| entry.end);
            let name = match operation.function {
                Function::Read => "read",
                Function::Write { .. } => "write",
                Function::Cas { .. } => "cas",
                Function::Delete => "delete",
                Function::Append { .. } => "append",
                Function::Command { .. } => "command",
            };
            let _ = write!(
                lines,
                "{{\"index\":{index},\"time\":{},\"process\":{},\"type\":\"{}\",\"f\":\"{name}\",\"key\":\"{}\",\
                 \"value\":{}",
                entry.time,
                operation.process,
                end.map_or("invoke", OperationEnd::kind),
                operation.key,
                self.value(operation.function, end),
            );
            if let Some(node) = operation.node.filter(|_| entry.end) {
                let _ = write!(lines, ",\"node\":{}", node.0);
            }
            let cause = operation.cause.filter(|_| entry.end).map(Cause::name);
            if let Some(why) = cause.or((end == Some(&OperationEnd::NotSwapped)).then_some("other-value")) {
                let _ = write!(lines, ",\"why\":\"{why}\"");
            }
            lines.push_str("}\n");
        }
        lines
    }

    /// Returns the `value` of an entry: a read's result once it is known, otherwise the argument.
    fn value(&self, function: Function, end: Option<&OperationEnd>) -> String {
        match (function, end) {
            (Function::Command { .. }, Some(OperationEnd::Replied(reply))) => self.notation.reply(reply),
            (Function::Command { number }, _) => self.notation.command(self.command(number)),
            (_, Some(OperationEnd::Read(ReadValue::Register(Some(value))))) => value.to_string(),
            (_, Some(OperationEnd::Read(ReadValue::List(elements)))) => {
                let elements: Vec<String> = elements.iter().map(u64::to_string).collect();
                format!("[{}]", elements.join(","))
            }
            (Function::Read | Function::Delete, _) => "null".into(),
            (Function::Write { value } | Function::Append { value }, _) => value.to_string(),
            (Function::Cas { old, new }, _) => format!("[{old},{new}]"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_export_matches_its_documentation() {
        let mut history = History::default();
        let append = history.invoke(12, 3, Key::List(0), Function::Append { value: 7 });
        let cas = history.invoke(13, 4, Key::Register(1), Function::Cas { old: 1, new: 2 });
        history.end(14, append, OperationEnd::Appended { length: 1 });
        history.end(15, cas, OperationEnd::NotSwapped);
        let read = history.invoke(16, 3, Key::List(0), Function::Read);
        history.end(17, read, OperationEnd::Read(ReadValue::List(vec![7])));
        let empty = history.invoke(18, 4, Key::Register(1), Function::Read);
        history.end(19, empty, OperationEnd::Read(ReadValue::Register(None)));
        let write = history.invoke(20, 4, Key::Register(1), Function::Write { value: 9 });
        history.end(21, write, OperationEnd::Info);
        let delete = history.invoke(22, 12, Key::Register(1), Function::Delete);
        history.end(23, delete, OperationEnd::Fail);
        let expected = r#"{"index":0,"time":12,"process":3,"type":"invoke","f":"append","key":"list-0","value":7}
{"index":1,"time":13,"process":4,"type":"invoke","f":"cas","key":"register-1","value":[1,2]}
{"index":2,"time":14,"process":3,"type":"ok","f":"append","key":"list-0","value":7}
{"index":3,"time":15,"process":4,"type":"fail","f":"cas","key":"register-1","value":[1,2],"why":"other-value"}
{"index":4,"time":16,"process":3,"type":"invoke","f":"read","key":"list-0","value":null}
{"index":5,"time":17,"process":3,"type":"ok","f":"read","key":"list-0","value":[7]}
{"index":6,"time":18,"process":4,"type":"invoke","f":"read","key":"register-1","value":null}
{"index":7,"time":19,"process":4,"type":"ok","f":"read","key":"register-1","value":null}
{"index":8,"time":20,"process":4,"type":"invoke","f":"write","key":"register-1","value":9}
{"index":9,"time":21,"process":4,"type":"info","f":"write","key":"register-1","value":9}
{"index":10,"time":22,"process":12,"type":"invoke","f":"delete","key":"register-1","value":null}
{"index":11,"time":23,"process":12,"type":"fail","f":"delete","key":"register-1","value":null}
"#;
        assert_eq!(history.json_lines(), expected);
    }

    #[test]
    #[should_panic(expected = "ends once")]
    fn an_operation_cannot_end_twice() {
        let mut history = History::default();
        let read = history.invoke(1, 0, Key::List(0), Function::Read);
        history.end(2, read, OperationEnd::Fail);
        history.end(3, read, OperationEnd::Info);
    }
}

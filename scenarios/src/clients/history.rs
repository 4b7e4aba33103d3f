//! The history of [`seedfast_harness::history`], with the commands of a state machine beside its operations.

pub use StoreHistory as History;
pub use seedfast_harness::history::*;

use crate::words::Notation;
use seedfast_core::NodeId;
use seedfast_harness::history::History as Operations;

/// Operations and their entries in real-time order, and the commands that they refer to.
#[derive(Clone, Debug, Default)]
pub struct StoreHistory {
    pub(crate) operations: Operations,
    /// The encodings of [`Function::Command`]s.
    commands: Vec<Vec<u8>>,
    /// How these and their replies are exported.
    pub notation: Notation,
}

impl StoreHistory {
    /// Returns all operations, in order of invocation.
    pub fn operations(&self) -> &[Operation] {
        self.operations.operations()
    }

    /// Returns all entries, in real-time order.
    pub fn entries(&self) -> &[HistoryEntry] {
        self.operations.entries()
    }

    /// Returns the encoding of the [`Function::Command`] with this number.
    pub fn command(&self, number: u32) -> &[u8] {
        &self.commands[number as usize]
    }

    /// Records the invocation of an operation.
    pub fn invoke(&mut self, time: u64, process: u64, key: Key, function: Function) -> OperationIndex {
        self.operations.invoke(time, process, key, function)
    }

    /// Records the invocation of any command of the store.
    pub fn invoke_command(&mut self, time: u64, process: u64, command: &[u8]) -> OperationIndex {
        let number = self.commands.len() as u32;
        self.commands.push(command.to_vec());
        self.invoke(time, process, Key::Store, Function::Command { number })
    }

    /// See [`Operations::explain`].
    pub fn explain(&mut self, operation: OperationIndex, node: NodeId, cause: Option<Cause>) {
        self.operations.explain(operation, node, cause);
    }

    /// See [`Operations::end`].
    pub fn end(&mut self, time: u64, operation: OperationIndex, end: OperationEnd) {
        self.operations.end(time, operation, end);
    }

    /// Exports the history as one JSON object per line.
    pub fn json_lines(&self) -> String {
        self.operations.json_lines_with(|number, reply| match reply {
            Some(reply) => self.notation.reply(reply),
            None => self.notation.command(self.command(number)),
        })
    }
}

//! Requests for a user's state machine. Each takes the place of an operation on a list or a register: a query that of a
//! read, and a command that of any other.

use super::call::CallKind;
use super::operations::ReadMode;
use super::{ClientTurn, WorkloadClient};
use crate::replicated::{LONGEST_REQUEST, TestedMachine};
use seedfast_core::machine::ChunkedMachine;

impl WorkloadClient {
    /// Makes the client draw all its requests from the generators of `machine`.
    pub(crate) fn use_generators(&mut self, machine: &TestedMachine) {
        self.machine = Some(machine.clone());
        self.workload.keys = 0;
    }

    /// Draws a request from the generators of the machine, if there is one.
    pub(super) fn generate(&mut self, read_mode: ReadMode) -> Option<Vec<u8>> {
        Some(self.machine.as_ref()?.draw(read_mode != ReadMode::NotARead, &mut self.random))
    }

    /// Whether the user's machine, if there is one, can decode a command.
    pub(super) fn can_decode(&self, command: &[u8]) -> bool {
        self.machine.as_ref().is_none_or(|machine| machine.initial().can_decode(command))
    }

    /// Begins a generated request.
    pub(super) fn begin_generated(
        &mut self,
        payload: Vec<u8>,
        read_mode: ReadMode,
        turn: &mut ClientTurn<'_>,
    ) {
        if payload.len() > LONGEST_REQUEST {
            let what =
                format!("a generated request has {} bytes; the limit is {LONGEST_REQUEST}", payload.len());
            return self.violated("workload", turn.ledger, what);
        }
        let (process, too_long) = (self.process(), payload.len() > self.longest);
        let index = turn.ledger.history.invoke_command(turn.now.as_nanos(), process, &payload);
        self.begin_call((CallKind::Any { too_long }, read_mode), payload, (index, process), turn);
    }
}

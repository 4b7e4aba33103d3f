//! What a replica has to write so that a restart is safe, and that it does not blame an idle device.

use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::journal::frame::{Header, RecordKind};
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::storage::{Durability, Step};
use seedfast_core::{Completion, DeviceId, Duration, Input, OperationId, Output};

/// The operations of one incarnation on its journal, since it was recovered.
#[derive(Default)]
pub(super) struct DeviceDuties {
    /// Each operation in flight, and the decided prefix that it makes durable.
    in_flight: Vec<(OperationId, Slot)>,
    synced_prefix: Slot,
    /// Whether an operation has failed. A write to a full device waits without being in flight.
    has_failed: bool,
    /// The slot of a peer's snapshot that no record mentions yet.
    installed: Option<u64>,
    /// Whether a record has stated that slot as decided all the same.
    lacks_note: bool,
}

impl DeviceDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        self.update(turn);
        if self.has_failed {
            return Ok(());
        }
        for observed in &turn.messages.observed {
            // Closing a region drops the votes of earlier configurations, so a restart must not return to one of them.
            if let Observation::RegionClosed { .. } = observed {
                let is_durable = self.synced_prefix.max(turn.after.snapshot) >= turn.members.first;
                require!(
                    "I39",
                    "durable-epoch",
                    is_durable || turn.ends_configuration,
                    "the region is closed before the configuration is durable"
                );
            }
        }
        require!(
            "I22",
            "install-recorded",
            !self.lacks_note,
            "a record relies on a peer's snapshot, and no note shows that it was installed"
        );
        if matches!(turn.input, Input::Timer { .. }) && self.in_flight.is_empty() {
            require!(
                "I28",
                "stall-cause",
                !turn.replica.is_stalled(Duration::ZERO),
                "an idle device counts as stalled"
            );
        }
        Ok(())
    }

    fn update(&mut self, turn: &DutyTurn<'_>) {
        if turn.messages.observed.iter().any(|observed| matches!(observed, Observation::Restart { .. })) {
            self.synced_prefix = turn.after.decided;
        }
        if turn.has_probe("snapshot-installed") && turn.before.decided < turn.after.snapshot {
            self.installed = Some(turn.after.snapshot.0);
        }

        // The copies of a rewrite count only with a later checkpoint.
        if turn.has_probe("log-rewritten") {
            self.installed = None;
        }
        if let Input::Completed { op, result } = turn.input {
            for (_, prefix) in self.in_flight.extract_if(.., |(other, _)| other == op) {
                self.has_failed |= matches!(result, Completion::Failed(_));
                self.synced_prefix = self.synced_prefix.max(prefix);
            }
        }
        for output in turn.outputs {
            match output {
                Output::Submit { op, chain, durability: Durability::Durable, .. } => {
                    let prefix = chain.iter().map(|step| self.read_records(step)).max();
                    self.in_flight.push((*op, prefix.unwrap_or_default()));
                }
                Output::Submit { op, .. } | Output::Read { op, device: DeviceId(0), .. } => {
                    self.in_flight.push((*op, Slot(0)))
                }
                _ => {}
            }
        }
    }

    /// Returns the longest decided prefix that the records of a write state.
    fn read_records(&mut self, step: &Step) -> Slot {
        let Step::Write { buffer, .. } = step else { return Slot(0) };
        let mut bytes = &buffer[..];
        let mut prefix = 0;
        while let Ok(header) = Header::peek(bytes) {
            prefix = header.decided.max(prefix);
            self.installed.take_if(|slot| header.kind == RecordKind::Note as u8 && header.slot >= *slot);
            self.lacks_note |= self.installed.is_some_and(|slot| header.decided >= slot);
            bytes = bytes.get(header.padded() as usize..).unwrap_or_default();
        }
        Slot(prefix)
    }
}

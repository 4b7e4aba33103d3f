//! A user's state machine in the place of the key-value store.

use super::PaxosScene;
use crate::replicated::TestedMachine;
use crate::replicated::checked::CheckedMachine;
use crate::words::Notation;

impl PaxosScene {
    /// Makes the replicas run `machine`, the clients send its requests, and the oracles expect its replies.
    ///
    /// # Errors
    /// The plan has a setting that needs the store.
    pub(crate) fn replicating(mut self, machine: &TestedMachine) -> Result<Self, String> {
        let workload = &self.workload;
        if workload.has_unnamed()
            || workload.old_builds_millis + workload.other_defaults + workload.legacy > 0
        {
            return Err("this plan has RESP clients or other builds, which need the key-value store".into());
        }
        // Liveness needs a command that is admitted, and generators need not have one for a state at its quota.
        self.workload.area_percent = 100;
        self.builds.machine = Some(machine.clone());
        self.clients.iter_mut().for_each(|client| client.use_generators(machine));
        self.replay.machine = Box::new(CheckedMachine::new(machine));
        self.ledger.history.notation = Notation::Bytes;
        Ok(self)
    }
}

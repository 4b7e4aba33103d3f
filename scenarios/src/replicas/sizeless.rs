//! A store that reports nothing about its size, like every state machine that was written before the quota existed.

use crate::judging::audit::TRUE_LEN;
use seedfast_core::WallTime;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::Store;

/// The quota has to measure this store by its snapshots.
pub(super) struct SizelessStore {
    pub(super) store: Store,
    /// Whether the leader can try a command on a copy, as it can with a `StateMachine`.
    pub(super) has_copies: bool,
}

impl ChunkedMachine for SizelessStore {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.store.apply(time, command, reply);
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        if query == TRUE_LEN {
            return reply.extend(self.store.snapshot_len().unwrap_or(0).to_le_bytes());
        }
        self.store.query(query, reply);
    }

    fn lengths_on_copy(&self, time: WallTime, command: &[u8]) -> Option<(u64, u64)> {
        let mut copy = self.has_copies.then(|| self.store.clone())?;
        copy.apply(time, command, &mut Vec::new());
        self.store.snapshot_len().zip(copy.snapshot_len())
    }

    fn version_of(&self, command: &[u8]) -> u8 {
        self.store.version_of(command)
    }

    fn can_decode(&self, command: &[u8]) -> bool {
        self.store.can_decode(command)
    }

    fn refusal(&self, reply: &mut Vec<u8>) {
        self.store.refusal(reply);
    }

    fn found_damage(&self) -> bool {
        self.store.found_damage()
    }

    crate::forward_state_to!(store);
}

//! The state that the managers replicate: the chain table, and how often each lease was renewed.
//!
//! The machine reads no clock, because the timestamps of commands follow wall clocks, which jump. A manager measures a
//! lease on its own monotonic clock, and its `Expire` takes effect only if no renewal was decided in between.

use crate::chain::{ChainTable, ChainVersion, LocalState};
use seedfast::{decode, encode, node_id};
use seedfast_core::checksum::xxh3_64;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::StateMachine;
use seedfast_core::{BufferMut, NodeId, WallTime};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A command in the log of Paxos. Its reply is the table. Applying one twice is harmless, so it needs no session.
#[derive(Serialize, Deserialize)]
pub(super) enum ManagerCommand {
    Heartbeat {
        #[serde(with = "node_id")]
        member: NodeId,
        chain: ChainVersion,
        local: LocalState,
    },
    /// The member has had this number of renewals for the whole failure timeout.
    Expire {
        #[serde(with = "node_id")]
        member: NodeId,
        renewals: u64,
    },
}

#[derive(Serialize, Deserialize)]
pub(super) struct ManagerState {
    pub(super) table: ChainTable,
    renewals: BTreeMap<u8, u64>,
}

impl ManagerState {
    pub(super) fn new(table: ChainTable) -> Self {
        ManagerState { table, renewals: BTreeMap::new() }
    }

    pub(super) fn renewals(&self, member: NodeId) -> u64 {
        self.renewals.get(&member.0).copied().unwrap_or(0)
    }

    fn execute(&mut self, command: ManagerCommand) {
        match command {
            ManagerCommand::Heartbeat { member, chain, local } => {
                if local != LocalState::Offline {
                    *self.renewals.entry(member.0).or_default() += 1;
                }
                // A report holds for one table only: a member that was up to date in an older one may have missed
                // writes since, and one that was online may not have noticed its removal.
                if chain == self.table.version {
                    self.table.update(member, local);
                }
            }
            ManagerCommand::Expire { member, renewals } => {
                if renewals == self.renewals(member) {
                    self.table.update(member, LocalState::Offline);
                }
            }
        }
    }
}

impl StateMachine for ManagerState {
    fn apply(&mut self, _: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        if let Ok(command) = decode(command) {
            self.execute(command);
            self.query(&[], reply);
        }
    }

    fn query(&self, _: &[u8], reply: &mut Vec<u8>) {
        reply.extend_from_slice(&encode(&self.table, BufferMut::new()));
    }

    fn snapshot(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&encode(self, BufferMut::new()));
    }

    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        decode(bytes)
    }

    fn digest(&self) -> u64 {
        xxh3_64(&encode(self, BufferMut::new()))
    }
}

//! The library's storage: a state in memory, each change of which is durable before its call returns.

use crate::AsyncRaftServer;
use anyhow::Result;
use async_raft::raft::{Entry, EntryPayload, MembershipConfig};
use async_raft::storage::{CurrentSnapshotData, HardState, InitialState};
use async_raft::{AppData, AppDataResponse, RaftStorage};
use seedfast::{TokioHandle, TokioLog};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::Mutex;

pub(crate) const NO_SNAPSHOTS: &str = "a run is far shorter than the 5,000 entries of the first snapshot";

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RegisterWrite {
    pub(crate) key: u64,
    pub(crate) value: u64,
}

impl AppData for RegisterWrite {}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WriteDone;

impl AppDataResponse for WriteDone {}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum LoggedChange {
    HardState(HardState),
    Delete { start: u64, stop: u64 },
    Entries(Vec<Entry<RegisterWrite>>),
    Applied(Vec<(u64, RegisterWrite)>),
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct AsyncRaftState {
    hard_state: Option<HardState>,
    entries: BTreeMap<u64, Entry<RegisterWrite>>,
    applied: u64,
    registers: BTreeMap<u64, u64>,
}

impl AsyncRaftState {
    fn apply(&mut self, change: LoggedChange) {
        match change {
            LoggedChange::HardState(state) => self.hard_state = Some(state),
            LoggedChange::Delete { start, stop } => {
                self.entries.retain(|index, _| !(start..stop).contains(index))
            }
            LoggedChange::Entries(entries) => {
                self.entries.extend(entries.into_iter().map(|entry| (entry.index, entry)));
            }
            LoggedChange::Applied(writes) => {
                for (index, write) in writes {
                    self.applied = index;
                    self.registers.insert(write.key, write.value);
                }
            }
        }
    }
}

pub(crate) struct LoggedStorage {
    node: TokioHandle<AsyncRaftServer>,
    log: TokioLog<LoggedChange, AsyncRaftState>,
    state: Mutex<AsyncRaftState>,
}

impl LoggedStorage {
    pub(crate) async fn recover(node: TokioHandle<AsyncRaftServer>) -> Self {
        let (log, recovered) = node.open_log::<LoggedChange, AsyncRaftState>().await;
        let mut state = recovered.checkpoint.unwrap_or_default();
        recovered.records.into_iter().for_each(|change| state.apply(change));
        LoggedStorage { node, log, state: Mutex::new(state) }
    }

    pub(crate) fn get(&self, key: u64) -> Option<u64> {
        self.state.lock().unwrap().registers.get(&key).copied()
    }

    async fn store(&self, change: LoggedChange) -> Result<()> {
        self.state.lock().unwrap().apply(change.clone());
        self.log.write(change, || self.state.lock().unwrap().clone()).await.expect("the state fits");
        Ok(())
    }
}

#[async_trait::async_trait]
impl RaftStorage<RegisterWrite, WriteDone> for LoggedStorage {
    type Snapshot = Cursor<Vec<u8>>;
    type ShutdownError = std::io::Error;

    async fn get_membership_config(&self) -> Result<MembershipConfig> {
        let state = self.state.lock().unwrap();
        let latest = state.entries.values().rev().find_map(|entry| match &entry.payload {
            EntryPayload::ConfigChange(change) => Some(change.membership.clone()),
            _ => None,
        });
        Ok(latest.unwrap_or_else(|| MembershipConfig::new_initial(self.node.id().0.into())))
    }

    async fn get_initial_state(&self) -> Result<InitialState> {
        let membership = self.get_membership_config().await?;
        let state = self.state.lock().unwrap();
        let last = state.entries.values().next_back();
        Ok(InitialState {
            last_log_index: last.map_or(0, |entry| entry.index),
            last_log_term: last.map_or(0, |entry| entry.term),
            last_applied_log: state.applied,
            hard_state: state.hard_state.clone().unwrap_or(HardState { current_term: 0, voted_for: None }),
            membership,
        })
    }

    async fn save_hard_state(&self, state: &HardState) -> Result<()> {
        self.store(LoggedChange::HardState(state.clone())).await
    }

    async fn get_log_entries(&self, start: u64, stop: u64) -> Result<Vec<Entry<RegisterWrite>>> {
        let state = self.state.lock().unwrap();
        Ok(state.entries.range(start..stop.max(start)).map(|(_, entry)| entry.clone()).collect())
    }

    async fn delete_logs_from(&self, start: u64, stop: Option<u64>) -> Result<()> {
        self.store(LoggedChange::Delete { start, stop: stop.unwrap_or(u64::MAX) }).await
    }

    async fn append_entry_to_log(&self, entry: &Entry<RegisterWrite>) -> Result<()> {
        self.store(LoggedChange::Entries(vec![entry.clone()])).await
    }

    async fn replicate_to_log(&self, entries: &[Entry<RegisterWrite>]) -> Result<()> {
        self.store(LoggedChange::Entries(entries.to_vec())).await
    }

    async fn apply_entry_to_state_machine(&self, index: &u64, write: &RegisterWrite) -> Result<WriteDone> {
        self.replicate_to_state_machine(&[(index, write)]).await.map(|()| WriteDone)
    }

    async fn replicate_to_state_machine(&self, writes: &[(&u64, &RegisterWrite)]) -> Result<()> {
        for (index, write) in writes {
            self.node.log(format!("applies Put({}, {}) at index {index}", write.key, write.value));
        }
        self.store(LoggedChange::Applied(writes.iter().map(|(index, write)| (**index, **write)).collect()))
            .await
    }

    async fn get_current_snapshot(&self) -> Result<Option<CurrentSnapshotData<Self::Snapshot>>> {
        Ok(None)
    }

    async fn do_log_compaction(&self) -> Result<CurrentSnapshotData<Self::Snapshot>> {
        unreachable!("{NO_SNAPSHOTS}")
    }

    async fn create_snapshot(&self) -> Result<(String, Box<Self::Snapshot>)> {
        unreachable!("{NO_SNAPSHOTS}")
    }

    async fn finalize_snapshot_installation(
        &self,
        _: u64,
        _: u64,
        _: Option<u64>,
        _: String,
        _: Box<Self::Snapshot>,
    ) -> Result<()> {
        unreachable!("{NO_SNAPSHOTS}")
    }
}

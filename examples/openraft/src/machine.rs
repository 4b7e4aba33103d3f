//! The state machine: in memory, and durable as of its last snapshot.

use crate::{Register, Stored, or_exit, read_file, replace_file};
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use openraft::{EmptyNode, Entry, EntryPayload, LogId, SnapshotMeta, StoredMembership};
use serde::{Deserialize, Serialize};
use std::io::{self, Cursor};
use std::sync::{Arc, Mutex};
use tokio::sync::watch;

type SnapshotBytes = Box<Cursor<Vec<u8>>>;

#[derive(Clone, Default, Serialize, Deserialize)]
struct RegisterState {
    applied: Option<LogId<u64>>,
    membership: StoredMembership<u64, EmptyNode>,
    value: Option<u64>,
}

impl RegisterState {
    fn snapshot(&self) -> Snapshot<Register> {
        let meta = SnapshotMeta {
            last_log_id: self.applied,
            last_membership: self.membership.clone(),
            snapshot_id: format!("{:?}", self.applied),
        };
        Snapshot { meta, snapshot: Box::new(Cursor::new(serde_json::to_vec(self).unwrap())) }
    }
}

#[derive(Clone)]
pub(crate) struct RegisterMachine {
    state: Arc<Mutex<RegisterState>>,
    /// The state in the file. It is locked while the file is replaced.
    saved: Arc<tokio::sync::Mutex<RegisterState>>,
    /// The last entry in the file.
    pub(crate) durable: watch::Sender<Option<LogId<u64>>>,
}

impl RegisterMachine {
    /// Recovers the snapshot in the current directory.
    pub(crate) fn open() -> io::Result<Self> {
        let bytes = read_file("snapshot")?;
        let state: RegisterState =
            if bytes.is_empty() { RegisterState::default() } else { serde_json::from_slice(&bytes)? };
        Ok(RegisterMachine {
            durable: watch::Sender::new(state.applied),
            saved: Arc::new(state.clone().into()),
            state: Arc::new(state.into()),
        })
    }

    pub(crate) fn value(&self) -> Option<u64> {
        self.state.lock().unwrap().value
    }

    /// Makes `state` the snapshot, unless a later one was installed while it was built.
    async fn save(&self, state: &RegisterState) {
        let mut saved = self.saved.lock().await;
        if state.applied > saved.applied {
            let bytes = serde_json::to_vec(state).unwrap();
            or_exit(tokio::task::spawn_blocking(move || replace_file("snapshot", &bytes)).await.unwrap());
            saved.clone_from(state);
            self.durable.send_replace(state.applied);
        }
    }
}

impl RaftSnapshotBuilder<Register> for RegisterMachine {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Register>> {
        let state = self.state.lock().unwrap().clone();
        self.save(&state).await;
        Ok(state.snapshot())
    }
}

impl RaftStateMachine<Register> for RegisterMachine {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Stored<(Option<LogId<u64>>, StoredMembership<u64, EmptyNode>)> {
        let state = self.state.lock().unwrap();
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<I: IntoIterator<Item = Entry<Register>> + Send>(&mut self, entries: I) -> Stored<Vec<()>> {
        let mut state = self.state.lock().unwrap();
        let apply = |Entry { log_id, payload }: Entry<Register>| {
            state.applied = Some(log_id);
            match payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(value) => state.value = Some(value),
                EntryPayload::Membership(members) => {
                    state.membership = StoredMembership::new(Some(log_id), members)
                }
            }
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<SnapshotBytes> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, _: &SnapshotMeta<u64, EmptyNode>, bytes: SnapshotBytes) -> Stored {
        let state = serde_json::from_slice(bytes.get_ref()).unwrap();
        self.save(&state).await;
        *self.state.lock().unwrap() = state;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Register>>> {
        let saved = self.saved.lock().await;
        Ok(saved.applied.map(|_| saved.snapshot()))
    }
}

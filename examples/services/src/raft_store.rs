//! Makes openraft's memory store durable: every change is appended to a file first, and the file is replayed at a start.

use crate::Fallible;
use openraft::storage::{LogState, RaftLogReader, RaftStorage, Snapshot};
use openraft::{Entry, LogId, SnapshotMeta, StorageError, StoredMembership, Vote};
use openraft_memstore::{ClientResponse, MemStore, TypeConfig};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{Cursor, Write};
use std::ops::RangeBounds;
use std::sync::Arc;

type Stored<T = ()> = Result<T, StorageError<u64>>;

#[derive(Serialize, Deserialize)]
enum StoreChange {
    Vote(Vote<u64>),
    Append(Vec<Entry<TypeConfig>>),
    Truncate(LogId<u64>),
    Purge(LogId<u64>),
    Apply(Vec<Entry<TypeConfig>>),
    Install(SnapshotMeta<u64, ()>, Vec<u8>),
}

/// The memory store, and the file of its changes unless it is to be volatile.
pub struct JournaledStore(pub Arc<MemStore>, Option<Arc<File>>);

impl JournaledStore {
    /// Opens the store in the current directory, or an empty one in memory.
    pub async fn open(is_durable: bool) -> Fallible<Self> {
        let mut store = JournaledStore(MemStore::new_async().await, None);
        if is_durable {
            let bytes = if fs::exists("journal")? { fs::read("journal")? } else { Vec::new() };
            // The valid part is written again, because after a failed sync it may be only in the page cache.
            let mut file = File::create("journal.new")?;
            for line in bytes.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n")) {
                let Ok(change) = serde_json::from_slice(line) else { break };
                store.change(change).await?;
                file.write_all(line)?;
            }
            // Snapshots that were built here are not in the file, so an installed one may be older than the purged
            // entries, and a follower would be sent it forever. Without one, openraft builds a new one.
            store.0.drop_snapshot().await;
            file.sync_all()?;
            fs::rename("journal.new", "journal")?;
            File::open(".")?.sync_all()?;
            store.1 = Some(Arc::new(file));
        }
        Ok(store)
    }

    async fn change(&mut self, change: StoreChange) -> Stored<Vec<ClientResponse>> {
        if let Some(file) = self.1.clone() {
            // Applied entries are synced too. Otherwise a leader that restarts serves stale reads (`docs/found.md`, 14).
            let line = serde_json::to_string(&change).unwrap() + "\n";
            let write = move || (&*file).write_all(line.as_bytes()).and_then(|()| file.sync_data());
            if let Err(error) = tokio::task::spawn_blocking(write).await.unwrap() {
                eprintln!("the journal cannot be written: {error}");
                std::process::exit(1);
            }
        }
        match change {
            StoreChange::Vote(vote) => self.0.save_vote(&vote).await?,
            StoreChange::Append(entries) => self.0.append_to_log(entries).await?,
            StoreChange::Truncate(first) => self.0.delete_conflict_logs_since(first).await?,
            StoreChange::Purge(last) => self.0.purge_logs_upto(last).await?,
            StoreChange::Apply(entries) => return self.0.apply_to_state_machine(&entries).await,
            StoreChange::Install(meta, bytes) => {
                self.0.install_snapshot(&meta, Box::new(Cursor::new(bytes))).await?
            }
        }
        Ok(Vec::new())
    }
}

impl RaftLogReader<TypeConfig> for JournaledStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + std::fmt::Debug + Send>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry<TypeConfig>>> {
        self.0.try_get_log_entries(range).await
    }
}

impl RaftStorage<TypeConfig> for JournaledStore {
    type LogReader = Arc<MemStore>;
    type SnapshotBuilder = Arc<MemStore>;

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Stored {
        self.change(StoreChange::Vote(*vote)).await.map(drop)
    }

    async fn append_to_log<I: IntoIterator<Item = Entry<TypeConfig>> + Send>(
        &mut self,
        entries: I,
    ) -> Stored {
        self.change(StoreChange::Append(entries.into_iter().collect())).await.map(drop)
    }

    async fn delete_conflict_logs_since(&mut self, first: LogId<u64>) -> Stored {
        self.change(StoreChange::Truncate(first)).await.map(drop)
    }

    async fn purge_logs_upto(&mut self, last: LogId<u64>) -> Stored {
        self.change(StoreChange::Purge(last)).await.map(drop)
    }

    async fn apply_to_state_machine(&mut self, entries: &[Entry<TypeConfig>]) -> Stored<Vec<ClientResponse>> {
        self.change(StoreChange::Apply(entries.to_vec())).await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, ()>,
        bytes: Box<Cursor<Vec<u8>>>,
    ) -> Stored {
        self.change(StoreChange::Install(meta.clone(), bytes.into_inner())).await.map(drop)
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u64>>> {
        self.0.read_vote().await
    }

    async fn get_log_state(&mut self) -> Stored<LogState<TypeConfig>> {
        self.0.get_log_state().await
    }

    async fn last_applied_state(&mut self) -> Stored<(Option<LogId<u64>>, StoredMembership<u64, ()>)> {
        self.0.last_applied_state().await
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        self.0.begin_receiving_snapshot().await
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<TypeConfig>>> {
        self.0.get_current_snapshot().await
    }

    async fn get_log_reader(&mut self) -> Arc<MemStore> {
        self.0.clone()
    }

    async fn get_snapshot_builder(&mut self) -> Arc<MemStore> {
        self.0.clone()
    }
}

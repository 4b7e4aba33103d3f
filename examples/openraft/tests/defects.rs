//! Defect 15 of `docs/simulating/found.md`, with openraft alone. The test asserts the wrong behaviour.

use openraft::error::{InstallSnapshotError, RPCError, RaftError};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::storage::{LogFlushed, LogState, RaftLogStorage, RaftStateMachine, Snapshot};
use openraft::{
    CommittedLeaderId, Config, EmptyNode, Entry, EntryPayload, LogId, Raft, RaftLogReader, RaftNetwork,
    RaftNetworkFactory, RaftSnapshotBuilder, SnapshotMeta, StoredMembership, Vote,
};
use std::io::Cursor;
use std::ops::RangeBounds;
use std::sync::Arc;
use tokio::sync::watch;

openraft::declare_raft_types!(Types: D = (), R = (), Node = EmptyNode);

type Stored<T = ()> = Result<T, openraft::StorageError<u64>>;
type Sent<T, E = openraft::error::Infallible> = Result<T, RPCError<u64, EmptyNode, RaftError<u64, E>>>;
type Bytes = Box<Cursor<Vec<u8>>>;

#[derive(Default)]
struct Disk {
    vote: Option<Vote<u64>>,
    committed: Option<LogId<u64>>,
    purged: Option<LogId<u64>>,
    entries: Vec<Entry<Types>>,
}

/// A log in which every change is durable at once.
#[derive(Clone, Default)]
struct Log(watch::Sender<Disk>);

impl Log {
    #[expect(clippy::result_large_err, reason = "the storage traits of openraft require this error")]
    fn change(&self, change: impl FnOnce(&mut Disk)) -> Stored {
        self.0.send_modify(change);
        Ok(())
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry<Types>>> {
        Ok(self
            .0
            .borrow()
            .entries
            .iter()
            .filter(|entry| range.contains(&entry.log_id.index))
            .cloned()
            .collect())
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let disk = self.0.borrow();
        let last_log_id = disk.entries.last().map(|entry| entry.log_id).or(disk.purged);
        Ok(LogState { last_purged_log_id: disk.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Stored {
        self.change(|disk| disk.vote = Some(*vote))
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u64>>> {
        Ok(self.0.borrow().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId<u64>>) -> Stored {
        self.change(|disk| disk.committed = committed)
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId<u64>>> {
        Ok(self.0.borrow().committed)
    }

    async fn append<I: IntoIterator<Item = Entry<Types>> + Send>(
        &mut self,
        new: I,
        flushed: LogFlushed<Types>,
    ) -> Stored {
        self.change(|disk| disk.entries.extend(new)).map(|()| flushed.log_io_completed(Ok(())))
    }

    async fn truncate(&mut self, first: LogId<u64>) -> Stored {
        self.change(|disk| disk.entries.retain(|entry| entry.log_id.index < first.index))
    }

    async fn purge(&mut self, last: LogId<u64>) -> Stored {
        self.change(|disk| {
            disk.entries.retain(|entry| entry.log_id.index > last.index);
            disk.purged = Some(last);
        })
    }
}

/// A state machine in memory that never finishes writing a snapshot, and the network of a node that never sends.
struct Idle;

impl RaftSnapshotBuilder<Types> for Idle {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        unreachable!("the log is too short")
    }
}

impl RaftStateMachine<Types> for Idle {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Stored<(Option<LogId<u64>>, StoredMembership<u64, EmptyNode>)> {
        Ok(Default::default())
    }

    async fn apply<I: IntoIterator<Item = Entry<Types>> + Send>(&mut self, entries: I) -> Stored<Vec<()>> {
        Ok(entries.into_iter().map(drop).collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        Idle
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Bytes> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, _: &SnapshotMeta<u64, EmptyNode>, _: Bytes) -> Stored {
        std::future::pending().await
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(None)
    }
}

impl RaftNetworkFactory<Types> for Idle {
    type Network = Self;

    async fn new_client(&mut self, _: u64, _: &EmptyNode) -> Self {
        Idle
    }
}

impl RaftNetwork<Types> for Idle {
    async fn append_entries(
        &mut self,
        _: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Sent<AppendEntriesResponse<u64>> {
        unreachable!()
    }

    async fn vote(&mut self, _: VoteRequest<u64>, _: RPCOption) -> Sent<VoteResponse<u64>> {
        unreachable!()
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Sent<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        unreachable!()
    }
}

#[tokio::test]
async fn defect_15_the_log_is_purged_before_the_snapshot_is_installed() {
    let (log, vote) = (Log::default(), Vote::new_committed(1, 0));
    let id = |index| LogId::new(CommittedLeaderId::new(1, 0), index);
    let start = || Raft::new(1, Arc::new(Config::default().validate().unwrap()), Idle, log.clone(), Idle);
    let follower = start().await.unwrap();
    let entries = [0, 1].map(|index| Entry { log_id: id(index), payload: EntryPayload::Blank }).into();
    let append = AppendEntriesRequest { vote, prev_log_id: None, entries, leader_commit: Some(id(1)) };
    follower.append_entries(append).await.unwrap();
    log.0.subscribe().wait_for(|disk| disk.committed == Some(id(1))).await.unwrap();
    start().await.expect("until now, the node can restart").shutdown().await.unwrap();

    let meta = SnapshotMeta { last_log_id: Some(id(9)), ..SnapshotMeta::default() };
    tokio::spawn(async move {
        follower.install_full_snapshot(vote, Snapshot { meta, snapshot: Box::default() }).await
    });
    log.0.subscribe().wait_for(|disk| disk.purged == Some(id(9))).await.unwrap();

    // The node crashes here. It has neither the entries nor the snapshot.
    let error = start().await.err().unwrap().to_string();
    assert!(error.contains("Failed to get log entries"), "{error}");
}

//! Defects 55 and 56 of `docs/simulating/found.md`, with openraft alone. Each test runs a leader, plays its peers, and
//! asserts the wrong behaviour.

use openraft::error::{InstallSnapshotError, RPCError, RaftError};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::*;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Cursor;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::{Instant, sleep};

declare_raft_types!(Types: D = (), R = (), Node = EmptyNode);
type Stored<T> = Result<T, StorageError<u64>>;
type Meta = SnapshotMeta<u64, EmptyNode>;
type Called<T, E = error::Infallible> = Result<T, RPCError<u64, EmptyNode, RaftError<u64, E>>>;

#[derive(Default)]
struct StoredState {
    entries: BTreeMap<u64, Entry<Types>>,
    applied: Meta,
    snapshot: Option<Meta>,
}

/// A log, and a state machine that has only its position.
#[derive(Clone, Default)]
struct MemoryStore(Arc<Mutex<StoredState>>);

impl MemoryStore {
    fn state(&self) -> MutexGuard<'_, StoredState> {
        self.0.lock().expect("no holder panics")
    }
}

impl RaftLogReader<Types> for MemoryStore {
    async fn try_get_log_entries<R: std::ops::RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry<Types>>> {
        Ok(self.state().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Types> for MemoryStore {
    type LogReader = Self;

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        Ok(LogState::default())
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u64>>> {
        Ok(None)
    }

    async fn save_vote(&mut self, _: &Vote<u64>) -> Stored<()> {
        Ok(())
    }

    async fn append<I: IntoIterator<Item = Entry<Types>> + Send>(
        &mut self,
        entries: I,
        flushed: LogFlushed<Types>,
    ) -> Stored<()> {
        self.state().entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, id: LogId<u64>) -> Stored<()> {
        self.state().entries.retain(|index, _| *index < id.index);
        Ok(())
    }

    async fn purge(&mut self, id: LogId<u64>) -> Stored<()> {
        self.state().entries.retain(|index, _| *index > id.index);
        // The core awaits this call, and meanwhile the task of a replication may end.
        sleep(Duration::from_millis(5)).await;
        Ok(())
    }
}

impl RaftSnapshotBuilder<Types> for MemoryStore {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        let mut state = self.state();
        state.snapshot = Some(state.applied.clone());
        Ok(Snapshot { meta: state.applied.clone(), snapshot: Box::default() })
    }
}

impl RaftStateMachine<Types> for MemoryStore {
    type SnapshotBuilder = Self;

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn applied_state(&mut self) -> Stored<(Option<LogId<u64>>, StoredMembership<u64, EmptyNode>)> {
        Ok(Default::default())
    }

    async fn apply<I: IntoIterator<Item = Entry<Types>> + Send>(&mut self, entries: I) -> Stored<Vec<()>> {
        let meta = &mut self.state().applied;
        let apply = |entry: Entry<Types>| {
            meta.last_log_id = Some(entry.log_id);
            if let EntryPayload::Membership(members) = entry.payload {
                meta.last_membership = StoredMembership::new(Some(entry.log_id), members);
            }
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        unreachable!()
    }

    async fn install_snapshot(&mut self, _: &Meta, _: Box<Cursor<Vec<u8>>>) -> Stored<()> {
        unreachable!()
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.state().snapshot.clone().map(|meta| Snapshot { meta, snapshot: Box::default() }))
    }
}

/// Peers agree to everything. But if `returns` is set, node 2 is silent until then, and afterwards has a higher term.
#[derive(Clone, Copy)]
struct ScriptedPeer {
    id: u64,
    returns: Option<Instant>,
}

impl RaftNetworkFactory<Types> for ScriptedPeer {
    type Network = Self;

    async fn new_client(&mut self, id: u64, _: &EmptyNode) -> Self {
        ScriptedPeer { id, returns: self.returns.filter(|_| id == 2) }
    }
}

impl RaftNetwork<Types> for ScriptedPeer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Called<AppendEntriesResponse<u64>> {
        sleep(Duration::from_millis(1)).await;
        match self.returns {
            None => Ok(AppendEntriesResponse::Success),
            Some(time) if Instant::now() < time => std::future::pending().await,
            Some(_) => {
                Ok(AppendEntriesResponse::HigherVote(Vote::new(request.vote.leader_id.term + 1, self.id)))
            }
        }
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> Called<VoteResponse<u64>> {
        Ok(VoteResponse { vote: request.vote, vote_granted: self.returns.is_none(), last_log_id: None })
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Called<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        std::future::pending().await
    }
}

async fn leader(returns: Option<Instant>) -> Raft<Types> {
    let config = Config {
        snapshot_policy: SnapshotPolicy::LogsSinceLast(8),
        max_in_snapshot_log_to_keep: 2,
        ..Config::default()
    };
    let store = MemoryStore::default();
    let raft =
        Raft::new(0, Arc::new(config), ScriptedPeer { id: 0, returns }, store.clone(), store).await.unwrap();
    raft.initialize(BTreeSet::from([0, 1, 2])).await.unwrap();
    sleep(Duration::from_millis(5)).await;
    raft
}

#[tokio::test(start_paused = true)]
async fn defect_55_a_leader_stops_when_a_lagging_peer_returns_with_a_higher_term() {
    let mut errors = Vec::new();
    // The response of the peer has to fall into a purge of the log.
    for millis in (10..400).step_by(10) {
        let raft = leader(Some(Instant::now() + Duration::from_millis(millis))).await;
        for _ in 0..20 {
            _ = tokio::time::timeout(Duration::from_millis(100), raft.client_write(())).await;
            sleep(Duration::from_millis(15)).await;
        }
        sleep(Duration::from_millis(200)).await;
        errors.extend(raft.metrics().borrow().running_state.clone().err().map(|error| error.to_string()));
    }
    assert!(errors.iter().any(|error| error.contains("replication channel closed")), "{errors:?}");
}

#[tokio::test(start_paused = true)]
#[cfg(debug_assertions)]
async fn defect_56_a_leader_that_has_removed_itself_panics_at_the_next_change() {
    let raft = leader(None).await;
    raft.change_membership(BTreeSet::from([1, 2]), false).await.unwrap();
    let error = raft.add_learner(3, EmptyNode {}, false).await.unwrap_err();
    assert!(matches!(error, RaftError::Fatal(error::Fatal::Panicked)), "{error}");
}

//! Defect 14 of `docs/simulating/found.md`, with openraft alone. The test asserts the wrong behaviour.

use openraft::error::{InstallSnapshotError, NetworkError, RPCError, RaftError};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::storage::Adaptor;
use openraft::{Config, Raft, RaftNetwork, RaftNetworkFactory, ServerState};
use openraft_memstore::{ClientRequest, MemStore, TypeConfig};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

type RpcResult<T, E = openraft::error::Infallible> = Result<T, RPCError<u64, (), RaftError<u64, E>>>;

/// The network of the leader. It reaches the only follower, which sends no requests.
#[derive(Clone)]
struct ToFollower {
    follower: Option<Raft<TypeConfig>>,
    /// Whether requests are lost unless they are empty heartbeats.
    loses_entries: bool,
}

impl RaftNetworkFactory<TypeConfig> for ToFollower {
    type Network = Self;

    async fn new_client(&mut self, _: u64, _: &()) -> Self {
        self.clone()
    }
}

impl RaftNetwork<TypeConfig> for ToFollower {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        if self.loses_entries && (request.prev_log_id.is_some() || !request.entries.is_empty()) {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            return Err(RPCError::Network(NetworkError::new(&std::io::Error::other("lost"))));
        }
        Ok(self.follower.as_ref().unwrap().append_entries(request).await.unwrap())
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> RpcResult<VoteResponse<u64>> {
        Ok(self.follower.as_ref().unwrap().vote(request).await.unwrap())
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        unreachable!("the log is too short for a snapshot")
    }
}

async fn start(id: u64, store: Arc<MemStore>, network: ToFollower) -> Raft<TypeConfig> {
    // `RaftStorage::save_committed` is documented as optional.
    store.enable_saving_committed.store(false, Relaxed);
    let (config, (log, machine)) = (Config { enable_elect: false, ..Config::default() }, Adaptor::new(store));
    Raft::new(id, Arc::new(config.validate().unwrap()), network, log, machine).await.unwrap()
}

#[tokio::test]
async fn defect_14_a_restarted_leader_confirms_a_stale_read() {
    use openraft::{RaftLogReader, RaftStorage};
    let unconnected = ToFollower { follower: None, loses_entries: false };
    let follower = Some(start(1, MemStore::new_async().await, unconnected).await);
    let mut store = MemStore::new_async().await;
    let leader =
        start(0, store.clone(), ToFollower { follower: follower.clone(), loses_entries: false }).await;
    leader.initialize(BTreeSet::from([0, 1])).await.unwrap();
    leader.wait(None).state(ServerState::Leader, "it is elected").await.unwrap();
    let write = |serial| ClientRequest { client: "x".into(), serial, status: format!("value {serial}") };
    let first = leader.client_write(write(1)).await.unwrap().log_id.index;
    leader.client_write(write(2)).await.unwrap();
    leader.shutdown().await.unwrap();

    // The vote and the log were durable. The state machine was saved only up to the first write.
    store.clear_state_machine().await;
    let saved = store.try_get_log_entries(..=first).await.unwrap();
    store.apply_to_state_machine(&saved).await.unwrap();
    let leader = start(0, store.clone(), ToFollower { follower, loses_entries: true }).await;

    leader.ensure_linearizable().await.unwrap();
    assert_eq!(store.get_state_machine().await.client_status["x"], "value 1");
}

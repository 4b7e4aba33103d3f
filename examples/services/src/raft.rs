//! openraft with its memory store, over axum and reqwest. The bug is real: Raft needs a durable vote and log, and this
//! store forgets both when its process is killed. `examples/openraft` has a durable store.

use crate::{Fallible, http_client, sleep};
use axum::{Json, Router, extract::State, routing::post};
use openraft::error::{Infallible, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::storage::Adaptor;
use openraft::{Config, Raft, RaftNetwork, RaftNetworkFactory, ServerState, SnapshotPolicy};
use openraft_memstore::{ClientRequest, MemStore, TypeConfig};
use serde::{Serialize, de::DeserializeOwned};
use std::collections::BTreeSet;
use std::sync::Arc;

type RaftHandle = State<Raft<TypeConfig>>;
type RpcResult<T, E = Infallible> = Result<T, RPCError<u64, (), RaftError<u64, E>>>;

/// The connection to the peer with this id.
struct RaftPeer(reqwest::Client, u64);

impl RaftPeer {
    async fn call<T: DeserializeOwned, E: std::error::Error + DeserializeOwned>(
        &self,
        path: &str,
        request: impl Serialize,
    ) -> RpcResult<T, E> {
        let failed = |error: reqwest::Error| RPCError::Network(NetworkError::new(&error));
        let response = self.0.post(format!("http://raft-{}:7000/{path}", self.1)).json(&request).send().await;
        let result: Result<T, RaftError<u64, E>> = response.map_err(failed)?.json().await.map_err(failed)?;
        result.map_err(|error| RPCError::RemoteError(RemoteError::new(self.1, error)))
    }
}

impl RaftNetworkFactory<TypeConfig> for RaftPeer {
    type Network = RaftPeer;

    async fn new_client(&mut self, target: u64, _: &()) -> RaftPeer {
        RaftPeer(self.0.clone(), target)
    }
}

impl RaftNetwork<TypeConfig> for RaftPeer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        self.call("append", request).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> RpcResult<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        self.call("snapshot", request).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> RpcResult<VoteResponse<u64>> {
        self.call("vote", request).await
    }
}

/// Runs the member whose id is the first argument.
#[tokio::main]
pub async fn main() -> Fallible {
    let id: u64 = std::env::args().nth(1).ok_or("the id is missing")?.parse()?;
    let config = Config {
        heartbeat_interval: 200,
        election_timeout_min: 600,
        election_timeout_max: 1_200,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(8),
        max_in_snapshot_log_to_keep: 2,
        snapshot_max_chunk_size: 200,
        ..Config::default()
    };
    let (log, machine) = Adaptor::new(MemStore::new_async().await);
    let raft =
        Raft::new(id, Arc::new(config.validate()?), RaftPeer(http_client(500), id), log, machine).await?;
    let write = async |raft: RaftHandle, Json(request)| {
        Json(raft.client_write(request).await.ok().map(|done| done.log_id.index))
    };
    let app = Router::new()
        .route(
            "/append",
            post(async |raft: RaftHandle, Json(request)| Json(raft.append_entries(request).await)),
        )
        .route(
            "/snapshot",
            post(async |raft: RaftHandle, Json(request)| Json(raft.install_snapshot(request).await)),
        )
        .route("/vote", post(async |raft: RaftHandle, Json(request)| Json(raft.vote(request).await)))
        .route("/write", post(write))
        .with_state(raft.clone());
    tokio::spawn(axum::serve(tokio::net::TcpListener::bind("0.0.0.0:7000").await?, app).into_future());
    if id == 0 {
        // This fails if a peer has been faster.
        let _ = raft.initialize(BTreeSet::from([0, 1, 2])).await;
    }
    let mut led = 0;
    loop {
        let leads =
            |now: &openraft::RaftMetrics<u64, ()>| now.state == ServerState::Leader && now.current_term > led;
        led = raft.metrics().wait_for(leads).await?.current_term;
        println!("leads term {led}");
    }
}

/// Makes ten writes, and repeats each at the next member until it is acknowledged.
#[tokio::main(flavor = "current_thread")]
pub async fn writer() {
    let (client, mut member) = (http_client(1_000), 0);
    for serial in 0..10 {
        let request = ClientRequest { client: "writer".into(), serial, status: serial.to_string() };
        loop {
            let response =
                client.post(format!("http://raft-{member}:7000/write")).json(&request).send().await;
            if let Ok(response) = response
                && let Ok(Some(index)) = response.json::<Option<u64>>().await
            {
                break println!("write {serial} has index {index}");
            }
            member = (member + 1) % 3;
            sleep(100).await;
        }
        sleep(500).await;
    }
}

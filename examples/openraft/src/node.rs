//! One member, over axum and reqwest.

use crate::Register;
use crate::log::FileLog;
use crate::machine::RegisterMachine;
use axum::{Json, Router, extract::State, routing::post};
use openraft::error::{Infallible, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::{Config, EmptyNode, Raft, RaftNetwork, RaftNetworkFactory, ServerState, SnapshotPolicy};
use serde::{Serialize, de::DeserializeOwned};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

type NodeHandle = State<Raft<Register>>;
type PeerResult<T, E = Infallible> = Result<T, RPCError<u64, EmptyNode, RaftError<u64, E>>>;

/// The connection to the peer with this id.
struct HttpPeer(reqwest::Client, u64);

impl HttpPeer {
    async fn call<T: DeserializeOwned, E: std::error::Error + DeserializeOwned>(
        &self,
        path: &str,
        request: impl Serialize,
    ) -> PeerResult<T, E> {
        let failed = |error: reqwest::Error| RPCError::Network(NetworkError::new(&error));
        let response = self.0.post(format!("http://raft-{}:7000/{path}", self.1)).json(&request).send().await;
        let result: Result<T, RaftError<u64, E>> = response.map_err(failed)?.json().await.map_err(failed)?;
        result.map_err(|error| RPCError::RemoteError(RemoteError::new(self.1, error)))
    }
}

impl RaftNetworkFactory<Register> for HttpPeer {
    type Network = HttpPeer;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> HttpPeer {
        HttpPeer(self.0.clone(), target)
    }
}

impl RaftNetwork<Register> for HttpPeer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Register>,
        _: RPCOption,
    ) -> PeerResult<AppendEntriesResponse<u64>> {
        self.call("append", request).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Register>,
        _: RPCOption,
    ) -> PeerResult<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        self.call("snapshot", request).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> PeerResult<VoteResponse<u64>> {
        self.call("vote", request).await
    }
}

/// Runs the member whose id is the first argument.
#[tokio::main]
pub(crate) async fn main() -> Result<(), Box<dyn std::error::Error>> {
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
    // The variable names the one precaution that is left out.
    let (machine, omitted) = (RegisterMachine::open()?, std::env::var("OMITTED")?);
    let snapshot = (omitted != "purge-waits").then(|| machine.durable.subscribe());
    let log = FileLog::open(omitted != "save-committed", snapshot)?;
    let network = HttpPeer(reqwest::Client::builder().timeout(Duration::from_millis(500)).build()?, id);
    let raft = Raft::new(id, Arc::new(config.validate()?), network, log, machine.clone()).await?;
    let write = async |raft: NodeHandle, Json(request)| {
        Json(raft.client_write(request).await.ok().map(|done| done.log_id.index))
    };
    let read = async move |raft: NodeHandle| {
        Json(raft.ensure_linearizable().await.ok().map(|_| Vec::from_iter(machine.value())))
    };
    let members = async |raft: NodeHandle, Json(voters): Json<BTreeSet<u64>>| {
        for voter in &voters {
            // If this fails, so does the change.
            let _ = raft.add_learner(*voter, EmptyNode {}, true).await;
        }
        Json(raft.change_membership(voters, true).await.ok().map(|done| done.log_id.index))
    };
    let app = Router::new()
        .route("/read", post(read))
        .route("/members", post(members))
        .route(
            "/append",
            post(async |raft: NodeHandle, Json(request)| Json(raft.append_entries(request).await)),
        )
        .route(
            "/snapshot",
            post(async |raft: NodeHandle, Json(request)| Json(raft.install_snapshot(request).await)),
        )
        .route("/vote", post(async |raft: NodeHandle, Json(request)| Json(raft.vote(request).await)))
        .route("/write", post(write))
        .with_state(raft.clone());
    tokio::spawn(axum::serve(tokio::net::TcpListener::bind("0.0.0.0:7000").await?, app).into_future());
    if id == 0 {
        // This fails if a peer has been faster.
        let _ = raft.initialize(BTreeSet::from([0, 1, 2])).await;
    }
    let mut led = 0;
    loop {
        let leads = |now: &openraft::RaftMetrics<u64, EmptyNode>| {
            now.state == ServerState::Leader && now.current_term > led
        };
        led = raft.metrics().wait_for(leads).await?.current_term;
        println!("leads term {led}");
    }
}

//! What the members of a cluster have in common: their settings, and their requests to each other over HTTP.
//! `examples/services` compiles this file too, with its own `TypeConfig`.

use super::TypeConfig;
use openraft::error::{Infallible, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::{Config, RaftNetwork, RaftNetworkFactory, RaftTypeConfig, SnapshotPolicy};
use serde::{Serialize, de::DeserializeOwned};

type PeerNode = <TypeConfig as RaftTypeConfig>::Node;
type PeerResult<T, E = Infallible> = Result<T, RPCError<u64, PeerNode, RaftError<u64, E>>>;

/// The connection to the peer with this id.
pub(super) struct HttpPeer(pub(super) reqwest::Client, pub(super) u64);

impl HttpPeer {
    #[expect(clippy::result_large_err, reason = "the network traits of openraft require this error")]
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

impl RaftNetworkFactory<TypeConfig> for HttpPeer {
    type Network = HttpPeer;

    async fn new_client(&mut self, target: u64, _: &PeerNode) -> HttpPeer {
        HttpPeer(self.0.clone(), target)
    }
}

impl RaftNetwork<TypeConfig> for HttpPeer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> PeerResult<AppendEntriesResponse<u64>> {
        self.call("append", request).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> PeerResult<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        self.call("snapshot", request).await
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> PeerResult<VoteResponse<u64>> {
        self.call("vote", request).await
    }
}

/// Returns settings with which a short run takes and transfers snapshots.
pub(super) fn config() -> Config {
    Config {
        heartbeat_interval: 200,
        election_timeout_min: 600,
        election_timeout_max: 1_200,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(8),
        max_in_snapshot_log_to_keep: 2,
        snapshot_max_chunk_size: 200,
        ..Config::default()
    }
}

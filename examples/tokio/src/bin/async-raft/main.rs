//! async-raft on a `TokioNode`, with calls between nodes, a durable log and clients.

mod network;
mod storage;

use async_raft::error::{ClientReadError, ClientWriteError};
use async_raft::raft::ClientWriteRequest;
use async_raft::{Config, Raft};
use network::{RpcMessage, RpcNetwork};
use seedfast::prelude::*;
use seedfast::{TokioHandle, TokioNode, TokioProcess};
use serde::{Deserialize, Serialize};
use std::cell::OnceCell;
use std::error::Error;
use std::sync::Arc;
use storage::{LoggedStorage, RegisterWrite, WriteDone};

type RegisterRaft = Raft<RegisterWrite, WriteDone, RpcNetwork, LoggedStorage>;

#[derive(Debug, Serialize, Deserialize)]
enum AsyncRaftRequest {
    Put(u64, u64),
    Get(u64),
}

#[derive(Debug, Serialize, Deserialize)]
enum AsyncRaftResponse {
    Done,
    Value(Option<u64>),
    NotLeader(Option<u64>),
    InDoubt,
}

#[derive(Default)]
struct AsyncRaftServer(OnceCell<RegisterRaft>);

async fn execute(
    raft: &RegisterRaft,
    storage: &LoggedStorage,
    request: AsyncRaftRequest,
) -> AsyncRaftResponse {
    match request {
        AsyncRaftRequest::Put(key, value) => {
            match raft.client_write(ClientWriteRequest::new(RegisterWrite { key, value })).await {
                Ok(_) => AsyncRaftResponse::Done,
                Err(ClientWriteError::ForwardToLeader(_, leader)) => AsyncRaftResponse::NotLeader(leader),
                Err(ClientWriteError::RaftError(_)) => AsyncRaftResponse::InDoubt,
            }
        }
        AsyncRaftRequest::Get(key) => match raft.client_read().await {
            Ok(()) => AsyncRaftResponse::Value(storage.get(key)),
            Err(ClientReadError::ForwardToLeader(leader)) => AsyncRaftResponse::NotLeader(leader),
            Err(ClientReadError::RaftError(_)) => AsyncRaftResponse::NotLeader(None),
        },
    }
}

impl TokioProcess for AsyncRaftServer {
    type Message = RpcMessage;
    type Request = AsyncRaftRequest;
    type Response = AsyncRaftResponse;

    async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
        let storage = Arc::new(LoggedStorage::recover(node.clone()).await);
        let network = Arc::new(RpcNetwork::new(node.clone()));
        let config = Arc::new(Config::build("registers".into()).validate()?);
        let raft =
            self.0.get_or_init(|| Raft::new(node.id().0.into(), config, network.clone(), storage.clone()));
        // A node that has any state refuses this.
        _ = raft.initialize(node.members().iter().map(|member| member.0.into()).collect()).await;
        tokio::spawn(network.serve(raft.clone()));
        loop {
            let (request, reply) = node.next_request().await;
            let raft = raft.clone();
            let storage = storage.clone();
            tokio::spawn(async move { reply.send(execute(&raft, &storage, request).await) });
        }
    }

    fn disposition(response: &AsyncRaftResponse) -> Disposition {
        match response {
            AsyncRaftResponse::Done | AsyncRaftResponse::Value(_) => Disposition::Completed,
            AsyncRaftResponse::NotLeader(leader) => Disposition::Redirect(leader.map(|id| NodeId(id as u8))),
            AsyncRaftResponse::InDoubt => Disposition::InDoubt,
        }
    }

    fn describe_state(&self) -> Option<String> {
        let metrics = self.0.get()?.metrics().borrow().clone();
        Some(format!(
            "{:?} in term {}, log ends at {}",
            metrics.state, metrics.current_term, metrics.last_log_index
        ))
    }
}

fn main() -> ExitCode {
    let returned = |response: &AsyncRaftResponse| match response {
        AsyncRaftResponse::Value(value) => Returned::Value(*value),
        _ => Returned::Done,
    };
    Protocol::new("async-raft", 3, |_| TokioNode::new(AsyncRaftServer::default()))
        .clients(3, ClientWorkload::registers(AsyncRaftRequest::Put, AsyncRaftRequest::Get, returned))
        .agree("one write at an index", |line| line.after(" at index "))
        // After a restart, the library waits 30 s before it campaigns.
        .recovers_within(Duration::from_secs(60))
        .main()
}

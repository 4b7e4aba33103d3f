//! openraft with its memory store, over axum and reqwest. The bug is real: Raft needs a durable vote and log, and this
//! store forgets both when its process is killed. `examples/openraft` has a durable store.

#[path = "../../openraft/src/node/peers.rs"]
mod peers;

use crate::{Fallible, http_client, sleep};
use axum::{Json, Router, extract::State, routing::post};
use openraft::storage::Adaptor;
use openraft::{Raft, ServerState};
use openraft_memstore::{ClientRequest, MemStore, TypeConfig};
use peers::{HttpPeer, config};
use std::collections::BTreeSet;
use std::sync::Arc;

type RaftHandle = State<Raft<TypeConfig>>;

/// Runs the member whose id is the first argument.
#[tokio::main]
pub async fn main() -> Fallible {
    let id: u64 = std::env::args().nth(1).ok_or("the id is missing")?.parse()?;
    let (log, machine) = Adaptor::new(MemStore::new_async().await);
    let raft =
        Raft::new(id, Arc::new(config().validate()?), HttpPeer(http_client(500), id), log, machine).await?;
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

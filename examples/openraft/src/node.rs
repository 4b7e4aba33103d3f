//! One member, over axum and reqwest.

mod peers;

use crate::Register as TypeConfig;
use crate::log::FileLog;
use crate::machine::RegisterMachine;
use axum::{Json, Router, extract::State, routing::post};
use openraft::{EmptyNode, Raft, ServerState};
use peers::{HttpPeer, config};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

type NodeHandle = State<Raft<TypeConfig>>;

/// Runs the member whose id is the first argument.
#[tokio::main]
pub(crate) async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let id: u64 = std::env::args().nth(1).ok_or("the id is missing")?.parse()?;
    // The variable names the one precaution that is left out.
    let (machine, omitted) = (RegisterMachine::open()?, std::env::var("OMITTED")?);
    let snapshot = (omitted != "purge-waits").then(|| machine.durable.subscribe());
    let log = FileLog::open(omitted != "save-committed", snapshot)?;
    let network = HttpPeer(reqwest::Client::builder().timeout(Duration::from_millis(500)).build()?, id);
    let raft = Raft::new(id, Arc::new(config().validate()?), network, log, machine.clone()).await?;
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

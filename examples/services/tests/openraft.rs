//! openraft with a durable store under every fault, while its members change and snapshots are sent.

use example_services::raft;
use openraft_memstore::ClientRequest;
use seedfast_host::prelude::*;
use serde::{Serialize, de::DeserializeOwned};

const NODES: u64 = 4;

/// Sends a request to a node, and moves on to the next node unless it succeeds.
async fn call<T: DeserializeOwned>(node: &mut u64, path: &str, request: impl Serialize) -> Option<T> {
    let client = reqwest::Client::builder().timeout(Duration::from_secs(1)).build().unwrap();
    let response = client.post(format!("http://raft-{node}:7000/{path}")).json(&request).send().await;
    let result: Option<T> = async { response.ok()?.json().await.ok()? }.await;
    if result.is_none() {
        *node = (*node + 1) % NODES;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    result
}

/// Writes and reads a register until both have succeeded fifteen times.
#[tokio::main(flavor = "current_thread")]
async fn client() {
    let (mut node, mut serial, mut rounds) = (0, seedfast_host::instance() as u64, 0);
    while rounds < 15 {
        serial += 10;
        let (write, request) = (
            record::write("x", serial),
            ClientRequest { client: "x".into(), serial, status: serial.to_string() },
        );
        let Some(_index): Option<u64> = call(&mut node, "write", request).await else { continue };
        write.ok();
        tokio::time::sleep(Duration::from_millis(400)).await;
        let read = record::read("x");
        let Some(value): Option<String> = call(&mut node, "read", "x").await else { continue };
        read.ok(value.parse().ok());
        rounds += 1;
    }
}

/// Replaces voters, shrinks the cluster to one and lets it grow again.
#[tokio::main(flavor = "current_thread")]
async fn operator() {
    let mut node = 0;
    for voters in [&[1, 2, 3][..], &[3], &[0, 1, 2, 3], &[0, 2]] {
        tokio::time::sleep(Duration::from_millis(1_500)).await;
        while call::<u64>(&mut node, "members", voters).await.is_none() {}
    }
}

#[seedfast::test(seeds = 100)]
fn openraft_with_a_durable_store() -> impl Scenario {
    Cluster::new()
        .programs("raft", NODES as u8, raft::main)
        .args(["{instance}"])
        .env("FIXED", "1")
        .clients("client", 2, client)
        .clients("operator", 1, operator)
}

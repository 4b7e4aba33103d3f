//! Four nodes under every fault, while their members change and snapshots are sent.

use crate::node;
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
    let (mut node, mut written, mut rounds) = (0, seedfast_host::instance() as u64, 0);
    while rounds < 15 {
        written += 10;
        let write = record::write("x", written);
        let Some(_index): Option<u64> = call(&mut node, "write", written).await else { continue };
        write.ok();
        tokio::time::sleep(Duration::from_millis(400)).await;
        let read = record::read("x");
        let Some(value): Option<Vec<u64>> = call(&mut node, "read", ()).await else { continue };
        read.ok(value);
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

fn cluster(name: &'static str, omitted: &str) -> Cluster {
    Cluster::new()
        .named(name)
        .programs("raft", NODES as u8, node::main)
        .args(["{instance}"])
        .env("OMITTED", omitted)
        .clients("client", 2, client)
        .clients("operator", 1, operator)
}

/// An application that avoids the defects in `docs/simulating/found.md`.
pub fn careful() -> Cluster {
    cluster("careful", "")
}

/// An application that does not save the commit index, which is optional.
pub fn stale_read() -> Cluster {
    cluster("stale-read", "save-committed")
}

/// An application that purges its log as soon as openraft asks for it.
pub fn early_purge() -> Cluster {
    cluster("early-purge", "purge-waits")
}

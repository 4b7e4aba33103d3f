//! The calls of a `TokioClient` beside more long polls than it has connections.

#[path = "../program/watcher.rs"]
mod watcher;

use crate::monitoring::{METRICS, metric, when_ready};
use crate::processes::{Site, wait_for};
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_node::launcher::PATIENCE;
use seedfast_protocol::{CallError, Client, TokioClient};
use std::time::Duration;
use tokio::task::{JoinHandle, yield_now};
use watcher::{Watcher, WatcherRequest};

const ATTEMPT: Duration = Duration::from_millis(500);

/// Runs a test with a client of three nodes. Afterwards its calls still run, and must be within the limit of connections.
fn with_client(test: impl AsyncFnOnce(&TokioClient<Watcher>)) {
    let site = Site::new();
    (0..3).for_each(|node| site.format_with(node, ""));
    let nodes = [0, 1, 2].map(|node| site.serve_build("watcher", node, METRICS));
    let addresses = nodes.each_ref().map(when_ready);
    let client = Client::<Watcher>::new("tally", &site.cluster).unwrap();
    // The long polls outlast the test.
    let client = client.with_attempt_timeout(ATTEMPT).with_timeout(PATIENCE * 10).into_tokio();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        client.call(&WatcherRequest::Write).await.unwrap();
        tokio::time::timeout(PATIENCE, test(&client)).await.expect("the calls complete");
    });
    let connections = || addresses.iter().map(|node| metric(node, "seedfast_connected_clients")).sum::<f64>();
    wait_for("at most 384 connections", || (connections() <= 384.0).then_some(()));
}

async fn begin(
    client: &TokioClient<Watcher>,
    count: usize,
    request: WatcherRequest,
) -> Vec<JoinHandle<Result<u8, CallError>>> {
    let mut calls = Vec::new();
    for _ in 0..count {
        let client = client.clone();
        calls.push(tokio::spawn(async move { client.call(&request).await }));
        yield_now().await;
    }
    calls
}

/// Wherever a call begins, two of these reads have to leave a node that does not respond to them.
async fn read_at_each_node(client: &TokioClient<Watcher>) {
    for node in [0, 2, 1] {
        assert_eq!(client.call(&WatcherRequest::Read(PeerSet::one(NodeId(node)))).await, Ok(node));
    }
}

#[test]
fn a_call_leaves_a_node_that_hangs_beside_any_number_of_long_polls() {
    with_client(async |client| {
        for (count, request) in
            [(100, WatcherRequest::Watch), (900, WatcherRequest::Watch), (100, WatcherRequest::Lock)]
        {
            begin(client, count, request).await;
            read_at_each_node(client).await;
            client.call(&WatcherRequest::Write).await.unwrap();
        }
    });
}

#[test]
fn long_polls_of_the_same_variant_leave_the_reserve() {
    with_client(async |client| {
        begin(client, 256 + 16, WatcherRequest::Read(PeerSet::EMPTY)).await;
        read_at_each_node(client).await;
    });
}

#[test]
fn requests_that_outlast_every_attempt_complete_without_slots_for_overdue_ones() {
    with_client(async |client| {
        begin(client, 150, WatcherRequest::Watch).await;
        for call in begin(client, 150, WatcherRequest::Slow(4 * ATTEMPT.as_millis() as u64)).await {
            call.await.unwrap().unwrap();
        }
    });
}

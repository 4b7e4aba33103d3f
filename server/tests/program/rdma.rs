//! Replicas whose RDMA card connects and cannot send. `rdma_card.c` is that card, and the guest tests one that works.
#![cfg(target_os = "linux")]

use crate::common::{Cluster, program};
use seedfast_server::launcher::ChildProcess;
use std::process::Command;

const CANNOT_SEND: &str = "but cannot send; use one with InfiniBand or RoCE";
const SEND_FAILED: &str = "but its first send has failed";

/// Starts three replicas on cards that have this fault.
fn start(fault: &str, rdma: &str) -> Cluster {
    let mut cluster = Cluster::formatted(3);
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/program/rdma_card.c");
    let library = cluster.directory.path("librdmacm.so.1");
    assert!(
        Command::new("cc").args(["-shared", "-fPIC", "-o", &library, source]).status().unwrap().success()
    );
    let (directory, list) = (cluster.directory.0.clone(), cluster.list.clone());
    for node in &mut cluster.nodes {
        let mut serve = node.serve_command(program(), &list);
        serve.args(["--rdma", rdma]).env("LD_LIBRARY_PATH", &directory).env("FAULT", fault);
        node.child =
            Some(ChildProcess::spawn(&mut serve, &directory.join(format!("{}.log", node.id))).unwrap());
    }
    cluster
}

#[track_caller]
fn falls_back(fault: &str, cause: &str) {
    let cluster = start(fault, "prefer");
    assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
    cluster.wait_for_log(0, "uses TCP, because RDMA failed");
    cluster.wait_for_log(0, cause);
}

#[test]
fn a_card_that_refuses_sends_is_replaced_by_tcp() {
    falls_back("refused-send", CANNOT_SEND);
}

#[test]
fn a_card_that_refuses_sends_rejects_requests_so_that_their_senders_fall_back() {
    let log = start("refused-send", "prefer").wait_for_log(0, "card: the request is closed");
    assert!(!log.contains("card: the request is accepted"), "{log}");
}

#[test]
fn a_failed_poll_ends_the_connection() {
    falls_back("failed-poll", SEND_FAILED);
}

#[test]
fn a_fatal_event_of_the_device_ends_the_connection() {
    falls_back("fatal-event", SEND_FAILED);
}

#[test]
fn a_send_that_never_completes_is_given_up() {
    falls_back("silence", "rdma:127.0.0.1");
}

#[test]
fn a_replica_that_requires_rdma_names_the_card_as_the_cause() {
    let log = start("refused-send", "require").wait_for_log(0, CANNOT_SEND);
    assert!(!log.contains("--peer-secret-file") && !log.contains("uses TCP"), "{log}");
}

#[test]
fn a_rejected_replica_names_the_card_of_its_peer_as_a_cause() {
    start("rejected", "require").wait_for_log(0, "listens there, and can send over RDMA");
}

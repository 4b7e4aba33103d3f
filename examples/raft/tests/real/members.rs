//! The members change while clients write and nodes are killed.

use crate::nodes::{RealNodes, free_address};
use crate::{PATIENCE, RAFT, connect, increment, repeat_until};
use raft::StoreRequest::{AddNode, Get, HandOver, Put, RemoveNode, Snapshot};
use raft::StoreResponse::{Done, Value, Written};
use raft::{Raft, StoreRequest};
use seedfast::Client;
use seedfast::prelude::NodeId;
use seedfast_node::launcher::{POLL_INTERVAL, poll, run_to_success};
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::thread::{self, JoinHandle};

/// One client, which is given only the founders, and counts its key up without a pause.
struct CountingWriter {
    acknowledged: Receiver<()>,
    thread: JoinHandle<u64>,
}

impl CountingWriter {
    fn start(mut client: Client<Raft>, key: u64) -> Self {
        repeat_until(&mut client, Put(key, 0), Written);
        let (sender, acknowledged) = channel();
        let thread = thread::spawn(move || {
            let mut value = 0;
            while sender.send(()).is_ok() {
                value += 1;
                increment(&mut client, key, value);
            }
            value
        });
        CountingWriter { acknowledged, thread }
    }

    /// Waits for a write that begins after this call.
    fn await_write(&self) {
        self.acknowledged.try_iter().for_each(drop);
        for _ in 0..2 {
            self.acknowledged.recv_timeout(2 * PATIENCE).expect("the client is served");
        }
    }

    /// Returns the last value that was acknowledged.
    fn finish(self) -> u64 {
        drop(self.acknowledged);
        self.thread.join().unwrap()
    }
}

struct ChangingCluster {
    nodes: RealNodes,
    admin: Client<Raft>,
    writers: Vec<CountingWriter>,
}

impl ChangingCluster {
    fn request(&mut self, request: StoreRequest) {
        self.request_with_kills(request, &[]);
    }

    /// Kills and restarts `victims` while the request is under way. Afterwards, every writer must be served.
    fn request_with_kills(&mut self, request: StoreRequest, victims: &[u8]) {
        thread::scope(|scope| {
            scope.spawn(|| repeat_until(&mut self.admin, request, Done));
            // A change takes about as many round trips as this.
            self.writers[0].await_write();
            self.nodes.kill(victims);
            victims.iter().for_each(|node| self.nodes.start(*node));
        });
        self.writers.iter().for_each(CountingWriter::await_write);
    }

    fn leader(&mut self) -> u8 {
        self.admin.call(&Get(0)).unwrap();
        self.admin.node().0
    }

    /// Waits until `status` reports exactly these members, and all as ready.
    #[track_caller]
    fn await_members(&self, members: &[u8]) {
        let status = format!("status --json --cluster {}", self.nodes.list(members));
        let expected = format!("\"members\":{members:?}").replace(' ', "");
        let mut report = String::new();
        let found = poll(PATIENCE, 5 * POLL_INTERVAL, || {
            let output = self.nodes.command(&status).output().unwrap();
            report = String::from_utf8_lossy(&output.stdout).split_whitespace().collect();
            (output.status.success() && report.split_once("\"nodes\"")?.0.contains(&expected)).then_some(())
        });
        assert!(found.is_some(), "{report}");
    }
}

#[test]
fn every_node_is_replaced_and_three_become_five_and_three_again() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB"; 3]);
    let writers = (0..4).map(|key| CountingWriter::start(connect(&nodes), key)).collect();
    let mut cluster = ChangingCluster { admin: connect(&nodes), nodes, writers };

    // The leader is lost, and a spare takes over its address.
    cluster.request(HandOver(NodeId(0)));
    cluster.nodes.kill(&[0]);
    cluster.request(RemoveNode(NodeId(0)));
    // After a checkpoint, the spare needs a snapshot.
    cluster.request(Snapshot);
    cluster.nodes.join(3, cluster.nodes.addresses[&0].clone());
    cluster.request_with_kills(AddNode(NodeId(3)), &[3]);
    cluster.await_members(&[1, 2, 3]);

    for node in [4, 5] {
        cluster.nodes.join(node, free_address());
        let leader = cluster.leader();
        cluster.request_with_kills(AddNode(NodeId(node)), &[leader]);
    }
    cluster.await_members(&[1, 2, 3, 4, 5]);

    // Five members serve without two.
    cluster.nodes.kill(&[2, 3]);
    cluster.request(HandOver(NodeId(1)));
    [2, 3].into_iter().for_each(|node| cluster.nodes.start(node));
    // The leader removes itself, keeps running, and returns after a kill of all nodes.
    cluster.request(RemoveNode(NodeId(1)));
    cluster.request_with_kills(RemoveNode(NodeId(2)), &[1, 2, 3, 4, 5]);
    cluster.await_members(&[3, 4, 5]);

    // None of the addresses that the clients were given remains.
    cluster.nodes.kill(&[1, 2, 3]);
    cluster.nodes.join(6, free_address());
    cluster.request(AddNode(NodeId(6)));
    cluster.request_with_kills(RemoveNode(NodeId(3)), &[4, 5, 6]);
    cluster.await_members(&[4, 5, 6]);

    let ChangingCluster { mut nodes, mut admin, writers } = cluster;
    let values: Vec<_> = writers.into_iter().map(CountingWriter::finish).collect();
    for node in [4, 5, 6] {
        repeat_until(&mut admin, HandOver(NodeId(node)), Done);
        for (key, value) in (0..).zip(&values) {
            assert_eq!(admin.call(&Get(key)), Ok(Value(Some(*value))));
        }
    }
    nodes.kill(&[4, 5, 6]);
    println!("{values:?} writes\n{}", nodes.replay());
}

#[test]
fn a_backup_without_founders_is_restored_on_new_machines() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let shell = |line| run_to_success(Command::new("sh").args(["-c", line]).current_dir(&directory)).unwrap();
    let mut nodes = RealNodes::with_sizes(RAFT, directory.path(), &["1MiB"]);
    let mut client = connect(&nodes);
    repeat_until(&mut client, Put(1, 5), Written);
    for node in [1, 2] {
        nodes.join(node, free_address());
        repeat_until(&mut client, AddNode(NodeId(node)), Done);
    }
    repeat_until(&mut client, RemoveNode(NodeId(0)), Done);
    nodes.kill(&[0, 1, 2]);
    shell("tar -cf backup.tar raft-data/node-1 raft-data/node-2");

    [1, 2].into_iter().for_each(|node| nodes.start(node));
    repeat_until(&mut client, Put(1, 6), Written);
    repeat_until(&mut client, RemoveNode(NodeId(2)), Done);
    nodes.kill(&[1, 2]);

    shell("rm -r raft-data && tar -xf backup.tar");
    nodes.addresses = [1, 2].map(|node| (node, free_address())).into();
    nodes.cluster = nodes.list(&[1, 2]);
    for (node, address) in nodes.addresses.clone() {
        nodes.start_with(node, &["--address", &address]);
    }
    let mut client = connect(&nodes);
    repeat_until(&mut client, HandOver(NodeId(2)), Done);
    assert_eq!(client.call(&Get(1)), Ok(Value(Some(5))));
    nodes.kill(&[1, 2]);
    nodes.replay();
}

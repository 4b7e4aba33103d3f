//! Proves each defect of `docs/simulating/found.md` with OmniPaxos alone: its `MemoryStorage`, and links that keep their order.
//!
//! Every test asserts the wrong behaviour, so it fails when a release fixes the defect.

use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, Snapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq)]
struct Insert<const SNAPSHOTS: bool>(u8);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Keys(BTreeSet<u8>);

impl<const S: bool> Entry for Insert<S> {
    type Snapshot = Keys;
}

impl<const S: bool> Snapshot<Insert<S>> for Keys {
    fn create(entries: &[Insert<S>]) -> Self {
        Keys(entries.iter().map(|entry| entry.0).collect())
    }

    fn merge(&mut self, delta: Self) {
        self.0.extend(delta.0);
    }

    fn use_snapshots() -> bool {
        S
    }
}

/// Three servers, and the messages in transit in the order in which they were sent.
struct Servers<const S: bool> {
    servers: Vec<OmniPaxos<Insert<S>, MemoryStorage<Insert<S>>>>,
    in_transit: Vec<Message<Insert<S>>>,
}

fn configuration(configuration_id: u32) -> ClusterConfig {
    ClusterConfig { configuration_id, nodes: vec![1, 2, 3], flexible_quorum: None }
}

impl<const S: bool> Servers<S> {
    /// Starts three servers, led by server 1, that have decided the key 1.
    fn new() -> Self {
        let build = |pid| {
            let server = ServerConfig { pid, ..ServerConfig::default() };
            configuration(1).build_for_server(server, MemoryStorage::default()).unwrap()
        };
        let mut servers = Servers { servers: (1..=3).map(build).collect(), in_transit: Vec::new() };
        servers.get(1).try_become_leader();
        servers.get(1).append(Insert(1)).unwrap();
        servers.settle(&[1, 2, 3]);
        assert_eq!(servers.get(3).get_decided_idx(), 1);
        servers
    }

    fn get(&mut self, pid: u64) -> &mut OmniPaxos<Insert<S>, MemoryStorage<Insert<S>>> {
        &mut self.servers[pid as usize - 1]
    }

    fn collect(&mut self) {
        self.servers.iter_mut().for_each(|server| server.take_outgoing_messages(&mut self.in_transit));
    }

    /// Delivers the oldest message on one link.
    fn deliver(&mut self, from: u64, to: u64) {
        self.collect();
        let is_on_link = |message: &Message<_>| (message.get_sender(), message.get_receiver()) == (from, to);
        let message = self.in_transit.remove(self.in_transit.iter().position(is_on_link).unwrap());
        self.get(to).handle_incoming(message);
    }

    /// Delivers all messages to the servers of `among`, and loses the others.
    fn settle(&mut self, among: &[u64]) {
        self.collect();
        while !self.in_transit.is_empty() {
            let message = self.in_transit.remove(0);
            if among.contains(&message.get_receiver()) {
                self.get(message.get_receiver()).handle_incoming(message);
            }
            self.collect();
        }
    }
}

#[test]
fn defect_11_a_delta_snapshot_loses_decided_entries() {
    let mut servers = Servers::<true>::new();
    servers.get(1).append(Insert(2)).unwrap();
    servers.settle(&[1, 2]);
    servers.get(3).reconnected(1);
    servers.settle(&[1, 2, 3]);
    let log = servers.get(3).read_decided_suffix(0).unwrap();
    let [LogEntry::Snapshotted(entry)] = &log[..] else { panic!("{log:?}") };
    assert_eq!(entry.trimmed_idx, 2);
    assert_eq!(entry.snapshot, Keys([2].into()), "the key 1 is missing");
}

#[test]
fn defect_12_a_stop_sign_is_counted_twice_and_hides_decided_entries() {
    let mut servers = Servers::<false>::new();
    servers.get(1).reconfigure(configuration(2), None).unwrap();
    servers.settle(&[1, 2, 3]);
    assert!(servers.get(3).is_reconfigured().is_some());
    assert_eq!(servers.get(3).read_decided_suffix(0).unwrap()[0], LogEntry::Decided(Insert(1)));

    servers.get(3).reconnected(1);
    servers.settle(&[1, 2, 3]);
    assert_eq!([1, 3].map(|pid| servers.get(pid).get_accepted_idx()), [2, 3]);
    assert!(servers.get(3).is_reconfigured().is_none());
    assert_eq!(servers.get(3).read_decided_suffix(0), Some(vec![]), "two entries are decided");
}

#[test]
#[should_panic(expected = "log sync from 1 would overwrite decided entries up to 2")]
fn defect_13_the_response_to_an_old_promise_fails_an_assertion() {
    let mut servers = Servers::<false>::new();
    servers.get(1).append(Insert(2)).unwrap();
    servers.settle(&[1, 2]);
    // Server 3 reconnects twice, so the leader sends it two prepares. It promises after each further reconnection.
    for _ in 0..2 {
        servers.get(3).reconnected(1);
        servers.deliver(3, 1);
    }
    servers.deliver(1, 3);
    servers.get(3).reconnected(1);
    servers.deliver(1, 3);
    // The leader responds to a promise, a request for a prepare, and a promise.
    (0..3).for_each(|_| servers.deliver(3, 1));
    servers.deliver(1, 3);
    servers.get(3).reconnected(1);
    (0..2).for_each(|_| servers.deliver(1, 3));
}

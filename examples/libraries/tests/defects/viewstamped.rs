//! viewstamped-replication 0.9.0.

use viewstamped_replication::buffer::{BufferedMailbox, ProtocolPayload};
use viewstamped_replication::{Client, Protocol, Replica, Service};

#[derive(Clone, serde::Serialize, serde::Deserialize)]
struct Sum(u64);

impl Protocol for Sum {
    type Request = u64;
    type Prediction = ();
    type Reply = u64;
    type Checkpoint = Self;
}

impl Service for Sum {
    fn predict(&self, _: &u64) {}

    fn checkpoint(&self) -> Self {
        self.clone()
    }

    fn invoke(&mut self, amount: &u64, _: &()) -> u64 {
        self.0 += amount;
        self.0
    }
}

struct Group([(Replica<Sum>, BufferedMailbox<Sum>); 3]);

impl Group {
    fn new() -> Self {
        Group([0, 1, 2].map(|index| (Replica::new(3.into(), index, Sum(0)), BufferedMailbox::default())))
    }

    fn add(&mut self, node: usize, amount: u64) {
        let (replica, mailbox) = &mut self.0[node];
        replica.handle_request(Client::new(3.into()).new_request(amount), mailbox);
    }

    fn time_out(&mut self, node: usize) {
        let (replica, mailbox) = &mut self.0[node];
        replica.idle(mailbox);
    }

    /// Delivers what a node has sent to the `reachable` ones, and drops the rest.
    fn deliver(&mut self, from: usize, reachable: &[usize]) {
        let mut sent = Vec::new();
        for message in self.0[from].1.drain_broadcast() {
            sent.extend((0..3).filter(|to| *to != from).map(|to| (to, message.clone())));
        }
        sent.extend(self.0[from].1.drain_send().map(|mail| (mail.destination, mail.payload)));
        for (to, message) in sent.into_iter().filter(|(to, _)| reachable.contains(to)) {
            let (replica, mailbox) = &mut self.0[to];
            match message {
                ProtocolPayload::Prepare(body) => replica.handle_prepare(body, mailbox),
                ProtocolPayload::PrepareOk(body) => replica.handle_prepare_ok(body, mailbox),
                ProtocolPayload::Commit(body) => replica.handle_commit(body, mailbox),
                ProtocolPayload::StartViewChange(body) => replica.handle_start_view_change(body, mailbox),
                ProtocolPayload::DoViewChange(body) => replica.handle_do_view_change(body, mailbox),
                ProtocolPayload::StartView(body) => replica.handle_start_view(body, mailbox),
                other => panic!("unexpected {other:?}"),
            }
        }
    }

    fn settle(&mut self, connected: &[usize]) {
        connected.repeat(9).into_iter().for_each(|from| self.deliver(from, connected));
    }

    fn replies(&mut self, node: usize) -> Vec<u64> {
        self.0[node].1.drain_replies().map(|mail| mail.payload.payload).collect()
    }
}

#[test]
fn defect_35_a_request_during_a_view_change_loses_a_write() {
    let mut group = Group::new();
    group.add(0, 100);
    group.settle(&[0, 2]);
    assert_eq!(group.replies(0), [100]);

    group.time_out(1);
    group.add(1, 1);
    group.settle(&[1, 2]);
    assert_eq!(group.replies(1), [1], "the right sum is 101");
}

#[test]
fn defect_36_a_replica_that_has_missed_a_view_change_never_rejoins() {
    let mut group = Group::new();
    group.time_out(2);
    group.deliver(2, &[]);
    group.time_out(1);
    group.settle(&[0, 1]);

    // The primary and replica 2 are a majority, and lose no further message.
    group.add(1, 1);
    for _ in 0..1000 {
        group.time_out(1);
        group.time_out(2);
        group.settle(&[1, 2]);
    }
    assert!(group.replies(1).is_empty());

    group.time_out(1);
    group.settle(&[0, 1]);
    assert_eq!(group.replies(1), [1]);
}

#[test]
#[should_panic = "attempt to subtract with overflow"]
fn defect_37_a_former_primary_that_has_committed_nothing_panics() {
    let mut group = Group::new();
    group.add(0, 1);
    group.time_out(1);
    group.settle(&[1, 2]);
    group.time_out(1);
    group.deliver(1, &[0]);
}

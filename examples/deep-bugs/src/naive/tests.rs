//! Directed schedules, which show that the rarest bugs break their protocols.

use super::*;
use crate::paxos::PaxosBug;
use crate::raft::RaftBug;
use crate::subjects::{factory, paxos_nodes, raft_nodes};
use crate::zab::{SmallZab, ZabBug};
use std::panic::{AssertUnwindSafe, catch_unwind};

const ELECTION: u16 = 0;
const TICK: u16 = 1;
/// The timer at which a leader of Zab proposes.
const LOAD: u16 = 2;

fn zab_nodes(bug: ZabBug) -> SubjectNodes {
    factory(move |batch| SmallZab::new(bug, batch))
}

impl NaiveWorld {
    /// Discards all messages, and lets `leader` campaign with `voter`.
    fn elect(&mut self, leader: usize, voter: usize) {
        self.messages.clear();
        self.fire(leader, ELECTION);
        self.exchange(leader, voter, 4);
    }

    fn deliver_some(&mut self, from: u8, to: usize, most: usize) {
        let on_link = |message: &mut (usize, Input)| {
            message.0 == to && matches!(message.1, Input::Receive { from: node, .. } if node.0 == from)
        };
        for (to, input) in self.messages.extract_if(.., on_link).take(most).collect::<Vec<_>>() {
            self.turn(to, input);
        }
    }

    fn deliver(&mut self, from: usize, to: usize) {
        self.deliver_some(from as u8, to, usize::MAX);
    }

    fn complete_one(&mut self, node: usize) -> bool {
        let Some(at) = self.operations.iter().position(|operation| operation.0 == node) else {
            return false;
        };
        let (_, operation) = self.operations.remove(at);
        self.complete(node, operation);
        true
    }

    fn sync(&mut self, node: usize) {
        while self.complete_one(node) {}
    }

    fn exchange(&mut self, a: usize, b: usize, rounds: usize) {
        for _ in 0..rounds {
            self.sync(a);
            self.deliver(a, b);
            self.sync(b);
            self.deliver(b, a);
        }
    }

    fn fire(&mut self, node: usize, timer: u16) {
        self.turn(node, Input::Timer { id: TimerId(timer) });
    }

    fn put(&mut self, node: usize, value: u64) {
        self.request(node, BenchRequest::Put(0, value), value);
    }

    fn crash(&mut self, node: usize) {
        self.messages.clear();
        self.start(node);
        self.sync(node);
    }
}

/// Lets n0 lead, and checks that the schedule then breaks only the second of the variants.
fn breaks_second(variants: [SubjectNodes; 2], schedule: fn(&mut NaiveWorld)) {
    let is_broken = variants.map(|factory| {
        let world = &mut NaiveWorld::new(Random::from_seed(0), factory, 8);
        (0..3).for_each(|node| world.sync(node));
        world.fire(0, ELECTION);
        world.exchange(0, 1, 4);
        world.exchange(0, 2, 4);
        catch_unwind(AssertUnwindSafe(|| schedule(world))).is_err()
    });
    assert_eq!(is_broken, [false, true]);
}

#[test]
fn stale_flush_loses_a_committed_entry() {
    breaks_second([RaftBug::None, RaftBug::StaleFlush].map(raft_nodes), |world| {
        // n1 is still writing three entries when their leader crashes and loses them.
        (1..=3).for_each(|value| world.put(0, value));
        world.deliver(0, 1);
        world.crash(0);
        // n2 wins, and replaces them while the last two are on their way to the disk of n1.
        world.fire(2, ELECTION);
        world.exchange(2, 0, 1);
        world.deliver_some(2, 1, 1);
        world.complete_one(1);
        world.put(2, 10);
        world.deliver(2, 1);
        world.complete_one(1);
        world.sync(2);
        world.deliver(1, 2);
        // n1 crashes before its next write, and leads.
        world.crash(1);
        world.fire(1, ELECTION);
        world.exchange(1, 0, 6);
    });
}

#[test]
fn reused_read_id_serves_a_stale_read() {
    breaks_second([RaftBug::None, RaftBug::ReusedReadId].map(raft_nodes), |world| {
        // A retry of a read and a confirmation stay on the link from n1 to n0.
        world.request(1, BenchRequest::Get(0), 0);
        (0..2).for_each(|_| world.fire(1, TICK));
        world.deliver_some(1, 0, 1);
        world.deliver(0, 1);
        world.exchange(0, 2, 1);
        // n2 wins and writes. Then n0 gets a read, and both old messages.
        world.fire(2, ELECTION);
        world.exchange(2, 1, 3);
        world.put(2, 5);
        world.exchange(2, 1, 3);
        world.request(0, BenchRequest::Get(0), 0);
        world.deliver(1, 0);
    });
}

#[test]
fn commit_any_ballot_applies_an_old_vote() {
    breaks_second([PaxosBug::None, PaxosBug::CommitAnyBallot].map(paxos_nodes), |world| {
        world.put(0, 1);
        world.elect(1, 2);
        world.put(1, 2);
        world.exchange(1, 2, 2);
        world.messages.clear();
        world.fire(1, TICK);
        world.deliver(1, 0);
    });
}

#[test]
fn stale_waiter_confirms_a_lost_write() {
    breaks_second([PaxosBug::None, PaxosBug::StaleWaiter].map(paxos_nodes), |world| {
        world.put(0, 1);
        world.elect(1, 2);
        world.put(1, 2);
        world.exchange(1, 2, 2);
        world.fire(0, TICK);
        world.exchange(0, 2, 1);
        world.elect(0, 2);
    });
}

#[test]
fn volatile_promise_lets_two_leaders_decide() {
    breaks_second([PaxosBug::None, PaxosBug::VolatilePromise].map(paxos_nodes), |world| {
        world.fire(1, ELECTION);
        world.sync(1);
        world.deliver(1, 2);
        world.deliver(2, 1);
        world.crash(2);
        world.put(0, 1);
        world.exchange(0, 2, 2);
        world.put(1, 2);
        world.exchange(1, 2, 2);
    });
}

#[test]
fn reused_ballot_has_two_values() {
    breaks_second([PaxosBug::None, PaxosBug::ReusedBallot].map(paxos_nodes), |world| {
        world.fire(1, ELECTION);
        world.deliver(1, 0);
        world.deliver(1, 2);
        world.sync(0);
        world.sync(2);
        world.deliver(0, 1);
        world.deliver(2, 1);
        world.put(1, 1);
        world.deliver(1, 2);
        world.crash(1);
        world.elect(1, 0);
        world.put(1, 2);
        world.exchange(1, 0, 2);
        world.messages.clear();
        world.fire(1, TICK);
        world.deliver(1, 2);
    });
}

#[test]
fn stale_promise_hides_a_decision() {
    breaks_second([PaxosBug::None, PaxosBug::StalePromise].map(paxos_nodes), |world| {
        world.fire(1, ELECTION);
        world.sync(1);
        world.deliver(1, 2);
        world.sync(2);
        let late = std::mem::take(&mut world.messages);
        world.elect(2, 0);
        world.put(2, 1);
        world.exchange(2, 0, 2);
        world.fire(1, ELECTION);
        world.fire(1, ELECTION);
        world.sync(1);
        world.messages = late;
        world.deliver(2, 1);
        world.put(1, 2);
        world.exchange(1, 0, 2);
    });
}

#[test]
fn ack_before_sync_loses_a_committed_entry() {
    breaks_second([ZabBug::None, ZabBug::AckBeforeSync].map(zab_nodes), |world| {
        world.fire(0, LOAD);
        world.sync(0);
        world.crash(0);
        world.fire(0, ELECTION);
        world.exchange(0, 1, 1);
        world.sync(0);
        world.deliver(0, 1);
        world.deliver(1, 0);
        world.crash(1);
        world.elect(1, 2);
        world.fire(1, LOAD);
        world.exchange(1, 2, 2);
    });
}

#[test]
fn epoch_before_history_elects_an_old_history() {
    breaks_second([ZabBug::None, ZabBug::EpochBeforeHistory].map(zab_nodes), |world| {
        world.fire(0, LOAD);
        world.exchange(0, 2, 2);
        world.crash(0);
        world.fire(0, ELECTION);
        world.exchange(0, 1, 1);
        world.deliver(0, 1);
        world.complete_one(1);
        world.crash(1);
        world.elect(1, 2);
        world.fire(1, LOAD);
        world.exchange(1, 2, 2);
    });
}

#[test]
fn heartbeat_ack_loses_a_committed_entry() {
    breaks_second([ZabBug::None, ZabBug::HeartbeatAck].map(zab_nodes), |world| {
        world.fire(0, LOAD);
        world.fire(0, TICK);
        world.sync(0);
        world.deliver(0, 1);
        world.deliver(1, 0);
        world.crash(1);
        world.elect(1, 2);
        world.fire(1, LOAD);
        world.exchange(1, 2, 2);
    });
}

#[test]
fn late_truncation_loses_a_committed_entry() {
    breaks_second([ZabBug::None, ZabBug::LateTruncation].map(zab_nodes), |world| {
        world.fire(0, LOAD);
        let late = std::mem::take(&mut world.messages);
        world.fire(0, LOAD);
        world.exchange(0, 1, 1);
        world.messages = late;
        world.deliver(0, 1);
        world.elect(1, 2);
        world.fire(1, LOAD);
        world.exchange(1, 2, 2);
    });
}

#[test]
fn old_epoch_ack_commits_behind_the_new_leader() {
    breaks_second([ZabBug::None, ZabBug::OldEpochAck].map(zab_nodes), |world| {
        world.fire(2, ELECTION);
        world.sync(2);
        world.deliver(2, 1);
        world.fire(0, LOAD);
        world.exchange(0, 1, 2);
        world.exchange(2, 1, 3);
        world.fire(2, LOAD);
        world.exchange(2, 1, 2);
    });
}

#[test]
fn correct_variants_hold_under_arbitrary_delays() {
    for factory in [raft_nodes(RaftBug::None), paxos_nodes(PaxosBug::None), zab_nodes(ZabBug::None)] {
        (0..300).for_each(|seed| run(seed, factory.clone()));
    }
}

//! Directed schedules, which show that the rarest bugs break their protocols.

use super::*;
use crate::raft::RaftBug;
use crate::subjects::raft_nodes;
use std::panic::{AssertUnwindSafe, catch_unwind};

impl NaiveWorld {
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
        self.request(node, StoreRequest::Put(0, value), value);
    }

    fn crash(&mut self, node: usize) {
        self.messages.clear();
        self.start(node);
        self.sync(node);
    }
}

/// Lets n0 lead, and checks that the schedule then breaks only the second of the variants.
fn breaks_second(variants: [NodeFactory; 2], schedule: fn(&mut NaiveWorld)) {
    let is_broken = variants.map(|factory| {
        let world = &mut NaiveWorld::new(Random::from_seed(0), factory, 8);
        (0..3).for_each(|node| world.sync(node));
        world.fire(0, 0);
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
        world.fire(2, 0);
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
        world.fire(1, 0);
        world.exchange(1, 0, 6);
    });
}

#[test]
fn reused_read_id_serves_a_stale_read() {
    breaks_second([RaftBug::None, RaftBug::ReusedReadId].map(raft_nodes), |world| {
        // A retry of a read and a confirmation stay on the link from n1 to n0.
        world.request(1, StoreRequest::Get(0), 0);
        (0..2).for_each(|_| world.fire(1, 1));
        world.deliver_some(1, 0, 1);
        world.deliver(0, 1);
        world.exchange(0, 2, 1);
        // n2 wins and writes. Then n0 gets a read, and both old messages.
        world.fire(2, 0);
        world.exchange(2, 1, 3);
        world.put(2, 5);
        world.exchange(2, 1, 3);
        world.request(0, StoreRequest::Get(0), 0);
        world.deliver(1, 0);
    });
}

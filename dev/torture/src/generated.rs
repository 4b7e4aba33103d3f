//! A client of a user's state machine: a thread that sends one generated request at a time.

use crate::client::{ClientContext, OperationOutcome, THINK_MICROS};
use crate::cluster::{ReplicaPorts, TIMEOUT};
use crate::machine::{COMMAND, QUERY};
use crate::native::Native;
use crate::resp::trigger;
use seedfast_core::client::Verb;
use seedfast_core::random::Random;
use seedfast_scenarios::history::OperationEnd;
use seedfast_scenarios::replicated::TestedMachine;
use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

/// A client requests a snapshot after one in this many operations. The load is too low to fill a journal, and without
/// snapshots no replica would restore one.
const SNAPSHOTS: u64 = 200;
/// Number of queries of each client after all faults were healed.
const FINAL_QUERIES: usize = 20;

/// One client.
pub(crate) struct MachineClient {
    machine: TestedMachine,
    native: Native,
    random: Random,
    /// The client's id in the history, which grows by `clients` after each operation in doubt.
    process: u64,
    clients: u64,
}

impl MachineClient {
    /// Creates client `number` of `clients`.
    pub(crate) fn new(
        number: usize,
        clients: usize,
        seed: u64,
        replicas: &[ReplicaPorts],
        machine: &TestedMachine,
    ) -> Self {
        let mut random = Random::from_seed(seed.wrapping_mul(1 << 20).wrapping_add(number as u64));
        let native = Native::new(replicas, Random::from_seed(random.next()));
        MachineClient {
            machine: machine.clone(),
            native,
            random,
            process: number as u64,
            clients: clients as u64,
        }
    }

    /// Sends requests until `shared.stop` is set.
    pub(crate) fn work(&mut self, shared: &ClientContext) {
        while !shared.stop.load(Ordering::Relaxed) {
            let verb = match self.random.below(10) {
                0 => Verb::QueryInLog,
                1..=3 => Verb::Query,
                _ => Verb::Command,
            };
            self.execute(verb, shared);
            if self.random.below(SNAPSHOTS) == 0 {
                let replica = &shared.replicas[self.random.below(shared.replicas.len() as u64) as usize];
                // The replica may be down or stopped.
                trigger(replica, b"SNAPSHOT", Duration::from_millis(100));
            }
            thread::sleep(Duration::from_micros(self.random.below(THINK_MICROS)));
        }
    }

    /// Sends the final queries. Returns whether all of them got a reply.
    pub(crate) fn query_finally(&mut self, shared: &ClientContext) -> bool {
        (0..FINAL_QUERIES).all(|_| self.execute(Verb::Query, shared))
    }

    /// Draws a request, sends it, and returns whether it got a reply.
    fn execute(&mut self, verb: Verb, shared: &ClientContext) -> bool {
        let is_query = verb != Verb::Command;
        let payload = self.machine.draw(is_query, &mut self.random);
        let recorded = [if is_query { QUERY } else { COMMAND }, &payload].concat();
        let index = shared.ledger.invoke_command(self.process, &recorded);
        // The client outwaits every fault, because each command in doubt doubles the work of the checker.
        let end = match self.native.call(verb, &payload, Instant::now() + TIMEOUT) {
            OperationOutcome::Reply(reply) => OperationEnd::Replied(reply),
            OperationOutcome::Refused => OperationEnd::Fail,
            OperationOutcome::Doubt => OperationEnd::Info,
            OperationOutcome::InvalidResponse(what) => {
                shared.ledger.problem(format!("process {}: {what}", self.process));
                OperationEnd::Info
            }
        };
        if end == OperationEnd::Info {
            self.process += self.clients;
        }
        let is_replied = matches!(end, OperationEnd::Replied(_));
        shared.ledger.end(index, end);
        is_replied
    }
}

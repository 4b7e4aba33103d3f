//! A user's machine in the scene of the store: its limits, chunked snapshots, and the judges of the whole cluster.

use crate::common::run;
use crate::shared::{early_elections, traces, triggered_faults};
use seedfast_core::WallTime;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::{Chunk, ChunkedMachine, CommandSupport, StateMachine};
use seedfast_core::random::{Random, mix};
use seedfast_kv::{Command, Store};
use seedfast_scenarios::client::commands::CommandScope;
use seedfast_scenarios::replicated::{LONGEST_REQUEST, LONGEST_SNAPSHOT, Replicated};
use seedfast_sim::{Scenario, Violation, World};
use std::collections::BTreeSet;

fn first_violation(scenario: &dyn Scenario, seeds: u64) -> Option<Violation> {
    (0..seeds).find_map(|seed| run(&mut World::new(), scenario, seed).broken).map(|broken| broken.violation)
}

/// A digest of all commands, whose snapshot is padded to `SIZE` bytes. It refuses some commands in each way.
struct Chain<const SIZE: usize>(u64);

impl<const SIZE: usize> StateMachine for Chain<SIZE> {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.0 = command.iter().fold(self.0 ^ time.0 as u64, |chain, byte| mix(chain ^ u64::from(*byte)));
        self.query(command, reply);
    }
    fn query(&self, _: &[u8], reply: &mut Vec<u8>) {
        reply.extend(self.0.to_le_bytes());
    }
    fn snapshot(&self, bytes: &mut Vec<u8>) {
        bytes.extend(self.0.to_le_bytes());
        bytes.resize(bytes.len() + SIZE - 8, 0);
    }
    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        Ok(Chain(u64::from_le_bytes(*bytes.first_chunk().ok_or(Malformed)?)))
    }
    fn can_decode(&self, command: &[u8]) -> bool {
        command.first().is_some_and(|first| *first >= 32)
    }
    fn support_of(&self, command: &[u8]) -> CommandSupport {
        let is_disabled = command.first() >= Some(&192) && self.0 % 2 == 1;
        if is_disabled { CommandSupport::Disabled } else { CommandSupport::Enabled }
    }
    fn digest(&self) -> u64 {
        self.0
    }
}

fn chain<const SIZE: usize>(length: usize) -> Replicated<Chain<SIZE>> {
    let request = move |random: &mut Random| vec![random.next() as u8; length];
    Replicated::new("chain", || Chain(0), request, request)
}

#[test]
fn the_faults_take_effect() {
    let mut reached = BTreeSet::new();
    for seed in 0..30 {
        let outcome = run(&mut World::new(), &chain::<8>(8), seed);
        assert_eq!(outcome.broken, None, "seed {seed}");
        reached.extend(outcome.effects.into_keys().map(str::to_owned).chain(outcome.probes.into_keys()));
    }
    for effect in [
        "client.ok",
        "client.info",
        "torn",
        "damaged",
        "snapshot-installed",
        "learner-promoted",
        "read-with-lease",
        "took-over",
        "command-unknown",
        "command-too-new",
    ] {
        assert!(reached.contains(effect), "{effect} is not among {reached:?}");
    }
}

#[test]
fn a_machine_gets_triggers_and_early_timers() {
    let machine = chain::<8>(8);
    assert!(traces(&machine, "triggered crashes").iter().all(|trace| triggered_faults(trace) > 0));
    assert!(traces(&machine, "early timers").iter().all(|trace| early_elections(trace) > 0));
}

#[test]
fn requests_and_snapshots_may_reach_their_limits_and_no_more() {
    assert_eq!(first_violation(&chain::<LONGEST_SNAPSHOT>(LONGEST_REQUEST), 10), None);
    let too_large = chain::<{ LONGEST_SNAPSHOT + 1 }>(8);
    for scenario in [&chain::<8>(LONGEST_REQUEST + 1) as &dyn Scenario, &too_large] {
        assert_eq!(first_violation(scenario, 1).expect("it is refused").invariant, "workload");
    }
}

#[test]
fn the_store_passes_as_a_chunked_machine() {
    let command = |random: &mut Random| {
        let scope =
            CommandScope { prefix: "key-", keys: 9, longest: LONGEST_REQUEST, large_percent: 0, wild: true };
        scope.draw(random, 7).payload
    };
    let query = |random: &mut Random| {
        let mut query = Vec::new();
        Command::Get { key: format!("key-{}", random.below(9)).as_bytes() }.encode(&mut query);
        query
    };
    assert_eq!(first_violation(&Replicated::chunked("store", Store::new, command, query), 10), None);
}

#[derive(Clone, Copy, PartialEq)]
enum Flaw {
    /// Chunks encode the present state, and not that at the freeze.
    LateChunks,
    /// A replica appends a byte to its replies to commands.
    CommandReply,
    /// A replica appends a byte to its replies to queries.
    QueryReply,
}

/// A machine with a flaw that shows only in a replica, and not in the copy that executes the log.
struct Flawed {
    chain: Chain<8>,
    flaw: Flaw,
    /// Only replicas are configured.
    is_replica: bool,
    frozen: u64,
    /// Number of empty chunks so far, during which a replica applies further commands.
    delays: u8,
    restoring: Vec<u8>,
}

impl ChunkedMachine for Flawed {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.chain.apply(time, command, reply);
        reply.extend((self.is_replica && self.flaw == Flaw::CommandReply).then_some(0));
    }
    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.chain.query(query, reply);
        reply.extend((self.is_replica && self.flaw == Flaw::QueryReply).then_some(0));
    }
    fn configure(&mut self, _: &[u8]) {
        self.is_replica = true;
    }
    fn digest(&self) -> u64 {
        self.chain.0
    }
    fn freeze(&mut self) {
        (self.frozen, self.delays) = (self.chain.0, 0);
    }
    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        if self.delays < 3 || most < 8 {
            self.delays += 1;
            return Chunk::More;
        }
        bytes.extend(if self.flaw == Flaw::LateChunks { self.chain.0 } else { self.frozen }.to_le_bytes());
        Chunk::Last
    }
    fn thaw(&mut self) {}
    fn restore_begin(&mut self) {
        self.restoring.clear();
    }
    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.restoring.extend(bytes);
        Ok(())
    }
    fn restore_check(&self) -> Result<(), Malformed> {
        Chain::<8>::restore(&self.restoring).map(drop)
    }
    fn restore_end(&mut self) -> Result<(), Malformed> {
        Chain::restore(&self.restoring).map(|chain| self.chain = chain)
    }
}

#[test]
fn the_snapshots_and_replies_of_replicas_are_judged() {
    for (flaw, invariant) in
        [(Flaw::LateChunks, "I21"), (Flaw::CommandReply, "I14"), (Flaw::QueryReply, "I16")]
    {
        let initial = move || Flawed {
            chain: Chain(0),
            flaw,
            is_replica: false,
            frozen: 0,
            delays: 0,
            restoring: Vec::new(),
        };
        let flawed = Replicated::chunked("flawed", initial, |_| "command", |_| "query");
        let violation = first_violation(&flawed, 30).expect("the flaw is found");
        assert_eq!(violation.invariant, invariant, "{}", violation.what);
    }
}

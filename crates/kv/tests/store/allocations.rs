//! Counts the allocations of a command in three replicas of the store on one thread, from the request's frame to the
//! response's, including batches, frames between replicas, journals, sessions and snapshots.
//!
//! Every command replaces a value by one of the same length, so that the stored data does not grow, and snapshots allow
//! the log to be truncated as fast as it grows. Only the few allocations of each snapshot remain, regardless of its
//! size and of the number of commands between two snapshots.

use allocation_counter::measure;
use seedfast_core::SessionId;
use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::paxos::Slot;
use seedfast_kv::{Command, Store};
use seedfast_testkit::cluster::TestCluster;

/// A log of two mebibytes, so that snapshots are frequent.
const LOG: Options = Options { copy: 512, area: 256 << 10, segment: 512 << 10, segments: 4 };

struct Client {
    session: SessionId,
    sequence: u64,
    command: Vec<u8>,
}

/// A cluster, and clients that send requests to its leader in a closed loop.
struct Load {
    cluster: TestCluster<Store>,
    leader: usize,
    verb: Verb,
    clients: Vec<Client>,
    free: Vec<usize>,
    /// Number of snapshots that the replicas have taken, and the slot of the latest one of each replica.
    snapshots: u64,
    latest: [Slot; 3],
}

impl Load {
    fn new(in_flight: usize, verb: Verb) -> Load {
        let mut cluster = TestCluster::of(3, &LOG, |config| {
            (config.eager, config.tail_slots) = (1, 64);
        });
        let leader = cluster.elect();
        for number in 0..in_flight as u64 {
            cluster.request(leader, Verb::OpenSession, SessionId::NONE, number, &[]);
        }
        cluster.settle();
        let clients: Vec<Client> = std::mem::take(&mut cluster.responses)
            .into_iter()
            .enumerate()
            .map(|(index, frame)| {
                let (key, value) = (format!("key:{index:08}"), [index as u8; 256]);
                let (key, value) = (key.as_bytes(), &value[..]);
                let asked = match verb {
                    Verb::Query | Verb::QueryInLog => Command::Get { key },
                    _ => Command::set(key, value),
                };
                let mut command = Vec::new();
                asked.encode(&mut command);
                let session = Response::decode(&frame).expect("a response").session;
                Client { session, sequence: 1, command }
            })
            .collect();
        assert_eq!(clients.len(), in_flight);
        let free = (0..in_flight).collect();
        Load { cluster, leader, verb, free, clients, snapshots: 0, latest: [Slot(0); 3] }
    }

    /// Executes this number of further commands and waits for their responses.
    fn run(&mut self, commands: u64) {
        let Load { cluster, leader, verb, clients, free, snapshots, latest } = self;
        let (mut sent, mut answered) = (0, 0);
        while answered < commands {
            while sent < commands
                && let Some(index) = free.pop()
            {
                let client = &clients[index];
                cluster.request(*leader, *verb, client.session, client.sequence, &client.command);
                sent += 1;
            }
            cluster.round();
            let mut responses = std::mem::take(&mut cluster.responses);
            for frame in responses.drain(..) {
                let response = Response::decode(&frame).expect("a response");
                assert_eq!(response.status, Status::Done);
                let index = response.session.0 as u32 as usize;
                clients[index].sequence += 1;
                free.push(index);
                answered += 1;
                cluster.out.pool().recycle(frame);
            }
            cluster.responses = responses;
            cluster.now += 10_000;
            cluster.fire_timers();
            for (node, latest) in cluster.nodes.iter().zip(latest.iter_mut()) {
                let now = node.replica.status().expect("it runs").snapshot;
                *snapshots += u64::from(now != *latest);
                *latest = now;
            }
        }
    }
}

/// Returns the number of allocations of all three replicas for this number of commands, after a warm-up with as many,
/// and the number of snapshots taken meanwhile.
fn cost(in_flight: usize, verb: Verb, commands: u64) -> (u64, u64) {
    let mut load = Load::new(in_flight, verb);
    load.run(commands);
    let before = load.snapshots;
    let counted = measure(|| load.run(commands));
    (counted.count_total, load.snapshots - before)
}

/// Maximum number of allocations of one snapshot, regardless of its contents.
const OF_A_SNAPSHOT: u64 = 7;

#[test]
fn a_command_allocates_nothing_and_a_snapshot_a_few_times() {
    for (in_flight, commands) in [(64, 100_000), (1, 20_000)] {
        for verb in [Verb::Command, Verb::Once, Verb::QueryInLog] {
            let (allocations, snapshots) = cost(in_flight, verb, commands);
            assert!(snapshots > 3, "{snapshots} snapshots of {commands} commands, {in_flight} in flight");
            let what = format!("{commands} {verb:?} and {snapshots} snapshots, {in_flight} in flight");
            // Each replica may have begun another snapshot.
            assert!(allocations <= OF_A_SNAPSHOT * (snapshots + 3), "{allocations} allocations for {what}");
        }
    }
}

#[test]
fn a_query_outside_the_log_allocates_nothing() {
    for in_flight in [64, 1] {
        assert_eq!(cost(in_flight, Verb::Query, 10_000), (0, 0), "{in_flight} in flight");
    }
}

#[test]
fn the_dry_run_of_a_transaction_copies_no_large_value() {
    use seedfast_core::machine::ChunkedMachine;
    let (mut store, key) = (Store::new(), &b"key"[..]);
    store.set_version(4);
    let append = Command::Append { key, suffix: b"1" };
    // The append leaves spare capacity for the next one.
    for command in [Command::set(key, &[b'1'; 100_000]), append] {
        store.execute(&command, &mut Vec::new());
    }
    let removal = Command::DeleteIf { key, condition: seedfast_kv::Condition::IfEqual(b"1") };
    let parts = [append, Command::IncrementBy { key, by: 1 }, removal].map(|command| {
        let mut bytes = Vec::new();
        command.encode(&mut bytes);
        bytes
    });
    let parts = parts.each_ref().map(Vec::as_slice);
    let transaction = Command::Transaction { watched: parts[..0].into(), commands: parts[..].into() };
    let counted = measure(|| store.execute(&transaction, &mut Vec::new()));
    assert!(counted.bytes_total < 10_000, "{counted:?}");
}

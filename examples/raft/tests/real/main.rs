//! Three real processes take writes while they are killed. `RAFT_WRITES` sets the number of writes.
#![cfg(feature = "sim")]
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "these processes run in real time")]

mod backups;
mod devices;
mod forks;
mod guide;
mod incidents;
mod intruders;
mod members;
mod nodes;
mod readme;
mod releases;
mod remedies;
mod restores;
mod site;
mod traces;
mod volumes;

use nodes::RealNodes;
use raft::StoreRequest::{Cas, Get, Put};
use raft::StoreResponse::{Mismatch, Value, Written};
use raft::{Raft, StoreRequest, StoreResponse};
use seedfast::{CallError, Client};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const RAFT: &str = env!("CARGO_BIN_EXE_raft");
const WRITERS: u64 = 50;
const PATIENCE: Duration = Duration::from_secs(60);
/// The growth of a node in KiB that still counts as flat. A node keeps the entries since its last checkpoint.
const MAX_GROWTH: u64 = 8 << 10;

fn connect(nodes: &RealNodes) -> Client<Raft> {
    Client::new("raft", &nodes.cluster).unwrap().with_timeout(PATIENCE)
}

#[track_caller]
fn repeat_until(client: &mut Client<Raft>, request: StoreRequest, expected: StoreResponse) {
    let began = Instant::now();
    loop {
        let response = client.call(&request);
        if response == Ok(expected) {
            return;
        }
        assert!(began.elapsed() < PATIENCE, "{request:?} ended with {response:?}");
    }
}

/// Raises a key to `value`. The write expects the value before it, so the loss of any acknowledged one is a mismatch.
fn increment(client: &mut Client<Raft>, key: u64, value: u64) {
    let mut is_in_doubt = false;
    loop {
        match client.call(&Cas(key, value - 1, value)) {
            Ok(Written) => return,
            Ok(Mismatch) if is_in_doubt && client.call(&Get(key)) == Ok(Value(Some(value))) => return,
            Err(CallError::InDoubt(_)) => is_in_doubt = true,
            other => panic!("the write of {value} to key {key} ended with {other:?}"),
        }
    }
}

fn count_up(mut client: Client<Raft>, key: u64, last: u64, acknowledged: &AtomicU64) {
    for value in 1..=last {
        increment(&mut client, key, value);
        acknowledged.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn no_acknowledged_write_is_lost_and_every_recording_replays() {
    let writes: u64 =
        std::env::var("RAFT_WRITES").map_or(10_000, |text| text.parse().expect("RAFT_WRITES is a number"));
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut nodes = RealNodes::new(RAFT, directory.path(), 3);
    let cluster = nodes.cluster.clone();
    let connect = || Client::<Raft>::new("raft", &cluster).unwrap().with_timeout(PATIENCE);
    let mut client = connect();
    for key in 0..WRITERS {
        assert!((0..5).any(|_| client.call(&Put(key, 0)) == Ok(Written)));
    }

    let acknowledged = &AtomicU64::new(0);
    let rounds = (writes / 25_000).max(4);
    let mut memory = Vec::new();
    std::thread::scope(|scope| {
        let writer = |key| scope.spawn(move || count_up(connect(), key, writes / WRITERS, acknowledged));
        let writers: Vec<_> = (0..WRITERS).map(writer).collect();
        let wait_for = |count| {
            while acknowledged.load(Ordering::Relaxed) < count
                && !writers.iter().all(|writer| writer.is_finished())
            {
                std::thread::sleep(Duration::from_millis(5));
            }
        };
        // The first half of the writes meets kills: of the leader, of a follower, and in every fourth round of all.
        let step = writes / 4 / rounds;
        for round in 0..rounds {
            wait_for((2 * round + 1) * step);
            client.call(&Get(0)).unwrap();
            let victims =
                if round % 4 == 3 { vec![0, 1, 2] } else { vec![(client.node().0 + (round % 2) as u8) % 3] };
            nodes.kill(&victims);
            if victims.len() == 1 {
                wait_for((2 * round + 2) * step);
            }
            victims.into_iter().for_each(|node| nodes.start(node));
        }
        // A restart would hide a leak, so the second half has none.
        for tenths in 7..=10 {
            wait_for(writes / 10 * tenths);
            memory.push(nodes.resident_kib());
        }
    });
    assert!(memory[3] < memory[0] + MAX_GROWTH, "the largest node had {memory:?} KiB");

    nodes.kill(&[0, 1, 2]);
    (0..3).for_each(|node| nodes.start(node));
    for key in 0..WRITERS {
        assert_eq!(client.call(&Get(key)), Ok(Value(Some(writes / WRITERS))));
    }
    nodes.kill(&[0, 1, 2]);

    let report = nodes.replay();
    println!("{writes} writes, {rounds} rounds of kills; the largest node had {memory:?} KiB\n{report}");
}

#[test]
fn deployed_types_stay_readable() {
    raft::protocol().check_types("tests/types.txt");
}

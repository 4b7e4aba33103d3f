//! Measures the CPU time of a command in three replicas together, on one thread and over in-memory devices.
//!
//! `throughput [COMMANDS [CASE]]` prints one JSON object; a single case such as `8B.64` is for profiling. The measurement
//! includes frames with their checksums, journals, which are copied to memory, and sessions. It is valid only if all
//! three replicas have applied every command, so the sums of the payloads are compared. The window is the number of
//! commands without a response at the client.

use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::{Geometry, SessionId};
use seedfast_testkit::cluster::TestCluster;

/// The length of a payload in bytes, and the number of commands in flight.
const CASES: [(usize, usize); 6] = [(8, 1), (8, 64), (8, 4096), (256, 1), (256, 64), (256, 4096)];

fn cpu_nanos() -> u64 {
    // Linux accounts CPU time of the process in clock ticks here; fine enough for runs of a second.
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    stat.split(' ').next().and_then(|field| field.parse().ok()).unwrap_or(0)
}

/// Returns the CPU nanoseconds per command of all replicas and the client together.
fn measure(payload: usize, in_flight: usize, total: u64) -> f64 {
    // Snapshots are taken and the log is truncated, as in production. Nothing is read from the device, so it may wrap
    // around in a smaller memory.
    // `Sum` does not report its size, so the leader presumes that each command in flight grows it. The area has room for all.
    let log = Options { copy: 512, area: 16 << 20, segment: 8 << 20, segments: 128 };
    let mut cluster: TestCluster = TestCluster::on(3, Geometry::disk(2 << 30), &log, |config| {
        config.window = 64;
        config.sessions = 8192;
    });
    let leader = cluster.elect();
    let mut sessions = Vec::new();
    for number in 0..in_flight {
        cluster.request(leader, Verb::OpenSession, SessionId::NONE, number as u64 + 1, &[]);
    }
    cluster.settle();
    for bytes in std::mem::take(&mut cluster.responses) {
        let response = Response::decode(&bytes).expect("a response");
        assert_eq!(response.status, Status::Done);
        sessions.push((response.session, 1_u64));
    }
    let mut command = vec![0; payload];
    let (mut sent, mut answered) = (0_u64, 0_u64);
    let mut free: Vec<usize> = (0..in_flight).collect();
    let begin = cpu_nanos();
    while answered < total {
        while sent < total
            && let Some(index) = free.pop()
        {
            let (session, sequence) = sessions[index];
            command[..8].copy_from_slice(&sent.to_le_bytes());
            cluster.request(leader, Verb::Command, session, sequence, &command);
            sent += 1;
        }
        cluster.round();
        let mut responses = std::mem::take(&mut cluster.responses);
        for bytes in responses.drain(..) {
            let response = Response::decode(&bytes).expect("a response");
            assert_eq!(response.status, Status::Done, "{}", String::from_utf8_lossy(response.payload));
            let index = response.session.0 as u32 as usize;
            sessions[index].1 += 1;
            free.push(index);
            answered += 1;
            cluster.out.pool().recycle(bytes);
        }
        cluster.responses = responses;
        cluster.now += 10_000;
        cluster.fire_timers();
    }
    let expected = total * (total - 1) / 2;
    while cluster.nodes.iter().any(|node| node.replica.machine().count < total) {
        cluster.now += 1_000_000;
        cluster.fire_timers();
        cluster.settle();
    }
    let spent = cpu_nanos() - begin;
    assert!(
        cluster.nodes.iter().all(|node| node.replica.machine().sum == expected),
        "a replica lost a command"
    );
    spent as f64 / total as f64
}

fn main() {
    let total: u64 =
        std::env::args().nth(1).map_or(1_000_000, |text| text.parse().expect("a number of commands"));
    let only = std::env::args().nth(2).unwrap_or_default();
    let figures: Vec<String> = CASES
        .into_iter()
        .filter(|(payload, in_flight)| only.is_empty() || only == format!("{payload}B.{in_flight}"))
        .map(|(payload, in_flight)| {
            let total = if in_flight == 1 { total / 10 } else { total };
            let nanos = measure(payload, in_flight, total);
            std::format!("\"core.ns_per_command.{payload}B.{in_flight}\": {nanos:.1}")
        })
        .collect();
    assert!(
        !figures.is_empty(),
        "there is no case `{only}`: name 8B or 256B, and 1, 64 or 4096, as in 8B.64"
    );
    println!("{{{}}}", figures.join(", "));
}

#[test]
fn every_case_applies_all_its_commands() {
    for (payload, in_flight) in CASES {
        measure(payload, in_flight, 2 * in_flight as u64);
    }
}

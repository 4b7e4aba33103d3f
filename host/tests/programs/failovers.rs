//! Rolling outages: which servers they take, and that they find what only a failover shows.

use super::*;
use seedfast_sim::strike::StrikeEffect;
use std::collections::BTreeSet;
use std::net::UdpSocket;
use std::time::Instant;

const LEASE: Duration = Duration::from_secs(8);

fn request(address: &str, byte: u8, millis: u64) -> Option<u8> {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_millis(millis))).unwrap();
    let mut reply = [0];
    socket.send_to(&[byte], address).and_then(|_| socket.recv(&mut reply)).ok().map(|_| reply[0])
}

fn serve(mut answer: impl FnMut(u8) -> u8) {
    let socket = UdpSocket::bind("0.0.0.0:7").unwrap();
    let mut byte = [0];
    while let Ok((_, peer)) = socket.recv_from(&mut byte) {
        _ = socket.send_to(&[answer(byte[0])], peer);
    }
}

/// Answers a replica with the epoch of its lease, or with 0 if another holds it.
fn lock_service() {
    let (mut holder, mut epoch, mut renewed) = (0, 1, Instant::now());
    serve(|replica| {
        if replica != holder {
            if renewed.elapsed() < LEASE {
                return 0;
            }
            holder = replica;
            epoch += 1;
        }
        renewed = Instant::now();
        epoch
    });
}

/// Acknowledges a write with its epoch. The bug is to remain the primary while the lock service is out of reach.
fn replica<const IS_CORRECT: bool>() {
    let mut epoch = 0;
    serve(|_| {
        epoch = request("lock:7", seedfast_host::instance() as u8, 100).unwrap_or(if IS_CORRECT {
            0
        } else {
            epoch
        });
        epoch
    });
}

fn writer() {
    let mut latest = 0;
    for address in ["db-0:7", "db-1:7"].repeat(15) {
        if let Some(epoch @ 1..) = request(address, 0, 300) {
            assert!(epoch >= latest, "a deposed primary acknowledged a write");
            latest = epoch;
        }
        sleep(1_000);
    }
}

/// Returns the seeds with slow turns.
fn slow_seeds(count: usize) -> impl Iterator<Item = u64> {
    (1..).step_by(7).take(count)
}

#[test]
fn a_primary_keeps_its_clients_until_its_lease_has_expired() {
    let failures = |replica: fn()| {
        let cluster = Cluster::new().faults([FaultFamily::Partitions]).faults_for(Duration::from_secs(30));
        let cluster =
            cluster.programs("lock", 1, lock_service).programs("db", 2, replica).clients("w", 1, writer);
        Vec::from_iter(slow_seeds(16).filter_map(|seed| run(&cluster, seed).broken))
    };
    let found = failures(replica::<false>);
    assert!(found.len() >= 6 && found.iter().all(|failure| failure.what.contains("deposed")), "{found:?}");
    assert_eq!(failures(replica::<true>), []);
}

/// Returns the nodes that some seeds cut off from other servers up to the heal, or beyond it.
fn cut_off(cluster: &Cluster, seeds: impl Iterator<Item = u64>) -> Vec<u8> {
    let nodes = seeds.filter_map(|seed| {
        let plan = cluster.plan(seed);
        let [.., last, heal] = &plan.schedule.faults[..] else { return None };
        let strike = last.fault.strike()?;
        let StrikeEffect::Split { lasts, .. } = strike.effect else { return None };
        let gap = heal.at.abs_diff(last.at + lasts);
        (strike.delays_heal || gap < MILLI / 1_000).then_some(strike.node)
    });
    Vec::from_iter(BTreeSet::from_iter(nodes))
}

#[test]
fn replicas_are_recognised_by_their_names_or_commands() {
    let cluster = || {
        let servers = [
            ("api", ["api.sh", "--port=80"]),
            ("primary", ["db.sh", "--port=81"]),
            ("standby", ["db.sh", "--follow=primary"]),
            ("lock1", ["first.sh", "1"]),
            ("lock2", ["second.sh", "2"]),
        ];
        let add = |cluster: Cluster, (name, arguments): (_, [&str; 2])| {
            cluster.executables(name, 1, "sh").args(arguments)
        };
        servers.into_iter().fold(Cluster::new(), add)
    };
    for (cluster, expected) in [
        (cluster(), &[1, 2, 3, 4][..]),
        (cluster().spare("standby", [FaultFamily::Partitions]), &[3, 4]),
        (cluster().without(FaultFamily::Partitions), &[]),
        (cluster().rule("r", FaultRule::new([FaultShape::Clog])), &[]),
    ] {
        assert_eq!(cut_off(&cluster, slow_seeds(60)), expected);
        assert_eq!(cut_off(&cluster, (6..700).step_by(7)), expected, "in long outages");
    }
}

#[test]
fn fast_turns_leave_no_time_to_recover_and_never_take_a_majority() {
    let programs = Cluster::new().faults([FaultFamily::Pauses]).programs("db", 5, || ());
    let mut sizes = BTreeSet::new();
    for seed in (4..140).step_by(7) {
        let mut faults = programs.plan(seed).schedule.faults;
        assert_eq!(faults.pop().unwrap().fault, Fault::Heal);
        let turns = Vec::from_iter(faults.chunk_by(|one, other| one.at == other.at));
        assert!(turns.len() >= 3, "{turns:?}");
        for (turn, next) in turns.iter().zip(&turns[1..]) {
            sizes.insert(turn.len());
            for Timed { at, fault } in *turn {
                assert_eq!(at + fault.lasts().unwrap(), next[0].at);
                assert!(next.iter().all(|later| later.fault.target() != fault.target()));
            }
        }
    }
    assert_eq!(sizes, [1, 2].into());
}

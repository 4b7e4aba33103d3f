//! Replicas start in the simulator from the journals that each release has written, and crash while they take them
//! over: the migration of release 0.1.0, the first snapshots of this build, and the transfer of an earlier one.

use seedfast_core::client::{Request, Verb};
use seedfast_core::journal::survey;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::{Config, NEWEST_VERSION, Replica, Slot};
use seedfast_core::random::Random;
use seedfast_core::{
    ClusterId, Duration, Geometry, GroupId, Input, NodeId, Now, Outbox, PeerSet, Process, SessionId,
};
use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_kv::{Command, Reply, Store, shipped};
use seedfast_scenarios::sampler::{MILLI, SECOND};
use seedfast_sim::{
    ClientId, Cut, Disk, Fault, Formatted, Loss, Network, NoTrace, Scene, Schedule, Seen, Target, Violation,
    World,
};
use seedfast_testkit::fixtures::{Fixture, StoredExchange, releases};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

const SEEDS: u64 = 24;
const SIZE: u64 = shipped::SMALLEST;

/// A replica that belongs to the cluster of the fixture, and that the test can read.
#[derive(Clone)]
struct FixtureReplica(Rc<RefCell<Replica<Store>>>, ClusterId);

impl Process for FixtureReplica {
    fn turn(&mut self, now: Now, mut input: Input, out: &mut Outbox) {
        if let Input::Start(start) = &mut input {
            start.cluster = self.1;
        }
        self.0.borrow_mut().turn(now, input, out);
    }
}

struct FixtureScene<'a> {
    devices: &'a [Formatted],
    cluster: ClusterId,
    is_legacy: bool,
    config: Config,
    replicas: BTreeMap<NodeId, FixtureReplica>,
    digests: BTreeMap<Slot, u64>,
}

impl Scene for FixtureScene<'_> {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let create = if self.is_legacy { Store::legacy } else { Store::with_limits };
        let replica = Replica::new(self.config.clone(), create(shipped::limits(SIZE))).expect("it is valid");
        let replica = FixtureReplica(Rc::new(RefCell::new(replica)), self.cluster);
        self.replicas.insert(node, replica.clone());
        Box::new(replica)
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        self.devices[usize::from(node.0)].clone()
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        match Observation::decode(seen.kind, seen.bytes) {
            Ok(Some(Observation::Apply { slot, digest, .. })) => {
                let first = *self.digests.entry(slot).or_insert(digest);
                assert_eq!(digest, first, "I15: {} has another state after slot {slot}", seen.node);
            }
            Ok(Some(Observation::Halt { why, .. })) => panic!("{} halts: {why}", seen.node),
            _ => {}
        }
        Ok(())
    }
}

fn encoded(command: Command<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes
}

/// Asserts that the store has the strings and lists that the release has returned.
fn compare(store: &Store, keys: &[StoredExchange]) {
    for (words, stored) in keys {
        let query = match &words[0][..] {
            b"GET" => Command::Get { key: &words[1] },
            b"LRANGE" => Command::ListRange { key: &words[1], start: 0, stop: -1 },
            _ => continue,
        };
        let mut reply = Vec::new();
        store.query(&encoded(query), &mut reply);
        let value =
            |bytes: Option<&[u8]>| bytes.map_or(RespValue::Null, |bytes| RespValue::Bytes(bytes.into()));
        let found = match Reply::decode(&reply).expect("a reply") {
            Reply::Nil => RespValue::Null,
            Reply::Bytes(bytes) => value(Some(bytes)),
            Reply::List(elements) => RespValue::Row(elements.into_iter().map(value).collect()),
            other => panic!("{query:?}: {other:?}"),
        };
        assert!(take(&mut stored.clone()) == Ok(Some(found)), "{query:?}");
    }
}

/// Runs a seed, and returns the probes that it has reached.
fn run(seed: u64, mut scene: FixtureScene<'_>, keys: &[StoredExchange]) -> Vec<String> {
    let mut random = Random::new(&[seed as u8; 32]);
    // Snapshots then fall before the migration, at it and after it, and have several pieces.
    (scene.config.snapshot_slots, scene.config.piece_bytes) = (3 + seed % 12, 32 << 10);
    // The sessions of release 0.1.0 hold more, so that its migration has to discard replies.
    scene.config.session_bytes = 100_000;
    let disk = Disk {
        write_min: MILLI / 10,
        write_max: MILLI,
        sync_min: MILLI,
        sync_max: 4 * MILLI,
        ..Disk::default()
    };
    let network = Network::between(MILLI / 2, 5 * MILLI);
    let schedule = Schedule { nodes: 3, clients: 1, end: 600 * SECOND, network, disk, ..Schedule::default() };
    let mut world = World::new();
    world.reset(seed, &schedule, &mut scene);
    for sequence in 1..=150 {
        let node = random.below(3) as u8;
        if random.below(12) == 0 && world.is_up(NodeId(node)) {
            let cut = [Cut::Now, Cut::Drawn, Cut::AfterWrite, Cut::Tear][random.below(4) as usize];
            let loss = [Loss::Process, Loss::Power, Loss::Power][random.below(3) as usize];
            let restart_after = Some(MILLI + random.below(200 * MILLI));
            world.inject(
                Fault::Crash { target: Target::Node(node), loss, cut, restart_after },
                &mut scene,
                &mut NoTrace,
            );
        }
        // Whether the transaction is aborted depends on the revision of a key that the release has written.
        let (watched, increment) = (
            [&random.below(12).to_le_bytes()[..], b"counter"].concat(),
            encoded(Command::IncrementBy { key: b"new", by: 1 }),
        );
        let (watched, commands) = ([&watched[..]], [&increment[..]]);
        let payload =
            &encoded(Command::Transaction { watched: watched[..].into(), commands: commands[..].into() });
        let mut bytes = Vec::new();
        Request { verb: Verb::Once, acknowledged_below: 0, payload }.encode(&mut bytes);
        world.request(ClientId(0), NodeId(node), SessionId::NONE, sequence, bytes.into());
        world.run_until(world.now() + Duration::from_millis(random.below(30)), &mut scene, &mut NoTrace);
    }
    world.inject(Fault::Heal, &mut scene, &mut NoTrace);
    world.run_until(world.now() + Duration::from_secs(5), &mut scene, &mut NoTrace);
    let last = *scene.digests.last_key_value().expect("slots were applied").0;
    // While keys have deadlines, the leader logs a stamp every second, and followers learn it with the next heartbeat.
    world.run_until(world.now() + Duration::from_millis(200), &mut scene, &mut NoTrace);
    assert!(world.broken().is_none(), "seed {seed}: {:?}", world.broken());
    for FixtureReplica(replica, _) in scene.replicas.values() {
        let replica = replica.borrow();
        assert!(replica.status().is_some_and(|status| status.applied > last), "seed {seed}");
        assert_eq!(replica.version(), NEWEST_VERSION, "seed {seed}");
        assert!(replica.machine().audit(), "seed {seed}");
        compare(replica.machine(), keys);
    }
    world.probes().keys().cloned().collect()
}

/// Returns the device of a replica without its zeros, and its cluster.
fn device(replica: &Fixture) -> (Formatted, ClusterId) {
    let (bytes, geometry) = (replica.read("journal"), Geometry::disk(SIZE));
    let cluster = survey::metadata(&bytes, &[], &geometry).expect("a journal").identity.cluster;
    let blocks = (0..).step_by(4096).zip(bytes.chunks(4096)).filter(|(_, block)| *block != [0; 4096]);
    (vec![(geometry, blocks.map(|(at, block)| (at, block.to_vec())).collect())], cluster)
}

#[test]
fn the_journals_of_every_release_are_taken_over_under_crashes_and_power_losses() {
    for release in releases() {
        let three = release.part("three");
        let (devices, clusters): (Vec<_>, Vec<_>) = three.parts().iter().map(device).unzip();
        let (keys, mut probes) = (three.exchanges("keys"), BTreeSet::new());
        for seed in 0..SEEDS {
            let scene = FixtureScene {
                devices: &devices,
                cluster: clusters[0],
                is_legacy: release.name() == "0.1.0",
                config: Config {
                    least_version: NEWEST_VERSION,
                    ..shipped::config(SIZE, GroupId(1), PeerSet::first(3))
                },
                replicas: BTreeMap::new(),
                digests: BTreeMap::new(),
            };
            probes.extend(run(seed, scene, &keys));
        }
        assert!(
            probes.contains("snapshot-installed") && !probes.contains("snapshot-lost"),
            "{release:?}: {probes:?}"
        );
    }
}

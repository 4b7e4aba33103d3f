//! A user's state machine gains a command, and replicas compare their states.

use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::codec::Malformed;
use seedfast_core::machine::{Buffered, Chunk, ChunkedMachine, CommandSupport, StateMachine};
use seedfast_core::paxos::{Config, QuarantineCause, Replica};
use seedfast_core::{Duration, PeerSet, SessionId, WallTime};
use seedfast_testkit::cluster::{GROUP, OPTIONS, TestCluster};

const SECONDS: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Default, PartialEq)]
enum CounterBuild {
    /// Lacks `reset`, and logs any bytes.
    #[default]
    Careless,
    /// Lacks `reset`.
    Old,
    New,
    /// Counts twice.
    Wrong,
}

#[derive(Default)]
struct VersionedCounter {
    build: CounterBuild,
    is_upgraded: bool,
    count: u8,
}

impl StateMachine for VersionedCounter {
    fn apply(&mut self, _: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        match command {
            b"add" => self.count += 1 + u8::from(self.build == CounterBuild::Wrong),
            b"reset" if self.build == CounterBuild::New => self.count = 0,
            b"upgrade" => self.is_upgraded = true,
            _ => return self.refusal(reply),
        }
        reply.push(self.count);
    }
    fn can_decode(&self, command: &[u8]) -> bool {
        command != b"reset" || self.build != CounterBuild::Old
    }
    fn support_of(&self, command: &[u8]) -> CommandSupport {
        match (command, self.build) {
            (b"reset", CounterBuild::New) if !self.is_upgraded => CommandSupport::Disabled,
            (b"upgrade", CounterBuild::Old) => CommandSupport::NeedsNewerBuild,
            _ => CommandSupport::Enabled,
        }
    }
    fn refusal(&self, reply: &mut Vec<u8>) {
        reply.extend(b"invalid");
    }
    fn query(&self, _: &[u8], _: &mut Vec<u8>) {}
    fn snapshot(&self, _: &mut Vec<u8>) {}
    fn restore(_: &[u8]) -> Result<Self, Malformed> {
        Err(Malformed)
    }
    fn digest(&self) -> u64 {
        self.count.into()
    }
}

type CounterCluster = TestCluster<Buffered<VersionedCounter>>;

fn deploy(cluster: &mut CounterCluster, nodes: &[usize], build: CounterBuild) {
    for &id in nodes {
        cluster.crash(id);
        let machine = Buffered::new(VersionedCounter { build, ..VersionedCounter::default() });
        cluster.nodes[id].replica = Replica::new(Config::new(GROUP, PeerSet::first(3)), machine).unwrap();
        cluster.start(id);
    }
    cluster.run(SECONDS);
}

fn leader_of(cluster: &CounterCluster) -> usize {
    let leads = |id: &usize| cluster.nodes[*id].replica.status().is_some_and(|status| status.leads.is_some());
    (0..3).find(leads).unwrap()
}

/// Returns the response to a command, and the number of slots that it took.
fn send(cluster: &mut CounterCluster, command: &[u8]) -> (Status, Vec<u8>, u64) {
    let leader = leader_of(cluster);
    let before = cluster.status(leader).decided.0;
    cluster.request(leader, Verb::Once, SessionId::NONE, 1, command);
    cluster.run(SECONDS);
    let bytes = cluster.responses.pop().unwrap();
    let response = Response::decode(&bytes).unwrap();
    (response.status, response.payload.to_vec(), cluster.status(leader).decided.0 - before)
}

/// I38.
#[test]
fn a_command_takes_effect_only_in_slots_after_the_upgrade_of_its_machine() {
    let cluster = &mut CounterCluster::of(3, &OPTIONS, |_| ());
    cluster.run(SECONDS);
    send(cluster, b"add");
    assert_eq!(send(cluster, b"reset"), (Status::Done, b"invalid".into(), 1));
    deploy(cluster, &[0, 1, 2], CounterBuild::Old);
    assert_eq!(send(cluster, b"reset"), (Status::Done, b"invalid".into(), 0));
    assert_eq!(send(cluster, b"upgrade"), (Status::Unsupported, vec![], 0));
    deploy(cluster, &[0, 1, 2], CounterBuild::New);
    assert_eq!(send(cluster, b"reset"), (Status::Unsupported, vec![], 0));

    let forgotten = (leader_of(cluster) + 1) % 3;
    deploy(cluster, &[forgotten], CounterBuild::Old);
    assert_eq!(send(cluster, b"upgrade"), (Status::Done, vec![1], 1), "the logged reset has no effect");
    assert!(cluster.nodes[forgotten].halted.as_ref().is_some_and(|why| why.contains("start a newer one")));
    assert_eq!(send(cluster, b"reset"), (Status::Done, vec![0], 1));
}

/// I15, I51.
#[test]
fn a_replica_that_differs_under_load_is_quarantined_also_after_its_restart() {
    let cluster = &mut CounterCluster::of(3, &OPTIONS, |_| ());
    cluster.run(SECONDS);
    let roles = [0, 1, 2].map(|offset| (leader_of(cluster) + offset) % 3);
    let differing = |cluster: &CounterCluster| roles.map(|id| cluster.nodes[id].replica.differing_peers());
    let [leader, wrong, _] = roles;
    deploy(cluster, &[wrong], CounterBuild::Wrong);
    assert_eq!(differing(cluster), [PeerSet::EMPTY; 3]);
    for _ in 0..100 {
        cluster.request(leader, Verb::Once, SessionId::NONE, 1, b"add");
        cluster.run(Duration::from_millis(20));
    }
    let causes = |cluster: &CounterCluster| roles.map(|id| cluster.nodes[id].replica.quarantine());
    assert_eq!(causes(cluster), [None, Some(QuarantineCause::Outvoted), None]);
    // This machine cannot restore a snapshot, so nothing repairs it.
    deploy(cluster, &[wrong], CounterBuild::New);
    assert_eq!(causes(cluster), [None, Some(QuarantineCause::Outvoted), None]);
}

/// Counts its commands, which need a version that depends on the build.
#[derive(Default)]
struct RebuiltCounter {
    needed: u8,
    count: u64,
}

impl ChunkedMachine for RebuiltCounter {
    fn apply(&mut self, _: WallTime, _: &[u8], _: &mut Vec<u8>) {
        self.count += 1;
    }
    fn version_of(&self, _: &[u8]) -> u8 {
        self.needed
    }
    fn query(&self, _: &[u8], _: &mut Vec<u8>) {}
    fn digest(&self) -> u64 {
        self.count
    }
    fn freeze(&mut self) {}
    fn chunk(&mut self, _: usize, _: &mut Vec<u8>) -> Chunk {
        Chunk::Last
    }
    fn thaw(&mut self) {}
    fn restore_begin(&mut self) {}
    fn restore_chunk(&mut self, _: &[u8]) -> Result<(), Malformed> {
        Err(Malformed)
    }
    fn restore_check(&self) -> Result<(), Malformed> {
        Err(Malformed)
    }
    fn restore_end(&mut self) -> Result<(), Malformed> {
        Err(Malformed)
    }
}

/// I38.
#[test]
fn a_log_keeps_its_commands_if_a_later_build_says_that_they_need_the_next_version() {
    for version in [3, 4] {
        let mut cluster =
            TestCluster::<RebuiltCounter>::of(1, &OPTIONS, |config| config.least_version = version);
        cluster.run(SECONDS);
        cluster.request(0, Verb::Once, SessionId::NONE, 1, b"add");
        cluster.run(SECONDS);
        cluster.crash(0);
        let machine = RebuiltCounter { needed: version + 1, count: 0 };
        cluster.nodes[0].replica = Replica::new(Config::new(GROUP, PeerSet::first(1)), machine).unwrap();
        cluster.start(0);
        cluster.run(SECONDS);
        assert_eq!(cluster.nodes[0].replica.machine().count, 1);
    }
}

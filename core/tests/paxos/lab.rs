//! A cluster with small journals and one client that retries, for tests of snapshots. The replicas' observations are
//! checked after every round.

use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::journal::{DeviceOrigin, Identity, Options};
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::kind;
use seedfast_core::paxos::{Ballot, Config, Slot, founding};
use seedfast_core::{
    Buffer, ConnectionId, ControlCommand, Duration, Geometry, Input, NodeId, Outbox, Output, SessionId,
};
use seedfast_testkit::cluster::{CLUSTER, GROUP, TestCluster};
use seedfast_testkit::device::MemoryDevice;
use std::collections::BTreeMap;

/// Capacity of every device in bytes.
pub(crate) const CAPACITY: u64 = 192 << 10;
/// Format of every device: room for a small snapshot, and a log that a few dozen commands fill.
pub(crate) const OPTIONS: Options = Options { copy: 512, area: 16 << 10, segment: 8 << 10, segments: 8 };
/// Simulated duration of a round, in nanoseconds.
const TICK: u64 = 1_000_000;

/// What one replica has reported.
#[derive(Clone, Default)]
pub(crate) struct Member {
    /// Its observations, in order.
    pub(crate) observations: Vec<Observation>,
    /// The slot of its durable snapshot.
    durable: Slot,
    /// Its votes, by slot.
    votes: BTreeMap<Slot, Ballot>,
    /// Number of snapshot pieces that it has sent.
    pub(crate) pieces: u64,
}

pub(crate) struct Lab {
    pub(crate) cluster: TestCluster,
    pub(crate) members: Vec<Member>,
    /// The digest after each slot, from the first replica that applied it.
    digests: BTreeMap<u64, u64>,
    pub(crate) answers: Vec<Answer>,
    /// Number of requests that were refused for lack of room.
    pub(crate) overloaded: u64,
}

/// A response that a client received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Answer {
    pub(crate) status: Status,
    pub(crate) session: SessionId,
    pub(crate) sequence: u64,
}

impl Lab {
    /// Creates `count` formatted replicas. They take a snapshot every eight slots and keep a tail of two, unless
    /// `change` sets other values.
    pub(crate) fn new(count: usize, change: impl Fn(&mut Config)) -> Self {
        let mut cluster = TestCluster::on(count, Geometry::disk(CAPACITY), &OPTIONS, |config| {
            (config.snapshot_slots, config.tail_slots) = (8, 2);
            (config.piece_bytes, config.batch_bytes, config.sessions) = (64, 2048, 4);
            change(config);
        });
        (cluster.out, cluster.log) = (Outbox::new(true), Some(Vec::new()));
        let members = vec![Member::default(); count];
        let mut lab = Lab { cluster, members, digests: BTreeMap::new(), answers: Vec::new(), overloaded: 0 };
        lab.crashes_lose_power(true);
        lab
    }

    /// Selects whether a crash loses the writes that were not synced.
    pub(crate) fn crashes_lose_power(&mut self, power: bool) {
        for node in &mut self.cluster.nodes {
            node.device.durable = power.then(|| node.device.bytes.clone());
        }
    }

    /// Crashes a node and replaces its device by a newly formatted one.
    pub(crate) fn replace(&mut self, id: usize) {
        self.cluster.crash(id);
        let founding = founding(CLUSTER, GROUP, NodeId(id as u8));
        let identity =
            Identity { serial: founding.serial ^ 99, origin: DeviceOrigin::Replacement, ..founding };
        let device = MemoryDevice::formatted(&identity, Geometry::disk(CAPACITY), &OPTIONS);
        self.cluster.nodes[id].device = MemoryDevice { durable: Some(device.bytes.clone()), ..device };
        self.members[id] = Member::default();
    }

    /// Checks I4, I15, I20, I21 and I22, as far as a single observation can violate them.
    fn check(&mut self, id: usize, observation: &Observation) {
        match observation {
            Observation::Apply { slot, digest, .. } => {
                let first = *self.digests.entry(slot.0).or_insert(*digest);
                assert_eq!(first, *digest, "I15: slot {slot} on n{id}");
            }
            Observation::Snapshot { slot, digest } => {
                assert_eq!(
                    self.digests.get(&(slot.0 - 1)),
                    Some(digest),
                    "I21: snapshot below {slot} of n{id}"
                );
                assert!(*slot >= self.members[id].durable, "I22: an older snapshot");
                self.members[id].durable = *slot;
            }
            Observation::Install { slot, digest } => {
                assert_eq!(
                    self.digests.get(&(slot.0 - 1)),
                    Some(digest),
                    "I21: n{id} installed below {slot}"
                );
                assert_eq!(
                    self.members[id].durable, *slot,
                    "I22: n{id} installed a snapshot that is not durable"
                );
            }
            Observation::Trim { below } => {
                assert!(
                    *below <= self.members[id].durable,
                    "I22: n{id} discarded slots below {below}, which no durable snapshot covers"
                );
            }
            Observation::Accept { vote }
                if self.members[id]
                    .observations
                    .iter()
                    .all(|observation| *observation != Observation::Amnesiac) =>
            {
                self.members[id].votes.insert(vote.slot, vote.ballot);
            }
            Observation::Restart { first, votes, .. } => {
                let member = &mut self.members[id];
                assert!(*first >= member.durable, "I22: n{id} lost its durable snapshot");
                member.durable = *first;
                for (slot, ballot) in member.votes.range(*first..) {
                    let kept = votes.iter().any(|vote| vote.slot == *slot && vote.ballot >= *ballot);
                    assert!(
                        kept,
                        "I4: n{id} lost its vote in slot {slot}, which its snapshot below {first} does not cover"
                    );
                }
            }
            Observation::Promise { .. } | Observation::Accept { .. } | Observation::Prepare { .. } => {
                let amnesiac = self.members[id].observations.contains(&Observation::Amnesiac);
                assert!(!amnesiac, "I20: n{id} reported {observation:?}");
            }
            _ => {}
        }
    }

    /// Fires the timers that are due and runs one burst of every member.
    pub(crate) fn round(&mut self) {
        self.cluster.now += TICK;
        self.cluster.fire_timers();
        self.cluster.round();
        for (id, output) in self.cluster.log.replace(Vec::new()).unwrap_or_default() {
            self.members[id].pieces += u64::from(matches!(output, Output::Send { kind: kind::PIECE, .. }));
            if let Output::Observe { kind, bytes } = output
                && let Ok(Some(observation)) = Observation::decode(kind, &bytes)
            {
                self.check(id, &observation);
                self.members[id].observations.push(observation);
            }
        }
        for bytes in self.cluster.responses.drain(..) {
            let Response { status, session, sequence, .. } =
                Response::decode(&bytes).expect("a valid response");
            self.overloaded += u64::from(status == Status::Overloaded);
            self.answers.push(Answer { status, session, sequence });
        }
    }

    /// Runs rounds until `done`, for at most a minute of simulated time.
    #[track_caller]
    pub(crate) fn until(&mut self, what: &str, mut done: impl FnMut(&Lab) -> bool) {
        let end = self.cluster.now + Duration::from_secs(60).as_nanos();
        while !done(self) {
            assert!(self.cluster.now < end, "{what}: not within a minute; halted: {:?}", self.halted());
            self.round();
        }
    }

    pub(crate) fn rounds(&mut self, count: usize) {
        (0..count).for_each(|_| self.round());
    }

    fn halted(&self) -> Vec<Option<&str>> {
        self.cluster.nodes.iter().map(|node| node.halted.as_deref()).collect()
    }

    /// Returns the leader among the members that are not partitioned, if there is one.
    pub(crate) fn leader(&self) -> Option<usize> {
        let ballot = |id: usize| {
            let node = &self.cluster.nodes[id];
            Some((node.replica.status()?.leads.filter(|_| !node.cut)?, id))
        };
        (0..self.members.len()).filter_map(ballot).max().map(|(_, id)| id)
    }

    /// Sends an operator's command to one member.
    pub(crate) fn control(&mut self, to: usize, words: &[u8]) {
        let command = ControlCommand { connection: ConnectionId(1), bytes: Buffer::copy_from(words) };
        self.cluster.nodes[to].inbox.push_back(Input::Control(command));
    }

    /// Sends a client's request repeatedly until it is executed.
    #[track_caller]
    fn ask(&mut self, verb: Verb, session: SessionId, sequence: u64, payload: &[u8]) -> SessionId {
        for _ in 0..400 {
            self.answers.clear();
            self.until("a leader", |lab| lab.leader().is_some());
            let leader = self.leader().expect("there is a leader");
            self.cluster.request(leader, verb, session, sequence, payload);
            for _ in 0..40 {
                self.round();
                // The command was executed earlier, and a later one has acknowledged its response.
                let done = self.answers.iter().find(|answer| {
                    answer.sequence == sequence && matches!(answer.status, Status::Done | Status::Stale)
                });
                if let Some(answer) = done {
                    return answer.session;
                }
                if self.answers.iter().any(|answer| answer.sequence == sequence) {
                    break;
                }
            }
        }
        panic!("{verb:?} {sequence} got no response: {:?}, halted: {:?}", self.answers, self.halted());
    }

    pub(crate) fn open_session(&mut self) -> SessionId {
        self.ask(Verb::OpenSession, SessionId::NONE, 1, &[])
    }

    /// Executes the commands `from..to` of a session, each of which adds its own number.
    #[track_caller]
    pub(crate) fn commands(&mut self, session: SessionId, from: u64, to: u64) {
        for number in from..to {
            self.ask(Verb::Command, session, number, &number.to_le_bytes());
        }
    }

    /// Sends the large commands `from..to` to the leader at once, without waiting for responses.
    pub(crate) fn burst(&mut self, session: SessionId, from: u64, to: u64) {
        let leader = self.leader().expect("there is a leader");
        for number in from..to {
            let mut payload = number.to_le_bytes().to_vec();
            payload.resize(1500, 0);
            // No response has been received yet. Of two commands in flight the later one may be decided alone.
            let request = Request { verb: Verb::Command, acknowledged_below: from, payload: &payload };
            self.cluster.send(leader, session, number, request);
        }
    }

    /// Waits until every replica has applied each of the commands `1..to` exactly once.
    #[track_caller]
    pub(crate) fn converge(&mut self, to: u64) {
        let expected = ((1..to).sum(), to - 1);
        self.until("every replica has applied everything once", |lab| {
            let mut machines = lab.cluster.nodes.iter().map(|node| node.replica.machine());
            machines.all(|machine| (machine.sum, machine.count) == expected)
        });
    }
}

//! What a replica does with each message in each role. `roles.txt` lists the effects of every combination, so that a
//! change of the protocol shows up as a difference that can be read and discussed.
//! `SEEDFAST_REWRITE=1 cargo test -p seedfast-core --test paxos roles` writes the file.

use seedfast_core::journal::frame::Header;
use seedfast_core::journal::{DeviceOrigin, Identity, RecordKind};
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{
    Accept, Accepted, CatchUp, Entry, Fetch, Heartbeat, HeartbeatReply, Learn, LeaseGrant, LeaseRelease,
    Message, Nominate, PreVote, PreVoteReply, Prepare, Promise, ReadIndex, RegionBroken, RegionOffer, Reject,
    SlowSnapshot, SnapshotName, SnapshotOffer, SnapshotPiece, TakeOver, Volunteer, describe, kind,
};
use seedfast_core::paxos::{Ballot, Slot, ValueId, founding};
use seedfast_core::{Buffer, Duration, Input, NodeId, Output, Step};
use seedfast_testkit::cluster::{CLUSTER, GROUP, OPTIONS, TestCluster};
use seedfast_testkit::device::MemoryDevice;
use std::fmt::Write;
use std::path::Path;

pub(crate) const ROLES: [&str; 5] = [
    "follower of n1 under 2.1",
    "pre-vote for 3.0",
    "candidate under 3.0",
    "leader under 3.0",
    "learner on a device that replaced a lost one",
];

/// Replica 0 of three. Its peers never run.
pub(crate) struct Node(pub(crate) TestCluster);

impl Node {
    /// Creates a replica that has read its empty journal.
    fn new(origin: DeviceOrigin) -> Self {
        let mut cluster = TestCluster::new(3, |_| {});
        let identity = Identity { origin, ..founding(CLUSTER, GROUP, NodeId(0)) };
        let device = &mut cluster.nodes[0].device;
        *device = MemoryDevice::formatted(&identity, device.geometry, &OPTIONS);
        cluster.settle_node(0);
        Node(cluster)
    }

    /// Processes a message and everything that its writes and reads lead to. Returns the effects in order.
    fn receive(&mut self, from: u8, message: &Message) -> Vec<String> {
        self.0.log = Some(Vec::new());
        self.0.deliver(0, NodeId(from), message);
        self.0.settle_node(0);
        self.0.log.take().into_iter().flatten().flat_map(|(_, output)| effects(output)).collect()
    }

    fn role(&self) -> String {
        let status = self.0.status(0);
        let role = status.leads.map_or("follows".to_owned(), |ballot| format!("leads under {ballot}"));
        format!("{role}, promised {}, decided {}", status.promised, status.decided)
    }
}

/// Describes an output.
fn effects(output: Output) -> Vec<String> {
    let written =
        |step: &Step| if let Step::Write { buffer, .. } = step { records(buffer) } else { Vec::new() };
    match output {
        Output::Send { to, kind, frame, .. } => {
            let to: Vec<String> = to.iter().map(|node| node.to_string()).collect();
            let message = describe(kind, &frame).expect("it was just encoded");
            vec![format!("send to {}: {message}", to.join(", "))]
        }
        Output::Submit { chain, .. } => chain.iter().flat_map(written).collect(),
        Output::Halt { why } => vec![String::from_utf8_lossy(&why).into_owned()],
        Output::Timer { id, at: None } => vec![format!("cancel {:?}", Timer::of(id).expect("a timer"))],
        _ => Vec::new(),
    }
}

/// The promises, votes and learned values among the records of a write.
fn records(mut bytes: &[u8]) -> Vec<String> {
    let mut found = Vec::new();
    while let Ok(header) = Header::peek(bytes) {
        let (slot, ballot) = (header.slot, Ballot(header.ballot));
        match RecordKind::of(header.kind) {
            Some(RecordKind::Promise) => found.push(format!("write promise {ballot}")),
            Some(RecordKind::Vote) => found.push(format!("write vote {ballot} for slot {slot}")),
            Some(RecordKind::Learned) => found.push(format!("write the decided value of slot {slot}")),
            _ => {}
        }
        bytes = bytes.get(header.padded() as usize..).unwrap_or_default();
    }
    found
}

/// The vote for a batch without commands, which differs from those of other numbers.
pub(crate) fn vote(slot: u64, ballot: Ballot, number: u8) -> Entry {
    let mut batch = vec![0; 12];
    batch[0] = number;
    let id = ValueId(seedfast_core::checksum::xxh3_64(&batch));
    Entry { slot: Slot(slot), ballot, id, value: Buffer::from(batch) }
}

/// A prepare for the slots from 1 on.
pub(crate) fn prepare(ballot: Ballot) -> Message {
    Message::Prepare(Prepare { ballot, from: Slot(1) })
}

/// A promise for the slots from 1 on.
pub(crate) fn promise(ballot: Ballot, votes: Vec<Entry>) -> Message {
    Message::Promise(Promise { ballot, from: Slot(1), to: Slot::END, votes })
}

/// An accept of a leader that has decided slot 0.
pub(crate) fn accept(ballot: Ballot, slot: u64, value: u8) -> Message {
    Message::Accept(Accept { ballot, commit: Slot(1), entries: vec![vote(slot, ballot, value)] })
}

/// A heartbeat of a leader that has decided slot 1 too.
pub(crate) fn heartbeat(ballot: Ballot, round: u64) -> Message {
    Message::Heartbeat(Heartbeat { ballot, round, commit: Slot(2) })
}

pub(crate) fn learn(slot: u64, value: u8) -> Message {
    Message::Learn(Learn { decided: Slot(slot + 1), entries: vec![vote(slot, Ballot::ZERO, value)] })
}

/// A reply to the pre-vote of replica 0.
fn pre_vote_reply(granted: bool, promised: Ballot, decided: Slot) -> Message {
    Message::PreVoteReply(PreVoteReply { ballot: Ballot::new(3, NodeId(0)), granted, promised, decided })
}

/// Every role, and how replica 0 gets there: n1 has led under 2.1, decided slot 0, and proposed a value for slot 1.
pub(crate) fn in_role(role: &str) -> Node {
    let index = ROLES.iter().position(|known| *known == role).expect("the role is known");
    let mut node = Node::new(if index == 4 { DeviceOrigin::Replacement } else { DeviceOrigin::Founding });
    let (old, own) = (Ballot::new(2, NodeId(1)), Ballot::new(3, NodeId(0)));
    let entries = vec![vote(0, old, 0), vote(1, old, 1)];
    node.receive(1, &Message::Accept(Accept { ballot: old, commit: Slot(1), entries }));
    if index == 4 {
        return node;
    }
    if index >= 1 {
        node.0.now = Duration::from_secs(1).as_nanos();
        node.0.turn(0, Input::Timer { id: Timer::Election.id() });
    }
    if index >= 2 {
        node.receive(2, &pre_vote_reply(true, old, Slot(1)));
    }
    if index >= 3 {
        node.receive(2, &promise(own, vec![vote(1, old, 1)]));
    }
    node
}

/// Every kind of message, with lower, equal and higher ballots where that makes a difference.
fn messages() -> Vec<(u8, &'static str, Message)> {
    let ballot = |round, node| Ballot::new(round, NodeId(node));
    let (old, own, new) = (ballot(2, 1), ballot(3, 0), ballot(4, 2));
    let name = SnapshotName { slot: Slot(9), bytes: 100, checksum: 7 };
    let offer =
        RegionOffer { ballot: own, number: 1, region: 1, key: 1, ring: 64, until: 64, below: Slot(9) };
    vec![
        (2, "", Message::PreVote(PreVote { ballot: new, decided: Slot(1) })),
        (1, "its own pre-vote is granted", pre_vote_reply(true, old, Slot(1))),
        (1, "its pre-vote is refused", pre_vote_reply(false, new, Slot(2))),
        (1, "from an earlier ballot", prepare(ballot(1, 1))),
        (2, "from a later ballot", prepare(new)),
        (1, "without votes", promise(own, vec![])),
        (1, "with a vote", promise(own, vec![vote(1, old, 1)])),
        (1, "of no higher ballot", Message::Reject(Reject { promised: old })),
        (1, "of a higher ballot", Message::Reject(Reject { promised: new })),
        (1, "from an earlier ballot", accept(ballot(1, 1), 2, 2)),
        (1, "again", accept(old, 1, 1)),
        (2, "with another value than the one it voted for", accept(new, 1, 2)),
        (2, "for a decided slot", accept(new, 0, 3)),
        (1, "", Message::Accepted(Accepted { ballot: own, first: Slot(1), count: 2 })),
        (1, "", heartbeat(old, 5)),
        (2, "from a later ballot", heartbeat(new, 5)),
        (1, "", Message::HeartbeatReply(HeartbeatReply { ballot: own, round: 5 })),
        (1, "", Message::CatchUp(CatchUp { from: Slot(0), stateless: false, messages: 1 })),
        (1, "", Message::CatchUp(CatchUp { from: Slot(0), stateless: true, messages: 1 })),
        (1, "the value that it voted for", learn(1, 1)),
        (1, "another value than the one it voted for", learn(1, 4)),
        (1, "", Message::Snapshot(SnapshotOffer { name, digest: 1, decided: Slot(9) })),
        (1, "", Message::Fetch(Fetch { name, offset: 0, until: 100 })),
        (1, "", Message::Piece(SnapshotPiece { name, offset: 0, bytes: Buffer::from(vec![0; 100]) })),
        (1, "", Message::Nominate(Nominate { ballot: old })),
        (1, "with the same priority", Message::Volunteer(Volunteer { ballot: own, priority: 0, expires: 0 })),
        (
            1,
            "although it did not volunteer",
            Message::TakeOver(TakeOver { ballot: old, commit: Slot(1), expires: u64::MAX }),
        ),
        (
            1,
            "although leases are off",
            Message::LeaseGrant(LeaseGrant { ballot: own, round: 0, nanos: u64::MAX, clock: 0 }),
        ),
        (1, "", Message::LeaseRelease(LeaseRelease { ballot: old, round: 1 })),
        (1, "without a grant", Message::ReadIndex(ReadIndex { ballot: old, commit: Slot(2), clock: 0 })),
        (1, "", Message::RegionOffer(offer)),
        (1, "without a region", Message::RegionBroken(RegionBroken { ballot: old, number: 1 })),
        (1, "of two seconds", Message::SlowSnapshot(SlowSnapshot::new(old, 2_000_000_000))),
    ]
}

#[test]
fn the_table_has_every_kind_of_message() {
    for (kind, name) in kind::ALL {
        assert!(messages().iter().any(|(.., message)| message.kind() == kind), "{name}");
    }
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the variable selects whether the file is written")]
fn every_message_has_the_listed_effects_in_every_role() {
    let mut text = String::new();
    for role in ROLES {
        writeln!(text, "# {role}").expect("a string takes everything");
        for (from, note, message) in messages() {
            let mut node = in_role(role);
            let effects = node.receive(from, &message);
            let note = if note.is_empty() { String::new() } else { format!(" ({note})") };
            writeln!(text, "\nn{from}: {message}{note}").expect("a string takes everything");
            for effect in effects.iter().chain([&format!("-> {}", node.role())]) {
                writeln!(text, "    {effect}").expect("a string takes everything");
            }
        }
        text.push('\n');
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/paxos/roles.txt");
    if std::env::var_os("SEEDFAST_REWRITE").is_some() {
        std::fs::write(&path, &text).expect("the file can be written");
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    let differs = text.lines().zip(expected.lines()).position(|(now, then)| now != then);
    let line = differs.unwrap_or_else(|| text.lines().count().min(expected.lines().count()));
    assert!(text == expected, "roles.txt differs from line {} on: {:?}", line + 1, text.lines().nth(line));
}

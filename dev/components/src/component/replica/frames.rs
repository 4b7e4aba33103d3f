//! A replica in a drawn situation receives one frame whose fields lie at their limits. It has to refuse the frame if
//! and only if something is wrong with it, and for a reason that applies.

use super::driver::{HOME, LARGE, LoneReplica, ME, OTHER_CLUSTER, PEER, ReplicaOutputs, SMALL, config};
use super::machine::HashMachine;
use super::values::{
    BATCH_OVERHEAD, DrawnRequest, DrawnSettings, batch, draw_commands, draw_members, entry, stop_sign,
};
use super::{CaseVerdict, EdgeDraws, same, takes};
use seedfast_core::checksum::xxh3_64;
use seedfast_core::client::Verb;
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{self, Address, Entry, FrameError, Message, SnapshotName, kind};
use seedfast_core::paxos::{Ballot, Members, NEWEST_VERSION, Slot};
use seedfast_core::random::Random;
use seedfast_core::{Input, Kind, NodeId, Outbox, PeerSet};
use std::mem::take;

/// A round this far above the highest one that the receiver has seen is plausible.
const ROUNDS_AHEAD: u64 = 1 << 36;
/// A round this much further is not: a few thousand such steps would use up the ballots.
const TOO_FAR: u64 = 1 << 45;
/// The round that a receiver without election history assumes instead.
const ASSUMED_ROUND: u64 = 1 << 55;
const LAST_SLOT: u64 = 3 << 62;
/// A node that never was a member.
const STRANGER: NodeId = NodeId(63);

struct FrameCase<'a> {
    random: &'a mut Random,
    lone: LoneReplica,
    members: Members,
    /// The highest round that the replica has seen.
    round: u64,
    /// Whether the fields so far are such as a correct peer sends.
    is_plausible: bool,
    /// Whether they agree with each other.
    is_consistent: bool,
}

pub(super) fn test(random: &mut Random) -> CaseVerdict {
    // Ballot zero names node 0, and has to be plausible in a group without that node too.
    let mut members = Members::initial(HOME.cluster, PeerSet(random.pick(&[0b111, 0b10_0110])));
    let origin = if random.one_in(8) { DeviceOrigin::Replacement } else { DeviceOrigin::Founding };
    let mut lone = LoneReplica::new(config(members.voters), HashMachine::default(), SMALL, origin);
    lone.restart();
    if random.one_in(2) {
        let learner = random.pick(&[ME, NodeId(3), NodeId(3), NodeId(3)]);
        let (voters, retired) = (members.voters.without(learner), PeerSet::one(NodeId(4)));
        members = Members { epoch: 1, first: Slot(2), voters, retired, learner: Some(learner), ..members };
        lone.learn(&[batch(0, &[], Some(&DrawnSettings::new(2, [9; 3]))), stop_sign(0, &members)]);
    }
    let round = random.pick(&[0, 7, 7, ASSUMED_ROUND + 7]);
    if round > 0 {
        let ballot = Ballot::new(round, PEER);
        lone.receive(&Message::Heartbeat(wire::Heartbeat { ballot, round: 1, commit: Slot(0) }));
    }
    lone.settle();
    FrameCase { random, lone, members, round, is_plausible: true, is_consistent: true }.judge()
}

/// Checks that a promise reports two votes at once if and only if the transport takes a frame of that length.
pub(super) fn fill(random: &mut Random) -> CaseVerdict {
    let config = config(PeerSet::first(3));
    let mut command = DrawnRequest::plain(Verb::Once, 0);
    command.payload.resize(config.batch_bytes as usize - BATCH_OVERHEAD - random.below(100) as usize, 0);
    let (value, voted, ballot) = (batch(0, &[command], None), Ballot::new(1, PEER), Ballot::new(2, PEER));
    let entries = [0, 1].map(|slot| Entry { ballot: voted, ..entry(Slot(slot), &value) }).to_vec();
    let mut promise = wire::Promise { ballot, from: Slot(0), to: Slot::END, votes: entries.clone() };
    let mut lone = LoneReplica::new(config, HashMachine::default(), LARGE, DeviceOrigin::Founding);
    let whole = Message::Promise(promise.clone()).encode(&HOME, ME, &mut Outbox::new(false));
    lone.start.frame_limit = whole.len() as u32;
    if random.one_in(2) {
        lone.start.frame_limit -= 1;
        promise.to = promise.votes.remove(1).slot;
    }
    lone.restart();
    lone.receive(&Message::Accept(wire::Accept { ballot: voted, commit: Slot(0), entries }));
    lone.receive(&Message::Prepare(wire::Prepare { ballot, from: Slot(0) }));
    lone.settle();
    same("the reply to a prepare", lone.outputs.sent.pop(), Some(Message::Promise(promise)))
}

/// A round that a voter reports again and again may be real, so it becomes plausible.
pub(super) fn distant_ballot(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(config(PeerSet::first(3)), SMALL);
    lone.heartbeat(Ballot::new(1 + random.below(9), PEER), 1);
    takes("the reports until a distant ballot is accepted", 2..=TOO_FAR / ROUNDS_AHEAD, || {
        lone.receive(&Message::Reject(wire::Reject { promised: Ballot::new(TOO_FAR, PEER) }));
        refusal(&take(&mut lone.outputs)).is_none()
    })
}

/// Returns the number of the reason why a frame was not processed.
fn refusal(outputs: &ReplicaOutputs) -> Option<u8> {
    let is_other_epoch = outputs.probes.iter().any(|probe| probe[..] == *b"message-of-other-configuration");
    let refused = outputs.observed.iter().find_map(|observation| match observation {
        Observation::Refused { why, .. } => Some(*why),
        _ => None,
    });
    refused.or(is_other_epoch.then_some(FrameError::Epoch as u8))
}

impl FrameCase<'_> {
    fn judge(mut self) -> CaseVerdict {
        let (mut from, mut address) = (PEER, Address { epoch: self.members.epoch, ..HOME });
        if self.random.one_in(4) {
            from = NodeId(self.random.pick(&[0, ME.0, 3, 3, 4, STRANGER.0, 64]));
            address.epoch =
                self.random.pick(&[address.epoch, address.epoch, 0, address.epoch + 1, address.epoch + 3]);
        }
        let ((kind, _), newest) =
            (self.random.pick(&kind::ALL), self.random.pick(&[0, 1, 2, NEWEST_VERSION]));
        let message = self.message(kind, from);
        let mut frame = message.encode_as(&address, from, newest, &mut Outbox::new(false));
        let decoded = Message::decode(&address, from, kind, &frame).ok();
        same("a decoded message", decoded.as_ref(), self.is_consistent.then_some(&message))?;
        let elsewhere = Message::decode(&Address { epoch: 9, ..address }, from, kind, &frame);
        same("a message of another configuration", elsewhere, Err(FrameError::Epoch))?;

        let mut reasons = self.reasons(kind, from, address.epoch, newest);
        if reasons.is_empty() && from == PEER && self.random.one_in(5) {
            let mut bytes = frame.to_vec();
            reasons.push(self.damage(&message, &mut bytes));
            frame = bytes.into();
        }
        let before = self.lone.status();
        self.lone.outputs = ReplicaOutputs::default();
        self.lone.turn(Input::Receive { from, kind, group: HOME.group, frame });
        self.lone.settle();
        let outputs = take(&mut self.lone.outputs);
        let found = refusal(&outputs);
        let reason = reasons.iter().find(|reason| found == Some(**reason as u8)).or(reasons.first()).copied();
        same(format_args!("the refusal of {message:?} from {from}"), found, reason.map(|why| why as u8))?;
        let Some(reason) = reason else {
            return same("the sender's version", self.lone.replica.version_of(from), Some(newest.max(1)));
        };
        same("the status after a refused frame", self.lone.status(), before)?;
        same("the version of a stranger", self.lone.replica.version_of(STRANGER), None)?;
        let is_behind = reason == FrameError::Epoch && address.epoch < self.members.epoch;
        same("the number of replies to a refused frame", outputs.sent.len(), is_behind.into())?;
        let is_foreign = matches!(reason, FrameError::Cluster | FrameError::Group);
        same("the number of foreign frames", self.lone.replica.foreign_frames(), is_foreign.into())?;
        if reason == FrameError::Implausible {
            self.approach_reported_round(from, &message);
        }
        self.probe_last_round()
    }

    /// Returns all reasons to refuse an undamaged frame.
    fn reasons(&self, kind: Kind, from: NodeId, epoch: u32, newest: u8) -> Vec<FrameError> {
        let members = &self.members;
        let is_known = members.all().contains(from) || members.retired.contains(from);
        let may_be_new = epoch > members.epoch && from <= STRANGER;
        let is_for_voters =
            ![kind::CATCH_UP, kind::LEARN, kind::SNAPSHOT, kind::FETCH, kind::PIECE].contains(&kind);
        let is_progress = members.learner == Some(from) && kind == kind::HEARTBEAT_REPLY;
        let may_send = !is_for_voters || is_progress || members.voters.contains(from);
        let wants_to_lead = [kind::PRE_VOTE, kind::PREPARE, kind::VOLUNTEER].contains(&kind);
        let reasons = [
            (FrameError::Sender, from == ME || !(is_known || may_be_new) || !may_send),
            (FrameError::Damaged, !self.is_consistent),
            (FrameError::Epoch, is_for_voters && epoch != members.epoch),
            (FrameError::Implausible, !self.is_plausible),
            (FrameError::Version, wants_to_lead && newest.max(1) < self.lone.replica.version()),
        ];
        reasons.into_iter().filter_map(|(reason, applies)| applies.then_some(reason)).collect()
    }

    /// Changes a valid frame, in most cases under a right checksum, and returns the reason to refuse it.
    fn damage(&mut self, message: &Message, frame: &mut Vec<u8>) -> FrameError {
        use FrameError::{Cluster, Damaged, Group, Kind, Sender, Version};
        let (reason, end) = (
            self.random.pick(&[Version, Kind, Sender, Group, Cluster, Damaged, Damaged, Damaged]),
            frame.len(),
        );
        match (reason, message) {
            (Version, _) => frame[8] ^= 1,
            (Kind, _) => frame[9] ^= 1,
            (Sender, _) => frame[10] ^= 1,
            (Group, _) => frame[12] ^= 1,
            (Cluster, _) => frame[16..32].copy_from_slice(&OTHER_CLUSTER.0.to_le_bytes()),
            // The frame ends with the number of its entries, for which no memory may be reserved.
            (
                _,
                Message::Learn(wire::Learn { entries, .. }) | Message::Accept(wire::Accept { entries, .. }),
            ) if entries.is_empty() => frame[end - 4..].fill(u8::MAX),
            _ if self.random.one_in(3) => {
                frame[self.random.below(end as u64) as usize] ^= 1;
                return reason;
            }
            _ => frame.resize(self.random.pick(&[8, wire::HEADER - 1, end - 1, end + 1]), 0),
        }
        let checksum = xxh3_64(&frame[8..]);
        frame[..8].copy_from_slice(&checksum.to_le_bytes());
        reason
    }

    /// Applies the only effect of an implausible message: the ballot of a voter in it may be real.
    fn approach_reported_round(&mut self, from: NodeId, message: &Message) {
        let reported = match message {
            Message::PreVote(request) if request.ballot.node() == from => request.ballot,
            Message::PreVoteReply(reply) => reply.promised,
            Message::Reject(reject) => reject.promised,
            _ => return,
        };
        if self.members.voters.contains(reported.node()) {
            self.round = reported.round().clamp(self.round, self.round + ROUNDS_AHEAD);
        }
    }

    /// Returns a high round that is plausible for a voter. For a learner, any round is.
    fn last_round(&self) -> u64 {
        let has_history = self.round > 0 && !self.lone.status().amnesiac;
        ROUNDS_AHEAD + if has_history { self.round } else { self.round.max(ASSUMED_ROUND) }
    }

    /// Checks the highest round seen, which shows only in the rounds that the replica refuses.
    fn probe_last_round(&mut self) -> CaseVerdict {
        for (round, is_refused) in
            [(self.last_round() + TOO_FAR, self.members.voters.contains(ME)), (self.last_round(), false)]
        {
            self.lone.receive(&Message::Nominate(wire::Nominate { ballot: Ballot::new(round, PEER) }));
            let found = refusal(&take(&mut self.lone.outputs)).is_some();
            same(format_args!("whether round {round} is refused afterwards"), found, is_refused)?;
        }
        Ok(())
    }

    /// Draws a ballot that has to belong to one of `owners`.
    fn ballot(&mut self, owners: &[NodeId]) -> Ballot {
        let last = self.last_round();
        let round = self.random.pick(&[1, 7, 8, 8, last, last, last, last + TOO_FAR]);
        let node = self.random.edge(&mut true, owners, &[NodeId(0), ME, STRANGER]);
        self.is_plausible &= owners.contains(&node) && (round <= last || !self.members.voters.contains(ME));
        Ballot::new(round, node)
    }

    /// Draws the promise that a peer reports: none, or one to any present or former member.
    fn promised(&mut self) -> Ballot {
        let owners: Vec<_> = self.members.all().iter().chain(self.members.retired.iter()).collect();
        if self.random.one_in(5) { Ballot::ZERO } else { self.ballot(&owners) }
    }

    fn slot(&mut self) -> Slot {
        Slot(self.random.edge(&mut self.is_plausible, &[0, 3, LAST_SLOT], &[LAST_SLOT + 1]))
    }

    fn name(&mut self) -> SnapshotName {
        SnapshotName { slot: self.slot(), bytes: 9, checksum: self.random.next() }
    }

    /// Draws a field that has to agree with others.
    fn agreeing<T: Clone>(&mut self, valid: &[T], invalid: &[T]) -> T {
        self.random.edge(&mut self.is_consistent, valid, invalid)
    }

    fn entries(&mut self, ballot: Ballot) -> Vec<Entry> {
        let slots: Vec<_> = match self.random.below(4) {
            0 => Vec::new(),
            1 => vec![Slot(4), Slot(self.agreeing(&[5, 9], &[3, 4, 4]))],
            _ => vec![self.slot()],
        };
        let (random, is_valid) = (&mut *self.random, &mut self.is_plausible);
        let draw = |slot: Slot| {
            let value = if random.one_in(3) {
                let first = slot.plus(random.edge(is_valid, &[1], &[0, 2]));
                stop_sign(0, &draw_members(random, is_valid, first))
            } else {
                batch(0, &draw_commands(random, is_valid), None)
            };
            let length = random.edge(is_valid, &[value.len()], &[0, value.len() - 1]);
            Entry { ballot, ..entry(slot, &value[..length]) }
        };
        slots.into_iter().map(draw).collect()
    }

    fn promise(&mut self, ballot: Ballot) -> wire::Promise {
        let mut votes = self.entries(ballot);
        votes.iter_mut().for_each(|vote| vote.ballot.0 -= self.agreeing(&[1], &[0]));
        let (from, end) = match (votes.first(), votes.last()) {
            (Some(first), Some(last)) => (first.slot.plus(self.agreeing(&[0], &[1])), last.slot.next()),
            _ => [self.slot().max(Slot(1)); 2].into(),
        };
        wire::Promise { ballot, from, to: self.agreeing(&[end, Slot::END], &[Slot(end.0 - 1)]), votes }
    }

    /// Draws a message. A request has a ballot of its sender, and a reply one of its receiver.
    fn message(&mut self, kind: Kind, from: NodeId) -> Message {
        let (any, flag) = (self.random.pick(&[0, 1, 1 << 33, u64::MAX]), self.random.one_in(2));
        let (round, number, expires, nanos, clock) = (any, any, any, any, !any);
        let replies = [
            kind::PRE_VOTE_REPLY,
            kind::PROMISE,
            kind::ACCEPTED,
            kind::HEARTBEAT_REPLY,
            kind::VOLUNTEER,
            kind::LEASE_GRANT,
            kind::REGION_OFFER,
        ];
        let ballot = match kind {
            kind::REJECT => self.promised(),
            kind::CATCH_UP | kind::LEARN | kind::SNAPSHOT | kind::FETCH | kind::PIECE => Ballot::ZERO,
            _ => self.ballot(&[if replies.contains(&kind) { ME } else { from }]),
        };
        match kind {
            kind::PRE_VOTE => Message::PreVote(wire::PreVote { ballot, decided: self.slot() }),
            kind::PRE_VOTE_REPLY => {
                let (promised, decided) = (self.promised(), self.slot());
                Message::PreVoteReply(wire::PreVoteReply { ballot, granted: flag, promised, decided })
            }
            kind::PREPARE => Message::Prepare(wire::Prepare { ballot, from: self.slot() }),
            kind::PROMISE => Message::Promise(self.promise(ballot)),
            kind::REJECT => Message::Reject(wire::Reject { promised: ballot }),
            kind::ACCEPT => {
                Message::Accept(wire::Accept { ballot, commit: self.slot(), entries: self.entries(ballot) })
            }
            kind::ACCEPTED => {
                Message::Accepted(wire::Accepted { ballot, first: self.slot(), count: any as u32 })
            }
            kind::HEARTBEAT => Message::Heartbeat(wire::Heartbeat { ballot, round, commit: self.slot() }),
            kind::HEARTBEAT_REPLY => Message::HeartbeatReply(wire::HeartbeatReply { ballot, round }),
            kind::CATCH_UP => {
                let messages = self.random.pick(&[1, 2, 128]);
                Message::CatchUp(wire::CatchUp { from: self.slot(), stateless: flag, messages })
            }
            kind::LEARN => {
                Message::Learn(wire::Learn { decided: self.slot(), entries: self.entries(ballot) })
            }
            kind::SNAPSHOT => Message::Snapshot(wire::SnapshotOffer {
                name: self.name(),
                digest: any,
                decided: self.slot(),
            }),
            kind::FETCH => {
                let (offset, until) = self.agreeing(&[(0, 1), (0, 9), (8, 9)], &[(4, 4), (0, 10)]);
                Message::Fetch(wire::Fetch { name: self.name(), offset, until })
            }
            kind::PIECE => {
                let (offset, length) = self.agreeing(&[(0, 9), (8, 1)], &[(4, 0), (8, 2), (u64::MAX, 1)]);
                Message::Piece(wire::SnapshotPiece {
                    name: self.name(),
                    offset,
                    bytes: vec![1; length].into(),
                })
            }
            kind::NOMINATE => Message::Nominate(wire::Nominate { ballot }),
            kind::VOLUNTEER => Message::Volunteer(wire::Volunteer { ballot, priority: any as u8, expires }),
            kind::TAKE_OVER => Message::TakeOver(wire::TakeOver { ballot, commit: self.slot(), expires }),
            kind::LEASE_GRANT => Message::LeaseGrant(wire::LeaseGrant { ballot, round, nanos, clock }),
            kind::LEASE_RELEASE => Message::LeaseRelease(wire::LeaseRelease { ballot, round }),
            kind::READ_INDEX => Message::ReadIndex(wire::ReadIndex { ballot, commit: self.slot(), clock }),
            kind::REGION_OFFER => {
                let (ring, region, key, until, below) = (self.agreeing(&[64], &[0, 65]), 1, 2, 3, Slot(4));
                Message::RegionOffer(wire::RegionOffer { ballot, number, region, key, ring, until, below })
            }
            kind::REGION_BROKEN => Message::RegionBroken(wire::RegionBroken { ballot, number }),
            kind::SLOW_SNAPSHOT => Message::SlowSnapshot(wire::SlowSnapshot::new(ballot, nanos)),
            _ => unreachable!("messages of {kind:?} have to be drawn here too"),
        }
    }
}

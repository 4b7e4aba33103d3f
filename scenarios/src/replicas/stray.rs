//! Messages that a correct network of correct replicas does not deliver, or only after a very long time: copies of old
//! messages, messages of another group, and messages with impossible numbers.
//!
//! Safety must hold when old messages arrive: an accept whose slot was decided with another value, or a promise for a
//! campaign that ended long ago. The simulated network delays messages by a few hundred milliseconds at most, and
//! little changes in that time. Messages of other groups and with impossible numbers have to be refused, whichever node
//! sends them.

use crate::paxos_scene::GROUP;
use seedfast_core::paxos::wire::{
    Accept, Accepted, Address, CatchUp, ClockFrame, Entry, HEADER, Heartbeat, Learn, Message, PreVote,
    Prepare, kind,
};
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_core::random::Random;
use seedfast_core::{Buffer, ClusterId, GroupId, Input, Kind, NodeId, Now, Outbox, Output, PeerSet, Process};

/// Bit of the workload's `stray`: copies of old messages are sent.
pub const OLD: u64 = 1;
/// Bit of the workload's `stray`: messages are sent that must be refused.
pub const FORGED: u64 = 2;
/// Bit of the workload's `stray`: messages of earlier ballots arrive among the first ones of a new ballot.
pub(crate) const LATE: u64 = 4;

/// The number of old messages from which copies are made.
const KEPT: usize = 12;
/// One of this many messages is kept, and after one of this many turns that send any, a copy is sent.
const KEEPS: u64 = 6;
const REPEATS: u64 = 12;
/// After one of this many turns that send a message, one is sent that must be refused.
const FORGES: u64 = 30;

/// Maximum number of messages of earlier ballots that are kept, and of those that are sent under each new one.
const LATE_MESSAGES: usize = 24;
/// Longer frames are not kept, because their copies would load narrow links.
const LONGEST_LATE: usize = 2 << 10;

/// The receivers, the kind and the frame of a message.
type SentFrame = (PeerSet, Kind, Buffer);

/// Messages that are kept for the next ballot. Those of [`OLD`] are soon replaced, and seldom outlast an election.
#[derive(Default)]
struct LateMessages {
    /// One message of each kind and ballot.
    kept: Vec<(Ballot, SentFrame)>,
    ballot: Ballot,
    /// Number of messages that may still be sent under this ballot.
    left: usize,
}

impl LateMessages {
    /// Records a message, and may return one of an earlier ballot for the same receiver.
    fn exchange(&mut self, sent: &SentFrame, random: &mut Random) -> Option<SentFrame> {
        let (to, kind, frame) = sent;
        let has_ballot = *kind < kind::CATCH_UP || (kind::NOMINATE..=kind::SLOW_SNAPSHOT).contains(kind);
        let ballot = Ballot(u64::from_le_bytes(*frame.get(HEADER..).filter(|_| has_ballot)?.first_chunk()?));
        // The ballot of a pre-vote may never be used.
        if ballot > self.ballot && *kind > kind::PRE_VOTE_REPLY {
            self.ballot = ballot;
            self.left = LATE_MESSAGES;
        }
        match self.kept.iter_mut().rfind(|(other, kept)| (*other, kept.1) == (ballot, *kind)) {
            _ if frame.len() > LONGEST_LATE => {}
            // Rounds begin again with each ballot and slots go on, so an early round or a late slot fits the next one.
            Some((_, kept)) if [kind::ACCEPT, kind::ACCEPTED].contains(kind) || random.below(16) == 0 => {
                *kept = sent.clone()
            }
            Some(_) => {}
            None => self.kept.push((ballot, sent.clone())),
        }
        if self.kept.len() > LATE_MESSAGES {
            self.kept.remove(0);
        }
        self.left = self.left.checked_sub(1)?;
        let mut earlier =
            self.kept.iter().filter(|(other, kept)| *other < ballot && !kept.0.and(*to).is_empty());
        let index = random.below(earlier.clone().count() as u64 + 1);
        earlier.nth(index as usize).map(|(_, kept)| kept.clone())
    }
}

/// A replica that also sends such messages.
pub struct Straying {
    process: Box<dyn Process>,
    kinds: u64,
    me: NodeId,
    cluster: ClusterId,
    group: GroupId,
    random: Random,
    kept: Vec<SentFrame>,
    late: LateMessages,
    /// The messages of the current turn. Empty between turns, and kept for its memory.
    sent: Vec<SentFrame>,
}

impl Straying {
    /// Wraps `process`; `kinds` are the bits of the workload's `stray`.
    pub fn wrap(process: Box<dyn Process>, kinds: u64) -> Box<dyn Process> {
        if kinds == 0 {
            return process;
        }
        let (me, cluster, random) = (NodeId(0), ClusterId(0), Random::new(&[0; 32]));
        Box::new(Straying {
            process,
            kinds,
            me,
            cluster,
            group: GROUP,
            random,
            kept: Vec::new(),
            late: LateMessages::default(),
            sent: Vec::new(),
        })
    }

    /// Keeps some of the messages that were just sent, and sends one that was kept earlier.
    fn repeat(&mut self, out: &mut Outbox) {
        if self.random.below(REPEATS) == 0 && !self.kept.is_empty() {
            let index = self.random.below(self.kept.len() as u64) as usize;
            let (to, kind, frame) = self.kept[index].clone();
            out.send(to, kind, self.group, frame);
        }
        for message in self.sent.drain(..) {
            if self.random.below(KEEPS) > 0 {
            } else if self.kept.len() < KEPT {
                self.kept.push(message);
            } else {
                let index = self.random.below(KEPT as u64) as usize;
                self.kept[index] = message;
            }
        }
    }

    /// Sends a message that its receivers have to refuse. `sent` is one that they have to accept.
    fn forge(&mut self, (to, kind, frame): (PeerSet, Kind, Buffer), out: &mut Outbox) {
        if let Ok(mut clock) = ClockFrame::decode(&frame) {
            match self.random.below(3) {
                0 => clock.address.cluster.0 ^= 1,
                1 => clock.address.group.0 += 1,
                _ => clock.sender.0 ^= 1,
            }
            let frame = clock.encode(out);
            return out.send(to, kind, self.group, frame);
        }
        let own = Address { cluster: self.cluster, group: GROUP, epoch: 0 };
        let Ok(message) = Message::decode(&own, self.me, kind, &frame) else { return };
        let near_the_end = |random: &mut Random| u64::MAX - random.below(4);
        let ballot = Ballot::new((1 << 56) - 1 - self.random.below(4), self.me);
        let slot = Slot(near_the_end(&mut self.random));
        let entry = |slot, value: &[u8]| Entry {
            slot,
            ballot: Ballot::ZERO,
            id: ValueId(slot.0 ^ 0x5712),
            value: Buffer::copy_from(value),
        };
        // A batch without commands: its time and their number.
        let nothing = [0; 12];
        let mut sender = self.me;
        let (address, message) = match self.random.below(8) {
            // Another group, cluster or sender decides another value in this group's next slot.
            0..=2 => {
                let decided = match message {
                    Message::Heartbeat(Heartbeat { commit, .. }) | Message::Accept(Accept { commit, .. }) => {
                        commit
                    }
                    Message::Learn(Learn { decided, .. }) => decided,
                    _ => return,
                };
                let mut other = own;
                match slot.0 % 4 {
                    0 => other.cluster.0 ^= 1,
                    1 => sender.0 ^= 1,
                    _ => other.group.0 += 1,
                }
                (
                    other,
                    Message::Learn(Learn {
                        decided: decided.next(),
                        entries: vec![entry(decided, &nothing)],
                    }),
                )
            }
            3 => (own, Message::PreVote(PreVote { ballot, decided: Slot(0) })),
            4 => (own, Message::Prepare(Prepare { ballot, from: Slot(0) })),
            5 => (own, Message::Heartbeat(Heartbeat { ballot, round: 1, commit: Slot(0) })),
            6 => (own, Message::Learn(Learn { decided: slot, entries: vec![entry(slot, &nothing)] })),
            _ => (own, with_slot(message, slot)),
        };
        let frame = message.encode(&address, sender, out);
        out.send(to, message.kind(), address.group, frame);
    }
}

/// Returns `message` with `slot` in place of its own, or else a request for that slot.
fn with_slot(message: Message, slot: Slot) -> Message {
    match message {
        Message::PreVote(pre_vote) => Message::PreVote(PreVote { decided: slot, ..pre_vote }),
        Message::Prepare(prepare) => Message::Prepare(Prepare { from: slot, ..prepare }),
        Message::Accept(accept) => Message::Accept(Accept { commit: slot, ..accept }),
        Message::Accepted(accepted) => Message::Accepted(Accepted { first: slot, ..accepted }),
        Message::Heartbeat(heartbeat) => Message::Heartbeat(Heartbeat { commit: slot, ..heartbeat }),
        _ => Message::CatchUp(CatchUp { from: slot, stateless: false, messages: 1 }),
    }
}

impl Process for Straying {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if let Input::Start(start) = &input {
            (self.me, self.cluster) = (start.node, start.cluster);
            let mut entropy = start.entropy;
            entropy.reverse();
            self.random = Random::new(&entropy);
        }
        // Where a runtime drives the process, the outbox still holds the outputs of the burst's earlier turns.
        let earlier = out.outputs().len();
        self.process.turn(now, input, out);
        for output in &out.outputs()[earlier..] {
            if let Output::Send { to, kind, group, frame } = output {
                self.group = *group;
                self.sent.push((*to, *kind, frame.clone()));
            }
        }
        let Some(last) = self.sent.last() else { return };
        if self.kinds & FORGED != 0 && self.random.below(FORGES) == 0 {
            self.forge(last.clone(), out);
        }
        if self.kinds & LATE != 0 {
            for (to, kind, frame) in
                self.sent.iter().filter_map(|sent| self.late.exchange(sent, &mut self.random))
            {
                out.send(to, kind, self.group, frame);
            }
        }
        if self.kinds & OLD != 0 {
            self.repeat(out);
        }
        self.sent.clear();
    }

    super::forward_queries_to!(process);
}

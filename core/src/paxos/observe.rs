//! The protocol's steps as the core reports them to the oracles, encoded as [`Observe`](crate::Output::Observe)
//! outputs.
//!
//! A step is reported when it becomes visible: a promise or an accept when its reply is sent (a node's own when it is
//! durable), a restart when recovery is complete. A retransmitted reply repeats its observation.

mod encoding;

use super::{Ballot, Members, Slot, ValueId};
use crate::codec::{Malformed, Reader};
use crate::id::{NodeId, ObservationKind, PeerSet, SessionId};
use crate::machine::TimeStep;
use crate::outbox::Outbox;
use crate::time::WallTime;
use alloc::vec::Vec;

/// The kind of the observation that precedes the `Apply` of a slot with settings: `value id u64 | version u8`.
pub const VERSION_DECIDED: ObservationKind = ObservationKind(64);
/// The kind of the observation that precedes each `Apply` from the first stamp of elapsed time on:
/// `elapsed u64 | [agreed time i64]`.
pub const TIME_STEP: ObservationKind = ObservationKind(65);

pub(crate) fn observe_step(out: &mut Outbox, step: TimeStep) {
    if out.observing() {
        let wall = step.wall.map(|wall| wall.0.cast_unsigned());
        let fields = [step.elapsed.as_nanos()].into_iter().chain(wall);
        out.observe(TIME_STEP, |bytes| fields.for_each(|field| bytes.extend(field.to_le_bytes())));
    }
}

/// A vote: slot, ballot and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteSeen {
    /// The slot of the vote.
    pub slot: Slot,
    /// The ballot of the vote.
    pub ballot: Ballot,
    /// The value of the vote.
    pub value: ValueId,
}

/// The identity of a command for the oracles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CommandSeen {
    /// The client's session.
    pub session: SessionId,
    /// The command's sequence number in the session.
    pub sequence: u64,
}

/// A configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembersSeen {
    /// The number of configurations before it.
    pub epoch: u32,
    /// Its first slot.
    pub first: Slot,
    /// Its voters.
    pub voters: PeerSet,
    /// Its voters and its learner.
    pub all: PeerSet,
}

impl From<&Members> for MembersSeen {
    fn from(members: &Members) -> Self {
        MembersSeen { epoch: members.epoch, first: members.first, voters: members.voters, all: members.all() }
    }
}

impl MembersSeen {
    /// Decodes the fields.
    ///
    /// # Errors
    /// [`Malformed`] if they are incomplete.
    pub fn decode(fields: &mut Reader<'_>) -> Result<Self, Malformed> {
        encoding::ObservedField::read(fields)
    }
}

/// One step of the protocol on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Observation {
    /// A prepare was sent (phase 1a).
    Prepare {
        /// The candidate's ballot.
        ballot: Ballot,
        /// The first slot for which votes are requested.
        from: Slot,
    },
    /// A promise was sent (phase 1b), or this node's own promise became durable.
    Promise {
        /// The ballot promised.
        ballot: Ballot,
        /// The first slot whose vote is reported: the prepare's, or the first one that is not trimmed.
        from: Slot,
        /// Every vote at or above `from`.
        votes: Vec<VoteSeen>,
    },
    /// A value was proposed (phase 2a).
    Propose {
        /// The leader's ballot.
        ballot: Ballot,
        /// The slot of the proposal.
        slot: Slot,
        /// The proposed value.
        value: ValueId,
        /// The acceptors whose promises were counted in phase 1.
        quorum: PeerSet,
        /// The commands in the batch, empty for a no-op.
        commands: Vec<CommandSeen>,
    },
    /// A vote was acknowledged (phase 2b), or this leader's own vote became durable.
    Accept {
        /// The vote.
        vote: VoteSeen,
    },
    /// This leader counts the vote of a peer, because a one-sided write of the proposal is durable there.
    RemoteVote {
        /// The peer.
        voter: NodeId,
        /// The number of its grant.
        grant: u64,
        /// The vote.
        vote: VoteSeen,
    },
    /// This node has revoked its region, and moved the votes in it into its log.
    RegionClosed {
        /// The promised ballot.
        ballot: Ballot,
        /// No grant up to this number is open any more.
        grant: u64,
        /// The first slot of the log.
        first: Slot,
        /// The votes in the log.
        votes: Vec<VoteSeen>,
    },
    /// This node learned that a slot is decided.
    Decide {
        /// The decided slot.
        slot: Slot,
        /// The decided value.
        value: ValueId,
    },
    /// This node became leader: a quorum promised.
    Leader {
        /// Its ballot.
        ballot: Ballot,
    },
    /// This node gave up leadership or a campaign.
    StepDown {
        /// The ballot of the leadership or campaign.
        ballot: Ballot,
    },
    /// Recovery is complete, and found this promise and these votes on the device.
    Restart {
        /// The promised ballot.
        promised: Ballot,
        /// The slot below which a snapshot replaces the votes.
        first: Slot,
        /// The votes.
        votes: Vec<VoteSeen>,
    },
    /// A slot was applied to the state machine.
    Apply {
        /// The slot, which follows the last applied one.
        slot: Slot,
        /// Its value.
        value: ValueId,
        /// The timestamp passed to the state machine.
        time: WallTime,
        /// The digest of state machine and session table after it.
        digest: u64,
        /// The commands that took effect, duplicates left out.
        executed: Vec<CommandSeen>,
    },
    /// A linearizable read arrived and waits for a quorum to confirm that this node still leads.
    Ask {
        /// All slots below this one must be applied before the read is served.
        index: Slot,
        /// The leader's ballot.
        ballot: Ballot,
        /// The heartbeat round that confirms the read, counted from 1 under this ballot. It begins after the read
        /// arrived. It is 0 if the leader holds a lease.
        round: u64,
    },
    /// A linearizable read was served.
    Read {
        /// All slots below this one had to be applied before the read was served.
        index: Slot,
        /// The leader's ballot under which a quorum confirmed it.
        ballot: Ballot,
        /// The heartbeat round that confirmed the read, as in [`Observation::Ask`].
        round: u64,
        /// The nodes that confirmed this round or a later one, including this node.
        quorum: PeerSet,
    },
    /// A received frame was rejected: it is damaged, implausible, or of another cluster, group or version.
    Refused {
        /// The sender that the transport reports.
        from: NodeId,
        /// The reason, as the number of a refusal in [`wire`](super::wire).
        why: u8,
    },
    /// This replica stopped by itself and does nothing until it is restarted, for example after a failed sync or
    /// because the device belongs to another node.
    Halt {
        /// The category of the reason.
        cause: HaltCause,
        /// The reason in one sentence.
        why: alloc::string::String,
    },
    /// A snapshot and the metadata that refers to it are durable, so the snapshot is available after a restart.
    Snapshot {
        /// The snapshot contains the effects of all slots below this one.
        slot: Slot,
        /// The digest of the state in it.
        digest: u64,
    },
    /// The state machine and the session table were replaced by those of a durable snapshot.
    Install {
        /// The snapshot contains the effects of all slots below this one, which is the next to be applied.
        slot: Slot,
        /// The digest of the installed state.
        digest: u64,
    },
    /// This node discarded the log below a slot, because a durable snapshot covers it.
    Trim {
        /// The first slot that is kept.
        below: Slot,
    },
    /// This node has lost its earlier promises and votes. It only learns, in this run and after every restart (I20).
    Amnesiac,
    /// The value that is proposed next is a stop-sign, which names this configuration.
    StopSign(ValueId, MembersSeen),
    /// This node entered a configuration after the first one, or restarted in it.
    Configure(MembersSeen),
    /// Every record of this node's journal up to `last` is durable.
    Durable {
        /// The number of the last durable record.
        last: u64,
        /// The device offset in bytes of the newest durable records. Damage to them may go undetected, because no later
        /// record states that they were durable.
        at: u64,
        /// The length of these records in bytes.
        length: u64,
    },
}

/// The category of the reason why a replica stopped by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HaltCause {
    /// A write, a sync or a read of the device failed.
    Device = 1,
    /// The device is readable, but data that was durable is missing or damaged. The replica refuses to use it.
    Lost = 2,
    /// The device belongs to another cluster, group or node, or is of another format.
    Foreign = 3,
    /// The device is full.
    Full = 4,
}

impl HaltCause {
    /// Returns the cause with this number.
    pub fn of(number: u8) -> Option<Self> {
        let all = [HaltCause::Device, HaltCause::Lost, HaltCause::Foreign, HaltCause::Full];
        all.into_iter().find(|cause| *cause as u8 == number)
    }
}

/// Reports `what` to the oracles, if observations are recorded.
#[inline(always)]
pub(crate) fn observe(out: &mut Outbox, what: impl FnOnce() -> Observation) {
    if out.observing() {
        let what = what();
        out.observe(what.kind(), |bytes| what.encode(bytes));
    }
}

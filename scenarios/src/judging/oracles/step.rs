//! The core's observations as the oracles read them. They borrow from the encoded bytes, so that judging a step
//! allocates nothing.
//!
//! The encoding is defined by `seedfast_core::paxos::observe`. A test in this file checks that both agree.

use seedfast_core::codec::{Malformed, Reader};
use seedfast_core::paxos::observe::{CommandSeen, HaltCause, MembersSeen, VoteSeen};
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_core::{Incarnation, Instant, NodeId, ObservationKind, PeerSet, SessionId, WallTime};

pub use crate::compat::names::oracles_step::*;

/// The exclusive upper bound of slots. No run reaches it: an observation with a higher slot is corrupt, and its table
/// entries would exhaust the memory.
pub const MOST_SLOTS: u64 = 1 << 20;

/// The origin of a step: node, incarnation and time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct By {
    /// True time of the step.
    pub at: Instant,
    /// The node that made the step.
    pub node: NodeId,
    /// The node's incarnation.
    pub incarnation: Incarnation,
}

impl By {
    /// Returns the node as an index.
    pub(crate) fn index(self) -> usize {
        usize::from(self.node.0)
    }
}

/// Encoded votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Votes<'a>(&'a [u8]);

/// Encoded commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Commands<'a>(&'a [u8]);

const VOTE: usize = 24;
const COMMAND: usize = 16;

impl<'a> Votes<'a> {
    /// Returns the votes in the order in which they were reported.
    pub fn iter(self) -> impl Iterator<Item = VoteSeen> + 'a {
        self.0.chunks_exact(VOTE).map(|bytes| VoteSeen {
            slot: Slot(word(bytes, 0)),
            ballot: Ballot(word(bytes, 1)),
            value: ValueId(word(bytes, 2)),
        })
    }

    fn read(fields: &mut Reader<'a>) -> Result<Self, Malformed> {
        if !fields.remaining().is_multiple_of(VOTE) {
            return Err(Malformed);
        }
        let votes = Votes(fields.bytes(fields.remaining())?);
        if votes.iter().any(|vote| vote.slot.0 >= MOST_SLOTS) { Err(Malformed) } else { Ok(votes) }
    }
}

impl<'a> Commands<'a> {
    /// Returns the commands in order.
    pub fn iter(self) -> impl Iterator<Item = CommandSeen> + 'a {
        self.0
            .chunks_exact(COMMAND)
            .map(|bytes| CommandSeen { session: SessionId(word(bytes, 0)), sequence: word(bytes, 1) })
    }

    /// Returns the number of commands.
    pub fn len(self) -> usize {
        self.0.len() / COMMAND
    }

    /// Whether there are no commands, as in a no-op.
    pub fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    fn read(fields: &mut Reader<'a>) -> Result<Self, Malformed> {
        if !fields.remaining().is_multiple_of(COMMAND) {
            return Err(Malformed);
        }
        Ok(Commands(fields.bytes(fields.remaining())?))
    }
}

fn word(bytes: &[u8], index: usize) -> u64 {
    u64::from_le_bytes(bytes[8 * index..8 * index + 8].try_into().expect("eight bytes"))
}

/// One step of the protocol. The variants match those of [`Observation`](seedfast_core::paxos::observe::Observation).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "documented at the core's `Observation`")]
pub enum ProtocolStep<'a> {
    Prepare { ballot: Ballot, from: Slot },
    Promise { ballot: Ballot, from: Slot, votes: Votes<'a> },
    Propose { ballot: Ballot, slot: Slot, value: ValueId, quorum: PeerSet, commands: Commands<'a> },
    Accept { vote: VoteSeen },
    RemoteVote { voter: NodeId, grant: u64, vote: VoteSeen },
    RegionClosed { ballot: Ballot, grant: u64, first: Slot, votes: Votes<'a> },
    Decide { slot: Slot, value: ValueId },
    Leader { ballot: Ballot },
    StepDown { ballot: Ballot },
    Restart { promised: Ballot, first: Slot, votes: Votes<'a> },
    Apply { slot: Slot, value: ValueId, time: WallTime, digest: u64, executed: Commands<'a> },
    Ask { index: Slot, ballot: Ballot, round: u64 },
    Read { index: Slot, ballot: Ballot, round: u64, quorum: PeerSet },
    Refused { from: NodeId, why: u8 },
    Halt { cause: HaltCause, why: &'a str },
    Snapshot { slot: Slot, digest: u64 },
    Install { slot: Slot, digest: u64 },
    Trim { below: Slot },
    Amnesiac,
    StopSign { value: ValueId, next: MembersSeen },
    Configure { members: MembersSeen },
    Durable { last: u64, at: u64, length: u64 },
}

impl<'a> ProtocolStep<'a> {
    /// Decodes a step. Returns `None` for a kind that the core does not define.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes do not match the kind, or if a slot is not below [`MOST_SLOTS`].
    pub fn decode(kind: ObservationKind, bytes: &'a [u8]) -> Result<Option<Self>, Malformed> {
        let mut fields = Reader::new(bytes);
        let fields = &mut fields;
        let step = match kind.0 {
            1 => ProtocolStep::Prepare { ballot: ballot(fields)?, from: slot(fields)? },
            2 => ProtocolStep::Promise {
                ballot: ballot(fields)?,
                from: slot(fields)?,
                votes: Votes::read(fields)?,
            },
            3 => ProtocolStep::Propose {
                ballot: ballot(fields)?,
                slot: slot(fields)?,
                value: ValueId(fields.u64()?),
                quorum: PeerSet(fields.u64()?),
                commands: Commands::read(fields)?,
            },
            4 => ProtocolStep::Accept { vote: vote(fields)? },
            5 => ProtocolStep::Decide { slot: slot(fields)?, value: ValueId(fields.u64()?) },
            6 => ProtocolStep::Leader { ballot: ballot(fields)? },
            7 => ProtocolStep::StepDown { ballot: ballot(fields)? },
            8 => ProtocolStep::Restart {
                promised: ballot(fields)?,
                first: slot(fields)?,
                votes: Votes::read(fields)?,
            },
            9 => ProtocolStep::Apply {
                slot: slot(fields)?,
                value: ValueId(fields.u64()?),
                time: WallTime(fields.u64()?.cast_signed()),
                digest: fields.u64()?,
                executed: Commands::read(fields)?,
            },
            10 => ProtocolStep::Read {
                index: slot(fields)?,
                ballot: ballot(fields)?,
                round: fields.u64()?,
                quorum: PeerSet(fields.u64()?),
            },
            11 => ProtocolStep::Refused { from: NodeId(fields.u8()?), why: fields.u8()? },
            12 => {
                let cause = HaltCause::of(fields.u8()?).ok_or(Malformed)?;
                let why = core::str::from_utf8(fields.bytes(fields.remaining())?).map_err(|_| Malformed)?;
                ProtocolStep::Halt { cause, why }
            }
            13 => ProtocolStep::Snapshot { slot: slot(fields)?, digest: fields.u64()? },
            14 => ProtocolStep::Install { slot: slot(fields)?, digest: fields.u64()? },
            15 => ProtocolStep::Trim { below: slot(fields)? },
            16 => ProtocolStep::Amnesiac,
            17 => ProtocolStep::Durable { last: fields.u64()?, at: fields.u64()?, length: fields.u64()? },
            18 => ProtocolStep::Ask { index: slot(fields)?, ballot: ballot(fields)?, round: fields.u64()? },
            19 => {
                ProtocolStep::StopSign { value: ValueId(fields.u64()?), next: MembersSeen::decode(fields)? }
            }
            20 => ProtocolStep::Configure { members: MembersSeen::decode(fields)? },
            21 => ProtocolStep::RemoteVote {
                voter: NodeId(fields.u8()?),
                grant: fields.u64()?,
                vote: vote(fields)?,
            },
            22 => ProtocolStep::RegionClosed {
                ballot: ballot(fields)?,
                grant: fields.u64()?,
                first: slot(fields)?,
                votes: Votes::read(fields)?,
            },
            _ => return Ok(None),
        };
        fields.end()?;
        Ok(Some(step))
    }
}

fn vote(fields: &mut Reader<'_>) -> Result<VoteSeen, Malformed> {
    Ok(VoteSeen { slot: slot(fields)?, ballot: ballot(fields)?, value: ValueId(fields.u64()?) })
}

fn ballot(fields: &mut Reader<'_>) -> Result<Ballot, Malformed> {
    fields.u64().map(Ballot)
}

fn slot(fields: &mut Reader<'_>) -> Result<Slot, Malformed> {
    match fields.u64()? {
        slot if slot < MOST_SLOTS => Ok(Slot(slot)),
        _ => Err(Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::paxos::observe::Observation;

    #[test]
    fn every_observation_of_the_core_is_decoded_field_by_field() {
        let vote = |slot| VoteSeen { slot: Slot(slot), ballot: Ballot(513), value: ValueId(9) };
        let command = |sequence| CommandSeen { session: SessionId(4), sequence };
        let (ballot, slot, value) = (Ballot(0x301), Slot(5), ValueId(77));
        let (votes, commands) = (vec![vote(1), vote(2)], vec![command(1), command(2)]);
        let members = MembersSeen { epoch: 2, first: slot, voters: PeerSet(3), all: PeerSet(7) };
        let all = [
            Observation::StopSign(value, members),
            Observation::Configure(members),
            Observation::Prepare { ballot, from: slot },
            Observation::Promise { ballot, from: slot, votes: votes.clone() },
            Observation::Propose { ballot, slot, value, quorum: PeerSet(7), commands: commands.clone() },
            Observation::Accept { vote: vote(8) },
            Observation::RemoteVote { voter: NodeId(2), grant: 6, vote: vote(8) },
            Observation::RegionClosed { ballot, grant: 6, first: slot, votes: votes.clone() },
            Observation::Decide { slot, value },
            Observation::Leader { ballot },
            Observation::StepDown { ballot },
            Observation::Restart { promised: ballot, first: slot, votes },
            Observation::Apply { slot, value, time: WallTime(-2), digest: 3, executed: commands },
            Observation::Ask { index: slot, ballot, round: 7 },
            Observation::Read { index: slot, ballot, round: 7, quorum: PeerSet(5) },
            Observation::Refused { from: NodeId(2), why: 6 },
            Observation::Halt { cause: HaltCause::Lost, why: "the sync failed".into() },
            Observation::Snapshot { slot, digest: 4 },
            Observation::Install { slot, digest: 5 },
            Observation::Trim { below: slot },
            Observation::Amnesiac,
            Observation::Durable { last: 9, at: 4096, length: 512 },
        ];
        for observation in all {
            let mut bytes = Vec::new();
            observation.encode(&mut bytes);
            let step =
                ProtocolStep::decode(observation.kind(), &bytes).expect("well-formed").expect("the core's");
            let again = match step {
                ProtocolStep::Prepare { ballot, from } => Observation::Prepare { ballot, from },
                ProtocolStep::Promise { ballot, from, votes } => {
                    Observation::Promise { ballot, from, votes: votes.iter().collect() }
                }
                ProtocolStep::Propose { ballot, slot, value, quorum, commands } => {
                    Observation::Propose { ballot, slot, value, quorum, commands: commands.iter().collect() }
                }
                ProtocolStep::Accept { vote } => Observation::Accept { vote },
                ProtocolStep::RemoteVote { voter, grant, vote } => {
                    Observation::RemoteVote { voter, grant, vote }
                }
                ProtocolStep::RegionClosed { ballot, grant, first, votes } => {
                    Observation::RegionClosed { ballot, grant, first, votes: votes.iter().collect() }
                }
                ProtocolStep::Decide { slot, value } => Observation::Decide { slot, value },
                ProtocolStep::Leader { ballot } => Observation::Leader { ballot },
                ProtocolStep::StepDown { ballot } => Observation::StepDown { ballot },
                ProtocolStep::Restart { promised, first, votes } => {
                    Observation::Restart { promised, first, votes: votes.iter().collect() }
                }
                ProtocolStep::Apply { slot, value, time, digest, executed } => {
                    let executed = executed.iter().collect();
                    Observation::Apply { slot, value, time, digest, executed }
                }
                ProtocolStep::Ask { index, ballot, round } => Observation::Ask { index, ballot, round },
                ProtocolStep::Read { index, ballot, round, quorum } => {
                    Observation::Read { index, ballot, round, quorum }
                }
                ProtocolStep::Refused { from, why } => Observation::Refused { from, why },
                ProtocolStep::Halt { cause, why } => Observation::Halt { cause, why: why.into() },
                ProtocolStep::Snapshot { slot, digest } => Observation::Snapshot { slot, digest },
                ProtocolStep::Install { slot, digest } => Observation::Install { slot, digest },
                ProtocolStep::Trim { below } => Observation::Trim { below },
                ProtocolStep::Amnesiac => Observation::Amnesiac,
                ProtocolStep::StopSign { value, next } => Observation::StopSign(value, next),
                ProtocolStep::Configure { members } => Observation::Configure(members),
                ProtocolStep::Durable { last, at, length } => Observation::Durable { last, at, length },
            };
            assert_eq!(again, observation);
            for end in 0..bytes.len() {
                let cut = ProtocolStep::decode(observation.kind(), &bytes[..end]);
                assert!(
                    cut.is_err() || matches!(cut, Ok(Some(whole)) if whole != step),
                    "{observation:?} cut to {end} bytes reads as the whole"
                );
            }
        }
    }

    #[test]
    fn a_slot_that_would_fill_the_memory_is_refused() {
        let mut bytes = Vec::new();
        let far = Observation::Decide { slot: Slot(MOST_SLOTS), value: ValueId(1) };
        far.encode(&mut bytes);
        assert_eq!(ProtocolStep::decode(far.kind(), &bytes), Err(Malformed));
    }
}

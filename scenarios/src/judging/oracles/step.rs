//! The core's observations as the oracles read them. They borrow from the encoded bytes, so that judging a step
//! allocates nothing.
//!
//! The decoder is derived from the layouts in `seedfast_core::paxos::observe`.

use seedfast_core::codec::{Malformed, Reader};
use seedfast_core::paxos::observe::{CommandSeen, HaltCause, MembersSeen, VoteSeen};
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_core::{Incarnation, Instant, NodeId, ObservationKind, PeerSet, SessionId, WallTime};
use std::fmt;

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
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Votes<'a>(&'a [u8]);

/// Encoded commands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Commands<'a>(&'a [u8]);

const VOTE: usize = 24;
const COMMAND: usize = 16;

impl<'a> Votes<'a> {
    /// Returns the votes in the order in which they were reported.
    pub fn iter(self) -> impl Iterator<Item = VoteSeen> + 'a {
        self.0.as_chunks::<VOTE>().0.iter().map(|bytes| VoteSeen {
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
            .as_chunks::<COMMAND>()
            .0
            .iter()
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

impl<'a> fmt::Debug for Votes<'a> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<'a> fmt::Debug for Commands<'a> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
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

macro_rules! decoder {
    ($($kind:literal => $variant:ident $({ $($field:ident),* })? $(($($part:ident),*))?,)*) => {
        impl<'a> ProtocolStep<'a> {
            /// Decodes a step. Returns `None` for a kind that the core does not define.
            ///
            /// # Errors
            /// [`Malformed`] if the bytes do not match the kind, or if a slot is not below [`MOST_SLOTS`].
            pub fn decode(kind: ObservationKind, bytes: &'a [u8]) -> Result<Option<Self>, Malformed> {
                let fields = &mut Reader::new(bytes);
                let step = match kind.0 {
                    $($kind => ProtocolStep::$variant {
                        $($($field: StepField::take(fields)?),*)?
                        $($($part: StepField::take(fields)?),*)?
                    },)*
                    _ => return Ok(None),
                };
                fields.end()?;
                Ok(Some(step))
            }
        }
    };
}

seedfast_core::observation_layouts!(decoder);

/// A field of a step, which may borrow from the encoded bytes.
trait StepField<'a>: Sized {
    fn take(fields: &mut Reader<'a>) -> Result<Self, Malformed>;
}

/// Decodes each type with this expression.
macro_rules! step_fields {
    ($fields:ident: $($name:ty => $take:expr,)*) => {$(
        impl<'a> StepField<'a> for $name {
            #[inline(always)]
            fn take($fields: &mut Reader<'a>) -> Result<Self, Malformed> {
                $take
            }
        }
    )*};
}

step_fields! { fields:
    u8 => fields.u8(),
    u64 => fields.u64(),
    NodeId => fields.u8().map(NodeId),
    Ballot => fields.u64().map(Ballot),
    PeerSet => fields.u64().map(PeerSet),
    ValueId => fields.u64().map(ValueId),
    WallTime => Ok(WallTime(fields.u64()?.cast_signed())),
    Slot => Some(Slot(fields.u64()?)).filter(|slot| slot.0 < MOST_SLOTS).ok_or(Malformed),
    VoteSeen => Ok(VoteSeen { slot: Slot::take(fields)?, ballot: Ballot::take(fields)?, value: ValueId::take(fields)? }),
    HaltCause => HaltCause::of(fields.u8()?).ok_or(Malformed),
    MembersSeen => MembersSeen::decode(fields),
    Votes<'a> => Votes::read(fields),
    Commands<'a> => Commands::read(fields),
    &'a str => str::from_utf8(fields.bytes(fields.remaining())?).map_err(|_| Malformed),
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
            // Both types name their fields alike, except where the core's variant is a tuple.
            let decoded = match step {
                ProtocolStep::StopSign { value, next } => format!("{:?}", Observation::StopSign(value, next)),
                ProtocolStep::Configure { members } => format!("{:?}", Observation::Configure(members)),
                step => format!("{step:?}"),
            };
            assert_eq!(decoded, format!("{observation:?}"));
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

//! The kinds of observations, and the bytes of each.

use super::{CommandSeen, HaltCause, MembersSeen, Observation, VoteSeen};
use crate::codec::{Malformed, Reader, Write};
use crate::id::{NodeId, ObservationKind, PeerSet, SessionId};
use crate::paxos::{Ballot, Slot, ValueId};
use crate::time::WallTime;
use alloc::vec::Vec;

macro_rules! kinds {
    ($($name:ident = $number:literal),* $(,)?) => {
        $(const $name: ObservationKind = ObservationKind($number);)*
    };
}

kinds! {
    PREPARE = 1, PROMISE = 2, PROPOSE = 3, ACCEPT = 4, DECIDE = 5, LEADER = 6, STEP_DOWN = 7, RESTART = 8, APPLY = 9,
    READ = 10, REFUSED = 11, HALT = 12, SNAPSHOT = 13, INSTALL = 14, TRIM = 15, AMNESIAC = 16,
    DURABLE = 17, ASK = 18, STOP_SIGN = 19, CONFIGURE = 20, REMOTE_VOTE = 21, REGION_CLOSED = 22,
}

impl Observation {
    /// Returns the kind of this observation.
    #[inline(always)]
    pub fn kind(&self) -> ObservationKind {
        match self {
            Observation::Prepare { .. } => PREPARE,
            Observation::Promise { .. } => PROMISE,
            Observation::Propose { .. } => PROPOSE,
            Observation::Accept { .. } => ACCEPT,
            Observation::RemoteVote { .. } => REMOTE_VOTE,
            Observation::RegionClosed { .. } => REGION_CLOSED,
            Observation::Decide { .. } => DECIDE,
            Observation::Leader { .. } => LEADER,
            Observation::StepDown { .. } => STEP_DOWN,
            Observation::Restart { .. } => RESTART,
            Observation::Apply { .. } => APPLY,
            Observation::Ask { .. } => ASK,
            Observation::Read { .. } => READ,
            Observation::Refused { .. } => REFUSED,
            Observation::Halt { .. } => HALT,
            Observation::Snapshot { .. } => SNAPSHOT,
            Observation::Install { .. } => INSTALL,
            Observation::Trim { .. } => TRIM,
            Observation::Amnesiac => AMNESIAC,
            Observation::StopSign(..) => STOP_SIGN,
            Observation::Configure(_) => CONFIGURE,
            Observation::Durable { .. } => DURABLE,
        }
    }

    /// Appends the encoded fields to `out`.
    #[inline(always)]
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Observation::Prepare { ballot, from } => {
                out.u64(ballot.0);
                out.u64(from.0);
            }
            Observation::Promise { ballot, from, votes }
            | Observation::Restart { promised: ballot, first: from, votes } => {
                out.u64(ballot.0);
                out.u64(from.0);
                encode_votes(out, votes);
            }
            Observation::Propose { ballot, slot, value, quorum, commands } => {
                out.u64(ballot.0);
                out.u64(slot.0);
                out.u64(value.0);
                out.u64(quorum.0);
                encode_commands(out, commands);
            }
            Observation::Accept { vote } => encode_vote(out, vote),
            Observation::RemoteVote { voter, grant, vote } => {
                out.u8(voter.0);
                out.u64(*grant);
                encode_vote(out, vote);
            }
            Observation::RegionClosed { ballot, grant, first, votes } => {
                [ballot.0, *grant, first.0].into_iter().for_each(|word| out.u64(word));
                encode_votes(out, votes);
            }
            Observation::Decide { slot, value } => {
                out.u64(slot.0);
                out.u64(value.0);
            }
            Observation::Leader { ballot } | Observation::StepDown { ballot } => out.u64(ballot.0),
            Observation::Apply { slot, value, time, digest, executed } => {
                out.u64(slot.0);
                out.u64(value.0);
                out.u64(time.0.cast_unsigned());
                out.u64(*digest);
                encode_commands(out, executed);
            }
            Observation::Ask { index, ballot, round } => {
                out.u64(index.0);
                out.u64(ballot.0);
                out.u64(*round);
            }
            Observation::Read { index, ballot, round, quorum } => {
                out.u64(index.0);
                out.u64(ballot.0);
                out.u64(*round);
                out.u64(quorum.0);
            }
            Observation::Refused { from, why } => {
                out.u8(from.0);
                out.u8(*why);
            }
            Observation::Halt { cause, why } => {
                out.u8(*cause as u8);
                out.bytes(why.as_bytes());
            }
            Observation::Snapshot { slot, digest } | Observation::Install { slot, digest } => {
                out.u64(slot.0);
                out.u64(*digest);
            }
            Observation::Trim { below } => out.u64(below.0),
            Observation::Amnesiac => {}
            Observation::StopSign(value, next) => {
                out.u64(value.0);
                next.encode(out);
            }
            Observation::Configure(members) => members.encode(out),
            Observation::Durable { last, at, length } => {
                out.u64(*last);
                out.u64(*at);
                out.u64(*length);
            }
        }
    }

    /// Decodes an observation. Returns `None` for a kind that the core does not define, such as a probe.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes do not encode an observation of this kind.
    pub fn decode(kind: ObservationKind, bytes: &[u8]) -> Result<Option<Self>, Malformed> {
        let mut fields = Reader::new(bytes);
        let observation = match kind {
            PREPARE => Observation::Prepare { ballot: Ballot(fields.u64()?), from: Slot(fields.u64()?) },
            PROMISE => Observation::Promise {
                ballot: Ballot(fields.u64()?),
                from: Slot(fields.u64()?),
                votes: decode_votes(&mut fields)?,
            },
            PROPOSE => Observation::Propose {
                ballot: Ballot(fields.u64()?),
                slot: Slot(fields.u64()?),
                value: ValueId(fields.u64()?),
                quorum: PeerSet(fields.u64()?),
                commands: decode_commands(&mut fields)?,
            },
            ACCEPT => Observation::Accept { vote: decode_vote(&mut fields)? },
            REMOTE_VOTE => Observation::RemoteVote {
                voter: NodeId(fields.u8()?),
                grant: fields.u64()?,
                vote: decode_vote(&mut fields)?,
            },
            REGION_CLOSED => Observation::RegionClosed {
                ballot: Ballot(fields.u64()?),
                grant: fields.u64()?,
                first: Slot(fields.u64()?),
                votes: decode_votes(&mut fields)?,
            },
            DECIDE => Observation::Decide { slot: Slot(fields.u64()?), value: ValueId(fields.u64()?) },
            LEADER => Observation::Leader { ballot: Ballot(fields.u64()?) },
            STEP_DOWN => Observation::StepDown { ballot: Ballot(fields.u64()?) },
            RESTART => Observation::Restart {
                promised: Ballot(fields.u64()?),
                first: Slot(fields.u64()?),
                votes: decode_votes(&mut fields)?,
            },
            APPLY => Observation::Apply {
                slot: Slot(fields.u64()?),
                value: ValueId(fields.u64()?),
                time: WallTime(fields.u64()?.cast_signed()),
                digest: fields.u64()?,
                executed: decode_commands(&mut fields)?,
            },
            ASK => Observation::Ask {
                index: Slot(fields.u64()?),
                ballot: Ballot(fields.u64()?),
                round: fields.u64()?,
            },
            READ => Observation::Read {
                index: Slot(fields.u64()?),
                ballot: Ballot(fields.u64()?),
                round: fields.u64()?,
                quorum: PeerSet(fields.u64()?),
            },
            REFUSED => Observation::Refused { from: NodeId(fields.u8()?), why: fields.u8()? },
            HALT => {
                let cause = HaltCause::of(fields.u8()?).ok_or(Malformed)?;
                let why = core::str::from_utf8(fields.bytes(fields.remaining())?).map_err(|_| Malformed)?;
                Observation::Halt { cause, why: why.into() }
            }
            SNAPSHOT => Observation::Snapshot { slot: Slot(fields.u64()?), digest: fields.u64()? },
            INSTALL => Observation::Install { slot: Slot(fields.u64()?), digest: fields.u64()? },
            TRIM => Observation::Trim { below: Slot(fields.u64()?) },
            AMNESIAC => Observation::Amnesiac,
            STOP_SIGN => Observation::StopSign(ValueId(fields.u64()?), MembersSeen::decode(&mut fields)?),
            CONFIGURE => Observation::Configure(MembersSeen::decode(&mut fields)?),
            DURABLE => Observation::Durable { last: fields.u64()?, at: fields.u64()?, length: fields.u64()? },
            _ => return Ok(None),
        };
        fields.end()?;
        Ok(Some(observation))
    }
}

fn encode_vote(out: &mut Vec<u8>, vote: &VoteSeen) {
    out.u64(vote.slot.0);
    out.u64(vote.ballot.0);
    out.u64(vote.value.0);
}

fn decode_vote(fields: &mut Reader<'_>) -> Result<VoteSeen, Malformed> {
    Ok(VoteSeen { slot: Slot(fields.u64()?), ballot: Ballot(fields.u64()?), value: ValueId(fields.u64()?) })
}

fn encode_votes(out: &mut Vec<u8>, votes: &[VoteSeen]) {
    votes.iter().for_each(|vote| encode_vote(out, vote));
}

fn decode_votes(fields: &mut Reader<'_>) -> Result<Vec<VoteSeen>, Malformed> {
    let mut votes = Vec::with_capacity(fields.remaining() / 24);
    while fields.remaining() > 0 {
        votes.push(decode_vote(fields)?);
    }
    Ok(votes)
}

fn encode_commands(out: &mut Vec<u8>, commands: &[CommandSeen]) {
    for command in commands {
        out.u64(command.session.0);
        out.u64(command.sequence);
    }
}

fn decode_commands(fields: &mut Reader<'_>) -> Result<Vec<CommandSeen>, Malformed> {
    let mut commands = Vec::with_capacity(fields.remaining() / 16);
    while fields.remaining() > 0 {
        commands.push(CommandSeen { session: SessionId(fields.u64()?), sequence: fields.u64()? });
    }
    Ok(commands)
}

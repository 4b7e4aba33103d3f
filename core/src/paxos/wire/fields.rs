//! The encoding of message bodies. Each layout is stated once, so that writer and reader cannot disagree.

use super::entries::{ENTRY, Entry};
use super::messages::{
    Accept, Accepted, CatchUp, Fetch, Heartbeat, HeartbeatReply, Learn, LeaseGrant, LeaseRelease, Nominate,
    PreVote, PreVoteReply, Prepare, Promise, ReadIndex, RegionBroken, RegionOffer, Reject, SlowSnapshot,
    SnapshotName, SnapshotOffer, SnapshotPiece, TakeOver, Volunteer,
};
use crate::buffer::Buffer;
use crate::codec::{Malformed, Reader, Write};
use crate::paxos::{Ballot, Slot, ValueId};
use alloc::vec::Vec;

/// The body of a frame that is being decoded.
pub(super) struct BodyReader<'a> {
    pub(super) fields: Reader<'a>,
    /// The whole frame. Values are slices of it and not copies: a receiver that keeps a value has to copy it, or it
    /// keeps the whole frame in memory.
    pub(super) frame: &'a Buffer,
    /// A vector whose memory is reused for the message's entries.
    pub(super) spare: &'a mut Vec<Entry>,
}

/// A value with an encoding in frames.
pub(super) trait WireField: Sized {
    fn write(&self, out: &mut Vec<u8>);
    fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed>;
}

/// Encodes a struct as these fields, in this order.
macro_rules! fields {
    ($name:ident { $($field:tt),* }) => {
        impl WireField for $name {
            #[inline]
            fn write(&self, out: &mut Vec<u8>) {
                $(self.$field.write(out);)*
            }

            #[inline(always)]
            fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed> {
                Ok($name { $($field: WireField::read(body)?),* })
            }
        }
    };
}

fields!(PreVote { ballot, decided });
fields!(PreVoteReply { ballot, granted, promised, decided });
fields!(Prepare { ballot, from });
fields!(Promise { ballot, from, to, votes });
fields!(Reject { promised });
fields!(Accept { ballot, commit, entries });
fields!(Accepted { ballot, first, count });
fields!(Heartbeat { ballot, round, commit });
fields!(HeartbeatReply { ballot, round });
fields!(Learn { decided, entries });
fields!(SnapshotOffer { name, digest, decided });
fields!(Fetch { name, offset, until });
fields!(SnapshotPiece { name, offset, bytes });
fields!(Nominate { ballot });
fields!(SlowSnapshot { ballot, nanos });
fields!(Volunteer { ballot, priority, expires });
fields!(TakeOver { ballot, commit, expires });
fields!(LeaseGrant { ballot, round, nanos, clock });
fields!(LeaseRelease { ballot, round });
fields!(ReadIndex { ballot, commit, clock });
fields!(RegionOffer { ballot, number, region, key, ring, until, below });
fields!(RegionBroken { ballot, number });
fields!(SnapshotName { slot, bytes, checksum });
fields!(Entry { slot, ballot, id, value });
fields!(Ballot { 0 });
fields!(Slot { 0 });
fields!(ValueId { 0 });

/// Two fields share one byte.
impl WireField for CatchUp {
    fn write(&self, out: &mut Vec<u8>) {
        self.from.write(out);
        out.u8((self.messages - 1) << 1 | u8::from(self.stateless));
    }

    fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed> {
        let (from, wanted) = (Slot::read(body)?, body.fields.u8()?);
        Ok(CatchUp { from, stateless: wanted & 1 != 0, messages: (wanted >> 1) + 1 })
    }
}

impl WireField for Vec<Entry> {
    fn write(&self, out: &mut Vec<u8>) {
        out.u32(self.len() as u32);
        self.iter().for_each(|entry| entry.write(out));
    }

    fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed> {
        let count = body.fields.u32()? as usize;
        // The count determines how much memory is reserved below, so it must be checked first (I18).
        if count > body.fields.remaining() / ENTRY {
            return Err(Malformed);
        }
        let mut entries = core::mem::take(body.spare);
        entries.clear();
        entries.reserve(count);
        for _ in 0..count {
            entries.push(Entry::read(body)?);
        }
        // Receivers rely on ascending slots: a follower acknowledges consecutive ones together, and a learner stops at
        // the first one that is too far ahead.
        if entries.is_sorted_by(|a, b| a.slot < b.slot) { Ok(entries) } else { Err(Malformed) }
    }
}

impl WireField for Buffer {
    fn write(&self, out: &mut Vec<u8>) {
        out.block(self);
    }

    fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed> {
        body.fields.block_of(body.frame)
    }
}

impl WireField for u64 {
    fn write(&self, out: &mut Vec<u8>) {
        out.u64(*self);
    }

    fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed> {
        body.fields.u64()
    }
}

impl WireField for u32 {
    fn write(&self, out: &mut Vec<u8>) {
        out.u32(*self);
    }

    fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed> {
        body.fields.u32()
    }
}

impl WireField for u8 {
    fn write(&self, out: &mut Vec<u8>) {
        out.u8(*self);
    }

    fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed> {
        body.fields.u8()
    }
}

impl WireField for bool {
    fn write(&self, out: &mut Vec<u8>) {
        out.u8(u8::from(*self));
    }

    fn read(body: &mut BodyReader<'_>) -> Result<Self, Malformed> {
        Ok(body.fields.u8()? == 1)
    }
}

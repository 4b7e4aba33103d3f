//! The frame with which a voter reads the clock of another one. It is no [`Message`](super::Message), because it takes no
//! part in consensus. Releases up to 0.1.3 ignore it, as they do any frame of an unknown kind.

use super::{Address, VERSION};
use crate::buffer::Buffer;
use crate::checksum::xxh3_64;
use crate::codec::{Malformed, Reader, Write};
use crate::id::{ClusterId, GroupId, Kind, NodeId, PeerSet};
use crate::outbox::Outbox;
use crate::paxos::NEWEST_VERSION;
use crate::time::WallTime;

/// The usual header, then `token u64 | [wall i64]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClockFrame {
    /// The group. Its configuration does not matter.
    pub address: Address,
    /// The replica that sends the frame.
    pub sender: NodeId,
    /// The number by which a replica recognises the reply to its request.
    pub token: u64,
    /// The sender's wall clock in a reply, and `None` in a request.
    pub wall: Option<WallTime>,
}

impl ClockFrame {
    /// The kind of these frames.
    pub const KIND: Kind = Kind(25);

    /// Encodes the frame.
    pub fn encode(&self, out: &mut Outbox) -> Buffer {
        let mut frame = out.buffer();
        let bytes = &mut *frame;
        bytes.u64(0);
        bytes.bytes(&[VERSION, Self::KIND.0, self.sender.0, NEWEST_VERSION]);
        bytes.u32(self.address.group.0);
        bytes.u128(self.address.cluster.0);
        bytes.u32(self.address.epoch);
        bytes.u64(self.token);
        if let Some(wall) = self.wall {
            bytes.u64(wall.0.cast_unsigned());
        }
        let (checksum, checked) = bytes.split_at_mut(8);
        checksum.copy_from_slice(&xxh3_64(checked).to_le_bytes());
        frame.freeze()
    }

    /// Decodes a frame.
    ///
    /// # Errors
    /// It is damaged, or of another kind or version.
    pub fn decode(frame: &[u8]) -> Result<Self, Malformed> {
        let mut fields = Reader::new(frame);
        let checksum = fields.u64()?;
        if fields.bytes(2)? != [VERSION, Self::KIND.0] || checksum != xxh3_64(&frame[8..]) {
            return Err(Malformed);
        }
        let sender = NodeId(fields.bytes(2)?[0]);
        let group = GroupId(fields.u32()?);
        let address = Address { group, cluster: ClusterId(fields.u128()?), epoch: fields.u32()? };
        let token = fields.u64()?;
        let wall = if fields.remaining() > 0 { Some(WallTime(fields.u64()?.cast_signed())) } else { None };
        fields.end().map(|()| ClockFrame { address, sender, token, wall })
    }

    pub(crate) fn send(&self, to: PeerSet, out: &mut Outbox) {
        let frame = self.encode(out);
        out.send(to, Self::KIND, self.address.group, frame);
    }
}

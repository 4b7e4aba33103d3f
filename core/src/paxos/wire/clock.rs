//! The frame with which a voter reads the clock of another one. It is no [`Message`](super::Message), because it takes no
//! part in consensus. Releases up to 0.1.3 ignore it, as they do any frame of an unknown kind.

use super::{Address, seal, unseal};
use crate::buffer::Buffer;
use crate::codec::{Malformed, Write};
use crate::id::{Kind, NodeId, PeerSet};
use crate::outbox::Outbox;
use crate::paxos::NEWEST_VERSION;
use crate::time::WallTime;

/// The usual header, then `token u64 | [wall i64 | [confirmed i64]]`.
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
    /// In a reply, the present time according to the last agreement of the clocks, if the sender has one.
    pub confirmed: Option<WallTime>,
}

impl ClockFrame {
    /// The kind of these frames.
    pub const KIND: Kind = Kind(25);

    /// Encodes the frame.
    pub fn encode(&self, out: &mut Outbox) -> Buffer {
        seal(Self::KIND, &self.address, self.sender, NEWEST_VERSION, out, |bytes| {
            bytes.u64(self.token);
            for time in self.wall.into_iter().chain(self.confirmed) {
                bytes.u64(time.0.cast_unsigned());
            }
        })
    }

    /// Decodes a frame.
    ///
    /// # Errors
    /// It is damaged, or of another kind or version.
    pub fn decode(frame: &[u8]) -> Result<Self, Malformed> {
        let (address, sender, mut fields) = unseal(Self::KIND, frame)?;
        let token = fields.u64()?;
        let mut time = || {
            (fields.remaining() > 0)
                .then(|| fields.u64().map(|time| WallTime(time.cast_signed())))
                .transpose()
        };
        let (wall, confirmed) = (time()?, time()?);
        fields.end().map(|()| ClockFrame { address, sender, token, wall, confirmed })
    }

    pub(crate) fn send(&self, to: PeerSet, out: &mut Outbox) {
        let frame = self.encode(out);
        out.send(to, Self::KIND, self.address.group, frame);
    }
}

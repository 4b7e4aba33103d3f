//! The frames between replicas: versioned, checksummed, and marked with the cluster and the group they belong to.
//!
//! ```text
//! header: checksum u64 | version u8 | kind u8 | sender u8 | newest u8 | group u32 | cluster u128 | epoch u32
//! ```
//! The checksum is XXH3-64 of everything after it. No transport is required to protect the bytes of a frame. `epoch` is
//! the configuration's number, and `newest` the newest version of a group that the sender supports (0 stands for 1).
//! `wire/messages.rs` defines the messages.

mod clock;
mod describe;
mod digest;
mod entries;
mod fields;
mod messages;

pub use clock::ClockFrame;
pub use describe::describe;
pub use digest::{DigestFrame, DigestPurpose};
pub(crate) use entries::Filling;
pub use entries::{Entry, least_frame_limit};
pub use messages::{
    Accept, Accepted, CatchUp, Fetch, Heartbeat, HeartbeatReply, Learn, LeaseGrant, LeaseRelease, Message,
    Nominate, PreVote, PreVoteReply, Prepare, Promise, ReadIndex, RegionBroken, RegionOffer, Reject,
    SlowSnapshot, SnapshotName, SnapshotOffer, SnapshotPiece, TakeOver, Volunteer, kind,
};

use crate::buffer::Buffer;
use crate::checksum::xxh3_64;
use crate::codec::{Malformed, Reader, Write};
use crate::id::{ClusterId, GroupId, Kind, NodeId};
use crate::outbox::Outbox;
use alloc::vec::Vec;
use fields::BodyReader;

/// The version of the frames; another one is refused.
pub const VERSION: u8 = 2;
/// Length of the header in bytes.
pub const HEADER: usize = 36;

/// The cluster, group and configuration that a frame must belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Address {
    /// The cluster.
    pub cluster: ClusterId,
    /// The group.
    pub group: GroupId,
    /// The configuration.
    pub epoch: u32,
}

/// Why a received frame was rejected. It has no effect then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    /// The checksum does not match, or a field is impossible.
    Damaged = 1,
    /// The frame has another version of the format, or its sender is too old to lead the group.
    Version = 2,
    /// The frame belongs to another cluster.
    Cluster = 3,
    /// The frame belongs to another group.
    Group = 4,
    /// The frame belongs to another configuration.
    Epoch = 5,
    /// The sender in the frame is not the one that the transport reports, or is not a member.
    Sender = 6,
    /// The kind in the frame is not the one that the transport reports.
    Kind = 7,
    /// A ballot, slot or value that no correct peer sends: a ballot of another node, a slot or round far above all
    /// others, or a value that is not a batch.
    Implausible = 8,
}

impl From<Malformed> for FrameError {
    fn from(_: Malformed) -> Self {
        FrameError::Damaged
    }
}

/// Maximum size of a piece message without the snapshot's bytes: the header, the snapshot's name, offset and length.
pub(crate) const PIECE_OVERHEAD: usize = HEADER + 36;

/// The configuration that a frame names, before anything in it is checked.
pub(crate) fn epoch_of(frame: &[u8]) -> u32 {
    frame.get(HEADER - 4..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u32::from_le_bytes(*bytes))
}

/// The newest version of a group that the sender of a decoded frame supports.
pub fn newest_of(frame: &[u8]) -> u8 {
    frame.get(11).copied().unwrap_or_default()
}

/// Returns a frame with its header and checksum, and the fields that `body` appends.
#[inline(always)]
fn seal(
    kind: Kind,
    address: &Address,
    sender: NodeId,
    newest: u8,
    out: &mut Outbox,
    body: impl FnOnce(&mut Vec<u8>),
) -> Buffer {
    let mut frame = out.buffer();
    let mut header = [0; HEADER];
    header[8] = VERSION;
    header[9] = kind.0;
    header[10] = sender.0;
    header[11] = newest;
    header[12..16].copy_from_slice(&address.group.0.to_le_bytes());
    header[16..32].copy_from_slice(&address.cluster.0.to_le_bytes());
    header[32..].copy_from_slice(&address.epoch.to_le_bytes());
    let bytes = &mut *frame;
    bytes.bytes(&header);
    body(bytes);
    let (checksum, checked) = bytes.split_at_mut(8);
    checksum.copy_from_slice(&xxh3_64(checked).to_le_bytes());
    frame.freeze()
}

/// Returns the address, the sender and the fields of a frame that is no [`Message`].
///
/// # Errors
/// It is damaged, or of another kind or version.
fn unseal(kind: Kind, frame: &[u8]) -> Result<(Address, NodeId, Reader<'_>), Malformed> {
    let mut fields = Reader::new(frame);
    let checksum = fields.u64()?;
    if fields.bytes(2)? != [VERSION, kind.0] || checksum != xxh3_64(&frame[8..]) {
        return Err(Malformed);
    }
    let sender = NodeId(fields.bytes(2)?[0]);
    let group = GroupId(fields.u32()?);
    let address = Address { group, cluster: ClusterId(fields.u128()?), epoch: fields.u32()? };
    Ok((address, sender, fields))
}

impl Message {
    /// Whether the message is only about decided values or snapshots, which are the same in every configuration.
    pub(crate) fn is_about_decisions(&self) -> bool {
        matches!(
            self,
            Message::CatchUp(_)
                | Message::Learn(_)
                | Message::Snapshot(_)
                | Message::Fetch(_)
                | Message::Piece(_)
        )
    }

    /// Encodes the message as a frame from `sender` within `address`. The frame names its sender but no receiver, so
    /// the same frame can be sent to several nodes.
    pub fn encode(&self, address: &Address, sender: NodeId, out: &mut Outbox) -> Buffer {
        self.encode_as(address, sender, super::NEWEST_VERSION, out)
    }

    /// Encodes the message for a sender that supports the versions up to `newest`.
    #[inline]
    pub fn encode_as(&self, address: &Address, sender: NodeId, newest: u8, out: &mut Outbox) -> Buffer {
        seal(self.kind(), address, sender, newest, out, |bytes| self.write_body(bytes))
    }

    /// Decodes a frame that a member of `address` received from `sender` with the kind `as_kind`.
    ///
    /// # Errors
    /// The reason why the frame is rejected.
    pub fn decode(
        address: &Address,
        sender: NodeId,
        as_kind: Kind,
        frame: &Buffer,
    ) -> Result<Self, FrameError> {
        Self::decode_with(address, sender, as_kind, frame, &mut Vec::new())
    }

    /// Decodes a frame as [`decode`](Self::decode) does, but reuses the vector `spare` for the message's entries.
    #[inline(always)]
    pub(crate) fn decode_with(
        address: &Address,
        sender: NodeId,
        as_kind: Kind,
        frame: &Buffer,
        spare: &mut Vec<Entry>,
    ) -> Result<Self, FrameError> {
        let mut fields = Reader::new(frame);
        let (checksum, checked) = frame.split_first_chunk().ok_or(Malformed)?;
        if u64::from_le_bytes(*checksum) != xxh3_64(checked) {
            return Err(FrameError::Damaged);
        }
        // The checksum was verified first, so whatever is wrong from here on was sent like this and did not change on
        // the way. The frames of another version may have another header.
        if checked.first().is_some_and(|version| *version != VERSION) {
            return Err(FrameError::Version);
        }
        let mut header = Reader::new(&fields.bytes(HEADER)?[9..]);
        let kind = Kind(header.u8()?);
        let named = NodeId(header.u8()?);
        header.u8()?;
        let group = GroupId(header.u32()?);
        let cluster = ClusterId(u128::from(header.u64()?) | u128::from(header.u64()?) << 64);
        let epoch = header.u32()?;
        // A wrongly configured peer may send well-formed messages of another cluster, group or configuration. Its votes
        // must not count here (I17).
        if cluster != address.cluster {
            return Err(FrameError::Cluster);
        }
        if group != address.group {
            return Err(FrameError::Group);
        }
        if epoch != address.epoch {
            return Err(FrameError::Epoch);
        }
        // Votes are counted for the node that the transport reports.
        if named != sender {
            return Err(FrameError::Sender);
        }
        if kind != as_kind {
            return Err(FrameError::Kind);
        }
        Self::read_body(kind, &mut BodyReader { fields, frame, spare })
    }

    /// Returns the vector of the entries of an accept or a learn message, emptied for reuse.
    pub(crate) fn into_entries(self) -> Vec<Entry> {
        match self {
            Message::Accept(Accept { mut entries, .. }) | Message::Learn(Learn { mut entries, .. }) => {
                entries.clear();
                entries
            }
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests;

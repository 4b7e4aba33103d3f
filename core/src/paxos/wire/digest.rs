//! The frame with which replicas compare their states. It is no [`Message`](super::Message), because it takes no part in
//! consensus. Releases up to 0.1.2 ignore it, as they do any frame of an unknown kind. Release 0.1.3 ignores the
//! purposes from 4 on, and 0.1.4 those from 10 on.

use super::{Address, seal, unseal};
use crate::codec::{Malformed, Write};
use crate::id::{Kind, NodeId, PeerSet};
use crate::outbox::Outbox;
use crate::paxos::{NEWEST_VERSION, Slot};
use crate::{Buffer, Output};

/// Why a [`DigestFrame`] is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DigestPurpose {
    /// A leader asks its followers to compare.
    Compare = 0,
    /// A follower has the same digest as its leader.
    Equal = 1,
    /// A follower has another digest than its leader.
    Different = 2,
    /// A replica reports its area and its window to the owner of a new ballot, or passes on the smallest area of the
    /// members. Slot and digest are 0.
    Area = 3,
    /// A replica reports its digest to all members, and it counts towards a majority.
    Vote = 4,
    /// The same for a state that came from a peer and is not confirmed. It does not count.
    Copy = 5,
    /// A replica has durably given up its state. Slot and digest are 0.
    Quarantined = 6,
    /// A member of the majority passes its votes on to a replica that differs. The window is the set of those voters.
    Majority = 7,
    /// A replica distrusts the offered snapshot of this slot. The digest is 0.
    Doubt = 8,
    /// The reply. The window is the set of peers that have had the sender's digest at that slot or a later one, and the
    /// capacity the set of those without a state.
    Witnesses = 9,
    /// The capacity is the fingerprint of the decided values from the slot in the window up to this one. The digest is 0,
    /// as in the following ones.
    Log = 10,
    /// The reply of a replica that has another fingerprint, or whose terms a snapshot contradicts.
    Conflict = 11,
    /// The reply of a follower that has decided more slots than its leader: those below this one.
    Ahead = 12,
    /// A quorum has confirmed the leader since, so that follower is outvoted.
    Forked = 13,
}

impl DigestPurpose {
    /// Whether the frame states an area and a window.
    pub(crate) fn has_limits(self) -> bool {
        self as u8 <= DigestPurpose::Area as u8
    }
}

/// The usual header, then `slot u64 | digest u64 | purpose u8 | node u8 | capacity u64 | window u64`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DigestFrame {
    /// The group. Its configuration does not matter.
    pub address: Address,
    /// The replica that has this state.
    pub sender: NodeId,
    /// The first slot that the state lacks.
    pub slot: Slot,
    /// The digest of the state machine.
    pub digest: u64,
    /// What the receiver is to do with it.
    pub purpose: DigestPurpose,
    /// A member and the longest snapshot that it can store, or 0 without an area. A leader names the member with the
    /// smallest area or one in turn, and a follower itself.
    pub area: (NodeId, u64),
    /// How many bytes the sender has room for in the open slots after the first one.
    pub window: u64,
}

impl DigestFrame {
    /// The kind of these frames.
    pub const KIND: Kind = Kind(24);

    /// Encodes the frame.
    pub fn encode(&self, out: &mut Outbox) -> Buffer {
        seal(Self::KIND, &self.address, self.sender, NEWEST_VERSION, out, |bytes| {
            bytes.u64(self.slot.0);
            bytes.u64(self.digest);
            bytes.u8(self.purpose as u8);
            bytes.u8(self.area.0.0);
            bytes.u64(self.area.1);
            bytes.u64(self.window);
        })
    }

    /// Decodes a frame.
    ///
    /// # Errors
    /// It is damaged, or of another kind or version.
    pub fn decode(frame: &[u8]) -> Result<Self, Malformed> {
        let (address, sender, mut fields) = unseal(Self::KIND, frame)?;
        let (slot, digest) = (Slot(fields.u64()?), fields.u64()?);
        let purpose = match fields.u8()? {
            0 => DigestPurpose::Compare,
            1 => DigestPurpose::Equal,
            2 => DigestPurpose::Different,
            3 => DigestPurpose::Area,
            4 => DigestPurpose::Vote,
            5 => DigestPurpose::Copy,
            6 => DigestPurpose::Quarantined,
            7 => DigestPurpose::Majority,
            8 => DigestPurpose::Doubt,
            9 => DigestPurpose::Witnesses,
            10 => DigestPurpose::Log,
            11 => DigestPurpose::Conflict,
            12 => DigestPurpose::Ahead,
            13 => DigestPurpose::Forked,
            _ => return Err(Malformed),
        };
        let (area, window) = ((NodeId(fields.u8()?), fields.u64()?), fields.u64()?);
        fields.end().map(|()| DigestFrame { address, sender, slot, digest, purpose, area, window })
    }

    pub(crate) fn send(&self, to: PeerSet, out: &mut Outbox) {
        let frame = self.encode(out);
        out.push(Output::Send { to, kind: Self::KIND, group: self.address.group, frame });
    }
}

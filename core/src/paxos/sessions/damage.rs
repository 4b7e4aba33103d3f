//! Damaged memory in the table (I52). Its digest covers only its history, so sessions and replies have checksums, which a
//! snapshot verifies. They are simple because each command pays for them, and show any single flipped bit.

use super::{Session, Sessions, StoredReply};
use crate::paxos::Replica;

impl StoredReply {
    #[inline(always)]
    fn fresh_checksum(&self) -> u32 {
        let parity = self.bytes.iter().fold(u8::from(self.kept), |parity, byte| parity ^ byte);
        (self.sequence ^ self.sequence >> 32) as u32 ^ u32::from(parity)
    }

    /// Updates the checksum after a change.
    #[inline(always)]
    pub(super) fn seal(&mut self) {
        self.checksum = self.fresh_checksum();
    }
}

impl Session {
    pub(super) fn fresh_checksum(&self) -> u64 {
        u64::from(self.generation) ^ self.acknowledged_below ^ self.last_used.0
    }

    pub(super) fn is_damaged(&self) -> bool {
        let mut needed =
            self.replies.iter().filter(|reply| reply.kept || reply.sequence >= self.acknowledged_below);
        self.checksum != self.fresh_checksum() || needed.any(|reply| reply.checksum != reply.fresh_checksum())
    }
}

impl Sessions {
    /// Verifies the checksums of all sessions at once.
    pub(crate) fn is_damaged(&self) -> bool {
        self.places.iter().any(Session::is_damaged)
    }
}

/// Flips a bit as faulty memory would, for tests. `field` selects the generation (0) or the acknowledgement (1) of the first
/// session, or the number (2) or the bytes (3) of its first reply.
///
/// # Panics
/// If that does not exist.
pub fn flip_session_bit<M>(replica: &mut Replica<M>, field: u8) {
    let session = &mut replica.service.sessions.places[0];
    match field {
        0 => session.generation ^= 1,
        1 => session.acknowledged_below ^= 1 << 40,
        2 => session.replies[0].sequence ^= 1,
        _ => session.replies[0].bytes[0] ^= 1,
    }
}

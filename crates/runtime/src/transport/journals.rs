//! The identity of each node's journal, and how peers use it to detect a lost journal.
//!
//! An acceptor that lost its journal must never vote again, because its promises are lost with it. An empty journal
//! does not show that there was another one before it, but the peers' records do. Each formatting draws a random
//! serial. A node sends the serial of its journal with every hello. Its peers record the serial before they accept a
//! frame from the node, and refuse a founding journal other than the recorded one. This is trust on first use, as for
//! the host keys of SSH: a node that no running peer has ever connected to can be impersonated.
//!
//! The following bytes come after the [`Hello`](super::Hello), in both directions:
//!
//! ```text
//!  0 serial of the sender's journal u64 | 8 serial that the sender has recorded for the receiver u64
//! 16 origin of the first u8 | 17 origin of the second u8, 0 if there is no record
//! 18 u8: 1 if the receiver was removed from the cluster | 19 five zeros | 24 checksum u64 over bytes 0..24
//! ```

use super::Refused;
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{Write, long};
use crate::journal::DeviceOrigin;
use alloc::vec::Vec;
use core::fmt;

/// The length of an encoded [`Journals`], in bytes.
pub const JOURNALS: usize = 32;

const SEED: u64 = 0x5eed_fa57_0000_0002;

/// Identifies one formatting of a node's journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalId {
    /// Drawn when the journal was formatted.
    pub serial: u64,
    /// Whether the journal was formatted with the cluster or replaces a lost one.
    pub origin: DeviceOrigin,
}

impl JournalId {
    /// Whether a node with this journal may participate if the peer has `recorded` for it. A replacement always may,
    /// because it learns and never votes.
    pub fn may_follow(self, recorded: Option<JournalId>) -> bool {
        self.origin == DeviceOrigin::Replacement || recorded.is_none_or(|recorded| recorded == self)
    }

    /// Returns the journal to record after a node has connected with this one. A founding journal stays on record
    /// when a replacement connects: if the founding journal is found again intact, its node may vote with it, because
    /// the replacement never did. Also, an impostor that claims to be a replacement leaves no record that would lock
    /// out the node itself.
    pub fn recorded_after(self, recorded: Option<JournalId>) -> JournalId {
        recorded.filter(|recorded| recorded.origin == DeviceOrigin::Founding).unwrap_or(self)
    }
}

/// Whether `journal` takes the place of `former` permanently, in a protocol that recovers lost data. There a replacement
/// may vote, so no earlier journal must return. Each replacement has a higher serial than the one before it.
pub fn supersedes(journal: JournalId, former: JournalId) -> bool {
    journal.origin == DeviceOrigin::Replacement
        && (former.origin == DeviceOrigin::Founding || journal.serial > former.serial)
}

impl fmt::Display for JournalId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let origin = match self.origin {
            DeviceOrigin::Founding => "founding",
            DeviceOrigin::Replacement => "replacement",
        };
        write!(f, "{:016x} ({origin})", self.serial)
    }
}

/// Encodes a journal's origin; 0 stands for no journal.
pub(super) fn origin_to_byte(id: Option<JournalId>) -> u8 {
    match id.map(|id| id.origin) {
        None => 0,
        Some(DeviceOrigin::Founding) => 1,
        Some(DeviceOrigin::Replacement) => 2,
    }
}

/// Decodes a journal's identity from its serial and encoded origin.
///
/// # Errors
/// The origin is unknown to this version.
pub(super) fn from_parts(serial: u64, origin: u8) -> Result<Option<JournalId>, Refused> {
    let origin = match origin {
        0 => return Ok(None),
        1 => DeviceOrigin::Founding,
        2 => DeviceOrigin::Replacement,
        _ => return Err(Refused::Damaged),
    };
    Ok(Some(JournalId { serial, origin }))
}

/// The journals that one end of a connection announces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Journals {
    /// The sender's own journal.
    pub own: JournalId,
    /// The journal that the sender has recorded for the receiver.
    pub recorded: Option<JournalId>,
    /// Whether the receiver was removed from the cluster. It gets no frames from which it could learn that.
    pub is_removed: bool,
}

impl Journals {
    /// Appends the encoding of [`JOURNALS`] bytes.
    pub fn encode(&self, into: &mut Vec<u8>) {
        let start = into.len();
        into.u64(self.own.serial);
        into.u64(self.recorded.map_or(0, |recorded| recorded.serial));
        into.u8(origin_to_byte(Some(self.own)));
        into.u8(origin_to_byte(self.recorded));
        into.bytes(&[self.is_removed.into(), 0, 0, 0, 0, 0]);
        let checksum = xxh3_64_with_seed(&into[start..], SEED);
        into.u64(checksum);
    }

    /// Decodes exactly [`JOURNALS`] bytes.
    ///
    /// # Errors
    /// [`Refused::Damaged`].
    pub fn decode(bytes: &[u8]) -> Result<Self, Refused> {
        if bytes.len() != JOURNALS {
            return Err(Refused::Damaged);
        }
        let (body, checksum) = bytes.split_at(JOURNALS - 8);
        if xxh3_64_with_seed(body, SEED).to_le_bytes() != checksum {
            return Err(Refused::Damaged);
        }
        let own = from_parts(long(body, 0), body[16])?.ok_or(Refused::Damaged)?;
        Ok(Journals { own, recorded: from_parts(long(body, 8), body[17])?, is_removed: body[18] == 1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOUNDER: JournalId = JournalId { serial: 7, origin: DeviceOrigin::Founding };
    const OTHER: JournalId = JournalId { serial: 8, origin: DeviceOrigin::Founding };
    const REPLACEMENT: JournalId = JournalId { serial: 9, origin: DeviceOrigin::Replacement };

    #[test]
    fn a_founding_journal_is_accepted_only_if_it_or_none_is_recorded() {
        assert!(FOUNDER.may_follow(None) && FOUNDER.may_follow(Some(FOUNDER)));
        assert!(!OTHER.may_follow(Some(FOUNDER)), "the journal was reformatted");
        assert!(!FOUNDER.may_follow(Some(REPLACEMENT)), "it may be the journal that was lost");
        for recorded in [None, Some(FOUNDER), Some(REPLACEMENT)] {
            assert!(REPLACEMENT.may_follow(recorded));
        }
        assert_eq!(
            REPLACEMENT.recorded_after(Some(FOUNDER)),
            FOUNDER,
            "the founding journal may be found again"
        );
        assert_eq!(REPLACEMENT.recorded_after(None), REPLACEMENT);
    }

    #[test]
    fn it_is_decoded_unchanged_and_every_flipped_bit_is_refused() {
        for recorded in [None, Some(OTHER), Some(REPLACEMENT)] {
            let journals = Journals { own: FOUNDER, recorded, is_removed: recorded.is_some() };
            let mut bytes = Vec::new();
            journals.encode(&mut bytes);
            assert_eq!(bytes.len(), JOURNALS);
            assert_eq!(Journals::decode(&bytes), Ok(journals));
            for bit in 0..JOURNALS * 8 {
                bytes[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(Journals::decode(&bytes), Err(Refused::Damaged), "bit {bit}");
                bytes[bit / 8] ^= 1 << (bit % 8);
            }
        }
    }
}

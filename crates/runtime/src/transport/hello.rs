//! The first bytes in each direction of a connection between replicas.
//!
//! ```text
//!  0 "SEEDFAST" | 8 newest version u16 | 10 oldest version u16 | 12 from u8 | 13 to u8 | 14 zero u16
//! 16 cluster u128 | 32 frame limit u32 | 36 zero u32 | 40 checksum u64 over bytes 0..40
//! ```
//! Numbers are little-endian. This layout is the same in every version, so that two nodes without a common version can
//! still report this. No group is named, because one connection carries all of them.
//!
//! Since version 2, [`Journals`](super::Journals) follow immediately in both directions. Version 3 has the same bytes.
//! Version 4 adds claims (`mesh::claims`), and version 5 their confirmation, the positions in headers, and heartbeats.

use super::Refused;
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{Reader, Write};
use crate::id::{ClusterId, NodeId};
use alloc::vec::Vec;

/// Length of a hello in bytes.
pub const HELLO: usize = 48;
/// The newest version of the transport.
pub const VERSION: u16 = 5;
/// The oldest version that a server accepts, which is that of release 0.1.7.
pub const OLDEST: u16 = 4;
/// The versions that have no claims. A mesh without a screen states them, as in seeds, so stored traces contain them.
const WITHOUT_CLAIMS: (u16, u16) = (3, 2);

const MAGIC: &[u8; 8] = b"SEEDFAST";
const SEED: u64 = 0x5eed_fa57_0000_0001;

/// Identifies the sender and the intended receiver, and states what the sender supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The newest and the oldest version that the sender supports.
    pub versions: (u16, u16),
    /// The cluster of the sender.
    pub cluster: ClusterId,
    /// The sender.
    pub from: NodeId,
    /// The node that the sender intends to reach.
    pub to: NodeId,
    /// Maximum length in bytes of a frame that the sender accepts.
    pub frame_limit: u32,
}

impl Hello {
    /// The hello of a mesh that does not screen its peers.
    pub fn new(cluster: ClusterId, from: NodeId, to: NodeId, frame_limit: u32) -> Self {
        Hello { versions: WITHOUT_CLAIMS, cluster, from, to, frame_limit }
    }

    /// Returns this hello as a server sends it.
    #[must_use]
    pub fn with_claims(self) -> Self {
        Hello { versions: (VERSION, OLDEST), ..self }
    }

    /// Appends the encoding of [`HELLO`] bytes.
    pub fn encode(&self, into: &mut Vec<u8>) {
        let start = into.len();
        into.bytes(MAGIC);
        into.u16(self.versions.0);
        into.u16(self.versions.1);
        into.u8(self.from.0);
        into.u8(self.to.0);
        into.u16(0);
        into.u128(self.cluster.0);
        into.u32(self.frame_limit);
        into.u32(0);
        let checksum = xxh3_64_with_seed(&into[start..], SEED);
        into.u64(checksum);
    }

    /// Decodes exactly [`HELLO`] bytes.
    ///
    /// # Errors
    /// [`Refused::NotAPeer`] and [`Refused::Damaged`].
    pub fn decode(bytes: &[u8]) -> Result<Self, Refused> {
        if !bytes.starts_with(MAGIC) || bytes.len() != HELLO {
            return Err(Refused::NotAPeer);
        }
        let (body, checksum) = bytes.split_at(HELLO - 8);
        if xxh3_64_with_seed(body, SEED).to_le_bytes() != checksum {
            return Err(Refused::Damaged);
        }
        let mut reader = Reader::new(&body[MAGIC.len()..]);
        let mut fields = || -> Result<Hello, crate::codec::Malformed> {
            let versions = (reader.u16()?, reader.u16()?);
            let (from, to) = (NodeId(reader.u8()?), NodeId(reader.u8()?));
            reader.u16()?;
            let cluster = ClusterId(reader.u128()?);
            Ok(Hello { versions, cluster, from, to, frame_limit: reader.u32()? })
        };
        fields().map_err(|_| Refused::Damaged)
    }

    /// Checks the hello of the other end against `self`, the hello of this end. Returns the newest version that both
    /// support.
    ///
    /// # Errors
    /// The versions, the clusters or the nodes do not match.
    pub fn agree(&self, theirs: &Hello) -> Result<u16, Refused> {
        let version = self.versions.0.min(theirs.versions.0);
        if version < self.versions.1.max(theirs.versions.1) {
            let turned = |(newest, oldest)| (oldest, newest);
            return Err(Refused::Version { theirs: turned(theirs.versions), ours: turned(self.versions) });
        }
        if theirs.cluster != self.cluster {
            return Err(Refused::Cluster(theirs.cluster));
        }
        if theirs.to != self.from {
            return Err(Refused::Node { expected: self.from, found: theirs.to });
        }
        if theirs.from != self.to {
            return Err(Refused::Node { expected: self.to, found: theirs.from });
        }
        Ok(version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello() -> Hello {
        Hello::new(ClusterId(0x0102_0304), NodeId(1), NodeId(2), 1 << 20)
    }

    fn bytes(hello: &Hello) -> Vec<u8> {
        let mut bytes = Vec::new();
        hello.encode(&mut bytes);
        bytes
    }

    #[test]
    fn a_hello_is_decoded_unchanged_and_its_layout_is_pinned() {
        let bytes = bytes(&hello());
        assert_eq!(bytes.len(), HELLO);
        assert_eq!(bytes[..16], *b"SEEDFAST\x03\x00\x02\x00\x01\x02\x00\x00");
        assert_eq!(bytes[16..24], [4, 3, 2, 1, 0, 0, 0, 0]);
        assert_eq!(bytes[32..40], [0, 0, 16, 0, 0, 0, 0, 0]);
        assert_eq!(Hello::decode(&bytes), Ok(hello()));
    }

    #[test]
    fn every_flipped_bit_of_a_hello_is_refused() {
        let good = bytes(&hello());
        for bit in 0..HELLO * 8 {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            let expected = if bit < 64 { Refused::NotAPeer } else { Refused::Damaged };
            assert_eq!(Hello::decode(&bad), Err(expected), "bit {bit}");
        }
        assert_eq!(Hello::decode(&good[..40]), Err(Refused::NotAPeer));
    }

    #[test]
    fn a_hello_is_accepted_only_from_the_expected_peer() {
        let mine = hello().with_claims();
        let theirs = Hello { from: mine.to, to: mine.from, ..mine };
        assert_eq!(mine.agree(&theirs), Ok(VERSION));
        let cases = [
            (Hello { cluster: ClusterId(9), ..theirs }, Refused::Cluster(ClusterId(9))),
            (Hello { to: NodeId(7), ..theirs }, Refused::Node { expected: NodeId(1), found: NodeId(7) }),
            (Hello { from: NodeId(7), ..theirs }, Refused::Node { expected: NodeId(2), found: NodeId(7) }),
            (Hello { versions: (9, 6), ..theirs }, Refused::Version { theirs: (6, 9), ours: (4, 5) }),
            (Hello { versions: (3, 2), ..theirs }, Refused::Version { theirs: (2, 3), ours: (4, 5) }),
        ];
        for (theirs, why) in cases {
            assert_eq!(mine.agree(&theirs), Err(why));
        }
    }

    #[test]
    fn the_highest_version_that_both_builds_support_is_used() {
        let mine = hello().with_claims();
        let theirs = Hello { from: mine.to, to: mine.from, versions: (VERSION + 1, OLDEST), ..mine };
        assert_eq!(mine.agree(&theirs), Ok(VERSION));
        assert_eq!(theirs.agree(&mine), Ok(VERSION));
        assert_eq!(mine.agree(&Hello { versions: (4, 2), ..theirs }), Ok(4));
    }
}

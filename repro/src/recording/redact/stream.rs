//! The bytes of a snapshot. All replicas that take it at the same slot write the same bytes.
//!
//! ```text
//! snapshot: version u8 | slot u64 | time i64 | digest u64 | sessions u32 | digest u64 | session block ... | machine
//! session:  generation u32 | acknowledged_below u64 | last_used u64 | replies u32 | reply ...
//! reply:    sequence u64 | kept u8 | reply block
//! ```
//! Replies and the machine's bytes are made blank, the first digest is changed like all digests of a state, and the
//! rest stays, because it consists of numbers of the protocol. Pieces can end anywhere, so a byte is unknown until
//! everything before it has been received; unknown bytes are blank.

use super::secret::BLANK;
use seedfast_core::codec::{Malformed, Reader};
use std::hash::Hasher as _;
use twox_hash::XxHash3_64;

/// Length in bytes of the part before the number of sessions.
const HEAD: usize = 25;
/// Offset of the digest of the whole state.
const DIGEST: usize = 17;
/// Length in bytes of the fields before the block of a reply. Those of release 0.1.0 lack `kept`.
const REPLY: usize = 9;
const LEGACY_REPLY: usize = 8;

/// One snapshot, as far as it has been received from its beginning.
#[derive(Default)]
pub(super) struct SnapshotStream {
    /// The bytes before the machine's bytes.
    front: Vec<u8>,
    /// The redacted front, as far as it could be decoded.
    redacted: Vec<u8>,
    /// Whether the front is complete, so that the machine's bytes follow.
    is_whole: bool,
    received: u64,
    was: XxHash3_64,
    is: XxHash3_64,
}

impl SnapshotStream {
    /// Adds the bytes from `offset` on, unless there is a gap before them or they were added already.
    pub(super) fn feed(&mut self, offset: u64, bytes: &[u8], mask: u64) {
        let Some(known) = self.received.checked_sub(offset).and_then(|known| usize::try_from(known).ok())
        else {
            return;
        };
        let Some(bytes) = bytes.get(known..).filter(|bytes| !bytes.is_empty()) else { return };
        self.was.write(bytes);
        self.received += bytes.len() as u64;
        if self.is_whole {
            self.is.write(&vec![BLANK; bytes.len()]);
            return;
        }
        self.front.extend_from_slice(bytes);
        let mut redacted = Vec::new();
        match front(&self.front, mask, &mut redacted) {
            Ok(()) => {
                self.is_whole = true;
                self.is.write(&redacted);
                self.is.write(&vec![BLANK; self.front.len() - redacted.len()]);
                self.front = Vec::new();
            }
            Err(Malformed) => redacted.truncate(self.front.len()),
        }
        self.redacted = redacted;
    }

    /// Returns the redacted bytes from `offset` on.
    pub(super) fn redacted(&self, offset: u64, bytes: &[u8]) -> Vec<u8> {
        let mut redacted = vec![BLANK; bytes.len()];
        let known =
            usize::try_from(offset).ok().and_then(|offset| self.redacted.get(offset..)).unwrap_or_default();
        let count = known.len().min(redacted.len());
        redacted[..count].copy_from_slice(&known[..count]);
        redacted
    }

    /// Returns the checksum of the redacted snapshot, if the original has this length in bytes and this checksum.
    pub(super) fn checksum(&self, bytes: u64, checksum: u64) -> Option<u64> {
        (self.is_whole && self.received == bytes && self.was.finish() == checksum).then(|| self.is.finish())
    }
}

/// Appends the redacted bytes before the machine's bytes, as far as `bytes` contains them.
fn front(bytes: &[u8], mask: u64, redacted: &mut Vec<u8>) -> Result<(), Malformed> {
    let mut fields = Reader::new(bytes);
    let head = fields.bytes(HEAD)?;
    redacted.extend_from_slice(&head[..DIGEST]);
    let digest = Reader::new(&head[DIGEST..]).u64()?;
    redacted.extend_from_slice(&(digest ^ mask).to_le_bytes());
    // From version 2 on, the settings and the members follow, which are no data of clients.
    if matches!(head[0], 2..=4) {
        fields.block()?;
        redacted.extend_from_slice(&bytes[HEAD..fields.position()]);
    }
    let count = fields.u32()?;
    let digest = fields.u64()?;
    redacted.extend_from_slice(&count.to_le_bytes());
    redacted.extend_from_slice(&digest.to_le_bytes());
    for _ in 0..count {
        let block = fields.block()?;
        redacted.extend_from_slice(&(block.len() as u32).to_le_bytes());
        // A replica refuses a snapshot with a malformed session block whatever bytes that holds.
        let session = session(block, REPLY).or_else(|Malformed| session(block, LEGACY_REPLY));
        redacted.extend(session.unwrap_or_else(|Malformed| vec![BLANK; block.len()]));
    }
    Ok(())
}

/// Redacts a session in which `before` bytes precede the block of each reply.
fn session(block: &[u8], before: usize) -> Result<Vec<u8>, Malformed> {
    let mut fields = Reader::new(block);
    let mut redacted = fields.bytes(20)?.to_vec();
    let count = fields.u32()?;
    redacted.extend_from_slice(&count.to_le_bytes());
    for _ in 0..count {
        redacted.extend_from_slice(fields.bytes(before)?);
        let reply = fields.block()?;
        redacted.extend_from_slice(&(reply.len() as u32).to_le_bytes());
        redacted.resize(redacted.len() + reply.len(), BLANK);
    }
    fields.end()?;
    Ok(redacted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::checksum::xxh3_64;
    use seedfast_core::codec::Write;

    /// A snapshot with two sessions, one of which holds a reply; and its redacted version.
    fn snapshot() -> (Vec<u8>, Vec<u8>) {
        let of = |digest: u64, reply: &[u8], machine: &[u8]| {
            let mut bytes = vec![1];
            bytes.u64(7);
            bytes.u64(8);
            bytes.u64(digest);
            bytes.u32(2);
            bytes.u64(10);
            for replies in [&[][..], &[reply]] {
                let mut session = Vec::new();
                session.u32(1);
                session.u64(2);
                session.u64(3);
                session.u32(replies.len() as u32);
                for reply in replies {
                    session.u64(5);
                    session.u8(1);
                    session.block(reply);
                }
                bytes.block(&session);
            }
            bytes.bytes(machine);
            bytes
        };
        (of(9, b"reply", b"machine"), of(9 ^ 77, b"#####", b"#######"))
    }

    #[test]
    fn replies_and_machine_state_are_blank_for_every_piece_size() {
        let (was, is) = snapshot();
        for size in 1..=was.len() {
            let mut stream = SnapshotStream::default();
            for (number, piece) in was.chunks(size).enumerate() {
                stream.feed((number * size) as u64, piece, 77);
                // Bytes that arrive twice are added once.
                stream.feed(0, &was[..size.min(3)], 77);
            }
            let redacted: Vec<u8> = was
                .chunks(size)
                .enumerate()
                .flat_map(|(n, piece)| stream.redacted((n * size) as u64, piece))
                .collect();
            assert_eq!(redacted, is, "pieces of {size}");
            assert_eq!(stream.checksum(was.len() as u64, xxh3_64(&was)), Some(xxh3_64(&is)));
            assert_eq!(stream.checksum(was.len() as u64, 1), None);
        }
    }

    #[test]
    fn bytes_after_a_gap_are_blank() {
        let (was, _) = snapshot();
        let mut stream = SnapshotStream::default();
        stream.feed(0, &was[..30], 77);
        stream.feed(40, &was[40..], 77);
        assert!(stream.redacted(40, &was[40..]).iter().all(|byte| *byte == BLANK));
        assert_eq!(stream.checksum(was.len() as u64, xxh3_64(&was)), None);
    }
}

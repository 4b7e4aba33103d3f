//! Reads, and buffers for the results of long ones.
//!
//! Every start of a replica reads its whole journal, most of which was never written. Clearing and hashing these bytes
//! each time, in memory that the allocator has just returned to the kernel, took a fifth of a campaign's time.

use super::{READ_MIX, SubmissionPhase};
use crate::scene::Scene;
use crate::world::World;
use seedfast_core::{Buffer, BufferMut, Completion, Failure};
use std::collections::BTreeMap;
use twox_hash::XxHash3_64;

/// Reads of more than this many bytes are long. The pool of the outbox keeps no buffers of that size.
const LONG: u64 = 64 << 10;
/// Maximum number of buffers that are kept for reuse.
const MOST_BUFFERS: usize = 8;
/// Maximum number of hashes that are kept.
const MOST_HASHES: usize = 4096;

/// Memory for long reads. It is kept from one run to the next, and affects none.
#[derive(Default)]
pub(crate) struct LongReads {
    /// The results of the last reads. Processes may still hold them.
    lent: Vec<Buffer>,
    zeros: Buffer,
    /// The hash of `zeros` up to each length that was read.
    hashes: BTreeMap<usize, u64>,
}

impl LongReads {
    /// Returns the hash of `length` zeros, and these zeros.
    fn blank(&mut self, length: usize) -> (u64, Buffer) {
        if self.zeros.len() < length {
            self.zeros = Buffer::from(vec![0; length]);
        }
        if self.hashes.len() == MOST_HASHES {
            self.hashes.clear();
        }
        let zeros = self.zeros.slice(0, length);
        let hash = *self.hashes.entry(length).or_insert_with(|| XxHash3_64::oneshot(&zeros));
        (hash, zeros)
    }

    /// Returns the bytes that `read` appends to an empty buffer.
    fn filled(&mut self, read: impl FnOnce(&mut Vec<u8>)) -> Buffer {
        // The buffer that was used last is the most likely one to be in the processor's caches.
        let free = self.lent.iter().rposition(Buffer::is_unique).map(|index| self.lent.remove(index));
        let mut buffer = free.and_then(|free| BufferMut::try_from(free).ok()).unwrap_or_default();
        read(&mut buffer);
        let buffer = buffer.freeze();
        if self.lent.len() < MOST_BUFFERS {
            self.lent.push(buffer.clone());
        }
        buffer
    }
}

impl World {
    /// Carries out a read and delivers its result.
    #[inline(never)]
    pub(super) fn read_now(&mut self, s: usize, scene: &mut dyn Scene) {
        let submission = &self.submissions[s];
        let SubmissionPhase::Reading(range) = submission.phase else { return };
        let (n, op) = (usize::from(submission.node), submission.op);
        if self.is_nvm(s) {
            self.execute_meanwhile(s, range);
        }
        if self.fails_to_read(s, range) {
            self.release(s);
            return self.completed(n, op, Completion::Failed(Failure::Media), 0, scene);
        }
        let draws = self.submissions[s].timing.part(READ_MIX);
        let device = &self.nodes[n].devices[usize::from(self.submissions[s].device)];
        let read = |into: &mut Vec<u8>| device.read(range, |unit| draws.bits(unit) & 1 == 0, into);
        let hashed = |bytes: Buffer| (XxHash3_64::oneshot(&bytes), bytes);
        let (hash, bytes) = if range.length <= LONG {
            let mut buffer = self.out.buffer();
            read(&mut buffer);
            hashed(buffer.freeze())
        } else if device.is_blank(range) {
            self.long_reads.blank(range.length as usize)
        } else {
            hashed(self.long_reads.filled(read))
        };
        self.release(s);
        self.completed(n, op, Completion::Data(bytes), hash, scene);
    }
}

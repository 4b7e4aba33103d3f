//! Reads, and buffers for the results of long ones.
//!
//! Every start of a replica reads its whole journal, most of which was never written. Clearing and hashing these bytes
//! each time, in memory that the allocator has just returned to the kernel, took a fifth of a campaign's time.

use super::sparse_hash::sparse_hash;
use super::{FinishedOperation, READ_MIX, StorageModel, SubmissionPhase};
use crate::context::WorldContext;
use crate::disk::DeviceModel;
use seedfast_boundary::{Buffer, Completion, Failure, Range};
use twox_hash::XxHash3_64;

/// Reads of at least this many bytes are long, as are those with which a `Wal` recovers.
const LONG: u64 = 64 << 10;
/// Maximum number of buffers that are kept for reuse.
const MOST_BUFFERS: usize = 8;

/// Memory for long reads. It is kept from one run to the next, and affects none.
#[derive(Default)]
pub(super) struct LongReads {
    /// The buffers of the last reads, which processes may still hold, and the parts of each that are not zero.
    lent: Vec<(Buffer, Vec<core::ops::Range<usize>>)>,
    /// The result of all reads of unwritten ranges. Recovery recognises a buffer that it has found blank before.
    zeros: Buffer,
    /// The length and the hash of the last such read.
    last_blank: (usize, u64),
}

impl LongReads {
    /// Reads as [`DeviceModel::read`] does, and returns the hash of the bytes, and the bytes.
    fn read(&mut self, device: &DeviceModel, range: Range, landed: impl Fn(u64) -> bool) -> (u64, Buffer) {
        let length = range.length as usize;
        let mut is_blank = true;
        device.read(range, &landed, |_, _| is_blank = false);
        if is_blank {
            return self.read_blank(length);
        }
        // The buffer that was used last is the most likely one to be in the processor's caches.
        let free = self
            .lent
            .iter_mut()
            .rposition(|(buffer, _)| buffer.len() >= length && buffer.get_mut().is_some());
        let (mut buffer, mut parts) =
            free.map_or_else(|| (vec![0; length].into(), Vec::new()), |index| self.lent.remove(index));
        let bytes = buffer.get_mut().expect("no process holds this buffer");
        parts.drain(..).for_each(|part| bytes[part].fill(0));
        device.read(range, landed, |at, part| {
            bytes[at..][..part.len()].copy_from_slice(part);
            parts.push(at..at + part.len());
        });
        let read = buffer.slice(0, length);
        let hash = sparse_hash(&read, &parts);
        if self.lent.len() == MOST_BUFFERS {
            self.lent.remove(0);
        }
        self.lent.push((buffer, parts));
        (hash, read)
    }

    fn read_blank(&mut self, length: usize) -> (u64, Buffer) {
        if self.zeros.len() < length {
            self.zeros = vec![0; length].into();
        }
        let read = self.zeros.slice(0, length);
        if self.last_blank.0 != length {
            self.last_blank = (length, sparse_hash(&read, &[]));
        }
        (self.last_blank.1, read)
    }
}

impl StorageModel {
    /// Carries out a read and returns its result.
    #[inline(never)]
    pub(super) fn read_now(&mut self, s: usize, cx: &mut WorldContext) -> Option<FinishedOperation> {
        let submission = &self.submissions[s];
        let SubmissionPhase::Reading(range) = submission.phase else { return None };
        let (n, op) = (usize::from(submission.node), submission.op);
        if self.is_nvm(s) {
            self.execute_meanwhile(s, range, cx);
        }
        if self.fails_to_read(s, range, cx) {
            self.release(s, cx);
            return Some(FinishedOperation {
                node: n,
                op,
                result: Completion::Failed(Failure::Media),
                hash: 0,
            });
        }
        let draws = self.submissions[s].timing.part(READ_MIX);
        let device = &self.nodes[n].devices[usize::from(self.submissions[s].device)];
        let landed = |unit| draws.bits(unit) & 1 == 0;
        let (hash, bytes) = if range.length < LONG {
            let mut bytes = cx.out.buffer();
            bytes.resize(range.length as usize, 0);
            device.read(range, landed, |at, part| bytes[at..][..part.len()].copy_from_slice(part));
            (XxHash3_64::oneshot(&bytes), bytes.freeze())
        } else {
            self.long_reads.read(device, range, landed)
        };
        self.release(s, cx);
        Some(FinishedOperation { node: n, op, result: Completion::Data(bytes), hash })
    }
}

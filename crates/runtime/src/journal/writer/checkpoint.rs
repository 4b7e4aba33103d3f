//! Checkpoints: updates of the metadata, which release segments and refer to a new snapshot.

use super::{Journal, NotNow};
use crate::buffer::Buffer;
use crate::id::OperationId;
use crate::journal::metadata::{FIXED, Head, Metadata, Snapshot};
use crate::outbox::Outbox;
use crate::storage::{Durability, Step};
use alloc::vec::Vec;

/// A metadata update.
#[derive(Clone, Copy, Debug)]
pub struct Checkpoint<'a> {
    /// The highest ballot promised. The metadata stores it because the segment with the record of the promise may be
    /// released.
    pub promised: u64,
    /// Every slot below this one is decided, and its value is in the snapshot or in durable records.
    pub decided: u64,
    /// The new current snapshot, as `JournalEvent::SnapshotDurable` returned it; `None` keeps the previous one.
    pub snapshot: Option<Snapshot>,
    /// Votes and learned values below this slot are not needed any more: the snapshot covers them.
    pub covered: u64,
    /// The new configuration, as epoch and encoding; `None` keeps the previous one.
    pub configuration: Option<(u32, &'a [u8])>,
}

pub(super) struct Update {
    pub(super) op: OperationId,
    pub(super) metadata: Metadata,
    pub(super) bytes: Buffer,
    /// The groups of a rewrite and their offsets, which become durable before the metadata.
    pub(super) copies: Vec<(u64, Buffer)>,
    /// Number of segments that the update releases.
    pub(super) freed: usize,
    pub(super) waiting: bool,
}

impl Journal {
    /// Updates the metadata by writing copy A, a barrier, copy B and a barrier. The update takes effect when both
    /// copies are durable: segments whose votes and learned values all lie below `covered` are free, and so is the area
    /// of the older snapshot.
    ///
    /// # Errors
    /// [`NotNow::Busy`] if an update is in flight or the queue is full; [`NotNow::TooLarge`] if the configuration does
    /// not fit a copy.
    pub fn checkpoint(&mut self, new: &Checkpoint<'_>, out: &mut Outbox) -> Result<(), NotNow> {
        if self.update.is_some() || !self.may_submit(1) {
            return Err(NotNow::Busy);
        }
        let configuration =
            new.configuration.map_or(self.metadata.configuration.len(), |(_, bytes)| bytes.len());
        if FIXED + configuration as u64 > self.layout.copy {
            return Err(NotNow::TooLarge);
        }
        let mut metadata = self.next_metadata(new.promised);
        metadata.decided = metadata.decided.max(new.decided);
        metadata.mark = self.durable;
        metadata.snapshot = new.snapshot.or(metadata.snapshot);
        if let Some((epoch, bytes)) = new.configuration {
            (metadata.epoch, metadata.configuration) = (epoch, bytes.to_vec());
        }
        let mut freed = 0;
        while let Some(next) = self.first_after_covered(freed, new.covered) {
            metadata.head = next;
            freed += 1;
        }
        self.begin_update(metadata, freed, Vec::new(), out);
        Ok(())
    }

    pub(super) fn next_metadata(&self, promised: u64) -> Metadata {
        let mut metadata = self.metadata.clone();
        metadata.generation += 1;
        metadata.incarnation = self.writer;
        metadata.promised = metadata.promised.max(promised);
        metadata
    }

    pub(super) fn begin_update(
        &mut self,
        metadata: Metadata,
        freed: usize,
        copies: Vec<(u64, Buffer)>,
        out: &mut Outbox,
    ) {
        let mut bytes = out.buffer();
        metadata.encode(&mut bytes);
        let padded = self.layout.padded(bytes.len() as u64);
        bytes.resize(padded as usize, 0);
        let bytes = bytes.freeze();
        let op = self.submit_update(&copies, &bytes, out);
        self.update = Some(Update { op, metadata, bytes, copies, freed, waiting: false });
    }

    /// Returns the first record after segment `index` if [`checkpoint`](Self::checkpoint) may release that segment. It
    /// must keep the segment that is being written, and segments with a record that is not durable.
    fn first_after_covered(&self, index: usize, covered: u64) -> Option<Head> {
        let (segment, next) = (self.segments.get(index)?, self.segments.get(index + 1)?);
        (segment.above <= covered && next.first.number <= self.durable + 1).then_some(next.first)
    }

    /// Whether a [`checkpoint`](Self::checkpoint) could be written now and would release a segment.
    pub fn can_release(&self, covered: u64) -> bool {
        self.update.is_none() && self.may_submit(1) && self.first_after_covered(0, covered).is_some()
    }

    pub(super) fn submit_update(
        &mut self,
        copies: &[(u64, Buffer)],
        bytes: &Buffer,
        out: &mut Outbox,
    ) -> OperationId {
        let op = self.next_operation();
        let mut chain = out.chain();
        for (at, buffer) in copies {
            chain.push(Step::Write { at: *at, buffer: buffer.clone() });
        }
        if !copies.is_empty() {
            chain.push(Step::Barrier);
        }
        chain.push(Step::Write { at: self.layout.metadata(0), buffer: bytes.clone() });
        chain.push(Step::Barrier);
        chain.push(Step::Write { at: self.layout.metadata(1), buffer: bytes.clone() });
        out.submit(op, self.device, chain, Durability::Durable);
        op
    }

    /// Whether a metadata update is in flight.
    pub fn is_updating(&self) -> bool {
        self.update.is_some()
    }
}

//! Rewriting the log: copies of the records that are still needed replace all of it.
//!
//! Segments are released oldest first, so one needed record keeps everything after it. Its copy at the end does not.
//!
//! The first copy names a wrong predecessor. Until the metadata makes it the head, recovery therefore ends the log before
//! it and erases the copies (`OtherPredecessor`), so that an interrupted attempt uses no space.

use super::Journal;
use super::checkpoint::Update;
use crate::journal::metadata::Head;
use crate::outbox::Outbox;
use crate::requires;
use crate::storage::Range;
use alloc::vec::Vec;

impl Journal {
    /// Whether every record is durable.
    pub(crate) fn is_log_idle(&self) -> bool {
        self.appended == self.durable
    }

    /// Whether [`rewrite`](Self::rewrite) may be called after the next records were appended.
    pub(crate) fn may_rewrite(&self) -> bool {
        self.is_log_idle() && self.update.is_none() && self.may_submit(1)
    }

    /// Whether copies are being written. No group follows until the metadata refers to them.
    pub(super) fn is_rewriting(&self) -> bool {
        self.update.as_ref().is_some_and(|update| !update.copies.is_empty())
    }

    /// Makes the records that were just appended the whole log, in one chain: their writes, a barrier, and a checkpoint
    /// that takes over the promise. The caller has checked that they fit.
    pub(crate) fn rewrite(&mut self, promised: u64, out: &mut Outbox) {
        let Some(records) = &self.open else { return };
        requires!("I22", self.submitted == self.durable, "the log is rewritten while a group is in flight");
        self.previous = !self.previous;
        let mut metadata = self.next_metadata(promised);
        let (position, _) = self.place(records);
        metadata.head = Head { number: self.durable + 1, position, previous: self.previous };
        metadata.mark = self.appended;
        self.segments.clear();
        // Copies of decided slots state the prefix anew, as far as each reaches.
        self.submitted_decided = 0;
        let mut copies = Vec::new();
        while self.open.is_some() {
            copies.push(self.close_group(0, out).expect("I18: space is reserved for the copies"));
        }
        self.begin_update(metadata, 0, copies, out);
    }

    /// Records that the copies of a completed update are durable, if it has any.
    pub(super) fn finish_rewrite(&mut self, update: &Update) {
        if let Some((at, buffer)) = update.copies.last() {
            self.newest = Range { at: *at, length: buffer.len() as u64 };
            self.durable = self.submitted;
            self.durable_checksum = self.previous;
            self.durable_decided = self.submitted_decided;
        }
    }
}

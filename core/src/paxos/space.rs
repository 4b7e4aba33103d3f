//! The reservation of space in the journal's ring (I46; "Space" in `docs/internals/paxos.md`).
//!
//! A snapshot frees the records of decided slots. Those of open slots are freed by rewriting the log, so a record is
//! admitted only if their copies still fit after it. Records take at most twice their size, because the end of a segment
//! stays empty only if it is shorter than what follows. With `open = batch + ahead`, a replica can therefore always vote
//! in its first open slot if
//!
//! ```text
//! ring >= segment + 2 open + 2 batch + 2 open
//!         \ after a rewrite /  the vote  the next rewrite
//! ```
//!
//! `batch` is the largest record, and `ahead` the window in bytes: 382 KiB in a journal of 16 MiB, and 60 MiB in one of
//! 1 GiB. A region takes half of it, and a leader keeps to the smallest window of the members. Without room, promises
//! go into the metadata, so elections and reads continue unless an open slot fits no majority.

use super::acceptor::Acceptor;
use super::config::Config;
use super::log::{Cell, Log};
use super::storage::{AcceptorRecord, Storage, vote_of};
use super::turn::{StorageTurn, Turn};
use super::{Ballot, Slot};
use crate::journal::{Checkpoint, Layout, record_of};
use crate::{ObservationKind, Outbox, invariant};
use alloc::format;
use seedfast_runtime::JournalInternals;

/// Number of slots by which the decided prefix grows before it is written to the journal although there is no other
/// record to write.
const DECIDED_LAG: u64 = 64;

/// The terms of the inequality for one journal, in bytes.
pub(crate) struct Reservation {
    /// The record of the largest batch with its margin, or less in a ring that is too small for the inequality.
    batch: u64,
    /// The most that the records of all open slots after the first one may take.
    ahead: u64,
    /// The part of `ahead` that is left to one-sided accepts, which a replica cannot refuse.
    one_sided: u64,
    /// The smallest [`window`](Self::window) of the members. Followers would refuse what a leader proposes beyond it, until
    /// those slots are the first open ones, and the group would decide one slot for each retransmission.
    pub(crate) smallest_window: u64,
    /// The sixteenths of the ring that were in use when a [compaction](StorageTurn::compact) was last found useless.
    too_dense_at: u64,
}

/// Returns how many bytes a command leaves free, so that its slot can be completed by another leader.
fn margin(layout: &Layout) -> usize {
    layout.unit.max(256) as usize
}

impl Config {
    /// Returns how many bytes the log of a journal with the unit and the segments of `layout` needs, so that a majority
    /// can always elect a leader, decide and take a snapshot. A replica runs on a smaller one too, but can stall there
    /// after batches of more than an eighth of the log without one segment.
    pub fn least_ring_bytes(&self, layout: &Layout) -> u64 {
        // The inequality, with half a batch ahead.
        layout.segment + 8 * layout.padded(vote_of(Some(self.batch_bytes as usize + margin(layout))))
    }
}

/// Logs a warning if the ring does not meet the inequality. Earlier releases have served from such rings, so the replica
/// starts all the same.
pub(crate) fn check_ring(config: &Config, layout: &Layout, out: &mut Outbox) {
    let (ring, least) = (layout.lap(), config.least_ring_bytes(layout));
    if ring < least {
        let warning = format!(
            "the journal's log has {ring} bytes, and large batches can stall a group with less than {least}: \
             lower batch_bytes, or format a larger log"
        );
        out.observe(ObservationKind::LOG, |line| line.extend_from_slice(warning.as_bytes()));
    }
}

impl Reservation {
    /// Solves the inequality for `ahead`.
    pub(crate) fn new(config: &Config, layout: &Layout, has_region: bool) -> Self {
        let whole_units = |bytes: u64| bytes - bytes % layout.unit;
        let batch = whole_units((config.least_ring_bytes(layout).min(layout.lap()) - layout.segment) / 8);
        let ahead = whole_units((layout.lap() - layout.segment - 6 * batch) / 4);
        let one_sided = if has_region { ahead / 2 } else { 0 };
        Reservation { batch, ahead, one_sided, smallest_window: ahead - one_sided, too_dense_at: 0 }
    }

    /// Returns how many bytes the open slots after the first one may take.
    pub(crate) fn window(&self) -> u64 {
        self.ahead - self.one_sided
    }

    /// Returns how many more bytes a leader may propose in the open slots after the first one.
    pub(crate) fn left_to_propose(&self, log: &Log) -> u64 {
        self.smallest_window.saturating_sub(log.ahead_bytes())
    }

    /// Returns how many more bytes the open slots after the first one may take, or `None` if they take too many.
    fn left_ahead(&self, log: &Log) -> Option<u64> {
        self.window().checked_sub(log.ahead_bytes())
    }

    /// Returns how many bytes the open slots can take after a vote in the first one.
    #[inline]
    pub(crate) fn open_after_vote(&self, log: &Log) -> u64 {
        log.open_bytes().max(log.ahead_bytes() + self.batch)
    }
}

impl Storage {
    /// Whether `records` bytes can be appended, and `open` bytes be rewritten after them.
    #[inline(always)]
    fn fits(&self, records: u64, open: u64) -> bool {
        let (journal, layout) = (&self.journal, self.journal.layout());
        2 * (layout.padded(journal.unsubmitted() + records) + layout.padded(open)) <= journal.free()
    }

    /// Whether the largest batch does not fit into the first open slot, so that space has to be freed.
    #[inline(always)]
    pub(crate) fn is_short(&self) -> bool {
        !self.fits(self.reservation.batch, self.open_after_vote)
    }

    /// Returns how many bytes the records of further open slots may take.
    pub(crate) fn spare(&self, log: &Log) -> u64 {
        let (journal, layout) = (&self.journal, self.journal.layout());
        let taken = layout.padded(journal.unsubmitted()) + layout.padded(log.open_bytes());
        let spare = (journal.free() / 2).saturating_sub(taken) / 2;
        if journal.is_stuck() { 0 } else { spare.saturating_sub(spare % layout.unit + margin(layout) as u64) }
    }

    /// Whether a leader may collect a batch of `bytes` bytes, after `staged` bytes of records that are not appended yet.
    #[inline(always)]
    pub(crate) fn admits_batch(&self, staged: u64, log: &Log, bytes: usize) -> bool {
        let record = vote_of(Some(bytes + margin(self.journal.layout())));
        let fits = self.fits(staged + record, log.open_bytes() + record)
            || (self.is_oversized(bytes) && self.journal.has_room_after(staged, bytes));
        fits && !self.journal.is_stuck()
    }

    /// Returns a length of a single request that is admitted, even if the cautious [`room`](Self::room) is less. No
    /// snapshot may be due, so the request would otherwise wait for ever.
    pub(crate) fn largest_admitted(&self, log: &Log, batch_bytes: u32) -> u64 {
        if self.admits_batch(0, log, batch_bytes as usize) {
            u64::MAX
        } else if self.is_oversized(batch_bytes as usize) && !self.is_short() {
            self.journal.spare().saturating_sub(2 * vote_of(None))
        } else {
            0
        }
    }

    /// Whether the ring is too small to reserve space for a value of `bytes` bytes.
    fn is_oversized(&self, bytes: usize) -> bool {
        vote_of(Some(bytes + margin(self.journal.layout()))) > self.reservation.batch
    }

    /// Whether the open slots exceed their reservation, as in a journal that an earlier release has filled.
    fn is_overdrawn(&self, log: &Log) -> bool {
        log.open_bytes() > self.reservation.batch + self.reservation.ahead
            || log.ahead_bytes() > self.reservation.ahead
            || (self.journal.is_log_idle() && !self.fits(0, log.open_bytes()))
    }

    /// Returns how many bytes of one-sided accepts may be outstanding. Their records are up to four times as long.
    pub(crate) fn one_sided_window(&self, log: &Log) -> u64 {
        self.reservation.left_ahead(log).map_or(0, |_| self.reservation.one_sided.min(self.spare(log)) / 4)
    }
}

impl Turn<'_> {
    /// Whether a vote or a learned value may be recorded in `slot`. `bytes` is the length of the value, or `None` if the
    /// journal holds it already.
    #[inline(always)]
    pub(crate) fn has_room(&self, log: &Log, slot: Slot, bytes: Option<usize>) -> bool {
        if slot <= log.decided() || bytes.is_none() {
            return self.has_reserved_room(log, slot, bytes);
        }
        let record = vote_of(bytes);
        self.storage.reservation.left_ahead(log) >= Some(record)
            && self.storage.fits(self.staged() + record, log.open_bytes() + record)
            && !self.storage.journal.is_stuck()
    }

    /// Like [`has_room`](Self::has_room), for a record that is within the bound of the open slots.
    #[inline(always)]
    pub(crate) fn has_reserved_room(&self, log: &Log, slot: Slot, bytes: Option<usize>) -> bool {
        let (storage, record) = (self.storage, vote_of(bytes));
        let open = match bytes {
            Some(_) if slot > log.decided() => log.open_bytes() + record,
            Some(_) if slot == log.decided() => log.open_bytes().max(log.ahead_bytes() + record),
            _ => log.open_bytes(),
        };
        // Where the inequality does not apply, only decisions free space, so they may take what is left. That includes
        // those below a damaged snapshot, without which this replica cannot take another one.
        let is_unreserved =
            || storage.is_overdrawn(log) || storage.is_oversized(bytes.unwrap_or(0)) || slot < log.base();
        let records = self.staged() + record;
        let fits = storage.fits(records, open) || (is_unreserved() && storage.journal.fits(records));
        fits && !storage.journal.is_stuck()
    }

    /// Whether the ring is so short of space that an election has to do without it.
    pub(crate) fn is_short(&self, log: &Log) -> bool {
        let reservation = &self.storage.reservation;
        let record = reservation.batch.max(record_of(0));
        !self.storage.fits(self.staged() + record, reservation.open_after_vote(log))
    }
}

impl StorageTurn<'_> {
    /// Begins the writes that no message calls for: a rewrite, a promise in the metadata, or a note of the decided prefix.
    /// The journal has to store a prefix of at least `needed`.
    #[inline(always)]
    pub(crate) fn maintain_journal(&mut self, acceptor: &Acceptor, needed: Slot) {
        let log = &acceptor.log;
        self.storage.open_after_vote = self.storage.reservation.open_after_vote(log);
        let is_short = self.storage.is_short();
        if is_short {
            self.rewrite(acceptor);
        }
        if !self.has_durable_promise() {
            let promised = acceptor.promised.0;
            let checkpoint =
                Checkpoint { promised, decided: 0, snapshot: None, covered: 0, configuration: None };
            // The completion of the operation that is in the way causes the next attempt.
            let _ = self.storage.journal.checkpoint(&checkpoint, self.out);
        }
        // After a restart, the slots above the stored prefix are decided again, which takes space.
        let (stored, lag) =
            (self.storage.journal.submitted_decided(), if is_short { 1 } else { DECIDED_LAG });
        let is_due = stored + lag <= log.decided().0 || stored < needed.0 || self.effects.installed.is_some();
        if is_due && self.storage.journal.is_log_idle() && self.storage.fits(record_of(0), log.open_bytes()) {
            let note = AcceptorRecord::Note(self.effects.installed.take().unwrap_or_default());
            self.step(|turn| turn.persist(note, log));
        }
    }

    /// Replaces the log by the records of the open slots, once a snapshot covers all others, if that frees space.
    #[cold]
    fn rewrite(&mut self, acceptor: &Acceptor) {
        let (log, journal) = (&acceptor.log, &self.storage.journal);
        let (open, layout, decided) = (log.open_bytes(), journal.layout(), log.decided());
        let (used, _) = journal.log_used();
        let is_useful = open > 0 && used > layout.segment + 2 * layout.padded(open);
        let is_covered = journal.snapshot().map_or(0, |snapshot| snapshot.slot) == decided.0;
        if !is_covered || !journal.may_rewrite() || !self.storage.fits(0, open) {
            return;
        }
        // Without open records, the release of segments does the same.
        if !is_useful {
            invariant!(
                "I46",
                open == 0 || self.storage.is_overdrawn(log),
                "{used} bytes are in use for {open} of open slots, and no batch fits"
            );
            return;
        }
        self.rewrite_from(acceptor, decided, open);
    }

    /// Replaces the log by the records of all slots after the snapshot, if that frees space. It is for a replica that cannot
    /// take another snapshot: a command that came alone has taken a whole sector, and the log has to last for thousands (I53).
    #[cold]
    pub(crate) fn compact(&mut self, acceptor: &Acceptor) {
        let (log, journal) = (&acceptor.log, &self.storage.journal);
        let first = Slot(journal.snapshot().map_or(0, |snapshot| snapshot.slot));
        let ((used, lap), layout) = (journal.log_used(), journal.layout());
        let sixteenths = 16 * used / lap;
        // The sum below visits every slot, so it is not repeated in each burst.
        let is_due = sixteenths >= 8 && sixteenths != self.storage.reservation.too_dense_at;
        if !is_due || !acceptor.has_state || first >= log.decided() || !journal.may_rewrite() {
            return;
        }
        let bytes = log.range(first, log.end()).map(Cell::record_bytes).sum();
        if used > layout.segment + 2 * layout.padded(bytes) && self.storage.fits(0, bytes) {
            self.rewrite_from(acceptor, first, bytes);
        } else {
            self.storage.reservation.too_dense_at = sixteenths;
        }
    }

    /// Replaces the log by the records of the slots from `first` on, which take `bytes` bytes.
    fn rewrite_from(&mut self, acceptor: &Acceptor, first: Slot, bytes: u64) {
        let (log, journal) = (&acceptor.log, &self.storage.journal);
        self.out.sometimes(true, "log-rewritten");
        self.out.sometimes(acceptor.promised.0 > journal.metadata().promised, "rewrite-with-promise");
        for (cell, slot) in log.range(first, log.end()).zip((first.0..).map(Slot)) {
            // A record may state a decided prefix only from the record of its last value on (I3).
            let decided = log.decided().min(slot.next());
            if cell.ballot != Ballot::ZERO {
                // A vote of an earlier configuration stays void (C1).
                self.out.sometimes(cell.epoch != log.epoch, "rewrite-with-void-vote");
                let vote = AcceptorRecord::Vote(slot, cell.ballot, cell.vote.clone());
                let stated = if cell.learned().is_some() { decided.min(slot) } else { decided };
                self.storage.append(&vote, cell.epoch, stated, self.out);
            }
            if let Some(value) = cell.learned() {
                self.out.sometimes(true, "rewrite-with-learned-value");
                self.storage.append(
                    &AcceptorRecord::Learned(slot, value.clone()),
                    log.epoch,
                    decided,
                    self.out,
                );
            }
        }
        invariant!(
            "I46",
            self.storage.journal.unsubmitted() == bytes,
            "the copies do not take the {bytes} bytes that were reserved for them"
        );
        self.storage.journal.rewrite(acceptor.promised.0, self.out);
    }
}

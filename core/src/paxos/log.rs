//! The log in memory: for each slot, this replica's own vote and the decided value.

use super::members::Members;
use super::storage::vote_of;
use super::value_buffers::ValueBuffers;
use super::{Ballot, Slot, ValueId};
use crate::buffer::Buffer;
use crate::id::PeerSet;
use crate::time::{Duration, Instant};
use crate::{ensures, invariant, requires};
use alloc::collections::VecDeque;

/// A value and its id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Value {
    pub(crate) id: ValueId,
    pub(crate) bytes: Buffer,
}

/// The state of one slot.
///
/// A decided value does not replace the vote. This acceptor may have been outvoted, and its promises have to report
/// what it voted for (I8). They do not report learned values, which are no votes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cell {
    /// The ballot of this acceptor's vote; zero if it has not voted.
    pub(crate) ballot: Ballot,
    /// The configuration in which the vote was cast. It is void in every other one (C1), but stays here, because later
    /// records of the journal may refer to its value (I23).
    pub(crate) epoch: u32,
    /// The value that this acceptor voted for.
    pub(crate) vote: Value,
    /// The journal position up to which records must be durable for the vote to be durable. It shows whether a repeated
    /// accept can be acknowledged again immediately.
    pub(crate) position: u64,
    /// The decided value, if it is known. It never changes (I3).
    pub(crate) chosen: Option<Value>,
    /// Leader only: the acceptors whose votes for its proposal are durable.
    pub(crate) acks: PeerSet,
    /// Leader only: the acceptors in whose region the proposal is durable.
    pub(crate) remote: PeerSet,
    /// Leader only: when the value was proposed.
    pub(crate) proposed: Instant,
    /// Leader only: when the proposal was last sent.
    pub(crate) sent: Instant,
    /// Leader only: the latest heartbeat round that had begun by then.
    pub(crate) round: u64,
    /// Leader only: how long to wait for votes before the proposal is sent again.
    pub(crate) timeout: Duration,
}

impl Cell {
    /// Returns the size in bytes of the values in this cell. A decided value that is also the vote is counted once.
    fn bytes(&self) -> u64 {
        (self.vote.bytes.len() + self.learned().map_or(0, |value| value.bytes.len())) as u64
    }

    /// The decided value, unless it is that of the vote.
    pub(crate) fn learned(&self) -> Option<&Value> {
        self.chosen.as_ref().filter(|value| self.ballot == Ballot::ZERO || value.id != self.vote.id)
    }

    /// Returns how many bytes these values take as records of the journal.
    pub(crate) fn record_bytes(&self) -> u64 {
        let record = |value: &Value| vote_of(Some(value.bytes.len()));
        let vote = if self.ballot == Ballot::ZERO { 0 } else { record(&self.vote) };
        vote + self.learned().map_or(0, record)
    }
}

/// The slots from `first` on.
///
/// - Slots below `first` were discarded: a durable snapshot covers them (I22).
/// - Slots below `decided` are known to be decided; `decided` itself is the first that is not (I11).
/// - Votes from `first` on are kept even if their slots are decided. A candidate may not have learned of the decision,
///   and has to find the value in the promises (I6).
/// - Slots from `first` up to `base` are covered by a damaged snapshot. They hold a vote, but no decided value.
#[derive(Default)]
pub(crate) struct Log {
    first: Slot,
    base: Slot,
    decided: Slot,
    cells: VecDeque<Cell>,
    bytes: u64,
    open_bytes: u64,
    buffers: ValueBuffers,
    /// The configuration in which votes are cast from now on.
    pub(crate) epoch: u32,
    /// The latest configuration that the decided prefix has reached, until the replica has entered it.
    pub(crate) reached: Option<Members>,
}

impl Log {
    /// Creates an empty log that follows a snapshot of all slots below `first`.
    pub(crate) fn behind(first: Slot) -> Self {
        Log { first, base: first, decided: first, ..Log::default() }
    }

    /// Extends the log downwards by this acceptor's last vote in the slot before the first one, which is durable. The
    /// slot is decided, but the vote may be for another value.
    pub(crate) fn prepend_vote(&mut self, ballot: Ballot, epoch: u32, vote: Value) {
        let cell = Cell { ballot, epoch, vote, ..Cell::default() };
        self.bytes += cell.bytes();
        self.cells.push_front(cell);
        self.first = Slot(self.first.0 - 1);
    }

    /// The first slot whose decided value can be held. Only a snapshot that reaches it is continued by this log.
    pub(crate) fn base(&self) -> Slot {
        self.base.max(self.first)
    }

    /// The first slot that is still held.
    pub(crate) fn first(&self) -> Slot {
        self.first
    }

    /// The first slot that is not known to be decided: everything below is.
    pub(crate) fn decided(&self) -> Slot {
        self.decided
    }

    /// The slot after the last one with a vote or a decided value.
    pub(crate) fn end(&self) -> Slot {
        self.first.plus(self.cells.len() as u64)
    }

    /// Total size of the values in bytes. The leader rejects commands that would raise it above `Config::log_bytes`
    /// (I18).
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The value of this node's last vote in `slot`, if its id is `id`.
    pub(crate) fn vote_for(&self, slot: Slot, id: ValueId) -> Option<&Value> {
        let cell = self.get(slot).filter(|cell| cell.ballot != Ballot::ZERO && cell.vote.id == id)?;
        Some(&cell.vote)
    }

    pub(crate) fn get(&self, slot: Slot) -> Option<&Cell> {
        let index = slot.0.checked_sub(self.first.0)?;
        self.cells.get(index as usize)
    }

    /// The stored cells of the slots from `from` up to, but not including, `to`.
    pub(crate) fn range(&self, from: Slot, to: Slot) -> impl Iterator<Item = &Cell> {
        let skip = from.0.saturating_sub(self.first.0) as usize;
        self.cells.iter().skip(skip).take(to.0.saturating_sub(from.0) as usize)
    }

    /// Number of bytes that copies of the records of the open slots take in the journal. A slot is open from the decided
    /// prefix on.
    pub(crate) fn open_bytes(&self) -> u64 {
        self.open_bytes
    }

    /// The part of [`open_bytes`](Self::open_bytes) after the first open slot.
    #[inline]
    pub(crate) fn ahead_bytes(&self) -> u64 {
        self.open_bytes - self.get(self.decided).map_or(0, Cell::record_bytes)
    }

    /// Copies a value that this node votes for or learns into a buffer that the log can reuse.
    pub(crate) fn keep(&mut self, bytes: &[u8]) -> Buffer {
        self.buffers.copy_of(bytes)
    }

    /// Discards the first slot. Returns `false` if there is nothing to discard.
    fn forget(&mut self) -> bool {
        let Some(cell) = self.cells.pop_front() else { return false };
        self.bytes -= cell.bytes();
        self.first = self.first.next();
        // If the vote is also the decided value, both handles refer to one buffer, and only the last one returns it.
        if let Some(chosen) = cell.chosen {
            self.buffers.recycle(chosen.bytes);
        }
        self.buffers.recycle(cell.vote.bytes);
        true
    }

    /// Returns the cell of `slot`. It is created if necessary, together with all cells before it, so the callers limit
    /// how far ahead of the log a slot may be (I18).
    fn cell(&mut self, slot: Slot) -> &mut Cell {
        let index = (slot.0 - self.first.0) as usize;
        while self.cells.len() <= index {
            self.cells.push_back(Cell::default());
        }
        &mut self.cells[index]
    }

    /// The cell of `slot`, for what a leader records about its proposal. Votes and decided values are changed only by
    /// `vote` and `choose`, which count their bytes and check them.
    pub(crate) fn get_mut(&mut self, slot: Slot) -> Option<&mut Cell> {
        let index = slot.0.checked_sub(self.first.0)?;
        self.cells.get_mut(index as usize)
    }

    /// Records this acceptor's vote. `position` is the journal position of the vote. The vote replaces an earlier one
    /// in the slot, because a promise reports only the vote with the highest ballot ("Paxos Made Simple", section 2.2).
    /// Votes in later slots are kept, whatever their ballots: slots are independent, and a late accept for this one
    /// proves nothing about those after it.
    pub(crate) fn vote(&mut self, slot: Slot, ballot: Ballot, value: Value, position: u64) {
        requires!("I4", slot >= self.first, "slot {slot} is trimmed and cannot be voted in");
        let epoch = self.epoch;
        let cell = self.cell(slot);
        requires!("I4", cell.ballot <= ballot, "slot {slot}: vote {ballot} after {}", cell.ballot);
        requires!(
            "I5",
            cell.ballot != ballot || cell.vote.id == value.id,
            "slot {slot}: two values under ballot {ballot}"
        );
        let before = (cell.bytes(), cell.record_bytes());
        cell.ballot = ballot;
        cell.vote = value;
        cell.position = position;
        cell.epoch = epoch;
        // The votes of other acceptors were cast under the earlier ballot. They do not count under this one, even if
        // the value is the same (I10).
        cell.acks = PeerSet::EMPTY;
        cell.remote = PeerSet::EMPTY;
        self.recount(slot, before);
    }

    /// Updates the sums after a change of the cell of `slot`, whose values and records had these sizes.
    #[inline(always)]
    fn recount(&mut self, slot: Slot, (bytes, record_bytes): (u64, u64)) {
        let cell = &self.cells[(slot.0 - self.first.0) as usize];
        self.bytes = self.bytes + cell.bytes() - bytes;
        if slot >= self.decided {
            self.open_bytes = self.open_bytes + cell.record_bytes() - record_bytes;
        }
    }

    /// Records that `slot` was decided. The decided prefix grows over every slot already known.
    pub(crate) fn choose(&mut self, slot: Slot, value: Value) {
        requires!("I3", slot >= self.first, "slot {slot} is trimmed and cannot be decided");
        let before = self.decided;
        let cell = self.cell(slot);
        match &cell.chosen {
            Some(chosen) => {
                invariant!("I3", chosen.id == value.id, "slot {slot}: two values were decided");
            }
            None => {
                let sizes = (cell.bytes(), cell.record_bytes());
                cell.chosen = Some(value);
                self.recount(slot, sizes);
            }
        }
        self.extend_prefix();
        ensures!("I3", self.decided >= before, "the decided prefix shrank from {before} to {}", self.decided);
    }

    /// Moves the decided prefix over the slots whose values are known.
    fn extend_prefix(&mut self) {
        while let Some(value) = self.chosen(self.decided) {
            if let Some(members) = Members::of_value(&value.bytes) {
                self.reached = Some(members);
            }
            self.open_bytes = self.ahead_bytes();
            self.decided = self.decided.next();
        }
    }

    /// Whether `slot` is known to be decided.
    pub(crate) fn is_chosen(&self, slot: Slot) -> bool {
        slot < self.decided || self.get(slot).is_some_and(|cell| cell.chosen.is_some())
    }

    /// The decided value at `slot`, if it is known and held.
    #[inline]
    pub(crate) fn chosen(&self, slot: Slot) -> Option<&Value> {
        self.get(slot)?.chosen.as_ref()
    }

    /// Discards the decided slots below `slot`. The caller has a durable snapshot that covers them (I22). Undecided
    /// slots are kept in any case, because this node's vote may be one of those that decide the slot, and only this log
    /// reports it to a candidate.
    pub(crate) fn trim(&mut self, slot: Slot) {
        while self.first < slot.min(self.decided) && self.forget() {}
        ensures!("I3", self.first <= self.decided, "an undecided slot was trimmed");
    }

    /// Discards everything below `slot`, because a snapshot covers it, and keeps the votes and decided values above.
    /// The slots below `slot` count as decided. The snapshot is durable and contains their effects, so they are decided
    /// even where this node has only an outvoted value or none. Votes above it may be needed for a quorum (I4).
    pub(crate) fn install(&mut self, slot: Slot) {
        while self.first < slot && self.forget() {}
        self.first = self.first.max(slot);
        self.decided = self.decided.max(slot);
        self.open_bytes = self.range(self.decided, self.end()).map(Cell::record_bytes).sum();
        self.extend_prefix();
        ensures!("I3", self.first <= self.decided, "an undecided slot was trimmed");
    }

    /// The slots from `from` on in which this acceptor has voted. Decided slots are included, whether or not the vote
    /// was for the decided value: the vote with the highest ballot among a quorum's promises is always for that value.
    pub(crate) fn votes_from(&self, from: Slot) -> impl Iterator<Item = (Slot, &Cell)> {
        let skip = from.0.saturating_sub(self.first.0) as usize;
        let first = self.first;
        self.cells
            .iter()
            .enumerate()
            .skip(skip)
            .filter(|(_, cell)| cell.ballot != Ballot::ZERO)
            .map(move |(index, cell)| (first.plus(index as u64), cell))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    fn value(name: &[u8]) -> Value {
        Value { id: ValueId(u64::from(name[0])), bytes: Buffer::copy_from(name) }
    }

    #[test]
    fn the_decided_prefix_grows_over_what_was_decided_out_of_order() {
        let mut log = Log::default();
        log.choose(Slot(1), value(b"b"));
        assert_eq!(log.decided(), Slot(0));
        log.choose(Slot(0), value(b"a"));
        assert_eq!(log.decided(), Slot(2));
    }

    #[test]
    fn bytes_are_counted_once_and_released() {
        let mut log = Log::default();
        log.vote(Slot(0), Ballot(256), value(b"aaaa"), 0);
        log.choose(Slot(0), value(b"aaaa"));
        assert_eq!(log.bytes(), 4);
        log.vote(Slot(1), Ballot(256), value(b"bb"), 0);
        log.choose(Slot(1), value(b"ccc"));
        assert_eq!(log.bytes(), 9);
        log.trim(Slot(2));
        assert_eq!((log.bytes(), log.first()), (0, Slot(2)));
    }

    #[test]
    fn a_snapshot_replaces_lower_slots_and_keeps_higher_ones() {
        let mut log = Log::default();
        log.vote(Slot(1), Ballot(256), value(b"old"), 0);
        log.vote(Slot(4), Ballot(256), value(b"vote"), 0);
        log.choose(Slot(3), value(b"next"));
        log.install(Slot(3));
        assert_eq!((log.first(), log.decided(), log.end()), (Slot(3), Slot(4), Slot(5)));
        assert_eq!(log.bytes(), 8);
        assert_eq!(log.votes_from(Slot(0)).map(|(slot, _)| slot).collect::<Vec<_>>(), [Slot(4)]);
        log.install(Slot(9));
        assert_eq!((log.first(), log.decided(), log.end(), log.bytes()), (Slot(9), Slot(9), Slot(9), 0));
        log.install(Slot(2));
        assert_eq!(log.first(), Slot(9));
    }

    #[test]
    fn an_undecided_slot_is_never_discarded() {
        let mut log = Log::default();
        log.vote(Slot(0), Ballot(256), value(b"a"), 0);
        log.trim(Slot(9));
        assert_eq!(log.first(), Slot(0));
        assert_eq!(log.votes_from(Slot(0)).map(|(slot, _)| slot).collect::<Vec<_>>(), [Slot(0)]);
    }

    #[test]
    #[should_panic(expected = "contract I4")]
    fn a_vote_under_a_lower_ballot_violates_the_contract() {
        let mut log = Log::default();
        log.vote(Slot(0), Ballot(512), value(b"a"), 0);
        log.vote(Slot(0), Ballot(256), value(b"a"), 0);
    }

    #[test]
    #[should_panic(expected = "contract I5")]
    fn two_values_under_one_ballot_violate_the_contract() {
        let mut log = Log::default();
        log.vote(Slot(0), Ballot(256), value(b"a"), 0);
        log.vote(Slot(0), Ballot(256), value(b"b"), 0);
    }

    #[test]
    #[should_panic(expected = "contract I3")]
    fn two_decisions_in_one_slot_violate_the_contract() {
        let mut log = Log::default();
        log.choose(Slot(0), value(b"a"));
        log.choose(Slot(0), value(b"b"));
    }
}

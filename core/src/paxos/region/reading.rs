//! Reading the ring: record by record while it is open, and as a whole after its revocation.

use super::record::RingHeader;
use super::{Region, RegionOperation, RegionPhase};
use crate::buffer::Buffer;
use crate::journal::layout::GRAIN;
use crate::paxos::acceptor::Acceptor;
use crate::paxos::turn::Turn;
use crate::paxos::wire::{Entry, Message, kind};
use crate::requires;
use crate::storage::Range;

/// Number of bytes that are read to find out whether there are new records.
pub(super) const FIRST_READ: u64 = 4 << 10;

/// A read in flight.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RingRead {
    /// The next records of an open ring.
    Next,
    /// All of the ring, begun after the revocation.
    All,
}

/// Whether this node still has to vote for a proposal of the promised ballot.
pub(super) fn lacks_vote(acceptor: &Acceptor, entry: &Entry) -> bool {
    !acceptor.is_settled(entry)
        && acceptor.log.get(entry.slot).is_none_or(|cell| cell.ballot != acceptor.promised)
}

impl Region {
    fn read(&mut self, turn: &mut Turn<'_>, read: RingRead, range: Range) {
        self.reading = Some(read);
        turn.effects.operations.push(RegionOperation::Read(range));
    }

    /// Reads from the head on, if there may be new records.
    pub(super) fn read_next(&mut self, turn: &mut Turn<'_>) {
        if self.reading.is_none()
            && let Some(wanted) = self.progress.wanted.take()
        {
            let at = self.progress.head % self.ring;
            self.read(turn, RingRead::Next, Range { at, length: wanted.min(self.ring - at) });
        }
    }

    /// Reads the whole ring. A read that began before the revocation does not count, because writes may have followed.
    pub(super) fn read_all(&mut self, turn: &mut Turn<'_>) {
        if self.reading.is_none() {
            self.read(turn, RingRead::All, Range { at: 0, length: self.ring });
        }
    }

    /// Processes the bytes of a read.
    pub(super) fn on_read(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>, bytes: &Buffer) {
        // Proposals of an earlier configuration must not become votes in this one.
        if self.pending.0 != acceptor.members.epoch {
            self.pending = (acceptor.members.epoch, alloc::vec::Vec::new());
        }
        if self.reading.take() == Some(RingRead::All) {
            requires!("I39", bytes.len() as u64 == self.ring, "only a part of the revoked region was read");
            self.take_all(acceptor, bytes);
            turn.out.sometimes(!self.pending.1.is_empty(), "votes-in-revoked-region");
            self.phase = RegionPhase::Draining;
        } else {
            self.take_next(acceptor, turn, bytes);
        }
        // A record may be read twice, and the ring does not begin with the oldest one. Under one ballot a slot has one
        // value, so any of the copies will do.
        self.pending.1.sort_by_key(|entry| entry.slot);
        self.pending.1.dedup_by_key(|entry| entry.slot);
    }

    /// Takes the whole records at the head. A torn one is still being written, and is read again later.
    fn take_next(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>, bytes: &Buffer) {
        let (key, mut at) = (self.key(acceptor.promised), 0);
        // If this read ends in the middle of new records, the next one is longer, so that the reader catches up with
        // the leader in a few reads.
        let mut wanted = 2 * bytes.len() as u64;
        while at < bytes.len() {
            // Anything else was written in an earlier lap or under an earlier grant.
            let is_next = |header: &RingHeader| {
                (header.grant, header.position) == (self.progress.number, self.progress.head)
            };
            let Some(header) = RingHeader::read(key, &bytes[at..]).filter(is_next) else { return };
            let left = self.ring - self.progress.head % self.ring;
            // No correct leader writes a record across the end of the ring.
            if header.size() > left {
                return;
            }
            // The next record did not fit into the rest of the ring, and is at its beginning.
            if header.length == 0 {
                self.progress.head += left;
                break;
            }
            let Some(frame) = header.frame(bytes, at) else {
                wanted = wanted.max(header.size());
                break;
            };
            if !self.take(acceptor, &frame) {
                return turn.out.sometimes(true, "torn-record-in-region");
            }
            self.progress.head += header.size();
            at += header.size() as usize;
        }
        self.progress.wanted = Some(wanted.clamp(FIRST_READ, super::MAX_RING_BYTES));
    }

    /// Takes every whole record of the promised ballot, wherever it is. After a restart the head is unknown, and after
    /// a loss of power a durable record may follow a lost one. A record that was read before does no harm.
    fn take_all(&mut self, acceptor: &Acceptor, bytes: &Buffer) {
        let key = self.key(acceptor.promised);
        for at in (0..bytes.len()).step_by(GRAIN as usize) {
            if let Some(frame) =
                RingHeader::read(key, &bytes[at..]).and_then(|header| header.frame(bytes, at))
            {
                self.take(acceptor, &frame);
            }
        }
    }

    /// Takes the proposals of a record, if it holds a whole accept of the promised ballot in this configuration.
    fn take(&mut self, acceptor: &Acceptor, frame: &Buffer) -> bool {
        let leader = acceptor.promised.node();
        let message = Message::decode(&acceptor.address(), leader, kind::ACCEPT, frame);
        match message.ok().filter(|message| acceptor.may_vote() && acceptor.is_plausible(leader, message)) {
            Some(Message::Accept(accept)) if accept.ballot == acceptor.promised => {
                self.progress.commit = self.progress.commit.max(accept.commit);
                self.pending.1.extend(accept.entries.into_iter().filter(|entry| lacks_vote(acceptor, entry)));
                true
            }
            _ => false,
        }
    }
}

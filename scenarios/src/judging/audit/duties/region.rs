//! A follower keeps its ring in use (I42, I43): it grants it to its leader, reads what has landed, offers the space again,
//! and ends the grant only for a cause. Messages would take the place of a ring that does none of this.

use super::super::ring::{ALIGNMENT, HEADER, header_of};
use super::device::DeviceWork;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::checksum::xxh3_64_with_seed;
use seedfast_core::journal::frame::RecordKind;
use seedfast_core::paxos::wire::{Address, Message, RegionOffer, kind};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Buffer, Completion, DeviceId, Duration, Input, Instant, OperationId, Output};

/// Number of bursts at rest after which every step that needs no operation has been taken.
const SETTLED: u32 = 3;

/// A grant, from its first offer until its revocation.
struct OpenRing {
    offer: RegionOffer,
    offered_at: Instant,
    /// The position of the first record that no read has returned whole.
    head: u64,
    read: Option<OperationId>,
    owes_read: bool,
    may_read: bool,
    is_bypassed: bool,
    /// The slots of the proposals that were read, and the highest commit index.
    slots: Vec<Slot>,
    commit: Slot,
    must_end: bool,
    may_end: bool,
}

/// The region of one incarnation.
#[derive(Default)]
pub(super) struct RegionDuties {
    ring: Option<OpenRing>,
    rested: u32,
    /// Number of grants that the leader could not use, and when the last one ended.
    broken: (u32, Instant),
    /// The ballot of a new leader or a candidate that waits for the region to be closed.
    deferred: Ballot,
    /// Number of grants and changes of the leader, less that of the records that were written for them.
    credit: i64,
    commit: Slot,
}

impl RegionDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        if !turn.has_region() {
            return Ok(());
        }
        let (config, after) = (turn.config, turn.after);
        if turn.ends_burst() {
            self.rested = if turn.is_at_rest() { self.rested + 1 } else { 0 };
        }
        let follows = turn.is_voter() && after.leads.is_none() && after.leader == Some(after.promised.node());
        let contender = match turn.received() {
            Some((_, Message::Prepare(prepare))) if !turn.has_probe("prepare-during-lease") => {
                Some(prepare.ballot)
            }
            _ => turn.messages.commit_index().map(|(ballot, _)| ballot),
        };
        let contender = contender.filter(|ballot| *ballot > after.promised && turn.is_voter());
        // A campaign of this node takes the place of what waits, and the end of one drops it.
        let is_disturbed = turn.ends_configuration
            || after.leader.is_none()
            || turn.has_probe("took-over")
            || turn.before.leader != after.leader;
        if contender.is_some() || is_disturbed {
            (self.deferred, self.rested) = (contender.filter(|_| !is_disturbed).unwrap_or_default(), 0);
        }
        if turn.has_probe("promise-waited-for-region") {
            self.deferred = Ballot::ZERO;
        }
        let has_changed = contender.is_some()
            || (turn.before.leader, turn.before.promised) != (after.leader, after.promised)
            || turn.has_probe("took-over");
        let records = turn.device.written.iter().filter(|record| record.kind == RecordKind::Promise as u8);
        self.credit += 2 * i64::from(has_changed) - records.count() as i64;
        require!(
            "I43",
            self.credit >= 0 || turn.device.has_failed,
            "records are written for grants that do not follow"
        );
        if let Some(ring) = &mut self.ring {
            ring.may_end |= contender.is_some() || is_disturbed;
            ring.must_end |=
                turn.ends_burst() && !turn.ends_configuration && (!follows || self.deferred > after.promised);
            if let Some((_, Message::RegionBroken(broken))) = turn.received()
                && (broken.ballot, broken.number) == (ring.offer.ballot, ring.offer.number)
                && !ring.must_end
            {
                (ring.must_end, self.broken) = (true, (self.broken.0 + 1, turn.now));
            }
            ring.on_input(turn, self.commit);
        }
        self.commit = self.commit.max(turn.messages.commit_index().unwrap_or_default().1);
        self.on_outputs(turn)?;
        let is_settled = turn.ends_burst() && self.rested >= SETTLED;
        let Some(ring) = &mut self.ring else {
            let (count, at) = self.broken;
            let delay =
                config.retransmit.times(1 << count.min(20)).over(2).min(config.election_max.times(16));
            require!(
                "I42",
                !is_settled || !follows || turn.now < at + delay,
                "the region is not granted to the leader"
            );
            return Ok(());
        };
        if turn.ends_burst() {
            require!("I39", !ring.must_end, "a grant that is of no more use is not revoked");
            require!(
                "I42",
                !ring.owes_read || ring.read.is_some(),
                "the ring is not read although it may have new records"
            );
        }
        if is_settled { ring.judge_at_rest(turn) } else { Ok(()) }
    }

    fn on_outputs(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        for (_, message) in &turn.messages.sent {
            let Message::RegionOffer(offer) = *message else { continue };
            match &mut self.ring {
                Some(ring) => ring.on_offer(turn, offer)?,
                None => self.ring = Some(OpenRing::new(turn.now, offer)),
            }
        }
        for output in turn.outputs.iter().filter(|_| turn.device.begun.contains(&DeviceWork::Region)) {
            match (output, &mut self.ring) {
                (Output::Grant { .. }, _) => {
                    self.credit += 1;
                    let (count, at) = self.broken;
                    let least = if count > 0 {
                        turn.config.retransmit.min(turn.config.election_max)
                    } else {
                        Duration::ZERO
                    };
                    require!(
                        "I43",
                        at + least <= turn.now,
                        "a region that the leader could not use is granted again at once"
                    );
                }
                (Output::Revoke { .. }, Some(ring)) => {
                    require!("I43", ring.must_end || ring.may_end, "a grant is revoked without a cause");
                    self.ring = None;
                }
                (Output::Read { op, device: DeviceId(1), range }, Some(ring)) => {
                    require!(
                        "I43",
                        ring.read.replace(*op).is_none() && ring.may_read,
                        "the ring is read without a cause, or twice at once"
                    );
                    require!(
                        "I42",
                        range.at == ring.head % u64::from(ring.offer.ring),
                        "the ring is not read from position {} on",
                        ring.head
                    );
                    (ring.owes_read, ring.may_read) = (false, false);
                }
                _ => {}
            }
        }
        Ok(())
    }
}

impl OpenRing {
    fn new(now: Instant, offer: RegionOffer) -> Self {
        OpenRing {
            offer,
            offered_at: now,
            head: 0,
            read: None,
            owes_read: false,
            may_read: true,
            is_bypassed: false,
            slots: Vec::new(),
            commit: Slot(0),
            must_end: false,
            may_end: false,
        }
    }

    /// `commit` is the highest commit index of earlier messages.
    fn on_input(&mut self, turn: &DutyTurn<'_>, commit: Slot) {
        match (turn.input, turn.received()) {
            (Input::Landed { .. }, _) => self.owes_read = true,
            (Input::Completed { op, result: Completion::Data(bytes) }, _) if self.read == Some(*op) => {
                self.read = None;
                self.owes_read |= self.on_read(turn, bytes);
            }
            (_, Some((_, Message::ReadIndex(index)))) => {
                (self.commit, self.may_read) = (self.commit.max(index.commit), true)
            }
            (_, Some((_, message))) if turn.is_from_leader() => {
                let (_, index) = turn.messages.commit_index().unwrap_or_default();
                self.is_bypassed |= matches!(message, Message::Accept(_));
                self.may_read |= index > turn.after.decided;
                // Read indexes carry commit indexes too, and one may have arrived before the first offer.
                self.owes_read |=
                    index > turn.after.decided.max(commit).max(self.commit) && turn.config.clock_drift == 0;
            }
            _ => {}
        }
        self.may_read |= self.owes_read;
    }

    /// Moves the head over the whole records of a read. Returns whether more may follow right behind it.
    fn on_read(&mut self, turn: &DutyTurn<'_>, bytes: &Buffer) -> bool {
        let (offer, mut at) = (self.offer, 0);
        let address =
            Address { cluster: turn.members.cluster, group: turn.config.group, epoch: turn.members.epoch };
        while let Some(record) = bytes.get(at..at + ALIGNMENT) {
            let [checksum, grant, position, length] = header_of(record);
            if (grant, position) != (offer.number, self.head)
                || checksum != xxh3_64_with_seed(&record[8..HEADER + 8], offer.key)
            {
                return false;
            }
            let end = at + HEADER + length as usize;
            if length == 0 {
                self.head = (self.head + 1).next_multiple_of(offer.ring.into());
            }
            if length == 0 || end > bytes.len() {
                break;
            }
            let Ok(Message::Accept(accept)) =
                Message::decode(&address, offer.ballot.node(), kind::ACCEPT, &bytes.slice(at + HEADER, end))
            else {
                return false;
            };
            self.slots.extend(accept.entries.iter().map(|entry| entry.slot));
            let size = (HEADER as u64 + length).next_multiple_of(ALIGNMENT as u64);
            (self.head, self.commit, at) =
                (self.head + size, self.commit.max(accept.commit), at + size as usize);
        }
        true
    }

    fn on_offer(&mut self, turn: &DutyTurn<'_>, offer: RegionOffer) -> Verdict {
        let last = std::mem::replace(&mut self.offer, offer);
        require!("I39", offer.until >= last.until, "space that was offered is taken back");
        let has_more = 2 * (offer.until - last.until) > offer.until.saturating_sub(self.head)
            || offer.below > last.below.plus(turn.config.window.into());
        require!(
            "I43",
            has_more || self.may_be_lost(turn),
            "an offer is sent before half of the last one is used"
        );
        (self.offered_at, self.is_bypassed) = (turn.now, false);
        Ok(())
    }

    fn may_be_lost(&self, turn: &DutyTurn<'_>) -> bool {
        self.is_bypassed && self.offered_at + turn.config.heartbeat <= turn.now
    }

    fn judge_at_rest(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (decided, stored) = (turn.after.decided, &turn.roles.stored);
        let lacks_vote =
            self.slots.drain(..).any(|slot| slot == decided && !stored.has_vote(slot, self.offer.ballot));
        require!(
            "I39",
            !lacks_vote,
            "the proposal for slot {decided} was read from the ring, and has no vote"
        );
        require!("I42", !self.may_be_lost(turn), "an offer that the leader may lack is not repeated");
        require!(
            "I42",
            self.offer.below >= decided.plus(turn.config.window.into()),
            "the slots from {} on are not offered",
            self.offer.below
        );
        // Room is set aside for the gaps below a vote or a learned value.
        let has_gaps =
            stored.end() > decided || turn.replica.progress().reported.is_none_or(|(_, slot)| slot > decided);
        let least = if has_gaps { 0 } else { u64::from(self.offer.ring).min(turn.after.log_bytes / 32) / 2 };
        require!(
            "I42",
            self.offer.until >= self.head + least,
            "the space behind position {} is not offered",
            self.head
        );
        Ok(())
    }
}

//! The transfer of a snapshot, at its receiver (I43, I44). Bytes that have arrived are kept, also out of order, and the
//! others are requested again when they are overdue: less and less often, and in the end from any peer.

use super::device::DeviceWork;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::journal::frame::{HEADER, LAST, RecordKind};
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Fetch, Message, SnapshotName, SnapshotPiece, kind};
use seedfast_core::{Duration, Instant, NodeId, PeerSet};
use std::collections::BTreeMap;

/// The largest snapshot whose transfer never waits for the receiver's device.
const UNTHROTTLED: u64 = 1 << 20;
/// The bounds of the number of bytes that are requested ahead at first, and after a timeout.
const FIRST_WINDOW: u64 = 64 << 10;
const LEAST_WINDOW: u64 = 4 << 10;
/// A longer time between two responses does not count as the speed of the link.
const LONGEST_GAP: Duration = Duration::from_millis(500);
/// Number of timeouts after which all peers are asked.
const BROADCAST_AFTER: u32 = 3;
/// A source is not left for another snapshot before it has had this much time.
const GRACE: Duration = Duration::from_secs(1);

/// A transfer that is followed from its offer on, until it is complete or another one may have replaced it.
struct FollowedTransfer {
    name: SnapshotName,
    source: NodeId,
    begun: Instant,
    arrived: u64,
    /// The end of each range that arrived out of order, by its offset.
    early: BTreeMap<u64, u64>,
    requested: u64,
    window: u64,
    responded: Instant,
    gap: Duration,
    active: Instant,
    timeouts: u32,
}

/// The transfers of one incarnation.
#[derive(Default)]
pub(super) struct FetchDuties {
    was_fetching: bool,
    has_given_up: bool,
    transfer: Option<FollowedTransfer>,
}

fn request_of(turn: &DutyTurn<'_>) -> Option<(PeerSet, Fetch)> {
    turn.messages.sent.iter().find_map(|(to, message)| match message {
        Message::Fetch(fetch) => Some((*to, *fetch)),
        _ => None,
    })
}

/// The message that arrived, unless it is an offer to a new leader, which first tries to decide the slots itself.
fn heeded<'a>(turn: &'a DutyTurn<'_>) -> Option<(NodeId, &'a Message)> {
    let is_new_leader = turn.term().is_some_and(|term| turn.now < term.begun + turn.config.election_max);
    turn.received().filter(|(_, message)| !is_new_leader || !matches!(message, Message::Snapshot(_)))
}

fn is_useful(turn: &DutyTurn<'_>, name: SnapshotName) -> bool {
    if turn.has_state() { name.slot > turn.after.decided } else { name.slot >= turn.after.snapshot }
}

impl FetchDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (is_fetching, device) = (turn.replica.progress().is_fetching, turn.device);
        let was_fetching = std::mem::replace(&mut self.was_fetching, is_fetching);
        self.has_given_up |= turn.has_probe("transfer-given-up");
        if self.has_given_up || device.has_failed {
            let timeouts =
                self.transfer.take().filter(|_| self.has_given_up).map(|transfer| transfer.timeouts);
            require!(
                "I44",
                timeouts.is_none_or(|timeouts| timeouts > 2 * BROADCAST_AFTER),
                "a transfer is given up after a few timeouts"
            );
            return Ok(());
        }
        if let (Some((source, Message::Snapshot(offer))), false) = (heeded(turn), was_fetching) {
            let is_persisting = device.has(DeviceWork::Sync) || device.has(DeviceWork::Checkpoint);

            let is_excused = is_persisting || turn.has_probe("peer-snapshot-too-large");
            require!(
                "I44",
                is_fetching == is_useful(turn, offer.name) || is_excused,
                "an offer has to start a transfer exactly if it is useful"
            );
            self.transfer = request_of(turn)
                .filter(|_| offer.name.bytes <= UNTHROTTLED)
                .map(|(_, fetch)| FollowedTransfer::new(turn, source, fetch));
        }
        let Some(mut transfer) = self.transfer.take() else { return Ok(()) };
        if !is_useful(turn, transfer.name) {
            require!(
                "I43",
                !is_fetching || device.has(DeviceWork::Piece) && !device.begun.contains(&DeviceWork::Piece),
                "a snapshot is fetched although its slots were learned"
            );
            return Ok(());
        }
        if let Some((from, Message::Snapshot(offer))) = heeded(turn)
            && offer.name != transfer.name
            && is_useful(turn, offer.name)
            && !device.has(DeviceWork::Piece)
        {
            let is_replaced = from == transfer.source || transfer.timeouts >= BROADCAST_AFTER;
            let starts = request_of(turn).is_some_and(|(_, fetch)| fetch.name == offer.name);
            let is_held_up = device.has(DeviceWork::Checkpoint) || !is_fetching;
            require!(
                "I44",
                !is_replaced || starts || is_held_up,
                "a transfer stays with a source that cannot serve it"
            );
            if is_replaced
                || offer.name.slot > transfer.name.slot
                    && transfer.begun + GRACE <= turn.now
                    && (starts || is_held_up)
            {
                return Ok(());
            }
        }
        if is_fetching {
            transfer.judge(turn)?;
            self.transfer = Some(transfer).filter(|transfer| transfer.arrived < transfer.name.bytes);
        }
        Ok(())
    }
}

impl FollowedTransfer {
    fn new(turn: &DutyTurn<'_>, source: NodeId, fetch: Fetch) -> Self {
        let (Fetch { name, offset, .. }, now) = (fetch, turn.now);
        let window = FIRST_WINDOW.min(turn.config.piece_bytes.into());
        FollowedTransfer {
            name,
            source,
            begun: now,
            arrived: offset,
            early: BTreeMap::new(),
            requested: offset,
            window,
            responded: now,
            gap: Duration::ZERO,
            active: now,
            timeouts: 0,
        }
    }

    fn deadline(&self, turn: &DutyTurn<'_>) -> Instant {
        self.active + turn.config.retransmit.max(self.gap.times(4)).times(1 << self.timeouts.min(4))
    }

    fn ask_again(&mut self) {
        (self.requested, self.window) = (self.arrived, LEAST_WINDOW.max(self.window / 2));
    }

    fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        match heeded(turn) {
            Some((from, Message::Piece(piece))) if piece.name == self.name => {
                self.on_piece(turn.now, from, piece)
            }
            Some((from, Message::Snapshot(offer))) if offer.name == self.name && self.timeouts > 0 => {
                self.source = from;
                self.ask_again();
            }
            _ if turn.is_timer(Timer::Snapshot) && self.deadline(turn) <= turn.now => {
                (self.timeouts, self.active) = (self.timeouts + 1, turn.now);
                self.ask_again();
                let asked = if self.timeouts >= BROADCAST_AFTER { turn.peers() } else { PeerSet::EMPTY };
                require!(
                    "I44",
                    turn.receivers(kind::CATCH_UP) == asked,
                    "after {} timeouts, {asked:?} have to be asked for a snapshot",
                    self.timeouts
                );
            }
            _ => {}
        }
        if let Some((to, fetch)) = request_of(turn) {
            self.on_request(turn.now, to, fetch)?;
        }
        for piece in turn.device.written.iter().filter(|record| {
            record.kind == RecordKind::Piece as u8 && record.flags & LAST == 0 && record.number == 1
        }) {
            require!(
                "I43",
                piece.length == turn.config.piece_bytes + HEADER as u32,
                "a piece is written before it is full"
            );
        }
        if self.arrived < self.name.bytes {
            require!(
                "I44",
                self.requested > self.arrived,
                "the bytes from {} on are not requested",
                self.arrived
            );
            require!(
                "I44",
                turn.timers
                    .is_due_by(Timer::Snapshot, self.deadline(turn).max(turn.now + Duration::from_millis(1))),
                "lost bytes would not be requested again in time"
            );
        }
        Ok(())
    }

    fn on_piece(&mut self, now: Instant, from: NodeId, piece: &SnapshotPiece) {
        let before = self.arrived;
        if piece.offset >= before {
            self.early.insert(piece.offset, piece.offset + piece.bytes.len() as u64);
        }
        while let Some(range) = self.early.first_entry().filter(|range| *range.key() <= self.arrived) {
            self.arrived = self.arrived.max(range.remove());
        }
        if self.timeouts > 0 {
            self.source = from;
        }
        (self.requested, self.window) =
            (self.requested.max(self.arrived), self.window + self.arrived - before);
        self.gap = now.since(self.responded).max(self.gap.over(2)).min(LONGEST_GAP);
        (self.responded, self.active, self.timeouts) = (now, now, 0);
    }

    fn on_request(&mut self, now: Instant, to: PeerSet, fetch: Fetch) -> Verdict {
        require!(
            "I44",
            (to, fetch.name) == (PeerSet::one(self.source), self.name),
            "a transfer leaves {}, which serves it",
            self.source
        );
        require!(
            "I43",
            fetch.offset == self.requested,
            "bytes are requested from {} on instead of {}",
            fetch.offset,
            self.requested
        );
        let is_bounded = fetch.until <= self.arrived + self.window || self.early.contains_key(&fetch.until);
        require!("I43", is_bounded, "more than {} bytes are requested ahead", self.window);
        if self.timeouts == 0 {
            self.active = now;
        }
        self.requested = fetch.until;
        Ok(())
    }
}

//! Sending this replica's snapshot to peers.
//!
//! A peer requests each range of bytes that it needs. This replica therefore keeps no record of what a peer has
//! received, and a transfer can change to another replica at any time.

use super::{Snapshots, StoredSnapshot};
use crate::buffer::Buffer;
use crate::id::{NodeId, PeerSet};
use crate::journal::NotNow;
use crate::paxos::Slot;
use crate::paxos::protocol::Paxos;
use crate::paxos::turn::StorageTurn;
use crate::paxos::wire::{CatchUp, Fetch, Message, PIECE_OVERHEAD, SnapshotOffer, SnapshotPiece};
use crate::requires;
use crate::time::{Duration, Instant, Now};
use alloc::collections::VecDeque;
use core::ops::Range;

/// How long a snapshot is kept for a peer after the last request or piece, in multiples of the retransmission interval.
const KEPT: u64 = 8;
/// How long a snapshot that a peer is fetching is kept although a new one is [urgent](Snapshots::is_urgent).
/// Clients may be refused meanwhile. The time in which the new snapshot is written is a part of it.
const WAIT: Duration = Duration::from_secs(2);
/// After a transfer that exceeded [`WAIT`], an urgent snapshot does not wait for any transfer for this time.
const NO_WAIT_PERIOD: Duration = Duration::from_secs(60);

/// The range of the snapshot that a peer requested.
struct RequestedRange {
    peer: NodeId,
    range: Range<u64>,
}

/// Transfers of this replica's snapshot to its peers.
#[derive(Default)]
pub(super) struct Serving {
    /// One range for each peer, served round-robin by pieces.
    asked: VecDeque<RequestedRange>,
    /// The piece that is being read for the first of them.
    reading: Option<u32>,
    /// The peers that fetch the snapshot, or install it.
    fetching: PeerSet,
    /// Those of them that still need something: the reply to their last request did not reach the end of the log.
    behind: PeerSet,
    /// When one of them last sent a request or was sent a piece.
    last: Option<Instant>,
    /// Since when an urgent snapshot has been waiting for a transfer to complete.
    waits: Option<Instant>,
    /// It does not wait for transfers before this time.
    no_wait_until: Option<Instant>,
    /// How long it took to write this replica's last snapshot.
    pub(super) write_time: Duration,
}

impl Serving {
    /// Whether a peer is fetching the snapshot. While this holds, a new snapshot replaces it only if that is urgent
    /// ([`Snapshots::is_due`]).
    pub(super) fn is_busy(&self, now: Now, retransmit: Duration) -> bool {
        self.last.is_some_and(|last| now.monotonic < last + retransmit.times(KEPT))
    }

    /// Records whether a new snapshot is urgent. The wait for a transfer is limited, or a replica that fetches too
    /// slowly would block all writes. There is a wait at all because otherwise a replica that is slightly too slow would
    /// start over with each new snapshot and never complete.
    fn note_urgency(&mut self, is_urgent: bool, now: Now, retransmit: Duration) {
        if !is_urgent || !self.may_wait(now) || !self.is_busy(now, retransmit) {
            self.waits = None;
        } else if *self.waits.get_or_insert(now.monotonic) + WAIT <= now.monotonic {
            (self.waits, self.no_wait_until) = (None, Some(now.monotonic + NO_WAIT_PERIOD));
        }
    }

    fn may_wait(&self, now: Now) -> bool {
        !self.behind.is_empty() && self.no_wait_until.is_none_or(|until| until <= now.monotonic)
    }

    /// Whether an urgent snapshot is put off for a transfer. The current snapshot is served until the
    /// next one is written, so writing starts early enough to end with the wait. Clients would otherwise be refused
    /// for the sum of both times.
    pub(super) fn defers_snapshot(&self, now: Now) -> bool {
        self.may_wait(now) && self.waits.is_none_or(|since| now.monotonic + self.write_time < since + WAIT)
    }

    /// Whether no peer waits for a piece, and no snapshot waits for a peer.
    pub(super) fn is_idle(&self) -> bool {
        self.asked.is_empty() && self.waits.is_none()
    }

    /// Whether a piece is being read for a peer.
    pub(super) fn is_reading(&self) -> bool {
        self.reading.is_some()
    }

    /// Cancels all transfers, because the snapshot cannot be read any more.
    pub(super) fn stop(&mut self) {
        self.asked.clear();
        self.reading = None;
    }
}

impl Snapshots {
    /// Offers `to` the snapshot that replaces the slots it requested, which must cover the slots below `least`. If
    /// there is none yet, one will be taken. The peer repeats its request until then, so it is not recorded here.
    pub(crate) fn offer(
        &mut self,
        paxos: &Paxos,
        turn: &mut StorageTurn<'_>,
        to: NodeId,
        least: Slot,
        applied: Slot,
    ) {
        match &self.held {
            _ if !paxos.digests.standing.supplies(to, &paxos.acceptor) => {}
            Some(held) if held.name.slot >= least => {
                send_offer(held, paxos, turn, to);
            }
            // A snapshot can only cover slots that this replica has applied, and a lower one would not help the peer.
            _ if least <= applied => self.want(least),
            _ => {}
        }
    }

    /// Records that `peer` requests the values from `from` on. If it has fetched the snapshot, it may be installing it,
    /// which takes a while without any request for pieces, and then needs the log after it. Once it has reached the end
    /// of the log, the next snapshot need not wait for it any more.
    pub(crate) fn note_catch_up(&mut self, paxos: &Paxos, now: Now, peer: NodeId, request: CatchUp) {
        let CatchUp { from, stateless, .. } = request;
        let (log, config, serving) = (&paxos.acceptor.log, &paxos.acceptor.config, &mut self.serving);
        if !serving.is_busy(now, config.retransmit) {
            (serving.fetching, serving.behind) = (PeerSet::EMPTY, PeerSet::EMPTY);
        }
        if !serving.fetching.contains(peer) {
            return;
        }
        let lacks_snapshot = stateless || self.held.as_ref().is_some_and(|held| from < held.name.slot);
        let is_close = from.0 + config.tail_slots.max(config.window.into()) >= log.decided().0;
        if lacks_snapshot || !is_close {
            (serving.last, serving.behind) = (Some(now.monotonic), serving.behind.with(peer));
        } else {
            (serving.fetching, serving.behind) =
                (serving.fetching.without(peer), serving.behind.without(peer));
            serving.last = serving.last.filter(|_| !serving.fetching.is_empty());
        }
    }

    /// Records that `peer` was sent the log up to its end. It sends no further request unless that is lost, so a full
    /// log that waited for one would refuse clients in vain (I31). While there is room, the log is still kept for it.
    pub(crate) fn note_supplied(&mut self, peer: NodeId) {
        self.serving.behind = self.serving.behind.without(peer);
    }

    /// Processes a peer's request for a range of a snapshot.
    pub(crate) fn on_fetch(&mut self, paxos: &Paxos, turn: &mut StorageTurn<'_>, from: NodeId, fetch: Fetch) {
        let (name, range) = (fetch.name, fetch.offset..fetch.until);
        if !paxos.digests.standing.supplies(from, &paxos.acceptor) {
            return;
        }
        // After a few requests without a response, the peer requests a snapshot from all replicas.
        let Some(held) = &self.held else { return };
        // The snapshot that the peer is fetching was replaced here. It can continue with the new one.
        if held.name != name {
            return send_offer(held, paxos, turn, from);
        }
        let serving = &mut self.serving;
        // From now on, this snapshot is kept for a while although a new one may be due.
        serving.last = Some(turn.now.monotonic);
        (serving.fetching, serving.behind) = (serving.fetching.with(from), serving.behind.with(from));
        match serving.asked.iter_mut().find(|asked| asked.peer == from) {
            // The new range continues the one that is being served.
            Some(asked) if asked.range.end == range.start => asked.range.end = range.end,
            // The peer requests lost bytes again, or it has begun to fetch another snapshot.
            Some(asked) => asked.range = range,
            None => serving.asked.push_back(RequestedRange { peer: from, range }),
        }
    }

    /// Starts to read the next piece that a peer requested.
    pub(super) fn serve(&mut self, paxos: &Paxos, turn: &mut StorageTurn<'_>) {
        let is_urgent = self.is_urgent(paxos, turn.storage);
        self.serving.note_urgency(is_urgent, turn.now, paxos.acceptor.config.retransmit);
        // One piece is read at a time, so that the memory for transfers does not grow with the number of peers (I18).
        let (Some(held), None) = (&self.held, self.serving.reading) else { return };
        // The metadata may refer to a newer snapshot by now, or the snapshot may be read back at the moment.
        let counts =
            turn.storage.journal.snapshot().is_some_and(|snapshot| snapshot.slot == held.name.slot.0);
        if !counts || self.is_reading_back() {
            return;
        }
        let Some(asked) = self.serving.asked.front() else { return };
        // A request that begins where a piece ends needs the next piece.
        let number = held.ends.partition_point(|end| *end <= asked.range.start) as u32 + 1;
        match turn.storage.journal.read_piece(number, turn.out) {
            Ok(()) => {
                self.serving.reading = Some(number);
                self.serving.last = Some(turn.now.monotonic);
            }
            Err(NotNow::Busy) => {}
            // The range belongs to an earlier, longer snapshot. Peers that still need something repeat their requests.
            Err(_) => self.serving.stop(),
        }
    }

    /// Sends the piece that was read, from the requested offset on.
    pub(super) fn serve_piece(
        &mut self,
        paxos: &Paxos,
        turn: &mut StorageTurn<'_>,
        number: u32,
        slot: Slot,
        payload: &Buffer,
    ) {
        let serving = &mut self.serving;
        if serving.reading != Some(number) {
            return;
        }
        serving.reading = None;
        let Some(mut asked) = serving.asked.pop_front() else { return };
        if !paxos.digests.standing.supplies(asked.peer, &paxos.acceptor) {
            return;
        }
        // If the snapshot was replaced while the piece was read, the request is dropped. The peer repeats it and is
        // then offered the new snapshot.
        let Some(held) = self.held.as_ref().filter(|held| held.name.slot == slot) else { return };
        let (start, name) =
            ((number as usize).checked_sub(2).map_or(0, |before| held.ends[before]), held.name);
        let end = asked.range.end.min(start + payload.len() as u64);
        // The peer may have requested another range while this piece was read.
        if (start..end).contains(&asked.range.start) {
            turn.out.sometimes(true, "snapshot-served");
            // A piece on the device may be longer than a frame.
            let most = u64::from(paxos.acceptor.frame_limit) - PIECE_OVERHEAD as u64;
            while asked.range.start < end {
                let (offset, next) = (asked.range.start, end.min(asked.range.start + most));
                let bytes = payload.slice((offset - start) as usize, (next - start) as usize);
                let piece = Message::Piece(SnapshotPiece { name, offset, bytes });
                paxos.acceptor.send(PeerSet::one(asked.peer), &piece, turn.out);
                asked.range.start = next;
            }
        }
        if !asked.range.is_empty() {
            // Other peers have their turn before the rest of this range.
            self.serving.asked.push_back(asked);
        }
    }
}

/// Offers a snapshot to a peer. This replica must be able to read it: while the peer waits for the bytes in vain, it
/// takes no snapshot of its own and fetches no other one for a while.
fn send_offer(held: &StoredSnapshot, paxos: &Paxos, turn: &mut StorageTurn<'_>, to: NodeId) {
    requires!(
        "I19",
        turn.storage.journal.is_readable(),
        "a peer is offered the snapshot at slot {}, which this replica cannot read",
        held.name.slot
    );
    let (name, digest, decided) = (held.name, held.digest, paxos.acceptor.log.decided());
    paxos.acceptor.send(
        PeerSet::one(to),
        &Message::Snapshot(SnapshotOffer { name, digest, decided }),
        turn.out,
    );
}

//! Fetching a snapshot from a peer.
//!
//! **Pull.** A replica that requests decided values which a peer has discarded receives the name of the snapshot that
//! covers them, and fetches the snapshot range by range. Replicas that took a snapshot at the same slot have the same
//! bytes, so the transfer can continue from any peer that responds. It also continues after lost messages and after a
//! restart, because the received pieces are stored in the inactive area of the device.

use super::install::ReadingBack;
use super::{SnapshotTask, Snapshots};
use crate::buffer::Buffer;
use crate::id::{NodeId, PeerSet};
use crate::journal::NotNow;
use crate::machine::ChunkedMachine;
use crate::paxos::Slot;
use crate::paxos::protocol::{Paxos, Role};
use crate::paxos::service::Service;
use crate::paxos::turn::StorageTurn;
use crate::paxos::wire::{Fetch, Message, SnapshotName, SnapshotOffer, SnapshotPiece};
use crate::requires;
use crate::time::{Duration, Instant, Now};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

/// Number of requests without a response after which all peers are asked.
const BROADCAST_AFTER: u32 = 3;
/// Number of requests without a response after which the transfer is given up, about a minute. Until then this replica
/// takes no snapshot of its own, so an offer of a faulty peer must not keep it from doing so for good.
const ABORT_AFTER: u32 = 64;
/// How long offers of a peer are ignored after a transfer from it was given up. This replica can take a snapshot of its
/// own in that time, even if a faulty peer repeats an offer for ever.
pub(super) const IGNORE_PERIOD: Duration = Duration::from_secs(10);
/// Maximum number of bytes that are in flight to this replica or wait for its device: 50 MB/s over a link with a
/// round-trip time of 20 ms. A transfer has to be faster than the log fills, or it starts over with each new snapshot
/// and never ends. A transfer begins with less, because a slow link would take seconds for this much, and requests for
/// bytes that are only late would send all of it again.
const WINDOW: u64 = 1 << 20;
/// How long a transfer has at first to show that its source is not slow. After that, another peer's snapshot is
/// fetched instead.
const SLOW: Duration = Duration::from_secs(2);
/// A source that sends at least this many bytes per second is never slow, however long its snapshot takes.
const SLOW_RATE: u64 = 1 << 20;
/// The longest time between responses that postpones the deadline of the next ones. A longer one means that the peer
/// was unreachable, and not that its link is slow: after two seconds of isolation, a lost request would otherwise be
/// repeated only after eight.
const MAX_GAP: Duration = Duration::from_millis(500);
/// Maximum number of bytes that the first request of a transfer asks for.
const FIRST_WINDOW: u64 = 64 << 10;
/// Minimum number of bytes that are requested ahead.
const MIN_WINDOW: u64 = 4 << 10;

/// A snapshot that a peer holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Offer {
    pub(super) from: NodeId,
    pub(super) name: SnapshotName,
    pub(super) digest: u64,
}

/// A snapshot that this replica is fetching.
pub(super) struct Fetching {
    name: SnapshotName,
    digest: u64,
    source: NodeId,
    /// Number of bytes that are written or being written.
    received: u64,
    /// Contiguous bytes received after those, not written yet.
    staged: Vec<u8>,
    /// Bytes received out of order, by their offset; at most [`WINDOW`] of them.
    early: BTreeMap<u64, Buffer>,
    /// Whether the inactive area was reserved for this transfer. Only then is it known how many bytes an earlier run
    /// has received.
    begun: bool,
    /// Whether a piece is being written to the device.
    writing: bool,
    /// All bytes below this offset were requested.
    requested: u64,
    /// Number of bytes that are requested ahead, up to [`WINDOW`]. It doubles with each response in time and halves
    /// with each late one.
    window: u64,
    /// The longest time between two of the last responses. It includes times after which bytes counted as overdue, or
    /// every response over a long link would be overdue again.
    gap: Duration,
    /// When bytes last arrived, or when they were requested if none were outstanding.
    responded: Instant,
    /// When bytes were last received, requested after a success, or found overdue. Requests to a silent peer do not
    /// count: each of its offers causes one, and would postpone the deadline for ever.
    active: Instant,
    /// Number of requests since then that got no response.
    silent: u32,
    /// When the transfer began.
    since: Instant,
    /// When its current half is late.
    due: Instant,
    /// How long each half has to show that its source is not slow.
    timeout: Duration,
}

impl Fetching {
    /// Creates a transfer that first requests one piece of `piece` bytes.
    fn new(now: Now, offer: Offer, timeout: Duration, piece: u32) -> Self {
        let Offer { from, name, digest } = offer;
        Fetching {
            name,
            digest,
            source: from,
            received: 0,
            staged: Vec::new(),
            early: BTreeMap::new(),
            begun: false,
            writing: false,
            requested: 0,
            window: u64::from(piece).min(FIRST_WINDOW),
            gap: Duration::ZERO,
            responded: now.monotonic,
            active: Instant::ZERO,
            silent: 0,
            since: now.monotonic,
            due: now.monotonic + timeout,
            timeout,
        }
    }

    /// Creates a transfer that takes the place of this one. It continues with what is known about the link: under load
    /// the snapshots of peers may change so often that a transfer which begins slowly would never end.
    fn replaced(&self, now: Now, offer: Offer, timeout: Duration) -> Self {
        Fetching { window: self.window, gap: self.gap, ..Fetching::new(now, offer, timeout, 0) }
    }

    /// Whether the source is so slow that the snapshot of another peer is likely to arrive earlier.
    fn is_slow(&self, now: Now) -> bool {
        let expected = SLOW_RATE * (now.monotonic.since(self.since).as_nanos() / 1_000_000_000);
        // After one long gap between responses, several requests would take many seconds to become overdue.
        let has_stopped = self.silent > 0 && self.responded + self.timeout.over(2) <= now.monotonic;
        has_stopped || (self.due <= now.monotonic && self.arrived() < expected.min(self.name.bytes))
    }

    /// Whether the snapshot `name` of another peer is worth starting again. At first an older one will do: it gives this
    /// replica room to vote, for which a quorum without the slow source may be waiting (I27). After two changes, the
    /// cause is more likely this replica's own link.
    fn gives_way_to(&self, now: Now, name: SnapshotName) -> bool {
        !self.writing && self.is_slow(now) && (name.slot > self.name.slot || self.timeout <= SLOW.times(2))
    }

    /// Records that the piece was written.
    pub(super) fn written(&mut self) {
        self.writing = false;
    }

    /// Number of contiguous bytes received.
    fn arrived(&self) -> u64 {
        self.received + self.staged.len() as u64
    }

    /// The time at which requested bytes are overdue, if any are outstanding. The timeout depends on the time between
    /// earlier responses and doubles each time, because the link may be slow.
    fn deadline(&self, retransmit: Duration) -> Option<Instant> {
        let timeout = retransmit.max(self.gap.times(4)).times(1 << self.silent.min(4));
        (self.begun && self.requested > self.arrived()).then_some(self.active + timeout)
    }

    /// Requests the outstanding bytes again, from the current source. Fewer are requested at once, because they may
    /// only be late, and copies would make a slow link slower.
    fn request_again(&mut self) {
        self.requested = self.arrived();
        self.window = (self.window / 2).max(MIN_WINDOW);
    }

    /// Records that requested bytes arrived.
    fn note_response(&mut self, now: Instant) {
        self.gap = now.since(self.responded).max(self.gap.over(2)).min(MAX_GAP);
        (self.active, self.responded, self.silent) = (now, now, 0);
    }

    /// Accepts requested bytes, which may arrive out of order.
    fn take(&mut self, offset: u64, bytes: &Buffer) {
        let early: usize = self.early.values().map(|bytes| bytes.len()).sum();
        // Bytes for which there is no room are dropped. Like lost ones, they are requested again when they are overdue.
        if offset > self.arrived() && (early + bytes.len()) as u64 <= WINDOW {
            self.early.insert(offset, bytes.clone());
        } else if offset == self.arrived() {
            self.staged.extend_from_slice(bytes);
        }
        while let Some(entry) = self.early.first_entry()
            && *entry.key() <= self.received + self.staged.len() as u64
        {
            let (offset, bytes) = entry.remove_entry();
            let known = (self.received + self.staged.len() as u64 - offset) as usize;
            self.staged.extend_from_slice(bytes.get(known..).unwrap_or_default());
        }
        self.requested = self.requested.max(self.arrived());
    }

    /// The next range to request, if it is time for a request. It is either a large step, so that not every piece
    /// triggers a request, or the gap in front of bytes received out of order.
    fn next_range(&self) -> Option<Range<u64>> {
        // `received` counts only bytes that were passed to the device, so a slow device limits the requests too.
        let most = self.name.bytes.min(self.arrived() + self.window).min(self.received + WINDOW);
        // The bytes after a gap have arrived already, so only the gap is requested.
        let gap = self.early.keys().next().copied().filter(|early| self.requested < *early);
        let until = gap.unwrap_or(most);
        let is_worth_it =
            gap.is_some() || until == self.name.bytes || until >= self.requested + self.window / 4;
        (until > self.requested && is_worth_it).then_some(self.requested..until)
    }
}

/// Offers.
impl Snapshots {
    /// Processes a peer's offer of a snapshot that covers the slots this replica requested.
    pub(crate) fn on_offer(
        &mut self,
        paxos: &mut Paxos,
        turn: &mut StorageTurn<'_>,
        from: NodeId,
        offer: SnapshotOffer,
    ) {
        let SnapshotOffer { name, digest, decided } = offer;
        // Even if the snapshot is of no use, this replica learns how far the log is decided.
        turn.step(|turn| paxos.note_commit(turn, from, decided));
        paxos.repair.offered(turn.now, from, &paxos.acceptor.config);
        let is_wanted = self.is_useful(paxos, name) && !paxos.digests.standing.is_held;
        if is_wanted && paxos.digests.check_source(&paxos.acceptor, from, name.slot, turn.out) {
            if let Role::Leader(leader) = &paxos.role {
                // Promises reported the votes in these slots, so that a quorum can decide them without the peer that
                // trimmed them, whose snapshot may never arrive.
                if turn.now.monotonic < leader.begun + paxos.acceptor.config.election_max {
                    return;
                }
                // If it cannot, this leader decides nothing without the snapshot.
                turn.step(|turn| paxos.step_down(turn));
            }
            // The offer is considered in `step`, which can also cancel the current task.
            self.offer = Some(Offer { from, name, digest });
        }
    }

    /// Whether the snapshot would advance this replica: beyond its decided prefix, or to a state if it has none.
    fn is_useful(&self, paxos: &Paxos, name: SnapshotName) -> bool {
        if paxos.acceptor.has_state {
            name.slot > paxos.acceptor.log.decided()
        } else {
            // One at the slot of the damaged snapshot helps as well. An older one would move the durable snapshot back
            // (I22).
            name.slot >= self.durable
                && name.slot > Slot(0)
                && name.slot >= paxos.digests.standing.repair_from
        }
    }

    /// Starts to fetch the snapshot that a peer offered, unless the current task takes precedence.
    pub(super) fn take_offer<M: ChunkedMachine>(
        &mut self,
        paxos: &Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
        work: SnapshotTask,
    ) -> SnapshotTask {
        let now = turn.now;
        let ignored_peer = |offer: &Offer| match self.ignored_peer {
            Some((peer, until)) => peer == offer.from && now.monotonic < until,
            None => false,
        };
        let Some(offer) = self.offer.take().filter(|offer| !ignored_peer(offer)) else { return work };
        let piece = paxos.acceptor.config.piece_bytes;
        match work {
            SnapshotTask::Idle => SnapshotTask::Fetching(Fetching::new(now, offer, SLOW, piece)),
            // The snapshot that is being written would be older than the offered one.
            SnapshotTask::Taking(taking) => {
                turn.storage.journal.abandon_snapshot();
                taking.abandon(service);
                SnapshotTask::Fetching(Fetching::new(now, offer, SLOW, piece))
            }
            SnapshotTask::Fetching(mut fetching) if fetching.name == offer.name => {
                // A peer repeats its offer for each request for values. That is no reason to request bytes again that
                // are in flight.
                if fetching.silent > 0 {
                    fetching.source = offer.from;
                    fetching.request_again();
                } else if fetching.source != offer.from && fetching.is_slow(now) {
                    // As below, but the bytes that have arrived are kept.
                    fetching.timeout = fetching.timeout.times(2);
                    (fetching.source, fetching.due) = (offer.from, now.monotonic + fetching.timeout);
                    fetching.request_again();
                }
                SnapshotTask::Fetching(fetching)
            }
            // The source has replaced its snapshot with a newer one, or does not respond.
            SnapshotTask::Fetching(fetching)
                if !fetching.writing
                    && (fetching.source == offer.from || fetching.silent >= BROADCAST_AFTER) =>
            {
                turn.storage.journal.abandon_snapshot();
                // If the last offer brought no bytes, its failed requests still count. Otherwise a faulty peer could
                // make this transfer go on for ever with new offers.
                let silent = if fetching.arrived() == 0 { fetching.silent } else { 0 };
                SnapshotTask::Fetching(Fetching { silent, ..fetching.replaced(now, offer, fetching.timeout) })
            }
            // Another peer may have a faster device or link. Each time the new transfer gets twice as long, so that one
            // of them completes even if all peers are slow.
            SnapshotTask::Fetching(fetching)
                if fetching.gives_way_to(now, offer.name)
                    && turn.storage.journal.has_area_for(offer.name.bytes, piece.into()) =>
            {
                turn.storage.journal.abandon_snapshot();
                SnapshotTask::Fetching(fetching.replaced(now, offer, fetching.timeout.times(2)))
            }
            // A transfer that makes progress, and a snapshot that is complete and about to be used, take precedence.
            // The peer repeats its offer if it is still needed.
            work => work,
        }
    }
}

/// The transfer.
impl Snapshots {
    /// Processes received bytes of a snapshot.
    pub(crate) fn on_piece(&mut self, now: Now, from: NodeId, piece: SnapshotPiece) {
        let SnapshotPiece { name, offset, ref bytes } = piece;
        let SnapshotTask::Fetching(fetching) = &mut self.work else { return };
        // A correct peer sends nothing beyond what was requested, and that is bounded by the memory for it (I18).
        let (before, end) = (fetching.arrived(), offset + bytes.len() as u64);
        let within = end <= name.bytes.min(fetching.received + WINDOW);
        if fetching.name == name && fetching.begun && within {
            // Each peer with an offer was asked since the silence began, and the last one's device may hang (I30).
            if fetching.silent > 0 && offset >= before {
                fetching.source = from;
            }
            fetching.take(offset, bytes);
            // What an earlier source still sends over a slow link must not hide that a request to this one was lost.
            if from == fetching.source {
                fetching.note_response(now.monotonic);
            }
            // The second half has its own deadline, because a source can become slow at any time.
            if before < name.bytes / 2 && name.bytes / 2 <= fetching.arrived() {
                fetching.due = now.monotonic + fetching.timeout;
            }
            let arrived = fetching.arrived() - before;
            fetching.window = (fetching.window + arrived).min(WINDOW);
        }
    }

    /// Requests the next bytes, or reads the snapshot back once all of it was received.
    pub(super) fn continue_fetching<M: ChunkedMachine>(
        &mut self,
        paxos: &Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
        mut fetching: Fetching,
    ) -> SnapshotTask {
        let name = fetching.name;
        if !fetching.writing && !self.is_useful(paxos, name) {
            // This replica has learned the slots that the snapshot covers from the log of a peer.
            turn.storage.journal.abandon_snapshot();
            return SnapshotTask::Idle;
        }
        if !fetching.begun {
            match begin_fetching(paxos, turn, name) {
                Ok(received) => {
                    (fetching.received, fetching.requested, fetching.begun) = (received, received, true);
                }
                // The completion of the operation that is in flight causes the next turn.
                Err(NotNow::Busy) => return SnapshotTask::Fetching(fetching),
                Err(_) => return self.decline_transfer(&service.sessions),
            }
        }
        if !write_fetched(paxos, turn, &mut fetching) {
            turn.storage.journal.abandon_snapshot();
            return SnapshotTask::Idle;
        }
        if fetching.received == name.bytes && !fetching.writing {
            // The bytes were not compared with the snapshot's name so far. That is done with what the device returns,
            // which also detects its own errors.
            let pieces = turn.storage.journal.draft().map_or(0, |draft| draft.pieces);
            let fetched = Offer { from: fetching.source, name, digest: fetching.digest };
            return SnapshotTask::ReadingBack(ReadingBack::fetched(fetched, pieces, paxos, service));
        }
        if let Some(Range { start: offset, end: until }) = fetching.next_range() {
            // Nothing was outstanding, so the time since the last response does not show how slow the link is.
            if fetching.requested == fetching.arrived() && fetching.silent == 0 {
                fetching.responded = turn.now.monotonic;
            }
            fetching.requested = until;
            if fetching.silent == 0 {
                fetching.active = turn.now.monotonic;
            }
            let request = Message::Fetch(Fetch { name, offset, until });
            paxos.acceptor.send(PeerSet::one(fetching.source), &request, turn.out);
        }
        SnapshotTask::Fetching(fetching)
    }

    /// Returns when the transfer needs a turn even if no message or completion arrives. `set` is the time returned
    /// before, until its timer has fired. It stays even if it has passed, or other inputs could postpone it for ever.
    pub(super) fn fetch_deadline(&self, paxos: &Paxos, now: Now, set: Option<Instant>) -> Option<Instant> {
        let retransmit = paxos.acceptor.config.retransmit;
        let soon = || set.unwrap_or(now.monotonic + retransmit);
        match &self.work {
            SnapshotTask::Fetching(fetching) => match fetching.deadline(retransmit) {
                // The completion of the write causes the next turn.
                None if fetching.writing => None,
                deadline => Some(deadline.unwrap_or_else(soon)),
            },
            // Without a state, this replica repeats its request for a snapshot until a peer offers one.
            SnapshotTask::Idle if !paxos.acceptor.has_state => Some(soon()),
            _ => None,
        }
    }

    /// Handles a transfer whose deadline has passed. Overdue bytes are requested again. If the source does not respond,
    /// or this replica has no state and fetches none yet, all peers are asked for a snapshot.
    pub(super) fn fetch_is_late(&mut self, paxos: &Paxos, turn: &mut StorageTurn<'_>) {
        let (now, retransmit) = (turn.now.monotonic, paxos.acceptor.config.retransmit);
        if let SnapshotTask::Fetching(fetching) = &self.work
            && fetching.silent >= ABORT_AFTER
            && !fetching.writing
        {
            turn.out.sometimes(true, "transfer-given-up");
            self.ignored_peer = Some((fetching.source, now + IGNORE_PERIOD));
            turn.storage.journal.abandon_snapshot();
            self.work = SnapshotTask::Idle;
        }
        let ask_all = match &mut self.work {
            SnapshotTask::Fetching(fetching) => {
                let late = fetching.deadline(retransmit).is_some_and(|deadline| deadline <= now);
                if late {
                    fetching.request_again();
                    fetching.silent += 1;
                    fetching.active = now;
                }
                late && fetching.silent >= BROADCAST_AFTER
            }
            SnapshotTask::Idle => !paxos.acceptor.has_state,
            _ => false,
        };
        // Any replica with the same snapshot can continue the transfer, and the others offer their own.
        if ask_all {
            let peers = paxos.acceptor.config.peers(paxos.acceptor.me);
            paxos.acceptor.send(peers, &paxos.catch_up(1), turn.out);
        }
    }
}

/// Reserves the inactive area for a transfer. Returns how many bytes of the snapshot an earlier run has received.
/// Whether they belong to the very same snapshot is checked when all of it is read back.
fn begin_fetching(paxos: &Paxos, turn: &mut StorageTurn<'_>, name: SnapshotName) -> Result<u64, NotNow> {
    let journal = &mut turn.storage.journal;
    // The journal accepts no piece after the one that is marked as the last. So either all bytes of this snapshot are
    // there, or the last piece is missing.
    let found = journal.partial().filter(|found| {
        let whole = found.bytes == name.bytes;
        found.slot == name.slot.0 && found.bytes <= name.bytes && found.complete == whole
    });
    if found.is_some()
        && let Some(found) = journal.resume_snapshot()
    {
        turn.out.sometimes(true, "transfer-resumed");
        return Ok(found.bytes);
    }
    // The devices of the group may be of different sizes. Without this check, the same transfer would begin again and
    // again, and fail each time when the area is full.
    if !journal.has_area_for(name.bytes, paxos.acceptor.config.piece_bytes.into()) {
        turn.out.sometimes(true, "peer-snapshot-too-large");
        return Err(NotNow::TooLarge);
    }
    journal.begin_snapshot(name.slot.0, paxos.acceptor.members.epoch)?;
    Ok(0)
}

/// Writes the next piece of the received bytes, if it is complete and the previous one is written. Returns `false` if
/// the snapshot does not fit this device.
///
/// Its pieces may be divided differently than those of the peer: a snapshot's name depends only on its bytes.
fn write_fetched(paxos: &Paxos, turn: &mut StorageTurn<'_>, fetching: &mut Fetching) -> bool {
    let journal = &mut turn.storage.journal;
    let room = journal.piece_room().min(paxos.acceptor.config.piece_bytes as usize);
    let complete = fetching.arrived() == fetching.name.bytes;
    if fetching.writing || fetching.staged.is_empty() || (fetching.staged.len() < room && !complete) {
        return true;
    }
    let length = fetching.staged.len().min(room);
    if length == 0 {
        turn.out.sometimes(true, "peer-snapshot-too-large");
        return false;
    }
    requires!(
        "I21",
        journal.draft().is_none_or(|draft| draft.slot == fetching.name.slot.0),
        "a piece of the snapshot at slot {} is added to those of another one",
        fetching.name.slot
    );
    let end = fetching.received + length as u64;
    let piece = &fetching.staged[..length];
    if journal.write_piece(&[piece], end == fetching.name.bytes, turn.out).is_ok() {
        fetching.staged.drain(..length);
        (fetching.received, fetching.writing) = (end, true);
    }
    true
}

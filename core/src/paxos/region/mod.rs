//! One-sided accepts at the follower (`docs/operating/rdma.md`, `dev/spec/OneSided.tla`). It grants a ring on its second device to
//! the leader, which writes accepts into it by RDMA. A write that is durable there is a vote, although the follower has
//! not seen it. The follower reads the ring later, and moves the votes into its journal.
//!
//! No code of the follower compares ballots when a write arrives. The grant takes the place of that check (I39):
//!
//! - The ring is granted only to the leader of the promised ballot, and only when that promise is durable.
//! - The promise rises only while the region is closed: revoked, read again, and with all its votes durable in the
//!   journal. Their place before the promise is not sufficient, because a checkpoint can make that durable first.
//! - Space is offered again only when the votes in it are durable in the journal.
//! - A restart revokes the grant, so the region is read first.
//!
//! `reading.rs` reads the ring, and `leader/remote.rs` is the other end.

mod reading;
pub(crate) mod record;

use super::acceptor::{Acceptor, Allowance};
use super::ended::HaltReason;
use super::log::Cell;
use super::observe::{Observation, VoteSeen, observe};
use super::protocol::{Paxos, Role};
use super::storage::AcceptorRecord;
use super::turn::Turn;
use super::wire::{Entry, Message, RegionBroken, RegionOffer};
use super::{Ballot, Config, Slot};
use crate::buffer::Buffer;
use crate::checksum::xxh3_64_with_seed;
use crate::id::{DeviceId, NodeId, OperationId, PeerSet};
use crate::journal::layout::GRAIN;
use crate::output::Output;
use crate::requires;
use crate::storage::{Completion, Durability, Geometry, Range};
use crate::time::{Duration, Instant};
use alloc::vec::Vec;
use reading::RingRead;

/// The device of the region.
const DEVICE: DeviceId = DeviceId(1);
/// Maximum size of the ring in bytes. Every change of the leader waits until all of it was read.
const MAX_RING_BYTES: u64 = 4 << 20;
/// Maximum time between two attempts to grant the region, in multiples of `election_max`.
const MAX_BACKOFF: u64 = 16;

/// An operation on this node's region, or on that of a peer.
pub(crate) enum RegionOperation {
    Grant { to: NodeId, region: u32, ring: u64 },
    Revoke { region: u32 },
    Read(Range),
    Write(RemoteAccept),
}

/// A record that the leader writes into the region of a peer.
pub(crate) struct RemoteAccept {
    pub(crate) to: NodeId,
    pub(crate) ballot: Ballot,
    /// The number of the grant.
    pub(crate) number: u64,
    pub(crate) region: u32,
    /// The offset in the ring.
    pub(crate) at: u64,
    pub(crate) record: Buffer,
    /// The slots of the proposals in it.
    pub(crate) slots: Vec<Slot>,
}

impl RegionOperation {
    /// Returns the output that starts this operation. It takes over the record of a write.
    pub(crate) fn start(&mut self, op: OperationId) -> Output {
        match *self {
            RegionOperation::Grant { to, region, ring } => {
                let range = Range { at: 0, length: ring };
                Output::Grant { op, to, region, device: DEVICE, range }
            }
            RegionOperation::Revoke { region } => Output::Revoke { op, region },
            RegionOperation::Read(range) => Output::Read { op, device: DEVICE, range },
            RegionOperation::Write(RemoteAccept { to, region, at, ref mut record, .. }) => {
                let buffer = core::mem::take(record);
                Output::RemoteWrite { op, to, region, at, buffer, durability: Durability::Durable }
            }
        }
    }
}

/// What would raise the promise, and waits until the region is closed.
pub(crate) enum Deferred {
    Message(NodeId, Message),
    Campaign(Ballot),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RegionPhase {
    /// No peer can write, and every vote of the region is durable in the journal.
    Closed,
    /// The record of the next grant is not durable yet.
    Recording,
    /// The runtime has yet to complete the grant.
    Granting,
    Open,
    /// The leader has given up the grant, or this node its leader.
    Ending,
    /// Writes may land until the runtime has completed the revocation.
    Revoking,
    /// No write can land any more, and the region has to be read.
    Revoked,
    /// The region was read, and some of its votes may still wait for room in the journal.
    Draining,
    /// Its votes are in the journal, up to the record with this number.
    Syncing(u64),
}

/// The progress of one grant. Positions count bytes from the beginning of the grant, and never wrap.
#[derive(Default)]
struct RingProgress {
    /// The number of a journal record that was written for the grant. It therefore rises across restarts too.
    number: u64,
    /// The position of the next record to read.
    head: u64,
    /// A position below which all votes are in the journal, and the number of the last of their records.
    journaled: Option<(u64, u64)>,
    /// The position below which all votes are durable in the journal.
    released: u64,
    /// The limits that the leader was given.
    until: u64,
    below: Slot,
    offered_at: Instant,
    /// Whether an accept came as a message since then, so that the last offer may have been lost.
    is_bypassed: bool,
    /// The highest commit index of the leader.
    commit: Slot,
    /// How many bytes to read next, if there may be new records.
    wanted: Option<u64>,
}

/// The second device of a replica, as a ring for the accepts of its leader.
pub(crate) struct Region {
    /// The size of the ring in bytes.
    ring: u64,
    /// The serial of the journal.
    serial: u64,
    phase: RegionPhase,
    progress: RingProgress,
    reading: Option<RingRead>,
    /// The proposals that were read and have no vote in the journal yet, by slot, and their configuration.
    pending: (u32, Vec<Entry>),
    deferred: Option<Deferred>,
    /// When the region may be granted again after a failure, and how long the delay was.
    backoff: (Instant, Duration),
}

impl Region {
    /// Returns the region on `device` after a start, or `None` if that is not addressable in small enough units.
    pub(crate) fn new(device: &Geometry, serial: u64) -> Option<Self> {
        let ring = device.capacity.min(MAX_RING_BYTES) / GRAIN * GRAIN;
        (ring > 0 && u64::from(device.alignment) <= GRAIN).then(|| Region {
            ring,
            serial,
            // An earlier incarnation may have granted it.
            phase: RegionPhase::Revoked,
            progress: RingProgress::default(),
            reading: None,
            pending: (0, Vec::new()),
            deferred: None,
            backoff: (Instant::ZERO, Duration::ZERO),
        })
    }

    /// The key of the records under `ballot`. Those of earlier ballots are in the journal, and must not be read again.
    fn key(&self, ballot: Ballot) -> u64 {
        xxh3_64_with_seed(&ballot.0.to_le_bytes(), self.serial)
    }

    /// The name of the current grant. It differs from those of earlier ones, and a stranger cannot guess it.
    fn name(&self) -> u32 {
        (self.progress.number ^ self.key(Ballot::ZERO)) as u32
    }

    /// Delays the next grant. A leader without RDMA fails every write, and each attempt costs a sync.
    fn back_off(&mut self, now: Instant, config: &Config) {
        let delay =
            self.backoff.1.times(2).max(config.retransmit).min(config.election_max.times(MAX_BACKOFF));
        self.backoff = (now + delay, delay);
    }
}

/// What the rest of the protocol asks and reports.
impl Paxos {
    /// Whether every vote that a leader may count for this node is durable in its journal.
    pub(crate) fn is_region_closed(&self) -> bool {
        self.region.as_ref().is_none_or(|region| matches!(region.phase, RegionPhase::Closed))
    }

    /// Whether `ballot` cannot be promised yet (I39).
    #[inline]
    pub(crate) fn must_close_region(&self, ballot: Ballot) -> bool {
        ballot > self.acceptor.promised && !self.is_region_closed()
    }

    /// Closes the region, and then does what was deferred last. Earlier messages count as lost.
    pub(crate) fn defer(&mut self, deferred: Deferred) {
        if let Some(region) = &mut self.region {
            region.deferred = Some(deferred);
        }
    }

    /// Defers the message of a new leader. This node learns from it meanwhile, because the votes in the region may
    /// need the room that decisions free. It also redirects clients to it: with a device that hangs the region is never
    /// closed, and they would be sent to the previous leader for good (I27).
    pub(crate) fn defer_leader(&mut self, turn: &mut Turn<'_>, from: NodeId, commit: Slot, message: Message) {
        self.leader = Some(from);
        self.election.last_contact = Some(turn.now.monotonic);
        self.note_commit(turn, from, commit);
        self.defer(Deferred::Message(from, message));
    }

    /// Drops what was deferred, because there is a leader again or another configuration.
    pub(crate) fn cancel_deferred(&mut self) {
        if let Some(region) = &mut self.region {
            region.deferred = None;
        }
    }

    /// Records that an accept came as a message.
    #[inline]
    pub(crate) fn note_accept(&mut self) {
        if let Some(region) = &mut self.region {
            region.progress.is_bypassed = true;
        }
    }

    /// Records a commit index of the promised ballot. If this node lacks votes below it, they may be in the ring.
    #[inline]
    pub(crate) fn note_region_commit(&mut self, commit: Slot) {
        if let Some(region) = &mut self.region
            && commit > region.progress.commit
        {
            region.progress.commit = commit;
            if commit > self.acceptor.log.decided() {
                self.note_remote_writes();
            }
        }
    }

    /// Records that there may be new records in the ring.
    pub(crate) fn note_remote_writes(&mut self) {
        if let Some(region) = &mut self.region {
            region.progress.wanted.get_or_insert(reading::FIRST_READ);
        }
    }

    /// Ends a grant that the leader cannot use any more.
    pub(crate) fn on_region_broken(&mut self, turn: &mut Turn<'_>, broken: RegionBroken) {
        if let Some(region) = &mut self.region
            && region.phase == RegionPhase::Open
            && (broken.ballot, broken.number) == (self.acceptor.promised, region.progress.number)
        {
            region.phase = RegionPhase::Ending;
            region.back_off(turn.now.monotonic, &self.acceptor.config);
        }
    }

    /// Processes the completion of a one-sided operation.
    ///
    /// # Errors
    /// The region could not be revoked or read. It may hold votes, so this node could never promise again.
    pub(crate) fn on_region_completion(
        &mut self,
        turn: &mut Turn<'_>,
        operation: RegionOperation,
        result: &Completion,
    ) -> Result<(), HaltReason> {
        match (operation, result, &mut self.region) {
            (RegionOperation::Write(write), ..) => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.on_remote_write(&mut self.acceptor, turn, &write, result);
                }
            }
            (RegionOperation::Grant { .. }, Completion::Done, Some(region)) => {
                region.phase = RegionPhase::Open
            }
            // The leader has not received an offer, so it has written nothing.
            (RegionOperation::Grant { .. }, _, Some(region)) => {
                region.phase = RegionPhase::Closed;
                region.back_off(turn.now.monotonic, &self.acceptor.config);
            }
            (RegionOperation::Revoke { .. }, Completion::Done, Some(region)) => {
                region.phase = RegionPhase::Revoked;
            }
            (RegionOperation::Read(range), Completion::Data(bytes), Some(region))
                if bytes.len() as u64 == range.length =>
            {
                region.on_read(&self.acceptor, turn, bytes);
            }
            _ => return Err(HaltReason::Region),
        }
        Ok(())
    }
}

/// The steps of a grant.
impl Paxos {
    /// Does everything with the region that has become possible. This ends every burst.
    pub(crate) fn advance_region(&mut self, turn: &mut Turn<'_>) {
        self.vote_for_pending(turn);
        let (acceptor, now) = (&self.acceptor, turn.now.monotonic);
        let Some(region) = self.region.as_deref_mut() else { return };
        let leader = acceptor.promised.node();
        let is_wanted = self.leader == Some(leader)
            && leader != acceptor.me
            && acceptor.may_vote()
            && region.deferred.is_none();
        // Votes of an earlier configuration are dropped from the region. A restart must not return to it, and one in
        // which this node is behind its region could not read the votes.
        let is_configuration_durable = turn.storage.journal.durable_decided() >= acceptor.members.first.0;
        let number = region.progress.number;
        // All votes of the revoked ring are in the journal now. The region is closed once they are durable.
        if region.phase == RegionPhase::Draining && region.pending.1.is_empty() {
            region.phase = RegionPhase::Syncing(turn.position());
        }
        if let RegionPhase::Syncing(last) = region.phase
            && last <= turn.storage.durable()
            && is_configuration_durable
        {
            observe_closed(acceptor, turn);
            (region.phase, region.progress) = (RegionPhase::Closed, RingProgress::default());
        } else if region.phase == RegionPhase::Recording && !is_wanted {
            region.phase = RegionPhase::Closed;
        }
        let mut start = |operation| turn.effects.operations.push(operation);
        match region.phase {
            RegionPhase::Closed => match region.deferred.take() {
                Some(deferred) => self.resume(turn, deferred),
                None if is_wanted
                    && is_configuration_durable
                    && region.backoff.0 <= now
                    && !turn.is_short(&acceptor.log) =>
                {
                    // Waiting for this record also covers the promise.
                    let number = turn.persist(AcceptorRecord::Promise(acceptor.promised), &acceptor.log);
                    region.phase = RegionPhase::Recording;
                    region.progress = RingProgress { number, ..RingProgress::default() };
                }
                None => {}
            },
            RegionPhase::Recording if turn.storage.durable() >= number => {
                requires!(
                    "I39",
                    number <= turn.storage.durable(),
                    "the region is granted before the promise is durable"
                );
                region.phase = RegionPhase::Granting;
                start(RegionOperation::Grant { to: leader, region: region.name(), ring: region.ring });
            }
            RegionPhase::Open if is_wanted => {
                region.read_next(turn);
                if let Some(offer) = region.next_offer(acceptor, turn) {
                    acceptor.send(PeerSet::one(leader), &Message::RegionOffer(offer), turn.out);
                }
            }
            RegionPhase::Open | RegionPhase::Ending => {
                region.phase = RegionPhase::Revoking;
                start(RegionOperation::Revoke { region: region.name() });
            }
            // No write can arrive any more, so this read sees every vote that the leader may have counted.
            RegionPhase::Revoked => region.read_all(turn),
            RegionPhase::Recording
            | RegionPhase::Granting
            | RegionPhase::Revoking
            | RegionPhase::Draining
            | RegionPhase::Syncing(_) => {}
        }
    }

    fn resume(&mut self, turn: &mut Turn<'_>, deferred: Deferred) {
        turn.out.sometimes(true, "promise-waited-for-region");
        match deferred {
            Deferred::Message(from, message) => self.on_message(turn, from, &message),
            // The ballot was chosen before the wait, and a campaign needs one above the promise.
            Deferred::Campaign(ballot) if ballot > self.acceptor.promised && self.may_campaign(turn) => {
                self.campaign(turn, ballot)
            }
            Deferred::Campaign(_) => {}
        }
    }

    /// Moves the proposals that were read into the journal, as far as it has room. Unlike those of a message, the
    /// others are not dropped.
    fn vote_for_pending(&mut self, turn: &mut Turn<'_>) {
        let Some(region) = self.region.as_deref_mut().filter(|region| !region.pending.1.is_empty()) else {
            return;
        };
        let (epoch, mut entries) = core::mem::take(&mut region.pending);
        if epoch != self.acceptor.members.epoch {
            return;
        }
        let (ballot, commit) = (self.acceptor.promised, region.progress.commit);
        self.vote_for_all(turn, ballot, &entries, Allowance::Region);
        entries.retain(|entry| reading::lacks_vote(&self.acceptor, entry));
        self.advance_commit(turn, ballot.node(), ballot, commit);
        if let Some(region) = &mut self.region {
            region.pending = (epoch, entries);
        }
    }
}

/// Reports the votes of a node that has closed its region to the oracles.
fn observe_closed(acceptor: &Acceptor, turn: &mut Turn<'_>) {
    // The record of every grant is durable. The numbers of later records may be used again after a crash.
    let (ballot, grant, first) = (acceptor.promised, turn.storage.durable(), acceptor.log.first());
    // Without a promise there was no grant.
    if ballot != Ballot::ZERO && acceptor.may_vote() {
        let seen = |(slot, cell): (Slot, &Cell)| VoteSeen { slot, ballot: cell.ballot, value: cell.vote.id };
        let votes = || acceptor.log.votes_from(first).map(seen).collect();
        observe(turn.out, || Observation::RegionClosed { ballot, grant, first, votes: votes() });
    }
}

impl Region {
    /// Returns the offer to send now, if there is one.
    fn next_offer(&mut self, acceptor: &Acceptor, turn: &Turn<'_>) -> Option<RegionOffer> {
        let (progress, config, now) = (&mut self.progress, &acceptor.config, turn.now.monotonic);
        if !self.pending.1.is_empty() {
            return None;
        }
        // The leader overwrites space that is offered again. Until the journal has its votes durably, the ring holds
        // their only copy at this node (I39).
        if progress.journaled.is_none() && progress.released < progress.head {
            progress.journaled = Some((progress.head, turn.position()));
        }
        if let Some((head, _)) = progress.journaled.take_if(|(_, record)| *record <= turn.storage.durable()) {
            progress.released = head;
            self.backoff.1 = Duration::ZERO;
        }
        // This node cannot refuse what the leader writes, so it offers only what its journal has reserved, and
        // leaves half of the slots in which it votes to messages.
        let until = progress.released + self.ring.min(turn.storage.one_sided_window(&acceptor.log));
        let slots = config.votes_ahead() / 2;
        let (until, below) = (until.max(progress.until), acceptor.log.decided().plus(slots));
        // Each offer costs the leader a receive, so one is sent only when half of the last one is used up.
        let has_more = 2 * (until - progress.until) > until.saturating_sub(progress.head)
            || below.0 - progress.below.0 > slots / 2;
        let is_due = has_more || progress.is_bypassed && progress.offered_at + config.heartbeat <= now;
        if !is_due {
            return None;
        }
        (progress.until, progress.below, progress.offered_at, progress.is_bypassed) =
            (until, below, now, false);
        let (ballot, number) = (acceptor.promised, progress.number);
        Some(RegionOffer {
            ballot,
            number,
            region: self.name(),
            key: self.key(ballot),
            ring: self.ring as u32,
            until,
            below,
        })
    }
}

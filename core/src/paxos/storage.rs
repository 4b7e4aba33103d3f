//! The durable state of an acceptor as records of its [`journal`](crate::journal), and the replies that must not be
//! sent before these records are durable (I7).

use super::config::Config;
use super::log::{Log, Value};
use super::observe::{Observation, observe};
use super::region::RegionOperation;
use super::space::Reservation;
use super::timer::Timer;
use super::{Ballot, Slot};
use crate::buffer::Buffer;
use crate::id::{ClusterId, GroupId, NodeId, OperationId};
use crate::journal::{DeviceOrigin, Full, Identity, Journal, JournalEvent, RecordKind, record_of};
use crate::outbox::Outbox;
use crate::random::mix;
use crate::storage::{Completion, Failure};
use crate::time::{Duration, Instant, Now};
use crate::{invariant, requires};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use seedfast_runtime::JournalInternals;

/// Length in bytes of the value's id, which precedes the value in the payload of a vote.
pub(crate) const ID: usize = 8;
/// Maximum number of journal bytes that a batch takes in addition to its commands: the record's header (104), the
/// value's id (8), the batch's header (12), and padding to the next multiple of 64.
const RECORD: u64 = 104 + 8 + 12 + 63;

/// Returns the identity of a node's first device, for simulations that format every device once. The serial is derived
/// from the ids of cluster, group and node, so a device that is formatted again needs a new one.
pub fn founding(cluster: ClusterId, group: GroupId, node: NodeId) -> Identity {
    let name = cluster.0 as u64 ^ mix((cluster.0 >> 64) as u64);
    let serial = mix(name ^ mix(u64::from(group.0) << 8 | u64::from(node.0)));
    Identity { cluster, group, node, serial, origin: DeviceOrigin::Founding }
}

/// A change of an acceptor's state that has to survive a restart.
pub(crate) enum AcceptorRecord {
    Promise(Ballot),
    Vote(Slot, Ballot, Value),
    /// A decided value that a peer has sent.
    Learned(Slot, Value),
    /// A record for the decided prefix alone, with the slot of a snapshot that was just installed, or 0.
    Note(Slot),
}

impl AcceptorRecord {
    /// Creates the record of a vote. `again` means that this node voted for the same value in that slot before. The
    /// record then contains only the value's id, because the record with the value is kept until a snapshot covers the
    /// slot (I23). The log therefore does not fill up when leaders change repeatedly while nothing is decided.
    pub(crate) fn vote(slot: Slot, ballot: Ballot, value: &Value, again: bool) -> Self {
        let bytes = if again { Buffer::new() } else { value.bytes.clone() };
        AcceptorRecord::Vote(slot, ballot, Value { id: value.id, bytes })
    }

    /// Number of bytes that the record takes in the journal.
    pub(crate) fn size(&self) -> u64 {
        match self {
            AcceptorRecord::Promise(_) | AcceptorRecord::Note(_) => record_of(0),
            AcceptorRecord::Vote(_, _, value) | AcceptorRecord::Learned(_, value) => {
                vote_of(Some(value.bytes.len()))
            }
        }
    }
}

/// A reply that is sent, or a promise or vote of this node that is counted, when its records are durable.
pub(crate) enum PendingReply {
    Promise { ballot: Ballot, from: Slot, to: NodeId },
    OwnPromise { ballot: Ballot },
    Accepted { ballot: Ballot, first: Slot, count: u32, to: NodeId },
    OwnAccept { ballot: Ballot, slot: Slot },
}

impl PendingReply {
    /// Whether it also has to wait for a promise that is written to the metadata. A vote's record implies its promise.
    pub(crate) fn is_promise(&self) -> bool {
        matches!(self, PendingReply::Promise { .. } | PendingReply::OwnPromise { .. })
    }
}

/// How long the device takes for a snapshot of this replica's own state, until it is durable.
#[derive(Default)]
pub(crate) struct SnapshotTime {
    begun: Option<Instant>,
    last: Duration,
    /// Whether the quota refuses requests until the snapshot has measured the state.
    pub(crate) is_awaited: bool,
}

impl SnapshotTime {
    /// Records after each step of the snapshot task whether such a snapshot is in progress.
    #[inline]
    pub(crate) fn note(&mut self, now: Now, is_writing: bool) {
        if is_writing {
            self.begun.get_or_insert(now.monotonic);
        } else if let Some(begun) = self.begun.take() {
            self.last = now.monotonic.since(begun);
        }
    }

    /// How long the snapshot in progress has taken so far.
    pub(crate) fn current(&self, now: Now) -> Option<Duration> {
        self.begun.map(|begun| now.monotonic.since(begun))
    }

    /// The longer of that time and the one of the previous snapshot.
    pub(crate) fn longest(&self, now: Now) -> Duration {
        self.last.max(self.current(now).unwrap_or_default())
    }
}

/// The journal of a running replica and the replies that wait for it.
pub(crate) struct Storage {
    pub(crate) journal: Journal,
    pub(crate) reservation: Reservation,
    /// [`Reservation::open_after_vote`] at the end of the last burst.
    pub(crate) open_after_vote: u64,
    /// The pending replies, each with the journal position that must be durable first, in ascending order.
    pending: VecDeque<(u64, PendingReply)>,
    /// Since when the device has had pending operations and completed none.
    waiting_since: Option<Instant>,
    /// How long operations usually take: the longest of the last times.
    usual: Duration,
    pub(crate) snapshot_time: SnapshotTime,
    /// Whether the timer is set that writes the mark of an idle journal.
    is_idle_timer_set: bool,
    /// The configuration that new records belong to.
    pub(crate) epoch: u32,
    /// The one-sided operations in flight, oldest first.
    operations: VecDeque<(OperationId, RegionOperation)>,
}

impl Storage {
    /// Creates the storage of a replica whose journal was read.
    pub(crate) fn new(journal: Journal, reservation: Reservation) -> Self {
        Storage {
            journal,
            reservation,
            open_after_vote: 0,
            pending: VecDeque::new(),
            waiting_since: None,
            usual: Duration::ZERO,
            snapshot_time: SnapshotTime::default(),
            is_idle_timer_set: false,
            epoch: 0,
            operations: VecDeque::new(),
        }
    }

    /// Begins a configuration. Pending promises are dropped, because they would report its votes to a candidate of the
    /// previous one.
    pub(crate) fn begin_epoch(&mut self, epoch: u32) {
        self.epoch = epoch;
        self.pending.retain(|(_, reply)| !matches!(reply, PendingReply::Promise { .. }));
    }

    /// The number of the last record appended; it is durable once [`durable`](Self::durable) reaches it.
    pub(crate) fn position(&self) -> u64 {
        self.journal.position()
    }

    /// The number up to which every record is durable.
    pub(crate) fn durable(&self) -> u64 {
        self.journal.durable()
    }
}

/// Pending replies.
impl Storage {
    /// Keeps a reply until the journal is durable up to `position`.
    pub(crate) fn hold(&mut self, position: u64, reply: PendingReply) {
        requires!(
            "I7",
            position > self.durable() || reply.is_promise(),
            "a reply waits for record {position}, which is durable"
        );
        invariant!(
            "I7",
            self.pending.back().is_none_or(|(last, _)| *last <= position),
            "replies are held out of order"
        );
        self.pending.push_back((position, reply));
    }

    /// The pending replies, each with the position that it waits for.
    pub(crate) fn pending(&self) -> impl Iterator<Item = &(u64, PendingReply)> {
        self.pending.iter()
    }

    /// Removes and returns the next pending reply if its records are durable.
    pub(crate) fn next_reply(&mut self, has_durable_promise: bool) -> Option<PendingReply> {
        let (position, reply) = self.pending.front()?;
        if *position > self.durable() || (reply.is_promise() && !has_durable_promise) {
            return None;
        }
        self.pending.pop_front().map(|(_, reply)| reply)
    }
}

/// One-sided operations.
impl Storage {
    /// Starts these operations, and leaves the list empty.
    pub(crate) fn start_all(&mut self, operations: &mut Vec<RegionOperation>, out: &mut Outbox) {
        for mut operation in operations.drain(..) {
            let op = self.journal.next_operation();
            out.push(operation.start(op));
            self.operations.push_back((op, operation));
        }
    }

    /// Returns the one-sided operation that has completed, if `op` is one.
    pub(crate) fn take_operation(&mut self, op: OperationId) -> Option<RegionOperation> {
        let index = self.operations.iter().position(|(other, _)| *other == op)?;
        self.operations.remove(index).map(|(_, operation)| operation)
    }
}

/// Records.
impl Storage {
    /// Appends a record to the group of this burst. It states the decided prefix with which it was admitted, so that a
    /// restart finds no more open slots than have space reserved, wherever a crash cuts the group.
    pub(crate) fn append(&mut self, record: &AcceptorRecord, epoch: u32, decided: Slot, out: &mut Outbox) {
        self.journal.set_appended_decided(decided.0);
        let (kind, slot, ballot, value) = match record {
            AcceptorRecord::Promise(ballot) => {
                self.journal.append(RecordKind::Promise, 0, ballot.0, epoch, &[], out);
                return;
            }
            AcceptorRecord::Note(slot) => {
                self.journal.append(RecordKind::Note, slot.0, 0, epoch, &[], out);
                return;
            }
            AcceptorRecord::Vote(slot, ballot, value) => (RecordKind::Vote, slot, *ballot, value),
            AcceptorRecord::Learned(slot, value) => (RecordKind::Learned, slot, Ballot::ZERO, value),
        };
        self.journal.append(kind, slot.0, ballot.0, epoch, &[&value.id.0.to_le_bytes(), &value.bytes], out);
    }

    /// Submits the records of this burst as one group, and writes the mark of the journal when it is idle. The group
    /// also stores the decided prefix.
    ///
    /// # Errors
    /// [`Full`] if the group does not fit into the log; nothing is written then.
    #[inline(always)]
    pub(crate) fn end_burst(
        &mut self,
        now: Now,
        decided: Slot,
        config: &Config,
        out: &mut Outbox,
    ) -> Result<(), Full> {
        self.journal.commit(decided.0, false, out)?;
        if self.waiting_since.is_none() && self.journal.is_busy() {
            self.waiting_since = Some(now.monotonic);
        }
        if config.rest == Duration::ZERO {
            self.journal.rest(out);
        } else if !self.is_idle_timer_set && self.journal.needs_idle_mark() {
            self.is_idle_timer_set = true;
            out.timer(Timer::Rest.id(), Some(now.monotonic + config.rest));
        }
        Ok(())
    }

    /// Writes the mark of a journal that has been idle for a while. If the journal is writing again, nothing happens,
    /// and the timer is set again when it is idle.
    pub(crate) fn on_idle_timer(&mut self, out: &mut Outbox) {
        self.is_idle_timer_set = false;
        self.journal.rest(out);
    }

    /// Processes the completion of an operation.
    pub(crate) fn completed(
        &mut self,
        now: Now,
        op: OperationId,
        result: Completion,
        out: &mut Outbox,
    ) -> JournalEvent {
        // A full device is as useless as one that hangs, although it responds: what failed is tried again and again.
        if result != Completion::Failed(Failure::NoSpace) {
            let took = self.waiting_since.take().map_or(Duration::ZERO, |since| now.monotonic.since(since));
            self.usual = took.max(self.usual.over(2));
        }
        self.journal.completed(op, result, out)
    }

    /// Whether this node's device has had pending operations for `time` and completed none.
    pub(crate) fn is_stalled(&self, now: Now, time: Duration) -> bool {
        self.waiting_since.is_some_and(|since| since + time <= now.monotonic)
    }

    /// How long operations of this node's device usually take.
    pub(crate) fn usual(&self) -> Duration {
        self.usual
    }

    /// Reports to the oracles which records are durable.
    pub(crate) fn observe_durable(&self, out: &mut Outbox) {
        let (last, newest) = (self.durable(), self.journal.newest());
        observe(out, || Observation::Durable { last, at: newest.at, length: newest.length });
    }
}

/// Room in the log.
impl Storage {
    /// Returns how many bytes of commands fit into the log in batches of at most `batch` bytes, if all but two of the
    /// batches are at least half full.
    pub(crate) fn room(&self, log: &Log, batch: u32) -> u64 {
        let spare = self.spare(log);
        let records = 2 * spare / u64::from(batch) + 2;
        spare.saturating_sub(records * RECORD)
    }

    /// Whether at least `quarters` quarters of the memory for the log, of which `log_bytes` bytes are in use, or of the
    /// journal's ring are in use.
    #[inline(always)]
    pub(crate) fn is_filled(&self, quarters: u64, log_bytes: u64, config: &Config) -> bool {
        log_bytes * 4 / quarters >= config.log_bytes || self.is_ring_filled(quarters)
    }

    /// Whether at least `quarters` quarters of the journal's ring are in use, or it is short of space.
    #[inline(always)]
    pub(crate) fn is_ring_filled(&self, quarters: u64) -> bool {
        self.journal.free() <= self.journal.lap() / 4 * (4 - quarters) || self.is_short()
    }

    /// Whether there is no room for the largest command. A small log cannot always hold a full batch, so a
    /// quarter of it counts as room.
    pub(crate) fn is_full(&self, log_bytes: u64, config: &Config) -> bool {
        let room = u64::from(config.batch_bytes).min(config.log_bytes / 4);
        self.is_short() || self.journal.is_stuck() || log_bytes + room > config.log_bytes
    }
}

/// Returns how many bytes of the log a vote takes: for a value of the given length, or with `None` for a vote that only
/// refers to the value of an earlier one.
pub(crate) fn vote_of(value: Option<usize>) -> u64 {
    record_of(ID + value.unwrap_or(0))
}

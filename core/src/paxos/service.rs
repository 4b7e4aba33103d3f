//! The service that a replica provides to clients: the state machine, the sessions, and the requests that wait for a
//! response. Every replica executes the same commands; they wait only at the leader.

mod reads;

use super::Slot;
use super::batch::{BatchCommand, BatchCommands, command_count, prefix_after, step_of, time_of};
use super::follower_reads::FollowerRead;
use super::leader::ReadPoint;
use super::log::Value;
use super::meaning::CommandGate;
use super::members::Members;
use super::observe::{CommandSeen, Observation, VERSION_DECIDED, observe_step};
use super::sessions::{NotExecuted, Sessions};
use super::snapshot::SnapshotHeader;
use super::terms::TermHistory;
use super::versions::{FIRST_VERSION, GroupSettings, WITH_STAMPS};
use crate::buffer::Buffer;
use crate::client::{Response, Status, Verb};
use crate::id::{ClusterId, ConnectionId, NodeId, SessionId};
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;
use crate::random::mix;
use crate::time::{Duration, WallTime};
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// Limit in bytes of the responses to requests in the log in one burst. Queries above it are refused, and commands get
/// no reply.
const MAX_REPLY_BYTES: usize = 64 << 20;
/// Replies of up to this many bytes do not count towards these limits.
const SHORT_REPLY: usize = 1 << 10;
/// Maximum number of spare vectors that are kept for the requests of later slots.
const SPARE: usize = 64;

/// The client request that waits for a response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiter {
    pub(crate) connection: ConnectionId,
    pub(crate) session: SessionId,
    pub(crate) sequence: u64,
}

impl Waiter {
    /// Sends the response. `leader` is the node that clients should send their requests to, if it is known.
    pub(crate) fn respond(&self, status: Status, leader: Option<NodeId>, payload: &[u8], out: &mut Outbox) {
        let mut bytes = out.buffer();
        let Waiter { connection, session, sequence } = *self;
        Response { status, leader, session, sequence, payload }.encode(&mut bytes);
        out.respond(connection, bytes.freeze());
    }

    /// Responds to a command that took effect, and leaves its reply out if the `answered` bytes of this burst have
    /// reached their limit. A command may read values that were small when it was accepted, and the replies of many could
    /// exceed this node's memory. The client is then in doubt, as if the response had been lost.
    #[inline(always)]
    fn respond_within_limit(&self, answered: &mut usize, me: NodeId, reply: &[u8], out: &mut Outbox) {
        if reply.len() > SHORT_REPLY {
            if *answered >= MAX_REPLY_BYTES {
                return self.respond(Status::InDoubt, Some(me), &[], out);
            }
            *answered += reply.len();
        }
        self.respond(Status::Done, Some(me), reply, out);
    }
}

/// A read that waits until this node is confirmed as leader and has applied what was decided before the read.
pub(crate) struct PendingRead {
    pub(crate) waiter: Waiter,
    pub(crate) query: Buffer,
    pub(crate) point: ReadPoint,
    /// The staleness that the response states, if the client expects one.
    pub(crate) staleness: Option<Duration>,
}

/// What the applied slots have decided about the group itself. Snapshots contain it.
pub(crate) struct GroupDefinition {
    /// The configuration of the last stop-sign.
    members: Option<Members>,
    /// Without settings, those of this replica apply.
    settings: Option<GroupSettings>,
    /// See [`SnapshotHeader::inherited`].
    inherited: Option<GroupSettings>,
    pub(crate) terms: TermHistory,
    pub(crate) gate: CommandGate,
    /// Whether the journal began with the history of another cluster.
    pub(crate) is_restored: bool,
    /// A release up to 0.1.2 has started from the slots below this one in the journal.
    pub(crate) replayed: Slot,
}

pub(crate) struct Service<M> {
    pub(crate) machine: M,
    pub(crate) sessions: Sessions,
    /// The state machine has applied every slot below this one.
    applied: Slot,
    /// The highest timestamp of all applied batches. The time that the state machine receives never decreases (I25).
    time: WallTime,
    /// The [hash](prefix_after) of the applied slots.
    pub(crate) prefix: u64,
    /// The requests that wait for each slot, in ascending order of slots. The last slot may not be proposed yet.
    waiting: VecDeque<(Slot, Vec<Waiter>)>,
    /// The reads that wait, in order of arrival. They are served in this order, so only the first one is checked.
    reads: VecDeque<PendingRead>,
    /// The reads that wait at a follower, in ascending order of how recent a state they need.
    pub(crate) follower_reads: VecDeque<FollowerRead>,
    pub(crate) definition: GroupDefinition,
    spare: Vec<Vec<Waiter>>,
    reply: Vec<u8>,
    /// Bytes of the responses to queries in this burst so far.
    answered: usize,
    /// The commands of one batch that took effect, for the oracles.
    executed: Vec<CommandSeen>,
}

impl<M: ChunkedMachine> Service<M> {
    pub(crate) fn new(machine: M, sessions: Sessions) -> Self {
        Service {
            machine,
            sessions,
            applied: Slot(0),
            time: WallTime(0),
            prefix: 0,
            waiting: VecDeque::new(),
            reads: VecDeque::new(),
            follower_reads: VecDeque::new(),
            definition: GroupDefinition {
                members: None,
                settings: None,
                inherited: None,
                terms: TermHistory::default(),
                gate: CommandGate::new(None),
                is_restored: false,
                replayed: Slot(0),
            },
            spare: Vec::new(),
            reply: Vec::new(),
            answered: 0,
            executed: Vec::new(),
        }
    }

    /// The first slot that is not applied.
    pub(crate) fn applied(&self) -> Slot {
        self.applied
    }

    /// The digest of the whole state. The time is a part of it, because it is a lower bound of the times that the state
    /// machine receives later.
    pub(crate) fn digest(&self) -> u64 {
        self.machine.digest() ^ self.sessions.digest() ^ mix(self.time.0 as u64) ^ self.prefix
    }

    /// The header of a snapshot of the current state.
    pub(crate) fn head(&self) -> SnapshotHeader {
        SnapshotHeader {
            slot: self.applied,
            time: self.time,
            prefix: self.prefix,
            terms: self.definition.terms.clone(),
            digest: self.digest(),
            members: self.definition.members.clone(),
            settings: self.definition.settings.clone(),
            inherited: self.definition.inherited.clone(),
        }
    }

    /// Records that the state machine and the sessions are those of a snapshot.
    ///
    /// The time must be that of the snapshot as well: with a lower one, this replica could pass other times to the
    /// state machine than its peers (I15).
    pub(crate) fn installed(&mut self, head: &SnapshotHeader) {
        (self.applied, self.time) = (head.slot, head.time);
        self.prefix = head.prefix;
        self.definition.terms.clone_from(&head.terms);
        self.definition.members.clone_from(&head.members);
        self.definition.settings.clone_from(&head.settings);
        self.definition.inherited.clone_from(&head.inherited);
        self.definition.gate = CommandGate::new(head.settings.as_ref().or(head.inherited.as_ref()));
        self.machine.set_version(self.definition.gate.version);
        // Releases up to 0.1.2 left inherited settings out. A table that is not migrated shows that there were none.
        self.definition.gate.may_lack_settings = self.definition.is_restored && !self.sessions.is_legacy();
    }

    /// The version of the group as of the applied slots.
    pub(crate) fn version(&self) -> u8 {
        self.definition.settings.as_ref().map_or(FIRST_VERSION, |settings| settings.version)
    }

    /// Applies settings that were decided. Only the first ones of this `cluster` set limits, because the state may
    /// exceed later ones.
    pub(crate) fn adopt(&mut self, decided: GroupSettings, cluster: ClusterId) {
        let GroupDefinition { settings, inherited, gate, .. } = &mut self.definition;
        gate.settle(&decided);
        let decided = GroupSettings { is_strict: false, ..decided };
        match settings {
            Some(_) if decided.cluster != cluster => {}
            Some(settings) => settings.version = settings.version.max(decided.version),
            None if decided.cluster == cluster => {
                self.sessions.set_limits(decided.sessions);
                self.machine.configure(&decided.machine);
                *settings = Some(decided);
                *inherited = None;
            }
            None if decided.version > gate.version => *inherited = Some(decided),
            None => {}
        }
        gate.version = settings.as_ref().or(inherited.as_ref()).map_or(FIRST_VERSION, |found| found.version);
        self.machine.set_version(gate.version);
    }
}

/// Waiting requests.
impl<M: ChunkedMachine> Service<M> {
    /// Records that a request's command will be proposed in `slot`. The caller adds commands to the batch and requests
    /// to this list in the same order, because [`apply`](Self::apply) assigns results to requests by position.
    #[inline(always)]
    pub(crate) fn wait(&mut self, slot: Slot, waiter: Waiter) {
        match self.waiting.back_mut() {
            Some((last, waiters)) if *last == slot => waiters.push(waiter),
            _ => {
                let mut waiters = self.spare.pop().unwrap_or_default();
                waiters.push(waiter);
                self.waiting.push_back((slot, waiters));
            }
        }
    }

    /// Records a read that waits. The caller has checked the limit of waiting reads.
    pub(crate) fn wait_to_read(&mut self, read: PendingRead) {
        self.reads.push_back(read);
    }

    /// Number of reads that wait.
    pub(crate) fn reads(&self) -> usize {
        self.reads.len()
    }

    /// Responds to all waiting requests, because this node lost its leadership. It had proposed the slots below
    /// `proposed`, so another leader may still decide their commands. These clients must not receive a rejection: a
    /// client could send a command without a session again, and it would be executed twice (I13). `leader` is the new
    /// leader, if it is known.
    pub(crate) fn lost_leadership(&mut self, proposed: Slot, leader: Option<NodeId>, out: &mut Outbox) {
        for (slot, mut waiters) in self.waiting.drain(..) {
            // A command that was never proposed is in no log, so its client may safely send it again to another node.
            let status = if slot < proposed { Status::InDoubt } else { Status::NotLeader };
            waiters.drain(..).for_each(|waiter| waiter.respond(status, leader, &[], out));
            if self.spare.len() < SPARE {
                self.spare.push(waiters);
            }
        }
        // A read has no effect, so its client may always send it again.
        for read in self.reads.drain(..) {
            read.waiter.respond(Status::NotLeader, leader, &[], out);
        }
    }

    /// Removes and returns the requests that wait for `slot`.
    pub(crate) fn waiters_of(&mut self, slot: Slot) -> Vec<Waiter> {
        // Slots are applied in order, so only the first entry can belong to this one. There is none on a follower, and
        // for the slots that a new leader proposed for its predecessors.
        let is_first = self.waiting.front().is_some_and(|(first, _)| *first == slot);
        let first = if is_first { self.waiting.pop_front() } else { None };
        first.map(|(_, waiters)| waiters).unwrap_or_default()
    }
}

/// A received batch was checked for well-formed commands, and checksums protect it on the network and on the device. A
/// malformed batch that is decided is therefore a bug in this program. If this replica skipped it, its state would differ
/// from that of replicas that can read it (I15).
#[cold]
fn malformed(slot: Slot) -> ! {
    panic!("the decided batch at slot {slot} is malformed")
}

/// Execution.
impl<M: ChunkedMachine> Service<M> {
    /// Applies the value that is decided in the next slot (I11), and responds to `waiters`, the requests of its
    /// commands in order. `me` is this node, which leads if there are any. Returns the settings in the value.
    #[inline(never)]
    pub(crate) fn apply(
        &mut self,
        value: &Value,
        mut waiters: Vec<Waiter>,
        me: NodeId,
        out: &mut Outbox,
    ) -> Option<GroupSettings> {
        let (slot, batch) = (self.applied, &value.bytes);
        let Ok(time) = time_of(batch) else { malformed(slot) };
        // A new leader may have a slower clock than the one before it.
        self.time = self.time.max(time);
        let step = step_of(batch, self.prefix);
        self.prefix = prefix_after(self.prefix, batch);
        if self.prefix == 0 {
            self.machine.advance(self.time);
        } else {
            self.machine.advance_by(self.time, step);
            observe_step(out, step);
        }
        if self.definition.gate.version >= WITH_STAMPS
            && let Some(count) = command_count(batch)
        {
            self.definition.terms.record(slot, time, count > 0);
        }
        if let Some(members) = Members::of_value(batch) {
            self.definition.members = Some(members);
        }
        self.executed.clear();
        // The leader added each command to the batch together with its request, so both have the same order. Replicas
        // that did not propose this batch have no request to respond to.
        let settings = if waiters.is_empty() {
            self.execute_all(batch, || None, me, out)
        } else {
            let mut waiters = waiters.iter();
            self.execute_all(batch, move || waiters.next(), me, out)
        };
        // The settings of another cluster count too: one that was restored from backups repeats that cluster's history.
        if let Some(settings) = &settings {
            if out.observing() {
                out.observe(VERSION_DECIDED, |bytes| {
                    bytes.extend(value.id.0.to_le_bytes().iter().chain(&[settings.version]));
                });
            }
            self.sessions.migrate();
            self.machine.migrate();
        }
        if out.observing() {
            let (time, digest) = (self.time, self.digest());
            // The vector is moved into the observation and back, so that nothing is allocated.
            let executed = core::mem::take(&mut self.executed);
            let applied = Observation::Apply { slot, value: value.id, time, digest, executed };
            out.observe(applied.kind(), |bytes| applied.encode(bytes));
            if let Observation::Apply { executed, .. } = applied {
                self.executed = executed;
            }
        }
        self.applied = slot.next();
        waiters.clear();
        if waiters.capacity() > 0 && self.spare.len() < SPARE {
            self.spare.push(waiters);
        }
        settings
    }

    /// Executes the commands of a batch, each for the request that `waiter` returns, and returns the settings that follow
    /// them. It is compiled twice, because the loop is shorter on replicas that never respond.
    #[inline(never)]
    fn execute_all<'a>(
        &mut self,
        batch: &[u8],
        mut waiter: impl FnMut() -> Option<&'a Waiter>,
        me: NodeId,
        out: &mut Outbox,
    ) -> Option<GroupSettings> {
        let Ok(mut commands) = BatchCommands::of(batch) else { malformed(self.applied) };
        for command in commands.by_ref() {
            let Ok(command) = command else { malformed(self.applied) };
            match command.verb {
                Verb::Command => self.execute_in_session(&command, waiter(), me, out),
                _ => self.execute_without_session(command, waiter(), me, out),
            }
        }
        commands.settings()
    }

    /// Executes a command unless its session shows that it must not take effect.
    #[inline(always)]
    fn execute_in_session(
        &mut self,
        command: &BatchCommand<'_>,
        waiter: Option<&Waiter>,
        me: NodeId,
        out: &mut Outbox,
    ) {
        let BatchCommand { session, sequence, payload, .. } = *command;
        // Every replica stores the reply, although only the leader responds. If the leader fails first, the client sends
        // the command again, and the next leader needs the reply (I13).
        let executed = self.sessions.execute_once(command, self.applied, |reply| {
            self.definition.gate.apply(&mut self.machine, (self.applied, self.time), payload, reply);
            if let Some(waiter) = waiter {
                waiter.respond_within_limit(&mut self.answered, me, reply, out);
            }
        });
        match executed {
            Ok(()) if out.observing() => self.executed.push(CommandSeen { session, sequence }),
            Ok(()) => {}
            Err(why) => self.refuse(why, (session, sequence), waiter, me, out),
        }
    }

    /// Responds to a command of a session that is not executed.
    #[cold]
    fn refuse(
        &self,
        why: NotExecuted,
        (session, sequence): (SessionId, u64),
        waiter: Option<&Waiter>,
        me: NodeId,
        out: &mut Outbox,
    ) {
        let (status, reply) = match why {
            // A reply that was discarded cannot be computed again, because the state has changed since.
            NotExecuted::Duplicate => match self.sessions.reply(session, sequence) {
                Some(reply) => (Status::Done, reply),
                None => (Status::Stale, &[][..]),
            },
            // The client has acknowledged the response to this command, so this is a late copy.
            NotExecuted::Stale => (Status::Stale, &[][..]),
            // The session was evicted, and the record of its executed commands with it. This command may be one of
            // them, so it must not be executed (I13, I24).
            NotExecuted::Unknown => (Status::SessionUnknown, &[][..]),
            // The table does not record this command, so it must not take effect.
            NotExecuted::BeyondWindow => (Status::Malformed, &[][..]),
        };
        if let Some(waiter) = waiter {
            waiter.respond(status, Some(me), reply, out);
        }
        out.sometimes(why == NotExecuted::Duplicate, "command-decided-twice");
        out.sometimes(why == NotExecuted::Unknown, "session-unknown");
    }

    /// Executes a request that no session records.
    #[inline(never)]
    fn execute_without_session(
        &mut self,
        command: BatchCommand<'_>,
        waiter: Option<&Waiter>,
        me: NodeId,
        out: &mut Outbox,
    ) {
        let BatchCommand { session, sequence, payload, .. } = command;
        self.reply.clear();
        match (command.verb, waiter) {
            (Verb::OpenSession, _) => {
                // A client that repeats this request gets another session. The first one remains unused until it is
                // evicted.
                let session = self.sessions.open(self.applied);
                if let Some(waiter) = waiter {
                    Waiter { session, ..*waiter }.respond(Status::Done, Some(me), &[], out);
                }
            }
            // Without a session, a command that the client sent twice is executed twice.
            (Verb::Once, _) => {
                let at = (self.applied, self.time);
                self.definition.gate.apply(&mut self.machine, at, payload, &mut self.reply);
                if let Some(waiter) = waiter {
                    waiter.respond_within_limit(&mut self.answered, me, &self.reply, out);
                }
                if out.observing() && session != SessionId::NONE {
                    self.executed.push(CommandSeen { session, sequence });
                }
            }
            // The repetition of a query has no effect. Only the node that responds computes the reply.
            (Verb::QueryInLog, None) => {}
            // Many queries may be in the log for a value that was small when they were accepted. Their responses could
            // together exceed the memory of this node, so the client has to send the rest again.
            (Verb::QueryInLog, Some(waiter)) if self.answered >= MAX_REPLY_BYTES => {
                waiter.respond(Status::Overloaded, Some(me), &[], out);
            }
            (Verb::QueryInLog, Some(waiter)) => {
                self.machine.query(payload, &mut self.reply);
                self.answered += self.reply.len();
                waiter.respond(Status::Done, Some(me), &self.reply, out);
            }
            (verb, _) => unreachable!("a batch with a request of the kind {verb:?} is malformed"),
        }
    }
}

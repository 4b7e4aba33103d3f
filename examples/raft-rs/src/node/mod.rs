//! `RawNode` as a process: recovery, messages and ticks.

mod apply;
mod ready;
mod requests;

use crate::options::Options;
use crate::scene::RaftEvent;
use crate::storage::{AppliedState, FIRST_INDEX, RaftChange, RaftStorage, as_protobuf};
use raft::eraftpb::{ConfState, Message, MessageType};
use raft::{Config, RawNode, SnapshotStatus, StateRole};
use seedfast_boundary::random::Random;
use seedfast_boundary::wal::{Wal, WalError, WalEvent};
use seedfast_boundary::{
    Buffer, DeviceId, Duration, GroupId, Input, Kind, NodeId, Now, Outbox, PeerSet, Process, Start, TimerId,
};
use seedfast_typed::{decode, encode};
use serde::{Deserialize, Serialize};

const TICK: TimerId = TimerId(1);
const APPLY: TimerId = TimerId(2);
const TICK_INTERVAL: Duration = Duration::from_millis(10);
const ELECTION_TICKS: usize = 10;
/// Number of ticks after which a snapshot that was sent is reported as failed.
const SNAPSHOT_TICKS: u64 = 30;

/// A message between nodes. It is encoded with a checksum, which protobuf lacks.
#[derive(Serialize, Deserialize)]
struct RaftFrame(#[serde(with = "as_protobuf")] Message);

/// One incarnation of a node.
pub(crate) struct RaftProcess {
    options: Options,
    /// Present from the start until the log is recovered.
    recovering: Option<(Start, Wal)>,
    node: Option<RaftNode>,
}

/// A node whose log is recovered.
struct RaftNode {
    options: Options,
    random: Random,
    raft: RawNode<RaftStorage>,
    wal: Wal,
    readies: ready::RaftReadies,
    application: apply::RaftApplication,
    requests: requests::RaftRequests,
    ticks: u64,
    /// The election timeout in ticks, and the term, role and leader for which it was drawn.
    timeout: (usize, Option<(u64, StateRole, u64)>),
    /// The receiver of each snapshot in transit, and the tick at which it counts as failed.
    snapshots: Vec<(u64, u64)>,
    /// The last term in which this incarnation sent an append.
    announced_term: u64,
}

impl RaftProcess {
    pub(crate) fn new(options: Options) -> Self {
        RaftProcess { options, recovering: None, node: None }
    }

    fn try_turn(&mut self, now: Now, input: Input, out: &mut Outbox) -> Result<(), WalError> {
        match (input, &mut self.recovering, &mut self.node) {
            (input, _, Some(node)) => node.turn(now, input, out)?,
            (Input::Start(start), ..) => {
                let wal = Wal::open(&start, DeviceId(0), out)?;
                self.recovering = Some((start, wal));
            }
            (Input::Completed { op, result }, Some((_, wal)), _) => {
                if let Some(WalEvent::Recovered(records)) = wal.completed(op, &result, out)? {
                    let (start, wal) = self.recovering.take().expect("it was just matched");
                    self.node = Some(RaftNode::recover(self.options, &start, wal, &records, out));
                    out.timer(TICK, Some(now.monotonic + TICK_INTERVAL));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Process for RaftProcess {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if let Err(error) = self.try_turn(now, input, out) {
            out.halt(&error.to_string());
        }
    }

    fn describe(&self, _kind: Kind, frame: &[u8]) -> Option<String> {
        let RaftFrame(message) = decode(frame).ok()?;
        let entries: Vec<_> = message.entries.iter().map(|entry| (entry.index, entry.term)).collect();
        let Message { msg_type, term, index, log_term, commit, .. } = message;
        let reject = if message.reject { " reject" } else { "" };
        Some(format!(
            "{msg_type:?} term {term} log ({index}, {log_term}) commit {commit}{reject} entries {entries:?}"
        ))
    }
}

impl RaftNode {
    fn recover(options: Options, start: &Start, wal: Wal, records: &[Buffer], out: &mut Outbox) -> Self {
        // The ids of raft-rs begin at 1.
        let id = u64::from(start.node.0) + 1;
        let mut storage = RaftStorage::default();
        let Options { voters, learners, .. } = options;
        if id <= voters + learners {
            let members = ConfState::from((1..=voters, voters + 1..=voters + learners));
            storage.change(&RaftChange::Restore(AppliedState {
                index: FIRST_INDEX,
                term: 1,
                digest: 0,
                members,
            }));
        }
        for record in records {
            let changes: Vec<RaftChange> = decode(record).expect("the log returns what was appended");
            changes.iter().for_each(|change| storage.change(change));
        }
        let AppliedState { index, digest, .. } = storage.applied;
        RaftEvent::Restored { index, digest }.report(out);
        let config = Config {
            id,
            election_tick: ELECTION_TICKS,
            heartbeat_tick: 2,
            applied: index,
            max_size_per_msg: options.max_size_per_msg,
            max_inflight_msgs: 16,
            check_quorum: options.check_quorum,
            pre_vote: options.pre_vote,
            batch_append: options.batch_append,
            skip_bcast_commit: options.skip_bcast_commit,
            max_committed_size_per_ready: options.max_committed_size_per_ready,
            priority: if options.priorities { id as i64 % 3 } else { 0 },
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut node = RaftNode {
            options,
            random: Random::new(&start.entropy),
            raft: RawNode::new(&config, storage, &logger).expect("the configuration is valid"),
            wal,
            readies: Default::default(),
            application: Default::default(),
            requests: Default::default(),
            ticks: 0,
            timeout: (0, None),
            snapshots: Vec::new(),
            announced_term: 0,
        };
        node.replace_timeout(out);
        node
    }

    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) -> Result<(), WalError> {
        match input {
            Input::Completed { op, result } => {
                if let Some(WalEvent::Durable(record)) = self.wal.completed(op, &result, out)? {
                    self.on_durable(record, now, out);
                }
            }
            Input::EndOfBurst => {
                self.handle_readies(now, out);
                self.wal.flush(out)?;
            }
            input if self.readies.is_blocked() => self.readies.deferred.push_back(input),
            input => self.step(now, input, out),
        }
        Ok(())
    }

    /// Passes an input to raft-rs.
    fn step(&mut self, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Timer { id: TICK } => self.tick(now, out),
            Input::Timer { .. } => self.apply_and_advance(out),
            Input::Receive { frame, .. } => {
                let Ok(RaftFrame(message)) = decode(&frame) else { return };
                let is_refused = match message.msg_type {
                    MessageType::MsgTimeoutNow => self.must_not_campaign(),
                    MessageType::MsgReadIndex => self.must_not_read(),
                    _ => false,
                };
                if !is_refused {
                    // An error means that the message is dropped, which the network may do as well.
                    _ = self.raft.step(message);
                }
            }
            input => self.request(&input),
        }
        self.replace_timeout(out);
    }

    fn is_leader(&self) -> bool {
        self.raft.raft.state == StateRole::Leader
    }

    fn must_not_campaign(&self) -> bool {
        self.options.wait_for_disk && self.readies.is_writing() && !self.is_leader()
    }

    fn must_not_read(&self) -> bool {
        self.options.refuse_demoted_reads && self.is_leader() && !self.raft.raft.promotable()
    }

    fn tick(&mut self, now: Now, out: &mut Outbox) {
        self.ticks += 1;
        if !self.must_not_campaign() {
            self.raft.tick();
        }
        if self.is_leader() && self.raft.raft.prs().get(self.raft.raft.id).is_none() {
            RaftEvent::LeadsAfterRemoval { term: self.raft.raft.term }.report(out);
        }
        let ticks = self.ticks;
        for (to, _) in self.snapshots.extract_if(.., |(_, deadline)| *deadline <= ticks) {
            self.raft.report_snapshot(to, SnapshotStatus::Failure);
        }
        self.write_overdue_commit();
        self.compact();
        out.timer(TICK, Some(now.monotonic + TICK_INTERVAL));
    }

    /// Replaces the election timeout, which raft-rs draws from the thread's generator, by one from the seed.
    fn replace_timeout(&mut self, out: &mut Outbox) {
        let raft = &self.raft.raft;
        let state = Some((raft.term, raft.state, raft.leader_id));
        if self.timeout.1 != state {
            self.timeout = (ELECTION_TICKS + self.random.below(ELECTION_TICKS as u64) as usize, state);
            if self.is_leader() {
                RaftEvent::Elected { term: raft.term }.report(out);
            }
        }
        self.raft.raft.set_randomized_election_timeout(self.timeout.0);
    }

    fn send(&mut self, messages: Vec<Message>, out: &mut Outbox) {
        for message in messages {
            if message.msg_type == MessageType::MsgSnapshot {
                self.snapshots.push((message.to, self.ticks + SNAPSHOT_TICKS));
            }
            if message.msg_type == MessageType::MsgAppend {
                // Only what is sent is judged: a term or an entry that never left the node may be lost in a crash.
                if std::mem::replace(&mut self.announced_term, message.term) != message.term {
                    RaftEvent::Leads { term: message.term }.report(out);
                }
                for entry in &message.entries {
                    RaftEvent::Sent { index: entry.index, term: entry.term, hash: apply::hash(entry) }
                        .report(out);
                }
            }
            let Some(to) = message.to.checked_sub(1) else { continue };
            let kind = Kind(message.msg_type as u8);
            let frame = encode(&RaftFrame(message), out.buffer());
            out.send(PeerSet::one(NodeId(to as u8)), kind, GroupId(0), frame);
        }
    }
}

//! `RawNode` as a node of a `Protocol`: recovery, messages and ticks.

mod ready;
pub(crate) mod requests;
mod steps;

use crate::RaftDefect;
use crate::storage::{AppliedState, Protobuf, RaftChange, RaftStorage};
use raft::eraftpb::{ConfChangeV2, ConfState, Message, MessageType};
use raft::{Config, RawNode, StateRole};
use seedfast::prelude::*;
use std::collections::{BTreeMap, VecDeque};

const TICK: TimerId = TimerId(0);
const TICK_INTERVAL: Duration = Duration::from_millis(20);

/// One incarnation of a node.
pub struct RaftProcess {
    config: NodeConfig,
    exposed: Option<RaftDefect>,
    /// It has an empty storage, and gets no input, until the log is recovered.
    pub(crate) raw: RawNode<RaftStorage>,
    log: TypedLog<Vec<RaftChange>, RaftStorage>,
    /// The readies that are being written, in order.
    pending: VecDeque<ready::PendingReady>,
    /// The number of the record that has the current term.
    term_record: u64,
    /// The last term in which this incarnation has sent as the leader.
    announced_term: u64,
    /// The proposals, and the reads with their keys, by their context in raft-rs.
    proposals: BTreeMap<Vec<u8>, ReplyTo>,
    reads: BTreeMap<Vec<u8>, requests::IndexedRead>,
    reported: steps::ReportedState,
}

/// The ids of raft-rs begin at 1.
fn raft_id(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

fn node_id(id: u64) -> Option<NodeId> {
    Some(NodeId(id.checked_sub(1)? as u8))
}

fn node_set(ids: &[u64]) -> PeerSet {
    ids.iter().copied().filter_map(node_id).collect()
}

fn raw_node(node: &NodeConfig, storage: RaftStorage) -> RawNode<RaftStorage> {
    let config = Config {
        election_tick: 10,
        heartbeat_tick: 2,
        applied: storage.applied.index,
        max_inflight_msgs: 16,
        // Otherwise a node that has missed its removal deposes every leader.
        pre_vote: true,
        check_quorum: node.setting("check-quorum") == 1,
        skip_bcast_commit: node.setting("skip-bcast-commit") == 1,
        max_size_per_msg: node.setting("max-size-per-msg"),
        ..Config::new(raft_id(node.node))
    };
    let logger = slog::Logger::root(slog::Discard, slog::o!());
    RawNode::new(&config, storage, &logger).expect("the configuration is valid")
}

impl RaftProcess {
    pub(crate) fn new(config: &NodeConfig, exposed: Option<RaftDefect>) -> Self {
        RaftProcess {
            config: config.clone(),
            exposed: exposed.filter(|_| config.setting("workaround") == 0),
            raw: raw_node(config, RaftStorage::default()),
            log: TypedLog::default(),
            pending: VecDeque::new(),
            term_record: 0,
            announced_term: 0,
            proposals: BTreeMap::new(),
            reads: BTreeMap::new(),
            reported: steps::ReportedState::default(),
        }
    }

    fn recover(&mut self, event: LogEvent<Vec<RaftChange>, RaftStorage>, cx: &mut Context<'_, Self>) {
        let mut storage = event.checkpoint.unwrap_or_default();
        if storage.applied.index == 0 && self.config.origin == NodeOrigin::Founder {
            // No entry names the founders. They begin after index 1, so that a spare gets them in a snapshot.
            let configuration = Protobuf(ConfState::from((self.config.nodes.iter().map(raft_id), [])));
            let first = AppliedState { index: 1, term: 1, configuration, ..AppliedState::default() };
            storage.change(&RaftChange::Restore(first));
        }
        event.records.iter().flatten().for_each(|change| storage.change(change));
        if let Some((version, members)) = storage.applied.members {
            cx.set_members(version, members);
        }
        self.raw = raw_node(&self.config, storage);
        self.raw.set_batch_append(!self.avoids(RaftDefect::BatchAppend));
        self.report_recovery(cx);
        cx.set_timer(TICK, TICK_INTERVAL);
    }

    fn avoids(&self, defect: RaftDefect) -> bool {
        self.exposed != Some(defect)
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    fn is_joint(&self) -> bool {
        !self.raw.store().applied.configuration.0.voters_outgoing.is_empty()
    }

    fn must_not_campaign(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        if log.applied + 1 < log.first_index() {
            return self.avoids(RaftDefect::SlowSnapshot);
        }
        log.persisted < log.last_index() && self.avoids(RaftDefect::SlowEntries)
    }
}

impl TypedProcess for RaftProcess {
    type Message = Protobuf<Message>;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, _: NodeId, Protobuf(message): Self::Message, cx: &mut Context<'_, Self>) {
        let is_refused = message.msg_type == MessageType::MsgTimeoutNow && self.must_not_campaign();
        if self.log.is_ready() && !is_refused {
            // An error means that the message is dropped, which the network may do as well.
            _ = self.raw.step(message);
            self.report_changes(cx);
        }
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        if self.is_leader() || !self.must_not_campaign() {
            self.raw.tick();
        }
        if self.is_leader() && self.is_joint() && !self.raw.raft.has_pending_conf() {
            // This leaves the joint configuration. If it is refused, the next tick repeats it.
            _ = self.raw.propose_conf_change(vec![], ConfChangeV2::default());
        }
        self.report_changes(cx);
        cx.set_timer(TICK, TICK_INTERVAL);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if input == Input::EndOfBurst
            && self.log.is_ready()
            && let Err(error) = self.handle_readies(cx)
        {
            return cx.out.halt(&error.to_string());
        }
        match self.log.input(&input, cx.out) {
            Some(event) if event.is_recovery => self.recover(event, cx),
            Some(_) => self.finish_durable(cx),
            None => {}
        }
    }

    fn message_kind(message: &Self::Message) -> Option<u8> {
        Some(message.0.msg_type as u8)
    }

    fn describe_message(Protobuf(message): &Self::Message) -> Option<String> {
        let entries: Vec<_> = message.entries.iter().map(|entry| (entry.index, entry.term)).collect();
        let Message { msg_type, term, index, log_term, commit, .. } = message;
        let reject = if message.reject { " reject" } else { "" };
        Some(format!(
            "{msg_type:?} term {term} log ({index}, {log_term}) commit {commit}{reject} entries {entries:?}"
        ))
    }

    fn describe_state(&self) -> Option<String> {
        let raft = &self.raw.raft;
        let configuration = &self.raw.store().applied.configuration.0;
        Some(format!(
            "{:?} in term {}, {configuration:?}, {}",
            raft.state,
            raft.term,
            raft.raft_log.to_string()
        ))
    }
}

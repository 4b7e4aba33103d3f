//! Zab (Junqueira, Reed and Serafini, 2011) over unordered links: discovery, synchronisation and broadcast. Node `n` owns
//! the epochs that are `n` modulo 3, and a leader proposes random numbers.

use crate::gated_log::GatedLog;
use seedfast_boundary::{Duration, Input, NodeId, Start, TimerId};
use seedfast_typed::{Context, TypedProcess};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Default, PartialEq)]
pub enum ZabBug {
    #[default]
    None,
    /// A follower stores the new epoch before the history that belongs to it (apache/zookeeper#2028).
    EpochBeforeHistory,
    /// A follower acknowledges a new leader before its history is durable (apache/zookeeper#1993).
    AckBeforeSync,
    /// The reply to a heartbeat covers entries that are still being written (cloud-software-foundation/c5#263).
    HeartbeatAck,
    /// A late proposal removes the uncommitted entries behind it (ktoso/akka-raft#66).
    LateTruncation,
    /// A follower acknowledges proposals of the old leader during an election (tarantool/tarantool#7253).
    OldEpochAck,
}

pub const BUGS: [(&str, ZabBug); 5] = [
    ("epoch-before-history", ZabBug::EpochBeforeHistory),
    ("ack-before-sync", ZabBug::AckBeforeSync),
    ("heartbeat-ack", ZabBug::HeartbeatAck),
    ("late-truncation", ZabBug::LateTruncation),
    ("old-epoch-ack", ZabBug::OldEpochAck),
];

const ELECTION: TimerId = TimerId(0);
const TICK: TimerId = TimerId(1);
const LOAD: TimerId = TimerId(2);

#[derive(Debug, Serialize, Deserialize)]
pub enum ZabMessage {
    NewEpoch {
        epoch: u64,
    },
    AckEpoch {
        epoch: u64,
        current: u64,
        history: Vec<u64>,
    },
    NewLeader {
        epoch: u64,
        history: Vec<u64>,
    },
    /// Without new entries, it is a heartbeat.
    Propose {
        epoch: u64,
        first: usize,
        entries: Vec<u64>,
        commit: usize,
    },
    Ack {
        epoch: u64,
        length: usize,
    },
    NeedSync {
        epoch: u64,
    },
    Rejected {
        epoch: u64,
    },
}

#[derive(Serialize, Deserialize)]
enum ZabRecord {
    AcceptedEpoch(u64),
    /// Sets the current epoch, and replaces the history from `first` on.
    History {
        epoch: u64,
        first: usize,
        entries: Vec<u64>,
    },
}

#[derive(Default)]
enum ZabRole {
    /// The node has not synchronised with a leader since it started or campaigned.
    #[default]
    Looking,
    Follower,
    /// The current epoch and the history that each node has reported.
    Candidate(BTreeMap<NodeId, (u64, Vec<u64>)>),
    /// The length that each node has acknowledged.
    Leader(BTreeMap<NodeId, usize>),
}

#[derive(Default)]
pub struct SmallZab {
    bug: ZabBug,
    batch: usize,
    log: GatedLog<ZabRecord, ZabMessage>,
    accepted_epoch: u64,
    /// The history is a prefix of that of this epoch's leader, and includes all that the leader began with.
    current_epoch: u64,
    history: Vec<u64>,
    commit: usize,
    role: ZabRole,
}

impl SmallZab {
    pub fn new(bug: ZabBug, batch: usize) -> Self {
        SmallZab { bug, batch, ..Self::default() }
    }

    fn wait_for_leader(cx: &mut Context<Self>) {
        let timeout = Duration::from_millis(150 + cx.random.below(150));
        cx.set_timer(ELECTION, timeout);
    }

    fn accept_epoch(&mut self, epoch: u64, cx: &mut Context<Self>) {
        Self::wait_for_leader(cx);
        if epoch > self.accepted_epoch {
            self.accepted_epoch = epoch;
            self.log.append(ZabRecord::AcceptedEpoch(epoch));
            if !matches!(self.role, ZabRole::Follower) {
                self.role = ZabRole::Looking;
            }
        }
    }

    fn follows(&self, epoch: u64) -> bool {
        matches!(self.role, ZabRole::Follower) && epoch == self.current_epoch
    }

    /// Replaces the history from `first` on, and returns the record of this change.
    fn replace(&mut self, epoch: u64, first: usize, entries: &[u64]) -> ZabRecord {
        assert!(first >= self.commit, "the committed entry {} is overwritten", first + 1);
        self.current_epoch = epoch;
        self.history.truncate(first);
        self.history.extend(entries);
        ZabRecord::History { epoch, first, entries: entries.to_vec() }
    }

    fn store(&mut self, epoch: u64, first: usize, entries: &[u64]) {
        let record = self.replace(epoch, first, entries);
        self.log.append(record);
    }

    fn common_prefix(&self, history: &[u64]) -> usize {
        self.history.iter().zip(history).take_while(|(own, other)| own == other).count()
    }

    fn acknowledge(&mut self, to: NodeId, is_early: bool, cx: &mut Context<Self>) {
        let ack = ZabMessage::Ack { epoch: self.current_epoch, length: self.history.len() };
        if is_early { cx.send(to, &ack) } else { self.log.send_when_durable(to, ack) }
    }

    fn campaign(&mut self, cx: &mut Context<Self>) {
        let epoch = (self.accepted_epoch / 3 + 1) * 3 + u64::from(cx.node.0);
        self.accept_epoch(epoch, cx);
        self.role = ZabRole::Candidate(BTreeMap::new());
        for to in cx.nodes.iter() {
            self.log.send_when_durable(to, ZabMessage::NewEpoch { epoch });
        }
    }

    fn on_ack_epoch(&mut self, from: NodeId, report: (u64, Vec<u64>), cx: &mut Context<Self>) {
        let ZabRole::Candidate(reports) = &mut self.role else { return };
        reports.insert(from, report);
        if reports.len() < cx.nodes.majority() {
            return;
        }
        let newest = reports.values().max_by_key(|(epoch, history)| (*epoch, history.len()));
        let (_, history) = newest.expect("a quorum has reported").clone();
        let epoch = self.accepted_epoch;
        cx.log(format!("{} leads term {epoch}", cx.node));
        self.role = ZabRole::Leader(BTreeMap::new());
        let first = self.common_prefix(&history);
        self.store(epoch, first, &history[first..]);
        self.acknowledge(cx.node, false, cx);
        cx.broadcast(&ZabMessage::NewLeader { epoch, history });
    }

    fn on_new_leader(&mut self, from: NodeId, epoch: u64, history: &[u64], cx: &mut Context<Self>) {
        self.role = ZabRole::Follower;
        let first = self.common_prefix(history);
        // A late copy of this message must not remove what the same leader has proposed since.
        if epoch > self.current_epoch || first < history.len() {
            if self.bug == ZabBug::EpochBeforeHistory {
                self.store(epoch, self.history.len(), &[]);
                let record = self.replace(epoch, first, &history[first..]);
                self.log.append_in_later_write(record);
            } else {
                self.store(epoch, first, &history[first..]);
            }
        }
        self.acknowledge(from, self.bug == ZabBug::AckBeforeSync, cx);
    }

    fn on_propose(&mut self, from: NodeId, first: usize, entries: &[u64], cx: &mut Context<Self>) {
        let length = self.history.len();
        let end = first + entries.len();
        if end > length {
            self.store(self.current_epoch, length, &entries[length - first..]);
        } else if self.bug == ZabBug::LateTruncation && end < length && !entries.is_empty() {
            self.store(self.current_epoch, end.max(self.commit), &[]);
        }
        self.acknowledge(from, self.bug == ZabBug::HeartbeatAck && end <= length, cx);
    }

    fn on_ack(&mut self, from: NodeId, length: usize, cx: &mut Context<Self>) {
        let ZabRole::Leader(acknowledged) = &mut self.role else { return };
        if acknowledged.get(&from).is_some_and(|known| *known >= length) {
            return;
        }
        acknowledged.insert(from, length);
        let mut lengths: Vec<_> = acknowledged.values().copied().collect();
        lengths.sort_unstable();
        self.apply(lengths.into_iter().nth_back(cx.nodes.majority() - 1).unwrap_or(0), cx);
        if from != cx.node && length < self.history.len() {
            self.replicate(from, cx);
        }
    }

    fn replicate(&self, to: NodeId, cx: &mut Context<Self>) {
        let ZabRole::Leader(acknowledged) = &self.role else { return };
        let first = acknowledged.get(&to).copied().unwrap_or(self.history.len());
        let entries = self.history.iter().skip(first).take(self.batch).copied().collect();
        cx.send(to, &ZabMessage::Propose { epoch: self.current_epoch, first, entries, commit: self.commit });
    }

    fn apply(&mut self, commit: usize, cx: &mut Context<Self>) {
        for value in self.history.iter().take(commit).skip(self.commit) {
            self.commit += 1;
            cx.log(format_args!("applies {value} at index {}", self.commit));
        }
    }
}

impl TypedProcess for SmallZab {
    type Message = ZabMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<Self>) {
        self.log.open(start, cx.out);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<Self>) {
        let leads = matches!(self.role, ZabRole::Leader(_));
        match id {
            ELECTION if leads => return,
            ELECTION => return self.campaign(cx),
            TICK => cx.set_timer(TICK, Duration::from_millis(50)),
            _ => {
                let pause = Duration::from_millis(1 + cx.random.below(100));
                cx.set_timer(LOAD, pause);
                if leads {
                    self.store(self.current_epoch, self.history.len(), &[cx.random.below(1 << 30)]);
                    self.acknowledge(cx.node, false, cx);
                }
            }
        }
        for peer in cx.nodes.without(cx.node).iter() {
            self.replicate(peer, cx);
        }
    }

    fn receive(&mut self, from: NodeId, message: ZabMessage, cx: &mut Context<Self>) {
        use ZabMessage::*;
        if !self.log.is_recovered() {
            return;
        }
        if let NewEpoch { epoch } | NewLeader { epoch, .. } | Propose { epoch, .. } = message {
            let is_overlooked =
                self.bug == ZabBug::OldEpochAck && matches!(message, Propose { .. }) && self.follows(epoch);
            if epoch < self.accepted_epoch && !is_overlooked {
                return cx.send(from, &Rejected { epoch: self.accepted_epoch });
            }
            self.accept_epoch(epoch, cx);
        }
        match message {
            NewEpoch { epoch } => {
                let history = self.history.clone();
                self.log.send_when_durable(from, AckEpoch { epoch, current: self.current_epoch, history });
            }
            AckEpoch { epoch, current, history } if epoch == self.accepted_epoch => {
                self.on_ack_epoch(from, (current, history), cx)
            }
            NewLeader { epoch, history } => self.on_new_leader(from, epoch, &history, cx),
            Propose { epoch, first, entries, commit }
                if self.follows(epoch) && first <= self.history.len() =>
            {
                self.on_propose(from, first, &entries, cx);
                self.apply(commit, cx);
            }
            Propose { epoch, .. } => cx.send(from, &NeedSync { epoch }),
            Ack { epoch, length } if epoch == self.current_epoch => self.on_ack(from, length, cx),
            NeedSync { epoch } if epoch == self.current_epoch && matches!(self.role, ZabRole::Leader(_)) => {
                cx.send(from, &NewLeader { epoch, history: self.history.clone() });
            }
            Rejected { epoch } if epoch > self.accepted_epoch => self.accept_epoch(epoch, cx),
            _ => {}
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<Self>) {
        while let Some((to, message)) = self.log.next_message() {
            if to == cx.node { self.receive(to, message, cx) } else { cx.send(to, &message) }
        }
        let Some(recovered) = self.log.input(&input, cx.out) else { return };
        for record in recovered {
            match record {
                ZabRecord::AcceptedEpoch(epoch) => self.accepted_epoch = epoch,
                ZabRecord::History { epoch, first, entries } => _ = self.replace(epoch, first, &entries),
            }
        }
        self.timer(TICK, cx);
        self.timer(LOAD, cx);
        Self::wait_for_leader(cx);
    }
}

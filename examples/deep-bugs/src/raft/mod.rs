//! A small Raft: elections, a replicated register store, a write-ahead log, and reads through ReadIndex.
//! It has no snapshots and no changes of membership.

mod bugs;
mod inputs;

pub use bugs::{BUGS, RaftBug};

use crate::clients::{BenchRequest, BenchResponse};
use seedfast_boundary::{Duration, NodeId, PeerSet, TimerId};
use seedfast_protocol::RaftStep;
use seedfast_typed::{Context, ReplyTo, TypedWal};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct TermEntry {
    pub term: u64,
    pub put: Option<(u16, u64)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum SmallRaftMessage {
    RequestVote { term: u64, last: (u64, usize) },
    Vote { term: u64 },
    Append { term: u64, prev: (u64, usize), entries: Vec<TermEntry>, commit: usize },
    Appended { term: u64, index: usize },
    Rejected { term: u64, hint: usize },
    ReadIndex { term: u64, id: u64 },
    ReadAt { term: u64, id: u64, index: usize },
    Confirm { term: u64, round: u64 },
    Confirmed { term: u64, round: u64 },
}

#[derive(Serialize, Deserialize)]
enum SmallRaftRecord {
    Term(u64, Option<u8>),
    /// Replaces the log from this index on.
    Entry(usize, TermEntry),
}

/// A client's read on any node. `index` is known once the leader has confirmed it.
struct WaitingGet {
    key: u16,
    reply: ReplyTo,
    index: Option<usize>,
    ticks: u32,
}

/// A read for which the leader asks a quorum whether it still leads.
struct ConfirmationRound {
    name: u64,
    from: NodeId,
    id: u64,
    index: usize,
    acks: PeerSet,
}

const ELECTION: TimerId = TimerId(0);
const TICK: TimerId = TimerId(1);

#[derive(Default)]
pub struct SmallRaft {
    bug: RaftBug,
    /// The most entries in one message.
    batch: usize,
    wal: TypedWal<SmallRaftRecord>,
    is_recovered: bool,
    term: u64,
    vote: Option<NodeId>,
    log: Vec<TermEntry>,
    /// Records of terms that are not durable yet. No vote or acknowledgement leaves while there is one.
    unsynced_terms: usize,
    /// For each entry on its way to the disk, whether the log still has it.
    unsynced_entries: VecDeque<(usize, bool)>,
    durable: usize,
    /// Messages that wait until the log is durable up to their index.
    held: Vec<(usize, NodeId, SmallRaftMessage)>,
    leader: Option<NodeId>,
    votes: Option<PeerSet>,
    /// The next and the matched index of each follower.
    peers: BTreeMap<NodeId, (usize, usize)>,
    commit: usize,
    store: BTreeMap<u16, u64>,
    writes: BTreeMap<usize, ReplyTo>,
    reads: BTreeMap<u64, WaitingGet>,
    rounds: VecDeque<ConfirmationRound>,
    last_round: u64,
}

type RaftTurn<'a, 'b> = &'a mut Context<'b, SmallRaft>;

impl SmallRaft {
    pub fn new(bug: RaftBug, batch: usize) -> Self {
        SmallRaft { bug, batch, ..SmallRaft::default() }
    }

    fn leads(&self, cx: RaftTurn) -> bool {
        self.leader == Some(cx.node)
    }

    fn position(&self, index: usize) -> (u64, usize) {
        (index.checked_sub(1).map_or(0, |at| self.log[at].term), index)
    }

    fn wait_for_leader(cx: RaftTurn) {
        let timeout = Duration::from_millis(150 + cx.random.below(150));
        cx.set_timer(ELECTION, timeout);
    }

    fn save_term(&mut self) {
        self.unsynced_terms += 1;
        self.wal.append(SmallRaftRecord::Term(self.term, self.vote.map(|node| node.0)));
    }

    fn enter(&mut self, term: u64, cx: RaftTurn) {
        if self.leads(cx) {
            Self::wait_for_leader(cx);
        }
        (self.term, self.vote, self.leader, self.votes) = (term, None, None, None);
        self.rounds.clear();
        self.held.clear();
        for (_, reply) in std::mem::take(&mut self.writes) {
            reply.respond(&BenchResponse::InDoubt, cx.out);
        }
        self.save_term();
    }

    fn store_entry(&mut self, index: usize, entry: TermEntry, cx: RaftTurn) {
        if index <= self.log.len() {
            assert!(index > self.commit, "the committed entry {index} is overwritten");
            cx.out.sometimes(true, "truncated");
            self.log.truncate(index - 1);
            self.durable = self.durable.min(index - 1);
            for (at, is_kept) in &mut self.unsynced_entries {
                cx.out.sometimes(*at >= index, "truncated-unsynced");
                *is_kept &= *at < index || self.bug == RaftBug::StaleFlush;
            }
        }
        cx.step(|| RaftStep::Appends { index: index as u64, terms: vec![entry.term] });
        self.log.push(entry);
        self.unsynced_entries.push_back((index, true));
        self.wal.append(SmallRaftRecord::Entry(index, entry));
    }

    fn release(&mut self, cx: RaftTurn) {
        if self.unsynced_terms == 0 {
            let durable = if self.bug == RaftBug::EarlyAck { usize::MAX } else { self.durable };
            for (_, to, message) in self.held.extract_if(.., |held| held.0 <= durable) {
                cx.send(to, &message);
            }
        }
    }

    fn replicate(&mut self, to: NodeId, cx: RaftTurn) {
        let next = self.peers[&to].0;
        let entries: Vec<_> = self.log[next - 1..].iter().take(self.batch).copied().collect();
        self.peers.get_mut(&to).expect("a peer").0 += entries.len();
        cx.send(
            to,
            &SmallRaftMessage::Append {
                term: self.term,
                prev: self.position(next - 1),
                entries,
                commit: self.commit,
            },
        );
    }

    fn replicate_to_all(&mut self, cx: RaftTurn) {
        for peer in cx.nodes.without(cx.node).iter() {
            self.replicate(peer, cx);
        }
    }

    fn propose(&mut self, put: Option<(u16, u64)>, cx: RaftTurn) {
        self.store_entry(self.log.len() + 1, TermEntry { term: self.term, put }, cx);
        self.replicate_to_all(cx);
    }

    fn count_replicas(&mut self, cx: RaftTurn) {
        let own = if self.bug == RaftBug::SelfCount { self.log.len() } else { self.durable };
        let mut matched: Vec<_> = self.peers.values().map(|peer| peer.1).chain([own]).collect();
        matched.sort_unstable_by(|a, b| b.cmp(a));
        let index = matched[cx.nodes.majority() - 1].min(self.log.len());
        if index > self.commit {
            let decisive = if self.bug == RaftBug::CommitStall { self.commit + 1 } else { index };
            let is_own = self.position(decisive).0 == self.term;
            cx.out.sometimes(!is_own, "old-term-on-quorum");
            if is_own || self.bug == RaftBug::OldTermCommit {
                self.apply(index, cx);
            }
        }
    }

    fn apply(&mut self, commit: usize, cx: RaftTurn) {
        if self.commit < commit {
            cx.step(|| RaftStep::Commits { index: commit as u64 });
        }
        while self.commit < commit {
            let entry = self.log[self.commit];
            self.commit += 1;
            cx.log(format_args!("applies {:?} of term {} at index {}", entry.put, entry.term, self.commit));
            self.store.extend(entry.put);
            if let Some(reply) = self.writes.remove(&self.commit) {
                reply.respond(&BenchResponse::Written, cx.out);
            }
        }
        for (_, read) in
            self.reads.extract_if(.., |_, read| read.index.is_some_and(|index| index <= self.commit))
        {
            read.reply.respond(&BenchResponse::Value(self.store.get(&read.key).copied()), cx.out);
        }
    }

    fn ask_for_index(&mut self, id: u64, cx: RaftTurn) {
        match self.leader {
            Some(leader) if leader == cx.node => self.begin_round(leader, id, cx),
            Some(leader) => cx.send(leader, &SmallRaftMessage::ReadIndex { term: self.term, id }),
            None => {}
        }
    }

    fn begin_round(&mut self, from: NodeId, id: u64, cx: RaftTurn) {
        if self.position(self.commit).0 != self.term || self.rounds.iter().any(|round| round.id == id) {
            return;
        }
        cx.step(|| RaftStep::BeginsRead { id });
        if self.bug == RaftBug::LocalRead {
            return self.give_index(from, id, self.commit, cx);
        }
        self.last_round += 1;
        let name = if self.bug == RaftBug::ReusedReadId { id } else { self.last_round };
        self.rounds.push_back(ConfirmationRound {
            name,
            from,
            id,
            index: self.commit,
            acks: PeerSet::one(cx.node),
        });
        cx.broadcast(&SmallRaftMessage::Confirm { term: self.term, round: name });
    }

    fn give_index(&mut self, to: NodeId, id: u64, index: usize, cx: RaftTurn) {
        if self.leads(cx) {
            cx.step(|| RaftStep::GrantsRead { id, index: index as u64 });
        }
        if to != cx.node {
            cx.send(to, &SmallRaftMessage::ReadAt { term: self.term, id, index });
        } else if let Some(read) = self.reads.get_mut(&id) {
            read.index.get_or_insert(index);
            self.apply(self.commit, cx);
        }
    }

    fn follow(&mut self, leader: NodeId, cx: RaftTurn) {
        (self.leader, self.votes) = (Some(leader), None);
        if self.bug == RaftBug::VoteErased {
            self.vote = None;
        }
        Self::wait_for_leader(cx);
    }

    pub fn on_request(&mut self, request: BenchRequest, reply: ReplyTo, cx: RaftTurn) {
        match request {
            BenchRequest::Put(key, value) if self.leads(cx) => {
                self.writes.insert(self.log.len() + 1, reply);
                self.propose(Some((key, value)), cx);
            }
            BenchRequest::Get(key) if self.leader.is_some() => {
                let id = cx.random.next() >> 32;
                self.reads.insert(id, WaitingGet { key, reply, index: None, ticks: 0 });
                self.ask_for_index(id, cx);
            }
            _ => reply.respond(&BenchResponse::Refused(self.leader.map(|node| node.0)), cx.out),
        }
    }
}

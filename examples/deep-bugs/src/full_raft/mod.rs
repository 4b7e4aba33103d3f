//! Raft with pre-votes, a check of the quorum, and optionally leases or an operator. It keeps its whole log.

mod bugs;
mod inputs;
mod requests;

pub use bugs::{BUGS, FullRaftBug, LEASE_BUGS, MEMBER_BUGS, OPERATOR_BUGS};
pub use requests::FullRaftRequest;
pub use requests::operator;

use crate::durable::{GatedState, Recorded};
use crate::registers::{RegisterMap, RegisterRequest, RegisterResponse};
use seedfast_protocol::RaftStep;
use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Default)]
pub struct Options {
    pub bug: FullRaftBug,
    pub leases: bool,
    pub changes: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum LoggedCommand {
    Noop,
    Do(RegisterRequest),
    Members(u64),
}

type FullRaftEntry = (u64, LoggedCommand);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FullRaftMessage {
    AskPreVote { term: u64, last: (u64, usize) },
    PreVote { term: u64 },
    AskVote { term: u64, last: (u64, usize) },
    Vote { term: u64 },
    Append { term: u64, after: (u64, usize), entries: Vec<FullRaftEntry>, commit: usize, sent: u64 },
    Ack { term: u64, index: usize, sent: u64 },
    Lacks { term: u64, index: usize, hint: usize },
    Outdated { term: u64 },
    // A handover. The requests of the successor overrule the loyalty to the leader.
    TakeOver { term: u64 },
    ClaimVote { term: u64, last: (u64, usize) },
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum FullRaftRecord {
    Term(u64, Option<u8>),
    Entry(usize, FullRaftEntry),
}

#[derive(Default, Serialize, Deserialize)]
struct FullRaftState {
    term: u64,
    vote: Option<u8>,
    log: Vec<FullRaftEntry>,
    /// The index and the members of each change.
    changes: Vec<(usize, u64)>,
}

impl Recorded for FullRaftState {
    type Record = FullRaftRecord;

    fn apply(&mut self, record: FullRaftRecord) {
        match record {
            FullRaftRecord::Term(term, vote) => (self.term, self.vote) = (term, vote),
            FullRaftRecord::Entry(index, entry) => {
                self.log.truncate(index - 1);
                self.log.push(entry);
                self.changes.retain(|change| change.0 < index);
                if let LoggedCommand::Members(members) = entry.1 {
                    self.changes.push((index, members));
                }
            }
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum FullRaftRole {
    #[default]
    Follower,
    PreCandidate,
    Candidate,
    Leader,
}

#[derive(Clone, Copy, Default)]
struct FullRaftPeer {
    after: usize,
    matched: usize,
    confirmed: u64,
    is_busy: bool,
}

const ELECTION: TimerId = TimerId(0);
const HEARTBEAT: TimerId = TimerId(1);
/// Milliseconds. A node grants no vote for this long after a message of a leader.
const TIMEOUT: u64 = 200;
const QUOTA: u64 = 2048;

#[derive(Default)]
pub struct FullRaft {
    options: Options,
    id: u8,
    all: u64,
    disk: GatedState<FullRaftState, FullRaftMessage>,
    role: FullRaftRole,
    leader: Option<u8>,
    leader_seen: Option<u64>,
    /// Who has voted, or has answered this leader since its last check.
    supporters: u64,
    votes: u32,
    peers: [FullRaftPeer; 8],
    /// The target of a handover.
    successor: Option<NodeId>,
    /// Whether it was no member when it started.
    is_observer: bool,
    commit: usize,
    quota: u64,
    store: RegisterMap,
    waiting: BTreeMap<usize, ReplyTo>,
}

type FullRaftTurn<'a, 'b> = &'a mut Context<'b, FullRaft>;

impl FullRaft {
    pub fn new(options: Options, config: &NodeConfig) -> Self {
        FullRaft { options, id: config.node.0, all: config.nodes.0, ..FullRaft::default() }
    }

    fn has(&self, bug: FullRaftBug) -> bool {
        self.options.bug == bug
    }

    /// Microseconds.
    fn clock(&self, cx: FullRaftTurn) -> u64 {
        (if self.has(FullRaftBug::LeaseWall) { cx.now.wall.0 as u64 } else { cx.now.monotonic.as_nanos() })
            / 1000
    }

    fn term(&self) -> u64 {
        self.disk.state.term
    }

    fn at(&self, index: usize) -> (u64, usize) {
        (index.checked_sub(1).map_or(0, |place| self.disk.state.log[place].0), index)
    }

    fn last(&self) -> (u64, usize) {
        self.at(self.disk.state.log.len())
    }

    fn members(&self) -> PeerSet {
        PeerSet(self.disk.state.changes.last().map_or(self.all, |change| change.1))
    }

    fn is_changing(&self) -> bool {
        self.disk.state.changes.last().is_some_and(|change| change.0 > self.commit)
    }

    fn has_left(&self) -> bool {
        !self.members().contains(NodeId(self.id)) && !self.is_changing()
    }

    fn is_supported(&self) -> bool {
        PeerSet(self.supporters & self.members().0).len() >= self.members().majority()
    }

    fn of_majority(&self, number: fn(&FullRaftPeer) -> u64) -> u64 {
        let mut numbers: Vec<u64> =
            self.members().iter().map(|n| number(&self.peers[n.0 as usize])).collect();
        numbers.sort_unstable();
        numbers[(numbers.len() - 1) / 2]
    }

    fn wait(cx: FullRaftTurn) {
        let timeout = Duration::from_millis(TIMEOUT + cx.random.below(TIMEOUT));
        cx.set_timer(ELECTION, timeout);
    }

    fn step_down(&mut self, cx: FullRaftTurn) {
        if self.role == FullRaftRole::Leader {
            cx.log("steps down");
        }
        (self.role, self.leader) = (FullRaftRole::Follower, None);
        self.successor = None;
        for reply in std::mem::take(&mut self.waiting).into_values() {
            cx.respond(reply, &RegisterResponse::InDoubt);
        }
    }

    fn is_loyal(&self, cx: FullRaftTurn) -> bool {
        let now = self.clock(cx);
        let is_recent = self
            .leader_seen
            .is_some_and(|leader_seen| (leader_seen..leader_seen + TIMEOUT * 1000).contains(&now));
        !self.has(FullRaftBug::NoPreVote) && (self.role == FullRaftRole::Leader || is_recent)
    }

    fn campaign(&mut self, is_handover: bool, cx: FullRaftTurn) {
        let (term, last) = (self.term() + 1, self.last());
        (self.role, self.supporters, self.votes) = (FullRaftRole::Candidate, 0, 0);
        self.disk.write(FullRaftRecord::Term(term, Some(self.id)));
        let candidate = cx.node;
        self.disk.log.step_when_durable(|| RaftStep::Votes { term, candidate }, cx);
        self.disk.send(cx.node, FullRaftMessage::Vote { term });
        for node in self.members().without(cx.node).iter() {
            self.disk.send(
                node,
                if is_handover {
                    FullRaftMessage::ClaimVote { term, last }
                } else {
                    FullRaftMessage::AskVote { term, last }
                },
            );
        }
        Self::wait(cx);
    }

    fn lead(&mut self, cx: FullRaftTurn) {
        cx.log(format_args!("n{} leads term {}", self.id, self.term()));
        cx.step(|| RaftStep::Leads { term: self.term() });
        (self.role, self.quota) = (FullRaftRole::Leader, QUOTA);
        let (after, keeps) = (self.last().1, self.has(FullRaftBug::StaleMatch));
        for peer in &mut self.peers {
            *peer = FullRaftPeer {
                after,
                matched: if keeps { peer.matched } else { 0 },
                ..FullRaftPeer::default()
            };
        }
        self.peers[self.id as usize].matched = 0;
        self.propose(LoggedCommand::Noop, cx);
        cx.set_timer(HEARTBEAT, Duration::from_millis(50));
    }

    fn propose(&mut self, op: LoggedCommand, cx: FullRaftTurn) {
        self.write_entry(self.last().1 + 1, (self.term(), op), cx);
    }

    fn write_entry(&mut self, index: usize, entry: FullRaftEntry, cx: FullRaftTurn) {
        self.disk.write(FullRaftRecord::Entry(index, entry));
        let index = index as u64;
        cx.step(|| RaftStep::Appends { index, terms: vec![entry.0] });
        if let LoggedCommand::Members(voters) = entry.1 {
            cx.step(|| RaftStep::ChangesMembers { index, voters: PeerSet(voters), outgoing: PeerSet::EMPTY });
        }
    }

    fn report_acknowledgement(&mut self, index: usize, cx: FullRaftTurn) {
        let term = self.term();
        self.disk.log.step_when_durable(|| RaftStep::Acknowledges { term, index: index as u64 }, cx);
    }

    fn replicate(&mut self, to: NodeId, cx: FullRaftTurn) {
        let (term, sent, after) = (self.term(), self.clock(cx), self.peers[to.0 as usize].after);
        self.peers[to.0 as usize].is_busy = true;
        if to == cx.node {
            self.report_acknowledgement(self.last().1, cx);
            return self.disk.send(to, FullRaftMessage::Ack { term, index: self.last().1, sent });
        }
        let most = if self.has(FullRaftBug::WholeTransfer) { usize::MAX } else { 16 };
        let entries = self.disk.state.log[after..].iter().take(most).copied().collect();
        cx.send(
            to,
            &FullRaftMessage::Append { term, after: self.at(after), entries, commit: self.commit, sent },
        );
    }

    fn apply(&mut self, commit: usize, cx: FullRaftTurn) {
        if self.commit < commit {
            cx.step(|| RaftStep::Commits { index: commit as u64 });
        }
        while self.commit < commit {
            self.commit += 1;
            if let LoggedCommand::Members(members) = self.disk.state.log[self.commit - 1].1 {
                self.adopt(PeerSet(members), cx);
            }
            let LoggedCommand::Do(request) = self.disk.state.log[self.commit - 1].1 else { continue };
            let response = self.store.apply(request);
            if let Some(reply) = self.waiting.remove(&self.commit) {
                self.quota += 8 - u64::from(self.has(FullRaftBug::QuotaLeak));
                cx.respond(reply, &response);
            }
        }
    }

    fn adopt(&mut self, members: PeerSet, cx: FullRaftTurn) {
        if self.has(FullRaftBug::NewReplicaLacksState)
            && members.contains(cx.node)
            && !cx.nodes.contains(cx.node)
        {
            self.store = RegisterMap::default();
        }
        cx.set_members(self.commit as u64, members);
    }

    fn overwrite(&mut self, index: usize, entry: FullRaftEntry, cx: FullRaftTurn) {
        let discarded = self.disk.state.changes.last().copied().filter(|change| change.0 >= index);
        self.write_entry(index, entry, cx);
        if self.has(FullRaftBug::DiscardedChangeStays) && !matches!(entry.1, LoggedCommand::Members(_)) {
            self.disk.state.changes.extend(discarded);
        }
    }

    fn lease_left(&self, cx: FullRaftTurn) -> u64 {
        let length = if self.has(FullRaftBug::LeaseDrift) { TIMEOUT * 1000 } else { TIMEOUT * 880 };
        (self.of_majority(|peer| peer.confirmed) + length).saturating_sub(self.clock(cx))
    }

    fn has_lease(&self, cx: FullRaftTurn) -> bool {
        let is_valid = self.lease_left(cx) > 0;
        self.at(self.commit).0 == self.term() && (is_valid || self.has(FullRaftBug::LeaseByCheck))
    }
}

pub fn commits_agree(nodes: &[&FullRaft]) -> Result<(), String> {
    for a in nodes {
        if let Some(b) = nodes.iter().find(|b| b.commit >= a.commit && b.at(a.commit) != a.at(a.commit)) {
            return Err(format!("n{} and n{} differ at {}", a.id, b.id, a.commit));
        }
    }
    Ok(())
}

pub fn members_caught_up(nodes: &[&FullRaft]) -> bool {
    let Some(first) = nodes.iter().filter(|node| node.disk.is_up).max_by_key(|node| node.last()) else {
        return false;
    };
    let mut members =
        nodes.iter().filter(|node| node.disk.is_up && first.members().contains(NodeId(node.id)));
    members.all(|node| node.last() == first.last())
}

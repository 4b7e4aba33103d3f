//! How the Raft processes timers, messages, requests and completed writes.

use super::{RaftTurn, SmallRaft, SmallRaftMessage, SmallRaftRecord, TICK};
use crate::clients::BenchResponse;
use seedfast_boundary::{DeviceId, Duration, Input, NodeId, PeerSet, Start, TimerId};
use seedfast_protocol::RaftStep;
use seedfast_typed::{ReplyTo, TypedProcess};

impl TypedProcess for SmallRaft {
    type Message = SmallRaftMessage;

    fn start(&mut self, start: &Start, cx: RaftTurn) {
        self.wal.open(start, DeviceId(0), cx.out);
    }

    fn timer(&mut self, id: TimerId, cx: RaftTurn) {
        if id == TICK {
            cx.set_timer(TICK, Duration::from_millis(50));
            if self.leads(cx) {
                self.replicate_to_all(cx);
                if let Some(round) = self.rounds.back() {
                    cx.broadcast(&SmallRaftMessage::Confirm { term: self.term, round: round.name });
                }
            }
            self.reads.values_mut().for_each(|read| read.ticks += 1);
            for (_, read) in self.reads.extract_if(.., |_, read| read.ticks > 20) {
                read.reply.respond(&BenchResponse::Refused(None), cx.out);
            }
            let late = self.reads.iter().filter(|(_, read)| read.index.is_none() && read.ticks > 1);
            for id in late.map(|(id, _)| *id).collect::<Vec<_>>() {
                cx.out.sometimes(true, "read-retried");
                self.ask_for_index(id, cx);
            }
        } else if !self.leads(cx) {
            self.enter(self.term + 1, cx);
            (self.vote, self.votes) = (Some(cx.node), Some(PeerSet::one(cx.node)));
            self.save_term();
            for peer in cx.nodes.without(cx.node).iter() {
                let last = self.position(self.log.len());
                self.held.push((0, peer, SmallRaftMessage::RequestVote { term: self.term, last }));
            }
            Self::wait_for_leader(cx);
        }
    }

    fn receive(&mut self, from: NodeId, message: SmallRaftMessage, cx: RaftTurn) {
        use SmallRaftMessage::*;
        let (RequestVote { term, .. }
        | Vote { term }
        | Append { term, .. }
        | Appended { term, .. }
        | Rejected { term, .. }
        | ReadIndex { term, .. }
        | ReadAt { term, .. }
        | Confirm { term, .. }
        | Confirmed { term, .. }) = message;
        if !self.is_recovered {
            return;
        }
        if term > self.term {
            self.enter(term, cx);
        } else if term < self.term {
            if matches!(message, Append { .. }) {
                cx.send(from, &Rejected { term: self.term, hint: usize::MAX });
            }
            return;
        }
        match message {
            RequestVote { last, .. }
                if self.vote.is_none_or(|vote| vote == from) && last >= self.position(self.log.len()) =>
            {
                self.vote = Some(from);
                self.save_term();
                self.held.push((0, from, Vote { term }));
                Self::wait_for_leader(cx);
            }
            Vote { .. } => {
                self.votes = self.votes.map(|votes| votes.with(from));
                if self.votes.is_some_and(|votes| votes.len() >= cx.nodes.majority()) {
                    (self.leader, self.votes) = (Some(cx.node), None);
                    cx.step(|| RaftStep::Leads { term });
                    cx.log(format!("{} leads term {term}", cx.node));
                    self.peers = cx
                        .nodes
                        .without(cx.node)
                        .iter()
                        .map(|peer| (peer, (self.log.len() + 1, 0)))
                        .collect();
                    self.propose(None, cx);
                }
            }
            Append { prev, entries, commit, .. } => {
                self.follow(from, cx);
                if prev.1 > self.log.len() || self.position(prev.1) != prev {
                    return cx.send(from, &Rejected { term, hint: self.log.len().min(prev.1 - 1) });
                }
                let last = prev.1 + entries.len();
                for (index, entry) in (prev.1 + 1..).zip(entries) {
                    if self.log.get(index - 1).is_none_or(|known| known.term != entry.term) {
                        self.store_entry(index, entry, cx);
                    }
                }
                self.held.push((last, from, Appended { term, index: last }));
                self.release(cx);
                self.apply(commit.min(last), cx);
            }
            Appended { index, .. } if self.leads(cx) => {
                let peer = self.peers.get_mut(&from).expect("a peer");
                *peer = (peer.0.max(index + 1), peer.1.max(index));
                if peer.0 <= self.log.len() {
                    self.replicate(from, cx);
                }
                self.count_replicas(cx);
            }
            Rejected { hint, .. } if self.leads(cx) => {
                let peer = self.peers.get_mut(&from).expect("a peer");
                if hint < peer.0 - 1 {
                    peer.0 = hint + 1;
                    self.replicate(from, cx);
                }
            }
            ReadIndex { id, .. } if self.leads(cx) => self.begin_round(from, id, cx),
            ReadAt { id, index, .. } => self.give_index(cx.node, id, index, cx),
            Confirm { round, .. } => {
                self.follow(from, cx);
                cx.step(|| RaftStep::Follows { term });
                cx.send(from, &Confirmed { term, round });
            }
            Confirmed { round, .. } => {
                let Some(at) = self.rounds.iter().position(|known| known.name == round) else {
                    return;
                };
                self.rounds[at].acks = self.rounds[at].acks.with(from);
                if self.rounds[at].acks.len() >= cx.nodes.majority() {
                    for round in self.rounds.drain(..=at).collect::<Vec<_>>() {
                        self.give_index(round.from, round.id, round.index, cx);
                    }
                }
            }
            _ => {}
        }
    }

    fn input(&mut self, input: Input, cx: RaftTurn) {
        if let Some((request, reply)) = ReplyTo::request(&input) {
            return self.on_request(request, reply, cx);
        } else if let Some(reply) = ReplyTo::of(&input) {
            return reply.respond(&BenchResponse::Refused(None), cx.out);
        }
        let Some(event) = self.wal.input(&input, cx.out) else {
            return;
        };
        for record in event.records {
            match record {
                SmallRaftRecord::Term(term, vote) if event.is_recovery => {
                    (self.term, self.vote) = (term, vote.map(NodeId))
                }
                // Its log has no `step_when_durable`, so the steps come from the records that have become durable.
                SmallRaftRecord::Term(term, vote) => {
                    self.unsynced_terms -= 1;
                    if let Some(candidate) = vote.map(NodeId) {
                        cx.step(|| RaftStep::Votes { term, candidate });
                    }
                }
                SmallRaftRecord::Entry(index, entry) if event.is_recovery => {
                    self.log.truncate(index - 1);
                    self.log.push(entry);
                    self.durable = index;
                }
                SmallRaftRecord::Entry(index, entry) => {
                    if entry.term == self.term {
                        cx.step(|| RaftStep::Acknowledges { term: entry.term, index: index as u64 });
                    }
                    if let Some((index, true)) = self.unsynced_entries.pop_front() {
                        self.durable = index.min(self.log.len());
                    }
                }
            }
        }
        if event.is_recovery {
            let (last_term, last_index) = self.position(self.log.len());
            cx.step(|| RaftStep::Recovers {
                term: self.term,
                vote: self.vote,
                last_index: last_index as u64,
                last_term,
            });
            self.is_recovered = true;
            cx.set_timer(TICK, Duration::from_millis(50));
            Self::wait_for_leader(cx);
        }
        self.release(cx);
        if self.leads(cx) {
            self.count_replicas(cx);
        }
    }
}

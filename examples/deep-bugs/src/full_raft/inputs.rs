//! How a node handles its timers and messages.

use super::{FullRaft, FullRaftBug, FullRaftMessage, FullRaftRecord, FullRaftRole, FullRaftTurn, HEARTBEAT};

use seedfast_protocol::RaftStep;
use seedfast_protocol::prelude::*;

impl TypedProcess for FullRaft {
    type Message = FullRaftMessage;

    fn start(&mut self, start: &Start, cx: FullRaftTurn) {
        self.disk.log.open(start, DeviceId(0), cx.out);
    }

    fn describe_state(&self) -> Option<String> {
        let (role, term, commit, last) = (self.role, self.term(), self.commit, self.last());
        Some(format!(
            "{role:?} in term {term}, commit {commit}, last {last:?}, members {:05b}",
            self.members().0
        ))
    }

    fn timer(&mut self, id: TimerId, cx: FullRaftTurn) {
        if id == HEARTBEAT {
            if self.role == FullRaftRole::Leader {
                self.members().iter().for_each(|node| self.replicate(node, cx));
                cx.set_timer(HEARTBEAT, Duration::from_millis(50));
            }
            return;
        }
        Self::wait(cx);
        if self.role == FullRaftRole::Leader {
            if !self.is_supported() && !self.has(FullRaftBug::NoCheckQuorum) {
                self.step_down(cx);
            }
            self.supporters = 0;
            self.successor = None;
            return;
        }
        self.leader = None;
        if !self.members().contains(cx.node)
            && (!self.is_changing() || self.has(FullRaftBug::RemovedAbstains))
        {
            return;
        }
        (self.role, self.supporters) = (FullRaftRole::PreCandidate, 1 << self.id);
        if self.has(FullRaftBug::NoPreVote) || self.is_supported() {
            return self.campaign(false, cx);
        }
        cx.multicast(
            self.members(),
            &FullRaftMessage::AskPreVote { term: self.term() + 1, last: self.last() },
        );
    }

    fn receive(&mut self, from: NodeId, message: FullRaftMessage, cx: FullRaftTurn) {
        use FullRaftMessage::*;
        let (AskPreVote { term, .. }
        | PreVote { term }
        | AskVote { term, .. }
        | Vote { term }
        | Append { term, .. }
        | Ack { term, .. }
        | Lacks { term, .. }
        | TakeOver { term }
        | ClaimVote { term, .. }
        | Outdated { term }) = message;
        if !self.disk.is_up || (matches!(message, AskPreVote { .. } | AskVote { .. }) && self.is_loyal(cx)) {
            return;
        }

        let is_stuck = self.has(FullRaftBug::PreVoteStuck);
        if term < self.term() {
            if matches!(message, Append { .. }) || (matches!(message, AskPreVote { .. }) && !is_stuck) {
                cx.send(from, &Outdated { term: self.term() });
            }
            return;
        }
        if term > self.term() && !matches!(message, AskPreVote { .. } | PreVote { .. }) {
            self.disk.write(FullRaftRecord::Term(term, None));
            self.step_down(cx);
        }
        let trusts_successor =
            self.has(FullRaftBug::HandoverToLaggard) && matches!(message, ClaimVote { .. });
        match message {
            TakeOver { .. } if self.members().contains(cx.node) => self.campaign(true, cx),
            AskPreVote { last, .. } if term > self.term() && last >= self.last() => {
                cx.send(from, &PreVote { term: if is_stuck { self.term() } else { term } })
            }
            AskPreVote { .. } => cx.send(from, &Outdated { term: self.term() }),
            PreVote { .. }
                if self.role == FullRaftRole::PreCandidate && (term == self.term() + 1 || is_stuck) =>
            {
                self.supporters |= 1 << from.0;
                if self.is_supported() {
                    self.campaign(false, cx);
                }
            }
            AskVote { last, .. } | ClaimVote { last, .. }
                if self.disk.state.vote.is_none_or(|vote| vote == from.0)
                    && (last >= self.last() || trusts_successor) =>
            {
                self.disk.write(FullRaftRecord::Term(term, Some(from.0)));
                self.disk.log.step_when_durable(|| RaftStep::Votes { term, candidate: from }, cx);
                self.disk.send(from, Vote { term });
                Self::wait(cx);
            }
            Vote { .. } if self.role == FullRaftRole::Candidate => {
                self.supporters |= 1 << from.0;
                self.votes += 1;
                if self.is_supported()
                    || (self.has(FullRaftBug::DoubleVote) && self.votes as usize >= self.members().majority())
                {
                    self.lead(cx);
                }
            }
            Append { after, entries, commit, sent, .. } => {
                (self.role, self.leader, self.leader_seen) =
                    (FullRaftRole::Follower, Some(from.0), Some(self.clock(cx)));
                Self::wait(cx);
                let mut index = after.1;
                if index > self.last().1 || self.at(index) != after {
                    let hint = self.last().1.min(index.saturating_sub(8));
                    return cx.send(from, &Lacks { term, index, hint });
                }
                for entry in entries {
                    index += 1;
                    if index > self.last().1 || self.at(index).0 != entry.0 {
                        assert!(index > self.commit, "the committed entry {index} is overwritten");
                        self.overwrite(index, entry, cx);
                    }
                }
                self.apply(commit.min(index), cx);
                self.report_acknowledgement(index, cx);
                if self.is_observer && self.has(FullRaftBug::ObserverSkipsSync) {
                    return cx.send(from, &Ack { term, index, sent });
                }
                self.disk.send(from, Ack { term, index, sent });
            }
            Ack { index, sent, .. } if self.role == FullRaftRole::Leader => {
                self.supporters |= 1 << from.0;
                let peer = &mut self.peers[from.0 as usize];
                peer.is_busy &= index <= peer.after && index < self.disk.state.log.len();
                (peer.after, peer.matched) = (peer.after.max(index), peer.matched.max(index));
                peer.confirmed = peer.confirmed.max(sent);
                let replicated = (self.of_majority(|peer| peer.matched as u64) as usize).min(self.last().1);
                if self.at(replicated).0 == term {
                    self.apply(replicated, cx);
                }
                if self.successor == Some(from)
                    && (index == self.last().1 || self.has(FullRaftBug::HandoverToLaggard))
                {
                    cx.send(from, &TakeOver { term });
                }
                if self.has_left() && !self.has(FullRaftBug::RemovedLeaderStays) {
                    self.step_down(cx);
                } else if self.has(FullRaftBug::Storm) && from != cx.node {
                    self.replicate(from, cx);
                }
            }
            Lacks { index, hint, .. } if self.role == FullRaftRole::Leader => {
                self.supporters |= 1 << from.0;
                let peer = &mut self.peers[from.0 as usize];
                let after = hint.max(peer.matched);
                if peer.after == index && after < index {
                    (peer.after, peer.is_busy) = (after, false);
                }
            }
            _ => {}
        }
    }

    fn input(&mut self, input: Input, cx: FullRaftTurn) {
        if matches!(input, Input::EndOfBurst) && self.role == FullRaftRole::Leader {
            for node in self.members().iter() {
                let peer = self.peers[node.0 as usize];
                if !peer.is_busy && peer.after < self.last().1 {
                    self.replicate(node, cx);
                }
            }
        }
        if self.disk.input(&input, cx) {
            let (last_term, last_index) = self.last();
            let vote = self.disk.state.vote.map(NodeId);
            cx.step(|| RaftStep::Recovers {
                term: self.term(),
                vote,
                last_index: last_index as u64,
                last_term,
            });
            self.is_observer = !self.members().contains(cx.node);
            self.leader_seen = (!self.has(FullRaftBug::LeaseRestart)).then(|| self.clock(cx));
            Self::wait(cx);
        }
    }
}

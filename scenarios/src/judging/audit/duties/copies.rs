//! A leader repeats a proposal that a peer has lost. The wait doubles with each copy, is at least twice what votes usually
//! take, and becomes short again after progress or when a silent peer returns.

use super::super::term::TermRecord;
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::Message;
use seedfast_core::paxos::{Slot, ValueId};
use seedfast_core::{Duration, Instant, NodeId, PeerSet};
use std::collections::BTreeMap;

/// Number of slots that a leader repeats at once.
const MOST_COPIES: usize = 64;

/// A proposal that is still in the log.
#[derive(Default)]
struct TrackedProposal {
    value: ValueId,
    proposed: Instant,
    sent: Instant,
    /// The last round before it was sent, once its burst has ended.
    round: Option<u64>,
    wait: Duration,
    replied: PeerSet,
    written: PeerSet,
    is_decided: bool,
}

/// The proposals of one term, and how long their votes take.
#[derive(Default)]
pub(super) struct CopyDuties {
    proposals: BTreeMap<Slot, TrackedProposal>,
    last_replies: BTreeMap<NodeId, Instant>,
    decided_at_timer: Slot,
    round_before: u64,
    /// The longest of the last times that the other members of a quorum took to vote.
    pub(super) usual: Duration,
    /// The slots in which they have voted and the leader has not, and since when.
    pub(super) outpaced: Vec<(Slot, Instant)>,
    /// By how much each of the leader's votes of this turn came later than theirs.
    pub(super) lags: Vec<Duration>,
}

impl CopyDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>, term: &TermRecord) -> Verdict {
        self.note_reply(turn, term);
        self.note_observations(turn);
        if turn.is_timer(Timer::Retransmit) {
            self.judge_timer(turn, term)?;
        }
        for (_, message) in &turn.messages.sent {
            let Message::Accept(accept) = message else { continue };
            require!("I43", !accept.entries.is_empty(), "an accept has no proposal");
            for entry in &accept.entries {
                if let Some(proposal) = self.proposals.get_mut(&entry.slot) {
                    (proposal.sent, proposal.round) = (turn.now, proposal.round.and(Some(term.round)));
                }
            }
        }
        if turn.ends_burst() || turn.before.leads.is_none() {
            for proposal in self.proposals.values_mut().rev().take_while(|proposal| proposal.round.is_none())
            {
                (proposal.sent, proposal.round) = (turn.now, Some(self.round_before));
            }
        }
        self.round_before = term.round;
        Ok(())
    }

    /// Checks that a leader is not deposed by the decision of its own proposals.
    pub(super) fn judge_end(&self, turn: &DutyTurn<'_>) -> Verdict {
        if let Some((_, Message::Learn(learn))) = turn.received().filter(|_| !turn.ends_configuration) {
            let mut new = learn.entries.iter().filter(|entry| entry.slot >= turn.before.decided);
            let is_superseded =
                new.any(|entry| self.proposals.get(&entry.slot).is_none_or(|own| own.value != entry.id));
            require!("I29", is_superseded, "a leader steps down because it learns its own values");
        }
        Ok(())
    }

    fn note_reply(&mut self, turn: &DutyTurn<'_>, term: &TermRecord) {
        let Some((from, message)) = turn.received().filter(|(from, _)| turn.peers().contains(*from)) else {
            return;
        };
        let (ballot, slots) = match message {
            Message::Accepted(accepted) => {
                (accepted.ballot, accepted.first..accepted.first.plus(accepted.count.into()))
            }
            Message::HeartbeatReply(reply) => (reply.ballot, Slot(0)..Slot(0)),
            Message::LeaseGrant(grant) => (grant.ballot, Slot(0)..Slot(0)),
            _ => return,
        };
        if Some(ballot) != turn.after.leads {
            return;
        }
        if self.last_replies.insert(from, turn.now).unwrap_or(term.begun) + turn.config.heartbeat.times(3)
            < turn.now
        {
            self.proposals.values_mut().for_each(|proposal| proposal.wait = turn.config.retransmit);
        }
        for (slot, proposal) in self.proposals.range_mut(slots) {
            let was_quorum = turn.is_quorum(proposal.replied);
            proposal.replied = proposal.replied.with(from);
            if !was_quorum && turn.is_quorum(proposal.replied) {
                self.usual = turn.now.since(proposal.proposed).max(self.usual.over(2));
                self.outpaced.extend((!proposal.replied.contains(turn.me)).then_some((*slot, turn.now)));
            }
        }
    }

    fn note_observations(&mut self, turn: &DutyTurn<'_>) {
        self.lags.clear();
        for observed in &turn.messages.observed {
            match *observed {
                Observation::Propose { slot, value, .. } => {
                    self.proposals.insert(
                        slot,
                        TrackedProposal {
                            value,
                            proposed: turn.now,
                            wait: turn.config.retransmit,
                            ..TrackedProposal::default()
                        },
                    );
                }
                Observation::Accept { vote } => {
                    self.proposals
                        .entry(vote.slot)
                        .and_modify(|proposal| proposal.replied = proposal.replied.with(turn.me));
                    let since = self.outpaced.extract_if(.., |(slot, _)| *slot == vote.slot).next();
                    self.lags.push(since.map_or(Duration::ZERO, |(_, since)| turn.now.since(since)));
                }
                Observation::RemoteVote { voter, vote, .. } => {
                    self.proposals
                        .entry(vote.slot)
                        .and_modify(|proposal| proposal.written = proposal.written.with(voter));
                }
                Observation::Decide { slot, .. } => {
                    self.proposals.entry(slot).and_modify(|proposal| proposal.is_decided = true);
                }
                Observation::Trim { below } => {
                    self.proposals = self.proposals.split_off(&below);
                    self.outpaced.retain(|(slot, _)| *slot >= below);
                }
                _ => {}
            }
        }
    }

    fn judge_timer(&mut self, turn: &DutyTurn<'_>, term: &TermRecord) -> Verdict {
        let (config, decided) = (turn.config, turn.after.decided);
        let has_progress = std::mem::replace(&mut self.decided_at_timer, decided) < decided;
        let mut copies = 0;
        for (slot, proposal) in
            self.proposals.range_mut(decided..).filter(|(_, proposal)| !proposal.is_decided)
        {
            if has_progress {
                proposal.wait = proposal.wait.min(config.election_min.max(config.retransmit));
            }
            let has_slot = |message: &Message| matches!(message, Message::Accept(accept) if accept.entries.iter().any(|entry| entry.slot == *slot));
            let receivers: PeerSet =
                turn.peers().iter().filter(|peer| turn.messages.sent_to(*peer).any(has_slot)).collect();
            if let Some(round) = proposal.round {
                let (waited, wait) = (
                    turn.now.since(proposal.sent),
                    proposal.wait.max(self.usual.times(2).min(config.election_min)),
                );
                let lacking = term
                    .peers_with(|peer| peer.round > round)
                    .and(turn.peers())
                    .and(PeerSet(!(proposal.replied.0 | proposal.written.0)));
                require!(
                    "I43",
                    waited >= wait || receivers.is_empty(),
                    "slot {slot} is sent again after {waited} instead of {wait}"
                );
                require!(
                    "I42",
                    waited < wait || copies >= MOST_COPIES || receivers == lacking,
                    "{lacking:?} have lost slot {slot} for {waited}, and {receivers:?} get it again"
                );
            }
            if !receivers.is_empty() {
                proposal.wait = proposal.wait.times(2).min(config.election_max.times(4));
                copies += 1;
            }
        }
        Ok(())
    }
}

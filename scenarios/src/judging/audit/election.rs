//! Elections are neither needless nor held up (I29): a replica campaigns only if it could lead and a quorum or the leader
//! agrees, and it refuses a pre-vote only if it has a reason to.

use super::exchange::TurnExchange;
use super::{AuditedTurn, PATIENCE, SLACK};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Accept, Heartbeat, Message, PreVote, Prepare};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Input, Instant, NodeId, PeerSet};
use seedfast_sim::BTreeMap;

/// What one incarnation has seen of the elections of one configuration.
#[derive(Default)]
pub(super) struct ElectionAudit {
    /// The last sign of any leader or candidate that has a chance, this replica included.
    contact: Option<Instant>,
    /// The last message of the leader or the candidate that has this replica's promise.
    supported: Option<Instant>,
    /// The last new part of a promise that this replica has sent since its leader's last accept or heartbeat.
    promise_sent: Option<PromisePart>,
    /// The highest promise that a peer has reported.
    highest: Ballot,
    grants: BTreeMap<Ballot, PeerSet>,
    /// When each peer last replied to a pre-vote.
    replied: BTreeMap<NodeId, Instant>,
    /// Whether the next campaign needs no pre-vote, because the term of the leader has ended as planned.
    is_successor: bool,
    drained_since: Option<Instant>,
    abstains_since: Option<Instant>,
    /// The ballot of the last pre-vote, unless it has won or a higher one may have been seen.
    reusable: Option<Ballot>,
}

/// A promise of `ballot` that was sent `at` that time, with the votes before `end`.
struct PromisePart {
    ballot: Ballot,
    end: Slot,
    at: Instant,
}

impl ElectionAudit {
    pub(super) fn enter_configuration(&mut self) {
        *self = ElectionAudit {
            is_successor: true,
            replied: std::mem::take(&mut self.replied),
            ..Self::default()
        };
    }

    pub(super) fn judge(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
    ) -> Verdict {
        let TurnExchange { messages, before, after, .. } = *exchange;
        let now = turn.now.monotonic;
        if messages.has_stepped_down {
            self.supported = None;
        }
        if messages.abstains {
            self.abstains_since = Some(now);
        }
        self.reusable.take_if(|ballot| after.leads.is_some() || may_outbid(turn, exchange, *ballot));
        // The replica enters the configuration of a snapshot anew.
        if messages.has_installed {
            self.highest = Ballot::ZERO;
        }
        if after.steering.is_drained != before.steering.is_drained {
            self.drained_since = after.steering.is_drained.then_some(now);
        }
        if let Some((from, message)) = messages.received.as_ref().filter(|_| exchange.is_voter) {
            self.received(turn, exchange, *from, message)?;
        }
        for (_, message) in &messages.sent {
            match message {
                Message::Prepare(_) => self.contact = Some(now),
                Message::Promise(promise) => {
                    self.promise_sent
                        .take_if(|part| part.ballot != promise.ballot || part.end <= promise.from);
                    self.promise_sent.get_or_insert(PromisePart {
                        ballot: promise.ballot,
                        end: promise.to,
                        at: now,
                    });
                }
                Message::PreVote(pre_vote) => {
                    self.judge_pre_vote(turn, exchange, pre_vote.ballot)?;
                    self.reusable = Some(pre_vote.ballot);
                }
                Message::Volunteer(_) => self.judge_volunteer(turn, exchange)?,
                _ => {}
            }
        }
        if after.promised > before.promised {
            let (ballot, granted) = (after.promised, self.grants.remove(&after.promised).unwrap_or_default());

            let is_agreed =
                std::mem::take(&mut self.is_successor) || turn.is_quorum(granted, turn.members.voters);
            require!(
                "I29",
                "pre-vote-quorum",
                ballot.node() != turn.me || is_agreed,
                "a campaign for {ballot} begins with the pre-votes of only {granted:?}"
            );
        }
        Ok(())
    }

    fn received(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
        from: NodeId,
        message: &Message,
    ) -> Verdict {
        let (now, after) = (turn.now.monotonic, exchange.after);
        match *message {
            // A late prepare does not show that the leader is still alive.
            Message::Prepare(_) if after.leader.is_some() => {}
            Message::Prepare(Prepare { ballot, .. }) if ballot == after.promised => {
                self.contact = Some(now);
                // A candidate that has had the promise for a whole timeout may never win, and may be given up (I27).
                let is_overdue = |part: &PromisePart| part.ballot == ballot && !turn.is_within(part.at, 1);
                if !self.promise_sent.as_ref().is_some_and(is_overdue) {
                    self.supported = Some(now);
                }
            }
            Message::Accept(Accept { ballot, .. }) | Message::Heartbeat(Heartbeat { ballot, .. })
                if ballot == after.promised =>
            {
                (self.contact, self.supported, self.promise_sent) = (Some(now), Some(now), None);
            }
            Message::Promise(_) => self.contact = Some(now),
            Message::Reject(reject) => self.highest = self.highest.max(reject.promised),
            Message::PreVote(pre_vote) => return self.judge_reply(turn, exchange, from, pre_vote),
            Message::PreVoteReply(reply) => {
                self.highest = self.highest.max(reply.promised);
                self.replied.insert(from, now);
                if reply.granted {
                    let granted = self.grants.entry(reply.ballot).or_default();
                    *granted = granted.with(from);
                }
            }
            Message::TakeOver(take_over) => {
                let is_current =
                    take_over.ballot == exchange.before.promised && now.as_nanos() < take_over.expires;
                self.is_successor |= is_current && !after.steering.is_drained;
            }
            _ => {}
        }
        Ok(())
    }

    fn judge_reply(
        &self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
        from: NodeId,
        pre_vote: PreVote,
    ) -> Verdict {
        let (PreVote { ballot, decided }, own) = (pre_vote, exchange.before);
        let Some(Message::PreVoteReply(reply)) = exchange.messages.sent_to(from).next() else {
            return super::broken_rule(
                "I42",
                "pre-vote-reply",
                format!("the pre-vote for {ballot} gets no reply"),
            );
        };
        let is_retry = ballot == own.promised && own.leader.is_none();
        let is_open = |follows: bool| is_retry || ballot > own.promised && !follows;
        if reply.granted {
            require!(
                "I29",
                "leader-protected",
                is_open(self.supported.is_some_and(|at| turn.is_recent(at))),
                "a pre-vote for {ballot} is granted against {}",
                own.promised
            );
            // Without a state, this replica may have votes that the sender can get only in phase 1.
            let is_behind =
                decided < own.first || turn.is_far_behind(decided, own.decided) && turn.has_state();
            require!(
                "I29",
                "candidate-close",
                !is_behind,
                "{from} gets a pre-vote at slot {decided}, far behind {}",
                own.decided
            );
        } else {
            let follows = self.contact.is_some_and(|at| turn.is_within(at, 1));
            let has_reason = own.leads.is_some() || decided < own.decided || !is_open(follows);
            require!(
                "I42",
                "pre-vote-granted",
                has_reason || exchange.has_region,
                "the pre-vote for {ballot} is refused without a reason"
            );
        }
        Ok(())
    }

    fn judge_pre_vote(
        &self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
        ballot: Ballot,
    ) -> Verdict {
        let (before, timeout) = (exchange.before, turn.config.election_max);
        let could_lead =
            exchange.is_voter && turn.has_state() && !turn.replica.is_stalled(turn.now, timeout.times(SLACK));
        require!(
            "I29",
            "candidate-fit",
            could_lead,
            "a replica without a vote, a state or a working device asks for {ballot}"
        );
        require!(
            "I29",
            "ballot-high-enough",
            ballot >= self.highest,
            "a pre-vote asks for {ballot}, below the known {}",
            self.highest
        );
        if turn.is_timer(Timer::Election) && before.steering.priority == 0 {
            let is_early =
                self.supported.is_some_and(|at| turn.now.monotonic < at + turn.config.election_min);
            require!(
                "I29",
                "early-election",
                !is_early,
                "a pre-vote begins although {} is alive",
                before.promised
            );
            require!(
                "I40",
                "leader-forgotten",
                exchange.after.leader.is_none(),
                "a leader is still named after its timeout"
            );
        }
        if let Some(since) = self.abstains_since {
            let waited = turn.now.monotonic.since(since);
            require!(
                "I29",
                "abstention",
                waited >= timeout,
                "a leader that gave way campaigns again after {waited}"
            );
        }
        if let Some(failed) = self.reusable.filter(|asked| *asked == before.promised) {
            require!(
                "I43",
                "ballot-reused",
                ballot == failed,
                "{ballot} costs new promises although {failed} is not outbid"
            );
        }
        if let Some(since) = self.drained_since {
            let waited = turn.now.monotonic.since(self.supported.map_or(since, |at| at.max(since)));
            require!(
                "I34",
                "drained-abstains",
                waited >= timeout,
                "a drained replica campaigns after only {waited} without a leader"
            );
        }
        Ok(())
    }

    fn judge_volunteer(
        &self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
    ) -> Verdict {
        let reached: PeerSet = self
            .replied
            .iter()
            .filter(|(_, at)| turn.is_within(**at, PATIENCE))
            .map(|(peer, _)| *peer)
            .collect();
        // The check may have begun in the previous configuration, whose voters count then.
        require!(
            "I34",
            "volunteer-quorum",
            reached.len() + 1 >= turn.members.voters.majority(),
            "a replica that reaches only {reached:?} offers to lead"
        );
        if let Some((_, Message::PreVoteReply(reply))) = exchange.messages.received {
            let is_close = !turn.is_far_behind(exchange.after.decided, reply.decided);
            require!(
                "I34",
                "volunteer-close",
                is_close,
                "a replica far behind slot {} offers to lead",
                reply.decided
            );
        }
        Ok(())
    }
}

/// Whether the input of a turn may have shown a ballot above `own`. Even a refused frame can.
fn may_outbid<M>(turn: &AuditedTurn<'_, M>, exchange: &TurnExchange<'_>, own: Ballot) -> bool {
    match &exchange.messages.received {
        Some((_, Message::PreVoteReply(reply))) => reply.promised > own,
        Some((_, Message::PreVote(_) | Message::Promise(_))) => false,
        _ => matches!(turn.input, Input::Receive { .. }),
    }
}

/// Checks that a leader which has decided its stop-sign lets the next configuration begin without a timeout (C2).
pub(super) fn judge_succession(
    turn: &AuditedTurn<'_, impl ChunkedMachine>,
    exchange: &TurnExchange<'_>,
) -> Verdict {
    let TurnExchange { messages, before, after, .. } = *exchange;
    let (Some(next), Some((_, Message::Accepted(_)))) = (turn.replica.members(), &messages.received) else {
        return Ok(());
    };
    for peer in next.all().without(turn.me).iter().chain(next.leaving.filter(|node| *node != turn.me)) {
        let is_informed = messages.sent_to(peer).any(|sent| matches!(sent, Message::Learn(_)));
        require!("C2", "stop-sign-announced", is_informed, "{peer} is not sent the decided stop-sign");
    }
    let is_stalled = turn.replica.is_stalled(turn.now, turn.config.election_min.over(SLACK));
    let can_lead = next.voters.contains(turn.me) && !is_stalled && !after.steering.is_drained;
    require!(
        "C2",
        "next-campaign",
        after.promised > before.promised || !can_lead,
        "the leader does not campaign in the next configuration"
    );
    Ok(())
}

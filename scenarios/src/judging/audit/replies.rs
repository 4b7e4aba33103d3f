//! A voter acts on a message in the turn in which it arrives: it rejects a lower ballot, follows any other one, confirms
//! heartbeats and applies commit indexes (I42).

use super::exchange::TurnExchange;
use super::{AuditedTurn, RoleAudits, epoch_of, is_about_decisions};
use crate::oracles::Verdict;
use seedfast_core::NodeId;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::Ballot;
use seedfast_core::paxos::wire::{Accept, Heartbeat, HeartbeatReply, Message, Prepare, Reject};

/// What the replies to heartbeats depend on.
#[derive(Default)]
pub(super) struct ReplyAudit {
    /// The last ballot whose leader has sent a read index, and so has a build with leases.
    leased: Ballot,
    has_granted: bool,
}

impl ReplyAudit {
    pub(super) fn judge(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
        roles: &RoleAudits,
    ) -> Verdict {
        let TurnExchange { messages, before, after, .. } = *exchange;
        let Some((from, message)) = &messages.received else { return Ok(()) };
        if !turn.members.voters.contains(*from) {
            judge_sender(turn, *from, message)?;
        }
        if !exchange.is_voter {
            return Ok(());
        }
        match *message {
            Message::Prepare(Prepare { ballot, .. })
            | Message::Accept(Accept { ballot, .. })
            | Message::Heartbeat(Heartbeat { ballot, .. })
                if ballot < before.promised =>
            {
                let reject = Message::Reject(Reject { promised: before.promised });
                require!(
                    "I42",
                    "low-ballot-rejected",
                    messages.sent_to(*from).any(|sent| *sent == reject),
                    "{ballot} is not rejected after {}",
                    before.promised
                );
                return Ok(());
            }
            Message::Prepare(Prepare { ballot, .. }) if ballot > after.promised => {
                let may_wait =
                    exchange.has_region || turn.now.monotonic < roles.voter.bound_until(turn.config);
                require!(
                    "I42",
                    "prepare-promised",
                    may_wait,
                    "{ballot} is not promised although no lease prevents it"
                );
            }
            Message::Prepare(Prepare { ballot, .. }) if ballot > before.promised => {
                require!(
                    "I40",
                    "hint-after-promise",
                    after.leader.is_none(),
                    "a leader is still named after the promise of {ballot}"
                );
            }
            Message::Heartbeat(heartbeat) if heartbeat.ballot == after.promised => {
                self.judge_confirmation(exchange, heartbeat)?
            }
            Message::Accept(ref accept) if accept.ballot == after.promised => {
                let slot = before.decided;
                if roles.stored.has_vote(slot, accept.ballot)
                    && accept.entries.iter().any(|entry| entry.slot == slot)
                {
                    let is_repeated =
                        messages.sent_to(*from).any(|sent| matches!(sent, Message::Accepted(_)));
                    require!(
                        "I42",
                        "vote-repeated",
                        is_repeated,
                        "the durable vote in slot {slot} is not acknowledged again"
                    );
                }
            }
            Message::Reject(Reject { promised }) if promised > before.promised => {
                let goes_on = after.leads.is_some() || after.steering.is_transferring;
                require!(
                    "I42",
                    "reject-heeded",
                    !goes_on,
                    "{} is not given up although {from} has promised {promised}",
                    after.promised
                );
            }
            Message::Reject(Reject { promised }) => {
                require!(
                    "I29",
                    "old-reject-ignored",
                    !messages.has_stepped_down,
                    "{} is given up for {promised}",
                    after.promised
                );
            }
            Message::ReadIndex(index) => self.leased = self.leased.max(index.ballot),
            _ => {}
        }
        let Some((ballot, commit)) = messages.commit_index() else { return Ok(()) };
        require!(
            "I40",
            "leader-named",
            after.leader == Some(*from),
            "the leader of {ballot} is not named after its message"
        );
        require!(
            "I42",
            "leader-followed",
            after.promised == ballot || exchange.has_region,
            "the leader of {ballot} is not followed"
        );
        let is_ignored = after.decided < commit && roles.stored.has_vote(after.decided, ballot);
        require!(
            "I42",
            "commit-applied",
            !is_ignored,
            "the vote in slot {} stays undecided below the commit index {commit}",
            after.decided
        );
        Ok(())
    }

    fn judge_confirmation(&mut self, exchange: &TurnExchange<'_>, heartbeat: Heartbeat) -> Verdict {
        let Heartbeat { ballot, round, .. } = heartbeat;
        let (mut replies, mut grants) = (false, false);
        for sent in exchange.messages.sent_to(ballot.node()) {
            match sent {
                Message::HeartbeatReply(reply) => replies = *reply == HeartbeatReply { ballot, round },
                Message::LeaseGrant(grant) => grants = (grant.ballot, grant.round) == (ballot, round),
                _ => {}
            }
        }
        require!("I42", "round-confirmed", replies || grants, "a heartbeat of {ballot} is not confirmed");
        require!(
            "I38",
            "plain-reply",
            replies || ballot <= self.leased,
            "{ballot} gets only a grant, which its build may lack"
        );
        require!("I42", "lease-renewed", grants || !self.has_granted, "the lease of {ballot} is not renewed");
        self.has_granted |= grants;
        Ok(())
    }
}

/// Judges a message that was not refused although its sender is no voter.
fn judge_sender<M>(turn: &AuditedTurn<'_, M>, from: NodeId, message: &Message) -> Verdict {
    let (members, is_learner) = (turn.members, turn.members.learner == Some(from));
    let is_known =
        is_learner || members.retired.contains(from) || epoch_of(&turn.input.bytes()) > Some(members.epoch);
    let is_progress = is_learner && matches!(message, Message::HeartbeatReply(_));
    require!(
        "C1",
        "sender-votes",
        is_progress || is_known && is_about_decisions(message.kind()),
        "a message of {from}, which is no voter, is not refused"
    );
    Ok(())
}

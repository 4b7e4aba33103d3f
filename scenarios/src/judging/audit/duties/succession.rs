//! The other replicas' part in a planned change of the leader (I34, C2): a nominee checks whether it reaches a quorum,
//! volunteers and takes over, and requests wait for the successor instead of failing.

use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::Ballot;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Message, kind};
use seedfast_core::{Instant, PeerSet};

/// For how many of the longest election timeouts a node does not claim the leadership after its first takeover.
const CLAIM_DELAY: u64 = 8;

/// One incarnation's part in transfers.
#[derive(Default)]
pub(super) struct SuccessionDuties {
    /// The ballot of the pre-vote with which a follower checks its links, who has replied, and when it began.
    check: Option<(Ballot, PeerSet, Instant)>,
    leader_contact: Option<Instant>,
    takeovers: u32,
    claims_from: Instant,
}

impl SuccessionDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        if turn.ends_configuration {
            self.leader_contact = None;
            return judge_entry(turn);
        }
        if turn.sets(Timer::Transfer) && turn.after.leader.is_none() {
            require!("I34", turn.holds_requests(), "requests do not wait for the leader that is expected");
        }
        // A region delays these steps, and lets a node name a leader whose ballot it has not promised.
        if !turn.is_voter() || turn.has_region() {
            return Ok(());
        }
        if turn.is_from_leader() {
            self.leader_contact = Some(turn.now);
        } else if let Some(Control::Priority(_)) = turn.command() {
            (self.takeovers, self.claims_from) = (0, Instant::ZERO);
        } else if turn.is_timer(Timer::Election) && turn.after.leader.is_some() {
            let is_due = turn.after.steering.priority > 0
                && self.claims_from <= turn.now
                && can_take_over(turn, turn.before.promised);
            require!(
                "I34",
                turn.sends(kind::PRE_VOTE) == is_due,
                "a follower has to claim the leadership exactly if its priority is in effect"
            );
        } else {
            self.on_message(turn)?;
        }
        for (_, message) in turn.messages.sent.iter().filter(|_| turn.after.leader.is_some()) {
            if let Message::PreVote(pre_vote) = message {
                self.check.take_if(|(ballot, _, begun)| {
                    *ballot != pre_vote.ballot || *begun + turn.config.election_max <= turn.now
                });
                self.check.get_or_insert((pre_vote.ballot, PeerSet::one(turn.me), turn.now));
            }
        }
        Ok(())
    }

    fn reaches_quorum(&self, turn: &DutyTurn<'_>) -> bool {
        self.check.is_some_and(|(_, reached, begun)| {
            reached.len() >= turn.members.voters.majority()
                && turn.now < begun + turn.config.election_max.times(2)
        })
    }

    fn on_message(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (before, after) = (turn.before, turn.after);
        match turn.received() {
            Some((_, Message::Nominate(nominate))) => {
                require!(
                    "I34",
                    turn.sends(kind::PRE_VOTE) == can_take_over(turn, nominate.ballot),
                    "a nominee has to check its links exactly if it could lead"
                );
            }
            Some((from, Message::PreVoteReply(reply))) => {
                let Some((_, reached, _)) =
                    self.check.as_mut().filter(|(ballot, ..)| *ballot == reply.ballot)
                else {
                    return Ok(());
                };
                *reached = reached.with(from);
                // Without a leader the reply may belong to an election instead, so the check is no longer known.
                self.check.take_if(|_| {
                    after.leader.is_none() || reply.decided > after.decided.plus(turn.config.window.into())
                });
                let is_due = self.reaches_quorum(turn) && !after.steering.is_drained && after.leads.is_none();
                require!(
                    "I34",
                    turn.sends(kind::VOLUNTEER) || !is_due,
                    "a nominee that reaches a quorum does not volunteer"
                );
            }
            Some((_, Message::TakeOver(take_over))) => {
                let is_valid =
                    turn.now.as_nanos() < take_over.expires && can_take_over(turn, take_over.ballot);
                if !turn.has_probe("took-over") {
                    let is_free = turn.roles.voter.bound_until(turn.config) <= turn.now;
                    require!(
                        "I34",
                        !(is_valid && is_free && self.reaches_quorum(turn)),
                        "the successor does not take over"
                    );
                    return Ok(());
                }
                let campaigns = after.promised > before.promised && turn.sets(Timer::Transfer);
                require!(
                    "I34",
                    is_valid && campaigns,
                    "a node takes over without a valid order, or without a campaign"
                );
                self.claims_from =
                    turn.now + turn.config.election_max.times(CLAIM_DELAY << self.takeovers.min(8));
                (self.check, self.takeovers) = (None, self.takeovers + 1);
            }
            Some((_, Message::Prepare(_))) if after.promised > before.promised && before.leads.is_none() => {
                let is_planned =
                    before.leader.is_some() && self.leader_contact.is_some_and(|at| turn.is_recent(at));
                require!(
                    "I34",
                    turn.sets(Timer::Transfer) == is_planned,
                    "requests have to wait for a candidate exactly if the leader is alive"
                );
            }
            _ => {}
        }
        Ok(())
    }
}

fn can_take_over(turn: &DutyTurn<'_>, ballot: Ballot) -> bool {
    let before = turn.before;
    before.leader.is_some()
        && before.leads.is_none()
        && before.promised == ballot
        && !before.steering.is_drained
        && !turn.cannot_lead()
}

/// Judges the turn in which a replica enters a configuration.
fn judge_entry(turn: &DutyTurn<'_>) -> Verdict {
    require!("I40", turn.after.leader.is_none(), "the leader of the previous configuration is still named");
    require!(
        "I29",
        turn.sets(Timer::Election),
        "the election timeout does not begin again with a configuration"
    );
    if let (Some(leader), None, Some((_, Message::Learn(_)))) =
        (turn.before.leader, turn.before.leads, turn.received())
    {
        require!(
            "C2",
            turn.holds_requests(),
            "requests do not wait for the leader of the next configuration"
        );
        let voters = turn.members.voters;
        let is_heir = !voters.contains(leader) && voters.iter().next() == Some(turn.me);
        let is_able = !turn.cannot_lead() && !turn.after.steering.is_drained && voters.len() > 1;
        require!(
            "C2",
            !is_able || turn.sends(kind::PRE_VOTE) == is_heir,
            "only the lowest voter has to campaign at once, and only if the leader has left"
        );
    }
    Ok(())
}

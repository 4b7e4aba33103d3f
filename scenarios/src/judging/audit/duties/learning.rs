//! A replica applies what it knows to be decided at once (I42). It has one request for values in flight, and repeats it
//! when the response is overdue (I43, I44). One that does not vote still names the leader (I40) and reports when it has caught up (C2).

use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{CatchUp, Message, kind};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Duration, Instant, NodeId};

/// Number of messages up to which a response grows.
const MOST_MESSAGES: u8 = 8;

/// What one incarnation has received about decisions, and has requested.
#[derive(Default)]
pub(super) struct LearningDuties {
    commit: (Slot, Ballot),
    /// The last request for values while nothing has arrived since: when it was sent, and for how many messages.
    unanswered: Option<(Instant, u8)>,
    /// Number of messages that the last request asked for and that have not arrived.
    awaited: u8,
    /// The same, if only those with new values count.
    lacking: u8,
    /// The peer that has just offered a snapshot instead of values, and when.
    offered: Option<(NodeId, Instant)>,
    /// The promise when the timer last sent a request.
    asked_under: Ballot,
    /// When the oldest request since the replica last caught up was sent.
    asking_since: Option<Instant>,
    /// Upper bound of the time that any response has taken.
    slowest: Duration,
    /// The peer whose complete response came last.
    responder: Option<NodeId>,
    /// The highest ballot of a leader, for a replica that does not vote; unknown after a frame that was refused.
    highest: Option<Ballot>,
    leader_contact: Instant,
    /// The prefix that a learner has to reach, and by when.
    goal: (Slot, Instant),
}

impl LearningDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let after = turn.after;
        require!(
            "I42",
            after.applied == after.decided || !turn.has_state(),
            "slot {} is decided and not applied",
            after.applied
        );
        if turn.members.retired.contains(turn.me) && !turn.ends_configuration {
            let goes_on = turn.sends(kind::CATCH_UP)
                && (turn.is_timer(Timer::Election) || turn.is_timer(Timer::Repair));
            require!("I43", !goes_on, "a node that was removed asks for values");
        }
        if turn.is_restart() || turn.ends_configuration {
            self.highest = Some(after.promised.max(turn.members.ballot));
        } else if turn.messages.has_installed {
            self.highest = self.highest.filter(|_| turn.members.epoch == 0);
        } else if turn.is_voter() {
            self.judge_commit(turn)?;
        } else {
            self.judge_listener(turn)?;
        }
        if turn.sets(Timer::Repair) && !turn.is_timer(Timer::Repair) {
            require!(
                "I44",
                !turn.timers_before.is_set(Timer::Repair),
                "the request for missing values is put off"
            );
            let is_needed = turn.messages.commit_index().is_none_or(|(_, commit)| commit > after.decided);
            require!("I43", is_needed, "a replica that lacks nothing plans a request");
        }
        self.judge_requests(turn)
    }

    fn judge_commit(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (commit, ballot) = match turn.received() {
            Some((_, Message::TakeOver(take_over))) if turn.has_probe("took-over") => {
                (take_over.commit, take_over.ballot)
            }
            _ if turn.is_timer(Timer::Repair) && !turn.has_region() => self.commit,
            _ => match turn.messages.commit_index().filter(|_| turn.is_from_leader()) {
                Some((ballot, commit)) => (commit, ballot),
                None => return Ok(()),
            },
        };
        self.commit = self.commit.max((commit, ballot));
        let decided = turn.after.decided;
        let is_ignored =
            decided < commit && ballot == turn.before.promised && turn.roles.stored.has_vote(decided, ballot);
        require!(
            "I42",
            !is_ignored,
            "the vote in slot {decided} stays undecided below the commit index {commit}"
        );
        Ok(())
    }

    fn judge_listener(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (before, after) = (turn.before, turn.after);
        if turn.has_probe("frame-refused") {
            self.highest = None;
        } else if before.leader.is_some() && after.leader.is_none() {
            require!(
                "I40",
                !turn.is_recent(self.leader_contact),
                "a leader that is alive is no longer named"
            );
        }
        let Some((ballot, commit)) = turn.messages.commit_index() else { return Ok(()) };
        if let Some(highest) = &mut self.highest {
            let leader = if ballot >= *highest { Some(ballot.node()) } else { before.leader };
            require!(
                "I40",
                after.leader == leader,
                "{:?} is named after messages of {highest} and {ballot}",
                after.leader
            );
            if ballot >= *highest {
                (*highest, self.leader_contact) = (ballot, turn.now);
            }
        }
        if let Some((_, Message::Heartbeat(_))) = turn.received() {
            let is_learner = turn.members.learner == Some(turn.me) && !after.amnesiac && turn.has_state();
            if is_learner && self.goal.1 <= turn.now {
                self.goal = (commit, turn.now + turn.config.election_max);
            }
            let keeps_up = is_learner
                && after.decided >= self.goal.0
                && !turn.replica.is_stalled(turn.config.election_max);
            require!(
                "C2",
                turn.sends(kind::HEARTBEAT_REPLY) == keeps_up,
                "a learner has to report exactly if it has reached slot {} and could vote",
                self.goal.0
            );
        }
        Ok(())
    }

    fn judge_requests(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (now, config) = (turn.now, turn.config);
        let sent = turn.messages.sent.iter().filter(|_| turn.has_probe("catch-up-requested")).find_map(
            |(to, message)| match message {
                Message::CatchUp(request) => Some((to.iter().next()?, *request)),
                _ => None,
            },
        );
        let waited = self.unanswered.map(|(asked, _)| now.since(asked));
        let is_early = waited.is_some_and(|waited| waited < config.retransmit.min(config.election_min));
        let is_overdue = self.asking_since.is_none()
            || waited.is_some_and(|waited| waited >= config.retransmit.max(self.slowest.times(2)));
        match turn.received() {
            Some((_, Message::PreVoteReply(reply))) if turn.is_voter() => {
                let lags = reply.decided > turn.after.decided;
                require!(
                    "I43",
                    sent.is_none() || lags && !is_early,
                    "a reply to a pre-vote causes a needless request"
                );
                require!(
                    "I44",
                    sent.is_some() || !(lags && is_overdue),
                    "a candidate that is behind does not catch up"
                );
            }
            Some((from, Message::Learn(learn))) => {
                self.slowest = self.slowest.max(now.since(self.asking_since.unwrap_or(now)));
                (self.unanswered, self.awaited) = (None, self.awaited.saturating_sub(1));
                require!(
                    "I43",
                    sent.is_none() || self.awaited == 0 || turn.ends_configuration,
                    "the next values are requested before the response is complete"
                );
                (self.lacking, self.offered) =
                    (self.lacking.saturating_sub(turn.has_probe("value-learned").into()), None);
                if turn.after.decided > turn.before.decided {
                    require!(
                        "I44",
                        turn.sends(kind::CATCH_UP) || self.lacking > 0 || turn.after.decided >= learn.decided,
                        "a response that is complete in any order is not followed by the next request"
                    );
                    let has_caught_up =
                        turn.after.decided >= learn.decided && !turn.has_probe("learner-without-room");
                    self.responder = has_caught_up.then_some(from);
                    if has_caught_up {
                        (self.asking_since, self.awaited) = (None, 0);
                    }
                }
            }
            Some((from, Message::Snapshot(_))) => {
                (self.lacking, self.offered) = (0, Some((from, now)));
                (self.unanswered, self.awaited, self.responder) = (None, 0, None);
                self.asking_since.get_or_insert(now);
            }
            _ if turn.is_timer(Timer::Repair) && !is_early => {
                self.awaited = 0;
                if let Some((peer, request)) = sent {
                    self.judge_timed_request(turn, peer, request)?;
                    self.asked_under = turn.after.promised;
                }
            }
            _ => {
                require!(
                    "I43",
                    sent.is_none() || !turn.is_timer(Timer::Repair),
                    "values are requested again after {waited:?}"
                );
            }
        }
        if let Some((_, request)) = sent {
            (self.lacking, self.offered) = (request.messages, None);
            require!(
                "I43",
                request.messages <= MOST_MESSAGES,
                "{} messages are requested at once",
                request.messages
            );
            (self.unanswered, self.awaited, self.responder) =
                (Some((now, request.messages)), request.messages, None);
            self.asking_since.get_or_insert(now);
        }
        Ok(())
    }

    fn judge_timed_request(&self, turn: &DutyTurn<'_>, peer: NodeId, request: CatchUp) -> Verdict {
        if self.asked_under == turn.after.promised {
            let has_offered = self
                .offered
                .is_some_and(|(other, at)| other == peer && turn.now < at + turn.config.retransmit);
            require!("I43", !has_offered, "{peer} is asked again although it has only a snapshot");
        } else if let (Some(leader), Some(_)) = (turn.after.leader, self.unanswered) {
            require!("I44", leader == peer || leader == turn.me, "{peer} is asked before the new leader");
        }
        require!(
            "I44",
            self.responder.is_none_or(|responder| responder == peer),
            "{peer} is asked instead of the peer that responded last"
        );
        let is_halved = self.unanswered.is_none_or(|(_, messages)| request.messages == (messages / 2).max(1));
        require!(
            "I43",
            is_halved,
            "a request for {} messages does not halve the one that is overdue",
            request.messages
        );
        Ok(())
    }
}

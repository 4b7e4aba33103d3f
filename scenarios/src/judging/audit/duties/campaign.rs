//! An election goes on as soon as it can, and its timeouts are those of the documentation (I29, I42): short after a
//! restart, doubled after each campaign that failed, and begun again by every sign of progress.

use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Message, Promise, kind};
use seedfast_core::paxos::{Ballot, ReplicaStatus, Slot};
use seedfast_core::{Duration, Instant, NodeId, PeerSet};
use std::collections::BTreeMap;

/// Maximum number of times that the timeout of a campaign doubles.
const MOST_DOUBLINGS: u32 = 3;

/// How far a peer has reported its votes, and when it is sent the next prepare.
struct AwaitedReport {
    to: Slot,
    asked: Instant,
    wait: Duration,
}

/// The elections of one incarnation.
#[derive(Default)]
pub(super) struct CampaignDuties {
    /// The ballot of the pre-vote in progress, and the peers that have granted it.
    pre_vote: Option<(Ballot, PeerSet)>,
    /// The reports of a campaign whose prepare was sent.
    reports: Option<BTreeMap<NodeId, AwaitedReport>>,
    /// The timeout of the campaign, and its last progress.
    timeout: Duration,
    progress: Instant,
    failures: u32,
    has_given_way: bool,
    /// The highest ballot under which this node has led, or that it has seen a leader or a candidate use.
    spent: Ballot,
}

fn is_candidate(status: &ReplicaStatus) -> bool {
    status.steering.is_transferring && status.leads.is_none()
}

impl CampaignDuties {
    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (before, after) = (turn.before, turn.after);
        if turn.is_restart() {
            return judge_first_timeout(turn);
        }
        if turn.is_timer(Timer::Election) {
            self.on_timer(turn)?;
        }
        if turn.messages.has_stepped_down || !is_candidate(after) {
            self.reports = None;
        }
        if after.leads.is_some() || turn.is_from_leader() && turn.is_voter() {
            self.failures = 0;
        }
        self.has_given_way |= turn.messages.abstains;
        if turn.has_probe("no-campaign-with-slow-device") {
            require!(
                "I42",
                self.has_given_way || turn.replica.is_stalled(turn.config.election_max),
                "a replica whose device works does not campaign"
            );
        }
        self.judge_pre_vote(turn)?;
        if is_candidate(after) {
            if !is_candidate(before) || turn.messages.has_stepped_down {
                self.begin(turn)?;
            }
            self.judge_prepares(turn)?;
        } else if after.leads.is_none() {
            require!(
                "I43",
                !turn.timers.is_set(Timer::Retransmit),
                "a follower keeps the timer of a campaign"
            );
        }
        Ok(())
    }

    fn on_timer(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (before, after, has_ended) = (turn.before, turn.after, turn.messages.has_stepped_down);
        require!(
            "I29",
            before.leads.is_none() || !has_ended,
            "a leader is deposed by its own election timer"
        );
        if is_candidate(before) {
            let waited = turn.now.since(self.progress);
            require!(
                "I29",
                has_ended == (waited >= self.timeout),
                "a campaign has to end {} after its last progress, which was {waited} ago",
                self.timeout
            );
            self.failures += u32::from(has_ended);
        }
        if turn.members.retired.contains(turn.me) || after.leader.is_some() {
            return Ok(());
        }
        if turn.peers().is_empty() {
            let is_able = !turn.cannot_lead() && !after.steering.is_drained && !turn.has_region();
            let is_free = turn.roles.voter.bound_until(turn.config) <= turn.now;
            require!("I42", is_candidate(after) || !(is_able && is_free), "the only voter does not campaign");
        } else if before.leader.is_some() || has_ended || !turn.is_voter() {
            require!(
                "I42",
                turn.sends(kind::PRE_VOTE) || turn.sends(kind::CATCH_UP),
                "a replica without a leader neither campaigns nor asks for values"
            );
        }
        Ok(())
    }

    fn judge_pre_vote(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (before, after) = (turn.before, turn.after);
        match turn.received() {
            Some((from, Message::PreVoteReply(reply))) if !turn.has_region() && turn.is_voter() => {
                if let Some((_, granted)) =
                    self.pre_vote.as_mut().filter(|(ballot, _)| *ballot == reply.ballot && reply.granted)
                {
                    *granted = granted.with(from);
                }
                let has_won = self.pre_vote.take_if(|(_, granted)| turn.is_quorum(*granted)).is_some();
                let (begins, is_free) = (
                    is_candidate(after) && !is_candidate(before),
                    turn.roles.voter.bound_until(turn.config) <= turn.now,
                );
                require!(
                    "I29",
                    has_won || !begins && !turn.sets(Timer::Election),
                    "a pre-vote that has ended starts a campaign"
                );
                require!(
                    "I42",
                    begins || !(has_won && is_free),
                    "a pre-vote that a quorum has granted starts no campaign"
                );
            }
            Some((_, Message::Prepare(prepare))) if turn.is_voter() => {
                self.spent = self.spent.max(prepare.ballot)
            }
            _ if turn.is_from_leader()
                && after.promised == before.promised
                && !turn.ends_configuration
                && turn.is_voter()
                && !turn.has_region() =>
            {
                require!(
                    "I43",
                    turn.sets(Timer::Election) == self.pre_vote.is_some(),
                    "a leader's message has to set the election timer exactly if it ends a pre-vote"
                );
            }
            _ => {}
        }
        let is_reset = turn.ends_configuration || turn.messages.has_installed;
        self.spent = if is_reset { Ballot::ZERO } else { self.spent.max(after.leads.unwrap_or_default()) };
        let has_timed_out =
            turn.is_timer(Timer::Election) && (turn.sends(kind::CATCH_UP) || turn.sends(kind::PRE_VOTE));
        if is_reset
            || has_timed_out
            || turn.is_from_leader()
            || after.promised > before.promised
            || turn.command() == Some(Control::Drain)
        {
            self.pre_vote = None;
        }
        for (_, message) in turn.messages.sent.iter().chain(&turn.messages.sent_in_next) {
            let Message::PreVote(pre_vote) = message else { continue };
            let ballot = pre_vote.ballot;
            require!(
                "I9",
                ballot.node() == turn.me && ballot > self.spent,
                "a pre-vote asks for {ballot} after {}",
                self.spent
            );
            self.pre_vote = after.leader.is_none().then_some((ballot, PeerSet::EMPTY));
        }
        Ok(())
    }

    fn begin(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (config, times) = (turn.config, 1 << self.failures.min(MOST_DOUBLINGS));
        (self.timeout, self.progress) =
            (turn.timers.due(Timer::Election).unwrap_or(turn.now).since(turn.now), turn.now);
        // With a region, a node may have followed a leader in another turn than that of its message.
        let least = config.election_min.times(if turn.has_region() { 1 } else { times });

        let is_right =
            turn.sets(Timer::Election) && (least..config.election_max.times(times)).contains(&self.timeout);
        require!("I29", is_right, "a campaign gets {} after {} that failed", self.timeout, self.failures);
        Ok(())
    }

    fn judge_prepares(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        let (now, longest, decided) = (turn.now, turn.config.election_min.over(2), turn.after.decided);
        let awaited = |to| AwaitedReport { to, asked: now, wait: turn.config.retransmit.min(longest) };
        let Some(reports) = &mut self.reports else {
            for observed in &turn.messages.observed {
                let Observation::Prepare { from, .. } = *observed else { continue };
                require!(
                    "I43",
                    from >= turn.before.first && turn.receivers(kind::PREPARE) == turn.peers(),
                    "the prepare is not sent to all voters, or asks for trimmed slots"
                );
                (self.reports, self.progress) =
                    (Some(turn.peers().iter().map(|peer| (peer, awaited(from))).collect()), now);
            }
            return Ok(());
        };
        let mut due = Vec::new();
        if turn.is_timer(Timer::Retransmit) {
            for (peer, report) in reports.iter_mut().filter(|(_, report)| report.asked + report.wait <= now) {
                (report.asked, report.wait) = (now, report.wait.times(2).min(longest));
                due.push((PeerSet::one(*peer), report.to.max(decided)));
            }
        } else if let Some((peer, &Message::Promise(Promise { ballot, from, to, .. }))) = turn.received()
            && ballot == turn.after.promised
            && reports.get(&peer).is_some_and(|report| from <= report.to.max(decided) && to > report.to)
        {
            self.progress = now;
            reports.insert(peer, awaited(to));
            if to < Slot::END {
                due.push((PeerSet::one(peer), to));
            }
            let promised = turn.peers().iter().filter(|peer| reports[peer].to == Slot::END).collect();
            require!(
                "I42",
                !turn.is_quorum(promised),
                "a candidate waits although {promised:?} have promised"
            );
        }
        let sent = turn.messages.sent.iter().filter_map(|(to, message)| match message {
            Message::Prepare(prepare) => {
                // A peer that has reported everything gets a prepare only so that it does not time out.
                let is_complete =
                    to.iter().all(|peer| reports.get(&peer).is_some_and(|report| report.to == Slot::END));
                Some((*to, if is_complete { Slot::END } else { prepare.from }))
            }
            _ => None,
        });
        require!(
            "I42",
            sent.eq(due.iter().copied()),
            "the prepares that are sent are not those that are due, {due:?}"
        );
        Ok(())
    }
}

/// After a restart of the whole cluster no leader would end a full timeout early, but a running leader must get its chance.
fn judge_first_timeout(turn: &DutyTurn<'_>) -> Verdict {
    let (config, started) = (turn.config, turn.roles.voter.started);
    let third = |timeout: Duration| timeout.over(3).max(config.heartbeat.times(2));
    let due = turn.timers.due(Timer::Election).unwrap_or_default();
    let is_right =
        (started + third(config.election_min)..=turn.now + third(config.election_max)).contains(&due);
    require!("I29", is_right, "the first election is due {} after the start", due.since(started));
    let may_have_granted = turn.after.promised > Ballot::ZERO && !turn.peers().is_empty();
    require!(
        "I42",
        may_have_granted || !turn.replica.progress().is_bound_by_restart,
        "a replica waits for a lease that it cannot have granted"
    );
    Ok(())
}

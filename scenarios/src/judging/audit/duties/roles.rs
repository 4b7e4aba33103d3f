//! Steps whose absence costs clients a timeout or an election: applying, campaigning and ending a configuration.

use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Message, kind};

/// Judges a turn of a replica, which `is_idle` if no request waits.
pub(super) fn judge(turn: &DutyTurn<'_>, is_idle: bool) -> Verdict {
    let DutyTurn { before, after, .. } = *turn;
    let is_applied = after.applied == after.decided || !turn.has_state();
    require!("I42", "decided-applied", is_applied, "slot {} is decided and not applied", after.applied);
    if turn.after.leads.is_some()
        && turn.messages.observed.iter().any(|observed| matches!(observed, Observation::StopSign(..)))
    {
        require!("C1", "stop-sign-last", turn.holds_requests(), "requests are admitted after the stop-sign");
        require!("I34", "idle-stop-sign", is_idle, "the stop-sign is proposed while requests wait");
    }
    if turn.ends_configuration {
        require!("I40", "hint-after-change", after.leader.is_none(), "the previous leader is still named");
        if let (Some(_), None, Some((_, Message::Learn(_)))) = (before.leader, before.leads, turn.received())
        {
            require!(
                "C2",
                "requests-held",
                turn.holds_requests(),
                "requests do not wait for the next leader"
            );
        }
    } else if turn.is_timer(Timer::Election) {
        judge_timeout(turn)?;
    } else if turn.is_timer(Timer::Heartbeat) && after.leads.is_some() && !turn.peers().is_empty() {
        require!("I42", "heartbeat-sent", turn.sends(kind::HEARTBEAT), "a leader sends no heartbeat");
    } else if turn.config.clock_drift == 0 {
        require!("I36", "grant-cause", !turn.sends(kind::LEASE_GRANT), "a voter without leases grants one");
    }
    Ok(())
}

fn judge_timeout(turn: &DutyTurn<'_>) -> Verdict {
    let DutyTurn { before, after, .. } = *turn;
    let has_ended = turn.messages.has_stepped_down;
    require!("I29", "leader-timeout", before.leads.is_none() || !has_ended, "a leader times out");
    let asks = turn.sends(kind::PRE_VOTE) || turn.sends(kind::CATCH_UP);
    if turn.members.retired.contains(turn.me) {
        require!("I43", "retired-silent", !asks, "a node that was removed sends requests");
    } else if after.leader.is_none() && !turn.peers().is_empty() && (before.leader.is_some() || has_ended) {
        require!("I42", "leader-sought", asks, "a replica without a leader does not look for one");
    }
    Ok(())
}

//! A replica keeps the timers of its role set, so that it recovers from any loss without further input (I42). The rules
//! are about when a timer is due and not about when it fires, so they also hold under pauses.

use super::exchange::TurnExchange;
use super::{AuditedTurn, SLACK};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::{Input, Instant, Output, Process};

/// When each timer is due.
#[derive(Clone, Copy, Default)]
pub(super) struct TimerAudit([Option<Instant>; Timer::ALL.len()]);

impl TimerAudit {
    pub(super) fn update(&mut self, input: &Input, outputs: &[Output]) {
        if let Input::Timer { id } = input {
            self.0[usize::from(id.0)] = None;
        }
        for output in outputs {
            if let Output::Timer { id, at } = output {
                self.0[usize::from(id.0)] = *at;
            }
        }
    }

    pub(super) fn is_set(&self, timer: Timer) -> bool {
        self.0[timer as usize].is_some()
    }

    pub(super) fn is_due_by(&self, timer: Timer, latest: Instant) -> bool {
        self.0[timer as usize].is_some_and(|at| at <= latest)
    }

    pub(super) fn judge(
        &self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        exchange: &TurnExchange<'_>,
    ) -> Verdict {
        let (now, config, after) = (turn.now.monotonic, turn.config, exchange.after);
        if !matches!(turn.input, Input::Timer { .. })
            && after.leader.is_some()
            && after.leader == exchange.before.leader
        {
            return Ok(());
        }
        if after.leads.is_some() {
            for (timer, interval) in
                [(Timer::Heartbeat, config.heartbeat), (Timer::Retransmit, config.retransmit)]
            {
                require!(
                    "I42",
                    "leader-timers",
                    self.is_due_by(timer, now + interval.times(SLACK)),
                    "a leader's timer {timer:?} is not due soon"
                );
            }
            return Ok(());
        }
        require!(
            "I42",
            "election-timer",
            self.is_set(Timer::Election),
            "a replica that does not lead has no election timer"
        );
        let is_left = self.is_set(Timer::Heartbeat) || self.is_set(Timer::Gather);
        require!(
            "I43",
            "stale-timers",
            !is_left,
            "a replica that does not lead keeps the timers of a leader"
        );
        if exchange.messages.has_prepare() {
            let repeats = self.is_due_by(Timer::Retransmit, now + config.election_min);
            require!(
                "I42",
                "prepare-timer",
                repeats || exchange.messages.has_stepped_down,
                "a prepare is not repeated before its receivers time out"
            );
        }
        if turn.replica.room(config.group).requests == 0 {
            let is_brief = after.leader.is_none()
                && self.is_due_by(Timer::Transfer, now + config.election_max.times(SLACK));
            require!(
                "I31",
                "requests-released",
                is_brief,
                "a follower holds requests back although it expects no new leader"
            );
        }
        Ok(())
    }
}

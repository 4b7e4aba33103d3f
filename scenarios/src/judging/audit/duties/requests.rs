//! Every request gets exactly one response, in the first turn in which it can (I31). A client would only try again.

use super::reads::{FollowerReadDuties, LeaderReadDuties};
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::Input;
use seedfast_core::client::{Request, Verb};
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::timer::Timer;
use std::collections::VecDeque;

/// The requests that wait at one incarnation.
#[derive(Default)]
pub(super) struct RequestDuties {
    /// Number of requests less that of responses.
    open: isize,
    /// The slot of each command.
    commands: VecDeque<Slot>,
    at_leader: LeaderReadDuties,
    at_follower: FollowerReadDuties,
}

/// Whether a request takes a place in a batch.
fn is_logged(request: &Request<'_>) -> bool {
    !matches!(request.verb, Verb::Query | Verb::QueryAnywhere)
}

impl RequestDuties {
    pub(super) fn is_idle(&self) -> bool {
        self.open == 0
    }

    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        self.open += isize::from(matches!(turn.input, Input::Request { .. } | Input::Control(_)));
        self.open -= turn.responses().count() as isize;
        let mut is_put_off = self.at_follower.judge(turn)?;
        if let Some(term) = turn.term() {
            if turn.request().filter(is_logged).is_some() {
                self.commands.extend(turn.status().is_none().then_some(term.next));
            }
            // No command precedes the slots of earlier leaders.
            let (first, done) = (term.inherited.unwrap_or(Slot::END), term.next.min(turn.after.applied));
            while self.commands.pop_front_if(|slot| first.max(*slot) < done).is_some() {}
            is_put_off |= self.at_leader.judge(turn, term)?;
        } else {
            self.commands.clear();
            self.at_leader.waiting.clear();
        }
        // A replica may spread many responses over several turns, which this timer causes.
        let continues = turn.timers.is_due_by(Timer::Snapshot, turn.now + turn.config.heartbeat);
        require!("I31", "prompt-read", !is_put_off || continues, "a read waits although it can be answered");
        let waiting = self.commands.len() + self.at_leader.waiting.len() + self.at_follower.waiting.len();
        require!(
            "I31",
            "one-response",
            self.open == waiting as isize,
            "{} requests have no response, and {waiting} have a reason to wait",
            self.open
        );
        Ok(())
    }
}

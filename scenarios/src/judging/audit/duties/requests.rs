//! Every request gets exactly one response, in the first turn in which it can (I31). A client would only try again.

use super::reads::{FollowerReadDuties, LeaderReadDuties};
use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::client::{Request, Verb};
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::{Duration, Input};
use std::collections::VecDeque;

/// Bytes of the responses of one burst from which on reads may wait for the next one.
const BURST_BYTES: usize = 1 << 20;

/// The requests that wait at one incarnation.
#[derive(Default)]
pub(super) struct RequestDuties {
    /// Number of requests less that of responses.
    open: isize,
    /// The slot of each command.
    commands: VecDeque<Slot>,
    at_leader: LeaderReadDuties,
    at_follower: FollowerReadDuties,
    responded_bytes: usize,
}

/// Whether a request takes a place in a batch.
pub(super) fn is_logged(request: &Request<'_>) -> bool {
    !matches!(request.verb, Verb::Query | Verb::QueryAnywhere)
}

impl RequestDuties {
    pub(super) fn is_idle(&self) -> bool {
        self.open == 0
    }

    pub(super) fn judge(&mut self, turn: &DutyTurn<'_>) -> Verdict {
        self.open += isize::from(matches!(turn.input, Input::Request { .. } | Input::Control(_)));
        for response in turn.responses() {
            self.open -= 1;
            self.responded_bytes += response.payload.len();
        }
        let is_busy = self.responded_bytes >= BURST_BYTES;
        if turn.ends_burst() {
            self.responded_bytes = 0;
        }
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
        let continues =
            is_busy && turn.timers.is_due_by(Timer::Snapshot, turn.now + Duration::from_millis(1));
        require!("I31", !is_put_off || continues, "a read waits although it can be answered");
        let waiting = self.commands.len() + self.at_leader.waiting.len() + self.at_follower.waiting.len();
        require!(
            "I31",
            self.open == waiting as isize,
            "{} requests have no response, and {waiting} have a reason to wait",
            self.open
        );
        Ok(())
    }
}

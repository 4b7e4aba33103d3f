//! Lets simulated time pass for a thread that does not wait: it polls with calls, or spins without any.
//!
//! Other threads run only during these holds. On Linux they would run at any time, so the holds have to fall on all parts
//! of a loop. If a loop were always held inside its critical section, no other thread would ever get that lock.

use super::{ThreadRecord, ThreadState};
use crate::kernel::{Kernel, SystemCall, pseudo};

/// Holds begin with this many nanoseconds and grow, so that a short wait ends on time and a long one costs few turns.
const FIRST_HOLD: u64 = 50_000;
const LONGEST_POLLING_HOLD: u64 = 6_400_000;
/// A round of the sites ends when no new one was checked during this many holds at calls.
const HOLDS_ENDING_ROUND: u32 = 4;
/// A spinning thread is held for this fraction of its wait so far.
const WAIT_DIVISOR: u64 = 16;
/// It may only be computing, and must then not miss its deadlines. So the growth ends at the first bound, or at the
/// second if another thread waits for an event, which could be what ends the loop.
const COMPUTING_HOLD: u64 = 200_000;
const WAITING_HOLD: u64 = 800_000;
/// Beyond the second bound holds grow slowly, which keeps the cost of a wait of any length logarithmic.
const LONG_WAIT_DIVISOR: u64 = 16_384;
/// After a hold, a thread gives way to this many threads that it wakes, each for this many nanoseconds.
const HANDOVERS: u8 = 4;
const HANDOVER_HOLD: u64 = 1_000;

/// The holds of a thread since it last waited. Times are in nanoseconds.
#[derive(Default)]
pub(super) struct BusyHolds {
    /// The length of its next hold for polling, or 0 before the first.
    polling: u64,
    /// The number of those holds at calls since the last one at a site.
    holds_at_calls: u32,
    /// The sites that have had their hold in this round.
    served_sites: Vec<usize>,
    /// The sum of its holds for spinning.
    spinning: u64,
    /// The oldest task of the disk that a thread waited for at the last hold, and since when that was so.
    stall: Option<(u64, u64)>,
    handovers: u8,
}

impl BusyHolds {
    /// Returns the length of the hold of a thread that has used up the calls of a turn.
    pub(super) fn next_polling_hold(&mut self) -> u64 {
        let nanos = self.polling.max(FIRST_HOLD);
        self.polling = (2 * nanos).min(LONGEST_POLLING_HOLD);
        (self.holds_at_calls, self.handovers) = (self.holds_at_calls.saturating_add(1), HANDOVERS);
        nanos
    }

    /// Returns the hold at a site that follows one at a call. The sites take turns, because the one that is passed most
    /// often would nearly always be checked first.
    fn polling_hold_at(&mut self, site: usize) -> Option<u64> {
        if self.holds_at_calls > HOLDS_ENDING_ROUND {
            self.served_sites.clear();
        }
        if self.holds_at_calls == 0 || self.served_sites.contains(&site) {
            return None;
        }
        self.served_sites.push(site);
        self.holds_at_calls = 0;
        Some(self.polling)
    }

    pub(super) fn has_polled_long(&self) -> bool {
        self.polling == LONGEST_POLLING_HOLD
    }

    fn next_spinning_hold(&mut self, longest: u64) -> u64 {
        let nanos = (FIRST_HOLD + self.spinning / WAIT_DIVISOR).min(longest);
        (self.spinning, self.handovers) = (self.spinning + nanos, HANDOVERS);
        nanos
    }
}

impl ThreadRecord {
    /// Whether it waits for time or for input or output, rather than for another thread.
    fn awaits_event(&self) -> bool {
        matches!(&self.state, ThreadState::Waiting(call, state)
            if state.deadline.is_some() || !matches!(call.number, libc::SYS_futex | pseudo::JOIN | pseudo::HELD))
    }

    fn disk_ticket(&self) -> Option<u64> {
        if let ThreadState::Waiting(_, state) = &self.state { state.ticket } else { None }
    }
}

impl Kernel {
    /// Returns the time for which a thread is held at the check of a site. Once it spins, that happens at the checks of
    /// all sites until it waits.
    pub(super) fn busy_hold_at_site(
        &mut self,
        thread: usize,
        site: usize,
        made_no_call: bool,
    ) -> Option<u64> {
        let (now, threads) = (self.caller.now(), &mut self.caller.process.threads);
        if threads.is_alone() {
            return None;
        }
        let ticket = threads.records().filter_map(|(_, record)| record.disk_ticket()).min();
        let may_wait = threads.records().any(|(_, record)| record.awaits_event());
        let holds = &mut threads.get(thread).holds.busy;
        if !made_no_call && holds.spinning == 0 {
            return holds.polling_hold_at(site);
        }
        // A disk can stall for seconds. A computation that is held for that long is delayed no more than its program.
        holds.stall = holds.stall.filter(|(former, _)| ticket == Some(*former)).or(ticket.zip(Some(now)));
        let stalled = holds.stall.map_or(0, |(_, since)| now - since);
        Some(holds.next_spinning_hold(match may_wait {
            true => WAITING_HOLD.max(stalled / WAIT_DIVISOR).max(holds.spinning / LONG_WAIT_DIVISOR),
            false => COMPUTING_HOLD,
        }))
    }

    /// Holds a thread whose state repeats. It certainly does nothing but wait, so the holds have no bound.
    pub(super) fn hold_in_cycle(&mut self, thread: usize, is_same_cycle: bool) -> Option<i64> {
        let holds = &mut self.caller.process.threads.get(thread).holds.busy;
        if !is_same_cycle {
            holds.spinning = 0;
        }
        let nanos = holds.next_spinning_hold(u64::MAX);
        self.caller.use_processor(nanos);
        self.hold_thread(thread, SystemCall::new(pseudo::HELD, &[0]), nanos)
    }

    /// Returns the result of a wake of a futex, unless its caller is busy. That would take the lock again at once.
    pub(super) fn give_way_to_woken(&mut self, thread: usize, woken: i64) -> Option<i64> {
        let holds = &mut self.caller.process.threads.get(thread).holds.busy;
        let Some(left) = holds.handovers.checked_sub(1) else { return Some(woken) };
        holds.handovers = left;
        let held = SystemCall { may_be_preempted: false, ..SystemCall::new(pseudo::HELD, &[woken as usize]) };
        self.hold_thread(thread, held, HANDOVER_HOLD)
    }
}

//! The threads of a program, and the loop that runs them one at a time.

mod between;
mod breakpoints;
mod countdowns;
mod futex;
mod images;
mod lifecycle;
mod policy;
mod preemption;
mod resuming;
mod slowness;
mod spinning;
mod steps;
mod table;

pub(super) use between::SwitchAccount;
pub(super) use futex::locks_futex;
pub(super) use slowness::ThreadSlowness;
pub(super) use table::{ThreadRecord, ThreadState, ThreadTable};

use super::CallStop::{Ended, Errno, Refused, Unmodelled, Wait};
use super::calls::CallEntry;
use super::settings::switches::REACHES_WAKES;
use super::{Awaited, CallResult, CallState, Kernel, SystemCall, pseudo};
use between::WakeEvent;
use seedfast_boundary::{ensures, requires};

pub(super) const TABLES: &[&[CallEntry]] =
    &[futex::CALLS, lifecycle::CALLS, images::CALLS, policy::CALLS, preemption::CALLS];

/// What a call that finds nothing takes from the budget of a turn, once its thread has polled for long.
const FRUITLESS_CALL: i32 = 100;

impl Kernel {
    /// Runs threads until all of them wait.
    pub(super) fn run_threads(&mut self) {
        loop {
            self.settle();
            match self.draw_thread() {
                Some(_) if self.has_outputs_before_stores() => {
                    self.turn.is_cut_short = true;
                    return;
                }
                Some(thread) => self.run_thread(thread),
                // Acknowledgements are sent last, because the program's data may carry them.
                None if self.sockets().flush_connections() => {}
                None => break,
            }
        }
        if self.cluster.supervision.checks_wakeups {
            self.check_wakeups();
            self.check_invariants();
        }
    }

    /// Draws a thread that is ready, and makes its process the current one.
    #[inline]
    fn draw_thread(&mut self) -> Option<usize> {
        if self.has_other_processes() && !self.draw_process() {
            return None;
        }
        let ready = self.caller.process.threads.ready();
        let drawn = if ready.len() > 1 { self.random.below(ready.len() as u64) as usize } else { 0 };
        ready.get(drawn).copied()
    }

    fn run_thread(&mut self, thread: usize) {
        let ThreadState::Ready(mut result) = self.caller.process.threads.get(thread).state else { return };
        let follows = self.cluster.switches.reach >= REACHES_WAKES;
        if follows && !std::mem::replace(&mut self.caller.process.threads.get(thread).holds.has_run, true) {
            self.follow(thread, WakeEvent::WasWoken);
        }
        self.choose_countdowns(thread);
        loop {
            let call = self.resume_watched(thread, result);
            self.caller.call = CallState::default();
            if matches!(call.number, pseudo::BEFORE_SITE..=pseudo::CYCLE) {
                let Some(value) = self.reach_site(thread, &call) else { return };
                result = value;
                continue;
            }
            let has_points = self.caller.process.threads.points.is_some() && call.may_be_preempted;
            if has_points {
                self.reach_call(thread, call.number);
            }
            let clock = self.caller.clock();
            // libc makes some calls only once in a process, so that its own calls must not count.
            clock.budget -= i32::from(call.may_be_preempted);
            if clock.budget < 0 && call.may_be_preempted {
                let lasts = self.caller.process.threads.get(thread).holds.busy.next_polling_hold();
                self.caller.use_processor(lasts);
                self.caller.pause(lasts);
            }
            if self.slowness.is_some() {
                self.draw_stall(thread, &call);
            }
            let mut value = self.attempt(thread, &call).filter(|_| self.run_task_work());
            if let Some(value @ ..=0) = value
                && self.caller.process.threads.get(thread).holds.busy.has_polled_long()
                && call.may_be_preempted
                && (value == -i64::from(libc::EAGAIN)
                    || matches!(call.number, libc::SYS_read | libc::SYS_recvfrom | libc::SYS_accept4))
            {
                self.caller.clock().budget -= FRUITLESS_CALL;
            }
            if has_points {
                match (call.number, value) {
                    (pseudo::THREAD_STARTED, Some(_)) if follows => {
                        self.follow(thread, WakeEvent::HasSpawned)
                    }
                    (libc::SYS_futex, Some(1..)) if follows => self.follow(thread, WakeEvent::HasWoken),
                    _ => {}
                }
                value = value.and_then(|value| self.switch_if_pending(thread, value));
                if let (libc::SYS_futex, Some(woken @ 1..)) = (call.number, value) {
                    value = self.give_way_to_woken(thread, woken);
                }
            }
            match value {
                Some(value)
                    if call.number == libc::SYS_sched_yield
                        || (self.has_outputs_before_stores() && call.may_be_preempted) =>
                {
                    self.caller.process.threads.set_state(thread, ThreadState::Ready(value));
                    return;
                }
                Some(value) => result = value,
                None => return,
            }
            // The calls of libc are no points, but its locks wake rivals too.
            if has_points || (call.number == libc::SYS_futex && result > 0) {
                self.choose_countdowns(thread);
            }
        }
    }

    /// Returns the result of the call, unless the thread does not continue now.
    #[inline]
    pub(super) fn attempt(&mut self, thread: usize, call: &SystemCall) -> Option<i64> {
        requires!("processes", self.is_caller_active(), "a stopped or suspended process makes a call");
        let sequence = self.objects.sequence;
        let outcome = self.may_continue().and_then(|()| self.dispatch_with_signals(thread, call));
        if self.diagnosis.is_some() {
            self.record_attempt(thread, call, outcome);
        }
        if self.start_history.is_some() {
            self.record_symptoms(call, outcome);
        }
        if self.network.usage.conversations.is_some() {
            self.stop_at_sought_request(thread);
        }
        match outcome {
            _ if !self.supervisor.is_running => {}
            Ok(value) => return Some(value),
            Err(Errno(number)) => return Some(-i64::from(number)),
            Err(Wait(_))
                if self.caller.process.space.borrows_thread()
                    && self.caller.call.paused.is_none()
                    && self.caller.call.ticket.is_none() =>
            {
                self.refuse(thread, call, "a wait before `execve` in the child of a function");
            }
            Err(Wait(awaited)) => {
                ensures!(
                    "waits",
                    awaited != Awaited::Time || self.caller.call.next_attempt().is_some(),
                    "`{}` awaits only time, but has no deadline",
                    super::call_name(call.number)
                );
                self.suspend(thread, *call, awaited);
                // The attempt may have caused its own event before it joined the queue, as `connect` does on loopback.
                if self.objects.sequence != sequence {
                    self.wake_thread(thread);
                }
                if self.caller.call.paused.is_none() {
                    self.caller.process.threads.get(thread).holds = preemption::ThreadHolds::default();
                }
            }
            Err(Refused(what)) => self.refuse(thread, call, what),
            Err(Unmodelled(vocabulary, value)) => self.refuse(thread, call, &vocabulary.describe(value)),
            Err(Ended) => {}
        }
        None
    }

    pub(super) fn give_way(&mut self) -> CallResult {
        // A thread that yields is probably waiting in a loop, so time has to pass sooner.
        self.caller.clock().budget -= 15;
        Ok(0)
    }
}

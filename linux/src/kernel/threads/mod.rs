//! The threads of a program, and the loop that runs them one at a time.

mod futex;
mod images;
mod lifecycle;
mod policy;
mod preemption;
mod spinning;

use super::CallStop::{Ended, Errno, Refused, Unmodelled, Wait};
use super::calls::CallEntry;
use super::{CallResult, CallState, Kernel, SystemCall, pseudo};
use libc::ESRCH;

pub(super) const TABLES: &[&[CallEntry]] =
    &[futex::CALLS, lifecycle::CALLS, images::CALLS, policy::CALLS, preemption::CALLS];

/// What a call that finds nothing takes from the budget of a turn, once its thread has polled for long.
const FRUITLESS_CALL: i32 = 100;

#[derive(Clone, Copy)]
pub(super) enum ThreadState {
    /// The thread can continue with this result of its call.
    Ready(i64),
    Waiting(SystemCall, CallState),
    /// The thread has ended with this result, and has not been joined.
    Ended(usize),
}

impl Default for ThreadState {
    fn default() -> Self {
        ThreadState::Ready(0)
    }
}

#[derive(Default)]
pub(super) struct ThreadRecord {
    pub(super) state: ThreadState,
    /// What `gettid` returns.
    pub(super) id: i32,
    name: [u8; lifecycle::NAME],
    /// The `pthread_t`.
    handle: usize,
    is_detached: bool,
    /// The inaccessible memory that it requested below its stack. There is at least a mebibyte.
    guard: usize,
    /// The futex that it waits for.
    pub(super) futex: Option<futex::FutexWait>,
    /// The address of its list of robust mutexes.
    robust_list: usize,

    scheduling: policy::SchedulingAttributes,
    holds: preemption::ThreadHolds,
    pub(super) image: images::ImageThread,
    /// The signals that it blocks.
    pub(super) mask: u64,
}

impl ThreadRecord {
    /// Returns what a thread or a process that it creates begins with.
    fn inherited(&self) -> Self {
        ThreadRecord {
            name: self.name,
            scheduling: self.scheduling.inherited(),
            mask: self.mask,
            ..Self::default()
        }
    }

    pub(super) fn is_running(&self) -> bool {
        !matches!(self.state, ThreadState::Ended(_))
    }
}

/// The threads of a program.
#[derive(Default)]
pub(super) struct ThreadTable {
    /// The threads by number.
    slots: Vec<Option<ThreadRecord>>,

    /// The commands of `membarrier` that have succeeded.
    barrier_commands: u32,
    points: Option<preemption::PointTable>,
}

impl ThreadTable {
    pub(super) fn get(&mut self, thread: usize) -> &mut ThreadRecord {
        self.slots[thread].as_mut().expect("a thread that makes a call exists")
    }

    /// Returns the id of a thread, unless it has ended.
    pub(super) fn id_of(&self, thread: usize) -> Option<i32> {
        self.slots.get(thread)?.as_ref().filter(|record| record.is_running()).map(|record| record.id)
    }

    /// Returns when the first waiting call has to be attempted again.
    pub(super) fn next_attempt(&self) -> Option<u64> {
        let attempts = self.slots.iter().flatten().filter_map(|record| match &record.state {
            ThreadState::Waiting(_, state) => state.next_attempt(),
            _ => None,
        });
        attempts.min()
    }

    /// Returns the threads with their numbers, including those that have ended and were not joined.
    pub(super) fn records(&self) -> impl Iterator<Item = (usize, &ThreadRecord)> {
        self.slots.iter().enumerate().filter_map(|(thread, record)| Some((thread, record.as_ref()?)))
    }

    pub(super) fn has_ready(&self) -> bool {
        self.records().any(|(_, record)| matches!(record.state, ThreadState::Ready(_)))
    }

    fn is_alone(&self) -> bool {
        self.records().filter(|(_, record)| record.is_running()).nth(1).is_none()
    }

    /// Returns the number of the running thread with this id.
    pub(super) fn by_id(&self, id: i32) -> CallResult<usize> {
        let found = self.records().find(|(_, record)| record.id == id && record.is_running());
        found.map(|(thread, _)| thread).ok_or(Errno(ESRCH))
    }

    /// Returns the thread that a call names by its id, where 0 stands for the caller.
    fn chosen(&mut self, caller: usize, id: i32) -> CallResult<&mut ThreadRecord> {
        Ok(self.get(if id == 0 { caller } else { self.by_id(id)? }))
    }

    pub(super) fn by_handle(&self, handle: usize) -> CallResult<usize> {
        let has_it =
            |record: &Option<ThreadRecord>| record.as_ref().is_some_and(|record| record.handle == handle);
        self.slots.iter().position(has_it).ok_or(Errno(ESRCH))
    }
}

impl Kernel {
    /// Runs threads until all of them wait.
    pub(super) fn run_threads(&mut self) {
        loop {
            while std::mem::take(&mut self.objects.has_changed) {
                self.deliver_loopback();
                if !self.objects.owners.is_empty() {
                    self.notify_owners();
                }
                if self.has_other_processes() {
                    self.advance_processes();
                } else {
                    self.advance_rings();
                    self.attempt_waiting();
                }
            }
            let may_run = !self.has_other_processes() || self.draw_process();
            match self.draw_thread(|record| may_run && matches!(record.state, ThreadState::Ready(_))) {
                Some(_) if self.has_outputs_before_stores() => return self.turn.is_cut_short = true,
                Some(thread) => self.run_thread(thread),
                // Acknowledgements are sent last, because the program's data may carry them.
                None if self.flush_connections() => {}
                None => return,
            }
        }
    }

    /// Draws one of the threads that `is_eligible` selects.
    fn draw_thread(&mut self, is_eligible: impl Fn(&ThreadRecord) -> bool) -> Option<usize> {
        let threads = self.caller.process.threads.slots.iter().enumerate();
        let mut eligible = threads.filter(|(_, record)| record.as_ref().is_some_and(&is_eligible));
        let drawn = match eligible.clone().count() {
            0 | 1 => 0,
            count => self.random.below(count as u64) as usize,
        };
        eligible.nth(drawn).map(|(thread, _)| thread)
    }

    fn run_thread(&mut self, thread: usize) {
        let ThreadState::Ready(mut result) = self.caller.process.threads.get(thread).state else { return };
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
                self.caller.pause(lasts);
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
                    self.caller.process.threads.get(thread).state = ThreadState::Ready(value);
                    return;
                }
                Some(value) => result = value,
                None => return,
            }
        }
    }

    pub(super) fn attempt_waiting(&mut self) {
        let mut thread = 0;
        // An attempt may end the program, and with it the table.
        while let Some(record) = self.caller.process.threads.slots.get(thread) {
            if let Some(ThreadRecord { state: ThreadState::Waiting(call, state), futex, .. }) = record
                && (futex.is_none() || state.deadline.is_some() || self.caller.process.signals.has_pending())
                && !(self.runs_image() && self.keeps_waiting(thread, call, state))
            {
                let call = *call;
                self.caller.call = *state;
                if let Some(value) = self.attempt(thread, &call) {
                    let record = self.caller.process.threads.get(thread);
                    (record.state, record.futex) = (ThreadState::Ready(value), None);
                }
            }
            thread += 1;
        }
    }

    /// Returns the result of the call, unless the thread does not continue now.
    #[inline]
    fn attempt(&mut self, thread: usize, call: &SystemCall) -> Option<i64> {
        let outcome = self.may_continue().and_then(|()| self.dispatch_with_signals(thread, call));
        if self.diagnosis.is_some() {
            self.record_attempt(thread, call, outcome);
        }
        match outcome {
            _ if !self.supervisor.is_running => {}
            Ok(value) => return Some(value),
            Err(Errno(number)) => return Some(-i64::from(number)),
            Err(Wait(_))
                if self.is_forked_function()
                    && self.caller.call.paused.is_none()
                    && self.caller.call.ticket.is_none() =>
            {
                self.refuse(thread, call, "a wait before `execve` in the child of a function");
            }
            Err(Wait(_)) => {
                let record = self.caller.process.threads.get(thread);
                record.state = ThreadState::Waiting(*call, self.caller.call);
                if self.caller.call.paused.is_none() {
                    record.holds = preemption::ThreadHolds::default();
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

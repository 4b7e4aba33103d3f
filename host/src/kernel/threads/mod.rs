//! The scheduler, and the calls of threads: creation, joining, futexes.

use super::CallStop::{Ended, Errno, Refused, Unmodelled, Wait};
use super::{CallResult, CallState, Kernel, SystemCall};
use crate::sys_space::THREADS;
use crate::sys_start::ThreadEntry;
use libc::{EAGAIN, ESRCH, ETIMEDOUT};

/// The first and the longest time for which a thread that polls is preempted, in nanoseconds. It doubles in between,
/// so that a short wait ends on time and a long one costs few turns.
const PREEMPTION: [u64; 2] = [50_000, 6_400_000];

#[derive(Clone, Copy)]
enum ThreadState {
    /// The thread can continue with this result of its call.
    Ready(i64),
    Waiting(SystemCall, CallState),
    /// The thread has ended with this result, and has not been joined.
    Ended(usize),
}

pub(super) struct ThreadRecord {
    state: ThreadState,
    /// The `pthread_t`.
    handle: usize,
    is_detached: bool,
    /// The address of the futex that it waits for.
    futex: Option<usize>,
    preemption: u64,
    /// The signals that it blocks.
    pub(super) mask: u64,
}

/// The threads of a program, by number.
#[derive(Default)]
pub(super) struct ThreadTable(Vec<Option<ThreadRecord>>);

impl ThreadTable {
    pub(super) fn get(&mut self, thread: usize) -> &mut ThreadRecord {
        self.0[thread].as_mut().expect("a thread that makes a call exists")
    }

    /// Returns the signals that every running thread blocks.
    pub(super) fn blocked_by_all(&self) -> u64 {
        let running = self.0.iter().flatten().filter(|record| !matches!(record.state, ThreadState::Ended(_)));
        running.fold(u64::MAX, |mask, record| mask & record.mask)
    }

    /// Returns when the first waiting call has to be attempted again.
    pub(super) fn next_attempt(&self) -> Option<u64> {
        let attempts = self.0.iter().flatten().filter_map(|record| match &record.state {
            ThreadState::Waiting(_, state) => state.next_attempt(),
            _ => None,
        });
        attempts.min()
    }

    /// Adds a thread that the address space has prepared.
    pub(super) fn insert(&mut self, thread: usize, handle: usize, mask: u64) {
        self.0.resize_with(self.0.len().max(thread + 1), || None);
        let (state, preemption) = (ThreadState::Ready(0), PREEMPTION[0]);
        self.0[thread] =
            Some(ThreadRecord { state, handle, is_detached: false, futex: None, preemption, mask });
    }

    fn by_handle(&self, handle: usize) -> CallResult<usize> {
        let has_it =
            |record: &Option<ThreadRecord>| record.as_ref().is_some_and(|record| record.handle == handle);
        self.0.iter().position(has_it).ok_or(Errno(ESRCH))
    }
}

impl Kernel {
    /// Runs threads until all of them wait.
    pub(super) fn run_threads(&mut self) {
        loop {
            while std::mem::take(&mut self.turn.has_changed) {
                self.deliver_loopback();
                self.advance_rings();
                self.attempt_waiting();
            }
            match self.draw_thread(|record| matches!(record.state, ThreadState::Ready(_))) {
                Some(thread) => self.run_thread(thread),
                // Acknowledgements are sent last, because the program's data may carry them.
                None if self.flush_connections() => {}
                None => return,
            }
        }
    }

    /// Draws one of the threads that `is_eligible` selects.
    fn draw_thread(&mut self, is_eligible: impl Fn(&ThreadRecord) -> bool) -> Option<usize> {
        let threads = self.program.threads.0.iter().enumerate();
        let mut eligible = threads.filter(|(_, record)| record.as_ref().is_some_and(&is_eligible));
        let drawn = match eligible.clone().count() {
            0 | 1 => 0,
            count => self.random.below(count as u64) as usize,
        };
        eligible.nth(drawn).map(|(thread, _)| thread)
    }

    fn run_thread(&mut self, thread: usize) {
        let ThreadState::Ready(mut result) = self.program.threads.get(thread).state else { return };
        loop {
            let call = self.space.resume(thread, result);
            self.call = CallState::default();
            let clock = self.space.clock();
            // libc makes some calls only once in a process, so that its own calls must not count.
            clock.budget -= i32::from(call.may_be_preempted);
            if clock.budget < 0 && call.may_be_preempted {
                let record = self.program.threads.get(thread);
                let lasts = record.preemption;
                record.preemption = (2 * lasts).min(PREEMPTION[1]);
                self.pause(lasts);
            }
            match self.attempt(thread, &call) {
                Some(value) if call.number == libc::SYS_sched_yield => {
                    self.program.threads.get(thread).state = ThreadState::Ready(value);
                    return;
                }
                Some(value) => result = value,
                None => return,
            }
        }
    }

    fn attempt_waiting(&mut self) {
        let mut thread = 0;
        // An attempt may end the program, and with it the table.
        while let Some(record) = self.program.threads.0.get(thread) {
            if let Some(ThreadRecord { state: ThreadState::Waiting(call, state), futex, .. }) = record
                && (futex.is_none() || state.deadline.is_some())
            {
                let call = *call;
                self.call = *state;
                if let Some(value) = self.attempt(thread, &call) {
                    self.program.threads.get(thread).state = ThreadState::Ready(value);
                }
            }
            thread += 1;
        }
    }

    /// Returns the result of the call, unless the thread does not continue now.
    #[inline]
    fn attempt(&mut self, thread: usize, call: &SystemCall) -> Option<i64> {
        match self.may_continue().and_then(|()| self.dispatch(thread, call)) {
            _ if !self.supervisor.is_running => {}
            Ok(value) => return Some(value),
            Err(Errno(number)) => return Some(-i64::from(number)),
            Err(Wait) => {
                let record = self.program.threads.get(thread);
                record.state = ThreadState::Waiting(*call, self.call);
                if self.call.paused.is_none() {
                    record.preemption = PREEMPTION[0];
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
        self.space.clock().budget -= 15;
        Ok(0)
    }

    /// Starts a thread, and returns its number.
    pub(super) fn start_thread(
        &mut self,
        entry: ThreadEntry,
        mask: u64,
        is_detached: bool,
    ) -> CallResult<usize> {
        let table = &self.program.threads.0;
        let thread = table.iter().position(Option::is_none).unwrap_or(table.len());
        let handle =
            (thread < THREADS).then(|| self.space.spawn(thread, entry)).flatten().ok_or(Errno(EAGAIN))?;
        self.program.threads.insert(thread, handle, mask);
        self.program.threads.get(thread).is_detached = is_detached;
        Ok(thread)
    }

    pub(super) fn spawn(
        &mut self,
        parent: usize,
        to: usize,
        entry: ThreadEntry,
        is_detached: bool,
    ) -> CallResult {
        let mask = self.program.threads.get(parent).mask;
        let thread = self.start_thread(entry, mask, is_detached)?;
        let handle = self.program.threads.get(thread).handle;
        self.put(to, &handle.to_ne_bytes()).map(|()| 0)
    }

    pub(super) fn join(&mut self, handle: usize, to: usize) -> CallResult {
        let thread = self.program.threads.by_handle(handle)?;
        let ThreadState::Ended(result) = self.program.threads.get(thread).state else { return Err(Wait) };
        self.program.threads.0[thread] = None;
        if to != 0 {
            self.put(to, &result.to_ne_bytes())?;
        }
        Ok(0)
    }

    pub(super) fn detach(&mut self, handle: usize) -> CallResult {
        let thread = self.program.threads.by_handle(handle)?;
        match self.program.threads.get(thread) {
            ThreadRecord { state: ThreadState::Ended(_), .. } => self.program.threads.0[thread] = None,
            record => record.is_detached = true,
        }
        Ok(0)
    }

    pub(super) fn end_thread(&mut self, thread: usize, result: usize) -> CallResult {
        match self.program.threads.get(thread) {
            ThreadRecord { is_detached: true, .. } => self.program.threads.0[thread] = None,
            record => record.state = ThreadState::Ended(result),
        }
        self.turn.has_changed = true;
        Err(Ended)
    }

    pub(super) fn futex(
        &mut self,
        thread: usize,
        word: usize,
        operation: i32,
        value: u32,
        time: usize,
    ) -> CallResult {
        match operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME) {
            wait @ (libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET) => {
                // The word is compared only once. Afterwards only a wake or the timeout ends the wait.
                if self.call.stage == 0 && self.get_u32(word)? != value {
                    return Err(Errno(EAGAIN));
                }
                self.call.stage = 1;
                let is_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0;
                let clock = if is_wall { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC };
                let time = self.get_time(time)?;
                let timeout =
                    time.map(|time| if wait == libc::FUTEX_WAIT { time } else { self.until(clock, time) });
                let waited = self.wait_at_most(timeout);
                self.program.threads.get(thread).futex = waited.is_err().then_some(word);
                waited.and(Err(Errno(ETIMEDOUT)))
            }
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
                let mut woken = 0;
                while woken < value
                    && let Some(waiter) = self.draw_thread(|record| record.futex == Some(word))
                {
                    let record = self.program.threads.get(waiter);
                    (record.state, record.futex) = (ThreadState::Ready(0), None);
                    woken += 1;
                }
                Ok(woken.into())
            }
            _ => Err(Refused("a futex operation other than wait and wake")),
        }
    }
}

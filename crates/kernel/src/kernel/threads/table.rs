//! The threads of a process, indexed by their states, so that idle ones cost the scheduler nothing.

use super::futex::{FutexIdentity, FutexWait};
use super::{images, lifecycle, policy, preemption};
use crate::kernel::CallStop::Errno;
use crate::kernel::{CallResult, CallState, SystemCall, earlier};
use libc::ESRCH;
use seedfast_boundary::{invariant, requires};
use seedfast_sim::{BTreeMap, BTreeSet};

#[derive(Clone, Copy)]
pub(in crate::kernel) enum ThreadState {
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
pub(in crate::kernel) struct ThreadRecord {
    pub(in crate::kernel) state: ThreadState,
    /// What `gettid` returns.
    pub(in crate::kernel) id: i32,
    pub(super) name: [u8; lifecycle::NAME],
    /// The `pthread_t`.
    pub(super) handle: usize,
    pub(super) is_detached: bool,
    /// The inaccessible memory that it requested below its stack. There is at least a mebibyte.
    pub(super) guard: usize,
    /// The futex that it waits for.
    pub(in crate::kernel) futex: Option<FutexWait>,
    /// The address of its list of robust mutexes.
    pub(super) robust_list: usize,

    pub(in crate::kernel) scheduling: policy::SchedulingAttributes,
    pub(super) holds: preemption::ThreadHolds,
    pub(in crate::kernel) image: images::ImageThread,
    /// The signals that it blocks.
    pub(in crate::kernel) mask: u64,
}

impl ThreadRecord {
    /// Returns what a thread or a process that it creates begins with.
    pub(super) fn inherited(&self) -> Self {
        ThreadRecord {
            name: self.name,
            scheduling: self.scheduling.inherited(),
            mask: self.mask,
            ..Self::default()
        }
    }

    pub(in crate::kernel) fn is_running(&self) -> bool {
        !matches!(self.state, ThreadState::Ended(_))
    }
}

/// The threads of a process. Their states and futexes change only through its methods, which keep the indexes.
#[derive(Default)]
pub(in crate::kernel) struct ThreadTable {
    /// The threads by number.
    slots: Vec<Option<ThreadRecord>>,
    /// The numbers of the empty slots.
    free: BTreeSet<usize>,
    /// The numbers of the threads that can continue, in order.
    ready: Vec<usize>,
    /// The waiting threads that have a deadline, by that.
    deadlines: BTreeSet<(u64, usize)>,
    /// The first of these deadlines, which every round asks for.
    earliest: Option<u64>,
    /// The threads in the queues of futexes, by futex and ticket.
    futexes: BTreeMap<(FutexIdentity, u64), usize>,
    /// The number of threads that have not ended.
    running: usize,
    /// The commands of `membarrier` that have succeeded.
    pub(super) barrier_commands: u32,
    pub(super) points: Option<preemption::PointTable>,
    pub(super) sites: super::breakpoints::SiteHistory,
}

impl ThreadTable {
    /// Returns the table of a process whose only thread continues this one, under the same number and another id.
    pub(in crate::kernel) fn fork(&mut self, thread: usize, id: i32) -> Self {
        let parent = self.get(thread);
        let mut table = ThreadTable::default();
        table.insert(
            thread,
            ThreadRecord { id, handle: parent.handle, is_detached: true, ..parent.inherited() },
        );
        table
    }

    pub(super) fn first_free(&self) -> usize {
        self.free.first().copied().unwrap_or(self.slots.len())
    }

    pub(super) fn insert(&mut self, thread: usize, record: ThreadRecord) -> &mut ThreadRecord {
        requires!("threads", self.peek(thread).is_none(), "the number {thread} is in use");
        self.free.extend(self.slots.len()..thread);
        self.free.remove(&thread);
        self.slots.resize_with(self.slots.len().max(thread + 1), || None);
        self.index(thread, &record.state);
        self.slots[thread].insert(record)
    }

    pub(super) fn remove(&mut self, thread: usize) {
        self.set_state(thread, ThreadState::Ended(0));
        self.slots[thread] = None;
        self.free.insert(thread);
    }

    /// Changes the state of a thread. One that stops waiting leaves the queue of its futex.
    #[inline]
    pub(in crate::kernel) fn set_state(&mut self, thread: usize, state: ThreadState) {
        match &self.get(thread).state {
            ThreadState::Ready(_) => {
                let index = self.ready.binary_search(&thread).expect("a ready thread is listed");
                self.ready.remove(index);
                self.running -= 1;
            }
            ThreadState::Waiting(_, former) => {
                if let Some(deadline) = former.next_attempt() {
                    self.deadlines.remove(&(deadline, thread));
                    self.earliest = self.deadlines.first().map(|(first, _)| *first);
                }
                self.running -= 1;
            }
            ThreadState::Ended(_) => {
                requires!("threads", matches!(state, ThreadState::Ended(_)), "thread {thread} has ended");
            }
        }
        if !matches!(state, ThreadState::Waiting(..)) {
            self.set_futex(thread, None);
        }
        self.index(thread, &state);
        self.get(thread).state = state;
    }

    #[inline]
    fn index(&mut self, thread: usize, state: &ThreadState) {
        match state {
            ThreadState::Ready(_) => {
                self.ready.insert(self.ready.partition_point(|other| *other < thread), thread)
            }
            ThreadState::Waiting(_, state) => {
                if let Some(deadline) = state.next_attempt() {
                    self.deadlines.insert((deadline, thread));
                    self.earliest = earlier(self.earliest, Some(deadline));
                }
            }
            ThreadState::Ended(_) => return,
        }
        self.running += 1;
    }

    /// Checks that the indexes are those that the records would give.
    pub(in crate::kernel) fn check_indexes(&self) {
        let mut rebuilt = ThreadTable::default();
        for (thread, record) in self.records() {
            rebuilt.index(thread, &record.state);
            rebuilt.futexes.extend(record.futex.map(|wait| ((wait.key.identity, wait.ticket), thread)));
        }
        let is_equal = rebuilt.ready == self.ready
            && rebuilt.deadlines == self.deadlines
            && rebuilt.earliest == self.earliest
            && rebuilt.futexes == self.futexes
            && rebuilt.running == self.running;
        invariant!("threads", is_equal, "a thread was changed without `set_state` or `set_futex`");
    }

    /// Moves a thread into the queue of a futex, or out of any.
    #[inline]
    pub(in crate::kernel) fn set_futex(&mut self, thread: usize, wait: Option<FutexWait>) {
        if let Some(former) = std::mem::replace(&mut self.get(thread).futex, wait) {
            self.futexes.remove(&(former.key.identity, former.ticket));
        }
        if let Some(wait) = wait {
            self.futexes.insert((wait.key.identity, wait.ticket), thread);
        }
    }

    /// Returns the queue of a futex, from its first thread on.
    #[inline]
    pub(super) fn futex_queue(&self, futex: FutexIdentity) -> impl Iterator<Item = (usize, FutexWait)> {
        let queue = self.futexes.range((futex, 0)..).take_while(move |((own, _), _)| *own == futex);
        queue.filter_map(|(_, thread)| Some((*thread, self.peek(*thread)?.futex?)))
    }

    #[inline]
    pub(in crate::kernel) fn peek(&self, thread: usize) -> Option<&ThreadRecord> {
        self.slots.get(thread)?.as_ref()
    }

    #[inline]
    pub(in crate::kernel) fn state(&self, thread: usize) -> Option<&ThreadState> {
        self.peek(thread).map(|record| &record.state)
    }

    #[inline]
    pub(in crate::kernel) fn ready(&self) -> &[usize] {
        &self.ready
    }

    /// Returns when the first waiting call has to be attempted again.
    #[inline]
    pub(in crate::kernel) fn next_attempt(&self) -> Option<u64> {
        self.earliest
    }

    /// Returns the threads whose calls have to be attempted again by this time.
    #[inline]
    pub(in crate::kernel) fn due(&self, now: u64) -> impl Iterator<Item = usize> {
        self.deadlines.iter().take_while(move |(deadline, _)| *deadline <= now).map(|(_, thread)| *thread)
    }

    /// The number of threads that have not ended.
    pub(in crate::kernel) fn running(&self) -> usize {
        self.running
    }

    pub(in crate::kernel) fn is_alone(&self) -> bool {
        self.running <= 1
    }

    /// Whether all threads but one wait for futexes, at least until this time.
    #[inline]
    pub(super) fn are_others_parked(&self, until: u64) -> bool {
        self.running == self.futexes.len() + 1 && self.earliest.is_none_or(|deadline| deadline > until)
    }

    pub(super) fn records_mut(&mut self) -> impl Iterator<Item = &mut ThreadRecord> {
        self.slots.iter_mut().flatten()
    }

    #[inline]
    pub(in crate::kernel) fn get(&mut self, thread: usize) -> &mut ThreadRecord {
        self.slots[thread].as_mut().expect("a thread that makes a call exists")
    }

    /// Returns the id of a thread, unless it has ended.
    pub(in crate::kernel) fn id_of(&self, thread: usize) -> Option<i32> {
        self.slots.get(thread)?.as_ref().filter(|record| record.is_running()).map(|record| record.id)
    }

    /// Returns the threads with their numbers, including those that have ended and were not joined.
    pub(in crate::kernel) fn records(&self) -> impl Iterator<Item = (usize, &ThreadRecord)> {
        self.slots.iter().enumerate().filter_map(|(thread, record)| Some((thread, record.as_ref()?)))
    }

    /// Returns the number of the running thread with this id.
    pub(in crate::kernel) fn by_id(&self, id: i32) -> CallResult<usize> {
        let found = self.records().find(|(_, record)| record.id == id && record.is_running());
        found.map(|(thread, _)| thread).ok_or(Errno(ESRCH))
    }

    /// Returns the thread that a call names by its id, where 0 stands for the caller.
    pub(super) fn chosen(&mut self, caller: usize, id: i32) -> CallResult<&mut ThreadRecord> {
        Ok(self.get(if id == 0 { caller } else { self.by_id(id)? }))
    }

    pub(in crate::kernel) fn by_handle(&self, handle: usize) -> CallResult<usize> {
        let has_it =
            |record: &Option<ThreadRecord>| record.as_ref().is_some_and(|record| record.handle == handle);
        self.slots.iter().position(has_it).ok_or(Errno(ESRCH))
    }
}

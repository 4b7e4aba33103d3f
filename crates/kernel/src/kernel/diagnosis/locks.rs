//! Finds cycles of threads that wait for each other's locks.
//!
//! A lock does not store its holder. But one thread runs at a time, so the thread during whose step the word of a lock
//! changed to "locked" holds it. That takes watching the word beforehand: a run that ends with a thread waiting for a
//! lock whose holder is unknown is repeated with that lock watched from the start. Only a cycle counts, so that threads
//! which wait for work, or behind a thread that does, are never reported.

use super::stacks::StackId;
use crate::kernel::progress::{LockAddress, LockLayout};
use crate::kernel::threads::ThreadState;
use crate::kernel::{Kernel, SystemCall, pseudo};
use crate::platform::{KnownFunction, symbols};
use libc::{FUTEX_CMD_MASK, FUTEX_WAIT, FUTEX_WAIT_BITSET, FUTEX_WAKE, SYS_futex};
use seedfast_sim::{BTreeMap, BTreeSet, FailureName, FailureRecord};

/// The words of a mutex of the standard library or of glibc.
const LOCKED: u32 = 1;
pub(super) const CONTENDED: u32 = 2;
/// The bits of the standard library's `RwLock` that count readers. All are set for a writer.
const READERS: u32 = (1 << 30) - 1;
/// How far before a thread's futex parking_lot stores the address of the awaited lock, and whether it was handed over.
const PARKED_KEY: usize = 32;
const UNPARK_TOKEN: usize = 16;
/// Maximum number of contended mutexes that a first run watches, which spares a pool of workers the second run.
const MOST_GUESSES: usize = 4;
/// Number of frames within which a futex call reaches the function of a lock.
const LOCK_DEPTH: usize = 16;

impl LockAddress {
    pub(super) fn of_mutex(word: usize) -> Self {
        LockAddress(word, LockLayout::Mutex)
    }

    fn length(self) -> usize {
        if self.1 == LockLayout::ParkingLot { 1 } else { size_of::<u32>() }
    }

    fn holders(self, word: u32) -> u32 {
        match self.1 {
            LockLayout::Mutex => matches!(word, LOCKED | CONTENDED).into(),
            LockLayout::ParkingLot => (word & !CONTENDED == LOCKED).into(),
            LockLayout::ReadWrite if word & READERS == READERS => 1,
            LockLayout::ReadWrite => word & READERS,
        }
    }
}

#[derive(Default)]
struct LockState {
    word: u32,
    /// The id of each thread that is known to hold it, and in a diagnostic replay its first stack with the lock.
    holders: Vec<(i32, Option<StackId>)>,
}

/// The locks of a node that are watched.
#[derive(Default)]
pub(crate) struct LockWatch {
    /// Those that are watched from each start of the program.
    suspects: Vec<LockAddress>,
    states: BTreeMap<LockAddress, LockState>,
}

impl LockWatch {
    #[inline(always)]
    pub(super) fn is_active(&self) -> bool {
        !self.states.is_empty()
    }
}

/// An edge of the wait-for graph.
#[derive(Clone, Copy)]
pub(super) struct WaitEdge {
    pub(super) waiter: usize,
    pub(super) holder: usize,
    /// `None` for a join.
    pub(super) lock: Option<LockAddress>,
    pub(super) held_at: Option<StackId>,
}

pub(super) fn is_endless_wait(call: &SystemCall) -> bool {
    let [_, operation, _, timeout, ..] = call.arguments;
    call.number == SYS_futex
        && matches!(operation as i32 & FUTEX_CMD_MASK, FUTEX_WAIT | FUTEX_WAIT_BITSET)
        && timeout == 0
}

/// Returns the edges of a cycle in their order, or none.
fn cycle(mut edges: Vec<WaitEdge>) -> Vec<WaitEdge> {
    // An edge to a thread that does not wait is on no cycle. From each edge that remains, a path leads into one.
    loop {
        let (waiters, count): (BTreeSet<usize>, _) =
            (edges.iter().map(|edge| edge.waiter).collect(), edges.len());
        edges.retain(|edge| waiters.contains(&edge.holder));
        if edges.len() == count {
            break;
        }
    }
    let mut path = Vec::from_iter(edges.first().copied());
    while let Some(&WaitEdge { holder, .. }) = path.last() {
        if let Some(start) = path.iter().position(|edge| edge.waiter == holder) {
            return path.split_off(start);
        }
        path.extend(edges.iter().find(|edge| edge.waiter == holder));
    }
    path
}

impl Kernel {
    pub fn watch_locks(&mut self, suspects: Vec<LockAddress>) {
        self.locks.suspects = suspects;
    }

    pub(super) fn reset_locks(&mut self) {
        self.locks.states.clear();
        for lock in &self.locks.suspects {
            // What an earlier run left there must not look like a lock that is held.
            if let Some(function) = self.caller.process.space.as_function() {
                function.clear_unused(lock.0, lock.length());
            }
            self.locks.states.insert(*lock, LockState::default());
        }
    }

    /// Attributes the changes of the watched locks to the thread that has just run until `call`.
    pub(super) fn sample_locks(&mut self, thread: usize, call: &SystemCall) {
        let (id, mut states) =
            (self.caller.process.threads.get(thread).id, std::mem::take(&mut self.locks.states));
        for (lock, state) in &mut states {
            let word = self.caller.process.space.function().peek(lock.0, lock.length()).unwrap_or(0) as u32;
            let former = std::mem::replace(&mut state.word, word);
            let (before, after) = (lock.holders(former), lock.holders(word));
            if after == 0 {
                state.holders.clear();
            } else if after < before {
                state.holders.retain(|(holder, _)| *holder != id);
            } else if after > before {
                state.holders.push((id, self.diagnosis.is_some().then(|| self.stack_id(thread))));
            }
            if lock.1 == LockLayout::ParkingLot
                && let Some(heir) = self.handed_over(*lock, call)
            {
                state.holders = Vec::from_iter(heir.map(|id| (id, None)));
            }
        }
        let [word, _, value, ..] = call.arguments;
        if is_endless_wait(call)
            && value as u32 == CONTENDED
            && states.len() < MOST_GUESSES
            && self.caller.process.space.function().is_always_mapped(word)
        {
            let state = LockState { word: CONTENDED, holders: Vec::new() };
            states.entry(LockAddress(word, LockLayout::Mutex)).or_insert(state);
        }
        self.locks.states = states;
    }

    /// If `call` ends a fair unlock of parking_lot, which leaves the word locked, returns the new holder if it is known.
    fn handed_over(&mut self, lock: LockAddress, call: &SystemCall) -> Option<Option<i32>> {
        let [word, operation, ..] = call.arguments;
        let mut field = |distance| {
            self.caller.process.space.function().peek(word.wrapping_sub(distance), size_of::<usize>())
        };
        let is_wake = call.number == SYS_futex && operation as i32 & FUTEX_CMD_MASK == FUTEX_WAKE;
        (is_wake && field(PARKED_KEY)? == lock.0 && field(UNPARK_TOKEN)? == 1).then(|| {
            let mut records = self.caller.process.threads.records().map(|(_, record)| record);
            records
                .find(|record| record.futex.is_some_and(|wait| wait.key.address == word))
                .map(|record| record.id)
        })
    }

    /// Returns the lock for which a thread waits without a timeout.
    pub(super) fn awaited_lock(&mut self, thread: usize) -> Option<LockAddress> {
        if self.caller.process.space.has_own_runtime() {
            return None;
        }
        let record = self.caller.process.threads.get(thread);
        let (ThreadState::Waiting(call, _), Some(_)) = (record.state, record.futex) else { return None };
        let (word, value) = (call.arguments[0], call.arguments[2] as u32);
        // A thread whose word has changed is about to be woken, except that readers of an `RwLock` come and go.
        let current = self.caller.process.space.function().peek(word, size_of::<u32>())? as u32;
        let is_due = current != value && (value <= READERS || current <= READERS);
        if !is_endless_wait(&call) || is_due {
            return None;
        }
        let frames = self.caller.process.space.function().unwind(thread, LOCK_DEPTH);
        Some(match frames.iter().find_map(|frame| symbols::known_function(frame.function))? {
            KnownFunction::LockMutex => LockAddress(word, LockLayout::Mutex),
            KnownFunction::LockForReading => LockAddress(word, LockLayout::ReadWrite),
            KnownFunction::LockForWriting => LockAddress(word - size_of::<u32>(), LockLayout::ReadWrite),
            KnownFunction::LockParkingLot => LockAddress(
                self.caller.process.space.function().peek(word - PARKED_KEY, size_of::<usize>())?,
                LockLayout::ParkingLot,
            ),
            KnownFunction::CloneWaker => return None,
        })
    }

    /// Returns the edges of the wait-for graph, and each awaited lock with whether a holder is known.
    fn wait_for_graph(&mut self) -> (Vec<WaitEdge>, BTreeMap<LockAddress, bool>) {
        if self.caller.process.space.has_own_runtime() {
            return (self.image_wait_edges(), BTreeMap::new());
        }
        let (mut edges, mut locks) = (Vec::new(), BTreeMap::new());
        let threads: Vec<_> =
            self.caller.process.threads.records().map(|(thread, record)| (thread, record.state)).collect();
        for (waiter, state) in threads {
            if let ThreadState::Waiting(
                SystemCall { number: pseudo::JOIN, arguments: [handle, _, _, 0, ..], .. },
                _,
            ) = state
            {
                let joined = self.caller.process.threads.by_handle(handle);
                edges.extend(joined.map(|holder| WaitEdge { waiter, holder, lock: None, held_at: None }));
            } else if let Some(lock) = self.awaited_lock(waiter) {
                let holders = self.locks.states.get(&lock).map_or(&[][..], |state| &state.holders);
                locks.insert(lock, !holders.is_empty());
                for &(id, held_at) in holders {
                    let holder = self.caller.process.threads.by_id(id);
                    edges.extend(holder.map(|holder| WaitEdge { waiter, holder, lock: Some(lock), held_at }));
                }
            }
        }
        (edges, locks)
    }

    /// Describes the deadlock of the program, if it has one.
    ///
    /// # Errors
    /// The locks that a repetition of the run has to watch in order to decide that.
    pub fn deadlock(&mut self) -> Result<Option<FailureRecord>, Vec<LockAddress>> {
        self.find_in_processes(|kernel| kernel.process_deadlock().transpose()).transpose()
    }

    fn process_deadlock(&mut self) -> Result<Option<FailureRecord>, Vec<LockAddress>> {
        let (edges, locks) = self.wait_for_graph();
        let cycle = cycle(edges);
        if self.locks.suspects.is_empty() && locks.values().any(|is_known| !is_known || !cycle.is_empty()) {
            return Err(locks.into_keys().collect());
        }
        let names: Vec<String> = cycle.iter().map(|edge| self.thread_label(edge.waiter)).collect();
        let what = match names.as_slice() {
            [] => return Ok(None),
            [name] => format!("thread {name} waits for a lock that it holds"),
            _ => format!("threads {} wait for each other", names.join(", ")),
        };
        let mut failure = FailureRecord::new(FailureName::Deadlock, what);
        let functions = BTreeSet::from_iter(
            cycle.iter().filter_map(|edge| self.top_functions(edge.waiter).into_iter().next()),
        );
        failure.identity.frames.extend(functions);
        Ok(Some(failure))
    }

    pub(super) fn explain_deadlock(&mut self) -> Option<String> {
        self.find_in_processes(Self::explain_cycle)
    }

    fn explain_cycle(&mut self) -> Option<String> {
        let mut lines = String::new();
        for WaitEdge { waiter, holder, lock, held_at } in cycle(self.wait_for_graph().0) {
            let (name, other, location) =
                (self.thread_label(waiter), self.thread_label(holder), self.location_of(waiter));
            let since = held_at.map(|stack| self.diagnosis().stacks.location(stack));
            let awaited = match (lock, since) {
                (None, _) => format!("the end of thread {other}"),
                (_, None) => format!("a lock that thread {other} holds"),
                (_, Some(place)) => format!("a lock that thread {other} took before or {place}"),
            };
            lines += &format!("\n  thread {name} waits {location} for {awaited}");
        }
        (!lines.is_empty()).then(|| format!("a cycle of locks in {}:{lines}", self.host_label()))
    }
}

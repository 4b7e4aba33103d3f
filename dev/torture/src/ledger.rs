//! The history that all clients record, in real-time order by one monotonic clock.

use seedfast_scenarios::history::{Function, History, Key, OperationEnd, OperationIndex};
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// The longest time in which no client received a response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResponseGap {
    /// The duration in nanoseconds.
    pub(crate) nanos: u64,
    /// When it ended, in nanoseconds since the beginning.
    pub(crate) ended: u64,
}

#[derive(Default)]
struct HistoryState {
    history: History,
    keys: BTreeSet<Key>,
    done: u64,
    last: u64,
    response_gap: ResponseGap,
    refused_full: u64,
    problem: Option<String>,
}

/// The ledger. An invocation is recorded before the request is sent, and an end after the response has been read, each
/// while holding the lock. So the recorded order is consistent with real time.
pub(crate) struct SharedHistory {
    begin: Instant,
    pages: Mutex<HistoryState>,
}

impl SharedHistory {
    /// Creates an empty ledger, whose clock starts now.
    pub(crate) fn new() -> Self {
        SharedHistory { begin: Instant::now(), pages: Mutex::default() }
    }

    fn pages(&self) -> MutexGuard<'_, HistoryState> {
        self.pages.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Returns the time since the ledger was created.
    pub(crate) fn elapsed(&self) -> Duration {
        self.begin.elapsed()
    }

    fn now(&self) -> u64 {
        self.begin.elapsed().as_nanos() as u64
    }

    /// Records that a client begins an operation.
    pub(crate) fn invoke(&self, process: u64, key: Key, function: Function) -> OperationIndex {
        let mut pages = self.pages();
        let now = self.now();
        pages.keys.insert(key);
        pages.history.invoke(now, process, key, function)
    }

    /// Records that a client sends a request to a user's state machine.
    pub(crate) fn invoke_command(&self, process: u64, request: &[u8]) -> OperationIndex {
        let mut pages = self.pages();
        let now = self.now();
        pages.history.invoke_command(now, process, request)
    }

    /// Records how an operation ended.
    pub(crate) fn end(&self, operation: OperationIndex, end: OperationEnd) {
        let mut pages = self.pages();
        let now = self.now();
        if !matches!(end, OperationEnd::Info | OperationEnd::Fail) {
            pages.done += 1;
            let nanos = now - pages.last;
            if nanos > pages.response_gap.nanos {
                pages.response_gap = ResponseGap { nanos, ended: now };
            }
            pages.last = now;
        }
        pages.history.end(now, operation, end);
    }

    /// Records an invalid response; only the first one is kept.
    pub(crate) fn problem(&self, what: String) {
        self.pages().problem.get_or_insert(what);
    }

    /// Counts a write that was refused because the store is full.
    pub(crate) fn full(&self) {
        self.pages().refused_full += 1;
    }

    /// Returns the number of operations with a response.
    pub(crate) fn done(&self) -> u64 {
        self.pages().done
    }

    /// Returns the number of operations that have begun.
    pub(crate) fn begun(&self) -> usize {
        self.pages().history.operations().len()
    }

    /// Returns every key that was used.
    pub(crate) fn keys(&self) -> Vec<Key> {
        self.pages().keys.iter().copied().collect()
    }

    /// Returns the history and the other results after all clients have stopped: the longest silence, the number of
    /// writes that were refused because the store was full, and the first invalid response, if any.
    pub(crate) fn close(&self) -> (History, ResponseGap, u64, Option<String>) {
        let pages = std::mem::take(&mut *self.pages());
        (pages.history, pages.response_gap, pages.refused_full, pages.problem)
    }
}

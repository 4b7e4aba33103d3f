//! True time, and the events that are due later.

use super::QueuedEvent;
use super::queue::{Queue, QueueEntry};
use crate::TURNS_PER_INSTANT;

/// The world's clock and its queue of events.
pub(crate) struct Timeline {
    now: u64,
    /// True time after which no event happens.
    end: u64,
    /// Number of turns since time last advanced.
    turns: u32,
    queue: Queue<QueuedEvent>,
}

impl Timeline {
    pub(super) fn new() -> Self {
        Timeline { now: 0, end: 0, turns: 0, queue: Queue::new() }
    }

    pub(crate) fn set_end(&mut self, end: u64) {
        self.end = end.max(self.now);
    }

    pub(super) fn reset(&mut self, end: u64) {
        (self.now, self.end, self.turns) = (0, end, 0);
        self.queue.clear();
    }

    #[inline(always)]
    pub(super) fn now(&self) -> u64 {
        self.now
    }

    /// Queues an event for time `at`, after all events that were queued before for the same time.
    #[inline(always)]
    pub(crate) fn push(&mut self, at: u64, event: QueuedEvent) {
        self.queue.push(at, event);
    }

    /// Queues an event that is built in its place, as [`Queue::push_with`] does.
    #[inline(always)]
    pub(crate) fn push_with(&mut self, at: u64, event: impl FnOnce() -> QueuedEvent) {
        self.queue.push_with(at, event);
    }

    /// Returns the number of queued events.
    pub(super) fn backlog(&self) -> usize {
        self.queue.backlog()
    }

    /// Returns in order the events of a time before which none is due.
    pub(crate) fn due_at(&self, at: u64) -> Vec<&QueuedEvent> {
        self.queue.due_at(at)
    }

    /// The entry of the next event.
    #[inline(always)]
    pub(crate) fn first(&self) -> Option<QueueEntry> {
        self.queue.first()
    }

    /// Advances the time to the next event, whose entry is `first`. If that is due after the end, advances to the end
    /// instead and returns false.
    #[inline(always)]
    pub(crate) fn reach(&mut self, first: QueueEntry) -> bool {
        let at = first.at();
        if at > self.end {
            self.now = self.end;
            return false;
        }
        if at != self.now {
            (self.now, self.turns) = (at, 0);
        }
        true
    }

    /// Removes and returns the event that was [reached](Self::reach).
    #[inline(always)]
    pub(crate) fn remove(&mut self, first: QueueEntry) -> QueuedEvent {
        self.queue.remove(first)
    }

    /// Advances the time to `at`, before which no event may be due.
    pub(crate) fn idle_until(&mut self, at: u64) {
        if self.now < at {
            (self.now, self.turns) = (at, 0);
        }
    }

    /// Counts a turn of a process or a client. Returns false if it is one too many for this instant.
    #[inline(always)]
    pub(crate) fn admit_turn(&mut self) -> bool {
        if self.turns >= TURNS_PER_INSTANT {
            return false;
        }
        self.turns += 1;
        true
    }
}

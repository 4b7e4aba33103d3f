//! The alarms of one incarnation, multiplexed on one timer of the world that is set for the earliest.

use seedfast_boundary::Instant;
use seedfast_runtime::runtime::remember;
use seedfast_sim::BTreeSet;
use std::task::{Context, Poll, Waker};

#[derive(Default)]
struct AlarmEntry {
    due: Option<Instant>,
    waker: Option<Waker>,
}

/// All alarms of an incarnation, by index.
#[derive(Default)]
pub(crate) struct Alarms {
    entries: Vec<AlarmEntry>,
    free: Vec<u32>,
    /// The alarms that are set and have not fired, earliest first.
    set: BTreeSet<(Instant, u32)>,
}

impl Alarms {
    pub(crate) fn add(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            self.entries.push(AlarmEntry::default());
            self.entries.len() as u32 - 1
        })
    }

    pub(crate) fn remove(&mut self, alarm: u32) {
        self.set(alarm, None);
        self.entries[alarm as usize].waker = None;
        self.free.push(alarm);
    }

    pub(crate) fn set(&mut self, alarm: u32, at: Option<Instant>) {
        let entry = &mut self.entries[alarm as usize];
        if let Some(due) = core::mem::replace(&mut entry.due, at) {
            self.set.remove(&(due, alarm));
        }
        self.set.extend(at.map(|at| (at, alarm)));
    }

    pub(crate) fn poll(&mut self, alarm: u32, now: Instant, cx: &mut Context<'_>) -> Poll<()> {
        if self.entries[alarm as usize].due.is_some_and(|due| due <= now) {
            self.set(alarm, None);
            return Poll::Ready(());
        }
        remember(&mut self.entries[alarm as usize].waker, cx);
        Poll::Pending
    }

    /// Wakes the tasks that wait for an alarm that is due at `now`.
    pub(crate) fn fire(&mut self, now: Instant) {
        while let Some((_, alarm)) = self.set.first().copied().filter(|(due, _)| *due <= now) {
            self.set.pop_first();
            if let Some(waker) = self.entries[alarm as usize].waker.take() {
                waker.wake();
            }
        }
    }

    pub(crate) fn earliest(&self) -> Option<Instant> {
        self.set.first().map(|(due, _)| *due)
    }
}

/// Wakes the task that waits, if there is one, and removes its waker.
pub(crate) fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

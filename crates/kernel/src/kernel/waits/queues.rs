//! The queues in which threads wait for events.

use crate::kernel::base::Awaited;
use seedfast_sim::BTreeMap;

/// A thread, by the id of its process and its number there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::kernel) struct QueuedThread {
    pub(in crate::kernel) process: i32,
    pub(in crate::kernel) thread: usize,
}

/// The threads that wait for one event, in order.
///
/// A thread leaves only when the event happens. If its wait has ended otherwise, that costs one needless attempt, which is
/// cheaper than leaving every queue of a `poll`.
#[derive(Default)]
pub(in crate::kernel) struct WaitQueue(Vec<QueuedThread>);

impl WaitQueue {
    pub(in crate::kernel) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub(in crate::kernel) fn join(&mut self, waiter: QueuedThread) {
        if let Err(index) = self.0.binary_search(&waiter) {
            self.0.insert(index, waiter);
        }
    }
}

/// The queues of the events that concern no open object, and the threads whose events have happened.
#[derive(Default)]
pub(in crate::kernel) struct Wakeups {
    queues: BTreeMap<Awaited, WaitQueue>,
    woken: WaitQueue,
    /// Whether anything has happened since the scheduler's last round.
    needs_round: bool,
}

impl Wakeups {
    pub(in crate::kernel) fn join(&mut self, event: Awaited, waiter: QueuedThread) {
        self.queues.entry(event).or_default().join(waiter);
    }

    #[inline]
    pub(in crate::kernel) fn notify(&mut self, event: Awaited) {
        self.needs_round = true;
        if let Some(queue) = self.queues.get_mut(&event) {
            queue.0.drain(..).for_each(|waiter| self.woken.join(waiter));
        }
    }

    #[inline]
    pub(in crate::kernel) fn wake_all(&mut self, queue: &mut WaitQueue) {
        self.needs_round = true;
        queue.0.drain(..).for_each(|waiter| self.woken.join(waiter));
    }

    /// Has a thread's call attempted again in the present or the next round.
    #[inline]
    pub(in crate::kernel) fn add_woken(&mut self, waiter: QueuedThread) {
        self.woken.join(waiter);
    }

    /// Asks for another round, in which frames on the loopback interface, signals and rings make progress too.
    #[inline]
    pub(in crate::kernel) fn request_round(&mut self) {
        self.needs_round = true;
    }

    #[inline]
    pub(in crate::kernel) fn needs_round(&self) -> bool {
        self.needs_round
    }

    #[inline]
    pub(in crate::kernel) fn begin_round(&mut self) {
        self.needs_round = false;
    }

    #[inline]
    pub(in crate::kernel) fn has_woken(&self, process: i32) -> bool {
        self.woken.0.binary_search_by_key(&process, |waiter| waiter.process).is_ok()
    }

    pub(super) fn is_woken(&self, waiter: QueuedThread) -> bool {
        self.woken.0.contains(&waiter)
    }

    /// Removes the first woken thread of a process from the number `lowest` on.
    #[inline]
    pub(in crate::kernel) fn take_woken(&mut self, process: i32, lowest: usize) -> Option<usize> {
        let woken = &mut self.woken.0;
        let index = woken.partition_point(|waiter| *waiter < QueuedThread { process, thread: lowest });
        (woken.get(index)?.process == process).then(|| woken.remove(index).thread)
    }

    /// Discards the woken threads of processes that have ended.
    #[inline]
    pub(in crate::kernel) fn retain_woken(&mut self, exists: impl Fn(i32) -> bool) {
        self.woken.0.retain(|waiter| exists(waiter.process));
    }
}

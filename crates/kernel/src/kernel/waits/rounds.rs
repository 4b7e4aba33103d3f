//! Puts calls that wait into their queues, and attempts them again in *rounds*: by process and by thread, so that the order
//! does not depend on that of the events.

use super::QueuedThread;
use crate::kernel::base::Awaited;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::processes::NodeProcess;
use crate::kernel::threads::ThreadState;
use crate::kernel::{Kernel, SystemCall, call_name};

impl Kernel {
    /// Suspends a thread in the call that was just attempted.
    #[inline]
    pub(in crate::kernel) fn suspend(&mut self, thread: usize, call: SystemCall, awaited: Awaited) {
        let waiter = QueuedThread { process: self.caller.process.id(), thread };
        self.caller.process.threads.set_state(thread, ThreadState::Waiting(call, self.caller.call));
        match awaited {
            Awaited::Time | Awaited::Handover => {}
            Awaited::Object(id) => self.objects.join(id, waiter),
            Awaited::Either(one, other) => {
                self.objects.join(one, waiter);
                self.objects.join(other, waiter);
            }
            Awaited::Polled => self.caller.polled.iter().for_each(|id| self.objects.join(*id, waiter)),
            event => self.objects.wakeups.join(event, waiter),
        }
    }

    /// Has the call of a thread of the current process attempted again, whatever it awaits.
    pub(in crate::kernel) fn wake_thread(&mut self, thread: usize) {
        self.objects.wakeups.add_woken(QueuedThread { process: self.caller.process.id(), thread });
        self.objects.wakeups.request_round();
    }

    /// Wakes the calls that have a deadline. After a step of the wall clock, they have to compute it again.
    pub(in crate::kernel) fn wake_timed_calls(&mut self) {
        for process in self.program.processes.parked.iter().chain([&self.caller.process]) {
            for thread in process.threads.due(u64::MAX) {
                self.objects.wakeups.add_woken(QueuedThread { process: process.id(), thread });
            }
        }
    }

    /// Runs rounds until one changes nothing.
    #[inline]
    pub(in crate::kernel) fn settle(&mut self) {
        while self.objects.wakeups.needs_round() {
            self.poll_silent_sources();
            self.objects.wakeups.begin_round();
            self.sockets().deliver_loopback();
            if self.network.take_due_kill() {
                self.files.await_reload(self.caller.now());
                self.inject_kill();
            }
            if !self.objects.owners.is_empty() {
                self.notify_owners();
            }
            if self.has_other_processes() {
                self.advance_processes();
            } else {
                self.advance_process();
            }
        }
    }

    /// Wakes the waiters of what becomes ready without an event of its own: by time, or by a store to a ring.
    #[inline]
    fn poll_silent_sources(&mut self) {
        // The check of a ticket is cheap, and a thread that waits for the disk is not idle.
        self.objects.notify(Awaited::Disk);
        for index in 0..self.objects.active.len() {
            let id = self.objects.active[index];
            let may_be_ready = match self.objects.peek(id).map(|object| &object.kind) {
                Some(ObjectKind::Timer(countdown)) => countdown.has_expired(self.caller.now()),
                Some(ObjectKind::Process(process)) => self.has_process_ended(*process),
                _ => true,
            };
            if may_be_ready {
                self.objects.notify(Awaited::Object(id));
            }
        }
    }

    /// Whether a round has anything to do in a process. A switch to each would cost a real one, sooner or later.
    fn has_work(&self, process: &NodeProcess) -> bool {
        self.objects.wakeups.has_woken(process.id())
            || process.signals.has_pending()
            || process.threads.next_attempt().is_some_and(|deadline| deadline <= self.caller.now())
            || process.timers.has_expired(self.caller.now(), process.attributes.processor_time)
            || self.objects.active.iter().any(|id| self.objects.ring_of(*id, process.id()).is_some())
            || self.objects.aio.has_requests_of(process.id())
    }

    fn advance_processes(&mut self) {
        let mut last = 0;
        while let Some(id) = self
            .active_processes()
            .filter(|process| process.id() > last && self.has_work(process))
            .map(NodeProcess::id)
            .min()
        {
            last = id;
            if self.switch_to(id) && self.expire_timers().and_then(|()| self.apply_default_actions()).is_ok()
            {
                self.advance_process();
            }
        }
        let all = self.program.processes.parked.iter().chain([&self.caller.process]);
        self.objects.wakeups.retain_woken(|id| all.clone().any(|process| process.id() == id));
    }

    /// Attempts the calls of the current process that were woken or are due.
    #[inline]
    fn advance_process(&mut self) {
        self.advance_rings();
        self.advance_requests();
        let process = self.caller.process.id();
        let threads = &self.caller.process.threads;
        if threads.next_attempt().is_some_and(|deadline| deadline <= self.caller.now()) {
            for thread in threads.due(self.caller.now()) {
                self.objects.wakeups.add_woken(QueuedThread { process, thread });
            }
        }
        let mut lowest = 0;
        // A call may stop, suspend or end its process. The other threads then stay woken until it continues.
        while self.is_caller_active()
            && let Some(thread) = self.objects.wakeups.take_woken(process, lowest)
        {
            self.attempt_again(thread);
            lowest = thread + 1;
        }
    }

    /// Attempts the call of a thread, if that still exists and waits.
    #[inline]
    fn attempt_again(&mut self, thread: usize) {
        let Some(&ThreadState::Waiting(call, state)) = self.caller.process.threads.state(thread) else {
            return;
        };
        self.caller.call = state;
        if let Some(value) = self.attempt(thread, &call) {
            self.caller.process.threads.set_state(thread, ThreadState::Ready(value));
        }
    }

    /// Attempts every waiting call of an idle node that is neither due nor woken.
    ///
    /// # Panics
    /// If one makes progress, because its event has then happened without a wake-up.
    #[cold]
    pub(in crate::kernel) fn check_wakeups(&mut self) {
        self.poll_silent_sources();
        let mut waiting = Vec::new();
        for process in self.active_processes() {
            let due = Vec::from_iter(process.threads.due(self.caller.now()));
            let idle = process.threads.records().filter(|(thread, _)| !due.contains(thread));
            waiting.extend(idle.map(|(thread, _)| QueuedThread { process: process.id(), thread }));
        }
        waiting.retain(|waiter| !self.objects.wakeups.is_woken(*waiter));
        for QueuedThread { process, thread } in waiting {
            self.switch_to(process);
            let Some(&ThreadState::Waiting(call, state)) = self.caller.process.threads.state(thread) else {
                continue;
            };
            self.attempt_again(thread);
            let is_unchanged = matches!(self.caller.process.threads.state(thread),
                Some(ThreadState::Waiting(_, after)) if (after.phase, after.transferred) == (state.phase, state.transferred));
            assert!(
                is_unchanged,
                "a wake-up was lost: `{}` of process {process} could continue",
                call_name(call.number)
            );
        }
    }
}

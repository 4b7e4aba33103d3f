//! The state of a program: its threads, its async tasks, its descriptors and its files.
//!
//! A task has no stack while it waits. But to be woken it has to clone its waker, at which moment its chain of `await`
//! is on the stack of a thread. It waits there for as long as that waker exists.

use super::stacks::StackId;
use crate::kernel::threads::ThreadState;
use crate::kernel::{Kernel, pseudo};
use crate::platform::sys_wakers;
use seedfast_sim::explanation::{ProgramSnapshot, SourceFrame, ThreadSnapshot};
use seedfast_sim::sorting::SharedSort;

pub(super) const WAITS_FOR_LOCK: &str = "waits for a lock";
pub(super) const ASYNC_LOCK: &str = "an async lock";
pub(super) const SOCKET_WRITE: &str = "room to write to a socket";
pub(super) const SOCKET_READ: &str = "data from a socket";

/// What a task waits for, by a part of the name of a function or a file in the library that it called.
const AWAITED: [(&[&str], &str); 8] = [
    (&["mutex", "rwlock"], ASYNC_LOCK),
    (&["mpsc", "oneshot", "broadcast", "watch", "channel"], "a channel"),
    (&["semaphore"], "a semaphore"),
    (&["notify"], "a notification"),
    (&["sleep"], "a timer"),
    (&["poll_write"], SOCKET_WRITE),
    (&["poll_read"], SOCKET_READ),
    (&["accept"], "a connection"),
];

fn awaited(frames: &[SourceFrame]) -> &'static str {
    let called = frames.iter().take_while(|frame| !frame.is_own);
    let names: String = called.flat_map(|frame| [frame.function.as_str(), &frame.place]).collect();
    let known = AWAITED.iter().find(|(parts, _)| parts.iter().any(|part| names.contains(part)));
    known.map_or("an event", |(_, awaited)| awaited)
}

/// One thing for which an async task waits.
pub(super) struct TaskWait {
    pub(super) turn: u64,
    pub(super) stack: StackId,
    pub(super) awaited: &'static str,
}

impl Kernel {
    /// Records that a waker is cloned or consumed, and returns the address of the function that does it.
    pub(super) fn record_waker(&mut self, thread: usize, [table, entry, task, ..]: [usize; 6]) -> i64 {
        let registered = (entry == sys_wakers::CLONE).then(|| (self.caller.turn, self.stack_id(thread)));
        let wakers = self.diagnosis().program.tasks.entry(task).or_default();
        match registered {
            Some(waker) => wakers.push(waker),
            // The clones of a waker are equal, so the oldest is assumed.
            None if !wakers.is_empty() => drop(wakers.remove(0)),
            None => {}
        }
        sys_wakers::original(table, entry) as i64
    }

    /// Returns what the tasks began to wait for when they last ran, the oldest first.
    pub(super) fn task_waits(&mut self) -> Vec<TaskWait> {
        let (diagnosis, mut waits) = (self.diagnosis(), Vec::new());
        for wakers in diagnosis.program.tasks.values() {
            for &(turn, stack) in
                wakers.chunk_by(|one, other| one.0 == other.0).next_back().unwrap_or_default()
            {
                waits.push(TaskWait { turn, stack, awaited: awaited(diagnosis.stacks.frames(stack)) });
            }
        }
        waits.shared_sort_by_key(|wait| wait.turn);
        waits
    }

    /// Returns the threads that have begun to run and have not ended.
    pub(super) fn started_threads(&mut self) -> Vec<usize> {
        let running = self.caller.process.threads.records().filter(|(_, record)| record.is_running());
        let mut threads: Vec<usize> = running.map(|(thread, _)| thread).collect();
        threads.retain(|thread| self.activity(*thread).turn != 0);
        threads
    }

    /// Returns the name, the state, the last turn and the stack of each thread of the current process.
    fn thread_waits(&mut self) -> Vec<(String, String, u64, StackId)> {
        let mut waits = Vec::new();
        for thread in self.started_threads() {
            let state = self.caller.process.threads.get(thread).state;
            let state = match state {
                _ if self.awaited_lock(thread).is_some() || self.is_in_lock(thread) => {
                    WAITS_FOR_LOCK.to_owned()
                }
                ThreadState::Waiting(call, state) if call.number != pseudo::HELD => {
                    let verb = if state.paused.is_some() { "is in" } else { "waits in" };
                    let is_endless = state.next_attempt().is_none() && state.ticket.is_none();
                    format!(
                        "{verb} {}{}",
                        self.call_label(&call),
                        if is_endless { " without a timeout" } else { "" }
                    )
                }
                _ => "is runnable".to_owned(),
            };
            let name = format!("thread {}", self.thread_label(thread));
            waits.push((name, state, self.activity(thread).turn, self.stack_id(thread)));
        }
        waits
    }

    /// Returns the state of the node. `times` has the true time of each of its turns.
    pub fn snapshot(&mut self, times: &[u64], is_up: bool) -> ProgramSnapshot {
        let mut snapshot = ProgramSnapshot::default();
        snapshot.name = self.cluster.names[usize::from(self.setup.node)].clone();
        snapshot.files = self.files.list_files();
        if !is_up || !self.supervisor.is_running {
            return snapshot;
        }
        snapshot.descriptors =
            self.caller.open_descriptors().map(|(fd, id)| (fd, self.describe_object(id))).collect();
        let mut waits = Vec::new();
        for process in self.live_processes() {
            // The child of a function has overwritten the frames of a thread.
            if !self.program.processes.is_suspended(process.own) {
                waits.extend(self.in_process(process.own, Self::thread_waits).into_iter().flatten());
            }
        }
        for TaskWait { turn, stack, awaited } in self.task_waits() {
            waits.push(("a task".to_owned(), format!("awaits {awaited}"), turn, stack));
        }
        for (name, state, turn, stack) in waits {
            let thread = snapshot.threads.push_mut(ThreadSnapshot::default());
            (thread.name, thread.state, thread.since) = (name, state, times[turn as usize]);
            thread.frames = self.diagnosis().stacks.frames(stack).to_vec();
        }
        snapshot
    }
}

//! The state of a program: its threads, its async tasks, its descriptors and its files.
//!
//! A task has no stack while it waits. But to be woken it has to clone its waker, at which moment its chain of `await`
//! is on the stack of a thread. It waits there for as long as that waker exists.

use super::narration::direction;
use super::stacks::StackId;
use crate::kernel::threads::ThreadState;
use crate::kernel::{Kernel, SystemCall, pseudo};
use crate::platform::sys_wakers;
use seedfast_languages::runtimes::WAITS_FOR_LOCK;
use seedfast_sim::explanation::{ProgramSnapshot, SourceFrame, ThreadSnapshot, WaitKind};
use seedfast_sim::sorting::SharedSort;

pub(super) const WITHOUT_TIMEOUT: &str = " without a timeout";
pub(super) const TIMER: &str = "a timer";
pub(super) const TASK: &str = "a task";

/// What a task waits for, by a part of the name of a function or a file in the library that it called.
const AWAITED: [(&[&str], WaitKind, &str); 8] = [
    (&["mutex", "rwlock"], WaitKind::Lock, "an async lock"),
    (&["mpsc", "oneshot", "broadcast", "watch", "channel"], WaitKind::Notification, "a channel"),
    (&["semaphore"], WaitKind::Notification, "a semaphore"),
    (&["notify"], WaitKind::Notification, "a notification"),
    (&["sleep"], WaitKind::Sleep, "a timer"),
    (&["poll_write"], WaitKind::Write, "room to write to a socket"),
    (&["poll_read"], WaitKind::Read, "data from a socket"),
    (&["accept"], WaitKind::Poll, "a connection"),
];

fn awaited(frames: &[SourceFrame]) -> (WaitKind, &'static str) {
    let called = frames.iter().take_while(|frame| !frame.is_own);
    let names: String = called.flat_map(|frame| [frame.function.as_str(), &frame.place]).collect();
    let known = AWAITED.iter().find(|(parts, ..)| parts.iter().any(|part| names.contains(part)));
    known.map_or((WaitKind::Other, "an event"), |(_, wait, words)| (*wait, *words))
}

#[expect(non_upper_case_globals, reason = "libc names the system calls so")]
pub(super) fn wait_kind(call: &SystemCall) -> WaitKind {
    use libc::*;
    match call.number {
        SYS_epoll_wait
        | SYS_epoll_pwait
        | SYS_epoll_pwait2
        | SYS_poll
        | SYS_ppoll
        | SYS_select
        | SYS_pselect6
        | SYS_accept
        | SYS_accept4
        | SYS_io_uring_enter
        | SYS_io_getevents
        | crate::kernel::aio::SYS_io_pgetevents => WaitKind::Poll,
        SYS_nanosleep
        | SYS_clock_nanosleep
        | SYS_pause
        | SYS_rt_sigsuspend
        | SYS_rt_sigtimedwait
        | SYS_wait4
        | SYS_waitid
        | pseudo::JOIN => WaitKind::Sleep,
        SYS_futex => WaitKind::Notification,
        _ => match direction(call) {
            Some(true) => WaitKind::Write,
            Some(false) => WaitKind::Read,
            None => WaitKind::Other,
        },
    }
}

/// One thing for which an async task waits.
pub(super) struct TaskWait {
    pub(super) turn: u64,
    pub(super) stack: StackId,
    pub(super) wait: WaitKind,
    awaited: &'static str,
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
                let (wait, awaited) = awaited(diagnosis.stacks.frames(stack));
                waits.push(TaskWait { turn, stack, wait, awaited });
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

    /// Returns the threads of the current process.
    fn thread_snapshots(&mut self, times: &[u64]) -> Vec<ThreadSnapshot> {
        let mut snapshots = Vec::new();
        for thread in self.started_threads() {
            let snapshot = snapshots.push_mut(ThreadSnapshot::default());
            let state = self.caller.process.threads.get(thread).state;
            (snapshot.wait, snapshot.state) = match state {
                _ if self.awaited_lock(thread).is_some() || self.is_in_lock(thread) => {
                    (WaitKind::Lock, WAITS_FOR_LOCK.to_owned())
                }
                ThreadState::Waiting(call, state)
                    if !matches!(call.number, pseudo::HELD | pseudo::ENDLESS_LOOP) =>
                {
                    let verb = if state.paused.is_some() { "is in" } else { "waits in" };
                    let is_endless = state.next_attempt().is_none() && state.ticket.is_none();
                    let timeout = if is_endless { WITHOUT_TIMEOUT } else { "" };
                    (wait_kind(&call), format!("{verb} {}{timeout}", self.call_label(&call)))
                }
                _ => (WaitKind::Runnable, "is runnable".to_owned()),
            };
            snapshot.name = format!("thread {}", self.thread_label(thread));
            snapshot.since = times[self.activity(thread).turn as usize];
            let stack = self.final_stack_id(thread);
            if let ThreadState::Waiting(call, _) = state {
                self.relocate_blocked(&call, stack);
            }
            snapshot.frames = self.diagnosis().stacks.frames(stack).to_vec();
        }
        snapshots
    }

    /// Returns the state of the node. `times` has the true time of each of its turns.
    pub fn snapshot(&mut self, times: &[u64], is_up: bool) -> ProgramSnapshot {
        let mut snapshot = ProgramSnapshot::default();
        snapshot.name = self.cluster.names[usize::from(self.setup.node)].clone();
        snapshot.files = self.with_files(|call| call.files.list_files());
        if !is_up || !self.supervisor.is_running {
            return snapshot;
        }
        snapshot.descriptors =
            self.caller.open_descriptors().map(|(fd, id)| (fd, self.describe_object(id))).collect();
        for process in self.live_processes() {
            // The child of a function has overwritten the frames of a thread.
            if !self.program.processes.is_suspended(process.own) {
                let threads = self.in_process(process.own, |kernel| kernel.thread_snapshots(times));
                snapshot.threads.extend(threads.unwrap_or_default());
            }
        }
        for TaskWait { turn, stack, wait, awaited } in self.task_waits() {
            let thread = snapshot.threads.push_mut(ThreadSnapshot::default());
            thread.name = TASK.to_owned();
            thread.state = format!("awaits {awaited}");
            thread.wait = wait;
            thread.since = times[turn as usize];
            thread.frames = self.diagnosis().stacks.frames(stack).to_vec();
        }
        snapshot
    }
}

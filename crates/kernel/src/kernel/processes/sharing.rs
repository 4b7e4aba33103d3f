//! What a child of `vfork` shares with its parent until it executes a program or ends. Source: `vfork(2)`.
//!
//! Processes that share memory pass it around: it moves to whichever of them becomes the current process. So the current
//! process always has its memory, and only a parked one can lack it. The platform panics at an access to that of a parked
//! process while it is lent.

use super::{NodeProcess, ProcessTable};
use crate::kernel::threads::ThreadState;
use crate::kernel::{CallPhase, CallState, Kernel, SystemCall};

/// Identifies memory that several processes have. It is the id of the first child that shared it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::kernel) struct SharedMemoryId(i32);

/// A thread that is suspended until its child executes a program or ends.
pub(super) struct SuspendedParent {
    process: i32,
    thread: usize,
    child: i32,
    /// Whether the other threads are suspended too. The child of a function runs on its parent's coroutine and statics.
    is_whole_process: bool,
}

impl NodeProcess {
    /// Returns the identity of its memory, for a new child that shares it.
    pub(super) fn share_memory(&mut self, child: i32) -> SharedMemoryId {
        *self.shared_memory.get_or_insert(SharedMemoryId(child))
    }

    #[inline]
    pub(in crate::kernel) fn has_shared_memory(&self) -> bool {
        self.shared_memory.is_some()
    }

    pub(in crate::kernel) fn shares_memory_with(&self, other: &NodeProcess) -> bool {
        self.has_shared_memory() && self.shared_memory == other.shared_memory
    }

    fn swap_memory(&mut self, other: &mut NodeProcess) {
        std::mem::swap(&mut self.mappings, &mut other.mappings);
        self.space.swap_memory(&mut other.space);
    }
}

impl ProcessTable {
    /// Whether no thread of a process may run, because a child has borrowed one.
    #[inline]
    pub(in crate::kernel) fn is_suspended(&self, id: i32) -> bool {
        self.suspended.iter().any(|parent| parent.process == id && parent.is_whole_process)
    }
}

impl Kernel {
    /// Moves shared memory to the process that has just become the current one.
    #[cold]
    pub(super) fn fetch_shared_memory(&mut self) {
        let own = &mut *self.caller.process;
        if own.space.is_lent() {
            let mut others = self.program.processes.parked.iter_mut();
            let holder = others.find(|other| other.shares_memory_with(own) && !other.space.is_lent());
            own.swap_memory(holder.expect("one of the processes that share memory has it"));
        }
    }

    /// Suspends a thread of the current process. Its call returns the id of the child when that releases its memory.
    pub(super) fn suspend_parent(&mut self, thread: usize, child: i32, is_whole_process: bool) {
        let process = self.caller.process.id();
        self.program.processes.suspended.push(SuspendedParent { process, thread, child, is_whole_process });
        let state = CallState { phase: CallPhase::Suspended, ..CallState::default() };
        let waiting = ThreadState::Waiting(SystemCall::new(libc::SYS_vfork, &[]), state);
        self.caller.process.threads.set_state(thread, waiting);
    }

    /// Gives up the memory of the current process, and lets its parent continue if that is suspended for it.
    pub(super) fn release_memory(&mut self) {
        let own = self.caller.process.id();
        self.leave_shared_memory();
        self.remove_all_regions();
        let suspended = &mut self.program.processes.suspended;
        // Its own suspended threads end here, and their children continue without them.
        suspended.retain(|parent| parent.process != own);
        let Some(parent) = suspended.extract_if(.., |parent| parent.child == own).next() else { return };
        let borrowed = self.caller.process.space.take_borrowed_thread();
        if borrowed.is_some() {
            self.pass_points_to(parent.process);
        }
        self.in_process(parent.process, |kernel| {
            let NodeProcess { space, threads, .. } = &mut *kernel.caller.process;
            if let Some(borrowed) = borrowed {
                space.return_thread(borrowed);
            }
            threads.set_state(parent.thread, ThreadState::Ready(own.into()));
        });
        self.objects.wakeups.request_round();
    }

    /// Leaves the memory of the current process to the others that share it, if there are any.
    fn leave_shared_memory(&mut self) {
        let own = &mut *self.caller.process;
        let Some(id) = own.shared_memory.take() else { return };
        let parked = self.program.processes.parked.iter_mut();
        let mut others = parked.filter(|other| other.shared_memory == Some(id));
        let heir = others.next().expect("shared memory has at least two processes");
        own.swap_memory(heir);
        if others.next().is_none() {
            heir.shared_memory = None;
        }
    }
}

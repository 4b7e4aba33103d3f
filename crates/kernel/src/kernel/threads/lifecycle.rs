//! The start, the name and the end of a thread. Sources: `pthread_create(3)`, `pthread_join(3)`.

use super::{ThreadRecord, ThreadState};
use crate::kernel::CallStop::{Ended, Errno, Refused, Wait};
use crate::kernel::base::arguments::{Address, Dependent, Length, Signed};
use crate::kernel::calls::calls;
use crate::kernel::processes::ProcessEnd;
use crate::kernel::{Awaited, CallResult, Kernel, pseudo};
use crate::platform::{Launch, PAGE, ProgramMain, StackRequest, ThreadEntry};
use libc::*;
use std::rc::Rc;

/// The room for the name of a thread, with its terminator.
pub(super) const NAME: usize = 16;
/// The length of a stack for which none is requested: the usual `ulimit -s`.
const DEFAULT_STACK: usize = 8 << 20;

calls! { |kernel, thread|
    SYS_gettid() => Ok(kernel.caller.process.threads.get(thread).id.into());
    SYS_exit(status: Signed) => kernel.end_thread(thread, 0, status & 255);
    pseudo::SPAWN(to: Address, function: Address, argument: Dependent, top: Address, length: Length, guard: Length) => {
        let length = if length == 0 { DEFAULT_STACK } else { length };
        let stack = StackRequest { top: (top != 0).then_some(top), length };
        let child = kernel.create_thread(Some(thread), ThreadEntry::Spawned { function, argument }, stack)?;
        kernel.caller.process.threads.get(child).guard = if top == 0 { guard.div_ceil(PAGE).saturating_mul(PAGE) } else { 0 };
        let handle = kernel.caller.process.threads.get(child).handle;
        kernel.caller.put_value(to, handle).map(|()| 0)
    };
    pseudo::THREAD_STARTED() => Ok(0);
    pseudo::JOIN(handle: Address, to: Address, clock: Signed, deadline: Address) => kernel.join(thread, handle, to, clock, deadline);
    pseudo::DETACH(handle: Address) => kernel.detach(handle);
    pseudo::END_THREAD(result: Dependent) => kernel.end_thread(thread, result, 0);
    pseudo::DISCARD_THREAD(handle: Address) => {
        let child = kernel.caller.process.threads.by_handle(handle)?;
        kernel.caller.process.threads.remove(child);
        Ok(0)
    };
    pseudo::CANCEL() => Err(Refused("the cancellation of a thread (`pthread_cancel`)"));
    pseudo::SET_NAME(handle: Address, name: Address) => {
        let (named, name) = (kernel.caller.process.threads.by_handle(handle)?, kernel.caller.string(name)?);
        if name.len() >= NAME {
            return Err(Errno(ERANGE));
        }
        kernel.caller.process.threads.set_name(named, &name);
        Ok(0)
    };
    pseudo::GET_NAME(handle: Address, to: Address, room: Length) => {
        let named = kernel.caller.process.threads.by_handle(handle)?;
        let name = kernel.caller.process.threads.get(named).name;
        if room < NAME { Err(Errno(ERANGE)) } else { kernel.caller.put(to, &name).map(|()| 0) }
    };
    pseudo::GET_ATTRIBUTES(handle: Address, to: Address) => {
        let described = kernel.caller.process.threads.by_handle(handle)?;
        let stack = kernel.caller.process.space.function().stack_of(described);
        let record = kernel.caller.process.threads.get(described);
        let words = [stack.start, stack.len(), record.guard, record.is_detached.into()];
        kernel.caller.put(to, words.map(usize::to_ne_bytes).as_flattened()).map(|()| 0)
    };
}

impl super::ThreadTable {
    /// Returns the name of a thread, without a terminator. A thread begins with that of its parent or its program.
    pub(in crate::kernel) fn name(&self, thread: usize) -> &[u8] {
        let record = self.peek(thread);
        record.and_then(|record| record.name.split(|byte| *byte == 0).next()).unwrap_or_default()
    }

    /// Sets the name of a thread to the first 15 bytes of `name`.
    pub(in crate::kernel) fn set_name(&mut self, thread: usize, name: &[u8]) {
        let (stored, length) = (&mut self.get(thread).name, name.len().min(NAME - 1));
        stored.fill(0);
        stored[..length].copy_from_slice(&name[..length]);
    }
}

impl Kernel {
    /// Loads a program and creates its main thread.
    pub(in crate::kernel) fn start_main_thread(&mut self, launch: Rc<Launch>) {
        if matches!(launch.main, ProgramMain::Executable(_)) {
            return self.start_executable(launch);
        }
        self.caller.clock().jitter = self.random.next();
        let entry = self.caller.process.space.start(launch.clone());
        self.watch_program();
        let stack = StackRequest { top: None, length: DEFAULT_STACK };
        let main = self.create_thread(None, entry, stack).expect("the main thread can be created");
        self.caller.process.threads.set_name(main, launch.arguments[0].as_bytes());
    }

    /// Returns the number of the new thread. Numbers are used again, but ids are not.
    fn create_thread(
        &mut self,
        parent: Option<usize>,
        entry: ThreadEntry,
        stack: StackRequest,
    ) -> CallResult<usize> {
        let (thread, id) = (self.free_thread()?, self.program.processes.next_id());
        let spawned = self.caller.process.space.function().spawn(thread, id, entry, stack)?;
        let record = self.add_thread(thread, parent);
        (record.handle, record.robust_list) = spawned;
        if let Some(parent) = parent {
            self.count_passes([parent, thread]);
        }
        Ok(thread)
    }

    /// Returns an unused number, if the process may have another thread.
    pub(super) fn free_thread(&self) -> CallResult<usize> {
        let table = &self.caller.process.threads;
        let thread = table.first_free();
        if table.running() as u64 >= self.caller.soft_limit(RLIMIT_NPROC) {
            return Err(Errno(EAGAIN));
        }
        self.caller.process.space.check_thread(thread)?;
        Ok(thread)
    }

    pub(super) fn add_thread(&mut self, thread: usize, parent: Option<usize>) -> &mut ThreadRecord {
        let (id, table) =
            (self.program.processes.take_id(self.caller.now()), &mut self.caller.process.threads);
        let inherited = parent.map(|parent| table.get(parent).inherited()).unwrap_or_default();
        table.insert(thread, ThreadRecord { id, ..inherited })
    }

    fn join(&mut self, caller: usize, handle: usize, to: usize, clock: i32, deadline: usize) -> CallResult {
        let threads = &mut self.caller.process.threads;
        let (thread, own) = (threads.by_handle(handle)?, threads.get(caller).handle);
        if self.caller.call.begin() {
            let has_joiner = threads.records().any(|(other, record)| other != caller && record.joins(handle));
            if has_joiner
                || threads.get(thread).is_detached
                || !matches!(clock, CLOCK_REALTIME | CLOCK_MONOTONIC)
            {
                return Err(Errno(EINVAL));
            }
            if thread == caller || threads.get(thread).joins(own) {
                return Err(Errno(EDEADLK));
            }
        }
        let ThreadState::Ended(result) = threads.get(thread).state else {
            let deadline = self.caller.get_time(deadline)?.ok_or(Wait(Awaited::Thread(thread)))?;
            return self
                .caller
                .wait_until(Awaited::Thread(thread), clock, deadline)
                .and(Err(Errno(ETIMEDOUT)));
        };
        threads.remove(thread);
        if to != 0 {
            self.caller.put_value(to, result)?;
        }
        Ok(0)
    }

    fn detach(&mut self, handle: usize) -> CallResult {
        let thread = self.caller.process.threads.by_handle(handle)?;
        match self.caller.process.threads.get(thread) {
            ThreadRecord { is_detached: true, .. } => return Err(Errno(EINVAL)),
            ThreadRecord { state: ThreadState::Ended(_), .. } => self.caller.process.threads.remove(thread),
            record => record.is_detached = true,
        }
        Ok(0)
    }

    /// Ends a thread with `result`, and its program with `status` if it is the last one.
    fn end_thread(&mut self, thread: usize, result: usize, status: i32) -> CallResult {
        if self.caller.process.threads.is_alone() {
            return Err(self.end_process(ProcessEnd::Exited(status)));
        }
        // Linux too stops silently at an entry that it cannot read.
        let _ = self.abandon_mutexes(thread);
        self.clear_id_word(thread);
        match self.caller.process.threads.get(thread) {
            ThreadRecord { is_detached: true, .. } => self.caller.process.threads.remove(thread),
            _ => self.caller.process.threads.set_state(thread, ThreadState::Ended(result)),
        }
        self.caller.process.wake_recipients(&mut self.objects);
        self.objects.notify(Awaited::Thread(thread));
        Err(Ended)
    }
}

impl ThreadRecord {
    fn joins(&self, handle: usize) -> bool {
        matches!(self.state, ThreadState::Waiting(call, _) if call.number == pseudo::JOIN && call.arguments[0] == handle)
    }
}

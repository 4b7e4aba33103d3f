//! The calls that create processes, and the threads of executables. Sources: `clone(2)`, `fork(2)`, `vfork(2)`.

use super::NodeProcess;
use crate::kernel::CallStop::{Ended, Errno, Refused};
use crate::kernel::base::arguments::{Address, CallArgument, Dependent, Length, flags};
use crate::kernel::calls::calls;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::progress::RunCosts;
use crate::kernel::threads::ThreadState;
use crate::kernel::{CallResult, Caller, Kernel};
use crate::platform::{PAGE, sys_plain};
use libc::*;
use linux_raw_sys::general;

/// Maximum number of processes of a node. Each is a real one.
const MOST_PROCESSES: usize = 512;
/// The time that creating a process takes, in nanoseconds.
const FORK_TIME: u64 = 200_000;
/// The bits of `clone` that hold the signal which the parent receives.
const EXIT_SIGNAL: usize = 0xff;
/// What a thread shares with its creator beside memory, and a process cannot.
const SHARED_BY_THREADS: i32 = CLONE_THREAD | CLONE_SIGHAND | CLONE_FILES | CLONE_FS;
/// Linux has ignored this flag since version 2.6, but musl passes it.
const CLONE_DETACHED: i32 = 0x40_0000;

flags! {
    struct CloneFlags {
        modelled: [
            CLONE_VM, CLONE_FS, CLONE_FILES, CLONE_SIGHAND, CLONE_THREAD, CLONE_VFORK, CLONE_SETTLS, CLONE_PIDFD,
            CLONE_PARENT_SETTID, CLONE_CHILD_SETTID, CLONE_CHILD_CLEARTID,
        ],
        ignored: [
            CLONE_DETACHED | CLONE_IO | CLONE_PTRACE | CLONE_UNTRACED => "they have no effect on a node",
            CLONE_SYSVSEM => "the adjustments of `SEM_UNDO` always belong to one process",
        ],
        refused: [CLONE_PARENT, CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWPID, CLONE_NEWNET, CLONE_NEWIPC, CLONE_NEWUTS],
    }
}

calls! { |kernel, thread|
    /// A node has at most 512 processes. The child of a function has to execute a program or end before it waits for
    /// anything, and its parent is suspended until then.
    SYS_fork() => kernel.create_process(thread, CloneRequest::default());
    /// In a function, all threads of the parent are suspended, not only the caller.
    SYS_vfork() => {
        let flags = CloneFlags((CLONE_VM | CLONE_VFORK) as u32);
        kernel.create_process(thread, CloneRequest { flags, ..CloneRequest::default() })
    };
    /// It creates a thread of an executable, or a process as `fork` or `vfork` does.
    SYS_clone(word: Dependent, stack: Address, parent_word: Address, child_word: Address, tls: Address) with [CloneFlags] => {
        let flags = CloneFlags::decode(word & !EXIT_SIGNAL)?;
        let request = CloneRequest { flags, stack, parent_word, child_word, tls, ..CloneRequest::default() };
        kernel.clone_task(thread, CloneRequest { descriptor_word: parent_word, ..request })
    };
    /// It is like `clone`. A function gets `ENOSYS`, as in a container, and its libc then uses that.
    SYS_clone3(arguments: Address, size: Length) => {
        let request = CloneRequest::read(&mut kernel.caller, arguments, size)?;
        kernel.clone_task(thread, request)
    };
}

#[derive(Clone, Copy, Default)]
struct CloneRequest {
    flags: CloneFlags,
    stack: usize,
    /// Where the new id is stored for the parent and for the child.
    parent_word: usize,
    child_word: usize,
    /// Where the descriptor of `CLONE_PIDFD` is stored.
    descriptor_word: usize,
    tls: usize,
    clears_handlers: bool,
}

impl CloneRequest {
    /// Reads the structure of `clone3`, of which a program may pass an older or a newer version.
    fn read(caller: &mut Caller, address: usize, size: usize) -> CallResult<Self> {
        if !caller.process.space.has_own_runtime() {
            return Err(Errno(ENOSYS));
        }
        if !(general::CLONE_ARGS_SIZE_VER0 as usize..=PAGE).contains(&size) {
            return Err(Errno(if size > PAGE { E2BIG } else { EINVAL }));
        }
        let mut bytes = caller.bytes(address, size)?.to_vec();
        if bytes.iter().skip(size_of::<clone_args>()).any(|byte| *byte != 0) {
            return Err(Errno(E2BIG));
        }
        bytes.resize(size_of::<clone_args>(), 0);
        let given: clone_args = sys_plain::decode(&bytes);
        if (given.stack == 0) != (given.stack_size == 0) {
            return Err(Errno(EINVAL));
        }
        let flags = given.flags & !general::CLONE_CLEAR_SIGHAND;
        if flags > u32::MAX.into() || given.set_tid_size != 0 {
            return Err(Refused("a child with a chosen id or control group"));
        }
        Ok(CloneRequest {
            flags: CloneFlags::decode(flags as usize)?,
            stack: given.stack.checked_add(given.stack_size).ok_or(Errno(EINVAL))? as usize,
            parent_word: given.parent_tid as usize,
            child_word: given.child_tid as usize,
            descriptor_word: given.pidfd as usize,
            tls: given.tls as usize,
            clears_handlers: flags != given.flags,
        })
    }
}

impl Kernel {
    fn clone_task(&mut self, thread: usize, request: CloneRequest) -> CallResult {
        let flags = request.flags;
        match (flags.bits() & SHARED_BY_THREADS, flags.has(CLONE_VM), flags.has(CLONE_VFORK)) {
            _ if request.clears_handlers && flags.has(CLONE_SIGHAND) => Err(Errno(EINVAL)),
            (SHARED_BY_THREADS, true, false) if self.caller.process.space.has_own_runtime() => {
                self.clone_thread(thread, request)
            }
            (0, false, _) | (0, true, true) => self.create_process(thread, request),
            _ => Err(Refused("a way of sharing between processes")),
        }
    }

    fn clone_thread(&mut self, parent: usize, request: CloneRequest) -> CallResult {
        let child = self.create_image_thread(Some(parent))?;
        *self.caller.process.space.executable().context(child) =
            self.caller.process.space.executable().context(parent).clone();
        self.begin_clone(child, request);
        let id = self.caller.process.threads.get(child).id;
        self.report_clone(id, request)
    }

    /// Prepares a thread that has the registers of its creator.
    fn begin_clone(
        &mut self,
        thread: usize,
        CloneRequest { flags, stack, child_word, tls, clears_handlers, .. }: CloneRequest,
    ) {
        if clears_handlers {
            self.caller.process.signals.forget_handlers();
        }
        if let Some(registers) = self.caller.process.space.registers(thread) {
            if stack != 0 {
                registers[REG_RSP] = stack;
            }
            if flags.has(CLONE_SETTLS) {
                registers.tls = tls;
            }
        }
        let record = self.caller.process.threads.get(thread);
        record.image.id_word = if flags.has(CLONE_CHILD_CLEARTID) { child_word } else { 0 };
        let id = record.id;
        if flags.has(CLONE_CHILD_SETTID) {
            // Linux ignores a wrong address too.
            let _ = self.caller.put_value(child_word, id);
        }
    }

    /// Gives the creator the new id in the forms that it has requested.
    fn report_clone(&mut self, id: i32, request: CloneRequest) -> CallResult {
        if request.flags.has(CLONE_PIDFD) {
            let fd = self.objects.open(&mut self.caller, ObjectKind::Process(id), O_CLOEXEC)? as i32;
            self.caller.put_value(request.descriptor_word, fd)?;
        }
        if request.flags.has(CLONE_PARENT_SETTID) {
            self.caller.put_value(request.parent_word, id)?;
        }
        Ok(id.into())
    }

    fn create_process(&mut self, thread: usize, request: CloneRequest) -> CallResult {
        self.caller.take_time(FORK_TIME)?;
        let count = self.program.processes.parked.len() + 1;
        if count as u64 >= self.caller.soft_limit(RLIMIT_NPROC) {
            return Err(Errno(EAGAIN));
        }
        if count >= MOST_PROCESSES {
            return Err(Refused("a number of processes (over 512 on a node)"));
        }
        let child = self.program.processes.take_id(self.caller.now());
        self.progress.recovery.costs.charge(self.setup.node, RunCosts::FORK);
        let shares_memory = request.flags.has(CLONE_VM);
        self.report_clone(child, request)?;
        self.files.show_system_paths();
        let NodeProcess { space, mappings, .. } = &mut *self.caller.process;
        let mut space = space.fork(thread, shares_memory)?;
        let mappings = if shares_memory { Default::default() } else { mappings.fork(&mut space)? };
        let borrows_thread = space.borrows_thread();
        let process = NodeProcess {
            attributes: self.caller.process.attributes.fork(child),
            signals: self.caller.process.signals.fork(self.caller.process.threads.get(thread).id, child),
            threads: self.caller.process.threads.fork(thread, child),
            timers: Default::default(),
            descriptors: self.fork_descriptors(),
            working_directory: self.caller.process.working_directory,
            umask: self.caller.process.umask,
            space,
            mappings,
            shared_memory: shares_memory.then(|| self.caller.process.share_memory(child)),
        };
        self.program.processes.parked.push(Box::new(process));
        self.in_process(child, |kernel| kernel.begin_clone(thread, request));
        if borrows_thread {
            self.pass_points_to(child);
        } else {
            self.count_calls();
            self.in_process(child, Self::count_calls);
        }
        if borrows_thread || request.flags.has(CLONE_VFORK) {
            self.suspend_parent(thread, child, borrows_thread);
        } else {
            // Either process may run first, so the caller returns to the scheduler.
            self.caller.process.threads.set_state(thread, ThreadState::Ready(child.into()));
        }
        Err(Ended)
    }
}

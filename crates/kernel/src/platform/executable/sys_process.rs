//! The real processes of a job, and the migration of the simulator between them.
//!
//! The simulator's stack is shared like the rest of its memory. To migrate, it suspends itself and passes a baton to
//! another process, which continues it. All others wait on a futex, on a stack of their own. Functions run in the *home*
//! process. Executables begin in a fork of the *zygote*, which has no memory of any program.
//!
//! All are children of the job's first process, and the real kernel kills them when that ends.
#![expect(unsafe_code, reason = "processes are forked, and stacks are switched")]

use super::sys_reaper::{self, DISMISSAL};
use super::sys_shared;
use crate::platform::addresses::{ARENA, LOCAL, LOW, MAPPED, PAGE, SIMULATED};
use crate::platform::function::sys_thread::raw_call;
use crate::platform::sys_mappings::map;
use crate::platform::sys_node::{job_control, leave_nodes};
use crate::platform::sys_status::{OrExhausted, exhausted, job_status};
use libc::*;
use serde::{Deserialize, Serialize};
use std::arch::naked_asm;
use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::{io, ptr};

const REAPER_STACK: Range<usize> = LOCAL.start + PAGE..LOCAL.start + (64 << 10);
pub(super) const LOCAL_STACK: Range<usize> = REAPER_STACK.end..LOCAL.end;
const RELAY: *mut BatonRelay = ARENA.start as _;
const BATONS: usize = 1_000;
/// The name of a process is this and the number of its node, by which the worker attributes its memory.
pub const NODE_PREFIX: &str = "seedfast-n";
/// The name of a [template](super::templates) or a process of a run's checkpoint, whose memory belongs to no node.
pub const TEMPLATE_NAME: &str = "seedfast-cache";
/// The tickets of templates descend from here, because a checkpoint restores the counter of the others.
const LAST_TICKET: u32 = 3_999_999_999;

#[repr(C)]
struct BatonRelay {
    /// The stack pointer of the suspended simulator.
    kernel_stack: usize,
    first_process: pid_t,
    /// A process continues when it finds its ticket here. One that is being killed cannot mistake another's for its own.
    batons: [u32; BATONS],
}

/// Identifies a process. The job's first has the ticket [`FIRST`].
#[derive(Clone, Copy, Serialize, Deserialize)]
struct ProcessTicket {
    ticket: u32,
    id: pid_t,
}

const FIRST: u32 = 1;

/// What runs in a process.
#[derive(Clone, Copy)]
pub(crate) enum ProcessUse {
    Functions,
    Executable,
}

thread_local! {
    /// The tickets of the process in which the simulator runs, of the home process, and of the newest one.
    static HERE: Cell<u32> = const { Cell::new(FIRST) };
    static HOME: Cell<u32> = const { Cell::new(FIRST) };
    static NEWEST: Cell<u32> = const { Cell::new(FIRST) };
    /// The processes up to this ticket belong to a checkpoint, and are only ever forked.
    static FROZEN: Cell<u32> = const { Cell::new(0) };
    static ZYGOTE: Cell<Option<ProcessTicket>> = const { Cell::new(None) };
    /// The processes that belong to neither a checkpoint nor a template.
    static LIVE: RefCell<Vec<ProcessTicket>> = const { RefCell::new(Vec::new()) };
    /// The processes that were killed and may not have ended yet.
    static DISMISSED: RefCell<Vec<pid_t>> = const { RefCell::new(Vec::new()) };
    /// The processor of this run, and those that the job may use.
    static PINNED: Cell<Option<[cpu_set_t; 2]>> = const { Cell::new(None) };
}

/// Suspends the simulator, and calls `then` on the local stack. Returns when any process calls [`continue_kernel`].
#[unsafe(naked)]
pub(super) unsafe extern "C" fn suspend_kernel(argument: usize, then: unsafe extern "C" fn(usize) -> !) {
    naked_asm!(
        "push rbp; push rbx; push r12; push r13; push r14; push r15",
        "mov rax, {relay}",
        "mov [rax], rsp",
        "mov rsp, {stack}",
        "push 0",
        "jmp rsi",
        relay = const ARENA.start,
        stack = const LOCAL_STACK.end,
    )
}

#[unsafe(naked)]
pub(super) unsafe extern "C" fn continue_kernel() -> ! {
    naked_asm!(
        "mov rax, {relay}",
        "mov rsp, [rax]",
        "pop r15; pop r14; pop r13; pop r12; pop rbx; pop rbp",
        "ret",
        relay = const ARENA.start,
    )
}

unsafe fn await_baton(ticket: u32) -> ! {
    // SAFETY: the relay is mapped. The processor keeps stores in order, so the simulator's memory is complete.
    unsafe {
        let baton = &raw mut (*RELAY).batons[ticket as usize % BATONS];
        loop {
            match baton.read_volatile() {
                seen if seen == ticket => break,
                seen => raw_call(SYS_futex, [baton as usize, FUTEX_WAIT as usize, seen as usize, 0, 0, 0]),
            };
        }
        baton.write_volatile(0);
        continue_kernel()
    }
}

unsafe extern "C" fn pass_baton(own: usize) -> ! {
    let to = HERE.get();
    // SAFETY: after the store, this process touches no shared memory but its baton.
    unsafe {
        let baton = &raw mut (*RELAY).batons[to as usize % BATONS];
        baton.write_volatile(to);
        raw_call(SYS_futex, [baton as usize, FUTEX_WAKE as usize, i32::MAX as usize, 0, 0, 0]);
        await_baton(own as u32)
    }
}

#[inline(never)]
fn migrate(to: u32) {
    // The statics of a node point to memory that other processes lack.
    leave_nodes();
    // SAFETY: a ticket other than the first exists only once the memory is shared.
    unsafe { suspend_kernel(HERE.replace(to) as usize, pass_baton) }
}

/// Continues in the process that has the memory of the functions.
#[inline(always)]
pub fn go_home() {
    if HERE.get() != HOME.get() {
        migrate(HOME.get());
    }
}

/// Keeps a process on the processor of this run. Waking one on another processor costs several times as much.
fn pin(id: pid_t) {
    // SAFETY: zeros are an empty set. A failure costs only time.
    unsafe {
        let sets = PINNED.get().unwrap_or_else(|| {
            let ([mut own, mut allowed], mut number): ([cpu_set_t; 2], u32) = std::mem::zeroed();
            sched_getaffinity(0, size_of::<cpu_set_t>(), &mut allowed);
            raw_call(SYS_getcpu, [&raw mut number as usize, 0, 0, 0, 0, 0]);
            CPU_SET(number as usize % CPU_SETSIZE as usize, &mut own);
            sched_setaffinity(0, size_of::<cpu_set_t>(), &own);
            [own, allowed]
        });
        PINNED.set(Some(sets));
        sched_setaffinity(id, size_of::<cpu_set_t>(), &sets[0]);
    }
}

extern "C" fn begin_process(ticket: *mut c_void) -> c_int {
    // SAFETY: the calls take no memory, and the id of the first process is constant.
    unsafe {
        raw_call(SYS_prctl, [PR_SET_PDEATHSIG as usize, SIGKILL as usize, 0, 0, 0, 0]);
        // The job may have been killed before that request.
        if raw_call(SYS_getppid, [0; 6]) == i64::from((*RELAY).first_process) {
            await_baton(ticket as u32)
        } else {
            1
        }
    }
}

/// Forks the process in which the simulator runs, and continues in the copy.
fn fork_here(purpose: ProcessUse) -> ProcessTicket {
    pin(0);
    let ticket = NEWEST.get() + 1;
    NEWEST.set(ticket);
    // A debugger that follows forks has to stay with the job, in which the functions run.
    let flags = CLONE_FILES | CLONE_UNTRACED | SIGCHLD | if HERE.get() == FIRST { 0 } else { CLONE_PARENT };
    // SAFETY: the child begins on its copy of the local stack, which is unused while the simulator runs.
    let id = unsafe { clone(begin_process, LOCAL_STACK.end as _, flags, ticket as usize as _) };
    if id < 0 {
        exhausted("start a process", io::Error::last_os_error());
    }
    DISMISSED.with_borrow_mut(|ids| ids.retain(|former| *former != id));
    migrate(ticket);
    // SAFETY: each selector stays valid, and is 1 only while a program runs.
    unsafe {
        let selector = match purpose {
            ProcessUse::Functions => &raw mut (*job_control().expect("this is a job")).selector,
            ProcessUse::Executable => super::sys_context::selector(),
        };
        crate::platform::function::sys_traps::arm(selector)
            .expect("the job's first process could set the same traps");
    }
    LIVE.with_borrow_mut(|live| live.push(ProcessTicket { ticket, id }));
    ProcessTicket { ticket, id }
}

fn remove_from_live(id: pid_t) {
    LIVE.with_borrow_mut(|live| live.retain(|process| process.id != id));
}

/// Blocks all signals but these, and returns the former mask.
unsafe fn block_signals_except(signals: &[c_int]) -> sigset_t {
    // SAFETY: zeros are a valid set.
    unsafe {
        let [mut blocked, mut former]: [sigset_t; 2] = std::mem::zeroed();
        sigfillset(&mut blocked);
        signals.iter().for_each(|signal| _ = sigdelset(&mut blocked, *signal));
        sigprocmask(SIG_SETMASK, &blocked, &mut former);
        former
    }
}

/// Returns the zygote. The first call prepares the job for having several processes.
fn zygote() -> ProcessTicket {
    if let Some(zygote) = ZYGOTE.get() {
        return zygote;
    }
    leave_nodes();
    // SAFETY: the first mapping fails if this was tried before. The zygote never runs a function, so it can drop their
    // memory. The reaper has a stack of its own.
    unsafe {
        map(LOCAL, PROT_READ | PROT_WRITE, MAP_FIXED_NOREPLACE).or_exhausted("map a stack");
        sys_shared::share().or_exhausted("share its memory through a sparse file of 128 TiB");
        map(LOW, PROT_NONE, MAP_FIXED_NOREPLACE)
            .or_exhausted("reserve the lowest addresses, for which it has to be position-independent");
        (*RELAY).first_process = getpid();
        signal(DISMISSAL, SIG_DFL);
        // Under this policy a process that is woken lets the one that wakes it go to sleep first, which saves a switch.
        sched_setscheduler(0, SCHED_BATCH, &sched_param { sched_priority: 0 });
        let zygote = fork_here(ProcessUse::Executable);
        map(SIMULATED.start..MAPPED.end, PROT_NONE, MAP_FIXED).or_exhausted("reserve addresses");
        block_signals_except(&[&super::sys_context::TRAPS[..], &[DISMISSAL]].concat());
        super::sys_context::install();
        go_home();
        let usual = block_signals_except(&[]);
        sys_reaper::start(REAPER_STACK.end);
        sigprocmask(SIG_SETMASK, &usual, ptr::null_mut());
        ZYGOTE.set(Some(zygote));
        zygote
    }
}

/// Ends a run: returns home, waits until its processes are gone, and lets the job move to another processor.
pub fn finish_run() {
    go_home();

    // SAFETY: the calls only read the set. It does not matter whether the reaper was faster.
    unsafe {
        DISMISSED.take().into_iter().for_each(|id| _ = waitpid(id, ptr::null_mut(), 0));
        if let Some([_, allowed]) = PINNED.take() {
            sched_setaffinity(0, size_of::<cpu_set_t>(), &allowed);
        }
    }
}

/// Shares the simulator's memory if no executable has done so yet, and returns home.
pub(super) fn prepare_checkpoint() {
    zygote();
    finish_run();
}

/// Returns the processes that a checkpoint would freeze.
pub(super) fn live_processes() -> Vec<FrozenProcess> {
    LIVE.with_borrow(|live| live.iter().copied().map(FrozenProcess).collect())
}

/// Keeps all present processes as they are. From now on, each is replaced with a fork when it is first entered.
/// Returns the newest ticket. With `is_cache`, their memory no longer counts for their nodes.
pub(super) fn freeze(is_cache: bool) -> u32 {
    for process in LIVE.take().into_iter().filter(|_| is_cache) {
        migrate(process.ticket);
        set_name(TEMPLATE_NAME);
    }
    finish_run();
    FROZEN.set(NEWEST.get());
    NEWEST.get()
}

/// Leaves the tickets up to this one to the processes of other checkpoints.
pub(super) fn skip_tickets(newest: u32) {
    NEWEST.set(newest);
}

/// Calls `run` with a fork of the home process as home, so that the memory of the functions stays as it is.
pub fn with_forked_home<T>(run: impl FnOnce() -> T) -> T {
    let purpose = ProcessUse::Functions;
    let home = RealProcess { own: fork_here(purpose).into(), purpose, node: 0 };
    HOME.set(home.own.get().ticket);
    let result = run();
    HOME.set(FIRST);
    result
}

/// A process with the memory of a program. It is killed when this is dropped.
pub(crate) struct RealProcess {
    own: Cell<ProcessTicket>,
    purpose: ProcessUse,
    node: usize,
}

impl RealProcess {
    /// Starts a process for an executable, with nothing mapped for it.
    pub(crate) fn empty() -> Self {
        FrozenProcess(zygote()).fork()
    }

    /// Starts a copy of the process in which the simulator runs.
    pub(crate) fn fork(purpose: ProcessUse) -> Self {
        zygote();
        let own = fork_here(purpose).into();
        let node = job_status().node();
        set_name(&format!("{NODE_PREFIX}{node}"));
        RealProcess { own, purpose, node }
    }

    /// Lets the process outlast the run. No other call in the job may pass the same number.
    pub(super) fn freeze(self, number: u32) -> FrozenProcess {
        self.enter();
        set_name(TEMPLATE_NAME);
        let frozen = ProcessTicket { ticket: LAST_TICKET - number, ..self.own.get() };
        std::mem::forget(self);
        remove_from_live(frozen.id);
        HERE.set(frozen.ticket);
        go_home();
        FrozenProcess(frozen)
    }

    /// Continues in this process.
    #[inline]
    pub(crate) fn enter(&self) {
        let ProcessTicket { ticket, id } = self.own.get();
        if ticket <= FROZEN.get() {
            pin(id);
            migrate(ticket);
            self.own.set(fork_here(self.purpose));
            set_name(&format!("{NODE_PREFIX}{}", self.node));
        } else if ticket != HERE.get() {
            migrate(ticket);
        }
    }
}

impl Drop for RealProcess {
    fn drop(&mut self) {
        if self.own.get().ticket > FROZEN.get() {
            FrozenProcess(self.own.get()).dismiss();
        }
    }
}

fn set_name(name: &str) {
    let name = format!("{name}\0");
    // SAFETY: the name is terminated.
    unsafe { prctl(PR_SET_NAME, name.as_ptr()) };
}

/// A process for executables that is only ever forked.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct FrozenProcess(ProcessTicket);

impl FrozenProcess {
    pub(super) fn fork(self) -> RealProcess {
        pin(self.0.id);
        migrate(self.0.ticket);
        RealProcess::fork(ProcessUse::Executable)
    }

    pub(super) fn id(self) -> pid_t {
        self.0.id
    }

    pub(super) fn dismiss(self) {
        let ProcessTicket { ticket, id } = self.0;
        if ticket == HERE.get() {
            go_home();
        }
        // SAFETY: the process has not ended, or the job would have, so its id was not reused.
        unsafe { kill(id, DISMISSAL) };
        remove_from_live(id);
        DISMISSED.with_borrow_mut(|ids| ids.push(id));
    }
}

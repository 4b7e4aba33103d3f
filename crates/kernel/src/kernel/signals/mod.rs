//! Signals: their actions, the masks of threads, and those that are pending. [`delivery`] runs the handlers.

mod delivery;
pub(super) mod frames;
pub(super) mod notification;
mod sending;
mod stopping;
mod system_calls;

pub(super) use system_calls::CALLS;

use super::CallStop::Errno;
use super::base::arguments::CallArgument;
use super::descriptors::{ObjectKind, ObjectTable};
use super::processes::NodeProcess;
use super::{Awaited, CallResult, Caller, Kernel};
use crate::platform::{SignalInfo, sys_plain};
use libc::*;
use seedfast_sim::BTreeMap;

/// From this signal on, every instance is queued. Of a lower one, at most one is pending.
const FIRST_REAL_TIME: i32 = 32;
const LAST: i32 = 64;
const UNBLOCKABLE: u64 = bit(SIGKILL) | bit(SIGSTOP);
const FAULTS: u64 =
    bit(SIGSEGV) | bit(SIGBUS) | bit(SIGILL) | bit(SIGFPE) | bit(SIGTRAP) | bit(SIGABRT) | bit(SIGSYS);
const IGNORED_BY_DEFAULT: u64 = bit(SIGCHLD) | bit(SIGURG) | bit(SIGWINCH) | bit(SIGCONT);

/// Returns the set that contains only this signal.
const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// The kernel's `struct sigaction`.
#[derive(Clone, Copy, Default)]
struct SignalAction {
    handler: usize,
    flags: system_calls::ActionFlags,
    restorer: usize,
    mask: u64,
}

/// The actions that are not the default, as plain data.
pub(super) type SavedActions = Vec<SavedAction>;

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct SavedAction {
    signal: i32,
    handler: usize,
    flags: usize,
    restorer: usize,
    mask: u64,
}

/// A signal that was sent, with the fields of its `siginfo_t`.
#[derive(Clone, Copy, Default)]
pub(super) struct SentSignal {
    pub(super) number: i32,
    pub(super) code: i32,
    /// The process and the user that sent it; with `SI_TIMER`, the timer and its overruns.
    pub(super) origin: [i32; 2],
    pub(super) value: usize,
    /// The id of the thread that it is directed at, or `None` for the process.
    pub(super) thread_id: Option<i32>,
}

impl SentSignal {
    /// Returns a signal that the kernel itself sends to a process.
    pub(super) fn from_kernel(number: i32) -> Self {
        SentSignal { number, code: SI_KERNEL, ..SentSignal::default() }
    }

    pub(in crate::kernel) fn from_supervisor(number: i32) -> Self {
        SentSignal { number, code: SI_USER, origin: [1, 0], ..SentSignal::default() }
    }

    fn describe(self, record: &mut signalfd_siginfo) {
        record.ssi_signo = self.number as u32;
        record.ssi_code = self.code;
        if self.code == SI_TIMER {
            record.ssi_tid = self.origin[0] as u32;
            record.ssi_overrun = self.origin[1] as u32;
        } else {
            record.ssi_pid = self.origin[0] as u32;
            record.ssi_uid = self.origin[1] as u32;
        }
        if self.number == SIGCHLD {
            record.ssi_status = self.value as i32;
        } else {
            record.ssi_int = self.value as i32;
            record.ssi_ptr = self.value as u64;
        }
    }
}

#[derive(Default)]
pub(super) struct SignalTable {
    actions: BTreeMap<i32, SignalAction>,
    pending: Vec<SentSignal>,
    /// The usual masks of the threads whose call has set another one.
    usual_masks: BTreeMap<usize, u64>,
    /// The handler that a thread is about to enter.
    entering: BTreeMap<usize, delivery::HandlerEntry>,
    /// The `stack_t` of `sigaltstack`, by thread id.
    stacks: BTreeMap<i32, stack_t>,
    /// The thread whose call is being attempted.
    pub(super) caller: usize,
}

impl SignalTable {
    #[inline]
    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn queued(&self) -> usize {
        self.pending.len()
    }

    /// Returns the set of the signals that are pending for one thread, or for the process.
    pub(super) fn pending_for(&self, thread_id: Option<i32>) -> u64 {
        self.pending
            .iter()
            .filter(|sent| sent.thread_id == thread_id)
            .fold(0, |set, sent| set | bit(sent.number))
    }

    /// Returns the set of the signals whose action is `SIG_IGN`.
    pub(super) fn ignored(&self) -> u64 {
        (1..=LAST).filter(|signal| self.action(*signal).handler == SIG_IGN).map(bit).sum()
    }

    /// Returns the set of the signals that have a handler.
    pub(super) fn caught(&self) -> u64 {
        (1..=LAST).filter(|signal| self.handles(*signal)).map(bit).sum()
    }

    /// Returns the pending signal of a POSIX timer.
    pub(super) fn pending_of_timer(&mut self, timer: i32) -> Option<&mut SentSignal> {
        self.pending.iter_mut().find(|sent| sent.code == SI_TIMER && sent.origin[0] == timer)
    }

    /// Returns the table with which a child of the thread with the id `creator` begins.
    pub(super) fn fork(&self, creator: i32, child: i32) -> Self {
        let stacks =
            self.stacks.get(&creator).map(|stack| (child, *stack)).into_iter().collect::<BTreeMap<_, _>>();
        SignalTable { actions: self.actions.clone(), stacks, caller: self.caller, ..Self::default() }
    }

    /// Removes what refers to the memory or the threads of a program that is replaced.
    pub(super) fn forget_handlers(&mut self) {
        for action in self.actions.values_mut().filter(|action| action.handler != SIG_IGN) {
            *action = SignalAction::default();
        }
        (self.stacks, self.entering, self.usual_masks) = Default::default();
    }

    /// Discards the signals for the threads that `execve` ends. Its caller keeps its own, under the id of the process.
    pub(super) fn keep_pending_of(&mut self, caller: i32, process: i32) {
        self.pending.retain(|sent| sent.thread_id.is_none_or(|id| id == caller));
        self.pending.iter_mut().for_each(|sent| sent.thread_id = sent.thread_id.and(Some(process)));
    }

    pub(super) fn save_actions(&self) -> SavedActions {
        let all =
            (1..=LAST).map(|signal| (signal, self.action(signal))).filter(|(_, own)| own.handler != SIG_DFL);
        all.map(|(signal, SignalAction { handler, flags, restorer, mask })| SavedAction {
            signal,
            handler,
            flags: flags.bits() as usize,
            restorer,
            mask,
        })
        .collect()
    }

    pub(super) fn restore_actions(&mut self, saved: &SavedActions) {
        self.actions.clear();
        self.restore_default(SIGPIPE);
        for &SavedAction { signal, handler, flags, restorer, mask } in saved {
            let flags = system_calls::ActionFlags::decode(flags).expect("they were decoded before");
            self.actions.insert(signal, SignalAction { handler, flags, restorer, mask });
        }
    }

    /// Returns the address, the flags and the length of a thread's alternate stack.
    pub(super) fn save_stack(&self, id: i32) -> Option<(usize, i32, usize)> {
        self.stacks.get(&id).map(|stack| (stack.ss_sp as usize, stack.ss_flags, stack.ss_size))
    }

    pub(super) fn restore_stack(&mut self, id: i32, (address, ss_flags, ss_size): (usize, i32, usize)) {
        self.stacks.insert(id, stack_t { ss_sp: address as _, ss_flags, ss_size });
    }

    pub(super) fn restore_default(&mut self, signal: i32) {
        self.actions.insert(signal, SignalAction::default());
    }

    /// Whether children that have ended are kept for `wait`.
    pub(super) fn awaits_children(&self) -> bool {
        let action = self.action(SIGCHLD);
        action.handler != SIG_IGN && !action.flags.has(SA_NOCLDWAIT)
    }

    fn action(&self, signal: i32) -> SignalAction {
        // Rust's runtime ignores `SIGPIPE` before it calls `main`.
        let handler = if signal == SIGPIPE { SIG_IGN } else { SIG_DFL };
        self.actions.get(&signal).copied().unwrap_or(SignalAction { handler, ..SignalAction::default() })
    }

    pub(super) fn has_default_action(&self, signal: i32) -> bool {
        self.action(signal).handler == SIG_DFL
    }

    /// Whether the program has a handler for a signal.
    fn handles(&self, signal: i32) -> bool {
        !matches!(self.action(signal).handler, SIG_DFL | SIG_IGN)
    }

    fn is_ignored(&self, signal: i32) -> bool {
        let handler = self.action(signal).handler;
        handler == SIG_IGN || (handler == SIG_DFL && IGNORED_BY_DEFAULT & bit(signal) != 0)
    }

    /// Removes the first pending signal that is eligible: those for a thread come first, and then the lower ones.
    fn take(&mut self, is_eligible: impl Fn(&SentSignal) -> bool) -> Option<SentSignal> {
        self.first(is_eligible).map(|index| self.pending.remove(index))
    }

    fn first(&self, is_eligible: impl Fn(&SentSignal) -> bool) -> Option<usize> {
        let eligible = self.pending.iter().enumerate().filter(|(_, sent)| is_eligible(sent));
        eligible.min_by_key(|(_, sent)| (sent.thread_id.is_none(), sent.number)).map(|(index, _)| index)
    }
}

impl NodeProcess {
    /// Creates a signal that this process sends.
    pub(super) fn own_signal(&self, number: i32, code: i32, thread_id: Option<i32>) -> SentSignal {
        SentSignal {
            number,
            code,
            origin: [self.id(), self.attributes.credentials.user.real as i32],
            value: 0,
            thread_id,
        }
    }

    pub(super) fn caller_id(&self) -> Option<i32> {
        self.threads.id_of(self.signals.caller)
    }

    /// Makes a signal pending. [`Kernel::apply_default_actions`] has to follow, as it does at the end of every call.
    pub(super) fn post_signal(&mut self, sent: SentSignal, objects: &mut ObjectTable) {
        let pending = &mut self.signals.pending;
        let is_same = |other: &SentSignal| (other.number, other.thread_id) == (sent.number, sent.thread_id);
        if sent.number >= FIRST_REAL_TIME || !pending.iter().any(is_same) {
            pending.push(sent);
        }
        objects.notify(Awaited::Signal);
        self.wake_recipients(objects);
        for (_, id) in self.descriptors.open() {
            if objects.get(id).is_ok_and(|object| matches!(object.kind, ObjectKind::Signals(_))) {
                objects.edge(id);
            }
        }
    }

    /// Sends a signal to the calling thread, whose call then fails.
    pub(super) fn signal_caller(&mut self, number: i32, objects: &mut ObjectTable) {
        self.post_signal(self.own_signal(number, SI_USER, self.caller_id()), objects);
    }

    /// Returns the set of the signals that are pending for the calling thread.
    pub(super) fn pending_signals(&self) -> u64 {
        self.signals.pending_for(None) | self.signals.pending_for(self.caller_id())
    }

    /// Whether a signal would have no effect on the calling thread now.
    pub(super) fn blocks_or_ignores(&mut self, signal: i32) -> bool {
        self.threads.get(self.signals.caller).mask & bit(signal) != 0 || self.signals.is_ignored(signal)
    }

    fn take_signal(&mut self, set: u64) -> Option<SentSignal> {
        let id = self.caller_id();
        self.signals.take(|sent| set & bit(sent.number) != 0 && sent.thread_id.or(id) == id)
    }

    /// Ends what [`Caller::mask_during_call`] has begun.
    fn restore_usual_mask(&mut self, thread: usize, objects: &mut ObjectTable) {
        if let Some(usual) = self.signals.usual_masks.remove(&thread) {
            self.replace_mask(thread, usual, objects);
        }
    }

    fn replace_mask(&mut self, thread: usize, mask: u64, objects: &mut ObjectTable) -> u64 {
        let former = std::mem::replace(&mut self.threads.get(thread).mask, mask & !UNBLOCKABLE);
        // Another thread may have to take a pending signal now.
        self.wake_recipients(objects);
        former
    }
}

impl Caller {
    /// Fills `scratch` with the `signalfd_siginfo` of as many pending signals of a set as fit into `most` bytes.
    pub(super) fn read_signals(&mut self, set: u64, most: usize) -> CallResult<()> {
        const RECORD: usize = size_of::<signalfd_siginfo>();
        if most < RECORD {
            return Err(Errno(EINVAL));
        }
        while self.scratch.len() + RECORD <= most
            && let Some(sent) = self.process.take_signal(set)
        {
            let mut record = [0; RECORD];
            sys_plain::encode(&mut record, |record| sent.describe(record));
            self.scratch.extend(record);
        }
        if self.scratch.is_empty() { Err(Errno(EAGAIN)) } else { Ok(()) }
    }

    pub(super) fn put_signal_info(&mut self, to: usize, sent: SentSignal) -> CallResult {
        self.put_struct(to, |info: &mut SignalInfo| {
            info.number = sent.number;
            info.code = sent.code;
            info.origin = sent.origin;
            info.value = sent.value;
        })?;
        Ok(0)
    }

    fn get_signal_set(&mut self, address: usize, size: usize) -> CallResult<u64> {
        if size != size_of::<u64>() {
            return Err(Errno(EINVAL));
        }
        Ok(self.get_word(address)? as u64 & !UNBLOCKABLE)
    }

    /// Replaces the calling thread's mask by the one at `set`, unless that is null, until its call ends.
    #[inline]
    pub(super) fn mask_during_call(
        &mut self,
        objects: &mut ObjectTable,
        set: usize,
        size: usize,
    ) -> CallResult<()> {
        let thread = self.process.signals.caller;
        if set != 0 && !self.process.signals.usual_masks.contains_key(&thread) {
            let mask = self.get_signal_set(set, size)?;
            let usual = self.process.replace_mask(thread, mask, objects);
            self.process.signals.usual_masks.insert(thread, usual);
        }
        Ok(())
    }
}

impl Kernel {
    /// Sends a signal from the supervisor to the program.
    pub(super) fn raise(&mut self, number: i32) -> CallResult<()> {
        let origin = [self.caller.process.attributes.ids.parent, 0];
        let sent = SentSignal { origin, ..SentSignal::from_supervisor(number) };
        self.caller.process.post_signal(sent, &mut self.objects);
        self.apply_default_actions()
    }
}

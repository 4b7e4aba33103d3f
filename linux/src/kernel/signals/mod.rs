//! Signals: their actions, the masks of threads, and those that are pending. [`delivery`] runs the handlers.

mod delivery;
pub(super) mod frames;
pub(super) mod notification;
mod system_calls;

pub(super) use system_calls::CALLS;

use super::CallStop::Errno;
use super::descriptors::ObjectKind;
use super::{Awaited, CallResult, Kernel};
use libc::*;
use std::collections::BTreeMap;

/// From this signal on, every instance is queued. Of a lower one, at most one is pending.
const FIRST_REAL_TIME: i32 = 32;
const LAST: i32 = 64;
const UNBLOCKABLE: u64 = bit(SIGKILL) | bit(SIGSTOP);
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

#[derive(Default)]
pub(super) struct SignalTable {
    actions: BTreeMap<i32, SignalAction>,
    pending: Vec<SentSignal>,
    /// The usual masks of the threads whose call has set another one.
    usual_masks: BTreeMap<usize, u64>,
    /// The handler that a thread is about to enter.
    entering: BTreeMap<usize, delivery::HandlerEntry>,
    /// The `stack_t` of `sigaltstack`, by thread id.
    stacks: BTreeMap<i32, [u8; size_of::<stack_t>()]>,
    /// The thread whose call is being attempted.
    pub(super) caller: usize,
}

impl SignalTable {
    #[inline]
    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the pending signal of a POSIX timer.
    pub(super) fn pending_of_timer(&mut self, timer: i32) -> Option<&mut SentSignal> {
        self.pending.iter_mut().find(|sent| sent.code == SI_TIMER && sent.origin[0] == timer)
    }

    /// Returns the table with which a child of the thread with the id `creator` begins.
    pub(super) fn fork(&self, creator: i32, child: i32) -> Self {
        let stacks = self.stacks.get(&creator).map(|stack| (child, *stack)).into_iter().collect();
        SignalTable { actions: self.actions.clone(), stacks, caller: self.caller, ..Self::default() }
    }

    /// Removes what refers to the memory or the threads of a program that is replaced.
    pub(super) fn forget_handlers(&mut self) {
        for action in self.actions.values_mut().filter(|action| action.handler != SIG_IGN) {
            *action = SignalAction::default();
        }
        self.pending.retain(|sent| sent.thread_id.is_none());
        (self.stacks, self.entering, self.usual_masks) = Default::default();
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

impl Kernel {
    /// Creates a signal that the current process sends.
    fn own_signal(&self, number: i32, code: i32, thread_id: Option<i32>) -> SentSignal {
        SentSignal {
            number,
            code,
            origin: [self.caller.process.id(), super::USER_ID as i32],
            value: 0,
            thread_id,
        }
    }

    fn caller_id(&self) -> Option<i32> {
        self.caller.process.threads.id_of(self.caller.process.signals.caller)
    }

    /// Makes a signal pending. [`Kernel::apply_default_actions`] has to follow, as it does at the end of every call.
    pub(super) fn post_signal(&mut self, sent: SentSignal) {
        let pending = &mut self.caller.process.signals.pending;
        let is_same = |other: &SentSignal| (other.number, other.thread_id) == (sent.number, sent.thread_id);
        if sent.number >= FIRST_REAL_TIME || !pending.iter().any(is_same) {
            pending.push(sent);
        }
        self.objects.notify(Awaited::Signal);
        self.wake_recipients();
        for id in self.caller.open_descriptors().map(|(_, id)| id).collect::<Vec<_>>() {
            if self.objects.get(id).is_ok_and(|object| matches!(object.kind, ObjectKind::Signals(_))) {
                self.objects.edge(id);
            }
        }
    }

    /// Sends a signal from the supervisor to the program.
    pub(super) fn raise(&mut self, number: i32) -> CallResult<()> {
        self.post_signal(SentSignal { number, code: SI_USER, origin: [1, 0], ..SentSignal::default() });
        self.apply_default_actions()
    }

    /// Sends a signal to the calling thread, whose call then fails.
    pub(super) fn signal_caller(&mut self, number: i32) {
        self.post_signal(self.own_signal(number, SI_USER, self.caller_id()));
    }

    pub(super) fn raise_sigpipe(&mut self) {
        self.signal_caller(SIGPIPE);
    }

    /// Returns the set of the signals that are pending for the calling thread.
    pub(super) fn pending_signals(&self) -> u64 {
        let own = |sent: &&SentSignal| sent.thread_id.is_none() || sent.thread_id == self.caller_id();
        self.caller.process.signals.pending.iter().filter(own).fold(0, |set, sent| set | bit(sent.number))
    }

    /// Whether the program has a handler for a signal.
    pub(super) fn handles(&self, signal: i32) -> bool {
        !matches!(self.caller.process.signals.action(signal).handler, SIG_DFL | SIG_IGN)
    }

    fn take_signal(&mut self, set: u64) -> Option<SentSignal> {
        let id = self.caller_id();
        self.caller.process.signals.take(|sent| set & bit(sent.number) != 0 && sent.thread_id.or(id) == id)
    }

    /// Fills `scratch` with the `signalfd_siginfo` of as many pending signals of a set as fit into `most` bytes.
    pub(super) fn read_signals(&mut self, set: u64, most: usize) -> CallResult<()> {
        const RECORD: usize = size_of::<signalfd_siginfo>();
        if most < RECORD {
            return Err(Errno(EINVAL));
        }
        while self.caller.scratch.len() + RECORD <= most
            && let Some(SentSignal { number, code, origin, value, .. }) = self.take_signal(set)
        {
            let ([process, user], [timer, overruns]) =
                if code == SI_TIMER { ([0; 2], origin) } else { (origin, [0; 2]) };
            let (status, value) = if number == SIGCHLD { (value as i32, 0) } else { (0, value) };
            let fields = [number, 0, code, process, user, 0, timer, 0, overruns, 0, status, value as i32];
            self.caller
                .scratch
                .extend(fields.into_iter().flat_map(i32::to_ne_bytes).chain(value.to_ne_bytes()));
            self.caller.scratch.resize(self.caller.scratch.len().next_multiple_of(RECORD), 0);
        }
        if self.caller.scratch.is_empty() { Err(Errno(EAGAIN)) } else { Ok(()) }
    }

    pub(super) fn put_signal_info(&mut self, to: usize, sent: SentSignal) -> CallResult {
        let fields = [sent.number, 0, sent.code, 0, sent.origin[0], sent.origin[1]].map(i32::to_ne_bytes);
        self.caller.put_fields(
            to,
            size_of::<siginfo_t>(),
            &[(0, fields.as_flattened()), (24, &sent.value.to_ne_bytes())],
        )
    }

    fn get_signal_set(&mut self, address: usize, size: usize) -> CallResult<u64> {
        if size != size_of::<u64>() {
            return Err(Errno(EINVAL));
        }
        Ok(self.caller.get_word(address)? as u64 & !UNBLOCKABLE)
    }

    /// Replaces the calling thread's mask by the one at `set`, unless that is null, until its call ends.
    #[inline]
    pub(super) fn mask_during_call(&mut self, set: usize, size: usize) -> CallResult<()> {
        let thread = self.caller.process.signals.caller;
        if set != 0 && !self.caller.process.signals.usual_masks.contains_key(&thread) {
            let mask = self.get_signal_set(set, size)?;
            let usual = self.replace_mask(thread, mask);
            self.caller.process.signals.usual_masks.insert(thread, usual);
        }
        Ok(())
    }

    fn replace_mask(&mut self, thread: usize, mask: u64) -> u64 {
        let former =
            std::mem::replace(&mut self.caller.process.threads.get(thread).mask, mask & !UNBLOCKABLE);
        // Another thread may have to take a pending signal now.
        self.wake_recipients();
        former
    }
}

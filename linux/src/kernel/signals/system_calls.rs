//! The calls that send, block, handle and await signals.

use super::{FIRST_REAL_TIME, LAST, SentSignal, SignalAction, UNBLOCKABLE, bit};
use crate::kernel::CallStop::{Errno, Refused, Wait};
use crate::kernel::arguments::{Address, CallArgument, Dependent, Fd, Length, Signed, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::{Awaited, CallResult, Kernel, pseudo};
use libc::*;

const SA_RESTORER: i32 = 0x0400_0000;
const SA_INTERRUPT: i32 = 0x2000_0000;
const SS_AUTODISARM: u32 = 1 << 31;

flags! {
    pub(super) struct ActionFlags {
        modelled: [SA_SIGINFO, SA_RESTART, SA_NODEFER, SA_RESETHAND, SA_ONSTACK, SA_NOCLDWAIT, SA_RESTORER],
        ignored: [
            SA_NOCLDSTOP => "no process is ever stopped",
            SA_INTERRUPT => "Linux ignores it too",
        ],
    }
    struct SignalStackFlags {
        modelled: [SS_DISABLE],
        ignored: [SS_ONSTACK => "Linux ignores it too", SS_AUTODISARM => "a handler never reuses the stack that it runs on"],
        otherwise: EINVAL,
    }
    struct SignalFileFlags { modelled: [SFD_NONBLOCK, SFD_CLOEXEC], otherwise: EINVAL }
}

choices! {
    enum MaskChange { modelled: [SIG_BLOCK, SIG_UNBLOCK, SIG_SETMASK], otherwise: EINVAL }
}

calls! { |kernel, thread|
    /// A handler runs at the end of its thread's next call. That of a function runs on the thread's own stack, its context
    /// has no registers, and a fault of the processor, such as `SIGSEGV`, ends the run instead.
    SYS_rt_sigaction(signal: Signed, new: Address, old: Address, size: Length) with [ActionFlags] =>
        kernel.set_action(signal, new, old, size);
    SYS_rt_sigprocmask(how: Dependent, new: Address, old: Address, size: Length) with [MaskChange] =>
        kernel.set_mask(thread, how, new, old, size);
    SYS_rt_sigpending(to: Address, size: Length) => {
        let set = kernel.pending_signals() & kernel.caller.process.threads.get(thread).mask;
        kernel.caller.put(to, set.to_ne_bytes().get(..size).ok_or(Errno(EINVAL))?).map(|()| 0)
    };
    SYS_rt_sigtimedwait(set: Address, info: Address, timeout: Address, size: Length) =>
        kernel.wait_for_signal(set, info, timeout, size);
    SYS_rt_sigsuspend(set: Address, size: Length) =>
        kernel.get_signal_set(set, size).and(kernel.mask_during_call(set, size)).and(Err(Wait(Awaited::Signal)));
    SYS_pause() => Err(Wait(Awaited::Signal));
    SYS_sigaltstack(new: Address, old: Address) with [SignalStackFlags] => kernel.set_signal_stack(thread, new, old);
    SYS_signalfd(fd: Fd, set: Address, size: Length) => kernel.signal_file(fd, set, size, SignalFileFlags::default());
    SYS_signalfd4(fd: Fd, set: Address, size: Length, flags: SignalFileFlags) => kernel.signal_file(fd, set, size, flags);
    /// A signal that would stop a process is refused.
    SYS_kill(selector: Signed, signal: Signed) => kernel.signal_selected(selector, signal);
    SYS_pidfd_send_signal(fd: Fd, signal: Signed, info: Address) => {
        let process = kernel.process_of(fd)?;
        if info == 0 { kernel.signal_selected(process, signal) } else { kernel.queue_signal(process, None, signal, info) }
    };
    SYS_tkill(id: Signed, signal: Signed) => kernel.send_signal(kernel.caller.process.id(), kernel.own_signal(signal, SI_TKILL, Some(id)));
    SYS_tgkill(process: Signed, id: Signed, signal: Signed) =>
        kernel.send_signal(process, kernel.own_signal(signal, SI_TKILL, Some(id)));
    SYS_rt_sigqueueinfo(process: Signed, signal: Signed, info: Address) => kernel.queue_signal(process, None, signal, info);
    SYS_rt_tgsigqueueinfo(process: Signed, id: Signed, signal: Signed, info: Address) =>
        kernel.queue_signal(process, Some(id), signal, info);
    pseudo::SIGNAL_THREAD(handle: Address, signal: Signed) => {
        // A thread that has ended, but was not joined, accepts every signal.
        let Some(id) = kernel.caller.process.threads.id_of(kernel.caller.process.threads.by_handle(handle)?) else { return Ok(0) };
        kernel.send_signal(kernel.caller.process.id(), kernel.own_signal(signal, SI_TKILL, Some(id)))
    };
    pseudo::ENTER_HANDLER(frame: Address) => kernel.enter_handler(thread, frame);
    pseudo::LEAVE_HANDLER(mask: Dependent, result: Dependent) => kernel.leave_handler(thread, mask as u64, result as i64);
}

impl Kernel {
    fn set_action(&mut self, signal: i32, new: usize, old: usize, size: usize) -> CallResult {
        if size != size_of::<u64>()
            || !(1..=LAST).contains(&signal)
            || (new != 0 && UNBLOCKABLE & bit(signal) != 0)
        {
            return Err(Errno(EINVAL));
        }
        let former = self.caller.process.signals.action(signal);
        if new != 0 {
            let action = SignalAction {
                handler: self.caller.get_word(new)?,
                flags: ActionFlags::decode(self.caller.get_word(new + 8)?)?,
                restorer: self.caller.get_word(new + 16)?,
                mask: self.get_signal_set(new + 24, size)?,
            };
            let signals = &mut self.caller.process.signals;
            signals.actions.insert(signal, action);
            if signals.is_ignored(signal) {
                signals.pending.retain(|sent| sent.number != signal);
            }
        }
        if old != 0 {
            let words =
                [former.handler, former.flags.bits() as u32 as usize, former.restorer, former.mask as usize];
            self.caller.put(old, words.map(usize::to_ne_bytes).as_flattened())?;
        }
        Ok(0)
    }

    fn set_mask(&mut self, thread: usize, how: usize, new: usize, old: usize, size: usize) -> CallResult {
        let former = self.caller.process.threads.get(thread).mask;
        if new != 0 {
            let set = self.get_signal_set(new, size)?;
            let mask = match MaskChange::decode(how)? {
                MaskChange::SIG_BLOCK => former | set,
                MaskChange::SIG_UNBLOCK => former & !set,
                MaskChange::SIG_SETMASK => set,
            };
            self.replace_mask(thread, mask);
        }
        if old != 0 {
            self.caller.put_value(old, former)?;
        }
        Ok(0)
    }

    pub(super) fn put_signal_stack(&mut self, thread: usize, to: usize) -> CallResult {
        let Some(mut stack) =
            self.caller.process.signals.stacks.get(&self.caller.process.threads.get(thread).id).copied()
        else {
            return self.caller.put_fields(to, size_of::<stack_t>(), &[(8, &SS_DISABLE.to_ne_bytes())]);
        };
        stack[8] = if self.is_on_signal_stack(thread) { SS_ONSTACK as u8 } else { 0 };
        self.caller.put(to, &stack).map(|()| 0)
    }

    fn set_signal_stack(&mut self, thread: usize, new: usize, old: usize) -> CallResult {
        let stack = match new {
            0 => None,
            _ if self.is_on_signal_stack(thread) => return Err(Errno(EPERM)),
            _ if SignalStackFlags::decode(self.caller.get_word(new + 8)?)?.has(SS_DISABLE) => None,
            _ if self.caller.get_word(new + 16)? < MINSIGSTKSZ => return Err(Errno(ENOMEM)),
            _ => Some(self.caller.get(new)?),
        };
        if old != 0 {
            self.put_signal_stack(thread, old)?;
        }
        if new != 0 {
            let (id, stacks) =
                (self.caller.process.threads.get(thread).id, &mut self.caller.process.signals.stacks);
            stacks.remove(&id);
            stacks.extend(stack.map(|stack| (id, stack)));
        }
        Ok(0)
    }

    fn signal_file(&mut self, fd: i32, set: usize, size: usize, flags: SignalFileFlags) -> CallResult {
        let set = self.get_signal_set(set, size)?;
        if fd == -1 {
            return self.objects.open(&mut self.caller, ObjectKind::Signals(set), flags.bits());
        }
        let id = self.caller.object_id(fd)?;
        let ObjectKind::Signals(own) = &mut self.objects.get(id)?.kind else { return Err(Errno(EINVAL)) };
        *own = set;
        self.objects.edge(id);
        Ok(fd.into())
    }

    fn queue_signal(&mut self, process: i32, thread_id: Option<i32>, number: i32, info: usize) -> CallResult {
        let origin = [self.caller.get_u32(info + 16)? as i32, self.caller.get_u32(info + 20)? as i32];
        let (code, value) = (self.caller.get_u32(info + 8)? as i32, self.caller.get_word(info + 24)?);
        self.send_signal(process, SentSignal { number, code, origin, value, thread_id })
    }

    fn signal_selected(&mut self, selector: i32, signal: i32) -> CallResult {
        let sent = self.own_signal(signal, SI_USER, None);
        if selector > 0 {
            return self.send_signal(selector, sent);
        }
        let mut result = Err(Errno(ESRCH));
        for process in self.selected_processes(selector) {
            result = Ok(self.send_signal(process.own, sent)?);
        }
        result
    }

    fn send_signal(&mut self, process: i32, sent: SentSignal) -> CallResult {
        match (process, sent.thread_id) {
            (_, Some(..=0)) | (..=0, Some(_)) => Err(Errno(EINVAL)),
            (..=0, None) | (1, Some(_)) => Err(Errno(ESRCH)),
            // The supervisor belongs to root.
            (1, None) => Err(Errno(EPERM)),
            // A process that has ended, but was not awaited, accepts every signal.
            _ => self
                .in_process(process, |kernel| kernel.receive_signal(sent))
                .unwrap_or_else(|| self.named_process(process).map(|_| 0)),
        }
    }

    fn receive_signal(&mut self, sent: SentSignal) -> CallResult {
        if let Some(id) = sent.thread_id {
            self.caller.process.threads.by_id(id)?;
        }
        let is_full =
            self.caller.process.signals.pending.len() as u64 >= self.caller.soft_limit(RLIMIT_SIGPENDING);
        match sent.number {
            0 => {}
            SIGSTOP | SIGTSTP | SIGTTIN | SIGTTOU
                if self.caller.process.signals.action(sent.number).handler == SIG_DFL =>
            {
                return Err(Refused("a stop of the process"));
            }
            FIRST_REAL_TIME..=LAST if is_full => return Err(Errno(EAGAIN)),
            1..=LAST => self.post_signal(sent),
            _ => return Err(Errno(EINVAL)),
        }
        Ok(0)
    }

    fn wait_for_signal(&mut self, set: usize, info: usize, timeout: usize, size: usize) -> CallResult {
        let (set, timeout) = (self.get_signal_set(set, size)?, self.caller.get_time(timeout)?);
        let Some(sent) = self.take_signal(set) else {
            return self.caller.wait_at_most(Awaited::Signal, timeout).and(Err(Errno(EAGAIN)));
        };
        if info != 0 {
            self.put_signal_info(info, sent)?;
        }
        Ok(sent.number.into())
    }
}

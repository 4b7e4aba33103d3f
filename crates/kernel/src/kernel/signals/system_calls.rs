//! The calls that send, block, handle and await signals.

use super::{LAST, SignalAction, UNBLOCKABLE, bit};
use crate::kernel::CallStop::{Errno, Wait};
use crate::kernel::base::arguments::{Address, CallArgument, Dependent, Fd, Length, Signed, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::descriptors::{ObjectKind, ObjectTable};
use crate::kernel::processes::NodeProcess;
use crate::kernel::{Awaited, CallResult, Caller, pseudo};
use libc::*;
use std::ops::Range;

const SA_RESTORER: i32 = 0x0400_0000;
const SA_EXPOSE_TAGBITS: i32 = 0x800;
const SS_AUTODISARM: u32 = 1 << 31;

flags! {
    pub(super) struct ActionFlags {
        modelled: [SA_SIGINFO, SA_RESTART, SA_NODEFER, SA_RESETHAND, SA_ONSTACK, SA_NOCLDSTOP, SA_NOCLDWAIT, SA_RESTORER],
        ignored: [SA_EXPOSE_TAGBITS => "addresses have no tags"],
        otherwise: IGNORED,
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
        kernel.caller.set_action(signal, new, old, size);
    SYS_rt_sigprocmask(how: Dependent, new: Address, old: Address, size: Length) with [MaskChange] =>
        kernel.caller.set_mask(&mut kernel.objects, thread, how, new, old, size);
    SYS_rt_sigpending(to: Address, size: Length) => {
        let set = kernel.caller.process.pending_signals() & kernel.caller.process.threads.get(thread).mask;
        kernel.caller.put(to, set.to_ne_bytes().get(..size).ok_or(Errno(EINVAL))?).map(|()| 0)
    };
    SYS_rt_sigtimedwait(set: Address, info: Address, timeout: Address, size: Length) =>
        kernel.caller.wait_for_signal(set, info, timeout, size);
    SYS_rt_sigsuspend(set: Address, size: Length) => {
        kernel.caller.get_signal_set(set, size)?;
        kernel.caller.mask_during_call(&mut kernel.objects, set, size)?;
        Err(Wait(Awaited::Signal))
    };
    SYS_pause() => Err(Wait(Awaited::Signal));
    SYS_sigaltstack(new: Address, old: Address) with [SignalStackFlags] => kernel.caller.set_signal_stack(thread, new, old);
    SYS_signalfd(fd: Fd, set: Address, size: Length) =>
        kernel.caller.signal_file(&mut kernel.objects, fd, set, size, SignalFileFlags::default());
    SYS_signalfd4(fd: Fd, set: Address, size: Length, flags: SignalFileFlags) =>
        kernel.caller.signal_file(&mut kernel.objects, fd, set, size, flags);
    /// `SIGSTOP` is refused for the first process of a node.
    SYS_kill(selector: Signed, signal: Signed) => kernel.family().signal_selected((selector != -1).then_some(selector), signal);
    SYS_pidfd_send_signal(fd: Fd, signal: Signed, info: Address) => {
        let process = match &kernel.objects.get(kernel.caller.object_id(fd)?)?.kind {
            ObjectKind::File(open) => open.process().ok_or(Errno(EBADF))?,
            _ => kernel.family().process_of(fd)?,
        };
        let mut family = kernel.family();
        if info == 0 { family.signal_selected(Some(process), signal) } else { family.queue_signal(process, None, signal, info) }
    };
    SYS_tkill(id: Signed, signal: Signed) => kernel.family().signal_thread(None, id, signal);
    SYS_tgkill(process: Signed, id: Signed, signal: Signed) => kernel.family().signal_thread(Some(process), id, signal);
    SYS_rt_sigqueueinfo(process: Signed, signal: Signed, info: Address) => kernel.family().queue_signal(process, None, signal, info);
    SYS_rt_tgsigqueueinfo(process: Signed, id: Signed, signal: Signed, info: Address) =>
        kernel.family().queue_signal(process, Some(id), signal, info);
    pseudo::SIGNAL_THREAD(handle: Address, signal: Signed) => {
        // A thread that has ended, but was not joined, accepts every signal.
        let Some(id) = kernel.caller.process.threads.id_of(kernel.caller.process.threads.by_handle(handle)?) else { return Ok(0) };
        kernel.family().signal_thread(None, id, signal)
    };
    pseudo::ENTER_HANDLER(frame: Address) => kernel.caller.enter_handler(thread, frame);
    pseudo::LEAVE_HANDLER(mask: Dependent, result: Dependent) => {
        kernel.caller.process.replace_mask(thread, mask as u64, &mut kernel.objects);
        Ok(result as i64)
    };
}

impl NodeProcess {
    /// Returns the stack that a thread has set for handlers.
    pub(super) fn signal_stack(&self, thread: usize) -> Option<Range<usize>> {
        let stack = self.signals.stacks.get(&self.threads.id_of(thread)?)?;
        Some(stack.ss_sp.addr()..stack.ss_sp.addr().saturating_add(stack.ss_size))
    }

    pub(super) fn is_on_signal_stack(&mut self, thread: usize) -> bool {
        self.space.has_own_runtime()
            && self
                .signal_stack(thread)
                .is_some_and(|stack| stack.contains(&self.space.executable().context(thread)[REG_RSP]))
    }
}

impl Caller {
    fn set_action(&mut self, signal: i32, new: usize, old: usize, size: usize) -> CallResult {
        if size != size_of::<u64>()
            || !(1..=LAST).contains(&signal)
            || (new != 0 && UNBLOCKABLE & bit(signal) != 0)
        {
            return Err(Errno(EINVAL));
        }
        let former = self.process.signals.action(signal);
        if new != 0 {
            let [handler, flags, restorer, mask]: [usize; 4] = self.get(new)?;
            let action = SignalAction {
                handler,
                flags: ActionFlags::decode(flags)?,
                restorer,
                mask: mask as u64 & !UNBLOCKABLE,
            };
            let signals = &mut self.process.signals;
            signals.actions.insert(signal, action);
            if signals.is_ignored(signal) {
                signals.pending.retain(|sent| sent.number != signal);
            }
        }
        if old != 0 {
            let words =
                [former.handler, former.flags.bits() as u32 as usize, former.restorer, former.mask as usize];
            self.put_value(old, words)?;
        }
        Ok(0)
    }

    fn set_mask(
        &mut self,
        objects: &mut ObjectTable,
        thread: usize,
        how: usize,
        new: usize,
        old: usize,
        size: usize,
    ) -> CallResult {
        let former = self.process.threads.get(thread).mask;
        if new != 0 {
            let set = self.get_signal_set(new, size)?;
            let mask = match MaskChange::decode(how)? {
                MaskChange::SIG_BLOCK => former | set,
                MaskChange::SIG_UNBLOCK => former & !set,
                MaskChange::SIG_SETMASK => set,
            };
            self.process.replace_mask(thread, mask, objects);
        }
        if old != 0 {
            self.put_value(old, former)?;
        }
        Ok(0)
    }

    pub(super) fn put_signal_stack(&mut self, thread: usize, to: usize) -> CallResult<()> {
        let own = self.process.signals.stacks.get(&self.process.threads.get(thread).id).copied();
        let state = if self.process.is_on_signal_stack(thread) { SS_ONSTACK } else { 0 };
        self.put_struct(to, |stack: &mut stack_t| match own {
            Some(own) => {
                stack.ss_sp = own.ss_sp;
                stack.ss_size = own.ss_size;
                stack.ss_flags = own.ss_flags & !SS_ONSTACK | state;
            }
            None => stack.ss_flags = SS_DISABLE,
        })
    }

    fn set_signal_stack(&mut self, thread: usize, new: usize, old: usize) -> CallResult {
        let stack = match new {
            0 => None,
            _ if self.process.is_on_signal_stack(thread) => return Err(Errno(EPERM)),
            _ => match self.get::<stack_t>(new)? {
                stack if SignalStackFlags::decode(stack.ss_flags as usize)?.has(SS_DISABLE) => None,
                stack if stack.ss_size < MINSIGSTKSZ => return Err(Errno(ENOMEM)),
                stack => Some(stack),
            },
        };
        if old != 0 {
            self.put_signal_stack(thread, old)?;
        }
        if new != 0 {
            let (id, stacks) = (self.process.threads.get(thread).id, &mut self.process.signals.stacks);
            stacks.remove(&id);
            stacks.extend(stack.map(|stack| (id, stack)));
        }
        Ok(0)
    }

    fn signal_file(
        &mut self,
        objects: &mut ObjectTable,
        fd: i32,
        set: usize,
        size: usize,
        flags: SignalFileFlags,
    ) -> CallResult {
        let set = self.get_signal_set(set, size)?;
        if fd == -1 {
            return objects.open(self, ObjectKind::Signals(set), flags.bits());
        }
        let id = self.object_id(fd)?;
        let ObjectKind::Signals(own) = &mut objects.get(id)?.kind else { return Err(Errno(EINVAL)) };
        *own = set;
        objects.edge(id);
        Ok(fd.into())
    }

    fn wait_for_signal(&mut self, set: usize, info: usize, timeout: usize, size: usize) -> CallResult {
        let (set, timeout) = (self.get_signal_set(set, size)?, self.get_time(timeout)?);
        let Some(sent) = self.process.take_signal(set) else {
            return self.wait_at_most(Awaited::Signal, timeout).and(Err(Errno(EAGAIN)));
        };
        if info != 0 {
            self.put_signal_info(info, sent)?;
        }
        Ok(sent.number.into())
    }
}

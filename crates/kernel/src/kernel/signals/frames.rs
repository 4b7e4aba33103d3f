//! The frames in which the handlers of an executable run. Sources: `sigreturn(2)`, `sigaltstack(2)`.
//!
//! They have the layout of Linux, because runtimes read and change the saved registers: to preempt a green thread, and
//! to turn a fault into a panic.

use super::delivery::HandlerEntry;
use super::{SentSignal, bit};
use crate::kernel::CallStop::Refused;
use crate::kernel::base::arguments::{Dependent, Signed};
use crate::kernel::calls::calls;
use crate::kernel::processes::ProcessEnd;
use crate::kernel::{CallResult, Kernel, SystemCall, pseudo};
use crate::platform::{GENERAL_REGISTERS, INTERRUPTED, RESTART, VECTOR_STATE};
use libc::*;
use std::mem::offset_of;

const WORD: usize = size_of::<usize>();
/// The bytes below the stack pointer that a function may use.
const RED_ZONE: usize = 128;
/// The offsets of the parts of a frame from its `ucontext_t`, which follows the return address.
const REGISTERS: usize = offset_of!(ucontext_t, uc_mcontext.gregs);
const VECTORS_POINTER: usize = offset_of!(ucontext_t, uc_mcontext.fpregs);
const MASK: usize = offset_of!(ucontext_t, uc_sigmask);
const INFO: usize = MASK + WORD;
const VECTORS: usize = (INFO + size_of::<siginfo_t>()).next_multiple_of(64);
const FRAME: usize = VECTORS + VECTOR_STATE;
const DIRECTION_FLAG: usize = 0x400;
/// The length of the instruction `syscall`.
const SYSCALL: usize = 2;
const SEGV_MAPERR: i32 = 1;
const SEGV_ACCERR: i32 = 2;

calls! { |kernel, thread|
    SYS_rt_sigreturn() => match kernel.caller.process.space.has_own_runtime() {
        true => kernel.pop_frame(thread).map_err(|_| kernel.end_process(ProcessEnd::Killed(SIGSEGV))),
        false => Err(Refused("a system call")),
    };
    pseudo::EXCEPTION(signal: Signed, code: Signed, address: Dependent) => kernel.raise_exception(thread, signal, code, address);
}

impl Kernel {
    /// Enters the handler that is due. Returns the event that the kernel has to handle before the thread runs.
    pub(in crate::kernel) fn prepare_return(&mut self, thread: usize, result: i64) -> Option<SystemCall> {
        self.note_result(result);
        if result == INTERRUPTED
            && let Some(entry) = self.caller.process.signals.entering.remove(&thread)
            && self.push_frame(thread, entry).is_err()
        {
            // The stack has overflowed, and no handler can run.
            self.caller.process.signals.restore_default(SIGSEGV);
            return Some(SystemCall::new(pseudo::EXCEPTION, &[SIGSEGV as usize]));
        }
        if self.caller.process.has_signal_for(thread) {
            // Signals are delivered at the end of a call, and the thread must not run before this one is.
            return Some(SystemCall::new(
                pseudo::HELD,
                &[if result == INTERRUPTED { 0 } else { result as usize }],
            ));
        }
        None
    }

    fn push_frame(
        &mut self,
        thread: usize,
        HandlerEntry { action, mask, result, sent }: HandlerEntry,
    ) -> CallResult<()> {
        // The program gets this result from the frame, after its handler.
        self.note_result(result);
        let mut context = self.caller.process.space.executable().context(thread).clone();
        match (std::mem::take(&mut context.is_in_call), result) {
            // The register still holds the number of the call.
            (true, RESTART) => context[REG_RIP] -= SYSCALL,
            (true, _) => context[REG_RAX] = result as usize,
            (false, _) => {}
        }
        let top = match self.caller.process.signal_stack(thread) {
            Some(stack)
                if action.flags.has(SA_ONSTACK) && !self.caller.process.is_on_signal_stack(thread) =>
            {
                stack.end
            }
            _ => context[REG_RSP].saturating_sub(RED_ZONE),
        };
        let frame = top.saturating_sub(FRAME) & !63;
        self.caller.writable(frame, FRAME)?.fill(0);
        self.caller.put_value(frame + REGISTERS, context.registers)?;
        self.caller.put_value(frame + VECTORS_POINTER, frame + VECTORS)?;
        self.caller.put_value(frame + MASK, mask)?;
        self.caller.put(frame + VECTORS, &context.vectors())?;
        self.caller.put_signal_stack(thread, frame + offset_of!(ucontext_t, uc_stack))?;
        self.caller.put_signal_info(frame + INFO, sent)?;
        self.caller.put_value(frame - WORD, action.restorer)?;
        (context[REG_RIP], context[REG_RSP], context[REG_RAX]) = (action.handler, frame - WORD, 0);
        (context[REG_RDI], context[REG_RSI], context[REG_RDX]) = (sent.number as usize, frame + INFO, frame);
        context[REG_EFL] &= !DIRECTION_FLAG;
        context.reset_vectors();
        *self.caller.process.space.executable().context(thread) = context;
        Ok(())
    }

    fn pop_frame(&mut self, thread: usize) -> CallResult {
        let frame = self.caller.process.space.executable().context(thread)[REG_RSP];
        let saved: [usize; INFO / WORD] = self.caller.get(frame)?;
        let word = |offset: usize| saved[offset / WORD];
        let vectors = self.caller.get(word(VECTORS_POINTER))?;
        self.caller.process.replace_mask(thread, word(MASK) as u64, &mut self.objects);
        let context = self.caller.process.space.executable().context(thread);
        context.registers =
            std::array::from_fn::<_, GENERAL_REGISTERS, _>(|index| word(REGISTERS + index * WORD));
        context.set_vectors(vectors);
        context.is_in_call = false;
        Ok(0)
    }

    /// Sends the signal for a fault of the processor, which ends the process unless a handler can run.
    fn raise_exception(&mut self, thread: usize, number: i32, code: i32, address: usize) -> CallResult {
        if !self.caller.process.signals.handles(number)
            || self.caller.process.threads.get(thread).mask & bit(number) != 0
        {
            return Err(self.end_process(ProcessEnd::Killed(number)));
        }
        // To the real kernel, the addresses that the program has not mapped are mapped without access.
        let is_unmapped =
            (number, code) == (SIGSEGV, SEGV_ACCERR) && self.caller.process.mappings.is_unmapped(address);
        let (code, origin) =
            (if is_unmapped { SEGV_MAPERR } else { code }, [address as i32, (address >> 32) as i32]);
        self.caller.process.post_signal(
            SentSignal { number, code, origin, value: 0, thread_id: self.caller.process.caller_id() },
            &mut self.objects,
        );
        Ok(0)
    }
}

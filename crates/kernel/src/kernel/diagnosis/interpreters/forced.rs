//! Calls functions inside a process, as a debugger does.
//!
//! The scheduler takes no part. The process gets memory and the time; its writes are discarded, and its other calls fail.
//! So nothing of it reaches the trace, even if the turn is not over. But the process cannot continue afterwards.
#![expect(non_upper_case_globals, reason = "libc names the system calls so")]

use crate::kernel::processes::NodeProcess;
use crate::kernel::threads::ThreadState;
use crate::kernel::{CallStop, Kernel, SystemCall, pseudo};
use libc::*;
use seedfast_boundary::Outbox;
use seedfast_languages::runtimes::ForcedCalls;

/// An address without code. A jump to it ends a forced call.
const RETURN_ADDRESS: usize = 8;
/// The distance that keeps a forced call away from the red zone of its thread.
const STACK_GAP: usize = 512;
/// Maximum numbers of traps of a thread before it waits, and of its waits within one forced call.
const MOST_TRAPS: usize = 100_000;
const MOST_WAITS: usize = 500;
const LONGEST_OUTPUT: usize = 4 << 20;

enum ForcedStop {
    Returned,
    Waits,
    Failed,
}

struct ForcedThread<'a> {
    kernel: &'a mut Kernel,
    thread: usize,
    /// The other threads that wait for a futex. They run when this one waits, since it may have given them work.
    helpers: Vec<usize>,
    output: Vec<u8>,
}

impl Kernel {
    /// Lets `work` use a thread of the current process, and returns what that wrote to standard error.
    pub(super) fn force(
        &mut self,
        thread: usize,
        work: &dyn Fn(&mut dyn ForcedCalls) -> Option<usize>,
    ) -> String {
        let context = self.caller.process.space.executable().context(thread).clone();
        let clock = *self.caller.clock();
        let random = self.random.clone();
        let call = std::mem::take(&mut self.caller.call);
        let out = std::mem::replace(&mut self.out, Outbox::new(true));
        let records = self.caller.process.threads.records();
        let helpers = records.filter(|(other, record)| *other != thread && record.futex.is_some());
        let helpers = helpers.map(|(other, _)| other).collect();

        let mut forced = ForcedThread { kernel: self, thread, helpers, output: Vec::new() };
        // What it has printed is of use even if it failed later.
        let _ = work(&mut forced);
        let output = String::from_utf8_lossy(&forced.output).into_owned();

        *self.caller.process.space.executable().context(thread) = context;
        *self.caller.clock() = clock;
        self.random = random;
        self.caller.call = call;
        self.out = out;
        output
    }
}

impl ForcedCalls for ForcedThread<'_> {
    fn push(&mut self, bytes: &[u8]) -> Option<usize> {
        let context = self.kernel.caller.process.space.executable().context(self.thread);
        let address = context[REG_RSP].checked_sub(STACK_GAP + bytes.len())? & !15;
        context[REG_RSP] = address;
        self.kernel.caller.put(address, &[bytes, &[0]].concat()).ok().map(|()| address)
    }

    fn call(&mut self, function: &str, arguments: &[usize]) -> Option<usize> {
        let function = self.kernel.function_address(function)?;
        let context = self.kernel.caller.process.space.executable().context(self.thread);
        let former = context.clone();
        let stack = (context[REG_RSP] & !15).checked_sub(STACK_GAP + size_of::<usize>())?;
        context[REG_RSP] = stack;
        context[REG_RIP] = function;
        for (register, argument) in [REG_RDI, REG_RSI, REG_RDX, REG_RCX].into_iter().zip(arguments) {
            context[register] = *argument;
        }
        self.kernel.caller.put_value(stack, RETURN_ADDRESS).ok()?;
        self.resume(0)?;
        let context = self.kernel.caller.process.space.executable().context(self.thread);
        Some(std::mem::replace(context, former)[REG_RAX])
    }

    fn reach_safepoint(&mut self, request: &str, receiver: usize) -> Option<()> {
        let process = &mut self.kernel.caller.process;
        let state = process.threads.get(self.thread).state;
        let result = match state {
            _ if !process.space.executable().context(self.thread).is_in_call => 0,
            // Compiled code reads the clock without a frame for that.
            ThreadState::Waiting(call, _) if call.number == libc::SYS_clock_gettime => {
                self.serve(self.thread, &call)
            }
            _ => return Some(()),
        };
        self.call(request, &[receiver, RETURN_ADDRESS, 0])?;
        self.resume(result)
    }
}

impl ForcedThread<'_> {
    /// Runs the thread, whose last call returned `result`, until it reaches [`RETURN_ADDRESS`].
    fn resume(&mut self, mut result: i64) -> Option<()> {
        for _ in 0..MOST_WAITS {
            match self.run(self.thread, std::mem::take(&mut result)) {
                ForcedStop::Returned => return Some(()),
                ForcedStop::Failed => break,
                // A futex may wake spuriously, so no record is needed of which one was woken.
                ForcedStop::Waits => {
                    let mut helpers = std::mem::take(&mut self.helpers);
                    helpers.retain(|helper| matches!(self.run(*helper, 0), ForcedStop::Waits));
                    self.helpers = helpers;
                }
            }
        }
        None
    }

    fn run(&mut self, thread: usize, mut result: i64) -> ForcedStop {
        for _ in 0..MOST_TRAPS {
            let NodeProcess { space, mappings, .. } = &mut *self.kernel.caller.process;
            space.clock().budget = i32::MAX;
            space.clock().free_readings = i32::MAX;
            let call = space.resume(thread, result, &mut self.kernel.random, mappings);
            let address = space.executable().context(thread)[REG_RIP];
            let is_wait = matches!(call.arguments[1] as i32 & FUTEX_CMD_MASK, FUTEX_WAIT | FUTEX_WAIT_BITSET);
            match call.number {
                _ if address == RETURN_ADDRESS => return ForcedStop::Returned,
                SYS_futex if is_wait => return ForcedStop::Waits,
                pseudo::BEFORE_SITE => {
                    let Some(site) = space.executable().site_at(address) else { break };
                    space.executable().disarm(site, mappings);
                }
                SYS_exit | SYS_exit_group | SYS_tgkill | SYS_tkill | pseudo::FIRST.. => break,
                _ => result = self.serve(thread, &call),
            }
        }
        ForcedStop::Failed
    }

    fn serve(&mut self, thread: usize, call: &SystemCall) -> i64 {
        let [first, second, ..] = call.arguments;
        let outcome = match call.number {
            SYS_write | SYS_writev => {
                let bytes = self.kernel.transferred(call, LONGEST_OUTPUT).unwrap_or_default();
                if first as i32 == STDERR_FILENO && self.output.len() < LONGEST_OUTPUT {
                    self.output.extend(&bytes);
                }
                Ok(bytes.len() as i64)
            }
            SYS_clock_gettime => {
                let (seconds, nanos) = self.kernel.caller.clock().read_parts(first as i32);
                self.kernel.caller.put_value(second, [seconds, nanos]).map(|()| 0)
            }
            SYS_mmap | SYS_munmap | SYS_mremap | SYS_mprotect | SYS_madvise | SYS_brk | SYS_getpid
            | SYS_gettid | SYS_gettimeofday | SYS_getrandom => self.kernel.dispatch(thread, call),
            SYS_futex | SYS_sched_yield | SYS_rt_sigprocmask => Ok(0),
            _ => Err(CallStop::Errno(ENOSYS)),
        };
        match outcome {
            Ok(result) => result,
            Err(CallStop::Errno(number)) => -i64::from(number),
            Err(_) => -i64::from(ENOSYS),
        }
    }
}

//! Runs the threads of executables, each process of which has a real process with one real thread.
//!
//! `docs/internals/executables.md` describes the mechanism. The kernel's side of it is `kernel/processes`.

mod cycles;
pub(crate) mod format;
pub(crate) mod sys_checkpoint;
pub(crate) mod sys_context;
pub(crate) mod sys_process;
pub(crate) mod sys_scan;
pub(crate) mod sys_shared;
pub(crate) mod sys_vdso;

use crate::kernel::{SystemCall, pseudo};
use crate::platform::function::sys_patch::{ARITHMETIC_FLAGS, CARRY_FLAG, REGISTERS};
use crate::platform::function::sys_start::Launch;
use crate::platform::function::sys_traps::STEPS_PER_TICK;
use crate::platform::processor::decode::DecodedInstruction;
use crate::platform::sys_space::AddressSpace;
use cycles::SearchEnd;
use libc::*;
use seedfast_boundary::random::Random;
use std::rc::Rc;
use sys_context::{DIRECT, MachineTrap, ThreadContext};
use sys_scan::{ESCAPE, PATCH};

/// What a process has beside its memory, once it runs an executable.
#[derive(Clone)]
pub(crate) struct ProcessImage {
    /// The threads by number.
    threads: Vec<ThreadContext>,
    pub(crate) launch: Rc<Launch>,
    /// The inode of the executable.
    pub(crate) inode: usize,
}

impl ProcessImage {
    pub(crate) fn new(launch: Rc<Launch>, inode: usize) -> Box<Self> {
        Box::new(ProcessImage { threads: Vec::new(), launch, inode })
    }
}

impl AddressSpace {
    /// Returns the registers of a thread of an executable.
    #[inline]
    pub(crate) fn context(&mut self, thread: usize) -> &mut ThreadContext {
        let threads = &mut self.image.as_mut().expect("the process runs an executable").threads;
        if threads.len() <= thread {
            threads.resize(thread + 1, ThreadContext::new(0, 0));
        }
        &mut threads[thread]
    }

    fn run_context(&mut self, thread: usize, is_step: bool) -> MachineTrap {
        let mut clock = *self.clock();
        let image = self.image.as_mut().expect("the process runs an executable");
        let trap = image.threads[thread].run(self.mappings.own_process(), &mut clock, is_step);
        *self.clock() = clock;
        trap
    }

    /// Runs a thread of an executable, whose last call returned `result`, until the kernel has to act.
    pub(crate) fn resume_image(&mut self, thread: usize, result: i64, random: &mut Random) -> SystemCall {
        let context = self.context(thread);
        if std::mem::take(&mut context.is_in_call) {
            context[REG_RAX] = result as usize;
        }
        let event = |number, words: &[usize]| SystemCall {
            may_be_preempted: false,
            ..SystemCall::new(number, words)
        };
        let mut ticks = 0_u32;
        loop {
            let mut trap = self.run_context(thread, false);
            if trap.signal == SIGVTALRM {
                ticks += 1;
                if ticks >= self.control().tick_limit {
                    return event(pseudo::SPIN, &[]);
                }
                if ticks == 1 || !ticks.is_power_of_two() {
                    continue;
                }
                match self.find_cycle(thread, (ticks * STEPS_PER_TICK) as usize) {
                    Ok(()) => return SystemCall::new(pseudo::ENDLESS_LOOP, &[]),
                    Err(SearchEnd::Inconclusive) => continue,
                    Err(SearchEnd::Trapped(other)) => trap = other,
                }
            }
            if trap.signal == SIGSYS {
                self.mappings.shortcuts.traps += u32::from(trap.code != DIRECT);
                let own = self.context(thread);
                own.is_in_call = true;
                let arguments =
                    [own[REG_RDI], own[REG_RSI], own[REG_RDX], own[REG_R10], own[REG_R8], own[REG_R9]];
                // The numbers of the simulator's own events are no calls of Linux.
                let number = own[REG_RAX].min(pseudo::FIRST as usize - 1) as i64;
                return SystemCall { number, arguments, may_be_preempted: true };
            }
            if self.emulate(thread, trap, random).is_none() {
                return event(pseudo::EXCEPTION, &[trap.signal as usize, trap.code as usize, trap.address]);
            }
            // Time has to pass for a loop that waits for the cycle counter.
            self.clock().budget -= 1;
            if self.clock().budget < 0 {
                return SystemCall::new(pseudo::HELD, &[0]);
            }
        }
    }

    /// Returns the instruction at an address as it was before any patch, if it is as short as those that are emulated.
    fn unpatched(&mut self, address: usize) -> Option<DecodedInstruction> {
        let mut code = [0; 5];
        let length = (2..=code.len()).rfind(|length| self.bytes(address, *length).is_ok())?;
        code[..length].copy_from_slice(self.bytes(address, length).ok()?);
        if let Some(patch) = code[..3].iter_mut().find(|byte| **byte == PATCH) {
            *patch = ESCAPE;
        }
        DecodedInstruction::decode(&code)
    }

    /// Executes the instruction that has trapped, if it is one whose real result would differ from run to run.
    fn emulate(&mut self, thread: usize, trap: MachineTrap, random: &mut Random) -> Option<()> {
        let [address, leaf, subleaf] =
            [REG_RIP, REG_RAX, REG_RCX].map(|register| self.context(thread)[register]);
        let instruction = self.unpatched(address)?;
        match (trap.signal, instruction.opcode, instruction.modrm) {
            (SIGILL, 0x0fa2, _) => {
                let words = self.control().patches.model.cpuid_of_executables(leaf as u32, subleaf as u32);
                for (register, word) in [REG_RAX, REG_RBX, REG_RCX, REG_RDX].into_iter().zip(words) {
                    self.context(thread)[register] = word as usize;
                }
            }
            // These are `rdrand` and `rdseed`. A write of 16 bits keeps the rest of a register.
            (SIGILL, 0x0fc7, 0xf0..) if !instruction.has_repeat => {
                let (own, register) = (self.context(thread), REGISTERS[instruction.register()]);
                let kept = if instruction.width == 2 { own[register] & !0xffff } else { 0 };
                own[register] = kept | random.next() as usize >> (64 - 8 * instruction.width);
                own[REG_EFL] = own[REG_EFL] & !ARITHMETIC_FLAGS as usize | CARRY_FLAG as usize;
            }
            // These are `rdtsc` and `rdtscp`, which take as long as in `sys_traps::read_cycles`.
            (SIGSEGV, 0x0f31, _) | (SIGSEGV, 0x0f01, 0xf9) => {
                self.clock().monotonic += 20 + random.below(256);
                let (cycles, own) = (self.clock().monotonic as usize, self.context(thread));
                (own[REG_RAX], own[REG_RDX]) = (cycles & 0xffff_ffff, cycles >> 32);
                if instruction.opcode == 0x0f01 {
                    own[REG_RCX] = 0;
                }
            }
            _ => return None,
        }
        self.context(thread)[REG_RIP] += instruction.length;
        Some(())
    }
}

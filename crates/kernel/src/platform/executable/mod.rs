//! Runs the threads of executables, each process of which has a real process with one real thread.
//!
//! Syscall User Dispatch traps the system calls of such a process. Its threads, signals and descriptors exist only in
//! the model of Linux. This needs no privilege, hypervisor or `ptrace`. **It is no sandbox:** the simulator's memory is
//! mapped in every process, and a wild store can damage it. The kernel's side is `kernel/processes`.
//!
//! # The simulator moves to the program
//!
//! Passing each call to another process would cost two context switches and a copy. So the simulator keeps its statics,
//! heap and stack in shared memory, and continues inside the process that has trapped. It migrates, by a futex, only
//! when it needs another process. Frequent calls are patched into jumps, which avoids the trap.
//!
//! # What would differ between runs
//!
//! - The model chooses addresses, `AT_RANDOM`, and the inode numbers, times and order of files. Only the sources for
//!   which a runtime caches bytecode keep their times.
//! - `cpuid`, `rdrand` and `rdseed` are patched, `rdtsc` is trapped, and a vDSO reads the simulated clocks.
//! - The seed decides which thread runs next.
//! - A loop without calls is single-stepped, and preempted in a fixed state of its cycle. If it has none, the run is
//!   repeated with preemptions after fixed numbers of steps.
//!
//! `fork` takes 0.2 ms of simulated time, `execve` 2 ms, and reading the clock a nanosecond. A thread that keeps
//! reading the clock pauses for up to 1 ms, so that calibration loops end.

pub(crate) mod atomics;
pub(crate) mod breakpoints;
pub mod checkpoints;
mod code;
mod cycles;
pub(crate) mod format;
mod shortcuts;
mod sys_checkpoint;
pub(crate) mod sys_context;
pub(crate) mod sys_pages;
pub mod sys_process;
pub mod sys_reaper;
pub(crate) mod sys_scan;
pub(crate) mod sys_shared;
pub(crate) mod sys_vdso;
pub(crate) mod templates;

use crate::platform::function::sys_patch::{ARITHMETIC_FLAGS, CARRY_FLAG, REGISTERS};
use crate::platform::function::sys_start::Launch;
use crate::platform::function::sys_traps::STEPS_PER_TICK;
use crate::platform::processor::decode::DecodedInstruction;
use crate::platform::space::{CodeRunner, MemoryMap};
use crate::platform::sys_memory::{self, RealMemory};
use crate::platform::sys_node::NodeLink;
use crate::platform::{
    BadAddress, CodeSite, LOW, MAPPED, MappingArea, PlatformError, PlatformResult, SystemCall, pseudo,
};
use breakpoints::BreakpointTable;
use cycles::SearchEnd;
use libc::*;
use seedfast_boundary::random::Random;
use shortcuts::CallShortcuts;
use std::ops::Range;
use std::rc::Rc;
use sys_context::{DIRECT, MachineTrap, ThreadContext};
use sys_process::{ProcessUse, RealProcess};
use sys_scan::{ESCAPE, PATCH};

/// A stack and its guard are two real mappings, of which Linux allows 65,530 by default.
const MOST_THREADS: usize = 30_000;

/// A process that runs an executable.
pub(crate) struct ExecutableSpace {
    node: NodeLink,
    pub(super) memory: RealMemory,
    shortcuts: CallShortcuts,
    breakpoints: BreakpointTable,
    /// The threads by number.
    threads: Vec<ThreadContext>,
    launch: Rc<Launch>,
    /// The inode of the executable.
    pub(super) inode: usize,
}

impl CodeRunner for ExecutableSpace {
    fn memory(&self) -> &RealMemory {
        &self.memory
    }

    #[inline]
    fn locate(&mut self, start: usize, end: usize) -> Result<usize, BadAddress> {
        self.memory.assert_present();
        let is_within = |own: &Range<usize>| own.start <= start && end <= own.end;
        if !(is_within(&MAPPED) || is_within(&LOW) || is_within(&self.memory.rings)) {
            return Err(BadAddress);
        }
        self.memory.process.as_ref().ok_or(BadAddress)?.enter();
        Ok(start)
    }

    fn mapping_area(&mut self) -> PlatformResult<&mut MappingArea> {
        self.memory.enter();
        Ok(self.memory.area.as_mut().expect("a process that makes a call has its memory"))
    }

    fn has_unlisted(&self, range: &Range<usize>) -> bool {
        self.memory.rings.contains(&range.start)
    }

    fn check_thread(&self, thread: usize) -> PlatformResult<()> {
        if thread >= MOST_THREADS {
            return Err(PlatformError::Unsupported("a number of threads (over 30,000 in a process)"));
        }
        Ok(())
    }

    fn launch(&self) -> &Launch {
        &self.launch
    }

    fn resume(&mut self, thread: usize, result: i64, random: &mut Random, map: &dyn MemoryMap) -> SystemCall {
        self.finish_call(thread, result);
        let entered = self.breakpoints.entered.take();
        let event = |number, words: &[usize]| SystemCall {
            may_be_preempted: false,
            ..SystemCall::new(number, words)
        };
        let mut ticks = 0_u32;
        loop {
            let mut trap = self.run_context(thread, false);
            if trap.signal == SIGVTALRM {
                ticks += 1;
                if ticks >= self.node.control().status.tick_limit() {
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
                if trap.code != DIRECT {
                    self.sample_call_site(thread, map);
                }
                let own = self.context(thread);
                own.is_in_call = true;
                let arguments =
                    [own[REG_RDI], own[REG_RSI], own[REG_RDX], own[REG_R10], own[REG_R8], own[REG_R9]];
                // The numbers of the simulator's own events are no calls of Linux.
                let number = own[REG_RAX].min(pseudo::FIRST as usize - 1) as i64;
                return SystemCall { number, arguments, may_be_preempted: true };
            }
            let before = self.context(thread)[REG_RIP].wrapping_sub(1);
            if (trap.signal, trap.code) == (SIGTRAP, SI_KERNEL) && self.site_at(before).is_some() {
                self.context(thread)[REG_RIP] = before;
                return event(pseudo::BEFORE_SITE, &[]);
            }
            if self.emulate(thread, trap, random).is_none() {
                // A runtime looks up the address of a fault, which is that of the prefix.
                if entered == Some(before) {
                    self.context(thread)[REG_RIP] = before;
                }
                return event(pseudo::EXCEPTION, &[trap.signal as usize, trap.code as usize, trap.address]);
            }
            // Time has to pass for a loop that waits for the cycle counter.
            self.node.clock().budget -= 1;
            if self.node.clock().budget < 0 {
                return SystemCall::new(pseudo::HELD, &[0]);
            }
        }
    }

    fn sites(&self) -> &'static [CodeSite] {
        &[]
    }

    fn is_counting(&self, _: usize) -> bool {
        true
    }

    fn fork(&mut self, thread: usize, shares_memory: bool) -> PlatformResult<Self> {
        let mut child = ExecutableSpace {
            memory: self.memory.for_child(shares_memory, ProcessUse::Executable)?,
            threads: self.threads[..=thread].to_vec(),
            ..Self::new(self.node.clone(), self.launch.clone(), self.inode)
        };
        if !shares_memory {
            child.shortcuts = self.shortcuts.clone();
            child.breakpoints = self.breakpoints.clone();
        }
        Ok(child)
    }

    fn swap_memory(&mut self, other: &mut Self) {
        std::mem::swap(&mut self.memory, &mut other.memory);
        // These describe patches in the memory.
        std::mem::swap(&mut self.shortcuts, &mut other.shortcuts);
        std::mem::swap(&mut self.breakpoints, &mut other.breakpoints);
    }
}

impl ExecutableSpace {
    pub(super) fn new(node: NodeLink, launch: Rc<Launch>, inode: usize) -> Self {
        ExecutableSpace {
            node,
            memory: RealMemory::default(),
            shortcuts: CallShortcuts::default(),
            breakpoints: BreakpointTable::default(),
            threads: Vec::new(),
            launch,
            inode,
        }
    }

    /// Empties the real process of the former program, or starts one.
    pub(super) fn occupy(&mut self, former: Option<RealProcess>) -> PlatformResult<()> {
        let process = former.unwrap_or_else(RealProcess::empty);
        self.memory.area = Some(MappingArea::of_executable(&process)?);
        self.memory.process = Some(process);
        Ok(())
    }

    /// Returns the value of `AT_HWCAP` on the simulated processor.
    pub(crate) fn hardware_capabilities(&self) -> usize {
        self.node.control().patches.model.cpuid(1, 0)[3] as usize
    }

    /// Returns the pages of a range that the process has used.
    pub(crate) fn touched_pages(&self, range: Range<usize>) -> std::io::Result<Vec<usize>> {
        self.memory.enter();
        let mut pages = Vec::new();
        sys_shared::PageMap::open()?.for_each_touched(range, &mut |page| pages.push(page));
        Ok(pages)
    }

    fn bytes(&mut self, address: usize, length: usize) -> Result<&[u8], BadAddress> {
        sys_memory::bytes(self, address, length)
    }

    /// Returns the registers of a thread of an executable.
    #[inline]
    pub(crate) fn context(&mut self, thread: usize) -> &mut ThreadContext {
        let threads = &mut self.threads;
        if threads.len() <= thread {
            threads.resize(thread + 1, ThreadContext::new(0, 0));
        }
        &mut threads[thread]
    }

    /// Gives a thread the result of its call, if it is in one.
    #[inline]
    pub(crate) fn finish_call(&mut self, thread: usize, result: i64) {
        let context = self.context(thread);
        if std::mem::take(&mut context.is_in_call) {
            context[REG_RAX] = result as usize;
        }
    }

    fn run_context(&mut self, thread: usize, is_step: bool) -> MachineTrap {
        self.threads[thread].run(self.memory.own_process(), self.node.clock(), is_step)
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
                let words =
                    self.node.control().patches.model.cpuid_of_executables(leaf as u32, subleaf as u32);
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
                self.node.clock().monotonic += 20 + random.below(256);
                let (cycles, own) = (self.node.clock().monotonic as usize, self.context(thread));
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

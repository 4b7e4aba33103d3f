//! Preempts a thread of an executable that spins without a call, in a state that does not depend on real time.
//!
//! The watchdog interrupts it anywhere, and it is then single-stepped. If a round ends with the registers and the memory
//! with which it began, the thread cannot leave the loop by itself, and how long it has been there makes no difference.
//! Any other thread continues unchanged.

use super::ExecutableSpace;
use super::sys_context::{MachineTrap, digest_memory};
use crate::platform::MemoryMap;
use libc::{REG_RIP, SIGTRAP, SIGVTALRM, TRAP_TRACE};
use std::hash::{DefaultHasher, Hasher};

/// Why a search has found no cycle.
pub(super) enum SearchEnd {
    /// The thread makes progress, or its loop is longer than the search.
    Inconclusive,
    Trapped(MachineTrap),
}

pub(super) fn digest(former: u64, bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write_u64(former);
    hasher.write(bytes);
    hasher.finish()
}

impl ExecutableSpace {
    fn digest_registers(&mut self, thread: usize) -> u64 {
        // A loop that reads the clock changes it, and makes a call when its budget is used up.
        let (now, context) = (self.node.clock().monotonic, self.context(thread));
        digest(digest(now, &context.vectors()), context.registers.map(usize::to_ne_bytes).as_flattened())
    }

    /// Executes one instruction, and returns the digest of the registers.
    fn step(&mut self, thread: usize) -> Result<u64, SearchEnd> {
        let next = self.context(thread)[REG_RIP];
        // `pushf` and `syscall` would show the trap flag to the program, and a shortcut leaves its code.
        if matches!(self.bytes(next, 2), Ok([0x9c, _] | [0x0f, 0x05]) | Err(_)) {
            return Err(SearchEnd::Inconclusive);
        }
        loop {
            match self.run_context(thread, true) {
                MachineTrap { signal: SIGTRAP, code: TRAP_TRACE, .. } => {
                    return Ok(self.digest_registers(thread));
                }
                MachineTrap { signal: SIGVTALRM, .. } => {}
                trap => return Err(SearchEnd::Trapped(trap)),
            }
        }
    }

    /// Steps until the registers have the digest `goal`, and returns those on the way.
    fn step_until(&mut self, thread: usize, goal: u64, most: usize) -> Result<Vec<u64>, SearchEnd> {
        let mut states = Vec::new();
        while states.last() != Some(&goal) {
            if states.len() == most {
                return Err(SearchEnd::Inconclusive);
            }
            states.push(self.step(thread)?);
        }
        Ok(states)
    }

    /// Searches for a cycle of at most `period` instructions, and leaves the thread in the least of its unique states.
    pub(super) fn find_cycle(
        &mut self,
        thread: usize,
        period: usize,
        map: &dyn MemoryMap,
    ) -> Result<(), SearchEnd> {
        let first = self.digest_registers(thread);
        // Memory is expensive to compare, so the registers have to repeat first.
        self.step_until(thread, first, period)?;
        let writable = map.writable_ranges();
        let before = digest_memory(self.memory.own_process(), &writable);
        let mut states = self.step_until(thread, first, period)?;
        // A single instruction reads no memory, so nothing can end its loop.
        if states.len() == 1 || digest_memory(self.memory.own_process(), &writable) != before {
            return Err(SearchEnd::Inconclusive);
        }
        states.sort_unstable();
        let least = states.chunk_by(u64::eq).find(|equal| equal.len() == 1).map_or(first, |unique| unique[0]);
        self.step_until(thread, least, period).map(drop)
    }
}

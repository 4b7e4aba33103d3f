//! Preempts a thread of an executable that spins without a call, in a state that does not depend on real time.
//!
//! The watchdog interrupts it anywhere, and it is then single-stepped. If a round ends with the registers and the memory
//! with which it began, the thread cannot leave the loop by itself, and how long it has been there makes no difference.
//! Any other thread continues unchanged.

use super::ExecutableSpace;
use super::sys_context::MachineTrap;
use crate::platform::function::sys_patch::REGISTERS;
use crate::platform::processor::decode::DecodedInstruction;
use crate::platform::{PAGE, USER_END};
use libc::{REG_RDI, REG_RIP, REG_RSP, SIGTRAP, SIGVTALRM, TRAP_TRACE};
use seedfast_boundary::checksum::xxh3_64;
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;
use std::hash::{DefaultHasher, Hasher};

/// The pages that a round may have written, each with its digest from before, unless it cannot be read.
type PageDigests = BTreeMap<usize, Option<u64>>;

/// The least digest of the registers decides where a thread is held, so another function would change saved runs.
fn digest(former: u64, bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write_u64(former);
    hasher.write(bytes);
    hasher.finish()
}

/// Why a search has found no cycle.
pub(super) enum SearchEnd {
    /// The thread makes progress, or its loop is longer than the search.
    Inconclusive,
    Trapped(MachineTrap),
}

impl ExecutableSpace {
    fn digest_registers(&mut self, thread: usize) -> u64 {
        // A loop that reads the clock changes it, and makes a call when its budget is used up.
        let (now, context) = (self.node.clock().monotonic, self.context(thread));
        digest(digest(now, &context.vectors()), context.registers.map(usize::to_ne_bytes).as_flattened())
    }

    fn digest_page(&mut self, page: usize) -> Option<u64> {
        // Higher addresses stand for memory of the simulator.
        (page < USER_END).then(|| self.bytes(page, PAGE).ok().map(xxh3_64))?
    }

    /// Adds the pages that the next instruction can write. A database has too much memory to compare all of it.
    fn watch_pages(&mut self, thread: usize, pages: &mut PageDigests) -> Option<()> {
        let next = self.context(thread)[REG_RIP];
        let code = self.code_at(next)?;
        let instruction = DecodedInstruction::decode(&code).filter(|own| !own.has_unusual_address(&code))?;
        let context = self.context(thread);
        let operand = instruction
            .operand_address(&code, next, &|number| context[REGISTERS[number]])
            .unwrap_or_default();
        // Pushes, calls and string instructions write without an operand.
        for address in [operand, operand.wrapping_add(context.tls), context[REG_RSP], context[REG_RDI]] {
            let first = address.wrapping_sub(size_of::<usize>()) / PAGE * PAGE;
            for page in [first, first.wrapping_add(PAGE)] {
                pages.entry(page).or_insert_with(|| self.digest_page(page));
            }
        }
        Some(())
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
    fn step_until(
        &mut self,
        thread: usize,
        goal: u64,
        most: usize,
        mut pages: Option<&mut PageDigests>,
    ) -> Result<Vec<u64>, SearchEnd> {
        let mut states = Vec::new();
        while states.last() != Some(&goal) {
            if states.len() == most {
                return Err(SearchEnd::Inconclusive);
            }
            if let Some(pages) = &mut pages {
                self.watch_pages(thread, pages).ok_or(SearchEnd::Inconclusive)?;
            }
            states.push(self.step(thread)?);
        }
        Ok(states)
    }

    /// Searches for a cycle of at most `period` instructions, and leaves the thread in the least of its unique states.
    pub(super) fn find_cycle(&mut self, thread: usize, period: usize) -> Result<(), SearchEnd> {
        let first = self.digest_registers(thread);
        // Memory is expensive to compare, so the registers have to repeat first.
        self.step_until(thread, first, period, None)?;
        let mut pages = PageDigests::new();
        let mut states = self.step_until(thread, first, period, Some(&mut pages))?;
        // A single instruction reads no memory, so nothing can end its loop.
        if states.len() == 1 || pages.into_iter().any(|(page, before)| self.digest_page(page) != before) {
            return Err(SearchEnd::Inconclusive);
        }
        states.shared_sort();
        let least = states.chunk_by(u64::eq).find(|equal| equal.len() == 1).map_or(first, |unique| unique[0]);
        self.step_until(thread, least, period, None).map(drop)
    }
}

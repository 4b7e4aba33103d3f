//! Stops the threads of an executable at its [atomic instructions](super::atomics), or after single steps.
//!
//! `int3` replaces the first byte of a site. That is nearly always the prefix `lock`, and the thread continues behind it,
//! because only one thread ever runs. The other sites are emulated. Nothing here is visible to the program or takes
//! simulated time, and whenever the kernel acts, the thread stands between two of its own instructions.

use super::ExecutableSpace;
use super::atomics::{FileSites, LOCK, PAUSE, PUSH_RBP, SiteSelection, follows_lock, unmistakable_sites};
use crate::platform::function::sys_patch::REGISTERS;
use crate::platform::processor::decode::{DecodedInstruction, LONGEST};
use crate::platform::{MemoryMap, PAGE, SharedPages, sys_memory};
use libc::{PROT_EXEC, PROT_READ, REG_RBP, REG_RCX, REG_RIP, REG_RSP, SIGTRAP, SIGVTALRM, TRAP_TRACE};
use std::ops::Range;

const INT3: u8 = 0xcc;
/// The most rounds of a string instruction that are stepped through. Each raises a signal.
const LONGEST_REPETITION: usize = 1_024;

/// The breakpoints in the memory of a process.
#[derive(Clone, Default)]
pub(super) struct BreakpointTable {
    /// The mappings of files, each with its offset in the file.
    files: Vec<(Range<usize>, usize, FileSites)>,
    /// The memory in which code is generated.
    generated: Option<Range<usize>>,
    /// The sites that have their own first byte for now.
    disarmed: Vec<BreakpointSite>,
    /// The site behind whose prefix the current thread continues.
    pub(super) entered: Option<usize>,
}

#[derive(Clone, Copy)]
pub(crate) struct BreakpointSite {
    pub(crate) address: usize,
    first: u8,
}

impl BreakpointSite {
    pub(crate) fn is_pause(self) -> bool {
        self.first == PAUSE
    }
}

impl BreakpointTable {
    /// Discards what was in a range that is mapped anew.
    pub(super) fn discard(&mut self, range: &Range<usize>) {
        self.files.retain(|(own, ..)| own.end <= range.start || range.end <= own.start);
        self.disarmed.retain(|site| !range.contains(&site.address));
    }
}

impl ExecutableSpace {
    /// Arms the sites in a private, read-only mapping of a file from the offset `first`, unless that was done.
    pub(crate) fn arm_file(
        &mut self,
        range: &Range<usize>,
        file: &SharedPages,
        first: usize,
        selection: SiteSelection,
    ) {
        if self.breakpoints.files.iter().any(|(own, ..)| own.contains(&range.start)) {
            return;
        }
        let sites = FileSites::of(file, selection);
        // Code that cannot be changed is not preempted.
        let _ = self.with_writable_code(range, PROT_READ | PROT_EXEC, |space| {
            for (offset, byte) in sites.within(first..first + range.len()) {
                space.replace_byte(range.start + (offset - first), byte, INT3);
            }
        });
        self.breakpoints.files.push((range.clone(), first, sites));
    }

    /// Arms the sites that writable memory has now.
    pub(crate) fn arm_generated(&mut self, range: &Range<usize>) {
        let all = self.breakpoints.generated.get_or_insert(range.clone());
        *all = all.start.min(range.start)..all.end.max(range.end);
        // Most of a cache of code is unused, and reading it would cost a fault for each page.
        let pages = self.touched_pages(range.clone()).unwrap_or_default();
        for run in pages.chunk_by(|page, next| page + PAGE == *next) {
            for at in self.bytes(run[0], run.len() * PAGE).map(unmistakable_sites).unwrap_or_default() {
                self.replace_byte(run[0] + at, LOCK, INT3);
            }
        }
    }

    /// Returns whether the memory is writable.
    fn replace_byte(&mut self, address: usize, from: u8, to: u8) -> bool {
        let Ok([byte]) = sys_memory::writable(self, address, 1) else { return false };
        if *byte == from {
            *byte = to;
        }
        true
    }

    /// Lets threads pass a site at full speed, until [`rearm`](Self::rearm) or the next search of generated code.
    pub(crate) fn disarm(&mut self, site: BreakpointSite, map: &dyn MemoryMap) {
        if map.is_code_of_file(&(site.address..site.address + 1))
            || !self.replace_byte(site.address, INT3, site.first)
        {
            self.write_code(site.address, &[site.first]).expect("code that was armed can be changed");
            self.breakpoints.disarmed.push(site);
        }
    }

    pub(crate) fn rearm(&mut self, map: &dyn MemoryMap) {
        for BreakpointSite { address, first } in std::mem::take(&mut self.breakpoints.disarmed) {
            if map.is_code_of_file(&(address..address + 1))
                && self.bytes(address, 1).is_ok_and(|own| own == [first])
            {
                let _ = self.write_code(address, &[INT3]);
            }
        }
    }

    /// Returns the site of an `int3`, unless that is the program's own.
    pub(crate) fn site_at(&mut self, address: usize) -> Option<BreakpointSite> {
        let BreakpointTable { files, generated, .. } = &self.breakpoints;
        if let Some((range, first, sites)) = files.iter().find(|(range, ..)| range.contains(&address)) {
            let offset = first + (address - range.start);
            return sites
                .within(offset..offset + 1)
                .next()
                .map(|(_, first)| BreakpointSite { address, first });
        }
        // A compiler moves its code together with the breakpoints, so there is no list of them.
        let is_site =
            generated.as_ref()?.contains(&address) && follows_lock(self.bytes(address + 1, 4).ok()?);
        is_site.then_some(BreakpointSite { address, first: LOCK })
    }

    /// Returns the bytes of an instruction, which may be the last of its mapping.
    pub(super) fn code_at(&mut self, address: usize) -> Option<[u8; LONGEST]> {
        let mut code = [0; LONGEST];
        let length =
            if self.bytes(address, LONGEST).is_ok() { LONGEST } else { LONGEST.min(PAGE - address % PAGE) };
        code[..length].copy_from_slice(self.bytes(address, length).ok()?);
        Some(code)
    }

    /// Returns the instruction of a site, and the address of its operand in memory.
    pub(crate) fn operand(
        &mut self,
        thread: usize,
        site: BreakpointSite,
    ) -> Option<(DecodedInstruction, usize)> {
        let mut code = self.code_at(site.address)?;
        code[0] = site.first;
        let instruction = DecodedInstruction::decode(&code)?;
        let context = self.context(thread);
        Some((
            instruction,
            instruction.operand_address(&code, site.address, &|number| context[REGISTERS[number]])?,
        ))
    }

    /// Executes a site that has no prefix. Returns `None` if it would fault.
    fn emulate_site(&mut self, thread: usize, site: BreakpointSite) -> Option<()> {
        if site.first == PUSH_RBP {
            let [value, stack] = [REG_RBP, REG_RSP].map(|register| self.context(thread)[register]);
            sys_memory::writable(self, stack.checked_sub(8)?, 8).ok()?.copy_from_slice(&value.to_le_bytes());
            self.context(thread)[REG_RSP] -= 8;
            self.context(thread)[REG_RIP] += 1;
            return Some(());
        }
        let (exchange, address) = self.operand(thread, site)?;
        let register = REGISTERS[exchange.other_register()];
        let width = if exchange.opcode == 0x86 { 1 } else { exchange.width };
        // A write of 32 bits clears the rest of a register.
        let mut value =
            (self.context(thread)[register] & if width == 4 { 0xffff_ffff } else { !0 }).to_le_bytes();
        sys_memory::writable(self, address, width).ok()?.swap_with_slice(&mut value[..width]);
        self.context(thread)[register] = usize::from_le_bytes(value);
        self.context(thread)[REG_RIP] += exchange.length;
        Some(())
    }

    /// Lets a thread that stands at a site pass it. The thread has to be resumed at once.
    pub(crate) fn enter_site(&mut self, thread: usize, site: BreakpointSite, map: &dyn MemoryMap) {
        if matches!(site.first, LOCK | PAUSE) {
            self.context(thread)[REG_RIP] += 1;
            self.breakpoints.entered = Some(site.address);
        } else if self.emulate_site(thread, site).is_none() {
            self.disarm(site, map);
        }
    }

    /// Executes one instruction. Returns false, with the thread still before it, if it faults, leaves the program, or is
    /// a site that must not be passed.
    pub(crate) fn step_over(&mut self, thread: usize, passes_sites: bool) -> bool {
        let [address, rounds] = [REG_RIP, REG_RCX].map(|register| self.context(thread)[register]);
        let Some(code) = self.code_at(address) else { return false };
        let Some(instruction) = DecodedInstruction::decode(&code) else { return false };
        let is_string = matches!(instruction.opcode, 0xa4..=0xa7 | 0xaa..=0xaf);
        match instruction.opcode {
            // `pushf` and `syscall` would show the trap flag to the program.
            0x9c | 0x0f05 | 0xcd => return false,
            _ if is_string && instruction.has_repeat && rounds > LONGEST_REPETITION => return false,
            0xcc => match self.site_at(address).filter(|_| passes_sites) {
                Some(BreakpointSite { first: LOCK | PAUSE, .. }) => self.context(thread)[REG_RIP] += 1,
                Some(site) => return self.emulate_site(thread, site).is_some(),
                None => return false,
            },
            _ => {}
        }
        loop {
            let trap = self.run_context(thread, true);
            match (trap.signal, trap.code) {
                (SIGVTALRM, _) => {}
                // Processors differ in the number of rounds between two traps.
                (SIGTRAP, TRAP_TRACE) if is_string && self.context(thread)[REG_RIP] == address => {}
                (SIGTRAP, TRAP_TRACE) => return true,
                _ => {
                    self.context(thread)[REG_RIP] = address;
                    return false;
                }
            }
        }
    }

    /// Whether a call follows so closely that a shortcut may later put the middle of its jump where the thread stands.
    pub(crate) fn is_about_to_call(&mut self, thread: usize) -> bool {
        let address = self.context(thread)[REG_RIP];
        matches!(self.bytes(address, 5), Ok([_, _, 0x0f, 0x05, _] | [_, _, _, 0x0f, 0x05]) | Err(_))
    }
}

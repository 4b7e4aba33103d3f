//! The real memory of a process, and checked access to it.
//!
//! An address of a program is checked in two steps, as in Linux. It has to lie in a range that belongs to the program.
//! Then each of its pages is touched by an instruction whose fault is expected. That detects unmapped and protected
//! pages, and those beyond the end of a file, without a search in a table.
#![expect(unsafe_code, reason = "the memory of programs is mapped and accessed by address")]

use super::addresses::{PAGE, RINGS, USER_END};
use super::executable::sys_process::{ProcessUse, RealProcess, go_home};
use super::space::{AddressSpace, CodeRunner};
use super::sys_mappings::{MappingArea, map};
use super::{BadAddress, PlatformResult};
use crate::platform::sys_status::OrExhausted;
use std::arch::naked_asm;
use std::ops::Range;
use std::slice;

/// Marks the address of a copy in the kernel. No address of x86-64 has these upper bits.
const KERNEL_COPY: usize = 0x5eed << 48;

/// Returns an address under which calls can use the kernel's copy of an argument, for as long as that exists.
pub(crate) fn address_of_copy<T: ?Sized>(copy: &mut T) -> usize {
    std::ptr::from_mut(copy).expose_provenance() | KERNEL_COPY
}

/// Returns whether the pages from one address up to another allow an access. Only its first instruction can fault.
type PageProbe = unsafe extern "C" fn(usize, usize) -> bool;

#[unsafe(naked)]
unsafe extern "C" fn probe_reading(start: usize, end: usize) -> bool {
    naked_asm!(
        "2: movzx eax, byte ptr [rdi]",
        "or rdi, 4095; inc rdi; cmp rdi, rsi; jb 2b",
        "mov eax, 1; ret"
    )
}

#[unsafe(naked)]
unsafe extern "C" fn probe_writing(start: usize, end: usize) -> bool {
    naked_asm!("2: or byte ptr [rdi], 0", "or rdi, 4095; inc rdi; cmp rdi, rsi; jb 2b", "mov eax, 1; ret")
}

extern "C" fn probe_failed() -> bool {
    false
}

/// Returns where the simulator continues after a fault of this instruction, if that is expected.
pub(super) fn recovery_from(instruction: usize) -> Option<usize> {
    let probes = [probe_reading as *const (), probe_writing as *const ()];
    probes.contains(&(instruction as *const ())).then_some(probe_failed as *const () as usize)
}

/// The pages of one process. After `vfork`, parent and child pass them to each other.
#[derive(Default)]
pub(super) struct RealMemory {
    /// A function reserves it for its first mapping, because most make none.
    pub(super) area: Option<MappingArea>,
    /// The real process that has the pages, unless it is the home of all functions.
    pub(super) process: Option<RealProcess>,
    /// What the kernel has mapped for rings.
    pub(super) rings: Range<usize>,
    /// Whether this only stands for pages that another process has now.
    pub(super) is_lent: bool,
}

impl RealMemory {
    /// Continues in the real process that has the pages.
    #[inline(always)]
    pub(super) fn enter(&self) {
        match &self.process {
            Some(process) => process.enter(),
            None => {
                self.assert_present();
                go_home();
            }
        }
    }

    /// Every access passes this check if it finds no real process. It would otherwise reach the pages of another program.
    #[inline(always)]
    pub(super) fn assert_present(&self) {
        assert!(!self.is_lent, "the memory of a process is accessed while it is lent to another");
    }

    pub(super) fn own_process(&self) -> &RealProcess {
        self.assert_present();
        self.process.as_ref().expect("an executable has a process of its own")
    }

    /// Returns the memory for a child: a copy, or a placeholder if it shares this.
    pub(super) fn for_child(&self, is_shared: bool, purpose: ProcessUse) -> PlatformResult<Self> {
        if is_shared {
            return Ok(RealMemory { is_lent: true, ..Self::default() });
        }
        self.enter();
        Ok(RealMemory {
            process: Some(RealProcess::fork(purpose)),
            area: self.area.as_ref().map(MappingArea::fork),
            rings: self.rings.clone(),
            is_lent: false,
        })
    }
}

/// Returns where the simulator can access memory of a program now.
#[inline(always)]
fn check(
    runner: &mut impl CodeRunner,
    address: usize,
    length: usize,
    probe: PageProbe,
) -> Result<*mut u8, BadAddress> {
    let start = if length == 0 {
        return Ok(std::ptr::dangling_mut());
    } else if address | length < USER_END {
        runner.locate(address, address + length)?
    } else if (address ^ KERNEL_COPY) | length < USER_END && !runner.memory().rings.is_empty() {
        address ^ KERNEL_COPY
    } else {
        return Err(BadAddress);
    };
    // SAFETY: a probe changes no byte, and the handler of faults makes it return.
    if unsafe { probe(start, start + length) } { Ok(start as *mut u8) } else { Err(BadAddress) }
}

#[inline(always)]
pub(super) fn bytes(
    runner: &mut impl CodeRunner,
    address: usize,
    length: usize,
) -> Result<&[u8], BadAddress> {
    let start = check(runner, address, length, probe_reading)?;
    // SAFETY: the pages are readable, and no thread of the program runs during the borrow.
    Ok(unsafe { slice::from_raw_parts(start, length) })
}

#[inline(always)]
pub(super) fn writable(
    runner: &mut impl CodeRunner,
    address: usize,
    length: usize,
) -> Result<&mut [u8], BadAddress> {
    let start = check(runner, address, length, probe_writing)?;
    // SAFETY: the pages are writable, and no thread of the program runs during the borrow.
    Ok(unsafe { slice::from_raw_parts_mut(start, length) })
}

impl AddressSpace {
    /// Returns a string that the program passed to a call, without its terminator.
    pub(crate) fn string(&mut self, address: usize) -> Result<Vec<u8>, BadAddress> {
        let mut string = Vec::new();
        loop {
            // The next page need not be mapped, and saved statics end anywhere, so the search stops at the terminator.
            let next = address + string.len();
            let start = self.bytes(next, 1)?.as_ptr();
            let room = PAGE - next % PAGE;
            // SAFETY: the bytes up to the terminator or the end of the page are readable.
            let part = unsafe { slice::from_raw_parts(start, libc::strnlen(start.cast(), room)) };
            string.extend_from_slice(part);
            if part.len() < room {
                return Ok(string);
            }
        }
    }

    /// Maps zeroed memory that the kernel shares with the process, and returns its address.
    pub(crate) fn map(&mut self, length: usize, protection: i32) -> Option<usize> {
        let all = self.node.part(RINGS);
        let start = self.memory().rings.end.max(all.start);
        let end = start.checked_add(length.checked_next_multiple_of(PAGE)?).filter(|end| *end <= all.end)?;
        self.memory_mut().rings = all.start..end;
        self.memory().enter();
        // SAFETY: the range belongs to this node, and a program runs, so there is a loader.
        unsafe {
            (*self.node.loader).homes[self.node.number].has_rings = true;
            map(start..end, protection, libc::MAP_FIXED).or_exhausted("map memory");
            Some(start)
        }
    }

    /// Reads an aligned word of memory that the kernel has mapped and shares with the program. It is 0 in a process that has
    /// only inherited or received the descriptor of that memory.
    #[inline]
    pub(crate) fn mapped_word(&self, address: usize) -> u32 {
        self.memory().enter();
        if !self.memory().rings.contains(&address) {
            return 0;
        }
        // SAFETY: the kernel keeps this memory mapped, and none of the program's threads is running.
        unsafe { (address as *const u32).read() }
    }
}

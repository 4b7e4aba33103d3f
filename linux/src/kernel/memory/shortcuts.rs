//! Lets the frequent calls of an executable jump into the simulator, because a trap costs more than most calls.
//!
//! The instructions before a `syscall` move to a stub, and a jump to that takes their place. The `syscall` itself stays,
//! so other paths to it and restarts after a signal still work. The stub leaves the registers as the trap would.

use crate::kernel::{CallResult, Kernel};
use crate::platform::executable::sys_context::direct_entry;
use crate::platform::sys_space::PAGE;
use libc::{PROT_EXEC, PROT_READ, REG_RAX, REG_RIP};
use std::ops::Range;

/// The site of every such trap is patched, which soon selects the frequent ones. A prime does not keep step with loops.
const TRAPS_PER_PATCH: u32 = 23;
const STUB: usize = 32;
const JUMP: usize = 5;
const CODE: i32 = PROT_READ | PROT_EXEC;
/// What precedes `syscall` where that is not `mov eax, NUMBER`: in glibc's `read` and `syscall`, and in Go's `Syscall6`.
const MOVABLE: [&[u8]; 3] = [
    &[0x8b, 0x7c, 0x24, 0x08, 0x31, 0xc0], // mov edi, [rsp + 8]; xor eax, eax
    &[0x4c, 0x8b, 0x4c, 0x24, 0x08],       // mov r9, [rsp + 8]
    &[0x48, 0x89, 0xce, 0x48, 0x89, 0xdf], // mov rsi, rcx; mov rdi, rbx
];

#[derive(Clone, Default)]
pub(crate) struct CallShortcuts {
    /// The number of calls that were trapped since the last patch.
    pub(crate) traps: u32,
    /// The room for stubs: beside the executable, and beside its libraries.
    pub(super) room: Vec<Range<usize>>,
}

/// Returns the instructions at the end of `code` that can run at another address.
fn movable(code: &[u8], number: u32) -> Option<&[u8]> {
    match *code {
        // Behind a prefix REX, or as a displacement, the byte `b8` would mean something else.
        [.., before, 0xb8, a, b, c, d] if before >> 4 != 4 && [a, b, c, d] == number.to_le_bytes() => {
            Some(&code[code.len() - JUMP..])
        }
        _ => MOVABLE.into_iter().find(|known| code.ends_with(known)),
    }
}

fn distance(from: usize, to: usize) -> Option<[u8; 4]> {
    i32::try_from(to.wrapping_sub(from) as isize).ok().map(i32::to_le_bytes)
}

impl Kernel {
    /// Patches the site of the call in which a thread has just stopped, if that is due and possible.
    #[inline]
    pub(in crate::kernel) fn sample_call_site(&mut self, thread: usize) {
        if self.caller.process.space.mappings.shortcuts.traps == TRAPS_PER_PATCH {
            self.caller.process.space.mappings.shortcuts.traps = 0;
            self.add_shortcut(thread);
        }
    }

    fn add_shortcut(&mut self, thread: usize) -> Option<()> {
        let [behind, number] =
            [REG_RIP, REG_RAX].map(|register| self.caller.process.space.context(thread)[register]);
        let [code @ .., 0x0f, 0x05] = self.caller.get::<[u8; 8]>(behind - 8).ok()? else { return None };
        let moved = movable(&code, number as u32)?;
        let (site, table) = (behind - 2 - moved.len(), &mut self.caller.process.space.mappings);
        let region = table.region_at(site).filter(|region| behind <= region.range.end)?;
        // Generated code may be moved or copied by its program.
        if region.protection != CODE || region.is_shared || region.source.is_none() {
            return None;
        }
        let room = table
            .shortcuts
            .room
            .iter_mut()
            .find(|room| room.len() >= STUB && distance(site, room.end).is_some())?;
        room.end -= STUB;
        let stub = room.end;
        #[rustfmt::skip]
        let code = [
            moved,
            &[0x48, 0xb9], &behind.to_le_bytes(),                               // mov rcx, behind
            &[0x49, 0xbb], &(direct_entry as *const () as usize).to_le_bytes(), // mov r11, direct_entry
            &[0x41, 0xff, 0xe3],                                                // jmp r11
        ].concat();
        self.write_code(stub, &code).ok()?;
        self.write_code(site, &[&[0xe9][..], &distance(site + JUMP, stub)?].concat()).ok()
    }

    pub(super) fn write_code(&mut self, at: usize, bytes: &[u8]) -> CallResult<()> {
        let pages = at - at % PAGE..(at + bytes.len()).next_multiple_of(PAGE);
        self.change_code(&pages, CODE, |code| code[at % PAGE..][..bytes.len()].copy_from_slice(bytes))
    }
}

//! Lets the frequent calls of an executable jump into the simulator, because a trap costs more than most calls.
//!
//! The instructions before a `syscall` move to a stub, and a jump to that takes their place. The `syscall` itself stays,
//! so other paths to it and restarts after a signal still work. The stub leaves the registers as the trap would.

use super::ExecutableSpace;
use super::sys_context::direct_entry;
use crate::platform::MemoryMap;
use libc::{REG_RAX, REG_RIP};
use std::ops::Range;

/// The site of every such trap is patched, which soon selects the frequent ones. A prime does not keep step with loops.
const TRAPS_PER_PATCH: u32 = 23;
const STUB: usize = 32;
const JUMP: usize = 5;
/// What precedes `syscall` in glibc's `read` and in `Syscall6`, the wrapper of a runtime without libc.
const MOVABLE: [&[u8]; 2] = [
    &[0x8b, 0x7c, 0x24, 0x08, 0x31, 0xc0], // mov edi, [rsp + 8]; xor eax, eax
    &[0x48, 0x89, 0xce, 0x48, 0x89, 0xdf], // mov rsi, rcx; mov rdi, rbx
];

#[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
pub(super) struct CallShortcuts {
    /// The number of calls that were trapped since the last patch.
    traps: u32,
    /// The room for stubs: beside the executable, and beside its libraries.
    room: Vec<Range<usize>>,
}

/// Returns the instructions at the end of `code` that can run at another address.
fn movable(code: &[u8], number: u32) -> Option<&[u8]> {
    match *code {
        // Behind a prefix REX, or as a displacement, the byte `b8` would mean something else.
        [.., before, 0xb8, a, b, c, d] if before >> 4 != 4 && [a, b, c, d] == number.to_le_bytes() => {
            Some(&code[code.len() - JUMP..])
        }
        // A move between a register and the stack, as in glibc's `syscall` and, since 2.41, in all calls that can be cancelled.
        [.., 0x48 | 0x4c, 0x89 | 0x8b, operands, 0x24, _] if operands & 0xc7 == 0x44 => {
            Some(&code[code.len() - JUMP..])
        }
        _ => MOVABLE.into_iter().find(|known| code.ends_with(known)),
    }
}

fn distance(from: usize, to: usize) -> Option<[u8; 4]> {
    i32::try_from(to.wrapping_sub(from) as isize).ok().map(i32::to_le_bytes)
}

impl ExecutableSpace {
    /// Provides executable memory for stubs.
    pub(crate) fn add_stub_room(&mut self, room: Range<usize>) {
        self.shortcuts.room.push(room);
    }

    /// Patches the site of the call at which a thread has just trapped, if that is due and possible.
    pub(super) fn sample_call_site(&mut self, thread: usize, map: &dyn MemoryMap) {
        self.shortcuts.traps += 1;
        if self.shortcuts.traps == TRAPS_PER_PATCH {
            self.shortcuts.traps = 0;
            self.add_shortcut(thread, map);
        }
    }

    fn add_shortcut(&mut self, thread: usize, map: &dyn MemoryMap) -> Option<()> {
        let [behind, number] = [REG_RIP, REG_RAX].map(|register| self.context(thread)[register]);
        let [code @ .., 0x0f, 0x05] = *self.bytes(behind - 8, 8).ok()?.first_chunk::<8>()? else {
            return None;
        };
        let moved = movable(&code, number as u32)?;
        let site = behind - 2 - moved.len();
        // Generated code may be moved or copied by its program.
        if !map.is_code_of_file(&(site..behind)) {
            return None;
        }
        let room = self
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
}

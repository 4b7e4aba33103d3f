//! The stack and the control block of a simulated thread. A job keeps them for one thread after another.
#![expect(unsafe_code, reason = "stacks are mapped, and glibc's control blocks are written")]

use crate::platform::function::sys_names::{LibcFunction, real};
use crate::platform::function::sys_thread::{Registers, raw_call, tls_base};
use crate::platform::sys_space::{PAGE, map};
use std::ffi::c_void;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{ptr, slice};

/// What each stack has beyond its requested length, for the frames of the simulator's traps and backtraces.
const RESERVE: usize = 32 << 10;
/// The least inaccessible memory below a stack.
const GUARD: usize = 1 << 20;
/// The length of the first part of glibc's `struct pthread`, which the ABI fixes. The thread's id is behind it.
const ABI_HEADER: usize = 0x2c0;
const WRITABLE: i32 = libc::PROT_READ | libc::PROT_WRITE;

/// The stack that a program requests for a thread.
#[derive(Clone, Copy)]
pub(crate) struct StackRequest {
    /// The end of the memory, if the program provides it.
    pub(crate) top: Option<usize>,
    pub(crate) length: usize,
}

/// Memory with a stack, and above it the thread-local storage and the control block that glibc has set up.
pub(crate) struct ThreadSlot {
    memory: Range<usize>,
    /// The lowest accessible address.
    floor: usize,
    pub(crate) registers: Registers,
    /// The control block from the thread's id to its end, as in a new thread.
    pristine: Box<[u8]>,
    pub(crate) robust_list: usize,
}

/// What a real thread reports about itself.
#[derive(Default)]
struct Adoption {
    registers: Registers,
    id: i32,
    /// The head of its robust mutexes and the length of that.
    robust_list: [usize; 2],
    /// The real kernel clears it when the thread has ended.
    is_running: AtomicU32,
    /// glibc's own `getrandom`.
    getrandom: Option<LibcFunction>,
}

extern "C" fn report_and_exit(adoption: *mut c_void) -> *mut c_void {
    let adoption = adoption.cast::<Adoption>();
    // SAFETY: `adopt` keeps the value until the flag is cleared, and does not read the other fields before.
    unsafe {
        // Since version 2.41, a thread's first call takes a state from a pool that all nodes share. A simulated thread
        // would map that pool in the memory of its node.
        if let Some(getrandom) = (*adoption).getrandom {
            getrandom(0, 0, libc::GRND_NONBLOCK as usize, 0, 0, 0);
        }
        (*adoption).registers =
            Registers { stack: (&raw const adoption).addr() & !(PAGE - 1), tls: tls_base() };
        let (list, flag) =
            (&raw mut (*adoption).robust_list as usize, (*adoption).is_running.as_ptr() as usize);
        raw_call(libc::SYS_get_robust_list, [0, list, list + 8, 0, 0, 0]);
        (*adoption).id = raw_call(libc::SYS_set_tid_address, [flag, 0, 0, 0, 0, 0]) as i32;
        raw_call(libc::SYS_exit, [0; 6]);
    }
    ptr::null_mut()
}

impl ThreadSlot {
    /// Has glibc set up a thread in `memory`. Returns `None` if the machine allows no further one.
    ///
    /// The real thread ends at once, by the system call. To glibc it stays a running thread, so its control block and
    /// thread-local storage remain valid.
    ///
    /// # Safety
    /// The addresses must never be used for anything else.
    pub(crate) unsafe fn adopt(memory: Range<usize>) -> Option<Self> {
        let memory = memory.start + GUARD..memory.end;
        let mut adoption = Adoption { is_running: AtomicU32::new(1), ..Adoption::default() };
        let adoption = &raw mut adoption;
        // SAFETY: the attributes are initialised before they are used, the thread is awaited, and glibc puts the control
        // block at the end of the memory.
        unsafe {
            map(memory.clone(), WRITABLE, libc::MAP_FIXED | libc::MAP_STACK).ok()?;
            let (mut attributes, mut thread) = (std::mem::zeroed(), 0);
            (*adoption).getrandom = Some(real!(getrandom));
            libc::pthread_attr_init(&mut attributes);
            libc::pthread_attr_setstack(&mut attributes, memory.start as *mut c_void, memory.len());
            if libc::pthread_create(&mut thread, &attributes, report_and_exit, adoption.cast()) != 0 {
                return None;
            }
            let flag = &(*adoption).is_running;
            while flag.load(Ordering::Acquire) != 0 {
                raw_call(libc::SYS_futex, [flag.as_ptr() as usize, libc::FUTEX_WAIT as usize, 1, 0, 0, 0]);
            }
            let Adoption { registers, id, robust_list: [robust_list, _], .. } = *adoption;
            // Two links of glibc's list of threads precede the id. They change, and must not be restored.
            let mut words = (registers.tls + ABI_HEADER + 16..memory.end).step_by(size_of::<i32>());
            let id_field = words.find(|at| *(*at as *const i32) == id)?;
            let pristine = slice::from_raw_parts(id_field as *const u8, memory.end - id_field).into();
            Some(ThreadSlot { floor: memory.start, memory, registers, pristine, robust_list })
        }
    }

    /// Resets the control block for a new thread. glibc uses the id as the owner of mutexes and in system calls.
    ///
    /// # Safety
    /// No thread may be using the slot.
    pub(crate) unsafe fn reset(&mut self, id: i32) {
        let id_field = (self.memory.end - self.pristine.len()) as *mut u8;
        // SAFETY: the bytes were copied from there.
        unsafe {
            ptr::copy_nonoverlapping(self.pristine.as_ptr(), id_field, self.pristine.len());
            id_field.cast::<i32>().write(id);
        }
    }

    /// Returns a stack with inaccessible memory below it. One that is too long for the slot is taken from `spare`.
    ///
    /// # Safety
    /// No thread may be using the slot or `spare`.
    pub(crate) unsafe fn stack(
        &mut self,
        request: StackRequest,
        spare: &mut Range<usize>,
    ) -> Option<Range<usize>> {
        let needed = request.length.checked_add(RESERVE)?.checked_next_multiple_of(PAGE)?;
        let top = if let Some(top) = request.top {
            top
        } else if needed <= self.registers.stack - self.memory.start {
            let floor = self.registers.stack - needed;
            let protection = if floor < self.floor { WRITABLE } else { libc::PROT_NONE };
            if floor != self.floor {
                // SAFETY: the range lies in the slot's stack.
                unsafe {
                    map(
                        floor.min(self.floor)..floor.max(self.floor),
                        protection,
                        libc::MAP_FIXED | libc::MAP_STACK,
                    )
                    .ok()?
                };
                self.floor = floor;
            }
            self.registers.stack
        } else {
            let floor = spare.start + GUARD;
            spare.start = floor.checked_add(needed).filter(|top| *top <= spare.end)?;
            // SAFETY: both ranges were spare.
            unsafe {
                map(floor - GUARD..floor, libc::PROT_NONE, libc::MAP_FIXED).ok()?;
                map(floor..spare.start, WRITABLE, libc::MAP_FIXED | libc::MAP_STACK).ok()?;
            }
            spare.start
        };
        Some(top.checked_sub(request.length)?..top)
    }
}

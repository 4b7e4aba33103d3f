//! The stack and the control block of a simulated thread. A job keeps them for one thread after another.
#![expect(unsafe_code, reason = "stacks are mapped, and glibc's control blocks are written")]

use crate::platform::addresses::PAGE;
use crate::platform::function::sys_libc::unsupported_glibc;
use crate::platform::function::sys_names::{LibcFunction, real};
use crate::platform::function::sys_thread::{Registers, raw_call, tls_base};
use crate::platform::sys_mappings::map;
use crate::platform::sys_status::{OrExhausted, abandon, exhausted};
use std::ffi::c_void;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{io, ptr, slice};

/// What each stack has beyond its requested length, for the frames of the simulator's traps and backtraces.
const RESERVE: usize = 32 << 10;
/// The least inaccessible memory below a stack.
const GUARD: usize = 1 << 20;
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

/// Returns the address of a thread's id, if the control block can be restored from there to its end.
///
/// # Safety
/// `block` must be the control block of the thread, which must not be running.
unsafe fn find_id_field(thread: libc::pthread_t, block: Range<usize>, id: i32) -> Option<usize> {
    // SAFETY: each word lies in the block, and gets its value back. A description has three words.
    unsafe {
        let clock = || {
            let mut clock = 0;
            libc::pthread_getcpuclockid(thread, &mut clock);
            clock
        };
        // The clock of a thread is derived from its id, which distinguishes that from a word with the same value.
        let is_id = |word: *mut i32| {
            word.write_volatile(id + 1);
            let changed = clock();
            word.write_volatile(id);
            changed != clock()
        };
        let field = block
            .clone()
            .step_by(size_of::<i32>())
            .find(|at| *(*at as *const i32) == id && is_id(*at as _))?;
        // The links of the list of threads change, so they must precede the id. glibc describes them for debuggers.
        let links = libc::dlsym(libc::RTLD_DEFAULT, c"_thread_db_pthread_list".as_ptr()).cast::<[u32; 3]>();
        let are_links_before =
            links.as_ref().is_none_or(|[_, _, offset]| block.start + (*offset as usize) < field);
        (are_links_before && thread as usize == block.start).then_some(field)
    }
}

impl ThreadSlot {
    /// Has glibc set up a thread in `memory`.
    ///
    /// The real thread ends at once, by the system call. To glibc it stays a running thread, so its control block and
    /// thread-local storage remain valid.
    ///
    /// # Safety
    /// The addresses must never be used for anything else.
    pub(crate) unsafe fn adopt(memory: Range<usize>) -> Self {
        let memory = memory.start + GUARD..memory.end;
        let mut adoption = Adoption { is_running: AtomicU32::new(1), ..Adoption::default() };
        let adoption = &raw mut adoption;
        // SAFETY: the attributes are initialised before they are used, the thread is awaited, and glibc puts the control
        // block at the end of the memory.
        unsafe {
            map(memory.clone(), WRITABLE, libc::MAP_FIXED | libc::MAP_STACK).or_exhausted("map a stack");
            let (mut attributes, mut thread) = (std::mem::zeroed(), 0);
            (*adoption).getrandom = Some(real!(getrandom));
            libc::pthread_attr_init(&mut attributes);
            libc::pthread_attr_setstack(&mut attributes, memory.start as *mut c_void, memory.len());
            let error = libc::pthread_create(&mut thread, &attributes, report_and_exit, adoption.cast());
            if error != 0 {
                exhausted("start a thread", io::Error::from_raw_os_error(error));
            }
            let flag = &(*adoption).is_running;
            while flag.load(Ordering::Acquire) != 0 {
                raw_call(libc::SYS_futex, [flag.as_ptr() as usize, libc::FUTEX_WAIT as usize, 1, 0, 0, 0]);
            }
            let Adoption { registers, id, robust_list: [robust_list, _], .. } = *adoption;
            let id_field = find_id_field(thread, registers.tls..memory.end, id).unwrap_or_else(|| {
                abandon(&unsupported_glibc("the control block of its threads is unknown"))
            });
            let pristine = slice::from_raw_parts(id_field as *const u8, memory.end - id_field).into();
            ThreadSlot { floor: memory.start, memory, registers, pristine, robust_list }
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
                    .or_exhausted("map a stack")
                };
                self.floor = floor;
            }
            self.registers.stack
        } else {
            let floor = spare.start + GUARD;
            spare.start = floor.checked_add(needed).filter(|top| *top <= spare.end)?;
            // SAFETY: both ranges were spare.
            unsafe {
                map(floor - GUARD..floor, libc::PROT_NONE, libc::MAP_FIXED).or_exhausted("map a stack");
                map(floor..spare.start, WRITABLE, libc::MAP_FIXED | libc::MAP_STACK)
                    .or_exhausted("map a stack");
            }
            spare.start
        };
        Some(top.checked_sub(request.length)?..top)
    }
}

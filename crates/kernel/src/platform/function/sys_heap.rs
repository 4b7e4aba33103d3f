//! A heap for each node, behind the name `malloc`.
//!
//! It lies at a fixed address and starts empty, so that a program sees the same addresses in every run, and a crash
//! frees all of its memory. The C runtime keeps glibc's heap: its statics are not swapped, and would otherwise
//! point into the heap of a program that has crashed.
#![expect(unsafe_code, reason = "this is an allocator")]

use crate::platform::addresses::{ARENA, PAGE, SIMULATED, lies_in};
use crate::platform::executable::sys_shared::{self, is_shared};
use crate::platform::function::sys_names::real;
use crate::platform::function::sys_thread::{call, current, untrapped};
use crate::platform::{SystemCall, pseudo};
use std::arch::naked_asm;
use std::ffi::{c_int, c_void};
use std::ops::Range;
use std::ptr;

unsafe extern "C" {
    fn __libc_malloc(size: usize) -> *mut c_void;
    fn __libc_calloc(count: usize, size: usize) -> *mut c_void;
    fn __libc_realloc(pointer: *mut c_void, size: usize) -> *mut c_void;
    fn __libc_memalign(alignment: usize, size: usize) -> *mut c_void;
    fn __libc_free(pointer: *mut c_void);
}

/// The alignment of every allocation, and the length of the header in front of it.
const HEADER: usize = 16;
/// Number of size classes, which is enough for blocks of 64 GiB.
const CLASSES: usize = 144;

/// The header of an allocation.
#[derive(Clone, Copy)]
struct AllocationHeader {
    /// The distance from the start of the block to the allocation.
    offset: usize,
    length: usize,
}

/// Returns the class and the length of the smallest block with `size` bytes: steps of 16 up to 512, then four steps
/// for each power of two.
#[inline]
fn class(size: usize) -> (usize, usize) {
    if size <= 512 {
        return (size.div_ceil(16), size.next_multiple_of(16));
    }
    let shift = (size - 1).ilog2() as usize - 2;
    let steps = ((size - 1) >> shift) + 1;
    (28 + (shift - 7) * 4 + steps, steps << shift)
}

/// The heap of one program. Only one of its threads runs at a time, so it needs no lock.
pub(crate) struct NodeHeap {
    /// The memory that no block has used yet.
    unused: Range<usize>,
    /// For each class, the first of a linked list of free blocks, or 0.
    free: [usize; CLASSES],
    /// The length of all blocks that are in use.
    pub(crate) allocated: usize,
    /// What the limits of the program's memory leave for the heap, in bytes.
    pub(crate) limit: usize,
    /// The value of `allocated` that was last reported to the kernel, and the one above which the next is.
    reported: Range<usize>,
}

impl NodeHeap {
    pub(crate) fn new(memory: Range<usize>) -> Self {
        NodeHeap {
            unused: memory,
            free: [0; CLASSES],
            allocated: 0,
            limit: usize::MAX,
            reported: 0..usize::MAX,
        }
    }

    /// Returns a lower bound of the bytes in use. A block is up to a quarter longer than its request.
    #[inline]
    pub(crate) fn least_requested(&self) -> usize {
        self.allocated / 5 * 4
    }

    /// Lets each allocation that raises the peak by another `step` bytes call the kernel, which samples its stack.
    pub(crate) fn report_growth_every(&mut self, step: usize) {
        self.reported = 0..step;
    }

    #[cold]
    fn report_growth(&mut self) {
        let growth = self.allocated - self.reported.start;
        self.reported = self.allocated..self.allocated + self.reported.len();
        // SAFETY: only simulated threads allocate here, and the kernel resumes this one without touching the heap.
        unsafe { call(current(), SystemCall::new(pseudo::HEAP_GREW, &[growth])) };
    }

    #[inline(always)]
    unsafe fn allocate(&mut self, size: usize, alignment: usize) -> *mut c_void {
        // SAFETY: the contract is the same.
        unsafe { self.allocate_instead(size, alignment, 0) }
    }

    /// Allocates for a caller that then frees `replaced` bytes. glibc would not need both at once.
    #[inline(always)]
    unsafe fn allocate_instead(&mut self, size: usize, alignment: usize, replaced: usize) -> *mut c_void {
        let needed = size.saturating_add(alignment.max(HEADER));
        if needed > 1 << 35 || self.least_requested() + size - replaced > self.limit {
            // SAFETY: every thread has its `errno`.
            unsafe { *libc::__errno_location() = libc::ENOMEM };
            return ptr::null_mut();
        }
        let (class, length) = class(needed);
        let mut block = self.free[class];
        // SAFETY: blocks lie in the node's heap, which is mapped, and a free one begins with the address of the next.
        unsafe {
            if block != 0 {
                self.free[class] = *(block as *const usize);
            } else if length <= self.unused.len() {
                block = self.unused.start;
                self.unused.start += length;
            } else {
                return ptr::null_mut();
            }
            self.allocated += length;
            if self.allocated > self.reported.end {
                self.report_growth();
            }
            let start = (block + HEADER + alignment - 1) & !(alignment - 1);
            *((start - HEADER) as *mut AllocationHeader) = AllocationHeader { offset: start - block, length };
            start as *mut c_void
        }
    }

    #[inline]
    unsafe fn release(&mut self, pointer: *mut c_void) {
        // SAFETY: `allocate` returned the pointer, and the block is not used any more.
        unsafe {
            let AllocationHeader { offset, length } = *pointer.byte_sub(HEADER).cast::<AllocationHeader>();
            let (block, class) = (pointer as usize - offset, class(length).0);
            *(block as *mut usize) = self.free[class];
            self.free[class] = block;
            self.allocated = self.allocated.saturating_sub(length);
        }
    }
}

/// Whether Rust's global allocator is `malloc`. The caller must be the only thread of a job that has not run anything.
pub(crate) fn is_global_allocator() -> bool {
    /// Blocks in glibc's caches count as used, but none of them is this long.
    const PROBE: usize = 5 << 20;
    let in_use = || {
        // SAFETY: the call takes no memory.
        let statistics = unsafe { libc::mallinfo() };
        statistics.uordblks.wrapping_add(statistics.hblkhd)
    };
    let before = in_use();
    let _block = std::hint::black_box(Vec::<u8>::with_capacity(PROBE));
    in_use().wrapping_sub(before) >= PROBE as c_int
}

/// Returns the heap for a request that was made by the code at `caller`, or `None` for that of glibc.
#[inline(always)]
unsafe fn heap_for<'a>(caller: usize) -> Option<&'a mut NodeHeap> {
    let fiber = current();
    // SAFETY: the kernel does not touch the heap while one of the node's threads runs.
    unsafe {
        if !fiber.is_null() && (*(*fiber).control).layout.contains(caller) {
            Some(&mut (*(*fiber).shared).heap)
        } else if is_shared(fiber) {
            Some(sys_shared::heap())
        } else {
            None
        }
    }
}

/// Defines a name that jumps to a function, with its return address as a further argument.
macro_rules! with_caller {
    ($($name:ident: $register:literal => $function:ident;)*) => {$(
        #[unsafe(naked)]
        #[unsafe(no_mangle)]
        #[allow(invalid_runtime_symbol_definitions, reason = "the jump leaves the arguments in their registers")]
        unsafe extern "C" fn $name() {
            naked_asm!(concat!("mov ", $register, ", [rsp]"), "jmp {}", sym $function)
        }
    )*};
}

with_caller! {
    malloc: "rsi" => allocate;
    calloc: "rdx" => allocate_zeroed;
    realloc: "rdx" => reallocate;
    memalign: "rdx" => allocate_aligned;
    aligned_alloc: "rdx" => allocate_aligned;
    posix_memalign: "rcx" => allocate_into;
}

unsafe extern "C" fn allocate(size: usize, caller: usize) -> *mut c_void {
    // SAFETY: the contract is that of `malloc`.
    unsafe {
        match heap_for(caller) {
            Some(heap) => heap.allocate(size, HEADER),
            None => untrapped(|| __libc_malloc(size)),
        }
    }
}

unsafe extern "C" fn allocate_aligned(alignment: usize, size: usize, caller: usize) -> *mut c_void {
    // SAFETY: the contract is that of `memalign`.
    unsafe {
        match heap_for(caller) {
            Some(heap) => heap.allocate(size, alignment.next_power_of_two().max(HEADER)),
            None => untrapped(|| __libc_memalign(alignment, size)),
        }
    }
}

unsafe extern "C" fn allocate_into(
    to: *mut *mut c_void,
    alignment: usize,
    size: usize,
    caller: usize,
) -> c_int {
    if !alignment.is_power_of_two() {
        return libc::EINVAL;
    }
    // SAFETY: the contract is that of `posix_memalign`.
    unsafe {
        *to = allocate_aligned(alignment, size, caller);
        if (*to).is_null() { libc::ENOMEM } else { 0 }
    }
}

unsafe extern "C" fn allocate_zeroed(count: usize, size: usize, caller: usize) -> *mut c_void {
    let length = count.saturating_mul(size);
    // SAFETY: the contract is that of `calloc`, and only the new allocation is cleared.
    unsafe {
        let Some(heap) = heap_for(caller) else { return untrapped(|| __libc_calloc(count, size)) };
        let start = heap.allocate(length, HEADER) as usize;
        if start != 0 && length >= 1 << 20 {
            // Programs allocate large zeroed tables and touch little of them.
            let (first, last) = (start.next_multiple_of(PAGE), (start + length) / PAGE * PAGE);
            let advice = if ARENA.contains(&start) { libc::MADV_REMOVE } else { libc::MADV_DONTNEED };
            untrapped(|| real!(madvise)(first, last - first, advice as usize, 0, 0, 0));
            ptr::write_bytes(start as *mut u8, 0, first - start);
            ptr::write_bytes(last as *mut u8, 0, start + length - last);
        } else if start != 0 {
            ptr::write_bytes(start as *mut u8, 0, length);
        }
        start as *mut c_void
    }
}

unsafe extern "C" fn reallocate(pointer: *mut c_void, size: usize, caller: usize) -> *mut c_void {
    // SAFETY: the contract is that of `realloc`.
    unsafe {
        if pointer.is_null() {
            return allocate(size, caller);
        }
        if !lies_in(SIMULATED, pointer as usize) && !is_shared(current()) {
            return untrapped(|| __libc_realloc(pointer, size));
        }
        let usable = malloc_usable_size(pointer);
        if size <= usable {
            return pointer;
        }
        let moved = match heap_for(caller) {
            Some(heap) => heap.allocate_instead(size, HEADER, usable),
            None => allocate(size, caller),
        };
        if !moved.is_null() {
            ptr::copy_nonoverlapping(pointer.cast::<u8>(), moved.cast(), usable);
            free(pointer);
        }
        moved
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn free(pointer: *mut c_void) {
    let fiber = current();
    // SAFETY: the contract is that of `free`. Only a node's own threads have pointers into its heap.
    unsafe {
        if lies_in(SIMULATED, pointer as usize) {
            if !fiber.is_null() {
                (*(*fiber).shared).heap.release(pointer);
            }
        } else if !is_shared(fiber) {
            untrapped(|| __libc_free(pointer));
        } else if ARENA.contains(&pointer.addr()) {
            // Older blocks are kept, because glibc would unmap their memory in one process only.
            sys_shared::heap().release(pointer);
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn malloc_usable_size(pointer: *mut c_void) -> usize {
    // SAFETY: the pointer is an allocation of one of the two heaps.
    unsafe {
        if !lies_in(SIMULATED, pointer as usize) && !ARENA.contains(&pointer.addr()) {
            return real!(malloc_usable_size)(pointer as usize, 0, 0, 0, 0, 0) as usize;
        }
        let AllocationHeader { offset, length } = *pointer.byte_sub(HEADER).cast::<AllocationHeader>();
        length - offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_class_has_one_length_that_fits_and_wastes_at_most_a_quarter() {
        let mut lengths = [0; CLASSES];
        for size in (1..5_000).chain((12..=35).flat_map(|bits| [(1 << bits) - 1, 1 << bits])) {
            let (number, length) = class(size);
            assert!(size <= length && length <= size + size / 4 + 16 && length % HEADER == 0, "{size}");
            assert_eq!(class(length), (number, length));
            assert!([0, length].contains(&std::mem::replace(&mut lengths[number], length)), "{size}");
        }
    }
}

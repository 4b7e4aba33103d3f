//! Moves the simulator's memory into one file, which all processes of a job map at the same addresses.
//!
//! The offset of a byte in that file is its address. Memory that an allocator requests afterwards would exist in one
//! process only, so it comes from an arena that is mapped in advance: `malloc` uses a heap there, and any other global
//! allocator reaches it through the name `mmap`.
#![expect(unsafe_code, reason = "the memory of the running process is replaced")]

use super::sys_process::{continue_kernel, suspend_kernel};
use crate::platform::addresses::{ARENA, FILE_PAGES, LOCAL, MAPPED, PAGE, SIMULATED, USER_END};
use crate::platform::function::sys_heap::NodeHeap;
use crate::platform::function::sys_names::{real, with_errno};
use crate::platform::function::sys_thread::{Fiber, raw_call};
use crate::platform::sys_node::job_control;
use crate::platform::sys_status::OrExhausted;
use libc::{MADV_DONTNEED, MADV_REMOVE, MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_SHARED};
use std::cell::Cell;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::FileExt;

/// The first page of the arena belongs to `sys_process`.
const HEADER: *mut ArenaHeader = (ARENA.start + PAGE) as _;
const HEAP: Range<usize> = ARENA.start + 2 * PAGE..ARENA.start + (256 << 30);
/// The name of the files in memory that a checkpoint restores.
pub(crate) const MEMORY_FILE_NAME: &std::ffi::CStr = c"seedfast";
/// The main thread's stack cannot grow once it is shared, so it gets this length.
const MAIN_STACK: usize = 8 << 20;
/// Inaccessible memory of up to this length guards a stack. More is the reserve of an allocator.
const LONGEST_GUARD: usize = 4 * PAGE;
const WRITABLE: usize = (libc::PROT_READ | libc::PROT_WRITE) as usize;
/// Removes the pages with which glibc 2.42 guards its stacks. They cannot be read, but the page map lists them as swapped.
const MADV_GUARD_REMOVE: usize = 103;
/// What an allocator calls, by these names or through `syscall`.
const ALLOCATOR_CALLS: [i64; 5] =
    [libc::SYS_mmap, libc::SYS_munmap, libc::SYS_mremap, libc::SYS_mprotect, libc::SYS_madvise];

struct ArenaHeader {
    heap: NodeHeap,
    /// The first address that `mmap` has not returned yet.
    unmapped: usize,
    file: File,
    moved: Vec<MovedRange>,
}

/// Memory that was private before.
struct MovedRange {
    range: Range<usize>,
    /// Whether pages that were never touched are zeros.
    is_anonymous: bool,
}

thread_local! {
    static IS_SHARED: Cell<bool> = const { Cell::new(false) };
}

/// Whether the caller runs in a job whose memory is shared.
///
/// # Safety
/// `fiber` must be the current one, or null on a real thread.
#[inline(always)]
pub(crate) unsafe fn is_shared(fiber: *mut Fiber) -> bool {
    // SAFETY: the control block is never freed.
    if fiber.is_null() { IS_SHARED.get() } else { unsafe { (*(*fiber).control).is_shared } }
}

/// Returns the heap that replaces that of glibc.
///
/// # Safety
/// The memory must be shared, and the reference must end with the allocation or release.
#[inline(always)]
pub(crate) unsafe fn heap<'a>() -> &'a mut NodeHeap {
    // SAFETY: only one process of the job runs at a time.
    unsafe { &mut (*HEADER).heap }
}

/// The real kernel's record of the pages that this process has touched. Reading it allocates nothing.
pub(crate) struct PageMap(File);

impl PageMap {
    pub(crate) fn open() -> io::Result<Self> {
        File::open("/proc/self/pagemap").map(PageMap)
    }

    /// Calls `visit` with each page of a range that is present or swapped out.
    pub(crate) fn for_each_touched(&self, range: Range<usize>, visit: &mut dyn FnMut(usize)) {
        const BATCH: usize = 512;
        let mut entries = [[0; 8]; BATCH];
        for first in range.clone().step_by(BATCH * PAGE) {
            let entries = &mut entries[..BATCH.min((range.end - first) / PAGE)];
            let read = self.0.read_exact_at(entries.as_flattened_mut(), (first / PAGE * 8) as u64);
            read.expect("a process can read its own page map");
            // Most of a reserve is untouched, and all of its entries are then equal.
            if entries[0][7] >> 6 == 0 && entries[1..] == entries[..entries.len() - 1] {
                continue;
            }
            for (index, _) in entries.iter().enumerate().filter(|(_, entry)| entry[7] >> 6 != 0) {
                visit(first + index * PAGE);
            }
        }
    }
}

/// Returns the memory on a line of `/proc/self/maps`, if the simulator may write to it.
fn range_to_move(line: &str) -> Option<MovedRange> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (start, end) = fields.first()?.split_once('-')?;
    let mut range = usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?;
    if line.ends_with("[stack]") {
        range.start = range.start.min(range.end - MAIN_STACK);
    }
    let is_anonymous = *fields.get(4)? == "0";
    let is_reserve = fields[1] == "---p" && is_anonymous && range.len() > LONGEST_GUARD;
    let stays_private = [SIMULATED, MAPPED, LOCAL].iter().any(|own| own.contains(&range.start));
    ((fields[1] == "rw-p" || is_reserve) && !stays_private).then_some(MovedRange { range, is_anonymous })
}

/// Creates an empty file in memory.
pub(crate) fn memory_file(name: &std::ffi::CStr) -> io::Result<File> {
    // SAFETY: the name is terminated, and the descriptor has no other owner.
    unsafe {
        match libc::memfd_create(name.as_ptr(), libc::MFD_CLOEXEC) {
            -1 => Err(io::Error::last_os_error()),
            fd => Ok(File::from_raw_fd(fd)),
        }
    }
}

unsafe fn map_shared(file: &File, range: &Range<usize>, placement: i32) -> io::Result<()> {
    let (flags, fd) = ((MAP_SHARED | placement) as usize, file.as_raw_fd() as usize);
    // SAFETY: the caller owns the range.
    unsafe {
        let result = raw_call(libc::SYS_mmap, [range.start, range.len(), WRITABLE, flags, fd, range.start]);
        if result < 0 {
            return Err(io::Error::from_raw_os_error(-result as i32));
        }
        // A core dump would fill every hole of the file.
        raw_call(libc::SYS_madvise, [range.start, range.len(), libc::MADV_DONTDUMP as usize, 0, 0, 0]);
    }
    Ok(())
}

/// Runs while the kernel is suspended, because its stack is among what is moved.
unsafe extern "C" fn move_ranges(pages: usize) -> ! {
    // SAFETY: nothing writes to a range between its copy and its replacement.
    unsafe {
        let (pages, ArenaHeader { file, moved, .. }) = (&*(pages as *const PageMap), &*HEADER);
        for MovedRange { range, is_anonymous } in moved {
            let mut copy = |page: usize| {
                let bytes = &*(page as *const [u8; PAGE]);
                if *bytes != [0; PAGE] {
                    let arguments = [file.as_raw_fd() as usize, page, PAGE, page, 0, 0];
                    raw_call(libc::SYS_pwrite64, arguments).or_exhausted("copy its memory");
                }
            };
            if *is_anonymous {
                raw_call(libc::SYS_mprotect, [range.start, range.len(), WRITABLE, 0, 0, 0]);
                raw_call(libc::SYS_madvise, [range.start, range.len(), MADV_GUARD_REMOVE, 0, 0, 0]);
                pages.for_each_touched(range.clone(), &mut copy);
            } else {
                range.clone().step_by(PAGE).for_each(copy);
            }
            map_shared(file, range, MAP_FIXED).or_exhausted("share its memory");
        }
        continue_kernel()
    }
}

/// Shares all memory of the simulator. That of the nodes which run functions stays private.
///
/// # Safety
/// The caller must be the simulator in a job, which has no other thread and has mapped its local memory.
pub(super) unsafe fn share() -> io::Result<()> {
    let pages = PageMap::open()?;
    // SAFETY: the pool and the arena replace nothing, and the header precedes its first use.
    unsafe {
        let pool = Box::leak(Box::new(memory_file(c"pages")?));
        pool.set_len(USER_END as u64)?;
        map_shared(pool, &FILE_PAGES, MAP_FIXED_NOREPLACE)?;
        super::sys_pages::open_pool();
        let file = memory_file(MEMORY_FILE_NAME)?;
        file.set_len(USER_END as u64)?;
        map_shared(&file, &ARENA, MAP_FIXED_NOREPLACE)?;
        HEADER.write(ArenaHeader { heap: NodeHeap::new(HEAP), unmapped: HEAP.end, file, moved: Vec::new() });
        // From here on no allocation adds private memory, so the list is complete.
        IS_SHARED.set(true);
        (*job_control().expect("this is a job")).is_shared = true;
        let maps = std::fs::read("/proc/self/maps")?;
        (*HEADER).moved = String::from_utf8_lossy(&maps).lines().filter_map(range_to_move).collect();
        suspend_kernel(&raw const pages as usize, move_ranges);
    }
    Ok(())
}

/// Serves a call of the simulator's allocator, unless it concerns private memory.
///
/// # Safety
/// The arguments must be valid for the call.
pub(crate) unsafe fn serve_allocator(number: i64, [at, length, third, flags, ..]: [usize; 6]) -> Option<i64> {
    if !IS_SHARED.get() || !ALLOCATOR_CALLS.contains(&number) {
        return None;
    }
    // SAFETY: the memory is shared, and the allocator owns the range that it passes.
    unsafe {
        let placement = flags as i32 & (MAP_ANONYMOUS | MAP_FIXED | MAP_FIXED_NOREPLACE);
        if number == libc::SYS_mmap && placement == MAP_ANONYMOUS {
            let start = (*HEADER).unmapped;
            if length > ARENA.end - start {
                return Some((-libc::ENOMEM).into());
            }
            (*HEADER).unmapped += length.next_multiple_of(PAGE);
            return Some(start as i64);
        }
        if !ARENA.contains(&at) && !(*HEADER).moved.iter().any(|moved| moved.range.contains(&at)) {
            return None;
        }
        let clear = || raw_call(libc::SYS_madvise, [at, length, MADV_REMOVE as usize, 0, 0, 0]);
        match number {
            libc::SYS_mmap if placement == MAP_ANONYMOUS | MAP_FIXED => {
                clear();
                Some(at as i64)
            }
            libc::SYS_mmap => None,
            libc::SYS_munmap => Some(clear()),
            libc::SYS_madvise if third as i32 == MADV_DONTNEED => Some(clear()),
            // The pages would move in one process only. An allocator copies them instead.
            libc::SYS_mremap => Some((-libc::ENOMEM).into()),
            _ => Some(0),
        }
    }
}

macro_rules! allocator_calls {
    ($($name:ident = $number:ident),*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> i64 {
            // SAFETY: the caller keeps the contract of libc's function. A simulated thread has a flag of its own.
            unsafe {
                match serve_allocator(libc::$number, [a, b, c, d, e, f]) {
                    Some(result) => with_errno(result),
                    None => real!($name)(a, b, c, d, e, f),
                }
            }
        }
    )*};
}

allocator_calls! {
    mmap = SYS_mmap, mmap64 = SYS_mmap, munmap = SYS_munmap, mremap = SYS_mremap, mprotect = SYS_mprotect,
    madvise = SYS_madvise
}

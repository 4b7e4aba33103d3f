//! The memory and the threads of one program, behind an interface that the simulated kernel uses in safe code.
//!
//! Like a real kernel, this trusts the addresses that a program passes to a system call, except null. A wrong one
//! ends the job process, which holds nothing but the run.
#![expect(unsafe_code, reason = "the memory of programs is mapped and accessed by address")]

pub(crate) mod sys_fork;
pub(crate) mod sys_inspect;

use crate::kernel::{CallStop, MappingTable, SystemCall, pseudo};
use crate::platform::executable::ProcessImage;
use crate::platform::function::sys_heap::{NodeHeap, is_global_allocator};
use crate::platform::function::sys_patch::{CodePatches, countdowns_offset};
use crate::platform::function::sys_pthread::KeyTable;
use crate::platform::function::sys_stack::{StackRequest, ThreadSlot};
use crate::platform::function::sys_start::{Launch, ThreadEntry};
use crate::platform::function::sys_statics::{ExecutableLayout, Statics};
use crate::platform::function::sys_thread::{self, ClockPage, Fiber, JobControl, NodeShared, Registers};
use crate::platform::function::sys_traps;
use crate::platform::processor::sites::CodeSite;
use crate::platform::sys_mappings::{MAPPED, MappingArea};
use std::cell::{Cell, RefCell};
use std::collections::btree_map::{BTreeMap, Entry};
use std::ffi::c_void;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use std::{io, ptr, slice};

pub(crate) const PAGE: usize = 4096;
/// Maximum number of threads of one program.
pub(crate) const THREADS: usize = 1024;
/// The addresses of one [`ThreadSlot`]. Only the touched pages use memory.
const STACK: usize = 64 << 20;
/// The parts of a node's addresses, as offsets.
const HEAP: Range<usize> = 0..16 << 30;
const LONG_STACKS: Range<usize> = HEAP.end..STACKS.start;
const STACKS: Range<usize> = 64 << 30..(64 << 30) + THREADS * STACK;
const MAPPINGS: Range<usize> = 128 << 30..NODE;
const NODE: usize = 256 << 30;
/// The addresses of all nodes. Linux, glibc, jemalloc and mimalloc place nothing there.
pub(crate) const SIMULATED: Range<usize> = 0x3000_0000_0000..0x3000_0000_0000 + 64 * NODE;

/// What a job process keeps from one run to the next.
struct Loader {
    control: JobControl,
    statics: Statics,
    /// The stacks that glibc has set up, by address.
    stacks: BTreeMap<usize, ThreadSlot>,
    /// Bit `n` is set if the heap of node `n` is mapped, or if it has made mappings of its own.
    has_heap: u64,
    has_mappings: u64,
    /// Whether the global allocator has statics, so that the simulator cannot run on those of a node.
    swaps_always: bool,
}

thread_local! {
    /// Thread-local storage is not swapped with the statics.
    static LOADER: Cell<*mut Loader> = const { Cell::new(ptr::null_mut()) };
}

/// Like [`Range::contains`], which takes several calls in an unoptimised build.
#[inline(always)]
pub(crate) fn lies_in(range: Range<usize>, address: usize) -> bool {
    range.start <= address && address < range.end
}

/// Maps zeroed memory, in place of what was there unless `flags` forbid that.
pub(crate) unsafe fn map(range: Range<usize>, protection: i32, flags: i32) -> io::Result<()> {
    let flags = flags | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: the caller owns the range.
    let start = unsafe { libc::mmap(range.start as *mut c_void, range.len(), protection, flags, -1, 0) };
    if start as usize == range.start { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Prepares this process for running programs.
///
/// # Safety
/// The caller must be the only thread of the process, and call this once.
pub(crate) unsafe fn install(spin_limit: Duration) -> Result<(), String> {
    // SAFETY: the mapping replaces nothing, the loader is never freed, and the rest is the caller's promise.
    unsafe {
        map(SIMULATED, libc::PROT_NONE, libc::MAP_FIXED_NOREPLACE).map_err(|why| {
            format!("16 TiB of addresses cannot be reserved for the nodes ({why}): remove any limit of `ulimit -v`, and {}", sys_traps::NEEDS_A_KERNEL)
        })?;
        crate::platform::function::sys_libc::prepare()?;
        let statics = Statics::new();
        let simulator = Registers { stack: 0, tls: sys_thread::tls_base() };
        let loader = Box::into_raw(Box::new(Loader {
            control: JobControl {
                layout: statics.layout,
                simulator,
                selector: 0,
                tick_limit: (spin_limit.div_duration_f64(sys_traps::TICK).ceil() as u32).saturating_add(1),
                patches: CodePatches::new()?,
                reads_cycles: false,
                is_shared: false,
                vdso: crate::platform::function::sys_names::vdso(),
            },
            statics,
            stacks: BTreeMap::new(),
            has_heap: 0,
            has_mappings: 0,
            swaps_always: !is_global_allocator(),
        }));
        LOADER.set(loader);
        sys_traps::install(&raw mut (*loader).control.selector)?;
        (*loader).statics.detect_processor();
        Ok(())
    }
}

/// Returns the control block of this job. The caller must not be a simulated thread, which has it in its fiber.
pub(crate) fn job_control() -> Option<*mut JobControl> {
    let loader = LOADER.get();
    // SAFETY: the loader is never freed.
    (!loader.is_null()).then(|| unsafe { &raw mut (*loader).control })
}

/// Loads the statics of the simulator. Code that uses statics, such as a user's judge, may run only after this.
pub(crate) fn leave_nodes() {
    // SAFETY: the loader belongs to this thread, and no simulated thread is running.
    if let Some(loader) = unsafe { LOADER.get().as_mut() } {
        loader.statics.load(Statics::SIMULATOR);
    }
}

/// What the processes of a node have in common, and its programs pass on to each other.
struct FunctionThreads {
    shared: *mut NodeShared,
    /// The threads by number. These are raw pointers because the threads change their own.
    fibers: Vec<*mut Fiber>,
    /// The addresses that are left for stacks which do not fit into a slot.
    long_stacks: Range<usize>,
    /// The countdowns to which its threads point.
    countdowns: Option<Rc<[Cell<u32>]>>,
}

/// The memory and the threads of one process.
pub(crate) struct AddressSpace {
    node: usize,
    loader: *mut Loader,
    shared: *mut NodeShared,
    function: Rc<RefCell<FunctionThreads>>,
    launch: Option<Rc<Launch>>,
    pub(crate) mappings: MappingTable,
    pub(crate) image: Option<Box<ProcessImage>>,
}

impl AddressSpace {
    /// Creates the space of a node. Nothing is mapped before a program starts.
    pub(crate) fn new(node: u8) -> Self {
        let (heap, clock) = (NodeHeap::new(0..0), ClockPage::default());
        let shared = Box::into_raw(Box::new(NodeShared { heap, clock, keys: KeyTable::EMPTY }));
        let function = FunctionThreads { shared, fibers: Vec::new(), long_stacks: 0..0, countdowns: None };
        AddressSpace {
            node: node.into(),
            loader: LOADER.get(),
            shared,
            function: Rc::new(RefCell::new(function)),
            launch: None,
            mappings: MappingTable::default(),
            image: None,
        }
    }

    /// Returns an empty space for another process of the same node.
    pub(crate) fn on_same_node(&self) -> Self {
        AddressSpace {
            function: self.function.clone(),
            launch: self.launch.clone(),
            mappings: MappingTable::default(),
            image: None,
            ..*self
        }
    }

    fn part(&self, part: Range<usize>) -> Range<usize> {
        let base = SIMULATED.start + self.node * NODE;
        base + part.start..base + part.end
    }

    #[inline]
    pub(crate) fn clock(&mut self) -> &mut ClockPage {
        // SAFETY: no thread of the node runs while the space is borrowed.
        unsafe { &mut (*self.shared).clock }
    }

    pub(crate) fn monotonic(&self) -> u64 {
        // SAFETY: no thread of the node runs while the space is borrowed.
        unsafe { (*self.shared).clock.monotonic }
    }

    /// Discards all memory and threads, and returns the entry that runs a program from its beginning.
    pub(crate) fn start(&mut self, launch: Rc<Launch>) -> ThreadEntry {
        assert!(!self.loader.is_null(), "programs run only through `Scenario::executor`, in a job process");
        let (bit, writable) = (1 << self.node, libc::PROT_READ | libc::PROT_WRITE);

        self.mappings = MappingTable::default();
        self.mappings.enter();
        // SAFETY: the ranges belong to this node, whose former threads are never resumed.
        unsafe {
            let (loader, shared) = (&mut *self.loader, &mut *self.shared);
            if loader.has_heap & bit == 0 {
                map(self.part(HEAP), writable, libc::MAP_FIXED).expect("the heap can be mapped");
            }
            if loader.has_mappings & bit != 0 {
                map(self.part(MAPPINGS), libc::PROT_NONE, libc::MAP_FIXED).expect("mappings can be removed");
            }
            (loader.has_heap, loader.has_mappings) = (loader.has_heap | bit, loader.has_mappings & !bit);
            if loader.control.reads_cycles {
                loader.control.patches.add_trampolines();
            }
            loader.statics.reset(Statics::FIRST_NODE + self.node);
            (shared.heap, shared.keys) = (NodeHeap::new(self.part(HEAP)), KeyTable::EMPTY);
        }
        self.function.borrow_mut().long_stacks = self.part(LONG_STACKS);
        self.function.borrow_mut().countdowns = None;
        // The threads of the former program must not pass their long stacks on.
        // SAFETY: they are never resumed.
        self.function.borrow_mut().fibers.iter().for_each(|fiber| unsafe { (**fiber).stack = 0..0 });
        ThreadEntry::Main(Rc::as_ptr(self.launch.insert(launch)))
    }

    /// Returns the stack of a thread, with the length that it requested.
    pub(crate) fn stack_of(&self, thread: usize) -> Range<usize> {
        // SAFETY: no thread of the node runs while the space is borrowed.
        self.function.borrow_mut().fibers.get(thread).map_or(0..0, |fiber| unsafe { (**fiber).stack.clone() })
    }

    /// Prepares the thread with this number, which is unused and at most one above all earlier ones. Returns its
    /// `pthread_t` and the head of its robust mutexes, or `None` if there is no room for it.
    pub(crate) fn spawn(
        &mut self,
        thread: usize,
        id: i32,
        entry: ThreadEntry,
        mut stack: StackRequest,
    ) -> Option<(usize, usize)> {
        self.mappings.enter();
        let (start, former) = (self.part(STACKS).start + thread * STACK, self.stack_of(thread));
        if self.part(LONG_STACKS).contains(&former.start) && former.len() == stack.length {
            stack.top.get_or_insert(former.end);
        }
        // SAFETY: the slot belongs to this number, and with it the thread-local storage at its top.
        unsafe {
            let loader = self.loader;
            let slot = match (*loader).stacks.entry(start) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(ThreadSlot::adopt(start..start + STACK)?),
            };
            slot.reset(id);
            let stack = slot.stack(stack, &mut self.function.borrow_mut().long_stacks)?;
            let adopted = Registers { stack: stack.end & !63, ..slot.registers };
            let ExecutableLayout { tls: (distance, length), tls_image, .. } = (*loader).control.layout;
            let locals = (adopted.tls - distance) as *mut u8;
            ptr::write_bytes(locals, 0, *length);
            ptr::copy_nonoverlapping(tls_image.start as *const u8, locals, tls_image.len());
            let fiber = Fiber {
                registers: sys_thread::prepare(adopted),
                control: &raw mut (*loader).control,
                shared: self.shared,
                call: SystemCall::default(),
                result: 0,
                entry,
                stack,
                trapped_stack: usize::MAX,
                watch: Default::default(),
                visitor: None,
            };
            let fibers = &mut self.function.borrow_mut().fibers;
            match fibers.get(thread) {
                Some(former) => former.write(fiber),
                None => fibers.push(Box::into_raw(Box::new(fiber))),
            }
            Some((adopted.tls, slot.robust_list))
        }
    }

    /// Like [`MappingTable::enter`], at almost no cost for a job that has only one process.
    #[inline(always)]
    fn enter(&self) {
        // SAFETY: the loader is never freed.
        if unsafe { (*self.loader).control.is_shared } {
            self.mappings.enter();
        }
    }

    pub(crate) fn control(&self) -> &JobControl {
        // SAFETY: the loader is never freed.
        unsafe { &(*self.loader).control }
    }

    /// Returns the sites of the current process. An executable is preempted only at its calls.
    pub(crate) fn sites(&self) -> &'static [CodeSite] {
        if self.image.is_some() { &[] } else { self.control().patches.sites }
    }

    fn countdowns_of(&self, thread: usize) -> *mut *const Cell<u32> {
        // SAFETY: no thread of the node runs while the space is borrowed.
        unsafe {
            (*self.function.borrow_mut().fibers[thread])
                .registers
                .tls
                .wrapping_add_signed(countdowns_offset()) as _
        }
    }

    /// Makes a thread decrement the countdown of each site that it passes. All threads of a program share them.
    pub(crate) fn count_down(&mut self, thread: usize, countdowns: &Rc<[Cell<u32>]>) {
        self.mappings.enter();
        assert!(countdowns.len() >= self.sites().len());
        // SAFETY: no simulated thread is running, and the space keeps the countdowns until the next program starts.
        unsafe {
            (*self.loader).control.patches.add_trampolines();
            let own = self.countdowns_of(thread);
            *own = self.function.borrow_mut().countdowns.get_or_insert_with(|| countdowns.clone()).as_ptr();
        }
    }

    /// Whether a thread may be preempted now.
    pub(crate) fn is_counting(&self, thread: usize) -> bool {
        // SAFETY: the variable is in the thread's local storage.
        self.image.is_some() || unsafe { !(*self.countdowns_of(thread)).is_null() }
    }

    /// Runs a thread, whose last call returned `result`, until its next call.
    #[inline(always)]
    pub(crate) fn resume(&mut self, thread: usize, result: i64) -> SystemCall {
        self.enter();
        let (fiber, loader) = (self.function.borrow_mut().fibers[thread], self.loader);
        // SAFETY: the thread is suspended or new, and runs on its own statics.
        unsafe {
            (*loader).statics.load(Statics::FIRST_NODE + self.node);
            (*fiber).result = result;
            let control = &raw mut (*loader).control;
            (*fiber).watch.since_resumed = 0;
            if !matches!((*fiber).call.number, pseudo::BEFORE_SITE..=pseudo::CYCLE) {
                (*fiber).watch.since_call = 0;
            }
            (&raw mut (*control).selector).write_volatile(1);
            sys_thread::switch(&raw mut (*control).simulator, &raw const (*fiber).registers);
            (&raw mut (*control).selector).write_volatile(0);
            if (*loader).swaps_always {
                (*loader).statics.load(Statics::SIMULATOR);
            }
            (*fiber).call
        }
    }

    /// Returns memory that the program passed to a call.
    #[inline(always)]
    pub(crate) fn bytes(&mut self, address: usize, length: usize) -> Result<&mut [u8], CallStop> {
        if length == 0 {
            return Ok(&mut []);
        }
        if address < PAGE || length > isize::MAX as usize {
            return Err(CallStop::Errno(libc::EFAULT));
        }
        self.mappings.check_access(address, length, !libc::PROT_NONE)?;
        self.enter();
        // SAFETY: the program lends this memory for the call, and none of its threads runs during the borrow.
        unsafe {
            let address = match self.image {
                Some(_) => address,
                None => (*self.loader).statics.translate(Statics::FIRST_NODE + self.node, address),
            };
            Ok(slice::from_raw_parts_mut(address as *mut u8, length))
        }
    }

    /// Returns a string that the program passed to a call, without its terminator.
    pub(crate) fn string(&mut self, address: usize) -> Result<Vec<u8>, CallStop> {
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
        let first = self.part(MAPPINGS).start;
        let start = self.mappings.of_kernel.end.max(first);
        let range = self.mapping(start, length)?;
        self.mappings.of_kernel = first..range.end;
        self.mappings.enter();
        // SAFETY: the range belongs to this node.
        unsafe {
            (*self.loader).has_mappings |= 1 << self.node;
            map(range, protection, libc::MAP_FIXED).ok().map(|()| start)
        }
    }

    /// Returns the addresses for the program's own mappings, which are its share in a cluster of this size.
    pub(crate) fn mapping_area(&mut self, nodes: usize) -> Result<&mut MappingArea, CallStop> {
        let (share, heap) = (MAPPED.len() / nodes / HEAP.len() * HEAP.len(), self.part(HEAP));
        let start = MAPPED.start + self.node * share;
        let is_at_home = self.mappings.process.is_none();
        self.mappings.enter();
        // SAFETY: a program has started, so its heap is mapped.
        let reserve = || unsafe { MappingArea::reserve(start..start + share, heap, is_at_home) };
        let area = self.mappings.area.take().map_or_else(reserve, Ok);
        Ok(self
            .mappings
            .area
            .insert(area.map_err(|_| CallStop::Refused("a mapping under a limit of `ulimit -v`"))?))
    }

    /// Like [`Self::bytes`], for memory that the call writes to.
    #[inline(always)]
    pub(crate) fn writable(&mut self, address: usize, length: usize) -> Result<&mut [u8], CallStop> {
        self.mappings.check_access(address, length, libc::PROT_WRITE)?;
        self.bytes(address, length)
    }

    pub(crate) fn executable_extent(&self) -> Range<usize> {
        // SAFETY: the loader is never freed.
        unsafe { (*self.loader).control.layout.executable_extent() }
    }

    pub(crate) fn heap_range(&self) -> Range<usize> {
        self.part(HEAP)
    }

    pub(crate) fn launch(&self) -> &Launch {
        self.image
            .as_ref()
            .map(|image| &image.launch)
            .or(self.launch.as_ref())
            .expect("a program has started")
    }

    fn mapping(&self, start: usize, length: usize) -> Option<Range<usize>> {
        let (all, end) = (self.part(MAPPINGS), start.checked_add(length.checked_next_multiple_of(PAGE)?)?);
        (all.start <= start && end <= all.end).then_some(start..end)
    }
}

impl Drop for FunctionThreads {
    fn drop(&mut self) {
        // SAFETY: all were allocated as boxes, and the threads are never resumed.
        unsafe {
            self.fibers.iter().for_each(|fiber| drop(Box::from_raw(*fiber)));
            drop(Box::from_raw(self.shared));
        }
    }
}

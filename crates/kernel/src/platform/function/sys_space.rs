//! The memory and the threads of a process that runs a function.
#![expect(unsafe_code, reason = "memory is mapped by address, and stacks are switched")]

use super::sys_fork::LentThread;
use super::sys_heap::NodeHeap;
use super::sys_patch::countdowns_offset;
use super::sys_pthread::KeyTable;
use super::sys_stack::{StackRequest, ThreadSlot};
use super::sys_start::{Launch, ThreadEntry};
use super::sys_statics::{ExecutableLayout, Statics};
use super::sys_thread::{self, Fiber, Registers};
use crate::platform::PlatformError::{Errno, Unsupported};
use crate::platform::addresses::{
    FUNCTION_THREADS, HEAP, LOCAL, LONG_STACKS, MAPPED, NODE, PAGE, RINGS, thread_slot,
};
use crate::platform::executable::sys_process::ProcessUse;
use crate::platform::processor::sites::CodeSite;
use crate::platform::space::{CodeRunner, MemoryMap};
use crate::platform::sys_mappings::{MappingArea, is_mapped, map};
use crate::platform::sys_memory::RealMemory;
use crate::platform::sys_node::NodeLink;
use crate::platform::sys_status::OrExhausted;
use crate::platform::{BadAddress, PlatformResult, SystemCall, pseudo};
use seedfast_boundary::random::Random;
use std::cell::Cell;
use std::ops::Range;
use std::ptr;
use std::rc::Rc;

/// What a job has set up in the addresses of one node. Each program of that node uses it again.
#[derive(Default)]
pub(in crate::platform) struct FunctionHome {
    /// The stacks that glibc has set up, by thread.
    slots: Vec<ThreadSlot>,
    /// These are raw pointers because the threads change their own. They are never freed.
    fibers: Vec<*mut Fiber>,
    has_heap: bool,
    pub(in crate::platform) has_rings: bool,
}

/// A process that runs a function, or no program.
pub(crate) struct FunctionSpace {
    pub(super) node: NodeLink,
    /// The node's heap, stacks and rings.
    addresses: Range<usize>,
    pub(in crate::platform) memory: RealMemory,
    launch: Option<Rc<Launch>>,
    /// The fibers of the home that this program has used.
    fibers: Vec<*mut Fiber>,
    /// The addresses that are left for stacks which do not fit into a slot.
    long_stacks: Range<usize>,
    /// The countdowns to which its threads point.
    countdowns: Option<Rc<[Cell<u32>]>>,
    /// In a child, the state to which its parent's thread returns.
    pub(in crate::platform) borrowed: Option<Box<LentThread>>,
}

impl FunctionSpace {
    pub(in crate::platform) fn idle(node: NodeLink) -> Self {
        FunctionSpace {
            addresses: node.part(0..NODE),
            memory: RealMemory::default(),
            launch: None,
            fibers: Vec::new(),
            long_stacks: node.part(LONG_STACKS),
            countdowns: None,
            borrowed: None,
            node,
        }
    }

    /// Returns the number of its statics.
    #[inline(always)]
    pub(super) fn owner(&self) -> usize {
        Statics::FIRST_NODE + self.node.number
    }

    #[inline(always)]
    pub(super) fn fiber(&self, thread: usize) -> *mut Fiber {
        self.fibers[thread]
    }

    /// Resets the memory of the node, and returns the entry that runs a program from its beginning.
    pub(in crate::platform) fn start(&mut self, launch: Rc<Launch>) -> ThreadEntry {
        assert!(self.launch.is_none(), "each program gets an empty space");
        let reads_cycles = self.node.control().reads_cycles;
        self.memory.enter();
        // SAFETY: the ranges belong to this node, whose former threads are never resumed.
        unsafe {
            let loader = &mut *self.node.loader;
            let home = &mut loader.homes[self.node.number];
            if !std::mem::replace(&mut home.has_heap, true) {
                let writable = libc::PROT_READ | libc::PROT_WRITE;
                map(self.node.part(HEAP), writable, libc::MAP_FIXED).or_exhausted("map a heap");
            }
            if std::mem::take(&mut home.has_rings) {
                map(self.node.part(RINGS), libc::PROT_NONE, libc::MAP_FIXED)
                    .or_exhausted("reserve addresses");
            }
            if reads_cycles {
                loader.control.patches.add_trampolines();
            }
            loader.statics.reset(self.owner());
            let shared = &mut *self.node.shared.get();
            shared.heap = NodeHeap::new(self.node.part(HEAP));
            shared.keys = KeyTable::EMPTY;
        }
        ThreadEntry::Main(Rc::as_ptr(self.launch.insert(launch)))
    }

    /// Returns the stack of a thread, with the length that it requested.
    pub(crate) fn stack_of(&self, thread: usize) -> Range<usize> {
        // SAFETY: no thread of the node runs while the space is borrowed.
        self.fibers.get(thread).map_or(0..0, |fiber| unsafe { (**fiber).stack.clone() })
    }

    pub(in crate::platform) fn fixed_ranges(&self) -> [Range<usize>; 3] {
        [self.node.part(HEAP), self.stack_of(0), self.node.control().layout.executable_extent()]
    }

    /// Prepares the thread with this number, which is unused and at most one above all earlier ones. Returns its
    /// `pthread_t` and the head of its robust mutexes.
    pub(crate) fn spawn(
        &mut self,
        thread: usize,
        id: i32,
        entry: ThreadEntry,
        mut stack: StackRequest,
    ) -> PlatformResult<(usize, usize)> {
        assert!(thread < FUNCTION_THREADS, "the number was checked");
        self.memory.enter();
        let former = self.stack_of(thread);
        if self.node.part(LONG_STACKS).contains(&former.start) && former.len() == stack.length {
            stack.top.get_or_insert(former.end);
        }
        // SAFETY: the slot belongs to this number, and with it the thread-local storage at its top.
        unsafe {
            let control = &raw mut (*self.node.loader).control;
            let home = &mut (*self.node.loader).homes[self.node.number];
            if home.slots.len() == thread {
                home.slots.push(ThreadSlot::adopt(self.node.part(thread_slot(thread))));
            }
            let slot = &mut home.slots[thread];
            slot.reset(id);
            let stack = slot.stack(stack, &mut self.long_stacks).ok_or(Errno(libc::EAGAIN))?;
            let adopted = Registers { stack: stack.end & !63, ..slot.registers };
            let ExecutableLayout { tls: (distance, length), tls_image, .. } = (*control).layout;
            let locals = (adopted.tls - distance) as *mut u8;
            ptr::write_bytes(locals, 0, *length);
            ptr::copy_nonoverlapping(tls_image.start as *const u8, locals, tls_image.len());
            let fiber = Fiber {
                registers: sys_thread::prepare(adopted),
                control,
                shared: self.node.shared.get(),
                call: SystemCall::default(),
                result: 0,
                entry,
                stack,
                trapped_stack: usize::MAX,
                watch: Default::default(),
                visitor: None,
            };
            match home.fibers.get(thread) {
                Some(former) => former.write(fiber),
                None => home.fibers.push(Box::into_raw(Box::new(fiber))),
            }
            if self.fibers.len() == thread {
                self.fibers.push(home.fibers[thread]);
            }
            Ok((adopted.tls, slot.robust_list))
        }
    }

    /// Like [`RealMemory::enter`], at almost no cost for a job that has only one process.
    #[inline(always)]
    fn enter(&self) {
        // SAFETY: a program has started, so there is a loader.
        if unsafe { (*self.node.loader).control.is_shared } {
            self.memory.enter();
        }
    }

    fn countdowns_of(&self, thread: usize) -> *mut *const Cell<u32> {
        // SAFETY: no thread of the node runs while the space is borrowed.
        unsafe { (*self.fiber(thread)).registers.tls.wrapping_add_signed(countdowns_offset()) as _ }
    }

    /// Makes a thread decrement the countdown of each site that it passes. All threads of a program share them.
    pub(crate) fn count_down(&mut self, thread: usize, countdowns: &Rc<[Cell<u32>]>) {
        self.memory.enter();
        assert!(countdowns.len() >= self.sites().len());
        // SAFETY: no simulated thread is running, and the space keeps the countdowns until the next program starts.
        unsafe {
            (*self.node.loader).control.patches.add_trampolines();
            let own = self.countdowns_of(thread);
            *own = self.countdowns.get_or_insert_with(|| countdowns.clone()).as_ptr();
        }
    }

    /// Makes a thread that counts its passes use the countdowns from the index `first` on.
    #[inline]
    pub(crate) fn use_countdowns(&mut self, thread: usize, first: usize) {
        self.enter();
        let countdowns = self.countdowns.as_ref().expect("the thread counts its passes");
        let chosen = countdowns[first..][..self.sites().len()].as_ptr();
        // SAFETY: as in `count_down`.
        unsafe { *self.countdowns_of(thread) = chosen }
    }

    /// Locates a mapping, a static, or memory that a function shares with the simulator: constants, what its closure has
    /// captured, and the buffers of libc.
    fn locate_elsewhere(&mut self, start: usize, end: usize) -> Result<usize, BadAddress> {
        if start < PAGE || (start < MAPPED.end && LOCAL.start < end) {
            let is_own = self.memory.area.as_ref().is_some_and(|area| area.contains(&(start..end)));
            return if is_own { Ok(start) } else { Err(BadAddress) };
        }
        // SAFETY: a program has started, so there is a loader.
        unsafe { (*self.node.loader).statics.translate(self.owner(), start..end).ok_or(BadAddress) }
    }
}

impl CodeRunner for FunctionSpace {
    fn memory(&self) -> &RealMemory {
        &self.memory
    }

    #[inline(always)]
    fn locate(&mut self, start: usize, end: usize) -> Result<usize, BadAddress> {
        self.enter();
        if self.addresses.start <= start && end <= self.addresses.end {
            Ok(start)
        } else {
            self.locate_elsewhere(start, end)
        }
    }

    fn mapping_area(&mut self) -> PlatformResult<&mut MappingArea> {
        self.memory.enter();
        let is_at_home = self.memory.process.is_none();
        // SAFETY: a program has started, so its heap is mapped.
        let reserve =
            || unsafe { MappingArea::reserve(self.node.share_of_mapped(), self.node.part(HEAP), is_at_home) };
        let area = self.memory.area.take().map_or_else(reserve, Ok);
        Ok(self.memory.area.insert(area?))
    }

    fn has_unlisted(&self, range: &Range<usize>) -> bool {
        !MAPPED.contains(&range.start) && is_mapped(range)
    }

    fn check_thread(&self, thread: usize) -> PlatformResult<()> {
        if self.borrowed.is_some() {
            return Err(Unsupported("a thread in the child of a function"));
        }
        if thread >= FUNCTION_THREADS {
            return Err(Unsupported(
                "a number of threads (over 8,192 in a function; an executable may have more)",
            ));
        }
        Ok(())
    }

    fn launch(&self) -> &Launch {
        self.launch.as_ref().expect("a program has started")
    }

    #[inline(always)]
    fn resume(&mut self, thread: usize, result: i64, _: &mut Random, _: &dyn MemoryMap) -> SystemCall {
        self.enter();
        let (fiber, loader) = (self.fiber(thread), self.node.loader);
        // SAFETY: the thread is suspended or new, and runs on its own statics.
        unsafe {
            (*loader).statics.load(self.owner());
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

    fn sites(&self) -> &'static [CodeSite] {
        self.node.control().patches.sites
    }

    fn is_counting(&self, thread: usize) -> bool {
        // The scheduler asks before it resumes a thread, when the simulator may still be in the process of an executable.
        self.enter();
        // SAFETY: the variable is in the thread's local storage.
        unsafe { !(*self.countdowns_of(thread)).is_null() }
    }

    fn fork(&mut self, thread: usize, shares_memory: bool) -> PlatformResult<Self> {
        Ok(FunctionSpace {
            borrowed: Some(self.lend_thread(thread, shares_memory)),
            memory: self.memory.for_child(shares_memory, ProcessUse::Functions)?,
            launch: self.launch.clone(),
            fibers: self.fibers.clone(),
            countdowns: self.countdowns.clone(),
            ..Self::idle(self.node.clone())
        })
    }

    fn swap_memory(&mut self, other: &mut Self) {
        std::mem::swap(&mut self.memory, &mut other.memory);
    }
}

//! The interface between the kernel and the two ways to run code.

use super::executable::ExecutableSpace;
use super::function::sys_fork::LentThread;
use super::function::sys_heap::NodeHeap;
use super::function::sys_space::FunctionSpace;
use super::processor::sites::CodeSite;
use super::sys_memory::{self, RealMemory};
use super::sys_node::NodeLink;
use super::{
    BadAddress, ClockPage, Launch, MappingArea, PlatformResult, SystemCall, ThreadContext, ThreadEntry,
};
use seedfast_boundary::random::Random;
use std::ops::Range;
use std::rc::Rc;

/// What the platform asks about the mappings that the kernel has made for a process.
pub(crate) trait MemoryMap {
    /// Whether a range lies in one private mapping of a file, which can be read and executed but not written.
    fn is_code_of_file(&self, range: &Range<usize>) -> bool;
}

/// The memory and the threads of one process. The kernel numbers the threads, densely from 0.
pub(crate) struct AddressSpace {
    pub(super) node: NodeLink,
    runner: AnyRunner,
}

#[repr(u8)]
enum AnyRunner {
    Function(FunctionSpace),
    Executable(ExecutableSpace),
}

macro_rules! dispatch {
    ($any:expr, $runner:ident => $body:expr) => {
        match $any {
            AnyRunner::Function($runner) => $body,
            AnyRunner::Executable($runner) => $body,
        }
    };
}

/// A way to run code. Methods without a comment are described at [`AddressSpace`].
pub(super) trait CodeRunner: Sized {
    fn memory(&self) -> &RealMemory;
    /// Enters the process and returns where a range is now, unless it lies outside the addresses of the program.
    fn locate(&mut self, start: usize, end: usize) -> Result<usize, BadAddress>;
    fn mapping_area(&mut self) -> PlatformResult<&mut MappingArea>;
    fn has_unlisted(&self, range: &Range<usize>) -> bool;
    fn launch(&self) -> &Launch;
    fn check_thread(&self, thread: usize) -> PlatformResult<()>;
    fn resume(&mut self, thread: usize, result: i64, random: &mut Random, map: &dyn MemoryMap) -> SystemCall;
    fn sites(&self) -> &'static [CodeSite];
    fn is_counting(&self, thread: usize) -> bool;
    fn fork(&mut self, thread: usize, shares_memory: bool) -> PlatformResult<Self>;
    fn swap_memory(&mut self, other: &mut Self);
}

/// What both ways do.
impl AddressSpace {
    /// Creates the space of the first process of a node. Nothing is mapped before a program starts.
    pub(crate) fn new(node: u8, nodes: usize) -> Self {
        Self::idle(NodeLink::new(node.into(), nodes))
    }

    fn idle(node: NodeLink) -> Self {
        AddressSpace { runner: AnyRunner::Function(FunctionSpace::idle(node.clone())), node }
    }

    /// Returns an empty space for the next program of the same node.
    pub(crate) fn on_same_node(&self) -> Self {
        Self::idle(self.node.clone())
    }

    /// Loads a function into an empty space, and returns the entry of its main thread.
    pub(crate) fn start(&mut self, launch: Rc<Launch>) -> ThreadEntry {
        self.function().start(launch)
    }

    /// Assigns an empty space to an executable that is still to be [loaded](Self::execute).
    pub(crate) fn expect_executable(&mut self, launch: Rc<Launch>) {
        self.runner = AnyRunner::Executable(ExecutableSpace::new(self.node.clone(), launch, 0));
    }

    /// Discards all memory and threads, so that the kernel can map the executable with this inode.
    pub(crate) fn execute(&mut self, launch: Rc<Launch>, inode: usize) -> PlatformResult<()> {
        // The process of a function has the memory of other nodes too, so it is not used again.
        let former = self.as_executable().and_then(|former| former.memory.process.take());
        self.runner = AnyRunner::Executable(ExecutableSpace::new(self.node.clone(), launch, inode));
        self.executable().occupy(former)
    }

    /// Returns the space of a child, in which `thread` continues under the same number. A child that shares the memory
    /// gets it with [`Self::swap_memory`]. If it [borrows the thread](Self::borrows_thread), no thread of the parent may run
    /// before [`Self::return_thread`].
    pub(crate) fn fork(&mut self, thread: usize, shares_memory: bool) -> PlatformResult<Self> {
        let runner = match &mut self.runner {
            AnyRunner::Function(own) => AnyRunner::Function(own.fork(thread, shares_memory)?),
            AnyRunner::Executable(own) => AnyRunner::Executable(own.fork(thread, shares_memory)?),
        };
        Ok(AddressSpace { node: self.node.clone(), runner })
    }

    /// Exchanges the memory with a process that shares it. Only one of the two has it.
    pub(crate) fn swap_memory(&mut self, other: &mut Self) {
        match &mut self.runner {
            AnyRunner::Function(own) => own.swap_memory(other.function()),
            AnyRunner::Executable(own) => own.swap_memory(other.executable()),
        }
    }

    /// Whether another process has the memory now. An access to it, or running a thread, then panics.
    pub(crate) fn is_lent(&self) -> bool {
        self.memory().is_lent
    }

    /// Fails unless the process can have a thread with this number.
    pub(crate) fn check_thread(&self, thread: usize) -> PlatformResult<()> {
        dispatch!(&self.runner, own => own.check_thread(thread))
    }

    /// Runs a thread, whose last call returned `result`, until the kernel has to act.
    #[inline(always)]
    pub(crate) fn resume(
        &mut self,
        thread: usize,
        result: i64,
        random: &mut Random,
        map: &dyn MemoryMap,
    ) -> SystemCall {
        dispatch!(&mut self.runner, own => own.resume(thread, result, random, map))
    }

    /// Lends memory of the program for reading.
    #[inline]
    pub(crate) fn bytes(&mut self, address: usize, length: usize) -> Result<&[u8], BadAddress> {
        dispatch!(&mut self.runner, own => sys_memory::bytes(own, address, length))
    }

    /// Lends memory of the program for writing.
    #[inline]
    pub(crate) fn writable(&mut self, address: usize, length: usize) -> Result<&mut [u8], BadAddress> {
        dispatch!(&mut self.runner, own => sys_memory::writable(own, address, length))
    }

    /// Returns the addresses in which the kernel maps memory for the program.
    pub(crate) fn mapping_area(&mut self) -> PlatformResult<&mut MappingArea> {
        dispatch!(&mut self.runner, own => own.mapping_area())
    }

    /// Whether a range is memory that the process has without a mapping of the kernel, such as a function's heap.
    pub(crate) fn has_unlisted(&self, range: &Range<usize>) -> bool {
        dispatch!(&self.runner, own => own.has_unlisted(range))
    }

    #[inline(always)]
    pub(crate) fn clock(&mut self) -> &mut ClockPage {
        self.node.clock()
    }

    #[inline(always)]
    pub(crate) fn monotonic(&self) -> u64 {
        self.node.monotonic()
    }

    /// Returns what the running program was started with.
    pub(crate) fn launch(&self) -> &Launch {
        dispatch!(&self.runner, own => own.launch())
    }

    /// Returns the instructions at which threads can be preempted, beside their calls.
    pub(crate) fn sites(&self) -> &'static [CodeSite] {
        dispatch!(&self.runner, own => own.sites())
    }

    /// Whether a thread may be preempted now.
    pub(crate) fn is_counting(&self, thread: usize) -> bool {
        dispatch!(&self.runner, own => own.is_counting(thread))
    }

    #[inline]
    pub(super) fn memory(&self) -> &RealMemory {
        dispatch!(&self.runner, own => &own.memory)
    }

    pub(super) fn memory_mut(&mut self) -> &mut RealMemory {
        dispatch!(&mut self.runner, own => &mut own.memory)
    }
}

/// What only one way has.
impl AddressSpace {
    /// Whether the program has a C library and a runtime of its own, rather than those of the test. These create threads
    /// with `clone`, expect signals in frames, read `/etc`, and probe for features of Linux.
    #[inline(always)]
    pub(crate) fn has_own_runtime(&self) -> bool {
        matches!(self.runner, AnyRunner::Executable(_))
    }

    /// Whether the kernel has mapped all memory of the process, including its code, stacks and heap.
    pub(crate) fn is_mapped_by_kernel(&self) -> bool {
        self.executable_inode().is_some()
    }

    /// Whether the process runs on a thread of its suspended parent, so that it can neither wait nor create threads.
    #[inline]
    pub(crate) fn borrows_thread(&self) -> bool {
        matches!(&self.runner, AnyRunner::Function(own) if own.borrowed.is_some())
    }

    /// Ends the loan of a thread in the child, which must not run as a function again.
    pub(crate) fn take_borrowed_thread(&mut self) -> Option<LentThread> {
        self.as_function()?.borrowed.take().map(|thread| *thread)
    }

    /// Restores that thread in the parent.
    pub(crate) fn return_thread(&mut self, thread: LentThread) {
        self.function().return_thread(thread);
    }

    /// Returns the file that the process runs, unless that is the test.
    pub(crate) fn executable_inode(&self) -> Option<usize> {
        if let AnyRunner::Executable(own) = &self.runner { Some(own.inode) } else { None }
    }

    /// Returns the heap, the first stack and the code of a process, unless the kernel has mapped them.
    pub(crate) fn unlisted_ranges(&self) -> Option<[Range<usize>; 3]> {
        if let AnyRunner::Function(own) = &self.runner { Some(own.fixed_ranges()) } else { None }
    }

    /// Returns the heap, if the platform provides the program's allocator.
    pub(crate) fn global_heap(&mut self) -> Option<&mut NodeHeap> {
        self.as_function()?.global_heap()
    }

    /// Returns the registers of a thread, if the kernel may change them. Those of a coroutine lie on its stack.
    pub(crate) fn registers(&mut self, thread: usize) -> Option<&mut ThreadContext> {
        Some(self.as_executable()?.context(thread))
    }

    #[inline(always)]
    pub(crate) fn as_function(&mut self) -> Option<&mut FunctionSpace> {
        if let AnyRunner::Function(own) = &mut self.runner { Some(own) } else { None }
    }

    #[inline(always)]
    pub(crate) fn as_executable(&mut self) -> Option<&mut ExecutableSpace> {
        if let AnyRunner::Executable(own) = &mut self.runner { Some(own) } else { None }
    }

    /// Like [`Self::as_function`], in the course of an event that only functions have.
    #[inline]
    pub(crate) fn function(&mut self) -> &mut FunctionSpace {
        self.as_function().expect("the process runs a function")
    }

    /// Like [`Self::as_executable`], in the course of an event that only executables have.
    #[inline]
    pub(crate) fn executable(&mut self) -> &mut ExecutableSpace {
        self.as_executable().expect("the process runs an executable")
    }
}

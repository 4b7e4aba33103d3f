//! What a job keeps from one run to the next, and what the processes of one node have in common.
#![expect(unsafe_code, reason = "the simulator shares this state with the threads of programs")]

use super::ClockPage;
use super::addresses::{NODE, NODES, SIMULATED, share_of_mapped};
use super::function::sys_heap::{NodeHeap, is_global_allocator};
use super::function::sys_patch::CodePatches;
use super::function::sys_pthread::KeyTable;
use super::function::sys_space::FunctionHome;
use super::function::sys_statics::Statics;
use super::function::sys_thread::{self, JobControl, NodeShared, Registers};
use super::function::sys_traps;
use super::sys_mappings::map;
use crate::platform::sys_status::job_status;
use std::cell::{Cell, UnsafeCell};
use std::ops::Range;
use std::ptr;
use std::rc::Rc;

/// What a job process keeps from one run to the next. It is never freed.
pub(super) struct Loader {
    pub(super) control: JobControl,
    pub(super) statics: Statics,
    pub(super) homes: [FunctionHome; NODES],
    /// Whether the global allocator has statics, so that the simulator cannot run on those of a node.
    pub(super) swaps_always: bool,
}

thread_local! {
    /// Thread-local storage is not swapped with the statics.
    pub(super) static LOADER: Cell<*mut Loader> = const { Cell::new(ptr::null_mut()) };
}

/// Prepares this process for running programs.
///
/// # Safety
/// The caller must be the only thread of the process, and call this once.
pub unsafe fn install(sites: &'static [super::CodeSite]) -> Result<(), String> {
    // SAFETY: the mapping replaces nothing, the loader is never freed, and the rest is the caller's promise.
    unsafe {
        map(SIMULATED, libc::PROT_NONE, libc::MAP_FIXED_NOREPLACE).map_err(|why| {
            format!("16 TiB of addresses cannot be reserved for the nodes ({why}): remove any limit of `ulimit -v`, and {}", sys_traps::NEEDS_A_KERNEL)
        })?;
        super::function::sys_libc::prepare()?;
        let statics = Statics::new();
        let simulator = Registers { stack: 0, tls: sys_thread::tls_base() };
        let loader = Box::into_raw(Box::new(Loader {
            control: JobControl {
                layout: statics.layout,
                simulator,
                selector: 0,
                status: job_status(),
                patches: CodePatches::new(sites)?,
                reads_cycles: false,
                is_shared: false,
                vdso: crate::platform::function::sys_names::vdso(),
            },
            statics,
            homes: std::array::from_fn(|_| FunctionHome::default()),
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
pub fn leave_nodes() {
    // SAFETY: the loader belongs to this thread, and no simulated thread is running.
    if let Some(loader) = unsafe { LOADER.get().as_mut() } {
        loader.statics.load(Statics::SIMULATOR);
    }
}

/// A process's reference to its node.
#[derive(Clone)]
pub(super) struct NodeLink {
    pub(super) number: usize,
    /// The number of nodes in its cluster.
    count: usize,
    /// Null outside a job, where a kernel is only asked about its disk.
    pub(super) loader: *mut Loader,
    /// The threads of a function change this while the simulator is suspended.
    pub(super) shared: Rc<UnsafeCell<NodeShared>>,
}

impl NodeLink {
    pub(super) fn new(number: usize, count: usize) -> Self {
        let shared =
            NodeShared { heap: NodeHeap::new(0..0), clock: ClockPage::default(), keys: KeyTable::EMPTY };
        NodeLink { number, count, loader: LOADER.get(), shared: Rc::new(shared.into()) }
    }

    /// Returns the addresses at these offsets of the node's own.
    pub(super) fn part(&self, offsets: Range<usize>) -> Range<usize> {
        let base = SIMULATED.start + self.number * NODE;
        base + offsets.start..base + offsets.end
    }

    pub(super) fn share_of_mapped(&self) -> Range<usize> {
        share_of_mapped(self.number, self.count)
    }

    #[inline(always)]
    pub(super) fn clock(&mut self) -> &mut ClockPage {
        // SAFETY: no thread runs during the borrow, and the kernel uses the clock through one process at a time.
        unsafe { &mut (*self.shared.get()).clock }
    }

    #[inline(always)]
    pub(super) fn monotonic(&self) -> u64 {
        // SAFETY: no thread of the node is running.
        unsafe { (*self.shared.get()).clock.monotonic }
    }

    pub(super) fn control(&self) -> &JobControl {
        // SAFETY: the loader is never freed.
        let loader = unsafe { self.loader.as_ref() };
        &loader.expect("programs run only through `Scenario::executor`, in a job process").control
    }
}

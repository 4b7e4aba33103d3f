//! The thread of a run. Its thread-locals begin like those of a new thread, so no generator or cache carries state
//! into a run.
//!
//! A new thread costs about a tenth of a short run. So a worker of a campaign runs scenes itself, until one of them has
//! changed a thread-local. Any other thread belongs to the user, and must not be left with a seeded generator.

use super::{STATE, SeedingState, is_linked};
use libc::{c_int, c_void};
use seedfast_boundary::{Instant, Now, WallTime};
use seedfast_sim::{CarriedPanic, WALL_EPOCH};
use seedfast_typed::{Nesting, overflow_report, with_overflow_report};
use std::cell::Cell;
use std::hash::RandomState;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::{mem, ptr, slice};

/// The values of [`SeedingState`] that belong to one run.
#[derive(Clone, Copy, Default)]
struct RunSources {
    clocks: Option<Now>,
    clock_readings: u64,
    seed: u64,
    hash_keys: [u64; 2],
}

impl RunSources {
    /// Gives them to this thread, and returns those that it had.
    fn install(self) -> RunSources {
        STATE.with(|state| {
            let hash_keys = state.read_hash_keys().unwrap_or_default();
            state.write_hash_keys(self.hash_keys);
            RunSources {
                clocks: state.clocks.replace(self.clocks),
                clock_readings: state.clock_readings.replace(self.clock_readings),
                seed: state.seed.replace(self.seed),
                hash_keys,
            }
        })
    }
}

/// Runs the code of one scene with seeded randomness and clocks.
pub(in crate::simulation::run::host) struct SeededThread {
    place: RunThread,
    is_working: Cell<bool>,
}

enum RunThread {
    Borrowed(BorrowedWorker),
    Dedicated(DedicatedThread),
}

impl SeededThread {
    /// Returns `None` if this program cannot seed anything.
    pub(in crate::simulation::run::host) fn start() -> Result<Option<Self>, String> {
        if !is_linked() {
            return Ok(None);
        }
        let clocks = Some(Now { monotonic: Instant::ZERO, wall: WallTime(WALL_EPOCH) });
        let sources = RunSources { clocks, ..RunSources::default() };
        let place = match BorrowedWorker::new(sources) {
            Some(worker) => RunThread::Borrowed(worker),
            None => RunThread::Dedicated(DedicatedThread::start(sources)?),
        };
        Ok(Some(SeededThread { place, is_working: Cell::new(false) }))
    }

    /// Whether the caller is within [`Self::run`].
    #[inline]
    pub(in crate::simulation::run::host) fn is_working(&self) -> bool {
        self.is_working.get()
    }

    /// Runs `work` on the thread, which may be this one already.
    pub(in crate::simulation::run::host) fn run(&self, work: &mut dyn FnMut()) {
        if self.is_working.replace(true) {
            return work();
        }
        let result = catch_unwind(AssertUnwindSafe(|| match &self.place {
            RunThread::Borrowed(worker) => worker.run(work),
            RunThread::Dedicated(thread) => thread.run(work),
        }));
        self.is_working.set(false);
        result.unwrap_or_else(|panic| resume_unwind(panic));
    }
}

/// A worker whose thread-locals no run has changed.
struct BorrowedWorker {
    /// The sources of the run, while the worker does something else.
    sources: Cell<RunSources>,
    /// The thread-locals of the executable on the worker, which outlives its runs.
    thread_locals: *const [u8],
}

impl BorrowedWorker {
    fn new(sources: RunSources) -> Option<Self> {
        // A control run begins within another run, which may have changed thread-locals by now.
        let is_free = STATE.with(|state| !state.is_tainted.get() && state.clocks.get().is_none());
        if !is_free || !seedfast_worker::threads::is_worker_thread() || !find_hash_keys() {
            return None;
        }
        let own = STATE.with(|state| ptr::from_ref(state).addr());
        let is_own = |block: &*const [u8]| own.wrapping_sub(block.addr()) < block.len();
        let thread_locals = thread_local_blocks().into_iter().find(is_own)?;
        Some(BorrowedWorker { sources: Cell::new(sources), thread_locals })
    }

    fn run(&self, work: &mut dyn FnMut()) {
        let before = self.copy_thread_locals();
        let outer = self.sources.get().install();
        let result = catch_unwind(AssertUnwindSafe(work));
        self.sources.set(outer.install());
        if self.copy_thread_locals() != before {
            STATE.with(|state| state.is_tainted.set(true));
        }
        result.unwrap_or_else(|panic| resume_unwind(panic));
    }

    /// Returns their bytes, with zeros for [`STATE`].
    fn copy_thread_locals(&self) -> Vec<u8> {
        // SAFETY: the block exists as long as its thread, and no code runs on that thread during the copy.
        let mut bytes = unsafe { &*self.thread_locals }.to_vec();
        let own = STATE.with(|state| ptr::from_ref(state).addr()).wrapping_sub(self.thread_locals.addr());
        bytes.iter_mut().skip(own).take(size_of::<SeedingState>()).for_each(|byte| *byte = 0);
        bytes
    }
}

/// Work whose owner waits until it is done.
struct LentWork(&'static mut dyn FnMut());

// SAFETY: the two threads never run at once, so they cannot race for what the work refers to.
unsafe impl Send for LentWork {}

/// A thread that runs one scene and nothing else.
struct DedicatedThread {
    /// `None` ends the thread.
    work: Sender<Option<LentWork>>,
    results: Receiver<Option<CarriedPanic>>,
    handle: Option<JoinHandle<()>>,
}

impl DedicatedThread {
    fn start(sources: RunSources) -> Result<Self, String> {
        let (work, lent) = channel();
        let (done, results) = channel();
        let serve = move || {
            sources.install();
            find_hash_keys();
            while let Ok(Some(LentWork(work))) = lent.recv() {
                let _ = done.send(CarriedPanic::of(work));
            }
        };
        let (nesting, report) = (Nesting::current(), overflow_report());
        let thread = thread::Builder::new().name("seeded run".to_owned()).stack_size(nesting.stack_bytes());
        let handle = thread.spawn(move || nesting.adopt(|| with_overflow_report(report, serve)));
        let handle =
            handle.map_err(|why| format!("its thread cannot be started ({why}): use fewer --jobs"))?;
        Ok(DedicatedThread { work, results, handle: Some(handle) })
    }

    fn run(&self, work: &mut dyn FnMut()) {
        // SAFETY: this function returns only after the work has.
        let work = unsafe { mem::transmute::<&mut dyn FnMut(), &'static mut dyn FnMut()>(work) };
        self.work.send(Some(LentWork(work))).expect("the thread ends only when it is dropped");
        if let Some(panic) = self.results.recv().expect("the thread catches panics") {
            panic.resume();
        }
    }
}

impl Drop for DedicatedThread {
    /// Waits for the destructors of the thread-locals. A node may share an `Rc` with one, as with `ThreadRng`.
    fn drop(&mut self) {
        let _ = self.work.send(None);
        let _ = self.handle.take().map(JoinHandle::join);
    }
}

/// Finds the keys of `RandomState` among the thread-locals, by their value. Returns whether they are found.
///
/// The standard library draws them once for a thread, and adds 1 for each new map. Unless each turn replaces them, a
/// map that only a report creates would change the order of all later ones. If a later standard library stores them
/// differently, each run gets a new thread, whose keys still follow from the seed.
pub(super) fn find_hash_keys() -> bool {
    if STATE.with(|state| state.hash_keys.get().is_null()) && size_of::<RandomState>() == 16 {
        // SAFETY: it consists of two integers.
        let [first, second]: [u64; 2] = unsafe { mem::transmute_copy(&RandomState::new()) };
        let keys = [first.wrapping_add(1), second];
        let search = |block: *const [u8]| {
            // SAFETY: it reads a block of this thread, and the 16 bytes of `keys`.
            unsafe { libc::memmem(block.cast(), block.len(), keys.as_ptr().cast(), 16) }
        };
        if let Some(place) = thread_local_blocks().into_iter().map(search).find(|place| !place.is_null()) {
            STATE.with(|state| state.hash_keys.set(place.cast()));
        }
    }
    STATE.with(|state| !state.hash_keys.get().is_null())
}

/// Returns this thread's block of thread-locals for each loaded module that has one.
fn thread_local_blocks() -> Vec<*const [u8]> {
    unsafe extern "C" fn add(module: *mut libc::dl_phdr_info, _: usize, blocks: *mut c_void) -> c_int {
        // SAFETY: libc passes a loaded module, and the list below.
        unsafe {
            let module = &*module;
            let headers = slice::from_raw_parts(module.dlpi_phdr, module.dlpi_phnum.into());
            if let Some(header) = headers.iter().find(|header| header.p_type == libc::PT_TLS)
                && !module.dlpi_tls_data.is_null()
            {
                let start = module.dlpi_tls_data.cast::<u8>().cast_const();
                let block = ptr::slice_from_raw_parts(start, header.p_memsz as usize);
                (*blocks.cast::<Vec<*const [u8]>>()).push(block);
            }
        }
        0
    }
    let mut blocks: Vec<*const [u8]> = Vec::new();
    // SAFETY: `add` expects a list of this type.
    unsafe { libc::dl_iterate_phdr(Some(add), (&raw mut blocks).cast()) };
    blocks
}

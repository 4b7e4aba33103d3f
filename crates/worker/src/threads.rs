//! Threads that the stages of a command use one after another.
//!
//! A booted cluster belongs to the thread that has started it, so a stage on new threads would have to boot again.

use crate::stack::{on_scenario_thread, scenario_thread};
use seedfast_sim::{BTreeMap, TreeEntry};
use std::cell::Cell;
use std::io;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex, PoisonError};

type ThreadWork = Box<dyn FnOnce() + Send>;

thread_local! {
    static IS_WORKER: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread is one of [`WorkerThreads`], which run nothing but scenarios.
pub fn is_worker_thread() -> bool {
    IS_WORKER.get()
}

/// Numbered threads, which end once all clones of this are dropped and their work is done.
#[derive(Clone, Default)]
pub struct WorkerThreads(Arc<Mutex<BTreeMap<usize, Sender<ThreadWork>>>>);

impl WorkerThreads {
    /// Runs `work` on a thread after its earlier work, and starts the thread if it is new.
    pub fn run_on(&self, number: usize, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let mut threads = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let TreeEntry::Vacant(place) = threads.entry(number) {
            let (sender, queue) = mpsc::channel::<ThreadWork>();
            let thread = scenario_thread(format!("worker {number}"));
            thread.spawn(on_scenario_thread(move || {
                IS_WORKER.set(true);
                queue.into_iter().for_each(|work| work());
            }))?;
            place.insert(sender);
        }
        threads[&number].send(Box::new(work)).map_err(|_| io::Error::other("its thread has panicked"))
    }
}

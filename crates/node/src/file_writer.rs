//! The thread on which a node writes its small files. A sync blocks for as long as a disk hangs, and the node's own
//! thread has to keep responding to probes and peers meanwhile.

use crate::awaited::AwaitedValue;
use seedfast_boundary::Duration;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::runtime::race::{Either, race};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::mpsc::{SendError, Sender, channel};
use std::thread;
use tracing::{Span, warn};

/// Maximum time for which the end of a node waits for its files.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

type FileJob = Box<dyn FnOnce() + Send>;

/// The queue of that thread, which ends after the last clone is dropped.
#[derive(Clone)]
pub struct FileWriter(Sender<FileJob>);

impl FileWriter {
    /// Starts the thread. At the system's limit of threads, callers do the work themselves.
    pub fn start() -> Self {
        let (queue, jobs) = channel::<FileJob>();
        let work = move || jobs.into_iter().for_each(|job| job());
        let _ = thread::Builder::new().name("file writer".into()).spawn(work);
        FileWriter(queue)
    }

    /// Queues `write` at once, behind all earlier ones, and returns the future of its result. Dropping the future does
    /// not cancel it. The queue has no limit, so a caller either awaits each write or merges those that wait.
    pub fn run<T, W>(&self, write: W) -> impl Future<Output = T> + use<T, W>
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let outcome = Arc::new(AwaitedValue::default());
        let shared = outcome.clone();
        let span = Span::current();
        let job = move || {
            let result = span.in_scope(|| catch_unwind(AssertUnwindSafe(write)));
            shared.update(|outcome| *outcome = Some(result));
        };
        if let Err(SendError(job)) = self.0.send(Box::new(job)) {
            job();
        }
        async move { outcome.until(Option::take).await.unwrap_or_else(|panic| resume_unwind(panic)) }
    }

    /// Waits for a limited time until all queued writes have ended. A node calls it before it releases the lock of its
    /// journal, so that no write of it follows those of the next process.
    pub async fn flush(&self, runtime: &impl Runtime) {
        let late = runtime.sleep(runtime.now().monotonic + FLUSH_TIMEOUT);
        if let Either::Second(()) = race(runtime, self.run(|| ()), late).await {
            warn!("a file of the data directory is still being written: check its disk");
        }
    }
}

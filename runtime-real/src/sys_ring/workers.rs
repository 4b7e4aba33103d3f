//! The threads on which the portable driver reads, writes and syncs files, because those calls block.
//!
//! No call is repeated here. The device decides what may be, and after a failed sync nothing is.

use super::driver::RawCompletion;
use super::{SYNC, Synced};
use crate::platform;
use crate::sys_os::checked;
use std::collections::VecDeque;
use std::mem::MaybeUninit;
use std::os::fd::RawFd;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::{io, thread};

/// Maximum number of threads. A further one is started only when all others are busy.
const MAX_THREADS: usize = 8;

/// A blocking call. The pointers refer to the request's buffers.
#[derive(Clone, Copy)]
pub(super) enum FileOperation {
    Read { at: libc::off_t, into: *mut [MaybeUninit<u8>] },
    Write { at: libc::off_t, bytes: *const [u8], sync: Synced },
    Sync,
}

struct WorkerRequest {
    name: u64,
    file: RawFd,
    operation: FileOperation,
}

// SAFETY: by the contract of `FileWorkers::start`, only the thread that has the request accesses its buffer.
unsafe impl Send for WorkerRequest {}

pub(super) struct FileWorkers {
    shared: Arc<WorkerQueues>,
    threads: usize,
    in_flight: usize,
}

struct WorkerQueues {
    /// Each `None` ends one thread.
    requests: Mutex<VecDeque<Option<WorkerRequest>>>,
    has_requests: Condvar,
    completions: Mutex<Vec<RawCompletion>>,
    waker: mio::Waker,
}

impl FileWorkers {
    /// Starts the first thread. `waker` is used when there are completions to collect.
    pub(super) fn new(waker: mio::Waker) -> io::Result<Self> {
        let shared = Arc::new(WorkerQueues {
            requests: Mutex::default(),
            has_requests: Condvar::new(),
            completions: Mutex::default(),
            waker,
        });
        let mut workers = FileWorkers { shared, threads: 0, in_flight: 0 };
        workers.add_thread()?;
        Ok(workers)
    }

    fn add_thread(&mut self) -> io::Result<()> {
        let shared = self.shared.clone();
        thread::Builder::new().name("file worker".into()).spawn(move || shared.work())?;
        self.threads += 1;
        Ok(())
    }

    /// Queues an operation.
    ///
    /// # Safety
    /// The file and the buffer must stay valid and untouched until the completion is collected.
    pub(super) unsafe fn start(&mut self, name: u64, file: RawFd, operation: FileOperation) {
        self.shared.push(Some(WorkerRequest { name, file, operation }));
        self.in_flight += 1;
        if self.threads < self.in_flight.min(MAX_THREADS) {
            // At the system's limit of threads, the existing ones do the work.
            let _ = self.add_thread();
        }
    }

    /// Appends all available completions.
    pub(super) fn collect(&mut self, into: &mut Vec<RawCompletion>) {
        let first = into.len();
        into.append(&mut lock(&self.shared.completions));
        self.in_flight -= into.len() - first;
    }
}

impl Drop for FileWorkers {
    fn drop(&mut self) {
        (0..self.threads).for_each(|_| self.shared.push(None));
    }
}

impl WorkerQueues {
    fn push(&self, request: Option<WorkerRequest>) {
        lock(&self.requests).push_back(request);
        self.has_requests.notify_one();
    }

    fn pop(&self) -> Option<WorkerRequest> {
        let requests = self.has_requests.wait_while(lock(&self.requests), |requests| requests.is_empty());
        requests.unwrap_or_else(PoisonError::into_inner).pop_front().flatten()
    }

    fn work(&self) {
        while let Some(request) = self.pop() {
            let completion = request.execute();
            lock(&self.completions).push(completion);
            self.waker.wake().expect("the waker owns its descriptor");
        }
    }
}

impl WorkerRequest {
    fn execute(self) -> RawCompletion {
        let WorkerRequest { name, file, operation } = self;
        let result = match operation {
            FileOperation::Read { at, into } => {
                // SAFETY: the buffer is valid, and this thread's alone, until the completion is queued.
                checked(unsafe { libc::pread(file, into.cast(), into.len(), at) })
            }
            FileOperation::Write { at, bytes, sync: Synced::Through } => {
                // SAFETY: as for a read.
                platform::write_through(file, unsafe { &*bytes }, at)
            }
            FileOperation::Write { at, bytes, sync } => {
                // SAFETY: as for a read.
                let written = checked(unsafe { libc::pwrite(file, bytes.cast(), bytes.len(), at) });
                // A short or failed write breaks the link, as in `io_uring`.
                if sync == Synced::Linked && written.as_ref().is_ok_and(|count| *count == bytes.len()) {
                    return RawCompletion::last(name | SYNC, platform::sync_data(file));
                }
                written
            }
            FileOperation::Sync => platform::sync_data(file),
        };
        RawCompletion::last(name, result)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;
    use std::os::fd::AsRawFd;

    #[test]
    fn a_failed_sync_is_reported_as_that_and_a_failed_write_is_not_synced() {
        // This device takes writes and refuses syncs.
        let outcome = |is_writable, operation| {
            let null = File::options().read(true).write(is_writable).open("/dev/null").expect("it exists");
            let completion = WorkerRequest { name: 0, file: null.as_raw_fd(), operation }.execute();
            (completion.name, completion.result.signum())
        };
        let write = |sync| FileOperation::Write { at: 0, bytes: b"bytes".as_slice(), sync };
        assert_eq!(outcome(true, write(Synced::No)), (0, 1));
        assert_eq!(outcome(true, write(Synced::Linked)), (SYNC, -1));
        assert_eq!(outcome(false, write(Synced::Linked)), (0, -1));
        assert_eq!(outcome(true, FileOperation::Sync), (0, -1));
    }
}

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
    /// The name and the file of each sync of cached pages in flight. A file has only one: the kernel reports a lost page
    /// to one of several concurrent syncs, and the success of another could reach the device before that failure.
    syncing: Vec<(u64, RawFd)>,
    /// The syncs that wait for those, oldest first.
    held: Vec<WorkerRequest>,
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
        let mut workers =
            FileWorkers { shared, threads: 0, in_flight: 0, syncing: Vec::new(), held: Vec::new() };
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
        self.dispatch(WorkerRequest { name, file, operation });
    }

    fn dispatch(&mut self, request: WorkerRequest) {
        if request.syncs_cached_pages() {
            if self.syncing.iter().any(|(_, file)| *file == request.file) {
                return self.held.push(request);
            }
            self.syncing.push((request.name, request.file));
        }
        self.shared.push(Some(request));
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
        for completion in &into[first..] {
            self.in_flight -= 1;
            if let Some(index) = self.syncing.iter().position(|(name, _)| *name == completion.name & !SYNC) {
                let (_, file) = self.syncing.swap_remove(index);
                if let Some(next) = self.held.iter().position(|request| request.file == file) {
                    let request = self.held.remove(next);
                    self.dispatch(request);
                }
            }
        }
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
    fn syncs_cached_pages(&self) -> bool {
        if let FileOperation::Read { .. } | FileOperation::Write { sync: Synced::No, .. } = self.operation {
            return false;
        }
        // SAFETY: the call accesses no memory of this process.
        platform::DIRECT.is_none_or(|direct| unsafe { libc::fcntl(self.file, libc::F_GETFL) } & direct == 0)
    }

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
    fn cached_syncs_run_one_at_a_time_for_each_file_and_in_order() {
        let poll = mio::Poll::new().expect("a descriptor");
        let waker = mio::Waker::new(poll.registry(), mio::Token(0));
        let mut workers = waker.and_then(FileWorkers::new).expect("a thread");
        let files = [(); 2].map(|()| File::open("/dev/null").expect("it exists"));
        for (name, file) in [(2, 0), (4, 0), (6, 0), (8, 1)] {
            workers.dispatch(WorkerRequest {
                name,
                file: files[file].as_raw_fd(),
                operation: FileOperation::Sync,
            });
        }
        assert_eq!(workers.in_flight, 2);
        let mut completions = Vec::new();
        while workers.in_flight > 0 {
            thread::yield_now();
            workers.collect(&mut completions);
        }
        let names = completions.iter().map(|completion| completion.name);
        assert_eq!(names.filter(|name| *name != 8).collect::<Vec<_>>(), [2, 4, 6]);
    }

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

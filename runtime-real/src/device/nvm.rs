//! A device of persistent memory: executes the shared lowering on a mapped file.
//!
//! An access to a poisoned page through the mapping raises `SIGBUS`. The whole file is therefore read once when it is
//! opened, and the pages that fail follow the rule of [`PoisonedPages`]. Linux fails the read of a page in the
//! `badblocks` of its device without touching it. Other poison sends no signal either, because the file is not mapped yet.

use super::{WriteStrategy, empty_cache, explain, failure, open_alone};
use crate::machine::Machine;
use crate::sys_nvm::Mapping;
use crate::sys_os::page_size;
use seedfast_boundary::buffer::Buffer;
use seedfast_boundary::id::OperationId;
use seedfast_boundary::input::Input;
use seedfast_boundary::nvm::{DirtyLines, LINE, Lowering, PoisonedPages};
use seedfast_boundary::outbox::Outbox;
use seedfast_boundary::storage::{Chain, Completion, Durability, Failure, Geometry, Range};
use seedfast_runtime::runtime::{Error, remember};
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Number of bytes that the search for poison reads at once, a multiple of every page size.
const SCAN_BYTES: u64 = 1 << 20;

/// Every operation is executed at once. On persistent memory that takes less time than a system call; in the page
/// cache the thread waits for `msync`. Completions are reported only after the other tasks of the thread have run: a
/// process that responds to each completion with the next write would otherwise never let other tasks run.
pub(super) struct NvmDevice {
    machine: Rc<Machine>,
    /// The machine's round counter at the latest completion.
    round: u64,
    /// Declared before the file, so that the mapping is dropped before the lock.
    mapping: Mapping,
    file: File,
    geometry: Geometry,
    lines: DirtyLines,
    poisoned: PoisonedPages,
    completed: VecDeque<Input>,
    spent: Vec<Chain>,
    waker: Option<Waker>,
}

/// Reads through the file, not through the mapping: both are the same memory, and poison then causes an error instead of
/// a signal that ends the process.
fn read_file(file: &File, bytes: &mut [u8], at: u64) -> Result<(), Failure> {
    file.read_exact_at(bytes, at).map_err(|why| match why.raw_os_error() {
        // The kernel's copy has met poison that is not in its list of bad blocks yet.
        Some(libc::EFAULT) => Failure::Media,
        error => error.and_then(failure).unwrap_or(Failure::Device),
    })
}

/// Returns the pages within the first `capacity` bytes of a file that cannot be read.
fn find_poison(file: &File, capacity: u64) -> io::Result<PoisonedPages> {
    let parts = |whole: Range, size: u64| {
        let end = whole.at + whole.length;
        (whole.at..end).step_by(size as usize).map(move |at| Range { at, length: size.min(end - at) })
    };
    let mut bytes = vec![0; SCAN_BYTES as usize];
    let mut is_poisoned = |range: Range| match read_file(file, &mut bytes[..range.length as usize], range.at)
    {
        Ok(()) => Ok(false),
        Err(Failure::Media) => Ok(true),
        Err(_) => Err(io::Error::other(format!("byte {} cannot be read", range.at))),
    };
    let mut poisoned = PoisonedPages::default();
    for chunk in parts(Range { at: 0, length: capacity }, SCAN_BYTES) {
        if !is_poisoned(chunk)? {
            continue;
        }
        for page in parts(chunk, page_size()) {
            if is_poisoned(page)? {
                poisoned.insert(page);
            }
        }
    }
    Ok(poisoned)
}

/// Writes zeros over a page through the driver, which clears poison since Linux 5.19. Returns whether the page is
/// readable afterwards.
fn clear_poison(file: &File, page: Range) -> bool {
    let mut zeros = vec![0; page.length as usize];
    let written = file.write_all_at(&zeros, page.at).and_then(|()| file.sync_data());
    written.is_ok() && read_file(file, &mut zeros, page.at).is_ok()
}

impl NvmDevice {
    pub(super) fn open(machine: &Rc<Machine>, name: &str) -> Result<Self, Error> {
        let (file, length, _) = open_alone(name, false)?;
        let capacity = length / LINE * LINE;
        if capacity == 0 {
            return Err(Error::Invalid(format!("{name} is empty; create it with its capacity first")));
        }
        empty_cache(&file, name)?;
        let poisoned = find_poison(&file, capacity).map_err(|why| explain(name, &why))?;
        let mapping = Mapping::new(&file, capacity, name)?;
        Ok(NvmDevice {
            machine: machine.clone(),
            round: 0,
            mapping,
            file,
            geometry: Geometry::nvm(capacity),
            lines: DirtyLines::default(),
            poisoned,
            completed: VecDeque::new(),
            spent: Vec::new(),
            waker: None,
        })
    }

    pub(super) fn means(&self) -> WriteStrategy {
        self.mapping.means()
    }

    pub(super) fn geometry(&self) -> Geometry {
        self.geometry
    }

    pub(super) fn queue_depth(&self) -> u32 {
        self.machine.options.queue_depth
    }

    fn complete(&mut self, op: OperationId, result: Completion) {
        self.round = self.machine.round();
        self.completed.push_back(Input::Completed { op, result });
        if let Some(waker) = &self.waker {
            waker.wake_by_ref();
        }
    }

    pub(super) fn submit(&mut self, op: OperationId, chain: Chain, durability: Durability) {
        let result = self.execute(&chain, durability);
        self.spent.push(chain);
        self.complete(op, result.map_or_else(Completion::Failed, |()| Completion::Done));
    }

    fn execute(&mut self, chain: &Chain, durability: Durability) -> Result<(), Failure> {
        self.poisoned.check_writes(chain)?;
        let mut lowering = Lowering::default();
        while !self.mapping.failed() {
            let Some(micro) = lowering.next(chain, durability, &mut self.lines) else {
                return self.poisoned.check_persists(chain);
            };
            self.poisoned.execute(micro, &mut self.mapping, |_, page| clear_poison(&self.file, page))?;
        }
        Err(Failure::Device)
    }

    pub(super) fn read(&mut self, op: OperationId, range: Range) {
        // The kernel may return the intact lines of a page. Recovery would then keep data that no store can reach.
        if self.poisoned.touches(range) {
            return self.complete(op, Completion::Failed(Failure::Media));
        }
        let mut bytes = vec![0; range.length as usize];
        let result = read_file(&self.file, &mut bytes, range.at);
        self.complete(op, result.map_or_else(Completion::Failed, |()| Completion::Data(Buffer::from(bytes))));
    }

    pub(super) fn poll_completed(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<Input>,
        most: usize,
    ) -> Poll<()> {
        if self.completed.is_empty() {
            remember(&mut self.waker, cx);
            return Poll::Pending;
        }
        if self.round == self.machine.round() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let count = self.completed.len().min(most);
        into.extend(self.completed.drain(..count));
        Poll::Ready(())
    }

    pub(super) fn reclaim(&mut self, out: &mut Outbox) {
        for chain in self.spent.drain(..) {
            out.recycle_chain(chain);
        }
    }
}
